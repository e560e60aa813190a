//! The device of an OSD: opened, and its superblock read and mended.

use anyhow::{Context, ensure};
use runtime::device::{Device, OpenError};
use seastore::{ProbeError, Superblock};
use std::path::Path;
use std::time::{Duration, Instant};
use types::Fsid;
use types::node::{BLOCK_SIZE, IoError, LogLevel};
use types::zone::ZoneOp;

/// How long an OSD waits for its device when an earlier run has just ended.
const DEVICE_PATIENCE: Duration = Duration::from_secs(3);

/// What the first and last block say. The error is a [`ProbeError`] if they could be read.
pub(super) fn read_superblock(device: &Device) -> anyhow::Result<Superblock> {
    let size = device.size();
    if size < 2 * BLOCK_SIZE as u64 {
        return Err(
            ProbeError::TooSmall { device_bytes: size, needed: 2 * BLOCK_SIZE as u64 }.into()
        );
    }
    let read = |offset| read_block(device, offset).context("cannot read the superblock");
    let [first, last] = match device.zones() {
        None => seastore::superblock_offsets(size),
        Some(zones) => seastore::zoned_superblock_offsets(zones.bytes),
    };
    Ok(seastore::probe(size, &read(first)?, &read(last)?)?)
}

/// The block at the start of a zone; where nothing is written, which not all devices can read, zeros.
fn read_block(device: &Device, offset: u64) -> Result<bytes::Bytes, IoError> {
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

/// Writes a copy of the superblock that is damaged again from the whole one, and says so. A device
/// with one copy left would be lost with the next bad block.
pub(super) fn mend_superblock(
    device: &Device,
    superblock: &Superblock,
    log: &mut runtime::LogSink,
) -> anyhow::Result<()> {
    for offset in superblock.offsets() {
        let block = read_block(device, offset).context("cannot read the superblock")?;
        let Err(why) = Superblock::decode(&block) else { continue };
        let of_zone = |op| superblock.zones.map_or(Ok(()), |z| device.zone_op(offset, z.bytes, op));
        of_zone(ZoneOp::Reset)
            .and_then(|()| device.write(offset, &superblock.encode(), true))
            .and_then(|()| of_zone(ZoneOp::Finish))
            .with_context(|| format!("cannot mend the superblock at {offset}"))?;
        let text = format!("the superblock at {offset} was damaged and is whole again: {why}");
        log(runtime::clock::Clock::new().now(), LogLevel::Warn, &text);
    }
    Ok(())
}
