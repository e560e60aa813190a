//! The steps that run the simulator.

use super::Outcome;
use super::job::Job;
use crate::cargo;
use anyhow::ensure;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The option of each kind of world, and its number of seeds in the step `sim-long`. The longest come first.
/// Ordinary worlds include those that fill up, split PGs, have failing drives, or have an erasure-coded pool,
/// and are enough for the check of rare states.
const CAMPAIGN: &[(&str, u32)] = &[
    ("--coverage", 5200),
    ("--unfound", 1000),
    ("--drain", 700),
    ("--sole-replica", 1500),
    ("--healthy", 1000),
    ("--rooms", 2000),
    ("--hosts", 2000),
    ("--sick", 390),
    ("--fleet", 60),
    ("--shares", 100),
    ("--nvmeof", 1500),
];

const SMALL_WORLDS: u32 = 100_000;

/// Divides the seeds among the CPUs, and returns whether all have passed.
fn divide(job: &Job<'_>, program: &Path, option: &str, seeds: u32) -> anyhow::Result<bool> {
    let parts = (std::thread::available_parallelism()?.get() as u32).clamp(1, seeds.max(1));
    let mut children = Vec::new();
    for index in 0..parts {
        let (first, end) = (seeds * index / parts, seeds * (index + 1) / parts);
        let range = [format!("--first={first}"), format!("--seeds={}", end - first)];
        children.push(job.command(program)?.arg(option).args(range).spawn()?);
    }
    let mut all_passed = true;
    for child in children {
        all_passed &= job.wait(child)?.success();
    }
    Ok(all_passed)
}

/// Runs each seed twice.
pub fn twice(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let seeds = job.args.seeds();
    let all_passed = divide(job, &cargo::program("sim"), "--twice", seeds)?;
    ensure!(all_passed, "seeds failed; `cargo run -p kermes-sim -- SEED` replays one");
    Ok(Outcome::Passed(format!("{seeds} seeds, each twice")))
}

pub fn nvmeof(job: &Job<'_>) -> anyhow::Result<Outcome> {
    job.run(cargo::program("sim"), &["--nvmeof", "--seeds=10000"])?;
    Ok(Outcome::Passed(String::new()))
}

/// Builds the simulator with a profile, and returns its path.
fn build(job: &Job<'_>, profile: &str) -> anyhow::Result<PathBuf> {
    job.run("cargo", &["build", "--profile", profile, "--package", "kermes-sim"])?;
    Ok(cargo::target().join(profile).join("sim"))
}

pub fn large(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let program = build(job, "release")?;
    job.run(&program, &["--scale=2000"])?;
    job.run(&program, &["--large", "--osds=300"])?;
    Ok(Outcome::Passed(String::new()))
}

/// Runs [`SMALL_WORLDS`] with all debug assertions, with the seeds divided among the CPUs.
pub fn small(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let all_passed = divide(job, &build(job, "campaign")?, "--small", SMALL_WORLDS)?;
    ensure!(all_passed, "seeds failed; `cargo run -p kermes-sim -- --small SEED` replays one");
    Ok(Outcome::Passed(format!("{SMALL_WORLDS} seeds")))
}

/// Runs [`CAMPAIGN`] with all debug assertions, one kind of world on each CPU.
pub fn campaign(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let program = build(job, "campaign")?;
    let (queue, failed) = (Mutex::new(CAMPAIGN.iter()), Mutex::new(Vec::new()));
    let work = || {
        let next = || queue.lock().expect("no worker panics").next();
        while let Some((option, seeds)) = next() {
            let run = || {
                let args = [option, "--seeds", &seeds.to_string()];
                job.log(&format!(
                    "sim {option}: {}",
                    job.output(job.command(&program)?.args(args))?
                ))
            };
            if run().is_err() {
                failed.lock().expect("no worker panics").push(*option);
            }
        }
    };
    let cpus = std::thread::available_parallelism()?.get();
    std::thread::scope(|scope| (0..cpus).for_each(|_| drop(scope.spawn(work))));
    let failed = failed.into_inner().expect("no worker panics");
    ensure!(failed.is_empty(), "seeds failed with {}", failed.join(", "));
    let seeds: u32 = CAMPAIGN.iter().map(|(_, seeds)| seeds).sum();
    Ok(Outcome::Passed(format!("{seeds} seeds of {} kinds of world", CAMPAIGN.len())))
}
