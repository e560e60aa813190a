//! A batch copies a set of blocks to their new places: it reads and verifies them, writes them, flushes, and then
//! journals the moves. Nothing refers to a new place before that, so a crash may tear any of the writes, and a block
//! that is dropped at any step stays valid where it is.

use super::pacer::{Pacer, Request};
use super::walk::{Block, Position};
use crate::checksum;
use crate::cold_stream::{ColdStream, LiveBlock};
use crate::core::{Core, StoredBlock};
use crate::device::{Io, RelocationIo};
use crate::format::BLOCK;
use crate::meta::GROUP;
use crate::meta::change::{Change, Moved};
use crate::meta::group::homes::Places;
use crate::tree::table::COPIES;
use crate::tree::{PACKED_LEAVES_MAX, TreeError};
use bytes::Bytes;
use types::node::BLOCK_SIZE;

/// The most blocks of one request.
const REQUEST_BLOCKS_MAX: usize = 256;

/// One block of a batch.
pub(super) struct Move {
    laddr: u64,
    from: u32,
    crc: u32,
    /// `None` until a block that is appended to a cold segment has its place there.
    to: Option<u32>,
    is_to_home: bool,
    /// Of its object, which is visited again if the move comes to nothing.
    position: Position,
    /// Its contents, once they have been read and verified.
    data: Option<Bytes>,
}

impl Move {
    /// Without a home, the block is appended to a cold segment.
    pub fn new(block: &Block, home: Option<u32>, position: Position) -> Self {
        let Block { laddr, place: from, crc, .. } = *block;
        Self { laddr, from, crc, to: home, is_to_home: home.is_some(), position, data: None }
    }

    pub fn is_to_home(&self) -> bool {
        self.is_to_home
    }

    fn moved(&self) -> Moved {
        Moved { laddr: self.laddr, from: self.from }
    }

    fn place(&self) -> u32 {
        self.to.expect("a block that is written has a place")
    }
}

/// What the batch waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Confirmation,
    Reads,
    Writes,
    Flush,
}

pub(super) struct Batch {
    moves: Vec<Move>,
    /// Indexes of `moves`, in the order in which they are read.
    by_source: Vec<usize>,
    /// The segments of all old places and homes, which must not be reused meanwhile.
    pinned: Vec<u32>,
    /// The segment of each cold record.
    appended: Vec<u32>,
    /// The journal's newest record when the batch was planned.
    sequence: u64,
    /// Callers' reads that began before the batch, and so may still want the old contents of a home.
    older_reads: Vec<u64>,
    stage: Stage,
    /// It includes the requests that wait in `pacer`.
    in_flight: usize,
    pacer: Pacer,
    /// The store rests, so the groups that the moves shrink will stay small.
    pub is_at_rest: bool,
}

impl Batch {
    pub fn new(moves: Vec<Move>, older_reads: Vec<u64>, pacer: Pacer, core: &mut Core) -> Self {
        let places = moves.iter().flat_map(|m| [m.from, m.to.unwrap_or(m.from)]);
        let mut pinned: Vec<u32> = places.map(|place| core.segments.of(place)).collect();
        pinned.sort_unstable();
        pinned.dedup();
        pinned.iter().for_each(|segment| core.segments.pin(*segment));
        let mut by_source: Vec<usize> = (0..moves.len()).collect();
        by_source.sort_unstable_by_key(|index| moves[*index].from);
        let (sequence, stage) = (core.journal.newest(), Stage::Confirmation);
        Self {
            moves,
            by_source,
            pinned,
            appended: Vec::new(),
            sequence,
            older_reads,
            stage,
            in_flight: 0,
            pacer,
            is_at_rest: false,
        }
    }

    pub fn blocks(&self) -> u64 {
        self.moves.len() as u64
    }

    /// Whether a later record has yet to say that the batch's overwrites are durable. Durable is not enough, because a
    /// mount verifies the data of unconfirmed records, and a home may be part of that.
    pub fn is_unconfirmed(&self, core: &Core) -> bool {
        core.journal.confirmed < self.sequence
    }

