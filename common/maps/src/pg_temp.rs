//! The entries of `pg_temp`, which place a PG elsewhere than on its up set. docs/design/0008-failover.md#draining
//!
//! An entry names up to two sets. The *serving* set has the PG's log, while other OSDs are recovered or backfilled. The
//! *held* set takes the place of the up set, while that is missing OSDs or chunks that the PG has elsewhere.
//!
//! Ceph's clients read both as one acting set. They find the primary at its start, and resend their requests when
//! either set changes, as an OSD expects when it starts a new interval.

use crate::PgPool;

/// Ends the serving set if a held set follows. Clients skip it, as they skip any OSD that does not exist.
pub(crate) const SEPARATOR: i32 = -2;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PgTemp<'a> {
    /// Empty if the map has no entry.
    pub serving: &'a [i32],
    /// Empty if the PG is not held. In an erasure-coded pool it has an OSD or a hole for each position.
    pub held: &'a [i32],
}

impl<'a> PgTemp<'a> {
    pub fn decode(entry: &'a [i32]) -> Self {
        match entry.iter().position(|osd| *osd == SEPARATOR) {
            Some(at) => Self { serving: &entry[..at], held: &entry[at + 1..] },
            None => Self { serving: entry, held: &[] },
        }
    }

    /// The serving set if it was chosen by the primary, or nothing if it only repeats the held set.
    pub fn chosen(self, pool: &PgPool) -> &'a [i32] {
        if pool.log_osds(self.held).eq(self.serving.iter().copied()) { &[] } else { self.serving }
    }

    /// The one set that commands show, as Ceph would have it.
    pub fn shown(self, pool: Option<&PgPool>) -> &'a [i32] {
        match pool {
            Some(pool) if !pool.is_replicated() && self.chosen(pool).is_empty() => self.held,
            _ => self.serving,
        }
    }
}
