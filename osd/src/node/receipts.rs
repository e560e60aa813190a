//! Receipts for fenced writes that were refused after their wait in the scheduler.
//!
//! Such a write expires after a few seconds, and its client submits it again. At the end of a long queue it would expire each
//! time. The refused attempt has paid for the write, so the next one starts at once.

use crate::client_op::ClientOp;
use messenger::messages::fence::{Fence, REFUSED};
use std::collections::BTreeMap;
use std::hash::Hasher;
use std::time::Duration;
use twox_hash::XxHash64;
use types::Instant;
use types::node::{ConnId, CoreId};

/// This outlasts a gateway's wait for its host's keep-alive.
const LIFETIME: Duration = Duration::from_secs(60);
const RECEIPTS_MAX: usize = 32_768;

/// The connection, and a hash of the object's name and of the operations without their data.
type Key = (CoreId, ConnId, u64);

/// The bytes of data for which each write has paid, and when its receipt ends.
#[derive(Debug, Default)]
pub(super) struct Receipts(BTreeMap<Key, (u64, Instant)>);

impl Receipts {
    pub fn add(&mut self, now: Instant, op: &ClientOp, paid: u64) {
        if op.reply.result == REFUSED
            && self.0.len() < RECEIPTS_MAX
            && let Some(key) = key_of(op)
        {
            self.0.insert(key, (paid, now + LIFETIME));
        }
    }

    /// Whether `op`, which has `bytes` of data, has been paid for. That holds only once.
    #[inline]
    pub fn redeem(&mut self, op: &ClientOp, bytes: u64) -> bool {
        !self.0.is_empty()
            && key_of(op).and_then(|key| self.0.remove(&key)).is_some_and(|(paid, _)| bytes <= paid)
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.0.retain(|_, (_, until)| now < *until);
    }
}

fn key_of(op: &ClientOp) -> Option<Key> {
    let ops = &op.request.ops;
    Fence::of(ops)?;
    let mut hasher = XxHash64::default();
    hasher.write(op.request.object.name.as_bytes());
    ops[1..].iter().for_each(|op| hasher.write(&op.args));
    Some((op.origin.core, op.origin.conn, hasher.finish()))
}
