//! The requests that wait for their PG to become active, for an unfound object, or behind a copy.
//!
//! That may take hours, and each request holds a part of its connection's budgets, which the client's other PGs need.
//! So requests beyond an allowance are *shed*: they are dropped at once, and their connection is reset when the wait
//! is over. Their client then resends them in order.

use crate::client_op::{ClientOp, INTERNAL, Origin};
use std::collections::{BTreeMap, VecDeque};
use types::node::{ConnId, CoreId};

/// Connections have budgets of messages too, so a request counts as at least this many bytes.
const REQUEST_BYTES_MIN: usize = 32 << 10;

#[derive(Debug, Default)]
pub struct Blocked {
    ops: VecDeque<Box<ClientOp>>,
    /// For each connection that needs a reset, an origin that holds nothing of it.
    shed: BTreeMap<(CoreId, ConnId), Origin>,
}

impl Blocked {
    pub fn of(ops: VecDeque<Box<ClientOp>>) -> Self {
        Self { ops, ..Self::default() }
    }

    pub fn push(&mut self, op: Box<ClientOp>) {
        self.ops.push_back(op);
    }

    pub fn iter(&self) -> impl Iterator<Item = &ClientOp> {
        self.ops.iter().map(|op| &**op)
    }

    /// Whether an earlier request of the client of `op` may wait for the same object.
    pub fn may_precede(&self, op: &ClientOp) -> bool {
        let is_before = |other: &ClientOp| {
            other.hash == op.hash && other.request.caller.name == op.request.caller.name
        };
        self.shed.contains_key(&(op.origin.core, op.origin.conn)) || self.iter().any(is_before)
    }

    /// Keeps the requests that fit in `allowance` bytes, and subtracts them from it. Returns the origins of the others.
    pub fn shed(&mut self, allowance: &mut usize) -> Vec<Origin> {
        let mut dropped = Vec::new();
        self.ops.retain(|op| {
            let Origin { core, conn, sender, charge, promise, .. } = op.origin;
            let bytes = if conn == INTERNAL { 0 } else { REQUEST_BYTES_MIN.max(charge + promise) };
            let Some(left) = allowance.checked_sub(bytes) else {
                // The connection of a fetch also carries the writes of other PGs.
                if !op.is_fetch() {
                    self.shed.insert((core, conn), Origin { sender, ..Origin::new(core, conn, 0) });
                }
                dropped.push(op.origin);
                return false;
            };
            *allowance = left;
            true
        });
        dropped
    }

    /// Drops the requests that no sender waits for, and returns their origins.
    pub fn drop_abandoned(&mut self, is_abandoned: impl Fn(&ClientOp) -> bool) -> Vec<Origin> {
        let dropped = self.iter().filter(|op| is_abandoned(op)).map(|op| op.origin).collect();
        self.ops.retain(|op| !is_abandoned(op));
        dropped
    }

    /// Forgets the connections that need no reset, because they fail `is_served`.
    pub fn retain_shed(&mut self, is_served: impl Fn(&Origin) -> bool) {
        self.shed.retain(|_, origin| is_served(origin));
    }

    /// Takes the connections that have to be reset before any of their requests runs.
    pub fn take_shed(&mut self) -> Vec<Origin> {
        std::mem::take(&mut self.shed).into_values().collect()
    }

    pub fn take(&mut self) -> VecDeque<Box<ClientOp>> {
        std::mem::take(&mut self.ops)
    }
}
