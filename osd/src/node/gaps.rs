//! Keeps a client's requests in order when one of them is dropped.
//!
//! The client sends a dropped request again, together with all that followed it. Those must not run before that, or a
//! later write would be overwritten by an earlier one. So a core remembers why it has dropped requests, and drops the
//! others that the same reason makes their clients resend.

use crate::client_op::{ClientOp, is_paused_when_full};
use maps::OsdMap;
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::{ConnId, CoreId};
use types::{Epoch, Instant, PgId, PoolId};

/// How long requests of a connection that has ended may still reach this core.
const ENDED_MEMORY: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Gaps {
    /// The connections that were reset or have closed, and until when that is remembered.
    ended: BTreeMap<(CoreId, ConnId), Instant>,
    /// The last epoch in which a request for the PG was dropped because another OSD was its primary.
    not_primary: BTreeMap<PgId, Epoch>,
    /// The last epoch in which a write was dropped because its pool was full.
    full: BTreeMap<PoolId, Epoch>,
}

impl Gaps {
    pub fn on_ended(&mut self, now: Instant, core: CoreId, conn: ConnId) {
        self.ended.insert((core, conn), now + ENDED_MEMORY);
    }

    pub fn on_not_primary(&mut self, pg: PgId, epoch: Epoch) {
        self.not_primary.insert(pg, epoch);
    }

    pub fn on_full(&mut self, pool: PoolId, epoch: Epoch) {
        self.full.insert(pool, epoch);
    }

    /// Whether an earlier request of the same client may have been dropped, so that it is going to resend `op` too.
    /// This OSD has booted in the epoch `up_from`, and has dropped all requests while it was down.
    #[inline]
    pub fn may_precede(&self, op: &ClientOp, map: &OsdMap, up_from: Epoch) -> bool {
        let has_missed = |epoch: Option<&Epoch>| epoch.is_some_and(|epoch| op.epoch < *epoch);
        let is_outdated = || {
            op.epoch < up_from
                || !op.is_for_any_replica() && has_missed(self.not_primary.get(&op.pg))
                || is_paused_when_full(op.request.flags)
                    && op.is_write()
                    && has_missed(self.full.get(&op.pg.pool))
        };
        op.epoch < map.epoch && is_outdated() || self.has_ended(op)
    }

    #[inline]
    pub fn has_ended(&self, op: &ClientOp) -> bool {
        !self.ended.is_empty() && self.ended.contains_key(&(op.origin.core, op.origin.conn))
    }

    pub fn on_tick(&mut self, now: Instant, map: Option<&OsdMap>) {
        let exists = |pool: &PoolId| map.is_some_and(|map| map.pools.contains_key(pool));
        self.ended.retain(|_, until| now < *until);
        self.not_primary.retain(|pg, _| exists(&pg.pool));
        self.full.retain(|pool, _| exists(pool));
    }
}
