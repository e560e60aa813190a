//! Replays the journal's changes in order, and prefetches the pages that later ones will need.
//!
//! Pages are requested as changes are decoded, so many reads are in flight all the time. That is only a guess, because
//! the changes in between may alter what a change needs, or evict a page. So each change checks its pages again when it
//! is applied.
//!
//! Memory is bounded by [`AHEAD_BYTES`] of deltas and about [`AHEAD_CHANGES`] changes, plus one group of records.
//! Prefetched pages take a part of the cache.

use super::chain::Chain;
use super::folds::Folds;
use super::left_out::LeftOutWrites;
use crate::core::{Core, FetchError, Waiter};
use crate::event::{StoreError, StoreEvent};
use crate::meta::change::Change;
use crate::meta::change::reader::ChangeReader;
use crate::meta::touch::{Needs, Toucher};
use crate::tree::page::{PAGE_BYTES, PageKind};
use crate::tree::pages::{PageId, Pages};
use crate::txn::ObjectName;
use std::collections::{BTreeMap, VecDeque};

/// More deltas are decoded while fewer than this many bytes, and fewer than this many changes, wait to be applied.
const AHEAD_BYTES: usize = 1 << 20;
const AHEAD_CHANGES: usize = 8192;
/// The most page reads in flight.
const READS_MAX: usize = 128;
/// Prefetched pages take at most this fraction of the cache, but [`PAGES_MIN`] are allowed however small that is.
const CACHE_PART: usize = 32;
const PAGES_MIN: usize = 8;
/// After this many changes in a row that had all their pages, prefetching pauses until one has to wait. Examining a
/// change takes a good part of the time that applying it takes.
const HITS_MAX: usize = 1024;
/// The changes that are applied before new reads are submitted.
const BATCH: usize = 16;

/// A change that waits to be applied.
struct Pending {
    change: Change,
    /// The pages that were requested for it.
    pages: u32,
    /// How many of them are in flight. It is examined again only when all have arrived, because that walks all of it.
    awaited: u32,
    /// One that has arrived refers to other pages.
    leads_further: bool,
    /// The bytes of deltas that are released when it has been applied.
    bytes: u32,
    /// It is a write that was left out, of which only the checksum is taken; see [`LeftOutWrites`].
    is_checksum_only: bool,
}

impl Pending {
    fn new(change: Change, is_checksum_only: bool) -> Self {
        Self { change, pages: 0, awaited: 0, leads_further: false, bytes: 0, is_checksum_only }
    }
}

/// How far [`Replay::run`] came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replayed {
    /// Page reads are in flight.
    Waits,
    /// All that has been read of the journal is applied.
    All,
}

#[derive(Default)]
pub(super) struct Replay {
    changes: VecDeque<Pending>,
    /// The number of the first of them, counted from the start of the replay.
    first: u64,
    /// How many of them have been examined for prefetching.
    examined: usize,
    /// The sums of `pages` and of `bytes` over `changes`.
    pages: usize,
    bytes: usize,
    /// The pages in flight, with the numbers of the changes that requested them.
    requesters: BTreeMap<PageId, Vec<u64>>,
    /// The changes to examine again, because their pages have arrived and refer to others.
    to_examine_again: Vec<u64>,
    /// How many more changes that have all their pages are examined; see [`HITS_MAX`].
    hits_left: usize,
    /// A change has been applied since the cache was last trimmed.
    is_eviction_due: bool,
    /// The objects with changes that were left out, and the device offset of the damage that caused it.
    outdated: BTreeMap<ObjectName, u64>,
    left_out: LeftOutWrites,
    /// The pages that a salvaging mount has failed to read, and does not ask for again.
    lost: BTreeMap<PageId, FetchError>,
    pub folds: Folds,
}

impl Replay {
    /// Appends a change.
    pub fn push(&mut self, change: Change) {
        self.changes.push_back(Pending::new(change, false));
    }

