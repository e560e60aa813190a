//! All background movement of data blocks, behind one interface.
//!
//! Three mechanisms move blocks: the [`Cleaner`] frees segments and gathers scattered ranges, and [`InPlace`] returns
//! small overwrites to their previous places. They do not know each other, and the rest of the store knows only the
//! [`Relocator`]. It reports overwrites and scattered reads here, and calls two steps in each loop iteration.

use crate::cleaner::{Cleaner, GATHER_BLOCKS_MAX, LiveBlock};
use crate::config::StoreConfig;
use crate::core::Core;
use crate::device::{Completion, RelocationIo};
use crate::in_place::{Destination, Displaced, InPlace, RewriteInPlace};
use crate::meta::change::{Moved, WrittenRun};
use crate::reads::{DeviceRead, Reads};
use bytes::Bytes;
use types::Instant;

/// The backlog of blocks to rewrite in place takes at most this fraction of the cache's size, in addition to the cache.
const BACKLOG_PART: usize = 64;

pub(crate) struct Relocator {
    cleaner: Cleaner,
    in_place: InPlace,
}

impl Relocator {
    pub fn new(config: &StoreConfig) -> Self {
        let in_place =
            InPlace::new(config.superblock.zones.is_some(), config.cache_budget() / BACKLOG_PART);
        Self { cleaner: Cleaner::default(), in_place }
    }

    pub fn set_cache_budget(&mut self, bytes: usize) {
        self.in_place.set_budget(bytes / BACKLOG_PART);
    }

    pub fn set_policy(&mut self, policy: RewriteInPlace) {
        self.in_place.set_policy(policy);
    }

    pub fn on_time(&mut self, core: &Core, now: Instant) {
        self.in_place.on_time(core, now);
    }

    /// When a step is due even if nothing else happens.
    pub fn wake_at(&self, core: &Core) -> Instant {
        self.in_place.wake_at(core)
    }

    /// The blocks that wait to be rewritten in place.
    pub fn backlog_blocks(&self) -> u64 {
        self.in_place.blocks()
    }

    /// Called before `run`, which is a part of a write of `write_blocks` blocks, replaces the blocks at its addresses.
    pub fn on_overwrite(&mut self, core: &Core, run: &WrittenRun, write_blocks: u32) {
        self.in_place.on_overwrite(core, run, write_blocks);
    }

    /// Called when a read that allows gathering has succeeded.
    pub fn on_read(&mut self, core: &mut Core, read: &DeviceRead<'_>) {
        if self.cleaner.wants_to_gather(
            core,
            (read.object, read.offset),
            read.block_count(),
            read.requests(),
        ) {
            let blocks =
                read.blocks().map(|(laddr, place, crc, data)| live_block(laddr, place, crc, data));
            self.cleaner.gather(core, blocks.collect());
        }
    }

    /// The step before the journal record of a loop iteration is written, so that its moves share that record.
    pub fn step_before_commit(&mut self, core: &mut Core) {
        if let Some((blocks, destination)) = self.in_place.take_finished_batch(core) {
            match destination {
                Destination::Homes { .. } => {
                    self.in_place
                        .move_home(core, &blocks, |segment| self.cleaner.gathers_from(segment));
                }
                Destination::Cleaner => self.gather_displaced(core, blocks),
            }
            core.reap_segments();
        }
        self.cleaner.step(core);
    }

    /// The step after that record, for requests that clients must not wait for.
    pub fn step_after_commit(&mut self, core: &mut Core, reads: &Reads) {
        if !core.is_ready() {
            return;
        }
        if let Some(count) = self.in_place.take_allowance(core) {
            let may_gather = self.cleaner.may_gather(core, 0);
            self.in_place.start_rewriting(core, count, || reads.in_flight());
            if !may_gather {
                self.in_place.forget_homeless();
            } else if !self.cleaner.is_gathering() {
                self.in_place.start_gathering(core, count.min(GATHER_BLOCKS_MAX));
            }
        }
        self.in_place.submit_requests(core, |read| reads.is_pending(read));
    }

    /// Called when a checkpoint has ended, which makes more segments eligible for cleaning.
    pub fn on_checkpoint(&mut self, core: &mut Core) {
        self.cleaner.step(core);
    }

    /// Trims the page cache, unless some step is collecting its pages.
    pub fn evict_pages(&self, core: &mut Core) {
        self.cleaner.evict_pages(core);
    }

    /// Called when a fetch for [`crate::core::Waiter::Cleaner`] has ended.
    pub fn on_fetched(&mut self, core: &mut Core) {
        self.cleaner.on_fetched(core);
    }

    pub fn on_io(&mut self, core: &mut Core, io: RelocationIo, done: Completion) {
        match io {
            RelocationIo::VictimRead { segment } => {
                self.cleaner.on_victim_read(core, segment, done.result)
            }
            RelocationIo::ColdWrite { stream, to } => {
                self.cleaner.on_cold_written(core, stream, to, &done)
            }
            RelocationIo::InPlaceRead { first } => self.in_place.on_read(first, done.result.ok()),
            RelocationIo::InPlaceWrite | RelocationIo::InPlaceFlush => {
                self.in_place.on_written(core, &done)
            }
        }
    }

    /// Gathers those of `blocks` that have been read and verified.
    fn gather_displaced(&mut self, core: &mut Core, mut blocks: Vec<Displaced>) {
        if self.cleaner.may_gather(core, blocks.len()) {
            blocks.sort_unstable_by_key(|block| block.laddr);
            let live = |Displaced { laddr, place, crc, data, .. }| {
                Some(live_block(laddr, place, crc, data?))
            };
            self.cleaner.gather(core, blocks.into_iter().filter_map(live).collect());
        }
    }
}

fn live_block(laddr: u64, place: u32, crc: u32, data: Bytes) -> LiveBlock {
    LiveBlock { moved: Moved { laddr, from: place }, crc, data }
}
