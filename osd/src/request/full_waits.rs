//! Writes that wait for free space, until it appears or a map marks their pool as full.
//!
//! Such a write does not lock its object: another client must be able to read the object and to
//! delete it. Later requests of the same client for the same object wait behind it, so that they
//! keep their order.

use crate::client_op::ClientOp;
use crate::space::Claim;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{EntityName, Instant, PgId};

/// After this long the client's connection is reset. A client that is alive sends its requests again, and the write of
/// a client that has died is not applied long after its death.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A PG, an object's hash and a client.
type Key = (PgId, u32, EntityName);

/// A write that waits, and the requests behind it.
#[derive(Debug)]
pub struct Line {
    /// What the write needs.
    pub claim: Claim,
    pub bytes: u64,
    pub first: Box<ClientOp>,
    #[allow(clippy::vec_box)] // Requests are boxed everywhere else.
    behind: Vec<Box<ClientOp>>,
}

#[derive(Debug, Default)]
pub struct FullWaits {
    lines: BTreeMap<Key, Line>,
}

fn key(op: &ClientOp) -> Key {
    (op.pg, op.hash, op.request.caller.name)
}

impl Line {
    pub fn has_expired(&self, now: Instant) -> bool {
        now.since(self.first.track.stamps.received()) >= WAIT_MAX
    }
    /// In the order of their arrival.
    pub fn into_ops(self) -> impl DoubleEndedIterator<Item = Box<ClientOp>> {
        std::iter::once(self.first).chain(self.behind)
    }
}

impl FullWaits {
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub fn add(&mut self, mut op: Box<ClientOp>, claim: Claim, bytes: u64) {
        // Other requests may change the object meanwhile.
        op.fetched.clear();
        if let Some(first) = self.pass(op) {
            self.lines.insert(key(&first), Line { claim, bytes, first, behind: Vec::new() });
        }
    }

    /// Returns `op` unless it has to wait behind an earlier write.
    pub fn pass(&mut self, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
        let Some(line) = self.lines.get_mut(&key(&op)) else { return Some(op) };
        line.behind.push(op);
        None
    }

    /// Removes and returns the lines that pass `test`, the oldest first.
    pub fn take(&mut self, mut test: impl FnMut(&Line) -> bool) -> Vec<Line> {
        let taken = self.lines.extract_if(.., |_, line| test(line));
        let mut lines: Vec<Line> = taken.map(|(_, line)| line).collect();
        lines.sort_by_key(|line| line.first.track.stamps.received());
        lines
    }

    pub fn lines(&self) -> impl Iterator<Item = &Line> {
        self.lines.values()
    }

    pub fn ops(&self) -> impl Iterator<Item = &Box<ClientOp>> {
        self.lines().flat_map(|line| std::iter::once(&line.first).chain(&line.behind))
    }
}
