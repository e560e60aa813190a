//! Requests that act on a whole PG: listings of its objects and of the findings of its last scrub.

use super::write::data_of;
use crate::client_op::{ClientOp, Reply};
use crate::context::{Out, PgContext, objects_in, pg_range};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::ops::pgls;
use crate::scrub::inconsistent;
use bytes::Bytes;
use messenger::messages::op::OpCode;
use messenger::messages::osd_op::Outcome;
use seastore::{Miss, Store};
use std::collections::BTreeSet;
use types::{Decode, HObject};

/// Replies to a listing, or returns it with the metadata that it needs first.
pub fn run(cx: &mut PgContext<'_>, op: Box<ClientOp>) -> Result<(), (Box<ClientOp>, Miss)> {
    let Some((start, end)) = pg_range(cx.view, op.pg) else {
        cx.out.push(Out::Dropped { origin: op.origin });
        return Ok(());
    };
    let pool = cx.view.map.pools.get(&op.pg.pool);
    let has_snapshots = pool.is_some_and(|pool| pool.snap_seq > 0);
    let unfound = cx.pg.unfound().into_iter().flatten().collect();
    let lister = StoreLister { store: cx.store, start, end, has_snapshots, unfound };
    let (mut result, mut outcomes) = (0, Vec::with_capacity(op.request.ops.len()));
    for o in &op.request.ops {
        let outcome = match o.code {
            OpCode::SCRUBLS => {
                inconsistent::execute(o, cx.pg.scrubs.findings(), cx.pg.since(), cx.me)
            }
            _ => match pgls::execute(o, &op.request.object.nspace, &lister, &cx.settings.limits) {
                Ok(outcome) => outcome,
                Err(miss) => return Err((op, miss)),
            },
        };
        if result >= 0 {
            result = outcome.rval;
        }
        let output = data_of(outcome.output);
        outcomes.push(Outcome { result: outcome.rval, output });
    }
    cx.reply_with(op, Reply::executed(result, Default::default(), outcomes));
    Ok(())
}

struct StoreLister<'a> {
    store: &'a Store,
    start: HObject,
    end: HObject,
    has_snapshots: bool,
    /// These are listed too, although the store may have no version of them.
    unfound: BTreeSet<&'a HObject>,
}

impl pgls::Lister for StoreLister<'_> {
    fn scan(&self, from: &HObject, visit: &mut dyn FnMut(&HObject) -> bool) -> Result<(), Miss> {
        let from = from.max(&self.start);
        let mut unfound = self.unfound.range::<HObject, _>(from..).copied().peekable();
        for object in objects_in(self.store, from, &self.end) {
            let object = &*object?;
            while let Some(before) = unfound.next_if(|before| *before <= object) {
                if before != object && !visit(before) {
                    return Ok(());
                }
            }
            if !visit(object) {
                return Ok(());
            }
        }
        unfound.all(visit);
        Ok(())
    }
    fn xattr(&self, object: &HObject, stored_name: &[u8]) -> Result<Option<Bytes>, Miss> {
        Ok(self.store.xattr(object, stored_name)?.map(Bytes::copy_from_slice))
    }
    fn is_whiteout(&self, object: &HObject) -> Result<bool, Miss> {
        if !self.has_snapshots {
            return Ok(false);
        }
        // An object whose info cannot be decoded is listed, and does not fail the listing of the others.
        let info = self.store.xattr(object, INFO_XATTR)?;
        let info = info.and_then(|bytes| ObjectInfo::from_slice(bytes).ok());
        Ok(info.is_some_and(|info| info.is_whiteout))
    }
    fn end(&self) -> HObject {
        if self.end.pool == self.start.pool { self.end.clone() } else { HObject::max() }
    }
}
