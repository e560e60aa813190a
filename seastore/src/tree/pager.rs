//! Pages in memory: within a budget, copied when a checkpoint holds them, found again by the table.
//!
//! A changed page is *dirty*. It becomes clean when it is *folded*, which adds its changes to its delta in the table, or
//! when a checkpoint *rewrites* it. docs/design/0003-seastore.md#deltas

use crate::checksum;
use crate::tree::delta::Delta;
use crate::tree::generations::Generations;
use crate::tree::page::{BadPage, PAGE_BYTES, Page, PageKind};
use crate::tree::pages::{MissingPage, PageId, Pages};
use crate::tree::s3fifo::S3Fifo;
use crate::tree::table::{COPIES, PageTable, Place, Totals};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

const BLOCK: u64 = PAGE_BYTES as u64;
/// The most pages that one call evicts, so that a cache which is far too large shrinks over several turns.
const EVICTIONS_MAX: usize = 4096;
/// The page IDs for which memory is kept between recordings, so that an ordinary retry allocates none.
const RECORDED_KEPT: usize = 1024;

/// What was read is not the page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PageError {
    #[error("page {} ({kind:?}) has checksum {found:#010x}, expected {expected:#010x}", .page.0)]
    Checksum { page: PageId, kind: PageKind, expected: u32, found: u32 },
    #[error("page {} ({kind:?}): {bad}", .page.0)]
    Malformed { page: PageId, kind: PageKind, bad: BadPage },
    #[error("page {} ({kind:?}) does not fit its delta", .page.0)]
    Delta { page: PageId, kind: PageKind },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// The table leads to its contents, or the running checkpoint will make it do so.
    #[default]
    Clean,
    /// It is dirty, and [`Pager::unfolded`] has its earlier contents.
    Unfolded,
    /// It is dirty, and the next checkpoint writes it whole.
    Rewritten,
}

#[derive(Default)]
struct Slot {
    page: Option<Rc<Page>>,
    /// The generation in which the page entered the memory, or was last split.
    since: u64,
    /// The id names a page.
    allocated: bool,
    state: State,
    /// The copies that it gets if it is rewritten. It is valid while the page is dirty or frozen.
    copies: u8,
    /// Part of the checkpoint under way, which has not placed it yet.
    frozen: bool,
    /// It is in memory only because it is held, and the cache does not know it.
    is_aside: bool,
    /// How often it is held; see [`Pager::hold`].
    holds: u32,
    /// What the accounts hold for it.
    bytes: u32,
    /// Its weight before it became dirty; 0 if it is new.
    before: u32,
}
impl Slot {
    fn is_dirty(&self) -> bool {
        self.state != State::Clean
    }

    /// The bytes of all copies of a dirty page.
    fn weight(&self) -> usize {
        self.bytes as usize * usize::from(self.copies)
    }

    /// How much more than before the page takes, which is dirty.
    fn fresh(&self) -> usize {
        self.weight().saturating_sub(self.before as usize)
    }
}

/// A page that a checkpoint writes.
pub(crate) struct Rewrite {
    pub id: PageId,
    pub page: Rc<Page>,
    pub copies: u8,
}

