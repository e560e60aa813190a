//! Checkpoints: writes the dirty pages to new places, so that a mount can skip the journal up to that point.
//!
//! A checkpoint first reserves the place of everything that it will write (`placement`), and waits if it cannot.
//!
//! It then freezes the state between two journal records. It writes the frozen pages a few at a time while
//! transactions continue, which copy the pages that they change. The changed chunks of the page table and the root
//! follow, twice each, then a flush, and then the two copies of the anchor. Nothing that the previous checkpoint refers
//! to is overwritten before both copies are durable.

mod placement;

use crate::core::{Core, RootPlaces, Shortage, Unwritten};
use crate::device::{Completion, Io};
use crate::format::BLOCK;
use crate::format::anchor::{Anchor, JournalPosition, RootPlace};
use crate::root::{ChunkPlace, Root};
use crate::tree::page::Page;
use crate::tree::pages::PageId;
use crate::tree::table::Place;
use bytes::Bytes;
use placement::{Item, Placement, Position};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;
use types::hash::crc32c;
use types::node::BLOCK_SIZE;

/// The most blocks of one write, unless a page is larger.
const WRITE_BLOCKS: u32 = 64;
/// The most writes in flight.
const WRITES_MAX: u32 = 2;
/// The same for a checkpoint that fills gaps, whose writes are short.
const GAP_WRITES_MAX: u32 = 16;

/// Runs one checkpoint at a time.
#[derive(Default)]
pub(crate) struct Checkpointer {
    running: Option<Checkpoint>,
}

impl Checkpointer {
    /// Starts a checkpoint if one is due, and submits what the running one can. Returns whether one has ended.
    pub fn step(&mut self, core: &mut Core) -> bool {
        if core.has_failed() {
            return false;
        }
        if self.running.is_none() && core.is_checkpoint_due() && !core.has_excess_garbage() {
            self.running = Checkpoint::start(core);
        }
        let Some(checkpoint) = &mut self.running else { return false };
        checkpoint.advance(core);
        let done = self.running.take_if(|checkpoint| checkpoint.is_durable());
        done.map(|checkpoint| checkpoint.finish(core)).is_some()
    }

    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Takes the result of a write or of the flush.
    pub fn on_io(&mut self, core: &mut Core, done: &Completion) {
        let (true, Some(checkpoint)) = (core.has_succeeded(done), &mut self.running) else {
            return;
        };
        checkpoint.in_flight -= 1;
        for (id, place) in checkpoint.pages_in_flight.remove(&done.offset).unwrap_or_default() {
            if let Some(old) = core.meta.pager.placed(id, place) {
                checkpoint.superseded.push((old.addr, old.blocks as u32));
            }
        }
    }
}

/// What a checkpoint submits next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pages,
    /// Both copies of the changed chunks of the page table and of the root.
    Table,
    Flush,
    /// This copy of the anchor, once the journal is durable. 2 means that both have been submitted.
    Anchor(usize),
}

/// One write of [`Stage::Table`].
#[derive(Debug, Clone)]
struct TableWrite {
    place: u32,
    /// Blocks of zeros at its start, which separate the two copies on a zoned device.
    gap: u32,
    /// Indexes into the list of changed chunks.
    chunks: Range<usize>,
    /// The blocks of the root that follows the chunks; 0 if it does not.
    root: u32,
}

impl TableWrite {
    fn blocks(&self) -> u32 {
        self.gap + self.chunks.len() as u32 + self.root
    }
}

/// A checkpoint in progress.
struct Checkpoint {
    stage: Stage,
    root: Root,
    /// The root as its first copy was written. It may have megabytes, so it is encoded once.
    encoded_root: Option<Bytes>,
    /// Where the journal continues after the last record that the checkpoint includes.
    journal: JournalPosition,
    /// The frozen pages that have not been submitted.
    pages: VecDeque<(PageId, Rc<Page>)>,
    /// Where those go, and after them the chunks and the root, twice. A chain has an entry for each segment.
    positions: VecDeque<Position>,
    /// The pages of each write in flight, by its device offset. A page may be evicted and read again only once it is
    /// where the page table says, so the table changes when the write has ended.
    pages_in_flight: BTreeMap<u64, Vec<(PageId, Place)>>,
    /// The first of `pages` and the segments that it has got so far, if it is being written to a chain.
    chain: Option<(Bytes, Vec<u32>)>,
    changed_chunks: Vec<u32>,
    /// The first copies, then the second ones.
    table_writes: VecDeque<TableWrite>,
    places: RootPlaces,
    /// The extents that only the previous checkpoint refers to: place and blocks.
    superseded: Vec<(u32, u32)>,
    /// The blocks to which nothing refers, and that only the previous checkpoint counts: segment and blocks.
    leaks: Vec<(u32, u32)>,
    in_flight: u32,
    writes_max: u32,
    /// The journal blocks and the replay steps that a mount saves once the checkpoint is durable.
    journal_blocks: u64,
    replay_steps: u64,
}

