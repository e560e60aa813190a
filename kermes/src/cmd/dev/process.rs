//! Daemons of a folder as processes: started, found again, told to end.

use super::{daemons, foreign, text};
use anyhow::{Context, bail};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// How long a daemon may take to end when it is told to, and when it is killed.
const END_PATIENCE: Duration = Duration::from_secs(10);
/// radosgw 20 exits only when a timer of 30 s in its notification thread has expired.
const GATEWAY_END_PATIENCE: Duration = Duration::from_secs(60);
const TERM: i32 = 15;
const KILL: i32 = 9;

/// A daemon that runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Daemon {
    /// `mon.a`, `osd.0`.
    pub name: String,
    pub pid: u32,
}

fn pid_path(dir: &Path, name: &str) -> PathBuf {
    dir.join("pids").join(format!("{name}.pid"))
}

fn read_pid(dir: &Path, name: &str) -> Option<u32> {
    std::fs::read_to_string(pid_path(dir, name)).ok()?.trim().parse().ok()
}

/// Forgets the process that a daemon was.
pub fn forget(dir: &Path, name: &str) {
    let _ = std::fs::remove_file(pid_path(dir, name));
}

/// A file, whatever path leads to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FileId {
    Device(u64),
    Other { device: u64, inode: u64 },
}

impl FileId {
    fn of(path: &Path) -> Option<Self> {
        let meta = std::fs::metadata(path).ok()?;
        Some(match meta.file_type().is_block_device() {
            true => Self::Device(meta.rdev()),
            false => Self::Other { device: meta.dev(), inode: meta.ino() },
        })
    }
}

/// By what a daemon of a folder is known. Its process has its log open from the first moment and its
/// store until the last, also when the folder has another name by then.
struct Marks {
    /// The command of `kermes`, `mon`, `osd` or `nvmeof`, or the kind of a [`foreign::Foreign`] daemon.
    kind: String,
    open: Vec<FileId>,
    /// What its command line says where the store is.
    told: Option<FileId>,
}

impl Marks {
    fn new(dir: &Path, name: &str) -> Self {
        let kind = name.split('.').next().unwrap_or_default().to_owned();
        let own_dir = dir.join(name);
        let (store, told) = match kind.as_str() {
            "mon" => (crate::cmd::mon::store_path(&own_dir), own_dir),
            "osd" => (own_dir.join("block"), own_dir.join("block")),
            _ => (own_dir.join("keyring"), own_dir.join("keyring")),
        };
        let open = [store, dir.join("log").join(format!("{name}.log"))];
        let open = open.iter().filter_map(|path| FileId::of(path)).collect();
        Self { kind, open, told: FileId::of(&told) }
    }

    fn fits(&self, pid: u32) -> bool {
        let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let command = String::from_utf8_lossy(&command);
        let words: Vec<&str> = command.split('\0').collect();
        // `kermes store fsck` has the store open too, and `tail -f` the log.
        let is_daemon = match foreign::ALL.iter().find(|other| other.kind == self.kind) {
            Some(other) => words[0].ends_with(other.program),
            None => words.get(1) == Some(&self.kind.as_str()) && words.get(2) != Some(&"mkfs"),
        };
        if !is_daemon {
            return false;
        }
        let is_open = |id: Option<FileId>| id.is_some_and(|id| self.open.contains(&id));
        match std::fs::read_dir(format!("/proc/{pid}/fd")) {
            Ok(open) => open.flatten().any(|entry| is_open(FileId::of(&entry.path()))),
            // Another user's, or one that may do more than its user.
            Err(_) => {
                self.told.is_some() && words.iter().any(|w| FileId::of(Path::new(w)) == self.told)
            }
        }
    }
}

/// The process of a daemon of this folder, if it runs.
pub fn running(dir: &Path, name: &str) -> Option<u32> {
    let marks = Marks::new(dir, name);
    // The number may be another's by now, and the file may be missing.
    if let Some(pid) = read_pid(dir, name).filter(|pid| marks.fits(*pid)) {
        return Some(pid);
    }
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let mut numbers = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    numbers.find(|pid| marks.fits(*pid))
}

/// Every daemon of the folder that runs.
pub fn all_running(dir: &Path) -> anyhow::Result<Vec<Daemon>> {
    let found = |name: String| running(dir, &name).map(|pid| Daemon { name, pid });
    Ok(daemons(dir)?.into_iter().filter_map(found).collect())
}