/// Invariants: the table holds the pages of the last freeze, but for those still to be placed; their places
/// change through [`Pager::freeze`] and [`Pager::placed`] only. A dirty or frozen page is never
/// evicted. An id is not used again before a checkpoint without its page is durable.
pub(crate) struct Pager {
    slots: Vec<Slot>,
    table: PageTable,
    cache: S3Fifo,
    budget: usize,
    /// The sum of the dirty pages' weights.
    dirty_bytes: usize,
    /// No dirty page has more bytes.
    longest_dirty: u32,
    /// Of those: bytes that the pages of the last freeze did not have.
    fresh_bytes: usize,
    /// The pages that are [`State::Unfolded`] with their earlier contents, the oldest first, and those that are
    /// [`State::Rewritten`]. Some of either have another state by now.
    unfolded: VecDeque<(PageId, Rc<Page>)>,
    rewritten: Vec<PageId>,
    /// Pages that have a place and became dirty since the newest durable checkpoint: what a replay
    /// would have to read. Some count again after they have been clean.
    changed: u64,
    /// Of those: at the freeze of the checkpoint under way.
    changed_frozen: u64,
    /// Handed out by `get_mut`; its size may have changed since.
    unsettled: Option<PageId>,
    reusable: Vec<PageId>,
    /// Freed since the last freeze.
    freed: Vec<PageId>,
    /// Blocks of the places of those.
    freed_blocks: u64,
    freed_blocks_squared: u64,
    freed_single_blocks: u64,
    /// Blocks of all pages once the frozen ones are placed, estimated at the freeze.
    frozen_blocks: u64,
    /// Freed before the freeze of the checkpoint under way.
    freed_frozen: Vec<PageId>,
    checkpointing: bool,
    /// Frozen pages not placed yet.
    unplaced: usize,
    generations: Generations,
    /// The bytes of the pages that are aside. They do not count against the budget.
    aside_bytes: usize,
    /// The pages that have been asked for during a recording.
    recorded: RefCell<Vec<PageId>>,
    is_recording: Cell<bool>,
    lookups: Cell<u64>,
    /// What [`Pages::note_empty`] has recorded.
    empty_leaves: Vec<(PageKind, Vec<u8>)>,
}

