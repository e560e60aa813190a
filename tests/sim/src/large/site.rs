//! A cluster of many OSDs in racks, and the steps of which its stories consist.

use crate::check::monitors::Epochs;
use crate::cluster::{Cluster, HEAL_PATIENCE};
use crate::operator::SharedReport;
use crate::plan::{Plan, Racks, plan_of};
use crate::workload::Habits;
use crate::world::Weather;
use messenger::messages::internal::pg_state::{ACTIVE, CLEAN};
use mon::pg_stats::present;
use mon::services::Services;
use serde_json::{Value, json};
use std::ops::Range;
use std::time::Duration;
use types::node::LogLevel;
use types::{Instant, OsdId};

/// The time between two tests of a condition, and so the resolution of measured times.
const STEP: Duration = Duration::from_millis(10);
/// The time between two checks of the monitors' maps.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The most PGs that a failure describes.
const PGS_SHOWN: usize = 10;
pub(crate) const REPLICAS: u32 = 3;

pub(crate) type Checked<T = ()> = Result<T, Vec<String>>;

/// The plan of a cluster with three monitors and OSDs of one core, in which only a story causes faults.
pub(crate) fn plan(osds: u32, racks: Racks, pg_num: u32) -> Plan {
    let habits = Habits {
        objects: pg_num,
        bytes_max: 2_000,
        rest_max: Duration::from_secs(40) / osds,
        read_errors: false,
        full: false,
        refusals: false,
        forgets: false,
    };
    Plan {
        osds,
        racks: Some(racks),
        pg_num,
        size: REPLICAS,
        mons: 3,
        shards: 1,
        disk_bytes: 1 << 30,
        zoned_one_in: u64::MAX,
        cache_bytes: 64 << 20,
        miss_one_in: 0,
        habits,
        weather: Weather::calm(),
        faults: Vec::new(),
        scrubs: false,
        trims: false,
        splits: false,
        options: vec![("osd_crush_initial_weight", "1")],
        ..plan_of(0)
    }
}

pub(crate) struct Site {
    pub cluster: Cluster,
    pub report: SharedReport,
    epochs: Epochs,
    next_check: Instant,
}

impl Site {
    /// Starts all daemons at once. The operator makes the pool when the OSDs are up.
    pub fn new(seed: u64, log: LogLevel, plan: &Plan) -> Self {
        let mut cluster = Cluster::new(seed, log, plan, &[]);
        let report = cluster.add_operator(plan);
        Self { cluster, report, epochs: Epochs::default(), next_check: Instant::ZERO }
    }

    /// The rank and the state of the running monitor that has begun the newest term.
    pub fn leader(&self) -> Option<(usize, &Services)> {
        let services = |host| Some(self.cluster.world.node::<mon::Monitor>(host)?.services());
        let mons = self.cluster.mons.iter().enumerate();
        let running = mons.filter_map(|(rank, mon)| Some((rank, services(mon.host)?)));
        running.filter(|(_, s)| s.mon.leads()).max_by_key(|(_, s)| s.mon.term.number)
    }

    /// Runs the world until there is a leader for which `holds`, and checks every new map meanwhile.
    pub fn wait(&mut self, what: &str, holds: impl Fn(&Cluster, &Services) -> bool) -> Checked {
        let patience = self.cluster.world.now() + HEAL_PATIENCE;
        while !self.leader().is_some_and(|(_, leader)| holds(&self.cluster, leader)) {
            if self.cluster.world.now() > patience {
                let mut failures = vec![format!("not {what}: {}", self.report.borrow().last)];
                self.cluster.exited(&mut failures);
                let mut unclean = self.cluster.unclean();
                // The few PGs that do not serve say more than the many that are degraded.
                unclean.sort_by_key(|pg| !pg.contains(": pg ") || pg.contains(" Active "));
                failures.extend(unclean.into_iter().take(PGS_SHOWN));
                return Err(failures);
            }
            self.cluster.world.run_for(STEP);
            let has_pool = self.leader().is_some_and(|(_, s)| !s.osd.map().pools.is_empty());
            if has_pool && self.cluster.world.now() >= self.next_check {
                self.check_maps()?;
            }
        }
        Ok(())
    }

    pub fn check_maps(&mut self) -> Checked {
        self.next_check = self.cluster.world.now() + CHECK_EVERY;
        let mut failures = Vec::new();
        self.epochs.compare(&self.cluster, &mut failures);
        if failures.is_empty() { Ok(()) } else { Err(failures) }
    }

    /// Waits until all running OSDs are up, every PG is clean in its final place, and no OSD has a stray copy.
    pub fn wait_until_clean(&mut self) -> Checked {
        self.wait("clean", |cluster, leader| {
            let map = leader.osd.map();
            let is_placed = |pool: &maps::PgPool| {
                pool.pg_num == pool.pg_num_target && pool.pgp_num == pool.pgp_num_target
            };
            let nodes = || {
                cluster.osds.iter().flat_map(|osd| {
                    cluster.cores_of(osd).into_iter().map(|core| (OsdId(osd.id), core))
                })
            };
            map.pools.values().all(is_placed)
                && map.pg_temp.is_empty()
                && nodes().all(|(id, node)| map.is_up(id) && node.epoch() == map.epoch)
                && are_all(leader, ACTIVE | CLEAN)
                && nodes().all(|(_, node)| node.unclean_pgs().is_empty())
        })
    }

    /// Waits until these OSDs are marked down, and every PG is active without them.
    pub fn wait_until_active_without(&mut self, osds: Range<u32>) -> Checked {
        self.wait("active", |_, leader| {
            osds.clone().all(|osd| leader.osd.map().is_down(OsdId(osd))) && are_all(leader, ACTIVE)
        })
    }

    /// Gives a command to the monitors, and waits for its success.
    pub fn order(&mut self, order: Value) -> Checked {
        let (report, what) = (self.report.clone(), format!("done: {order}"));
        let count = report.borrow().done.len();
        report.borrow_mut().orders.push_back(order);
        self.wait(&what, |_, _| report.borrow().done.len() > count)
    }

    /// Gives a command such as `osd out` for these OSDs.
    pub fn mark(&mut self, prefix: &str, osds: Range<u32>) -> Checked {
        let ids: Vec<String> = osds.map(|osd| osd.to_string()).collect();
        self.order(json!({ "prefix": prefix, "ids": ids }))
    }

    pub fn crash(&mut self, osds: Range<u32>) {
        osds.for_each(|osd| self.cluster.crash(self.cluster.osds[osd as usize].host));
    }

    pub fn start(&mut self, osds: Range<u32>) {
        osds.for_each(|osd| self.cluster.start_osd(osd as usize));
    }
}

/// Whether there are PGs, and each is reported to be in this state on OSDs that are up.
pub(super) fn are_all(leader: &Services, state: u64) -> bool {
    let map = leader.osd.map();
    !map.pools.is_empty()
        && leader.stats.all(map).all(|(_, stat)| {
            stat.is_some_and(|stat| {
                stat.state & state == state && present(&stat.acting).all(|osd| map.is_up(osd))
            })
        })
}
