//! Collects a range of a stripe's chunks from the OSDs that hold them, and notes which copies are damaged.

use super::blocks::Blocks;
use super::primary::Primary;
use super::stripe::{Encoded, Positions, all_positions, bit};
use crate::context::task::for_each;
use crate::ops::layout::Ranges;
use bytes::Bytes;
use messenger::messages::peer::chunks::{Reply, Request, Zeros};
use types::OsdId;

/// Why a chunk could neither be read nor decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unavailable {
    /// An OSD that is up in this map has not replied. It will, or a later map shows one of the
    /// two as down.
    Unanswered,
    /// More chunks may turn up, when an OSD returns or can read its metadata.
    Unfound,
    /// All OSDs have replied and they have enough chunks, but cannot read enough of them.
    Unreadable,
}

/// What the replies about one stripe have brought.
#[derive(Debug)]
pub struct Gathered {
    pub blocks: Blocks,
    /// The offsets in a chunk that count. The others are dead, or were not asked for.
    needed: Ranges,
    /// Positions whose own OSD cannot read some of its chunk.
    unreadable: Positions,
    /// Positions whose own OSD has holes in a chunk without a manifest, and would give a new copy one.
    pub doubtful: Positions,
    /// Positions of which any OSD has a chunk, readable or not.
    held: Positions,
    pub has_silent_osd: bool,
    /// Some OSD cannot read a block now, which might yet disprove doubtful zeros.
    has_bad_block: bool,
}

impl Gathered {
    /// `needed` is not empty.
    pub fn new(primary: &Primary, stripe: Encoded, needed: Ranges) -> Self {
        let start = needed.iter().next().map_or(0, |first| first.start);
        let blocks = Blocks::new(primary.code, stripe, start..needed.end());
        let held = stripe.ended_at(primary.code, start);
        Self {
            blocks,
            needed,
            unreadable: 0,
            doubtful: 0,
            held,
            has_silent_osd: false,
            has_bad_block: false,
        }
    }

    pub fn whole(primary: &Primary, stripe: Encoded) -> Self {
        Self::new(primary, stripe, (0..stripe.chunk_span(primary.code)).into())
    }

    pub fn request(&self, positions: Positions) -> Request {
        let Blocks { stripe, range, .. } = &self.blocks;
        let len = range.end - range.start;
        Request::Get { stripe: stripe.id, positions, offset: range.start, len }
    }

    /// Requests some positions from each OSD, until all have replied or `is_done`.
    pub async fn add(
        &mut self,
        primary: &Primary,
        sources: &[(OsdId, Positions)],
        is_done: impl Fn(&Self) -> bool,
    ) {
        let get = |(osd, positions): &(OsdId, _)| primary.request(*osd, self.request(*positions));
        let requests: Vec<_> = sources.iter().map(get).collect();
        let take = |index: usize, reply| {
            self.take(primary, sources[index].0, reply);
            !is_done(self)
        };
        for_each(requests, usize::MAX, take).await;
    }

    /// The same from every holder, for all positions but those in `distrusted`. A holder answers a request for several
    /// positions with every block that it can read.
    pub async fn add_any(
        &mut self,
        primary: &Primary,
        distrusted: Positions,
        is_done: impl Fn(&Self) -> bool,
    ) {
        let positions = all_positions(primary.code) & !distrusted;
        let sources: Vec<_> = primary.holders().into_iter().map(|osd| (osd, positions)).collect();
        self.has_silent_osd = false;
        self.add(primary, &sources, is_done).await;
    }

    pub fn take(&mut self, primary: &Primary, from: OsdId, reply: Reply) {
        let Reply::Data { chunks, mut unreadable } = reply else {
            self.has_silent_osd = true;
            return;
        };

        let mut doubtful = 0;
        for chunk in chunks {
            if !self.blocks.add(&chunk) || !chunk.bad.is_empty() {
                unreadable |= bit(chunk.position);
            }
            if chunk.zeros == Zeros::Doubtful {
                doubtful |= bit(chunk.position);
            }
            self.held |= bit(chunk.position);
        }

        let own = primary.present().find(|(_, osd)| *osd == from).map_or(0, |(at, _)| bit(at));
        self.held |= unreadable;
        self.has_bad_block |= unreadable != 0;
        self.unreadable |= unreadable & own;
        self.doubtful |= doubtful & own;
    }

    /// Whether further replies could add nothing to the `wanted` chunks.
    pub fn suffices(&self, wanted: Positions) -> bool {
        self.blocks.suffice(wanted, &self.needed)
    }

    /// The range of the chunk at `position`. Zeros that cannot be checked count only if no further block can turn up.
    pub fn decode(&self, position: u8) -> Option<Bytes> {
        let is_early = (self.has_silent_osd || self.has_bad_block)
            && !self.suffices(bit(position))
            && self.blocks.rests_on_doubt();
        if is_early { None } else { self.blocks.decode(position, &self.needed) }
    }

    /// Takes the blocks that could not be read as permanently lost, because the operator has ordered their repair.
    pub fn give_up_bad_blocks(&mut self) {
        self.has_bad_block = false;
    }

    /// The positions whose chunks have turned out to need a repair.
    pub fn damaged(&self) -> Positions {
        self.unreadable | self.blocks.disproved()
    }

    pub fn shortage(&self, primary: &Primary) -> Unavailable {
        if self.has_silent_osd {
            Unavailable::Unanswered
        } else if primary.holes() == 0 && self.has_enough_chunks(primary) {
            Unavailable::Unreadable
        } else {
            Unavailable::Unfound
        }
    }

    /// Whether k chunks exist, so that only their damage can keep them from being decoded.
    pub fn has_enough_chunks(&self, primary: &Primary) -> bool {
        self.held.count_ones() as usize >= primary.code.data_count()
    }
}