impl Checkpoint {
    /// Freezes the state between two records. Returns `None` if it has to wait for space, or the shard fails meanwhile.
    fn start(core: &mut Core) -> Option<Self> {
        if core.checkpoint.shortage == Some(shortage_of(core)) {
            return None;
        }
        core.commit();
        if core.has_failed() {
            return None;
        }
        if core.checkpoint.shortage.take().is_none() && core.needs_compaction() {
            // A segment that this checkpoint leaves nearly empty is freed for the cost of its few other pages.
            let segment = core.segments.blocks();
            let most = (core.dirty_bytes_limit() as u64 / BLOCK / 4) as u32;
            let left = core.meta.pager.places_to_leave();
            let sparse = core.segments.sparse_meta_without(left, most.clamp(segment / 4, segment));
            core.evacuate_meta_segments(&sparse);
        }
        let (mut root, changed_chunks) = (root_of(core), core.meta.pager.chunks_to_write());
        let items = items_of(core, &mut root, &changed_chunks);
        let Some(placement) = Placement::find(core, &items) else {
            core.checkpoint.shortage = Some(shortage_of(core));
            return None;
        };
        let writes_max = if placement.fills_gaps { GAP_WRITES_MAX } else { WRITES_MAX };
        let positions = placement.reserve(core, &items).into();
        core.checkpoint.is_requested = false;
        let is_reading = core.evacuation.blocks() > 0;
        core.evacuation.retain(|_| is_reading);
        let head = core.journal.head;
        let mut frozen = core.meta.pager.freeze();
        // Chains come first, because each ends the segment that is open.
        frozen.pages.sort_by_key(|(_, page)| page.encoded_len() as u64 <= core.segment_bytes());
        let blocks = frozen.pages.iter().map(|(_, page)| page.encoded_len() as u64 / BLOCK).sum();
        core.checkpoint.unwritten = Some(Unwritten { blocks, total_blocks: blocks });
        Some(Self {
            stage: Stage::Pages,
            root,
            encoded_root: None,
            journal: JournalPosition {
                sequence: head.sequence,
                previous: head.previous,
                place: core.segments.start(head.segment) + head.block,
                segment: head.segment,
                next: head.next,
            },
            pages: frozen.pages.into(),
            positions,
            pages_in_flight: BTreeMap::new(),
            chain: None,
            changed_chunks,
            table_writes: VecDeque::new(),
            places: core.checkpoint.places.clone(),
            superseded: frozen.freed_places.iter().map(|p| (p.addr, p.blocks as u32)).collect(),
            leaks: core.segments.take_leaks(),
            in_flight: 0,
            writes_max,
            journal_blocks: core.journal.blocks,
            replay_steps: core.meta.steps,
        })
    }

    /// Submits requests until it has to wait for one.
    fn advance(&mut self, core: &mut Core) {
        while self.in_flight < self.writes_max && !core.has_failed() {
            match self.stage {
                Stage::Pages if self.pages.is_empty() && self.in_flight > 0 => return,
                Stage::Pages if self.pages.is_empty() => {
                    let changed = core.meta.pager.table().take_dirty();
                    assert_eq!(changed, self.changed_chunks, "only these chunks have places");
                    self.stage = Stage::Table;
                    core.checkpoint.unwritten = None;
                    self.plan_table_writes(core);
                }
                Stage::Pages if self.pages[0].1.encoded_len() as u64 <= core.segment_bytes() => {
                    self.write_pages(core)
                }
                // The page is placed when its last part has been written, so the others must have been.
                Stage::Pages if self.in_flight > 0 => return,
                Stage::Pages => self.write_chain_part(core),
                Stage::Table => match self.table_writes.pop_front() {
                    None => self.stage = Stage::Flush,
                    Some(write) => self.write_table(core, write),
                },
                Stage::Flush if self.in_flight > 0 => return,
                Stage::Flush => {
                    core.device.flush(Io::Checkpoint);
                    self.in_flight += 1;
                    self.stage = Stage::Anchor(0);
                    return;
                }
                Stage::Anchor(copy) => {
                    // The checkpoint must not be newer than the journal on the device.
                    let durable = core.journal.durable + 1 >= self.journal.sequence;
                    if self.in_flight > 0 || !durable || copy == 2 {
                        return;
                    }
                    let (checkpoint, journal, root) =
                        (self.root.checkpoint, self.journal, self.places.root);
                    core.write_anchor(
                        &Anchor { checkpoint, journal, root, first_segments: None },
                        copy,
                    );
                    self.in_flight += 1;
                    self.stage = Stage::Anchor(copy + 1);
                    return;
                }
            }
        }
    }

