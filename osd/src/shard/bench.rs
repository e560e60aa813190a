//! `ceph tell osd.N bench`: how fast the store makes writes durable. Nothing but the store is measured:
//! no PG, no network.

use crate::context::{LocalStore, OnDurable};
use bytes::Bytes;
use seastore::{ObjectName, TxnOp};
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, Instant, PoolId, SnapId};

/// Writes under way at once, and their bytes where those are many.
const DEPTH: usize = 16;
const UNDER_WAY_BYTES_MAX: usize = 32 << 20;

/// What is written; removed afterwards, or at the next start.
pub fn bench_object() -> HObject {
    HObject { pool: PoolId(-1), name: "bench".into(), snap: SnapId(0), ..HObject::min() }
}

#[derive(Debug)]
pub struct Bench {
    object: ObjectName,
    block: Bytes,
    /// Blocks to be written.
    left: u64,
    offset: u64,
    /// The object grows to this size, and is then overwritten from its start.
    span_bytes: u64,
    in_flight: usize,
    since: Instant,
}

impl Bench {
    /// A run that writes `blocks` blocks of `block_bytes`.
    pub fn new(now: Instant, blocks: u64, block_bytes: usize, span_bytes: u64) -> Self {
        // The block is not zeros, which a device might not write.
        let (object, block) = (Rc::new(bench_object()), vec![0xa5; block_bytes].into());
        Self { object, block, left: blocks, offset: 0, span_bytes, in_flight: 0, since: now }
    }

    fn has_turn(&self) -> bool {
        let bytes = (self.in_flight + 1) * self.block.len();
        self.in_flight == 0 || self.in_flight < DEPTH && bytes <= UNDER_WAY_BYTES_MAX
    }

    /// Submits the next blocks, if the store accepts them. Clients' writes come first.
    pub fn poll(&mut self, store: &mut LocalStore) {
        while store.is_current() && self.left > 0 && self.has_turn() && store.accepting() {
            self.left -= 1;
            self.in_flight += 1;
            let (o, offset, data) = (self.object.clone(), self.offset, self.block.clone());
            self.offset = (offset + data.len() as u64) % self.span_bytes;
            store.submit(vec![TxnOp::Write { o, offset, data }].into(), OnDurable::Benched);
        }
    }

    pub fn on_durable(&mut self) {
        self.in_flight -= 1;
    }

    pub fn is_done(&self) -> bool {
        self.left == 0 && self.in_flight == 0
    }

    /// Removes what was written, and returns how long the run took.
    pub fn finish(self, now: Instant, store: &mut LocalStore) -> Duration {
        store.submit(vec![TxnOp::Remove { o: self.object }].into(), OnDurable::Nothing);
        now.since(self.since)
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
        assert!(w.shard.has_space_for_bench(4096) && !w.shard.has_space_for_bench(64 << 20));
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
