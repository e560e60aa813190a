//! A few worlds in which hosts use an image through two NVMe-oF gateways. `sim --nvmeof` runs more.

use types::node::LogLevel;

#[test]
fn blocks_and_snapshots_stay_linearizable_across_failovers() {
    for seed in 0..40 {
        let outcome = sim::gateways::run(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
