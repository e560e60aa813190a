//! The worlds whose drives fail freely, also beyond what their pool tolerates: some ordinary ones
//! (`faults.rs`), and all small ones (`small.rs`). One oracle judges them:
//!
//! 1. A read returns the right bytes (`model.rs`), or an error that `ledger.rs` allows.
//! 2. When the faults that pass have ended, all that the others have spared is back without an operator.
//! 3. Every request and mount ends, or health or the log names what it waits for.
//! 4. An operator who follows the manual (`manual.rs`) gets clean PGs, and loses only the objects that were named.
//! 5. What a repair moves and stores follows the damage (`costs.rs`).

mod client;
mod contents;
mod costs;
mod faults;
mod ledger;
mod manual;
mod model;
mod oracle;
mod rescue;
mod small;
pub(crate) mod status;

use crate::check::monitors::have_snapshots_to_trim;
use crate::check::stores;
use crate::cluster::{Cluster, HEAL_PATIENCE, Outcome, POOL};
use crate::operator::SharedReport;
use crate::plan::{Drives, Plan};
use crate::probe::Probe;
use crate::rare::Rare;
use crate::world::{ProcessId, Weather};
use model::{Load, Task, name};
use oracle::Oracle;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use types::node::LogLevel;
use types::{Instant, OsdId, PoolId};

/// The time between two looks of the oracle.
const STEP: Duration = Duration::from_millis(50);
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
    /// The OSDs whose drives fail.
    failing: Vec<u32>,
    /// The OSDs whose drives deliver nothing, not even to a rescue.
    dead_drives: BTreeSet<u32>,
    /// What the walk of a small world has ordered.
    has_upmap: bool,
    holds_recovery: bool,
    is_too_full: bool,
}

/// Has the operator create the pool, and returns its ID once it is clean.
fn create_pool(cluster: &mut Cluster, plan: &Plan, report: &SharedReport) -> Checked<PoolId> {
    let is_up = |cluster: &Cluster| {
        status::map(cluster).is_some_and(|map| (0..plan.osds).all(|osd| map.is_up(OsdId(osd))))
    };
    cluster.run_until(HEAL_PATIENCE, is_up);

    let mut create = json!({ "prefix": "osd pool create", "pool": POOL, "pg_num": plan.pg_num });
    if plan.erasure.is_some() {
        create["pool_type"] = "erasure".into();
        create["erasure_code_profile"] = crate::plan::PROFILE.into();
    }
    report.borrow_mut().orders.push_back(create);
    cluster.world.wake(report.borrow().driven_at.expect("the operator is driven"));

    let is_clean = |cluster: &Cluster| status::is_clean(cluster, plan.pg_num, 0);
    let is_clean = cluster.run_until(HEAL_PATIENCE, is_clean);
    let pool = status::map(cluster).and_then(|map| map.pool_id(POOL)).filter(|_| is_clean);
    pool.ok_or_else(|| format!("a new cluster is not clean: {}", status::summary(cluster)))
}

