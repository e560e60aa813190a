//! Segment table: what each segment is used for, how much of it is live, when it may be reused.
//!
//! Places are block numbers from the start of the first segment of the shard's own region. The table
//! has an entry for every segment of the shard's group; `layout` says where each lies.

mod dead_sectors;
mod setbacks;

pub(crate) use setbacks::{Candidate, Obstacle};

use crate::holes::Holes;
use crate::tree::table::Place;
use dead_sectors::DeadSectors;
use setbacks::{Setbacks, Standing};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    Free,
    /// Free once the device has answered.
    Discarding,
    /// The journal appends here.
    Journal,
    /// The journal goes on here; its records already say so.
    Next,
    /// The cleaner appends here.
    Cold,
    /// Checkpoints append here.
    Meta,
    /// Full of records.
    Closed,
    /// Full of pages.
    MetaClosed,
    /// Its zone takes no writes any more.
    Broken,
    /// Not this shard's to use: it belongs to another shard, or is being handed over.
    Foreign,
}

/// What a zoned device is told of segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ZoneEvent {
    /// It is written from its start on.
    Begun { segment: u32 },
    /// `blocks` blocks of it are written, and no more will be.
    Ended { segment: u32, blocks: u32 },
}

/// What a checkpoint stores of a segment: its data. The live blocks of a metadata segment follow from the page table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct SegmentState {
    pub cold: bool,
    pub live: u32,
    pub last_sequence: u64,
}

/// Only [`Segments`] changes a segment, so all rules for reusing a place are in this file.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    usage: Use,
    /// Blocks that the state as of the last submitted transaction refers to.
    live: u32,
    /// Blocks that died in transactions that are not durable yet, or in a checkpoint that is not.
    held: u32,
    /// Of the last record in it; of data that the cleaner moved, of the journal at that time.
    last_sequence: u64,
    /// The records in it are not part of the journal.
    cold: bool,
    /// The number of pins; see [`Segments::pin`].
    readers: u32,
    standing: Standing,
    /// The cleaner is here.
    cleaning: bool,
    /// Never free again: its zone takes no writes.
    broken: bool,
    /// The shard owns it according to its journal, including records that are not durable yet.
    owned: bool,
    /// The journal's sequence from which its dead blocks count as aged, if some have been filled again.
    filled_at: u64,
    /// Writes to its holes whose records are not confirmed. They may be in flight, and a mount would verify them.
    fills: u32,
    /// It is among [`Segments::unlogged`].
    is_unlogged: bool,
}

impl Segment {
    pub fn usage(&self) -> Use {
        self.usage
    }
    pub fn live(&self) -> u32 {
        self.live
    }
    pub fn held(&self) -> u32 {
        self.held
    }
    pub fn is_cold(&self) -> bool {
        self.cold
    }
    pub fn is_owned(&self) -> bool {
        self.owned
    }
    pub fn pins(&self) -> u32 {
        self.readers
    }
    pub fn state(&self) -> SegmentState {
        if matches!(self.usage, Use::Meta | Use::MetaClosed) {
            return SegmentState::default();
        }
        SegmentState { cold: self.cold, live: self.live, last_sequence: self.last_sequence }
    }

    /// It is full, and has no live block.
    fn is_empty(&self) -> bool {
        self.live == 0 && matches!(self.usage, Use::Closed | Use::MetaClosed)
    }
    /// Nothing refers to it, durable or not, and no read of it is under way.
    fn is_dead(&self) -> bool {
        self.live == 0 && self.held == 0 && self.readers == 0 && self.fills == 0
    }
    /// Neither this run nor a mount has any use for what it holds.
    fn is_reapable(&self, journal_start: u64) -> bool {
        let unused = match self.usage {
            Use::Closed => self.cold || self.last_sequence < journal_start,
            Use::MetaClosed => true,
            _ => false,
        };
        unused && self.is_dead() && !self.cleaning
    }
}

/// The blocks of data that one more segment of this size lets a shard store.
pub(crate) fn segment_gain(segment_blocks: u32) -> i64 {
    segment_blocks as i64 / 32 * 31
}

/// A choice of victim compares this many segments, and the best [`SHORTLIST`] of earlier choices.
const VICTIM_WINDOW: usize = 4096;
const SHORTLIST: usize = 64;

