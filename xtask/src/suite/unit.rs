//! The steps that run the test programs of the crates.
//!
//! A test that needs more than Cargo provides is marked `#[ignore]`, so `cargo test` reports it as not run. A
//! step of its own runs it where its needs are met.

use super::Outcome;
use super::job::Job;
use crate::cargo::{self, TestProgram};
use anyhow::ensure;
use std::path::Path;
use std::time::SystemTime;

pub fn build(job: &Job<'_>) -> anyhow::Result<Outcome> {
    Ok(Outcome::Passed(format!("{} test programs", programs(job)?.len())))
}

/// Runs every test that is not ignored. With `--quick` it leaves out programs that passed and were not rebuilt.
pub fn run(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let (mut passed, mut unchanged, mut failed) = (0, 0, Vec::new());
    for program in programs(job)? {
        let stamp = program.path.with_extension("passed");
        if job.args.quick && modified(&stamp) > modified(&program.path) {
            unchanged += 1;
            continue;
        }
        let _ = std::fs::remove_file(&stamp);
        match run_program(job, &program, &[]) {
            Ok(count) => {
                std::fs::write(stamp, count.to_string())?;
                passed += count;
            }
            Err(_) => failed.push(program.name),
        }
    }
    ensure!(failed.is_empty(), "tests failed in {}", failed.join(", "));
    Ok(Outcome::Passed(match unchanged {
        0 => format!("{passed} tests"),
        _ => format!("{passed} tests; {unchanged} programs have not changed since they passed"),
    }))
}

/// Runs the ignored tests of the programs with these names. Each program must have some.
pub fn run_ignored(job: &Job<'_>, names: &[&str]) -> anyhow::Result<Outcome> {
    let programs = programs(job)?;
    let mut passed = 0;
    for name in names {
        let before = passed;
        for program in programs.iter().filter(|program| program.name == *name) {
            passed += run_program(job, program, &["--ignored"])?;
        }
        ensure!(passed > before, "no ignored test of {name} has run");
    }
    Ok(Outcome::Passed(format!("{passed} tests")))
}

fn programs(job: &Job<'_>) -> anyhow::Result<Vec<TestProgram>> {
    cargo::test_programs(&job.output(job.command("cargo")?.args(cargo::BUILD_TESTS))?)
}

/// Runs a test program as Cargo does, and returns how many tests passed.
fn run_program(job: &Job<'_>, program: &TestProgram, args: &[&str]) -> anyhow::Result<u32> {
    let mut command = job.command(&program.path)?;
    command.arg("--quiet").args(args).current_dir(&program.directory);
    let text = job.output(command.env("CARGO_MANIFEST_DIR", &program.directory))?;
    let result = text.lines().rev().find_map(|line| line.strip_prefix("test result: ok. "));
    let result = result.unwrap_or_default();
    job.log(&format!("{}: {result}", program.name))?;
    Ok(result.split(' ').next().unwrap_or_default().parse()?)
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|metadata| metadata.modified()).ok()
}
