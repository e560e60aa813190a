//! All background movement of data blocks, behind one interface.
//!
//! The [`Sweeper`] moves the blocks of objects, to keep those contiguous. The [`Cleaner`] moves the blocks of segments, to
//! free those. The [`Compressor`] shrinks them, and takes turns with the sweep, whose stream it
//! shares.
//!
//! They do not know each other, and the rest of the store knows only the [`Relocator`]. It reports
//! writes and large reads here, and calls two steps in each loop iteration. The relocator also
//! decides which writes go to [holes](crate::holes), so that the cleaner need not reclaim those.
//!
//! A zoned device has no homes, and no active zone to spare. There the sweep only gathers what is read repeatedly, into a
//! stream of the cleaner, which pauses meanwhile.

use crate::cleaner::Cleaner;
use crate::cold_stream::ColdStream;
use crate::compression::Policy;
use crate::compressor::{Compressor, Watched};
use crate::config::StoreConfig;
use crate::core::Core;
use crate::device::{Completion, FetchKey, RelocationIo};
use crate::format::BLOCK;
use crate::holes::FILL_BLOCKS_MIN;
use crate::reads::{DeviceRead, Reads};
use crate::sweep::{self, RewriteInPlace, Sweeper};
use crate::txn::TxnOp;
use std::ops::Range;
use types::{HObject, Instant};

/// Large writes go to holes from this many free segments above the cleaner's target on. With more they stay sequential.
const HOLES_LEAD: u64 = 3;

pub(crate) struct Relocator {
    cleaner: Cleaner,
    sweeper: Sweeper,
    compressor: Compressor,
    /// For gathered blocks, which outlive those that the cleaner moves. `None` on a zoned device.
    stream: Option<ColdStream>,
}

impl Relocator {
    pub fn new(config: &StoreConfig) -> Self {
        let stream = config.superblock.zones.is_none().then(ColdStream::default);
        let sweeps = stream.is_some() && !config.salvage;
        let sweeper =
            Sweeper::new(if sweeps { RewriteInPlace::default() } else { RewriteInPlace::Never });
        Self { cleaner: Cleaner::default(), sweeper, compressor: Compressor::default(), stream }
    }

    pub fn set_policy(&mut self, policy: RewriteInPlace) {
        if self.stream.is_some() {
            self.sweeper.set_option(policy);
        }
    }

    /// A zoned device has no stream for bundles, and an earlier format no groups for them.
    pub fn set_compression(&mut self, core: &Core, policy: Policy) {
        if self.stream.is_some() && core.config.superblock.has_hashes && !core.config.salvage {
            self.compressor.set_policy(policy);
        }
    }

    pub fn is_compressing(&self) -> bool {
        self.compressor.is_busy()
    }

    /// The blocks that wait for the compressor.
    pub fn uncompressed_blocks(&self) -> u64 {
        self.compressor.waiting_blocks()
    }

    /// Called before an operation is applied. [`Self::on_applied`] must follow.
    #[inline]
    pub fn watch(&self, core: &Core, op: &TxnOp) -> Option<Watched> {
        self.compressor.watch(core, op)
    }

    pub fn on_applied(&mut self, core: &mut Core, watched: Watched) {
        self.compressor.on_applied(core, watched);
    }

    pub fn on_time(&mut self, core: &Core, now: Instant) {
        self.compressor.on_time(now);
        self.sweeper.on_time(core, now);
    }

    /// When [`Self::on_time`] next measures the load.
    pub fn period_end(&self) -> Instant {
        self.sweeper.period_end()
    }

    /// When a step is due even if nothing else happens.
    pub fn wake_at(&self) -> Instant {
        if self.compressor.has_work() { self.period_end() } else { self.sweeper.wake_at() }
    }

    /// When the cleaner tries again what has failed.
    pub fn retry_at(&self, core: &Core) -> Instant {
        self.cleaner.retry_at(core)
    }

    /// The blocks that wait to be rewritten in place.
    pub fn backlog_blocks(&self) -> u64 {
        self.sweeper.blocks()
    }

    /// Called when `blocks` of an object of `size` bytes have been written. Clones keep `kept` of the old ones.
    pub fn on_write(
        &mut self,
        core: &mut Core,
        object: &HObject,
        blocks: Range<u32>,
        size: u64,
        kept: u32,
    ) {
        self.sweeper.on_write(core, object, blocks, size, kept);
    }

    /// Called when the removal of an object has freed this many blocks.
    pub fn on_remove(&mut self, object: &HObject, freed: u32) {
        self.sweeper.on_remove(object, freed);
    }

