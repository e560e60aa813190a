//! Page table: where each page lies, and by which delta it differs from what is there.

use crate::tree::delta::Delta;
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use std::collections::BTreeSet;
use std::ops::Range;
use types::FixedMap;

/// How often a page is stored. Releases up to 0.5.0 stored it once.
pub(crate) const COPIES: u64 = 2;
/// The blocks of the smallest segment.
const LONG_PAGE_BLOCKS: u64 = 256;

/// Where the copies of a page lie.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    /// In blocks from the region's first segment. Both are the same if the page has one copy.
    pub addr: [u32; 2],
    pub checksum: u32,
    /// The length of one copy, not 0.
    pub blocks: u16,
    pub kind: PageKind,
}

impl Place {
    /// The first block of each copy.
    pub fn copies(self) -> impl Iterator<Item = u32> {
        self.addr.into_iter().take(self.copy_count().into())
    }

    pub fn copy_count(self) -> u8 {
        1 + u8::from(self.addr[0] != self.addr[1])
    }

    /// The first block and the length of each copy.
    pub fn extents(self) -> impl Iterator<Item = (u32, u32)> {
        self.copies().map(move |addr| (addr, self.blocks.into()))
    }

    /// The blocks of all copies.
    pub fn total_blocks(self) -> u64 {
        u64::from(self.blocks) * u64::from(self.copy_count())
    }

    /// The blocks that have no second copy.
    pub fn single_blocks(self) -> u64 {
        if self.copy_count() == 1 { self.blocks.into() } else { 0 }
    }

    /// The sum of the squares of each copy's blocks.
    pub fn blocks_squared(self) -> u64 {
        self.total_blocks() * u64::from(self.blocks)
    }
}

/// What the table has about one page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    pub place: Option<Place>,
    pub delta: Delta,
}

/// Sums over the pages that have a place.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub pages: u64,
    /// Of all copies.
    pub blocks: u64,
    pub blocks_squared: u64,
    /// The part of `blocks` that has no second copy.
    pub single_blocks: u64,
    /// The part of `blocks` that is the table log.
    pub log_blocks: u64,
    /// The pages that have a delta, and the bytes of those.
    pub deltas: u64,
    pub delta_bytes: u64,
}

impl Totals {
    fn count_delta(&mut self, delta: &Delta, change: fn(u64, u64) -> u64) {
        self.deltas = change(self.deltas, (!delta.is_empty()).into());
        self.delta_bytes = change(self.delta_bytes, delta.len() as u64);
    }

    fn count(&mut self, place: Place, change: fn(u64, u64) -> u64) {
        let log_blocks = if place.kind == PageKind::Log { place.total_blocks() } else { 0 };
        self.pages = change(self.pages, 1);
        self.blocks = change(self.blocks, place.total_blocks());
        self.blocks_squared = change(self.blocks_squared, place.blocks_squared());
        self.single_blocks = change(self.single_blocks, place.single_blocks());
        self.log_blocks = change(self.log_blocks, log_blocks);
    }
}

/// The pages with a copy that begins in one stretch of [`LONG_PAGE_BLOCKS`] places.
#[derive(Default)]
struct Stretch {
    /// All that are there, and some that have left.
    pages: Vec<PageId>,
    /// How many copies are still there.
    count: u32,
}

/// Entries by page ID. The [table log](crate::table_log) stores them.
#[derive(Default)]
pub(crate) struct PageTable {
    entries: Vec<Entry>,
    totals: Totals,
    /// The pages of more than [`LONG_PAGE_BLOCKS`], as (blocks, ID).
    long_pages: BTreeSet<(u64, u32)>,
    /// By their numbers. They find the pages of a segment without a search of the whole table.
    stretches: FixedMap<u32, Stretch>,
}

fn stretch_of(place: u32) -> u32 {
    place / LONG_PAGE_BLOCKS as u32
}

