//! What goes wrong with a cluster, and how it ends.

use crate::cluster::{Cluster, Shell, kermes};
use crate::hosts::{CLUSTER, Hosts, PUBLIC};
use anyhow::Context;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// `kill -9` of these, all at once.
    Killed(Vec<u32>),
    /// It hangs: SIGSTOP.
    Hung(u32),
    /// Its network is gone.
    CutOff(u32),
    /// What the first sends to the second is lost.
    OneWay(u32, u32),
    /// It hears no other OSD in one of its networks, and the monitors still hear it.
    Deaf(u32, &'static str),
    /// `kill -9` of the monitor that leads.
    LeaderKilled(String),
    /// `ceph osd out`: its data go elsewhere, and come back.
    Out(u32),
    /// Its disk is gone, and it gets an empty one.
    DiskLost(u32),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Killed(osds) if osds.len() > 1 => write!(f, "OSDs {osds:?} killed"),
            Self::Killed(osds) => write!(f, "osd.{} killed", osds[0]),
            Self::Hung(osd) => write!(f, "osd.{osd} hangs"),
            Self::CutOff(osd) => write!(f, "osd.{osd} cut off"),
            Self::OneWay(from, to) => write!(f, "osd.{to} does not hear osd.{from}"),
            Self::LeaderKilled(mon) => write!(f, "{mon}, which leads, killed"),
            Self::Deaf(osd, network) => write!(f, "osd.{osd} hears no OSD in {network}.0/24"),
            Self::Out(osd) => write!(f, "osd.{osd} out"),
            Self::DiskLost(osd) => write!(f, "osd.{osd} loses its disk"),
        }
    }
}

impl Fault {
    /// Which OSDs it concerns: no two faults under way have one in common.
    pub fn osds(&self) -> Vec<u32> {
        match self {
            Self::Killed(osds) => osds.clone(),
            Self::Deaf(osd, _)
            | Self::Hung(osd)
            | Self::CutOff(osd)
            | Self::Out(osd)
            | Self::DiskLost(osd) => {
                vec![*osd]
            }
            Self::OneWay(from, to) => vec![*from, *to],
            Self::LeaderKilled(_) => Vec::new(),
        }
    }
}

/// The daemons of a cluster, each with the words that start it.
pub struct Daemons<'a> {
    pub cluster: &'a Cluster,
    commands: BTreeMap<String, Vec<String>>,
}

impl<'a> Daemons<'a> {
    /// Takes over the daemons that run. With hosts, OSDs move to their own.
    pub fn new(cluster: &'a Cluster, with_hosts: bool) -> anyhow::Result<Self> {
        let mut commands = BTreeMap::new();
        for (name, pid) in cluster.pids()? {
            let text = std::fs::read_to_string(format!("/proc/{pid}/cmdline"))?;
            let mut words: Vec<String> =
                text.trim_end_matches('\0').split('\0').map(str::to_owned).collect();
            if let (true, Some(osd)) = (with_hosts, name.strip_prefix("osd.")) {
                let osd = osd.parse()?;
                let listen = words.iter().position(|w| w == "--listen").context("--listen")?;
                words.drain(listen..listen + 2);
                words.splice(0..0, Hosts::prefix(osd));
            }
            commands.insert(name, words);
        }
        let daemons = Self { cluster, commands };
        if with_hosts {
            let networks =
                format!("[osd]\npublic network = {PUBLIC}.0/24\ncluster network = {CLUSTER}.0/24");
            cluster.ok(&format!("echo '{networks}' >> ceph.conf"))?;
            let osds: Vec<u32> =
                (0..).take_while(|n| daemons.commands.contains_key(&osd(*n))).collect();
            osds.iter().try_for_each(|n| daemons.kill(&osd(*n)))?;
            osds.iter().try_for_each(|n| daemons.start(&osd(*n)))?;
        }
        Ok(daemons)
    }

