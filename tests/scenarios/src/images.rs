//! Block images with Debian's rbd and fio: what they say beside real Ceph, and every byte while an OSD dies.

pub mod vm;

use crate::cluster::{Cluster, Shell, describe};
use crate::outcome::Outcome;
use anyhow::{Context, ensure};
use harness::directory;
use std::time::Duration;

/// What `commands.sh` says on Ceph 16.2.15.
const EXPECTED: &str = include_str!("../../scripts/images/commands.expected");
const COMMANDS: &str = include_str!("../../scripts/images/commands.sh");
const QEMU: &str = include_str!("../../scripts/images/qemu.sh");
const MODEL: &str = include_str!("../../scripts/images/model.py");
/// Operations beside the model; the long version is `model.py 100000`.
const MODEL_OPERATIONS: u32 = 4_000;
/// Hundreds of commands.
const OURS_SECONDS: u32 = 1800;
/// `kermes rbd` and Debian's `rbd` on the same images, in turn.
const OURS: &str = include_str!("../../scripts/images/ours.sh");
/// The same for reading and writing them, through `kermes rbd serve`.
const DISK: &str = include_str!("../../scripts/images/disk.py");
/// Of its checks: what is not here waits for minutes until a dead client is given up.
const DISK_CHECKS: &str =
    "bytes_both_ways programs discards striped snapshots clones side_by_side turns lost comes_back";
const LOCK: &str = include_str!("../../scripts/images/lock.py");

fn cluster() -> anyhow::Result<Cluster> {
    let (c, _) = Cluster::up(&directory("images"), &["--pool", "rbd:3:32", "--osd-size", "4GiB"])?;
    c.ok("rbd pool init rbd")?;
    Ok(c)
}

/// Debian's `rbd`, qemu-img and librbd behave as they do on Ceph.
pub fn run() -> anyhow::Result<Outcome> {
    let c = cluster()?;
    std::fs::write(c.dir.join("commands.sh"), COMMANDS)?;
    let said = c.ok("bash commands.sh 2>&1")?;
    if let Some(at) = said.lines().zip(EXPECTED.lines()).position(|(ours, theirs)| ours != theirs) {
        let around = |text: &str| {
            let lines: Vec<&str> = text.lines().skip(at.saturating_sub(4)).take(8).collect();
            lines.join("\n")
        };
        anyhow::bail!("line {}: it says\n{}\nand not\n{}", at + 1, around(&said), around(EXPECTED));
    }
    ensure!(said.lines().count() == EXPECTED.lines().count(), "it says more, or less");
    let commands = said.lines().filter(|line| line.starts_with("$ ")).count();
    removed_when_full(&c)?;
    let mut said = vec![format!("{commands} commands say what they say on Ceph")];
    std::fs::write(c.dir.join("qemu.sh"), QEMU)?;
    said.push(c.ok("bash qemu.sh")?);
    std::fs::write(c.dir.join("lock.py"), LOCK)?;
    said.push(c.ok("/usr/bin/python3 lock.py")?);
    Ok(Outcome::Passed(said.join("; ")))
}

/// librbd and fio read what they wrote while OSDs are killed.
pub fn with_kills() -> anyhow::Result<Outcome> {
    let mut c = cluster()?;
    Ok(Outcome::Passed(format!("{}; {}", modelled(&mut c)?, verified(&mut c)?)))
}

/// An image can be removed from a full cluster, which takes no writes.
fn removed_when_full(c: &Cluster) -> anyhow::Result<()> {
    let ratios = |nearfull: &str, backfillfull: &str, full: &str| {
        c.ok(&format!(
            "ceph osd set-nearfull-ratio {nearfull}; ceph osd set-backfillfull-ratio {backfillfull}; \
             ceph osd set-full-ratio {full}"
        ))
    };
    c.ok("rbd create --size 64M w; rbd bench --io-type write --io-size 4M --io-total 64M w")?;
    ratios("0.001", "0.002", "0.003")?;
    // "nearfull" and "backfillfull" come before it, and refuse no write.
    c.eventually("ceph health | grep -q 'HEALTH_ERR.* full osd'")?;
    c.ok("test $(timeout 3 rbd bench --io-type write --io-size 4M --io-total 4M w > said 2>&1; echo $?) != 0")
        .context("a full cluster takes writes")?;
    c.ok("rbd rm --no-progress w").context("an image of a full cluster")?;
    c.ok("ceph osd set-full-ratio 0.95; ceph osd set-backfillfull-ratio 0.9; ceph osd set-nearfull-ratio 0.85")?;
    c.wait_healthy()
}

