//! The page sweep goes round the pages by their IDs, and has those rewritten that need it.
//! docs/design/0003-seastore.md#deltas
//!
//! While the deltas exceed their budget, that *merges* each delta that is not below the average. It also converts the
//! pages that an earlier release has stored once, in the first round for which there is space.

use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING, Waiter, deltas};
use crate::device::FetchKey;
use crate::format::BLOCK;
use crate::tree::TreeError;
use crate::tree::pages::{MissingPage, PageId, Pages};
use crate::tree::table::{COPIES, Place};
use types::bound::Bound;

/// The most pages in flight, and that one turn takes.
const PAGES_MAX: usize = 16;
/// The most reads for one page. A tiny cache may not hold a leaf and the pages above it; its groups then stay as they are.
const READS_MAX: u8 = 16;
/// The first rest of a conversion. It is longer than the running checkpoint and the one that the round requests.
const REST_CHECKPOINTS: u64 = 4;
/// The most IDs that one turn looks at.
const VISITS_MAX: Bound = Bound { name: "seastore.swept_pages", value: 4096, least: 2 };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    Merge,
    Convert,
}

struct Chosen {
    id: PageId,
    place: Place,
    reason: Reason,
    /// The page that is being read for it: itself, or one above it.
    awaited: PageId,
    reads: u8,
}

impl Chosen {
    /// Has the page rewritten, or reads what that needs. Returns whether it waits for a read.
    fn advance(&mut self, core: &mut Core) -> bool {
        if core.meta.pager.is_unused(self.id) {
            return false;
        }
        if core.fetcher.is_reading_page(self.awaited) {
            return true;
        }

        let missing = match self.reason {
            _ if !core.meta.pager.is_resident(self.id) => Some(self.id),
            Reason::Convert => match core.meta.convert_leaf(self.id) {
                Err(TreeError::Missing(MissingPage(above))) => Some(above),
                _ => None,
            },
            Reason::Merge => None,
        };
        if let Some(missing) = missing.filter(|id| *id != self.awaited && self.reads < READS_MAX) {
            (self.awaited, self.reads) = (missing, self.reads + 1);
            core.fetch(FetchKey::Page(missing), Waiter::PageSweep);
            return true;
        }

        // The conversion may have freed it.
        let pager = &mut core.meta.pager;
        match self.reason {
            _ if !pager.is_resident(self.id) => {}
            Reason::Merge => pager.rewrite(self.id),
            Reason::Convert => pager.rewrite_twice(self.id),
        }
        false
    }
}

/// A round converts all pages that it can read, and for which segments are free at their turn. If it leaves some,
/// another follows, after twice as many checkpoints each time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Conversion {
    /// No round begins before the checkpoint of this number has ended.
    Resting { until: u64 },
    /// The number of IDs that remain to be visited.
    Visiting(usize),
    /// The last pages are in flight. A checkpoint follows.
    Ending,
}

impl Default for Conversion {
    fn default() -> Self {
        Self::Resting { until: 0 }
    }
}

/// The visits since a delta has changed or a checkpoint has ended. Merging pauses after a whole round of those, because
/// the pages that it chooses cannot be read.
#[derive(Default)]
struct Fruitless {
    visits: usize,
    delta_bytes: u64,
    checkpoint: u64,
}

impl Fruitless {
    fn has_gone_round(&mut self, core: &Core) -> bool {
        let pager = &core.meta.pager;
        let (delta_bytes, checkpoint) = (pager.totals().delta_bytes, core.checkpoint.number);
        if (delta_bytes, checkpoint) != (self.delta_bytes, self.checkpoint) {
            *self = Self { visits: 0, delta_bytes, checkpoint };
        }
        self.visits >= pager.id_end()
    }
}

#[derive(Default)]
pub(crate) struct PageSweep {
    next: u32,
    conversion: Conversion,
    /// The rounds of the conversion that have ended.
    rounds: u32,
    /// The pages that are being read.
    chosen: Vec<Chosen>,
    fruitless: Fruitless,
}

