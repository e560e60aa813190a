//! The rate at which an empty OSD gets its replicas, beside Ceph's and that of the disk alone:
//! docs/method.md#a-rebuild.

use super::failover::wait_for_pgs;
use super::{Range, cpu_us, fio};
use anyhow::{bail, ensure};
use clap::Args;
use harness::cluster::{Cluster, Shell, describe, wait_ended};
use harness::faults::Daemons;
use harness::peer::{self, Peer, PeerOptions};
use std::path::{Path, PathBuf};

const OSD_GIB: u64 = 3;
/// The OSD that loses its disk.
const LOST: u32 = 2;
/// Ceph's settings for the fastest recovery, and for states of PGs that are at most a second old.
const CEPH_SETTINGS: &str = "ceph config set osd osd_mclock_profile high_recovery_ops \
    && ceph config set osd osd_mclock_override_recovery_settings true \
    && ceph config set osd osd_max_backfills 8 \
    && ceph config set global mgr_stats_period 1 \
    && ceph config set mgr mgr_tick_period 1 \
    && ceph config set mon mon_osd_reporter_subtree_level osd";

/// Lets recovery begin, and prints the seconds until all PGs are clean. One process does both,
/// because each `ceph` command takes a third of a second.
const RECOVER: &str = r#"/usr/bin/python3 -c '
import json, rados, time
with rados.Rados(conffile="ceph.conf") as cluster:
    ask = lambda **words: cluster.mon_command(json.dumps(words), b"")[1]
    states = lambda: json.loads(ask(prefix="status", format="json"))["pgmap"]["pgs_by_state"]
    ask(prefix="osd unset", key="norecover")
    begin = time.monotonic()
    ask(prefix="osd unset", key="nobackfill")
    while not all("active+clean" in pgs["state_name"] for pgs in states()):
        time.sleep(0.05)
    print(time.monotonic() - begin)
'"#;

#[derive(Debug, Args)]
pub struct RebuildArgs {
    /// The directory of the OSDs' files, which take 20 GiB. The disk below it is what is measured
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    dir: PathBuf,
    /// The data that the OSD has to get
    #[arg(long, default_value_t = 2048, value_parser = clap::value_parser!(u64).range(4..=2400))]
    mib: u64,
    /// The size of each object
    #[arg(long, value_name = "KIB", default_value_t = 4096)]
    #[arg(value_parser = clap::value_parser!(u64).range(4..=4096))]
    object_kib: u64,
    /// How often each system rebuilds the OSD
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Leave real Ceph out
    #[arg(long)]
    alone: bool,
}

/// A cluster of three OSDs, each of which has a replica of all data.
enum System<'a> {
    Kermes(Daemons<'a>),
    Ceph(Peer),
}

struct Rebuild {
    mib_per_s: f64,
    /// The CPU time of all OSDs.
    cpu_ms_per_mib: f64,
}

impl System<'_> {
    fn shell(&self) -> &dyn Shell {
        match self {
            Self::Kermes(daemons) => daemons.cluster,
            Self::Ceph(peer) => peer,
        }
    }

    fn name(&self) -> anyhow::Result<String> {
        match self {
            Self::Kermes(_) => Ok("Kermes".to_owned()),
            Self::Ceph(peer) => peer.version(),
        }
    }

    fn pids(&self) -> anyhow::Result<Vec<u32>> {
        match self {
            Self::Kermes(daemons) => daemons.cluster.osd_pids(),
            Self::Ceph(peer) => Ok(peer.osd_pids()),
        }
    }

    /// Kills the OSD, and starts a new one on its zeroed file.
    fn replace(&mut self) -> anyhow::Result<()> {
        let pid = self.pids()?[LOST as usize];
        self.shell().ok(&format!("kill -KILL {pid}"))?;
        wait_ended(pid)?;
        self.shell().ok(&wait_for_pgs(false))?;

        let file = match self {
            Self::Kermes(_) => format!("osd.{LOST}/block"),
            Self::Ceph(_) => format!("osd/{LOST}/block"),
        };
        let count = OSD_GIB * 256;
        let wipe =
            format!("dd if=/dev/zero of={file} bs=4M count={count} conv=notrunc oflag=direct");
        self.shell().ok(&wipe)?;

        match self {
            Self::Kermes(daemons) => {
                daemons.new_disk(LOST, &file)?;
                daemons.start(&format!("osd.{LOST}"))
            }
            Self::Ceph(peer) => peer.replace_osd(LOST),
        }
    }

    /// The two flags keep the OSD's start out of the measured time.
    fn rebuild(&mut self, mib: u64) -> anyhow::Result<Rebuild> {
        self.shell().ok("ceph osd set norecover && ceph osd set nobackfill")?;
        self.replace()?;
        self.shell().until("ceph osd stat", "3 up")?;

        let pids = self.pids()?;
        let cpu_before = cpu_us(&pids)?;
        let seconds: f64 = patiently(self.shell(), RECOVER)?.trim().parse()?;
        let cpu_ms = (cpu_us(&pids)? - cpu_before) / 1e3;
        Ok(Rebuild { mib_per_s: mib as f64 / seconds, cpu_ms_per_mib: cpu_ms / mib as f64 })
    }
}

