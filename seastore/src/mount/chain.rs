//! Follows the journal's chain of records from the checkpoint to its end, and hands their deltas to the replay.
//!
//! Each record names its predecessor's checksum and the segment that follows its own. It also says up to which sequence
//! the journal was durable when it was written. A record counts once a later one has confirmed it in that way, whatever
//! its data holds, so the data of nearly all records is skipped. Only the last few, which may have been in flight at a
//! crash, are verified in full. If a record after the end confirms the missing one, the journal is damaged; otherwise
//! a crash has cut it there.
//!
//! An unreadable block is never taken for the end. Where it may hide a record, it raises a [`Doubt`].
//!
//! Memory is bounded by the windows (`window`), the deltas that wait for the replay ([`PIECES_BYTES`] and one group of
//! records), and the records that are not confirmed yet, which are about as many as a run has in flight.

use super::window::{AHEAD_MAX, AHEAD_MIN, JournalReader, PART_BLOCKS};
use crate::checksum;
use crate::core::{Core, StoredBlock, no_object};
use crate::event::{MountReport, StoreError, StoreEvent};
use crate::format::BLOCK;
use crate::journal::Head;
use crate::journal::digest::Verifier;
use crate::journal::record::{
    AFTER_CUT, COLD, FILLS, FIRST, HASHED, HEADER_BYTES, MORE, RAW, RESUMED, RecordHeader,
};
use crate::meta::change::Change;
use crate::meta::change::reader::ChangeReader;
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::ops::Range;
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, IoError};

/// Data of this many blocks is not read ahead, because that takes longer than waiting for the next header.
const FAR_BLOCKS: u32 = 64;
/// The chain pauses while this many bytes of deltas wait for the replay.
const PIECES_BYTES: usize = 1 << 20;

/// A record whose header and deltas are intact.
struct Record {
    header: RecordHeader,
    segment: u32,
    block: u32,
    deltas: Bytes,
}

impl Record {
    /// Where the journal continues after it.
    fn next_head(&self) -> Head {
        Head {
            segment: self.segment,
            block: self.block + self.header.total_blocks() as u32,
            next: self.header.next,
            sequence: self.header.sequence + 1,
            previous: self.header.crc,
        }
    }

    /// The places of the blocks that its checksums of data cover, in that order. Each range lies in one segment.
    fn data(&self, core: &Core) -> Result<Vec<Range<u32>>, StoreError> {
        let (segments, header) = (&core.segments, &self.header);
        let place = segments.start(self.segment) + self.block;
        let own = place + header.header_blocks..place + header.total_blocks() as u32;
        if header.flags & FILLS == 0 {
            // An empty range may begin after the end of its segment.
            return Ok(Some(own).filter(|own| !own.is_empty()).into_iter().collect());
        }
        let undecodable = StoreError::Undecodable { device_offset: core.device_offset(place) };
        let mut extents = Vec::new();
        for change in ChangeReader::new(self.deltas.clone(), segments.end(), None) {
            let Change::Write { runs, .. } = change.map_err(|_| undecodable)? else { continue };
            for run in runs {
                let label = u32::from(!own.contains(&run.place));
                let extent = run.place.saturating_sub(label)..run.place + run.blocks;
                if extent.end > segments.places(segments.of(extent.start)).end {
                    return Err(undecodable);
                }
                extents.push(extent);
            }
        }
        Ok(extents)
    }

    /// Its blocks of data as its deltas describe them, the last one first.
    fn blocks(&self, core: &Core) -> Vec<StoredBlock> {
        let changes = ChangeReader::new(self.deltas.clone(), core.segments.end(), None);
        let mut blocks = Vec::new();
        for change in changes.map_while(Result::ok) {
            let Change::Write { runs, crcs, .. } = change else { continue };
            let places = runs.iter().flat_map(|run| run.place..run.place + run.blocks);
            blocks.extend(places.zip(crcs).map(|(place, crc)| StoredBlock::plain(place, crc)));
        }
        blocks.reverse();
        blocks
    }
}

