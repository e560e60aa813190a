//! The run of an ordinary world, in two phases. Under chaos no check may fail (safety). When everything has been healed, all PGs
//! must become active+clean and every operation must complete (progress).

mod episodes;
mod idle_pool;
mod permanent;

use crate::check::monitors::{self, Epochs};
use crate::check::stores;
use crate::cluster::{Cluster, HEAL_PATIENCE, Osd, Outcome};
use crate::disk::Disk;
use crate::editor::{self, Editor};
use crate::erasure::Inspector;
use crate::linear;
use crate::operator::SharedReport;
use crate::plan::{Fault, Plan, chaos_of, plan_of, small_plan};
use crate::rare::Rare;
use crate::tally::{self, Tally};
use crate::workload::{History, LastLook, SharedHistory};
use crate::world::Weather;
use episodes::Episodes;
use maps::replication::Scheme;
use permanent::{Victims, demand_progress};
use std::time::Duration;
use types::bound::Shrunk;
use types::node::LogLevel;
use types::{Epoch, OsdId};

/// After this long without faults, nothing is in flight.
const QUIET: Duration = Duration::from_secs(10);

/// One world from one seed.
pub fn run(seed: u64, log: LogLevel) -> Outcome {
    run_plan(seed, log, chaos_of(seed), |plan| *plan = Plan::ordinary(seed))
}

/// One small world from one seed.
pub fn run_small(seed: u64, log: LogLevel) -> Outcome {
    run_plan(seed, log, Duration::ZERO, |plan| *plan = small_plan(seed))
}

/// The world of [`plan_of`] a seed after `change`, with this duration of chaos.
pub fn run_plan(
    seed: u64,
    log: LogLevel,
    chaos: Duration,
    change: impl FnOnce(&mut Plan),
) -> Outcome {
    let mut plan = plan_of(seed);
    change(&mut plan);
    let shrunk = plan.shrink_bounds(seed);
    if let Some(drives) = &plan.drives {
        return crate::drives::run(seed, log, &plan, drives);
    }
    let mut cluster = Cluster::new(seed, log, &plan, &[]);
    cluster.world.note(cluster.mons[0].host, LogLevel::Info, &format!("{plan:?}"));
    let mut epochs = Epochs::default();
    let mut failures = Vec::new();
    let report = cluster.add_operator(&plan);
    prepare_pool(&mut cluster, &plan, &report, &mut failures);
    let end = cluster.world.now() + chaos;
    let history = cluster.add_clients(plan.habits, end);
    let mut inspector = plan.erasure.map(|coding| Inspector::new(&mut cluster, &plan, coding));
    let edits = plan.has_editor.then(|| Editor::start(&mut cluster, &plan, end));
    let start_tally = |depth: &u64| Tally::start(&mut cluster, *depth, end);
    let tallies = Vec::from_iter(plan.tally_depths.iter().map(start_tally));
    let has_schemes = plan.erasure.is_none() && !plan.only_restarts;
    let mut schemes = has_schemes.then(|| crate::replication::Schemes::start(seed, &report));
    crate::programs::start(&mut cluster, &plan, end, &history);
    let mut episodes = Episodes::new(seed, &plan);
    cluster.world.weather = plan.weather.clone();
    while cluster.world.now() < end && failures.is_empty() {
        let calm = Duration::from_millis(cluster.world.chance.within(20..plan.calm_ms_max));
        cluster.world.run_for(calm);
        schemes.iter_mut().for_each(|schemes| schemes.step(&report));
        failures.extend(episodes.step(&mut cluster, &report).err());
        plan.misfortune(&mut cluster, &report);
        cluster.replace(&report, 3);
        cluster.restart_some(2);
        failures.extend(monitors::check_leaders(&cluster).err());
        inspector.iter_mut().for_each(|inspector| inspector.spot_check(&cluster, &mut failures));
        epochs.compare(&cluster, &mut failures);
    }
    cluster.refusals = None;
    let mut clean = end_chaos(&mut cluster, &plan, &history, &report, &mut failures);
    if let Some(tally) = tallies.first().filter(|_| plan.merges_quiet_pool() && failures.is_empty())
    {
        tally.resend_across_merge(&mut cluster, &plan, &report);
        clean = heal(&mut cluster, &plan, &history, &report, &mut failures);
    }
    tally::review(&tallies, &mut cluster, &history, &mut failures);
    if let Some(edits) = &edits {
        editor::review(edits, &mut cluster, "after healing", &mut failures);
        history.borrow_mut().removed_snapshots.extend(&edits.borrow().removed_snapshots);
    }
    inspector.iter().for_each(|inspector| inspector.settle(&mut cluster, &report, &mut failures));
    check(&history, &mut failures);
    epochs.compare(&cluster, &mut failures);
    monitors::has_all_changes(&cluster, &report.borrow(), &mut failures);
    if let Some(ttl) = plan.short_ticket_ttl() {
        monitors::keeps_deadlines(&cluster, ttl, &report.borrow(), &mut failures);
    }
    failures.append(&mut cluster.world.different);
    check_stores(&cluster, seed, clean.then_some(&history.borrow()), &mut failures);
    if let Some(inspector) = inspector.filter(|_| failures.is_empty())
        && let Some(edits) = &edits
    {
        inspector.lose_osds(&mut cluster, &report);
        editor::review(edits, &mut cluster, "without m OSDs", &mut failures);
    }
    for bound in shrunk.iter().flat_map(Shrunk::reached) {
        cluster.world.coverage.note(Rare::Bound(bound));
    }
    note_coverage(&mut cluster, &report);
    let history = history.borrow();
    let (refused, snapshots) = (history.refused, history.snapshots);
    Outcome { refused, snapshots, ..cluster.outcome(seed, history.answered, failures) }
}

