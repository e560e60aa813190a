//! A replica that cannot read the rest of a block which a replicated write covers in part.
//!
//! The other copies have the write already, so none has the old block. The replica therefore
//! fetches the primary's block as it is now, applies the writes up to that version without the old
//! block, and then stores the fetched one. Only the messages of that PG wait meanwhile
//! (`shard/held.rs`).

use super::fetch::Fetch;
use super::{Contents, Repair};
use crate::context::faults::Outlook;
use crate::context::{Action, Edge, EdgeOutcome, PgContext};
use crate::ops::info::ObjectInfo;
use messenger::messages::peer::Part;
use seastore::TxnOp;
use types::{Decode, HObject};

/// Gets the block at `offset`. [`Action::Release`] follows, unless the interval ends.
pub fn start(cx: &mut PgContext<'_>, object: HObject, offset: u64) {
    cx.spawn(async move |task| {
        let mut repair = Repair::new(&task, &object);
        let outcome = resolve(&mut repair, Part::Block(offset)).await;
        let edge = outcome.map(|outcome| Box::new(Edge { object, offset, outcome }));
        task.with(|cx| cx.defer(Action::Release(cx.pg.id(), edge))).await;
    });
}

/// Returns `None` if the object's metadata cannot be read.
async fn resolve(repair: &mut Repair, part: Part) -> Option<EdgeOutcome> {
    let mut fetch = Fetch::new(&repair.task, &repair.object);
    let look = |cx: &mut PgContext<'_>| {
        // A primary of release 0.6.0 ignores a replica's fetch, and takes a target's for a pull.
        let is_upgraded = cx.view.map.all_run_this_release();
        let primary = cx.pg.mapping().primary.filter(|_| is_upgraded || cx.pg.is_replica());
        (primary, if is_upgraded { Outlook::Unanswered } else { Outlook::MayPass })
    };
    let (primary, best_outlook) = repair.task.with(look).await;
    while repair.lost.is_empty() {
        let mut contents = Contents::new();
        let bad = repair.read_parts(vec![part.clone()], &mut contents).await.ok()?;
        if let Some(data) = contents.remove(&part).flatten() {
            return Some(EdgeOutcome::Read(data));
        }

        let (excerpts, outlook) = match primary {
            Some(osd) => fetch.ask(osd, vec![part.clone()]).await,
            None => (Vec::new(), Outlook::Final),
        };
        for (_, mut excerpt) in excerpts {
            if let Some(Ok(info)) = excerpt.info.as_deref().map(ObjectInfo::from_slice)
                && let Some((_, Some(data))) = excerpt.parts.pop().filter(|(of, _)| *of == part)
            {
                return Some(EdgeOutcome::Fetched { data, version: info.version });
            }
        }
        repair.await_next_try(bad, outlook.min(best_outlook)).await;
    }
    Some(EdgeOutcome::Lost)
}

/// Lets the store apply the waiting write without reading the device.
pub fn stage(cx: &mut PgContext<'_>, edge: &Edge) {
    let store = cx.store.inner_mut();
    match &edge.outcome {
        EdgeOutcome::Read(data) => store.supply_edge(&edge.object, edge.offset, data),
        EdgeOutcome::Fetched { .. } | EdgeOutcome::Lost => {
            store.give_up_edge(&edge.object, edge.offset)
        }
    }
}

/// Stores the fetched block if the log has just reached its version. Returns false if that is
/// yet to come. A block that is never stored is left to the scrub that the store's error causes.
pub fn complete(cx: &mut PgContext<'_>, edge: &Edge) -> bool {
    let EdgeOutcome::Fetched { data, version } = &edge.outcome else { return true };
    let head = cx.pg.log().head();
    if head == *version && !data.is_empty() {
        let (o, offset, data) = (edge.object.clone().into(), edge.offset, data.clone());
        cx.store.submit_for(cx.pg.id(), [TxnOp::Write { o, offset, data }]);
    }
    head.version >= version.version
}
