//! [`AbsentWaits`]: the requests whose PG this OSD, its primary, has not loaded or created yet.
//!
//! They are kept, because their client's map would show no reason to resend them when the PG is
//! there. A lost page can delay that for ever, so they are shed as those of an inactive PG are.

use crate::client_op::{ClientOp, Origin};
use crate::context::{Blocked, Context, Next};
use std::collections::BTreeMap;
use types::PgId;

#[derive(Debug, Default)]
pub struct AbsentWaits {
    by_pg: BTreeMap<PgId, Blocked>,
}

impl AbsentWaits {
    pub(super) fn push(&mut self, op: Box<ClientOp>) {
        self.by_pg.entry(op.pg).or_default().push(op);
    }

    pub(super) fn queues(&mut self) -> impl Iterator<Item = &mut Blocked> {
        self.by_pg.values_mut()
    }

    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.by_pg.values().flat_map(Blocked::iter)
    }

    /// Admits the requests again whose PGs are there now.
    pub fn release(&mut self, cx: &mut Context<'_>) {
        let present = self.by_pg.extract_if(.., |pg, _| cx.pgs.contains_key(pg));
        for (_, mut blocked) in present.collect::<Vec<_>>() {
            cx.drop_all(blocked.take_shed());
            blocked.take().into_iter().for_each(|op| cx.pass_on(op, Next::Admit));
        }
    }

    /// Drops all requests, and has their clients resend them.
    pub fn drop_all(&mut self, cx: &mut Context<'_>) {
        let mut origins: Vec<Origin> = self.ops().map(|op| op.origin).collect();
        origins.extend(self.queues().flat_map(Blocked::take_shed));
        self.by_pg.clear();
        cx.drop_all(origins);
    }
}
