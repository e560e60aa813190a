//! Checkpoints: stores what has changed in the metadata, so that a mount can skip the journal up to that point.
//!
//! Most changes become records of the table log (`preparation`). A checkpoint then reserves the place of everything that it
//! will write (`placement`), and waits if it cannot.
//!
//! It freezes the state between two journal records, and writes its `output` a little at a time while transactions
//! continue, which copy the pages that they change. A flush follows, and then the two copies of the anchor. Nothing that
//! the previous checkpoint refers to is overwritten before both copies are durable.

mod output;
mod placement;
mod preparation;
mod slices;

use crate::core::{Core, Progress, Shortage};
use crate::device::{Completion, Io};
use crate::format::BLOCK;
use crate::format::anchor::{Anchor, JournalPosition};
use crate::root::Root;
use crate::table_log::{self, record::Record};
use crate::tree::page::PageKind;
use crate::tree::pager::{Pager, Rewrite};
use crate::tree::table::{COPIES, Place};
use bytes::Bytes;
use output::Output;
use placement::{Extent, Item, Placement};
use preparation::Preparation;
use slices::Slices;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use types::node::BLOCK_SIZE;

/// The blocks of a write for each of the turn's [`Slices`], and the most, unless a page is larger.
const WRITE_BLOCKS: usize = 8;
const WRITE_BLOCKS_MAX: usize = 64;
/// The most writes in flight.
const WRITES_MAX: u32 = 2;
/// The same for a checkpoint that fills gaps, whose writes are short.
const GAP_WRITES_MAX: u32 = 16;

/// Runs one checkpoint at a time.
#[derive(Default)]
pub(crate) struct Checkpointer {
    preparation: Preparation,
    running: Option<Checkpoint>,
}

impl Checkpointer {
    /// Whether no checkpoint runs, is being prepared or waits to begin.
    pub fn is_at_rest(&self, core: &Core) -> bool {
        self.running.is_none()
            && !self.preparation.has_begun()
            && !core.checkpoint.is_requested
            && core.checkpoint.shortage.is_none()
    }

    /// Starts a checkpoint if one is due, and submits what the running one can. Returns whether one has ended.
    pub fn step(&mut self, core: &mut Core) -> bool {
        if core.has_failed() {
            return false;
        }
        if self.running.is_none()
            && (core.is_checkpoint_due() || self.preparation.has_begun())
            && self.preparation.step(core)
            && !core.has_excess_garbage()
        {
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
        for item in checkpoint.items_in_flight.remove(&done.offset).unwrap_or_default() {
            let old = checkpoint.output.on_written(core, item);
            checkpoint.superseded.extend(old.into_iter().flat_map(Place::extents));
        }
    }
}

/// What a checkpoint submits next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Output,
    Flush,
    /// This copy of the anchor, once the journal is durable. 2 means that both have been submitted.
    Anchor(usize),
}

/// A checkpoint in progress.
struct Checkpoint {
    stage: Stage,
    output: Output,
    /// Where the journal continues after the last record that the checkpoint includes.
    journal: JournalPosition,
    /// What has not been submitted.
    extents: VecDeque<Extent>,
    /// The items of each write in flight, by its device offset.
    items_in_flight: BTreeMap<u64, Vec<usize>>,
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
        preparation::log_segments(core, usize::MAX);
        while let Some(id) = core.table_log.pop_obsolete() {
            core.meta.pager.free_unread(id);
        }
        let had_space = core.checkpoint.shortage.take().is_none();
        if had_space && core.journal.blocks > 0 && core.needs_compaction() {
            // A segment that this checkpoint leaves nearly empty is freed for the cost of its few other pages.
            // Those that have to be read need another checkpoint, which must not ask for a third.
            let segment = core.segments.blocks();
            let most = (core.dirty_bytes_limit() as u64 / BLOCK / 4) as u32;
            let left = core.meta.pager.places_to_leave();
            let sparse = core.segments.sparse_meta_without(left, most.clamp(segment / 4, segment));
            core.evacuate_meta_segments(&sparse);
        }

