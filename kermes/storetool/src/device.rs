//! The device of an OSD: opened, and its superblock read and repaired.

use anyhow::{Context, bail, ensure};
use runtime::device::{Device, OpenError};
use runtime::signatures::{self, Signature};
use seastore::{ProbeError, SIGNATURE, Superblock};
use std::path::Path;
use std::time::{Duration, Instant};
use types::Fsid;
use types::node::{BLOCK_SIZE, IoError, LogLevel};
use types::zone::ZoneOp;

/// How long an OSD waits for its device when an earlier run has just ended.
const DEVICE_PATIENCE: Duration = Duration::from_secs(3);
/// The part of a disk's first sector that lies before its partition table.
const BOOT_CODE_BYTES: usize = 440;
/// A superblock that differs in more bytes was overwritten on purpose, for all that an OSD can tell.
const ROTTEN_BYTES_MAX: usize = 16;

/// What the first and last block say. The error is a [`ProbeError`] if they could be read.
pub(super) fn read_superblock(device: &Device) -> anyhow::Result<Superblock> {
    let size = device.size();
    if size < 2 * BLOCK_SIZE as u64 {
        return Err(
            ProbeError::TooSmall { device_bytes: size, needed: 2 * BLOCK_SIZE as u64 }.into()
        );
    }
    let [first, last] = match device.zones() {
        None => seastore::superblock_offsets(size),
        Some(zones) => seastore::zoned_superblock_offsets(zones.bytes),
    };
    probe_reads(size, last, [first, last].map(|offset| read_block(device, offset)))
}

/// One intact copy is enough. Without one a read error is passed on, so that the device does not count as blank.
fn probe_reads(
    device_bytes: u64,
    last_offset: u64,
    reads: [Result<bytes::Bytes, IoError>; 2],
) -> anyhow::Result<Superblock> {
    let [first, last] = reads.each_ref().map(|read| read.as_deref().unwrap_or(&[0; BLOCK_SIZE]));
    let found = probe(device_bytes, first, (last_offset, last));
    match reads.into_iter().find_map(Result::err) {
        Some(error) if found.is_err() => Err(error).context("cannot read the superblock"),
        _ => Ok(found?),
    }
}

/// As [`seastore::probe`], but the last copy counts only at the offset where its store put it. A
/// partition that ends where its disk ends shares its last block with the disk.
pub(super) fn probe(
    device_bytes: u64,
    first: &[u8],
    (offset, last): (u64, &[u8]),
) -> Result<Superblock, ProbeError> {
    match Superblock::decode(last) {
        Ok(found) if found.offsets()[1] != offset && Superblock::decode(first).is_err() => {
            Err(ProbeError::Foreign)
        }
        _ => seastore::probe(device_bytes, first, last),
    }
}

/// The block at the start of a zone; where nothing is written, which not all devices can read, zeros.
pub(super) fn read_block(device: &Device, offset: u64) -> Result<bytes::Bytes, IoError> {
    if let Some(zones) = device.zones() {
        let report = device.report_zones(offset, zones.bytes)?;
        if report.first().is_some_and(|zone| zone.written < BLOCK_SIZE as u64) {
            return Ok(vec![0; BLOCK_SIZE].into());
        }
    }
    device.read(offset, BLOCK_SIZE)
}

/// Opens a device, and waits a moment for one whose last user has just ended.
pub(super) fn open_device(path: &Path) -> Result<Device, OpenError> {
    let patience = Instant::now() + DEVICE_PATIENCE;
    loop {
        match Device::open(path) {
            // The kernel takes a ring down, and the files it has registered with it, some time
            // after the process that owned it is gone.
            // What is mounted stays so.
            Err(OpenError::InUse { by, .. }) if by.is_empty() && Instant::now() < patience => {
                std::thread::sleep(Duration::from_millis(10));
            }
            result => return result,
        }
    }
}

/// Opens a prepared device and checks whose it is.
pub fn open_store(path: &Path, cluster: Option<Fsid>) -> anyhow::Result<(Device, Superblock)> {
    let device = open_device(path)?;
    let superblock = read_superblock(&device).with_context(|| format!("{}", path.display()))?;
    let sizes = |zones: types::zone::ZoneTraits| (zones.bytes, zones.capacity);
    ensure!(
        superblock.zones.map(sizes) == device.zones().map(sizes),
        "{}: the store was made on a device with other zones",
        path.display()
    );
    if let Some(cluster) = cluster {
        superblock.check_cluster(cluster).with_context(|| format!("{}", path.display()))?;
    }
    Ok((device, superblock))
}

/// Durably replaces both superblocks of a store on a device without zones.
///
/// The first copy counts while it is intact, so it is written last. A crash in between leaves the old state,
/// and [`crate::upgrade_store`] makes the copies equal again before the store is next written.
pub(super) fn write_superblock(device: &Device, sb: &Superblock) -> anyhow::Result<()> {
    sb.offsets().into_iter().rev().try_for_each(|offset| {
        crate::shard::write(device, offset, &sb.encode(), true)
            .with_context(|| format!("cannot write the superblock at {offset}"))
    })
}

