//! [`Core`]: the state of a shard that all parts of the store work on.
//!
//! It has the metadata, the segment table, the journal and the device, and the operations that must keep those
//! consistent with each other. It decides nothing by itself, and calls no part. The write queue, reads, the
//! checkpointer and the others each own their state, and get `&mut Core` for one step at a time.

mod checkpoint;
mod claims;
mod credit;
pub(crate) mod deltas;
mod evacuation;
mod fetch;
mod space;

pub(crate) use crate::meta::stored_block::StoredBlock;
pub(crate) use checkpoint::{COPIES_APART, CheckpointState, Progress, Shortage};
pub(crate) use claims::Claims;
pub(crate) use credit::EXACT_SEGMENTS;
pub(crate) use fetch::{Arrival, FetchError, Staged, Waiter, no_object};
pub(crate) use space::{RESERVE_CLEANER, RESERVE_FREEING};

use crate::codec::Codec;
use crate::config::{StoreConfig, StoreCounters};
use crate::data_cache::DataCache;
use crate::device::{Completion, Device, Io};
use crate::event::{IoCompletion, StoreError, StoreEvent};
use crate::format::anchor::Anchor;
use crate::format::layout::Layout;
use crate::journal::Journal;
use crate::meta::Meta;
use crate::meta::change::{self, Change};
use crate::segments::{Obstacle, Segments};
use crate::table_log::TableLog;
use crate::tree::pager::Pager;
use bytes::Bytes;
use credit::Credit;
use evacuation::Evacuation;
use fetch::Fetcher;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use types::Instant;
use types::node::BLOCK_SIZE;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Unmounted,
    Ready,
    /// The shard writes and acknowledges nothing more.
    Failed(StoreError),
}

pub(crate) struct Core {
    pub config: StoreConfig,
    pub meta: Meta,
    pub segments: Segments,
    pub journal: Journal,
    pub device: Device,
    pub fetcher: Fetcher,
    pub evacuation: Evacuation,
    pub data_cache: DataCache,
    pub codec: Codec,
    pub table_log: TableLog,
    pub checkpoint: CheckpointState,
    pub claims: Claims,
    pub credit: Credit,
    /// The places of blocks that a partial write made from an unreadable block, while they may be in memory. Their
    /// checksum matches no contents.
    pub incomplete: BTreeSet<u32>,
    /// Events that the caller has not taken yet.
    pub events: Vec<StoreEvent>,
    pub counters: StoreCounters,
    /// The blocks that callers have read or written, at least one per operation. Background work measures the load by it.
    pub client_blocks: u64,
    /// Something has happened since the last step of the store's parts that may give one work.
    pub has_changed: bool,
    /// The number of those steps.
    pub steps: u64,
    /// The time to within a tenth of a second; `None` if the caller passes none.
    pub now: Option<Instant>,
    is_turn_requested: bool,
    /// A part has left work for the step after some request's end. See [`Core::expects_turn`].
    is_turn_expected: Cell<bool>,
    status: Status,
}

impl Core {
    /// An empty shard, which a [`crate::mount::Mount`] fills.
    pub fn new(config: StoreConfig) -> Self {
        let sb = &config.superblock;
        let segment_bytes = sb.segment_bytes as u64;
        let layout = Layout::new(sb, config.shard);
        let (own, count) = (sb.segment_count() as u32, layout.group_segments());
        let mut segments = Segments::new(own, count, segment_bytes, sb.segment_stride());
        segments.zoned = sb.zones.is_some();
        let mut meta = Meta::new(Pager::new(config.cache_budget()));
        meta.keeps_homes = sb.keeps_homes();
        meta.has_versions = sb.has_versions;
        Self {
            config,
            meta,
            segments,
            journal: Journal::new(sb.store_uuid, config.shard, config.nonce, layout, segment_bytes),
            device: Device::new(sb, config.shard),
            fetcher: Fetcher::default(),
            evacuation: Evacuation::default(),
            data_cache: DataCache::new(config.cache_budget() / 2),
            codec: Codec::default(),
            table_log: TableLog::default(),
            checkpoint: CheckpointState::default(),
            claims: Claims::new(&config),
            credit: Credit::default(),
            incomplete: BTreeSet::new(),
            events: Vec::new(),
            counters: StoreCounters::default(),
            client_blocks: 0,
            has_changed: true,
            steps: 0,
            now: None,
            is_turn_requested: false,
            is_turn_expected: Cell::new(false),
            status: Status::Unmounted,
        }
    }

