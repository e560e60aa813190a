//! Migration of a store to the newest format, when its OSD starts.

use anyhow::Context;
use runtime::device::Device;
use seastore::Superblock;
use types::node::{BLOCK_SIZE, LogLevel};

/// Returns the superblock to mount the store with. The superblock is all that changes.
///
/// The last copy is written before the first, which is the one that counts while it is intact. After a
/// crash in between the store therefore opens in the old format, with any release, and nothing has
/// used the new one yet.
pub fn upgrade_store(
    device: &Device,
    found: Superblock,
    log: &mut runtime::LogSink,
) -> anyhow::Result<Superblock> {
    let new = found.upgraded();
    for offset in new.offsets().into_iter().rev().filter(|_| new.zones.is_none()) {
        let failed = || format!("cannot upgrade the superblock at {offset}");
        let block = device.read(offset, BLOCK_SIZE).with_context(failed)?;
        // Anything but another superblock of this store is not ours to overwrite here. Besides an older
        // format, that may be what a crash left of a step of resharding.
        if Superblock::decode(&block)
            .is_ok_and(|old| old != new && old.store_uuid == new.store_uuid)
        {
            device.write(offset, &new.encode(), true).with_context(failed)?;
        }
    }
    if new != found {
        let (from, to) = (found.version(), new.version());
        let text = format!(
            "upgraded the store from format {from} to {to}; releases that know only format {from} \
             refuse it from now on"
        );
        log(runtime::clock::Clock::new().now(), LogLevel::Info, &text);
    }
    Ok(new)
}
