//! Runs the rounds of scheduled snapshots (`mon::manager::rounds`) while this monitor leads.
//!
//! A round is one process of `kermes rbd`. It is not killed when another monitor takes over,
//! because guests would then wait for its locks. Two rounds may run side by side.

use super::rbd::{self, Client};
use anyhow::{Result, ensure};
use mon::Monitor;
use mon::manager::rounds::{Report, Round};
use mon::manager::schedules::Task;
use runtime::LogSink;
use runtime::clock::Clock;
use runtime::tokio_driver::Handle;
use std::time::Duration;
use types::node::LogLevel;
use types::time::Now;

const TASK: Task = Task::Snapshot;
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Starts the thread. It ends when the monitor does.
pub fn spawn(monitor: Handle<Monitor>, logger: impl FnOnce() -> LogSink + Send + 'static) {
    std::thread::spawn(move || {
        let (clock, mut log) = (Clock::new(), logger());
        while let Some(work) = rbd::ask(&monitor, begin) {
            if let Some((round, client)) = work {
                let reports = run(&client, &round).unwrap_or_else(|error| {
                    let failed = Report { error: Some(format!("{error:#}")), ..Report::default() };
                    vec![failed; round.jobs.len()]
                });
                let mut errors = reports.iter().filter_map(|report| report.error.as_ref());
                if let Some(first) = errors.next() {
                    let text = format!("{} snapshot schedule(s) fail: {first}", errors.count() + 1);
                    log(clock.now(), LogLevel::Warn, &text);
                }
                monitor.call(move |monitor, now, _| end(monitor, now, round, reports));
            }
            std::thread::sleep(POLL_EVERY);
        }
    });
}

fn begin(monitor: &mut Monitor, now: Now) -> Option<(Round, Client)> {
    let round = monitor.begin_round(now)?;
    for job in &round.jobs {
        monitor.orphans().begin_check(TASK, job.due.level.clone());
    }
    Some((round, Client::new(monitor.services(), &TASK.entity())))
}

fn run(client: &Client, round: &Round) -> Result<Vec<Report>> {
    let output = client.feed(&["snap", "schedule", "run"], &serde_json::to_vec(round)?)?;
    let reports: Vec<Report> = serde_json::from_slice(&output)?;
    ensure!(reports.len() == round.jobs.len(), "the round has not reported on every schedule");
    Ok(reports)
}

fn end(monitor: &mut Monitor, now: Now, round: Round, reports: Vec<Report>) {
    for (job, report) in round.jobs.into_iter().zip(reports) {
        monitor.orphans().end_check(TASK, job.due.level.clone(), report.is_orphan);
        monitor.rounds().end(now.mono, job.due.level, report);
    }
}
