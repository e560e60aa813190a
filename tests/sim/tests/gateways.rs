//! A few worlds in which hosts use an image through two NVMe-oF gateways. `sim --nvmeof` runs more.

use types::node::LogLevel;

#[test]
fn blocks_and_snapshots_stay_linearizable_across_failovers() {
    // In the last two, a host resets a path whose gateway has a backlog.
    for seed in (0..40).chain([72, 132]) {
        let outcome = sim::gateways::run(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
