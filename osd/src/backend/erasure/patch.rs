//! Rewrites only the bad blocks of a stripe's chunks, from the other blocks of their rows.
//!
//! A holder accepts only bytes that its manifest vouches for. So a patch cannot change a chunk's
//! contents, and needs no order with other requests.

use super::gather::Gathered;
use super::holder::object_of;
use super::manifest::{BLOCK_BYTES, Check};
use super::primary::Primary;
use super::rebuild::count_recovered;
use super::repair::Digests;
use super::stripe::{Encoded, Positions, bit};
use crate::context::Context;
use crate::context::task::Io;
use crate::ops::layout::Ranges;
use crate::space::Transfer;
use bytes::Bytes;
use messenger::messages::peer::chunks::{ChunkId, Reply, Request};
use seastore::TxnOp;
use std::ops::Range;
use types::PoolId;

/// Patches every bad block that can be decoded. Returns the positions of those chunks if that has
/// made the stripe sound, and explains why those in `unreadable` could not be read.
pub async fn bad_blocks(
    primary: &Primary,
    stripe: Encoded,
    unreadable: Positions,
) -> Option<Positions> {
    // An OSD of 0.6.0 does not know the request.
    if !primary.io.with(|cx| cx.view.map.all_run_this_release()).await {
        return None;
    }

    let digests = Digests::request(primary, stripe, Positions::MAX).await?;
    let mut patched = 0;
    for (position, blocks) in &digests.bad_blocks {
        let len = stripe.chunk_len(primary.code, *position);
        let mut bad = Ranges::default();
        for start in blocks.iter().filter_map(|index| index.checked_mul(BLOCK_BYTES)) {
            bad.insert(start.min(len)..start.saturating_add(BLOCK_BYTES).min(len));
        }

        let mut is_whole = !bad.is_empty();
        for range in bad.iter() {
            is_whole &= patch(primary, stripe, *position, range).await?;
        }
        patched |= if is_whole { bit(*position) } else { 0 };
    }

    let left = (unreadable | digests.unreadable | digests.doubtful) & !patched;
    (patched != 0 && left == 0).then_some(patched)
}

/// Returns whether the range can be decoded, and `None` if an OSD is silent or refuses the patch.
async fn patch(
    primary: &Primary,
    stripe: Encoded,
    position: u8,
    range: Range<u32>,
) -> Option<bool> {
    let osd = primary.osd_at(position)?;
    let mut found = Gathered::new(primary, stripe, range.clone().into());
    found.add_any(primary, 0, |found| found.suffices(bit(position))).await;
    let Some(data) = found.decode(position) else {
        return (!found.has_silent_osd).then_some(false);
    };

    let (pg, bytes) = (primary.pg, data.len() as u64);
    let request = Request::Patch { chunk: stripe.chunk(position), offset: range.start, data };
    (primary.request(osd, request).await == Reply::Done).then_some(())?;
    primary.io.with(move |cx| count_recovered(cx, pg, 0, bytes)).await;
    Some(true)
}

/// The holder's part.
pub async fn store(io: &Io, pool: PoolId, chunk: ChunkId, offset: u32, data: Bytes) -> Reply {
    let submit = move |cx: &mut Context<'_>| {
        let (object, range) =
            (object_of(pool, chunk), offset..offset.saturating_add(data.len() as u32));
        let check = Check::load(cx.store, &object, chunk, range)?;
        // A delayed transaction may remove the chunk, which the write would create again.
        let is_accepted = cx.store.is_current()
            && cx.store.space().takes(Transfer::Recovery, data.len() as u64)
            && check.is_some_and(|check| check.vouches_for(&data));
        let write = TxnOp::Write { o: object.into(), offset: offset.into(), data: data.clone() };
        Ok((is_accepted && !data.is_empty()).then(|| cx.tasks.submit(cx, vec![write].into())))
    };

    match io.look_up(submit).await {
        Ok(Some(write)) => {
            if write.succeeded().await {
                Reply::Done
            } else {
                Reply::Failed
            }
        }
        _ => Reply::Failed,
    }
}
