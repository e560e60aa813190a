//! OSDs come and go while clients write all the time: members are filled while others serve.

use std::time::Duration;
use types::node::LogLevel;

const SEEDS: std::ops::Range<u64> = 0..2;
const CHAOS: Duration = Duration::from_secs(12);

#[test]
fn members_are_filled_while_clients_write() {
    let first = std::env::var("FILL_SEED").map_or(SEEDS.start, |s| s.parse().expect("a number"));
    let count = std::env::var("FILL_SEEDS").map_or(SEEDS.end, |s| s.parse().expect("a number"));
    for seed in first..first + count {
        let outcome = sim::scenario::run_plan(seed, LogLevel::Error, CHAOS, |plan| {
            (plan.osds, plan.size, plan.only_restarts) = (3, 3, true);
            plan.habits.objects = 12;
            plan.habits.rest_max = Duration::from_millis(5);
            plan.weather.disk_delay = Duration::from_millis(3);
            plan.calm_ms_max = 3000;
        });
        println!("seed {seed}: {} answered, {} crashes", outcome.answered, outcome.crashes);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
