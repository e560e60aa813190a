//! The queue of `ceph rbd task`: removals, flattens and migrations of RBD images that the cluster
//! does in the background.
//!
//! ceph-csi depends on it. It deletes a volume by moving the image to the trash and adding a task, also if the image still
//! has clones, and expects the task to be repeated until the last clone is gone.
//!
//! Tasks are config-keys, so they survive a change of leader. Their attempts are the leader's soft state. A monitor does
//! no client I/O, so its driver does the work, as [`entity`]. All kinds of work are safe to repeat.

use crate::config_service::ConfigService;
use crate::manager::schedules;
use messenger::auth::AuthName;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{EntityKind, Instant, PoolId};

/// The config-key of a task is this followed by its work, and its value is its sequence number (docs/formats.md).
const KEY_PREFIX: &str = "mgr/rbd_support/task/";
const LAST_SEQUENCE_KEY: &str = "mgr/rbd_support/task_sequence";
/// The most tasks of one pool that are attempted before those of other pools are.
const TASKS_PER_ROUND: usize = 16;
/// The pause after a failure doubles from one second up to this.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);

/// The entity that does the work. It is created with the first task.
pub fn entity() -> AuthName {
    AuthName::new(EntityKind::Client, "rbd-task")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Flatten,
    TrashRemove,
    MigrationExecute,
    MigrationCommit,
    MigrationAbort,
}

impl Action {
    const ALL: [Self; 5] = [
        Self::Flatten,
        Self::TrashRemove,
        Self::MigrationExecute,
        Self::MigrationCommit,
        Self::MigrationAbort,
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }

    /// Returns the words that follow both `ceph rbd task add` and `rbd`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Flatten => "flatten",
            Self::TrashRemove => "trash remove",
            Self::MigrationExecute => "migration execute",
            Self::MigrationCommit => "migration commit",
            Self::MigrationAbort => "migration abort",
        }
    }
}

/// What a task does. The queue has at most one task for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Work {
    pub action: Action,
    pub pool: PoolId,
    pub namespace: String,
    /// The name of the image, or its ID if it is removed from the trash.
    pub image: String,
}

impl Work {
    fn key(&self) -> String {
        let Self { action, pool, namespace, image } = self;
        format!("{KEY_PREFIX}{}/{pool}/{namespace}/{image}", action.name())
    }

    fn from_key(key: &str) -> Option<Self> {
        let parts: Vec<&str> = key.strip_prefix(KEY_PREFIX)?.split('/').collect();
        let [action, pool, namespace, image] = parts[..] else { return None };
        let action = Action::named(action)?;
        let pool = PoolId(pool.parse().ok()?);
        Some(Self { action, pool, namespace: namespace.into(), image: image.into() })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// Tasks run in the order of these numbers, which are never reused.
    pub sequence: u64,
    pub work: Work,
}

impl Task {
    /// Whether it has been neither canceled nor removed after its end.
    pub fn is_queued(&self, config: &ConfigService) -> bool {
        stored(config, &self.work) == Some(self.sequence)
    }
}

/// The attempts of a task that have failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failures {
    pub count: u32,
    pub last_error: String,
    pub retry_at: Instant,
}

/// The tasks in the configuration, and what this leader knows of their attempts, by sequence number.
#[derive(Debug, Default)]
pub struct Queue {
    running: Option<u64>,
    failures: BTreeMap<u64, Failures>,
    /// The tasks that have ended, until their removal from the queue is committed.
    ended: BTreeMap<u64, Work>,
}

impl Queue {
    /// Returns the task for this work, which is added unless it is queued already. Returns `None`
    /// if its tenant has no room.
    pub fn add(&self, config: &mut ConfigService, work: Work) -> Option<Task> {
        if let Some(sequence) = stored(config, &work).filter(|n| !self.ended.contains_key(n)) {
            return Some(Task { sequence, work });
        }
        if !config.tenant_keys.has_room(work.pool, &work.namespace) {
            return None;
        }
        let last = config.latest_key(LAST_SEQUENCE_KEY).and_then(number);
        let sequence = last.unwrap_or(0).wrapping_add(1);
        for key in [LAST_SEQUENCE_KEY, &work.key()] {
            config.set_key(key, Some(sequence.to_string().into_bytes()));
        }
        Some(Task { sequence, work })
    }

    pub fn cancel(&mut self, config: &mut ConfigService, task: &Task) {
        self.failures.remove(&task.sequence);
        if task.is_queued(config) {
            config.set_key(&task.work.key(), None);
        }
    }