    pub fn osd_count(&self) -> u32 {
        self.commands.keys().filter(|name| name.starts_with("osd.")).count() as u32
    }

    fn pid(&self, name: &str) -> anyhow::Result<u32> {
        let pids = self.cluster.pids()?;
        let found = pids.into_iter().find(|(n, _)| n == name);
        Ok(found.with_context(|| format!("{name} has no process"))?.1)
    }

    pub fn kill(&self, name: &str) -> anyhow::Result<()> {
        self.cluster.kill(self.pid(name)?, "KILL")
    }

    pub fn start(&self, name: &str) -> anyhow::Result<()> {
        let words = &self.commands[name];
        let log = File::options()
            .append(true)
            .create(true)
            .open(self.cluster.dir.join(format!("log/{name}.log")))?;
        let child = Command::new(&words[0])
            .args(&words[1..])
            .current_dir(&self.cluster.dir)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()?;
        std::fs::write(self.cluster.dir.join(format!("pids/{name}.pid")), child.id().to_string())?;
        Ok(())
    }

    pub fn leader(&self) -> anyhow::Result<String> {
        let name = self.cluster.ok("ceph quorum_status -f json | jq -r .quorum_leader_name")?;
        Ok(format!("mon.{name}"))
    }

    pub fn begin(&self, fault: &Fault) -> anyhow::Result<()> {
        match fault {
            Fault::Killed(osds) => osds.iter().try_for_each(|n| self.kill(&osd(*n))),
            Fault::Hung(n) => self.cluster.kill(self.pid(&osd(*n))?, "STOP"),
            Fault::CutOff(n) => Hosts::cut(*n, true),
            Fault::OneWay(from, to) => Hosts::deafen(*to, CLUSTER, [*from].into_iter()),
            Fault::Deaf(n, network) => Hosts::deafen(*n, network, 0..self.osd_count()),
            Fault::LeaderKilled(mon) => self.kill(mon),
            Fault::Out(n) => self.cluster.ok(&format!("ceph osd out {n}")).map(drop),
            Fault::DiskLost(n) => {
                self.kill(&osd(*n))?;
                Ok(std::fs::remove_file(self.cluster.dir.join(format!("osd.{n}/block")))?)
            }
        }
    }

    pub fn end(&self, fault: &Fault) -> anyhow::Result<()> {
        match fault {
            Fault::Killed(osds) => osds.iter().try_for_each(|n| self.start(&osd(*n))),
            Fault::Hung(n) => self.cluster.kill(self.pid(&osd(*n))?, "CONT"),
            Fault::CutOff(n) => Hosts::cut(*n, false),
            Fault::OneWay(_, n) | Fault::Deaf(n, _) => Hosts::heal(*n),
            Fault::LeaderKilled(mon) => self.start(mon),
            Fault::Out(n) => self.cluster.ok(&format!("ceph osd in {n}")).map(drop),
            Fault::DiskLost(n) => {
                self.cluster.ok(&format!("truncate -s 4G osd.{n}/block"))?;
                self.new_disk(*n, &format!("osd.{n}/block"))?;
                self.start(&osd(*n))
            }
        }
    }

    /// Does what docs/operating.md says of a disk that has died.
    pub fn new_disk(&self, n: u32, device: &str) -> anyhow::Result<()> {
        let kermes = kermes();
        let done = self.cluster.ok(&format!(
            "set -e; ceph osd destroy {n} --yes-i-really-mean-it; uuid=$(cat /proc/sys/kernel/random/uuid); \
             ceph osd new $uuid {n}; ceph auth get-or-create osd.{n} mon 'allow profile osd' osd 'allow *' \
             -o osd.{n}/keyring; \
             {} osd mkfs --device {device} --id {n} --osd-uuid $uuid --fsid $(ceph fsid)",
            kermes.display()
        ));
        done.map(drop).with_context(|| format!("a new disk for osd.{n}"))
    }
}

fn osd(n: u32) -> String {
    format!("osd.{n}")
}