/// Demands progress under permanent faults if the plan has any, and heals the cluster. Returns
/// whether it became clean.
fn end_chaos(
    cluster: &mut Cluster,
    plan: &Plan,
    history: &SharedHistory,
    report: &SharedReport,
    failures: &mut Vec<String>,
) -> bool {
    if plan.keeps_faults && failures.is_empty() {
        let victims = Victims::beside_losses(plan);
        failures.extend(demand_progress(cluster, plan, victims, history, report).err());
    }
    let mut clean = heal(cluster, plan, history, report, failures);
    if plan.keeps_faults && Victims::beside_losses(plan) != Victims::ALL && failures.is_empty() {
        // The daemons that have replaced the lost ones have to be full members now.
        let served = demand_progress(cluster, plan, Victims::ALL, history, report);
        failures.extend(served.err());
        clean = heal(cluster, plan, history, report, failures);
    }
    clean
}

/// Waits until the new pool is clean, and gives the orders that precede the chaos.
fn prepare_pool(
    cluster: &mut Cluster,
    plan: &Plan,
    report: &SharedReport,
    failures: &mut Vec<String>,
) {
    let patience = cluster.world.now() + HEAL_PATIENCE;
    while !report.borrow().clean && cluster.world.now() < patience {
        cluster.world.run_for(Duration::from_millis(100));
    }
    if !report.borrow().clean {
        failures.push(format!("a new cluster is not clean: {}", report.borrow().last));
    }
    if plan.streams_commands {
        failures.extend(episodes::stream_commands(cluster).err());
    }
    if plan.faults.contains(&Fault::ClockJumps) {
        report.borrow_mut().orders.push_back(monitors::fence());
    }
    if let Some(iops) = plan.iops_limit {
        let settings = [format!("iops={iops}")];
        let order = serde_json::json!({
            "prefix": "osd qos set", "scope": "pool", "spec": crate::cluster::POOL, "settings": settings,
        });
        report.borrow_mut().orders.push_back(order);
    }
}

fn note_coverage(cluster: &mut Cluster, report: &SharedReport) {
    let report = report.borrow();
    cluster.world.coverage.merge(&report.coverage);
    for scheme in report.done.iter().filter_map(|(order, _)| Scheme::named(order["val"].as_str()?))
    {
        cluster.world.coverage.note(Rare::Scheme(scheme.name()));
    }
}

/// Checks what a crash would leave on the disks. `clean` is the clients' history, if the cluster is clean.
pub(crate) fn check_stores(
    cluster: &Cluster,
    seed: u64,
    clean: Option<&History>,
    failures: &mut Vec<String>,
) {
    let disks = cluster.disks_after_crash(seed);
    let disks: Vec<(OsdId, &Disk)> = disks.iter().map(|(osd, disk)| (*osd, disk)).collect();
    failures.extend(stores::check(&disks, clean.map(|history| &history.removed_snapshots)));
}

