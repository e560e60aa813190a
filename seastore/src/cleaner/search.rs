//! Finds the blocks of segments by a scan of the whole LBA tree, where their own records do not lead to all.
//!
//! That is so behind a damaged header, and in a store in which release 0.5.0 has replaced a lost leaf by an empty one.
//! There some blocks count as live although nothing refers to them, which only a complete scan can prove.

use crate::core::Core;
use crate::meta::{GROUP, group_of, key};
use crate::segments::Candidate;
use crate::tree::TreeError;
use std::collections::BTreeMap;

/// The groups that one step looks at, in under a millisecond.
const STEP_GROUPS: usize = 1024;
/// The lists of all segments have at most this many blocks, which take 16 MiB. Further segments are only counted.
const LISTED_MAX: usize = 1 << 20;

struct Found {
    count: u32,
    blocks: Option<Vec<Candidate>>,
}

pub(super) struct Search {
    by_segment: BTreeMap<u32, Found>,
    next_group: u64,
    has_progressed: bool,
}

/// How far a step came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Searched {
    Part,
    All,
}

impl Search {
    /// Begins with all segments that want a search.
    pub fn begin(core: &mut Core) -> Self {
        let segments = core.segments.begin_search();
        let mut room = LISTED_MAX.saturating_sub(core.segments.listed_count());
        let mut by_segment = BTreeMap::new();
        for segment in segments {
            let left = room.checked_sub(core.segments.get(segment).live() as usize);
            room = left.unwrap_or(room);
            by_segment.insert(segment, Found { count: 0, blocks: left.map(|_| Vec::new()) });
        }
        Self { by_segment, next_group: 0, has_progressed: false }
    }

    /// Continues the scan. After an error it goes on where it was.
    pub fn step(&mut self, core: &Core) -> Result<Searched, TreeError> {
        let from = key::lba_key(self.next_group);
        let mut groups = 0;
        core.meta.lba.scan(&core.meta.pager, &from, &mut |key, value| {
            let Ok(number) = key::lba_group(key) else { return true };
            for (index, place) in group_of(value).places() {
                if let Some(found) = self.by_segment.get_mut(&core.segments.of(place)) {
                    let laddr = number * GROUP + u64::from(index);
                    found.count += 1;
                    if let Some(blocks) = &mut found.blocks {
                        blocks.push(Candidate { laddr, place });
                    }
                }
            }
            self.next_group = number + 1;
            self.has_progressed = true;
            groups += 1;
            groups < STEP_GROUPS
        })?;
        Ok(if groups < STEP_GROUPS { Searched::All } else { Searched::Part })
    }

    /// Whether it has seen a group since the last call.
    pub fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_progressed)
    }

    /// Hands the lists to their segments, and gives up the blocks to which nothing refers. Returns whether
    /// any segment has gained by that.
    pub fn finish(self, core: &mut Core) -> bool {
        let mut has_helped = false;
        for (segment, Found { count, mut blocks }) in self.by_segment {
            if let Some(blocks) = &mut blocks {
                blocks.sort_unstable_by_key(|block| block.place);
                has_helped = true;
            }
            let leaked = core.segments.end_search(segment, count, blocks.map(Into::into));
            core.meta.data_blocks -= u64::from(leaked);
            core.checkpoint.is_requested |= leaked > 0;
            has_helped |= leaked > 0;
        }
        has_helped
    }

    pub fn abandon(self, core: &mut Core) {
        self.by_segment.into_keys().for_each(|segment| core.segments.abandon_search(segment));
    }
}