impl Pager {
    /// `budget` in bytes of memory.
    pub fn new(budget: usize) -> Self {
        Self::with_table(budget, PageTable::default())
    }
    /// The pager of a mount: exactly the pages of the table exist.
    pub fn with_table(budget: usize, table: PageTable) -> Self {
        let mut slots = Vec::new();
        slots.resize_with(table.len().max(1), Slot::default);
        for (id, _) in table.iter() {
            slots[id.0 as usize].allocated = true;
        }
        let absent = (1..slots.len() as u32).rev().map(PageId);
        let reusable = absent.filter(|id| !slots[id.0 as usize].allocated).collect();
        Self {
            slots,
            table,
            cache: S3Fifo::default(),
            budget,
            dirty_bytes: 0,
            longest_dirty: 0,
            fresh_bytes: 0,
            unfolded: VecDeque::new(),
            rewritten: Vec::new(),
            changed: 0,
            changed_frozen: 0,
            unsettled: None,
            reusable,
            freed: Vec::new(),
            freed_blocks: 0,
            freed_blocks_squared: 0,
            freed_single_blocks: 0,
            frozen_blocks: 0,
            freed_frozen: Vec::new(),
            checkpointing: false,
            unplaced: 0,
            generations: Generations::default(),
            aside_bytes: 0,
            recorded: RefCell::default(),
            is_recording: Cell::new(false),
            lookups: Cell::new(0),
            empty_leaves: Vec::new(),
        }
    }
    pub fn set_table(&mut self, table: PageTable) {
        self.generations.invalidate_all();
        *self = Self { generations: self.generations, ..Self::with_table(self.budget, table) };
    }
    /// Blocks of all copies of the pages that have a place.
    pub fn placed_blocks(&self) -> u64 {
        self.totals().blocks
    }
    pub fn totals(&self) -> &Totals {
        self.table.totals()
    }
    /// The delta of a page that has a place.
    pub fn delta(&self, id: PageId) -> &Delta {
        self.table.delta(id)
    }
    /// All pages that have a place.
    pub fn places(&self) -> impl Iterator<Item = (PageId, Place)> + '_ {
        self.table.iter()
    }
    /// Whether the id names no page; the table may still hold a page it named.
    pub fn is_unused(&self, id: PageId) -> bool {
        self.slots.get(id.0 as usize).is_none_or(|slot| !slot.allocated)
    }
    /// Ids below this may name a page.
    pub fn id_end(&self) -> usize {
        self.slots.len()
    }
    /// Forgets a clean page that turned out not to hold what it must.
    pub fn reject(&mut self, id: PageId) {
        self.settle();
        self.admit(id);
        let slot = &mut self.slots[id.0 as usize];
        if !slot.is_dirty() && !slot.frozen && slot.page.take().is_some() {
            self.generations.invalidate_all();
            self.cache.remove(id);
        }
    }

    /// How much more the page handed out last takes than the accounts say.
    fn growth(&self) -> isize {
        self.unsettled.map_or(0, |id| {
            let slot = &self.slots[id.0 as usize];
            let page = slot.page.as_ref().expect("a page handed out is in memory");
            page.memory_bytes() as isize - slot.bytes as isize
        })
    }
    /// Enters that growth in the accounts. Most changes leave the size of a page as it is.
    #[inline]
    fn settle(&mut self) {
        let growth = self.growth();
        if let Some(id) = self.unsettled.take().filter(|_| growth != 0) {
            let slot = &mut self.slots[id.0 as usize];
            self.fresh_bytes -= slot.fresh();
            self.dirty_bytes -= slot.weight();
            slot.bytes = (slot.bytes as isize + growth) as u32;
            self.longest_dirty = self.longest_dirty.max(slot.bytes);
            self.fresh_bytes += slot.fresh();
            self.dirty_bytes += slot.weight();
            self.cache.set_weight(id, slot.bytes as usize);
        }
    }
    /// Bytes of pages in memory, without those that only a checkpoint or a fold still needs.
    pub fn bytes(&self) -> usize {
        ((self.cache.bytes() + self.aside_bytes) as isize + self.growth()) as usize
    }
    /// The most that the dirty pages take on the device. They take as much memory, with their earlier contents.
    pub fn dirty_bytes(&self) -> usize {
        self.dirty_bytes + COPIES as usize * self.growth().max(0) as usize
    }
    /// An upper bound on the blocks of one dirty page.
    pub fn longest_dirty_blocks(&self) -> u64 {
        (u64::from(self.longest_dirty) + self.growth().max(0) as u64) / BLOCK
    }
    /// Bytes by which dirty pages may take more than those that the table holds; not less than that.
    pub fn fresh_bytes(&self) -> usize {
        self.fresh_bytes + COPIES as usize * self.growth().max(0) as usize
    }

    /// Pages that a replay from the newest durable checkpoint on would read, about.
    pub fn changed(&self) -> u64 {
        self.changed
    }

    /// Blocks that all pages will occupy once checkpoints have caught up.
    pub fn projected_blocks(&self) -> u64 {
        let placed = self.placed_blocks();
        let frozen = if self.unplaced > 0 { placed.max(self.frozen_blocks) } else { placed };
        (frozen + self.fresh_bytes() as u64 / BLOCK).saturating_sub(self.freed_blocks)
    }
    /// The part of [`Pager::projected_blocks`] that has no place yet.
    pub fn promised_blocks(&self) -> u64 {
        (self.projected_blocks() + self.freed_blocks).saturating_sub(self.placed_blocks())
    }
    /// The blocks of the pages that are in use and stored once.
    pub fn single_blocks(&self) -> u64 {
        self.totals().single_blocks.saturating_sub(self.freed_single_blocks)
    }
    /// The sum of the squares of the blocks of all pages that have a place and are in use.
    pub fn placed_blocks_squared(&self) -> u64 {
        self.totals().blocks_squared.saturating_sub(self.freed_blocks_squared)
    }

    /// The blocks of each copy of the pages that are in use and have a place of more than a segment.
    pub fn chained_blocks(&self, segment_blocks: u64) -> impl Iterator<Item = u64> {
        let places = self.table.chained(segment_blocks).filter_map(|id| self.place_of(id));
        places.flat_map(Place::extents).map(|(_, blocks)| blocks.into())
    }

    /// Where to read a page that is not in memory.
    pub fn place_of(&self, id: PageId) -> Option<Place> {
        let slot = self.slots.get(id.0 as usize)?;
        if slot.allocated { self.table.get(id) } else { None }
    }
    /// Takes a page that has been read. One that is here already is only verified, and one that is gone is left alone.
    pub fn install(&mut self, id: PageId, bytes: &[u8]) -> Result<(), PageError> {
        self.settle();
        let Some(place) = self.place_of(id) else { return Ok(()) };
        let page = place.verify(id, bytes)?;
        if self.is_resident(id) {
            return Ok(());
        }
        let page = match self.table.delta(id) {
            delta if delta.is_empty() => page,
            delta => delta.apply(&page).ok_or(PageError::Delta { page: id, kind: place.kind })?,
        };
        self.put(id, page);
        Ok(())
    }
    /// Frees a page, which need not be in memory.
    pub fn free_unread(&mut self, id: PageId) {
        if let Some(place) = self.place_of(id).filter(|_| !self.is_resident(id)) {
            self.put(id, Page::new(place.kind, 0));
        }
        self.free(id);
    }
    /// Whether a checkpoint is in progress.
    pub fn is_frozen(&self) -> bool {
        self.checkpointing
    }
    fn put(&mut self, id: PageId, page: Page) {
        let slot = &mut self.slots[id.0 as usize];
        slot.bytes = page.memory_bytes() as u32;
        slot.page = Some(Rc::new(page));
        slot.since = self.generations.advance();
        if slot.holds > 0 {
            // So a large set of pages displaces nothing while it is being read.
            self.set_aside(id);
        } else {
            self.cache.insert(id, slot.bytes as usize);
        }
    }
    fn set_aside(&mut self, id: PageId) {
        let slot = &mut self.slots[id.0 as usize];
        slot.is_aside = true;
        self.aside_bytes += slot.bytes as usize;
        self.cache.reserve(id);
    }
    /// Puts the page into the cache if it is aside.
    fn admit(&mut self, id: PageId) {
        let slot = &mut self.slots[id.0 as usize];
        if std::mem::take(&mut slot.is_aside) {
            self.aside_bytes -= slot.bytes as usize;
            self.cache.insert(id, slot.bytes as usize);
        }
    }
    /// Keeps these pages in memory, if or once they are there, until [`Pager::release`]. They may exceed the budget.
    pub fn hold(&mut self, pages: &[PageId]) {
        for id in pages {
            self.slots[id.0 as usize].holds += 1;
        }
    }
    pub fn release(&mut self, pages: &[PageId]) {
        for id in pages {
            self.slots[id.0 as usize].holds -= 1;
            if self.slots[id.0 as usize].holds == 0 {
                self.admit(*id);
            }
        }
    }
    /// Returns the pages that `walk` asks for, whether they are in memory or not, in the order of their IDs. Leaf hints
    /// skip no path meanwhile, so the same walk needs no other page.
    pub fn record(&self, walk: impl FnOnce()) -> Vec<PageId> {
        let (is_nested, start) = (self.is_recording.replace(true), self.recorded.borrow().len());
        walk();
        self.is_recording.set(is_nested);
        let mut pages =
            if is_nested { self.recorded.borrow()[start..].to_vec() } else { self.recorded.take() };
        pages.sort_unstable();
        pages.dedup();
        pages.retain(|id| !self.is_unused(*id));
        pages
    }
    /// Begins or ends a recording that spans several calls.
    pub fn set_recording(&mut self, is_recording: bool) {
        self.is_recording.set(is_recording);
        self.recorded.get_mut().clear();
        self.recorded.get_mut().shrink_to(RECORDED_KEPT);
    }
    /// Returns the pages that have been asked for since that recording began, as [`Pager::record`] does.
    pub fn recorded(&mut self) -> Vec<PageId> {
        self.recorded.get_mut().sort_unstable();
        self.recorded.get_mut().dedup();
        self.recorded.borrow().iter().copied().filter(|id| !self.is_unused(*id)).collect()
    }
    /// How often a page has been asked for.
    pub fn lookups(&self) -> u64 {
        self.lookups.get()
    }
    /// A page keeps the number of its copies, so that rewriting it takes no lasting space.
    fn make_dirty(&mut self, id: PageId) {
        self.admit(id);
        let slot = &mut self.slots[id.0 as usize];
        if slot.is_dirty() {
            return;
        }
        let place = self.table.get(id);
        if !slot.frozen {
            slot.copies = place.map_or(COPIES as u8, Place::copy_count);
        }
        let weight_of = |blocks: u16| {
            (usize::from(blocks) * PAGE_BYTES + size_of::<Page>()) * usize::from(slot.copies)
        };
        slot.before = place.map_or(0, |place| weight_of(place.blocks) as u32);
        self.changed += u64::from(place.is_some());
        self.dirty_bytes += slot.weight();
        self.longest_dirty = self.longest_dirty.max(slot.bytes);
        self.fresh_bytes += slot.fresh();

        let page = slot.page.as_ref().expect("a dirty page is in memory");
        if (place.is_some() || slot.frozen) && page.encoded_len() == PAGE_BYTES {
            slot.state = State::Unfolded;
            self.unfolded.push_back((id, page.clone()));
        } else {
            self.mark_rewritten(id);
        }
    }
    /// The page stays in memory until it has its new place, so its delta is of no more use.
    fn mark_rewritten(&mut self, id: PageId) {
        let state = std::mem::replace(&mut self.slots[id.0 as usize].state, State::Rewritten);
        if state != State::Rewritten {
            self.rewritten.push(id);
            self.table.set_delta(id, Delta::default());
        }
    }
    fn make_clean(&mut self, id: PageId) {
        let slot = &mut self.slots[id.0 as usize];
        if std::mem::take(&mut slot.state) != State::Clean {
            self.dirty_bytes -= slot.weight();
            self.fresh_bytes -= slot.fresh();
        }
    }
    pub fn is_dirty(&self, id: PageId) -> bool {
        self.slots.get(id.0 as usize).is_some_and(Slot::is_dirty)
    }
    /// Whether the next checkpoint writes the page whole.
    pub fn is_rewritten(&self, id: PageId) -> bool {
        self.slots.get(id.0 as usize).is_some_and(|slot| slot.state == State::Rewritten)
    }
    /// Whether a checkpoint that writes the page twice is running, or is to come.
    pub fn gets_two_copies(&self, id: PageId) -> bool {
        let slot = &self.slots[id.0 as usize];
        (slot.frozen || slot.state == State::Rewritten) && u64::from(slot.copies) == COPIES
    }
    /// An upper bound on the pages that are neither clean nor rewritten.
    pub fn unfolded_count(&self) -> usize {
        self.unfolded.len()
    }
    /// Folds the page that has been dirty for the longest time, and returns it with its changes. It is rewritten instead
    /// if its delta would exceed `bytes_max`.
    ///
    /// # Panics
    /// During a checkpoint.
    pub fn fold_next(&mut self, bytes_max: usize) -> Option<(PageId, Delta)> {
        assert!(!self.checkpointing, "the table changes only between checkpoints");
        self.settle();
        let (id, earlier) = self.unfolded.pop_front()?;
        let slot = &self.slots[id.0 as usize];
        let page = slot.page.as_deref().filter(|_| slot.state == State::Unfolded)?;

        let changes = Some(page).filter(|page| page.encoded_len() == PAGE_BYTES);
        let changes = changes.and_then(|page| Delta::between(&earlier, page, bytes_max));
        let total = changes.as_ref().and_then(|changes| self.table.delta(id).then(changes));
        let Some((changes, total)) = changes.zip(total.filter(|total| total.len() <= bytes_max))
        else {
            self.mark_rewritten(id);
            return None;
        };
        debug_assert_eq!(changes.apply(&earlier).map(|p| p.encode(id)), Some(page.encode(id)));

        self.table.set_delta(id, total);
        self.make_clean(id);
        self.cache.unpin(id);
        (!changes.is_empty()).then_some((id, changes))
    }
    /// Returns the size of a page that is in memory. A leaf with a long value has many blocks.
    pub fn blocks_of(&self, id: PageId) -> u64 {
        (self.slots[id.0 as usize].bytes as u64 / BLOCK).max(1)
    }
    /// The next checkpoint writes the page, which is in memory, to a new place.
    pub fn rewrite(&mut self, id: PageId) {
        self.settle();
        assert!(self.is_resident(id), "page {} is not in memory", id.0);
        self.make_dirty(id);
        self.mark_rewritten(id);
    }
    /// The same, and it gets a second copy if it has none.
    pub fn rewrite_twice(&mut self, id: PageId) {
        self.rewrite(id);
        let slot = &mut self.slots[id.0 as usize];
        self.dirty_bytes -= slot.weight();
        self.fresh_bytes -= slot.fresh();
        slot.copies = COPIES as u8;
        self.dirty_bytes += slot.weight();
        self.fresh_bytes += slot.fresh();
    }

    /// Begins a checkpoint, which writes the [`Pager::rewrites`]. Returns the places of the pages that have been freed
    /// since the last one, which are free once it is durable.
    ///
    /// # Panics
    /// If a checkpoint is running, or a page has not been folded.
    pub fn freeze(&mut self) -> Vec<Place> {
        assert!(!self.checkpointing, "one checkpoint at a time");
        self.settle();
        self.checkpointing = true;
        self.frozen_blocks = self.projected_blocks();
        (self.freed_blocks, self.freed_blocks_squared, self.freed_single_blocks) = (0, 0, 0);
        for id in std::mem::take(&mut self.rewritten) {
            if self.is_rewritten(id) {
                self.make_clean(id);
                self.slots[id.0 as usize].frozen = true;
                self.unplaced += 1;
            }
        }
        assert_eq!(self.dirty_bytes, 0, "a checkpoint begins when no page is left to fold");
        self.unfolded.clear();
        self.longest_dirty = 0;
        self.changed_frozen = self.changed;
        self.freed_frozen = std::mem::take(&mut self.freed);
        let mut freed_places = Vec::new();
        for id in &self.freed_frozen {
            if self.table.get(*id).is_some() {
                freed_places.extend(self.table.set(*id, None));
            }
        }
        freed_places
    }
    /// The checkpoint writes a frozen page here. Returns the place before, free once the checkpoint
    /// is durable.
    ///
    /// # Panics
    /// If the page waits for no place.
    pub fn placed(&mut self, id: PageId, place: Place) -> Option<Place> {
        let slot = &mut self.slots[id.0 as usize];
        assert!(std::mem::take(&mut slot.frozen), "page {} is not frozen", id.0);
        if !slot.is_dirty() {
            self.cache.unpin(id);
        }
        self.unplaced -= 1;
        self.table.set(id, Some(place))
    }
    /// Returns an ID for a new page of the running checkpoint, which is not cached. [`Pager::adopt`] must follow.
    pub fn take_id(&mut self) -> PageId {
        self.reusable.pop().unwrap_or_else(|| {
            self.slots.push(Slot::default());
            PageId(self.slots.len() as u32 - 1)
        })
    }
    /// Such a page has been written.
    pub fn adopt(&mut self, id: PageId, place: Place) {
        self.slots[id.0 as usize].allocated = true;
        self.table.set(id, Some(place));
    }
    /// The checkpoint is durable.
    ///
    /// # Panics
    /// If no checkpoint is running, or a page has no place yet.
    pub fn thawed(&mut self) {
        assert!(self.checkpointing && self.unplaced == 0, "{} pages without place", self.unplaced);
        self.checkpointing = false;
        self.changed -= std::mem::take(&mut self.changed_frozen);
        self.reusable.append(&mut self.freed_frozen);
    }

    /// In bytes of memory. [`Pager::evict`] sees to it.
    pub fn set_budget(&mut self, budget: usize) {
        self.budget = budget;
    }
    /// Deltas share the budget. They may exceed it after it has been lowered, so a quarter is kept for pages.
    pub fn is_over_budget(&self) -> bool {
        let budget = self.budget.saturating_sub(self.totals().delta_bytes as usize);
        self.cache.bytes() > budget.max(self.budget / 4).max(self.dirty_bytes)
    }

    /// The tree and a key of a leaf that has become empty and could not be dropped then.
    #[inline]
    pub fn take_empty_leaf(&mut self) -> Option<(PageKind, Vec<u8>)> {
        self.empty_leaves.pop()
    }

    /// Gives up clean pages until the rest is within the budget or there are no more, but at most [`EVICTIONS_MAX`].
    /// Returns whether that limit has stopped it.
    pub fn evict(&mut self) -> bool {
        self.settle();
        for _ in 0..EVICTIONS_MAX {
            if !self.is_over_budget() {
                return false;
            }
            let slots = &self.slots;
            let pinned = |id: PageId| {
                let slot = &slots[id.0 as usize];
                slot.is_dirty() || slot.frozen
            };
            let Some(id) = self.cache.evict_next(pinned) else { return false };
            let slot = &mut self.slots[id.0 as usize];
            if slot.holds > 0 {
                self.set_aside(id);
            } else if let Some(inner) = slot.page.take().filter(|p| p.level() > 0) {
                self.generations.invalidate_paths(inner.kind());
            }
        }
        true
    }
    /// The pages with a copy that begins at these places. One may come several times.
    pub fn pages_at(&self, places: Range<u32>) -> impl Iterator<Item = PageId> {
        self.table.pages_at(places).filter(|id| !self.is_unused(*id))
    }

    /// The places of those pages, and of such pages that have been freed since the last freeze.
    pub fn places_at(&self, places: Range<u32>) -> impl Iterator<Item = Place> {
        self.table.pages_at(places).filter_map(|id| self.table.get(id))
    }

    /// The pages that a checkpoint which froze now would write.
    pub fn rewrites(&self) -> impl Iterator<Item = Rewrite> {
        self.rewritten.iter().filter(|id| self.is_rewritten(**id)).map(|id| {
            let slot = &self.slots[id.0 as usize];
            let page = slot.page.clone().expect("a dirty page is in memory");
            Rewrite { id: *id, page, copies: slot.copies }
        })
    }

    /// The pages that have been freed since the last freeze and have a place, with that.
    pub fn freed(&self) -> impl Iterator<Item = (PageId, Place)> {
        self.freed.iter().filter_map(|id| Some((*id, self.table.get(*id)?)))
    }

    /// Places that a checkpoint which froze now would give up.
    pub fn places_to_leave(&self) -> impl Iterator<Item = Place> + '_ {
        let rewritten = self.rewritten.iter().filter(|id| self.is_rewritten(**id));
        rewritten.chain(&self.freed).filter_map(|id| self.table.get(*id))
    }

    /// Recounts the accounts; says what is wrong.
    pub fn check(&self) -> Result<(), String> {
        let (mut bytes, mut dirty, mut frozen, mut fresh) = (0, 0, 0, 0);
        for (i, slot) in self.slots.iter().enumerate() {
            let size = slot.page.as_ref().map_or(0, |page| page.memory_bytes());
            bytes += size;
            dirty += if slot.is_dirty() { slot.weight() } else { 0 };
            frozen += slot.frozen as usize;
            fresh += if slot.is_dirty() { slot.fresh() } else { 0 };
            let lost = slot.allocated && slot.page.is_none();
            if lost
                && (slot.is_dirty() || slot.frozen || self.table.get(PageId(i as u32)).is_none())
            {
                return Err(format!("page {i} is neither in memory nor on the device"));
            }
        }
        let (found, accounts) =
            ((bytes, dirty, frozen), (self.bytes(), self.dirty_bytes, self.unplaced));
        if found != accounts {
            return Err(format!("bytes, dirty, frozen: {found:?}, accounts say {accounts:?}"));
        }
        if fresh != self.fresh_bytes {
            let accounts = self.fresh_bytes;
            return Err(format!("{fresh} bytes of pages are new, accounts say {accounts}"));
        }
        Ok(())
    }
}

