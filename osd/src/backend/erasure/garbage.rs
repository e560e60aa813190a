//! Removes the chunks of stripes that no object refers to any more. This is the only place that
//! decides that a stripe is dead.
//!
//! A layout can get a tag in two ways: from the primary that made the tag, which pins it until then,
//! or as a copy of the layout of a clone or head with the same hash. So a stripe is dead for ever if
//!
//! 1. its tag is not of a later interval,
//! 2. at some version of the log it is neither pinned nor named by any object with its hash, and
//! 3. that version is durable on the whole acting set, so that every later log continues it.

use super::holder::{REMOVED_MAX, bound_after};
use super::primary::Primary;
use crate::context::Context;
use crate::context::task::join;
use messenger::messages::peer::chunks::{ChunkId, Reply, Request, StripeId, Tag};
use seastore::Miss;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, OsdId};

/// Suspects gather for this long, so that one request removes many chunks.
const PAUSE: Duration = Duration::from_millis(200);

/// The requests that remove chunks of one PG at a time.
const IN_FLIGHT_MAX: usize = 8;

/// Stripes that may be dead, each with the copies of its chunks that are not at their positions.
type Suspects = BTreeMap<StripeId, BTreeSet<(OsdId, u8)>>;

#[derive(Default)]
pub struct Garbage {
    suspects: Suspects,
    is_running: bool,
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
        let suspects = std::mem::take(&mut primary.garbage.borrow_mut().suspects);
        let (dead, version) = judge(&primary, suspects).await;
        let is_durable = move |primary: &Rc<Primary>, cx: &mut Context<'_>| {
            Ok(primary.slot(cx).filter(|slot| slot.complete() >= version).map(drop))
        };
        if primary.wait_for(is_durable).await.is_ok() {
            remove(&primary, dead).await;
        }
    }
    primary.garbage.borrow_mut().is_running = false;
}

/// What the objects with one hash said about some stripes at one moment.
enum Verdict {
    /// Nothing can be said now.
    Unsettled,
    /// Nothing can be said: a layout cannot be decoded, or a scrub has found that the log positions
    /// disagree about their objects. A later scrub finds the chunks again.
    Unknown,
    Judged {
        version: u64,
        dead: Vec<StripeId>,
        pinned: Vec<StripeId>,
    },
}

/// Returns the suspects that are dead, and a version of the log at which they all were.
async fn judge(primary: &Rc<Primary>, mut suspects: Suspects) -> (Suspects, u64) {
    let (mut all_dead, mut last_version) = (Suspects::new(), 0);
    while let Some(hash) = suspects.keys().next().map(|stripe| stripe.reversed_hash) {
        let mut group = Suspects::new();
        while let Some(entry) = suspects.first_entry().filter(|e| e.key().reversed_hash == hash) {
            group.extend([entry.remove_entry()]);
        }
        let (owner, stripes) = (primary.clone(), Vec::from_iter(group.keys().copied()));
        let later = match primary.io.look_up(move |cx| verdict(cx, &owner, hash, &stripes)).await {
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

fn verdict(
    cx: &Context<'_>,
    primary: &Primary,
    reversed_hash: u32,
    stripes: &[StripeId],
) -> Result<Verdict, Miss> {
    let (pool, hash) = (primary.pg.pool, reversed_hash.reverse_bits());
    let Some(slot) = primary.slot(cx).filter(|_| primary.is_settled(cx, hash)) else {
        return Ok(Verdict::Unsettled);
    };
    if slot.record().light_errors > 0 {
        return Ok(Verdict::Unknown);
    }
    let mut named: BTreeSet<Tag> = BTreeSet::new();
    let (start, end) = (HObject::lower_bound(pool, hash), bound_after(pool, reversed_hash));
    for object in cx.store.list(&start, &end, usize::MAX)? {
        let Some(layout) = primary.layout(cx, &object)? else { return Ok(Verdict::Unknown) };
        named.extend(layout.stripes().iter().map(|stripe| stripe.tag));
    }
    let unnamed = stripes.iter().copied().filter(|stripe| !named.contains(&stripe.tag));
    let (pinned, dead) = unnamed.partition(|stripe| primary.pins.contains(*stripe));
    Ok(Verdict::Judged { version: slot.log().head().version, dead, pinned })
}

async fn remove(primary: &Rc<Primary>, dead: Suspects) {
    let mut by_osd: BTreeMap<OsdId, BTreeSet<ChunkId>> = BTreeMap::new();
    for (stripe, copies) in dead {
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
        // A stray reports itself again, if it is still there.
        if reply != Reply::Done && primary.present().any(|(_, present)| present == osd) {
            chunks
                .iter()
                .for_each(|chunk| suspect_at(primary, chunk.stripe, [(osd, chunk.position)]));
        }
    };
    join(batches.into_iter().map(remove), IN_FLIGHT_MAX).await;
}
