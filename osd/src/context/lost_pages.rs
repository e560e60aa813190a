//! What a shard knows of its metadata that cannot be read, and which PGs are known to need it.
//!
//! None of this is stored, and each entry ends when a read succeeds. `recovery/damage.rs` acts on it.
//! docs/design/0009-scrub.md

use crate::map::View;
use crate::pg::MapView;
use crate::pg::interval::Mapping;
use seastore::{HashPosition, LostPage, ReadError};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use types::{OsdId, PgId};

/// The most pages that are tracked. Further ones are errors for their readers.
const PAGES_MAX: usize = 64;

/// A page or a PG's log counts as lost when this many reads, a tick apart, have failed. For a page, a wrong checksum in
/// each copy is enough.
const FAILURES_MIN: u32 = 4;

#[derive(Debug)]
struct Suspect {
    page: LostPage,
    failures: u32,
    /// The PGs whose reads or writes have needed it.
    users: BTreeSet<PgId>,
    /// Those of them that cannot keep their own state without it, and so stay unloaded.
    parked: BTreeSet<PgId>,
}

impl Suspect {
    fn is_lost(&self) -> bool {
        self.failures == FAILURES_MIN
    }

    fn reaches(&self, range: &RangeInclusive<HashPosition>) -> bool {
        let has_user = self.users.iter().any(|pg| range.contains(hashes(*pg, 0).start()));
        has_user || self.page.onodes().is_some_and(|onodes| overlap(&onodes, range))
    }
}

/// A PG in the store whose log could not be read.
#[derive(Debug)]
struct Unloadable {
    hashes: RangeInclusive<HashPosition>,
    failures: u32,
}

/// Which read has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedRead {
    /// One that only tests the page.
    Probe,
    ForPg(PgId),
    Other,
}

#[derive(Debug, Default)]
pub struct LostPages {
    suspects: BTreeMap<u32, Suspect>,
    unloadable: BTreeMap<PgId, Unloadable>,
    /// The PGs of which no copy was created, because it would lie on a lost page.
    uncreated: BTreeSet<PgId>,
}

impl LostPages {
    pub fn is_empty(&self) -> bool {
        self.suspects.is_empty() && self.unloadable.is_empty()
    }

    /// How many pages and logs count as lost.
    pub fn count(&self) -> usize {
        self.pages().count() + self.lost_logs().count()
    }

    /// Notes a failed read. Returns true if the page counts as lost from now on.
    pub fn note(&mut self, page: LostPage, error: &ReadError, read: FailedRead) -> bool {
        let number = page.number();
        if self.suspects.len() >= PAGES_MAX && !self.suspects.contains_key(&number) {
            return false;
        }

        let new = Suspect { page, failures: 0, users: BTreeSet::new(), parked: BTreeSet::new() };
        let suspect = self.suspects.entry(number).or_insert(new);
        let was_lost = suspect.is_lost();
        match read {
            FailedRead::Probe => suspect.failures = FAILURES_MIN.min(suspect.failures + 1),
            FailedRead::ForPg(pg) => drop(suspect.users.insert(pg)),
            FailedRead::Other => {}
        }
        if matches!(error, ReadError::Metadata { error: None, .. }) {
            suspect.failures = FAILURES_MIN;
        }
        suspect.is_lost() && !was_lost
    }

    /// Keeps `pg` from being loaded while the page that `error` names is lost. Returns false if that is not tracked.
    pub fn park(&mut self, pg: PgId, error: &ReadError) -> bool {
        let ReadError::Metadata { page, .. } = error else { return false };
        self.suspects.get_mut(page).is_some_and(|suspect| suspect.parked.insert(pg))
    }

    pub fn is_parked(&self, pg: PgId) -> bool {
        self.suspects.values().any(|suspect| suspect.parked.contains(&pg))
    }

    /// Forgets the pages that can be read after all.
    pub fn retain(&mut self, is_still_lost: impl Fn(&LostPage) -> bool) {
        self.suspects.retain(|_, suspect| is_still_lost(&suspect.page));
    }