    pub fn status(&self) -> Status {
        self.status
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.status, Status::Ready)
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.status, Status::Failed(_))
    }

    /// Ends the mount.
    pub fn set_ready(&mut self) {
        self.status = Status::Ready;
    }

    /// Stops the shard permanently. Only the first error is reported.
    pub fn fail(&mut self, error: StoreError) {
        if !self.has_failed() {
            self.status = Status::Failed(error);
            self.device.stop();
            self.events.push(StoreEvent::Failed(error));
        }
    }

    /// Makes another step of all parts follow at once, after the driver's other inputs. It is for a
    /// part that has worked for the length of a turn and has more to do, also in the settlement of
    /// a zoned mount. A request lasts for one step. A part that waits must not ask: the driver
    /// would spin.
    pub fn request_turn(&mut self) {
        self.is_turn_requested = true;
    }

    pub fn is_turn_requested(&self) -> bool {
        self.is_turn_requested
    }

    /// Begins a step. Returns whether it was requested.
    pub fn take_turn_request(&mut self) -> bool {
        self.is_turn_expected.set(false);
        std::mem::take(&mut self.is_turn_requested)
    }

    /// Whether another step will come even if the caller does nothing new. Asking makes sure
    /// that one follows the end of any request, even of a caller's read.
    pub fn expects_turn(&self) -> bool {
        self.is_turn_expected.set(true);
        self.is_turn_requested || self.device.has_requests()
    }

    pub fn is_turn_expected(&self) -> bool {
        self.is_turn_expected.get()
    }

    /// Whether every submitted transaction is durable.
    pub fn is_idle(&self) -> bool {
        self.claims.queue().len == 0 && self.journal.is_idle()
    }

    pub fn segment_bytes(&self) -> u64 {
        self.config.superblock.segment_bytes.into()
    }

    /// Records an operation of a caller on this many blocks.
    pub fn count_operation(&mut self, blocks: u64) {
        self.client_blocks += blocks.max(1);
    }

    /// Applies a change and appends it to the journal. The pages that it needs must be in memory.
    pub fn change(&mut self, change: Change) {
        self.meta.apply(&change, &mut self.segments);
        self.journal.put_change(&mut self.segments, |out, last| change::put(out, &change, last));
    }

    /// Closes the open journal record, and submits it.
    pub fn commit(&mut self) {
        self.journal.close(false, &mut self.segments);
        self.submit_records();
    }

    /// Submits the journal records that have been closed.
    pub fn submit_records(&mut self) {
        if self.journal.exhausted {
            self.fail(StoreError::ReserveExhausted);
        }
        if self.has_failed() {
            return self.journal.writes.clear();
        }
        while let Some((sequence, (offset, buf))) = self.journal.writes.pop_front() {
            self.write(Io::Record { sequence }, offset, buf, true);
        }
    }

    /// Takes the result of a write of a journal record, and acknowledges the transactions that are now durable.
    pub fn on_record_written(&mut self, sequence: u64, done: &Completion) {
        if !self.has_succeeded(done) {
            return;
        }
        let on_durable = |token| self.events.push(StoreEvent::Durable { token });
        self.journal.written(sequence, &mut self.segments, on_durable);
    }

    /// Whether a write or a flush has succeeded on a shard that has not failed. An error fails the shard, because the state
    /// of the device is then unknown.
    pub fn has_succeeded(&mut self, done: &Completion) -> bool {
        if let Err(error) = done.as_write() {
            self.fail(error);
        }
        !self.has_failed()
    }

    /// Frees the segments that nothing needs any more.
    pub fn reap_segments(&mut self) {
        let mut freed = Vec::new();
        self.segments.reap(self.journal.start, |places| freed.push(places));
        freed.into_iter().for_each(|places| self.forget_blocks(places));
    }

    /// Records that a segment could not be emptied, and reports it once that lasts.
    pub fn set_back(&mut self, segment: u32, obstacle: Obstacle) {
        if self.segments.set_back(segment, obstacle, self.now) {
            let device_offset = self.device_offset(self.segments.start(segment));
            self.events.push(StoreEvent::Uncleanable { device_offset });
        }
    }

    /// Drops the copies in memory of places that get new contents.
    pub fn forget_blocks(&mut self, places: Range<u32>) {
        self.fetcher.staged.forget(places.clone());
        self.data_cache.forget(places);
    }

    /// Makes the copies in memory of a block follow it to the place `to`.
    pub fn follow_block(&mut self, old: StoredBlock, to: u32) {
        self.data_cache.rename(old.place, to);
        if let Some(staged) = self.fetcher.staged.get(old).filter(|s| s.error.is_none()).cloned() {
            self.fetcher.staged.insert(StoredBlock { place: to, ..old }, staged);
        }
    }

    /// Caches a verified block of the object with the hash `owner`. The data cache shares its budget with the pages.
    pub fn cache_block(&mut self, owner: u32, stored: StoredBlock, block: &[u8]) {
        self.data_cache.insert(owner, stored, block);
        self.meta.pager.set_budget(self.config.cache_budget() - self.data_cache.bytes());
    }

    /// Changes the size of the cache, and empties the data cache.
    pub fn set_cache_bytes(&mut self, bytes: usize) {
        self.config.cache_bytes = bytes;
        self.data_cache = DataCache::new(self.config.cache_budget() / 2);
        self.meta.pager.set_budget(self.config.cache_budget());
    }

    /// The offset of a place from the start of the device, in bytes.
    pub fn device_offset(&self, place: u32) -> u64 {
        self.journal.device_offset(place)
    }

    /// Reads `blocks` blocks from `place` on.
    pub fn read_blocks(&mut self, io: Io, place: u32, blocks: u32) {
        self.device.read(io, self.device_offset(place), blocks as usize * BLOCK_SIZE);
    }

    /// The blocks of a segment that may be read: on a zoned device, those before the write pointer.
    pub fn readable_blocks(&self, segment: u32) -> u32 {
        self.device.written_blocks(segment).unwrap_or(self.segments.blocks())
    }

    /// Writes at a device offset. On a zoned device this follows the zone's reset and its earlier writes.
    pub fn write(&mut self, io: Io, offset: u64, buf: Bytes, durable: bool) {
        self.counters.device_bytes += buf.len() as u64;
        self.update_zones();
        self.device.write(io, offset, buf, durable);
    }

    /// Resets the zones of segments that have been allocated, and finishes those of segments that have been sealed.
    pub fn update_zones(&mut self) {
        for event in std::mem::take(&mut self.segments.zone_events) {
            self.device.on_zone_event(event);
        }
    }

    /// Finds the request that `done` answers. Returns `None` if it is unknown, or is a read that is tried again.
    /// [`Device::release`] must follow once the completion has been handled.
    #[inline]
    pub fn complete(&mut self, done: IoCompletion) -> Option<Completion> {
        let done = self.device.complete(done, &mut self.counters.reads_tried_again)?;
        if let (true, Err(error)) = (done.is_zoned(), done.as_write()) {
            self.fail(error);
        }
        Some(done)
    }

    /// Writes one of the two copies of an anchor: over an older anchor, or after the newest in a zone.
    pub fn write_anchor(&mut self, anchor: &Anchor, copy: usize) {
        let (sb, shard) = (&self.config.superblock, self.config.shard);
        let buf = anchor.encode(&sb.store_uuid, shard);
        let offset = match &mut self.device.zones {
            None => sb.anchor_offsets(shard)[(anchor.checkpoint % 2) as usize + 2 * copy],
            Some(zones) => zones.take_anchor(2 - copy as u32),
        };
        self.counters.checkpoint_bytes += buf.len() as u64;
        self.write(Io::Checkpoint, offset, buf, true);
        // The previous zone of anchors may now be due for its reset.
        self.device.run_anchor_zones();
    }
}
