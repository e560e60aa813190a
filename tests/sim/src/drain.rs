//! Worlds in which nothing fails, and the operator keeps changing where PGs belong.
//!
//! Often CRUSH has no OSD to replace one that a PG is to leave. No change is undone in the end. All the same:
//!
//! * No PG is ever reported as degraded, undersized, down or with unfound objects.
//! * Every stripe has all its chunks on different disks, whenever they are examined.
//! * Every request has a reply, and every PG becomes clean, also after one of its OSDs was away.
//! * The counts of misplaced objects, `ok-to-stop` and `safe-to-destroy` agree with the map.

use crate::chance::Chance;
use crate::check::monitors::Epochs;
use crate::check::stores;
use crate::cluster::{Cluster, HEAL_PATIENCE, Outcome, POOL};
use crate::erasure::map_of;
use crate::faults::pool_set;
use crate::operator::SharedReport;
use crate::plan::{Plan, encode, plan_of};
use crate::probe::{Probe, names};
use crate::scenario::{check, check_stores, heal};
use messenger::messages::internal::{PgStat, pg_state};
use serde_json::{Value, json};
use std::time::Duration;
use types::node::LogLevel;
use types::{OsdId, PoolId};

const CHANGES: u32 = 8;
/// Between two looks at the monitor's statistics.
const GLANCE: Duration = Duration::from_millis(50);
/// A map that has not changed for this long is final, and its strays are empty.
const CALM: Duration = Duration::from_secs(12);

const POOL_ID: PoolId = PoolId(1);
/// A second root, and the rule and the profile that use it.
const OTHER: &str = "other";

struct Drain {
    cluster: Cluster,
    plan: Plan,
    report: SharedReport,
    chance: Chance,
    epochs: Epochs,
}

/// The world of a seed. Odd seeds have an erasure-coded pool.
pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let mut chance = Chance::new(seed ^ 0x0064_7261_696e);
    let mut plan = Plan { faults: Vec::new(), mons: 1, splits: chance.once_in(3), ..plan_of(seed) };
    (plan.habits.full, plan.habits.read_errors, plan.habits.objects) = (false, false, 24);
    (plan.habits.bytes_max, plan.habits.rest_max) = (20_000, Duration::from_millis(200));
    (plan.disk_bytes, plan.zoned_one_in, plan.scrubs) = (256 << 20, u64::MAX, false);
    if seed % 2 == 1 {
        encode(&mut plan, seed);
    }
    let mut cluster = Cluster::new(seed, log, &plan, &[]);
    let report = cluster.add_operator(&plan);
    let mut drain = Drain { cluster, plan, report, chance, epochs: Epochs::default() };
    let (answered, failures) = match drain.tell(seed) {
        Ok(answered) => (answered, Vec::new()),
        Err(failures) => (0, [failures, drain.cluster.unclean()].concat()),
    };
    drain.cluster.outcome(seed, answered, failures)
}

type Checked<T = ()> = Result<T, Vec<String>>;

fn checked(look: impl FnOnce(&mut Vec<String>)) -> Checked {
    let mut failures = Vec::new();
    look(&mut failures);
    if failures.is_empty() { Ok(()) } else { Err(failures) }
}

