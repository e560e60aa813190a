//! An unaligned write needs the old contents of its first and last block. They are read when it arrives, together with
//! those of the other writes to its object, and only that object waits for them.
//!
//! The store gives up the rest of an edge block that is unreadable or corrupt. So no OSD submits
//! such a write: the primary has the block repaired first, and a replica [fetches
//! it](crate::repair::edges).

use crate::client_op::{ClientOp, EdgeCheck};
use crate::context::PgContext;
use crate::ops::Change;
use messenger::messages::op::OpCode;
use seastore::{EdgeMiss, Miss, Store};
use types::HObject;
use types::node::BLOCK_SIZE;

const BLOCK: u64 = BLOCK_SIZE as u64;

/// The edges of further operations of one request are not read before it is executed.
const OPS_MAX: usize = 16;

/// The changes whose edges are read together. The store stages four times as many blocks, so none
/// of them pushes out another.
const BATCH: usize = 128;

/// What a write has waited for may leave the cache before it runs. After this many waits for one
/// batch, that is left to the store's queue.
const WAITS_MAX: u8 = 8;

/// Fails if a block of the current batch is `unread`, unless the write has waited too often.
fn wait_for(unread: Option<Miss>, progress: &mut EdgeCheck) -> Result<(), EdgeMiss> {
    let Some(miss) = unread.filter(|_| progress.waits < WAITS_MAX) else { return Ok(()) };
    progress.waits += 1;
    Err(EdgeMiss::Unread(miss))
}

/// Begins to read the edge blocks of `op`, and returns the miss of the last one.
pub fn prefetch(cx: &mut PgContext<'_>, op: &ClientOp) -> Option<Miss> {
    if op.edges != EdgeCheck::default() {
        return None;
    }
    let mut miss = None;
    for write in op.request.ops.iter().take(OPS_MAX) {
        if matches!(write.code, OpCode::WRITE | OpCode::ZERO | OpCode::WRITE_SAME) {
            let extent = write.extent();
            let range = extent.offset..extent.offset.saturating_add(extent.length);
            miss = cx.store.inner_mut().prefetch_edges(&op.request.object, range).or(miss);
        }
    }
    miss
}

/// Fails unless the old bytes that `changes` leave in their edge blocks have been read, and then
/// begins to read the next batch of them. It ignores the blocks at the offsets `given_up`.
pub fn check(
    store: &mut Store,
    object: &HObject,
    changes: &[Change],
    given_up: &[u64],
    progress: &mut EdgeCheck,
) -> Result<(), EdgeMiss> {
    let mut unread = None;
    let is_aligned = |offset: u64| offset.is_multiple_of(BLOCK);
    // The stored bytes from here on have been cut off.
    let mut kept_end = u64::MAX;
    for (index, change) in changes.iter().enumerate() {
        let batch = (index / BATCH) as u16;
        if batch > progress.batches {
            wait_for(unread.take(), progress)?;
            *progress = EdgeCheck { batches: batch, waits: 0 };
        }

        let is_checked = batch < progress.batches;
        let range = match change {
            Change::Write { offset, data } => *offset..offset.saturating_add(data.len() as u64),
            Change::Zero { offset, len } => *offset..offset.saturating_add(*len),
            Change::Truncate { size } => {
                let is_rewritten = rewrites_end(&changes[index + 1..], *size);
                if is_rewritten && *size < kept_end {
                    // The store would wait for a bad block, although nothing of it stays.
                    match store.load_kept_edges(object, *size..*size) {
                        Ok(()) => {}
                        Err(EdgeMiss::Unread(miss)) => unread = Some(miss),
                        Err(EdgeMiss::Bad { offset, .. }) => store.give_up_edge(object, offset),
                    }
                }
                let end = if is_rewritten { size - size % BLOCK } else { *size };
                kept_end = kept_end.min(end);
                end..end
            }
            // Later changes find other blocks than those that are stored now.
            Change::Remove | Change::CopyOf { .. } => break,
            _ => continue,
        };

        // An edge at 0 needs no block.
        let start = if range.start - range.start % BLOCK < kept_end { range.start } else { 0 };
        let end = if range.end < kept_end { range.end } else { 0 };
        let unless_given_up =
            |edge: u64| if given_up.contains(&(edge - edge % BLOCK)) { 0 } else { edge };
        let range = unless_given_up(start)..unless_given_up(end);
        if !is_checked && !is_aligned(range.start | range.end) {
            match store.load_kept_edges(object, range) {
                Ok(()) => {}
                Err(EdgeMiss::Unread(miss)) => unread = Some(miss),
                bad => return bad,
            }
        }
    }

    wait_for(unread, progress)
}

/// Whether one of `changes` replaces all of the last block of an object of this size, as in a
/// `write_full`. The search ends at the next truncation, so that all searches take one pass.
fn rewrites_end(changes: &[Change], size: u64) -> bool {
    let last_block = size - size % BLOCK;
    let mut own = changes.iter().take_while(|change| !matches!(change, Change::Truncate { .. }));
    own.any(|change| match change {
        Change::Write { offset, data } => {
            *offset <= last_block && offset.saturating_add(data.len() as u64) >= size
        }
        _ => false,
    })
}