/// How [`Segments::victim`] departs from its policy when free segments are short.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Choice {
    /// It takes the emptiest segment.
    pub is_greedy: bool,
    pub skips_pinned: bool,
}

pub(crate) struct Segments {
    all: Vec<Segment>,
    /// Of a place, to its segment.
    shift: u32,
    /// Blocks of a segment, no more than lie between two starts.
    blocks: u32,
    /// All that are not [`Use::Foreign`], in ascending order, so that searches skip the others.
    usable: Vec<u32>,
    /// These include all full segments without a live block, and all full segments of pages. A shard may have 230,000
    /// segments, so nothing that happens in every turn may look at them all.
    empty: BTreeSet<u32>,
    meta: BTreeSet<u32>,
    dead_sectors: DeadSectors,
    /// The index in `usable` at which the next choice of victim begins, and the best of the earlier ones.
    window: usize,
    shortlist: Vec<u32>,
    free: VecDeque<u32>,
    /// Free as well; the device still keeps what they held.
    stale: VecDeque<u32>,
    /// Blocks that died since the last [`Segments::take_kills`]: (segment, blocks).
    kills: Vec<(u32, u32)>,
    /// Those whose state or owner has changed since the table log had their last record.
    unlogged: Vec<u32>,
    pub holes: Holes,
    setbacks: Setbacks,
    /// The sequence of the record and the segment of each write that [`Segment::fills`] counts.
    fills: VecDeque<(u64, u32)>,
    /// The segment of each cold record whose moves are not in the journal yet.
    appends: Vec<u32>,
    /// Something happened that may have freed a segment.
    may_reap: bool,
    /// Deaths are durable at once: the journal is being replayed.
    pub replaying: bool,
    /// During a mount, the blocks of pages in each segment that the checkpoint's root lists as one of data.
    reused: BTreeMap<u32, u32>,
    /// Segments that are broken.
    broken: u64,
    /// On a zoned device, what it has not been told yet.
    pub zone_events: Vec<ZoneEvent>,
    pub(crate) zoned: bool,
}