impl Drain {
    /// Returns the number of requests that had a reply.
    fn tell(&mut self, seed: u64) -> Checked<u64> {
        self.report.borrow_mut().is_drained = true;
        self.watch_until("a new cluster is not clean", |this| this.report.borrow().clean)?;
        self.add_other_rule()?;
        let until = self.cluster.world.now() + Duration::from_secs(2 * u64::from(CHANGES));
        let history = self.cluster.add_clients(self.plan.habits, until);
        self.cluster.world.weather.net_delay = self.plan.weather.net_delay;
        self.cluster.world.weather.disk_delay = self.plan.weather.disk_delay;
        for _ in 0..CHANGES {
            let end = self.cluster.world.now() + Duration::from_millis(self.chance.within(0..3000));
            self.watch_until("time stands still", |this| this.cluster.world.now() >= end)?;
            self.check_chunks()?;
            let change = self.change();
            self.order(change)?;
        }
        self.order(json!({ "prefix": "osd unset", "key": "norebalance" }))?;
        self.watch_until("requests have no reply", |this| {
            this.cluster.world.now() > until && history.borrow().pending() == 0
        })?;
        self.settle()?;
        self.check_reports()?;

        let probe = Probe::start(&mut self.cluster).map_err(|e| vec![e])?;
        let victim = self.chance.pick(&self.cluster.osds).host;
        self.cluster.crash(victim);
        probe
            .write_and_read(&mut self.cluster, &[names("a"), names("b")].concat())
            .map_err(|e| vec![e])?;
        checked(|failures| {
            heal(&mut self.cluster, &self.plan, &history, &self.report, failures);
            check(&history, failures);
        })?;
        self.settle()?;
        checked(|failures| check_stores(&self.cluster, seed, Some(&history.borrow()), failures))?;
        Ok(history.borrow().answered)
    }

    fn add_other_rule(&mut self) -> Checked {
        self.order(json!({ "prefix": "osd crush add-bucket", "name": OTHER, "type": "root" }))?;
        let Some(coding) = self.plan.erasure else {
            let prefix = "osd crush rule create-replicated";
            let rule = json!({ "prefix": prefix, "name": OTHER, "root": OTHER, "type": "host" });
            return self.order(rule).map(drop);
        };
        let pairs =
            [format!("k={}", coding.k), format!("m={}", coding.m), format!("crush-root={OTHER}")];
        self.order(
            json!({ "prefix": "osd erasure-code-profile set", "name": OTHER, "profile": pairs }),
        )?;
        let prefix = "osd crush rule create-erasure";
        self.order(json!({ "prefix": prefix, "name": OTHER, "profile": OTHER })).map(drop)
    }

    fn change(&mut self) -> Value {
        let (chance, pool) = (&mut self.chance, &map_of(&self.cluster).pools[&POOL_ID]);
        let osd = chance.within(0..self.plan.osds.into());
        let weight = *chance.pick(&[0.0, 0.3, 1.0]);
        match chance.within(0..12) {
            0..3 => json!({ "prefix": "osd out", "ids": [osd.to_string()] }),
            3 => json!({ "prefix": "osd reweight", "id": osd, "weight": weight }),
            4 => {
                json!({ "prefix": "osd crush reweight", "name": format!("osd.{osd}"), "weight": weight })
            }
            5 => {
                json!({ "prefix": "osd crush move", "name": format!("host{osd}"), "args": [format!("root={OTHER}")] })
            }
            6 => {
                json!({ "prefix": "osd pool set", "pool": POOL, "var": "crush_rule", "val": OTHER })
            }
            7 => {
                let ids =
                    (0..u64::from(pool.size)).map(|at| (osd + at) % u64::from(self.plan.osds));
                let ids: Vec<String> = ids.map(|id| id.to_string()).collect();
                json!({ "prefix": "osd pg-upmap", "pgid": format!("{POOL_ID}.{}", osd % 4), "id": ids })
            }
            8 => json!({ "prefix": *chance.pick(&["osd set", "osd unset"]), "key": "norebalance" }),
            9 | 10 if self.plan.splits => pool_set("pg_num", chance.within(4..17)),
            9 => pool_set("pgp_num", chance.within(6..9)),
            _ => json!({ "prefix": "osd in", "ids": [osd.to_string()] }),
        }
    }

    /// Gives a command to the monitor, and returns its output.
    fn order(&mut self, order: Value) -> Checked<Value> {
        self.cluster.world.note(self.cluster.mons[0].host, LogLevel::Info, &order.to_string());
        let (count, what) = (self.report.borrow().done.len(), format!("{order} fails"));
        self.report.borrow_mut().orders.push_back(order);
        self.watch_until(&what, |this| this.report.borrow().done.len() > count)?;
        Ok(serde_json::from_slice(&self.report.borrow().done[count].1).unwrap_or_default())
    }

