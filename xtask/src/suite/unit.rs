//! The steps that run the test programs of the crates.
//!
//! A test that needs more than Cargo provides is marked `#[ignore]`, so `cargo test` reports it as not run. A
//! step of its own runs it where its needs are met.

use super::Outcome;
use super::job::Job;
use crate::cargo::{self, TestProgram};
use anyhow::ensure;
use std::path::Path;
use std::sync::Mutex;
use std::time::SystemTime;

pub fn build(job: &Job<'_>) -> anyhow::Result<Outcome> {
    Ok(Outcome::Passed(format!("{} test programs", programs(job)?.len())))
}

/// Runs every test that is not ignored. With `--quick` it leaves out programs that passed and were not rebuilt.
pub fn run(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let stamp = |program: &TestProgram| program.path.with_extension("passed");
    let is_unchanged = |program: &TestProgram| {
        job.args.quick && modified(&stamp(program)) > modified(&program.path)
    };
    let (unchanged, changed): (Vec<_>, Vec<_>) = programs(job)?.into_iter().partition(is_unchanged);
    let (queue, results) = (Mutex::new(changed.iter()), Mutex::new(Vec::new()));
    let work = || {
        let next = || queue.lock().expect("no worker panics").next();
        while let Some(program) = next() {
            let _ = std::fs::remove_file(stamp(program));
            let result = run_program(job, program, &[]).and_then(|count| {
                Ok(std::fs::write(stamp(program), count.to_string()).map(|()| count)?)
            });
            results.lock().expect("no worker panics").push((program.name.as_str(), result.ok()));
        }
    };
    // Most programs end with one long test, so a second one runs meanwhile.
    std::thread::scope(|scope| {
        scope.spawn(work);
        work();
    });
    let results = results.into_inner().expect("no worker panics");
    let passed: u32 = results.iter().filter_map(|(_, count)| *count).sum();
    let failed: Vec<&str> = results.iter().filter(|r| r.1.is_none()).map(|r| r.0).collect();
    let unchanged = unchanged.len();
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
