//! A benchmark of the store, on every shard of this core at once; who asked for it hears when all are
//! done.

use super::{Fx, OsdNode};
use crate::observe::{BenchReport, Level, Load, Question};
use std::time::Duration;
use types::node::CoreId;
use types::time::Now;

#[derive(Debug)]
pub(super) struct Benching {
    /// Who asked, and under which number.
    from: CoreId,
    id: u64,
    shards_left: usize,
    took: Duration,
}

impl OsdNode {
    /// One at a time; another is answered without a report.
    pub(super) fn start_bench(&mut self, now: Now, from: CoreId, id: u64, load: Load, fx: &mut Fx) {
        let all = self.config.superblock.shards;
        let (block_bytes, span_bytes) = (load.block_bytes as usize, load.span_bytes(all));
        let room = self.shards.iter().all(|shard| shard.has_room_for_bench(span_bytes));
        let is_allowed = load.check(&self.settings).is_ok();
        if !is_allowed || self.bench.is_some() || self.device_failed || !self.booted() || !room {
            return self.tell_state(now, from, id, None, fx);
        }
        let mut shards_left = 0;
        for shard in &mut self.shards {
            let blocks = load.blocks_of(shard.index(), all);
            if blocks > 0 {
                shard.start_bench(now.mono, blocks, block_bytes, span_bytes);
                shards_left += 1;
            }
        }
        self.bench = Some(Benching { from, id, shards_left, took: Duration::ZERO });
    }

    /// At the end of each turn.
    pub(super) fn check_bench(&mut self, now: Now, fx: &mut Fx) {
        let Some(bench) = &mut self.bench else { return };
        for took in self.shards.iter_mut().filter_map(|shard| shard.take_benched(now.mono)) {
            bench.shards_left = bench.shards_left.saturating_sub(1);
            bench.took = bench.took.max(took);
        }
        if bench.shards_left == 0
            && let Some(Benching { from, id, took, .. }) = self.bench.take()
        {
            self.tell_state(now, from, id, Some(BenchReport { took }), fx);
        }
    }

    fn tell_state(
        &mut self,
        now: Now,
        from: CoreId,
        id: u64,
        bench: Option<BenchReport>,
        fx: &mut Fx,
    ) {
        let mut part = self.tell(now, Question { level: Level::State, change: None });
        part.bench = bench;
        self.tell_to(now, from, id, part, fx);
    }
}