    fn write(&mut self, core: &mut Core, place: u32, parts: &[Bytes]) {
        let parts: Vec<&[u8]> = parts.iter().map(AsRef::as_ref).collect();
        let buf = core.journal.memory.join(&parts);
        core.counters.checkpoint_bytes += buf.len() as u64;
        // The flush before the anchor makes all of these writes durable at once.
        core.write(Io::Checkpoint, core.device_offset(place), buf, false);
        self.in_flight += 1;
    }

    /// Submits as many of the next pages as fit in one write.
    fn write_pages(&mut self, core: &mut Core) {
        let start = self.positions[0].place;
        let (mut parts, mut placed, mut used) = (Vec::new(), Vec::new(), 0);
        while let Some((id, page)) = self.pages.front() {
            let blocks = page.encoded_len() as u32 / BLOCK as u32;
            let place = self.positions[0].place;
            let follows =
                place == start + used && core.segments.of(place) == core.segments.of(start);
            if used > 0 && (!follows || used + blocks > WRITE_BLOCKS) {
                break;
            }
            let bytes = page.encode(*id);
            placed.push((*id, Place::of(start + used, &bytes, page.kind())));
            parts.push(bytes);
            used += blocks;
            self.pages.pop_front();
            self.positions.pop_front();
        }
        core.checkpoint.unwritten.iter_mut().for_each(|left| left.blocks -= u64::from(used));
        self.pages_in_flight.insert(core.device_offset(start), placed);
        self.write(core, start, &parts);
    }

    /// Writes the next part of a page that is larger than a segment, to a segment of its own.
    fn write_chain_part(&mut self, core: &mut Core) {
        let (id, page) = self.pages[0].clone();
        let (bytes, mut starts) =
            self.chain.take().unwrap_or_else(|| (page.encode(id), Vec::new()));
        let (start, segment_bytes) = (self.next_position().place, core.segment_bytes() as usize);
        let from = starts.len() * segment_bytes;
        let to = bytes.len().min(from + segment_bytes);
        let blocks = ((to - from) / BLOCK_SIZE) as u32;
        starts.push(start);
        self.write(core, start, &[bytes.slice(from..to)]);
        core.checkpoint.unwritten.iter_mut().for_each(|left| left.blocks -= u64::from(blocks));
        if to < bytes.len() {
            self.chain = Some((bytes, starts));
            return;
        }
        let placed = (id, Place::of(starts[0], &bytes, page.kind()));
        self.pages_in_flight.insert(core.device_offset(start), vec![placed]);
        self.pages.pop_front();
        core.checkpoint.chains.insert(starts);
        if !core.config.superblock.is_extended && !core.device.is_zoned() {
            // An earlier release then refuses the store by its version, and not by its root.
            core.upgrade_format();
        }
    }

    fn next_position(&mut self) -> Position {
        self.positions.pop_front().expect("all that is written has been placed")
    }

    /// Records the places of both copies of the chunks and the root before any is written, because a root names both
    /// copies of each chunk.
    fn plan_table_writes(&mut self, core: &Core) {
        let chunks = self.changed_chunks.len();
        let end = self.changed_chunks.last().map_or(0, |index| *index as usize + 1);
        let places = &mut self.places.chunks;
        places.resize(places.len().max(end), ChunkPlace::NONE);
        for index in &self.changed_chunks {
            let old = std::mem::replace(&mut places[*index as usize], ChunkPlace::NONE);
            if old != ChunkPlace::NONE {
                self.superseded.extend(old.addr.map(|addr| (addr, 1)));
            }
        }
        if let Some(old) = self.places.root {
            self.superseded.extend(old.addr.map(|addr| (addr, old.blocks)));
        }
        self.root.chains = core.checkpoint.chains.clone();
        self.superseded.iter().for_each(|(place, _)| drop(self.root.chains.remove(*place)));
        let blocks = self.root.blocks(places.len());
        let mut root = RootPlace { addr: [0; 2], blocks, crc: 0 };
        for copy in 0..2 {
            for index in 0..=chunks {
                let Position { place, padding } = self.next_position();
                // A zone must be written without holes.
                let gap = if core.device.is_zoned() { padding } else { 0 };
                let mut write =
                    TableWrite { place: place - gap, gap, chunks: index..index, root: 0 };
                if let Some(chunk) = self.changed_chunks.get(index) {
                    self.places.chunks[*chunk as usize].addr[copy] = place;
                    write.chunks.end += 1;
                } else {
                    root.addr[copy] = place;
                    write.root = blocks;
                }
                self.add_table_write(core, write);
            }
        }
        self.places.root = Some(root);
    }

