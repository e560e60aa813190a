//! Removes the chunks of stripes that no object refers to any more. This is the only place that
//! decides that a stripe is dead.
//!
//! A layout can get a tag in two ways: from the primary that made the tag, which pins it until then,
//! or as a copy of the layout of a clone or head with the same hash. So a stripe is dead for ever if
//!
//! 1. its tag is not of a later interval,
//! 2. at some version of the log it is neither pinned nor named by any object with its hash, and
//! 3. that version is durable on the whole acting set, so that every later log continues it.

use super::holder::REMOVED_MAX;
use super::primary::Primary;
use super::walk::{STEP_WORK, Search};
use crate::context::Context;
use crate::context::task::join;
use messenger::messages::peer::chunks::{ChunkId, Reply, Request, StripeId};
use seastore::Miss;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::OsdId;
use types::bound::Bound;

/// Suspects gather for this long, so that one request removes many chunks.
const PAUSE: Duration = Duration::from_millis(200);

/// The requests that remove chunks of one PG at a time.
const IN_FLIGHT_MAX: usize = 8;

/// The suspects that are judged and removed together.
const BATCH_MAX: Bound = Bound { name: "osd.erasure_garbage_batch", value: 256, least: 1 };

/// Stripes that may be dead, each with the copies of its chunks that are not at their positions.
type Suspects = BTreeMap<StripeId, BTreeSet<(OsdId, u8)>>;

#[derive(Default)]
pub struct Garbage {
    suspects: Suspects,
    /// The suspects from before the last pause, until they are removed, acquitted or suspected again.
    current: Suspects,
    is_running: bool,
}

impl Garbage {
    pub fn unfinished_count(&self) -> usize {
        self.suspects.len() + self.current.len()
    }

    pub fn unfinished_hashes(&self) -> impl Iterator<Item = u32> {
        self.suspects.keys().chain(self.current.keys()).map(|stripe| stripe.reversed_hash)
    }

    fn begin_round(&mut self) {
        self.current = std::mem::take(&mut self.suspects);
    }

    fn next_batch(&self) -> Option<Suspects> {
        let batch =
            self.current.iter().take(BATCH_MAX.get()).map(|(id, copies)| (*id, copies.clone()));
        Some(Suspects::from_iter(batch)).filter(|batch| !batch.is_empty())
    }

    fn end_batch(&mut self) {
        if !BATCH_MAX.is_exceeded_by(self.current.len()) {
            return self.current.clear();
        }
        (0..BATCH_MAX.get()).for_each(|_| _ = self.current.pop_first());
    }
}

/// Has these stripes removed if they are dead, or as soon as their pins end.
pub fn suspect(primary: &Rc<Primary>, stripes: impl IntoIterator<Item = StripeId>) {
    stripes.into_iter().for_each(|stripe| suspect_at(primary, stripe, []));
}

/// The same for one stripe, of which these OSDs have these positions.
pub fn suspect_at(
    primary: &Rc<Primary>,
    stripe: StripeId,
    copies: impl IntoIterator<Item = (OsdId, u8)>,
) {
    if stripe.tag.epoch > primary.since {
        return;
    }
    let mut garbage = primary.garbage.borrow_mut();
    garbage.suspects.entry(stripe).or_default().extend(copies);
    if !std::mem::replace(&mut garbage.is_running, true) {
        primary.spawn(run(primary.clone()));
    }
}

/// Whether these copies of an orphan are the *remnant* of a stripe that was removed while their OSDs
/// were down: they are at their positions and too few to be decoded, and k other positions have
/// reported that they have none. If the stripe is alive after all, the other k chunks are on strays.
pub fn is_remnant(primary: &Primary, copies: &[(OsdId, u8)], silent: &[OsdId]) -> bool {
    let is_empty = |(position, osd): &(u8, OsdId)| {
        !silent.contains(osd) && !copies.contains(&(*osd, *position))
    };
    let k = primary.code.data_count();
    copies.iter().all(|(osd, position)| primary.osd_at(*position) == Some(*osd))
        && copies.len() < k
        && primary.present().filter(is_empty).count() >= k
}

async fn run(primary: Rc<Primary>) {
    while !primary.garbage.borrow().suspects.is_empty() {
        primary.io.sleep(PAUSE).await;
        primary.garbage.borrow_mut().begin_round();
        let next_batch = || primary.garbage.borrow().next_batch();
        while let Some(batch) = next_batch() {
            let (dead, version) = judge(&primary, batch).await;
            let is_durable = move |primary: &Rc<Primary>, cx: &mut Context<'_>| {
                Ok(primary.slot(cx).filter(|slot| slot.complete() >= version).map(drop))
            };
            if primary.wait_for(is_durable).await.is_ok() {
                remove(&primary, dead).await;
            }
            primary.garbage.borrow_mut().end_batch();
            primary.end_turn().await;
        }
    }
    primary.garbage.borrow_mut().is_running = false;
}

