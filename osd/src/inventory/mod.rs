//! What a copy of a PG knows about its objects without reading them: their usage, and the state of its clone index.
//!
//! Every write keeps both up to date. `crate::audit` establishes them where they are unknown, and checks them after scrubs.

pub mod check;
pub mod clone_index;
pub mod namespaces;
pub mod tally;

use crate::ops::usage::{Usage, UsageChange};
use crate::pg::totals::Totals;
use maps::PgPool;
use maps::quotas::{NamespaceId, Quotas};
use maps::snaps::SnapSet;
use namespaces::Namespaces;
use tally::Tally;
use types::HObject;

#[derive(Debug, Default)]
pub struct Inventory {
    /// The usage, if it is known to be true now. Only a primary follows it.
    exact: Option<Usage>,
    /// The usage that was last reported, which may be outdated.
    reported: Usage,
    /// Only a primary has this, and only while namespaces of its pool have quotas.
    pub namespaces: Option<Box<Namespaces>>,
    /// The clone index covers all objects.
    pub is_indexed: bool,
    /// The snapshots whose keys are to be removed from the index.
    pub stale: SnapSet,
    /// A scrub has ended since the last audit began.
    pub is_audit_due: bool,
    /// The audit in progress. It is dropped, and begins again, when objects change in a way that it cannot follow.
    pub tally: Option<Box<Tally>>,
}

impl Inventory {
    pub fn exact(&self) -> Option<Usage> {
        self.exact
    }

    /// The usage, or the last one that was reported while the PG is counted again.
    pub fn latest(&self) -> Usage {
        self.exact.unwrap_or(self.reported)
    }

    /// Returns the usage to report to the monitor: `known`, or else the last one.
    pub fn report(&mut self, known: Option<Usage>) -> Usage {
        self.reported = known.unwrap_or(self.reported);
        self.reported
    }

    /// Replaces the usage, and drops any audit in progress.
    pub fn start_from(&mut self, known: Option<Usage>) {
        self.is_audit_due |= self.tally.take().is_some();
        self.exact = known;
        if let Some(namespaces) = &mut self.namespaces {
            namespaces.start_from(None, None);
        }
    }

    /// What the log entry with this version records, in a PG that fixes `bits` bits of the hash.
    #[inline]
    pub fn take_totals(&mut self, bits: u8, version: u64) -> Option<Totals> {
        let usage = self.exact?;
        let namespaces = self.namespaces.as_mut().and_then(|all| all.take_checkpoint(version));
        Some(Totals { namespaces, ..usage.to_totals(bits) })
    }

    /// Takes the quotas of `pool`, which only a primary passes. Returns whether a report is due.
    pub fn follow_quotas(&mut self, pool: Option<&PgPool>) -> bool {
        let Some(pool) = pool.filter(|pool| Quotas::exist_in(pool)) else {
            self.namespaces = None;
            return false;
        };
        self.namespaces.get_or_insert_default().follow(pool)
    }

    /// Whether the namespace of `object` has reached its quota.
    #[inline]
    pub fn is_over_quota(&self, object: &HObject) -> bool {
        self.namespaces.as_ref().is_some_and(|all| all.quotas().full.contains_name(&object.nspace))
    }

    pub fn is_full(&self, namespace: NamespaceId) -> bool {
        self.namespaces.as_ref().is_some_and(|all| all.quotas().full.contains(namespace))
    }

    /// Objects change in a way that is not counted.
    pub fn forget(&mut self) {
        self.start_from(None);
    }

    /// The PG has gained the objects of others. The index lacks their keys, except those that an earlier split has left
    /// here. These may be about to be removed as stale, and are needed again.
    pub fn on_merged(&mut self) {
        (self.is_indexed, self.stale) = (false, SnapSet::default());
    }

    /// Adjusts the usage for a change of `object`.
    pub fn note(&mut self, object: &HObject, change: UsageChange) {
        if let Some(usage) = &mut self.exact {
            *usage = usage.plus(change.after).minus(change.before);
        }
        if let Some(namespaces) = &mut self.namespaces {
            namespaces.note(object, change);
        }
        if let Some(tally) = &mut self.tally {
            tally.note(object, change);
        }
    }

    /// A key of this snapshot is added to the index, so the snapshot's keys have to stay.
    pub fn note_indexed(&mut self, snap: u64) {
        self.stale.remove(snap, 1);
        if let Some(tally) = &mut self.tally {
            tally.unused.remove(snap, 1);
        }
    }
}
