//! The limits of what a client has in flight. Further operations wait in the objecter.

use std::collections::BTreeMap;
use types::bound::Bound;

const BYTES: Bound = Bound { name: "objecter.bytes_in_flight", value: 100 << 20, least: 32 << 10 };
const OPS: Bound = Bound { name: "objecter.ops_in_flight", value: 1024, least: 8 };
/// An allowance for the headers and names of one operation in a send queue.
const HEADER_BYTES: usize = 1024;

#[derive(Debug, Clone, Copy)]
pub(super) struct InFlightLimits {
    ops: Bound,
    bytes: Bound,
}

impl InFlightLimits {
    pub const DEFAULT: Self = Self { ops: OPS, bytes: BYTES };

    /// Reads Ceph's options, in which 0 means no limit. An invalid value leaves the default.
    pub fn from_options(options: &BTreeMap<String, String>) -> Self {
        let read = |name: &str, default: Bound| {
            let normal = |text: &String| types::options::find(name)?.normal(text).ok();
            let value = match options.get(name).and_then(normal).map(|text| text.parse()) {
                Some(Ok(0)) => usize::MAX,
                Some(Ok(value)) => value,
                Some(Err(_)) | None => default.value,
            };
            Bound { value, least: default.least.min(value), ..default }
        };
        Self {
            ops: read("objecter_inflight_ops", OPS),
            bytes: read("objecter_inflight_op_bytes", BYTES),
        }
    }

    /// Whether an operation may join `ops` others. `bytes` includes its own, and a single operation may have any size.
    pub fn admit(&self, ops: usize, bytes: usize) -> bool {
        !self.ops.is_reached_by(ops) && (ops == 0 || !self.bytes.is_exceeded_by(bytes))
    }

    /// Returns what a session must be able to queue, because all operations may go to one OSD.
    pub fn queue_bytes(&self) -> usize {
        self.ops.value.saturating_mul(HEADER_BYTES).saturating_add(self.bytes.value)
    }
}
