//! Worlds in which both complete replicas are declared lost while the third is being recovered, and one of them returns.
//!
//! Meanwhile the PGs have to serve all objects but the unfound ones, through crashes, splits and trimmed logs. The OSD
//! that returns has to deliver the unfound objects, so that in the end the whole history is linearizable.
//!
//! In those of [`run_sole_replica`] only one disk is lost, so the other OSDs have to put every object together.

use crate::chance::Chance;
use crate::cluster::{Cluster, HEAL_PATIENCE, Outcome};
use crate::operator::SharedReport;
use crate::plan::{Fault, Plan, plan_of};
use crate::probe::{Probe, names};
use crate::replication::Schemes;
use crate::scenario::{check, check_stores, heal};
use crate::workload::{Habits, SharedHistory};
use crate::world::Weather;
use objecter::{Completion, Request};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use types::HObject;
use types::node::LogLevel;

/// The OSDs that are declared lost, the one that is being recovered then, and those that take the place of the first.
const LOST: [usize; 2] = [0, 1];
const TARGET: usize = 2;
const SPARES: [usize; 2] = [3, 4];

/// More writes than a PG's log keeps.
const LOG_OVERFLOW: usize = 1300;

struct Story {
    cluster: Cluster,
    plan: Plan,
    report: SharedReport,
    chance: Chance,
}

/// The world of a seed.
pub fn run(seed: u64, log: LogLevel) -> Outcome {
    run_story(seed, log, Story::tell)
}

/// A world in which the only complete replica is lost while a recovery target counts towards `min_size`.
pub fn run_sole_replica(seed: u64, log: LogLevel) -> Outcome {
    run_story(seed, log, Story::tell_of_sole_replica)
}

type Telling = fn(&mut Story, u64) -> Result<SharedHistory, String>;

fn run_story(seed: u64, log: LogLevel, tell: Telling) -> Outcome {
    let usual = plan_of(seed);
    let rest_max = Duration::from_millis(200);
    let habits = Habits {
        objects: 8,
        bytes_max: 20_000,
        rest_max,
        read_errors: false,
        full: false,
        refusals: false,
        forgets: false,
    };
    let faults = vec![Fault::OsdCrashes, Fault::PowerCut, Fault::Burst, Fault::LinksBreak];
    let (disk_bytes, zoned_one_in) = (256 << 20, u64::MAX);
    let plan =
        Plan { osds: 5, size: 3, mons: 1, habits, faults, disk_bytes, zoned_one_in, ..usual };
    let mut cluster = Cluster::new(seed, log, &plan, &[]);
    let report = cluster.add_operator(&plan);
    let mut story = Story { cluster, plan, report, chance: Chance::new(seed ^ 0x756e_666f_756e) };
    let mut failures = Vec::new();
    let mut answered = 0;
    match tell(&mut story, seed) {
        Err(failure) => {
            failures.push(format!("{failure}: {}", story.report.borrow().last));
            failures.extend(story.cluster.unclean());
        }
        Ok(history) => {
            let Story { cluster, plan, report, .. } = &mut story;
            let clean = heal(cluster, plan, &history, report, &mut failures);
            check(&history, &mut failures);
            failures.append(&mut cluster.world.different);
            check_stores(cluster, seed, clean.then_some(&history.borrow()), &mut failures);
            answered = history.borrow().answered;
        }
    }
    story.cluster.outcome(seed, answered, failures)
}

fn mark(state: &str, osds: &[usize]) -> Value {
    let ids: Vec<String> = osds.iter().map(usize::to_string).collect();
    json!({ "prefix": format!("osd {state}"), "ids": ids })
}

impl Story {
    /// Leaves all PGs on the first three OSDs, with recovery paused.
    fn begin(&mut self, seed: u64) -> Result<(), String> {
        self.wait("a new cluster is not clean", |report| report.borrow().clean)?;
        Schemes::start(seed, &self.report);
        self.order([mark("out", &SPARES), json!({ "prefix": "osd set", "key": "norecover" })])?;
        self.wait("it is not clean without the spares", |report| report.borrow().clean)
    }

