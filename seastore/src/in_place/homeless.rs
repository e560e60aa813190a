//! Groups of blocks that cannot return to their homes, because the segment of those has been freed or cleaned.
//!
//! That happens when small writes replace all blocks of an extent. Such a group is read as a whole and passed to the
//! cleaner, which writes it contiguously to a new place.

use super::Displaced;
use crate::journal::Journal;
use crate::meta::{GROUP, Meta};
use std::collections::BTreeMap;

/// A group is worth rewriting if its blocks lie in this many separate runs.
const RUNS_MIN: usize = 16;
/// The most groups that one call of [`HomelessGroups::take`] visits, which bounds the length of a turn.
const VISITS_MAX: usize = 64;

/// It needs no budget of its own, because the backlog adds to it only while it is empty.
#[derive(Default)]
pub(super) struct HomelessGroups {
    /// The number of displaced blocks, by group.
    groups: BTreeMap<u64, u64>,
    blocks: u64,
}

impl HomelessGroups {
    pub fn blocks(&self) -> u64 {
        self.blocks
    }

    pub fn insert(&mut self, laddr: u64) {
        *self.groups.entry(laddr / GROUP).or_default() += 1;
        self.blocks += 1;
    }

    /// Removes groups in the order of their addresses, and returns about `count` blocks of those that are scattered.
    pub fn take(&mut self, count: usize, meta: &Meta, journal: &Journal) -> Vec<Displaced> {
        let mut blocks = Vec::new();
        for _ in 0..VISITS_MAX {
            let Some((group, displaced)) = self.groups.pop_first() else { break };
            self.blocks -= displaced;
            let stored: Vec<Displaced> = (group * GROUP..(group + 1) * GROUP)
                .filter_map(|laddr| {
                    let (place, crc, _) = meta.block(laddr).ok()??;
                    let block = Displaced { laddr, home: place, place, crc, data: None };
                    journal.fresh_block(place).is_none().then_some(block)
                })
                .collect();
            if stored.chunk_by(|a, b| a.place + 1 == b.place).count() >= RUNS_MIN {
                blocks.extend(stored);
            }
            if blocks.len() + GROUP as usize > count {
                break;
            }
        }
        blocks
    }
}
