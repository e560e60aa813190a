//! Disks that hold something, as the programs that people use leave them: `mkfs` names what is there
//! and writes nothing.

use crate::cluster::Shell;
use crate::outcome::Outcome;
use anyhow::{Context, ensure};
use harness::directory;
use std::path::{Path, PathBuf};

const MKFS: &str = "$KERMES osd mkfs --id 0 --fsid 11111111-2222-3333-4444-555555555555";

/// What makes it on the file `disk`, and what has to be named.
const DISKS: &[(&str, &str)] = &[
    ("mkfs.btrfs -q -L backup disk", "holds btrfs \"backup\""),
    ("mkfs.ext4 -q disk", "holds ext4"),
    ("mkfs.xfs -q disk", "holds xfs"),
    ("mkswap disk", "holds swap"),
    ("echo ,, | sfdisk -q -X dos disk", "holds a partition table (dos)"),
    ("echo ,, | sfdisk -q -X gpt disk", "holds a partition table (gpt)"),
    // Only the copy at the end is left.
    (
        "echo ,, | sfdisk -q -X gpt disk; dd if=/dev/zero of=disk bs=512 count=40 conv=notrunc",
        "holds a partition table (gpt)",
    ),
    (
        "echo -n p | cryptsetup luksFormat -q --pbkdf pbkdf2 --iter-time 10 disk -",
        "holds crypto_LUKS",
    ),
    ("l=$(losetup -f --show disk); pvcreate -q $l; losetup -d $l", "holds LVM2_member"),
    ("l=$(losetup -f --show disk); make-bcache -B $l; losetup -d $l", "holds bcache"),
    (
        "u=11111111-2222-3333-4444-555555555556; mkdir o && mv disk o/block && echo > none && \
         ceph-osd -i 0 -c none --no-mon-config --mkfs --fsid $u --osd-uuid $u --osd-data o --run-dir o \
         --log-file o/log --bluestore-block-size 335544320 && mv o/block disk && rm -r o none",
        "holds ceph_bluestore",
    ),
    // Of an array the superblock that mdadm writes, as far as it is looked at: its magic number, the
    // version, and where it lies. 1.0 is at the end, 0.90 too and on 64 KiB.
    (
        "printf '\\xfc\\x4e\\x2b\\xa9\\x01' | dd of=disk bs=1 seek=335536128 conv=notrunc; \
         printf '\\xf0\\xff\\x09' | dd of=disk bs=1 seek=$((335536128 + 144)) conv=notrunc",
        "holds linux_raid_member",
    ),
    (
        "printf '\\xfc\\x4e\\x2b\\xa9\\0\\0\\0\\0\\x5a' | dd of=disk bs=1 seek=335478784 conv=notrunc",
        "holds linux_raid_member",
    ),
];

/// Makes a ZFS pool on the file `disk`.
const ZFS: &str = "mkdir -p /var/run/zfs; zfs-fuse --no-daemon & z=$!; \
     until zpool list; do sleep 0.1; done; \
     zpool create -m none kermes$z $PWD/disk && zpool export kermes$z; made=$?; \
     kill $z; wait $z; exit $made";

/// The directory of the disks, which is removed with this value. No cluster is needed.
struct Disks(PathBuf);

impl Disks {
    fn new() -> anyhow::Result<Self> {
        let disks = Self(directory("disks"));
        std::fs::create_dir_all(disks.0.join("disks"))?;
        std::fs::write(disks.0.join("ceph.conf"), "")?;
        Ok(disks)
    }
}

impl Shell for Disks {
    fn dir(&self) -> &Path {
        &self.0
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub fn zfs() -> anyhow::Result<Outcome> {
    refused(&Disks::new()?, ZFS, "holds zfs_member")?;
    Ok(Outcome::Passed("refused and unchanged".into()))
}

pub fn run() -> anyhow::Result<Outcome> {
    let c = &Disks::new()?;
    let probe = c.run("truncate -s 1M probe && l=$(losetup -f --show probe) && losetup -d $l")?;
    if !probe.status.success() {
        return Ok(Outcome::Skipped("no loop device can be made".into()));
    }
    for (make, wanted) in DISKS {
        refused(c, make, wanted).with_context(|| make.to_string())?;
    }
    mounted(c)?;
    // What is known to be blank, and what is forced.
    c.ok(&format!("cd disks; rm disk; truncate -s 320M disk; {MKFS} --device disk"))?;
    c.ok(&format!("cd disks; mkfs.ext4 -q -F disk; {MKFS} --device disk --force"))?;
    Ok(Outcome::Passed(format!("{} kinds of disk and a mounted one are refused", DISKS.len())))
}

/// By `osd mkfs`, `store mkfs` and `dev up`, and not a byte is another.
fn refused(c: &Disks, make: &str, wanted: &str) -> anyhow::Result<()> {
    c.ok("cd disks; rm -f disk; truncate -s 320M disk")?;
    c.ok(&format!("cd disks; ({make}) > said 2>&1 || {{ cat said >&2; exit 1; }}"))?;
    c.ok("cd disks; cp --sparse=always disk before")?;
    let forced = "--force overwrites it";
    let said = c.run(&format!("cd disks; {MKFS} --device disk"))?;
    let text = String::from_utf8_lossy(&said.stderr).into_owned();
    ensure!(said.status.code() == Some(1), "mkfs ends with {}: {text}", said.status);
    ensure!(text.contains(wanted) && text.contains(forced), "it should say {wanted:?}: {text}");
    ensure!(text.lines().count() == 1, "one sentence: {text}");
    c.fails(&format!("cd disks; {} --device disk", MKFS.replace("osd", "store")), 2, wanted)?;
    let port = crate::ports::at(0);
    c.fails(
        &format!("cd disks; $KERMES dev up --dir d --osds 1 --device disk --port {port}"),
        1,
        wanted,
    )?;
    c.ok("cd disks; cmp disk before; test ! -e d").map(drop)
}

/// What is mounted is refused whatever the options say.
fn mounted(c: &Disks) -> anyhow::Result<()> {
    let mount = "cd disks; rm -f disk; truncate -s 320M disk; mkfs.ext4 -q disk; mkdir -p at; \
                 losetup -f --show disk > loop && mount $(cat loop) at";
    c.ok(mount)?;
    let mkfs = format!("cd disks; {MKFS} --force --device $(cat loop)");
    let result = c.fails(&mkfs, 1, "is mounted at");
    c.ok("cd disks; umount at && losetup -d $(cat loop)")?;
    result
}
