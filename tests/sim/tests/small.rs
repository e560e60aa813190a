//! A few small worlds. `sim --small` runs more.

use types::node::LogLevel;

#[test]
fn small_worlds_keep_what_their_pools_tolerate() {
    for seed in 0..12 {
        let outcome = sim::scenario::run_small(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
