//! Fullness of OSDs and pools: the flags that the monitor keeps in the map, their health checks, and how much a pool
//! can still store. docs/full.md

use crate::health_check::{Check, Severity};
use crate::log_service::priority;
use crate::placement;
use crate::quota::Quota;
use crate::services::Services;
use maps::fullness::{FullRatios, free_at};
use maps::{OsdMap, PgPool, osd_state, pool_flags};
use messenger::messages::ObjectStatSum;
use messenger::messages::namespace_usage::Used;
use std::collections::BTreeMap;
use types::{OsdId, PoolId};

/// One of the three states, of an OSD and of the pools that use it.
struct Level {
    osd_bit: u32,
    pool_bit: u64,
    osd_code: &'static str,
    pool_code: &'static str,
    word: &'static str,
    /// The word as the detail of an OSD spells it.
    spelled: &'static str,
}

/// Gives a new cluster the ratios in this monitor's ceph.conf. Once it has had a pool, a stale file must not stop its
/// writes, so this only returns a warning for each ratio that differs.
pub fn apply_configured_ratios(s: &mut Services) -> Vec<String> {
    let map = s.osd.view();
    let (is_new, old) =
        (map.pool_max <= 0, [map.full_ratio, map.backfillfull_ratio, map.nearfull_ratio]);
    let (mut new, mut warnings) = (old, Vec::new());
    for (Level { word, .. }, ratio) in LEVELS.iter().zip(&mut new) {
        let name = format!("mon_osd_{word}_ratio");
        match s.config.settings().given(&name).find_map(|(_, text)| text.parse().ok()) {
            Some(wanted) if is_new => *ratio = wanted,
            Some(wanted) if wanted != *ratio => warnings.push(format!(
                "{name} in ceph.conf applies only to a new cluster; \
                 the ratio stays {ratio} until `ceph osd set-{word}-ratio {wanted}`"
            )),
            _ => {}
        }
    }
    if new != old {
        let map = s.osd.edit();
        [map.full_ratio, map.backfillfull_ratio, map.nearfull_ratio] = new;
    }
    warnings
}

/// The most severe comes first.
const LEVELS: [Level; 3] = [
    Level {
        osd_bit: osd_state::FULL,
        pool_bit: pool_flags::FULL,
        osd_code: "OSD_FULL",
        pool_code: "POOL_FULL",
        word: "full",
        spelled: "full",
    },
    Level {
        osd_bit: osd_state::BACKFILLFULL,
        pool_bit: pool_flags::BACKFILLFULL,
        osd_code: "OSD_BACKFILLFULL",
        pool_code: "POOL_BACKFILLFULL",
        word: "backfillfull",
        spelled: "backfill full",
    },
    Level {
        osd_bit: osd_state::NEARFULL,
        pool_bit: pool_flags::NEARFULL,
        osd_code: "OSD_NEARFULL",
        pool_code: "POOL_NEARFULL",
        word: "nearfull",
        spelled: "near full",
    },
];

const OSD_BITS: u32 = osd_state::FULL | osd_state::BACKFILLFULL | osd_state::NEARFULL;
const POOL_BITS: u64 =
    pool_flags::FULL | pool_flags::BACKFILLFULL | pool_flags::NEARFULL | pool_flags::FULL_QUOTA;

/// The fullness bits of an OSD. One that is down keeps its bits in the map, but they have no effect.
fn state_of(map: &OsdMap, osd: OsdId) -> u32 {
    if map.is_up(osd) { map.state[osd.0 as usize] & OSD_BITS } else { 0 }
}

/// Adds the health checks of OSDs and pools that have a fullness flag.
pub fn checks(map: &OsdMap, out: &mut Vec<Check>) {
    let mut push = |code, severity, summary, detail: Vec<String>| {
        if !detail.is_empty() {
            out.push(Check { code, severity, summary, count: detail.len() as u64, detail });
        }
    };
    for Level { osd_bit, pool_bit, osd_code, pool_code, word, spelled } in LEVELS {
        let osds = map.osds().filter(|osd| state_of(map, *osd) & osd_bit != 0);
        let detail: Vec<String> = osds.map(|osd| format!("osd.{osd} is {spelled}")).collect();
        let severity = if osd_bit == osd_state::FULL { Severity::Err } else { Severity::Warn };
        push(osd_code, severity, format!("{} {word} osd(s)", detail.len()), detail);

        let line = |(id, pool): (&PoolId, &PgPool)| {
            let why = match pool_bit {
                pool_flags::FULL if pool.has_flag(pool_flags::FULL_QUOTA) => {
                    " (running out of quota)"
                }
                pool_flags::FULL => " (no space)",
                _ => "",
            };
            format!("pool '{}' is {word}{why}", map.pool_name(*id).unwrap_or_default())
        };
        let pools = map.pools.iter().filter(|(_, pool)| pool.has_flag(pool_bit));
        let detail: Vec<String> = pools.map(line).collect();
        push(pool_code, Severity::Warn, format!("{} pool(s) {word}", detail.len()), detail);
    }
}

