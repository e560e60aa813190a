//! Devices fill up with data and omap while OSDs restart and recover. Deleting must bring the cluster back.

use sim::cluster::{plan_of, run_with};
use std::time::Duration;
use types::node::LogLevel;

const CHAOS: Duration = Duration::from_secs(10);

/// `FULL_SEED` is the seed from which to look for full worlds, and `FULL_SEEDS` how many of them to run.
#[test]
fn deleting_brings_a_full_cluster_back() {
    let number =
        |name, default| std::env::var(name).map_or(default, |s| s.parse().expect("a number"));
    let seeds = (number("FULL_SEED", 0u64)..).filter(|seed| plan_of(*seed).habits.full);
    let mut refused = 0;
    for seed in seeds.take(number("FULL_SEEDS", 1) as usize) {
        let outcome = run_with(seed, LogLevel::Error, CHAOS);
        println!("seed {seed}: {} answered, {} refused", outcome.answered, outcome.refused);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
        refused += outcome.refused;
    }
    assert!(refused > 0, "no device became full");
}
