//! The survey: compares the stripes that a PG's objects name with the chunks that its OSDs hold.
//!
//! It is the recovery, the backfill and the scrub of chunks in one. It runs beside clients at the
//! start of each interval, when a stray reports itself, and with each scrub. It exchanges only names,
//! and moves only the chunks that are not at their positions (`rebuild.rs`). It also finds garbage
//! and unfolded objects that an earlier primary left behind.
//!
//! Chunks that no object names are *orphans*. The primary's word is not enough to remove them, because
//! it may be the one replica that has lost their object. They go only with a scrub that has found all
//! log positions to agree, and a survey that meets one asks for such a scrub. The exception are the
//! remnants on an OSD that returns: it may need their space before its PGs can be clean and scrubbed.
//!
//! Orphans of a PG whose log is empty belong to a log that was lost with all its OSDs. They are *kept*:
//! their holders store a mark beside them, and only `mark_unfound_lost` removes a marked stripe.

use super::holder::{KEPT_MARK, bound_after};
use super::pressure::Pressure;
use super::primary::{Pin, Primary, encoded};
use super::rebuild::{self, Copies, Outcome};
use super::stripe::{Encoded, Positions};
use super::{garbage, lost, moves, policy};
use crate::context::task::join;
use crate::context::{BackendScrub, Context, OBJECT_BYTES, PgContext, ScrubAction, ScrubLevel};
use crate::scheduler::Class;
use bytes::Bytes;
use maps::pool::reversed_hash_range;
use messenger::messages::peer::chunks::{ChunkId, Purpose, Reply, Request, StripeId};
use seastore::{Miss, ObjectName};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, OsdId};

/// The objects that are compared at a time.
const PAGE_OBJECTS: usize = 128;

/// The stripes of one PG that are rebuilt or verified at a time.
const IN_FLIGHT_MAX: usize = 4;

/// The marks of kept stripes that one PG stores or removes at a time.
const MARKS_IN_FLIGHT_MAX: usize = 64;

/// The pause before a survey that has left work undone is repeated. It doubles up to the maximum.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(16);

/// The most unfound objects that are remembered by name.
const UNFOUND_NAMED_MAX: usize = 1000;

/// The most stripes that are repaired at a time because reads have found them damaged.
const REPAIRS_MAX: usize = 16;

/// What a pass has found. Objects are counted once for each position concerned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    /// The objects that were looked at.
    pub objects: u64,
    /// Objects of which a chunk was nowhere, or only on another OSD than that of its position.
    pub degraded: u64,
    pub misplaced: u64,
    /// How many of them are still so.
    pub degraded_left: u64,
    pub misplaced_left: u64,
    /// Objects with a stripe of which fewer than k chunks were found, and the first of their names.
    pub unfound: u64,
    pub unfound_names: Vec<HObject>,
    /// Stripes that a deep scrub has found damaged: those that it has repaired, and the others.
    pub repaired: u64,
    pub damaged: u64,
    /// Orphans were found that a scrub may remove.
    pub has_orphans: bool,
    /// A read still needs a stripe that no object names any more. Its chunks may be on strays.
    pub has_pinned_orphans: bool,
    /// The stripes of a lost log that are kept.
    pub kept: u64,
    /// An OSD had no space for a chunk.
    pub is_too_full: bool,
    /// A destination may be missing a chunk.
    pub is_unmoved: bool,
    /// Something could not be done or looked at, and may work later.
    pub is_incomplete: bool,
}

/// What a pass does besides bringing chunks to their positions.
#[derive(Debug, Clone, Copy, Default)]
struct Orders {
    scrub: Option<BackendScrub>,
    /// The operator gives up the unfound objects and the kept stripes.
    gives_up: bool,
}

#[derive(Default)]
pub struct Survey {
    is_running: bool,
    is_wanted: bool,
    /// For the next pass.
    orders: Orders,
    /// A scrub was requested for orphans, and none has removed them since.
    has_requested_scrub: bool,
    /// Of the last pass that has ended.
    pub last: Option<Findings>,
    /// Of the pass in progress, so far.
    pub current: Option<Findings>,
    /// The stripes that are being repaired because reads have found them damaged.
    repairing: BTreeSet<StripeId>,
}