/// Runs a command in the background while each OSD in turn is killed and comes back. Returns what it said, and
/// how many were killed.
fn while_killed(c: &mut Cluster, command: &str) -> anyhow::Result<(String, usize)> {
    c.ok(&format!("({command}; echo $? > code) > said 2>&1 & echo $! > pid"))?;
    let mut kills = 0;
    let ended = |c: &Cluster| c.ok("test -e /proc/$(cat pid) && echo runs || echo ended");
    while !ended(c)?.contains("ended") {
        std::thread::sleep(Duration::from_secs(2));
        let name = format!("osd.{}", kills % 3);
        let (_, pid) = c.pids()?.into_iter().find(|(n, _)| *n == name).context("an OSD runs")?;
        c.kill(pid, "KILL")?;
        std::thread::sleep(Duration::from_secs(2));
        c.start()?;
        c.wait_healthy()?;
        kills += 1;
    }
    let said = c.ok("cat said")?;
    ensure!(c.ok("cat code")? == "0", "{command}:\n{said}");
    Ok((said, kills))
}

/// What `kermes rbd` makes of images librbd understands, and the other way.
pub fn beside_librbd() -> anyhow::Result<Outcome> {
    let c = cluster()?;
    std::fs::write(c.dir.join("ours.sh"), OURS)?;
    std::fs::write(c.dir.join("disk.py"), DISK)?;
    let mut passed = 0;
    for command in ["bash ours.sh".to_owned(), format!("/usr/bin/python3 disk.py {DISK_CHECKS}")] {
        let output = c.run_within(OURS_SECONDS, &command)?;
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(output.status.success(), "{command}: {}", describe(&output));
        passed += said.lines().filter(|line| line.starts_with("PASS")).count();
    }
    Ok(Outcome::Passed(format!("{passed} checks of kermes rbd beside librbd")))
}

/// An image and two clones of its snapshot beside a model in memory.
fn modelled(c: &mut Cluster) -> anyhow::Result<String> {
    std::fs::write(c.dir.join("model.py"), MODEL)?;
    let command = format!("/usr/bin/python3 model.py {MODEL_OPERATIONS}");
    let (said, kills) = while_killed(c, &command)?;
    c.ok("for i in parent left right; do rbd object-map check --no-progress $i || exit; done")?;
    c.ok("for i in left right; do rbd rm --no-progress $i || exit; done")?;
    c.ok("rbd snap unprotect parent@s && rbd snap purge --no-progress parent")?;
    c.ok("rbd rm --no-progress parent")?;
    Ok(format!("{said}, while OSDs were killed {kills} times"))
}

/// fio writes and reads back while each OSD is killed and comes back. Before, a snapshot is taken: its bytes
/// are the same afterwards.
fn verified(c: &mut Cluster) -> anyhow::Result<String> {
    const FIO: &str = "fio --name=verified --ioengine=rbd --clientname=admin --pool=rbd \
         --rbdname=v --rw=randrw --bs=4k --iodepth=32 --verify=crc32c --do_verify=1 --rate_iops=1500";
    c.ok("rbd create --size 64M v; rbd bench --io-type write --io-size 64K --io-total 64M v")?;
    let sum = "rbd export --no-progress v@before - | sha256sum";
    c.ok("rbd snap create --no-progress v@before")?;
    let before = c.ok(sum)?;
    let (said, kills) = while_killed(c, FIO)?;
    ensure!(said.contains("err= 0") && !said.contains("verify:"), "fio:\n{said}");
    ensure!(c.ok(sum)? == before, "the snapshot is not what it was");
    c.ok("rbd object-map check --no-progress v && rbd snap purge --no-progress v")?;
    c.ok("rbd rm --no-progress v")?;
    Ok(format!("fio reads what it wrote while OSDs were killed {kills} times"))
}
