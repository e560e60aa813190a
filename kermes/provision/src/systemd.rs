//! The package's systemd units, through `systemctl`.

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The program that the units run.
const PROGRAM: &str = "/usr/bin/kermes";

/// Monitors sort first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Daemon {
    Mon(String),
    Osd(u32),
}

impl fmt::Display for Daemon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mon(name) => write!(f, "mon.{name}"),
            Self::Osd(id) => write!(f, "osd.{id}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Process {
    /// It is not running, or waits for an automatic restart.
    #[default]
    Stopped,
    /// Systemd is starting or stopping it.
    Changing,
    /// It runs a program that has been replaced since.
    Outdated,
    Current,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Unit {
    pub is_enabled: bool,
    pub process: Process,
}

impl Unit {
    /// Whether it neither runs nor starts at boot.
    pub(crate) fn is_off(&self) -> bool {
        !self.is_enabled && self.process == Process::Stopped
    }

    /// Whether it runs, and starts at boot.
    pub fn is_on(&self) -> bool {
        self.is_enabled && self.process != Process::Stopped
    }
}

impl Daemon {
    /// Those that have a directory on this host.
    pub fn all_local() -> Vec<Self> {
        let entries = std::fs::read_dir(crate::host::STATE).into_iter().flatten().flatten();
        let daemon = |name: &str| match name.split_once('.')? {
            ("mon", name) => Some(Self::Mon(name.to_owned())),
            ("osd", id) => id.parse().ok().map(Self::Osd),
            _ => None,
        };
        entries.filter_map(|entry| daemon(entry.file_name().to_str()?)).collect()
    }

    pub fn unit_name(&self) -> String {
        format!("kermes-{}.service", self.to_string().replacen('.', "@", 1))
    }

    pub fn unit(&self) -> anyhow::Result<Unit> {
        Ok(units(&[self.unit_name()])?[0])
    }

    /// Starts it now and at each boot. Does not wait for the start.
    pub fn enable(&self) -> anyhow::Result<()> {
        let unit = [self.unit_name()];
        systemctl(&["enable", "--quiet"], &unit)?;
        start("start", &unit)
    }

    pub(crate) fn disable(&self) -> anyhow::Result<()> {
        let unit = [self.unit_name()];
        systemctl(&["disable", "--quiet", "--now"], &unit)?;
        // A failed unit would stay listed. For any other this fails, harmlessly.
        let _ = systemctl(&["reset-failed"], &unit);
        Ok(())
    }

    /// Ends its restarts until the next boot. Does not wait, so the unit itself may call it.
    pub(crate) fn stop(&self) -> anyhow::Result<()> {
        systemctl(&["stop", "--no-block"], &[self.unit_name()]).map(drop)
    }

    /// Whether systemd has restarted it after a failure.
    pub(crate) fn has_failed_before(&self) -> bool {
        systemctl(&["show", "--value", "-pNRestarts"], &[self.unit_name()])
            .is_ok_and(|count| count.trim() != "0")
    }

    /// The error if it does not start, with the place to look.
    pub fn is_not_back(&self) -> String {
        format!("{self} has not come up; see `journalctl -u {}`", self.unit_name())
    }
}

/// Fails if systemd does not run or does not have the package's units.
pub fn check_installed() -> anyhow::Result<()> {
    let state = systemctl(&["show", "--value", "-pLoadState"], &[Daemon::Osd(0).unit_name()])?;
    ensure!(state.trim() != "not-found", "systemd has no unit kermes-osd@; install the package");
    Ok(())
}

/// Does not wait for the restarts.
pub(crate) fn restart(daemons: &[Daemon]) -> anyhow::Result<()> {
    start("restart", &daemons.iter().map(Daemon::unit_name).collect::<Vec<_>>())
}

fn start(verb: &str, units: &[String]) -> anyhow::Result<()> {
    // A unit that has failed too often refuses to start. For one that is not loaded this fails, harmlessly.
    let _ = systemctl(&["reset-failed"], units);
    systemctl(&[verb, "--no-block"], units).map(drop)
}

/// The state of each unit.
pub(crate) fn units(names: &[String]) -> anyhow::Result<Vec<Unit>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let text = systemctl(&["show", "-pUnitFileState,ActiveState,SubState,MainPID,Job"], names)?;
    let program = |pid: &str| std::fs::read_link(format!("/proc/{pid}/exe")).ok();
    let units: Vec<Unit> = text.split("\n\n").map(|text| parse(text, program)).collect();
    ensure!(units.len() == names.len(), "systemctl show has not answered for each of {names:?}");
    Ok(units)
}

/// `program` gives the kernel's name for the program of a process, which ends in ` (deleted)` once it is replaced.
fn parse(text: &str, program: impl Fn(&str) -> Option<std::path::PathBuf>) -> Unit {
    let property = |name: &str| {
        text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
    };
    let process = match (property("ActiveState"), property("SubState")) {
        (_, state) if state.starts_with("auto-restart") => Process::Stopped,
        _ if !property("Job").is_empty() => Process::Changing,
        ("inactive" | "failed", _) => Process::Stopped,
        ("active", _) => match program(property("MainPID")) {
            Some(path) if path == Path::new(PROGRAM) => Process::Current,
            Some(_) => Process::Outdated,
            None => Process::Changing,
        },
        _ => Process::Changing,
    };
    Unit { is_enabled: property("UnitFileState") == "enabled", process }
}

fn systemctl(arguments: &[&str], units: &[String]) -> anyhow::Result<String> {
    let output =
        Command::new("systemctl").args(arguments).args(units).stdin(Stdio::null()).output();
    let output = output.context("cannot run systemctl")?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "systemctl {}: {}",
        arguments[0],
        said.trim().replace('\n', " ")
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
