//! The description of a system under test: how fio reaches one disk of it, and which processes serve that disk.

use super::client_cpu;
use anyhow::{Context, ensure};
use bench::usage::{Deferred, QUIET_WAIT_MAX, Quiet, Usage};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

/// One entry of a description file.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct System {
    pub name: String,
    /// The options that choose fio's engine and the disk.
    pub fio: Vec<String>,
    /// The same for a second disk, which `--neighbours` needs.
    #[serde(default)]
    pub neighbour: Vec<String>,
    /// The same for the small disks of `--fleet`, with `{}` for their numbers.
    #[serde(default)]
    pub fleet: Vec<String>,
    /// How it makes thin images, clones and snapshots.
    pub images: Option<ImageCommands>,
    /// The command with which `compare faults` starts the system and controls its OSDs.
    #[serde(default)]
    pub control: Vec<String>,
    /// A command that runs fio, such as `kermes run --`.
    #[serde(default)]
    pub prefix: Vec<String>,
    /// Environment variables of that command.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The daemons whose CPU time is counted.
    #[serde(default)]
    pub pids: Vec<u32>,
    /// Files that hold the IDs of more daemons, separated by white space.
    #[serde(default)]
    pub pid_files: Vec<PathBuf>,
}

/// Shell commands, in which `{image}`, `{mib}`, `{snapshot}` and `{parent}` are replaced.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImageCommands {
    /// The options that choose fio's engine and `{image}`.
    pub fio: Vec<String>,
    pub create: String,
    pub snapshot: String,
    pub clone: String,
    /// Removes an image with its snapshots.
    pub remove: String,
}

/// Reads a file with a JSON array of systems.
pub fn read(file: &Path) -> anyhow::Result<Vec<System>> {
    let read = || -> anyhow::Result<Vec<System>> {
        let systems: Vec<System> = serde_json::from_str(&std::fs::read_to_string(file)?)?;
        for system in &systems {
            ensure!(!system.fio.is_empty(), "{} has no options for fio", system.name);
            system.usage()?;
        }
        Ok(systems)
    };
    read().with_context(|| file.display().to_string())
}

impl System {
    /// Returns the command that runs fio, without a job.
    pub fn bare_fio(&self) -> Command {
        let mut words = self.prefix.iter().map(String::as_str).chain(["fio"]);
        let mut command = Command::new(words.next().unwrap_or("fio"));
        command.args(words).envs(&self.env).arg("--output-format=json");
        command
    }

    /// Returns the command that runs one fio job on this system's disk.
    pub fn fio(&self, job: &[String]) -> Command {
        let mut command = self.bare_fio();
        command.arg("--name=compare").args(client_cpu::fio_options());
        command.args(job).args(&self.fio);
        command
    }

    pub fn image_commands(&self) -> anyhow::Result<&ImageCommands> {
        self.images
            .as_ref()
            .with_context(|| format!("{} cannot make images: add `images`", self.name))
    }

    /// Returns the options that choose one of the small disks.
    pub fn small_disk(&self, number: u64) -> Vec<String> {
        self.fleet.iter().map(|option| option.replace("{}", &number.to_string())).collect()
    }

    fn all_pids(&self) -> anyhow::Result<Vec<u32>> {
        let mut pids = self.pids.clone();
        for file in &self.pid_files {
            let name = || file.display().to_string();
            for word in std::fs::read_to_string(file).with_context(name)?.split_whitespace() {
                pids.push(word.parse().with_context(name)?);
            }
        }
        Ok(pids)
    }

    /// Returns what the daemons have used so far, or `None` if no daemon is named.
    pub fn usage(&self) -> anyhow::Result<Option<Usage>> {
        let pids = self.all_pids()?;
        let usage = Usage::of(&pids)
            .with_context(|| format!("a daemon of {} is not running: {pids:?}", self.name))?;
        Ok((!pids.is_empty()).then_some(usage))
    }

    /// Waits until the daemons have finished their background work, which would slow down the next
    /// run. Returns that work, or `None` if it has not ended and may just be polling.
    pub fn wait_until_quiet(&self, quiet: Quiet) -> anyhow::Result<Option<Usage>> {
        let deferred = Deferred::wait_for(&self.all_pids()?, quiet, QUIET_WAIT_MAX, |_| true)
            .with_context(|| format!("a daemon of {} is not running", self.name))?;
        if !deferred.duration.is_zero() {
            let state = if deferred.is_complete { "quiet" } else { "still busy" };
            eprintln!("{} is {state} after {:.1} s", self.name, deferred.duration.as_secs_f64());
        }
        Ok(deferred.is_complete.then_some(deferred.usage))
    }
}