/// An unreadable block that may be a part of the record `sequence`, or may confirm it.
///
/// The doubt ends when that record counts without the block. If it remains, acknowledged writes may lie there and the error
/// may pass, so the mount fails, and a salvaging one reports a damaged journal.
#[derive(Debug, Clone, Copy)]
struct Doubt {
    sequence: u64,
    device_offset: u64,
    error: IoError,
}

/// What is found where the next record may be.
enum Found {
    Record(Record),
    /// Its header is intact, and its deltas are not.
    Damaged,
    Nothing,
}

/// Why the chain does not continue.
#[derive(Debug, Clone, Copy)]
enum Break {
    NoRecord,
    BadDeltas {
        segment: u32,
        block: u32,
    },
    /// The record is of the run with this nonce.
    BadData {
        nonce: u64,
    },
}

enum Step {
    /// Looks for a record at the head.
    Follow,
    /// Looks for it at the start of the next segment.
    Cross,
    /// On a zoned device, looks whether the run after a crash has replaced the unconfirmed record of this index.
    Superseded {
        why: Break,
        index: usize,
    },
    /// Verifies the data of the first unconfirmed record, of which `done` blocks are in `digest`.
    Verify {
        why: Break,
        done: u32,
        digest: Verifier,
    },
    /// In a salvaging mount, verifies the data of that record block by block, because some of it is unreadable.
    VerifyReadable {
        why: Break,
        blocks: Vec<StoredBlock>,
    },
    /// On a zoned device, looks whether the run after a crash has continued in the next zone.
    Resumed {
        why: Break,
    },
    /// Searches the rest of the head's segment and the next segment for a record that confirms the missing one.
    /// `saw_later` says that a record from the head's sequence on has been seen.
    Search {
        why: Break,
        segment: u32,
        block: u32,
        saw_later: bool,
    },
    Ended,
}

impl Step {
    fn verify(why: Break) -> Self {
        Self::Verify { why, done: 0, digest: Verifier::EMPTY }
    }
}

/// The next step, and when it can be taken.
enum Next {
    Now(Step),
    AfterRead(Step),
}

/// How far [`Chain::follow`] came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Followed {
    /// Reads are in flight.
    Waits,
    /// Deltas have to be replayed first.
    Full,
    ToTheEnd,
}

pub(super) struct Chain {
    step: Step,
    reader: JournalReader,
    /// Where the next record is expected.
    head: Head,
    /// The highest sequence that a record of the chain has confirmed.
    confirmed: u64,
    /// The records after that, which may still turn out to be torn.
    unconfirmed: VecDeque<Record>,
    /// The head before the first of them.
    settled: Head,
    /// The deltas of the current group of records, in pieces that each decode by themselves.
    group: Vec<Bytes>,
    /// The start of a change that spans records.
    raw: BytesMut,
    /// The pieces of complete groups, which wait for the replay.
    pieces: VecDeque<Bytes>,
    pieces_bytes: usize,
    /// The device offset of the damaged record at which a salvaging mount has ended the chain.
    damage: Option<u64>,
    doubt: Option<Doubt>,
    /// The places that the search reads one by one, because one of them is unreadable.
    suspect: Range<u32>,
    /// The place behind the last record that the search has found beyond the chain's end.
    successor: Option<u32>,
    report: MountReport,
}

impl Chain {
    pub fn new(head: Head) -> Self {
        Self {
            step: Step::Follow,
            reader: JournalReader::new(),
            head,
            confirmed: 0,
            unconfirmed: VecDeque::new(),
            settled: head,
            group: Vec::new(),
            raw: BytesMut::new(),
            pieces: VecDeque::new(),
            pieces_bytes: 0,
            damage: None,
            doubt: None,
            suspect: 0..0,
            successor: None,
            report: MountReport::default(),
        }
    }

    pub fn head(&self) -> Head {
        self.head
    }

    /// The figures about the journal.
    pub fn report(&self) -> MountReport {
        self.report
    }

    pub fn has_pieces(&self) -> bool {
        !self.pieces.is_empty()
    }