impl PageSweep {
    pub fn is_at_rest(&self, core: &Core) -> bool {
        matches!(self.conversion, Conversion::Resting { .. })
            && self.chosen.is_empty()
            && core.meta.pager.totals().delta_bytes <= deltas::budget(core)
    }

    /// Call it between transactions, and before pages are evicted.
    #[inline]
    pub fn step(&mut self, core: &mut Core) {
        let pager = &core.meta.pager;
        if let Conversion::Resting { until } = self.conversion {
            if pager.totals().single_blocks > 0 && core.checkpoint.number >= until {
                self.conversion = Conversion::Visiting(pager.id_end());
            } else if self.chosen.is_empty() && pager.totals().delta_bytes <= deltas::budget(core) {
                return;
            }
        }

        self.chosen.retain_mut(|chosen| chosen.advance(core));
        self.choose(core);
        if self.conversion == Conversion::Ending && self.chosen.is_empty() {
            let until = core.checkpoint.number + (REST_CHECKPOINTS << self.rounds.min(32));
            (self.conversion, self.rounds) = (Conversion::Resting { until }, self.rounds + 1);
            core.checkpoint.is_requested = true;
        }
    }

    fn converts(&self, core: &Core) -> bool {
        matches!(self.conversion, Conversion::Visiting(_)) && core.has_space_for_copies()
    }

    fn choose(&mut self, core: &mut Core) {
        let mut visits = 0..VISITS_MAX.get();
        for _ in 0..PAGES_MAX {
            let converts = self.converts(core);
            let merges = self.lasting_delta_bytes(core) > deltas::budget(core)
                && !self.fruitless.has_gone_round(core);
            if !converts && !merges || self.chosen.len() >= PAGES_MAX || !self.has_space(core, 1) {
                return;
            }

            let Some(mut chosen) = visits.find_map(|_| self.visit_next(core, converts, merges))
            else {
                VISITS_MAX.note_reached();
                break;
            };
            if self.has_space(core, chosen.place.blocks) && chosen.advance(core) {
                self.chosen.push(chosen);
            }
        }
        // An idle store converts, but need not merge.
        if self.converts(core) {
            core.request_turn();
        }
    }

    fn visit_next(&mut self, core: &Core, converts: bool, merges: bool) -> Option<Chosen> {
        let (pager, id) = (&core.meta.pager, PageId(self.next));
        self.next = (self.next + 1) % pager.id_end() as u32;
        self.fruitless.visits += usize::from(merges);
        if let (true, Conversion::Visiting(left)) = (converts, self.conversion) {
            self.conversion =
                if left > 1 { Conversion::Visiting(left - 1) } else { Conversion::Ending };
        }

        let place =
            pager.place_of(id).filter(|_| self.chosen.iter().all(|other| other.id != id))?;
        let totals = pager.totals();
        let chosen = |reason| Chosen { id, place, reason, awaited: PageId::NONE, reads: 0 };
        if converts && place.copy_count() == 1 && !pager.gets_two_copies(id) {
            return Some(chosen(Reason::Convert));
        }
        let is_large = pager.delta(id).len() as u64 * totals.deltas >= totals.delta_bytes;
        (merges && is_large).then(|| chosen(Reason::Merge))
    }

    /// The bytes of the deltas that are not being merged.
    fn lasting_delta_bytes(&self, core: &Core) -> u64 {
        let pager = &core.meta.pager;
        let merged: usize = self.chosen.iter().map(|chosen| pager.delta(chosen.id).len()).sum();
        pager.totals().delta_bytes.saturating_sub(merged as u64)
    }

    /// Whether a page of this size and those in flight leave transactions all that they may use.
    fn has_space(&self, core: &Core, blocks: u16) -> bool {
        let in_flight: u64 = self.chosen.iter().map(|chosen| u64::from(chosen.place.blocks)).sum();
        let bytes = (in_flight + u64::from(blocks)) * COPIES * BLOCK;
        core.dirty_bytes() < core.dirty_bytes_limit()
            && core.writable_bytes_after(bytes, RESERVE_CLEANER + RESERVE_FREEING) > 0
    }
}

#[cfg(test)]
mod tests;
