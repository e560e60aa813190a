//! Starts each kind of system on three disks, and controls its OSDs.

use super::super::started::{with_image, with_own_library};
use super::super::system::System;
use super::clients::{IMAGE_MIB, IMAGES};
use super::inject::{DISK_GIB, Disk, output_of, shell};
use crate::failover::wait_for_pgs;
use anyhow::{Context, bail, ensure};
use harness::cluster::{Cluster, Shell, wait_ended};
use harness::faults::Daemons;
use harness::peer::{self, Peer, PeerOptions};
use std::path::Path;
use std::process::Command;

pub const OSDS: u32 = 3;
/// Any port is free in the comparison's own network namespace.
const PORT: u16 = 3300;

/// The OSDs of a running system, numbered from 0. Each has a replica of all data.
pub trait Osds {
    fn pid(&self, osd: u32) -> anyhow::Result<u32>;

    /// Starts an OSD whose process has ended.
    fn start(&mut self, osd: u32) -> anyhow::Result<()>;

    /// The same after its disk has been wiped.
    fn replace(&mut self, osd: u32) -> anyhow::Result<()>;

    /// Waits until all PGs are clean, or until one is not.
    fn wait(&self, for_clean: bool) -> anyhow::Result<()>;

    /// Waits until nothing is left of the last fault.
    fn settle(&self) -> anyhow::Result<()> {
        self.wait(true)
    }

    /// Ends an OSD, and waits until the PGs' states show that. Otherwise a later wait could see the old ones.
    fn stop(&self, osd: u32, signal: &str) -> anyhow::Result<()> {
        let pid = self.pid(osd)?;
        shell(&format!("kill -{signal} {pid}"))?;
        wait_ended(pid)?;
        self.wait(false)
    }
}

pub enum Source {
    Kermes,
    Ceph,
    Described(Box<System>),
}

impl Source {
    /// Starts the system in `directory`, calls `measure`, and removes the system.
    pub fn run(
        self,
        directory: &Path,
        disks: &[Disk],
        measure: impl FnOnce(&System, &mut dyn Osds) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let devices: Vec<&str> = disks.iter().map(|disk| disk.device.as_str()).collect();
        match self {
            Self::Kermes => {
                let port = PORT.to_string();
                let mut up = vec!["--port", &port, "--pool", "rbd:3:32"];
                up.extend(devices.iter().flat_map(|device| ["--device", device]));
                let (cluster, _) = Cluster::up(directory, &up)?;
                let system = fleet(|image| with_own_library("Kermes", &cluster, image, IMAGE_MIB))?;
                measure(&system, &mut Kermes { daemons: Daemons::new(&cluster, false)?, devices })
            }
            Self::Ceph => {
                if let Some(why) = peer::missing() {
                    bail!(why);
                }
                let (pools, osd_gib) = (&[("rbd", 32)], DISK_GIB);
                let options = PeerOptions {
                    port: PORT,
                    osds: OSDS,
                    size: OSDS,
                    pools,
                    osd_gib,
                    preallocate: false,
                };
                let mut ceph = Peer::up_on(directory, &options, &devices)?;
                // Ceph wants reports of a failure from two hosts, and there is one.
                ceph.ok("ceph config set mon mon_osd_reporter_subtree_level osd")?;
                let name = ceph.version()?;
                let system = fleet(|image| with_image(&name, &ceph, Vec::new(), image, IMAGE_MIB))?;
                measure(&system, &mut ceph)
            }
            Self::Described(system) => {
                let is_complete = !system.control.is_empty() && !system.fleet.is_empty();
                ensure!(is_complete, "{} needs `control` and `fleet`", system.name);
                let mut described = Described(&system.control);
                described.ask(&[&["up"], &devices[..]].concat())?;
                measure(&system, &mut described)
            }
        }
    }
}

/// Creates the images with `create`, and returns the system that has them all.
fn fleet(create: impl Fn(&str) -> anyhow::Result<System>) -> anyhow::Result<System> {
    let first = create("image0")?;
    (1..IMAGES).try_for_each(|number| create(&format!("image{number}")).map(drop))?;
    let fleet = first.fio.iter().map(|option| option.replace("image0", "image{}")).collect();
    Ok(System { fleet, ..first })
}

struct Kermes<'a> {
    daemons: Daemons<'a>,
    devices: Vec<&'a str>,
}

impl Osds for Kermes<'_> {
    fn pid(&self, osd: u32) -> anyhow::Result<u32> {
        self.daemons.cluster.osd_pids()?.get(osd as usize).copied().context("an OSD has no process")
    }

    fn start(&mut self, osd: u32) -> anyhow::Result<()> {
        self.daemons.start(&format!("osd.{osd}"))
    }

    fn replace(&mut self, osd: u32) -> anyhow::Result<()> {
        self.daemons.new_disk(osd, self.devices[osd as usize])?;
        self.start(osd)
    }

    fn wait(&self, for_clean: bool) -> anyhow::Result<()> {
        self.daemons.cluster.ok(&wait_for_pgs(for_clean)).map(drop)
    }

    /// PGs can be clean while an OSD is still treated as slow, which health shows.
    fn settle(&self) -> anyhow::Result<()> {
        self.wait(true)?;
        self.daemons.cluster.wait_healthy()
    }
}

impl Osds for Peer {
    fn pid(&self, osd: u32) -> anyhow::Result<u32> {
        self.osd_pid(osd).context("an OSD has no process")
    }

    fn start(&mut self, osd: u32) -> anyhow::Result<()> {
        self.restart_osd(osd)
    }

    fn replace(&mut self, osd: u32) -> anyhow::Result<()> {
        self.replace_osd(osd)
    }

    fn wait(&self, for_clean: bool) -> anyhow::Result<()> {
        self.ok(&wait_for_pgs(for_clean)).map(drop)
    }
}

/// A system with the command that controls it.
struct Described<'a>(&'a [String]);

impl Described<'_> {
    fn ask(&self, words: &[&str]) -> anyhow::Result<String> {
        output_of(Command::new(&self.0[0]).args(&self.0[1..]).args(words))
    }
}

impl Osds for Described<'_> {
    fn pid(&self, osd: u32) -> anyhow::Result<u32> {
        let text = self.ask(&["pid", &osd.to_string()])?;
        text.parse().with_context(|| format!("{text:?} is no process ID"))
    }

    fn start(&mut self, osd: u32) -> anyhow::Result<()> {
        self.ask(&["start", &osd.to_string()]).map(drop)
    }

    fn replace(&mut self, osd: u32) -> anyhow::Result<()> {
        self.ask(&["replace", &osd.to_string()]).map(drop)
    }

    fn wait(&self, for_clean: bool) -> anyhow::Result<()> {
        self.ask(&["wait", if for_clean { "clean" } else { "degraded" }]).map(drop)
    }
}

impl Drop for Described<'_> {
    fn drop(&mut self) {
        if let Err(e) = self.ask(&["down"]) {
            eprintln!("{e:#}");
        }
    }
}
