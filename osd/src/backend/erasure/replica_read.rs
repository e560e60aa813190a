//! Reads at a log position that is not the primary. docs/design/0015-erasure-coding.md#reads
//!
//! Such a replica has the layout and the overlay, and one chunk of each stripe. It serves a read for which that is enough,
//! and asks no other OSD. A chunk never changes, so one that has the layout's tag has the right bytes.
//! If they do not pass their check, the client is sent to the primary.

use super::holder::object_of;
use super::manifest::{Check, Checked};
use super::primary::encoded;
use crate::client_op::ClientOp;
use crate::context::task::Token;
use crate::context::{Action, Context, PgContext, Progress, ReadId, ReadResult, ReadTarget};
use crate::ops::layout::{Layout, relative};
use crate::ops::{DataRange, OpOutcome, Piece};
use messenger::messages::peer::chunks::ChunkId;
use seastore::{Miss, ReadError};
use std::ops::Range;
use types::{FixedMap, HObject, PgId};

/// The chunk that has all of `range`, which is live, and the range within it.
fn locate(
    cx: &PgContext<'_>,
    (object, layout): (&HObject, &Layout),
    range: &Range<u64>,
) -> Option<(ChunkId, Range<u32>)> {
    let [stripe] = layout.stripes_in(range) else { return None };
    let (code, chunks) = (super::code_of(cx.view.map.pool(object.pool)?)?, encoded(object, stripe));
    let (wanted, span) = (relative(range, &layout.span(stripe.index)), chunks.chunk_span(code));
    let index = wanted.start / span;
    if wanted.end > (index + 1) * span {
        return None;
    }
    let position = code.position_of(index as usize) as u8;
    let offset = wanted.start % span;
    Some((chunks.chunk(position), offset..offset + (wanted.end - wanted.start)))
}

/// The local object that has all of a live range and can vouch for it, and what a read of it must return.
fn local_chunk(
    cx: &PgContext<'_>,
    (object, layout): (&HObject, &Layout),
    range: &Range<u64>,
) -> Result<Option<(HObject, Check)>, Miss> {
    let Some((chunk, wanted)) = locate(cx, (object, layout), range) else { return Ok(None) };
    let stored = object_of(object.pool, chunk);
    let check = Check::load(cx.store, &stored, chunk, wanted.clone())?;
    let Some(check) = check.filter(|check| check.wanted_bytes() as usize == wanted.len()) else {
        return Ok(None);
    };

    // Only the other chunks can tell whether a hole without a manifest is a lost block.
    let (offset, len) = check.extent();
    let is_certain = check.has_manifest() || cx.store.allocated_bytes(&stored, offset, len)? >= len;
    Ok(is_certain.then_some((stored, check)))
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
                if local_chunk(cx, (&op.request.object, layout), &live)?.is_none() {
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

/// The reads of local chunks that wait for the device.
#[derive(Default)]
pub struct ReplicaReads(FixedMap<Token, InFlight>);

struct InFlight {
    pg: PgId,
    id: ReadId,
    check: Check,
}

impl ReplicaReads {
    /// Reads a range that [`divide`] has found in a local chunk.
    pub fn start(
        &mut self,
        cx: &mut PgContext<'_>,
        (op, layout): (&ClientOp, &Layout),
        id: ReadId,
        range: Range<u64>,
    ) -> Option<ReadResult> {
        let Ok(Some((stored, check))) = local_chunk(cx, (&op.request.object, layout), &range)
        else {
            return Some(Err(ReadError::NotFound));
        };

        let token = cx.tasks.next_number();
        let target = ReadTarget::Call(token);
        match cx.store.read_for_client(&stored, check.extent(), op.will_need(), target, cx.out) {
            Some(result) => Some(verified(&check, result)),
            None => {
                self.0.insert(token, InFlight { pg: op.pg, id, check });
                None
            }
        }
    }

    /// Takes what the store has read. Returns it if it is not for a replica's client.
    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        token: Token,
        result: ReadResult,
    ) -> Option<ReadResult> {
        let Some(InFlight { pg, id, check }) = self.0.remove(&token) else { return Some(result) };
        cx.defer(Action::Progress(pg, Progress::Read(id, Box::new(verified(&check, result)))));
        None
    }
}

fn verified(check: &Check, result: ReadResult) -> ReadResult {
    match check.apply(result?, Vec::new()) {
        Checked::Sound(data) => Ok(data),
        Checked::Flawed(_) => Err(ReadError::NotFound),
    }
}
