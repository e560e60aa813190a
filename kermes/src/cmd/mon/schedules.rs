//! Does the scheduled work on RBD images (`mon::manager::schedules`) while this monitor leads.
//!
//! `kermes rbd` purges the trash, and Ceph's `rbd` creates mirror snapshots. Work that is missed while no
//! monitor leads waits for its next time, as in Ceph.

use super::bindings::locate;
use super::rbd::{self, Client, Program};
use anyhow::Result;
use mon::Monitor;
use mon::manager::schedules::{self, Due, Level, Task};
use runtime::LogSink;
use runtime::clock::Clock;
use runtime::tokio_driver::Handle;
use serde_json::Value;
use std::sync::mpsc;
use std::time::Duration;
use types::UTime;
use types::node::LogLevel;
use types::time::Now;

/// Schedules have a resolution of one minute.
const POLL_EVERY: Duration = Duration::from_secs(10);

/// The work that is due, and how to reach the cluster for it.
struct Work {
    task: Task,
    due: Vec<Due>,
    client: Client,
}

/// Starts the thread of one task. It ends when the monitor does.
pub fn spawn(
    monitor: Handle<Monitor>,
    task: Task,
    logger: impl FnOnce() -> LogSink + Send + 'static,
) {
    std::thread::spawn(move || {
        let (clock, mut log) = (Clock::new(), logger());
        let what = match task {
            Task::TrashPurge => "trash purge",
            Task::MirrorSnapshot => "mirror snapshot",
            Task::Snapshot => unreachable!("`rounds` has its thread"),
        };
        let mut since = clock.now().wall;
        loop {
            std::thread::sleep(POLL_EVERY);
            let (wall, (reply, replied)) = (clock.now().wall, mpsc::channel());
            monitor.call(move |monitor, now, _| {
                drop(reply.send(Work::due(monitor, task, since, Now { wall, ..now })))
            });
            let Ok(work) = replied.recv() else { return };
            since = wall;
            for due in &work.due {
                let errors = work.run(&monitor, due);
                for error in &errors {
                    log(clock.now(), LogLevel::Warn, &format!("scheduled {what}: {error:#}"));
                }
                let is_suspect = !errors.is_empty() || matches!(due.level, Level::Namespace(..));
                if is_suspect && work.check_orphan(&monitor, due) {
                    let text = format!(
                        "removing the {what} schedule of {}, which does not exist",
                        due.level.id()
                    );
                    log(clock.now(), LogLevel::Warn, &text);
                } else if task == Task::MirrorSnapshot {
                    let (level, error) =
                        (due.level.clone(), errors.first().map(|it| format!("{it:#}")));
                    monitor.call(move |monitor, _, _| {
                        monitor.schedule_failures().on_run(level, error)
                    });
                }
            }
        }
    });
}

impl Work {
    fn due(monitor: &Monitor, task: Task, since: UTime, now: Now) -> Self {
        let s = monitor.services();
        Self {
            task,
            due: if monitor.may_work(now.mono) {
                schedules::due(s.osd.map(), &s.config, task, since, now.wall)
            } else {
                Vec::new()
            },
            client: Client::new(s, &task.entity()),
        }
    }

    /// Returns what failed. A namespace or an image that fails does not hold back the others.
    fn run(&self, monitor: &Handle<Monitor>, due: &Due) -> Vec<anyhow::Error> {
        if let Level::Image(_, namespace, _) = &due.level {
            let place = rbd::place(&due.pool_name, namespace);
            let made = locate(monitor, &due.level).and_then(|it| self.create_snapshot(&place, &it));
            return Vec::from_iter(made.err());
        }

        let mut errors = Vec::new();
        for namespace in self.namespaces(due).map_err(|e| errors.push(e)).unwrap_or_default() {
            let place = rbd::place(&due.pool_name, &namespace);
            match self.task {
                Task::TrashPurge
                    if due.covers(&Level::Namespace(due.pool(), namespace.clone())) =>
                {
                    errors.extend(self.purge(&place).err());
                }
                Task::TrashPurge | Task::Snapshot => {}
                Task::MirrorSnapshot => {
                    let images = self.images(&place).map_err(|e| errors.push(e));
                    for image in images.unwrap_or_default() {
                        if due.covers(&Level::Image(due.pool(), namespace.clone(), image.clone())) {
                            errors.extend(self.create_snapshot(&place, &image).err());
                        }
                    }
                }
            }
        }
        errors
    }

