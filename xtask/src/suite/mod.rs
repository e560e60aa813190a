//! `cargo xtask test`: which steps run, side by side, and the report of how they ended.

mod install;
mod job;
mod lint;
mod needs;
mod schedule;
mod steps;
mod unit;

use anyhow::ensure;
use clap::Args;
use job::{Job, Scratch};
use schedule::Schedule;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use steps::{STEPS, Step, Suite};

/// The end of a failed step's log that is printed.
const LOG_LINES_SHOWN: usize = 80;
/// The interval at which the steps in progress are named while none ends.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub struct TestArgs {
    /// Install what the tests use while the compiler runs (as root, with apt-get). A program that
    /// is missing afterwards is a failure.
    #[arg(long)]
    install_deps: bool,
    /// The everyday check: style, the unit tests that were rebuilt since they last passed, a few
    /// seeds and one cluster.
    #[arg(long, conflicts_with = "long")]
    quick: bool,
    /// Also run what takes hours: virtual machines, the package, upgrades from released versions,
    /// the long store tests and the mutants.
    #[arg(long)]
    long: bool,
    /// Run only these steps, separated by commas, and the builds that they need.
    #[arg(long, value_name = "STEP,..", value_delimiter = ',')]
    only: Vec<String>,
    /// List the steps and stop.
    #[arg(long)]
    list: bool,
    /// Steps with clusters that run at once [default: twice the number of CPUs, at most 8].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    clusters: Option<u16>,
    /// Worlds to simulate [default: 16; 4 with --quick, 40 with --long].
    #[arg(long, value_name = "N")]
    seeds: Option<u32>,
    /// Rounds of killing daemons under load.
    #[arg(long, value_name = "N", default_value_t = 6)]
    crash_rounds: u32,
    /// How long clients send mutated requests, in seconds.
    #[arg(long, value_name = "N", default_value_t = 20)]
    stranger_seconds: u64,
}

impl TestArgs {
    fn suite(&self) -> Suite {
        match (self.quick, self.long) {
            (true, _) => Suite::Quick,
            (_, true) => Suite::Long,
            _ => Suite::Full,
        }
    }

    /// Returns the steps to run, in the order of [`STEPS`].
    fn selection(&self) -> anyhow::Result<Vec<&'static Step>> {
        let mut names = Vec::new();
        for name in &self.only {
            names.push(steps::named(name)?.name);
        }
        if names.is_empty() {
            names.extend(STEPS.iter().filter(|s| s.suite <= self.suite()).map(|s| s.name));
        }
        // A step depends only on steps above it, so one pass from the end finds them all.
        for step in STEPS.iter().rev() {
            if names.contains(&step.name) {
                names.extend(step.after);
            }
        }
        let is_selected = |step: &&Step| match step.name {
            steps::INSTALL => self.install_deps,
            name => names.contains(&name),
        };
        Ok(STEPS.iter().filter(is_selected).collect())
    }
}

/// How a step ended, with one line of detail.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Outcome {
    Passed(String),
    Skipped(String),
    Failed(String),
}

/// The result of one step.
struct Report {
    step: &'static Step,
    outcome: Outcome,
    took: Duration,
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (word, text) = match &self.outcome {
            Outcome::Passed(text) => ("ok", text),
            Outcome::Skipped(text) => ("skipped", text),
            Outcome::Failed(text) => ("FAILED", text),
        };
        write!(f, "{:<20} {word:<8} {:>5} s  {text}", self.step.name, self.took.as_secs())
    }
}

pub fn test(args: &TestArgs) -> anyhow::Result<()> {
    if args.list {
        for step in STEPS {
            println!("{:<20} {:<8} {}", step.name, step.suite.flag(), step.about);
        }
        return Ok(());
    }
    let begin = Instant::now();
    let interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, interrupted.clone())?;
    }
    let reports = run_all(args, &interrupted)?;
    ensure!(!interrupted.load(Ordering::Relaxed), "the tests were interrupted");
    println!();
    reports.iter().for_each(|report| println!("{report}"));
    let count = |is: fn(&Outcome) -> bool| reports.iter().filter(|r| is(&r.outcome)).count();
    let passed = count(|outcome| matches!(outcome, Outcome::Passed(_)));
    let skipped = count(|outcome| matches!(outcome, Outcome::Skipped(_)));
    let failed = reports.len() - passed - skipped;
    let seconds = begin.elapsed().as_secs();
    println!("\n{} min {} s in all", seconds / 60, seconds % 60);
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    ensure!(failed == 0, "{failed} steps failed");
    Ok(())
}