    /// Notes a failed attempt to load a PG that fixes `bits` bits of the hash.
    pub fn note_load_failure(&mut self, pg: PgId, bits: u32) {
        let new = Unloadable { hashes: hashes(pg, bits), failures: 0 };
        let log = self.unloadable.entry(pg).or_insert(new);
        log.failures = FAILURES_MIN.min(log.failures + 1);
    }

    pub fn note_loaded(&mut self, pg: PgId) {
        self.unloadable.remove(&pg);
    }

    pub fn note_uncreated(&mut self, pg: PgId) {
        self.uncreated.insert(pg);
    }

    pub fn take_uncreated(&mut self) -> BTreeSet<PgId> {
        std::mem::take(&mut self.uncreated)
    }

    pub fn uncreated(&self) -> impl Iterator<Item = PgId> {
        self.uncreated.iter().copied()
    }

    /// The pages that count as lost.
    pub fn pages(&self) -> impl Iterator<Item = &LostPage> {
        self.suspects.values().filter(|suspect| suspect.is_lost()).map(|suspect| &suspect.page)
    }

    /// The pages that are to be read again before they do.
    pub fn doubtful(&self) -> impl Iterator<Item = &LostPage> {
        self.suspects.values().filter(|suspect| !suspect.is_lost()).map(|suspect| &suspect.page)
    }

    fn lost_logs(&self) -> impl Iterator<Item = &Unloadable> {
        self.unloadable.values().filter(|log| log.failures == FAILURES_MIN)
    }

    /// Whether the page that `error` names counts as lost, is in doubt (`Some(false)`), or neither.
    pub fn is_lost(&self, error: &ReadError) -> Option<bool> {
        let ReadError::Metadata { page, .. } = error else { return None };
        self.suspects.get(page).map(Suspect::is_lost)
    }

    /// Whether the damage that is known so far reaches into a PG that fixes `bits` bits of the hash.
    pub fn affects(&self, pg: PgId, bits: u32) -> bool {
        let range = hashes(pg, bits);
        self.suspects.values().any(|suspect| suspect.is_lost() && suspect.reaches(&range))
            || self.lost_logs().any(|log| overlap(&log.hashes, &range))
    }

    /// Whether this OSD's copy of the PG is known to need metadata that is lost.
    pub fn damages(&self, view: &View, id: PgId) -> bool {
        let pool = || view.map.pool(id.pool).filter(|pool| id.seed < pool.pg_num);
        !self.is_empty() && pool().is_some_and(|pool| self.affects(id, pool.split_bits(id.seed)))
    }

    /// Whether the copy on `me` is damaged, and the PG has enough replicas without it. It then takes no recovery.
    pub fn is_left_out(&self, view: &View, id: PgId, me: OsdId) -> bool {
        let is_spare =
            |mapping: Mapping| !mapping.contains(me) && acting_without(&mapping, me).is_some();
        self.damages(view, id) && view.mapping(id).is_some_and(is_spare)
    }
}

/// The acting set without `me`, if that has enough replicas to serve.
pub fn acting_without(mapping: &Mapping, me: OsdId) -> Option<Vec<OsdId>> {
    let others: Vec<OsdId> =
        mapping.acting.iter().map(|m| m.osd).filter(|osd| *osd != me).collect();
    (others.len() >= mapping.copies_min().max(1)).then_some(others)
}

/// The positions of the objects of a PG that fixes `bits` bits of the hash.
fn hashes(pg: PgId, bits: u32) -> RangeInclusive<HashPosition> {
    let first = pg.seed.reverse_bits();
    let last = first | u32::MAX.checked_shr(bits).unwrap_or(0);
    (pg.pool, first)..=(pg.pool, last)
}

fn overlap(a: &RangeInclusive<HashPosition>, b: &RangeInclusive<HashPosition>) -> bool {
    a.start() <= b.end() && b.start() <= a.end()
}
