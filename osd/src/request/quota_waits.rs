//! Writes that wait because their namespace has reached its quota. docs/full.md#quotas
//!
//! That may take days, and Ceph's clients do not know that they should hold such writes back. So
//! the OSD drops each at once, which leaves all budgets to other tenants. When the wait is over it
//! resets the connection, and a client that is still alive resends its writes in order.

use crate::client_op::{ClientOp, INTERNAL, Origin};
use crate::ops::kinds::op_writes;
use crate::space::Claim;
use maps::quotas::NamespaceId;
use messenger::messages::op::OpCode;
use messenger::messages::osd_op::flag;
use std::collections::{BTreeMap, BTreeSet};
use types::PgId;
use types::node::{ConnId, CoreId};

/// The objects that a line tells apart. Beyond them, it counts as having a write for every object.
pub const OBJECTS_MAX: usize = 256;

type Key = (PgId, NamespaceId, CoreId, ConnId);

/// The dropped writes of one connection to one namespace of a PG.
#[derive(Debug)]
struct Line {
    /// It holds nothing of the connection.
    origin: Origin,
    hashes: BTreeSet<u32>,
}

#[derive(Debug, Default)]
pub struct QuotaWaits {
    lines: BTreeMap<Key, Line>,
}

fn key(op: &ClientOp) -> Key {
    (op.pg, NamespaceId::of(&op.request.object.nspace), op.origin.core, op.origin.conn)
}

/// Whether a write must not run in a full namespace.
pub fn exceeds_quota(op: &ClientOp, claim: Claim) -> bool {
    claim == Claim::Ordinary && !only_watches(op)
}

/// A watch takes no space, and its client would lose its locks while it waits.
fn only_watches(op: &ClientOp) -> bool {
    op.is_write() && op.request.ops.iter().all(|op| op.code == OpCode::WATCH || !op_writes(op))
}

/// Whether `op` stays behind a waiting write. The others pass it in a full pool too.
fn keeps_order(op: &ClientOp) -> bool {
    let has = |flags| op.request.flags & flags != 0;
    (op.is_write() || has(flag::RWORDERED))
        && !has(flag::FULL_TRY | flag::FULL_FORCE)
        && !only_watches(op)
        && op.origin.conn != INTERNAL
        && op.failure.is_none()
}

impl QuotaWaits {
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Notes that `op` is dropped.
    pub fn add(&mut self, op: &ClientOp) {
        let Origin { core, conn, sender, .. } = op.origin;
        let origin = Origin { sender, ..Origin::new(core, conn, 0) };
        let line = self.lines.entry(key(op)).or_insert(Line { origin, hashes: BTreeSet::new() });
        if line.hashes.len() <= OBJECTS_MAX {
            line.hashes.insert(op.hash);
        }
    }

    /// Whether `op` has to wait behind a dropped write of its connection.
    pub fn precede(&self, op: &ClientOp) -> bool {
        let has_object =
            |line: &Line| line.hashes.len() > OBJECTS_MAX || line.hashes.contains(&op.hash);
        self.lines.get(&key(op)).is_some_and(has_object) && keeps_order(op)
    }

    /// Removes the lines that pass `test`, and returns their connections, which have to be reset.
    pub fn take(&mut self, test: impl Fn(PgId, NamespaceId) -> bool) -> Vec<Origin> {
        let taken = self.lines.extract_if(.., |(pg, namespace, ..), _| test(*pg, *namespace));
        taken.map(|(_, line)| line.origin).collect()
    }

    /// Forgets the connections that have ended, which are those that fail `is_served`.
    pub fn retain(&mut self, is_served: impl Fn(&Origin) -> bool) {
        self.lines.retain(|_, line| is_served(&line.origin));
    }
}
