//! A step while it runs: its log, its temporary directory and its processes.
//!
//! Every process of a step inherits a variable that names the step, so even a daemon that has detached itself is
//! found afterwards. A step that leaves a process or a temporary file behind fails, and both are removed.

use super::TestArgs;
use super::steps::{Step, Suite};
use anyhow::{Context, bail, ensure};
use std::ffi::OsStr;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The variable that marks the processes of a step. Its value is the step's temporary directory.
const MARK: &str = "KERMES_TEST_STEP";
/// A step that takes longer than this hangs. It is no measure of speed: a busy machine stays far below it.
const HANG_LIMIT: Duration = Duration::from_secs(45 * 60);
const LONG_HANG_LIMIT: Duration = Duration::from_secs(12 * 3600);
/// The time that processes get to exit by themselves after their step has ended.
const EXIT_LIMIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub fn log_path(step: &Step) -> PathBuf {
    crate::cargo::target().join("test-logs").join(format!("{}.log", step.name))
}

/// The directory that holds the temporary directories of all steps. It is removed with this value.
pub struct Scratch(PathBuf);

impl Scratch {
    pub fn new() -> anyhow::Result<Self> {
        // The name is short because paths of Unix sockets below it are limited to 107 bytes.
        let path = std::env::temp_dir().join(format!("kermes-{}", std::process::id()));
        create_directory(&path)?;
        Ok(Self(path))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Creates a directory that others may enter, as some steps run programs as another user.
fn create_directory(path: &Path) -> anyhow::Result<()> {
    std::fs::create_dir(path).with_context(|| path.display().to_string())?;
    Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755))?)
}

/// What ends the steps of a run early: a signal, or the end of the time budget.
pub struct Stop<'a> {
    pub interrupted: &'a AtomicBool,
    pub budget_end: Option<Instant>,
}

impl Stop<'_> {
    pub fn budget_allows(&self, time: Duration) -> bool {
        self.budget_end.is_none_or(|end| Instant::now() + time < end)
    }
}

pub struct Job<'a> {
    pub step: &'a Step,
    pub args: &'a TestArgs,
    log: File,
    directory: PathBuf,
    deadline: Instant,
    stop: &'a Stop<'a>,
    /// Set when a process was killed for the budget, which tells that apart from a failure.
    over_budget: AtomicBool,
}

impl<'a> Job<'a> {
    pub fn start(
        step: &'a Step,
        args: &'a TestArgs,
        scratch: &Scratch,
        stop: &'a Stop<'a>,
    ) -> anyhow::Result<Self> {
        let path = log_path(step);
        std::fs::create_dir_all(path.with_file_name(""))?;
        let log = File::create(&path).with_context(|| path.display().to_string())?;
        let directory = scratch.0.join(step.name);
        create_directory(&directory)?;
        let limit = if step.suite == Suite::Long { LONG_HANG_LIMIT } else { HANG_LIMIT };
        let (deadline, over_budget) = (Instant::now() + limit, AtomicBool::new(false));
        Ok(Self { step, args, log, directory, deadline, stop, over_budget })
    }

    /// Returns a command that belongs to this step and writes to its log.
    pub fn command(&self, program: impl AsRef<OsStr>) -> anyhow::Result<Command> {
        let mut command = Command::new(program);
        command.env(MARK, &self.directory).env("TMPDIR", &self.directory);
        command.stdin(Stdio::null()).stdout(self.log.try_clone()?).stderr(self.log.try_clone()?);
        super::ceph::export_releases(&mut command);
        crate::cargo::hide_own_package(&mut command);
        Ok(command)
    }

    /// Runs a program with these arguments. It must succeed.
    pub fn run(&self, program: impl AsRef<OsStr>, args: &[&str]) -> anyhow::Result<()> {
        self.succeed(self.command(program)?.args(args))
    }

    /// Runs a command made by [`Self::command`]. It must succeed.
    pub fn succeed(&self, command: &mut Command) -> anyhow::Result<()> {
        let status = self.wait(command.spawn()?)?;
        let words = [command.get_program()].into_iter().chain(command.get_args().take(2));
        ensure!(
            status.success(),
            "`{}`: {status}",
            words.collect::<Vec<_>>().join(OsStr::new(" ")).display()
        );
        Ok(())
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub fn output(&self, command: &mut Command) -> anyhow::Result<String> {
        let path = self.directory.join(format!("output-{:?}", std::thread::current().id()));
        let result = self.succeed(command.stdout(File::create(&path)?));
        let text = String::from_utf8_lossy(&std::fs::read(&path)?).into_owned();
        std::fs::remove_file(path)?;
        if result.is_err() {
            self.log(&text)?;
        }
        result.map(|()| text)
    }

    /// Waits for a child, unless the step hangs or the run is stopped.
    pub fn wait(&self, mut child: Child) -> anyhow::Result<ExitStatus> {
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            let is_over_budget = !self.stop.budget_allows(Duration::ZERO);
            self.over_budget.fetch_or(is_over_budget, Ordering::Relaxed);
            let is_interrupted = is_over_budget || self.stop.interrupted.load(Ordering::Relaxed);
            if is_interrupted || Instant::now() > self.deadline {
                self.kill_all();
                child.wait()?;
                bail!(if is_interrupted { "it was interrupted" } else { "it hangs" });
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn was_over_budget(&self) -> bool {
        self.over_budget.load(Ordering::Relaxed)
    }

    pub fn log(&self, text: &str) -> anyhow::Result<()> {
        Ok(writeln!(&self.log, "{text}")?)
    }

    /// Returns the last line of the log that is not empty.
    pub fn last_line(&self) -> anyhow::Result<String> {
        let text = String::from_utf8_lossy(&std::fs::read(log_path(self.step))?).into_owned();
        Ok(text.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default().to_owned())
    }

    /// Removes what the step has left behind, and names it in the error.
    pub fn clean_up(self) -> anyhow::Result<()> {
        let begin = Instant::now();
        while !marked_processes(&self.directory).is_empty() && begin.elapsed() < EXIT_LIMIT {
            std::thread::sleep(10 * POLL_INTERVAL);
        }
        let describe = |pid: &String| {
            let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            format!("the process `{}`", line.replace('\0', " ").trim())
        };
        let mut left: Vec<String> =
            marked_processes(&self.directory).iter().map(describe).collect();
        self.kill_all();
        for entry in std::fs::read_dir(&self.directory)? {
            left.push(format!("the file {}", entry?.file_name().display()));
        }
        std::fs::remove_dir_all(&self.directory)?;
        ensure!(left.is_empty(), "it left behind {}", left.join(", "));
        Ok(())
    }

    fn kill_all(&self) {
        // A process may start another one before it is killed, so this takes a few rounds.
        for _ in 0..10 {
            let pids = marked_processes(&self.directory);
            if pids.is_empty() {
                return;
            }
            let script = format!("kill -KILL {}", pids.join(" "));
            let _ = Command::new("sh").args(["-c", &script]).stderr(Stdio::null()).status();
            std::thread::sleep(5 * POLL_INTERVAL);
        }
    }
}

/// Returns the IDs of the processes of the step that has this temporary directory.
fn marked_processes(directory: &Path) -> Vec<String> {
    let mark = format!("{MARK}={}", directory.display());
    let is_marked = |pid: &String| {
        let variables = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        variables.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes())
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| name.parse::<u32>().is_ok()).filter(is_marked).collect()
}
