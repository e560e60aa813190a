//! Page table: where each page lies in the newest checkpoint.

use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use types::FixedMap;
use types::node::{BLOCK_SIZE, aligned_buf};

const MAGIC: u32 = u32::from_le_bytes(*b"KSpt");
const HEADER: usize = 16;
const ENTRY: usize = 12;
/// Entries of a chunk, which is one block.
pub(crate) const CHUNK_ENTRIES: usize = (BLOCK_SIZE - HEADER) / ENTRY;
/// The blocks of the smallest segment.
const LONG_PAGE_BLOCKS: u64 = 256;
const ABSENT: u32 = u32::MAX;

/// Where a page lies. 12 bytes, also when it may be absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    /// In blocks from the region's first segment, less than `u32::MAX`.
    pub addr: u32,
    /// crc32c (seed !0) of the page.
    pub crc: u32,
    /// Length, not 0.
    pub blocks: u16,
    pub kind: PageKind,
}

/// Why bytes are not the chunk that was expected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BadChunk {
    Length { bytes: usize },
    Header { index: u32 },
    Entry { page: PageId },
}

impl fmt::Display for BadChunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Length { bytes } => write!(f, "{bytes} bytes are not a page table chunk"),
            Self::Header { index } => write!(f, "not the header of page table chunk {index}"),
            Self::Entry { page } => write!(f, "page table entry {} is malformed", page.0),
        }
    }
}
impl std::error::Error for BadChunk {}

/// The pages that begin in one stretch of [`LONG_PAGE_BLOCKS`] places.
#[derive(Default)]
struct Stretch {
    /// All that are there, and some that have left.
    pages: Vec<PageId>,
    /// How many of them are still there.
    count: u32,
}

/// Places by page id. Changes are written chunk by chunk. docs/formats.md#page-table-chunk
#[derive(Default)]
pub(crate) struct PageTable {
    places: Vec<Option<Place>>,
    dirty: BTreeSet<u32>,
    /// Of all pages.
    blocks: u64,
    blocks_squared: u64,
    /// The pages of more than [`LONG_PAGE_BLOCKS`], as (blocks, ID).
    long_pages: BTreeSet<(u64, u32)>,
    /// By their numbers. They find the pages of a segment without a search of the whole table.
    stretches: FixedMap<u32, Stretch>,
}

fn stretch_of(place: u32) -> u32 {
    place / LONG_PAGE_BLOCKS as u32
}