/// Whether a block has nothing behind its boot code but the store's signature, which 0.6.0 did not
/// write.
fn has_own_end(block: &[u8], sb: &Superblock) -> bool {
    let end = &block[BOOT_CODE_BYTES..];
    *end == sb.encode()[BOOT_CODE_BYTES..] || types::is_zero(end)
}

/// The copies of the superblock that are not as the store wrote them: where, and what is wrong.
fn damaged_copies(device: &Device, sb: &Superblock) -> Vec<(u64, anyhow::Error)> {
    let mut damaged = Vec::new();
    for offset in sb.offsets() {
        let block = match read_block(device, offset) {
            Ok(block) => block,
            Err(why) => {
                damaged.push((offset, why.into()));
                continue;
            }
        };
        match Superblock::decode(&block) {
            Err(why) => damaged.push((offset, why.into())),
            // Partitioning tools keep the first bytes as boot code, and the superblock with them.
            Ok(_) if !has_own_end(&block, sb) => {
                damaged.push((offset, ProbeError::Foreign.into()));
            }
            Ok(_) => {}
        }
    }
    damaged
}

/// Refuses a device that may have been put to another use. Wiping or partitioning a disk changes only
/// its first and last blocks, so one copy of the superblock and most of the store can outlive that.
///
/// Signatures are looked for only where a copy is damaged: in an intact store they are clients' data.
pub fn check_not_reused(device: &Device, sb: &Superblock) -> anyhow::Result<()> {
    const HOW: &str = "nothing was written; if the device is still this OSD's, start it once with --repair-superblock";
    let mut damaged = damaged_copies(device, sb);
    // An unreadable last block is no sign of another use. An unreadable first one may hide any.
    damaged.retain(|(offset, why)| *offset == 0 || !why.is::<IoError>());
    if damaged.is_empty() || device.zones().is_some() {
        return Ok(());
    }
    let osd = sb.osd;
    let mut found = signatures::find(device).with_context(|| {
        format!("a superblock of osd.{osd} is damaged, and the device cannot be examined; {HOW}")
    })?;
    // That is the store's own. With a GPT, the library finds that too.
    found.retain(|signature| signature.kind != "PMBR");
    if !found.is_empty() {
        let found: Vec<_> = found.iter().map(Signature::to_string).collect();
        bail!("the device was osd.{osd} and now holds {}; {HOW}", found.join(" and "));
    }
    let first = read_block(device, 0).context("cannot read the superblock")?;
    let own = sb.encode();
    let differs =
        |at: &usize| first[*at] != own[*at] && (first[*at] != 0 || !SIGNATURE.contains(at));
    let differing = (0..BLOCK_SIZE).filter(differs).count();
    ensure!(
        Superblock::decode(&first).is_ok() || differing <= ROTTEN_BYTES_MAX,
        "the first superblock of osd.{osd} has been wiped or overwritten; {HOW}"
    );
    Ok(())
}

/// Rewrites a damaged copy of the superblock from the intact one, and logs it. A device with one copy
/// left would be lost with the next bad block. With `force` the device may look reused.
pub fn repair_superblock(
    device: &Device,
    superblock: &Superblock,
    force: bool,
    log: &mut runtime::LogSink,
) -> anyhow::Result<()> {
    if !force {
        check_not_reused(device, superblock)?;
    }
    for (offset, why) in damaged_copies(device, superblock) {
        // A later release has begun to convert the store.
        if let Some(ProbeError::WrongVersion { .. } | ProbeError::UnknownFeatures { .. }) =
            why.downcast_ref()
        {
            return Err(why);
        }
        write_copy(device, offset, superblock)
            .with_context(|| format!("cannot repair the superblock at {offset}"))?;
        let text = format!("the superblock at {offset} was damaged and has been repaired: {why}");
        log(runtime::clock::Clock::new().now(), LogLevel::Warn, &text);
    }
    Ok(())
}