/// Starts a pass, or has one more follow the pass in progress.
pub fn request(primary: &Rc<Primary>) {
    let mut survey = primary.survey.borrow_mut();
    survey.is_wanted = true;
    if !std::mem::replace(&mut survey.is_running, true) {
        primary.spawn(run(primary.clone()));
    }
}

/// The same for a scrub. `ScrubAction::BackendScrubbed` follows.
pub fn request_scrub(primary: &Rc<Primary>, order: BackendScrub) {
    primary.survey.borrow_mut().orders.scrub = Some(order);
    request(primary);
}

/// The same for `mark_unfound_lost`, if the last pass has found anything to give up.
pub fn request_giving_up(primary: &Rc<Primary>) {
    if primary.survey.borrow().last.as_ref().is_some_and(|last| last.unfound + last.kept > 0) {
        primary.survey.borrow_mut().orders.gives_up = true;
        request(primary);
    }
}

/// Rebuilds chunks that their OSDs have failed to read.
pub fn repair_soon(primary: &Rc<Primary>, stripe: Encoded, unreadable: Positions) {
    let mut survey = primary.survey.borrow_mut();
    if survey.repairing.len() >= REPAIRS_MAX || !survey.repairing.insert(stripe.id) {
        return;
    }
    let (owner, pin) = (primary.clone(), primary.pins.pin(stripe));
    primary.spawn(async move {
        rebuild::repair(&owner, pin.stripe, unreadable, "cannot be read").await;
        owner.survey.borrow_mut().repairing.remove(&stripe.id);
    });
}

async fn run(primary: Rc<Primary>) {
    let (pg, mut pause) = (primary.pg, RETRY_MIN);
    while std::mem::take(&mut primary.survey.borrow_mut().is_wanted) {
        let orders = std::mem::take(&mut primary.survey.borrow_mut().orders);
        let findings = pass(&primary, orders).await;
        let Findings {
            is_incomplete, damaged, unfound, repaired, kept, has_pinned_orphans, ..
        } = findings;
        if kept > primary.survey.borrow().last.as_ref().map_or(0, |last| last.kept) {
            let text = format!(
                "the chunks of {kept} stripes are kept because the log that named them is lost; \
                 `ceph pg {pg} mark_unfound_lost delete` removes them"
            );
            primary.alarm(text).await;
        }
        let is_moved = primary.moves.positions() != 0 && !findings.is_unmoved;
        let needs_scrub = primary.survey.borrow_mut().finish(findings);
        let report = move |cx: &mut PgContext<'_>| {
            cx.report_soon();
            if needs_scrub {
                cx.defer_scrub(ScrubAction::Queue(ScrubLevel::Light));
            }
            if let Some(BackendScrub { number, .. }) = orders.scrub {
                let errors = (!is_incomplete).then_some(damaged);
                cx.defer_scrub(ScrubAction::BackendScrubbed { number, errors, repaired });
            }
        };
        primary.io.with(move |cx| cx.with_pg(pg, report)).await;
        if is_moved {
            moves::hand_over(&primary, || primary.survey.borrow().is_wanted).await;
            primary.survey.borrow_mut().is_wanted = true;
        }
        // Unfound objects may be deleted, and then the PG is clean again.
        // On a full OSD, a fold or a trim may have made the stripes of other clones worth folding.
        let is_full = primary.pressure.get() == Pressure::Full;
        if is_incomplete || has_pinned_orphans || unfound > 0 || is_full {
            let until = primary.io.now() + pause;
            while !primary.survey.borrow().is_wanted && primary.io.now() < until {
                primary.io.sleep(RETRY_MIN).await;
            }
            primary.survey.borrow_mut().is_wanted = true;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }
    primary.survey.borrow_mut().is_running = false;
}

