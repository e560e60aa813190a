//! The claims that the parts of the store have on its free space and its cache.
//!
//! Every part must respect the others' claims, but no part knows another's state. So each one records here what it
//! has claimed, and the space accounting (`space.rs`) adds that up. Each field names the part that writes it.

use crate::config::StoreConfig;
use std::cell::Cell;

#[derive(Debug, Default)]
pub(crate) struct Claims {
    pub queue: QueueClaim,
    pub cleaner: CleanerClaim,
    pub discard: DiscardClaim,
    pub handovers: Handovers,
    /// Clients overwrite faster than the sweep moves, so new operations wait for its batch. Set by the sweep.
    pub is_sweep_behind: bool,
    /// This many entries at the front of the garbage need a damaged page, and free no space. Set by `garbage`.
    pub skipped_garbage: usize,
    /// A caller waits until this many bytes of free segments can be written; 0 if none does. Set by admission.
    pub free_bytes_wanted: Cell<u64>,
    /// A caller waits until this many blocks are available. Set by admission.
    pub available_wanted: Cell<Option<i64>>,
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

    /// Records that a caller waits until `bytes` bytes can be written.
    pub fn want_free_bytes(&self, bytes: u64) {
        self.free_bytes_wanted.set(self.free_bytes_wanted.get().max(bytes));
    }
}

/// Written by the write queue.
#[derive(Debug, Default)]
pub(crate) struct QueueClaim {
    /// The transactions and reads in the queue.
    pub len: usize,
    /// The bytes that the queued transactions are expected to write.
    pub bytes: u64,
    /// The first transaction has its pages, and waits for free space.
    pub is_held: bool,
}

/// Written by the cleaner.
#[derive(Debug, Default)]
pub(crate) struct CleanerClaim {
    pub victims: u64,
    /// The blocks of pages that the moves of its victims may yet make dirty.
    pub pages: u64,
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

/// Written by the discarder.
#[derive(Debug, Default)]
pub(crate) struct DiscardClaim {
    /// One more segment is kept free, so that one can be spared for a discard.
    pub is_enabled: bool,
    /// One segment will be free again when the device has answered.
    pub is_in_flight: bool,
}

/// Written by the exchange of segments between shards.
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
