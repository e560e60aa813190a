//! The description of a system under test: how fio reaches one disk of it, and which processes serve that disk.

use super::client_cpu;
use anyhow::{Context, ensure};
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

/// Reads a file with a JSON array of systems.
pub fn read(file: &Path) -> anyhow::Result<Vec<System>> {
    let read = || -> anyhow::Result<Vec<System>> {
        let systems: Vec<System> = serde_json::from_str(&std::fs::read_to_string(file)?)?;
        for system in &systems {
            ensure!(!system.fio.is_empty(), "{} has no options for fio", system.name);
            system.daemon_cpu_us()?;
        }
        Ok(systems)
    };
    read().with_context(|| file.display().to_string())
}

impl System {
    /// Returns the command that runs one fio job on this system's disk.
    pub fn fio(&self, job: &[String]) -> Command {
        let mut words = self.prefix.iter().map(String::as_str).chain(["fio"]);
        let mut command = Command::new(words.next().unwrap_or("fio"));
        command.args(words).envs(&self.env);
        command.args(["--output-format=json", "--name=compare"]).args(client_cpu::fio_options());
        command.args(job).args(&self.fio);
        command
    }

    /// Returns the CPU time that the daemons have used so far, or `None` if no daemon is named.
    pub fn daemon_cpu_us(&self) -> anyhow::Result<Option<f64>> {
        let mut pids = self.pids.clone();
        for file in &self.pid_files {
            let name = || file.display().to_string();
            for word in std::fs::read_to_string(file).with_context(name)?.split_whitespace() {
                pids.push(word.parse().with_context(name)?);
            }
        }
        let used = super::super::cpu_us(&pids)
            .with_context(|| format!("a daemon of {} is not running: {pids:?}", self.name))?;
        Ok((!pids.is_empty()).then_some(used))
    }
}