/// What the objects with one hash said about some stripes at one moment.
enum Verdict {
    /// Nothing can be said now.
    Unsettled,
    /// Nothing can be said, because a scrub has found that the log positions disagree about their objects.
    /// A later scrub finds the chunks again.
    Unknown,
    Judged {
        version: u64,
        dead: Vec<StripeId>,
        pinned: Vec<StripeId>,
    },
}

/// Returns the suspects that are dead, and a version of the log at which they all were.
async fn judge(primary: &Rc<Primary>, mut suspects: Suspects) -> (Suspects, u64) {
    let (mut all_dead, mut last_version, mut work) = (Suspects::new(), 0, 0);
    while let Some(hash) = suspects.keys().next().map(|stripe| stripe.reversed_hash) {
        let mut group = Suspects::new();
        while let Some(entry) = suspects.first_entry().filter(|e| e.key().reversed_hash == hash) {
            group.extend([entry.remove_entry()]);
        }
        let search = Search::new(primary.pg.pool, hash, group.keys().map(|stripe| stripe.tag));
        let state = Rc::new(RefCell::new((search, work)));
        let found = loop {
            if STEP_WORK.is_reached_by(state.borrow().1) {
                primary.end_turn().await;
                state.borrow_mut().1 = 0;
            }
            let (owner, state) = (primary.clone(), state.clone());
            let step =
                move |cx: &mut Context<'_>| verdict(cx, &owner, hash, &mut state.borrow_mut());
            if let Some(found) = primary.io.look_up(step).await.transpose() {
                break found;
            }
        };
        work = state.borrow().1;
        let later = match found {
            Ok(Verdict::Judged { version, dead, pinned }) => {
                last_version = last_version.max(version);
                all_dead.extend(dead.iter().filter_map(|stripe| group.remove_entry(stripe)));
                pinned
            }
            Ok(Verdict::Unsettled) | Err(_) => group.keys().copied().collect(),
            Ok(Verdict::Unknown) => Vec::new(),
        };
        for (stripe, copies) in later.iter().filter_map(|stripe| group.remove_entry(stripe)) {
            suspect_at(primary, stripe, copies);
        }
    }
    (all_dead, last_version)
}

/// Takes a step of the search, and returns `None` if more are needed.
fn verdict(
    cx: &Context<'_>,
    primary: &Primary,
    reversed_hash: u32,
    (search, work): &mut (Search, usize),
) -> Result<Option<Verdict>, Miss> {
    let is_settled = primary.is_settled(cx, reversed_hash.reverse_bits());
    let Some(slot) = primary.slot(cx).filter(|_| is_settled) else {
        return Ok(Some(Verdict::Unsettled));
    };
    if slot.record().light_errors > 0 {
        return Ok(Some(Verdict::Unknown));
    }
    if !search.step(cx.store, slot.log(), work)? {
        return Ok(None);
    }
    let unnamed = search.unnamed.iter().map(|tag| StripeId { reversed_hash, tag: *tag });
    let (pinned, dead) = unnamed.partition(|stripe| primary.pins.contains(*stripe));
    Ok(Some(Verdict::Judged { version: slot.log().head().version, dead, pinned }))
}

async fn remove(primary: &Rc<Primary>, dead: Suspects) {
    let mut by_osd: BTreeMap<OsdId, BTreeSet<ChunkId>> = BTreeMap::new();
    for (stripe, copies) in dead {
        assert!(stripe.tag.epoch <= primary.since, "stripe {stripe} is of a later interval");
        assert_eq!(primary.pins.creation(stripe), None, "stripe {stripe} may yet be logged");

        let places = primary.present().chain(primary.moves.destinations());
        for (osd, position) in places.map(|(at, osd)| (osd, at)).chain(copies) {
            by_osd.entry(osd).or_default().insert(ChunkId { stripe, position });
        }
    }
    let mut batches: Vec<(OsdId, Vec<ChunkId>)> = Vec::new();
    for (osd, chunks) in by_osd {
        batches.extend(Vec::from_iter(chunks).chunks(REMOVED_MAX).map(|part| (osd, part.to_vec())));
    }
    let remove = async |(osd, chunks): (OsdId, Vec<ChunkId>)| {
        let reply = primary.request(osd, Request::Remove { chunks: chunks.clone() }).await;
        // A stray reports itself again, if it is still there. A scrub finds what lies below an unreadable page.
        if !matches!(reply, Reply::Done | Reply::Unreadable) && primary.has_position(osd) {
            chunks
                .iter()
                .for_each(|chunk| suspect_at(primary, chunk.stripe, [(osd, chunk.position)]));
        }
    };
    join(batches.into_iter().map(remove), IN_FLIGHT_MAX).await;
}
