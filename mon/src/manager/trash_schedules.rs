//! Schedules on which expired images are purged from the RBD trash.
//!
//! A schedule belongs to a level: the whole cluster, a pool, or a namespace. The most specific level
//! that has one applies. This module stores schedules and decides what is due. A monitor does no
//! client I/O, so its driver runs the purges, with the key of [`purger`].

use crate::config_service::ConfigService;
use crate::services::Services;
use maps::OsdMap;
use messenger::auth::AuthName;
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityKind, PoolId, UTime};

/// The config-key of a level is this followed by [`Level::id`] (docs/formats.md).
const KEY_PREFIX: &str = "mgr/rbd_support/trash_purge_schedule/";

/// The entity that purges. It is created with the first schedule.
pub fn purger() -> AuthName {
    AuthName::new(EntityKind::Client, "rbd-trash-purge")
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Cluster,
    Pool(PoolId),
    Namespace(PoolId, String),
}

impl Level {
    /// Empty, `POOL_ID` or `POOL_ID/NAMESPACE`, as in Ceph.
    pub fn id(&self) -> String {
        match self {
            Self::Cluster => String::new(),
            Self::Pool(pool) => pool.to_string(),
            Self::Namespace(pool, namespace) => format!("{pool}/{namespace}"),
        }
    }

    fn from_id(id: &str) -> Option<Self> {
        Some(match id.split_once('/') {
            None if id.is_empty() => Self::Cluster,
            None => Self::Pool(PoolId(id.parse().ok()?)),
            Some((pool, namespace)) => {
                Self::Namespace(PoolId(pool.parse().ok()?), namespace.into())
            }
        })
    }

    pub fn pool(&self) -> Option<PoolId> {
        match self {
            Self::Cluster => None,
            Self::Pool(pool) | Self::Namespace(pool, _) => Some(*pool),
        }
    }

    /// Whether `other` is this level or lies below it.
    pub fn contains(&self, other: &Self) -> bool {
        match self {
            Self::Cluster => true,
            Self::Pool(pool) => other.pool() == Some(*pool),
            Self::Namespace(..) => self == other,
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
pub fn all(config: &ConfigService) -> BTreeMap<Level, Schedule> {
    let read = |(key, value): (&String, &Vec<u8>)| {
        Some((Level::from_id(key.strip_prefix(KEY_PREFIX)?)?, serde_json::from_slice(value).ok()?))
    };
    config.keys().filter_map(read).collect()
}

/// The schedule of a level, with the changes that wait for the log.
pub fn latest(config: &ConfigService, level: &Level) -> Schedule {
    let value = config.latest_key(&format!("{KEY_PREFIX}{}", level.id()));
    value.and_then(|value| serde_json::from_slice(value).ok()).unwrap_or_default()
}

/// Replaces the schedule of a level; an empty one removes it.
pub fn store(config: &mut ConfigService, level: &Level, schedule: &Schedule) {
    let value =
        (!schedule.is_empty()).then(|| serde_json::json!(schedule).to_string().into_bytes());
    config.set_key(&format!("{KEY_PREFIX}{}", level.id()), value);
}

pub fn is_rbd_pool(map: &OsdMap, pool: PoolId) -> bool {
    map.pool(pool).is_some_and(|pool| pool.applications.contains_key("rbd"))
}

/// The schedule that applies to each RBD pool, and to each namespace that has its own.
pub fn effective(s: &Services) -> BTreeMap<Level, Schedule> {
    let (map, mut all) = (s.osd.map(), all(&s.config));
    if let Some(default) = all.remove(&Level::Cluster) {
        for pool in map.pools.keys() {
            all.entry(Level::Pool(*pool)).or_insert_with(|| default.clone());
        }
    }
    all.retain(|level, _| level.pool().is_some_and(|pool| is_rbd_pool(map, pool)));
    all
}

/// The namespaces of one pool whose trash is to be purged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Namespaces {
    One(String),
    AllExcept(Vec<String>),
}

/// The purges whose time lies in `(since, now]`, by the name of the pool.
pub fn due(s: &Services, since: UTime, now: UTime) -> Vec<(String, Namespaces)> {
    let schedules = effective(s);
    let purge = |level: &Level| {
        let own_schedule = |other: &Level| match other {
            Level::Namespace(_, name) if level.contains(other) => Some(name.clone()),
            _ => None,
        };
        let namespaces = match level {
            Level::Namespace(_, name) => Namespaces::One(name.clone()),
            _ => Namespaces::AllExcept(schedules.keys().filter_map(own_schedule).collect()),
        };
        Some((s.osd.map().pool_name(level.pool()?)?.to_owned(), namespaces))
    };
    let is_due = |schedule: &Schedule| next_run(schedule, since).is_some_and(|at| at <= now);
    schedules
        .iter()
        .filter(|(_, schedule)| is_due(schedule))
        .filter_map(|(l, _)| purge(l))
        .collect()
}