impl Survey {
    /// Returns whether a scrub is to be requested.
    fn finish(&mut self, findings: Findings) -> bool {
        let had_requested = std::mem::replace(&mut self.has_requested_scrub, findings.has_orphans);
        (self.last, self.current) = (Some(findings), None);
        self.has_requested_scrub && !had_requested
    }
}

async fn pass(primary: &Rc<Primary>, orders: Orders) -> Findings {
    let mut findings = Findings::default();
    primary.moves.take_gap();
    let (strays, mut from) = (primary.strays.borrow().clone(), None);
    loop {
        let Ok(page) = primary.wait_for(move |primary, cx| Page::read(cx, primary, from)).await
        else {
            return Findings { is_incomplete: true, is_unmoved: true, ..findings };
        };
        compare(primary, &page, orders, &mut findings).await;
        primary.survey.borrow_mut().current = Some(findings.clone());
        if page.is_last {
            break;
        }
        from = Some(page.hashes.end() + 1);
        let class = if orders.scrub.is_some() { Class::Scrub } else { Class::Recovery };
        primary.io.take_turn(class, page.objects.len() as u64 * OBJECT_BYTES / 8).await;
    }
    findings.is_unmoved |= primary.moves.take_gap();
    findings.is_incomplete |= findings.is_unmoved;
    if orders.gives_up && !findings.is_incomplete {
        primary.began_empty.set(false);
    }
    // A stray may keep chunks for the positions that have no OSD, and then reads need it.
    let is_done = !findings.is_incomplete
        && !findings.has_orphans
        && !findings.has_pinned_orphans
        && findings.unfound + findings.kept == 0;
    if is_done && primary.holes() == 0 {
        primary.strays.borrow_mut().retain(|osd| !strays.contains(osd));
    }
    findings
}

/// The objects with some consecutive hashes, and their stripes.
struct Page {
    hashes: RangeInclusive<u32>,
    is_last: bool,
    objects: Vec<ObjectName>,
    /// With the index of an object that names each.
    stripes: BTreeMap<StripeId, (Pin, usize)>,
    /// The primary is missing objects, whose stripes cannot be known.
    is_incomplete: bool,
}

impl Page {
    /// Reads the page that begins at the reversed hash `from`, or at the start of the PG.
    fn read(
        cx: &Context<'_>,
        primary: &Rc<Primary>,
        from: Option<u32>,
    ) -> Result<Option<Self>, Miss> {
        let Some(slot) = primary.slot(cx).filter(|_| cx.store.is_current()) else {
            return Ok(None);
        };
        let (first, last) = reversed_hash_range(primary.pg.seed, slot.mapping().pg_num);
        let (pool, from) = (primary.pg.pool, from.unwrap_or(first));
        let start = HObject::lower_bound(pool, from.reverse_bits());
        let mut objects = cx.store.list(&start, &bound_after(pool, last), PAGE_OBJECTS)?;
        let mut upto = last;
        if let Some(object) = objects.get(PAGE_OBJECTS - 1) {
            upto = object.hash_reversed();
            objects = cx.store.list(&start, &bound_after(pool, upto), usize::MAX)?;
        }
        objects.retain(|object| !object.name.is_empty());
        let mut stripes = BTreeMap::new();
        let mut is_incomplete = slot.is_being_copied() || !slot.replaced().is_empty();
        for (index, object) in objects.iter().enumerate() {
            let queued = policy::on_surveyed(cx, primary, object);
            let layout = match queued.and_then(|()| primary.layout(cx, object)) {
                Ok(layout) => layout,
                // A small cache may never hold the metadata of a whole page.
                Err(_) if object.hash != objects[0].hash => {
                    upto = object.hash_reversed() - 1;
                    break;
                }
                Err(miss) => return Err(miss),
            };
            is_incomplete |= layout.is_none();
            for stripe in layout.iter().flat_map(|layout| layout.stripes()) {
                let stripe = encoded(object, stripe);
                stripes.insert(stripe.id, (primary.pins.pin(stripe), index));
            }
        }
        objects.retain(|object| object.hash_reversed() <= upto);
        stripes.retain(|stripe, _| stripe.reversed_hash <= upto);
        Ok(Some(Self {
            hashes: from..=upto,
            is_last: upto == last,
            objects,
            stripes,
            is_incomplete,
        }))
    }
}