    /// The next deltas to replay.
    pub fn take_piece(&mut self) -> Option<Bytes> {
        let piece = self.pieces.pop_front()?;
        self.pieces_bytes -= piece.len();
        Some(piece)
    }

    /// The complete changes of a group whose last record is missing.
    pub fn take_open_group(&mut self) -> Vec<Bytes> {
        self.raw.clear();
        std::mem::take(&mut self.group)
    }

    /// The device offset of the record at the head, once, if a salvaging mount has found it damaged.
    pub fn take_damage(&mut self) -> Option<u64> {
        self.damage.take()
    }

    pub fn on_read(&mut self, index: usize, result: Result<Bytes, IoError>) {
        self.reader.on_read(index, result);
    }

    /// Returns blocks of the journal from this segment and block on, or `None` while they are read.
    pub fn read(
        &mut self,
        core: &mut Core,
        at: (u32, u32),
        blocks: u32,
    ) -> Result<Option<Bytes>, StoreError> {
        self.reader.get(core, &self.head, at, blocks)
    }

    /// Follows the chain as far as it has been read.
    pub fn follow(&mut self, core: &mut Core) -> Result<Followed, StoreError> {
        while self.pieces_bytes < PIECES_BYTES {
            let Head { segment, block, next, .. } = self.head;
            let next = match std::mem::replace(&mut self.step, Step::Ended) {
                Step::Follow => self.try_append(core, (segment, block), Step::Follow, Step::Cross),
                Step::Cross => {
                    let otherwise = Step::Superseded { why: Break::NoRecord, index: 0 };
                    self.try_append(core, (next, 0), Step::Cross, otherwise)
                }
                Step::Superseded { why, index } => self.find_replacement(core, why, index),
                Step::Verify { why, done, digest } => self.verify_data(core, why, done, digest)?,
                Step::VerifyReadable { why, blocks } => self.verify_readable(core, why, blocks),
                Step::Resumed { why } => match self.examine(core, next, 0) {
                    None => Next::AfterRead(Step::Resumed { why }),
                    Some(Found::Record(record)) if record.header.flags & RESUMED != 0 => {
                        self.append(core, record)
                    }
                    Some(_) => self.begin_search(why),
                },
                Step::Search { why, segment, block, saw_later } => {
                    self.search(core, why, segment, block, saw_later)?
                }
                Step::Ended => return Ok(Followed::ToTheEnd),
            };
            match next {
                Next::Now(step) => self.step = step,
                Next::AfterRead(step) => {
                    self.step = step;
                    return Ok(Followed::Waits);
                }
            }
        }
        Ok(Followed::Full)
    }

    /// Appends the record at this segment and block. The next step is `again` after a read, and `otherwise` without one.
    fn try_append(
        &mut self,
        core: &mut Core,
        (segment, block): (u32, u32),
        again: Step,
        otherwise: Step,
    ) -> Next {
        match self.examine(core, segment, block) {
            None => Next::AfterRead(again),
            Some(Found::Record(record)) => self.append(core, record),
            Some(Found::Damaged) => {
                Next::Now(Step::Superseded { why: Break::BadDeltas { segment, block }, index: 0 })
            }
            Some(Found::Nothing) => Next::Now(otherwise),
        }
    }

