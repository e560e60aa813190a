//! Cleaner: moves live blocks out of segments of records when free ones get few.
//!
//! It reads a victim from its start. The records say which logical addresses were written there,
//! the LBA tree says which of them still are. Those are verified and appended to a segment of the
//! cleaner's own, in records of the same form; when they are durable, a `Move` in the journal gives
//! up the old places. A crash at any moment finds each block in one of the two places.

mod cold;
mod garbage;
mod gather;
mod scattered;
mod victims;

use crate::event::{Corrupt, StoreEvent};
use crate::fetch::{FetchKey, Waiter, no_object};
use crate::format::BLOCK;
use crate::journal::record::{COLD, HEADER_BYTES, RAW, RecordHeader};
use crate::meta::change::reader::ChangeReader;
use crate::meta::change::{Change, Moved};
use crate::meta::touch::{Needs, Toucher};
use crate::segments::{Segments, VISITS_MAX};
use crate::space::{RESERVE_CLEANER, RESERVE_FREEING};
use crate::store::{Io, Phase, Store};
use crate::tree::TreeError;
use crate::tree::pages::{MissingPage, PageId, Pages};
use bytes::Bytes;
use cold::Head;
pub(crate) use gather::BLOCKS_MAX as GATHER_BLOCKS_MAX;
use scattered::ScatteredReads;
use std::collections::{BTreeSet, VecDeque};
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, IoError};

/// Most blocks that one step reads, unless a record is larger. A record of moved blocks has
/// no more.
const STEP_BLOCKS: u32 = 256;
/// Blocks that were read, or are being read, and are not at their new place, at most.
const UNDER_WAY_MAX: u32 = 4 * STEP_BLOCKS;
/// A block that was written to the victim.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    laddr: u64,
    place: u32,
}

/// A live block on its way.
pub(crate) struct Live {
    pub moved: Moved,
    pub crc: u32,
    pub block: Bytes,
}

/// What went into one record: the place of the first block, and where they were.
struct ColdRecord {
    to: u32,
    moves: Vec<Moved>,
    /// Device writes that have not ended.
    waiting: u32,
}

enum State {
    /// What follows is to be read, if there is more.
    Next,
    Reading {
        blocks: u32,
    },
    /// Waits for pages of the LBA tree.
    Looking {
        start: u32,
        buf: Bytes,
        candidates: Vec<Candidate>,
    },
}

/// A segment being cleaned.
struct Victim {
    segment: u32,
    /// Next block to read, within the segment.
    at: u32,
    /// Of the last record seen: older ones behind it are of an earlier use of the segment.
    sequence: u64,
    state: State,
    /// Something in it could not be moved.
    bad: bool,
    /// Fewest blocks of the next read.
    least: u32,
    /// Blocks that the last steps gain once the segment is free.
    gain: u32,
    /// Blocks of it that are on their way.
    left: u32,
    /// What cleaning it gains, as it was when that began.
    dead: u32,
}

/// Who waits for pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Look { segment: u32 },
    Moves,
}

