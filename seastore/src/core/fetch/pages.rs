//! Reads a page from one of its copies, and has both rewritten if the first is bad.
//!
//! A deep scrub reads both, and so does a salvaging mount, whose check reports a bad one.

use super::{Arrival, FetchError, Waiter};
use crate::core::Core;
use crate::device::{FetchKey, Gather, Io};
use crate::event::{BadCopy, CheckpointPart, StoreEvent};
use crate::format::BLOCK;
use crate::meta::{is_group, is_onode};
use crate::tree::page::PageKind;
use crate::tree::pager::PageError;
use crate::tree::pages::{PageId, Pages};
use crate::tree::table::Place;
use bytes::Bytes;
use types::node::{BLOCK_SIZE, IoError};

/// The read of a page.
pub(super) struct PageRead {
    place: Place,
    /// The second copy is read even if the first is intact.
    reads_both: bool,
    /// The first copy, while the second is in flight.
    first: Option<Result<Bytes, FetchError>>,
}

/// A page without a place is in memory, where the next access finds it.
pub(super) fn fetch_page(core: &mut Core, id: PageId, waiter: Waiter) {
    if let Some(place) = core.meta.pager.place_of(id)
        && core.join_fetch(FetchKey::Page(id), place.addr[0], waiter)
    {
        read_copy(core, id, PageRead { place, reads_both: core.config.salvage, first: None });
    }
}

/// As a fetch of the page, which verifies both its copies.
pub(super) fn fetch_copies(core: &mut Core, id: PageId, waiter: Waiter) {
    fetch_page(core, id, waiter);
    core.fetcher.pages.entry(id).and_modify(|read| read.reads_both = true);
}

/// Its segment must have been pinned.
fn read_copy(core: &mut Core, id: PageId, read: PageRead) {
    let io = Io::Fetch { key: FetchKey::Page(id) };
    let (addr, blocks) = (read.place.addr[usize::from(read.first.is_some())], read.place.blocks);
    core.fetcher.pages.insert(id, read);
    let Some(starts) = core.checkpoint.chains.get(addr) else {
        return core.read_blocks(io, addr, blocks.into());
    };

    let offsets = starts.iter().map(|start| core.device_offset(*start)).collect();
    let (part_bytes, bytes) = (core.segment_bytes() as usize, usize::from(blocks) * BLOCK_SIZE);
    core.device.read_parts(io, Gather::new(offsets, part_bytes, bytes));
}

/// Returns `None` if the fetch goes on, or the shard has failed.
pub(super) fn on_page_read(
    core: &mut Core,
    id: PageId,
    result: Result<Bytes, IoError>,
) -> Option<Arrival> {
    let PageRead { place, reads_both, first } = core.fetcher.pages.remove(&id)?;
    let key = FetchKey::Page(id);
    let addr = place.addr[usize::from(first.is_some())];
    core.segments.unpin(core.segments.of(addr));
    if core.has_failed() {
        return None;
    }
    if core.meta.pager.place_of(id) != Some(place) {
        // A page of the table log is freed without being read. A waiter for a later page with this ID repeats its fetch.
        return core.fetcher.arrive(key, None);
    }

    let device_offset = core.device_offset(addr);
    let result = result.map_err(|error| FetchError::Io { key, device_offset, error });
    let result =
        result.and_then(|bytes| install_page(core, id, device_offset, &bytes).map(|()| bytes));
    let error = match (first, result) {
        (None, result) if place.copy_count() > 1 && (result.is_err() || reads_both) => {
            core.segments.pin(core.segments.of(place.addr[1]));
            read_copy(core, id, PageRead { place, reads_both, first: Some(result) });
            return None;
        }
        (None, result) => result.err(),
        (Some(Ok(_)), Ok(_)) => None,
        (Some(Ok(bytes)), Err(bad)) | (Some(Err(bad)), Ok(bytes)) => {
            // The page may have been evicted since the first read.
            let error = install_page(core, id, device_offset, &bytes).err();
            error.is_none().then(|| on_bad_copy(core, id, place, bad));
            error
        }
        // The intact copy is the one in memory.
        (Some(Err(bad)), Err(_)) if core.meta.pager.is_resident(id) => {
            on_bad_copy(core, id, place, bad);
            None
        }
        // An error of the device may pass, so that one counts.
        (Some(Err(FetchError::Corrupt { .. })), Err(error @ FetchError::Io { .. }))
        | (Some(Err(error)), Err(_)) => Some(error),
    };
    core.fetcher.arrive(key, error)
}

