//! Schedules of periodic work on RBD images: purges of the trash, and mirror or ordinary snapshots.
//!
//! A schedule belongs to a level: the whole cluster, a pool, a namespace, an image or a group.
//! The most specific level that has one applies. This module stores schedules and decides what is
//! due. A monitor does no client I/O, so its driver does the work, as [`Task::entity`].

use crate::config_service::ConfigService;
use maps::OsdMap;
use messenger::auth::AuthName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityKind, PoolId, UTime};

/// How many levels are changed in one turn, because each change searches those that are staged.
pub(super) const CHANGES_PER_TURN: usize = 256;

/// What a schedule makes happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    TrashPurge,
    MirrorSnapshot,
    /// Ordinary snapshots, and their removal ([`super::rounds`]).
    Snapshot,
}

impl Task {
    /// The entity that does the work. It is created with the first schedule.
    pub fn entity(self) -> AuthName {
        let name = match self {
            Self::TrashPurge => "rbd-trash-purge",
            Self::MirrorSnapshot | Self::Snapshot => "rbd-snapshot-schedule",
        };
        AuthName::new(EntityKind::Client, name)
    }

    /// The config-key of a level is this followed by [`Level::id`] (docs/formats.md).
    fn key_prefix(self) -> &'static str {
        match self {
            Self::TrashPurge => "mgr/rbd_support/trash_purge_schedule/",
            Self::MirrorSnapshot => "mgr/rbd_support/mirror_snapshot_schedule/",
            Self::Snapshot => "mgr/rbd_support/snapshot_schedule/",
        }
    }

    fn key(self, level: &Level) -> String {
        format!("{}{}", self.key_prefix(), level.id())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Level {
    Cluster,
    Pool(PoolId),
    Namespace(PoolId, String),
    /// A namespace, and the name of an image in it, which [follows a rename](super::bindings).
    Image(PoolId, String, String),
    /// As [`Level::Image`], for a group of images. It inherits no schedule.
    Group(PoolId, String, String),
}

impl From<Level> for String {
    fn from(level: Level) -> Self {
        level.id()
    }
}

impl TryFrom<String> for Level {
    type Error = String;
    fn try_from(id: String) -> Result<Self, String> {
        Self::from_id(&id).ok_or(id)
    }
}

impl Level {
    /// Empty, `POOL_ID`, `POOL_ID/NAMESPACE`, `POOL_ID/NAMESPACE/IMAGE` or
    /// `POOL_ID/NAMESPACE/GROUP/group`.
    pub fn id(&self) -> String {
        match self {
            Self::Cluster => String::new(),
            Self::Pool(pool) => pool.to_string(),
            Self::Namespace(pool, namespace) => format!("{pool}/{namespace}"),
            Self::Image(pool, namespace, image) => format!("{pool}/{namespace}/{image}"),
            Self::Group(pool, namespace, group) => format!("{pool}/{namespace}/{group}/group"),
        }
    }

    fn from_id(id: &str) -> Option<Self> {
        let pool = |number: &str| number.parse().ok().map(PoolId);
        Some(match id.split('/').collect::<Vec<_>>()[..] {
            [""] => Self::Cluster,
            [id] => Self::Pool(pool(id)?),
            [id, namespace] => Self::Namespace(pool(id)?, namespace.into()),
            [id, namespace, image] => Self::Image(pool(id)?, namespace.into(), image.into()),
            [id, namespace, name, "group"] => Self::Group(pool(id)?, namespace.into(), name.into()),
            _ => return None,
        })
    }

    /// The level as `rbd` writes it. `None` if its pool is gone.
    pub fn spec(&self, map: &OsdMap) -> Option<String> {
        let Some(pool) = self.pool() else { return Some(String::new()) };
        let pool = map.pool_name(pool)?;
        Some(match self {
            Self::Cluster | Self::Pool(_) => format!("{pool}/"),
            Self::Namespace(_, namespace) => format!("{pool}/{namespace}/"),
            Self::Image(_, namespace, name) | Self::Group(_, namespace, name) => match &**namespace
            {
                "" => format!("{pool}/{name}"),
                _ => format!("{pool}/{namespace}/{name}"),
            },
        })
    }

    pub fn pool(&self) -> Option<PoolId> {
        match self {
            Self::Cluster => None,
            Self::Pool(pool) | Self::Namespace(pool, _) => Some(*pool),
            Self::Image(pool, ..) | Self::Group(pool, ..) => Some(*pool),
        }
    }

    pub fn namespace(&self) -> Option<&str> {
        match self {
            Self::Cluster | Self::Pool(_) => None,
            Self::Namespace(_, namespace) => Some(namespace),
            Self::Image(_, namespace, _) | Self::Group(_, namespace, _) => Some(namespace),
        }
    }

    /// The name of its image or group.
    pub fn name(&self) -> Option<&str> {
        if let Self::Image(.., name) | Self::Group(.., name) = self { Some(name) } else { None }
    }

    /// The level of the same image or group under another name.
    pub(super) fn renamed(&self, name: &str) -> Self {
        let mut level = self.clone();
        if let Self::Image(.., old) | Self::Group(.., old) = &mut level {
            name.clone_into(old);
        }
        level
    }

    pub fn kind(&self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Pool(_) => "pool",
            Self::Namespace(..) => "namespace",
            Self::Image(..) => "image",
            Self::Group(..) => "group",
        }
    }

    /// Whether `other` is this level or lies below it.
    pub fn contains(&self, other: &Self) -> bool {
        match self {
            Self::Cluster => true,
            Self::Pool(pool) => other.pool() == Some(*pool),
            Self::Namespace(..) => {
                (other.pool(), other.namespace()) == (self.pool(), self.namespace())
            }
            Self::Image(..) | Self::Group(..) => self == other,
        }
    }
}