    /// Submits the requests of the next stage if the previous one has ended. Returns the objects to visit again.
    pub fn advance(
        &mut self,
        core: &mut Core,
        stream: &mut ColdStream,
        is_reading: impl Fn(u64) -> bool,
    ) -> Vec<Position> {
        self.older_reads.retain(|read| is_reading(*read));
        let mut dropped = Vec::new();
        if self.in_flight == 0 && self.stage == Stage::Confirmation && !self.is_unconfirmed(core) {
            self.stage = Stage::Reads;
            self.read(core);
        }
        if self.in_flight == 0 && self.stage == Stage::Reads && self.older_reads.is_empty() {
            self.stage = Stage::Writes;
            // A block that could not be read stays where it is, for a reader or a scrub to report.
            self.moves.retain(|m| m.data.is_some());
            self.append(core, stream);
            dropped.extend(self.moves.extract_if(.., |m| m.to.is_none()).map(|m| m.position));
            self.write_homes(core);
        }
        // Even without writes the flush is needed, so that another turn follows and ends the batch.
        if self.in_flight == 0 && self.stage == Stage::Writes {
            (self.stage, self.in_flight) = (Stage::Flush, 1);
            core.device.flush(Io::Relocation(RelocationIo::SweepFlush));
        }
        self.pacer.step(core, self.in_flight);
        dropped
    }

    fn read(&mut self, core: &Core) {
        let places: Vec<u32> = self.by_source.iter().map(|index| self.moves[*index].from).collect();
        for (first, blocks) in requests(&places, core) {
            self.pacer.push(Request::Read { first, place: places[first], blocks: blocks as u32 });
            self.in_flight += 1;
        }
    }

    /// Takes the answer to a read; `None` if it failed.
    pub fn on_read(&mut self, first: usize, buf: Option<Bytes>) {
        self.in_flight -= 1;
        let Some(buf) = buf else { return };
        for (index, at) in self.by_source[first..].iter().zip((0..buf.len()).step_by(BLOCK_SIZE)) {
            let (block, data) = (&mut self.moves[*index], buf.slice(at..at + BLOCK_SIZE));
            block.data = checksum::matches(&data, block.crc).then_some(data);
        }
    }

    /// Appends the blocks without homes to `stream`, as far as there are segments to spare.
    fn append(&mut self, core: &mut Core, stream: &mut ColdStream) {
        let live = |m: &mut Move| Some(LiveBlock { moved: m.moved(), data: m.data.take()? });
        let blocks: Vec<LiveBlock> =
            self.moves.iter_mut().filter(|m| !m.is_to_home).filter_map(live).collect();
        let (mut rest, mut moves) = (&blocks[..], self.moves.iter_mut().filter(|m| !m.is_to_home));
        while !rest.is_empty()
            && (stream.blocks_left(&core.segments) > 0 || core.spare_segments() > 0)
        {
            let io = |_| Io::Relocation(RelocationIo::SweepAppend);
            let Some(record) = stream.append(core, rest, io, false) else { return };
            self.appended.push(core.segments.of(record.to));
            self.in_flight += record.writes as usize;
            moves.by_ref().take(record.blocks).zip(record.to..).for_each(|(m, to)| m.to = Some(to));
            rest = &rest[record.blocks..];
        }
    }

    fn write_homes(&mut self, core: &mut Core) {
        self.moves.sort_unstable_by_key(|m| (m.is_to_home, m.to));
        // Copies of an object may each have a version that wants the same home.
        self.moves.dedup_by_key(|m| m.to);
        let first = self.moves.partition_point(|m| !m.is_to_home);
        let homes = &mut self.moves[first..];
        let places: Vec<u32> = homes.iter().map(Move::place).collect();
        for (first, blocks) in requests(&places, core) {
            let data: Vec<Bytes> =
                homes[first..][..blocks].iter_mut().filter_map(|m| m.data.take()).collect();
            let buf = match &data[..] {
                [block] if (block.as_ptr() as usize).is_multiple_of(BLOCK_SIZE) => block.clone(),
                _ => core
                    .journal
                    .memory
                    .join(&data.iter().map(|block| &block[..]).collect::<Vec<_>>()),
            };

            core.counters.in_place_bytes += blocks as u64 * BLOCK;
            self.pacer.push(Request::HomeWrite { place: places[first], buf });
            self.in_flight += 1;
        }
    }

    /// Records that a write or the flush has succeeded.
    pub fn on_written(&mut self) {
        self.in_flight -= 1;
    }

    /// Whether the blocks are durable at their new places.
    pub fn is_durable(&self) -> bool {
        self.stage == Stage::Flush && self.in_flight == 0
    }

    /// Journals the moves whose pages are in memory. Returns the pages that the others need, and the objects to visit
    /// again.
    pub fn commit(&mut self, core: &mut Core) -> (Vec<TreeError>, Vec<Position>) {
        let (mut missing, mut again) = (Vec::new(), Vec::new());
        let mut moves = std::mem::take(&mut self.moves).into_iter().peekable();
        while let Some(first) = moves.next() {
            let number = first.laddr / GROUP;
            let mut group = vec![first];
            group.extend(std::iter::from_fn(|| moves.next_if(|m| m.laddr / GROUP == number)));
            match core.meta.touch_group(number) {
                Ok(_) if core.has_segments_for_moves() => {
                    commit_group(group, core, &mut again);
                    if self.is_at_rest {
                        pack_leaves(core, number);
                    }
                }
                Ok(_) => again.extend(group.iter().map(|m| m.position)),
                Err(error @ TreeError::Missing(_)) => {
                    missing.push(error);
                    self.moves.append(&mut group);
                }
                Err(TreeError::Corrupt { .. }) => {}
            }
        }
        (missing, again)
    }

