//! Finds out when a segment that could not be emptied may be a victim again.
//! docs/design/0003-seastore.md#segments-that-cannot-be-emptied
//!
//! A *probe* reads and verifies the segment as the cleaner would, and moves nothing. So it needs no free space, and runs
//! whether the store has to clean or not.

use super::search::{Search, Searched};
use super::victim::Victim;
use super::{PageWait, Step};
use crate::backoff::Backoff;
use crate::core::Core;
use crate::segments::{Obstacle, Use};
use crate::tree::TreeError;
use crate::tree::pages::MissingPage;
use bytes::Bytes;
use types::Instant;
use types::node::IoError;

#[derive(Default)]
pub(super) struct Prober {
    probe: Option<Victim>,
    search: Option<Search>,
    /// Spaces out searches that gain nothing, because each reads the whole LBA tree.
    search_backoff: Backoff,
}

impl Prober {
    /// When a step is due although no request ends.
    pub fn wake_at(&self, core: &Core) -> Instant {
        let probe_at =
            if self.probe.is_some() { Instant::NEVER } else { core.segments.next_probe_at() };
        match self.search {
            Some(_) => Instant::ZERO,
            None if core.segments.wants_search() => probe_at.min(self.search_backoff.due()),
            None => probe_at,
        }
    }

    pub fn on_read(&mut self, core: &mut Core, result: Result<Bytes, IoError>) {
        self.probe.as_mut().expect("a probe outlives its read").on_read(core, result);
    }

    /// Advances the probe, or begins one that is due. Returns whether anything has changed.
    pub fn step_probe(&mut self, core: &mut Core, pages: &mut PageWait) -> bool {
        let Some(probe) = &mut self.probe else { return self.begin_probe(core) };
        if probe.needs_lookup() {
            return pages.look_up(core, probe).is_some();
        }
        if !probe.is_read(core) {
            return probe.read_next(core, |_, _| true);
        }

        self.probe.take().expect("it has just been read").end_probe(core);
        true
    }

    fn begin_probe(&mut self, core: &mut Core) -> bool {
        let Some(segment) = core.segments.take_due_probe(core.now.unwrap_or_default()) else {
            return false;
        };
        let s = core.segments.get(segment);
        if s.live() == 0 {
            core.segments.reinstate(segment);
        } else if s.usage() == Use::Closed {
            self.probe = Some(Victim::begin(core, segment));
        } else {
            // The setback of a metadata segment ends when a checkpoint has emptied it.
            core.set_back(segment, Obstacle::Page);
            core.evacuate_meta_segments(&[segment]);
            core.checkpoint.is_requested |= !core.evacuation.has_pages();
        }
        true
    }

    /// Takes one step of the search, or begins one that is due. Returns whether it has ended.
    pub fn step_search(&mut self, core: &mut Core, pages: &mut PageWait) -> bool {
        let is_due = core.now.is_none_or(|now| now >= self.search_backoff.due());
        if self.search.is_none() && core.segments.wants_search() && is_due {
            self.search = Some(Search::begin(core));
        }
        let Some(search) = self.search.as_mut().filter(|_| !pages.is_reading(core)) else {
            return false;
        };

        let mut searched = search.step(core);
        // Without a clock nothing would bring the next step.
        while searched == Ok(Searched::Part) && core.now.is_none() {
            searched = search.step(core);
        }
        match searched {
            Ok(Searched::Part) => {
                pages.end(Step::Search);
                return false;
            }
            Err(TreeError::Missing(MissingPage(id))) if core.fetcher.page_error(id).is_none() => {
                // Other steps get the turn between two leaves, and the cache is trimmed.
                if search.take_progress() {
                    pages.end(Step::Search);
                }
                pages.fetch(core, Step::Search, vec![id]);
                return false;
            }
            Ok(Searched::All) => {
                if self.search.take().expect("it has run").finish(core) {
                    self.search_backoff = Backoff::default();
                }
            }
            Err(_) => self.search.take().expect("it has run").abandon(core),
        }
        pages.end(Step::Search);
        self.search_backoff.fail(core.now);
        true
    }
}
