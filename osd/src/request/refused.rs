//! Writes that this OSD has logged as the primary and that its store has then refused.
//!
//! The refusal makes the shard reload its PGs, and the client resends the write. Running it again at once would repeat that.

use crate::client_op::ClientOp;
use crate::context::UNREADABLE;
use seastore::SubmitError;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Instant, ReqId};

/// How long a refused write is not tried again.
const HOLD: Duration = Duration::from_secs(10);

/// By request and placement hash, because the OSD's own requests all have the same ID.
#[derive(Debug, Default)]
pub struct RefusedWrites(BTreeMap<(ReqId, u32), (SubmitError, Instant)>);

impl RefusedWrites {
    pub fn add(&mut self, now: Instant, op: &ClientOp, error: SubmitError) {
        self.0.insert((op.request.reqid, op.hash), (error, now + HOLD));
    }

    /// Why the store had no space for the write, or could never take it.
    pub fn error_of(&self, op: &ClientOp) -> Option<SubmitError> {
        self.get(op).filter(|error| *error != UNREADABLE)
    }

    /// Whether the write has needed something that the device could not read.
    pub fn is_unreadable(&self, op: &ClientOp) -> bool {
        self.get(op) == Some(UNREADABLE)
    }

    fn get(&self, op: &ClientOp) -> Option<SubmitError> {
        self.0.get(&(op.request.reqid, op.hash)).map(|(error, _)| *error)
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.0.retain(|_, (_, until)| now < *until);
    }
}
