//! The survey: compares the stripes that a PG's objects name with the chunks that its OSDs hold.
//!
//! It is the recovery, the backfill and the scrub of chunks in one. It runs beside clients at the
//! start of each interval, when a stray reports itself, and with each scrub. It exchanges only names,
//! and moves only the chunks that are not at their positions (`rebuild.rs`). It also finds garbage
//! and unfolded objects that an earlier primary left behind. At the start of an interval, receipts may limit
//! it to some hashes (`ledger.rs`). Every other reason for a survey covers the whole PG.
//!
//! Chunks that no object names are *orphans*. The primary's word is not enough to remove them, because
//! it may be the one replica that has lost their object. They go only with a scrub that has found all
//! log positions to agree, and a survey that meets one asks for such a scrub. The exception are the
//! remnants on an OSD that returns: it may need their space before its PGs can be clean and scrubbed.
//! A survey of some hashes asks the log positions itself, because a scrub would read all objects.
//!
//! Orphans of a PG whose log is empty belong to a log that was lost with all its OSDs. They are *kept*:
//! their holders store a mark beside them, and only `mark_unfound_lost` removes a marked stripe.

use super::holder::KEPT_MARK;
use super::page::{Listing, Named, Page, Scope};
use super::pressure::Pressure;
use super::primary::Primary;
use super::rebuild::{self, Copies, Outcome};
use super::repair::{self, Cause};
use super::stripe::{Encoded, Positions};
use super::{garbage, ledger, lost, moves};
use crate::context::task::{Answer, join};
use crate::context::{BackendScrub, OBJECT_BYTES, PgContext, ScrubLevel};
use crate::scheduler::Class;
use bytes::Bytes;
use messenger::messages::peer::chunks::{ChunkId, Purpose, Reply, Request, StripeId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::bound::Bound;
use types::{HObject, OsdId};

/// The stripes that are compared in one turn. A page has more if one object has many clones.
const STEP_STRIPES: usize = 512;

/// The stripes of one PG that are rebuilt or verified at a time.
const IN_FLIGHT_MAX: usize = 4;

/// The marks of kept stripes that one PG stores or removes at a time.
const MARKS_IN_FLIGHT_MAX: usize = 64;

/// The pause before a survey that has left work undone is repeated. It doubles up to the maximum.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(16);

/// The most unfound objects that are remembered by name.
const UNFOUND_NAMED_MAX: usize = 1000;

/// The most of them that one line of the log names.
const UNFOUND_LOGGED_MAX: usize = 32;

/// The most stripes that are remembered as damaged. Reads and deep scrubs find the others again.
const DAMAGED_MAX: usize = 4096;

/// The most stripes that are repaired at a time because reads have found them damaged.
const REPAIRS_MAX: Bound = Bound { name: "osd.erasure_repairs", value: 16, least: 1 };

/// What a pass has found. Objects are counted once for each position concerned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    /// The objects that were looked at.
    pub objects: u64,
    /// The number of hashes to look at, unless that is the whole PG.
    pub hashes: Option<u64>,
    /// Objects of which a chunk was nowhere, or only on another OSD than that of its position.
    pub degraded: u64,
    pub misplaced: u64,
    /// How many of them are still so.
    pub degraded_left: u64,
    pub misplaced_left: u64,
    /// Objects with live bytes that can be neither read nor decoded, and the first of their names.
    pub unfound: u64,
    pub unfound_names: Rc<Vec<HObject>>,
    /// Stripes that a deep scrub has found damaged: those that it has repaired, and the others.
    pub repaired: u64,
    pub damaged: u64,
    /// Orphans were found that a scrub may remove.
    pub has_orphans: bool,
    /// Orphans were found that have to wait for an interval with more log positions.
    pub has_undecided_orphans: bool,
    /// A read still needs a stripe that no object names any more. Its chunks may be on strays.
    pub has_pinned_orphans: bool,
    /// An OSD cannot read some metadata, so it may have chunks that should be removed. No object depends on that.
    pub has_leftovers: bool,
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
    /// `None` until the receipts have said what it is.
    scope: Option<Scope>,
    has_recalled: bool,
    /// A scrub was requested for orphans, and none has removed them since.
    has_requested_scrub: bool,
    /// Of the last pass that has ended.
    pub last: Option<Findings>,
    /// Of the pass in progress, so far.
    pub current: Option<Findings>,
    /// The stripes that are being repaired because reads have found them damaged.
    repairing: BTreeSet<StripeId>,
    /// The stripes whose repair has failed. Each pass tries again, because the fault may have passed.
    damaged: BTreeSet<StripeId>,
    /// What the last pass had found when the operator gave the latest verdict.
    judged: Option<Findings>,
}

