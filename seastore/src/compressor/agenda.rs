//! The objects that wait for a visit of the compressor, and which of them comes next.
//!
//! It is kept only in memory. After a mount, a survey of each pool finds what was forgotten.

use crate::sweep::{Backlog, Position, Walk};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::bound::Bound;
use types::{Instant, PoolId};

/// A write counts as cold when it is between one and two of these periods old.
const PERIOD_SECONDS: Bound = Bound { name: "seastore.cooling_seconds", value: 300, least: 0 };

/// Which objects may be visited.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Those whose writes are cold, and those of the surveys.
    Cold,
    /// Those that have been written, however recently.
    Written,
    All,
}

/// A walk that looks at each group once, although an object and its clones share most of theirs.
pub(super) struct Visit {
    pub walk: Walk,
    /// The groups so far of the objects at `position`.
    seen: BTreeSet<u64>,
    position: Position,
}

impl Visit {
    fn new(walk: Walk) -> Self {
        Self { position: walk.position(), walk, seen: BTreeSet::new() }
    }

    /// Whether a group of the current object comes for the first time.
    pub fn is_new(&mut self, group: u64) -> bool {
        if std::mem::replace(&mut self.position, self.walk.position()) != self.position {
            self.seen.clear();
        }
        self.seen.insert(group)
    }
}

#[derive(Default)]
pub(super) struct Agenda {
    /// The cold writes, those of the last period, and those of this one.
    ages: [Backlog; 3],
    period_end: Instant,
    /// The range that was taken from those, and its number of blocks.
    current: Option<(Visit, u64)>,
    /// Walks over whole pools.
    surveys: BTreeMap<PoolId, Visit>,
}

impl Agenda {
    pub fn add(&mut self, position: Position, blocks: u32) {
        self.ages[2].add(position, blocks);
    }

    /// The blocks of the writes that wait.
    pub fn blocks(&self) -> u64 {
        let current = self.current.as_ref().map_or(0, |(_, blocks)| *blocks);
        current + self.ages.iter().map(Backlog::blocks).sum::<u64>()
    }

    pub fn request_survey(&mut self, pool: PoolId) {
        self.surveys.insert(pool, Visit::new(Walk::of_pool(pool)));
    }

    pub fn retain_surveys(&mut self, keeps: impl Fn(PoolId) -> bool) {
        self.surveys.retain(|pool, _| keeps(*pool));
    }

    /// A period lasts until the writes that were cold in it have been visited.
    pub fn on_time(&mut self, now: Instant) {
        if now >= self.period_end && self.ages[0].is_empty() {
            self.ages.rotate_left(1);
            self.period_end = now + Duration::from_secs(PERIOD_SECONDS.get() as u64);
            if !self.ages[0].is_empty() {
                PERIOD_SECONDS.note_reached();
            }
        }
    }

    fn ages_in(scope: Scope) -> usize {
        if scope == Scope::Cold { 1 } else { 3 }
    }

    pub fn has_work(&self, scope: Scope) -> bool {
        self.current.is_some()
            || self.ages[..Self::ages_in(scope)].iter().any(|age| !age.is_empty())
            || scope != Scope::Written && !self.surveys.is_empty()
    }

    /// The visit to go on with. Writes come before surveys, and the oldest first.
    pub fn visit(&mut self, scope: Scope) -> Option<&mut Visit> {
        if self.current.is_none() {
            let next = self.ages[..Self::ages_in(scope)].iter_mut().find_map(Backlog::take);
            self.current = next.map(|(walk, blocks)| (Visit::new(walk), blocks));
        }
        let survey = self.surveys.values_mut().next().filter(|_| scope != Scope::Written);
        self.current.as_mut().map(|(visit, _)| visit).or(survey)
    }

    /// Ends the visit that [`Self::visit`] has returned last.
    pub fn end_visit(&mut self) {
        if self.current.take().is_none() {
            self.surveys.pop_first();
        }
    }
}
