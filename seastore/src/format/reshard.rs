//! The superblock and the anchors of a store whose number of shards has changed since `mkfs`.
//! docs/design/0003-seastore.md#resharding
//!
//! `mkfs` makes one shard for each region. The regions never change, as they define the places on the device,
//! but shards may be added and removed. Shard `i` counts its places from region `i` modulo the number of regions.
//! This module only describes such a store: moving the objects is the caller's job.

use super::{BLOCK, SEGMENT_BYTES_MIN, SEGMENTS_MIN, Superblock};
use crate::format::anchor::Anchor;
use crate::format::layout::Layout;
use bytes::Bytes;

/// The free segments with which an added shard begins.
pub const FIRST_SEGMENTS: usize = SEGMENTS_MIN as usize;
/// The most shards that resharding makes. Two anchors of each fit in the smallest segment.
pub const RESHARD_MAX: u16 = (SEGMENT_BYTES_MIN / (2 * BLOCK)) as u16;

/// What format 10 adds to the superblock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resharded {
    /// The number of regions, which is the number of shards that `mkfs` made.
    pub regions: u16,
    /// How often shards have been added. It keeps the records of a new shard apart from those of a removed
    /// shard with the same number.
    pub generation: u16,
    /// PGs are being moved, so a PG may be in another shard than its own. No OSD may use the store.
    pub is_unfinished: bool,
    /// The two segments of the first group that hold the anchors of the shards without a region.
    pub anchor_segments: Option<[u32; 2]>,
}

/// Why a store cannot have a number of shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReshardError {
    #[error("the number of shards on a zoned device is fixed by mkfs")]
    Zoned,
    #[error("{shards} shards: must be a power of two from {least} to {most} on this device")]
    Count { shards: u16, least: u16, most: u16 },
    #[error("shards have been added {} times already", u16::MAX)]
    Generations,
}

impl Resharded {
    pub(super) fn encode(&self, shards: u16, block: &mut [u8]) {
        block[116..118].copy_from_slice(&shards.to_le_bytes());
        block[118..120].copy_from_slice(&self.generation.to_le_bytes());
        let [first, second] = self.anchor_segments.unwrap_or([0, 0]);
        block[120..124].copy_from_slice(&first.to_le_bytes());
        block[124..128].copy_from_slice(&second.to_le_bytes());
        block[112] = self.is_unfinished.into();
    }

    /// Returns the fields of a superblock of format 10, and its number of shards.
    pub(super) fn decode(block: &[u8]) -> (Self, u16) {
        let u16_at = |at: usize| u16::from_le_bytes([block[at], block[at + 1]]);
        let u32_at = |at: usize| u32::from_le_bytes(block[at..at + 4].try_into().expect("4 bytes"));
        let segments = [u32_at(120), u32_at(124)];
        let resharded = Self {
            regions: u16_at(88),
            generation: u16_at(118),
            is_unfinished: block[112] != 0,
            anchor_segments: (segments[0] != segments[1]).then_some(segments),
        };
        (resharded, u16_at(116))
    }
}

impl Superblock {
    /// Returns whether a change of the number of shards has been interrupted.
    pub fn is_resharding(&self) -> bool {
        self.resharded.is_some_and(|resharded| resharded.is_unfinished)
    }

    /// Checks that the store can have this many shards.
    pub fn check_shard_count(&self, shards: u16) -> Result<(), ReshardError> {
        if self.zones.is_some() {
            return Err(ReshardError::Zoned);
        }
        let regions = self.regions();
        // The segments of a group without a shard would be unreachable.
        let least = if self.group_shards == regions { 1 } else { regions };
        let fitting = (self.group_segments() * u64::from(self.groups()) / SEGMENTS_MIN).max(1);
        let most = (1 << fitting.min(RESHARD_MAX.into()).ilog2()).max(regions);
        match shards.is_power_of_two() && (least..=most).contains(&shards) {
            true => Ok(()),
            false => Err(ReshardError::Count { shards, least, most }),
        }
    }