    /// Returns the tasks that have not ended, oldest first.
    pub fn all(&self, config: &ConfigService) -> Vec<Task> {
        self.matching(config, |_| true)
    }

    /// Returns the tasks that the leader should attempt next. Namespaces and pools take turns, so
    /// that the tasks of one do not hold up the others'.
    pub fn due(&self, config: &ConfigService, now: Instant) -> Vec<Task> {
        let due =
            self.matching(config, |n| self.failures.get(&n).is_none_or(|f| f.retry_at <= now));
        let of_namespace = |work: &Work| (work.pool, work.namespace.clone());
        let by_namespace = in_turns(due, of_namespace, usize::MAX);
        in_turns(by_namespace, |work| work.pool, TASKS_PER_ROUND)
    }

    fn matching(&self, config: &ConfigService, is_wanted: impl Fn(u64) -> bool) -> Vec<Task> {
        let read = |(key, value): (&String, &Vec<u8>)| {
            let sequence =
                number(value).filter(|n| !self.ended.contains_key(n) && is_wanted(*n))?;
            Some(Task { sequence, work: Work::from_key(key)? })
        };
        let mut tasks: Vec<Task> = entries(config).filter_map(read).collect();
        tasks.sort_by_key(|task| task.sequence);
        tasks
    }

    pub fn on_start(&mut self, task: &Task) {
        self.running = Some(task.sequence);
    }

    /// Takes the result of an attempt. After `Ok` the task leaves the queue, and after an error it is retried.
    pub fn on_end(&mut self, now: Instant, task: Task, result: Result<(), String>) {
        self.running = None;
        let count = self.failures.remove(&task.sequence).map_or(0, |failures| failures.count);
        let Err(last_error) = result else {
            self.ended.insert(task.sequence, task.work);
            return;
        };
        let retry_at = now + Duration::from_secs(1 << count.min(31)).min(RETRY_PAUSE_MAX);
        self.failures.insert(task.sequence, Failures { count: count + 1, last_error, retry_at });
    }

    pub fn is_running(&self, task: &Task) -> bool {
        self.running == Some(task.sequence)
    }

    pub fn failures(&self, task: &Task) -> Option<&Failures> {
        self.failures.get(&task.sequence)
    }

    /// At the leader, while the log is idle: removes the tasks that have ended from the queue.
    pub fn on_tick(&mut self, config: &mut ConfigService) {
        self.ended.retain(|sequence, work| stored(config, work) == Some(*sequence));
        self.ended.values().for_each(|work| config.set_key(&work.key(), None));
    }
}

/// Drops the tasks and the schedules that remove images.
pub fn drop_removals(config: &mut ConfigService) {
    let removes = |work: &Work| !matches!(work.action, Action::Flatten | Action::MigrationExecute);
    let works = entries(config).filter_map(|(key, _)| Work::from_key(key));
    for work in Vec::from_iter(works.filter(removes)) {
        config.set_key(&work.key(), None);
    }

    let purge = schedules::Task::TrashPurge;
    for level in schedules::all(config, purge).into_keys() {
        schedules::store(config, purge, &level, &Default::default());
    }
}

/// Orders tasks so that their owners take turns, and keeps at most `turns` of each owner.
fn in_turns<O: Ord>(tasks: Vec<Task>, owner_of: impl Fn(&Work) -> O, turns: usize) -> Vec<Task> {
    let mut counts = BTreeMap::new();
    let number = |task: Task| {
        let turn = *counts.entry(owner_of(&task.work)).and_modify(|count| *count += 1).or_insert(0);
        (turn < turns).then_some((turn, task))
    };
    let mut numbered = Vec::from_iter(tasks.into_iter().filter_map(number));
    numbered.sort_by_key(|(turn, _)| *turn);
    numbered.into_iter().map(|(_, task)| task).collect()
}

fn entries(config: &ConfigService) -> impl Iterator<Item = (&String, &Vec<u8>)> {
    config.keys().filter(|(key, _)| key.starts_with(KEY_PREFIX))
}

fn number(value: &[u8]) -> Option<u64> {
    str::from_utf8(value).ok()?.parse().ok()
}

/// Returns the sequence number of the task for this work, with the changes that wait for the log.
fn stored(config: &ConfigService, work: &Work) -> Option<u64> {
    config.latest_key(&work.key()).and_then(number)
}
