//! A victim is a segment that is being cleaned. This finds its live blocks.
//!
//! The segment is read from its start, a step at a time. Its records and labels say which logical addresses were written
//! there, and the LBA tree says which of them are still there. Those blocks are verified and passed on.
//! If a [search](super::search) has listed its blocks, only those are read. A visit ends at its first obstacle, because
//! the segment would stay in use whatever else is moved.

use crate::checksum;
use crate::cold_stream::{LiveBlock, RECORD_BLOCKS};
use crate::core::{Core, no_object};
use crate::device::{Io, RelocationIo};
use crate::event::{Corrupt, StoreEvent};
use crate::journal::label::Label;
use crate::journal::record::{COLD, HEADER_BYTES, RAW, RecordHeader};
use crate::meta::address::base_of;
use crate::meta::change::reader::ChangeReader;
use crate::meta::change::{Change, Moved};
use crate::meta::group::{Survivor, bundle};
use crate::segments::{Candidate, Obstacle};
use crate::tree::TreeError;
use crate::tree::pages::{MissingPage, PageId};
use bytes::Bytes;
use std::rc::Rc;
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, IoError};

enum State {
    /// The next part is to be read, if there is one.
    Idle,
    Reading {
        blocks: u32,
    },
    /// The blocks from the place `start` on have been read, and their candidates are to be looked up.
    Lookup {
        start: u32,
        buf: Result<Bytes, IoError>,
        candidates: Vec<Candidate>,
    },
}

/// The live blocks of one read of a victim.
#[derive(Default)]
pub(super) struct LiveBlocks {
    pub current: Vec<LiveBlock>,
    /// Those that only snapshots have.
    pub superseded: Vec<LiveBlock>,
}

pub(super) struct Victim {
    segment: u32,
    state: State,
    /// The next block to read, from the start of the segment.
    next: u32,
    /// The next read takes at least this many blocks, so that it contains a whole record.
    next_read_min: u32,
    /// The sequence of the last record. A following record with a lower one is from an earlier use of the segment.
    sequence: u64,
    /// Its dead blocks when cleaning began.
    dead: u32,
    /// Dead blocks that have been passed, and that operations have not been credited with yet.
    gain: u32,
    /// Live blocks that have been passed on, and whose moves are not in the journal yet.
    in_transit: u32,
    /// The live blocks that have been found.
    found: u32,
    obstacle: Option<Obstacle>,
    /// Its blocks according to a search, ascending by place.
    listed: Option<Rc<[Candidate]>>,
    /// The most listed blocks of one read. It is 1 after an error, which a block may have caused that has died since.
    run_max: usize,
}

impl Victim {
    pub fn begin(core: &mut Core, segment: u32) -> Self {
        core.segments.begin_cleaning(segment);
        Self {
            segment,
            state: State::Idle,
            next: 0,
            next_read_min: 1,
            sequence: 0,
            dead: core.segments.blocks() - core.segments.get(segment).live(),
            gain: 0,
            in_transit: 0,
            found: 0,
            obstacle: None,
            listed: core.segments.listed_blocks(segment),
            run_max: RECORD_BLOCKS as usize,
        }
    }

    pub fn segment(&self) -> u32 {
        self.segment
    }

    pub fn dead_blocks(&self) -> u32 {
        self.dead
    }

    pub fn take_gain(&mut self) -> u32 {
        std::mem::take(&mut self.gain)
    }

    /// The blocks that are being read or looked up; `None` between two steps.
    pub fn blocks_in_hand(&self) -> Option<u32> {
        match &self.state {
            State::Idle => None,
            State::Reading { blocks } => Some(*blocks),
            State::Lookup { buf, .. } => {
                Some(buf.as_ref().map_or(0, |buf| buf.len() / BLOCK_SIZE) as u32)
            }
        }
    }

    pub fn needs_lookup(&self) -> bool {
        matches!(self.state, State::Lookup { .. })
    }

