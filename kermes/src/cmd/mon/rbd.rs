//! How a monitor works on RBD images: it runs `kermes rbd` or Ceph's `rbd` as a client of its own cluster.
//!
//! Each step is a process, so one that blocks or fails cannot harm the monitor.

use anyhow::{Context, Result, bail};
use messenger::auth::AuthName;
use mon::Monitor;
use mon::services::Services;
use runtime::tokio_driver::Handle;
use serde_json::Value;
use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use types::time::Now;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Kermes,
    Ceph,
}

/// A command that has ended with an error.
#[derive(Debug)]
struct Failed {
    /// `None` after a signal.
    errno: Option<i32>,
    text: String,
}

impl std::fmt::Display for Failed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// Whether a command of [`Client::run`] has ended with this errno.
pub fn has_failed_with<T>(result: &Result<T>, errno: i32) -> bool {
    let failed = result.as_ref().err().and_then(|error| error.downcast_ref::<Failed>());
    failed.is_some_and(|failed| failed.errno == Some(errno))
}

/// How to reach the cluster as one entity.
pub struct Client {
    name: String,
    monitors: String,
    /// In base64. `None` if an operator has removed the entity.
    key: Option<String>,
}

impl Client {
    pub fn new(s: &Services, entity: &AuthName) -> Self {
        let addrs = s.mon.map.mons.values().filter_map(|mon| mon.addrs.msgr2()?.sock);
        Self {
            name: entity.to_string(),
            monitors: addrs.map(|addr| format!("v2:{addr}")).collect::<Vec<_>>().join(","),
            key: s.auth.get(entity).map(|entity| entity.key.to_base64()),
        }
    }

    /// Runs a command that has to succeed, and returns its output.
    pub fn run(&self, program: Program, words: &[&str], place: &[String]) -> Result<Vec<u8>> {
        output_of(self.spawn(program, words, place)?, words, place)
    }

    /// As [`Client::run`], for a `kermes rbd` that reads all of `input` before it prints.
    pub fn feed(&self, words: &[&str], input: &[u8]) -> Result<Vec<u8>> {
        let mut child = self.spawn_with(Program::Kermes, words, &[], Stdio::piped())?;
        // A command that has not read it all has failed, and says why.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input));
        output_of(child, words, &[])
    }

    pub fn query(&self, program: Program, words: &[&str], place: &[String]) -> Result<Value> {
        let output = self.run(program, &[words, &["--format=json"]].concat(), place)?;
        Ok(serde_json::from_slice(&output)?)
    }

    /// Whether a listing has an image of this name or ID. A namespace that does not exist has none.
    pub fn lists(&self, words: &[&str], place: &[String], image: &str) -> Result<bool> {
        let listed = self.query(Program::Kermes, words, place);
        if has_failed_with(&listed, types::errno::ENOENT) {
            return Ok(false);
        }

        let is_it = |row: &Value| row.get("id").unwrap_or(row) == image;
        Ok(listed?.as_array().into_iter().flatten().any(is_it))
    }

    /// Starts a command, with pipes for its output and its errors.
    pub fn spawn(&self, program: Program, words: &[&str], place: &[String]) -> Result<Child> {
        self.spawn_with(program, words, place, Stdio::null())
    }

    fn spawn_with(
        &self,
        program: Program,
        words: &[&str],
        place: &[String],
        stdin: Stdio,
    ) -> Result<Child> {
        let no_key = || format!("{} has no key; add a schedule or a task again", self.name);
        let key = self.key.as_ref().with_context(no_key)?;
        let (path, subcommand, what) = match program {
            // This path still works after the package has replaced the program's file.
            Program::Kermes => ("/proc/self/exe", Some("rbd"), "kermes rbd"),
            Program::Ceph => ("rbd", None, "Ceph's rbd, which is in the package ceph-common"),
        };
        Command::new(path)
            .args(subcommand)
            .args(["--conf=/dev/null", "--mon-host", &self.monitors, "--name", &self.name])
            .args(words)
            .args(place)
            // Other users can read a command line, but not an environment.
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("CEPH_ARGS", format!("--key={key}"))
            .stdin(stdin)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot run {what}"))
    }
}

fn output_of(child: Child, words: &[&str], place: &[String]) -> Result<Vec<u8>> {
    let output = child.wait_with_output()?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        let text = format!("rbd {} {}: {}", words.join(" "), place.join(" "), errors.trim());
        bail!(Failed { errno: output.status.code().map(|code| -code), text });
    }
    Ok(output.stdout)
}

/// Runs a function on the monitor's thread. Returns `None` once the monitor has stopped.
pub fn ask<T: Send + 'static>(
    monitor: &Handle<Monitor>,
    function: impl FnOnce(&mut Monitor, Now) -> T + Send + 'static,
) -> Option<T> {
    let (reply, replied) = mpsc::channel();
    monitor.call(move |monitor, now, _| drop(reply.send(function(monitor, now))));
    replied.recv().ok()
}

/// Returns the options that select a pool and a namespace.
pub fn place(pool: &str, namespace: &str) -> Vec<String> {
    let mut place = vec![format!("--pool={pool}")];
    // Ceph's rbd refuses an empty value.
    place.extend((!namespace.is_empty()).then(|| format!("--namespace={namespace}")));
    place
}