    /// Looks for the successor of the last record at one place. Returns `None` while that is read.
    fn examine(&mut self, core: &mut Core, segment: u32, block: u32) -> Option<Found> {
        let readable = core.readable_blocks(segment);
        if block >= readable {
            return Some(Found::Nothing);
        }
        let may_be_here = segment == self.head.segment
            || core.device.is_zoned()
            || core.journal.may_skip(core.segments.blocks().saturating_sub(self.head.block));
        let first = match self.read(core, (segment, block), 1) {
            Ok(first) => first?,
            Err(_) if !may_be_here => return Some(Found::Nothing),
            Err(error) => {
                self.raise_doubt(self.head.sequence, error);
                return Some(Found::Nothing);
            }
        };
        let location = core.journal.location(core.segments.start(segment) + block);
        let Some(header) = RecordHeader::decode(&first, &location) else {
            return Some(Found::Nothing);
        };
        let is_successor = header.sequence == self.head.sequence
            && header.previous == self.head.previous
            && header.flags & COLD == 0;
        let fits = block as u64 + header.total_blocks() <= readable as u64
            && header.header_blocks > 0
            && (header.next as usize) < core.segments.count();
        if !is_successor || !fits {
            return Some(Found::Nothing);
        }
        let bytes = match self.read(core, (segment, block), header.front_blocks()) {
            Ok(bytes) => bytes?,
            Err(error) => {
                self.raise_doubt(header.sequence, error);
                return Some(Found::Damaged);
            }
        };
        let deltas = &bytes[HEADER_BYTES..HEADER_BYTES + header.delta_bytes as usize];
        if crc32c(!0, deltas) != header.delta_crc {
            return Some(Found::Damaged);
        }
        // A slice would keep the whole read in memory.
        let deltas = Bytes::copy_from_slice(deltas);
        Some(Found::Record(Record { header, segment, block, deltas }))
    }

    /// Keeps the doubt about the latest record, which is the last to end.
    fn raise_doubt(&mut self, sequence: u64, error: StoreError) {
        if let StoreError::ReadFailed { device_offset, error } = error
            && self.doubt.is_none_or(|doubt| doubt.sequence < sequence)
        {
            self.doubt = Some(Doubt { sequence, device_offset, error });
        }
    }

    /// Makes a record the last of the chain, and accepts the earlier ones that it confirms.
    fn append(&mut self, core: &mut Core, record: Record) -> Next {
        self.head = record.next_head();
        if record.header.data_blocks >= FAR_BLOCKS {
            self.reader.set_ahead(AHEAD_MIN);
        }
        self.confirmed = self.confirmed.max(record.header.durable);
        self.unconfirmed.push_back(record);
        while self.unconfirmed.front().is_some_and(|first| first.header.sequence <= self.confirmed)
        {
            self.accept_first(core);
        }
        Next::Now(Step::Follow)
    }

    /// The first unconfirmed record counts. Its deltas go to the replay when its group is complete.
    fn accept_first(&mut self, core: &mut Core) {
        let Some(record) = self.unconfirmed.pop_front() else { return };
        self.doubt.take_if(|doubt| doubt.sequence <= record.header.sequence);
        core.segments.mount_record(record.segment, record.header.sequence);
        self.report.records += 1;
        self.report.journal_bytes += record.header.total_blocks() * BLOCK;
        self.settled = record.next_head();
        let flags = record.header.flags;
        if flags & AFTER_CUT != 0 {
            core.journal.note_cut()
        } else {
            core.journal.forget_cut()
        }
        // Earlier releases derived homes by other rules, and may have filled as a hole what would be a home now.
        core.meta.keeps_homes &= flags & HASHED != 0;
        if flags & FIRST != 0 {
            self.group.clear();
            self.raw.clear();
        }
        if flags & RAW != 0 {
            self.raw.extend_from_slice(&record.deltas);
        } else {
            self.end_raw_change();
            self.group.push(record.deltas);
        }
        if flags & MORE == 0 {
            self.end_raw_change();
            self.pieces_bytes += self.group.iter().map(Bytes::len).sum::<usize>();
            self.pieces.extend(self.group.drain(..));
        }
    }

    fn end_raw_change(&mut self) {
        if !self.raw.is_empty() {
            self.group.push(self.raw.split().freeze());
        }
    }

