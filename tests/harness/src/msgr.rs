//! A running server of `kermes bench msgr`, and the commands of its clients.

use crate::cluster::{PATIENCE, kermes};
use crate::directory;
use anyhow::ensure;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Names what this end does wrong, for tests of the other: see `runtime::rdma::Fault`.
const FAULT: &str = "KERMES_RDMA_FAULT";

/// A server of `kermes bench msgr`.
pub struct Server {
    pub child: Child,
    pub address: String,
    /// What it says of connections.
    log: PathBuf,
}

impl Server {
    pub fn start(address: String, options: &[&str]) -> anyhow::Result<Self> {
        Self::start_wrong(address, options, "")
    }

    /// One that does wrong.
    pub fn start_wrong(address: String, options: &[&str], fault: &str) -> anyhow::Result<Self> {
        let log = directory(&format!("msgr-{}", address.replace([':', '.'], "-")));
        let mut child = Command::new(kermes())
            .args(["bench", "msgr", "server", "--listen", &address])
            .args(options)
            .env(FAULT, fault)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            .spawn()?;
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("piped")).read_line(&mut line)?;
        ensure!(line.starts_with("listening"), "a server says {line:?}");
        let server = Self { child, address, log };
        if options.contains(&"cm") {
            server.wait_for_manager()?;
        }
        Ok(server)
    }

    /// Waits until it listens with rdma_cm too, which is some time after it listens over TCP.
    fn wait_for_manager(&self) -> anyhow::Result<()> {
        let begin = Instant::now();
        loop {
            let output = Command::new("rdma").args(["resource", "show", "cm_id"]).output()?;
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            if text.lines().any(|l| l.contains("LISTEN") && l.contains(&self.address)) {
                return Ok(());
            }
            ensure!(begin.elapsed() < PATIENCE, "no server listens: {text}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    pub fn client(&self, options: &[&str]) -> Command {
        let mut command = Command::new(kermes());
        command.args(["bench", "msgr", "client", &self.address, "--warm-up", "0", "--json"]);
        command.args(options).stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// One that does wrong.
    pub fn wrong_client(&self, options: &[&str], fault: &str) -> Command {
        let mut command = self.client(options);
        command.env(FAULT, fault);
        command
    }

    pub fn said(&self) -> anyhow::Result<String> {
        Ok(std::fs::read_to_string(&self.log)?)
    }

    /// The same of each core, by its thread: hundredths of a second. One may not have begun yet.
    pub fn cpu_of_cores(&self) -> anyhow::Result<BTreeMap<OsString, u64>> {
        let mut used = BTreeMap::new();
        for entry in std::fs::read_dir(format!("/proc/{}/task", self.child.id()))? {
            let entry = entry?;
            let path = entry.path();
            if std::fs::read_to_string(path.join("comm"))?.starts_with("core-") {
                used.insert(entry.file_name(), ticks(&path)?);
            }
        }
        Ok(used)
    }

    /// User and system time so far, in hundredths of a second.
    pub fn cpu(&self) -> anyhow::Result<u64> {
        ticks(format!("/proc/{}", self.child.id()).as_ref())
    }
}

fn ticks(directory: &Path) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(directory.join("stat"))?;
    let fields: Vec<&str> = text.split_whitespace().collect();
    Ok(fields[13].parse::<u64>()? + fields[14].parse::<u64>()?)
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_file(&self.log);
    }
}
