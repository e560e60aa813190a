//! Removes the [schedules](super::schedules) of pools, namespaces and images that no longer exist.
//!
//! Only the driver can see that a namespace or an image is gone. Meanwhile a client may create it again and add its schedule,
//! so the driver announces each check, and an `add` voids the result.

use super::schedules::{self, CHANGES_PER_TURN, Level, Schedule, Task};
use crate::config_service::ConfigService;
use maps::OsdMap;
use std::collections::BTreeSet;
use types::PoolId;

/// Soft state of the leader.
#[derive(Debug, Default)]
pub struct Orphans {
    checked: BTreeSet<(Task, Level)>,
    gone: BTreeSet<(Task, Level)>,
    /// The pools at the last tick.
    pools: Option<Vec<PoolId>>,
}

impl Orphans {
    pub fn begin_check(&mut self, task: Task, level: Level) {
        self.checked.insert((task, level));
    }

    pub fn end_check(&mut self, task: Task, level: Level, is_gone: bool) {
        self.gone.extend(self.checked.take(&(task, level)).filter(|_| is_gone));
    }

    pub fn on_added(&mut self, task: Task, level: Level) {
        let added = (task, level);
        self.checked.remove(&added);
        self.gone.remove(&added);
    }

    /// Runs at the leader while the log is idle.
    pub fn on_tick(&mut self, map: &OsdMap, config: &mut ConfigService) {
        let pools = Some(map.pools.keys().copied().collect());
        if self.pools != pools {
            self.pools = pools;
            let lacks_pool =
                |level: &Level| level.pool().is_some_and(|pool| map.pool(pool).is_none());
            for task in [Task::TrashPurge, Task::MirrorSnapshot, Task::Snapshot] {
                let orphans = schedules::all(config, task).into_keys().filter(lacks_pool);
                self.gone.extend(orphans.map(|level| (task, level)));
            }
        }
        for (task, level) in std::iter::from_fn(|| self.gone.pop_first()).take(CHANGES_PER_TURN) {
            schedules::store(config, task, &level, &Schedule::new());
        }
    }
}
