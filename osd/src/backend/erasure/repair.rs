//! Verifies the chunks of one stripe, and replaces those that are damaged.
//!
//! Bad blocks are rewritten by themselves (`patch.rs`). Otherwise a chunk is replaced, and only by
//! one of which every block is known. If a row cannot be decoded, its blocks stay as they are, and
//! `lost.rs` decides about the objects.

use super::gather::Gathered;
use super::patch;
use super::primary::Primary;
use super::rebuild::{self, Outcome, bits};
use super::stripe::{Encoded, Positions, bit};
use crate::context::task::join;
use crate::context::{BackendScrub, ScrubLevel};
use crate::ops::layout::Ranges;
use crate::scheduler::Class;
use bytes::Bytes;
use kermes_erasure::Verdict;
use messenger::messages::peer::chunks::{Purpose, Reply, Request, Zeros};
use types::HObject;

/// Why a stripe is repaired. The repair also replaces any other chunk that it finds damaged.
#[derive(Debug, Clone, Copy, Default)]
pub struct Cause {
    /// Chunks with blocks that could not be read. Their other blocks count.
    pub unreadable: Positions,
    /// Chunks that do not match the parity. None of their blocks count.
    pub wrong: Positions,
    /// The operator has ordered the repair, so it may rely on zeros that cannot be checked.
    pub is_ordered: bool,
}

/// What is left to do for a stripe.
#[derive(Debug, Default)]
pub struct Left {
    pub outcome: Outcome,
    /// The bytes of the stripe that can be neither read nor decoded.
    pub lost: Ranges,
}

impl Left {
    pub fn merge(&mut self, other: Self) {
        self.outcome.merge(other.outcome);
        other.lost.iter().for_each(|range| self.lost.insert(range));
    }

    pub fn is_nothing(&self) -> bool {
        self.lost.is_empty() && Outcome { is_repaired: false, ..self.outcome } == Outcome::default()
    }
}

/// The chunks of these positions and their OSDs, for the log.
fn describe(primary: &Primary, stripe: Encoded, object: &HObject, positions: Positions) -> String {
    let meant = primary.present().filter(|(position, _)| positions & bit(*position) != 0);
    let places: Vec<String> =
        meant.map(|(at, osd)| format!("position {at} on osd.{}", osd.0)).collect();
    format!("stripe {} of {object}: the chunk of {}", stripe.id, places.join(" and "))
}

/// Reads all copies of the stripe's chunks, and replaces those at their positions that are damaged or have doubtful holes.
/// The survey repeats a repair that leaves something to do.
pub async fn repair(primary: &Primary, stripe: Encoded, object: &HObject, cause: Cause) -> Left {
    if cause.wrong == 0
        && let Some(patched) = patch::bad_blocks(primary, stripe, cause.unreadable).await
    {
        primary.survey.borrow_mut().set_damaged(stripe.id, false);
        let chunks = describe(primary, stripe, object, patched);
        primary.alarm(format!("{chunks} cannot be read, and has been rebuilt")).await;
        let outcome = Outcome { is_repaired: true, ..Outcome::default() };
        return Left { outcome, ..Left::default() };
    }

    let mut found = Gathered::whole(primary, stripe);
    found.add_any(primary, cause.wrong, |_| false).await;
    if cause.is_ordered {
        found.give_up_bad_blocks();
    }

    let damaged = (cause.unreadable | cause.wrong | found.damaged()) & bits(primary.present());
    let replaced = match found.blocks.rests_on_doubt() {
        false => damaged | found.doubtful,
        true if cause.is_ordered => damaged,
        // The damage may pass, and the zeros may be wrong.
        true => 0,
    };
    let places = primary.present().filter(|(at, _)| replaced & bit(*at) != 0).collect();
    let stored = rebuild::put(primary, &found, places, Purpose::Rebuild).await;

    let lost = if found.has_silent_osd { Ranges::default() } else { found.blocks.lost() };
    let left = damaged & !bits(stored.places);
    let outcome = Outcome {
        lost: left,
        is_too_full: stored.is_too_full && left != 0,
        has_failed: lost.is_empty() && (left != 0 || found.has_silent_osd),
        is_repaired: damaged != 0 && left == 0,
        ..Outcome::default()
    };
    let result = Left { outcome, lost };

    let is_known = primary.survey.borrow_mut().set_damaged(stripe.id, !result.is_nothing());
    if outcome.is_repaired || left != 0 && !is_known {
        let fault = if cause.wrong != 0 { "does not match the parity" } else { "cannot be read" };
        let end = match left {
            0 => "has been rebuilt",
            _ if replaced == 0 => {
                "only `ceph pg repair` rebuilds it, from zeros that cannot be checked"
            }
            _ => "could not be rebuilt",
        };
        let chunks = describe(primary, stripe, object, damaged);
        primary.alarm(format!("{chunks} {fault}, and {end}")).await;
    }
    result
}

