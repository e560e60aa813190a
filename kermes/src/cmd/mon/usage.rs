//! Runs the surveys of `mon::image_usage` while this monitor leads.

use super::rbd::{self, Client, Program};
use anyhow::{Context, Result, ensure};
use mon::Monitor;
use mon::image_table::surveys::Survey;
use mon::image_table::table::{Finding, FoundImage, Size};
use mon::image_usage::{self, entity};
use runtime::LogSink;
use runtime::clock::Clock;
use runtime::tokio_driver::Handle;
use serde_json::Value;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use types::PoolId;
use types::node::LogLevel;
use types::time::Now;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// The surveys that run at a time. One waits while a PG of its pool is down.
const THREADS: usize = 4;
/// The findings of one turn of the monitor, which takes about 2 ms for them.
const FINDINGS_PER_TURN: usize = 500;
/// The monitor polls its sockets only when it has nothing else to do.
const TURN_PAUSE: Duration = Duration::from_millis(1);

/// Starts the threads. They end when the monitor does.
pub fn spawn(monitor: &Handle<Monitor>, logger: impl FnOnce() -> LogSink + Clone + Send + 'static) {
    for _ in 0..THREADS {
        let (monitor, logger) = (monitor.clone(), logger.clone());
        std::thread::spawn(move || work(&monitor, logger()));
    }
}

fn work(monitor: &Handle<Monitor>, mut log: LogSink) {
    while let Some(due) = rbd::ask(monitor, Monitor::due_survey) {
        let Some(survey) = due else {
            std::thread::sleep(POLL_EVERY);
            continue;
        };
        let result = run(monitor, survey);
        if let Err(error) = &result {
            let text = format!("cannot measure the images of pool {}: {error:#}", survey.pool);
            log(Clock::new().now(), LogLevel::Warn, &text);
        }
        let has_succeeded = result.is_ok();
        rbd::ask(monitor, move |monitor, now| monitor.end_survey(now, survey, has_succeeded));
    }
}

fn run(monitor: &Handle<Monitor>, survey: Survey) -> Result<()> {
    let prepare = move |monitor: &mut Monitor, _| {
        let s = monitor.services();
        (Client::new(s, &entity()), s.osd.map().pool_name(survey.pool).map(str::to_owned))
    };
    let (client, pool) = rbd::ask(monitor, prepare).context("the monitor has stopped")?;
    let place = rbd::place(&pool.context("it was deleted")?, "");
    let mut child = client.spawn(Program::Kermes, &["du", "--sums", "--format=json"], &place)?;

    // Both pipes are read at once, because the warnings about many images could fill theirs.
    let (output, errors) = (child.stdout.take(), child.stderr.take());
    let errors = std::thread::spawn(|| errors.and_then(|it| std::io::read_to_string(it).ok()));
    let (sender, closed) = mpsc::channel();
    std::thread::spawn(move || sender.send(output.and_then(|it| std::io::read_to_string(it).ok())));
    let is_wanted = move |monitor: &mut Monitor, now: Now| {
        monitor.leads(now.mono) && image_usage::is_wanted(monitor.services(), survey)
    };
    let output = loop {
        match closed.recv_timeout(POLL_EVERY) {
            Err(RecvTimeoutError::Timeout) if rbd::ask(monitor, is_wanted) == Some(true) => {}
            Err(RecvTimeoutError::Timeout) => drop(child.kill()),
            ended => break ended.ok().flatten().unwrap_or_default(),
        }
    };
    let (status, errors) = (child.wait()?, errors.join().ok().flatten().unwrap_or_default());
    // It also fails if it could not count one image, and then has printed all the others.
    ensure!(!output.is_empty(), "{status}: {}", errors.lines().last().unwrap_or_default());

    let findings = findings(&serde_json::from_str(&output)?).context("unexpected output")?;
    for some in findings.chunks(FINDINGS_PER_TURN).map(<[Finding]>::to_vec) {
        rbd::ask(monitor, move |monitor, _| monitor.on_findings(survey, some));
        std::thread::sleep(TURN_PAUSE);
    }
    Ok(())
}

/// Reads the output of `kermes rbd du --sums`. A namespace gets no size if a part is missing.
fn findings(output: &Value) -> Option<Vec<Finding>> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let size = |row: &Value| {
        let [used, provisioned] = ["used_size", "provisioned_size"].map(|key| row[key].as_u64());
        Some(Size { used: used?, provisioned: provisioned? })
    };
    let mut all = Vec::new();
    for of_namespace in output["namespaces"].as_array()? {
        let namespace = text(&of_namespace["name"])?;
        for row in of_namespace["images"].as_array()? {
            let image = Some(FoundImage {
                id: text(&row["id"])?,
                name: text(&row["name"]).filter(|_| row["trash"] == false),
                data_pool: PoolId(row["data_pool_id"].as_i64()?),
            });
            all.push(Finding { namespace: namespace.clone(), image, size: size(row)? });
        }
        if of_namespace["complete"] == true {
            all.push(Finding { namespace, image: None, size: size(of_namespace)? });
        }
    }
    Some(all)
}
