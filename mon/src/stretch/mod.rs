//! Stretch mode at the monitors. docs/design/0024-two-rooms.md
//!
//! This file moves the map between the [`Phase`]s. [`monitors`] says where monitors must be, and
//! [`leaders`] which of them should lead.

pub mod leaders;
pub mod monitors;

use crate::config_service::ConfigService;
use crate::osd_service::OsdService;
use crate::osd_service::placements::Placer;
use crate::pg_stats::{PgStat, PgStats, is_placed_as, pg_state, present};
use maps::PgPool;
use maps::stretch::{Phase, ROOMS, Room, RoomId};
use types::{OsdId, PgId};

/// The config-key with the bucket ID of the room that the operator prefers (docs/formats.md).
pub const PREFERRED_ROOM_KEY: &str = "kermes/stretch/preferred-room";
/// The config-key with the ID of the rule for new pools.
pub const RULE_KEY: &str = "kermes/stretch/rule";

pub fn stored_id(config: &ConfigService, key: &str) -> Option<i32> {
    str::from_utf8(config.latest_key(key)?).ok()?.parse().ok()
}

pub fn store_id(config: &mut ConfigService, key: &str, id: Option<i32>) {
    if stored_id(config, key) != id {
        config.set_key(key, id.map(|id| id.to_string().into_bytes()));
    }
}

pub fn preferred_room<'a>(osd: &'a OsdService, config: &ConfigService) -> Option<&'a Room> {
    osd.rooms().get(RoomId(stored_id(config, PREFERRED_ROOM_KEY)?))
}

/// Whether two weights differ by more than `mon_stretch_max_bucket_weight_delta` of the smaller.
/// If so, returns that limit in percent.
pub fn imbalance(config: &ConfigService, a: u32, b: u32) -> Option<f64> {
    let limit: f64 = config.value("mon_stretch_max_bucket_weight_delta").parse().ok()?;
    (f64::from(a.abs_diff(b)) > limit * f64::from(a.min(b))).then_some((limit * 1e4).round() / 1e2)
}

/// A pool's `min_size` in a phase. The survivor has half of the replicas.
pub fn min_size(config: &ConfigService, phase: Phase, pool: &PgPool) -> u8 {
    let whole = config.number("mon_stretch_pool_min_size").min(pool.size.into()) as u8;
    if phase.survivor().is_some() { (whole / 2).max(1) } else { whole }
}

/// Stages a phase for the map and all its pools, unless they have it. `kind` is the rooms' type.
pub fn set_phase(osd: &mut OsdService, config: &ConfigService, kind: i32, phase: Phase) {
    let (mode, of_pool) = (Some(phase.for_map(kind)), Some(phase.for_pool(kind)));
    let differs =
        |pool: &PgPool| pool.stretch != of_pool || pool.min_size != min_size(config, phase, pool);
    if osd.view().stretch == mode && !osd.view().pools.values().any(differs) {
        return;
    }

    let (epoch, map) = (osd.next_epoch(), osd.edit());
    map.stretch = mode;
    for pool in map.pools.values_mut().filter(|pool| differs(pool)) {
        (pool.stretch, pool.min_size) = (of_pool, min_size(config, phase, pool));
        pool.last_change = epoch;
    }
}

fn all_pgs(osd: &OsdService) -> impl Iterator<Item = PgId> {
    osd.view().pools.keys().flat_map(|pool| osd.view().pgs_of_pool(*pool))
}

/// Whether no PG has a running OSD in a room.
fn is_lost(osd: &OsdService, room: &Room) -> bool {
    let map = osd.view();
    if room.osds().all(|id| !map.is_up(id)) {
        return true;
    }
    // One of two rooms that runs is waited for, even if a wrong rule gives it no PG.
    let is_one_of_two = osd.rooms().all().len() <= ROOMS as usize;
    if is_one_of_two && room.osds().all(|id| map.is_up(id)) || map.pools.is_empty() {
        return false;
    }

    // The staged map has no held sets yet, so the OSDs that it moves a PG from count too.
    let placers = [osd.placer(), Placer::new(osd.map(), osd.placements())];
    let runs_inside = |id| map.is_up(id) && osd.rooms().room_of(id) == Some(room.id);
    !all_pgs(osd).any(|pg| placers.iter().any(|it| it.mapping(pg).named_osds().any(runs_inside)))
}

/// The survivor while only one room runs. An outdated room that returns first serves no PG, and
/// does not replace the one that has the writes. A primary raises its `up_thru` before it serves.
fn survivor_beside(osd: &OsdService, alone: &Room, before: Phase) -> RoomId {
    let map = osd.view();
    let has_served = |id| map.info_of(id).is_some_and(|info| info.up_thru >= info.up_from);
    // The staged map still has the previous `up_from` of an OSD that boots in it.
    let serves = alone.osds().any(|id| osd.map().is_up(id) && map.is_up(id) && has_served(id));

    let earlier = before.survivor().filter(|room| !serves && osd.rooms().get(*room).is_some());
    earlier.unwrap_or(alone.id)
}

/// Makes the phase follow the OSDs that go down or boot, in the same epoch, and gives it to new
/// pools. So a PG peers only once for the loss of a room.
pub fn follow_rooms(osd: &mut OsdService, config: &ConfigService) {
    let (Some(mode), Some(before)) = (osd.view().stretch, Phase::of(osd.view())) else { return };
    let running = Vec::from_iter(osd.rooms().all().iter().filter(|room| !is_lost(osd, room)));
    let phase = match (&running[..], before) {
        ([alone], _) => Phase::Degraded { survivor: Some(survivor_beside(osd, alone, before)) },
        ([_, _, ..], Phase::Degraded { survivor }) => Phase::Recovering { survivor },
        _ => before,
    };

    set_phase(osd, config, mode.bucket, phase);
}

/// Whether every PG has reported that it serves as the healthy phase demands.
fn has_recovered(osd: &OsdService, stats: &PgStats, config: &ConfigService) -> bool {
    let (map, placer) = (osd.view(), osd.placer());
    let is_ready = |stat: &PgStat| {
        let knows_boot =
            |id: OsdId| map.info_of(id).is_some_and(|info| info.up_from <= stat.reported_epoch);
        let needed = min_size(config, Phase::Healthy, &map.pools[&stat.pgid.pool]);
        stat.state & (pg_state::ACTIVE | pg_state::STALE) == pg_state::ACTIVE
            && is_placed_as(stat, &placer.mapping(stat.pgid))
            && present(&stat.acting).all(knows_boot)
            && present(&stat.acting).count() >= needed.into()
            && osd.rooms().span(ROOMS, present(&stat.acting))
    };
    stats.all(map).all(|(_, stat)| stat.is_some_and(|stat| is_ready(&stat)))
}

/// The leader's periodic work. Returns a line for the cluster log.
pub fn on_tick(osd: &mut OsdService, stats: &PgStats, config: &ConfigService) -> Option<String> {
    follow_rooms(osd, config);

    let kind = osd.view().stretch?.bucket;
    let is_recovering = matches!(Phase::of(osd.view())?, Phase::Recovering { .. });
    (is_recovering && has_recovered(osd, stats, config)).then(|| {
        set_phase(osd, config, kind, Phase::Healthy);
        "stretch mode is healthy: every PG has a complete copy in each room".to_owned()
    })
}