pub type Schedule = BTreeSet<Entry>;

/// One interval of a schedule. It is stored as an array, so the order of its fields is fixed.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Entry {
    /// In minutes, and not zero.
    pub interval: u32,
    /// In minutes after midnight UTC.
    pub start: Option<u32>,
    /// How many of its snapshots [`Task::Snapshot`] keeps.
    #[serde(default)]
    pub keep: u32,
    /// The IDs of the pools that [`Task::Snapshot`] may change, if a confined key has added it.
    #[serde(default)]
    pub pools: Option<Vec<i64>>,
}

impl Entry {
    pub fn has_times_of(&self, other: &Self) -> bool {
        (self.interval, self.start) == (other.interval, other.start)
    }

    fn stored(&self) -> serde_json::Value {
        match self.keep {
            0 => serde_json::json!([self.interval, self.start]),
            keep => serde_json::json!([self.interval, self.start, keep, self.pools]),
        }
    }
}

/// The first time after `after` at which a schedule fires. Intervals are counted from 1970.
pub fn next_run(schedule: &Schedule, after: UTime) -> Option<UTime> {
    let next = |Entry { interval, start, .. }: &Entry| {
        let (period, start) = (i64::from(*interval) * 60, i64::from(start.unwrap_or(0)) * 60);
        let periods = (i64::from(after.sec) - start).checked_div_euclid(period)? + 1;
        u32::try_from(start + periods * period).ok()
    };
    schedule.iter().filter_map(next).min().map(|sec| UTime { sec, nsec: 0 })
}

/// Every stored schedule.
pub fn all(config: &ConfigService, task: Task) -> BTreeMap<Level, Schedule> {
    with_id_prefix(config, task, "")
}

