//! Hosts on which packages are tested. Each is a container with systemd, a network card, disks, and an overlay of this
//! machine's root directory.

use crate::cluster::{describe, has};
use anyhow::{Context, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

const BOOT_PATIENCE: Duration = Duration::from_secs(90);
const COMMAND_SECONDS: u32 = 180;
/// A host's names for its disks. The manual uses the first.
const DISKS: [&str; 3] = ["/dev/nvme0n1", "/dev/nvme1n1", "/dev/nvme2n1"];
const DISK_BYTES: &str = "2G";
/// Services of this machine, and its clusters, are not the hosts'.
const EMPTY: &str = "
    rm -rf etc/systemd/system/*.wants etc/ceph/* var/lib/ceph/*/* var/lib/kermes etc/machine-id
    : > etc/fstab; : > etc/machine-id; : > etc/resolv.conf";

/// Hosts a, b, c with addresses 10.0.0.1 and on, in a network of their own.
pub struct Hosts {
    dir: PathBuf,
    pub all: Vec<Host>,
}

pub struct Host {
    pub name: String,
    /// Its root folder.
    pub root: PathBuf,
    net: String,
    disks: Vec<String>,
    machine: Option<Machine>,
}

struct Machine {
    nspawn: Child,
    /// Process 1 of the host.
    init: String,
}

/// Why there can be no hosts here.
pub fn missing() -> Option<String> {
    let programs = ["systemd-nspawn", "nsenter", "ip", "losetup", "dpkg-deb", "dpkg-shlibdeps"];
    if let Some(program) = programs.into_iter().find(|program| !has(program)) {
        return Some(format!("{program} is not there"));
    }
    let is_root = shell("test $(id -u) = 0").is_ok();
    (!is_root).then(|| "only root can have hosts".into())
}

fn shell(script: &str) -> anyhow::Result<String> {
    let output = Command::new("sh").args(["-ec", script]).stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "`{script}`: {}", describe(&output));
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

impl Hosts {
    /// Makes and boots them in `dir`, which must not exist.
    pub fn up(dir: &Path, count: usize) -> anyhow::Result<Self> {
        let at = dir.display();
        // An overlay cannot have its own folder below it.
        shell(&format!("mkdir {at}; mount -t tmpfs -o size=12G tmpfs {at}"))?;
        let mut hosts = Self { dir: dir.to_owned(), all: Vec::new() };
        let switch = hosts.switch();
        shell(&format!("ip netns add {switch}; ip -n {switch} link add br0 type bridge"))?;
        shell(&format!("ip -n {switch} link set dev br0 up"))?;
        for index in 0..count {
            let name = char::from(b'a' + index as u8).to_string();
            let host = hosts.make(&name, index + 1).with_context(|| format!("host {name}"))?;
            hosts.all.push(host);
        }
        for host in &mut hosts.all {
            host.boot()?;
        }
        Ok(hosts)
    }

    fn switch(&self) -> String {
        format!("kermes-{}", std::process::id())
    }

    fn make(&self, name: &str, number: usize) -> anyhow::Result<Host> {
        let (dir, switch) = (self.dir.join(name), self.switch());
        let (at, net) = (dir.display(), format!("{switch}-{name}"));
        shell(&format!(
            "mkdir -p {at}/changes {at}/work {at}/root
             mount -t overlay -o lowerdir=/,upperdir={at}/changes,workdir={at}/work overlay {at}/root
             cd {at}/root; {EMPTY}
             echo {name} > etc/hostname
             ip netns add {net}
             ip -n {net} link add eth0 type veth peer name to-{name} netns {switch}
             ip -n {switch} link set dev to-{name} master br0 up
             ip -n {net} address add 10.0.0.{number}/24 dev eth0
             ip -n {net} link set dev lo up
             ip -n {net} link set dev eth0 up"
        ))?;
        // The group and the mode are those that udev gives.
        let attach = |index| {
            shell(&format!(
                "truncate -s {DISK_BYTES} {at}/disk{index}; disk=$(losetup --find --show {at}/disk{index})
                 chgrp disk $disk; chmod 660 $disk; echo $disk"
            ))
        };
        let disks = (0..DISKS.len()).map(attach).collect::<Result<_, _>>()?;
        Ok(Host { name: name.into(), root: dir.join("root"), net, disks, machine: None })
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        let at = self.dir.display();
        for host in &mut self.all {
            host.cut_power();
            let (root, net, disks) = (host.root.display(), &host.net, host.disks.join(" "));
            for end in [
                format!("losetup --detach {disks}"),
                format!("ip netns delete {net}"),
                format!("umount {root}"),
            ] {
                shell(&end).unwrap_or_else(|e| format!("{e:#}"));
            }
        }
        let switch = self.switch();
        if let Err(e) = shell(&format!("ip netns delete {switch}; umount --lazy {at}; rmdir {at}"))
        {
            eprintln!("{e:#}");
        }
    }
}

impl Host {
    /// Starts systemd, and waits until it has started what it should.
    pub fn boot(&mut self) -> anyhow::Result<()> {
        let log = std::fs::File::create(self.root.with_file_name("console"))?;
        let nspawn = Command::new("systemd-nspawn")
            .args(["--quiet", "--register=no", "--keep-unit", "--resolv-conf=off", "--boot"])
            .args(["--timezone=off", "--link-journal=no", "--system-call-filter=@aio @memlock"])
            .arg(format!("--hostname={}", self.name))
            .arg(format!("--network-namespace-path=/run/netns/{}", self.net))
            .args(self.disks.iter().map(|disk| format!("--bind={disk}")))
            .args(self.disks.iter().zip(DISKS).map(|(disk, name)| format!("--bind={disk}:{name}")))
            .arg("--directory")
            .arg(&self.root)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        let parent = nspawn.id();
        let machine = self.machine.insert(Machine { nspawn, init: String::new() });
        let begin = Instant::now();
        loop {
            if let Some(status) = machine.nspawn.try_wait()? {
                bail!("host {} has ended: {status}", self.name);
            }
            machine.init = shell(&format!("pgrep -P {parent} || true"))?;
            let booted = "systemctl is-active multi-user.target";
            if !machine.init.is_empty() && enter(&machine.init, booted, 10)?.status.success() {
                return Ok(());
            }
            if begin.elapsed() > BOOT_PATIENCE {
                let console = std::fs::read(self.root.with_file_name("console"))?;
                let console = String::from_utf8_lossy(&console).into_owned();
                bail!("host {} has not started:\n{console}", self.name);
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Every process ends at once.
    pub fn cut_power(&mut self) {
        let Some(mut machine) = self.machine.take() else { return };
        if !machine.init.is_empty() {
            let _ = shell(&format!("kill -KILL {}", machine.init));
        }
        std::thread::sleep(Duration::from_millis(300));
        let _ = machine.nspawn.kill();
        let _ = machine.nspawn.wait();
    }

    /// The ID of its process 1, whose namespaces `nsenter` can enter.
    pub fn init(&self) -> anyhow::Result<&str> {
        Ok(&self.machine.as_ref().context("the host does not run")?.init)
    }

    /// Runs a script as root in /root; each of its commands must succeed. Returns what it printed.
    pub fn ok(&self, script: &str) -> anyhow::Result<String> {
        let output = enter(self.init()?, script, COMMAND_SECONDS)?;
        let name = &self.name;
        ensure!(output.status.success(), "on {name}: `{script}`: {}", describe(&output));
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    /// Starts a script, which runs beside others.
    pub fn start(&self, script: &str) -> anyhow::Result<Child> {
        Ok(entering(self.init()?, script, COMMAND_SECONDS * 4).stdout(Stdio::piped()).spawn()?)
    }
}

fn entering(init: &str, script: &str, seconds: u32) -> Command {
    let mut command = Command::new("timeout");
    command
        .arg(seconds.to_string())
        .args(["nsenter", "--target", init, "-m", "-u", "-i", "-n", "-p", "--root"])
        .args(["env", "-i", "HOME=/root", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"])
        .args(["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"])
        .args(["bash", "-ec", &format!("cd\n{script}")])
        .stdin(Stdio::null());
    command
}

fn enter(init: &str, script: &str, seconds: u32) -> anyhow::Result<Output> {
    Ok(entering(init, script, seconds).output()?)
}