#[derive(Default)]
pub(crate) struct Cleaner {
    victims: Vec<Victim>,
    /// For blocks that move for the first time, and for those that moved before. What is left of a
    /// journal segment is cold data and hot data that are about to die; without a place of their
    /// own the latter make every cold segment sparse soon.
    heads: [Head; 2],
    /// Written; the journal is to be told.
    moves: VecDeque<ColdRecord>,
    sequence: u64,
    /// One at a time: it needs the pages of one step together, which may be more than the cache
    /// holds.
    waits: Option<Wait>,
    /// A step has waited for pages, and none has been evicted since.
    fed: bool,
    /// Pages to be made dirty once they are in memory.
    rewrites: Vec<PageId>,
    /// While segments are cleaned, operations begin until the journal has appended this many blocks.
    allowance: u64,
    /// While blocks of reads are moved, the segments that they come from. There is no victim then.
    gathered_from: BTreeSet<u32>,
    /// Blocks that were gathered since the mount.
    gathered: u64,
    scattered: ScatteredReads,
}
impl Cleaner {
    pub fn is_cleaning(&self) -> bool {
        !self.victims.is_empty()
    }
    pub fn is_gathering(&self) -> bool {
        !self.gathered_from.is_empty()
    }
    pub fn gathers_from(&self, segment: u32) -> bool {
        self.gathered_from.contains(&segment)
    }
    pub fn waits_for_pages(&self) -> bool {
        self.waits.is_some()
    }
    /// Whether `who` may ask for pages.
    fn may_wait(&mut self, who: Wait) -> bool {
        if self.waits.is_none() && !self.fed {
            self.waits = Some(who);
        }
        self.waits == Some(who)
    }
    fn waited(&mut self, who: Wait) {
        if self.waits == Some(who) {
            self.waits = None;
            self.fed = true;
        }
    }
    /// Blocks that are read or wait to be written.
    fn under_way(&self) -> u32 {
        let of_victim = |v: &Victim| match &v.state {
            State::Next => 0,
            State::Reading { blocks } => *blocks,
            State::Looking { buf, .. } => (buf.len() / BLOCK_SIZE) as u32,
        };
        let of_head =
            |h: &Head| h.pool.len() + h.writing.iter().map(|p| p.moves.len()).sum::<usize>();
        let heads: usize = self.heads.iter().map(of_head).sum();
        self.victims.iter().map(of_victim).sum::<u32>() + heads as u32
    }
    /// Nothing happens unless something new is begun.
    fn is_still(&self) -> bool {
        self.moves.is_empty()
            && self.heads.iter().all(|h| h.writing.is_empty())
            && self.victims.iter().all(|v| matches!(v.state, State::Next))
    }
    fn victim_of(&mut self, segment: u32) -> Option<&mut Victim> {
        self.victims.iter_mut().find(|v| v.segment == segment)
    }
    /// The moves of one change each. Their addresses ascend, and they are of one victim if there are any.
    fn changes_of<'a>(
        &self,
        segments: &'a Segments,
        moves: &'a [Moved],
    ) -> impl Iterator<Item = &'a [Moved]> + use<'a> {
        let is_gathering = self.is_gathering();
        moves.chunk_by(move |a, b| {
            a.laddr < b.laddr && (is_gathering || segments.of(a.from) == segments.of(b.from))
        })
    }
}

impl Store {
    /// Does what can be done without waiting. Only at the end of a turn.
    pub(crate) fn step_cleaner(&mut self) {
        self.finish_rewrites();
        if self.cleaner.victims.is_empty() || !self.is_below_wanted() {
            self.cleaner.allowance = self.journal.appended + self.segments.blocks() as u64;
        }
        loop {
            if std::mem::take(&mut self.cleaner.fed) {
                self.evict_pages();
            }
            while matches!(self.phase, Phase::Ready) && self.one_round() {}
            if !self.cleaner.fed {
                break;
            }
        }
        if matches!(self.phase, Phase::Ready) {
            self.say_room();
        }
    }

    /// Whether there is more to do without waiting.
    fn one_round(&mut self) -> bool {
        let mut goes_on = self.apply_moves();
        if self.cleaner.is_gathering() {
            return self.step_gathering() || goes_on;
        }
        goes_on |= self.step_victims();
        goes_on |= self.write_record(0, false) | self.write_record(1, false);
        goes_on || self.is_short() && self.choose_victim() || self.write_rest()
    }

    /// Pages that the cleaner waited for came in, or did not.
    pub(crate) fn continue_cleaner(&mut self) {
        self.finish_rewrites();
        match self.cleaner.waits {
            Some(Wait::Moves) => drop(self.apply_moves()),
            Some(Wait::Look { .. }) => drop(self.step_victims()),
            None => {}
        }
    }