    fn tell(&mut self, seed: u64) -> Result<SharedHistory, String> {
        self.begin(seed)?;
        let probe = Probe::start(&mut self.cluster)?;
        let until = self.cluster.world.now() + Duration::from_secs(12);
        let history = self.cluster.add_clients(self.plan.habits, until);
        self.lose_complete_replicas();

        let lost =
            LOST.map(|id| json!({ "prefix": "osd lost", "id": id, "yes_i_really_mean_it": true }));
        self.order([mark("out", &LOST), mark("in", &SPARES)])?;
        self.order(lost.into_iter().chain([json!({ "prefix": "osd unset", "key": "norecover" })]))?;
        self.wait("nothing is unfound", |report| report.borrow().last.contains("unfound"))?;
        probe.write_and_read(&mut self.cluster, &names("beside"))?;
        if self.chance.once_in(3) {
            probe.write_and_read(&mut self.cluster, &vec!["busy".into(); LOG_OVERFLOW])?;
        }
        for _ in 0..self.chance.within(0..6) {
            self.plan.misfortune(&mut self.cluster, &self.report);
            self.run_for_ms(20..2000);
            self.cluster.restart_some(1);
        }
        probe.write_and_read(&mut self.cluster, &names("after"))?;
        let listed = self.list(&probe)?;

        self.bring_one_back()?;
        let is_idle = |_: &Cluster| history.borrow().pending() == 0;
        if !self.cluster.run_until(HEAL_PATIENCE, is_idle) {
            return Err("requests wait although their objects are back".into());
        }
        match names("after").iter().find(|name| !listed.contains(*name)) {
            Some(name) => Err(format!("{name} is not listed beside unfound objects")),
            None => Ok(history),
        }
    }

    /// The last acknowledged writes are on the target alone, and earlier ones on a replica that is down. Those two return in
    /// either order, perhaps after the maps of that time are trimmed.
    fn tell_of_sole_replica(&mut self, seed: u64) -> Result<SharedHistory, String> {
        self.begin(seed)?;
        let until = self.cluster.world.now() + Duration::from_secs(12);
        let history = self.cluster.add_clients(self.plan.habits, until);
        let [sole, outdated, target] =
            [LOST[0], LOST[1], TARGET].map(|at| self.cluster.osds[at].host);
        self.run_for_ms(500..1500);
        self.cluster.crash(target);
        self.run_for_ms(2500..3500);
        if seed % 3 == 2 {
            // A spare takes the target's place, and needs a backfill.
            let pause = json!({ "prefix": "osd set", "key": "nobackfill" });
            self.order([pause, mark("out", &[TARGET]), mark("in", &SPARES[..1])])?;
            self.cluster.world.host(self.cluster.osds[SPARES[0]].host).slowness = 20;
            self.cluster.away.insert(target, types::Instant::NEVER);
        }
        self.cluster.restart_some(1);
        self.run_for_ms(0..1500);
        for host in [outdated, sole] {
            self.cluster.crash(host);
            self.cluster.away.insert(host, types::Instant::NEVER);
            let longest = *self.chance.pick(&[100, 400, 1600]);
            self.run_for_ms(0..longest);
        }
        let mut absent = vec![outdated];
        if self.chance.once_in(2) || seed % 3 == 2 {
            self.cluster.crash(target);
            self.cluster.away.insert(target, types::Instant::NEVER);
            absent.insert(self.chance.within(0..2) as usize, target);
        }
        let flag = |verb: &str| json!({ "prefix": format!("osd {verb}"), "key": "norecover" });
        for _ in 0..*self.chance.pick(&[0, 20]) {
            self.order([flag("set"), flag("unset")])?;
        }
        let lost = json!({ "prefix": "osd lost", "id": LOST[0], "yes_i_really_mean_it": true });
        self.order([mark("down", &LOST[..1]), mark("out", &LOST[..1]), mark("in", &SPARES)])?;
        let resume = json!({ "prefix": "osd unset", "key": "nobackfill" });
        self.order([lost, resume, flag("unset")])?;
        for host in absent {
            self.cluster.away.remove(&host);
            self.cluster.restart_some(1);
            self.run_for_ms(0..12_000);
        }
        let is_idle = |_: &Cluster| history.borrow().pending() == 0;
        if !self.cluster.run_until(HEAL_PATIENCE, is_idle) {
            return Err("requests wait although only one disk is lost".into());
        }
        self.wait_until_all_is_found()?;
        Ok(history)
    }

