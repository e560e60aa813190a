//! OSDs of several cores that start again with another number of cores, ports that belong to other cores
//! then, and now and then a core that no peer reaches.

use sim::cluster::Outcome;
use sim::papers::cores::{Rig, measure};
use sim::plan::Plan;
use sim::scenario::run_plan;
use sim::world::Weather;
use std::time::Duration;
use types::node::LogLevel;

fn several_cores(plan: &mut Plan) {
    plan.shards = 4;
    plan.cores_max = 4;
    // Room for as many stores, and zones that all of them may write to.
    plan.zones.active_max *= 2;
    plan.zone_count *= 4;
    if plan.habits.full {
        plan.disk_bytes *= 4;
    }
}

fn sound(seed: u64, outcome: &Outcome) {
    let tail: Vec<&String> = outcome.tail.iter().rev().take(30).collect();
    assert!(outcome.failures.is_empty(), "seed {seed}: {:#?} {tail:#?}", outcome.failures);
}

/// Hops of operations and of messages between OSDs, for each operation that was answered, in some worlds
/// together, while OSDs start again with other numbers of cores.
fn hops(seeds: std::ops::Range<u64>, to_cores: bool) -> [f64; 2] {
    let (mut answered, mut crashes, mut ops, mut peers) = (0, 0, 0, 0);
    for seed in seeds {
        let outcome = run_plan(seed, LogLevel::Error, Duration::from_secs(20), |plan| {
            several_cores(plan);
            plan.weather = Weather::calm();
            plan.habits.full = false;
            plan.habits.read_errors = false;
            plan.habits.rest_max = Duration::from_millis(80);
            plan.calm_ms_max = 6_000;
            plan.only_restarts = true;
            plan.miss_one_in = 0;
            plan.to_cores = to_cores;
        });
        sound(seed, &outcome);
        answered += outcome.answered;
        crashes += outcome.crashes;
        ops += outcome.op_hops;
        peers += outcome.peer_hops;
    }
    assert!(crashes > 3 && answered > 2000, "{answered} answered, {crashes} crashes");
    [ops, peers].map(|hops| hops as f64 / answered as f64)
}

#[test]
fn clients_and_osds_that_know_the_cores_spare_osds_their_hops() {
    let ([with, peers], [without, _]) = (hops(0..2, true), hops(0..2, false));
    println!("hops an operation: {with:.3} with, {without:.3} without, {peers:.3} of OSDs");
    // One core of sixteen is not reached.
    assert!(with < 0.2 && 2.0 * with < without, "{with} {without}");
    assert!(peers < 0.2, "{peers}");
}

/// `WHOLE_RIG=1` measures 24 OSDs of 8 cores.
#[test]
fn throughput_grows_with_the_cores() {
    let rig = match std::env::var_os("WHOLE_RIG") {
        Some(_) => Rig { osds: 24, cores: 8, pg_num: 1024, is_balanced: true },
        None => Rig { osds: 6, cores: 4, pg_num: 128, is_balanced: true },
    };
    let one = measure(Rig { cores: 1, ..rig }, LogLevel::Error).unwrap();
    let [balanced, plain] = [rig, Rig { is_balanced: false, ..rig }].map(|rig| {
        let many = measure(rig, LogLevel::Error).unwrap();
        let (reads, writes) = (100.0 * many.reads / one.reads, 100.0 * many.writes / one.writes);
        println!("{rig:?}: {many:.0?}; reads {reads:.0}% and writes {writes:.0}% of linear");
        reads.min(writes)
    });
    assert!(balanced >= 85.0 && plain < 85.0, "{balanced} {plain}");
}

#[test]
fn the_balancer_moves_replicas_and_primaries_among_faults() {
    for seed in 0..2 {
        let outcome = run_plan(seed, LogLevel::Error, Duration::from_secs(15), |plan| {
            several_cores(plan);
            (plan.osds, plan.pg_num, plan.has_all_cores) = (4, 16, true);
            plan.calm_ms_max = 6_000;
            plan.options.push(("mgr/balancer/sleep_interval", "1"));
        });
        sound(seed, &outcome);
    }
}
