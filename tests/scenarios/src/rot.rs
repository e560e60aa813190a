//! Blocks of OSDs' devices rot. What a client reads comes from another OSD, and the first one has it again; what
//! none reads a deep scrub finds, and a repair replaces.

use crate::cluster::{Cluster, Shell};
use anyhow::{Context, ensure};
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

const BLOCK: usize = 4096;
const MARK: &[u8] = b"this block rots";
/// Written to the block with the mark.
const PART: &[u8] = b"and is written to";
const PART_AT: usize = 17 * BLOCK + 2000;
/// In an object that no client reads.
const QUIET_MARK: &[u8] = b"so does this one";

/// Leaves the cluster running.
pub fn run(c: &mut Cluster) -> anyhow::Result<String> {
    let primary = put(c, "rot", MARK)?[0];
    let replica = put(c, "quiet", QUIET_MARK)?[1];
    c.stop()?;
    for (osd, mark) in [(primary, MARK), (replica, QUIET_MARK)] {
        let rotten = spoil(&c.dir.join(format!("osd.{osd}/block")), mark)?;
        ensure!(rotten > 0, "the block is not on the device of osd.{osd}");
    }
    c.start()?;
    c.wait_healthy()?;
    // Who writes to the middle of the rotten block needs the rest of it.
    std::fs::write(c.dir.join("part.bin"), PART)?;
    c.ok(&format!("rados -p p1 put rot part.bin --offset {PART_AT}"))?;
    c.ok(&format!("dd if=part.bin of=rot.bin bs=1 seek={PART_AT} conv=notrunc status=none"))?;
    for _ in 0..2 {
        c.ok("rados -p p1 get rot rot.out && cmp rot.bin rot.out")?;
    }
    check_repairs(&c.ok(&format!("grep ' ERROR ' log/osd.{primary}.log"))?)?;
    scrub(c, replica)?;
    Ok(format!(
        "a block of osd.{primary} rots: clients do not notice; one of osd.{replica}: found and repaired"
    ))
}

/// Checks in the primary's errors that the first repair lasted.
///
/// The write to the damaged block starts a scrub. If that and the first read both find the damage, each repairs it.
fn check_repairs(errors: &str) -> anyhow::Result<()> {
    let failed_reads = errors.matches(":rot:head: object ").count();
    let findings = errors.matches(":rot:head are not the same").count();
    let repairs = errors.matches("is replaced by the copy of").count();
    ensure!(
        failed_reads <= 1 && findings <= 1 && (1..=failed_reads + findings).contains(&repairs),
        "{repairs} repairs for {failed_reads} failed reads and {findings} scrub findings:\n{errors}"
    );
    Ok(())
}

/// Writes an object with a mark, and says who has it.
fn put(c: &Cluster, name: &str, mark: &[u8]) -> anyhow::Result<Vec<u64>> {
    let mut data: Vec<u8> = (0..40 * BLOCK).map(|at| (at / 7 % 251) as u8).collect();
    data[17 * BLOCK..][..mark.len()].copy_from_slice(mark);
    std::fs::write(c.dir.join(format!("{name}.bin")), &data)?;
    c.ok(&format!("rados -p p1 put {name} {name}.bin"))?;
    let map = c.ok(&format!("ceph osd map p1 {name} -f json"))?;
    let map: serde_json::Value = serde_json::from_str(&map)?;
    let acting = map["acting"].as_array().context("the object has members")?;
    Ok(acting.iter().filter_map(serde_json::Value::as_u64).collect())
}

/// A deep scrub names the copy, the health says so, and a repair ends both.
fn scrub(c: &Cluster, osd: u64) -> anyhow::Result<()> {
    c.ok("ceph osd pool deep-scrub p1")?;
    c.eventually(
        "ceph health detail | grep -q 'PG_DAMAGED: Possible data damage: 1 pg inconsistent'",
    )?;
    let found = c.ok(
        "rados list-inconsistent-obj $(rados list-inconsistent-pg p1 | jq -r '.[0]') -f json",
    )?;
    let found: serde_json::Value = serde_json::from_str(&found)?;
    let object = &found["inconsistents"][0];
    ensure!(object["object"]["name"] == "quiet", "{found}");
    let shards = object["shards"].as_array().context("it has copies")?;
    let wrong: Vec<&serde_json::Value> =
        shards.iter().filter(|s| s["errors"][0] == "read_error").collect();
    ensure!(wrong.len() == 1 && wrong[0]["osd"] == osd, "{found}");
    c.ok("ceph pg repair $(rados list-inconsistent-pg p1 | jq -r '.[0]')")?;
    c.eventually("! ceph health detail | grep -q PG_DAMAGED")?;
    c.ok("rados -p p1 get quiet quiet.out && cmp quiet.bin quiet.out").map(drop)
}

/// Changes a byte in each block that begins with the mark, and says how many there are.
fn spoil(device: &Path, mark: &[u8]) -> anyhow::Result<usize> {
    let file: File = OpenOptions::new().read(true).write(true).open(device)?;
    let (mut buf, mut at, mut found) = (vec![0; 1 << 20], 0, 0);
    loop {
        let len = file.read_at(&mut buf, at)?;
        if len == 0 {
            return Ok(found);
        }
        for (index, _) in buf[..len].chunks(BLOCK).enumerate().filter(|(_, b)| b.starts_with(mark))
        {
            file.write_all_at(b"!", at + (index * BLOCK) as u64 + 1000)?;
            found += 1;
        }
        at += len as u64;
    }
}
