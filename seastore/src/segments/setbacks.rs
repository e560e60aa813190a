//! The segments that could not be emptied. docs/design/0003-seastore.md#segments-that-cannot-be-emptied
//!
//! Such a segment has a *setback*. It is no victim until a probe has found all its live blocks readable, and is probed
//! at growing intervals. Once the failure lasts, its dead blocks are *written off*: they count as used.

use super::{Segment, Segments};
use crate::backoff::Backoff;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::Instant;

/// A block whose checksum is wrong is moved as it is once this many visits have met corruption, which takes 3 s.
const CORRUPT_VISITS: u8 = 3;
/// The LBA tree is searched for a segment's blocks from this failure on, so that a short outage starts no search.
const SEARCH_FAILURES: u8 = 3;
/// A failure is a new one if it comes this long after a probe was due that passed.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);

/// A block that was written to a segment, and may still be live.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    /// Without its version.
    pub laddr: u64,
    pub place: u32,
}

/// What keeps a segment from being emptied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The device has refused a read of it.
    Unreadable,
    /// A live block does not match its checksum.
    Corrupt,
    /// A page cannot be read that maps its blocks, or that lies in it.
    Page,
    /// It has more live blocks than were found.
    Hidden,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    Sound,
    /// It may be a victim, but no block may enter it, because a search has listed its blocks or is doing so.
    Listed,
    /// Its failure may yet pass.
    Failing,
    WrittenOff,
}

#[derive(Debug, Default)]
enum Listing {
    #[default]
    None,
    Wanted,
    InProgress,
    /// At least all its live blocks, ascending by place.
    Done(Rc<[Candidate]>),
}

#[derive(Debug, Default)]
struct Setback {
    backoff: Backoff,
    /// When it is probed; `None` during the probe, and after one has passed.
    due: Option<Instant>,
    corrupt_visits: u8,
    listing: Listing,
}

#[derive(Default)]
pub(super) struct Setbacks {
    /// An entry stays until its segment is free.
    all: BTreeMap<u32, Setback>,
    by_due: BTreeSet<(Instant, u32)>,
    /// The numbers of segments that are [`Standing::Failing`] and [`Standing::WrittenOff`].
    failing: usize,
    written_off: usize,
    /// The dead blocks of the latter.
    pub dead_blocks: u64,
    /// The segments with [`Listing::Wanted`].
    wanted: BTreeSet<u32>,
    /// By segment, the blocks to which nothing refers, and that the next checkpoint frees.
    pub leaks: BTreeMap<u32, u32>,
}

impl Segment {
    /// Whether it waits for a probe to pass.
    pub fn is_set_back(&self) -> bool {
        matches!(self.standing, Standing::Failing | Standing::WrittenOff)
    }
}

impl Segments {
    /// Records that the segment could not be emptied. Returns true if it has thereby been written off.
    pub fn set_back(&mut self, segment: u32, obstacle: Obstacle, now: Option<Instant>) -> bool {
        let was_set_back = self.get(segment).is_set_back();
        let setback = self.setbacks.all.entry(segment).or_default();
        let is_old = |now: Instant| now.since(setback.backoff.due()) > FORGOTTEN_AFTER;
        if !was_set_back && now.is_some_and(is_old) {
            setback.backoff = Backoff::default();
        }
        setback.backoff.fail(now);
        if obstacle == Obstacle::Corrupt {
            setback.corrupt_visits = setback.corrupt_visits.saturating_add(1);
        }

        let needs_list = matches!(
            (obstacle, &setback.listing),
            (Obstacle::Hidden, Listing::None | Listing::Done(_))
                | (Obstacle::Unreadable, Listing::None)
        );
        if needs_list && setback.backoff.failures() >= SEARCH_FAILURES {
            setback.listing = Listing::Wanted;
            self.setbacks.wanted.insert(segment);
        }

        let backoff = setback.backoff;
        let was_written_off = self.get(segment).standing == Standing::WrittenOff;
        let standing = if backoff.is_lasting() { Standing::WrittenOff } else { Standing::Failing };
        self.set_standing(segment, standing);
        self.schedule_probe(segment, Some(backoff.due()));
        backoff.is_lasting() && !was_written_off
    }

    /// Records that a probe has passed.
    pub fn reinstate(&mut self, segment: u32) {
        let Some(setback) = self.setbacks.all.get_mut(&segment) else { return };
        if self.setbacks.wanted.remove(&segment) {
            setback.listing = Listing::None;
        }
        let is_listed = !matches!(setback.listing, Listing::None);
        self.set_standing(segment, if is_listed { Standing::Listed } else { Standing::Sound });
        self.schedule_probe(segment, None);
    }

    /// The segment has become free.
    pub(super) fn forget_setback(&mut self, segment: u32) {
        self.set_standing(segment, Standing::Sound);
        self.schedule_probe(segment, None);
        self.setbacks.wanted.remove(&segment);
        self.setbacks.all.remove(&segment);
    }

