//! Worlds with all client programs, few other requests, and the faults that the programs are most sensitive to.

use sim::plan::{Fault, Plan, Program};
use sim::world::Weather;
use std::time::Duration;
use types::node::LogLevel;

const CHAOS: Duration = Duration::from_secs(40);

fn focus(plan: &mut Plan) {
    plan.programs = Program::GENERAL.into();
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

#[test]
fn races_and_interruptions_lose_no_data() {
    let outcome = sim::scenario::run_plan(0, LogLevel::Error, CHAOS / 4, |plan| {
        focus(plan);
        plan.programs = vec![
            Program::PoolMoves,
            Program::Copies,
            Program::Comparisons,
            Program::ImageOperations,
        ];
        plan.osds = 4;
        plan.splits = false;
        plan.shrinks_bounds = true;
    });
    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
}

/// `BACKUP_SEEDS=N` runs N worlds from seed `BACKUP_SEED` on. They are calm, so that the programs reach their last steps.
#[test]
fn backups_restore_exactly() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse().expect(name));
    let first: u64 = number("BACKUP_SEED").unwrap_or(0);
    let seeds = first..first + number("BACKUP_SEEDS").unwrap_or(2);
    let run = |seed| {
        let outcome = sim::scenario::run_plan(seed, LogLevel::Error, CHAOS, |plan| {
            focus(plan);
            plan.programs = vec![Program::Backups, Program::Mirroring, Program::Migrations];
            plan.faults.clear();
            plan.weather = Weather::calm();
            plan.splits = false;
        });
        outcome.failures.into_iter().map(move |failure| format!("seed {seed}: {failure}"))
    };
    let failures: Vec<String> = seeds.flat_map(run).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

/// `SCHEDULE_SEEDS=N` runs N worlds. A killed client's locks last 30 s, so they are long and calm.
#[test]
fn a_schedule_survives_the_death_of_its_client() {
    for seed in 0..std::env::var("SCHEDULE_SEEDS").map_or(1, |text| text.parse().unwrap()) {
        let outcome =
            sim::scenario::run_plan(seed, LogLevel::Error, Duration::from_mins(3), |plan| {
                focus(plan);
                plan.programs = vec![Program::Schedules];
                plan.faults.clear();
                plan.weather = Weather::calm();
                plan.splits = false;
            });
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
