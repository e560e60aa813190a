//! A few worlds with an erasure-coded pool. `sim --erasure` runs more.

use std::time::Duration;
use types::node::LogLevel;

const CHAOS: Duration = Duration::from_secs(10);

#[test]
fn erasure_coded_pools_keep_their_data_under_chaos() {
    for seed in 1..4 {
        let encode = |plan: &mut _| sim::plan::encode(plan, seed);
        let outcome = sim::scenario::run_plan(seed, LogLevel::Error, CHAOS, encode);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
