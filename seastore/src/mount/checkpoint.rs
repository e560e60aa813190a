//! Loads a checkpoint: its root, and then the chunks of its page table.
//!
//! Each of them is stored twice. The second copy is read if the first is unusable. A salvaging mount always reads both,
//! so that the check can report a bad second copy too.

use crate::core::{Core, RootPlaces};
use crate::device::Io;
use crate::event::{BadCopy, CheckpointPart, StoreError, StoreEvent};
use crate::format::anchor::RootPlace;
use crate::root::{ChunkPlace, Root};
use crate::segments::Use;
use crate::tree::table::{CHUNK_ENTRIES, PageTable};
use bytes::Bytes;
use types::hash::crc32c;
use types::node::IoError;

/// The most reads of chunks in flight.
const CHUNK_READS_MAX: usize = 64;

/// Why a copy is unusable: the device's error, or `None` if it has other contents than were written.
type Bad = Option<IoError>;

pub(super) struct CheckpointLoader {
    place: RootPlace,
    /// A good copy of the root, until all copies have been read.
    root: Option<Root>,
    /// The index of the next chunk to read; `None` while the root is read.
    next_chunk: Option<usize>,
    table: PageTable,
    in_flight: usize,
}

impl CheckpointLoader {
    /// Begins to read the root of the checkpoint whose number `core` has.
    pub fn start(core: &mut Core, place: RootPlace) -> Self {
        let in_flight = copies_at_once(core);
        for copy in 0..in_flight {
            core.read_blocks(Io::Mount { index: copy }, place.addr[copy], place.blocks);
        }
        Self { place, root: None, next_chunk: None, table: PageTable::default(), in_flight }
    }

    /// Takes the result of a read. Returns whether the whole checkpoint is now in `core`.
    pub fn on_read(
        &mut self,
        core: &mut Core,
        index: usize,
        read: Result<Bytes, IoError>,
    ) -> Result<bool, StoreError> {
        let is_read_again = match self.next_chunk {
            None => self.take_root(core, index, read)?,
            Some(_) => self.take_chunk(core, index / 2, index % 2, read)?,
        };
        if is_read_again {
            return Ok(false);
        }
        self.in_flight -= 1;
        if let Some(root) = self.root.take_if(|_| self.in_flight == 0) {
            install_root(core, root, self.place);
            self.next_chunk = Some(0);
        }
        self.read_chunks(core);
        if self.in_flight > 0 {
            return Ok(false);
        }
        install_table(core, std::mem::take(&mut self.table)).map(|()| true)
    }

