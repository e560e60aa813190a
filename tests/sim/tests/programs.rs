//! Worlds with all client programs, few other requests, and the faults that the programs are most sensitive to.

use sim::plan::{Fault, Plan, Program};
use std::time::Duration;
use types::node::LogLevel;

const CHAOS: Duration = Duration::from_secs(40);

fn focus(plan: &mut Plan) {
    plan.programs = Program::ALL.into();
    plan.faults = vec![Fault::OsdCrashes, Fault::Pause, Fault::Cut, Fault::Island];
    plan.calm_ms_max = 6_000;
    plan.splits = true;
    plan.scrubs = false;
    plan.weather.break_once_in = 100;
    plan.weather.read_error_once_in = 0;
    plan.habits.read_errors = false;
    plan.habits.bytes_max = 2_000;
    plan.habits.rest_max = Duration::from_secs(5);
}

#[test]
fn programs_get_their_guarantees() {
    for seed in 0..6 {
        let outcome = sim::scenario::run_plan(seed, LogLevel::Error, CHAOS, focus);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
