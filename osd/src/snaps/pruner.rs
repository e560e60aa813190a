//! Removes the keys of purged snapshots from the clone index, on every copy of a PG.

use crate::context::task::{Io, Pending};
use crate::context::{Context, OBJECT_BYTES, PgContext};
use crate::inventory::clone_index;
use crate::scheduler::Class;
use maps::snaps::SnapSet;
use seastore::{Miss, TxnOp};
use std::collections::BTreeMap;
use std::time::Duration;
use types::bound::Bound;
use types::{PgId, PoolId};

/// The keys that one step removes, or the ranges of snapshots that it finds without keys.
const STEP_KEYS: Bound = Bound { name: "osd.prune_step_keys", value: 256, least: 1 };

/// The pause after a step that has failed.
const AGAIN_AFTER: Duration = Duration::from_secs(60);

/// The queues of removed snapshots in the last map, by which a shard notices that snapshots have been purged.
#[derive(Debug, Default)]
pub struct RemovalQueues(BTreeMap<PoolId, SnapSet>);

impl RemovalQueues {
    /// Forgets the snapshots that have left their queue. Another file system on the same pool may use their IDs again: its
    /// clones must then be kept until it removes them, and trimmed when it does.
    pub fn on_map(&mut self, cx: &mut Context<'_>) {
        let queues = &cx.view.map.removed_snaps_queue;
        if self.0 == *queues {
            return;
        }
        for (pool, mut left) in std::mem::replace(&mut self.0, queues.clone()) {
            queues.get(&pool).into_iter().for_each(|queue| left.subtract(queue));
            let of_pool = cx.pgs.values_mut().filter(|slot| slot.id().pool == pool);
            for slot in of_pool.filter(|_| !left.is_empty()) {
                slot.inventory.stale.union(&left);
                slot.chores_mut().trimming.subtract(&left);
                slot.chores_mut().purged.subtract(&left);
                slot.mark_changed();
            }
        }
    }
}

/// Starts the PG's task if its index may have stale keys.
pub fn start_if_needed(cx: &mut PgContext<'_>) {
    if !cx.pg.inventory.stale.is_empty() && !cx.pg.chores().is_pruning && may_prune(cx) {
        cx.pg.chores_mut().is_pruning = true;
        cx.tasks.spawn(Some(cx.pg.id()), run(cx.tasks.clone(), cx.pg.id()));
        cx.run_tasks_soon();
    }
}

fn may_prune(cx: &PgContext<'_>) -> bool {
    let is_member = cx.pg.is_active() || cx.pg.is_replica();
    is_member && !cx.store.lost.damages(cx.view, cx.pg.id())
}

enum Progress {
    Removes(Pending),
    Continues,
    Ended,
}

async fn run(io: Io, pg: PgId) {
    loop {
        io.take_turn(Class::Removal, OBJECT_BYTES).await;
        let has_failed = match io.look_up_in(pg, step).await {
            Ok(Progress::Removes(removal)) => !removal.succeeded().await,
            Ok(Progress::Continues) => false,
            Ok(Progress::Ended) => return,
            // The page is reported as lost, and stale keys do no harm until it is repaired.
            Err(_) => true,
        };
        if has_failed {
            io.sleep(AGAIN_AFTER).await;
        }
    }
}

fn step(cx: &mut PgContext<'_>) -> Result<Progress, Miss> {
    for _ in 0..STEP_KEYS.get() {
        let next = cx.pg.inventory.stale.ranges().next().filter(|_| may_prune(cx));
        let Some((first, count)) = next else {
            cx.pg.chores_mut().is_pruning = false;
            return Ok(Progress::Ended);
        };
        let snaps = first..first.saturating_add(count);
        let keys = clone_index::scan(cx.store, cx.pg.meta(), snaps, None, STEP_KEYS.get())?;
        if !keys.is_empty() {
            let keys = keys.into_iter().map(|key| key.to_bytes()).collect();
            let removal = TxnOp::OmapRemove { o: cx.pg.meta().clone(), keys };
            return Ok(Progress::Removes(cx.tasks.submit(cx, vec![removal].into())));
        }
        cx.pg.inventory.stale.remove(first, count);
    }
    STEP_KEYS.note_reached();
    Ok(Progress::Continues)
}