    /// Whether all of it has been read, and all its moves are in the journal.
    pub fn is_done(&self, core: &Core) -> bool {
        self.is_read(core) && self.in_transit == 0
    }

    /// Whether all its live blocks have been passed on.
    pub fn is_read(&self, core: &Core) -> bool {
        matches!(self.state, State::Idle) && self.next >= core.segments.blocks()
    }

    /// Records that the moves of `blocks` blocks have been dropped, because the segment would stay in use anyway.
    pub fn on_dropped(&mut self, blocks: u32) {
        self.in_transit -= blocks;
    }

    /// Records that the moves of `blocks` blocks are in the journal, or without `all` that some lacked a page.
    pub fn on_moved(&mut self, blocks: u32, all: bool) {
        self.in_transit -= blocks;
        if !all {
            self.obstacle.get_or_insert(Obstacle::Page);
        }
    }

    pub fn end(self, core: &mut Core) {
        core.counters.segments_cleaned += 1;
        core.segments.end_cleaning(self.segment);
        if core.segments.get(self.segment).live() > 0 {
            core.set_back(self.segment, self.obstacle.unwrap_or(Obstacle::Hidden));
        }
        core.reap_segments();
    }

    /// Ends a visit that was to move nothing.
    pub fn end_probe(self, core: &mut Core) {
        core.segments.end_cleaning(self.segment);
        let live = core.segments.get(self.segment).live();
        match self.obstacle.or((self.found < live).then_some(Obstacle::Hidden)) {
            Some(obstacle) if live > 0 => core.set_back(self.segment, obstacle),
            _ => core.segments.reinstate(self.segment),
        }
        core.reap_segments();
    }

    fn give_up(&mut self, core: &Core, obstacle: Obstacle) {
        self.obstacle = Some(obstacle);
        self.next = core.segments.blocks();
        self.state = State::Idle;
    }

    fn give_up_unreadable(&mut self, core: &mut Core, place: u32, error: IoError) {
        let device_offset = core.device_offset(place);
        core.events.push(StoreEvent::Unreadable { object: no_object(), device_offset, error });
        self.give_up(core, Obstacle::Unreadable);
    }

    /// The next listed blocks that lie side by side.
    fn next_run(&self, core: &Core) -> Option<&[Candidate]> {
        let listed = self.listed.as_deref()?;
        let place = core.segments.start(self.segment) + self.next;
        let rest = &listed[listed.partition_point(|block| block.place < place)..];
        let rest = &rest[..rest.len().min(self.run_max)];
        Some(rest.chunk_by(|a, b| a.place + 1 == b.place).next().unwrap_or_default())
    }

    /// Reads the next part if `may_read` allows that many blocks. Returns true if it skipped the rest of the segment
    /// instead, because nothing there is live.
    pub fn read_next(
        &mut self,
        core: &mut Core,
        may_read: impl FnOnce(&Core, u32) -> bool,
    ) -> bool {
        let end = core.segments.blocks();
        if !matches!(self.state, State::Idle) || self.next >= end {
            return false;
        }
        let left = core.readable_blocks(self.segment).saturating_sub(self.next);
        let (first, blocks) = match self.next_run(core) {
            None => (self.next, RECORD_BLOCKS.max(self.next_read_min).min(left)),
            Some([]) => (end, 0),
            Some(run) => (run[0].place - core.segments.start(self.segment), run.len() as u32),
        };
        if blocks == 0 || core.segments.get(self.segment).live() == 0 {
            self.gain += end - self.next;
            self.next = end;
            return true;
        }

        self.gain += first - self.next;
        self.next = first;
        if may_read(core, blocks) {
            let io = Io::Relocation(RelocationIo::VictimRead { segment: self.segment });
            core.read_blocks(io, core.segments.start(self.segment) + self.next, blocks);
            self.state = State::Reading { blocks };
        }
        false
    }

