//! The ordinary worlds whose drives fail freely, also beyond what their pool tolerates. One oracle judges them:
//!
//! 1. A read returns the right bytes (`client.rs`), or an error that the count of `ledger.rs` allows.
//! 2. When the faults that pass have ended, all that the others have spared is back without an operator.
//! 3. Every request and mount ends, or health or the log names what it waits for.
//! 4. An operator who follows the manual (`manual.rs`) gets clean PGs, and loses only the objects that were named.

mod client;
mod contents;
mod faults;
mod ledger;
mod manual;
mod oracle;

use crate::check::stores;
use crate::cluster::{Cluster, HEAL_PATIENCE, Outcome};
use crate::operator::SharedReport;
use crate::plan::{Drives, Plan};
use crate::probe::Probe;
use crate::rare::Rare;
use crate::world::Weather;
use client::{Load, Task, name};
use oracle::Oracle;
use std::collections::BTreeSet;
use std::time::Duration;
use types::Instant;
use types::node::LogLevel;

/// The time between two looks of the oracle.
const STEP: Duration = Duration::from_millis(250);
/// How long a cluster may take to do what it does by itself.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long it takes until the monitor's status shows a change.
const REPORT_DELAY: Duration = Duration::from_secs(3);

type Checked<T = ()> = Result<T, String>;

struct Trial<'a> {
    plan: &'a Plan,
    drives: &'a Drives,
    cluster: Cluster,
    report: SharedReport,
    /// The operator's client.
    probe: Probe,
    oracle: Oracle,
}

pub(crate) fn run(seed: u64, log: LogLevel, plan: &Plan, drives: &Drives) -> Outcome {
    let mut cluster = Cluster::new(seed, log, plan, &[]);
    cluster.world.note(cluster.mons[0].host, LogLevel::Info, &format!("{plan:?}"));
    let report = cluster.add_operator(plan);
    cluster.run_until(HEAL_PATIENCE, |_| report.borrow().clean);
    let probe = match Probe::start(&mut cluster) {
        Ok(probe) => probe,
        Err(failure) => return cluster.outcome(seed, 0, vec![failure]),
    };
    let oracle = Oracle::start(&mut cluster, plan, drives);

    let mut trial = Trial { plan, drives, cluster, report, probe, oracle };
    let ended = trial.run(seed);

    let Trial { mut cluster, mut oracle, .. } = trial;
    let mut failures = std::mem::take(&mut oracle.failures);
    failures.append(&mut cluster.world.different);
    match ended {
        Ok(()) => {
            let disks = cluster.disks_after_crash(seed);
            let disks = Vec::from_iter(disks.iter().map(|(osd, disk)| (*osd, disk)));
            failures.extend(stores::check(&disks, Some(&BTreeSet::new())));
        }
        Err(failure) => failures.extend([failure].into_iter().chain(cluster.unclean())),
    }
    let answered = oracle.model.borrow().answered;
    Outcome {
        refused: oracle.errors,
        lost: oracle.lost,
        ..cluster.outcome(seed, answered, failures)
    }
}