    /// Takes a hole for a label and up to `blocks` blocks, if writing them to the journal would soon start the cleaner.
    pub fn take_hole(&self, core: &mut Core, blocks: u32) -> Option<Range<u32>> {
        let is_wanted = blocks >= FILL_BLOCKS_MIN
            && core.meta.keeps_homes
            && self.sweeper.option() != RewriteInPlace::Never
            && core.segments.free_count() < core.free_target() + HOLES_LEAD;
        if !is_wanted {
            return None;
        }
        let hole = core.segments.holes.find(blocks, |start| core.segments.may_fill(start))?;
        core.segments.holes.take(hole.clone());
        core.forget_blocks(hole.clone());
        core.counters.hole_bytes += hole.len() as u64 * BLOCK;
        Some(hole)
    }

    /// Called when a read that allows gathering has succeeded.
    pub fn on_read(&mut self, read: &DeviceRead<'_>) {
        self.sweeper.on_large_read(read.object, read.offset, read.blocks, read.requests);
    }

    /// Whether the end of a caller's read may let work go on.
    pub fn depends_on_reads(&self) -> bool {
        self.sweeper.has_batch() || self.sweeper.has_requests()
    }

    pub fn is_at_rest(&self, core: &Core) -> bool {
        !self.depends_on_reads()
            && !self.sweeper.holds_pages()
            && !self.compressor.is_busy()
            && self.cleaner.is_at_rest(core)
    }

    /// The step before the journal record of a loop iteration is written, so that its moves share that record.
    pub fn step_before_commit(&mut self, core: &mut Core, reads: &Reads) {
        if let Some(stream) = &mut self.stream
            && stream.segment().is_some()
            && !sweep::has_slack(core)
        {
            stream.close(&mut core.segments);
        }
        self.sweeper.commit(core);
        self.compressor.commit(core);
        self.step_cleaner(core);

        // The compressor goes first, because it leaves the sweep nothing to do for a group.
        let stream = self.stream.as_mut().unwrap_or(self.cleaner.first_stream());
        if !self.sweeper.has_batch() {
            self.compressor.start_job(core, stream, self.sweeper.is_shard_resting(core));
        }
        if !self.compressor.is_busy() {
            self.sweeper.start_batch(core, stream, || reads.in_flight());
        }
        if core.segments.has_fills() {
            core.request_confirmation();
        }
    }

    /// The step after that record, for requests that clients must not wait for.
    pub fn step_after_commit(&mut self, core: &mut Core, reads: &Reads) {
        if core.is_ready() {
            let stream = self.stream.as_mut().unwrap_or(self.cleaner.first_stream());
            self.sweeper.submit(core, stream, |read| reads.is_pending(read));
            self.compressor.advance(core, stream);
        }
    }

    fn step_cleaner(&mut self, core: &mut Core) {
        if self.stream.is_some() || !self.sweeper.has_batch() {
            self.cleaner.step(core);
        }
    }

    /// Trims the page cache, unless some step is collecting its pages.
    pub fn evict_pages(&self, core: &mut Core) {
        if !self.sweeper.holds_pages() && !self.compressor.holds_pages() {
            self.cleaner.evict_pages(core);
        }
    }

    /// Called when a fetch for [`crate::core::Waiter::Cleaner`] has ended.
    pub fn on_fetched(&mut self, core: &mut Core) {
        self.cleaner.on_fetched(core);
    }

    /// Called when a fetch for [`crate::core::Waiter::Sweep`] has ended.
    pub fn on_sweep_page(&mut self, key: FetchKey, is_readable: bool) {
        if let (FetchKey::Page(id), false) = (key, is_readable) {
            self.sweeper.on_unreadable_page(id);
            self.compressor.on_unreadable_page(id);
        }
    }

    pub fn on_io(&mut self, core: &mut Core, io: RelocationIo, done: Completion) {
        match io {
            RelocationIo::VictimRead { segment } => {
                self.cleaner.on_victim_read(core, segment, done.result)
            }
            RelocationIo::ColdWrite { stream, to } => {
                self.cleaner.on_cold_written(core, stream, to, &done)
            }
            RelocationIo::SweepRead { first } => self.sweeper.on_read(first, done.result.ok()),
            RelocationIo::CompressorRead { place } => {
                self.compressor.on_read(place, done.result.ok())
            }
            RelocationIo::CompressorWrite => self.compressor.on_written(core, &done),
            RelocationIo::HomeWrite | RelocationIo::SweepAppend | RelocationIo::SweepFlush => {
                self.sweeper.on_written(core, &done)
            }
        }
    }
}