        // The largest pages come first, because each ends a run of small ones, and a chain ends its segment.
        let mut pages: Vec<Rewrite> = core.meta.pager.rewrites().collect();
        pages.sort_by_key(|rewrite| Reverse(item_of(rewrite).blocks));
        let mut root = root_of(core);
        let Some((items, placement)) = place(core, &pages, &mut root) else {
            core.checkpoint.shortage = Some(shortage_of(core));
            return None;
        };
        let writes_max = if placement.fills_gaps { GAP_WRITES_MAX } else { WRITES_MAX };
        let extents = placement.reserve(core, &items);
        root.chains = core.checkpoint.chains.clone();
        let left = core.meta.pager.places_to_leave().flat_map(Place::copies);
        left.for_each(|place| drop(root.chains.remove(place)));

        core.checkpoint.is_requested = false;
        let is_reading = core.evacuation.blocks() > 0;
        core.evacuation.retain(|_| is_reading);
        let head = core.journal.head;
        freed_records(&core.meta.pager).for_each(|record| core.table_log.append(record));
        let mut superseded: Vec<_> = core.checkpoint.extents().collect();
        superseded.extend(core.meta.pager.freeze().into_iter().flat_map(Place::extents));
        core.checkpoint.progress = Progress::Writing {
            submitted_blocks: 0,
            total_blocks: extents.iter().map(|extent| u64::from(extent.blocks)).sum(),
            start_percent: core.checkpoint_percent(),
        };
        Some(Self {
            stage: Stage::Output,
            output: Output::new(core, root, pages, &items, &extents),
            journal: JournalPosition {
                sequence: head.sequence,
                previous: head.previous,
                place: core.segments.start(head.segment) + head.block,
                segment: head.segment,
                next: head.next,
            },
            extents: extents.into(),
            items_in_flight: BTreeMap::new(),
            superseded,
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
                Stage::Output if self.extents.is_empty() => {
                    self.stage = Stage::Flush;
                    core.checkpoint.progress = Progress::None;
                }
                Stage::Output => self.write_next(core),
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
                        (self.output.root.checkpoint, self.journal, self.output.root_place);
                    let is_after_cut = core.journal.is_cut();
                    core.write_anchor(
                        &Anchor { checkpoint, journal, root, first_segments: None, is_after_cut },
                        copy,
                    );
                    self.in_flight += 1;
                    self.stage = Stage::Anchor(copy + 1);
                    return;
                }
            }
        }
    }

    /// Submits as many of the next extents as fit in one write.
    fn write_next(&mut self, core: &mut Core) {
        let first = self.extents[0];
        // A zone must be written without holes.
        let padding = if core.device.is_zoned() { first.padding } else { 0 };
        let (start, mut end) = (first.place - padding, first.place);
        let mut parts = vec![Bytes::from(vec![0; padding as usize * BLOCK_SIZE])];
        let mut items = Vec::new();
        let blocks_max = Slices::of(core).times(WRITE_BLOCKS).min(WRITE_BLOCKS_MAX) as u32;
        while let Some(extent) = self.extents.pop_front_if(|next| {
            let follows = next.place == end && core.segments.of(end) == core.segments.of(start);
            items.is_empty() || follows && end + next.blocks - start <= blocks_max
        }) {
            parts.push(self.output.take(core, &extent));
            items.push(extent.item);
            end += extent.blocks;
        }

        let parts: Vec<&[u8]> = parts.iter().map(AsRef::as_ref).collect();
        let (buf, offset) = (core.journal.memory.join(&parts), core.device_offset(start));
        core.counters.checkpoint_bytes += buf.len() as u64;
        if let Progress::Writing { submitted_blocks, .. } = &mut core.checkpoint.progress {
            *submitted_blocks += u64::from(end - first.place);
        }
        self.items_in_flight.insert(offset, items);
        // The flush before the anchor makes all of these writes durable at once.
        core.write(Io::Checkpoint, offset, buf, false);
        self.in_flight += 1;
    }

    fn is_durable(&self) -> bool {
        self.stage == Stage::Anchor(2) && self.in_flight == 0
    }

    /// Makes the durable checkpoint the current one, and frees what only the previous one needed.
    fn finish(self, core: &mut Core) {
        let Output { root, root_place, .. } = self.output;
        core.checkpoint.number = root.checkpoint;
        core.checkpoint.root = root_place;
        // For either of these, the mount had the whole tables restated.
        core.checkpoint.chunks = Vec::new();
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
        core.segments.release_kills(self.leaks.iter().copied());
        core.checkpoint.chains = root.chains;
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

/// The root of the next checkpoint, without its log and its chains.
fn root_of(core: &Core) -> Root {
    let meta = &core.meta;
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
        compressed: meta.compressed.clone(),
        cursor: Default::default(),
        log: Vec::new(),
        listed: None,
        chains: Default::default(),
    }
}

