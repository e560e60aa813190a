//! The figures that a shard reports about its space and the cleaner's work.

use crate::core::Core;
use crate::event::StatFs;
use crate::format::BLOCK;
use crate::segments::Use;

/// The number of buckets of [`SpaceReport::utilisation`].
pub const UTILISATION_STEPS: usize = 10;

/// How the segments of a shard are used, and what cleaning them costs.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct SpaceReport {
    pub segments: u32,
    /// Neither used nor broken.
    pub segments_free: u32,
    /// The cleaner works while fewer are free.
    pub segments_free_wanted: u32,
    /// A histogram of the full segments of records by their share of live blocks, from below 10% to 90% and more.
    pub utilisation: [u32; UTILISATION_STEPS],
    /// The same for the segments of pages.
    pub utilisation_of_pages: [u32; UTILISATION_STEPS],
    /// The bytes written to the device per byte that transactions wrote, since the store was opened; `None` before
    /// they wrote any.
    pub write_amplification: Option<f64>,
    /// Since the store was opened.
    pub segments_cleaned: u64,
}

impl SpaceReport {
    pub(crate) fn of(core: &Core) -> Self {
        let (blocks, counters) = (core.segments.blocks() as usize, &core.counters);
        let mut report = Self {
            segments_free: core.segments.free_count() as u32,
            segments_free_wanted: core.free_target() as u32,
            write_amplification: (counters.user_bytes > 0)
                .then(|| counters.device_bytes as f64 / counters.user_bytes as f64),
            segments_cleaned: counters.segments_cleaned,
            ..Self::default()
        };
        for (_, s) in core.segments.usable() {
            report.segments += 1;
            let histogram = match s.usage() {
                Use::Closed => &mut report.utilisation,
                Use::MetaClosed => &mut report.utilisation_of_pages,
                _ => continue,
            };
            let step = s.live() as usize * UTILISATION_STEPS / blocks;
            histogram[step.min(UTILISATION_STEPS - 1)] += 1;
        }
        report
    }
}

/// The metadata that an earlier release has stored once, and that has no second copy yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SingleCopies {
    pub bytes: u64,
    /// It gets none until more space is available.
    pub is_held: bool,
}

impl SingleCopies {
    pub(crate) fn of(core: &Core) -> Self {
        let bytes = core.meta.pager.totals().single_blocks * BLOCK;
        Self { bytes, is_held: bytes > 0 && !core.has_space_for_copies() }
    }
}

/// Size, used and available space as an operator sees them, in bytes. What is neither used nor available is the
/// reserves of checkpoints and the cleaner, which grow with the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    /// The data that an empty store can take. It does not depend on what is stored.
    pub capacity: u64,
    /// The data of objects and all metadata, including what no checkpoint holds yet.
    pub used: u64,
    /// The data that can still be written.
    pub available: u64,
}

impl Usage {
    /// The sum of both.
    pub fn plus(self, other: Self) -> Self {
        Self {
            capacity: self.capacity + other.capacity,
            used: self.used + other.used,
            available: self.available + other.available,
        }
    }

    /// The usage of a shard, with the capacity of its equal part of the device.
    pub(crate) fn of_region(core: &Core) -> Self {
        Self::of_owned_segments(core, core.available_blocks(0)).in_region(core)
    }

    /// The usage of a shard's own segments, with the capacity of its equal part of the device.
    pub(crate) fn in_region(self, core: &Core) -> Self {
        let sb = &core.config.superblock;
        if sb.shares_segments() {
            Self { capacity: capacity_of(core, sb.shard_segments()), ..self }
        } else {
            self
        }
    }

    /// The usage of the segments that a shard owns, or is handing over.
    pub(crate) fn of_owned_segments(core: &Core, available_blocks: i64) -> Self {
        let capacity =
            capacity_of(core, core.segments.sound_count() + core.claims.handovers().in_transit());
        let headroom = available_blocks + core.blocks_in_transit();
        let mut available = (headroom - unreported_blocks(core)).max(0) as u64 * BLOCK;
        if core.config.superblock.shares_segments() {
            // The space for queued transactions is not given to other shards.
            available = available.saturating_sub(core.claims.queue().bytes);
        }
        let used = (core.meta.data_blocks + core.meta.pager.projected_blocks()) * BLOCK;
        Self { capacity, used: used.min(capacity.saturating_sub(available)), available }
    }
}

fn capacity_of(core: &Core, segments: u64) -> u64 {
    core.data_blocks_of_empty(segments).saturating_sub(unreported_blocks(core) as u64) * BLOCK
}

/// Only whole segments change their owner, so up to one segment of a shard's available space is of no use to other
/// shards. That is not reported, so any shard can use all that is.
fn unreported_blocks(core: &Core) -> i64 {
    if core.config.superblock.shares_segments() { core.segment_gain() } else { 0 }
}

pub(crate) fn statfs(core: &Core) -> StatFs {
    let total = core.data_blocks_max() * BLOCK;
    let data = core.meta.data_blocks * BLOCK;
    let used = data.min(total);
    StatFs {
        total,
        used,
        available: total - used,
        data,
        saved: core.meta.compressed.saved_blocks() * BLOCK,
        metadata: core.meta.pager.placed_blocks() * BLOCK,
        objects: core.meta.objects,
    }
}

pub(crate) fn space_line(core: &Core) -> String {
    let count = |usage| core.segments.iter().filter(|s| s.usage() == usage).count();
    format!(
        "segments: {} free, {} journal and data, {} pages, of {}; {} blocks of data of {}; \
         journal {} of {} bytes; {} dirty bytes of {}; {} wanted free, {} for a checkpoint; \
         queue {}; in flight {}; wanted room {}; checkpoint {}; cleaning {}; {} blocks in gaps; \
         checkpoint waits for space {}",
        core.segments.free_count(),
        count(Use::Closed),
        count(Use::Meta) + count(Use::MetaClosed),
        core.segments.usable().count(),
        core.meta.data_blocks,
        core.data_blocks_max(),
        core.journal.blocks * BLOCK,
        core.journal_bytes_limit(),
        core.dirty_bytes(),
        core.dirty_bytes_limit(),
        core.free_target(),
        core.checkpoint_segments(),
        core.claims.queue().len,
        core.journal.in_flight.len(),
        core.claims.free_bytes_wanted(),
        core.meta.pager.is_frozen(),
        core.claims.cleaner().is_cleaning(),
        core.checkpoint.gap_blocks,
        core.checkpoint.shortage.is_some(),
    )
}
