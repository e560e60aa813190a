//! Carries out the tasks of `ceph rbd task` (`mon::rbd_tasks`), one at a time, while this monitor leads.

use super::rbd::{self, Client, Program};
use anyhow::{Context, Result, bail};
use mon::Monitor;
use mon::rbd_tasks::{self, Action, Task, Work};
use runtime::LogSink;
use runtime::clock::Clock;
use runtime::tokio_driver::Handle;
use std::process::Child;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use types::errno::{EINVAL, ENOENT, EOPNOTSUPP};
use types::node::LogLevel;
use types::time::Now;

/// How often the thread looks for tasks, and checks that a running one was not canceled.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Starts the thread. It ends when the monitor does.
pub fn spawn(monitor: Handle<Monitor>, logger: impl FnOnce() -> LogSink + Send + 'static) {
    std::thread::spawn(move || {
        let (clock, mut log, worker) = (Clock::new(), logger(), Worker { monitor });
        while let Some(due) = worker.due() {
            if due.is_empty() {
                std::thread::sleep(POLL_EVERY);
            }
            for task in due.into_iter().filter(|task| worker.is_current(task)) {
                let result = worker.attempt(&task).map_err(|error| format!("{error:#}"));
                if let Ok(Some(why)) = &result {
                    let text = format!("rbd task {} is dropped: {why}", task.sequence);
                    log(clock.now(), LogLevel::Info, &text);
                }
                let result = result.map(drop);
                rbd::ask(&worker.monitor, |monitor, now| {
                    monitor.rbd_tasks().on_end(now.mono, task, result)
                });
            }
        }
    });
}

struct Worker {
    monitor: Handle<Monitor>,
}

impl Worker {
    fn due(&self) -> Option<Vec<Task>> {
        rbd::ask(&self.monitor, |monitor, now| {
            let s = monitor.services();
            if monitor.may_work(now.mono) {
                s.rbd_tasks.due(&s.config, now.mono)
            } else {
                Vec::new()
            }
        })
    }

    /// Whether a task should begin or continue: this monitor still leads, and the task was not canceled.
    fn is_current(&self, task: &Task) -> bool {
        let task = task.clone();
        let check = move |monitor: &mut Monitor, now: Now| {
            monitor.leads(now.mono) && task.is_queued(&monitor.services().config)
        };
        rbd::ask(&self.monitor, check) == Some(true)
    }

    /// Returns `Ok` if the task has ended, with the reason if there was nothing to do.
    fn attempt(&self, task: &Task) -> Result<Option<String>> {
        let (started, work) = (task.clone(), &task.work);
        let start = move |monitor: &mut Monitor, _| {
            monitor.rbd_tasks().on_start(&started);
            let s = monitor.services();
            let pool = s.osd.map().pool_name(started.work.pool).map(str::to_owned);
            (Client::new(s, &rbd_tasks::entity()), pool)
        };
        let (client, pool) = rbd::ask(&self.monitor, start).context("the monitor has stopped")?;
        let Some(pool) = pool else { return Ok(Some("its pool was deleted".into())) };
        let words: Vec<&str> = work.action.name().split(' ').chain(["--no-progress"]).collect();
        let place = rbd::place(&pool, &work.namespace);
        let image = [&place[..], &["--".into(), work.image.clone()]].concat();
        let run = |program| self.wait(task, client.spawn(program, &words, &image)?);
        let (errno, message) = match run(Program::Kermes)? {
            // Only librbd can change an image that has a journal or is mirrored.
            (EOPNOTSUPP, why) => run(Program::Ceph).context(why)?,
            ended => ended,
        };
        match (errno, work.action) {
            (0, _) => Ok(None),
            // What is missing may also be a pool to which the image refers.
            (ENOENT, _) if !is_listed(&client, &place, work)? => Ok(Some(message)),
            // It has no parent, or is not being migrated.
            (EINVAL, _) if work.action != Action::TrashRemove => Ok(Some(message)),
            _ => bail!(message),
        }
    }

    /// Returns a command's exit code as a negative errno, and its last error. Kills it if its task is no longer current.
    fn wait(&self, task: &Task, mut child: Child) -> Result<(i32, String)> {
        let (errors, (sender, closed)) = (child.stderr.take(), mpsc::channel());
        std::thread::spawn(move || {
            sender.send(errors.and_then(|e| std::io::read_to_string(e).ok()))
        });
        let errors = loop {
            match closed.recv_timeout(POLL_EVERY) {
                Err(RecvTimeoutError::Timeout) if self.is_current(task) => {}
                Err(RecvTimeoutError::Timeout) => drop(child.kill()),
                ended => break ended.ok().flatten().unwrap_or_default(),
            }
        };
        let status = child.wait()?;
        let code = status.code().with_context(|| format!("rbd ended with {status}"))?;
        Ok((-code, errors.trim().lines().last().unwrap_or_default().to_owned()))
    }
}

/// Whether the image of a task is still there.
fn is_listed(client: &Client, place: &[String], work: &Work) -> Result<bool> {
    match work.action {
        Action::TrashRemove => client.lists(&["trash", "ls", "--all"], place, &work.image),
        _ => client.lists(&["ls"], place, &work.image),
    }
}
