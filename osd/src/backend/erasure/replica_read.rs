//! Reads at a log position that is not the primary. docs/design/0015-erasure-coding.md#reads
//!
//! Such a replica has the layout and the overlay, and one chunk of each stripe. It serves a read for which that is enough,
//! and asks no other OSD. A chunk never changes, so one that has the layout's tag has the right bytes.

use super::holder::object_of;
use super::primary::encoded;
use crate::client_op::ClientOp;
use crate::context::{PgContext, ReadId, ReadResult, ReadTarget};
use crate::ops::layout::{Layout, relative};
use crate::ops::{DataRange, OpOutcome, Piece};
use seastore::{Miss, ReadError};
use std::ops::Range;
use types::HObject;

/// The chunk that has all of `range`, which is live, and the range's offset in it.
fn locate(
    cx: &PgContext<'_>,
    (object, layout): (&HObject, &Layout),
    range: &Range<u64>,
) -> Option<(HObject, u64)> {
    let [stripe] = layout.stripes_in(range) else { return None };
    let (code, chunks) = (super::code_of(cx.view.map.pool(object.pool)?)?, encoded(object, stripe));
    let (wanted, span) = (relative(range, &layout.span(stripe.index)), chunks.chunk_span(code));
    let index = wanted.start / span;
    if wanted.end > (index + 1) * span {
        return None;
    }
    let position = code.position_of(index as usize) as u8;
    Some((object_of(object.pool, chunks.chunk(position)), u64::from(wanted.start % span)))
}

/// Cuts the ranges of a reply into those of the overlay and those of local chunks. Returns false if some are elsewhere.
pub fn divide(cx: &PgContext<'_>, op: &ClientOp, outcomes: &mut [OpOutcome]) -> Result<bool, Miss> {
    let Some(layout) = op.layout.as_deref() else { return Ok(true) };
    let piece_of = |range: Range<u64>| {
        let len = range.end - range.start;
        (len > 0).then_some(Piece::Object(DataRange { offset: range.start, len }))
    };
    for outcome in outcomes {
        for piece in std::mem::take(&mut outcome.output) {
            let Piece::Object(DataRange { offset, len }) = piece else {
                outcome.output.push(piece);
                continue;
            };
            let mut rest = offset..offset + len;
            for live in layout.live_in(rest.clone()) {
                let Some((chunk, at)) = locate(cx, (&op.request.object, layout), &live) else {
                    return Ok(false);
                };
                let stored = cx.store.stat(&chunk)?;
                if stored.is_none_or(|stored| stored.size < at + (live.end - live.start)) {
                    return Ok(false);
                }
                outcome.output.extend(piece_of(rest.start..live.start));
                rest.start = live.end;
                outcome.output.extend(piece_of(live));
            }
            outcome.output.extend(piece_of(rest));
        }
    }
    Ok(true)
}

/// Reads a range that [`divide`] has found in a local chunk.
pub fn read(
    cx: &mut PgContext<'_>,
    (op, layout): (&ClientOp, &Layout),
    id: ReadId,
    range: Range<u64>,
) -> Option<ReadResult> {
    let Some((chunk, at)) = locate(cx, (&op.request.object, layout), &range) else {
        return Some(Err(ReadError::NotFound));
    };
    let (len, target) = (range.end - range.start, ReadTarget::Request(op.pg, id));
    cx.store.read_for_client(&chunk, (at, len), op.will_need(), target, cx.out)
}
