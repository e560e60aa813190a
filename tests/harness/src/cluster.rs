//! A cluster of `kermes dev` for tests, and the real programs run against it.

use crate::ports;
pub use crate::program::{kermes, target};
use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// The limit of every wait for a condition. It only ends a test that hangs, so a busy machine must not reach it.
pub const PATIENCE: Duration = Duration::from_secs(240);

/// The same limit for one command, which may be a whole script.
const COMMAND_SECONDS: u32 = 600;

/// Repeats an attempt until it succeeds, and returns how long that took. After [`PATIENCE`] the last error is returned.
pub fn retry<T>(mut attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<Duration> {
    let begin = Instant::now();
    while let Err(why) = attempt() {
        let waited = begin.elapsed();
        ensure!(waited < PATIENCE, "after {} s: {why:#}", waited.as_secs());
        // Most attempts start a process, so a long wait polls less often.
        std::thread::sleep((waited / 4).clamp(Duration::from_millis(2), Duration::from_secs(1)));
    }
    Ok(begin.elapsed())
}

/// Waits until a condition holds, and returns how long that took.
pub fn wait_until(
    what: &str,
    mut holds: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<Duration> {
    retry(|| holds()?.then_some(()).with_context(|| format!("still waiting for: {what}")))
}

/// Waits until the process has ended. It may stay in /proc for seconds after that, until its parent
/// asks for its exit code.
pub fn wait_ended(pid: u32) -> anyhow::Result<Duration> {
    wait_until(&format!("the end of process {pid}"), || Ok(runtime::process::has_ended(pid)?))
}

/// Whether a program is there.
pub fn has(program: &str) -> bool {
    Command::new("sh")
        .args(["-c", &format!("command -v {program}")])
        .stdout(Stdio::null())
        .status()
        .is_ok_and(|s| s.success())
}

/// Commands run in the directory of a cluster, ours or another, with its ceph.conf.
pub trait Shell {
    /// Where its ceph.conf is.
    fn dir(&self) -> &Path;

    /// Runs a shell command with this cluster's ceph.conf, in its directory.
    fn run(&self, script: &str) -> anyhow::Result<Output> {
        self.run_within(COMMAND_SECONDS, script)
    }

    /// The same for a command that may take this long.
    fn run_within(&self, seconds: u32, script: &str) -> anyhow::Result<Output> {
        Command::new("timeout")
            .arg(seconds.to_string())
            .args(["bash", "-c", script])
            .env("CEPH_CONF", self.dir().join("ceph.conf"))
            .env("KERMES", kermes())
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .current_dir(self.dir())
            .stdin(Stdio::null())
            .output()
            .with_context(|| script.to_owned())
    }

    /// The same, and it must succeed. Returns what it printed.
    fn ok(&self, script: &str) -> anyhow::Result<String> {
        let output = self.run(script)?;
        ensure!(output.status.success(), "`{script}` failed: {}", describe(&output));
        Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    /// The same, and its output must contain each of `wanted`.
    fn prints(&self, script: &str, wanted: &[&str]) -> anyhow::Result<String> {
        let text = self.ok(script)?;
        for part in wanted {
            ensure!(text.contains(part), "`{script}` should print {part:?}, it printed:\n{text}");
        }
        Ok(text)
    }

    /// Runs a command again and again until it prints `wanted`, and says how long that took.
    fn until(&self, script: &str, wanted: &str) -> anyhow::Result<Duration> {
        retry(|| self.prints(script, &[wanted]))
    }

    /// Runs a command again and again until it succeeds.
    fn eventually(&self, script: &str) -> anyhow::Result<()> {
        retry(|| self.ok(script)).map(drop)
    }

    /// Must fail with this exit code, or any but success when it is 0, and say `wanted`.
    fn fails(&self, script: &str, code: i32, wanted: &str) -> anyhow::Result<()> {
        let output = self.run(script)?;
        let found = output.status.code();
        let right_code = if code == 0 { found != Some(0) } else { found == Some(code) };
        ensure!(right_code, "`{script}` should fail with {code}: {}", describe(&output));
        ensure!(found != Some(124), "`{script}` hung");
        let all = describe(&output);
        ensure!(all.contains(wanted), "`{script}` should say {wanted:?}: {all}");
        Ok(())
    }
}

pub struct Cluster {
    pub dir: PathBuf,
    up_args: Vec<String>,
}

impl Cluster {
    /// Starts a cluster in `dir`, which must not exist, and says how long that took. Without `--port` it
    /// has the first ports of this process.
    pub fn up(dir: &Path, up_args: &[&str]) -> anyhow::Result<(Self, Duration)> {
        let dir = std::path::absolute(dir)?;
        let up_args = up_args.iter().map(|a| a.to_string()).collect();
        let mut cluster = Self { dir, up_args };
        if !cluster.up_args.iter().any(|arg| arg == "--port") {
            cluster.set_arg("--port", &ports::at(0).to_string());
        }
        let took = cluster.start()?;
        Ok((cluster, took))
    }

    /// Changes an argument of `kermes dev up` for the next start.
    pub fn set_arg(&mut self, name: &str, value: &str) {
        match self.up_args.iter().position(|a| a == name) {
            Some(at) => self.up_args[at + 1] = value.to_owned(),
            None => self.up_args.extend([name.to_owned(), value.to_owned()]),
        }
    }

    pub fn start(&mut self) -> anyhow::Result<Duration> {
        let begin = Instant::now();
        let output = Command::new("timeout")
            .arg(COMMAND_SECONDS.to_string())
            .arg(kermes())
            .args(["dev", "up", "--dir"])
            .arg(&self.dir)
            .args(&self.up_args)
            .output()?;
        // `dev up` waits for a minute, and recovery under load on a busy machine can take longer.
        let is_recovering =
            String::from_utf8_lossy(&output.stderr).contains("PGs active+clean; see");
        let is_up = output.status.success() || is_recovering && self.wait_healthy().is_ok();
        let took = begin.elapsed();
        ensure!(is_up, "kermes dev up: {}\n{}", describe(&output), self.last_words());
        Ok(took)
    }

    /// The end of each daemon's log and what the monitor says of placement groups: what a failed
    /// step leaves to find its cause by, as its folder is removed.
    pub fn last_words(&self) -> String {
        let script = "tail -n 12 log/*.log; timeout 5 ceph -s && timeout 5 ceph osd dump && \
                      timeout 5 ceph pg dump pgs_brief 2>&1 | grep -v active+clean | head -20";
        self.run(script).map_or_else(|e| e.to_string(), |output| describe(&output))
    }

    pub fn stop(&mut self) -> anyhow::Result<Duration> {
        let begin = Instant::now();
        let output = self.dev(&["down"])?;
        ensure!(output.status.success(), "kermes dev down: {}", describe(&output));
        Ok(begin.elapsed())
    }

    fn dev(&self, args: &[&str]) -> anyhow::Result<Output> {
        let (verb, rest) = args.split_first().expect("a verb");
        Ok(Command::new(kermes())
            .args(["dev", verb, "--dir"])
            .arg(&self.dir)
            .args(rest)
            .output()?)
    }

    /// Process ids by daemon name, from the files that `kermes dev` writes.
    pub fn pids(&self) -> anyhow::Result<Vec<(String, u32)>> {
        let mut pids = Vec::new();
        for entry in std::fs::read_dir(self.dir.join("pids"))? {
            let path = entry?.path();
            let name = path.file_stem().context("pid file")?.to_string_lossy().into_owned();
            let pid = std::fs::read_to_string(&path)?.trim().parse()?;
            pids.push((name, pid));
        }
        pids.sort();
        Ok(pids)
    }

    pub fn osd_pids(&self) -> anyhow::Result<Vec<u32>> {
        Ok(self
            .pids()?
            .into_iter()
            .filter(|(name, _)| name.starts_with("osd."))
            .map(|(_, pid)| pid)
            .collect())
    }

    /// Sends a signal. Of one that is killed nothing is left when this returns.
    pub fn kill(&self, pid: u32, signal: &str) -> anyhow::Result<()> {
        self.ok(&format!("kill -{signal} {pid}"))?;
        if signal == "KILL" {
            wait_ended(pid).context("after SIGKILL")?;
        }
        Ok(())
    }

    /// Waits for HEALTH_OK. It polls with our client, as each start of `ceph` costs a third of a CPU-second.
    pub fn wait_healthy(&self) -> anyhow::Result<()> {
        let healthy = self.until("$KERMES status --connect-timeout 10", "HEALTH_OK");
        healthy.map(drop).with_context(|| format!("not healthy:\n{}", self.last_words()))
    }
}

impl Shell for Cluster {
    fn dir(&self) -> &Path {
        &self.dir
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // `start` restarts a daemon that has aborted, but its log keeps the message.
        let panics = self.run("grep -A 3 'panicked at' log/*.log").map(|found| found.stdout);
        let panics = String::from_utf8_lossy(&panics.unwrap_or_default()).into_owned();
        let _ = self.dev(&["down", "--wipe"]);
        assert!(panics.is_empty() || std::thread::panicking(), "a daemon has aborted:\n{panics}");
    }
}

pub fn describe(output: &Output) -> String {
    format!(
        "{}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}
