//! Migration of a store to the newest format, before any program writes to it.

use crate::device::{read_block, repair_superblock, write_copy};
use anyhow::Context;
use runtime::device::Device;
use seastore::Superblock;
use types::node::{BLOCK_SIZE, LogLevel};
use types::zone::ZoneState;

/// Repairs and upgrades the superblocks for a command, and returns the one to mount the store with. A copy that cannot
/// be read is replaced, because it might later admit an older release.
pub fn prepare_for_writing(device: &Device, found: Superblock) -> anyhow::Result<Superblock> {
    let mut log: runtime::LogSink = Box::new(|_, _, text| runtime::reportln!("kermes: {text}"));
    repair_superblock(device, &found, false, &mut log)?;
    upgrade_store(device, found, &mut log)
}

/// Returns the superblock to mount the store with. The superblock is all that changes.
///
/// The last copy is written before the first, which is the one that counts while it is intact. After a
/// crash in between the store therefore opens in the old format, with any release, and nothing has
/// used the new one yet.
///
/// A zoned store may have to keep its superblocks. It is written in the newest format all the same, and the anchors of
/// each shard keep older releases out.
pub fn upgrade_store(
    device: &Device,
    found: Superblock,
    log: &mut runtime::LogSink,
) -> anyhow::Result<Superblock> {
    let new = found.upgraded();
    if new.zones.is_some() && new != found && !may_rewrite_zones(device, &found)? {
        let text = "the superblocks of the zoned store are not upgraded, because one is damaged or the device has no \
                    active zone to spare; the store gets the new format all the same, and older releases refuse it \
                    for lack of an intact anchor";
        log(runtime::clock::Clock::new().now(), LogLevel::Warn, text);
        return Ok(new);
    }
    for offset in new.offsets().into_iter().rev() {
        let failed = || format!("cannot upgrade the superblock at {offset}");
        let block = read_block(device, offset).with_context(failed)?;
        // Anything but another superblock of this store is not ours to overwrite here. Besides an older
        // format, that may be what a crash left of a step of resharding.
        let lacks_signature = new.zones.is_none() && types::is_zero(&block[seastore::SIGNATURE]);
        if Superblock::decode(&block)
            .is_ok_and(|old| (old != new || lacks_signature) && old.store_uuid == new.store_uuid)
        {
            write_copy(device, offset, &new).with_context(failed)?;
        }
    }
    erase_unfinished_growth(device, &new)?;
    if new != found {
        let text = format!(
            "upgraded the store from format {} to that of this release; older releases refuse it from now on",
            found.version()
        );
        log(runtime::clock::Clock::new().now(), LogLevel::Info, &text);
    }
    Ok(new)
}

/// Erases the superblock that an interrupted `kermes store grow` has left at the end of the device. It would count if
/// the first copy were damaged, however the store had changed since.
fn erase_unfinished_growth(device: &Device, sb: &Superblock) -> anyhow::Result<()> {
    let [_, end] = seastore::superblock_offsets(device.size());
    if sb.zones.is_some() || end == sb.offsets()[1] {
        return Ok(());
    }
    // The block is outside the store, so an error in reading it must not stop the OSD.
    let left = read_block(device, end).ok().and_then(|block| Superblock::decode(&block).ok());
    if left.is_some_and(|left| left.store_uuid == sb.store_uuid && left.offsets()[1] == end) {
        let mut zeros = types::node::aligned_buf(BLOCK_SIZE);
        zeros.resize(BLOCK_SIZE, 0);
        crate::shard::write(device, end, &zeros.freeze(), true)
            .with_context(|| format!("cannot erase the superblock at {end}"))?;
    }
    Ok(())
}

/// Whether the superblocks of a zoned device can be rewritten safely. Each is reset first, so the other one must be
/// intact, and its write needs one more active zone.
fn may_rewrite_zones(device: &Device, sb: &Superblock) -> anyhow::Result<bool> {
    let Some(zones) = sb.zones else { return Ok(false) };
    let whole = device.size() / zones.bytes * zones.bytes;
    let report = device.report_zones(0, whole).context("cannot read the state of the zones")?;
    let active = report.iter().filter(|zone| zone.state == ZoneState::Active).count();
    let is_intact =
        |offset| read_block(device, offset).is_ok_and(|b| Superblock::decode(&b).is_ok());
    let has_spare_zone = zones.active_max == 0 || active < zones.active_max as usize;
    Ok(has_spare_zone && sb.offsets().into_iter().all(is_intact))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::tests::Scratch;
    use crate::shard::Readers;
    use crate::writer::Writer;

    #[test]
    fn a_store_is_written_only_after_both_superblocks_are_upgraded() {
        let scratch = Scratch::new("upgrade");
        scratch.store("disk", 7);
        let (device, new) = crate::open_store(&scratch.0.path().join("disk"), None).unwrap();
        let (old, [first, last]) = (Superblock { has_hashes: false, ..new }, new.offsets());
        scratch.overwrite("disk", first, &old.encode());
        scratch.overwrite("disk", last, &[0; BLOCK_SIZE]);
        let readers = Readers::new(device);
        assert!(Writer::mount_all(&readers, old).is_err());

        assert_eq!(prepare_for_writing(&readers.device, old).unwrap(), new);
        for offset in [first, last] {
            assert_eq!(read_block(&readers.device, offset), Ok(new.encode()));
        }
        assert!(Writer::mount_all(&readers, new).is_ok());
    }
}
