//! `cargo xtask test`: which steps run, side by side, and the report of how they ended.

mod ceph;
mod install;
mod job;
mod ledger;
mod lint;
mod needs;
mod schedule;
mod sim;
mod steps;
mod unit;

use anyhow::ensure;
pub use ceph::export_releases;
use clap::Args;
use job::{Job, Scratch, Stop};
use ledger::{Ledger, Pass};
use schedule::Schedule;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use steps::{STEPS, Step, Suite};

/// The end of a failed step's log that is printed.
const LOG_LINES_SHOWN: usize = 80;
const LOG_LINES_REPEATED: usize = 12;
/// The interval at which the steps in progress are named while none ends.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub struct TestArgs {
    /// Install what the tests use while the compiler runs (as root, with apt-get). A program that
    /// is missing afterwards is a failure.
    #[arg(long)]
    install_deps: bool,
    /// Stop after the installation.
    #[arg(long, requires = "install_deps")]
    install_only: bool,
    /// The everyday check: style, the unit tests that were rebuilt since they last passed, a few
    /// seeds and one cluster.
    #[arg(long, conflicts_with = "long")]
    quick: bool,
    /// Also run what takes hours: virtual machines, the package, upgrades from released versions,
    /// the long store tests, 10,000 simulated worlds and the mutants.
    #[arg(long)]
    long: bool,
    /// Run only these steps, separated by commas, and the builds that they need.
    #[arg(long, value_name = "STEP,..", value_delimiter = ',')]
    only: Vec<String>,
    /// Leave out these steps, separated by commas, unless others need them.
    #[arg(long, value_name = "STEP,..", value_delimiter = ',')]
    skip: Vec<String>,
    /// Leave out the steps that have passed on the current commit, or on any since COMMIT.
    #[arg(long, value_name = "COMMIT", num_args = 0..=1, default_missing_value = "HEAD")]
    resume: Option<String>,
    /// Stop after this time, such as 45m or 2h, and print the steps that are left for --resume.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    budget: Option<Duration>,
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

    fn seeds(&self) -> u32 {
        self.seeds.unwrap_or(match self.suite() {
            Suite::Quick => 4,
            Suite::Full => 16,
            Suite::Long => 40,
        })
    }

    /// Returns the value of the option that sets how much a step does, or 0 if it has none.
    fn size(&self, step: &Step) -> u64 {
        match step.name {
            "sim" => self.seeds().into(),
            "crash" => self.crash_rounds.into(),
            "strangers" => self.stranger_seconds,
            _ => 0,
        }
    }

    /// Returns the steps that were asked for and those that they need, in the order of [`STEPS`].
    fn selection(&self) -> anyhow::Result<Vec<&'static Step>> {
        self.selection_without(|_| false)
    }

    /// Returns the selection without the steps that are done, unless one that is not done needs them.
    fn selection_without(
        &self,
        is_done: impl Fn(&Step) -> bool,
    ) -> anyhow::Result<Vec<&'static Step>> {
        let mut names = Vec::new();
        for name in &self.only {
            names.push(steps::named(name)?.name);
        }
        if names.is_empty() {
            names.extend(STEPS.iter().filter(|s| s.suite <= self.suite()).map(|s| s.name));
        }
        for name in &self.skip {
            let skipped = steps::named(name)?.name;
            names.retain(|name| *name != skipped);
        }
        names.retain(|name| !steps::named(name).is_ok_and(&is_done));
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
    /// The time budget did not suffice for it.
    Left(String),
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
            Outcome::Left(text) => ("left", text),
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
    let mut ledger = Ledger::open(crate::cargo::target().join("test-passes.json"))?;
    let (steps, mut reports) = resume(args, &ledger)?;
    reports.extend(run_all(args, steps, &mut ledger, &interrupted)?);
    ensure!(!interrupted.load(Ordering::Relaxed), "the tests were interrupted");
    reports.sort_by_key(|report| STEPS.iter().position(|step| step.name == report.step.name));
    println!();
    let (failures, others): (Vec<_>, Vec<_>) =
        reports.iter().partition(|report| matches!(report.outcome, Outcome::Failed(_)));
    others.iter().for_each(|report| println!("{report}"));
    // Failures come last, because a reader may have only the end of the output.
    failures.iter().for_each(|report| print_log(report.step, LOG_LINES_REPEATED));
    failures.iter().for_each(|report| println!("{report}"));
    let count = |is: fn(&Outcome) -> bool| reports.iter().filter(|r| is(&r.outcome)).count();
    let passed = count(|outcome| matches!(outcome, Outcome::Passed(_)));
    let skipped = count(|outcome| matches!(outcome, Outcome::Skipped(_)));
    let failed = count(|outcome| matches!(outcome, Outcome::Failed(_)));
    let left = count(|outcome| matches!(outcome, Outcome::Left(_)));
    let seconds = begin.elapsed().as_secs();
    println!("\n{} min {} s in all", seconds / 60, seconds % 60);
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    ensure!(failed == 0, "{failed} steps failed");
    ensure!(left == 0, "{left} steps are left; the same command with --resume runs them");
    Ok(())
}