    /// Looks for a record that replaces the unconfirmed one of this index.
    ///
    /// A crash may leave the write pointer within a block, whose start then cannot be read until the zone is finished.
    /// If that completes a record, the run after the crash has not seen it, and has written another in the next zone.
    fn find_replacement(&mut self, core: &mut Core, why: Break, index: usize) -> Next {
        let doubtful = self.unconfirmed.get(index).filter(|_| core.device.is_zoned());
        let Some(segment) = doubtful.map(|record| record.segment) else {
            return Next::Now(Step::verify(why));
        };
        let before =
            index.checked_sub(1).map_or(self.settled, |index| self.unconfirmed[index].next_head());
        let step = |index| Step::Superseded { why, index };
        if before.segment != segment || before.next == segment {
            return Next::Now(step(index + 1));
        }
        let end = std::mem::replace(&mut self.head, before);
        let found = self.examine(core, before.next, 0);
        self.head = end;
        match found {
            Some(Found::Record(record)) if record.header.flags & RESUMED != 0 => {
                self.unconfirmed.truncate(index);
                self.append(core, record)
            }
            Some(_) => Next::Now(step(index + 1)),
            None => Next::AfterRead(step(index)),
        }
    }

    /// Verifies the next part of the data of the first unconfirmed record.
    fn verify_data(
        &mut self,
        core: &mut Core,
        why: Break,
        done: u32,
        mut digest: Verifier,
    ) -> Result<Next, StoreError> {
        let Some(record) = self.unconfirmed.front() else {
            if core.device.is_zoned() {
                return Ok(Next::Now(Step::Resumed { why }));
            }
            return Ok(self.begin_search(why));
        };
        let (header, own_segment, extents) = (record.header, record.segment, record.data(core)?);
        let mut skipped = done;
        for extent in &extents {
            if skipped >= extent.len() as u32 {
                skipped -= extent.len() as u32;
                continue;
            }
            let (place, segment) = (extent.start + skipped, core.segments.of(extent.start));
            let (at, blocks) =
                (place - core.segments.start(segment), PART_BLOCKS.min(extent.end - place));
            let data = match self.read(core, (segment, at), blocks) {
                Ok(Some(data)) => data,
                Ok(None) => return Ok(Next::AfterRead(Step::Verify { why, done, digest })),
                Err(failure @ StoreError::ReadFailed { device_offset, error })
                    if core.config.salvage =>
                {
                    let object = no_object();
                    core.events.push(StoreEvent::Unreadable { object, device_offset, error });
                    self.raise_doubt(header.sequence, failure);
                    let blocks = self.unconfirmed[0].blocks(core);
                    return Ok(Next::Now(Step::VerifyReadable { why, blocks }));
                }
                // Nothing tells whether the record is torn or acknowledged.
                Err(error) => return Err(error),
            };
            for block in data.as_chunks::<BLOCK_SIZE>().0 {
                digest.add_block(&header, block);
            }
            return Ok(Next::Now(Step::Verify { why, done: done + blocks, digest }));
        }
        if digest.matches(&header, &self.unconfirmed[0].deltas) {
            // The next mount verifies the same data, unless this run has confirmed the record by then.
            for extent in extents {
                let segment = core.segments.of(extent.start);
                if segment != own_segment {
                    core.segments.add_fill(segment, header.sequence);
                }
            }
            self.accept_first(core);
            return Ok(Next::Now(Step::verify(why)));
        }
        Ok(self.reject_first())
    }

    /// The first unconfirmed record counts if all `blocks` that can be read are intact. Reads report the others.
    fn verify_readable(
        &mut self,
        core: &mut Core,
        why: Break,
        mut blocks: Vec<StoredBlock>,
    ) -> Next {
        while let Some(&StoredBlock { place, crc, .. }) = blocks.last() {
            let segment = core.segments.of(place);
            let block = place - core.segments.start(segment);
            match self.read(core, (segment, block), 1) {
                Ok(None) => return Next::AfterRead(Step::VerifyReadable { why, blocks }),
                Ok(Some(data)) if !checksum::matches(&data, crc) => return self.reject_first(),
                Ok(Some(_)) | Err(_) => blocks.pop(),
            };
        }
        self.accept_first(core);
        Next::Now(Step::verify(why))
    }

    /// Ends the chain before the first unconfirmed record, whose data is bad, unless a later one confirms it.
    fn reject_first(&mut self) -> Next {
        let nonce = self.unconfirmed[0].header.nonce;
        self.head = self.settled;
        self.unconfirmed.clear();
        Next::Now(Step::verify(Break::BadData { nonce }))
    }

