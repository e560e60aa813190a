//! The balancer: evens out PGs over OSDs and their cores, a few at a time, while the cluster is healthy. What moves is
//! decided in [`upmap`]; here is when, and what people are told of it. Soft state, but for the exceptions in the
//! OSDMap and the options `mgr/balancer/*`.

pub mod score;
pub mod upmap;
mod window;

use crate::budget::Job;
use crate::compat;
use crate::config_service::ConfigService;
use crate::mon_service::MonService;
use crate::osd_service::OsdService;
use crate::osd_service::cores::Cores;
use crate::pg_stats::{OsdStat, PgStats, pg_state};
use maps::{OsdMap, PgPool, map_flags};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::time::Now;
use types::{Epoch, Instant, PgId, PoolId, UTime};
use upmap::{Changes, Limits, Step, Usage};
use window::Window;

pub const CREATED: &str = "Optimization plan created successfully";
pub const NEEDLESS: &str = "Unable to find further optimization, or pool(s) pg_num is decreasing, or distribution is already perfect";
const OUTSIDE_WINDOW: &str =
    "Outside the times and weekdays (UTC) of mgr/balancer/begin_* and end_*";
const OUTDATED: &str = "The cluster has changed during the planning; try again later";
const UPGRADING: &str = "Daemons run different releases; try again after the upgrade";

/// What the options say.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    pub active: bool,
    pub mode: String,
    /// Empty: all.
    pub pools: Vec<PoolId>,
    every: Duration,
    limits: Limits,
    misplaced_max: f64,
}

impl Settings {
    /// Pools that `map` lacks are left out of the list.
    pub fn of(config: &ConfigService, map: &OsdMap) -> Self {
        let pools = config.value("mgr/balancer/pool_ids").split(',');
        let pools = pools.filter_map(|id| id.trim().parse().ok()).map(PoolId);
        Self {
            active: config.flag("mgr/balancer/active"),
            mode: config.value("mgr/balancer/mode").to_owned(),
            pools: pools.filter(|id| map.pools.contains_key(id)).collect(),
            every: Duration::from_secs(config.number("mgr/balancer/sleep_interval").max(1)),
            limits: Limits {
                moves: config.number("mgr/balancer/upmap_max_optimizations") as usize,
                deviation: config.number("mgr/balancer/upmap_max_deviation").max(1) as f64,
            },
            misplaced_max: config.value("target_max_misplaced_ratio").parse().unwrap_or_default(),
        }
    }
}

/// The last time that it was looked whether PGs should move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub started: UTime,
    pub took: Duration,
    pub result: String,
    pub is_needless: bool,
}

/// What `balancer optimize` has found, until it is carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Names; empty: all.
    pub pools: Vec<String>,
    pub changes: Changes,
}

/// A step that is being planned, for one slice of each tick.
struct Run {
    started: UTime,
    map: Rc<OsdMap>,
    /// The pools that had no objects at the start.
    empty: BTreeSet<PoolId>,
    /// That of the cluster at the start.
    space: OsdStat,
    job: Job<Changes>,
}

/// The inputs with which a step has found nothing to do.
struct Settled {
    epoch: Epoch,
    settings: Settings,
    /// That of the cluster. More free bytes may allow further exchanges, and more data may have changed the fullest OSD.
    space: OsdStat,
}

#[derive(Default)]
pub struct Balancer {
    run: Option<Run>,
    /// When the last step was due.
    woke: Option<Instant>,
    settled: Option<Settled>,
    /// The highest pool ID at the last tick.
    last_pool: i32,
    pub last: Option<Attempt>,
    pub plans: BTreeMap<String, Plan>,
}

