//! Finds a shard's newest anchor, which names its checkpoint and the start of its journal.
//!
//! A region has four anchors at fixed places. On a zoned device they are a log in two zones instead: each is appended
//! twice, the newest last. A crash damages at most the last block of such a zone, because a mount that finds it damaged
//! continues in the other zone. Two bad blocks at the end are therefore corruption, and an older anchor might precede
//! acknowledged writes.
//!
//! The store reuses every segment that the chosen checkpoint does not need, so no later mount may choose another one.
//! After a crash between the two copies of an anchor, one bad block would change the choice in either direction. The
//! mount therefore restores both copies before it ends ([`AnchorRepairs`]).
//!
//! The superblocks of a zoned store cannot always be upgraded. So there only copies that earlier releases refuse are
//! counted. The mount appends two of those before it writes anything else, and those releases then find no anchor.

use crate::core::Core;
use crate::device::{Io, Zones};
use crate::event::StoreError;
use crate::format::anchor::{self, Anchor, Region};
use crate::format::{ANCHOR_ZONES, BLOCK};
use bytes::Bytes;
use types::node::BLOCK_SIZE;

/// The blocks before the write pointer that are read from a zone of anchors.
const TAIL_BLOCKS: u32 = 8;

pub(super) struct AnchorReads {
    /// The four anchors, or the blocks of the tails of the two zones. One that cannot be read counts as damaged.
    bufs: [Option<Bytes>; 2 * TAIL_BLOCKS as usize],
    in_flight: usize,
}

/// The anchors that a mount writes, after its flush has made the intact ones durable.
#[derive(Default)]
pub(super) struct AnchorRepairs {
    /// The device offsets and the contents of blocks to overwrite.
    pub blocks: Vec<(u64, Bytes)>,
    /// On a zoned device, the anchor to append twice.
    pub append: Option<Anchor>,
}

impl AnchorReads {
    /// Submits the reads. On a zoned device the report of zones must have been taken.
    pub fn start(core: &mut Core) -> Self {
        let mut offsets = [None; 2 * TAIL_BLOCKS as usize];
        match &core.device.zones {
            None => {
                let anchors = core.config.superblock.anchor_offsets(core.config.shard);
                offsets[..4].copy_from_slice(&anchors.map(Some));
            }
            Some(zones) => {
                for zone in 0..ANCHOR_ZONES as u32 {
                    let (offset, blocks) = tail(zones, zone);
                    for i in 0..blocks {
                        offsets[tail_index(zone, i)] = Some(offset + u64::from(i) * BLOCK);
                    }
                }
            }
        }

        // Each block has a request of its own, so that a bad sector costs one copy.
        for (index, offset) in offsets.iter().enumerate() {
            if let Some(offset) = offset {
                core.device.read(Io::Mount { index }, *offset, BLOCK_SIZE);
            }
        }
        Self { bufs: Default::default(), in_flight: offsets.iter().flatten().count() }
    }

    pub fn on_read(&mut self, index: usize, buf: Option<Bytes>) {
        self.bufs[index] = buf;
        self.in_flight -= 1;
    }

    pub fn is_complete(&self) -> bool {
        self.in_flight == 0
    }

    /// Returns the newest anchor, and what has to be written so that it remains the newest. Records the damaged ones in `core`.
    pub fn choose(&self, core: &mut Core) -> Result<(Anchor, AnchorRepairs), StoreError> {
        let sb = &core.config.superblock;
        let region = Region {
            store: sb.store_uuid,
            shard: core.config.shard,
            segments: core.segments.count() as u32,
            segment_blocks: core.segments.blocks(),
            segment_stride: core.segments.start(1),
        };
        let bad = &mut core.checkpoint.bad_anchors;
        if let Some(zones) = &mut core.device.zones {
            return self.choose_in_zones(zones, &region, bad);
        }
        let offsets = sb.anchor_offsets(core.config.shard);
        let chosen = anchor::choose(std::array::from_fn(|i| self.bufs[i].as_deref()), &region)
            .map_err(|damaged| StoreError::NoAnchor {
                device_offsets: damaged.pair().map(|i| offsets[i]),
            })?;
        bad.extend(
            offsets
                .iter()
                .zip(chosen.damaged)
                .filter_map(|(at, is_damaged)| is_damaged.then_some(at)),
        );
        let replace = |i: usize| {
            let anchor = chosen.replacements[i]?;
            Some((offsets[i], anchor.encode_as(&region.store, region.shard, i as u16 % 2)))
        };
        Ok((
            chosen.anchor,
            AnchorRepairs { blocks: (0..4).filter_map(replace).collect(), append: None },
        ))
    }

    fn choose_in_zones(
        &self,
        zones: &mut Zones,
        region: &Region,
        bad: &mut Vec<u64>,
    ) -> Result<(Anchor, AnchorRepairs), StoreError> {
        let mut newest: Option<(u32, Anchor)> = None;
        let mut copies = 0;
        let mut ends_well = [true; ANCHOR_ZONES as usize];
        for zone in 0..ANCHOR_ZONES as u32 {
            let (offset, blocks) = tail(zones, zone);
            let mut bad_at_end = 0;
            for i in 0..blocks {
                let block = self.bufs[tail_index(zone, i)].as_deref().unwrap_or_default();
                let Some(anchor) = Anchor::decode_any(block, region) else {
                    bad_at_end += 1;
                    bad.push(offset + i as u64 * BLOCK);
                    continue;
                };
                bad_at_end = 0;
                if newest.is_none_or(|(_, newest)| newest.checkpoint <= anchor.checkpoint) {
                    let is_repeated = newest == Some((zone, anchor));
                    copies = if is_repeated { copies } else { 0 };
                    copies = if anchor::is_fenced(block) { copies + 1 } else { 0 };
                    newest = Some((zone, anchor));
                }
            }
            if bad_at_end > 1 {
                let end = offset + blocks as u64 * BLOCK;
                return Err(StoreError::NoAnchor {
                    device_offsets: [end - 2 * BLOCK, end - BLOCK],
                });
            }
            ends_well[zone as usize] = bad_at_end == 0;
        }
        let starts = [0, 1].map(|zone| zones.offset(zone));
        let (zone, anchor) = newest.ok_or(StoreError::NoAnchor { device_offsets: starts })?;
        let at = zones.written(zone);
        let goes_on = ends_well[zone as usize] && zones.can_append(zone, at);
        // A zone in which the log cannot continue counts as full.
        zones.set_anchor(zone, if goes_on { at } else { region.segment_blocks });
        // A last block that a crash has torn is no finding, and neither is anything in the other zone.
        let (start, last) = (zones.offset(zone), at as u64 * BLOCK - BLOCK);
        bad.retain(|offset| (start..start + last).contains(offset));
        let append = (!goes_on || copies < 2).then_some(anchor);
        Ok((anchor, AnchorRepairs { blocks: Vec::new(), append }))
    }
}

fn tail_index(zone: u32, block: u32) -> usize {
    (zone * TAIL_BLOCKS + block) as usize
}

/// The device offset and the blocks of what is read from a zone of anchors.
fn tail(zones: &Zones, zone: u32) -> (u64, u32) {
    let written = zones.written(zone);
    let blocks = written.min(TAIL_BLOCKS);
    (zones.offset(zone) + (written - blocks) as u64 * BLOCK, blocks)
}