/// All chunks that an OSD has in a range of reversed hashes, or `None` if it does not say.
async fn list(primary: &Primary, osd: OsdId, hashes: &RangeInclusive<u32>) -> Option<Vec<ChunkId>> {
    let stripe = StripeId { reversed_hash: *hashes.start(), ..StripeId::default() };
    let (mut all, mut from) = (Vec::new(), ChunkId { stripe, position: 0 });
    loop {
        let request = Request::List { from, last: *hashes.end() };
        let Reply::Listed { chunks, is_last } = primary.request(osd, request).await else {
            return None;
        };
        let last = chunks.last().copied().filter(|last| !is_last && *last >= from);
        all.extend(chunks.into_iter().filter(|chunk| hashes.contains(&chunk.stripe.reversed_hash)));
        let Some(last) = last else { return is_last.then_some(all) };
        from = ChunkId { position: last.position.saturating_add(1), ..last };
    }
}

/// The OSDs that have chunks of each stripe, with the positions of those chunks.
type Held = BTreeMap<StripeId, Vec<(OsdId, u8)>>;

/// Has each orphan removed, or marks it as kept, or leaves it to a scrub.
async fn handle_orphans(
    primary: &Rc<Primary>,
    (orphans, silent): (Held, &[OsdId]),
    orders: Orders,
    findings: &mut Findings,
) {
    let mut unmarked = Vec::new();
    for (stripe, copies) in orphans {
        // The collector knows every stripe of this interval already.
        let is_old = stripe.tag.epoch < primary.since;
        let is_marked = copies.iter().any(|(_, position)| *position == KEPT_MARK);
        let is_kept = is_marked || is_old && primary.began_empty.get();
        if is_kept && !orders.gives_up {
            findings.kept += 1;
            let holders = copies.iter().filter(|(osd, _)| !copies.contains(&(*osd, KEPT_MARK)));
            unmarked
                .extend(holders.map(|(osd, _)| (*osd, ChunkId { stripe, position: KEPT_MARK })));
        } else if is_old && primary.pins.contains(stripe) {
            findings.has_pinned_orphans = true;
        } else if is_kept
            || orders.scrub.is_some_and(|scrub| scrub.removes_orphans)
            || garbage::is_remnant(primary, &copies, silent)
        {
            garbage::suspect_at(primary, stripe, copies);
        } else {
            findings.has_orphans |= is_old;
        }
    }
    let mark = |(osd, chunk)| {
        primary.request(osd, Request::Put { chunk, purpose: Purpose::Fold, data: Bytes::new() })
    };
    let replies = join(unmarked.into_iter().map(mark), MARKS_IN_FLIGHT_MAX).await;
    findings.is_incomplete |= replies.iter().any(|reply| *reply != Reply::Done);
}

/// Removes the marks of stripes that objects name again, because their log has been restored.
async fn remove_marks(primary: &Primary, named: &Held) {
    let marks = named.iter().flat_map(|(stripe, copies)| {
        let marked = copies.iter().filter(|(_, position)| *position == KEPT_MARK);
        marked.map(|(osd, _)| (*osd, ChunkId { stripe: *stripe, position: KEPT_MARK }))
    });
    let remove = |(osd, mark)| primary.request(osd, Request::Remove { chunks: vec![mark] });
    join(marks.map(remove), MARKS_IN_FLIGHT_MAX).await;
}

