//! What a client has in flight, and the limits of that. Further operations wait in the objecter.

use crate::op::ObjectOp;
use messenger::messages::op::OP_SIZE;
use std::collections::BTreeMap;
use types::bound::Bound;

const BYTES: Bound = Bound { name: "objecter.bytes_in_flight", value: 100 << 20, least: 32 << 10 };
const OPS: Bound = Bound { name: "objecter.ops_in_flight", value: 1024, least: 8 };
/// An allowance for the headers and names of one operation in a send queue.
const HEADER_BYTES: usize = 1024;

/// The bytes that an operation counts for: its inputs, and the headers beyond their allowance.
#[inline]
pub(super) fn bytes_of(op: &ObjectOp) -> usize {
    let locator = op.object.locator();
    let names = op.object.name().len() + locator.key.len() + locator.nspace.len();
    let headers = names + OP_SIZE * op.ops.len() + size_of_val(&op.snapc.snaps[..]);
    let inputs: usize = op.ops.iter().map(|op| op.input.len()).sum();
    inputs + headers.saturating_sub(HEADER_BYTES)
}

/// The operations that are on sessions.
#[derive(Debug)]
pub(super) struct InFlight {
    ops: usize,
    bytes: usize,
    ops_max: Bound,
    bytes_max: Bound,
}

impl Default for InFlight {
    fn default() -> Self {
        Self { ops: 0, bytes: 0, ops_max: OPS, bytes_max: BYTES }
    }
}

impl InFlight {
    /// Reads Ceph's options, in which 0 means no limit. An invalid value leaves the default.
    pub fn set_limits(&mut self, options: &BTreeMap<String, String>) {
        let read = |name: &str, default: Bound| {
            let normal = |text: &String| types::options::find(name)?.normal(text).ok();
            let value = match options.get(name).and_then(normal).map(|text| text.parse()) {
                Some(Ok(0)) => usize::MAX,
                Some(Ok(value)) => value,
                Some(Err(_)) | None => default.value,
            };
            Bound { value, least: default.least.min(value), ..default }
        };
        self.ops_max = read("objecter_inflight_ops", OPS);
        self.bytes_max = read("objecter_inflight_op_bytes", BYTES);
    }

    pub fn ops(&self) -> usize {
        self.ops
    }

    /// Whether an operation of `bytes` may be sent. A single one may have any size.
    pub fn has_room_for(&self, bytes: usize) -> bool {
        !self.ops_max.is_reached_by(self.ops)
            && (self.ops == 0 || !self.bytes_max.is_exceeded_by(self.bytes + bytes))
    }

    pub fn add(&mut self, bytes: usize) {
        self.ops += 1;
        self.bytes += bytes;
    }

    pub fn remove(&mut self, bytes: usize) {
        self.ops -= 1;
        self.bytes -= bytes;
        debug_assert!(self.ops > 0 || self.bytes == 0, "{} bytes of no operation", self.bytes);
    }

    /// Returns what a session must be able to queue, because all operations may go to one OSD.
    pub fn queue_bytes(&self) -> usize {
        self.ops_max.value.saturating_mul(HEADER_BYTES).saturating_add(self.bytes_max.value)
    }
}