impl Segments {
    /// `count` segments of `bytes` each, which start every `stride` bytes, a power of two. The first `own`
    /// are the shard's region. None is free before [`Segments::claimed`].
    pub fn new(own: u32, count: u32, bytes: u64, stride: u64) -> Self {
        let blank = Segment {
            usage: Use::Free,
            live: 0,
            held: 0,
            last_sequence: 0,
            cold: false,
            readers: 0,
            standing: Standing::Sound,
            cleaning: false,
            broken: false,
            owned: false,
            filled_at: 0,
            fills: 0,
            is_unlogged: false,
        };
        Self {
            all: (0..count).map(|i| Segment { owned: i < own, ..blank }).collect(),
            usable: (0..own).collect(),
            shift: (stride / crate::format::BLOCK).ilog2(),
            blocks: (bytes / crate::format::BLOCK) as u32,
            empty: BTreeSet::new(),
            meta: BTreeSet::new(),
            dead_sectors: DeadSectors::default(),
            window: 0,
            shortlist: Vec::new(),
            free: VecDeque::new(),
            stale: VecDeque::new(),
            kills: Vec::new(),
            unlogged: Vec::new(),
            holes: Holes::default(),
            setbacks: Setbacks::default(),
            fills: VecDeque::new(),
            appends: Vec::new(),
            may_reap: false,
            replaying: false,
            reused: BTreeMap::new(),
            broken: 0,
            zone_events: Vec::new(),
            zoned: false,
        }
    }
    /// Blocks of a segment.
    pub fn blocks(&self) -> u32 {
        self.blocks
    }
    pub fn of(&self, place: u32) -> u32 {
        place >> self.shift
    }
    pub fn start(&self, segment: u32) -> u32 {
        segment << self.shift
    }
    /// Past the last block.
    pub fn end(&self) -> u32 {
        (self.all.len() as u32) << self.shift
    }
    /// The places of a segment.
    pub fn places(&self, segment: u32) -> std::ops::Range<u32> {
        self.start(segment)..self.start(segment) + self.blocks
    }
    pub fn free_count(&self) -> u64 {
        (self.free.len() + self.stale.len()) as u64
    }
    /// The number of segments in the shard's group.
    pub fn count(&self) -> usize {
        self.all.len()
    }
    /// All segments of the shard's group, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Segment> {
        self.all.iter()
    }
    pub fn get(&self, segment: u32) -> &Segment {
        &self.all[segment as usize]
    }
    fn get_mut(&mut self, segment: u32) -> &mut Segment {
        &mut self.all[segment as usize]
    }
    /// The same, for a change of what a checkpoint stores.
    #[inline]
    fn change(&mut self, segment: u32) -> &mut Segment {
        let s = &mut self.all[segment as usize];
        if !std::mem::replace(&mut s.is_unlogged, true) {
            self.unlogged.push(segment);
        }
        s
    }
    pub fn unlogged_count(&self) -> u64 {
        self.unlogged.len() as u64
    }
    /// A segment that needs a record in the table log.
    pub fn take_unlogged(&mut self) -> Option<u32> {
        self.unlogged.pop().inspect(|segment| self.get_mut(*segment).is_unlogged = false)
    }

    /// The free segments, in the order in which they are allocated.
    pub fn next_free(&self) -> impl Iterator<Item = u32> {
        self.free.iter().chain(&self.stale).copied()
    }
    /// The segment that was freed first, rather one that the device knows to be free.
    pub fn allocate(&mut self, usage: Use) -> Option<u32> {
        let segment = self.free.pop_front().or_else(|| self.stale.pop_front())?;
        let s = self.get_mut(segment);
        assert!(s.usage == Use::Free && s.is_dead(), "segment {segment} is allocated as {s:?}");
        s.usage = usage;
        s.cold = usage == Use::Cold;
        s.last_sequence = 0;
        self.begin(segment);
        Some(segment)
    }
    /// A zoned device has to reset it before it is written.
    pub fn begin(&mut self, segment: u32) {
        if self.zoned {
            self.zone_events.push(ZoneEvent::Begun { segment });
        }
    }
    /// Nothing is written any more behind its first `blocks` blocks.
    pub fn seal(&mut self, segment: u32, usage: Use, blocks: u32) {
        self.claim(segment, usage);
        self.changed();
        if self.zoned {
            self.zone_events.push(ZoneEvent::Ended { segment, blocks });
        }
    }
    /// Records that a record was written there, or data that was moved while `sequence` was the newest record.
    pub fn note_record(&mut self, segment: u32, sequence: u64) {
        let s = self.change(segment);
        s.last_sequence = s.last_sequence.max(sequence);
    }
    /// Never to be written again.
    pub fn set_broken(&mut self, segment: u32) {
        self.claim(segment, Use::Broken);
        self.get_mut(segment).broken = true;
        self.broken += 1;
    }
    /// Segments that are, or will be, of use.
    pub fn sound_count(&self) -> u64 {
        self.usable.len() as u64 - self.broken
    }
    /// Sets the use of one particular segment. In a mount, none is allocated before [`Segments::claimed`].
    pub fn claim(&mut self, segment: u32, usage: Use) {
        let s = self.change(segment);
        s.usage = usage;
        // A root may list it as cold from an earlier use, and a cold segment is freed without waiting for a checkpoint.
        s.cold &= usage != Use::Journal;
        self.index(segment);
    }
    /// Adds a segment to the sets that must include it.
    fn index(&mut self, segment: u32) {
        let s = &self.all[segment as usize];
        if s.is_empty() {
            self.empty.insert(segment);
        }
        if s.usage == Use::MetaClosed {
            self.meta.insert(segment);
        }
    }
    /// In a mount, makes these segments the only ones that the shard owns.
    pub fn mount_owned(&mut self, owned: impl IntoIterator<Item = u32>) {
        self.all.iter_mut().for_each(|s| s.owned = false);
        owned.into_iter().for_each(|segment| self.get_mut(segment).owned = true);
    }
    /// In a mount, takes over the segments that a checkpoint lists.
    pub fn mount_root(&mut self, states: &[(u32, SegmentState)]) {
        self.mount_owned(states.iter().map(|(segment, _)| *segment));
        for (segment, state) in states.iter().filter(|(_, state)| state.live > 0) {
            let s = self.get_mut(*segment);
            s.usage = Use::Closed;
            (s.live, s.cold, s.last_sequence) = (state.live, state.cold, state.last_sequence);
        }
    }
    /// In a mount, records that the journal's record `sequence` is in the segment.
    pub fn mount_record(&mut self, segment: u32, sequence: u64) {
        let s = self.get_mut(segment);
        (s.usage, s.cold, s.last_sequence) = (Use::Closed, false, sequence);
    }
    /// After a replay up to the record `sequence`, claims the segments that the cleaner filled after the checkpoint.
    pub fn mount_cold(&mut self, sequence: u64) {
        for s in &mut self.all {
            if matches!(s.usage, Use::Free | Use::Broken) && (s.live > 0 || s.fills > 0) {
                (s.usage, s.cold, s.last_sequence) = (Use::Closed, true, sequence);
            }
        }
    }
    /// Ends a mount: the free segments are those that the shard owns and nothing has claimed.
    ///
    /// A segment that is still needed is the shard's whatever the journal says. That happens only
    /// after damage, and then the conflict with another shard is found and reported.
    pub fn claimed(&mut self, journal_start: u64) {
        self.usable.clear();
        for (i, s) in (0..).zip(&mut self.all) {
            s.owned |= s.usage != Use::Free && !s.is_reapable(journal_start);
            if !s.owned {
                s.usage = Use::Foreign;
                continue;
            }
            self.usable.push(i);
            if s.usage == Use::Free {
                self.free.push_back(i);
            }
        }
        (0..self.all.len() as u32).for_each(|segment| self.index(segment));
        // The mount has changed many of them directly.
        (0..self.usable.len()).for_each(|index| _ = self.change(self.usable[index]));
    }

    /// The segments that the shard may use, with their numbers.
    pub fn usable(&self) -> impl Iterator<Item = (u32, &Segment)> {
        self.usable.iter().map(|i| (*i, &self.all[*i as usize]))
    }
    /// The segments that the shard owns, with their numbers.
    pub fn owned(&self) -> impl Iterator<Item = (u32, &Segment)> {
        (0..).zip(&self.all).filter(|(_, s)| s.owned)
    }
    /// Applies a change of ownership to the segments that begin at `starts`.
    pub fn record_owned(&mut self, starts: &[u32], owned: bool) {
        starts.iter().for_each(|start| self.change(self.of(*start)).owned = owned);
    }
    /// Takes up to `count` free segments out of use, to be released. Discarded ones go first.
    pub fn withdraw(&mut self, count: u64) -> Vec<u32> {
        let next = || self.free.pop_back().or_else(|| self.stale.pop_back());
        let segments: Vec<u32> = std::iter::from_fn(next).take(count as usize).collect();
        segments.iter().for_each(|segment| self.get_mut(*segment).usage = Use::Foreign);
        self.usable.retain(|i| self.all[*i as usize].usage != Use::Foreign);
        segments
    }
    /// Makes segments free whose acquisition is durable.
    pub fn deposit(&mut self, segments: &[u32]) {
        for segment in segments {
            let s = self.get_mut(*segment);
            assert!(s.owned && s.usage == Use::Foreign, "segment {segment} is acquired as {s:?}");
            s.usage = Use::Free;
        }
        self.stale.extend(segments);
        self.usable.extend(segments);
        self.usable.sort();
    }

    /// A block of data is live there.
    pub fn birth(&mut self, place: u32) {
        let s = self.change(self.of(place));
        assert!(s.standing == Standing::Sound, "a block enters {place}, in the segment {s:?}");
        s.live += 1;
    }
    fn lower_live(&mut self, segment: u32, blocks: u32) {
        let s = self.change(segment);
        assert!(s.live >= blocks, "segment {segment}: more blocks die than live");
        s.live -= blocks;
        if s.standing == Standing::WrittenOff {
            self.setbacks.dead_blocks += u64::from(blocks);
        }
    }
    /// Whether a dead block may become live again at `place`.
    ///
    /// The cleaner recognises an outdated move by the block's place, so no block may return to a victim. An empty
    /// segment is about to be freed. One that could not be emptied has damage that new data should not depend on.
    pub fn may_revive(&self, place: u32) -> bool {
        let s = &self.all[self.of(place) as usize];
        let is_sound = s.standing == Standing::Sound && !self.dead_sectors.contains(place);
        !s.cleaning && s.live > 0 && is_sound
    }
    pub fn note_unreadable(&mut self, place: u32) {
        self.dead_sectors.on_failure(place);
    }
    /// Records that `blocks` blocks are about to return to their homes at `place`, in the record `sequence`.
    ///
    /// The segment loses as much of its age as of its dead blocks. So the cleaner leaves it alone while the sweep
    /// keeps it full, but a few returns do not hide what discards and trims have freed.
    pub fn note_return(&mut self, place: u32, blocks: u32, sequence: u64) {
        self.dead_sectors.on_return(place..place + blocks);
        let (segment, size) = (self.of(place), self.blocks);
        let s = self.get_mut(segment);
        let dead = size.saturating_sub(s.live).max(blocks);
        let since = s.last_sequence.max(s.filled_at);
        s.filled_at = since + sequence.saturating_sub(since) * u64::from(blocks) / u64::from(dead);
    }
    /// Records that no block is at `place`, and that it is no block's home.
    pub fn vacate(&mut self, place: u32) {
        if !self.replaying {
            self.holes.vacate(place);
        }
    }
    /// Whether a hole at `place` may be written now.
    ///
    /// A read in flight may want the old contents, and a batch of the sweep, which counts as a reader, may still write
    /// to a former home.
    pub fn may_fill(&self, place: u32) -> bool {
        let s = &self.all[self.of(place) as usize];
        self.may_revive(place) && s.usage == Use::Closed && s.readers == 0
    }
    /// Keeps a segment from being cleaned or freed until the record `sequence`, which has data there, is confirmed.
    pub fn add_fill(&mut self, segment: u32, sequence: u64) {
        let s = self.get_mut(segment);
        (s.fills, s.filled_at) = (s.fills + 1, sequence);
        self.fills.push_back((sequence, segment));
    }
    pub fn has_fills(&self) -> bool {
        !self.fills.is_empty()
    }
    /// Records that the groups of records up to `sequence` are confirmed.
    pub fn confirm(&mut self, sequence: u64) {
        self.holes.confirm(sequence);
        while let Some((_, segment)) = self.fills.pop_front_if(|(record, _)| *record <= sequence) {
            self.get_mut(segment).fills -= 1;
            self.may_reap |= self.all[segment as usize].is_dead();
        }
    }
    /// A block of data is of no more use.
    pub fn kill(&mut self, place: u32) {
        let segment = place >> self.shift;
        self.lower_live(segment, 1);
        let s = &mut self.all[segment as usize];
        if self.replaying {
            return;
        }
        s.held += 1;
        if s.live == 0 {
            self.index(segment);
        }
        match self.kills.last_mut() {
            Some((last, blocks)) if *last == segment => *blocks += 1,
            _ => self.kills.push((segment, 1)),
        }
    }
    /// Deaths that the record being written makes durable.
    pub fn take_kills(&mut self) -> std::vec::Drain<'_, (u32, u32)> {
        self.kills.drain(..)
    }
    pub fn no_kills(&self) -> bool {
        self.kills.is_empty()
    }
    /// They are durable.
    pub fn release_kills(&mut self, kills: impl IntoIterator<Item = (u32, u32)>) {
        for (segment, blocks) in kills {
            let s = self.get_mut(segment);
            s.held -= blocks;
            self.may_reap |= self.all[segment as usize].is_dead();
        }
    }
    /// Pages of a checkpoint lie there.
    pub fn meta_birth(&mut self, place: u32, blocks: u32) {
        let s = &mut self.all[(place >> self.shift) as usize];
        s.live += blocks;
        if s.standing == Standing::WrittenOff {
            self.setbacks.dead_blocks -= u64::from(blocks);
        }
    }
    /// Counts pages of the checkpoint that is being mounted.
    ///
    /// A root describes the segments as they were when its checkpoint began. Releases up to 0.4.0 may have emptied one
    /// of data since, and filled it with that checkpoint's own pages.
    /// Its data counts as live until the replay has moved it.
    pub fn mount_pages(&mut self, place: u32, blocks: u32) {
        let segment = self.of(place);
        if self.all[segment as usize].usage == Use::Closed {
            *self.reused.entry(segment).or_default() += blocks;
        }
        self.meta_birth(place, blocks);
    }
    /// Makes metadata segments of those that [`Segments::mount_pages`] has found reused. It follows the
    /// replay. The count is set, because a root of an earlier release may count the pages as data too.
    pub fn reclassify_reused(&mut self) {
        for (segment, blocks) in std::mem::take(&mut self.reused) {
            let s = self.get_mut(segment);
            (s.usage, s.live, s.cold) = (Use::MetaClosed, blocks, false);
        }
    }
    /// The newest durable checkpoint has no use for them.
    pub fn meta_kill(&mut self, place: u32, blocks: u32) {
        self.lower_live(self.of(place), blocks);
        let s = &self.all[(place >> self.shift) as usize];
        self.may_reap |= s.is_dead();
        if s.live == 0 {
            self.index(self.of(place));
        }
    }
    /// Keeps the segment from being freed, and its holes from being filled, until [`Segments::unpin`]. It is for reads
    /// in flight.
    pub fn pin(&mut self, segment: u32) {
        self.get_mut(segment).readers += 1;
    }
    pub fn unpin(&mut self, segment: u32) {
        let s = self.get_mut(segment);
        s.readers -= 1;
        self.may_reap |= self.all[segment as usize].is_dead();
    }
    /// Pins the segment of a cold record until [`Segments::end_append`], and keeps it from being cleaned. The cleaner
    /// could otherwise read a block before it is written, and look it up after it has become live.
    pub fn begin_append(&mut self, segment: u32) {
        self.pin(segment);
        self.appends.push(segment);
    }
    /// The moves of the record are in the journal, or have been dropped.
    pub fn end_append(&mut self, segment: u32) {
        let index = self.appends.iter().position(|other| *other == segment);
        self.appends.swap_remove(index.expect("the append has begun"));
        self.unpin(segment);
    }
    pub fn has_appends(&self) -> bool {
        !self.appends.is_empty()
    }
    /// Keeps the segment from being freed, and blocks from returning to it, until [`Segments::end_cleaning`].
    pub fn begin_cleaning(&mut self, segment: u32) {
        self.get_mut(segment).cleaning = true;
    }
    pub fn end_cleaning(&mut self, segment: u32) {
        self.get_mut(segment).cleaning = false;
        self.changed();
    }
    /// A segment changed its use, or the journal's start moved.
    pub fn changed(&mut self) {
        self.may_reap = true;
    }

    /// Frees segments that nothing refers to and whose records lie before `journal_start`. Calls
    /// `freed` with the places of each.
    pub fn reap(&mut self, journal_start: u64, mut freed: impl FnMut(std::ops::Range<u32>)) {
        if !std::mem::take(&mut self.may_reap) {
            return;
        }
        let mut reaped = Vec::new();
        for &i in &self.empty {
            let s = &mut self.all[i as usize];
            if s.is_reapable(journal_start) {
                s.usage = if s.broken { Use::Broken } else { Use::Free };
                if !s.broken {
                    self.stale.push_back(i);
                }
                self.holes.forget(self.places(i));
                self.meta.remove(&i);
                reaped.push(i);
                freed(self.places(i));
            }
        }
        reaped.into_iter().for_each(|segment| self.forget_setback(segment));
        self.empty.retain(|i| self.all[*i as usize].is_empty());
    }

    /// Whether a full segment may have no live block.
    pub fn has_empty(&self) -> bool {
        !self.empty.is_empty()
    }

    /// Segments of records that nothing refers to: they will be free once that is durable, or who
    /// reads there has ended.
    pub fn dying(&self, journal_start: u64) -> impl Iterator<Item = u32> + '_ {
        let passed = move |s: &Segment| s.cold || s.last_sequence < journal_start;
        let dying = move |s: &Segment| s.usage == Use::Closed && s.live == 0 && passed(s);
        let is_waiting = |i: &u32| self.get(*i).cleaning || self.setbacks.leaks.contains_key(i);
        self.empty.iter().copied().filter(move |i| dying(self.get(*i)) && !is_waiting(i))
    }

    /// The number of segments that only the journal from `journal_start` on keeps in use.
    pub fn spent(&self, journal_start: u64) -> u64 {
        let empty = self.empty.iter().map(|i| self.get(*i)).filter(|s| !s.broken);
        empty.filter(|s| s.is_reapable(u64::MAX) && !s.is_reapable(journal_start)).count() as u64
    }

    /// A free segment that the device may forget. It is not free until [`Segments::discarded`].
    pub fn take_stale(&mut self) -> Option<u32> {
        let segment = self.stale.pop_front()?;
        self.get_mut(segment).usage = Use::Discarding;
        Some(segment)
    }
    pub fn discarded(&mut self, segment: u32) {
        self.get_mut(segment).usage = Use::Free;
        self.free.push_back(segment);
    }

    /// The segment of records that is best cleaned now: the one whose cost for the space gained
    /// would fall least by waiting (Lomet and Luo 2018, "Efficiently reclaiming space in a log
    /// structured store"). Cost is 1 / (1 - u); if blocks die at the rate that is seen since the
    /// segment was filled, -ln(u) / age, it falls by `u -ln(u) / ((1 - u)^2 age)`. Where all blocks
    /// die alike, this takes the emptiest; a plain cost-benefit with age takes too many full ones.
    /// Only those that a durable checkpoint has passed, since others could not be reused.
    ///
    /// In a large shard, successive calls take turns over the segments and remember the best.
    pub fn victim(&mut self, journal_start: u64, sequence: u64, choice: Choice) -> Option<u32> {
        let shortlist = std::mem::take(&mut self.shortlist);
        let scored = |i: &u32| Some((self.score(*i, journal_start, sequence, choice)?, *i));
        let (mut found, mut seen, count) = (Vec::new(), 0, self.usable.len());
        found.extend(shortlist.iter().filter_map(scored));
        while seen < count && (seen == 0 || found.is_empty()) {
            let start = (self.window + seen) % count;
            let window = &self.usable[start..count.min(start + VICTIM_WINDOW)];
            found.extend(window.iter().filter_map(scored));
            seen += window.len();
        }
        let best_first = |a: &(f64, u32), b: &(f64, u32)| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1));
        self.window = if count > VICTIM_WINDOW { (self.window + seen) % count } else { 0 };
        // A segment of the shortlist may be in the window too.
        if found.len() > 2 * SHORTLIST {
            found.select_nth_unstable_by(2 * SHORTLIST, best_first);
            found.truncate(2 * SHORTLIST);
        }
        found.sort_unstable_by(best_first);
        found.dedup();
        self.shortlist = found.iter().take(SHORTLIST).map(|(_, segment)| *segment).collect();
        self.shortlist.first().copied()
    }

    /// How good a victim the segment is; `None` if it cannot be one.
    fn score(
        &self,
        segment: u32,
        journal_start: u64,
        sequence: u64,
        choice: Choice,
    ) -> Option<f64> {
        let s = self.get(segment);
        let passed = s.cold || s.last_sequence < journal_start;
        let dead = s.live == 0;
        // What is dead is freed without the cleaner, once that is durable.
        if s.usage != Use::Closed || dead || !passed || s.is_set_back() || s.cleaning {
            return None;
        }
        let u = s.live as f64 / self.blocks() as f64;
        if u > 0.97 || s.fills > 0 {
            return None;
        }
        if s.readers > 0 && self.appends.contains(&segment) {
            return None;
        }
        if choice.skips_pinned && s.readers > 0 {
            return None;
        }
        if choice.is_greedy {
            return Some(1.0 - u);
        }
        // Holes and homes that are filled again and again are young, however old their segment is.
        let age = sequence.saturating_sub(s.last_sequence.max(s.filled_at)) as f64 + 1.0;
        // What died since it was filled tells how fast the rest dies.
        let gone = 1.0 - u;
        Some(gone * gone * age / (u * -u.ln()))
    }

    /// The segments of pages that are worth emptying, the sparsest first: those with at most
    /// `blocks` of pages together, at least one.
    pub fn sparse_meta(&self, blocks: u32) -> Vec<u32> {
        let limit = self.blocks() / 4 * 3;
        let mut sparse = self.used_meta();
        sparse.retain(|(live, i)| *live < limit && !self.get(*i).is_set_back());
        let first = sparse.first().map_or(0, |(live, _)| *live);
        Self::fill(sparse, blocks.max(first))
    }

    /// The segments of pages that are worth emptying when a checkpoint begins that leaves the places
    /// `left` anyway: those of which the rest is at most `blocks` together.
    pub fn sparse_meta_without(&self, left: impl Iterator<Item = Place>, blocks: u32) -> Vec<u32> {
        let mut live: BTreeMap<u32, u32> =
            self.used_meta().into_iter().map(|(live, i)| (i, live)).collect();
        for (place, blocks) in left.flat_map(Place::extents) {
            if let Some(live) = live.get_mut(&self.of(place)) {
                *live = live.saturating_sub(blocks);
            }
        }
        let mut sparse: Vec<_> = live.into_iter().map(|(i, live)| (live, i)).collect();
        sparse.retain(|(live, _)| (1..self.blocks() / 4 * 3).contains(live));
        sparse.retain(|(_, i)| !self.get(*i).is_set_back());
        sparse.sort_unstable();
        Self::fill(sparse, blocks)
    }

    /// Full segments of pages: (live blocks, segment), the sparsest first.
    pub fn used_meta(&self) -> Vec<(u32, u32)> {
        let used = self.meta.iter().map(|i| (*i, self.get(*i)));
        let used = used.filter(|(_, s)| s.usage == Use::MetaClosed && s.live > 0);
        let mut used: Vec<_> = used.map(|(i, s)| (s.live, i)).collect();
        used.sort_unstable();
        used
    }
    /// The first ones whose live blocks are at most `blocks` together.
    fn fill(sparse: Vec<(u32, u32)>, blocks: u32) -> Vec<u32> {
        let mut left = blocks;
        let fits = |(live, _): &(u32, u32)| {
            let fits = *live <= left;
            left = left.saturating_sub(*live);
            fits
        };
        sparse.into_iter().take_while(fits).map(|(_, segment)| segment).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Full segments of which half is live.
    fn half_full(count: u32) -> Segments {
        let mut segments = Segments::new(count, count, 1 << 20, 1 << 20);
        segments.claimed(0);
        while let Some(segment) = segments.allocate(Use::Cold) {
            segments.meta_birth(segments.start(segment), 128);
            segments.seal(segment, Use::Closed, 256);
        }
        segments
    }

    #[test]
    fn choices_of_victim_take_turns_over_a_large_shard_and_remember_the_best() {
        let mut segments = half_full(10 * VICTIM_WINDOW as u32);
        let sparse = [40_000, 5_000, 20_000];
        for (segment, dead) in sparse.into_iter().zip([120, 110, 100]) {
            segments.meta_kill(segments.start(segment), dead);
        }
        let choices: Vec<_> =
            (0..10).map(|_| segments.victim(0, 9, Choice::default()).unwrap()).collect();
        assert_eq!(choices, [vec![0], vec![5_000; 8], vec![40_000]].concat());
        for segment in sparse {
            assert_eq!(segments.victim(0, 9, Choice::default()), Some(segment));
            segments.begin_cleaning(segment);
        }
        (0..39_999).for_each(|segment| segments.begin_cleaning(segment));
        assert_eq!(
            segments.victim(0, 9, Choice::default()),
            Some(39_999),
            "a window without a victim is passed"
        );
    }

    #[test]
    fn a_segment_is_as_much_younger_as_returns_have_filled_its_dead_blocks() {
        let mut segments = half_full(1);
        let score = |segments: &Segments| segments.score(0, 0, 999, Choice::default()).unwrap();
        let before = score(&segments);
        segments.note_return(0, 32, 999);
        assert!((0.74..0.76).contains(&(score(&segments) / before)));
        segments.note_return(0, 128, 999);
        assert!(score(&segments) / before < 0.01);
    }

    #[test]
    fn only_empty_segments_are_looked_at_for_freeing() {
        let mut segments = half_full(1000);
        segments.reap(0, |_| panic!("all have live blocks"));
        assert!(segments.empty.is_empty());
        segments.pin(7);
        [5, 7].into_iter().for_each(|segment| segments.meta_kill(segments.start(segment), 128));
        segments.reap(0, |places| assert_eq!(places.start, 5 * 256));
        assert!(segments.dying(0).eq([7]) && segments.empty.iter().eq(&[7]));
        segments.unpin(7);
        segments.reap(0, |places| assert_eq!(places.start, 7 * 256));
        assert!(segments.free_count() == 2 && segments.empty.is_empty());
    }

    #[test]
    fn a_mount_finds_pages_in_a_segment_that_an_old_root_lists_as_data() {
        let mut segments = Segments::new(1, 1, 1 << 20, 1 << 20);
        segments.mount_root(&[(0, SegmentState { live: 9, ..SegmentState::default() })]);
        segments.mount_pages(0, 5);
        segments.reclassify_reused();
        assert_eq!((segments.get(0).usage(), segments.get(0).live()), (Use::MetaClosed, 5));
    }
}