/// Has the whole PG surveyed, because something is wrong that the receipts do not mention.
pub fn request(primary: &Rc<Primary>) {
    primary.ledger.borrow_mut().set_surveyed(false);
    primary.survey.borrow_mut().scope = Some(Scope::Whole);
    start(primary);
}

/// Starts a pass, or has one more follow the pass in progress.
pub fn start(primary: &Rc<Primary>) {
    let mut survey = primary.survey.borrow_mut();
    survey.is_wanted = true;
    if !std::mem::replace(&mut survey.is_running, true) {
        primary.spawn(run(primary.clone()));
    }
}

/// Has the whole PG surveyed for a scrub. Its call is answered after the next pass.
pub fn request_scrub(primary: &Rc<Primary>, order: BackendScrub) {
    primary.survey.borrow_mut().orders.scrub = Some(order);
    primary.survey.borrow_mut().scope = Some(Scope::Whole);
    start(primary);
}

/// The same for `mark_unfound_lost`, if the last pass has found anything to give up.
pub fn request_giving_up(primary: &Rc<Primary>) {
    let mut survey = primary.survey.borrow_mut();
    let Some(last) = survey.last.clone().filter(|last| last.unfound + last.kept > 0) else {
        return;
    };
    survey.judged = Some(last);
    survey.orders.gives_up = true;
    drop(survey);
    request(primary);
}

/// Repairs a stripe that a read of `object` has found damaged. If that fails, the survey takes over.
pub fn repair_soon(
    primary: &Rc<Primary>,
    stripe: Encoded,
    object: &HObject,
    unreadable: Positions,
) {
    let mut survey = primary.survey.borrow_mut();
    if REPAIRS_MAX.is_reached_by(survey.repairing.len())
        || survey.is_damaged(stripe.id)
        || !survey.repairing.insert(stripe.id)
    {
        return;
    }

    let owner = primary.clone();
    let object = object.clone();
    let pin = primary.pins.pin(stripe);
    primary.spawn(async move {
        let cause = Cause { unreadable, ..Cause::default() };
        let left = repair::repair(&owner, stripe, &object, cause).await;
        drop(pin);
        owner.survey.borrow_mut().repairing.remove(&stripe.id);
        if !left.is_nothing() {
            request(&owner);
        }
    });
}

