//! Devices fill up with data and omap while OSDs restart and recover. Deleting must bring the cluster back.

use sim::plan::{Plan, plan_of};
use sim::scenario::run_plan;
use std::time::Duration;
use types::node::LogLevel;

const CHAOS: Duration = Duration::from_secs(10);

#[test]
fn deleting_brings_a_full_cluster_back() {
    fill(|_| {});
}

/// The simulator's own full worlds have one store shard, so no segment changes its owner there.
#[test]
fn deleting_brings_back_a_cluster_whose_shards_share_segments() {
    fill(|plan| (plan.shards, plan.disk_bytes, plan.zoned_one_in) = (2, 49 << 20, u64::MAX));
}

/// `FULL_SEED` is the seed from which to look for full worlds, and `FULL_SEEDS` how many of them to run.
fn fill(change: fn(&mut Plan)) {
    let number =
        |name, default| std::env::var(name).map_or(default, |s| s.parse().expect("a number"));
    let seeds = (number("FULL_SEED", 0u64)..).filter(|seed| plan_of(*seed).habits.full);
    let mut refused = 0;
    let count = number("FULL_SEEDS", 1) as usize;
    // A short world may end before a device is full, so a few more stand by.
    for (done, seed) in seeds.take(count + 3).enumerate() {
        if done >= count && refused > 0 {
            break;
        }
        let outcome = run_plan(seed, LogLevel::Error, CHAOS, change);
        println!("seed {seed}: {} answered, {} refused", outcome.answered, outcome.refused);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
        refused += outcome.refused;
    }
    assert!(refused > 0, "no device became full");
}