fn shortage_of(core: &Core) -> Shortage {
    Shortage {
        free: core.segments.free_count(),
        reserve: core.cleaner_reserve(),
        stalled_at: core.claims.cleaner().is_stalled.then(|| core.journal.newest()),
    }
}

fn item_of(rewrite: &Rewrite) -> Item {
    Item { blocks: (rewrite.page.encoded_len() / BLOCK_SIZE) as u32, copies: rewrite.copies }
}

fn freed_records(pager: &Pager) -> impl Iterator<Item = Record<'static>> {
    let freed = pager.freed().filter(|(_, place)| place.kind != PageKind::Log);
    freed.map(|(id, _)| Record::Freed { id })
}

/// Finds the places of `pages`, and of the log's new pages and the root that follow them.
fn place(core: &Core, pages: &[Rewrite], root: &mut Root) -> Option<(Vec<Item>, Placement)> {
    // Only the lengths of these records and chains are known yet.
    let in_trees = pages.iter().filter(|rewrite| rewrite.page.kind() != PageKind::Log);
    let placed = in_trees.map(|rewrite| {
        let (addr, blocks) = ([1, rewrite.copies.into()], item_of(rewrite).blocks as u16);
        let place = Place { addr, checksum: 0, blocks, kind: rewrite.page.kind() };
        Record::Placed { id: rewrite.id, place, delta: &[] }
    });
    let chunks = core.table_log.chunks_after(freed_records(&core.meta.pager).chain(placed));
    let segment_blocks = core.segments.blocks();
    root.chains = core.checkpoint.chains.clone();
    let left = core.meta.pager.places_to_leave().flat_map(Place::copies);
    left.for_each(|place| drop(root.chains.remove(place)));
    let chained = pages.iter().map(item_of).take_while(|item| item.blocks > segment_blocks);
    for (index, item) in (0..).zip(chained.flat_map(|item| vec![item; item.copies.into()])) {
        // No chain begins at this place, because it is not the start of a segment.
        root.chains.insert(vec![2 * index + 1; item.blocks.div_ceil(segment_blocks) as usize]);
    }

    // Gaps may be too short for anything but single blocks.
    let mut page_chunks = vec![table_log::page_chunks(core.table_bytes(), segment_blocks), 1];
    page_chunks.dedup();
    page_chunks.into_iter().find_map(|most| {
        let twice = |blocks| Item { blocks, copies: COPIES as u8 };
        let log = (0..chunks).step_by(most as usize).map(|from| twice(most.min(chunks - from)));
        let root = twice(root.blocks(core.table_log.pages().len() + log.len()));
        let items: Vec<Item> = pages.iter().map(item_of).chain(log).chain([root]).collect();
        Placement::find(core, &items).map(|placement| (items, placement))
    })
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
