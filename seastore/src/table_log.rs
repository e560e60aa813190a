//! The table log stores the page table with its deltas, and the segment table. docs/design/0003-seastore.md#the-table-log
//!
//! A checkpoint appends the records of what has changed. For each byte of those it also *restates* a byte of the tables,
//! at a cursor that goes round them. The log's pages from before the cursor's last round are then obsolete. So the log
//! has about twice the size of the tables, and a checkpoint costs what has changed.

pub(crate) mod record;

use crate::segments::Segments;
use crate::tree::delta::Delta;
use crate::tree::page::{Page, PageKind};
use crate::tree::pager::Pager;
use crate::tree::pages::PageId;
use record::{RECORD_BYTES, Record};
use std::collections::VecDeque;

/// Records are packed into chunks of this size. A page of the log has as many blocks as chunks.
pub(crate) const CHUNK_BYTES: usize = 4052;
/// The most chunks of a page.
const PAGE_CHUNKS_MAX: u64 = 64;
/// A checkpoint restates at least this fraction of the tables, and a page may hold as much. That bounds the root's list.
const LEAST_PART: u64 = 256;

/// How far the restating has come: the round, whether the segments of that round are done, and the next segment or page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Cursor(pub u64);

impl Cursor {
    const HALF_ROUND: u64 = 1 << 32;

    fn is_in_pages(self) -> bool {
        self.0 & Self::HALF_ROUND != 0
    }

    /// The next of `count` keys, or the first of the other table.
    fn next(self, count: usize) -> Self {
        let is_last = self.0 as u32 as usize + 1 >= count;
        Self((if is_last { self.0 | (Self::HALF_ROUND - 1) } else { self.0 }).wrapping_add(1))
    }

    fn is_round_after(self, earlier: Self) -> bool {
        self.0.wrapping_sub(earlier.0) >= 2 * Self::HALF_ROUND
    }
}

/// A page of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LogPage {
    pub id: PageId,
    /// Where the cursor was at the end of its records.
    pub end: Cursor,
}

/// Records that no checkpoint has written yet.
struct Chunk {
    bytes: Vec<u8>,
    end: Cursor,
}

#[derive(Default)]
pub(crate) struct TableLog {
    /// The oldest first.
    pages: VecDeque<LogPage>,
    pending: VecDeque<Chunk>,
    cursor: Cursor,
    /// Where the cursor was at the last checkpoint. It does at most one round for the next.
    checkpointed: Cursor,
    /// The bytes to restate before the next checkpoint.
    debt: u64,
}

impl TableLog {
    /// The log that a root describes.
    pub fn new(pages: VecDeque<LogPage>, cursor: Cursor) -> Self {
        Self { pages, cursor, checkpointed: cursor, ..Self::default() }
    }

    pub fn pages(&self) -> impl ExactSizeIterator<Item = LogPage> {
        self.pages.iter().copied()
    }

    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    /// The blocks of one copy of the records that no checkpoint has written.
    pub fn pending_blocks(&self) -> u64 {
        self.pending.len() as u64
    }

    /// The bytes that are yet to be restated, of tables of this size.
    pub fn debt(&self, table_bytes: u64) -> u64 {
        self.debt.min(table_bytes)
    }

    /// Makes the next checkpoint independent of all that is stored.
    pub fn restate_all(&mut self) {
        self.debt = u64::MAX;
    }

    /// Appends the record of a change.
    pub fn append(&mut self, record: Record<'_>) {
        self.debt = self.debt.saturating_add(self.put(record));
    }

    /// Appends the record of a page that has been folded.
    pub fn append_change(&mut self, id: PageId, delta: &Delta) {
        self.append(Record::Changed { id, delta: delta.as_bytes() });
    }

    /// Returns the record's size.
    fn put(&mut self, record: Record<'_>) -> u64 {
        let len = record.len();
        if self.pending.back().is_none_or(|chunk| chunk.bytes.len() + len > CHUNK_BYTES) {
            let bytes = Vec::with_capacity(CHUNK_BYTES);
            self.pending.push_back(Chunk { bytes, end: self.cursor });
        }
        let chunk = self.pending.back_mut().expect("there is one with room");
        record.encode(|part| chunk.bytes.extend_from_slice(part));
        chunk.end = self.cursor;
        len as u64
    }