/// Runs each selected step on a thread of its own as soon as the schedule allows it.
fn run_all(args: &TestArgs, interrupted: &AtomicBool) -> anyhow::Result<Vec<Report>> {
    let cpus = std::thread::available_parallelism()?.get();
    let clusters = args.clusters.map_or((2 * cpus).min(8), usize::from);
    let mut schedule = Schedule::new(args.selection()?, clusters);
    let scratch = &Scratch::new()?;
    let mut reports: Vec<Report> = Vec::new();
    let (sender, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        loop {
            while let Some(step) =
                (!interrupted.load(Ordering::Relaxed)).then(|| schedule.start_next()).flatten()
            {
                let did_not_pass = |name: &&str| {
                    let is_it = |report: &&Report| report.step.name == *name;
                    reports.iter().filter(is_it).any(|r| !matches!(r.outcome, Outcome::Passed(_)))
                };
                let blocker = step.after.iter().copied().find(did_not_pass);
                let sender = sender.clone();
                scope.spawn(move || {
                    let begin = Instant::now();
                    let outcome = match blocker {
                        Some(name) => Outcome::Skipped(format!("the step {name} did not pass")),
                        None => run_one(step, args, scratch, interrupted),
                    };
                    let _ = sender.send(Report { step, outcome, took: begin.elapsed() });
                });
            }
            if schedule.running().is_empty() {
                break;
            }
            let Ok(report) = ended.recv_timeout(PROGRESS_INTERVAL) else {
                println!("running: {}", schedule.running().join(", "));
                continue;
            };
            if matches!(report.outcome, Outcome::Failed(_)) && !interrupted.load(Ordering::Relaxed)
            {
                print_log(report.step);
            }
            println!("{report}");
            schedule.end(report.step);
            reports.push(report);
        }
    });
    reports.sort_by_key(|report| STEPS.iter().position(|step| step.name == report.step.name));
    Ok(reports)
}

fn run_one(step: &Step, args: &TestArgs, scratch: &Scratch, interrupted: &AtomicBool) -> Outcome {
    if let Some(need) = step.needs.iter().find(|need| !need.is_met()) {
        return match args.install_deps && need.is_installable() {
            true => Outcome::Failed(format!("{need}, even after --install-deps")),
            false => Outcome::Skipped(need.to_string()),
        };
    }
    let run = || {
        let job = Job::start(step, args, scratch, interrupted)?;
        // A panic must end in a report too, or the run would wait for this step forever.
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| (step.run)(&job)));
        let cleaned = job.clean_up();
        match outcome.unwrap_or_else(|_| Ok(Outcome::Failed("it panicked".into())))? {
            failed @ Outcome::Failed(_) => Ok(failed),
            outcome => cleaned.map(|()| outcome),
        }
    };
    run().unwrap_or_else(|e: anyhow::Error| Outcome::Failed(format!("{e:#}")))
}

fn print_log(step: &Step) {
    let path = job::log_path(step);
    let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    println!("---- the end of {}", path.display());
    println!("{}\n----", lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn selected(line: &str) -> Vec<&'static str> {
        #[derive(Parser)]
        struct Line {
            #[command(flatten)]
            args: TestArgs,
        }
        let args = Line::parse_from(line.split(' ')).args;
        args.selection().unwrap().iter().map(|step| step.name).collect()
    }

    #[test]
    fn a_named_step_brings_the_builds_that_it_needs() {
        assert_eq!(selected("test --only library"), ["build", "build-tests", "library"]);
        assert_eq!(selected("test --only sim --install-deps"), ["install", "build", "sim"]);
    }

    #[test]
    fn each_suite_contains_the_smaller_one() {
        let (quick, full, long) =
            (selected("test --quick"), selected("test"), selected("test --long"));
        assert!(quick.iter().all(|name| full.contains(name)) && !quick.contains(&"chaos"));
        assert!(full.iter().all(|name| long.contains(name)) && !full.contains(&"package"));
        assert_eq!(long.len() + 1, STEPS.len(), "all but the installation");
    }
}