/// Verifies a copy of a page and every value in it, and puts the page into the cache unless it is there.
fn install_page(
    core: &mut Core,
    id: PageId,
    device_offset: u64,
    bytes: &[u8],
) -> Result<(), FetchError> {
    let (key, pager) = (FetchKey::Page(id), &mut core.meta.pager);
    let corrupt = |expected, found| FetchError::Corrupt { key, device_offset, expected, found };
    let checksum = pager.place_of(id).map_or(0, |place| place.checksum);
    pager.install(id, bytes).map_err(|error| match error {
        PageError::Checksum { expected, found, .. } => corrupt(expected, found),
        PageError::Malformed { .. } | PageError::Delta { .. } => corrupt(checksum, checksum),
    })?;

    let page = pager.get(id).map_err(|_| corrupt(checksum, checksum))?;
    let is_valid = |i| match page.kind() {
        PageKind::Onode => is_onode(page.value(i)),
        PageKind::Lba => is_group(page.value(i)),
        PageKind::Omap | PageKind::Log => true,
    };
    if page.is_empty() && page.kind() != PageKind::Log {
        core.fetcher.note_empty_leaf(page.kind(), id);
    }
    if page.level() > 0 || (0..page.len()).all(is_valid) {
        return Ok(());
    }
    pager.reject(id);
    Err(corrupt(checksum, checksum))
}

/// Reports a bad copy of a page that is in memory. Without space for the repair, a later read finds it again.
fn on_bad_copy(core: &mut Core, id: PageId, place: Place, bad: FetchError) {
    let error = if let FetchError::Io { error, .. } = bad { Some(error) } else { None };
    let bad = BadCopy { part: CheckpointPart::Page, device_offset: bad.device_offset(), error };
    if core.config.salvage {
        let known = &mut core.checkpoint.bad_copies;
        return known.extend((!known.contains(&bad)).then_some(bad));
    }

    core.events.push(StoreEvent::BadCopy(bad));
    let has_space = if core.is_ready() {
        core.writable_bytes_after(place.total_blocks() * BLOCK, 0) > 0
            && !core.is_checkpoint_overdue()
    } else {
        // A mount does not know its free segments yet, but the last run has reserved this much.
        core.dirty_bytes() < core.dirty_bytes_limit()
    };
    if has_space {
        core.meta.pager.rewrite(id);
        core.checkpoint.is_requested = true;
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Rig, change_pages};
    use crate::tree::page::PageKind;

    /// First copies are neighbours, so one defect may hit hundreds.
    #[test]
    fn a_mount_repairs_no_more_pages_than_the_reserves_cover() {
        let mut rig = Rig::with_pages(400);
        for first in (0..400).step_by(50) {
            rig.commit(vec![change_pages(first..first + 50, 8, 1)]);
            crate::core::deltas::fold_pages(&mut rig.core, usize::MAX);
        }
        let places = rig.core.meta.pager.places().map(|(_, place)| place);
        for place in places.filter(|place| place.kind == PageKind::Omap) {
            *rig.disk.block_mut(rig.core.device_offset(place.addr[0])) = vec![0; 4096].into();
        }

        let core = rig.remounted().core;
        assert!(core.meta.pager.rewrites().count() > 20 && core.checkpoint.is_requested);
        assert!(!core.is_checkpoint_overdue(), "{} dirty bytes", core.dirty_bytes());
    }
}