impl Balancer {
    pub fn on_tick(
        &mut self,
        now: Now,
        osd: &mut OsdService,
        mon: &MonService,
        stats: &PgStats,
        config: &ConfigService,
    ) {
        // A finding says nothing about a pool that is newer.
        if std::mem::replace(&mut self.last_pool, osd.map().pool_max) != self.last_pool {
            self.last.take_if(|last| last.is_needless);
        }
        let settings = Settings::of(config, osd.map());
        let sleeps = self.woke.is_some_and(|woke| now.mono < woke + settings.every);
        if self.run.is_none() && (sleeps || osd.has_unchecked_upmaps()) {
            return;
        }
        if !settings.active || settings.mode != "upmap" {
            self.run = None;
            return;
        }
        if self.run.is_none() {
            self.woke = Some(now.mono);
            if !Window::of(config).contains(now.wall) {
                return self.note(now.wall, now.wall, OUTSIDE_WINDOW, false);
            }
            if is_upgrading(osd, mon) {
                return self.note(now.wall, now.wall, UPGRADING, false);
            }
            if let Err(why) = may_move(osd.map(), stats, &settings) {
                return self.note(now.wall, now.wall, why, false);
            }
            let space = stats.space();
            let still_holds = |then: &Settled| {
                then.epoch == osd.epoch()
                    && then.settings == settings
                    && space.available <= then.space.available
                    && space.used.saturating_sub(then.space.used) <= then.space.used / 200
            };
            if self.settled.as_ref().is_some_and(still_holds) {
                return self.note(now.wall, now.wall, NEEDLESS, true);
            }
            let mut step = step(osd, stats, &settings.pools, settings.limits);
            step.empty.extend(step.pools.iter().filter(|pool| is_empty(osd.map(), stats, **pool)));
            let (map, empty) = (step.map.clone(), step.empty.clone());
            let job = Job::new(osd.placements().budget(), step.plan());
            self.run = Some(Run { started: now.wall, map, empty, space, job });
        }
        let Some(mut run) = self.run.take() else { return };
        let Some(changes) = run.job.advance() else {
            self.run = Some(run);
            return;
        };
        if let Err(why) = may_move(osd.map(), stats, &settings) {
            return self.note(run.started, now.wall, why, false);
        }
        let is_needless = changes.is_empty();
        let has_filled = |pool| run.empty.contains(&pool) && !is_empty(osd.map(), stats, pool);
        // A move may rely on the room that another one makes, so it is all or none.
        if changes.keys().any(|pg| !is_as_before(&run.map, osd.map(), *pg) || has_filled(pg.pool)) {
            return self.note(run.started, now.wall, OUTDATED, false);
        }
        self.settled =
            is_needless.then_some(Settled { epoch: run.map.epoch, settings, space: run.space });
        self.note(run.started, now.wall, if is_needless { NEEDLESS } else { CREATED }, is_needless);
        carry_out(osd, changes);
    }

    /// Whether the last step has found nothing to do in the map of this epoch.
    pub fn rests_at(&self, epoch: Epoch) -> bool {
        self.settled.as_ref().is_some_and(|settled| settled.epoch == epoch)
    }

    fn note(&mut self, started: UTime, now: UTime, result: impl Into<String>, is_needless: bool) {
        let took = now.to_duration().saturating_sub(started.to_duration());
        self.last = Some(Attempt { started, took, result: result.into(), is_needless });
    }

    /// Returns the work of finding what should change in these pools, or in those of the settings. `Err` says what is against it.
    pub fn plan(
        &mut self,
        now: UTime,
        pools: &[PoolId],
        (osd, stats, config): (&OsdService, &PgStats, &ConfigService),
    ) -> Result<impl Future<Output = Changes> + use<>, String> {
        let (map, settings) = (osd.map(), Settings::of(config, osd.map()));
        may_move(map, stats, &settings).inspect_err(|why| self.note(now, now, why, false))?;
        if osd.has_unchecked_upmaps() {
            return Err("Upmaps are being checked; try again later".into());
        }
        let pools = if pools.is_empty() { &settings.pools } else { pools };
        // No pool counts as empty, because the plan may be executed much later.
        Ok(step(osd, stats, pools, settings.limits).plan())
    }

    /// Keeps the result of [`Balancer::plan`] under a name. Returns false if it changes nothing.
    pub fn keep(&mut self, started: UTime, name: String, plan: Plan) -> bool {
        let is_needless = plan.changes.is_empty();
        self.note(started, started, if is_needless { NEEDLESS } else { CREATED }, is_needless);
        self.plans.extend((!is_needless).then_some((name, plan)));
        !is_needless
    }
}

fn step(osd: &OsdService, stats: &PgStats, chosen: &[PoolId], limits: Limits) -> Step {
    Step {
        map: osd.map().clone(),
        placements: osd.placements().clone(),
        swaps: osd.swaps().clone(),
        cores: Cores::reported(osd),
        usage: Usage::reported(osd.map(), stats),
        pools: wanted_pools(osd.map(), chosen),
        empty: BTreeSet::new(),
        limits,
    }
}