async fn run(primary: Rc<Primary>) {
    let (pg, mut pause) = (primary.pg, RETRY_MIN);
    if !std::mem::replace(&mut primary.survey.borrow_mut().has_recalled, true) {
        let scope = ledger::recall(&primary).await;
        primary.survey.borrow_mut().scope.get_or_insert(scope);
    }
    while std::mem::take(&mut primary.survey.borrow_mut().is_wanted) {
        let mut orders = std::mem::take(&mut primary.survey.borrow_mut().orders);
        orders.gives_up = orders.gives_up && lost::find_strays(&primary).await;
        let findings = pass(&primary, orders).await;
        let Findings { is_incomplete, damaged, unfound, repaired, kept, .. } = findings;
        let has_remains = findings.has_pinned_orphans || findings.has_leftovers;
        log_unfound(&primary, &findings).await;
        if kept > primary.survey.borrow().last.as_ref().map_or(0, |last| last.kept) {
            let text = format!(
                "the chunks of {kept} stripes are kept because the log that named them is lost; \
                 `ceph pg {pg} mark_unfound_lost delete` removes them"
            );
            primary.alarm(text).await;
        }
        let had_unfound =
            primary.survey.borrow().last.as_ref().is_some_and(|last| last.unfound > 0);
        let is_moved = primary.moves.positions() != 0 && !findings.is_unmoved;
        if !findings.is_clean() || !primary.survey.borrow().is_wanted {
            primary.ledger.borrow_mut().set_surveyed(findings.is_clean());
        }
        let (needs_scrub, owner) = (primary.survey.borrow_mut().finish(findings), primary.clone());
        let report = move |cx: &mut PgContext<'_>| {
            ledger::renew(&owner, cx.pg, cx.now.mono);
            cx.report_soon();
            if needs_scrub {
                cx.pg.scrubs.request(ScrubLevel::Light);
            }
            // Only a deep scrub clears the errors that one has counted for them.
            if had_unfound && unfound == 0 && cx.pg.record().deep_errors > 0 {
                cx.pg.scrubs.request(ScrubLevel::Deep);
            }
            if let Some(BackendScrub { token, .. }) = orders.scrub {
                cx.pg.count_repaired(repaired);
                let answer = if is_incomplete { Answer::Refused } else { Answer::Count(damaged) };
                cx.tasks.answer(token, answer);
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
        if is_incomplete || has_remains || unfound > 0 || is_full {
            let until = primary.io.now() + pause;
            while !primary.survey.borrow().is_wanted && primary.io.now() < until {
                primary.io.sleep(RETRY_MIN).await;
            }
            let mut survey = primary.survey.borrow_mut();
            survey.is_wanted = true;
            if is_full {
                survey.scope = Some(Scope::Whole);
            }
            pause = (pause * 2).min(RETRY_MAX);
        }
    }
    primary.survey.borrow_mut().is_running = false;
}

/// Names the objects that have become unfound since the last pass.
async fn log_unfound(primary: &Primary, findings: &Findings) {
    let last = primary.survey.borrow().last.as_ref().map(|last| last.unfound_names.clone());
    let known: BTreeSet<&HObject> = last.iter().flat_map(|names| names.iter()).collect();
    let new = findings.unfound_names.iter().filter(|object| !known.contains(object));
    let names: Vec<String> = new.take(UNFOUND_LOGGED_MAX).map(HObject::to_string).collect();
    if !names.is_empty() {
        let text = format!(
            "too few chunks can be read of {}; `ceph pg {} list_unfound` lists all {} unfound objects",
            names.join(", "),
            primary.pg,
            findings.unfound
        );
        primary.alarm(text).await;
    }
}

impl Survey {
    pub fn is_damaged(&self, stripe: StripeId) -> bool {
        self.damaged.contains(&stripe)
    }

    /// Takes the result of a repair. Returns whether the stripe was known to be damaged.
    pub fn set_damaged(&mut self, stripe: StripeId, is_damaged: bool) -> bool {
        let was_damaged = self.damaged.remove(&stripe);
        if is_damaged && self.damaged.len() < DAMAGED_MAX {
            self.damaged.insert(stripe);
        }
        was_damaged
    }

    /// Whether the verdict covers an unfound object. It does if the object was listed when the verdict was given. If there
    /// were too many to list, it also covers those that have lost whole chunks, which is no error that passes.
    fn is_given_up(&self, object: &HObject, has_too_few_chunks: bool) -> bool {
        self.judged.as_ref().is_some_and(|judged| {
            let has_unlisted = judged.unfound > judged.unfound_names.len() as u64;
            (has_unlisted && has_too_few_chunks) || judged.unfound_names.contains(object)
        })
    }

    /// Returns whether a scrub is to be requested.
    fn finish(&mut self, findings: Findings) -> bool {
        let had_requested = std::mem::replace(&mut self.has_requested_scrub, findings.has_orphans);
        (self.last, self.current) = (Some(findings), None);
        self.has_requested_scrub && !had_requested
    }
}

async fn pass(primary: &Rc<Primary>, orders: Orders) -> Findings {
    let scope = primary.survey.borrow().scope.clone().unwrap_or_default();
    let hashes = if let Scope::Pending(hashes) = &scope { Some(hashes.len() as u64) } else { None };
    let mut findings = Findings { hashes, ..Findings::default() };
    primary.moves.take_gap();
    let (strays, mut from) = (primary.strays.borrow().clone(), *primary.hashes.start());
    let mut bytes = 0;
    loop {
        primary.io.take_turn(orders.class(), bytes).await;
        let Ok(mut page) = Page::read(primary, (scope.clone(), from), orders.class()).await else {
            return Findings { is_incomplete: true, is_unmoved: true, ..findings };
        };
        let listed = list(primary, &mut page, orders.class()).await;
        compare(primary, (&page, listed), orders, &mut findings).await;
        primary.survey.borrow_mut().current = Some(findings.clone());
        if page.last == *primary.hashes.end() {
            break;
        }
        (from, bytes) = (page.last + 1, page.objects.len() as u64 * OBJECT_BYTES / 8);
    }
    findings.is_unmoved |= primary.moves.take_gap();
    findings.is_incomplete |= findings.is_unmoved;
    if orders.gives_up && !findings.is_incomplete {
        primary.began_empty.set(false);
    }
    // A stray may keep chunks for the positions that have no OSD, and then reads need it.
    if findings.is_clean() && primary.holes() == 0 {
        primary.strays.borrow_mut().retain(|osd| !strays.contains(osd));
    }
    findings
}

/// The OSDs that have chunks of each stripe, with the positions of those chunks.
type Held = BTreeMap<StripeId, Vec<(OsdId, u8)>>;

/// What the OSDs have of a page.
#[derive(Default)]
struct Listed {
    held: Held,
    /// The OSDs that have not said what they have.
    silent: Vec<OsdId>,
    /// The OSDs that cannot list their chunks, and have said only which of the page's stripes they have.
    probed: Vec<OsdId>,
}

/// The page is cut short if the OSDs have too many chunks.
async fn list(primary: &Primary, page: &mut Page, class: Class) -> Listed {
    let holders = primary.holders();
    let listings = join(holders.iter().map(|osd| page.list(primary, *osd)), usize::MAX).await;
    for listing in &listings {
        if let Listing::Chunks { last, .. } = listing {
            page.end_at(*last);
        }
    }

    let mut listed = Listed::default();
    for (osd, listing) in holders.into_iter().zip(listings) {
        let chunks = match listing {
            Listing::Chunks { chunks, .. } => Some(chunks),
            Listing::Unreadable => {
                listed.probed.push(osd);
                page.probe(primary, osd).await
            }
            Listing::Silent => None,
        };
        listed.silent.extend(chunks.is_none().then_some(osd));
        let chunks = chunks.into_iter().flatten();
        for (index, chunk) in chunks.filter(|c| c.stripe.reversed_hash <= page.last).enumerate() {
            pace(primary, class, index).await;
            listed.held.entry(chunk.stripe).or_default().push((osd, chunk.position));
        }
    }
    listed
}

/// Ends the turn before each further [`STEP_STRIPES`] of a loop.
async fn pace(primary: &Primary, class: Class, index: usize) {
    if index > 0 && index.is_multiple_of(STEP_STRIPES) {
        primary.io.take_turn(class, 0).await;
    }
}

/// Has the orphans removed that no other log position names either. It takes a majority of them, as a scrub does.
async fn consult_replicas(primary: &Rc<Primary>, orphans: Held, findings: &mut Findings) {
    let replicas = primary.wait_for(|primary, cx| {
        Ok(primary.slot(cx).map(|slot| {
            let is_majority = 2 * slot.mapping().acting.len() > slot.mapping().size as usize;
            is_majority.then(|| Vec::from_iter(slot.others()))
        }))
    });
    let Ok(Some(replicas)) = replicas.await else {
        findings.has_undecided_orphans = true;
        return;
    };
    let orphans = Vec::from_iter(orphans);
    for group in orphans.chunk_by(|(a, _), (b, _)| a.reversed_hash == b.reversed_hash) {
        let ask = |osd: &OsdId| {
            let tags = group.iter().map(|(stripe, _)| stripe.tag).collect();
            primary.request(*osd, Request::Disown { reversed_hash: group[0].0.reversed_hash, tags })
        };
        let replies = join(replicas.iter().map(ask), usize::MAX).await;
        if replies.iter().any(|reply| *reply != Reply::Done) {
            findings.has_orphans = true;
            return;
        }
        for (stripe, copies) in group {
            garbage::suspect_at(primary, *stripe, copies.iter().copied());
        }
    }
}

/// Has each orphan removed, or marks it as kept, or leaves it to a scrub.
async fn handle_orphans(
    primary: &Rc<Primary>,
    (orphans, silent): (Held, &[OsdId]),
    orders: Orders,
    findings: &mut Findings,
) {
    let (mut unmarked, mut doubted) = (Vec::new(), Held::new());
    for (index, (stripe, copies)) in orphans.into_iter().enumerate() {
        pace(primary, orders.class(), index).await;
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
        } else if is_old && findings.hashes.is_some() {
            doubted.insert(stripe, copies);
        } else {
            findings.has_orphans |= is_old;
        }
    }
    if !doubted.is_empty() {
        consult_replicas(primary, doubted, findings).await;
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
async fn compare(
    primary: &Rc<Primary>,
    (page, Listed { mut held, silent, probed }): (&Page, Listed),
    orders: Orders,
    findings: &mut Findings,
) {
    let orphans = held.extract_if(.., |stripe, _| !page.stripes.contains_key(stripe)).collect();
    handle_orphans(primary, (orphans, &[&silent[..], &probed].concat()), orders, findings).await;
    findings.has_leftovers |= !probed.is_empty();
    let is_gone = |id: &StripeId| page.covers(id.reversed_hash) && !primary.pins.contains(*id);
    primary.survey.borrow_mut().damaged.retain(|stripe| !is_gone(stripe));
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
    let stripes = Vec::from_iter(page.stripes.values());
    for (number, named) in stripes.iter().enumerate() {
        pace(primary, orders.class(), number).await;
        needs[named.owner()].merge(copies(named.pin.stripe).needs(primary));
    }
    findings.degraded += needs.iter().map(|of| u64::from(of.lost.count_ones())).sum::<u64>();
    findings.misplaced += needs.iter().map(|of| u64::from(of.misplaced.count_ones())).sum::<u64>();
    let has_needs = needs.iter().any(|of| *of != Outcome::default());
    // The interval may end before this is repaired, and then the receipts must not hide it.
    if findings.hashes.is_none() && (has_needs || findings.has_orphans || findings.kept > 0) {
        findings.is_incomplete |= !ledger::revoke(primary).await;
    }
    if has_needs {
        let mut shown = findings.clone();
        needs.iter().zip(&page.objects).for_each(|(of, object)| shown.add_left(of, object));
        primary.survey.borrow_mut().current = Some(shown);
        let pg = primary.pg;
        primary.io.with(move |cx| cx.with_pg(pg, |cx| cx.report_soon())).await;
    }
    let restore = async |named: &&Named| {
        tend(primary, page, named, copies(named.pin.stripe), &probed, orders).await
    };
    let mut left = vec![Outcome::default(); page.objects.len()];
    for (number, part) in stripes.chunks(STEP_STRIPES).enumerate() {
        pace(primary, orders.class(), number * STEP_STRIPES).await;
        for (index, outcome) in join(part.iter().map(restore), IN_FLIGHT_MAX).await.concat() {
            left[index].merge(outcome);
        }
    }
    left.iter().zip(&page.objects).for_each(|(of, object)| findings.add_left(of, object));
    let is_recovered =
        |(needs, left): &(&Outcome, &Outcome)| needs.lacks_chunks() && !left.lacks_chunks();
    let (pg, recovered) = (primary.pg, needs.iter().zip(&left).filter(is_recovered).count() as u64);
    if recovered > 0 {
        primary.io.with(move |cx| rebuild::count_recovered(cx, pg, recovered, 0)).await;
    }
}

/// Does all that one stripe needs. Returns what is left, with the indexes of the objects for which it counts.
async fn tend(
    primary: &Rc<Primary>,
    page: &Page,
    named: &Named,
    copies: Copies<'_>,
    probed: &[OsdId],
    orders: Orders,
) -> Vec<(usize, Outcome)> {
    let object = &page.objects[named.owner()];
    let is_ordered = orders.scrub.is_some_and(|scrub| scrub.level == ScrubLevel::OrderedRepair);
    let deep = orders.scrub.filter(|scrub| scrub.level >= ScrubLevel::Deep);
    let mut left = rebuild::restore(primary, copies, object, is_ordered).await;
    if let Some(scrub) = deep.filter(|_| left.is_nothing()) {
        left.merge(repair::verify(primary, copies.stripe, object, scrub).await);
    }
    if left.lost.is_empty() {
        return vec![(named.owner(), left.outcome)];
    }

    let mut outcomes = Vec::new();
    // An OSD that was only probed may have a chunk that it cannot look up just now.
    let has_too_few_chunks = left.outcome.is_unfound && probed.is_empty();
    let is_given_up = |object: &HObject| {
        orders.gives_up && primary.survey.borrow().is_given_up(object, has_too_few_chunks)
    };
    let rescue = lost::rescue(primary, page, named, &left.lost, is_given_up).await;
    let outcome = match rescue.unfound.is_empty() && !rescue.has_failed {
        true => Outcome { is_repaired: true, ..Outcome::default() },
        false => Outcome {
            is_unfound: false,
            // The next interval does not know of the damage otherwise.
            is_damaged: deep.is_some() && primary.survey.borrow().is_damaged(copies.stripe.id),
            has_failed: left.outcome.has_failed || rescue.has_failed,
            ..left.outcome
        },
    };
    outcomes.push((named.owner(), outcome));
    let unfound = Outcome { is_unfound: true, ..Outcome::default() };
    outcomes.extend(rescue.unfound.into_iter().map(|index| (index, unfound)));
    outcomes
}

impl Orders {
    fn class(self) -> Class {
        if self.scrub.is_some() { Class::Scrub } else { Class::Recovery }
    }
}

impl Findings {
    /// Whether the pass has left nothing for a later one.
    fn is_clean(&self) -> bool {
        let has_orphans = self.has_orphans || self.has_undecided_orphans || self.has_pinned_orphans;
        !self.is_incomplete && !has_orphans && !self.has_leftovers && self.unfound + self.kept == 0
    }

    fn add_left(&mut self, outcome: &Outcome, object: &HObject) {
        self.degraded_left += u64::from(outcome.lost.count_ones());
        self.misplaced_left += u64::from(outcome.misplaced.count_ones());
        self.repaired += u64::from(outcome.is_repaired);
        self.damaged += u64::from(outcome.is_damaged);
        self.is_too_full |= outcome.is_too_full;
        self.is_unmoved |= outcome.is_unmoved;
        self.is_incomplete |= outcome.has_failed;
        self.has_leftovers |= outcome.has_leftover;
        if outcome.is_unfound {
            self.unfound += 1;
            if self.unfound_names.len() < UNFOUND_NAMED_MAX {
                Rc::make_mut(&mut self.unfound_names).push(object.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    #[test]
    fn a_verdict_covers_only_what_was_unfound_when_it_was_given() {
        let [listed, other] = ["a", "b"].map(|name| HObject::head(PoolId(1), "", "", name));
        let findings = |unfound, names: &[&HObject]| {
            let unfound_names = Rc::new(names.iter().copied().cloned().collect());
            Some(Findings { unfound, unfound_names, ..Findings::default() })
        };
        let last = findings(2, &[&listed, &other]);
        let mut survey = Survey { judged: findings(1, &[&listed]), last, ..Survey::default() };
        assert!(survey.is_given_up(&listed, false) && !survey.is_given_up(&other, true));

        survey.judged = findings(UNFOUND_NAMED_MAX as u64 + 1, &[&listed]);
        assert!(survey.is_given_up(&other, true) && !survey.is_given_up(&other, false));
    }
}