/// Divides the selection into the steps to run, and reports of those that `--resume` takes from the ledger.
fn resume(args: &TestArgs, ledger: &Ledger) -> anyhow::Result<(Vec<&'static Step>, Vec<Report>)> {
    let commits = args.resume.as_deref().map_or(Ok(Vec::new()), ledger::commits_since)?;
    let pass = |step: &Step| ledger.pass(step.name, &commits, args.size(step));
    let steps = args.selection_without(|step| args.install_only || pass(step).is_some())?;
    let earlier = args.selection()?.into_iter().filter_map(|step| {
        let pass = pass(step).filter(|_| steps.iter().all(|other| other.name != step.name))?;
        let outcome = Outcome::Passed(format!("(on {:.8}) {}", pass.commit, pass.summary));
        Some(Report { step, outcome, took: Duration::from_secs(pass.seconds) })
    });
    let earlier = earlier.collect();
    Ok((steps, earlier))
}

/// Runs each step on a thread of its own as soon as the schedule allows it, and records how it ended.
fn run_all(
    args: &TestArgs,
    steps: Vec<&'static Step>,
    ledger: &mut Ledger,
    interrupted: &AtomicBool,
) -> anyhow::Result<Vec<Report>> {
    let commit = ledger::clean_commit();
    let stop = &Stop { interrupted, budget_end: args.budget.map(|time| Instant::now() + time) };
    let cpus = std::thread::available_parallelism()?.get();
    let clusters = args.clusters.map_or((2 * cpus).min(8), usize::from);
    let mut schedule = Schedule::new(steps, clusters);
    let scratch = &Scratch::new()?;
    let mut reports: Vec<Report> = Vec::new();
    let (sender, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        loop {
            while let Some(step) =
                (!interrupted.load(Ordering::Relaxed)).then(|| schedule.start_next()).flatten()
            {
                let refusal = refusal(step, &reports, ledger.seconds(step.name), stop);
                let sender = sender.clone();
                scope.spawn(move || {
                    let begin = Instant::now();
                    let outcome = refusal.unwrap_or_else(|| run_one(step, args, scratch, stop));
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
                print_log(report.step, LOG_LINES_SHOWN);
            }
            println!("{report}");
            // A pass is not the commit's if the tree has changed during the run.
            let commit = commit.clone().filter(|_| commit == ledger::clean_commit());
            if !interrupted.load(Ordering::Relaxed)
                && let Err(error) = record(ledger, &report, commit, args)
            {
                println!("{error:#}");
            }
            schedule.end(report.step);
            reports.push(report);
        }
    });
    Ok(reports)
}

/// Returns the outcome of a step that must not start: one that it needs has not passed, or the budget is too short.
fn refusal(
    step: &Step,
    ended: &[Report],
    seconds: Option<u64>,
    stop: &Stop<'_>,
) -> Option<Outcome> {
    for report in ended.iter().filter(|report| step.after.contains(&report.step.name)) {
        let reason = format!("the step {} did not pass", report.step.name);
        match report.outcome {
            Outcome::Passed(_) => {}
            Outcome::Left(_) => return Some(Outcome::Left(reason)),
            _ => return Some(Outcome::Skipped(reason)),
        }
    }
    // A step that others need keeps its work, so its last duration says little about the next.
    let is_needed =
        step.name == steps::INSTALL || STEPS.iter().any(|s| s.after.contains(&step.name));
    let seconds = seconds.filter(|_| !is_needed);
    let time = Duration::from_secs(seconds.unwrap_or_default());
    (!stop.budget_allows(time))
        .then(|| Outcome::Left(seconds.map_or_else(String::new, |s| format!("it last took {s} s"))))
}

fn record(
    ledger: &mut Ledger,
    report: &Report,
    commit: Option<String>,
    args: &TestArgs,
) -> anyhow::Result<()> {
    match (&report.outcome, commit) {
        (Outcome::Passed(summary), Some(commit)) => {
            let (size, seconds) = (args.size(report.step), report.took.as_secs());
            ledger
                .record(report.step.name, Pass { commit, size, seconds, summary: summary.clone() })
        }
        (Outcome::Failed(_), _) => ledger.forget(report.step.name),
        _ => Ok(()),
    }
}

fn run_one(step: &Step, args: &TestArgs, scratch: &Scratch, stop: &Stop<'_>) -> Outcome {
    if let Some(need) = step.needs.iter().find(|need| !need.is_met()) {
        return match args.install_deps && need.is_installable() {
            true => Outcome::Failed(format!("{need}, even after --install-deps")),
            false => Outcome::Skipped(need.to_string()),
        };
    }
    let run = || {
        let job = Job::start(step, args, scratch, stop)?;
        // A panic must end in a report too, or the run would wait for this step forever.
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| (step.run)(&job)));
        let is_over_budget = job.was_over_budget();
        let cleaned = job.clean_up();
        if is_over_budget {
            return Ok(Outcome::Left("it was stopped at the end of the budget".into()));
        }
        match outcome.unwrap_or_else(|_| Ok(Outcome::Failed("it panicked".into())))? {
            failed @ Outcome::Failed(_) => Ok(failed),
            outcome => cleaned.map(|()| outcome),
        }
    };
    run().unwrap_or_else(|e: anyhow::Error| Outcome::Failed(format!("{e:#}")))
}