/// Whether a running daemon has another release. Each turn of an upgrade waits for clean PGs.
fn is_upgrading(osd: &OsdService, mon: &MonService) -> bool {
    let up = osd.map().osds().filter(|id| osd.map().is_up(*id));
    let of_osds = up.filter_map(|id| osd.metadata(id.0)?["ceph_version"].as_str());
    let of_monitors = mon.map.ranks.iter().map(|name| mon.version_of(name));
    of_osds.chain(of_monitors).any(compat::is_other_version)
}

/// A PG that has yet to count its objects still reports its log.
fn is_empty(map: &OsdMap, stats: &PgStats, pool: PoolId) -> bool {
    let sum = stats.sum(map, Some(pool));
    sum.counts.num_objects == 0 && sum.log_entries == 0
}

/// Makes the exceptions part of the next map.
pub fn carry_out(osd: &mut OsdService, changes: Changes) {
    if changes.is_empty() {
        return;
    }
    let (swaps, map) = osd.edit_swaps();
    swaps.set(map, changes);
}

/// Pools whose PGs stay as many as they are: all, or those of `chosen`.
fn wanted_pools(map: &OsdMap, chosen: &[PoolId]) -> Vec<PoolId> {
    let is_settled =
        |pool: &PgPool| pool.pg_num == pool.pg_num_target && pool.pgp_num == pool.pgp_num_target;
    let wanted = |(id, pool): &(&PoolId, &PgPool)| {
        is_settled(pool) && (chosen.is_empty() || chosen.contains(id))
    };
    map.pools.iter().filter(wanted).map(|(id, _)| *id).collect()
}

/// What was decided by one map holds for a PG by another one too.
fn is_as_before(then: &OsdMap, now: &OsdMap, pg: PgId) -> bool {
    let pool = |map: &OsdMap| {
        let pool = map.pools.get(&pg.pool)?;
        Some((pool.pg_num, pool.pgp_num, pool.size, pool.crush_rule))
    };
    then.epoch == now.epoch
        || pool(then) == pool(now)
            && then.weight == now.weight
            && then.pg_upmap_items.get(&pg) == now.pg_upmap_items.get(&pg)
            && then.pg_upmap.get(&pg) == now.pg_upmap.get(&pg)
            && then.crush_raw == now.crush_raw
}

/// PGs move only while all are whole, and few objects are on their way already. `Err` says what is against it.
fn may_move(map: &OsdMap, stats: &PgStats, settings: &Settings) -> Result<(), String> {
    for (flag, name) in [
        (map_flags::NOREBALANCE, "norebalance"),
        (map_flags::NOBACKFILL, "nobackfill"),
        (map_flags::NORECOVER, "norecover"),
    ] {
        if map.has_flag(flag) {
            return Err(format!("The flag {name} is set"));
        }
    }
    if map.require_min_compat_client < maps::Release::LUMINOUS {
        return Err("pg-upmap needs `ceph osd set-require-min-compat-client luminous`".into());
    }
    let states = stats.by_state(map);
    let share = |test: &dyn Fn(u64) -> bool| {
        let all: usize = states.iter().map(|(_, count)| count).sum();
        let some: usize = states.iter().filter(|(state, _)| test(*state)).map(|(_, n)| n).sum();
        some as f64 / all.max(1) as f64
    };
    let sum = stats.sum(map, None).counts;
    let copies = |(id, pool): (&PoolId, &PgPool)| {
        stats.sum(map, Some(*id)).counts.num_objects * pool.size as i64
    };
    let copies = map.pools.iter().map(copies).sum::<i64>().max(1) as f64;
    let unknown = share(&|state| state == 0);
    let inactive = share(&|state| state != 0 && state & pg_state::ACTIVE == 0);
    let degraded = sum.num_objects_degraded as f64 / copies;
    let misplaced = sum.num_objects_misplaced as f64 / copies;
    let most = settings.misplaced_max;
    if unknown > 0.0 {
        Err(format!("Some PGs ({unknown:.6}) are unknown; try again later"))
    } else if degraded > 0.0 {
        Err(format!("Some objects ({degraded:.6}) are degraded; try again later"))
    } else if inactive > 0.0 {
        Err(format!("Some PGs ({inactive:.6}) are inactive; try again later"))
    } else if misplaced > 0.0 && misplaced >= most {
        Err(format!("Too many objects ({misplaced:.6} > {most:.6}) are misplaced; try again later"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
