//! The back end of replicated pools: every OSD of the acting set has the whole object.

use super::Backend;
use crate::client_op::ClientOp;
use crate::context::task::Answer;
use crate::context::{BackendScrub, PgContext, ReadId, ReadResult, ReadTarget};
use crate::map::View;
use crate::ops::usage::Usage;
use crate::ops::{Change, DataRange};
use crate::pg::Pg;
use crate::pg::replicate::NewWrite;
use messenger::messages::internal::PgStat;
use std::ops::Range;

#[derive(Debug, Default)]
pub struct Replicated;

impl Backend for Replicated {
    fn read(
        &mut self,
        cx: &mut PgContext<'_>,
        op: &ClientOp,
        id: ReadId,
        range: DataRange,
    ) -> Option<ReadResult> {
        let (range, target) = ((range.offset, range.len), ReadTarget::Request(op.pg, id));
        cx.store.read_for_client(&op.request.object, range, op.will_need(), target, cx.out)
    }

    /// A push of the same object that is in flight must not overwrite the write, and is informed.
    fn submit(&mut self, cx: &mut PgContext<'_>, write: NewWrite) {
        if cx.pg.transfers().has_pushes() {
            let ranges = Vec::from_iter(write.changes.iter().filter_map(written_range));
            cx.pg.transfers().on_written(&write.object, &ranges);
        }
        cx.submit(write);
    }

    /// The comparison of the replicas has covered all data.
    fn scrub(&mut self, cx: &mut PgContext<'_>, BackendScrub { token, .. }: BackendScrub) {
        cx.tasks.answer(token, Answer::Count(0));
        cx.run_tasks_soon();
    }

    fn complete_stat(&self, pg: &Pg, _: &View, usage: Usage, stat: &mut PgStat) {
        stat.stored_bytes = usage.allocated_bytes + usage.omap_bytes;
        stat.sum.num_objects_misplaced +=
            pg.mapping().held_back().len() as i64 * usage.objects as i64;
    }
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