    fn begin_search(&mut self, why: Break) -> Next {
        self.reader.set_ahead(AHEAD_MAX);
        let Head { segment, block, .. } = self.head;
        Next::Now(Step::Search { why, segment, block, saw_later: false })
    }

    /// Searches one segment from `block` on for a record that confirms the one that is missing at the head.
    fn search(
        &mut self,
        core: &mut Core,
        why: Break,
        segment: u32,
        block: u32,
        mut saw_later: bool,
    ) -> Result<Next, StoreError> {
        let (head, readable) = (self.head, core.readable_blocks(segment));
        let mut at = block;
        while at < readable {
            let start = core.segments.start(segment) + at;
            let blocks =
                if self.suspect.contains(&start) { 1 } else { PART_BLOCKS.min(readable - at) };
            let bytes = match self.read(core, (segment, at), blocks) {
                Ok(None) => {
                    return Ok(Next::AfterRead(Step::Search {
                        why,
                        segment,
                        block: at,
                        saw_later,
                    }));
                }
                Ok(Some(bytes)) => bytes,
                Err(_) if blocks > 1 => {
                    self.suspect = start..start + blocks;
                    continue;
                }
                // A record here could have confirmed the missing one.
                Err(error) if self.successor == Some(start) => {
                    self.raise_doubt(head.sequence, error);
                    Bytes::new()
                }
                // It may be free space, or all that is left to show a destroyed record.
                Err(_) => {
                    saw_later = true;
                    Bytes::new()
                }
            };
            at += blocks;
            for (place, bytes) in (start..).zip(bytes.as_chunks::<BLOCK_SIZE>().0) {
                let location = core.journal.location(place);
                let header = RecordHeader::decode(bytes, &location);
                saw_later |= header.is_none() && RecordHeader::has_remains(bytes, &location, &head);
                let Some(h) = header.filter(|h| h.flags & COLD == 0) else { continue };
                if h.sequence >= head.sequence {
                    saw_later = true;
                    self.successor = place.checked_add(h.total_blocks() as u32);
                }
                if h.sequence > head.sequence && h.durable >= head.sequence {
                    return self.on_damage(core, why, &h).map(Next::Now);
                }
            }
        }
        if segment == head.segment && head.next != segment {
            return Ok(Next::Now(Step::Search { why, segment: head.next, block: 0, saw_later }));
        }
        if let Some(Doubt { device_offset, error, .. }) = self.doubt {
            if !core.config.salvage {
                return Err(StoreError::ReadFailed { device_offset, error });
            }
            self.damage = Some(device_offset);
        }
        self.report.tail_cut = saw_later || !self.group.is_empty() || !self.raw.is_empty();
        Ok(Next::Now(Step::Ended))
    }

    /// The record at the head is damaged, and `witness` says that it was durable.
    fn on_damage(
        &mut self,
        core: &Core,
        why: Break,
        witness: &RecordHeader,
    ) -> Result<Step, StoreError> {
        let (segment, block) = match why {
            // The record counts. Reads of its objects report the bad blocks.
            Break::BadData { nonce } if nonce == witness.nonce => {
                self.confirmed = self.confirmed.max(self.head.sequence);
                return Ok(Step::Follow);
            }
            Break::BadDeltas { segment, block } => (segment, block),
            // A later run has replaced a torn record, and the replacement is what is damaged.
            Break::BadData { .. } | Break::NoRecord => (self.head.segment, self.head.block),
        };
        let device_offset = core.device_offset(core.segments.start(segment) + block);
        if core.config.salvage {
            self.damage = Some(device_offset);
            return Ok(Step::Ended);
        }
        Err(match self.doubt {
            Some(Doubt { device_offset, error, sequence }) if sequence == self.head.sequence => {
                StoreError::ReadFailed { device_offset, error }
            }
            _ => StoreError::JournalCorrupt { device_offset, sequence: self.head.sequence },
        })
    }
}
