//! Brings the chunks of one stripe to their positions and destinations.
//!
//! A chunk that another OSD has is copied, and any other is decoded from k chunks. A copy on another
//! OSD is released only once the chunk is durable and readable at its position, so a move never loses one.

use super::gather::Gathered;
use super::manifest::BLOCK_BYTES;
use super::primary::Primary;
use super::repair::{Cause, Digests, Left, repair};
use super::stripe::{Encoded, Positions, all_positions, bit};
use crate::context::Context;
use crate::context::task::join;
use crate::ops::layout::Ranges;
use crate::scheduler::Class;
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
    /// Positions with an OSD whose chunk is nowhere, or is damaged.
    pub lost: Positions,
    /// Positions whose chunk exists, and is missing at the position or at its destination.
    pub misplaced: Positions,
    /// A destination is missing a chunk that it could get.
    pub is_unmoved: bool,
    /// A chunk is at its destination and not at its position.
    pub is_ahead: bool,
    /// Some live bytes can be neither read nor decoded.
    pub is_unfound: bool,
    pub is_too_full: bool,
    /// A request has failed, and may work later.
    pub has_failed: bool,
    /// A surplus copy stays, because its OSD cannot read its metadata.
    pub has_leftover: bool,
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
        self.has_leftover |= other.has_leftover;
        self.is_damaged |= other.is_damaged;
        self.is_repaired |= other.is_repaired;
    }

    pub fn lacks_chunks(&self) -> bool {
        self.lost | self.misplaced != 0
    }
}