impl From<Vec<Entry>> for PageTable {
    fn from(entries: Vec<Entry>) -> Self {
        let mut table = Self { entries, ..Self::default() };
        for i in 0..table.entries.len() {
            table.totals.count_delta(&table.entries[i].delta, u64::strict_add);
            if let Some(place) = table.entries[i].place {
                table.index(PageId(i as u32), place);
            }
        }
        table
    }
}

impl PageTable {
    /// IDs below this may have a place.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn totals(&self) -> &Totals {
        &self.totals
    }

    pub fn get(&self, id: PageId) -> Option<Place> {
        self.entries.get(id.0 as usize)?.place
    }

    /// The delta of a page that has a place.
    pub fn delta(&self, id: PageId) -> &Delta {
        &self.entries[id.0 as usize].delta
    }

    pub fn set_delta(&mut self, id: PageId, delta: Delta) {
        let Some(entry) = self.entries.get_mut(id.0 as usize) else { return };
        self.totals.count_delta(&delta, u64::strict_add);
        self.totals.count_delta(&std::mem::replace(&mut entry.delta, delta), u64::strict_sub);
    }

    /// Gives a page another place and no delta. Returns the place that it had.
    pub fn set(&mut self, id: PageId, place: Option<Place>) -> Option<Place> {
        let i = id.0 as usize;
        if i >= self.entries.len() {
            self.entries.resize_with(i + 1, Entry::default);
        }
        self.set_delta(id, Delta::default());

        let old = std::mem::replace(&mut self.entries[i].place, place);
        old.inspect(|old| self.unindex(id, *old));
        place.inspect(|place| self.index(id, *place));
        old
    }

    fn index(&mut self, id: PageId, place: Place) {
        self.totals.count(place, u64::strict_add);
        if u64::from(place.blocks) > LONG_PAGE_BLOCKS {
            self.long_pages.insert((place.blocks.into(), id.0));
        }
        for number in place.copies().map(stretch_of) {
            let stretch = self.stretches.entry(number).or_default();
            stretch.pages.push(id);
            stretch.count += 1;
            // A stretch whose gaps are filled again and again never becomes empty.
            if stretch.pages.len() > 2 * LONG_PAGE_BLOCKS as usize {
                let is_here = |at: Place| at.copies().any(|addr| stretch_of(addr) == number);
                stretch.pages.retain(|id| self.entries[id.0 as usize].place.is_some_and(is_here));
                stretch.pages.sort_unstable();
                stretch.pages.dedup();
            }
        }
    }

    fn unindex(&mut self, id: PageId, place: Place) {
        self.totals.count(place, u64::strict_sub);
        if u64::from(place.blocks) > LONG_PAGE_BLOCKS {
            self.long_pages.remove(&(place.blocks.into(), id.0));
        }
        for number in place.copies().map(stretch_of) {
            let stretch = self.stretches.get_mut(&number).expect("each copy is in a stretch");
            stretch.count -= 1;
            if stretch.count == 0 {
                self.stretches.remove(&number);
            }
        }
    }

    /// The pages with a copy that begins at these places. One may come several times.
    pub fn pages_at(&self, places: Range<u32>) -> impl Iterator<Item = PageId> {
        let numbers = stretch_of(places.start)..=stretch_of(places.end.saturating_sub(1));
        let pages = numbers.filter_map(|number| self.stretches.get(&number)).flat_map(|s| &s.pages);
        let is_inside = move |at: Place| at.copies().any(|addr| places.contains(&addr));
        pages.copied().filter(move |id| self.get(*id).is_some_and(&is_inside))
    }

    /// The pages that are larger than a segment.
    pub fn chained(&self, segment_blocks: u64) -> impl Iterator<Item = PageId> {
        self.long_pages.range((segment_blocks + 1, 0)..).map(|(_, id)| PageId(*id))
    }

    pub fn iter(&self) -> impl Iterator<Item = (PageId, Place)> + '_ {
        let entries = (0..).map(PageId).zip(&self.entries);
        entries.filter_map(|(id, entry)| Some((id, entry.place?)))
    }
}
