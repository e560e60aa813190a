//! What a shard knows of its pages of metadata that cannot be read, and how far their repair has come.
//! `recovery/rebuild.rs` acts on it. docs/design/0009-scrub.md

use crate::map::View;
use crate::pg::MapView;
use crate::pg::interval::Mapping;
use seastore::{DependentSearch, HashPosition, LostPage, ReadError};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use types::{HObject, OsdId, PgId};

/// A device that has lost more pages has to be replaced. Further ones are errors of whoever reads them.
const PAGES_MAX: usize = 64;

/// A page counts as lost when this many reads, a tick apart, have failed. One wrong checksum is enough.
const FAILURES_MIN: u32 = 4;

#[derive(Debug)]
struct Suspect {
    page: LostPage,
    failures: u32,
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub enum RebuildStage {
    #[default]
    Idle,
    /// The objects that depend on the pages are being looked for.
    Searching(DependentSearch),
    /// All of them are known. Their PGs are being handed over to other replicas.
    HandingOver,
    /// This OSD has given up its copies of those PGs, and the store has yet to drop the pages.
    GivenUp,
    /// It has, and waits for the checkpoint.
    Dropping,
}

#[derive(Debug, Default)]
pub struct LostPages {
    suspects: BTreeMap<u32, Suspect>,
    /// Objects whose omap or block map is damaged.
    objects: BTreeSet<HObject>,
    pub stage: RebuildStage,
}

impl LostPages {
    pub fn is_empty(&self) -> bool {
        self.suspects.is_empty()
    }

    /// Notes a failed read. Returns true if the page counts as lost from now on.
    pub fn note(&mut self, page: LostPage, error: &ReadError, is_probe: bool) -> bool {
        let is_full =
            self.suspects.len() >= PAGES_MAX && !self.suspects.contains_key(&page.number());
        if is_full || self.is_past_return() {
            return false;
        }
        let suspect = self.suspects.entry(page.number()).or_insert(Suspect { page, failures: 0 });
        let before = suspect.failures;
        suspect.failures = match error {
            ReadError::Metadata { error: None, .. } => FAILURES_MIN,
            _ => (before + u32::from(is_probe)).min(FAILURES_MIN),
        };
        let is_new = before < FAILURES_MIN && suspect.failures == FAILURES_MIN;
        if is_new {
            self.stage = RebuildStage::Searching(DependentSearch::default());
        }
        is_new
    }

    /// Forgets the pages that can be read after all, and everything that followed from them.
    pub fn retain(&mut self, is_still_lost: impl Fn(&LostPage) -> bool) {
        if self.is_past_return() {
            return;
        }
        let before = self.pages().count();
        self.suspects.retain(|_, suspect| is_still_lost(&suspect.page));
        let left = self.pages().count();
        if left < before {
            self.objects.clear();
            self.stage = if left > 0 {
                RebuildStage::Searching(DependentSearch::default())
            } else {
                RebuildStage::Idle
            };
        }
    }

    /// Copies of PGs have been given up, so the repair has to go on to its end.
    pub fn is_past_return(&self) -> bool {
        matches!(self.stage, RebuildStage::GivenUp | RebuildStage::Dropping)
    }

    /// The pages that count as lost.
    pub fn pages(&self) -> impl Iterator<Item = &LostPage> {
        let lost = self.suspects.values().filter(|suspect| suspect.failures == FAILURES_MIN);
        lost.map(|suspect| &suspect.page)
    }

    /// The pages that are to be read again before they do.
    pub fn doubtful(&self) -> impl Iterator<Item = &LostPage> {
        let doubtful = self.suspects.values().filter(|suspect| suspect.failures < FAILURES_MIN);
        doubtful.map(|suspect| &suspect.page)
    }

    /// Whether the page that `error` names counts as lost, is in doubt (`Some(false)`), or neither.
    pub fn is_lost(&self, error: &ReadError) -> Option<bool> {
        let ReadError::Metadata { page, .. } = error else { return None };
        self.suspects.get(page).map(|suspect| suspect.failures == FAILURES_MIN)
    }

    pub fn add_object(&mut self, object: HObject) {
        self.objects.insert(object);
    }

    pub fn objects(&self) -> impl Iterator<Item = &HObject> {
        self.objects.iter()
    }

    /// Whether the damage that is known so far reaches into a PG that fixes `bits` bits of the hash.
    pub fn affects(&self, pg: PgId, bits: u32) -> bool {
        let first = pg.seed.reverse_bits();
        let last = first | u32::MAX.checked_shr(bits).unwrap_or(0);
        let range: RangeInclusive<HashPosition> = (pg.pool, first)..=(pg.pool, last);
        let overlaps =
            |lost: RangeInclusive<_>| lost.start() <= range.end() && range.start() <= lost.end();
        self.objects.iter().any(|o| range.contains(&(o.pool, o.hash_reversed())))
            || self.pages().filter_map(LostPage::onodes).any(overlaps)
    }

    /// Whether this OSD's copy of the PG depends on a lost page.
    pub fn damages(&self, view: &View, id: PgId) -> bool {
        let pool = || view.map.pool(id.pool).filter(|pool| id.seed < pool.pg_num);
        !self.is_empty() && pool().is_some_and(|pool| self.affects(id, pool.split_bits(id.seed)))
    }

    /// Whether a new copy of the PG on `me` has to wait for the repair, because it would write to a lost page.
    pub fn blocks_creation(&self, view: &View, id: PgId, me: OsdId) -> bool {
        let has_others = || view.mapping(id).is_some_and(|m| acting_without(&m, me).is_some());
        self.damages(view, id) && (self.is_past_return() || has_others())
    }
}

/// The acting set without `me`, if that has enough replicas to serve.
pub fn acting_without(mapping: &Mapping, me: OsdId) -> Option<Vec<OsdId>> {
    let others: Vec<OsdId> =
        mapping.acting.iter().map(|m| m.osd).filter(|osd| *osd != me).collect();
    (mapping.announced && others.len() >= mapping.copies_min().max(1)).then_some(others)
}