    /// Restates up to `keys_max` entries. Returns whether the next checkpoint needs no more.
    pub fn restate(&mut self, pager: &Pager, segments: &Segments, keys_max: usize) -> bool {
        for _ in 0..keys_max {
            if self.debt == 0 || self.cursor.is_round_after(self.checkpointed) {
                self.debt = 0;
                return true;
            }
            let number = self.cursor.0 as u32;
            let (record, count) = if self.cursor.is_in_pages() {
                (entry_of(pager, PageId(number)), pager.id_end())
            } else {
                let is_owned =
                    (number as usize) < segments.count() && segments.get(number).is_owned();
                (is_owned.then(|| segment_record(segments, number)), segments.count())
            };
            self.cursor = self.cursor.next(count);
            self.debt = self.debt.saturating_sub(record.map_or(0, |record| self.put(record)));
        }
        false
    }

    /// Takes the oldest page out of the log if it is obsolete.
    pub fn pop_obsolete(&mut self) -> Option<PageId> {
        let cursor = self.cursor;
        self.pages.pop_front_if(|page| cursor.is_round_after(page.end)).map(|page| page.id)
    }

    /// The chunks that are pending once these records have been appended.
    pub fn chunks_after<'a>(&self, records: impl Iterator<Item = Record<'a>>) -> u32 {
        let mut chunks = self.pending.len() as u32;
        let mut used = self.pending.back().map_or(CHUNK_BYTES, |chunk| chunk.bytes.len());
        for len in records.map(|record| record.len()) {
            if used + len > CHUNK_BYTES {
                (chunks, used) = (chunks + 1, 0);
            }
            used += len;
        }
        chunks
    }

    /// Ends the records of a checkpoint, which then takes all pending chunks. The tables have this size.
    pub fn close(&mut self, table_bytes: u64) {
        // Unused space counts as a change, so that many small checkpoints do not lengthen the log.
        let unused = self.pending.back().map_or(0, |chunk| CHUNK_BYTES - chunk.bytes.len());
        self.debt = self.debt.saturating_add(unused as u64).max(table_bytes / LEAST_PART);
        self.checkpointed = self.cursor;
    }

    /// Makes a page of the oldest pending chunks.
    pub fn take_page(&mut self, id: PageId, chunks: usize) -> Page {
        let (mut page, mut end) = (Page::new(PageKind::Log, 0), self.cursor);
        let mut value = Vec::with_capacity(chunks * CHUNK_BYTES);
        for chunk in self.pending.drain(..chunks) {
            value.extend_from_slice(&chunk.bytes);
            value.resize(value.len().next_multiple_of(CHUNK_BYTES), 0);
            end = chunk.end;
        }
        page.insert(0, &[], &value);
        self.pages.push_back(LogPage { id, end });
        page
    }
}

/// The size of the records that restate both tables, about.
pub(crate) fn table_bytes(pager: &Pager, segments: &Segments) -> u64 {
    let totals = pager.totals();
    RECORD_BYTES * (totals.pages + segments.sound_count()) + totals.delta_bytes
}

/// The chunks of a page, for tables of this size.
pub(crate) fn page_chunks(table_bytes: u64, segment_blocks: u32) -> u32 {
    let most = PAGE_CHUNKS_MAX.min(u64::from(segment_blocks) / 16);
    (table_bytes / LEAST_PART / CHUNK_BYTES as u64).clamp(1, most) as u32
}

pub(crate) fn segment_record(segments: &Segments, number: u32) -> Record<'static> {
    let segment = segments.get(number);
    Record::Segment { number, state: segment.is_owned().then(|| segment.state()) }
}

/// The root lists the log's own pages. A page that the next checkpoint writes or frees gets its record then.
fn entry_of(pager: &Pager, id: PageId) -> Option<Record<'_>> {
    let place = pager.place_of(id).filter(|place| place.kind != PageKind::Log)?;
    (!pager.is_rewritten(id)).then(|| Record::Placed {
        id,
        place,
        delta: pager.delta(id).as_bytes(),
    })
}

#[cfg(test)]
mod tests;