    /// Returns whether it reads the second copy instead.
    fn take_root(
        &mut self,
        core: &mut Core,
        copy: usize,
        read: Result<Bytes, IoError>,
    ) -> Result<bool, StoreError> {
        let place = self.place;
        match read.map_err(Some).and_then(|buf| decode_root(core, place.crc, &buf)) {
            Ok(root) => self.root = Some(root),
            Err(bad) => {
                if record_bad_copy(core, CheckpointPart::Root, place.addr, copy, bad)? {
                    core.read_blocks(Io::Mount { index: 1 }, place.addr[1], place.blocks);
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns whether it reads the second copy instead.
    fn take_chunk(
        &mut self,
        core: &mut Core,
        index: usize,
        copy: usize,
        read: Result<Bytes, IoError>,
    ) -> Result<bool, StoreError> {
        let chunk = core.checkpoint.places.chunks[index];
        let taken = match read {
            Err(error) => Err(Some(error)),
            Ok(buf) if crc32c(!0, &buf) != chunk.crc => Err(None),
            Ok(buf) => self.table.decode_chunk(index as u32, &buf).map_err(|_| None),
        };
        if let Err(bad) = taken {
            // The next checkpoint then rewrites both copies.
            self.table.make_dirty(index as u32);
            if record_bad_copy(core, CheckpointPart::PageTable, chunk.addr, copy, bad)? {
                core.read_blocks(Io::Mount { index: 2 * index + 1 }, chunk.addr[1], 1);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn read_chunks(&mut self, core: &mut Core) {
        let Some(next) = &mut self.next_chunk else { return };
        while self.in_flight < CHUNK_READS_MAX
            && let Some(&chunk) = core.checkpoint.places.chunks.get(*next)
        {
            if chunk != ChunkPlace::NONE {
                for copy in 0..copies_at_once(core) {
                    core.read_blocks(Io::Mount { index: 2 * *next + copy }, chunk.addr[copy], 1);
                    self.in_flight += 1;
                }
                chunk.addr.into_iter().for_each(|addr| claim_metadata(core, addr, 1));
            }
            *next += 1;
        }
    }
}

fn copies_at_once(core: &Core) -> usize {
    if core.config.salvage { 2 } else { 1 }
}

fn decode_root(core: &Core, crc: u32, buf: &[u8]) -> Result<Root, Bad> {
    if crc32c(!0, buf) != crc {
        return Err(None);
    }
    let root = Root::decode(buf, &core.config.superblock.store_uuid, core.config.shard)
        .map_err(|_| None)?;
    let (end, count) = (core.segments.end(), core.segments.count());
    let is_inside = |chunk: &ChunkPlace| chunk.addr.iter().all(|addr| *addr < end);
    let is_segment_start =
        |at: &u32| *at < end && core.segments.start(core.segments.of(*at)) == *at;
    let is_valid = root.checkpoint == core.checkpoint.number
        && root.segments.last().is_some_and(|(i, _)| (*i as usize) < count)
        && (root.segments.len() == count || core.config.superblock.shares_segments())
        && root.chains.iter().flatten().all(is_segment_start)
        && root.chunks.iter().all(|chunk| *chunk == ChunkPlace::NONE || is_inside(chunk));
    if is_valid { Ok(root) } else { Err(None) }
}

fn install_root(core: &mut Core, root: Root, place: RootPlace) {
    let meta = &mut core.meta;
    (meta.onodes.root, meta.lba.root, meta.omap.root) = (root.onodes, root.lba, root.omap);
    (meta.next_laddr, meta.next_omap) = (root.next_laddr, root.next_omap);
    (meta.objects, meta.data_blocks) = (root.objects, root.data_blocks);
    meta.collections = root.collections.into_iter().collect();
    meta.garbage = root.garbage.into();
    core.segments.mount_root(&root.segments);
    core.checkpoint.chains = root.chains;
    core.checkpoint.places = RootPlaces { chunks: root.chunks, root: Some(place) };
    place.addr.into_iter().for_each(|addr| claim_metadata(core, addr, place.blocks));
}

fn install_table(core: &mut Core, table: PageTable) -> Result<(), StoreError> {
    let (chains, segment_blocks) = (core.checkpoint.chains.clone(), core.segments.blocks());
    for (id, place) in table.iter() {
        let blocks = u32::from(place.blocks);
        let segments = chains.get(place.addr).map_or(1, <[u32]>::len);
        if segments != blocks.div_ceil(segment_blocks) as usize
            || place.addr as u64 + blocks.min(segment_blocks) as u64 > core.segments.end() as u64
        {
            let chunk = core.checkpoint.places.chunks[id.0 as usize / CHUNK_ENTRIES];
            let [device_offset, copy] = chunk.addr.map(|addr| core.device_offset(addr));
            let part = CheckpointPart::PageTable;
            return Err(StoreError::CheckpointCorrupt {
                part,
                device_offset,
                copy_offset: Some(copy),
            });
        }
        for (place, blocks) in chains.extents((place.addr, blocks), segment_blocks) {
            claim_metadata(core, place, blocks);
        }
    }
    core.events.extend(core.checkpoint.bad_copies.iter().copied().map(StoreEvent::BadCopy));
    core.meta.pager.set_table(table);
    Ok(())
}

/// Counts blocks of the checkpoint as live, in a segment that thereby is a metadata segment.
fn claim_metadata(core: &mut Core, place: u32, blocks: u32) {
    let segment = core.segments.of(place);
    if matches!(core.segments.get(segment).usage(), Use::Free | Use::Broken) {
        core.segments.claim(segment, Use::MetaClosed);
    }
    core.segments.mount_pages(place, blocks);
}

/// Records an unusable copy. Returns whether the other one has yet to be read, or an error if that is unusable too.
fn record_bad_copy(
    core: &mut Core,
    part: CheckpointPart,
    addr: [u32; 2],
    copy: usize,
    error: Bad,
) -> Result<bool, StoreError> {
    let offsets = addr.map(|addr| core.device_offset(addr));
    let bad = BadCopy { part, device_offset: offsets[copy], error };
    if let Some(other) =
        core.checkpoint.bad_copies.iter().find(|b| b.device_offset == offsets[1 - copy])
    {
        let refused = [bad, *other].into_iter().find_map(|b| Some((b.device_offset, b.error?)));
        return Err(match refused {
            Some((device_offset, error)) => StoreError::ReadFailed { device_offset, error },
            None => StoreError::CheckpointCorrupt {
                part,
                device_offset: offsets[0],
                copy_offset: Some(offsets[1]),
            },
        });
    }
    core.checkpoint.bad_copies.push(bad);
    Ok(copy == 0 && copies_at_once(core) == 1)
}