    fn purge(&self, place: &[String]) -> Result<Vec<u8>> {
        let run = |program| self.client.run(program, &["trash", "purge", "--no-progress"], place);
        let purged = run(Program::Kermes);
        // Only librbd can remove an image that has a journal.
        if rbd::has_failed_with(&purged, types::errno::EOPNOTSUPP) {
            run(Program::Ceph)
        } else {
            purged
        }
    }

    /// Reports to the monitor whether the namespace or the image of a schedule is gone, and returns that.
    fn check_orphan(&self, monitor: &Handle<Monitor>, due: &Due) -> bool {
        let (task, level) = (self.task, due.level.clone());
        let (reply, replied) = mpsc::channel();
        monitor.call(move |monitor, _, _| {
            monitor.orphans().begin_check(task, level.clone());
            drop(reply.send(level));
        });
        let Ok(level) = replied.recv() else { return false };
        // A listing that fails proves nothing.
        let is_gone = matches!(self.exists(monitor, due), Ok(false));
        monitor.call(move |monitor, _, _| monitor.orphans().end_check(task, level, is_gone));
        is_gone
    }

    fn exists(&self, monitor: &Handle<Monitor>, due: &Due) -> Result<bool> {
        let Some(namespace) = due.level.namespace() else { return Ok(true) };
        if !self.namespaces_of_pool(due)?.iter().any(|name| name == namespace) {
            return Ok(false);
        }
        let Level::Image(..) = &due.level else { return Ok(true) };
        let image = &locate(monitor, &due.level)?;
        let listed = self.query(&["ls"], &rbd::place(&due.pool_name, namespace))?;
        Ok(serde_json::from_value::<Vec<String>>(listed)?.contains(image))
    }

    /// The namespace of the level, or all of its pool with the default one.
    fn namespaces(&self, due: &Due) -> Result<Vec<String>> {
        match due.level.namespace() {
            Some(namespace) => Ok(vec![namespace.into()]),
            None => self.namespaces_of_pool(due),
        }
    }

    fn namespaces_of_pool(&self, due: &Due) -> Result<Vec<String>> {
        let listed = self.query(&["namespace", "ls"], &[format!("--pool={}", due.pool_name)])?;
        let names =
            listed.as_array().into_iter().flatten().filter_map(|entry| entry["name"].as_str());
        Ok([""].into_iter().chain(names).map(str::to_owned).collect())
    }

    /// The images of a namespace in which mirroring is enabled.
    fn images(&self, place: &[String]) -> Result<Vec<String>> {
        if self.query(&["mirror", "pool", "info"], place)?["mode"] == "disabled" {
            return Ok(Vec::new());
        }
        Ok(serde_json::from_value(self.query(&["ls"], place)?)?)
    }

    /// Passes over an image that is not the primary of a snapshot-based mirror.
    fn create_snapshot(&self, place: &[String], image: &str) -> Result<()> {
        let image = [place, &[format!("--image={image}")]].concat();
        let mirroring = &self.query(&["info"], &image)?["mirroring"];
        if mirroring["mode"] == "snapshot"
            && mirroring["state"] == "enabled"
            && mirroring["primary"] == true
        {
            self.rbd(&["mirror", "image", "snapshot"], &image)?;
        }
        Ok(())
    }

    fn query(&self, words: &[&str], place: &[String]) -> Result<Value> {
        self.client.query(self.program(), words, place)
    }

    fn rbd(&self, words: &[&str], place: &[String]) -> Result<Vec<u8>> {
        self.client.run(self.program(), words, place)
    }

    fn program(&self) -> Program {
        match self.task {
            Task::TrashPurge | Task::Snapshot => Program::Kermes,
            Task::MirrorSnapshot => Program::Ceph,
        }
    }
}
