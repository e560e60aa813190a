//! The claims that the parts of the store have on its free space and its cache.
//!
//! Every part must respect the others' claims, but no part knows another's state. So each one tells [`Claims`] what it has
//! claimed, and the space accounting (`space.rs`) adds that up.

use crate::config::StoreConfig;
use std::cell::Cell;

#[derive(Debug, Default)]
pub(crate) struct Claims {
    queue: QueueClaim,
    cleaner: CleanerClaim,
    discard: DiscardClaim,
    handovers: Handovers,
    /// Clients overwrite faster than the sweep moves, so new operations wait for its batch.
    is_sweep_behind: bool,
    /// The same for the job of the compressor.
    is_compressor_behind: bool,
    /// This many entries at the front of the garbage need a damaged page, and free no space.
    skipped_garbage: usize,
    /// A caller waits until this many bytes of free segments can be written; 0 if none does.
    free_bytes_wanted: Cell<u64>,
    /// A caller waits until this many blocks are available.
    available_wanted: Cell<Option<i64>>,
}

impl Claims {
    pub fn new(config: &StoreConfig) -> Self {
        let sb = &config.superblock;
        let mut claims = Self::default();
        // A zone is reset instead.
        claims.discard.is_enabled = config.discard && sb.zones.is_none();
        claims.handovers.has_broker = config.brokered && sb.shares_segments() && !config.salvage;
        claims
    }

    pub fn queue(&self) -> &QueueClaim {
        &self.queue
    }

    pub fn set_queue_len(&mut self, len: usize) {
        self.queue.len = len;
    }

    /// A transaction that is expected to write `bytes` has entered the queue.
    pub fn add_queued(&mut self, bytes: u64) {
        self.queue.bytes += bytes;
    }

    pub fn remove_queued(&mut self, bytes: u64) {
        self.queue.bytes -= bytes;
    }

    pub fn hold_queue(&mut self) {
        self.queue.is_held = true;
    }

    /// Returns whether it was held.
    pub fn release_queue(&mut self) -> bool {
        std::mem::take(&mut self.queue.is_held)
    }

    pub fn cleaner(&self) -> &CleanerClaim {
        &self.cleaner
    }

    pub fn set_victims(&mut self, victims: u64, pages: u64) {
        (self.cleaner.victims, self.cleaner.pages) = (victims, pages);
    }

    pub fn set_lack_of_victim(&mut self, lacks_victim: bool) {
        self.cleaner.lacks_victim = lacks_victim;
    }

    pub fn set_cleaner_stalled(&mut self, is_stalled: bool) {
        self.cleaner.is_stalled = is_stalled;
    }

    pub fn set_allowance(&mut self, journal_blocks: u64) {
        self.cleaner.allowance = journal_blocks;
    }

    pub fn discard(&self) -> &DiscardClaim {
        &self.discard
    }

    pub fn begin_discard(&mut self) {
        self.discard.is_in_flight = true;
    }

    pub fn end_discard(&mut self) {
        self.discard.is_in_flight = false;
    }

    pub fn disable_discard(&mut self) {
        self.discard.is_enabled = false;
    }

    pub fn handovers(&self) -> &Handovers {
        &self.handovers
    }

    pub fn set_outgoing(&mut self, is_owing: bool, leaving: u64) {
        (self.handovers.is_owing, self.handovers.leaving) = (is_owing, leaving);
    }

    pub fn add_arriving(&mut self, segments: u64) {
        self.handovers.arriving += segments;
    }

    pub fn remove_arriving(&mut self, segments: u64) {
        self.handovers.arriving -= segments;
    }

    pub fn set_obtainable(&mut self, segments: u32) {
        self.handovers.obtainable = Some(segments);
    }

    pub fn is_sweep_behind(&self) -> bool {
        self.is_sweep_behind
    }

    pub fn set_sweep_behind(&mut self, is_behind: bool) {
        self.is_sweep_behind = is_behind;
    }

    pub fn is_compressor_behind(&self) -> bool {
        self.is_compressor_behind
    }

    pub fn set_compressor_behind(&mut self, is_behind: bool) {
        self.is_compressor_behind = is_behind;
    }

    pub fn skipped_garbage(&self) -> usize {
        self.skipped_garbage
    }

    pub fn skip_garbage(&mut self) {
        self.skipped_garbage += 1;
    }

    pub fn retry_garbage(&mut self) {
        self.skipped_garbage = 0;
    }

    pub fn free_bytes_wanted(&self) -> u64 {
        self.free_bytes_wanted.get()
    }

    /// Records that a caller waits until `bytes` bytes can be written.
    pub fn want_free_bytes(&self, bytes: u64) {
        self.free_bytes_wanted.set(self.free_bytes_wanted.get().max(bytes));
    }

    pub fn forget_free_bytes_wanted(&self) {
        self.free_bytes_wanted.set(0);
    }

    pub fn available_wanted(&self) -> Option<i64> {
        self.available_wanted.get()
    }

    pub fn want_available(&self, blocks: Option<i64>) {
        self.available_wanted.set(blocks);
    }
}

/// Of the write queue.
#[derive(Debug, Default)]
pub(crate) struct QueueClaim {
    /// The transactions and reads in the queue.
    pub len: usize,
    /// The bytes that the queued transactions are expected to write.
    pub bytes: u64,
    /// The first transaction has its pages, and waits for free space.
    pub is_held: bool,
}

#[derive(Debug, Default)]
pub(crate) struct CleanerClaim {
    pub victims: u64,
    /// The blocks of pages that the moves of its victims may yet make dirty.
    pub pages: u64,
    /// It has to free segments, and finds none to clean.
    pub lacks_victim: bool,
    /// It has to free segments and cannot, and nothing in flight will change that.
    pub is_stalled: bool,
    /// While it cleans, new operations are accepted until the journal has appended this many blocks.
    pub allowance: u64,
}

impl CleanerClaim {
    pub fn is_cleaning(&self) -> bool {
        self.victims > 0
    }
}

#[derive(Debug, Default)]
pub(crate) struct DiscardClaim {
    /// One more segment is kept free, so that one can be spared for a discard.
    pub is_enabled: bool,
    /// One segment will be free again when the device has answered.
    pub is_in_flight: bool,
}

/// Of the exchange of segments between shards.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    pub has_broker: bool,
    /// The broker waits for segments that are not free yet.
    pub is_owing: bool,
    /// Segments that have been granted, and whose acquisition is not durable yet.
    pub arriving: u64,
    /// Segments that have been released, and that the broker still counts as this shard's.
    pub leaving: u64,
    /// The segments that other shards could provide; `None` until the broker has reported it.
    pub obtainable: Option<u32>,
}

impl Handovers {
    /// Segments that the shard cannot use, but that the broker counts as the shard's.
    pub fn in_transit(&self) -> u64 {
        self.arriving + self.leaving
    }
}