    /// Whether something changed.
    fn step_victims(&mut self) -> bool {
        let mut changed = false;
        let mut i = 0;
        while i < self.cleaner.victims.len() && matches!(self.phase, Phase::Ready) {
            let mut victim = self.cleaner.victims.swap_remove(i);
            changed |= match std::mem::replace(&mut victim.state, State::Next) {
                State::Next if victim.at < self.segments.blocks() => self.read_step(&mut victim),
                State::Next => false,
                State::Looking { start, buf, candidates } => {
                    self.sort_out(&mut victim, start, buf, candidates)
                }
                reading => {
                    victim.state = reading;
                    false
                }
            };
            let read = matches!(victim.state, State::Next) && victim.at >= self.segments.blocks();
            if read && victim.left == 0 {
                self.earn(victim.gain);
                self.end_visit(&victim);
                changed = true;
                continue;
            }
            self.cleaner.victims.push(victim);
            let last = self.cleaner.victims.len() - 1;
            self.cleaner.victims.swap(i, last);
            i += 1;
        }
        changed
    }

    /// Lets operations write as much as a step of the cleaner gains: more while there is more room
    /// than half a segment, less when there is less. So they go on in small steps all the time, and
    /// do not use up what is left to wait then for whole segments.
    fn earn(&mut self, gain: u32) {
        let segment = self.segments.blocks() as u64;
        let room = self.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING) / BLOCK;
        let room = room.saturating_sub(self.cleaner_lead());
        // Operations must leave free segments for the broker, or it would never get any.
        let room = room.saturating_sub(if self.exchange.owes() { 2 * segment } else { 0 });
        // From a quarter of the gain to four times as much.
        let share = (room * 8 / segment).clamp(1, 16);
        let most = self.journal.appended + segment;
        self.cleaner.allowance = most.min(self.cleaner.allowance + gain as u64 * share / 4);
    }
    /// Whether operations have written what the cleaner allows.
    pub(crate) fn is_paced(&self) -> bool {
        !self.cleaner.victims.is_empty()
            && self.is_below_wanted()
            && self.journal.appended >= self.cleaner.allowance
    }

    fn end_visit(&mut self, victim: &Victim) {
        self.counters.segments_cleaned += 1;
        let s = self.segments.get(victim.segment);
        s.cleaning = false;
        if victim.bad || s.live > 0 {
            s.visits += 1;
        }
        self.segments.changed();
        self.reap_segments();
    }

    /// Asks for the next part, unless too much is under way. `true`: there is no need, nothing in it
    /// is live any more.
    fn read_step(&mut self, victim: &mut Victim) -> bool {
        if self.segments.all[victim.segment as usize].live == 0 {
            victim.gain += self.segments.blocks() - victim.at;
            victim.at = self.segments.blocks();
            return true;
        }
        let left = self.readable_blocks(victim.segment).saturating_sub(victim.at);
        if left == 0 {
            victim.gain += self.segments.blocks() - victim.at;
            victim.at = self.segments.blocks();
            return true;
        }
        let blocks = STEP_BLOCKS.max(victim.least).min(left);
        let under_way = self.cleaner.under_way();
        let is_saturated = under_way + blocks > UNDER_WAY_MAX && !self.cleaner.is_still();
        if is_saturated || self.is_ahead_of_checkpoint() {
            return false;
        }
        let place = self.segments.start(victim.segment) + victim.at;
        let offset = self.journal.device_offset(place);
        let segment = victim.segment;
        self.read_device(Io::Clean { segment }, offset, blocks as usize * BLOCK_SIZE);
        victim.state = State::Reading { blocks };
        false
    }

    pub(crate) fn on_clean_read(&mut self, segment: u32, result: Result<Bytes, IoError>) {
        if !matches!(self.phase, Phase::Ready) {
            return;
        }
        let Some(i) = self.cleaner.victims.iter().position(|v| v.segment == segment) else {
            return;
        };
        let mut victim = self.cleaner.victims.swap_remove(i);
        let start = self.segments.start(segment) + victim.at;
        match result {
            Ok(buf) => self.take_step(&mut victim, start, buf),
            Err(error) => {
                let device_offset = self.journal.device_offset(start);
                let object = no_object();
                self.events.push(StoreEvent::Unreadable { object, device_offset, error });
                victim.bad = true;
                victim.at = self.segments.blocks();
                victim.state = State::Next;
            }
        }
        self.cleaner.victims.push(victim);
    }

    /// Collects what the whole records in `buf` say was written to the victim.
    fn take_step(&mut self, victim: &mut Victim, start: u32, buf: Bytes) {
        let read = (buf.len() / BLOCK_SIZE) as u32;
        let mut candidates = Vec::new();
        let mut at = 0;
        let mut ended = false;
        while at < read {
            let bytes = buf.slice(at as usize * BLOCK_SIZE..);
            let header = RecordHeader::decode(&bytes, &self.journal.home(start + at));
            let Some(header) = header.filter(|h| h.sequence > victim.sequence) else {
                ended = true;
                break;
            };
            let total = header.total_blocks() as u32;
            if at + total > read {
                // One that a crash has torn ends before its length: behind a zone's write pointer
                // nothing can be read.
                if victim.at + at + total > self.readable_blocks(victim.segment) {
                    ended = true;
                } else {
                    victim.least = total;
                }
                break;
            }
            victim.sequence = header.sequence;
            at += total;
            let deltas = bytes.slice(HEADER_BYTES..HEADER_BYTES + header.delta_bytes as usize);
            if crc32c(!0, &deltas) != header.delta_crc || header.flags & RAW != 0 {
                victim.bad |= header.flags & RAW == 0;
                continue;
            }
            self.candidates(victim, deltas, header.flags & COLD != 0, &mut candidates);
        }
        let next = if ended { self.segments.blocks() } else { victim.at + at };
        victim.gain += next - victim.at;
        victim.at = next;
        if at > 0 {
            victim.least = 1;
        }
        victim.state = State::Looking { start, buf, candidates };
    }

    /// Appends the data blocks of one record. A move describes them only in a cold record: in the journal it
    /// refers to a block of another record, which may be in the same segment.
    fn candidates(&self, victim: &Victim, deltas: Bytes, is_cold: bool, out: &mut Vec<Candidate>) {
        let mut reader = ChangeReader::new(deltas, self.segments.end(), None);
        let own = |place: u32| self.segments.of(place) == victim.segment;
        while let Some(Ok(change)) = reader.next() {
            match change {
                Change::Write { runs, .. } => {
                    for run in runs {
                        for i in 0..run.blocks {
                            if own(run.place + i) {
                                let (laddr, place) = (run.laddr + i as u64, run.place + i);
                                out.push(Candidate { laddr, place });
                            }
                        }
                    }
                }
                Change::Move { to, moves } if is_cold && own(to) => {
                    let places = to..;
                    let found = places.zip(moves);
                    out.extend(found.map(|(place, m)| Candidate { laddr: m.laddr, place }));
                }
                _ => {}
            }
        }
    }

    /// Which of the candidates are live, for the pool. `false`: pages are missing.
    fn sort_out(
        &mut self,
        victim: &mut Victim,
        start: u32,
        buf: Bytes,
        candidates: Vec<Candidate>,
    ) -> bool {
        let wait = Wait::Look { segment: victim.segment };
        let mut live = Vec::new();
        let mut missing = Vec::new();
        for c in &candidates {
            match self.meta.block(c.laddr) {
                Ok(Some((place, crc, _))) if place == c.place => live.push((*c, crc)),
                Ok(_) => {}
                Err(TreeError::Missing(MissingPage(id))) => missing.push(id),
                Err(TreeError::Corrupt { .. }) => victim.bad = true,
            }
        }
        let unreadable = |id: &PageId| self.fetching.page_error(*id).is_some();
        if missing.iter().any(unreadable) {
            // Whatever hangs on that page stays where it is.
            victim.bad = true;
        } else if !missing.is_empty() {
            if self.cleaner.may_wait(wait) {
                for id in missing {
                    self.want(FetchKey::Page(id), Waiter::Cleaner);
                }
            }
            victim.state = State::Looking { start, buf, candidates };
            return false;
        }
        self.cleaner.waited(wait);
        let generation = self.segments.all[victim.segment as usize].cold as usize;
        let before = self.cleaner.heads[generation].pool.len();
        live.sort_unstable_by_key(|(c, _): &(Candidate, u32)| c.laddr);
        live.dedup_by_key(|(c, _)| c.laddr);
        for (c, crc) in live {
            let from = (c.place - start) as usize * BLOCK_SIZE;
            let block = buf.slice(from..from + BLOCK_SIZE);
            let found = crc32c(!0, &block);
            if found != crc {
                let device_offset = self.journal.device_offset(c.place);
                let object = no_object();
                let corrupt = Corrupt { object, device_offset, expected: crc, found };
                self.events.push(StoreEvent::CorruptFound(corrupt));
                // The next read may be good. In the end the block is moved as it is, or it would
                // hold its whole segment. The tree keeps the checksum that tells readers of it.
                if self.segments.all[victim.segment as usize].visits + 1 < VISITS_MAX {
                    victim.bad = true;
                    continue;
                }
            }
            let moved = Moved { laddr: c.laddr, from: c.place };
            self.cleaner.heads[generation].pool.push(Live { moved, crc: found, block });
        }
        let head = &mut self.cleaner.heads[generation];
        let found = (head.pool.len() - before) as u32;
        head.reads_kept += (found > 0) as u32;
        victim.left += found;
        victim.gain = victim.gain.saturating_sub(found);
        true
    }

    /// Tells the journal of what was written. `false`: there is nothing, or pages are missing.
    fn apply_moves(&mut self) -> bool {
        let mut applied = false;
        while let Some(part) = self.cleaner.moves.pop_front() {
            let needs = self.needs_of(&part.moves);
            let there = needs.is_empty();
            if !there && self.fetching.error_of(&needs).is_none() {
                if self.cleaner.may_wait(Wait::Moves) {
                    for id in needs.pages {
                        self.want(FetchKey::Page(id), Waiter::Cleaner);
                    }
                }
                self.cleaner.moves.push_front(part);
                break;
            }
            self.cleaner.waited(Wait::Moves);
            self.apply_part(&part, there);
            applied = true;
        }
        applied
    }

    /// `there`: all pages are; otherwise some cannot be read.
    fn apply_part(&mut self, part: &ColdRecord, there: bool) {
        let mut to = part.to;
        let counts: Vec<usize> =
            self.cleaner.changes_of(&self.segments, &part.moves).map(<[_]>::len).collect();
        let mut rest = &part.moves[..];
        for count in counts {
            let (moves, others) = rest.split_at(count);
            rest = others;
            if there {
                self.change(Change::Move { to, moves: moves.to_vec() });
            } else {
                // Each block for itself: whatever hangs on such a page stays where it is.
                for (to, moved) in (to..).zip(moves) {
                    if self.needs_of(&[*moved]).is_empty() {
                        self.change(Change::Move { to, moves: vec![*moved] });
                    }
                }
            }
            to += count as u32;
            let segment = self.segments.of(moves[0].from);
            let Some(victim) = self.cleaner.victim_of(segment) else { continue };
            victim.bad |= !there;
            victim.left -= count as u32;
            let gain = std::mem::take(&mut victim.gain);
            self.earn(gain);
        }
        let segment = self.segments.of(part.to);
        self.segments.reader_left(segment);
    }

    fn needs_of(&self, moves: &[Moved]) -> Needs {
        let never = |_| true;
        let mut toucher = Toucher::new(&self.meta, &never);
        moves.iter().for_each(|m| toucher.laddrs(m.laddr, 1));
        toucher.needs
    }

    /// Reads a page so that the next checkpoint writes it elsewhere.
    pub(crate) fn want_rewrite(&mut self, id: PageId) {
        self.cleaner.rewrites.push(id);
        self.want(FetchKey::Page(id), Waiter::Cleaner);
    }
    fn finish_rewrites(&mut self) {
        for id in std::mem::take(&mut self.cleaner.rewrites) {
            if self.meta.pager.is_resident(id) {
                self.meta.pager.rewrite(id);
            } else if self.meta.pager.place_of(id).is_some() {
                self.cleaner.rewrites.push(id);
            }
        }
    }
}
