//! Brings the chunks of one stripe to their positions and destinations, and verifies them.
//!
//! A chunk that another OSD has is copied, and any other is decoded from k chunks. A copy on another
//! OSD is released only once the chunk is durable at its position, so a move never loses one.

use super::primary::Primary;
use super::read::Gathered;
use super::stripe::{Encoded, Positions, bit, decode};
use crate::context::Context;
use crate::context::task::join;
use crate::scheduler::Class;
use kermes_erasure::Verdict;
use maps::map_flags;
use messenger::messages::peer::chunks::{Purpose, Reply, Request};
use std::rc::Rc;
use types::{HObject, OsdId, PgId};

/// Where the chunks of a stripe are.
#[derive(Clone, Copy)]
pub struct Copies<'a> {
    pub stripe: Encoded,
    /// Each OSD that has a chunk, with that chunk's position.
    pub held: &'a [(OsdId, u8)],
    /// OSDs that have not said what they have.
    pub silent: &'a [OsdId],
}

/// What is wrong with a stripe, or with any stripe of an object. The default is nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Positions with an OSD whose chunk is nowhere.
    pub lost: Positions,
    /// Positions whose chunk exists, and is missing at the position or at its destination.
    pub misplaced: Positions,
    /// A destination is missing a chunk that it could get.
    pub is_unmoved: bool,
    /// A chunk is at its destination and not at its position.
    pub is_ahead: bool,
    /// Fewer than k chunks are known.
    pub is_unfound: bool,
    pub is_too_full: bool,
    /// A request has failed, and may work later.
    pub has_failed: bool,
    pub is_damaged: bool,
    pub is_repaired: bool,
}

impl Outcome {
    pub fn merge(&mut self, other: Self) {
        self.lost |= other.lost;
        self.misplaced |= other.misplaced;
        self.is_unmoved |= other.is_unmoved;
        self.is_ahead |= other.is_ahead;
        self.is_unfound |= other.is_unfound;
        self.is_too_full |= other.is_too_full;
        self.has_failed |= other.has_failed;
        self.is_damaged |= other.is_damaged;
        self.is_repaired |= other.is_repaired;
    }

    pub fn lacks_chunks(&self) -> bool {
        self.lost | self.misplaced != 0
    }
}

fn bits(places: impl IntoIterator<Item = (u8, OsdId)>) -> Positions {
    places.into_iter().fold(0, |all, (position, _)| all | bit(position))
}

impl Copies<'_> {
    fn found(&self) -> Positions {
        self.held.iter().fold(0, |all, (_, position)| all | bit(*position))
    }

    fn has(&self, (position, osd): (u8, OsdId)) -> bool {
        self.held.contains(&(osd, position))
    }

    fn is_unfound(&self, primary: &Primary) -> bool {
        (self.found().count_ones() as usize) < primary.code.data_count() && self.silent.is_empty()
    }

    /// The positions whose chunk is at a destination that has no other position, and so is as safe as at their own OSD.
    fn arrived(&self, primary: &Primary) -> Positions {
        let has_arrived = |to: &(u8, OsdId)| self.has(*to) && !primary.has_position(to.1);
        bits(primary.moves.destinations().filter(has_arrived))
    }

    /// The positions and the destinations that are missing their chunk, each with its OSD.
    fn gaps(&self, primary: &Primary) -> Vec<(u8, OsdId)> {
        let arrived = self.arrived(primary);
        let positions = primary.present().filter(|(position, _)| arrived & bit(*position) == 0);
        let places = positions.chain(primary.moves.destinations());
        places.filter(|place| !self.has(*place) && !self.silent.contains(&place.1)).collect()
    }

    /// The gaps that can be filled. Of an unfound stripe, those are the chunks that exist.
    fn fillable(&self, primary: &Primary) -> Vec<(u8, OsdId)> {
        let mut gaps = self.gaps(primary);
        gaps.retain(|(at, _)| self.found() & bit(*at) != 0 || !self.is_unfound(primary));
        gaps
    }

    pub fn needs(&self, primary: &Primary) -> Outcome {
        let absent = bits(self.gaps(primary));
        let is_destination = |(at, osd): &(u8, OsdId)| primary.osd_at(*at) != Some(*osd);
        Outcome {
            lost: absent & !self.found() & bits(primary.present()),
            misplaced: absent & self.found(),
            is_unmoved: absent != 0 && self.fillable(primary).iter().any(is_destination),
            is_ahead: self.arrived(primary) & !bits(primary.present().filter(|at| self.has(*at)))
                != 0,
            is_unfound: self.is_unfound(primary),
            ..Outcome::default()
        }
    }

    /// The requests that bring the chunks in `wanted`, or else k others.
    fn sources(&self, primary: &Primary, wanted: Positions) -> Vec<(OsdId, Positions)> {
        let usable = if wanted & !self.found() == 0 { wanted } else { self.found() };
        let mut taken = 0;
        let is_new = |(_, position): &&(OsdId, u8)| {
            let is_new = usable & !taken & bit(*position) != 0;
            taken |= bit(*position);
            is_new
        };
        let sources = self.held.iter().filter(is_new).map(|(osd, position)| (*osd, bit(*position)));
        sources.take(primary.code.data_count()).collect()
    }
}

