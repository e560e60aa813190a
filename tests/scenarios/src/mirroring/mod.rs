//! Debian's `rbd-mirror` between two clusters of ours, and between real Ceph and one of ours.

use crate::cluster::{Cluster, Shell, describe};
use crate::outcome::Outcome;
use crate::peer::{Peer, PeerOptions};
use crate::ports;
use anyhow::ensure;
use harness::directory;

/// The script waits several times for a schedule of one minute.
const HANG_SECONDS: u32 = 1800;
const CLUSTER: [&str; 6] = ["--osds", "1", "--osd-size", "1GiB", "--pool", "rbd:1:8"];

pub fn run() -> anyhow::Result<Outcome> {
    let port = ports::at(ports::SECOND);
    let port_text = port.to_string();
    let second = [&CLUSTER[..], &["--port", &port_text]].concat();
    let between_ours = mirror(&Cluster::up(&directory("mirroring-a"), &second)?.0)?;
    let pools = &[("rbd", 8)];
    let options = PeerOptions { port, osds: 1, size: 1, pools, osd_gib: 2, preallocate: false };
    let with_ceph = mirror(&Peer::up(&directory("mirroring-ceph"), &options)?)?;
    Ok(Outcome::Passed(format!("Kermes and Kermes: {between_ours}; Ceph and Kermes: {with_ceph}")))
}

/// Runs sites.py between `source` and a new cluster. Returns its last line.
fn mirror(source: &impl Shell) -> anyhow::Result<String> {
    let (target, _) = Cluster::up(&directory("mirroring-b"), &CLUSTER)?;
    let script = std::env::current_dir()?.join("tests/scenarios/src/mirroring/sites.py");
    let conf = source.dir().join("ceph.conf");
    let line = format!("/usr/bin/python3 {} {} $CEPH_CONF", script.display(), conf.display());
    let output = target.run_within(HANG_SECONDS, &line)?;
    ensure!(output.status.success(), "{}", describe(&output));
    Ok(String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned())
}