    /// Appends a write, or merges it into the previous one if it continues that within the same copy.
    fn add_table_write(&mut self, core: &Core, write: TableWrite) {
        match self.table_writes.back_mut() {
            Some(last)
                if last.root == 0
                    && write.gap == 0
                    && core.segments.of(last.place) == core.segments.of(write.place)
                    && last.place + last.blocks() == write.place
                    && last.blocks() + write.blocks() <= WRITE_BLOCKS =>
            {
                last.chunks.end = write.chunks.end;
                last.root = write.root;
            }
            _ => self.table_writes.push_back(write),
        }
    }

    fn write_table(&mut self, core: &mut Core, write: TableWrite) {
        let mut parts = vec![Bytes::from(vec![0; write.gap as usize * BLOCK_SIZE])];
        for index in &self.changed_chunks[write.chunks] {
            let bytes = core.meta.pager.table().encode_chunk(*index);
            self.places.chunks[*index as usize].crc = crc32c(!0, &bytes);
            parts.push(bytes);
        }
        if write.root > 0 && self.encoded_root.is_none() {
            self.root.pages = core.meta.pager.table().len() as u32;
            self.root.chunks = self.places.chunks.clone();
            let bytes = self.root.encode();
            if let Some(root) = &mut self.places.root {
                root.crc = crc32c(!0, &bytes);
            }
            self.encoded_root = Some(bytes.into());
        }
        parts.extend(self.encoded_root.clone().filter(|_| write.root > 0));
        self.write(core, write.place, &parts);
    }

    fn is_durable(&self) -> bool {
        self.stage == Stage::Anchor(2) && self.in_flight == 0
    }

    /// Makes the durable checkpoint the current one, and frees what only the previous one needed.
    fn finish(self, core: &mut Core) {
        core.checkpoint.number = self.root.checkpoint;
        core.checkpoint.places = self.places;
        // The mount marked the chunks with bad copies as changed, so they have been rewritten.
        core.checkpoint.bad_copies.clear();
        core.counters.checkpoints += 1;
        core.journal.start = self.journal.sequence;
        core.journal.blocks -= self.journal_blocks;
        core.meta.steps -= self.replay_steps;
        for extent in self.superseded {
            for (place, blocks) in core.checkpoint.chains.extents(extent, core.segments.blocks()) {
                core.segments.meta_kill(place, blocks);
            }
        }
        core.segments.release_kills(&self.leaks);
        core.checkpoint.chains = self.root.chains;
        core.meta.pager.thawed();
        core.segments.changed();
        core.reap_segments();
        core.count_gaps();
        core.evacuation.retain(|segment| core.segments.get(*segment).live() > 0);
        core.wake_space_waiter();
        if core.is_short() {
            core.compact_metadata();
        } else if core.needs_cleaning() && self.journal_blocks > 0 {
            let sparsest = core.segments.sparse_meta(0);
            core.evacuate_meta_segments(&sparsest);
        }
    }
}

/// The root of the next checkpoint, without the page table.
fn root_of(core: &Core) -> Root {
    let (meta, mut segments) =
        (&core.meta, Vec::with_capacity(core.segments.sound_count() as usize));
    core.segments.owned().for_each(|(i, s)| segments.push((i, s.state())));
    Root {
        checkpoint: core.checkpoint.number + 1,
        store: core.config.superblock.store_uuid,
        shard: core.config.shard,
        onodes: meta.onodes.root,
        lba: meta.lba.root,
        omap: meta.omap.root,
        next_laddr: meta.next_laddr,
        next_omap: meta.next_omap,
        objects: meta.objects,
        data_blocks: meta.data_blocks,
        collections: meta.collections.iter().map(|(pg, bits)| (*pg, *bits)).collect(),
        garbage: meta.garbage.iter().cloned().collect(),
        segments,
        pages: 0,
        chunks: Vec::new(),
        chains: Default::default(),
    }
}

fn shortage_of(core: &Core) -> Shortage {
    Shortage {
        free: core.segments.free_count(),
        reserve: core.cleaner_reserve(),
        is_rebuilding: core.fetcher.is_rebuilding(),
        stalled_at: core.claims.cleaner.is_stalled.then(|| core.journal.newest()),
    }
}