/// The copies among `held` that can be released, because the OSD of their position has the chunk.
///
/// There are none while the OSD of one position has a chunk that another position is missing. Its failure would take two
/// chunks, so the stripe needs every other copy.
fn surplus(
    held: &[(OsdId, u8)],
    positions: &[(u8, OsdId)],
    destinations: &[(u8, OsdId)],
) -> Vec<(OsdId, u8)> {
    let placed = bits(positions.iter().copied().filter(|(at, osd)| held.contains(&(*osd, *at))));
    let has_position = |osd: OsdId| positions.iter().any(|(_, other)| *other == osd);
    if held.iter().any(|(osd, at)| bit(*at) & !placed != 0 && has_position(*osd)) {
        return Vec::new();
    }
    let is_surplus = |(osd, at): &(OsdId, u8)| {
        let place = (*at, *osd);
        placed & bit(*at) != 0 && !positions.contains(&place) && !destinations.contains(&place)
    };
    held.iter().copied().filter(is_surplus).collect()
}

/// Stores the chunks that their positions and destinations are missing, releases copies elsewhere, and returns what is left.
pub async fn restore(primary: &Rc<Primary>, copies: Copies<'_>) -> Outcome {
    let (stripe, mut gaps) = (copies.stripe, copies.fillable(primary));
    let (wanted, mut held, mut is_too_full) = (bits(gaps.clone()), copies.held.to_vec(), false);
    let is_move = wanted & !copies.found() == 0;
    if wanted != 0 && !is_held_back(primary, is_move).await {
        // Stripes with the fewest spare chunks go first, and moves go last.
        let spare = copies.found().count_ones().saturating_sub(primary.code.data_count() as u32);
        let (class, rank) =
            if is_move { (Class::Backfill, u32::MAX) } else { (Class::Recovery, spare) };
        let _reservation = primary.rebuild_reservations.take(&primary.io, rank).await;
        primary.io.take_turn(class, stripe.chunk_span(primary.code).into()).await;
        let mut found = Gathered::default();
        let part = (stripe, 0..stripe.chunk_span(primary.code));
        found.add(primary, part.clone(), &copies.sources(primary, wanted), wanted).await;
        if !found.suffices(primary, wanted) {
            found.add_any(primary, part, 0, wanted).await;
        }
        let purpose = if is_move { Purpose::Move } else { Purpose::Rebuild };
        gaps.extend(primary.present().filter(|(at, _)| found.unreadable & bit(*at) != 0));
        let stored;
        (stored, is_too_full) = put(primary, stripe, &found, gaps, purpose).await;
        held.extend(stored.into_iter().map(|(position, osd)| (osd, position)));
    }
    let copies = Copies { held: &held, ..copies };
    let has_failed = !copies.fillable(primary).is_empty();
    let mut left = Outcome { is_too_full, has_failed, ..copies.needs(primary) };
    let release = async |(holder, position): &(OsdId, u8)| {
        let epoch = primary.wait_for(|primary, cx| Ok(primary.slot(cx).map(|slot| slot.epoch())));
        let Ok(epoch) = epoch.await else { return Reply::Failed };
        primary.request(*holder, Request::Release { chunk: stripe.chunk(*position), epoch }).await
    };
    let (positions, destinations): (Vec<_>, Vec<_>) =
        (primary.present().collect(), primary.moves.destinations().collect());
    let replies =
        join(surplus(&held, &positions, &destinations).iter().map(release), usize::MAX).await;
    left.has_failed |= replies.iter().any(|reply| *reply != Reply::Done);
    left
}

/// The flags of the cluster that stop rebuilds or moves.
pub const HOLDING_FLAGS: u32 = map_flags::NORECOVER | MOVE_HOLDING_FLAGS;
const MOVE_HOLDING_FLAGS: u32 = map_flags::NOBACKFILL | map_flags::NOREBALANCE;

/// Whether a flag stops such work. The survey does not wait for it: that would keep lost chunks
/// behind misplaced ones, and the pins of its page would keep the chunks of deleted objects.
async fn is_held_back(primary: &Primary, is_move: bool) -> bool {
    let flags = if is_move { MOVE_HOLDING_FLAGS } else { map_flags::NORECOVER };
    primary.io.with(move |cx| cx.view.map.flags & flags != 0).await
}