    /// Records that the fetch of a page has ended, successfully or not.
    pub fn on_page(&mut self, core: &Core, id: PageId) {
        if let Some(error) = core.fetcher.page_error(id).filter(|_| core.config.salvage) {
            self.lost.insert(id, error);
        }
        let requesters = self.requesters.remove(&id).unwrap_or_default();
        // An inner page refers to its children, and an onode to its blocks and its omap.
        let page = core.meta.pager.get(id);
        let leads_further =
            page.is_ok_and(|page| page.level() > 0 || page.kind() == PageKind::Onode);
        for number in requesters.into_iter().filter(|number| *number >= self.first) {
            let pending = &mut self.changes[(number - self.first) as usize];
            pending.awaited -= 1;
            pending.leads_further |= leads_further;
            if pending.awaited == 0 && std::mem::take(&mut pending.leads_further) {
                self.to_examine_again.push(number);
            }
        }
    }

    /// Records that a change is not applied because of the damage at `device_offset`, and reports its object.
    pub fn leave_out(&mut self, core: &mut Core, change: &Change, device_offset: u64) {
        let Some(object) = change.object() else { return };
        self.left_out.record(change);
        if self.outdated.insert(object.clone(), device_offset).is_none() {
            core.events.push(StoreEvent::Outdated { object: object.clone(), device_offset });
        }
    }

    /// Applies the chain's deltas until it has to wait.
    pub fn run(&mut self, core: &mut Core, chain: &mut Chain) -> Result<Replayed, StoreError> {
        loop {
            self.decode_ahead(core, chain)?;
            let requested = self.prefetch(core);
            for _ in 0..BATCH {
                if !self.apply_first(core)? {
                    return Ok(Replayed::Waits);
                }
                if self.changes.is_empty() {
                    break;
                }
            }
            self.evict(core);
            if self.changes.is_empty() && !chain.has_pieces() {
                return Ok(Replayed::All);
            }
            // Their reads begin only when this returns, and their completions continue the replay.
            if requested > 0 {
                return Ok(Replayed::Waits);
            }
        }
    }

    fn evict(&mut self, core: &mut Core) {
        if std::mem::take(&mut self.is_eviction_due) {
            if core.meta.pager.dirty_bytes() >= core.dirty_bytes_limit() {
                self.folds.fold(core);
            }
            core.meta.pager.evict();
        }
    }

    fn decode_ahead(&mut self, core: &Core, chain: &mut Chain) -> Result<(), StoreError> {
        while self.bytes < AHEAD_BYTES
            && self.changes.len() < AHEAD_CHANGES
            && let Some(piece) = chain.take_piece()
        {
            let bytes = piece.len();
            for change in ChangeReader::new(piece, core.segments.end(), None) {
                self.push(change.map_err(|_| StoreError::Undecodable {
                    device_offset: core.device_offset(0),
                })?);
            }
            if let Some(last) = self.changes.back_mut() {
                last.bytes += bytes as u32;
                self.bytes += bytes;
            }
        }
        Ok(())
    }

    /// Requests the pages of changes whose turn has not come. Returns the number of new reads.
    fn prefetch(&mut self, core: &mut Core) -> usize {
        let pages_max = (core.config.cache_bytes / CACHE_PART / PAGE_BYTES).max(PAGES_MIN);
        let before = core.fetcher.in_flight();
        while core.fetcher.in_flight() < READS_MAX {
            let index = match self.to_examine_again.pop() {
                Some(number) if number < self.first => continue,
                Some(number) => (number - self.first) as usize,
                None if self.examined < self.changes.len()
                    && self.pages < pages_max
                    && self.hits_left > 0 =>
                {
                    self.examined += 1;
                    self.examined - 1
                }
                None => break,
            };
            let needs = needs_of(core, &self.changes[index].change);
            self.hits_left =
                if needs.pages.is_empty() { self.hits_left.saturating_sub(1) } else { HITS_MAX };
            self.request(core, index, needs.pages);
        }
        core.fetcher.in_flight() - before
    }