/// The page's stripes are pinned and were complete before the OSDs are asked, so a chunk that they do
/// not list is really missing. A chunk that they list beyond those may be of a newer stripe: the
/// collector decides that.
async fn compare(primary: &Rc<Primary>, page: &Page, orders: Orders, findings: &mut Findings) {
    let holders = primary.holders();
    let lists = join(holders.iter().map(|osd| list(primary, *osd, &page.hashes)), usize::MAX).await;
    let mut held = Held::new();
    let mut silent = Vec::new();
    for (osd, chunks) in holders.into_iter().zip(lists) {
        silent.extend(chunks.is_none().then_some(osd));
        for chunk in chunks.into_iter().flatten() {
            held.entry(chunk.stripe).or_default().push((osd, chunk.position));
        }
    }
    let orphans = held.extract_if(.., |stripe, _| !page.stripes.contains_key(stripe)).collect();
    handle_orphans(primary, (orphans, &silent), orders, findings).await;
    remove_marks(primary, &held).await;
    let copies = |stripe: Encoded| Copies {
        stripe,
        held: held.get(&stripe.id).map_or(&[], Vec::as_slice),
        silent: &silent,
    };
    let is_uncertain = page.is_incomplete || !silent.is_empty();
    findings.is_incomplete |= is_uncertain;
    findings.is_unmoved |= is_uncertain;
    findings.objects += page.objects.len() as u64;
    let mut needs = vec![Outcome::default(); page.objects.len()];
    for (pin, index) in page.stripes.values() {
        needs[*index].merge(copies(pin.stripe).needs(primary));
    }
    findings.degraded += needs.iter().map(|of| u64::from(of.lost.count_ones())).sum::<u64>();
    findings.misplaced += needs.iter().map(|of| u64::from(of.misplaced.count_ones())).sum::<u64>();
    if needs.iter().any(|of| *of != Outcome::default()) {
        let mut shown = findings.clone();
        needs.iter().zip(&page.objects).for_each(|(of, object)| shown.add_left(of, object));
        primary.survey.borrow_mut().current = Some(shown);
        let pg = primary.pg;
        primary.io.with(move |cx| cx.with_pg(pg, |cx| cx.report_soon())).await;
    }
    let restore = async |(pin, index): &(Pin, usize)| {
        let mut outcome = rebuild::restore(primary, copies(pin.stripe)).await;
        if outcome.is_unfound && orders.gives_up && lost::give_up(primary, pin.stripe.id).await {
            return (*index, Outcome::default());
        }
        if let Some(scrub) =
            orders.scrub.filter(|scrub| scrub.is_deep && outcome == Outcome::default())
        {
            outcome =
                rebuild::verify(primary, pin.stripe, &page.objects[*index], scrub.repairs).await;
        }
        (*index, outcome)
    };
    let mut left = vec![Outcome::default(); page.objects.len()];
    for (index, outcome) in join(page.stripes.values().map(restore), IN_FLIGHT_MAX).await {
        left[index].merge(outcome);
    }
    left.iter().zip(&page.objects).for_each(|(of, object)| findings.add_left(of, object));
    let is_recovered =
        |(needs, left): &(&Outcome, &Outcome)| needs.lacks_chunks() && !left.lacks_chunks();
    let (pg, recovered) = (primary.pg, needs.iter().zip(&left).filter(is_recovered).count() as u64);
    if recovered > 0 {
        primary.io.with(move |cx| rebuild::count_recovered(cx, pg, recovered, 0)).await;
    }
}

impl Findings {
    fn add_left(&mut self, outcome: &Outcome, object: &HObject) {
        self.degraded_left += u64::from(outcome.lost.count_ones());
        self.misplaced_left += u64::from(outcome.misplaced.count_ones());
        self.repaired += u64::from(outcome.is_repaired);
        self.damaged += u64::from(outcome.is_damaged);
        self.is_too_full |= outcome.is_too_full;
        self.is_unmoved |= outcome.is_unmoved;
        self.is_incomplete |= outcome.has_failed;
        if outcome.is_unfound {
            self.unfound += 1;
            let is_named = self.unfound_names.len() < UNFOUND_NAMED_MAX;
            self.unfound_names.extend(is_named.then(|| object.clone()));
        }
    }
}
