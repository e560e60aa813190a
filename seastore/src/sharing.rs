//! Free segments move to the shard that needs them. docs/design/0003-seastore.md#shared-segments
//!
//! Every segment has at most one owner, and each shard records in its own journal which segments it
//! owns. One [`Broker`] per device learns how much space each shard has, asks those with a surplus to
//! release free segments, and grants them to those that run low. Shards and broker exchange only the
//! messages below, so shards on different cores share no memory.
//!
//! Invariants:
//!
//! 1. A shard reports segments as released only when that is durable, and a later durable record says so.
//! 2. A shard writes to a granted segment only when its acquisition is durable.
//! 3. A crash between the two leaves a segment without an owner. The broker grants such segments only
//!    after every shard of the group has joined.
//!
//! The caller passes [`crate::Store::take_broker_message`] to [`Broker::on_message`], and what that
//! returns to [`crate::Store::on_broker_message`], in order and without loss.

mod broker;
mod exchange;
mod owners;

pub use broker::Broker;
pub(crate) use exchange::{Exchange, owned_segments};
pub use owners::{Owners, TwoOwners};

use crate::report::Usage;

/// Segments that one message and one journal change name, at most.
const BATCH_MAX: u32 = 512;

/// How much space a shard has and needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Balance {
    usage: Usage,
    /// Blocks that it can still store, counting the segments that are arriving or leaving.
    headroom: i64,
    /// Segments that it could release.
    spare: u32,
    /// The headroom that a waiting transaction needs.
    wanted: Option<i64>,
    /// Segments that it has been granted since the mount.
    received: u64,
}

/// From a shard to the broker. Segments have the numbers that the whole group uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ToBroker {
    /// The first message after a mount.
    Joined { owned: Vec<u32>, balance: Balance },
    /// The balance has changed noticeably.
    Balance(Balance),
    /// The answer to [`ToShard::Release`], with any number of segments up to the one requested.
    Released { segments: Vec<u32>, balance: Balance },
}

/// From the broker to a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ToShard {
    /// A request for up to `count` segments. No other follows before the answer.
    Release { count: u32 },
    /// These segments have no owner and are the shard's to acquire.
    Grant { segments: Vec<u32> },
    /// The usage of the other shards of the group, and how many segments they could provide.
    Others { usage: Usage, obtainable: u32 },
}

/// Whether `new` differs from `old` by more than a 64th, and by more than `least`.
fn differs(old: u64, new: u64, least: u64) -> bool {
    old.abs_diff(new) > (old.min(new) / 64).max(least)
}

/// Whether the change from `old` to `new` is worth a message. The steps shrink as the available space
/// does, so a nearly full device is known precisely.
fn usage_differs(old: Usage, new: Usage) -> bool {
    const BYTES_MIN: u64 = 32 << 10;
    old.capacity != new.capacity
        || differs(old.available, new.available, BYTES_MIN)
        || old.used.abs_diff(new.used) > (new.available / 64).max(BYTES_MIN)
}