    fn stats(&self) -> Vec<PgStat> {
        let monitor = self.cluster.world.node::<mon::Monitor>(self.cluster.mons[0].host);
        let services = monitor.expect("it never stops").services();
        services
            .stats
            .all(services.osd.map())
            .filter_map(|(_, stat)| stat.as_deref().cloned())
            .collect()
    }

    /// Runs the world until `holds`, and fails as soon as a PG is reported to have lost anything.
    fn watch_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Checked {
        use pg_state::{DEGRADED, DOWN, RECOVERY_UNFOUND, UNDERSIZED};
        let patience = self.cluster.world.now() + HEAL_PATIENCE;
        while !holds(self) {
            if self.cluster.world.now() > patience {
                return Err(vec![format!("{what}: {}", self.report.borrow().last)]);
            }
            self.cluster.world.run_for(GLANCE);
            let is_harmed = |stat: &PgStat| {
                stat.state & (DEGRADED | UNDERSIZED | DOWN | RECOVERY_UNFOUND) != 0
                    || stat.sum.num_objects_degraded > 0
            };
            if let Some(PgStat { pgid, state, up, acting, .. }) =
                self.stats().into_iter().find(is_harmed)
            {
                let state = pg_state::state_name(state);
                return Err(vec![format!("pg {pgid} is {state}, up {up:?}, acting {acting:?}")]);
            }
        }
        checked(|failures| self.epochs.compare(&self.cluster, failures))
    }

    /// Waits until all PGs are clean in a map that stays as it is.
    fn settle(&mut self) -> Checked {
        loop {
            self.watch_until("PGs are not clean", |this| this.report.borrow().clean)?;
            let (epoch, end) = (map_of(&self.cluster).epoch, self.cluster.world.now() + CALM);
            self.watch_until("time stands still", |this| this.cluster.world.now() >= end)?;
            if map_of(&self.cluster).epoch == epoch && self.report.borrow().clean {
                return Ok(());
            }
        }
    }

    fn check_chunks(&mut self) -> Checked {
        // After a split or a merge, the old PG's copies name stripes that another log decides about.
        let Some(coding) = self.plan.erasure.filter(|_| !self.plan.splits) else { return Ok(()) };
        let disks = self.cluster.disks_after_crash(self.chance.word());
        checked(|failures| {
            *failures = stores::check_redundancy(disks, (coding.k + coding.m) as usize)
        })
    }

    /// Compares what is reported of a settled cluster with its map.
    fn check_reports(&mut self) -> Checked {
        let (map, mut needed) = (map_of(&self.cluster).clone(), Vec::new());
        for stat in self.stats() {
            let maps::Mapping { up, acting, .. } = map.pg_to_up_acting(stat.pgid);
            let is_misplaced = |(at, osd): &(usize, &i32)| match self.plan.erasure {
                Some(_) => up.get(*at) != Some(osd),
                None => !up.contains(osd),
            };
            let held = acting.iter().enumerate().filter(is_misplaced).count() as i64;
            let reported = (stat.state & pg_state::REMAPPED != 0, stat.sum.num_objects_misplaced);
            if reported != (held > 0, held * stat.sum.num_objects) {
                return Err(vec![format!(
                    "up {up:?} and acting {acting:?} are reported as {stat:?}"
                )]);
            }
            needed.extend(acting.into_iter().chain(up).map(|osd| OsdId(osd as u32)));
        }
        let idle: Vec<u32> =
            map.osds().filter(|osd| !needed.contains(osd)).map(|osd| osd.0).collect();
        let reply = self
            .order(json!({ "prefix": "osd safe-to-destroy", "ids": ["all"], "format": "json" }))?;
        if reply["safe_to_destroy"] != json!(idle) {
            return Err(vec![format!("only {idle:?} have no PG: {reply}")]);
        }
        self.order(json!({ "prefix": "osd ok-to-stop", "ids": ["0"] })).map(drop)
    }
}