/// The stored schedules whose [`Level::id`] begins with `prefix`.
pub(super) fn with_id_prefix(
    config: &ConfigService,
    task: Task,
    prefix: &str,
) -> BTreeMap<Level, Schedule> {
    let read = |(key, value): (&String, &Vec<u8>)| {
        Some((
            Level::from_id(key.strip_prefix(task.key_prefix())?)?,
            serde_json::from_slice(value).ok()?,
        ))
    };
    config.keys_with(&format!("{}{prefix}", task.key_prefix())).filter_map(read).collect()
}

/// The schedule of a level, with the changes that wait for the log.
pub fn latest(config: &ConfigService, task: Task, level: &Level) -> Schedule {
    let value = config.latest_key(&task.key(level));
    value.and_then(|value| serde_json::from_slice(value).ok()).unwrap_or_default()
}

/// Replaces the schedule of a level; an empty one removes it.
pub fn store(config: &mut ConfigService, task: Task, level: &Level, schedule: &Schedule) {
    let entries = serde_json::Value::from_iter(schedule.iter().map(Entry::stored));
    let value = (!schedule.is_empty()).then(|| entries.to_string().into_bytes());
    config.set_key(&task.key(level), value);
    if schedule.is_empty() && task != Task::TrashPurge {
        super::bindings::store(config, task, level, None);
    }
}

pub fn is_rbd_pool(map: &OsdMap, pool: PoolId) -> bool {
    map.pool(pool).is_some_and(|pool| pool.applications.contains_key("rbd"))
}

/// The schedule that applies to each RBD pool, and to each namespace and image that has its own.
pub fn effective(map: &OsdMap, config: &ConfigService, task: Task) -> BTreeMap<Level, Schedule> {
    let mut all = all(config, task);
    if let Some(default) = all.remove(&Level::Cluster) {
        for pool in map.pools.keys() {
            all.entry(Level::Pool(*pool)).or_insert_with(|| default.clone());
        }
    }
    all.retain(|level, _| level.pool().is_some_and(|pool| is_rbd_pool(map, pool)));
    all
}

/// A level whose time has come, which is not the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Due {
    pub pool_name: String,
    pub level: Level,
    /// The namespaces and images below it that have schedules of their own.
    except: BTreeSet<Level>,
}

impl Due {
    /// `schedules` are the [`effective`] ones. There may be thousands, so only ranges are searched.
    pub(super) fn new(
        map: &OsdMap,
        schedules: &BTreeMap<Level, Schedule>,
        level: &Level,
    ) -> Option<Self> {
        let (pool, namespace) = (level.pool()?, level.namespace().unwrap_or_default());
        let from = |first: Level| {
            let kind = first.kind();
            let later = schedules.range(first..).map(|(other, _)| other);
            later.take_while(move |other| other.kind() == kind && level.contains(other))
        };
        let namespaces = from(Level::Namespace(pool, namespace.into()));
        let images = from(Level::Image(pool, namespace.into(), String::new()));
        let except = namespaces.chain(images).filter(|other| *other != level).cloned().collect();
        Some(Self { pool_name: map.pool_name(pool)?.to_owned(), level: level.clone(), except })
    }

    pub fn pool(&self) -> PoolId {
        self.level.pool().unwrap_or(PoolId(-1))
    }

    pub(super) fn exceptions(&self) -> impl Iterator<Item = &Level> {
        self.except.iter()
    }

    /// Whether the work is to be done for a namespace or an image.
    pub fn covers(&self, target: &Level) -> bool {
        let namespace =
            Level::Namespace(self.pool(), target.namespace().unwrap_or_default().into());
        self.level.contains(target)
            && !self.except.contains(target)
            && !self.except.contains(&namespace)
    }
}

/// The work whose time lies in `(since, now]`.
pub fn due(map: &OsdMap, config: &ConfigService, task: Task, since: UTime, now: UTime) -> Vec<Due> {
    let schedules = effective(map, config, task);
    let due = |(level, schedule): (&Level, &Schedule)| {
        next_run(schedule, since).filter(|at| *at <= now)?;
        Due::new(map, &schedules, level)
    };
    schedules.iter().filter_map(due).collect()
}
