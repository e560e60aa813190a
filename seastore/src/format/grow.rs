//! Growth: a store takes the space that was added at the end of its device. docs/design/0003-seastore.md#growth
//!
//! The regions and their anchors stay where they are. The new space becomes *added segments*, which follow the last
//! region and have no owner, so the broker hands them out at the next mount. Only the superblock is written, and no
//! free space is needed.

use super::{BLOCK, Superblock, group_segments_max, superblock_offsets};
use bytes::Bytes;

/// The change of a store to a larger device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Growth {
    old: Superblock,
    new: Superblock,
}

/// Why a store cannot use all of its device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GrowthLimit {
    #[error("the size of a store on a zoned device is fixed by mkfs")]
    Zoned,
    /// A group has as many segments as a root can list or a place can address.
    #[error(
        "mkfs chose segments of {} MiB, and the store can have at most {segments} of them",
        .segment_bytes >> 20
    )]
    Segments { segment_bytes: u32, segments: u64 },
}

impl Growth {
    /// Plans the growth of a store as far as a device of `device_bytes` and the format allow.
    pub fn new(found: Superblock, device_bytes: u64) -> Result<Self, GrowthLimit> {
        if found.zones.is_some() {
            return Err(GrowthLimit::Zoned);
        }
        // The upgrade forms the groups, which must not change once they have added segments.
        let old = found.upgraded();
        let device_bytes = device_bytes.max(old.device_bytes);
        let space = superblock_offsets(device_bytes)[1] - old.added_offset();
        let fitting = space / u64::from(old.segment_bytes) / u64::from(old.groups());
        let of_regions = old.group_segments() - u64::from(old.added_segments);
        let allowed = group_segments_max(old.segment_bytes).saturating_sub(of_regions);
        let added_segments = fitting.min(allowed) as u32;
        Ok(Self { old, new: Superblock { device_bytes, added_segments, ..old } })
    }

    /// The superblock of the grown store.
    pub fn superblock(&self) -> Superblock {
        self.new
    }

    /// The bytes of segments that the store gains.
    pub fn added_bytes(&self) -> u64 {
        self.new.segments_bytes() - self.old.segments_bytes()
    }

    /// The bytes of the device that the grown store cannot use and the reason, unless they are only a remainder.
    pub fn unused(&self) -> Option<(u64, GrowthLimit)> {
        let sb = &self.new;
        let bytes = (sb.device_bytes - BLOCK).saturating_sub(sb.added_offset() + sb.added_bytes());
        let (segment_bytes, groups) = (sb.segment_bytes, u64::from(sb.groups()));
        let limit = GrowthLimit::Segments { segment_bytes, segments: sb.group_segments() * groups };
        (bytes >= u64::from(segment_bytes) * groups).then_some((bytes, limit))
    }

    /// Returns the writes as (device offset, block). Each must be durable before the next begins, and the store must
    /// have been upgraded before the first.
    ///
    /// The first copy of the superblock counts while it is intact, so it is written last. Before that, the copy at the
    /// old end of the device is replaced too: it would pass for a valid store if the device were cut back.
    pub fn writes(&self) -> Vec<(u64, Bytes)> {
        let ([first, old_end], [_, new_end]) = (self.old.offsets(), self.new.offsets());
        let mut offsets = vec![new_end, old_end, first];
        offsets.dedup();
        offsets.retain(|_| self.new != self.old);
        offsets.into_iter().map(|offset| (offset, self.new.encode())).collect()
    }
}
