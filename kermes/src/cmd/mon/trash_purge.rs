//! Runs the scheduled purges of the RBD trash (`mon::manager::trash_schedules`) while this monitor leads.
//!
//! Each purge is a `kermes rbd trash purge` process, so a purge that blocks or fails cannot harm the
//! monitor. A purge that is missed while no monitor leads waits for its next time, as in Ceph.

use anyhow::{Context, Result, ensure};
use mon::Monitor;
use mon::manager::trash_schedules::{self, Namespaces};
use runtime::LogSink;
use runtime::clock::Clock;
use runtime::tokio_driver::Handle;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use types::UTime;
use types::node::LogLevel;

/// Schedules have a resolution of one minute.
const POLL_EVERY: Duration = Duration::from_secs(10);

/// The purges that are due, and how to reach the cluster for them.
struct Work {
    purges: Vec<(String, Namespaces)>,
    monitors: String,
    /// In base64. `None` if an operator has removed the purger's key.
    key: Option<String>,
}

/// Starts the thread. It ends when the monitor does.
pub fn spawn(monitor: Handle<Monitor>, logger: impl FnOnce() -> LogSink + Send + 'static) {
    std::thread::spawn(move || {
        let (clock, mut log) = (Clock::new(), logger());
        let mut since = clock.now().wall;
        loop {
            std::thread::sleep(POLL_EVERY);
            let (now, (reply, replied)) = (clock.now().wall, mpsc::channel());
            monitor.call(move |monitor, _, _| drop(reply.send(Work::due(monitor, since, now))));
            let Ok(work) = replied.recv() else { return };
            since = now;
            for (pool, namespaces) in &work.purges {
                for error in work.purge(pool, namespaces) {
                    log(clock.now(), LogLevel::Warn, &format!("scheduled trash purge: {error:#}"));
                }
            }
        }
    });
}

impl Work {
    fn due(monitor: &Monitor, since: UTime, now: UTime) -> Self {
        let s = monitor.services();
        let addrs = s.mon.map.mons.values().filter_map(|mon| mon.addrs.msgr2()?.sock);
        Self {
            purges: if s.mon.leads() { trash_schedules::due(s, since, now) } else { Vec::new() },
            monitors: addrs.map(|addr| format!("v2:{addr}")).collect::<Vec<_>>().join(","),
            key: s.auth.get(&trash_schedules::purger()).map(|entity| entity.key.to_base64()),
        }
    }

    /// Returns what failed. One namespace that fails does not keep the others from being purged.
    fn purge(&self, pool: &str, namespaces: &Namespaces) -> Vec<anyhow::Error> {
        let names = match namespaces {
            Namespaces::One(name) => vec![name.clone()],
            Namespaces::AllExcept(except) => match self.namespaces(pool) {
                Ok(all) => all.into_iter().filter(|name| !except.contains(name)).collect(),
                Err(error) => return vec![error],
            },
        };
        let purge = |name: &String| {
            self.rbd(&["trash", "purge", &format!("--pool={pool}"), &format!("--namespace={name}")])
        };
        names.iter().filter_map(|name| purge(name).err()).collect()
    }

    /// The namespaces of a pool, the default one included.
    fn namespaces(&self, pool: &str) -> Result<Vec<String>> {
        let listed = self.rbd(&["namespace", "ls", &format!("--pool={pool}"), "--format=json"])?;
        let listed: Vec<serde_json::Value> = serde_json::from_slice(&listed)?;
        let names = listed.iter().filter_map(|namespace| namespace["name"].as_str());
        Ok([""].into_iter().chain(names).map(str::to_owned).collect())
    }

    fn rbd(&self, words: &[&str]) -> Result<Vec<u8>> {
        let name = trash_schedules::purger().to_string();
        let key = self
            .key
            .as_ref()
            .with_context(|| format!("{name} has no key; add a schedule again"))?;
        // This path still works after the package has replaced the program's file.
        let output = Command::new("/proc/self/exe")
            .args([
                "rbd",
                "--no-progress",
                "--conf=/dev/null",
                "--mon-host",
                &self.monitors,
                "--name",
                &name,
            ])
            .args(words)
            // Other users can read a command line, but not an environment.
            .env_clear()
            .env("CEPH_ARGS", format!("--key={key}"))
            .stdin(Stdio::null())
            .output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "rbd {}: {}", words.join(" "), errors.trim());
        Ok(output.stdout)
    }
}