/// Sets the fullness flags of OSDs and pools from the OSDs' reports. Returns lines for the cluster log about pools
/// that have reached their quota or are below it again.
pub fn set_full_states(s: &mut Services) -> Vec<(u16, String)> {
    let map = s.osd.map().clone();
    let ratios = FullRatios::of(&map);
    for osd in map.osds().filter(|osd| map.is_up(*osd)) {
        let Some(stat) = s.stats.space_of(osd) else { continue };
        let bits = ratios.state(stat.total, stat.available);
        if state_of(&map, osd) != bits {
            let state = &mut s.osd.edit().state[osd.0 as usize];
            *state = *state & !OSD_BITS | bits;
        }
    }
    let by_rule = flags_by_rule(s);
    let mut lines = Vec::new();
    for (id, pool) in &map.pools {
        let has_quota = pool.quota_max_bytes > 0 || pool.quota_max_objects > 0;
        let had_reached = pool.has_flag(pool_flags::FULL_QUOTA);
        let sum = has_quota.then(|| s.stats.sum(&map, Some(*id)).counts);
        let reached = sum.and_then(|sum| Quota::of(pool).reached_by(used_of(&sum)));
        // A monitor that has just become the leader knows too little to lift a quota.
        if reached.is_none() && has_quota && had_reached && !s.stats.has_sums() {
            continue;
        }
        let bits = match &reached {
            Some(_) => pool_flags::FULL | pool_flags::FULL_QUOTA,
            None => by_rule.get(&(pool.crush_rule as u32)).copied().unwrap_or(0),
        };
        // A pool that a command of the same turn has removed stays removed.
        if pool.flags & POOL_BITS != bits
            && s.osd.view().pools.contains_key(id)
            && let Some(pool) = s.osd.edit().pools.get_mut(id)
        {
            pool.flags = pool.flags & !POOL_BITS | bits;
            let name = map.pool_name(*id).unwrap_or_default();
            match (reached, had_reached) {
                (Some(what), false) => {
                    let text = format!("pool '{name}' is full (reached quota's {what})");
                    lines.push((priority::WARN, text));
                }
                (None, true) => {
                    let text =
                        format!("pool '{name}' no longer out of quota; removing NO_QUOTA flag");
                    lines.push((priority::INFO, text));
                }
                _ => {}
            }
        }
    }
    lines
}

/// For each CRUSH rule in use, the pool flag of its fullest OSD that is up and in.
fn flags_by_rule(s: &Services) -> BTreeMap<u32, u64> {
    let map = s.osd.view();
    let mut flags = BTreeMap::new();
    if map.osds().all(|osd| state_of(map, osd) == 0) {
        return flags;
    }
    for pool in map.pools.values() {
        flags.entry(pool.crush_rule as u32).or_insert_with_key(|rule| {
            let osds = placement::rule_osds(s.osd.crush(), *rule).filter(|osd| map.is_in(*osd));
            let bits = osds.fold(0, |bits, osd| bits | state_of(map, osd));
            LEVELS.iter().find(|level| bits & level.osd_bit != 0).map_or(0, |level| level.pool_bit)
        });
    }
    flags
}

/// Bytes of a pool that count against its quota, and that `ceph df` shows as STORED.
pub fn stored_bytes(sum: &ObjectStatSum) -> u64 {
    sum.num_bytes.max(0) as u64 + sum.num_omap_bytes.max(0) as u64
}

/// What counts against a pool's quota.
pub fn used_of(sum: &ObjectStatSum) -> Used {
    Used { bytes: stored_bytes(sum), objects: sum.num_objects.max(0) as u64 }
}

/// MAX AVAIL: bytes that clients can still store in a pool before one of its OSDs is full.
///
/// An OSD's share of new data follows from its weight only if the pool has very many PGs. So the share of the PGs that
/// it really has is taken into account too. An erasure-coded pool leaves space for the overlay of the new data.
pub struct MaxAvail<'a> {
    services: &'a Services,
    /// The limit by weights, which pools of one rule and one redundancy share.
    by_weight: BTreeMap<(u8, [u64; 2]), Option<u64>>,
}

impl<'a> MaxAvail<'a> {
    pub fn new(services: &'a Services) -> Self {
        Self { services, by_weight: BTreeMap::new() }
    }

    pub fn of(&mut self, pool: PoolId) -> u64 {
        let (s, map) = (self.services, self.services.osd.map());
        let Some(settings) = map.pool(pool) else { return 0 };
        let (full, rate) = (FullRatios::of(map).full, settings.raw_used_rate());
        let with_overlay = settings.planned_used_rate() / rate;
        let available = |(osd, share): (OsdId, f64)| {
            let stat = s.stats.space_of(osd).filter(|stat| stat.total > 0 && share > 0.0)?;
            let free = stat.available.saturating_sub(free_at(full, stat.total));
            Some((free as f64 / (share * with_overlay)) as u64)
        };
        let key = (settings.crush_rule, [rate, with_overlay].map(f64::to_bits));
        let by_weight = *self.by_weight.entry(key).or_insert_with(|| {
            let reweight = |osd| if map.is_in(osd) { map.weight_of(osd) } else { 0 };
            let weights = placement::rule_weights(s.osd.crush(), key.0.into(), reweight);
            let total: f64 = weights.values().sum();
            let shares = weights.iter().map(|(osd, weight)| (*osd, weight * rate / total));
            shares.filter_map(available).min()
        });
        let data_chunks = f64::from(settings.pg_num) * settings.data_chunk_count() as f64;
        let share = |(osd, pgs)| (osd, f64::from(pgs) / data_chunks);
        s.stats.shares.of(pool).map(share).filter_map(available).chain(by_weight).min().unwrap_or(0)
    }
}