    /// Leaves the target with the log of all acknowledged writes, and without the objects of many. The last writes
    /// that were not acknowledged are on any of the three OSDs.
    fn lose_complete_replicas(&mut self) {
        let [one, other] = LOST.map(|index| self.cluster.osds[index].host);
        let target = self.cluster.osds[TARGET].host;
        self.run_for_ms(500..1500);
        self.cluster.crash(target);
        self.run_for_ms(2500..3500);
        self.cluster.restart_some(1);
        self.run_for_ms(3000..4000);
        for osd in [one, other] {
            self.cluster.world.cut.extend(self.cluster.clients.iter().map(|client| (osd, *client)));
        }
        self.cluster.world.run_for(10 * Weather::calm().disk_delay);
        let cuts = [[(one, other), (other, one)], [(one, target), (other, target)]];
        self.cluster.world.cut.extend(*self.chance.pick(&cuts));
        self.run_for_ms(0..300);
        for osd in [one, other] {
            self.cluster.crash(osd);
            self.cluster.away.insert(osd, types::Instant::NEVER);
        }
        self.cluster.world.cut.clear();
    }

    /// One lost OSD returns, as a member or as a stray, and perhaps OSDs crash while it delivers.
    fn bring_one_back(&mut self) -> Result<(), String> {
        let index = *self.chance.pick(&LOST);
        if self.chance.once_in(2) {
            self.order([mark("in", &[index])])?;
        }
        self.cluster.away.remove(&self.cluster.osds[index].host);
        self.cluster.restart_some(1);
        for _ in 0..self.chance.within(0..3) {
            self.run_for_ms(0..300);
            self.plan.misfortune(&mut self.cluster, &self.report);
            self.cluster.restart_some(1);
        }
        self.wait_until_all_is_found()
    }

    fn wait_until_all_is_found(&mut self) -> Result<(), String> {
        self.wait("objects stay unfound", |report| {
            let states = &report.borrow().last;
            !["unfound", "peer", "down", "unknown", "stale"].iter().any(|s| states.contains(s))
        })
    }

    fn list(&mut self, probe: &Probe) -> Result<BTreeSet<String>, String> {
        let (mut names, mut next) = (BTreeSet::new(), Some(HObject::min()));
        while let Some(cursor) = next {
            let request =
                Request::List { pool: probe.pool, nspace: String::new(), cursor, count: 64 };
            match probe.run(&mut self.cluster, [request])?.pop() {
                Some(Completion::List(page)) => {
                    names.extend(page.entries.into_iter().map(|entry| entry.name));
                    next = page.next;
                }
                other => return Err(format!("a listing fails: {other:?}")),
            }
        }
        Ok(names)
    }

    fn run_for_ms(&mut self, range: std::ops::Range<u64>) {
        self.cluster.world.run_for(Duration::from_millis(self.chance.within(range)));
    }

    fn order(&mut self, orders: impl IntoIterator<Item = Value>) -> Result<(), String> {
        let orders: Vec<Value> = orders.into_iter().collect();
        self.report.borrow_mut().orders.extend(orders.iter().cloned());
        self.wait("a command fails", |report| {
            report.borrow().done.last().map(|(order, _)| order) == orders.last()
        })
    }

    /// Runs the world until a status that is newer than this call passes `test`.
    fn wait(&mut self, failure: &str, test: impl Fn(&SharedReport) -> bool) -> Result<(), String> {
        let (report, began) = (&self.report, self.cluster.world.now());
        let holds =
            |_: &Cluster| report.borrow().at > began + Duration::from_secs(1) && test(report);
        self.cluster.run_until(HEAL_PATIENCE, holds).then_some(()).ok_or(failure.into())
    }
}