fn print_log(step: &Step, count: usize) {
    let path = job::log_path(step);
    let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    println!("---- the end of {}", path.display());
    println!("{}\n----", lines[lines.len().saturating_sub(count)..].join("\n"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn parse(line: &str) -> TestArgs {
        #[derive(Parser)]
        struct Line {
            #[command(flatten)]
            args: TestArgs,
        }
        Line::parse_from(line.split(' ')).args
    }

    fn selected(line: &str) -> Vec<&'static str> {
        parse(line).selection().unwrap().iter().map(|step| step.name).collect()
    }

    #[test]
    fn resuming_builds_again_only_for_the_steps_that_are_left() {
        let left = parse("test --long").selection_without(|step| step.name != "sim").unwrap();
        assert_eq!(left.iter().map(|step| step.name).collect::<Vec<_>>(), ["build", "sim"]);
    }

    #[test]
    fn a_step_that_cannot_end_within_the_budget_is_left() {
        let budget_end = Some(Instant::now() + Duration::from_secs(3600));
        let stop = Stop { interrupted: &AtomicBool::new(false), budget_end };
        let (build, sim) = (steps::named("build").unwrap(), steps::named("sim").unwrap());
        let is_left = |outcome| matches!(outcome, Some(Outcome::Left(_)));
        assert!(is_left(refusal(sim, &[], Some(4000), &stop)));
        assert_eq!(refusal(sim, &[], Some(60), &stop), None);
        assert_eq!(refusal(build, &[], Some(4000), &stop), None);
        let built = Report { step: build, outcome: Outcome::Left("".into()), took: Duration::ZERO };
        assert!(is_left(refusal(sim, &[built], None, &stop)));
    }

    #[test]
    fn a_named_step_brings_the_builds_that_it_needs() {
        assert_eq!(selected("test --only library"), ["build", "build-tests", "library"]);
        assert_eq!(selected("test --only sim --install-deps"), ["install", "build", "sim"]);
        assert_eq!(selected("test --only sim,unit --skip unit,build"), ["build", "sim"]);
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