/// All that a checkpoint which froze now would write, in that order. `root` gets chains of the lengths that it will have.
fn items_of(core: &Core, root: &mut Root, chunks: &[u32]) -> Vec<Item> {
    let (pager, segment) = (&core.meta.pager, core.segments.blocks());
    let pages = pager.dirty_pages().map(|(_, page)| (page.encoded_len() / BLOCK_SIZE) as u32);
    let (chains, pages): (Vec<u32>, Vec<u32>) = pages.partition(|blocks| *blocks > segment);
    root.chains = core.checkpoint.chains.clone();
    pager.places_to_leave().for_each(|place| drop(root.chains.remove(place.addr)));
    let mut items = Vec::new();
    for (index, blocks) in (0..).zip(chains) {
        let parts = (0..blocks).step_by(segment as usize).map(|from| segment.min(blocks - from));
        // No chain begins at this place, because it is not the start of a segment.
        root.chains.insert(vec![2 * index + 1; parts.len()]);
        items.extend(parts.map(|blocks| Item { is_chained: true, ..Item::of(blocks) }));
    }
    items.extend(pages.into_iter().map(Item::of));
    let first_copies = items.len()..=items.len() + chunks.len();
    items.extend(chunks.iter().map(|_| Item::of(1)));
    let end = chunks.last().map_or(0, |index| *index as usize + 1);
    items.push(Item::of(root.blocks(end.max(core.checkpoint.places.chunks.len()))));
    for index in first_copies {
        items.push(Item { copy_of: Some(index), ..items[index] });
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::StoreEffect;
    use crate::testing::{Rig, write};

    #[test]
    fn no_checkpoint_starts_while_its_root_could_not_list_the_garbage() {
        let (mut rig, mut checkpointer) = (Rig::new(), Checkpointer::default());
        rig.commit(vec![write(1, 0, 1, 1)]);
        rig.core.checkpoint.is_requested = true;
        for (entries, starts) in [(100_000, false), (10, true)] {
            rig.core.meta.garbage =
                (0..entries).map(|id| crate::root::Garbage::Omap { id }).collect();
            checkpointer.step(&mut rig.core);
            assert_eq!(checkpointer.is_running(), starts);
        }
    }

    #[test]
    fn the_anchors_follow_the_flush_one_at_a_time() {
        let (mut rig, mut checkpointer) = (Rig::new(), Checkpointer::default());
        rig.commit(vec![write(1, 0, 1, 1)]);
        assert!(!checkpointer.step(&mut rig.core) && rig.run_device().is_empty(), "none is due");
        rig.core.checkpoint.is_requested = true;
        let mut rounds: Vec<Vec<u64>> = Vec::new();
        while !checkpointer.step(&mut rig.core) {
            let completions = rig.run_device();
            completions.iter().for_each(|done| checkpointer.on_io(&mut rig.core, done));
            rounds.push(completions.iter().map(|done| done.offset).collect());
        }
        let [_, odd, _, odd_again] = rig.core.config.superblock.anchor_offsets(0);
        assert_eq!(rounds[rounds.len() - 3..], [[0], [odd], [odd_again]]);
        assert_eq!((rig.core.checkpoint.number, rig.core.journal.blocks), (1, 0));
    }

    #[test]
    fn a_checkpoint_holds_the_state_at_its_start() {
        let (mut rig, mut checkpointer) = (Rig::new(), Checkpointer::default());
        rig.commit(vec![write(1, 0, 1, 1)]);
        rig.core.checkpoint.is_requested = true;
        checkpointer.step(&mut rig.core);
        // This transaction never reaches the device, because its record stays open.
        rig.apply(vec![write(2, 0, 1, 2)]);
        while !checkpointer.step(&mut rig.core) {
            rig.run_device().iter().for_each(|done| checkpointer.on_io(&mut rig.core, done));
        }
        let after = rig.remounted().core;
        assert_eq!(
            (after.checkpoint.number, after.meta.objects, after.meta.data_blocks),
            (1, 1, 1)
        );
    }

    #[test]
    fn the_anchor_waits_for_the_journal() {
        let (mut rig, mut checkpointer) = (Rig::new(), Checkpointer::default());
        rig.apply(vec![write(1, 0, 1, 1)]);
        rig.core.commit();
        let mut record: Vec<StoreEffect> = Vec::new();
        rig.core.device.take_effects(&mut record);
        rig.core.checkpoint.is_requested = true;
        for _ in 0..10 {
            assert!(!checkpointer.step(&mut rig.core));
            rig.run_device().iter().for_each(|done| checkpointer.on_io(&mut rig.core, done));
        }
        assert_eq!(checkpointer.running.unwrap().stage, Stage::Anchor(0));
    }
}