/// Durably replaces one copy of the superblock. On a zoned device a crash may leave that copy empty.
pub(super) fn write_copy(device: &Device, offset: u64, sb: &Superblock) -> Result<(), IoError> {
    let of_zone = |op| sb.zones.map_or(Ok(()), |zones| device.zone_op(offset, zones.bytes, op));
    of_zone(ZoneOp::Reset)?;
    device.write(offset, &sb.encode(), true)?;
    of_zone(ZoneOp::Finish)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::{MkfsArgs, mkfs};
    use std::fs::File;
    use std::os::unix::fs::FileExt;

    pub const STORE_BYTES: u64 = 512 << 20;

    /// A directory of sparse files that stand for devices.
    pub struct Scratch(pub tempfile::TempDir);
    impl Scratch {
        pub fn new(name: &str) -> Self {
            Self(tempfile::TempDir::with_prefix(name).unwrap())
        }
        pub fn store(&self, name: &str, id: u32) {
            let device = self.0.path().join(name);
            File::create(&device).unwrap().set_len(STORE_BYTES).unwrap();
            let fsid = Fsid([1; 16]);
            mkfs(&MkfsArgs { device, id, fsid, osd_uuid: None, shards: Some(1), force: true })
                .unwrap();
        }
        pub fn overwrite(&self, name: &str, offset: u64, bytes: &[u8]) {
            let file = File::options().write(true).open(self.0.path().join(name)).unwrap();
            file.write_all_at(bytes, offset).unwrap();
        }
    }

    #[test]
    fn other_programs_see_a_store_and_one_of_0_6_0_gets_the_signature() {
        let scratch = Scratch::new("signature");
        scratch.store("disk", 1);
        let (device, sb) = open_store(&scratch.0.path().join("disk"), None).unwrap();
        let kinds =
            || Vec::from_iter(signatures::find(&device).unwrap().into_iter().map(|it| it.kind));
        assert_eq!(kinds(), ["PMBR"]);

        for offset in sb.offsets() {
            scratch.overwrite("disk", offset + SIGNATURE.start as u64, &vec![0; SIGNATURE.len()]);
        }
        assert!(kinds().is_empty() && damaged_copies(&device, &sb).is_empty());
        crate::upgrade::prepare_for_writing(&device, sb).unwrap();
        assert_eq!(kinds(), ["PMBR"]);
    }

    #[test]
    fn a_superblock_is_repaired_unless_the_device_looks_reused() {
        let mut table = [0; 66];
        table[..16].copy_from_slice(&[0, 0, 0, 0, 0x83, 0, 0, 0, 0, 8, 0, 0, 0, 0, 1, 0]);
        table[64..].copy_from_slice(&[0x55, 0xaa]);
        let (zeros, last) = ([0; BLOCK_SIZE], STORE_BYTES - BLOCK_SIZE as u64);
        let raid = [0xfc, 0x4e, 0x2b, 0xa9, 0, 0, 0, 0, 90];
        type Writes<'a> = &'a [(u64, &'a [u8])];
        let cases: [(Writes<'_>, Option<&str>); 8] = [
            (&[(40, &[0xff; 2])], None),
            (&[(0, b"K")], None),
            (&[(last, &zeros)], None),
            (&[(0, &zeros)], Some("has been wiped or overwritten")),
            (&[(0, &[7; BLOCK_SIZE])], Some("has been wiped or overwritten")),
            (&[(0, &zeros), (446, &table)], Some("now holds a partition table (dos)")),
            (&[(446, &table)], Some("now holds a partition table (dos)")),
            (&[(last, &zeros), (STORE_BYTES - 65536, &raid)], Some("now holds linux_raid_member")),
        ];
        let scratch = Scratch::new("repair-superblock");
        let mut log: runtime::LogSink = Box::new(|_, _, _| {});
        for (writes, refusal) in cases {
            scratch.store("disk", 7);
            writes.iter().for_each(|(offset, bytes)| scratch.overwrite("disk", *offset, bytes));
            let (device, sb) = open_store(&scratch.0.path().join("disk"), None).unwrap();
            let copies = || sb.offsets().map(|offset| read_block(&device, offset).unwrap());
            let before = copies();
            let repaired = repair_superblock(&device, &sb, false, &mut log);
            if let Some(refusal) = refusal {
                let why = repaired.expect_err(refusal).to_string();
                assert!(why.contains(refusal), "{why}");
                assert_eq!(copies(), before);
                repair_superblock(&device, &sb, true, &mut log).unwrap();
            }
            assert_eq!(copies(), [sb.encode(), sb.encode()]);
        }
    }

    #[test]
    fn one_readable_superblock_is_enough() {
        let scratch = Scratch::new("unreadable-superblock");
        scratch.store("disk", 7);
        let path = scratch.0.path().join("disk");
        let (device, sb) = open_store(&path, None).unwrap();
        let [_, last] = sb.offsets();
        // Reads of the last block fail until it is written.
        File::options().write(true).open(&path).unwrap().set_len(last).unwrap();
        assert_eq!(read_superblock(&device).unwrap(), sb);
        let mut log: runtime::LogSink = Box::new(|_, _, _| {});
        repair_superblock(&device, &sb, false, &mut log).unwrap();
        assert_eq!(read_block(&device, last), Ok(sb.encode()));

        let with_last = |block| probe_reads(STORE_BYTES, last, [Err(IoError::Os(5)), Ok(block)]);
        assert_eq!(with_last(sb.encode()).unwrap(), sb);
        assert!(with_last(vec![0; BLOCK_SIZE].into()).unwrap_err().is::<IoError>());
    }
}
