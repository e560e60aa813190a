//! Moves objects between the OSDs of a PG, for recovery, backfill and repair. The PG's state machine decides which
//! objects move ([`crate::pg`]); this module reads, sends, receives and removes them.
//!
//! * [`push`] sends an object chunk by chunk, when the [`PushQueue`] lets it. `transfer.rs` makes
//!   the chunks, and `sharing.rs` keeps clones shared.
//! * [`Receiver`] stores them, within the limits of `reservations.rs`. `arrival.rs` orders the chunks, `start.rs` decides
//!   what becomes of the old contents, and `chunk_ops.rs` makes the changes. `old_blocks.rs` keeps what the sender has lost.
//!   `lost_values.rs` does that for large values.
//! * [`scan`] lists a PG for backfill, and removes the objects that should not be there.
//! * [`Damage`] leaves the PGs that need a lost page of metadata to other replicas.

mod arrival;
mod chunk_ops;
pub mod damage;
mod lost_values;
mod old_blocks;
pub mod push;
mod queue;
mod receiver;
mod reservations;
pub mod scan;
mod sharing;
mod start;
mod transfer;

use crate::context::Context;
use crate::pg::changed;
use crate::repair::BLOCK;
pub use damage::Damage;
pub use queue::PushQueue;
pub use receiver::Receiver;

/// Keeps the PGs' records of changes within this shard's part of their memory.
pub fn limit_changes(cx: &mut Context<'_>) {
    let bytes_max = changed::OSD_BYTES_MAX.get() / usize::from(cx.store.shards);
    changed::limit(cx.pgs.values_mut().map(|slot| &mut **slot), bytes_max);
}

/// How many objects a shard pushes to recovery targets at a time: 8 times `osd_max_backfills`, or only that number while
/// the core has clients.
fn pushes_max<A, O>(cx: &Context<'_, A, O>) -> usize {
    cx.settings.backfills * if cx.has_clients() { 1 } else { 8 }
}
