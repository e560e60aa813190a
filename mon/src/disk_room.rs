//! Room for monitors' stores. A monitor whose disk is nearly full stops while its store is whole; health warns long
//! before.

use messenger::messages::quorum::DiskRoom;
use std::collections::BTreeMap;

/// Bytes that stay free beside a store: as many as it has, within these. A whole map, or another monitor's state, is
/// written at once.
const RESERVE: std::ops::RangeInclusive<u64> = 32 << 20..=1 << 30;

/// Bytes that have to be free for the monitor to go on.
pub fn reserve(store: u64) -> u64 {
    store.clamp(*RESERVE.start(), *RESERVE.end())
}

/// Why a monitor has to stop, or must not start, if that is so.
pub fn shortage(room: &DiskRoom) -> Option<String> {
    let (needed, available) = (reserve(room.store), room.available);
    (room.total > 0 && available < needed).then(|| {
        let mib = |bytes: u64| bytes >> 20;
        format!(
            "the disk is full: {} MiB are free, and a monitor needs {} MiB for its store to stay intact",
            mib(available),
            mib(needed)
        )
    })
}

/// Free part of the disk, in whole percent as Ceph counts it.
pub fn percent(room: &DiskRoom) -> u64 {
    room.available.saturating_mul(100) / room.total.max(1)
}

/// What each monitor has said last, by name.
pub type Rooms = BTreeMap<String, DiskRoom>;
