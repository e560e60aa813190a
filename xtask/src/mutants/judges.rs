//! The tests that judge mutants, and the order in which they try.
//!
//! One failing test is enough, so each test runs alone, and those that are likely to fail soon come first.

use super::list::Mutant;
use super::workspace::Workspace;
use crate::cargo::TestProgram;
use anyhow::{Context, ensure};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, Stdio};

/// A test loops endlessly if it needs this many times its usual CPU time, and [`CPU_SECONDS_EXTRA`] more.
/// The limit is one of CPU time, so that a busy machine does not make a surviving mutant look noticed.
const SLOWDOWN_MAX: f64 = 10.0;
const CPU_SECONDS_EXTRA: f64 = 20.0;
/// The unit of the times in /proc, which is the same on every Linux.
const TICKS_PER_SECOND: f64 = 100.0;
const SIGXCPU: i32 = 24;
/// The exit code of timeout(1) for a command that it had to stop.
const TIMED_OUT: i32 = 124;

/// Cargo's options for a test program, and a text that the names of its selected tests contain.
pub type Selection = (&'static str, &'static str);

struct Test {
    target: &'static str,
    name: String,
    /// The CPU time of the test with the unchanged source.
    seconds: f64,
    /// The file of each mutant that it has noticed.
    noticed: Vec<String>,
}

impl Test {
    /// Returns its cost divided by a guess of how likely it is to notice a mutant of `file`, whose path and
    /// description have these `stems`.
    fn rank(&self, file: &str, stems: &BTreeSet<&str>) -> f64 {
        let in_file = self.noticed.iter().filter(|other| *other == file).count();
        let shared = stems_of(&self.name).intersection(stems).count();
        (self.seconds + 0.02) / (1 + self.noticed.len() + 6 * in_file + 4 * shared * shared) as f64
    }
}

/// Returns the first four letters of each word that has as many.
fn stems_of(text: &str) -> BTreeSet<&str> {
    text.split(|c: char| !c.is_ascii_alphabetic()).filter_map(|word| word.get(..4)).collect()
}

pub struct Judges<'a> {
    workspace: &'a Workspace,
    package: &'static str,
    /// The time after which a test that waits without computing counts as hung.
    timeout_seconds: u64,
    tests: Vec<Test>,
}

impl<'a> Judges<'a> {
    /// Runs each selected test with the unchanged source, where it must pass, and measures it.
    pub fn measure(
        workspace: &'a Workspace,
        package: &'static str,
        selections: &[Selection],
        timeout_seconds: u64,
    ) -> anyhow::Result<Self> {
        let mut judges = Self { workspace, package, timeout_seconds, tests: Vec::new() };
        for (target, filter) in selections {
            let program = workspace.build(package, target)?;
            let names = list(&program, &[filter])?;
            ensure!(!names.is_empty(), "no test of {package} {target} contains {filter:?}");
            let ignored = list(&program, &["--ignored"])?;
            for name in names.into_iter().filter(|name| !ignored.contains(name)) {
                let before = cpu_seconds_of_children()?;
                let status = judges.run(&program, &name, timeout_seconds)?;
                ensure!(status.success(), "{name} fails without a mutant: {status}");
                let seconds = cpu_seconds_of_children()? - before;
                judges.tests.push(Test { target, name, seconds, noticed: Vec::new() });
            }
        }
        Ok(judges)
    }

    /// Returns the name of a test that notices the mutant, if there is one.
    pub fn judge(&mut self, mutant: &Mutant) -> anyhow::Result<Option<String>> {
        let file = mutant.file();
        let stems = &stems_of(file) | &stems_of(&mutant.description);
        self.tests.sort_by(|a, b| a.rank(file, &stems).total_cmp(&b.rank(file, &stems)));
        let failure = self.workspace.with_mutant(mutant, || self.first_failure())?;
        Ok(failure.map(|(index, status)| {
            let test = &mut self.tests[index];
            test.noticed.push(file.to_owned());
            let hangs = status.signal() == Some(SIGXCPU) || status.code() == Some(TIMED_OUT);
            format!("{}{}", test.name, if hangs { ", which does not end" } else { "" })
        }))
    }

    fn first_failure(&self) -> anyhow::Result<Option<(usize, ExitStatus)>> {
        let mut programs = BTreeMap::new();
        for (index, test) in self.tests.iter().enumerate() {
            let program = match programs.entry(test.target) {
                Entry::Occupied(built) => built.into_mut(),
                Entry::Vacant(new) => new.insert(self.workspace.build(self.package, test.target)?),
            };
            let limit = test.seconds * SLOWDOWN_MAX + CPU_SECONDS_EXTRA;
            let status = self.run(program, &test.name, limit as u64)?;
            if !status.success() {
                return Ok(Some((index, status)));
            }
        }
        Ok(None)
    }

    fn run(
        &self,
        program: &TestProgram,
        name: &str,
        cpu_seconds: u64,
    ) -> anyhow::Result<ExitStatus> {
        let mut command = Command::new("timeout");
        command.args(["--foreground", &self.timeout_seconds.to_string()]);
        command.args(["prlimit", "--core=0", &format!("--cpu={cpu_seconds}:")]);
        command.arg(&program.path).args(["--exact", name]).current_dir(&program.directory);
        command.env("CARGO_MANIFEST_DIR", &program.directory).env("RUST_BACKTRACE", "0");
        // A failing test leaves its temporary files behind.
        let temporary = std::env::temp_dir().join(format!("mutant-{}", std::process::id()));
        std::fs::create_dir_all(&temporary)?;
        command.env("TMPDIR", &temporary);
        let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status();
        std::fs::remove_dir_all(temporary)?;
        status.context("timeout")
    }
}

fn list(program: &TestProgram, args: &[&str]) -> anyhow::Result<Vec<String>> {
    let listed = Command::new(&program.path).arg("--list").args(args).output()?;
    ensure!(listed.status.success(), "{} --list: {}", program.name, listed.status);
    let text = String::from_utf8(listed.stdout)?;
    Ok(text.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

/// Returns the CPU time of all child processes that have ended.
fn cpu_seconds_of_children() -> anyhow::Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = stat.rsplit_once(") ").context("/proc/self/stat has no program name")?;
    let ticks = fields.split(' ').skip(13).take(2).map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / TICKS_PER_SECOND)
}
