//! A few worlds in which the operator moves PGs, with a pool of each kind. `sim --drain` runs more.

use types::node::LogLevel;

#[test]
fn no_change_of_the_map_reduces_redundancy_or_availability() {
    for seed in 0..2 {
        let outcome = sim::drain::run(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