/// What the OSDs of some positions say about their whole chunks.
pub struct Digests {
    /// The XOR of the blocks of each chunk, by its index in the code.
    sums: Vec<Bytes>,
    pub unreadable: Positions,
    pub doubtful: Positions,
    /// For each unreadable chunk whose OSD has named its bad blocks, the position and those.
    pub bad_blocks: Vec<(u8, Vec<u32>)>,
}

impl Digests {
    /// Returns `None` if an OSD does not reply.
    pub async fn request(primary: &Primary, stripe: Encoded, positions: Positions) -> Option<Self> {
        let places = || primary.present().filter(|(at, _)| positions & bit(*at) != 0);
        let digest = |(at, osd)| primary.request(osd, Request::Digest { chunk: stripe.chunk(at) });
        let replies = join(places().map(digest), usize::MAX).await;

        let sums = vec![Bytes::new(); primary.code.chunk_count()];
        let mut digests = Self { sums, unreadable: 0, doubtful: 0, bad_blocks: Vec::new() };
        for ((position, _), reply) in places().zip(replies) {
            let Reply::Data { mut chunks, .. } = reply else { return None };
            let Some(digest) = chunks.pop_if(|digest| digest.bad.is_empty()) else {
                digests.unreadable |= bit(position);
                digests.bad_blocks.extend(chunks.pop().map(|digest| (position, digest.bad)));
                continue;
            };
            digests.doubtful |= if digest.zeros == Zeros::Doubtful { bit(position) } else { 0 };
            digests.sums[primary.code.chunk_at(position.into())] = digest.data;
        }
        Some(digests)
    }

    pub fn are_sound(&self) -> bool {
        self.unreadable | self.doubtful == 0
    }
}

/// Has every position read its chunk, and verifies the parity. The code is linear, so the XORs of the
/// blocks of each chunk form a valid stripe too, and only those cross the network.
pub async fn verify(
    primary: &Primary,
    stripe: Encoded,
    object: &HObject,
    scrub: BackendScrub,
) -> Left {
    let code = primary.code;
    let of = |outcome| Left { outcome, ..Left::default() };
    primary.io.take_turn(Class::Scrub, stripe.chunk_span(code).into()).await;
    let Some(digests) = Digests::request(primary, stripe, Positions::MAX).await else {
        return of(Outcome { has_failed: true, ..Outcome::default() });
    };

    let is_ordered = scrub.level == ScrubLevel::OrderedRepair;
    let cause = Cause { unreadable: digests.unreadable, wrong: 0, is_ordered };
    if !digests.are_sound() {
        let left = repair(primary, stripe, object, cause).await;
        if left.outcome.is_repaired || !left.is_nothing() {
            return left;
        }
    }

    // Without all chunks the parity proves nothing.
    if primary.holes() > 0 {
        return Left::default();
    }
    let sums: Vec<&[u8]> = digests.sums.iter().map(|sum| &sum[..]).collect();
    let text = match code.verify(&sums) {
        Verdict::Valid => return Left::default(),
        Verdict::Wrong(index) => {
            let wrong = bit(code.position_of(index) as u8);
            if scrub.repairs {
                let left = repair(primary, stripe, object, Cause { wrong, ..cause }).await;
                let is_repaired = left.outcome.is_repaired;
                return of(Outcome { is_repaired, is_damaged: !is_repaired, ..Outcome::default() });
            }
            format!("{} does not match the parity", describe(primary, stripe, object, wrong))
        }
        Verdict::Inconsistent => {
            let text = "the parity does not match, and does not show which chunk is wrong";
            format!("stripe {} of {object}: {text}", stripe.id)
        }
    };
    primary.alarm(text).await;
    of(Outcome { is_damaged: true, ..Outcome::default() })
}