/// Stores the chunk of each position on an OSD, as far as they follow from `found`. Returns those that are
/// durable, and whether an OSD had no space.
async fn put(
    primary: &Primary,
    stripe: Encoded,
    found: &Gathered,
    places: Vec<(u8, OsdId)>,
    purpose: Purpose,
) -> (Vec<(u8, OsdId)>, bool) {
    let put = async |(position, osd): (u8, OsdId)| {
        let len = stripe.chunk_len(primary.code, position);
        let Some(data) = decode(primary.code, &found.chunks, position, len) else {
            return Reply::Failed;
        };
        primary.request(osd, Request::Put { chunk: stripe.chunk(position), purpose, data }).await
    };
    let replies = join(places.iter().copied().map(put), usize::MAX).await;
    let done = places.into_iter().zip(&replies).filter(|(_, reply)| **reply == Reply::Done);
    let stored: Vec<_> = done.map(|(place, _)| place).collect();
    let bytes: u32 = stored.iter().map(|(at, _)| stripe.chunk_len(primary.code, *at)).sum();
    let pg = primary.pg;
    primary.io.with(move |cx| count_recovered(cx, pg, 0, bytes.into())).await;
    (stored, replies.contains(&Reply::Full))
}

pub fn count_recovered(cx: &mut Context<'_>, pg: PgId, objects: u64, bytes: u64) {
    cx.with_pg(pg, |cx| cx.pg.count_recovered(objects, bytes));
}

/// The chunks of these positions and their OSDs, for the log.
fn describe(primary: &Primary, stripe: Encoded, positions: Positions) -> String {
    let meant = primary.present().filter(|(position, _)| positions & bit(*position) != 0);
    let places: Vec<String> =
        meant.map(|(at, osd)| format!("position {at} on osd.{}", osd.0)).collect();
    format!("stripe {}: the chunk of {}", stripe.id, places.join(" and "))
}

/// Replaces the chunks of `bad` by decoding the others. Returns whether all are replaced.
pub async fn repair(primary: &Primary, stripe: Encoded, bad: Positions, fault: &str) -> bool {
    let mut found = Gathered::default();
    found.add_any(primary, (stripe, 0..stripe.chunk_span(primary.code)), bad, bad).await;
    let places = primary.present().filter(|(position, _)| bad & bit(*position) != 0).collect();
    let stored = bits(put(primary, stripe, &found, places, Purpose::Rebuild).await.0);
    let result = if stored == bad { "has been rebuilt" } else { "could not be rebuilt" };
    primary.alarm(format!("{} {fault}, and {result}", describe(primary, stripe, bad))).await;
    stored == bad
}

/// Has every position read its chunk, and verifies the parity. The code is linear, so the XORs of the
/// blocks of each chunk form a valid stripe too, and only those cross the network.
pub async fn verify(
    primary: &Primary,
    stripe: Encoded,
    object: &HObject,
    repairs: bool,
) -> Outcome {
    let code = primary.code;
    primary.io.take_turn(Class::Scrub, stripe.chunk_span(code).into()).await;
    let digest = |(at, osd)| primary.request(osd, Request::Digest { chunk: stripe.chunk(at) });
    let replies = join(primary.present().map(digest), usize::MAX).await;
    let (mut digests, mut unreadable) = (vec![&[][..]; code.chunk_count()], 0);
    for ((position, _), reply) in primary.present().zip(&replies) {
        let Reply::Data { chunks, .. } = reply else {
            return Outcome { has_failed: true, ..Outcome::default() };
        };
        match chunks.first() {
            Some((_, digest)) => digests[code.chunk_at(position.into())] = digest,
            None => unreadable |= bit(position),
        }
    }
    let is_repaired = match code.verify(&digests) {
        _ if unreadable != 0 => {
            repair(primary, stripe, unreadable, &format!("of {object} cannot be read")).await
        }
        // Without all chunks the parity proves nothing.
        _ if primary.holes() > 0 => return Outcome::default(),
        Verdict::Valid => return Outcome::default(),
        Verdict::Wrong(index) => {
            let wrong = bit(code.position_of(index) as u8);
            let fault = format!("of {object} does not match the parity");
            if !repairs {
                primary.alarm(format!("{} {fault}", describe(primary, stripe, wrong))).await;
            }
            repairs && repair(primary, stripe, wrong, &fault).await
        }
        Verdict::Inconsistent => {
            let text = "the parity does not match, and does not show which chunk is wrong";
            primary.alarm(format!("stripe {} of {object}: {text}", stripe.id)).await;
            false
        }
    };
    Outcome { is_repaired, is_damaged: !is_repaired, ..Outcome::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_copy_is_released_that_keeps_a_stripe_on_as_many_osds() {
        let [a, b, c, d] = [0, 1, 2, 3].map(OsdId);
        // The stripe was on a, b and c. Position 2 has moved to b, and position 1 is to move to d.
        let (positions, mut held) =
            ([(0, a), (1, d), (2, b)], vec![(a, 0), (b, 1), (b, 2), (c, 2)]);
        assert_eq!(surplus(&held, &positions, &[]), []);
        held.push((d, 1));
        assert_eq!(surplus(&held, &positions, &[]), [(b, 1), (c, 2)]);
        assert_eq!(surplus(&held, &positions, &[(2, c)]), [(b, 1)]);
    }
}