impl Pages for Pager {
    #[inline]
    fn get(&self, id: PageId) -> Result<&Page, MissingPage> {
        self.lookups.set(self.lookups.get() + 1);
        if self.is_recording.get() {
            self.recorded.borrow_mut().push(id);
        }
        let page = self.slots.get(id.0 as usize).and_then(|slot| slot.page.as_deref());
        let page = page.ok_or(MissingPage(id))?;
        self.cache.touch(id);
        Ok(page)
    }
    fn get_mut(&mut self, id: PageId) -> &mut Page {
        self.settle();
        assert!(self.is_resident(id), "page {} is not in memory", id.0);
        self.make_dirty(id);
        self.cache.touch(id);
        self.unsettled = Some(id);
        Rc::make_mut(self.slots[id.0 as usize].page.as_mut().expect("resident"))
    }
    fn allocate(&mut self, page: Page) -> PageId {
        self.settle();
        let id = self.take_id();
        self.slots[id.0 as usize].allocated = true;
        self.put(id, page);
        self.make_dirty(id);
        id
    }
    fn free(&mut self, id: PageId) {
        self.settle();
        self.admit(id);
        let slot = &mut self.slots[id.0 as usize];
        let page = slot.page.take().unwrap_or_else(|| panic!("page {} is not in memory", id.0));
        if page.level() > 0 {
            self.generations.invalidate_paths(page.kind());
        }
        slot.allocated = false;
        self.make_clean(id);
        self.cache.remove(id);
        if let Some(place) = self.table.get(id) {
            self.freed_blocks += place.total_blocks();
            self.freed_blocks_squared += place.blocks_squared();
            self.freed_single_blocks += place.single_blocks();
        }
        self.freed.push(id);
    }
    fn is_resident(&self, id: PageId) -> bool {
        self.slots.get(id.0 as usize).is_some_and(|slot| slot.page.is_some())
    }
    fn narrow(&mut self, id: PageId) {
        self.slots[id.0 as usize].since = self.generations.advance();
    }
    fn note_empty(&mut self, kind: PageKind, key: Vec<u8>) {
        self.empty_leaves.push((kind, key));
    }
    fn generation(&self) -> u64 {
        self.generations.now()
    }
    fn has_path_of(&self, kind: PageKind, leaf: PageId, generation: u64) -> bool {
        !self.is_recording.get()
            && self.generations.has_paths_of(kind, generation)
            && self.slots[leaf.0 as usize].since <= generation
    }
}

impl Place {
    /// Of a page whose encoded bytes go to `addr`.
    pub fn of(addr: [u32; 2], bytes: &[u8], kind: PageKind) -> Self {
        let blocks = u16::try_from(bytes.len() / PAGE_BYTES).expect("a page of less than 256 MiB");
        Self { addr, checksum: checksum::of(bytes), blocks, kind }
    }

    /// The page `id` without its delta, if `bytes` are a copy of it.
    pub fn verify(&self, id: PageId, bytes: &[u8]) -> Result<Page, PageError> {
        let (kind, expected) = (self.kind, self.checksum);
        if !checksum::matches(bytes, expected) {
            return Err(PageError::Checksum {
                page: id,
                kind,
                expected,
                found: checksum::of(bytes),
            });
        }
        Page::decode(bytes, id, kind).map_err(|bad| PageError::Malformed { page: id, kind, bad })
    }
}

#[cfg(test)]
mod tests;
