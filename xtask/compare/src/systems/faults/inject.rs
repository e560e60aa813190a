//! Faults that need nothing from the system under test: a hung disk, a slow process and a slow link.

use anyhow::{Context, ensure};
use harness::cluster::describe;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

pub const DISK_GIB: u64 = 2;

/// Runs a script that must succeed, and returns its output.
pub fn shell(script: &str) -> anyhow::Result<String> {
    output_of(Command::new("bash").args(["-ec", script]))
}

pub fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", describe(&output));
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// A fault that lasts until this is dropped. A shell holds it while its input is open, so it also ends if this process dies.
pub struct Held(Child);

impl Held {
    /// Runs `begin`, then `repeat` until that fails, and then `end`. `pause SECONDS` fails when the fault is over.
    fn start(begin: &str, repeat: &str, end: &str) -> anyhow::Result<Self> {
        let script = format!(
            "pause() {{ read -rt \"$1\"; [ $? -gt 128 ]; }}; end() {{ {end}; }}; trap end EXIT; \
             {begin} && echo && while {repeat}; do :; done"
        );
        let mut shell = Command::new("bash");
        shell.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut held = Self(shell.spawn()?);
        let mut output = BufReader::new(held.0.stdout.take().context("the shell has no output")?);
        ensure!(output.read_line(&mut String::new())? > 0, "`{begin}` has failed");
        Ok(held)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        // This closes the shell's input first.
        let _ = self.0.wait();
    }
}

/// Lets a process run for 4 ms in every 104.
pub fn slow_process(pid: u32) -> anyhow::Result<Held> {
    let (stop, resume) = (format!("kill -STOP {pid}"), format!("kill -CONT {pid}"));
    Held::start(&stop, &format!("pause 0.1 && {resume} && pause 0.004 && {stop}"), &resume)
}

/// Limits the traffic from a process, and that to it, to 10 Mbit/s each. Its TCP ports are looked up every second.
pub fn slow_link(pid: u32) -> anyhow::Result<Held> {
    let class =
        |id| format!("tc class add dev lo parent 1: classid 1:{id} htb rate 10mbit quantum 1500");
    let begin = format!("tc qdisc add dev lo root handle 1: htb && {} && {}", class(1), class(2));
    let filter = |side, id| {
        format!(
            "echo filter add dev lo parent 1: protocol ip prio 1 u32 match ip {side} $port 0xffff flowid 1:{id}"
        )
    };
    let ports = format!("ss -Htanp | awk '/pid={pid},/ {{ sub(/.*:/, \"\", $4); print $4 }}'");
    let add = format!("seen[port]=1; {}; {}", filter("sport", 1), filter("dport", 2));
    let repeat = format!(
        "{{ for port in $({ports}); do [ \"${{seen[port]}}\" ] || {{ {add}; }}; done > >(tc -batch -); pause 1; }}"
    );
    Held::start(&begin, &repeat, "tc qdisc del dev lo root")
}

/// A loop device on a file system of its own. While that is frozen, no write to the device completes or fails.
pub struct Disk {
    directory: PathBuf,
    /// Empty until the device exists.
    pub device: String,
}

impl Disk {
    /// `directory` must not exist.
    pub fn new(directory: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir(directory).with_context(|| directory.display().to_string())?;
        let mut disk = Self { directory: std::path::absolute(directory)?, device: String::new() };
        disk.device = disk.shell(&format!(
            "truncate -s {}G image; mkfs.ext4 -q -O ^has_journal image; mkdir mount; mount -o loop image mount; \
             truncate -s {DISK_GIB}G mount/disk; losetup --find --show mount/disk",
            DISK_GIB + 1
        ))?;
        Ok(disk)
    }

    fn shell(&self, script: &str) -> anyhow::Result<String> {
        output_of(Command::new("bash").args(["-ec", script]).current_dir(&self.directory))
    }

    pub fn hang(&self) -> anyhow::Result<Held> {
        let fsfreeze = |how| format!("fsfreeze --{how} '{}/mount'", self.directory.display());
        Held::start(&fsfreeze("freeze"), "pause 60", &fsfreeze("unfreeze"))
    }

    /// Makes the disk read as zeros. The process that had it may take a moment to release it.
    pub fn wipe(&self) -> anyhow::Result<()> {
        harness::cluster::retry(|| shell(&format!("blkdiscard --force {}", self.device))).map(drop)
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ =
            self.shell(&format!("losetup --detach {} || true; umount --lazy mount", self.device));
        if let Err(e) = std::fs::remove_dir_all(&self.directory) {
            eprintln!("{}: {e}", self.directory.display());
        }
    }
}
