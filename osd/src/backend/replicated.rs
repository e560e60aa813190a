//! The back end of replicated pools: every OSD of the acting set has the whole object.

use super::ReadPart;
use crate::context::{Action, Context, ReadTarget};
use crate::ops::Change;
use crate::pg::replicate::NewWrite;
use seastore::{ReadData, ReadError};
use std::ops::Range;
use types::PgId;

/// Reads from the local store.
pub fn read(cx: &mut Context<'_>, read: ReadPart<'_>) -> Option<Result<ReadData, ReadError>> {
    let ReadPart { job, part, object, range, keep, .. } = read;
    let target = ReadTarget::Job { job, part };
    cx.store.read_for_client(object, (range.offset, range.len), keep, target, cx.out)
}

/// Submits a write to the PG. A push of the same object that is in flight must not overwrite it, and is informed.
pub fn submit(cx: &mut Context<'_>, pg: PgId, write: NewWrite) {
    if cx.pgs.get(&pg).is_some_and(|slot| slot.pg.targets.osds().next().is_some()) {
        let ranges = write.changes.iter().filter_map(written_range).collect();
        cx.defer(Action::Written { pg, object: Box::new(write.object.clone()), ranges });
    }
    cx.submit_write(pg, write);
}

/// The bytes of the object's data that a change may alter.
fn written_range(change: &Change) -> Option<Range<u64>> {
    match change {
        Change::Write { offset, data } => Some(*offset..offset.saturating_add(data.len() as u64)),
        Change::Zero { offset, len } => Some(*offset..offset.saturating_add(*len)),
        Change::Truncate { .. } | Change::Remove | Change::CopyOf { .. } => Some(0..u64::MAX),
        _ => None,
    }
}