    /// Returns the superblock under which PGs are moved to `shards` shards. It has every old and every new shard.
    ///
    /// If [`Superblock::needs_anchor_segments`], `anchor_segments` are two segments of the first group that no
    /// shard owns.
    pub fn begin_reshard(
        self,
        shards: u16,
        anchor_segments: Option<[u32; 2]>,
    ) -> Result<Self, ReshardError> {
        self.check_shard_count(shards)?;
        assert_eq!(anchor_segments.is_some(), self.needs_anchor_segments(shards));
        let generation = self.resharded.map_or(0, |resharded| resharded.generation);
        let generation = generation.checked_add((shards > self.shards).into());
        let resharded = Resharded {
            regions: self.regions(),
            generation: generation.ok_or(ReshardError::Generations)?,
            is_unfinished: true,
            anchor_segments: anchor_segments.or(self.anchor_segments()),
        };
        Ok(Self { shards: shards.max(self.shards), resharded: Some(resharded), ..self })
    }

    /// Returns the superblock of a store whose PGs are all in their places among `shards` shards. The segments
    /// of the other shards have no owner then, so the broker hands them out at the next mount.
    pub fn end_reshard(self, shards: u16) -> Self {
        assert!(self.is_resharding() && shards <= self.shards, "{shards} shards of {self:?}");
        let resharded = self.resharded.map(|old| Resharded { is_unfinished: false, ..old });
        Self { shards, resharded, ..self }
    }

    /// Returns whether two segments have to be set aside for anchors before the store has `shards` shards.
    pub fn needs_anchor_segments(&self, shards: u16) -> bool {
        shards > self.regions() && self.anchor_segments().is_none()
    }

    /// Returns the blocks that make `shard` an empty shard which owns `segments`, as (device offset, block).
    ///
    /// The segments have the numbers of the shard's group, and no other owner. The blocks must be durable before
    /// this superblock is written.
    pub fn new_shard_plan(&self, shard: u16, segments: [u32; FIRST_SEGMENTS]) -> Vec<(u64, Bytes)> {
        let layout = Layout::new(self, shard);
        let generation = self.resharded.expect("the superblock is that of a reshard").generation;
        let segments = segments.map(|segment| layout.local_segment(segment));
        let anchor = Anchor::of_added_shard(generation, segments, self.segment_places());
        let offsets = self.anchor_offsets(shard).into_iter().zip([0, 1, 0, 1]);
        let block = |parity| anchor.encode_as(&self.store_uuid, shard, parity);
        offsets.map(|(offset, parity)| (offset, block(parity))).collect()
    }

    pub(crate) fn anchor_segments(&self) -> Option<[u32; 2]> {
        self.resharded?.anchor_segments
    }

    /// Returns the anchors of a shard that has no region of its own: even, odd, even again, odd again.
    pub(super) fn added_anchor_offsets(&self, shard: u16) -> [u64; 4] {
        let segments = self.anchor_segments().expect("a store with added shards has them");
        let layout = Layout::new(self, 0);
        let [first, second] = segments
            .map(|segment| layout.device_offset(segment * self.segment_places()))
            .map(|start| start + 2 * BLOCK * u64::from(shard));
        [first, first + BLOCK, second, second + BLOCK]
    }

    /// Returns whether the fields of format 10 fit the rest of the superblock.
    pub(super) fn is_reshard_sane(&self) -> bool {
        let group_segments = self.group_segments();
        let mut anchor_segments = self.anchor_segments().into_iter().flatten();
        self.check_shard_count(self.shards).is_ok()
            && !self.needs_anchor_segments(self.shards)
            && anchor_segments.all(|segment| u64::from(segment) < group_segments)
    }

    fn segment_places(&self) -> u32 {
        (self.segment_stride() / BLOCK) as u32
    }
}
