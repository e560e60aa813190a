//! Finds the log entry of a request, so that a resent write is not executed twice.
//!
//! Nearly every request is new, and has a higher transaction ID than all that its client has in the log. An upper bound
//! answers those lookups. The hash table costs several cache misses per entry, so it catches up with the log only when
//! a lookup needs it. On a replica none does.

use super::log::Entry;
use std::cell::RefCell;
use std::collections::VecDeque;
use types::{FixedMap, ReqId};

/// Clients share this many bounds. A client whose bound another one has raised uses the hash table.
const BOUNDS: usize = 8;

/// The highest transaction IDs of some clients in two periods, so that the ID of a client that has left expires.
#[derive(Debug, Clone, Copy, Default)]
struct Bound {
    current: u64,
    previous: u64,
}

/// The newest version of each request, among the entries up to `head`.
#[derive(Debug, Clone, Default)]
struct Table {
    /// Clients choose these keys. The log's length bounds the cost of collisions.
    versions: FixedMap<ReqId, u64>,
    head: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct RequestIndex {
    bounds: [Bound; BOUNDS],
    /// The last version of the previous period.
    previous_end: u64,
    table: RefCell<Table>,
}

fn bound_of(reqid: &ReqId) -> usize {
    reqid.name.num as usize % BOUNDS
}

impl RequestIndex {
    pub fn of(entries: &VecDeque<Entry>) -> Self {
        let mut index = Self::default();
        entries.iter().for_each(|entry| index.on_append(entry));
        index
    }

    pub fn on_append(&mut self, entry: &Entry) {
        let bound = &mut self.bounds[bound_of(&entry.reqid)];
        bound.current = bound.current.max(entry.reqid.tid);
    }

    /// Forgets the oldest entry of a log that ends at `head`.
    pub fn on_trim(&mut self, entry: &Entry, head: u64) {
        let (table, version) = (self.table.get_mut(), entry.version.version);
        if version <= table.head && table.versions.get(&entry.reqid) == Some(&version) {
            table.versions.remove(&entry.reqid);
        }
        if version >= self.previous_end {
            self.bounds = self.bounds.map(|bound| Bound { current: 0, previous: bound.current });
            self.previous_end = head;
        }
    }

    /// Returns the version of the newest of the log's `entries` that belongs to this request.
    pub fn find(&self, reqid: &ReqId, entries: &VecDeque<Entry>) -> Option<u64> {
        let Bound { current, previous } = self.bounds[bound_of(reqid)];
        if reqid.tid > current.max(previous) || *reqid == ReqId::default() {
            return None;
        }
        let mut table = self.table.borrow_mut();
        let missing = entries.back()?.version.version - table.head;
        for entry in entries.range(entries.len().saturating_sub(missing as usize)..) {
            table.head = entry.version.version;
            table.versions.insert(entry.reqid, entry.version.version);
        }
        table.versions.get(reqid).copied()
    }
}