    pub fn on_read(&mut self, core: &mut Core, result: Result<Bytes, IoError>) {
        let start = core.segments.start(self.segment) + self.next;
        match (self.next_run(core).map(<[Candidate]>::to_vec), result) {
            (None, Ok(buf)) => self.parse_records(core, start, buf),
            (None, Err(error)) => self.give_up_unreadable(core, start, error),
            (Some(run), Err(_)) if run.len() > 1 => {
                self.run_max = 1;
                self.state = State::Idle;
            }
            (Some(candidates), buf) => {
                self.gain += candidates.len() as u32;
                self.next += candidates.len() as u32;
                self.state = State::Lookup { start, buf, candidates };
            }
        }
    }

    /// Collects the candidates of the complete records in `buf`, which was read from the place `start`.
    fn parse_records(&mut self, core: &Core, start: u32, buf: Bytes) {
        let read = (buf.len() / BLOCK_SIZE) as u32;
        let (mut candidates, mut at, mut is_at_end) = (Vec::new(), 0, false);
        while at < read {
            let bytes = buf.slice(at as usize * BLOCK_SIZE..);
            let header = RecordHeader::decode(&bytes, &core.journal.location(start + at));
            let Some(header) = header.filter(|header| header.sequence > self.sequence) else {
                is_at_end = true;
                break;
            };
            let total = header.total_blocks() as u32;
            if at + total > read {
                // A record that a crash has torn may reach beyond its zone's write pointer, where nothing can be read.
                if self.next + at + total > core.readable_blocks(self.segment) {
                    is_at_end = true;
                } else {
                    self.next_read_min = total;
                }
                break;
            }
            self.sequence = header.sequence;
            let deltas = bytes.slice(HEADER_BYTES..HEADER_BYTES + header.delta_bytes as usize);
            let mut own = Vec::new();
            if crc32c(!0, &deltas) == header.delta_crc && header.flags & RAW == 0 {
                self.add_candidates(core, deltas, header.flags & COLD != 0, &mut own);
            }
            let data = header.header_blocks as usize * BLOCK_SIZE..total as usize * BLOCK_SIZE;
            apply_labels(core, start + at + header.header_blocks, &bytes[data], &mut own);
            candidates.append(&mut own);
            at += total;
        }
        let next = if is_at_end { core.segments.blocks() } else { self.next + at };
        self.gain += next - self.next;
        self.next = next;
        if at > 0 {
            self.next_read_min = 1;
        }
        self.state = State::Lookup { start, buf: Ok(buf), candidates };
    }

    /// Appends the data blocks of one record. A move describes them only in a cold record: in the journal it
    /// refers to a block of another record, which may be in the same segment.
    fn add_candidates(&self, core: &Core, deltas: Bytes, is_cold: bool, out: &mut Vec<Candidate>) {
        let own = |place: u32| core.segments.of(place) == self.segment;
        for change in ChangeReader::new(deltas, core.segments.end(), None).map_while(Result::ok) {
            match change {
                Change::Write { runs, .. } => {
                    let blocks = runs.iter().flat_map(|run| {
                        (base_of(run.laddr)..).zip(run.place..run.place + run.blocks)
                    });
                    out.extend(
                        blocks
                            .filter(|(_, place)| own(*place))
                            .map(|(laddr, place)| Candidate { laddr, place }),
                    );
                }
                Change::Move { to, moves } if is_cold && own(to) => {
                    out.extend(
                        (to..).zip(moves).map(|(place, m)| Candidate { laddr: m.laddr, place }),
                    );
                }
                _ => {}
            }
        }
    }