/// Waits until nothing of a process is left, its locks on stores included. False if something is at
/// `deadline`.
fn wait_for_end(pid: u32, deadline: Instant) -> anyhow::Result<bool> {
    while !runtime::process::has_ended(pid)? {
        if Instant::now() > deadline {
            return Ok(false);
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(true)
}

/// Starts a daemon of `kermes` that does not run.
pub fn start(dir: &Path, name: &str, args: &[&str]) -> anyhow::Result<Daemon> {
    let mut kermes = Command::new(std::env::current_exe()?);
    kermes.args(args);
    spawn(dir, name, kermes)
}

/// Starts a daemon of any program that takes `--conf`, with its output in its log.
pub fn spawn(dir: &Path, name: &str, mut command: Command) -> anyhow::Result<Daemon> {
    if let Some(pid) = read_pid(dir, name) {
        // One that was killed and is not quite gone has lost its command line, but holds its store.
        let command = std::fs::read(format!("/proc/{pid}/cmdline"));
        if command.is_ok_and(|c| c.is_empty()) && !wait_for_end(pid, Instant::now() + END_PATIENCE)?
        {
            bail!("{name}, process {pid}, does not exit after being signalled");
        }
    }
    let log_path = dir.join("log").join(format!("{name}.log"));
    let log = std::fs::OpenOptions::new().create(true).append(true).open(&log_path);
    let log = log.with_context(|| text(&log_path))?;
    let child = command
        .arg("--conf")
        .arg(dir.join("ceph.conf"))
        // They may name another cluster.
        .env_remove("CEPH_ARGS")
        .env_remove("CEPH_KEYRING")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Ctrl-C in this terminal is for this command, not for the cluster.
        .process_group(0)
        .spawn()
        .with_context(|| format!("cannot start {name}"))?;
    std::fs::write(pid_path(dir, name), format!("{}\n", child.id()))?;
    Ok(Daemon { name: name.to_owned(), pid: child.id() })
}

/// Ends daemons, clients of the OSDs first and monitors last, and waits until they are gone.
///
/// # Errors
/// If one goes on, with its name; the others are stopped all the same.
pub fn stop(daemons: &[Daemon]) -> anyhow::Result<()> {
    let (mons, osds): (Vec<_>, Vec<_>) = daemons.iter().partition(|d| d.name.starts_with("mon"));
    let (osds, clients): (Vec<&Daemon>, Vec<_>) =
        osds.into_iter().partition(|d| d.name.starts_with("osd"));
    let mut left = Vec::new();
    for group in [clients, osds, mons] {
        let told: Vec<_> =
            group.iter().map(|d| (d, runtime::process::signal(d.pid, TERM))).collect();
        let signalled = Instant::now();
        for (daemon, told) in told {
            let is_gateway = daemon.name.starts_with(foreign::RGW.kind);
            let patience = if is_gateway { GATEWAY_END_PATIENCE } else { END_PATIENCE };
            if let Err(e) = end(daemon, told, signalled + patience) {
                left.push(format!("{}, process {}: {e}", daemon.name, daemon.pid));
            }
        }
    }
    if !left.is_empty() {
        bail!("cannot stop {}", left.join("; "));
    }
    Ok(())
}

/// Waits for one that was `told` to end, and kills it after the deadline.
fn end(daemon: &Daemon, told: std::io::Result<()>, deadline: Instant) -> anyhow::Result<()> {
    if let Err(e) = told {
        // What is gone already is what we want.
        return if runtime::process::has_ended(daemon.pid)? { Ok(()) } else { Err(e.into()) };
    }
    if wait_for_end(daemon.pid, deadline)? {
        return Ok(());
    }
    runtime::reportln!("{} does not stop: killed", daemon.name);
    let _ = runtime::process::signal(daemon.pid, KILL);
    if !wait_for_end(daemon.pid, Instant::now() + END_PATIENCE)? {
        bail!("it outlives SIGKILL");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_is_known_by_what_it_has_open() {
        let dir = std::env::temp_dir().join(format!("kermes-process-{}", std::process::id()));
        std::fs::create_dir_all(dir.join("osd.0")).unwrap();
        std::fs::create_dir_all(dir.join("log")).unwrap();
        std::fs::write(dir.join("osd.0/block"), "").unwrap();
        // Whether a process with this command line and this file open is taken for osd.0. `tail` passes
        // over files that are missing.
        let is_found = |words: &str, open: &str| {
            let script = format!("exec -a kermes tail {words} < {open} 2> /dev/null");
            let mut child = Command::new("bash");
            let mut child = child.args(["-c", &script]).current_dir(&dir).spawn().unwrap();
            // The command line is what is looked at, and the last thing that `exec` sets.
            let command = format!("/proc/{}/cmdline", child.id());
            while !std::fs::read(&command).unwrap().starts_with(b"kermes\0") {
                std::thread::sleep(Duration::from_millis(1));
            }
            let found = running(&dir, "osd.0");
            child.kill().unwrap();
            child.wait().unwrap();
            found == Some(child.id())
        };
        assert!(is_found("osd -f /dev/null", "osd.0/block"));
        assert!(!is_found("-f /dev/null osd", "osd.0/block"), "another command");
        assert!(!is_found("osd -f /dev/null", "/dev/null"), "another folder's");
        assert_eq!(running(&dir, "osd.0"), None);
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