impl PageTable {
    /// Ids below this may have a place.
    pub fn len(&self) -> usize {
        self.places.len()
    }
    pub fn get(&self, id: PageId) -> Option<Place> {
        self.places.get(id.0 as usize).copied().flatten()
    }
    /// The place the page had. Marks the chunk dirty.
    pub fn set(&mut self, id: PageId, place: Option<Place>) -> Option<Place> {
        let i = id.0 as usize;
        if i >= self.places.len() {
            self.places.resize(i + 1, None);
        }
        self.dirty.insert((i / CHUNK_ENTRIES) as u32);
        self.replace(i, place)
    }
    fn replace(&mut self, i: usize, place: Option<Place>) -> Option<Place> {
        let old = std::mem::replace(&mut self.places[i], place);
        let [added, removed] = [place, old].map(|p| p.map_or(0, |p| p.blocks as u64));
        self.blocks = self.blocks + added - removed;
        self.blocks_squared = self.blocks_squared + added * added - removed * removed;
        if removed > LONG_PAGE_BLOCKS {
            self.long_pages.remove(&(removed, i as u32));
        }
        if added > LONG_PAGE_BLOCKS {
            self.long_pages.insert((added, i as u32));
        }
        if let Some(number) = old.map(|old| stretch_of(old.addr))
            && let Some(stretch) = self.stretches.get_mut(&number)
        {
            stretch.count -= 1;
            if stretch.count == 0 {
                self.stretches.remove(&number);
            }
        }
        if let Some(place) = place {
            let stretch = self.stretches.entry(stretch_of(place.addr)).or_default();
            stretch.pages.push(PageId(i as u32));
            stretch.count += 1;
            // A stretch whose gaps are filled again and again never becomes empty.
            if stretch.pages.len() > 2 * LONG_PAGE_BLOCKS as usize {
                let is_here = |at: Place| stretch_of(at.addr) == stretch_of(place.addr);
                stretch.pages.retain(|id| self.places[id.0 as usize].is_some_and(is_here));
                stretch.pages.sort_unstable();
                stretch.pages.dedup();
            }
        }
        old
    }
    /// The pages that begin at these places. One may come twice.
    pub fn pages_at(&self, places: Range<u32>) -> impl Iterator<Item = PageId> {
        let numbers = stretch_of(places.start)..=stretch_of(places.end.saturating_sub(1));
        let pages = numbers.filter_map(|number| self.stretches.get(&number)).flat_map(|s| &s.pages);
        pages.copied().filter(move |id| self.get(*id).is_some_and(|at| places.contains(&at.addr)))
    }
    /// The pages that are larger than a segment, with their blocks.
    pub fn chained(&self, segment_blocks: u64) -> impl Iterator<Item = (PageId, u64)> {
        self.long_pages.range((segment_blocks + 1, 0)..).map(|(blocks, id)| (PageId(*id), *blocks))
    }
    /// The sum of the squares of each page's blocks.
    pub fn blocks_squared(&self) -> u64 {
        self.blocks_squared
    }
    /// Blocks of all pages.
    pub fn blocks(&self) -> u64 {
        self.blocks
    }
    /// Has the next checkpoint write the chunk elsewhere.
    pub fn make_dirty(&mut self, chunk: u32) {
        self.dirty.insert(chunk);
    }
    pub fn iter(&self) -> impl Iterator<Item = (PageId, Place)> + '_ {
        let pages = self.places.iter().enumerate();
        pages.filter_map(|(i, place)| place.map(|place| (PageId(i as u32), place)))
    }
    /// What [`Self::take_dirty`] will return once these pages have been set.
    pub fn dirty_with(&self, pages: impl Iterator<Item = PageId>) -> Vec<u32> {
        let mut chunks = self.dirty.clone();
        chunks.extend(pages.map(|id| id.0 / CHUNK_ENTRIES as u32));
        chunks.into_iter().collect()
    }
    /// Chunks that changed since the last call, in order.
    pub fn take_dirty(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.dirty).into_iter().collect()
    }

    /// One block. Entries beyond the table's end are absent.
    pub fn encode_chunk(&self, index: u32) -> Bytes {
        let mut b = aligned_buf(BLOCK_SIZE);
        b.extend_from_slice(&MAGIC.to_le_bytes());
        b.extend_from_slice(&index.to_le_bytes());
        b.extend_from_slice(&[0; 8]);
        let first = index as usize * CHUNK_ENTRIES;
        for i in first..first + CHUNK_ENTRIES {
            match self.places.get(i).copied().flatten() {
                Some(place) => {
                    b.extend_from_slice(&place.addr.to_le_bytes());
                    b.extend_from_slice(&place.crc.to_le_bytes());
                    b.extend_from_slice(&place.blocks.to_le_bytes());
                    b.extend_from_slice(&[place.kind as u8, 0]);
                }
                None => {
                    b.extend_from_slice(&ABSENT.to_le_bytes());
                    b.extend_from_slice(&[0; 8]);
                }
            }
        }
        b.resize(BLOCK_SIZE, 0);
        b.freeze()
    }

    /// Takes over a chunk, whose checksum the caller has verified. Does not mark it dirty; on error
    /// nothing changes.
    pub fn decode_chunk(&mut self, index: u32, bytes: &[u8]) -> Result<(), BadChunk> {
        if bytes.len() != BLOCK_SIZE {
            return Err(BadChunk::Length { bytes: bytes.len() });
        }
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
        let tail = &bytes[HEADER + CHUNK_ENTRIES * ENTRY..];
        let zeros = bytes[8..HEADER].iter().chain(tail).all(|b| *b == 0);
        let Some(first) = (index as usize).checked_mul(CHUNK_ENTRIES) else {
            return Err(BadChunk::Header { index });
        };
        let in_range = first + CHUNK_ENTRIES <= u32::MAX as usize;
        if u32_at(0) != MAGIC || u32_at(4) != index || !zeros || !in_range {
            return Err(BadChunk::Header { index });
        }
        let mut places = Vec::with_capacity(CHUNK_ENTRIES);
        for i in 0..CHUNK_ENTRIES {
            let at = HEADER + i * ENTRY;
            let bad = BadChunk::Entry { page: PageId((first + i) as u32) };
            if u32_at(at) == ABSENT {
                if bytes[at + 4..at + ENTRY] != [0; 8] {
                    return Err(bad);
                }
                places.push(None);
                continue;
            }
            let blocks = u16::from_le_bytes([bytes[at + 8], bytes[at + 9]]);
            let kind = match bytes[at + 10] {
                1 => PageKind::Onode,
                2 => PageKind::Lba,
                3 => PageKind::Omap,
                _ => return Err(bad),
            };
            if blocks == 0 || bytes[at + 11] != 0 || first + i == 0 {
                return Err(bad);
            }
            places.push(Some(Place { addr: u32_at(at), crc: u32_at(at + 4), blocks, kind }));
        }
        let end = first + CHUNK_ENTRIES;
        if self.places.len() < end {
            self.places.resize(end, None);
        }
        for (i, place) in (first..).zip(places) {
            self.replace(i, place);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(addr: u32) -> Place {
        Place { addr, crc: !addr, blocks: 1 + (addr % 3) as u16, kind: PageKind::Lba }
    }

    #[test]
    fn chunks_come_back_and_only_changed_ones_are_dirty() {
        assert_eq!(std::mem::size_of::<Option<Place>>(), 12);
        let mut table = PageTable::default();
        for id in [1, 2, 339, 340, 1000] {
            table.set(PageId(id), Some(place(id * 7)));
        }
        assert_eq!(table.set(PageId(2), None), Some(place(14)));
        assert_eq!(table.take_dirty(), [0, 1, 2]);
        table.set(PageId(400), Some(place(9)));
        assert_eq!(table.take_dirty(), [1]);
        let mut back = PageTable::default();
        for i in [2, 0, 1] {
            back.decode_chunk(i, &table.encode_chunk(i)).unwrap();
        }
        assert!(back.iter().eq(table.iter()));
        assert!(back.take_dirty().is_empty());
    }

    #[test]
    fn pages_are_found_by_their_places() {
        let mut table = PageTable::default();
        for (id, addr) in [(1, 255), (2, 256), (3, 300), (4, 600), (3, 900), (2, 257)] {
            table.set(PageId(id), Some(place(addr)));
        }
        let at =
            |table: &PageTable, places| BTreeSet::from_iter(table.pages_at(places).map(|id| id.0));
        assert_eq!(at(&table, 256..768), [2, 4].into());
        [1, 2, 4].into_iter().for_each(|id| _ = table.set(PageId(id), None));
        assert_eq!((at(&table, 0..1024), table.stretches.len()), ([3].into(), 1));
        (0..2000).for_each(|n| _ = table.set(PageId(1), Some(place(901 + n % 2))));
        assert_eq!(at(&table, 0..1024), [1, 3].into());
        assert!(table.stretches[&3].pages.len() <= 512);
    }

    #[test]
    fn malformed_chunks_are_refused() {
        let mut table = PageTable::default();
        table.set(PageId(1), Some(place(5)));
        let good = table.encode_chunk(0);
        for (at, value) in [(0, 1), (4, 1), (8, 1), (36, 0), (38, 4), (39, 1), (20, 1)] {
            let mut bad = good.to_vec();
            bad[at] = value;
            assert!(PageTable::default().decode_chunk(0, &bad).is_err(), "byte {at}");
        }
        assert!(PageTable::default().decode_chunk(1, &good).is_err());
        assert!(PageTable::default().decode_chunk(0, &good[1..]).is_err());
        assert!(PageTable::default().decode_chunk(u32::MAX, &good).is_err());
    }
}
