//! Holes are long runs of dead blocks inside segments that are still in use. Large writes may fill them.
//!
//! A large overwrite or a removal leaves a hole of about its own size. In a segment of 64 MiB, the cleaner would have to
//! copy many other objects to reclaim it. A later large write takes the hole instead, at the cost of one block for its
//! [label](crate::journal::label). docs/design/0003-seastore.md#holes
//!
//! A place is *vacated* when no block is there and it is no block's home. Vacated places become a hole once a later
//! record has confirmed the change that vacated them, because a mount could otherwise undo that change, or verify the
//! data that they held. Holes are known only in memory. Those that are forgotten are left to the cleaner.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use types::bound::Bound;

/// The least data blocks that are written to a hole, so that a read of 4 MiB takes at most 20 requests.
pub(crate) const FILL_BLOCKS_MIN: u32 = 64;
/// Beyond this many holes the smallest are forgotten. They take about 500 KiB of memory.
const HOLES_MAX: Bound = Bound { name: "seastore.holes", value: 16 << 10, least: 2 };
/// A search gives up after this many holes that cannot be used now.
const TRIES_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Holes {
    /// The places that the journal's open group of records has vacated.
    vacated: Vec<Range<u32>>,
    /// Those of earlier groups, with the sequence of the group's last record.
    unconfirmed: VecDeque<(u64, Range<u32>)>,
    /// The end of each hole, by its start.
    by_place: BTreeMap<u32, u32>,
    /// The length and the start of each hole.
    by_length: BTreeSet<(u32, u32)>,
}

impl Holes {
    pub fn vacate(&mut self, place: u32) {
        match self.vacated.last_mut() {
            Some(last) if last.end == place => last.end += 1,
            _ => self.vacated.push(place..place + 1),
        }
    }

    /// Records that the open group has ended with the record `sequence`.
    pub fn end_group(&mut self, sequence: u64) {
        self.vacated.sort_unstable_by_key(|run| run.start);
        for runs in self.vacated.chunk_by(|a, b| a.end == b.start) {
            let run = runs[0].start..runs[runs.len() - 1].end;
            if run.len() >= FILL_BLOCKS_MIN as usize {
                self.unconfirmed.push_back((sequence, run));
            }
        }
        self.vacated.clear();
    }

    /// Makes holes of what the groups up to `sequence` have vacated.
    pub fn confirm(&mut self, sequence: u64) {
        while let Some((_, run)) = self.unconfirmed.pop_front_if(|(last, _)| *last <= sequence) {
            self.insert(run);
        }
    }

    /// Adds a hole, and merges it with its neighbours. A record's header or a label is never vacated, so a hole lies
    /// within the data of one record.
    fn insert(&mut self, mut hole: Range<u32>) {
        let before = self.by_place.range(..hole.start).next_back();
        if let Some((&start, _)) = before.filter(|(_, end)| **end == hole.start) {
            self.remove(start);
            hole.start = start;
        }
        hole.end = self.remove(hole.end).unwrap_or(hole.end);
        if hole.len() > FILL_BLOCKS_MIN as usize {
            self.by_place.insert(hole.start, hole.end);
            self.by_length.insert((hole.end - hole.start, hole.start));
        }
        if HOLES_MAX.is_exceeded_by(self.by_length.len())
            && let Some(&(_, smallest)) = self.by_length.first()
        {
            self.remove(smallest);
        }
    }

    /// Removes the hole that begins at `start`, and returns its end.
    fn remove(&mut self, start: u32) -> Option<u32> {
        let end = self.by_place.remove(&start)?;
        self.by_length.remove(&(end - start, start));
        Some(end)
    }

    /// Finds places for a label and up to `blocks` blocks after it: in the smallest hole that has space for all, or else
    /// in the largest. Holes for whose start `is_usable` is false are passed over.
    pub fn find(&self, blocks: u32, is_usable: impl Fn(u32) -> bool) -> Option<Range<u32>> {
        let fitting = self.by_length.range((blocks + 1, 0)..).take(TRIES_MAX);
        let smaller = self.by_length.range(..(blocks + 1, 0)).rev().take(TRIES_MAX);
        let places = |&(length, start): &(u32, u32)| start..start + length.min(blocks + 1);
        fitting.chain(smaller).map(places).find(|places| is_usable(places.start))
    }

    /// Takes places that [`Holes::find`] has just returned.
    pub fn take(&mut self, places: Range<u32>) {
        let end = self.remove(places.start).expect("the places begin a hole");
        self.insert(places.end..end);
    }

    /// Forgets everything within a segment that has become free.
    pub fn forget(&mut self, segment: Range<u32>) {
        self.vacated.retain(|run| !segment.contains(&run.start));
        self.unconfirmed.retain(|(_, run)| !segment.contains(&run.start));
        while let Some((&start, _)) = self.by_place.range(segment.clone()).next() {
            self.remove(start);
        }
    }

    /// Whether a place is in a hole.
    pub fn contains(&self, place: u32) -> bool {
        self.by_place.range(..=place).next_back().is_some_and(|(_, end)| place < *end)
    }
}

#[cfg(test)]
mod tests;