/// Ends all faults, and waits for the cluster to recover. Returns whether it became clean.
pub(crate) fn heal(
    cluster: &mut Cluster,
    plan: &Plan,
    history: &SharedHistory,
    report: &SharedReport,
    failures: &mut Vec<String>,
) -> bool {
    cluster.world.cut.clear();
    cluster.away.clear();
    cluster.world.mend_slow_parts();
    cluster.replace(report, 1);
    cluster.world.weather = Weather::calm();
    cluster.restart_some(1);
    plan.restore(report);
    // A report from before the last hung disk has answered, or the last stall has ended, does not count.
    let hung_until = cluster.world.hosts.iter().map(|host| host.disk_hung_until);
    let healed = hung_until.fold(cluster.world.now().max(cluster.world.stalled_until), Ord::max);
    // PGs that were split go to their places in steps.
    let patience = healed + HEAL_PATIENCE * if plan.splits { 3 } else { 1 };
    let clean = |report: &SharedReport| {
        let report = report.borrow();
        report.clean && report.at > healed + Duration::from_secs(5)
    };
    let done = |history: &SharedHistory| {
        let history = history.borrow();
        history.pending() == 0 && history.last_look == LastLook::Done
    };
    while !(clean(report) && done(history)) && cluster.world.now() < patience {
        cluster.world.run_for(Duration::from_millis(500));
        cluster.replace(report, 1);
        idle_pool::recreate_lost_pg(cluster, report);
        cluster.restart_some(1);
        if cluster.world.now() > healed + HEAL_PATIENCE / 3 {
            report.borrow_mut().end_frequent_scrubs();
            cluster.end_core_lag();
        }
        // A full OSD gets space for its replicas when clients remove objects.
        // A PG stays inconsistent after read errors, until the repair that follows the last look.
        let is_damaged = plan.habits.read_errors && report.borrow().whole;
        let waits =
            (plan.habits.full || is_damaged) && cluster.world.now() > healed + HEAL_PATIENCE / 3;
        if (clean(report) || waits) && history.borrow().last_look == LastLook::NotYet {
            history.borrow_mut().last_look = LastLook::Wanted;
        }
    }
    if !done(history) {
        describe_unanswered(&history.borrow(), failures);
    }
    let epoch = monitors::newest_epoch(cluster);
    if cluster.world.has_spoiled_block {
        // A primary that changes before a repair or its check leaves that to the next deep scrub, which is days away.
        repair_all(cluster, report);
    }
    // A PG that moved at the very end would still have its stray.
    report.borrow_mut().orders.push_back(serde_json::json!({ "prefix": "balancer off" }));
    cluster.world.run_for(QUIET);
    // A trim that a store has refused is repeated only after more than that time.
    cluster.run_until(2 * QUIET, |cluster| !monitors::have_snapshots_to_trim(cluster));
    // A scrub may have begun meanwhile.
    while !clean(report) && cluster.world.now() < patience {
        report.borrow_mut().end_frequent_scrubs();
        cluster.end_core_lag();
        cluster.world.run_for(QUIET);
    }
    await_monitors(cluster, epoch, failures);
    let clean = clean(report);
    if !clean {
        let report = report.borrow();
        let at = report.at.0 / 1_000_000_000;
        failures.push(format!("not clean after healing: {} (as of {at} s)", report.last));
    }
    if !clean || !done(history) {
        failures.extend(cluster.unclean());
    }
    describe_exits(cluster, failures);
    clean
}

fn describe_unanswered(history: &History, failures: &mut Vec<String>) {
    let (pending, look) = (history.pending(), history.last_look);
    failures.push(format!("{pending} operations have no answer; last look: {look:?}"));
    failures.extend(history.programs.iter().map(|(name, step)| format!("{name} waits for {step}")));
    let some = history.unanswered().take(3);
    failures.extend(some.map(|(object, o)| format!("object{object}: no answer to {o:?}")));
}

/// Demands that all monitors reach `epoch`. One may have stood still until now.
fn await_monitors(cluster: &mut Cluster, epoch: Epoch, failures: &mut Vec<String>) {
    cluster.run_until(QUIET, |cluster| monitors::newest(cluster).all(|(_, has)| has >= epoch));
    let behind = monitors::newest(cluster).filter(|(_, has)| *has < epoch);
    failures.extend(behind.map(|(name, has)| format!("{name} stays at epoch {has} of {epoch}")));
}

fn describe_exits(cluster: &mut Cluster, failures: &mut Vec<String>) {
    for osd in &cluster.osds {
        if let Some(code) = cluster.world.host(osd.host).exit {
            failures.push(format!("osd.{} has exited with {code}", osd.id));
        }
    }
}

fn repair_all(cluster: &mut Cluster, report: &SharedReport) {
    let repair =
        |osd: &Osd| serde_json::json!({ "prefix": "osd repair", "who": osd.id.to_string() });
    report.borrow_mut().orders.extend(cluster.osds.iter().map(repair));
    cluster.world.run_for(QUIET);
}

pub(crate) fn check(history: &SharedHistory, failures: &mut Vec<String>) {
    let history = history.borrow();
    failures.extend(history.anomalies.iter().cloned());
    for (object, operations) in &history.objects {
        if let Err(violation) = linear::check(operations) {
            failures.push(format!("object{object} is not linearizable: {violation}"));
        }
    }
}