pub fn compare(args: &RebuildArgs) -> anyhow::Result<()> {
    let path = |name: &str| args.dir.join(format!("rebuild-{name}-{}", std::process::id()));
    let up = format!("--port 23600 --osd-size {OSD_GIB}GiB --pool p1:3:32 --preallocate");
    let (cluster, _) = Cluster::up(&path("kermes"), &up.split(' ').collect::<Vec<_>>())?;
    let mut systems = vec![System::Kermes(Daemons::new(&cluster, false)?)];
    if !args.alone {
        systems.push(System::Ceph(start_ceph(&path("ceph"))?));
    }

    let (bytes, objects) = (args.object_kib << 10, (args.mib << 10) / args.object_kib);
    let fill =
        format!("rados -p p1 bench 3600 write -b {bytes} --no-cleanup --max-objects {objects}");
    for system in &systems {
        patiently(system.shell(), &fill)?;
    }

    let file = [cluster.dir.join("disk-alone")];
    let job = fio::Job { rw: "write", bs: "1M", depth: 8, seconds: None, mib: args.mib };
    // The first pass allocates the file's blocks.
    fio::on_files(&file, &job, false)?;
    let mut disk = Vec::new();
    let mut rebuilds: Vec<Vec<Rebuild>> = systems.iter().map(|_| Vec::new()).collect();
    for _ in 0..args.rounds {
        disk.push(fio::on_files(&file, &job, true)?.iops);
        for (system, of_system) in systems.iter_mut().zip(&mut rebuilds) {
            of_system.push(system.rebuild(args.mib)?);
        }
    }

    println!("{} MiB in objects of {} KiB.\n", args.mib, args.object_kib);
    println!("| | MiB/s | CPU of all OSDs for each MiB, ms |\n| --- | --- | --- |");
    for (system, rebuilds) in systems.iter().zip(&rebuilds) {
        let rate = text(rebuilds.iter().map(|rebuild| rebuild.mib_per_s));
        let cpu = text(rebuilds.iter().map(|rebuild| rebuild.cpu_ms_per_mib));
        println!("| {} | {rate} | {cpu} |", system.name()?);
    }
    println!("| fio's durable writes to the same disk | {} | |", text(disk.into_iter()));
    Ok(())
}

/// Runs a script that may take an hour, and returns its output.
fn patiently(shell: &dyn Shell, script: &str) -> anyhow::Result<String> {
    let output = shell.run_within(3600, script)?;
    ensure!(output.status.success(), "{}", describe(&output));
    Ok(String::from_utf8(output.stdout)?)
}

fn text(values: impl Iterator<Item = f64>) -> String {
    Range::from_values(values).map(Range::text).unwrap_or_default()
}

fn start_ceph(directory: &Path) -> anyhow::Result<Peer> {
    if let Some(why) = peer::missing() {
        bail!("{why}; --alone does without");
    }
    let options = PeerOptions {
        port: 24100,
        osds: 3,
        size: 3,
        pools: &[("p1", 32)],
        osd_gib: OSD_GIB,
        preallocate: true,
    };
    let ceph = Peer::up(directory, &options)?;
    ceph.ok(CEPH_SETTINGS)?;
    Ok(ceph)
}
