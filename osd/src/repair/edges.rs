//! A replica that cannot read the rest of a block which a replicated write covers in part.
//!
//! The other copies have the write already, so none has the old block. The replica therefore fetches
//! the primary's block as it is now, applies the writes up to that version without the old block, and
//! then stores the fetched one. Only the messages of that PG wait meanwhile (`shard/held.rs`).

use super::fetch::Fetch;
use super::{Contents, Repair};
use crate::context::faults::Outlook;
use crate::context::{Action, PgContext};
use crate::ops::info::ObjectInfo;
use bytes::Bytes;
use messenger::messages::peer::Part;
use seastore::TxnOp;
use types::{Decode, EVersion, HObject};

/// How a replica goes on with a write whose edge block it could not read.
#[derive(Debug)]
pub struct Edge {
    object: HObject,
    offset: u64,
    outcome: Outcome,
}

#[derive(Debug)]
enum Outcome {
    /// The device has delivered the block after all.
    Read(Bytes),
    /// The primary's block, as the write with this version has left it.
    Fetched { data: Bytes, version: EVersion },
    /// The error lasts, and no copy has delivered the block.
    Lost,
}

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
async fn resolve(repair: &mut Repair, part: Part) -> Option<Outcome> {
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
            return Some(Outcome::Read(data));
        }

        let (excerpts, outlook) = match primary {
            Some(osd) => fetch.ask(osd, vec![part.clone()]).await,
            None => (Vec::new(), Outlook::Final),
        };
        for (_, mut excerpt) in excerpts {
            if let Some(Ok(info)) = excerpt.info.as_deref().map(ObjectInfo::from_slice)
                && let Some((_, Some(data))) = excerpt.parts.pop().filter(|(of, _)| *of == part)
            {
                return Some(Outcome::Fetched { data, version: info.version });
            }
        }
        repair.await_next_try(bad, outlook.min(best_outlook)).await;
    }
    Some(Outcome::Lost)
}

impl Edge {
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Lets the store apply the waiting write without reading the device.
    pub fn stage(&self, cx: &mut PgContext<'_>) {
        let store = cx.store.inner_mut();
        match &self.outcome {
            Outcome::Read(data) => store.supply_edge(&self.object, self.offset, data),
            Outcome::Fetched { .. } | Outcome::Lost => {
                store.give_up_edge(&self.object, self.offset)
            }
        }
    }

    /// Stores the fetched block if the log has just reached its version. Returns false if that is
    /// yet to come. A block that is never stored is left to the scrub that the store's error causes.
    pub fn complete(&self, cx: &mut PgContext<'_>) -> bool {
        let Outcome::Fetched { data, version } = &self.outcome else { return true };
        let head = cx.pg.log().head();
        if head == *version && !data.is_empty() {
            let (o, offset, data) = (self.object.clone().into(), self.offset, data.clone());
            cx.store.submit_for(cx.pg.id(), [TxnOp::Write { o, offset, data }]);
        }
        head.version >= version.version
    }
}
