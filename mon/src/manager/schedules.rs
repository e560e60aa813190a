//! Schedules of periodic work on RBD images: purges of the trash, and mirror snapshots.
//!
//! A schedule belongs to a level: the whole cluster, a pool, a namespace or an image. The most specific
//! level that has one applies. This module stores schedules and decides what is due. A monitor does no
//! client I/O, so its driver does the work, as [`Task::entity`].

use crate::config_service::ConfigService;
use maps::OsdMap;
use messenger::auth::AuthName;
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityKind, PoolId, UTime};

/// What a schedule makes happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    TrashPurge,
    MirrorSnapshot,
}

impl Task {
    /// The entity that does the work. It is created with the first schedule.
    pub fn entity(self) -> AuthName {
        let name = match self {
            Self::TrashPurge => "rbd-trash-purge",
            Self::MirrorSnapshot => "rbd-snapshot-schedule",
        };
        AuthName::new(EntityKind::Client, name)
    }

    /// The config-key of a level is this followed by [`Level::id`] (docs/formats.md).
    fn key_prefix(self) -> &'static str {
        match self {
            Self::TrashPurge => "mgr/rbd_support/trash_purge_schedule/",
            Self::MirrorSnapshot => "mgr/rbd_support/mirror_snapshot_schedule/",
        }
    }

    fn key(self, level: &Level) -> String {
        format!("{}{}", self.key_prefix(), level.id())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Cluster,
    Pool(PoolId),
    Namespace(PoolId, String),
    /// A namespace, and the name of an image in it, which [follows a rename](super::bindings).
    Image(PoolId, String, String),
}

impl Level {
    /// Empty, `POOL_ID`, `POOL_ID/NAMESPACE` or `POOL_ID/NAMESPACE/IMAGE`.
    pub fn id(&self) -> String {
        match self {
            Self::Cluster => String::new(),
            Self::Pool(pool) => pool.to_string(),
            Self::Namespace(pool, namespace) => format!("{pool}/{namespace}"),
            Self::Image(pool, namespace, image) => format!("{pool}/{namespace}/{image}"),
        }
    }

    fn from_id(id: &str) -> Option<Self> {
        let pool = |number: &str| number.parse().ok().map(PoolId);
        Some(match id.split('/').collect::<Vec<_>>()[..] {
            [""] => Self::Cluster,
            [id] => Self::Pool(pool(id)?),
            [id, namespace] => Self::Namespace(pool(id)?, namespace.into()),
            [id, namespace, image] => Self::Image(pool(id)?, namespace.into(), image.into()),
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
            Self::Image(_, namespace, image) if namespace.is_empty() => format!("{pool}/{image}"),
            Self::Image(_, namespace, image) => format!("{pool}/{namespace}/{image}"),
        })
    }

    pub fn pool(&self) -> Option<PoolId> {
        match self {
            Self::Cluster => None,
            Self::Pool(pool) | Self::Namespace(pool, _) | Self::Image(pool, ..) => Some(*pool),
        }
    }

    pub fn namespace(&self) -> Option<&str> {
        match self {
            Self::Cluster | Self::Pool(_) => None,
            Self::Namespace(_, namespace) | Self::Image(_, namespace, _) => Some(namespace),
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
            Self::Image(..) => self == other,
        }
    }
}

/// Pairs of an interval (not zero) and an optional start after midnight UTC, both in minutes.
pub type Schedule = BTreeSet<(u32, Option<u32>)>;

/// The first time after `after` at which a schedule fires. Intervals are counted from 1970.
pub fn next_run(schedule: &Schedule, after: UTime) -> Option<UTime> {
    let next = |(interval, start): &(u32, Option<u32>)| {
        let (period, start) = (i64::from(*interval) * 60, i64::from(start.unwrap_or(0)) * 60);
        let periods = (i64::from(after.sec) - start).checked_div_euclid(period)? + 1;
        u32::try_from(start + periods * period).ok()
    };
    schedule.iter().filter_map(next).min().map(|sec| UTime { sec, nsec: 0 })
}

/// Every stored schedule.
pub fn all(config: &ConfigService, task: Task) -> BTreeMap<Level, Schedule> {
    let read = |(key, value): (&String, &Vec<u8>)| {
        Some((
            Level::from_id(key.strip_prefix(task.key_prefix())?)?,
            serde_json::from_slice(value).ok()?,
        ))
    };
    config.keys().filter_map(read).collect()
}

/// The schedule of a level, with the changes that wait for the log.
pub fn latest(config: &ConfigService, task: Task, level: &Level) -> Schedule {
    let value = config.latest_key(&task.key(level));
    value.and_then(|value| serde_json::from_slice(value).ok()).unwrap_or_default()
}

/// Replaces the schedule of a level; an empty one removes it.
pub fn store(config: &mut ConfigService, task: Task, level: &Level, schedule: &Schedule) {
    let value =
        (!schedule.is_empty()).then(|| serde_json::json!(schedule).to_string().into_bytes());
    config.set_key(&task.key(level), value);
    if schedule.is_empty() && task == Task::MirrorSnapshot {
        super::bindings::store(config, level, None);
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

/// A level whose time has come: a pool, a namespace or an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Due {
    pub pool: PoolId,
    pub pool_name: String,
    pub level: Level,
    /// The levels below it that have schedules of their own.
    except: Vec<Level>,
}

impl Due {
    /// Whether the work is to be done for a namespace or an image.
    pub fn covers(&self, target: &Level) -> bool {
        self.level.contains(target) && !self.except.iter().any(|level| level.contains(target))
    }
}

/// The work whose time lies in `(since, now]`.
pub fn due(map: &OsdMap, config: &ConfigService, task: Task, since: UTime, now: UTime) -> Vec<Due> {
    let schedules = effective(map, config, task);
    let due = |(level, schedule): (&Level, &Schedule)| {
        next_run(schedule, since).filter(|at| *at <= now)?;
        // There may be thousands of images, and nothing is below one.
        let others = schedules.keys().take_while(|_| !matches!(level, Level::Image(..)));
        let below = others.filter(|other| *other != level && level.contains(other));
        let pool = level.pool()?;
        let pool_name = map.pool_name(pool)?.to_owned();
        Some(Due { pool, pool_name, level: level.clone(), except: below.cloned().collect() })
    };
    schedules.iter().filter_map(due).collect()
}