pub fn bits(places: impl IntoIterator<Item = (u8, OsdId)>) -> Positions {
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
        let known = self.found() | self.stripe.ended_at(primary.code, 0);
        (known.count_ones() as usize) < primary.code.data_count() && self.silent.is_empty()
    }

    /// The bytes of the absent chunks, except in the last rows, where short chunks count as zeros and may make up k.
    fn undecodable_bytes(&self, primary: &Primary) -> Ranges {
        let code = primary.code;
        let span = self.stripe.chunk_span(code);
        let is_decodable = |offset: &u32| {
            let known = self.found() | self.stripe.ended_at(code, *offset);
            known.count_ones() as usize >= code.data_count()
        };
        let end = (0..span).step_by(BLOCK_BYTES as usize).find(is_decodable).unwrap_or(span);

        let mut bytes = self.stripe.bytes_at(code, all_positions(code) & !self.found());
        for index in (0..code.data_count() as u32).filter(|_| end < span) {
            bytes.remove(index * span + end..(index + 1) * span);
        }
        bytes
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

/// Stores the chunks that their positions and destinations are missing, repairs those that are known to be damaged,
/// releases copies elsewhere, and returns what is left. `is_ordered` is as in [`Cause`].
pub async fn restore(
    primary: &Rc<Primary>,
    copies: Copies<'_>,
    object: &HObject,
    is_ordered: bool,
) -> Left {
    let stripe = copies.stripe;
    let filled = fill(primary, copies, is_ordered).await;
    let stored = &filled.stored.places;
    let mut held = copies.held.to_vec();
    held.extend(stored.iter().map(|(position, osd)| (*osd, *position)));

    let copies = Copies { held: &held, ..copies };
    let mut unfilled = copies.fillable(primary);
    unfilled.retain(|(position, _)| filled.undecodable & bit(*position) == 0);
    let outcome = Outcome {
        is_too_full: filled.stored.is_too_full,
        has_failed: !unfilled.is_empty(),
        is_unmoved: unfilled.iter().any(|(at, osd)| primary.osd_at(*at) != Some(*osd)),
        ..copies.needs(primary)
    };
    let mut left = Left { outcome, lost: filled.lost };
    if outcome.is_unfound {
        left.merge(Left { lost: copies.undecodable_bytes(primary), ..Left::default() });
    }

    let positions: Vec<_> = primary.present().collect();
    let destinations: Vec<_> = primary.moves.destinations().collect();
    let surplus = surplus(&held, &positions, &destinations);
    let mut cause = Cause { unreadable: filled.damaged, wrong: 0, is_ordered };
    let mut needs_repair = filled.damaged != 0 || primary.survey.borrow().is_damaged(stripe.id);

    // A listing does not show whether the copies that stay can be read.
    let unread = bits(surplus.iter().map(|(osd, at)| (*at, *osd))) & !bits(stored.iter().copied());
    if unread != 0 {
        primary.io.take_turn(Class::Backfill, stripe.chunk_span(primary.code).into()).await;
        let Some(digests) = Digests::request(primary, stripe, unread).await else {
            left.outcome.has_failed = true;
            return left;
        };
        cause.unreadable |= digests.unreadable;
        needs_repair |= !digests.are_sound();
    }

    if needs_repair {
        let unrepaired = repair(primary, stripe, object, cause).await;
        let is_repaired = unrepaired.is_nothing();
        left.merge(unrepaired);
        if !is_repaired {
            return left;
        }
    }
    left.outcome.merge(release(primary, copies, &surplus).await);
    left
}

/// The result of an attempt to fill the gaps of a stripe.
#[derive(Default)]
struct Filled {
    stored: Stored,
    /// The positions whose chunks were read for it, and need a repair.
    damaged: Positions,
    /// The missing chunks of which some block cannot be decoded, and the bytes that are lost for that reason.
    undecodable: Positions,
    lost: Ranges,
}

async fn fill(primary: &Rc<Primary>, copies: Copies<'_>, is_ordered: bool) -> Filled {
    let stripe = copies.stripe;
    let gaps = copies.fillable(primary);
    let wanted = bits(gaps.iter().copied());
    let is_move = wanted & !copies.found() == 0;
    if wanted == 0 || is_held_back(primary, is_move).await {
        return Filled::default();
    }

    // Stripes with the fewest spare chunks go first, and moves go last.
    let spare = copies.found().count_ones().saturating_sub(primary.code.data_count() as u32);
    let (class, rank, purpose) = match is_move {
        true => (Class::Backfill, u32::MAX, Purpose::Move),
        false => (Class::Recovery, spare, Purpose::Rebuild),
    };
    let _reservation = primary.rebuild_reservations.take(&primary.io, rank).await;
    primary.io.take_turn(class, stripe.chunk_span(primary.code).into()).await;

    let mut found = Gathered::whole(primary, stripe);
    let is_done = |found: &Gathered| found.suffices(wanted);
    found.add(primary, &copies.sources(primary, wanted), is_done).await;
    if !is_done(&found) {
        found.add_any(primary, 0, is_done).await;
    }
    if is_ordered {
        found.give_up_bad_blocks();
    }

    // A gap counts as failed, and is tried again, unless lost bytes explain it.
    let stored = put(primary, &found, gaps, purpose).await;
    let is_short = stored.undecodable != 0 && !found.has_silent_osd;
    let lost = if is_short { found.blocks.lost() } else { Ranges::default() };
    let undecodable = if lost.is_empty() { 0 } else { stored.undecodable };
    Filled { stored, damaged: found.damaged(), undecodable, lost }
}

async fn release(primary: &Rc<Primary>, copies: Copies<'_>, surplus: &[(OsdId, u8)]) -> Outcome {
    let release = async |(holder, position): &(OsdId, u8)| {
        let chunk = copies.stripe.chunk(*position);
        let keeper = primary.osd_at(*position).filter(|osd| copies.has((*position, *osd)));
        assert!(keeper.is_some_and(|osd| osd != *holder), "{chunk} is only on osd.{}", holder.0);

        let epoch = primary.wait_for(|primary, cx| Ok(primary.slot(cx).map(|slot| slot.epoch())));
        let Ok(epoch) = epoch.await else { return Reply::Failed };
        primary.request(*holder, Request::Release { chunk, epoch }).await
    };
    let replies = join(surplus.iter().map(release), usize::MAX).await;
    Outcome {
        has_failed: replies.iter().any(|reply| !matches!(reply, Reply::Done | Reply::Unreadable)),
        has_leftover: replies.contains(&Reply::Unreadable),
        ..Outcome::default()
    }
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

#[derive(Default)]
pub struct Stored {
    /// The positions and OSDs at which a chunk has become durable.
    pub places: Vec<(u8, OsdId)>,
    /// An OSD had no space.
    pub is_too_full: bool,
    undecodable: Positions,
}

/// Stores the chunk of each position on an OSD, if all of it follows from `found`.
pub async fn put(
    primary: &Primary,
    found: &Gathered,
    places: Vec<(u8, OsdId)>,
    purpose: Purpose,
) -> Stored {
    let stripe = found.blocks.stripe;
    let put = async |(position, osd): (u8, OsdId)| {
        let chunk = stripe.chunk(position);
        let data = found.decode(position)?;
        let len = stripe.chunk_len(primary.code, position) as usize;
        assert_eq!(data.len(), len, "{chunk} is replaced by a part of it");
        Some(primary.request(osd, Request::Put { chunk, purpose, data }).await)
    };
    let replies = join(places.iter().copied().map(put), usize::MAX).await;

    let mut stored = Stored::default();
    for (place, reply) in places.into_iter().zip(replies) {
        match reply {
            Some(Reply::Done) => stored.places.push(place),
            Some(reply) => stored.is_too_full |= reply == Reply::Full,
            None => stored.undecodable |= bit(place.0),
        }
    }

    let bytes: u32 = stored.places.iter().map(|(at, _)| stripe.chunk_len(primary.code, *at)).sum();
    let pg = primary.pg;
    primary.io.with(move |cx| count_recovered(cx, pg, 0, bytes.into())).await;
    stored
}

pub fn count_recovered(cx: &mut Context<'_>, pg: PgId, objects: u64, bytes: u64) {
    cx.with_pg(pg, |cx| cx.pg.count_recovered(objects, bytes));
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