    /// Returns the verified live blocks of the part that has been read, or else the pages that are needed first.
    pub fn take_live_blocks(&mut self, core: &mut Core) -> Result<LiveBlocks, Vec<PageId>> {
        let State::Lookup { start, buf, candidates } = &self.state else {
            return Ok(LiveBlocks::default());
        };
        let (start, buf) = (*start, buf.clone());
        let mut live = Vec::new();
        let mut missing = Vec::new();
        let mut has_bad_page = false;
        for candidate in candidates {
            match core.meta.block_at(candidate.laddr, candidate.place) {
                Ok(block) => live.extend(block.map(|block| (*candidate, block))),
                Err(TreeError::Missing(MissingPage(id))) => missing.push(id),
                Err(TreeError::Corrupt { .. }) => has_bad_page = true,
            }
        }
        if has_bad_page || missing.iter().any(|id| core.fetcher.page_error(*id).is_some()) {
            self.give_up(core, Obstacle::Page);
            return Ok(LiveBlocks::default());
        }
        if !missing.is_empty() {
            return Err(missing);
        }
        live.sort_unstable_by_key(|(candidate, _)| *candidate);
        live.dedup_by_key(|(candidate, _)| *candidate);

        self.state = State::Idle;
        let blocks = match buf {
            Ok(buf) => self.verify(core, start, &buf, live),
            Err(_) if live.is_empty() => LiveBlocks::default(),
            Err(error) => {
                self.give_up_unreadable(core, start, error);
                LiveBlocks::default()
            }
        };
        let count = (blocks.current.len() + blocks.superseded.len()) as u32;
        self.found += count;
        self.in_transit += count;
        self.gain = self.gain.saturating_sub(count);
        Ok(blocks)
    }

    /// Returns the blocks to move. `buf` was read from the place `start`.
    fn verify(
        &mut self,
        core: &mut Core,
        start: u32,
        buf: &Bytes,
        live: Vec<(Candidate, Survivor)>,
    ) -> LiveBlocks {
        let mut blocks = LiveBlocks::default();
        for (Candidate { laddr, place }, Survivor { crc, is_superseded, seal }) in live {
            let from = (place - start) as usize * BLOCK_SIZE;
            let mut data = buf.slice(from..from + BLOCK_SIZE);
            if !checksum::matches(&data, crc) {
                let found = checksum::of(&data);
                let (object, device_offset) = (no_object(), core.device_offset(place));
                let corrupt =
                    Corrupt { object, device_offset, expected: crc, found, candidate: None };
                core.events.push(StoreEvent::CorruptFound(corrupt));
                // A later read may be right. In the end the block is moved as it is, or it would pin its whole segment.
                // The tree keeps the original checksum, so readers still get an error.
                if !core.segments.is_known_corrupt(self.segment) {
                    self.give_up(core, Obstacle::Corrupt);
                    return LiveBlocks::default();
                }
                // Sound members keep a carrier live after the repair of the others, so it would
                // be reported for ever. Bad members still fail their own checksums.
                if let Some(seal) = seal {
                    data = bundle::sealed(&data, seal);
                }
            }
            let list = if is_superseded { &mut blocks.superseded } else { &mut blocks.current };
            list.push(LiveBlock { moved: Moved { laddr, from: place }, data });
        }
        blocks
    }
}

/// Replaces the candidates of one record where its `data`, which begins at the place `start`, has labels. A label within
/// the blocks of another one is the newer of the two.
fn apply_labels(core: &Core, start: u32, data: &[u8], candidates: &mut Vec<Candidate>) {
    let end = start + (data.len() / BLOCK_SIZE) as u32;
    for (at, block) in (start..).zip(data.as_chunks::<BLOCK_SIZE>().0) {
        let Some(label) = Label::decode(block, || core.journal.location(at)) else { continue };
        let places = at + 1..(at + 1).saturating_add(label.blocks).min(end);
        candidates.retain(|candidate| !(at..places.end).contains(&candidate.place));
        let blocks = places.zip(label.laddr..u64::MAX);
        candidates.extend(blocks.map(|(place, laddr)| Candidate { laddr, place }));
    }
}