    fn set_standing(&mut self, segment: u32, standing: Standing) {
        let s = &mut self.all[segment as usize];
        let dead = u64::from(self.blocks.saturating_sub(s.live));
        let setbacks = &mut self.setbacks;
        match std::mem::replace(&mut s.standing, standing) {
            Standing::Failing => setbacks.failing -= 1,
            Standing::WrittenOff => {
                setbacks.written_off -= 1;
                setbacks.dead_blocks -= dead;
            }
            Standing::Sound | Standing::Listed => {}
        }
        match standing {
            Standing::Failing => setbacks.failing += 1,
            Standing::WrittenOff => {
                setbacks.written_off += 1;
                setbacks.dead_blocks += dead;
            }
            Standing::Sound | Standing::Listed => {}
        }
    }

    fn schedule_probe(&mut self, segment: u32, due: Option<Instant>) {
        let Some(setback) = self.setbacks.all.get_mut(&segment) else { return };
        if let Some(old) = std::mem::replace(&mut setback.due, due) {
            self.setbacks.by_due.remove(&(old, segment));
        }
        self.setbacks.by_due.extend(due.map(|due| (due, segment)));
    }

    pub fn next_probe_at(&self) -> Instant {
        self.setbacks.by_due.first().map_or(Instant::NEVER, |(due, _)| *due)
    }

    /// The next segment to probe. [`Segments::set_back`] or [`Segments::reinstate`] must follow.
    pub fn take_due_probe(&mut self, now: Instant) -> Option<u32> {
        let &(_, segment) = self.setbacks.by_due.first().filter(|(due, _)| *due <= now)?;
        self.schedule_probe(segment, None);
        Some(segment)
    }

    /// Whether some segment's dead blocks still count as available although it has failed, so that waiting may help.
    pub fn has_failing(&self) -> bool {
        self.setbacks.failing > 0
    }

    /// Whether any segment waits for a probe to pass.
    pub fn has_setbacks(&self) -> bool {
        self.setbacks.failing + self.setbacks.written_off > 0
    }

    /// The dead blocks that no cleaning can free.
    pub fn written_off_blocks(&self) -> u64 {
        self.setbacks.dead_blocks
    }

    /// Whether corruption in the segment has been met so often that it is no misreading.
    pub fn is_known_corrupt(&self, segment: u32) -> bool {
        self.setbacks.all.get(&segment).is_some_and(|s| s.corrupt_visits >= CORRUPT_VISITS)
    }

    /// The blocks of the segment according to a search of the LBA tree.
    pub fn listed_blocks(&self, segment: u32) -> Option<Rc<[Candidate]>> {
        match &self.setbacks.all.get(&segment)?.listing {
            Listing::Done(blocks) => Some(blocks.clone()),
            _ => None,
        }
    }

    /// The length of all those lists.
    pub fn listed_count(&self) -> usize {
        let len =
            |s: &Setback| if let Listing::Done(blocks) = &s.listing { blocks.len() } else { 0 };
        self.setbacks.all.values().map(len).sum()
    }

    pub fn wants_search(&self) -> bool {
        !self.setbacks.wanted.is_empty()
    }

    /// The segments whose blocks a search has to find. No block enters them from now on.
    pub fn begin_search(&mut self) -> BTreeSet<u32> {
        let segments = std::mem::take(&mut self.setbacks.wanted);
        for segment in &segments {
            let setback = self.setbacks.all.get_mut(segment).expect("it wants a search");
            setback.listing = Listing::InProgress;
        }
        segments
    }

    /// The search has not got through the tree.
    pub fn abandon_search(&mut self, segment: u32) {
        if let Some(setback) = self.searched(segment) {
            setback.listing = Listing::None;
        }
    }

    /// The whole tree has `count` blocks in the segment, which are `blocks` unless memory was short. Returns the number of
    /// further blocks that counted as live, and that the next checkpoint frees.
    pub fn end_search(&mut self, segment: u32, count: u32, blocks: Option<Rc<[Candidate]>>) -> u32 {
        let Some(setback) = self.searched(segment) else { return 0 };
        setback.listing = blocks.map_or(Listing::None, Listing::Done);
        let is_scheduled = setback.due.is_some();

        // Blocks that have died since they were counted only make this less.
        let leaked = self.get(segment).live.saturating_sub(count);
        if leaked > 0 {
            self.lower_live(segment, leaked);
            self.get_mut(segment).held += leaked;
            *self.setbacks.leaks.entry(segment).or_default() += leaked;
            self.index(segment);
        }
        if is_scheduled && (leaked > 0 || self.listed_blocks(segment).is_some()) {
            self.schedule_probe(segment, Some(Instant::ZERO));
        }
        leaked
    }

    /// `None` if the segment has been freed during the search.
    fn searched(&mut self, segment: u32) -> Option<&mut Setback> {
        self.setbacks.all.get_mut(&segment).filter(|s| matches!(s.listing, Listing::InProgress))
    }

    /// The leaked blocks that a checkpoint which begins now makes free, for [`Segments::release_kills`]. The journal has
    /// no change for them, so a mount counts them as live until then.
    pub fn take_leaks(&mut self) -> Vec<(u32, u32)> {
        std::mem::take(&mut self.setbacks.leaks).into_iter().collect()
    }
}