pub(crate) fn run(seed: u64, log: LogLevel, plan: &Plan, drives: &Drives) -> Outcome {
    let mut cluster = Cluster::new(seed, log, plan, &[]);
    cluster.world.note(cluster.mons[0].host, LogLevel::Info, &format!("{plan:?}"));
    let operator = ProcessId(cluster.world.hosts.len() as u32);
    let report = cluster.add_operator(plan);
    report.borrow_mut().driven_at = Some(operator);
    let mut probe = Probe::connect(&mut cluster, PoolId(0));
    match create_pool(&mut cluster, plan, &report).and_then(|pool| {
        probe.pool = pool;
        probe.wait(&mut cluster)
    }) {
        Ok(_) => {}
        Err(failure) => return cluster.outcome(seed, 0, vec![failure]),
    }
    let oracle = Oracle::start(&mut cluster, plan, drives);

    let mut trial = Trial {
        plan,
        drives,
        cluster,
        report,
        probe,
        oracle,
        failing: Vec::new(),
        dead_drives: BTreeSet::new(),
        has_upmap: false,
        holds_recovery: false,
        is_too_full: false,
    };
    let ended = trial.run(seed);

    let Trial { mut cluster, mut oracle, .. } = trial;
    let mut failures = std::mem::take(&mut oracle.failures);
    failures.append(&mut cluster.world.different);
    match ended {
        Ok(()) if !failures.is_empty() => {}
        Ok(()) => {
            let disks = cluster.disks_after_crash(seed);
            let disks = Vec::from_iter(disks.iter().map(|(osd, disk)| (*osd, disk)));
            // A zone cannot be overwritten, so a bad anchor stays until its zone is reset.
            let is_excused = |finding: &String| {
                let is_harmed_zoned = |(osd, disk): &(OsdId, &crate::disk::Disk)| {
                    finding.starts_with(&format!("osd.{osd} "))
                        && disk.traits().is_some()
                        && oracle.ledger.has_lasting_harm(osd.0)
                };
                finding.contains("checkpoint anchor") && disks.iter().any(is_harmed_zoned)
            };
            let findings = stores::check(&disks, Some(&BTreeSet::new()));
            failures.extend(findings.into_iter().filter(|finding| !is_excused(finding)));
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
            return Err(format!(
                "a new cluster takes no writes: {}",
                status::summary(&self.cluster)
            ));
        }
        if self.plan.erasure.is_none() {
            crate::replication::Schemes::start(seed, &self.report);
        }
        self.settle();

        self.note("the faults begin");
        match &self.drives.walk {
            Some(walk) => self.walk(walk)?,
            None => self.inject_faults(),
        }
        if !self.oracle.failures.is_empty() {
            return Ok(());
        }
        self.note("the faults end");
        self.end_passing_faults();
        if status::has_compressed_data(&self.cluster) {
            self.cluster.world.coverage.note(Rare::CompressedOnFailingDrives);
        }
        self.read_without_operator()?;
        self.note("the operator begins");
        self.follow_manual()?;

        if self.drives.walk.is_none() {
            self.note("the stores are overwritten");
            self.overwrite_stores()?;
        }
        if self.drives.walk.is_none() || self.oracle.ledger.has_harmed_store() {
            self.note("the power is cut");
            crate::faults::power_cut(&mut self.cluster);
            self.cluster.restart_some(1);
            self.follow_manual()?;
        }
        if self.drives.measures_costs && !self.oracle.ledger.has_any_lasting_harm() {
            costs::check_cost_of_repair(self)?;
        }
        self.come_to_rest();
        // The monitors act on a slow drive some seconds after its last slow request.
        if self.restart_osds_set_aside() {
            self.settle();
            self.come_to_rest();
        }
        Ok(())
    }

    /// Waits until the strays and the garbage are gone.
    fn come_to_rest(&mut self) {
        // A stray that was kept for the errors of its PG reports again only after some seconds.
        self.wait(PATIENCE / 2, |trial| trial.cluster.unclean().is_empty());
        let is_trimmed = |trial: &Self| !have_snapshots_to_trim(&trial.cluster);
        let rest = match self.plan.erasure {
            _ if self.drives.walk.is_none() => PATIENCE / 3,
            Some(_) if !is_trimmed(self) || self.has_upmap => PATIENCE / 4,
            Some(coding) => coding.tuning.fold_delay + REPORT_DELAY / 2,
            None => 4 * STEP,
        };
        self.wait(rest, |_| false);
    }

    fn host_of(&self, osd: u32) -> ProcessId {
        self.cluster.osds[osd as usize].host
    }

    fn note(&mut self, text: &str) {
        self.cluster.world.note(self.probe.host, LogLevel::Info, text);
    }

    fn set_load(&mut self, load: Load) {
        self.oracle.model.borrow_mut().load = load;
        self.cluster.world.wake(self.cluster.clients[0]);
    }

    fn give_task(&mut self, object: usize, task: Task) {
        self.oracle.model.borrow_mut().objects[object].task = Some(task);
        self.cluster.world.wake(self.cluster.clients[0]);
    }

    fn observe(&mut self) {
        let report = self.report.borrow();
        if let Some(operator) = report.driven_at.filter(|_| report.has_orders()) {
            self.cluster.world.wake(operator);
            self.oracle.unsettle(self.cluster.world.now());
        }
        self.oracle.observe(&mut self.cluster, report.pg_num);
    }

    fn run_for(&mut self, duration: Duration) {
        self.cluster.world.run_for(duration);
        self.observe();
    }

    /// Runs the world for a moment, and starts the daemons that have ended, as systemd does.
    fn step(&mut self) {
        self.run_for(STEP);
        self.cluster.restart_some(10);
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
        self.oracle.unsettle(self.cluster.world.now());
        // No PG of a dead OSD becomes clean. In a small world the others have soon recovered.
        let hopeless = self.cluster.world.now() + PATIENCE / 5;
        let is_hopeless = |trial: &Self| {
            trial.drives.walk.is_some()
                && trial.cluster.world.now() > hopeless
                && !trial.oracle.not_starting().is_empty()
        };
        self.wait(PATIENCE, |trial| trial.is_settled() || is_hopeless(trial));
        self.is_settled()
    }

    fn is_settled(&self) -> bool {
        self.oracle.is_settled(self.cluster.world.now())
    }

    fn is_clean(&self) -> bool {
        self.oracle.is_clean(self.cluster.world.now())
    }

    fn finish_tasks(&mut self) -> bool {
        self.wait(PATIENCE, |trial| trial.oracle.model.borrow().waiting().is_empty())
    }

    /// Reads all objects, and returns whether all requests have a reply.
    fn read_all(&mut self) -> bool {
        for object in &mut self.oracle.model.borrow_mut().objects {
            object.task.get_or_insert(Task::Read);
        }
        self.cluster.world.wake(self.cluster.clients[0]);
        self.finish_tasks()
    }

    fn end_passing_faults(&mut self) {
        self.set_load(Load::None);
        self.cluster.world.weather = Weather::calm();
        self.cluster.world.mend_slow_parts();
        self.cluster.world.cut.clear();
        self.cluster.end_core_lag();
        self.cluster.refusals = None;
        self.cluster.cancel_refusals();
        self.cluster.away.retain(|_, until| *until == Instant::NEVER);
        for osd in &self.cluster.osds {
            self.cluster.world.host(osd.host).disk.clear_traps();
        }
        self.step();
        self.mark_all_in();

        let hangs = self.cluster.world.hosts.iter().map(|host| host.disk_hung_until);
        let passed = self.oracle.ledger.passing_until().max(self.cluster.world.stalled_until);
        let passed = hangs.fold(passed, Ord::max);
        let ended = if passed == Instant::ZERO { passed } else { passed + REPORT_DELAY };
        self.wait(HEAL_PATIENCE, |trial| trial.cluster.world.now() >= ended);
        self.oracle.forget_exits();

        self.restart_osds_set_aside();
        self.settle();
        // Their errors are judged by the faults that they have met.
        self.wait(PATIENCE / 5, |trial| trial.oracle.model.borrow().waiting().is_empty());
        // A write that still waits may be in the logs of the OSDs that were not absent.
        for write in self.oracle.model.borrow().waiting_writes() {
            self.oracle.ledger.on_write(self.cluster.world.now(), &write);
        }
        self.oracle.ledger.forget_passing_faults();
    }

    /// An OSD that was set aside for its slow drive returns in stages otherwise, which takes
    /// minutes. Returns whether there was one.
    fn restart_osds_set_aside(&mut self) -> bool {
        self.wait(PATIENCE, |trial| status::map(&trial.cluster).is_some());
        let map = crate::erasure::map_of(&self.cluster);
        let aside = self.cluster.osds.iter().filter(|osd| map.is_aside(OsdId(osd.id)));
        let hosts = Vec::from_iter(aside.map(|osd| osd.host));
        self.restart(&hosts);
        !hosts.is_empty()
    }

    /// Checks the second and the third rule. The oracle judges the errors.
    fn read_without_operator(&mut self) -> Checked {
        // Requests for one object take turns, and each lost block gets its own time to come back.
        if !self.read_all() && self.health()?.has("PG_DAMAGED") {
            self.wait(HEAL_PATIENCE, |trial| trial.oracle.model.borrow().waiting().is_empty());
        }
        if !self.is_no_sound_osd_named()? {
            return Err(format!(
                "health names an OSD whose faults have passed: {}",
                self.health()?
            ));
        }
        if !self.oracle.ledger.has_any_lasting_harm() {
            let is_back = self.settle() && self.oracle.model.borrow().waiting().is_empty();
            if !is_back {
                let (health, pgs) = (self.health()?, status::summary(&self.cluster));
                let waiting = self.oracle.model.borrow().waiting();
                return Err(format!(
                    "all faults have passed, and the cluster is not back: {health}{pgs}; objects {waiting:?} wait"
                ));
            }
            self.cluster.world.coverage.note(Rare::DrivesRecovered);
        }

        let waiting = self.oracle.model.borrow().waiting();
        for object in waiting {
            let map = crate::erasure::map_of(&self.cluster);
            let locator = types::ObjectLocator::new(self.probe.pool, "");
            let pg = map.object_to_pg(&locator, &name(object)).expect("the pool exists");
            let mapping = map.pg_to_up_acting(pg);

            let health = self.health()?;
            let needs_absent_osd = self.oracle.ledger.allows_error(object, &(0..usize::MAX));
            let is_named = health.names(pg, mapping.named_osds())
                || needs_absent_osd && health.has("OSD_DOWN")
                // Requests for an inactive PG use up the client's shrunk limit.
                || self.plan.shrinks_bounds && health.has("PG_AVAILABILITY")
                || self.plan.habits.full
                    && (health.has("OSD_FULL") || health.has("OSD_BACKFILLFULL"))
                || health.has("OBJECT_UNFOUND")
                    && mapping
                        .primary()
                        .is_some_and(|it| self.list_unfound(pg, it).contains(&object));
            let object = name(object);
            if !is_named {
                return Err(format!("{object} of pg {pg} waits, and health is silent: {health}"));
            }
        }
        Ok(())
    }

    /// Waits until health names no sound OSD, which takes a probe of each page and a report.
    fn is_no_sound_osd_named(&mut self) -> Checked<bool> {
        let end = self.cluster.world.now() + PATIENCE;
        while self.cluster.world.now() < end {
            if self.damaged_osds()?.iter().all(|osd| self.oracle.ledger.has_lasting_harm(*osd)) {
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
                self.run_for(STEP / 5);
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
