//! When blocks are rewritten in place, and how many at a time.

use std::time::Duration;
use types::Instant;

/// The load is measured over periods of this length.
const PERIOD: Duration = Duration::from_millis(100);
/// The load is light up to this many blocks per period, read or written.
const LIGHT_LOAD_BLOCKS: u64 = 100;
/// Under a light load, each period has one batch of this size, so that few operations wait for it.
const LIGHT_BATCH: usize = 64;
/// An idle shard runs such batches back to back. The next operation may have to wait for one of them.
const IDLE_BATCH: usize = 512;
/// The sizes of a batch under [`RewriteInPlace::Always`]. At the smallest, under 1% of the writes at queue depth 1 meet one.
const ALWAYS_BATCH_MIN: u64 = 256;
const ALWAYS_BATCH_MAX: usize = 2048;

/// When small overwrites are copied from the journal to their place in the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RewriteInPlace {
    Never,
    /// While the shard is idle or lightly loaded, so that clients lose no throughput.
    #[default]
    Idle,
    /// Under any load. Each small overwrite then costs a second, random device write.
    Always,
}

/// The load of one shard, and the batches that it allows.
#[derive(Default)]
pub(crate) struct Pace {
    pub policy: RewriteInPlace,
    period_end: Instant,
    /// The total of the blocks that callers had read or written when this period began.
    total_at_start: u64,
    /// The blocks of the previous period; `None` once a batch has used its allowance.
    previous_blocks: Option<u64>,
}

impl Pace {
    /// `total` is the number of blocks that callers have read or written so far.
    pub fn on_time(&mut self, now: Instant, total: u64) {
        if now >= self.period_end {
            self.period_end = now + PERIOD;
            self.previous_blocks = Some(total - std::mem::replace(&mut self.total_at_start, total));
        }
    }

    pub fn period_end(&self) -> Instant {
        self.period_end
    }

    /// Returns the size of the batch that may start now, with `backlog` blocks waiting.
    pub fn take_batch(&mut self, backlog: u64, total: u64) -> Option<usize> {
        match self.policy {
            RewriteInPlace::Never => None,
            RewriteInPlace::Always if backlog >= ALWAYS_BATCH_MIN => Some(ALWAYS_BATCH_MAX),
            _ => match self.previous_blocks?.max(total - self.total_at_start) {
                0 => Some(IDLE_BATCH),
                1..=LIGHT_LOAD_BLOCKS => self.previous_blocks.take().map(|_| LIGHT_BATCH),
                _ => None,
            },
        }
    }
}
