//! Where the places of one shard lie on the device.
//!
//! A shard numbers the segments of its group from the start of its own region on, through the regions
//! that follow, and around to the first region of the group. The places in its own region are thus
//! those of a store with fixed regions, and such a store needs no conversion.
//!
//! The added segments of a store that has grown come after those, with the same numbers in every shard of the group.
//! On the device the groups take them in rotation, so further growth moves none.

use crate::format::{BLOCK, Superblock};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Layout {
    /// Device offset of the first segment of the group's first region.
    group_offset: u64,
    region_bytes: u64,
    region_segments: u32,
    /// Places from the start of one region's segments to their end.
    region_places: u32,
    regions: u32,
    /// Index of the shard's own region within the group.
    own_region: u32,
    /// Device offset of the group's first added segment.
    added_offset: u64,
    /// Bytes from the start of one added segment of the group to that of the next.
    added_stride: u64,
    added_segments: u32,
    segment_places: u32,
}

impl Layout {
    pub fn new(sb: &Superblock, shard: u16) -> Self {
        let region = shard % sb.regions();
        let own_region = region % sb.group_shards;
        let region_places = sb.segment_count() * (sb.segment_stride() / BLOCK);
        let segment_bytes = u64::from(sb.segment_bytes);
        Self {
            group_offset: sb.segments_offset(region - own_region),
            region_bytes: sb.region_bytes,
            region_segments: sb.segment_count() as u32,
            region_places: u32::try_from(region_places).unwrap_or(u32::MAX),
            regions: sb.group_shards as u32,
            own_region: own_region as u32,
            added_offset: sb.added_offset() + u64::from(sb.group_of(shard)) * segment_bytes,
            added_stride: u64::from(sb.groups()) * segment_bytes,
            added_segments: sb.added_segments,
            segment_places: (sb.segment_stride() / BLOCK) as u32,
        }
    }

    /// All segments of the group.
    pub fn group_segments(&self) -> u32 {
        self.segments_in_regions() + self.added_segments
    }

    fn segments_in_regions(&self) -> u32 {
        self.region_segments * self.regions
    }

    /// Bytes from the start of the device.
    pub fn device_offset(&self, place: u32) -> u64 {
        if let Some(added) = place.checked_sub(self.region_places.saturating_mul(self.regions)) {
            let (segment, within) = (added / self.segment_places, added % self.segment_places);
            return self.added_offset + segment as u64 * self.added_stride + within as u64 * BLOCK;
        }
        // The number of regions is a power of two.
        let region = (self.own_region + place / self.region_places) & (self.regions - 1);
        let within = (place % self.region_places) as u64 * BLOCK;
        self.group_offset + region as u64 * self.region_bytes + within
    }

    /// The number that all shards of the group have in common for this shard's `segment`.
    pub fn group_segment(&self, segment: u32) -> u32 {
        self.rotated(segment, self.own_region)
    }

    /// The inverse of [`Layout::group_segment`].
    pub fn local_segment(&self, group_segment: u32) -> u32 {
        self.rotated(group_segment, self.regions - self.own_region)
    }

    /// The number of the segment that lies `regions` regions further on. An added segment keeps its number.
    fn rotated(&self, segment: u32, regions: u32) -> u32 {
        let count = self.segments_in_regions();
        if segment < count { (segment + regions * self.region_segments) % count } else { segment }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{Growth, MkfsParams, superblock_for};
    use types::{Fsid, OsdId};

    #[test]
    fn all_segments_of_a_new_store_begin_at_multiples_of_64_kib_also_after_its_growth() {
        for (device_bytes, shards) in [(100_000_000, 1), (999_999_488, 8), (15_360_950_534_144, 16)]
        {
            let (id, osd) = (Fsid([1; 16]), OsdId(0));
            let params = MkfsParams {
                cluster: id,
                osd,
                osd_uuid: id,
                store_uuid: id,
                device_bytes,
                shards,
                zones: None,
            };
            let new = superblock_for(&params).unwrap();
            let sb = Growth::new(new, device_bytes + device_bytes / 10).unwrap().superblock();
            assert!(sb.added_segments > 0 && Superblock::decode(&sb.encode()) == Ok(sb));
            let layout = Layout::new(&sb, shards - 1);
            for segment in 0..layout.group_segments() {
                let start = layout.device_offset(segment * layout.segment_places);
                assert_eq!(start % (64 << 10), 0);
                assert!(start + u64::from(sb.segment_bytes) <= sb.offsets()[1]);
            }
        }
    }
}
