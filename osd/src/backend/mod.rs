//! Back ends: how a pool stores the data of its objects. The request path calls [`Backends`] and knows no more.
//!
//! All back ends share the PG's log, peering and leases. They differ in where the data of a read comes from, and in what
//! has to happen before a write may be logged.

pub mod erasure;
mod replicated;

use crate::client_op::ClientOp;
use crate::context::Context;
use crate::ops::layout::Layout;
use crate::ops::{DataRange, Execution};
use crate::pg::replicate::NewWrite;
use erasure::Erasure;
use seastore::{ReadData, ReadError};
use types::{HObject, PgId};

/// One range of object data that a request needs.
#[derive(Debug, Clone, Copy)]
pub struct ReadPart<'a> {
    /// The request's read job, and the index of this range in it.
    pub job: u64,
    pub part: usize,
    pub pg: PgId,
    pub object: &'a HObject,
    /// The object's, if its pool is erasure-coded.
    pub layout: Option<&'a Layout>,
    pub range: DataRange,
    /// The client will read the range again soon.
    pub keep: bool,
}

/// The back ends of one shard.
#[derive(Debug, Default)]
pub struct Backends {
    pub erasure: Erasure,
}

impl Backends {
    /// Reads a range. Returns `None` if the data comes later, from the store or by `Action::ReadDone`.
    pub fn read(
        &mut self,
        cx: &mut Context<'_>,
        read: ReadPart<'_>,
    ) -> Option<Result<ReadData, ReadError>> {
        let range = read.range.offset..read.range.offset + read.range.len;
        match read.layout.filter(|layout| layout.is_any_live(&range)) {
            Some(layout) if cx.pgs.get(&read.pg).is_some_and(|slot| slot.pg.is_replica()) => {
                erasure::replica_read::read(cx, read, layout)
            }
            Some(layout) => self.erasure.read(cx, read, layout).map(Ok),
            None => replicated::read(cx, read),
        }
    }

    /// Sees an executed write before it gets its version. Returns it if it can be logged now. A back end that has to
    /// store data first keeps it, holds its object, and defers `Action::Commit` later.
    pub fn prepare(
        &mut self,
        cx: &mut Context<'_>,
        op: Box<ClientOp>,
        execution: Execution,
    ) -> Option<(Box<ClientOp>, Execution)> {
        match self.erasure.is_erasure_coded(cx, op.pg) {
            true => self.erasure.prepare(cx, op, execution),
            false => Some((op, execution)),
        }
    }

    /// Logs, stores and replicates a write. `Action::Replicated` follows when it is durable on the whole acting set.
    pub fn submit(&mut self, cx: &mut Context<'_>, pg: PgId, write: NewWrite) {
        self.erasure.on_submit(cx, pg, &write);
        replicated::submit(cx, pg, write)
    }
}