    /// Unpins the segments.
    pub fn finish(self, core: &mut Core) {
        self.pinned.iter().for_each(|segment| core.segments.unpin(*segment));
        self.appended.iter().for_each(|segment| core.segments.end_append(*segment));
        core.reap_segments();
    }
}

/// Packs the leaves around a group, if there is space for the pages that this makes dirty.
pub(crate) fn pack_leaves(core: &mut Core, group: u64) {
    if core.can_spare((PACKED_LEAVES_MAX as u64 + 1) * COPIES * BLOCK) {
        core.meta.pack_leaves(group);
    }
}

/// Journals moves of blocks of one group. A move applies only if its block has not changed its place meanwhile.
fn commit_group(mut moves: Vec<Move>, core: &mut Core, again: &mut Vec<Position>) {
    let group = core.meta.group_ref(moves[0].laddr / GROUP).ok().flatten();
    moves.retain(|m| {
        let index = (m.laddr % GROUP) as u8;
        let Some(group) = group.filter(|group| group.has_block(index)) else {
            return false;
        };
        let is_unchanged = group.is_at(index, m.from);
        // A home that has lost its last occupant meanwhile may be in a hole.
        let is_home = || group.homes().home(index) == m.to && core.segments.may_revive(m.place());
        let is_possible = is_unchanged && (!m.is_to_home || is_home());
        if !is_possible {
            again.push(m.position);
        }
        // A read of a home's old contents for a partial write would be staged under that place.
        let applies = is_possible && !core.fetcher.is_reading_block(m.place());
        // The place that was appended for a block becomes its home even if the move does not apply.
        applies || !m.is_to_home
    });
    let segments = &core.segments;
    let follows = |a: &Move, b: &Move| {
        a.is_to_home == b.is_to_home
            && a.laddr < b.laddr
            && a.place() + 1 == b.place()
            && segments.of(a.place()) == segments.of(b.place())
    };
    for run in moves.chunk_by(follows).collect::<Vec<_>>() {
        let to = run[0].place();
        if run[0].is_to_home {
            core.forget_blocks(to..to + run.len() as u32);
            core.segments.note_return(to, run.len() as u32, core.journal.newest());
        }
        for m in run {
            core.follow_block(StoredBlock::plain(m.from, m.crc), m.place());
        }
        core.change(Change::Move { to, moves: run.iter().map(Move::moved).collect() });
    }
}

/// Cuts ascending places into device requests: the index of the first place of each, and its number of blocks.
pub(crate) fn requests(places: &[u32], core: &Core) -> Vec<(usize, usize)> {
    let follows = |a: &u32, b: &u32| a + 1 == *b && core.segments.of(*a) == core.segments.of(*b);
    let runs = places.chunk_by(follows).flat_map(|run| run.chunks(REQUEST_BLOCKS_MAX));
    runs.scan(0, |end, run| Some((std::mem::replace(end, *end + run.len()), run.len()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::Waiter;
    use crate::device::FetchKey;
    use crate::sweep::walk::position_of;
    use crate::testing::{Rig, name, write};

    #[test]
    fn a_block_does_not_return_while_the_old_contents_of_its_home_are_fetched() {
        let mut rig = Rig::new();
        rig.commit(vec![write(1, 0, 64, 1)]);
        let (laddr, home) = rig.locate(1, 2);
        let crc = checksum::of(&[1; BLOCK_SIZE]);
        let key = FetchKey::Block(StoredBlock::plain(home, crc));
        rig.core.fetch(key, Waiter::Nobody);
        let late = rig.run_device().remove(0);
        rig.commit(vec![write(1, 2, 1, 2)]);
        let (from, position) = (rig.locate(1, 2).1, position_of(&name(1)));
        let send_home = |rig: &mut Rig| {
            let m =
                Move { laddr, from, crc, to: Some(home), is_to_home: true, position, data: None };
            commit_group(vec![m], &mut rig.core, &mut Vec::new());
            rig.locate(1, 2).1
        };
        assert_eq!(send_home(&mut rig), from);
        rig.core.on_fetched(key, late.offset, late.result);
        assert_eq!(send_home(&mut rig), home);
        assert!(!rig.core.has_block(StoredBlock::plain(home, crc)));
    }
}