impl Trial<'_> {
    fn run(&mut self, seed: u64) -> Checked {
        self.choose_failing_drives();
        if !self.finish_tasks() {
            return Err(format!("a new cluster takes no writes: {}", self.report.borrow().last));
        }
        if self.plan.erasure.is_none() {
            crate::replication::Schemes::start(seed, &self.report);
        }

        self.note("the faults begin");
        self.inject_faults();
        self.note("the faults end");
        self.end_passing_faults();
        self.read_without_operator()?;
        self.note("the operator begins");
        self.follow_manual()?;

        self.note("the stores are overwritten");
        self.overwrite_stores()?;
        self.note("the power is cut");
        crate::faults::power_cut(&mut self.cluster);
        self.follow_manual()?;

        // A stray that was kept for the errors of its PG reports again only after some seconds.
        self.wait(PATIENCE / 3, |_| false);
        Ok(())
    }

    fn note(&mut self, text: &str) {
        self.cluster.world.note(self.probe.host, LogLevel::Info, text);
    }

    fn set_load(&mut self, load: Load) {
        self.oracle.model.borrow_mut().load = load;
    }

    /// Runs the world for a moment, and starts the daemons that have ended, as systemd does.
    fn step(&mut self) {
        self.cluster.world.run_for(STEP);
        self.oracle.observe(&mut self.cluster, &self.report);
        self.cluster.restart_some(4);
    }

    /// Runs the world until `holds`. Returns false if that has not happened within `patience`.
    fn wait(&mut self, patience: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.cluster.world.now() + patience;
        while !holds(self) && self.cluster.world.now() < end {
            self.step();
        }
        holds(self)
    }

    /// Waits until all OSDs are up and all PGs are recovered, if that happens.
    fn settle(&mut self) -> bool {
        let reported = self.cluster.world.now() + REPORT_DELAY;
        self.wait(PATIENCE, |trial| trial.is_whole_after(reported))
    }

    fn is_whole_after(&self, time: Instant) -> bool {
        let report = self.report.borrow();
        report.whole && report.at > time
    }

    fn finish_tasks(&mut self) -> bool {
        self.wait(PATIENCE, |trial| trial.oracle.model.borrow().waiting().is_empty())
    }

    /// Reads all objects, and returns whether all requests have a reply.
    fn read_all(&mut self) -> bool {
        for object in &mut self.oracle.model.borrow_mut().objects {
            object.task.get_or_insert(Task::Read);
        }
        self.finish_tasks()
    }

    fn end_passing_faults(&mut self) {
        self.set_load(Load::None);
        self.cluster.world.weather = Weather::calm();
        self.cluster.world.mend_slow_parts();
        self.cluster.away.retain(|_, until| *until == Instant::NEVER);
        for osd in &self.cluster.osds {
            self.cluster.world.host(osd.host).disk.clear_traps();
        }
        self.step();
        self.mark_all_in();

        let hangs = self.cluster.world.hosts.iter().map(|host| host.disk_hung_until);
        let ended = hangs.fold(self.oracle.ledger.passing_until(), Ord::max) + REPORT_DELAY;
        self.wait(HEAL_PATIENCE, |trial| trial.cluster.world.now() >= ended);
        self.oracle.forget_exits();

        // An OSD that was set aside for its slow drive returns in stages otherwise, which takes minutes.
        let map = crate::erasure::map_of(&self.cluster);
        let aside = self.cluster.osds.iter().filter(|osd| map.is_aside(types::OsdId(osd.id)));
        self.restart(&Vec::from_iter(aside.map(|osd| osd.host)));
        self.settle();
        self.oracle.ledger.forget_passing_faults();
    }

    /// Checks the second and the third rule. The oracle judges the errors.
    fn read_without_operator(&mut self) -> Checked {
        self.read_all();
        let health = self.health()?;
        let ledger = &self.oracle.ledger;
        if !self.cluster.osds.iter().any(|osd| ledger.has_lasting_harm(osd.id)) {
            let is_back = self.settle() && self.oracle.model.borrow().waiting().is_empty();
            if !is_back || !self.is_no_osd_named()? {
                return Err(format!(
                    "all faults have passed, and the cluster is not back: {health}"
                ));
            }
            self.cluster.world.coverage.note(Rare::DrivesRecovered);
        }

        let map = crate::erasure::map_of(&self.cluster);
        let locator = types::ObjectLocator::new(self.probe.pool, "");
        for object in self.oracle.model.borrow().waiting() {
            let needs_absent_osd = self.oracle.ledger.allows_error(object, &(0..usize::MAX));
            let object = name(object);
            let pg = map.object_to_pg(&locator, &object).expect("the pool exists");
            let is_named = health.names(pg, map.pg_to_up_acting(pg).named_osds())
                || needs_absent_osd && health.has("OSD_DOWN");
            if !is_named {
                return Err(format!("{object} of pg {pg} waits, and health is silent: {health}"));
            }
        }
        Ok(())
    }

    /// Waits until health names no OSD as damaged, which takes a probe of each page and a report.
    fn is_no_osd_named(&mut self) -> Checked<bool> {
        let end = self.cluster.world.now() + PATIENCE;
        while self.cluster.world.now() < end {
            if self.health()?.damaged_osds().is_empty() {
                return Ok(true);
            }
            self.wait(REPORT_DELAY, |_| false);
        }
        Ok(false)
    }

    /// Writes until each drive has been written once more. A defect that shows only then is the operator's again.
    fn overwrite_stores(&mut self) -> Checked {
        let written = |trial: &Self| -> u64 {
            let hosts = trial.cluster.osds.iter().map(|osd| osd.host.0 as usize);
            hosts.map(|host| trial.cluster.world.hosts[host].written_bytes).sum()
        };
        let goal = written(self) + u64::from(self.plan.osds) * self.plan.disk_bytes;

        for _ in 0..=self.drives.failing {
            self.set_load(Load::Overwrites);
            let end = self.cluster.world.now() + PATIENCE;
            while written(self) < goal && self.cluster.world.now() < end {
                self.cluster.world.run_for(STEP / 25);
                self.oracle.observe(&mut self.cluster, &self.report);
                self.cluster.restart_some(100);
            }
            self.set_load(Load::None);

            if self.finish_tasks() && written(self) >= goal {
                return Ok(());
            }
            if self.health()?.damaged_osds().is_empty() && self.oracle.not_starting().is_empty() {
                break;
            }
            self.follow_manual()?;
        }
        Err(format!("writes stall: {}", self.health()?))
    }
}