    fn request(&mut self, core: &mut Core, index: usize, mut pages: Vec<PageId>) {
        pages.sort_unstable();
        pages.dedup();
        pages.retain(|id| !self.lost.contains_key(id));
        core.fetch_pages(pages.iter().copied(), Waiter::Mount);
        pages.retain(|id| core.fetcher.is_reading_page(*id));
        for id in &pages {
            self.requesters.entry(*id).or_default().push(self.first + index as u64);
        }
        self.changes[index].pages += pages.len() as u32;
        self.changes[index].awaited += pages.len() as u32;
        self.pages += pages.len();
    }

    /// Applies the first change, or leaves it out. Returns false if it waits for pages.
    fn apply_first(&mut self, core: &mut Core) -> Result<bool, StoreError> {
        let Some(&Pending { ref change, is_checksum_only, awaited, .. }) = self.changes.front()
        else {
            return Ok(true);
        };
        let damage_of = |o: Option<&ObjectName>| o.and_then(|o| self.outdated.get(o).copied());
        if let Some(device_offset) =
            damage_of(change.object()).or_else(|| damage_of(change.source()))
            && !is_checksum_only
        {
            // It builds on a change that was left out.
            let change = self.take_first();
            self.leave_out(core, &change, device_offset);
            return Ok(true);
        }
        // A failed read has to be looked at now, as it is then forgotten.
        if awaited > 0 && !core.fetcher.has_failed() {
            return Ok(false);
        }
        let needs = needs_of(core, change);
        if needs.is_empty() {
            let change = self.take_first();
            self.apply(core, &change, is_checksum_only);
            return Ok(true);
        }
        let lost = || needs.pages.iter().find_map(|id| self.lost.get(id).copied());
        if let Some(error) = core.fetcher.error_of(&needs).or_else(lost) {
            if !core.config.salvage {
                return Err(error.as_store_error());
            }
            let is_move = matches!(change, Change::Move { .. });
            if !is_move || needs.pages.iter().all(|id| self.lost.contains_key(id)) {
                let change = self.take_first();
                self.leave_out(core, &change, error.device_offset());
                self.apply_possible_moves(core, &change);
                return Ok(true);
            }
        }
        // The change may need more pages than the cache holds, so this is the last eviction until it is applied.
        self.evict(core);
        self.examined = self.examined.max(1);
        self.hits_left = HITS_MAX;
        self.request(core, 0, needs.pages);
        Ok(false)
    }

    fn apply(&mut self, core: &mut Core, change: &Change, is_checksum_only: bool) {
        match change {
            Change::Write { o, runs, crcs, .. } if is_checksum_only => {
                core.meta.replace_checksum(o, &runs[0], crcs[0], &mut core.segments)
            }
            _ => core.meta.apply(change, &mut core.segments),
        }
        core.meta.close();
        core.meta.drop_empty_leaves();

        let checksum_only = |change| Pending::new(change, true);
        self.changes
            .extend(self.left_out.follow(change, &core.meta).into_iter().map(checksum_only));
        self.is_eviction_due = true;
    }

    /// Follows the blocks of a move that do not depend on a lost page, because their old places may have been reused.
    fn apply_possible_moves(&mut self, core: &mut Core, change: &Change) {
        let Change::Move { to, moves } = change else { return };
        for (to, moved) in (*to..).zip(moves) {
            let single = Change::Move { to, moves: vec![*moved] };
            if needs_of(core, &single).is_empty() {
                self.apply(core, &single, false);
            }
        }
    }

    fn take_first(&mut self) -> Change {
        let first = self.changes.pop_front().expect("the first change has just been examined");
        self.first += 1;
        self.examined = self.examined.saturating_sub(1);
        self.pages -= first.pages as usize;
        self.bytes -= first.bytes as usize;
        first.change
    }
}

fn needs_of(core: &Core, change: &Change) -> Needs {
    Toucher::pages(&core.meta, |toucher| toucher.change(change))
}
