//! The owner of every segment of a device, as its mounted shards claim them.

use crate::format::layout::Layout;
use crate::format::{BLOCK, Superblock};

/// Two shards claim one segment, so either may have overwritten the other's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "store shards {} and {} both own the segment at {device_offset:#x}", .shards[0], .shards[1]
)]
pub struct TwoOwners {
    pub shards: [u16; 2],
    /// Of the segment, bytes from the start of the device.
    pub device_offset: u64,
}

/// Collects [`crate::Store::owned_segments`] of the shards of one device.
pub struct Owners {
    superblock: Superblock,
    /// By segment, group after group.
    owners: Vec<Option<u16>>,
}

impl Owners {
    pub fn new(superblock: Superblock) -> Self {
        let count = superblock.group_segments() as usize * superblock.groups() as usize;
        let mut owners = vec![None; count];
        // The segments with the anchors of added shards count as the first such shard's, so they are never granted.
        for segment in superblock.anchor_segments().into_iter().flatten() {
            owners[segment as usize] = Some(superblock.regions());
        }
        Self { superblock, owners }
    }

    /// Records the segments of `shard`, and returns those that another shard has claimed before.
    pub fn claim(&mut self, shard: u16, segments: &[u32]) -> Vec<TwoOwners> {
        let first = self.first_of_group(shard);
        // The group's numbers are those of its first shard.
        let layout = Layout::new(&self.superblock, first);
        let stride = (self.superblock.segment_stride() / BLOCK) as u32;
        let base = self.first_segment(shard);
        let conflict = |segment: &u32| {
            let other = self.owners[base + *segment as usize].replace(shard)?;
            let device_offset = layout.device_offset(segment * stride);
            Some(TwoOwners { shards: [other, shard], device_offset })
        };
        segments.iter().filter_map(conflict).collect()
    }

    /// The segments of the group of `shard` that nobody has claimed.
    pub fn unowned(&self, shard: u16) -> Vec<u32> {
        let group = self.owners.iter().skip(self.first_segment(shard));
        let group = group.take(self.superblock.group_segments() as usize);
        (0..).zip(group).filter(|(_, owner)| owner.is_none()).map(|(i, _)| i).collect()
    }

    /// The index in `owners` at which the group of `shard` begins.
    fn first_segment(&self, shard: u16) -> usize {
        self.superblock.group_of(shard) as usize * self.superblock.group_segments() as usize
    }

    fn first_of_group(&self, shard: u16) -> u16 {
        self.superblock.group_of(shard) * self.superblock.group_shards
    }
}
