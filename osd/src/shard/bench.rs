//! `ceph tell osd.N bench`: how fast the store makes writes durable. Nothing but the store is measured:
//! no PG, no network.

use super::{Shard, Then};
use bytes::Bytes;
use seastore::{ObjectName, TxnOp};
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, Instant, PoolId, SnapId};

/// Writes under way at once, and their bytes where those are many.
const DEPTH: usize = 16;
const UNDER_WAY_BYTES_MAX: usize = 32 << 20;

/// What is written; removed afterwards, or at the next start.
pub(super) fn bench_object() -> HObject {
    HObject { pool: PoolId(-1), name: "bench".into(), snap: SnapId(0), ..HObject::min() }
}

#[derive(Debug)]
pub(super) struct Bench {
    object: ObjectName,
    block: Bytes,
    /// Blocks to be written.
    left: u64,
    offset: u64,
    /// The object grows to this size, and is then overwritten from its start.
    span_bytes: u64,
    under_way: usize,
    since: Instant,
}

impl Bench {
    fn has_turn(&self) -> bool {
        let bytes = (self.under_way + 1) * self.block.len();
        self.under_way == 0 || self.under_way < DEPTH && bytes <= UNDER_WAY_BYTES_MAX
    }
}

impl Shard {
    pub fn has_room_for_bench(&self, span_bytes: u64) -> bool {
        self.space().fits(span_bytes)
    }

    /// Writes `blocks` blocks of `block_bytes`. [`Shard::take_benched`] says when that is done.
    pub fn start_bench(&mut self, now: Instant, blocks: u64, block_bytes: usize, span_bytes: u64) {
        self.bench = Some(Bench {
            object: Rc::new(bench_object()),
            // No zeros, of which a device might make nothing.
            block: vec![0xa5; block_bytes].into(),
            left: blocks,
            offset: 0,
            span_bytes,
            under_way: 0,
            since: now,
        });
    }

    /// Clients' writes come first: the next blocks follow when the store takes any.
    pub(super) fn go_on_with_bench(&mut self) {
        while self.delayed.is_empty()
            && let Some(bench) = &mut self.bench
            && bench.left > 0
            && bench.has_turn()
            && self.store.accepting()
        {
            bench.left -= 1;
            bench.under_way += 1;
            let (o, offset, data) = (bench.object.clone(), bench.offset, bench.block.clone());
            bench.offset = (offset + data.len() as u64) % bench.span_bytes;
            self.submit(vec![TxnOp::Write { o, offset, data }].into(), Then::Benched);
        }
    }

    pub(super) fn on_block_durable(&mut self) {
        if let Some(bench) = &mut self.bench {
            bench.under_way -= 1;
        }
    }

    /// For how long it took, once when it is done.
    pub fn take_benched(&mut self, now: Instant) -> Option<Duration> {
        let done = self.bench.take_if(|bench| bench.left == 0 && bench.under_way == 0)?;
        self.submit(vec![TxnOp::Remove { o: done.object }].into(), Then::Nothing);
        Some(now.since(done.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::tests::{NOW, World};

    #[test]
    fn blocks_are_written_and_leave_nothing() {
        let mut w = World::new();
        let before = w.shard.store().counters().user_bytes;
        assert!(w.shard.has_room_for_bench(4096) && !w.shard.has_room_for_bench(64 << 20));
        w.shard.start_bench(NOW.mono, 100, 4096, 64 << 10);
        assert_eq!(w.shard.take_benched(NOW.mono), None);
        w.settle();
        let later = NOW.mono + Duration::from_secs(2);
        assert_eq!(w.shard.take_benched(later), Some(Duration::from_secs(2)));
        assert_eq!(w.shard.take_benched(later), None);
        w.settle();
        assert_eq!(w.shard.store().counters().user_bytes - before, 100 * 4096);
        assert_eq!(w.shard.store().exists(&bench_object()), Ok(false));
    }
}
