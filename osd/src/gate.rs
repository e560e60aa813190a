//! Decides whether a client's request may still run. docs/design/0008-failover.md#late-requests
//!
//! A request can wait for any time: in the network, between cores, and in the queues of a shard. Meanwhile its client
//! may be fenced, or may resend it and go on. So a request passes the [`Gate`] of its shard after every wait, and no
//! queue needs a rule of its own. No decision depends on how long the wait was.

mod connections;

use crate::client_op::{ClientId, ClientOp, INTERNAL, is_paused_when_full};
use crate::map::View;
use crate::pg::Pg;
use connections::Connections;
use maps::OsdMap;
use std::collections::BTreeMap;
use types::{Epoch, Instant, OsdId, PoolId};

/// Why a request must not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejection {
    /// Its client is blocklisted, and gets ESHUTDOWN.
    Fenced,
    /// A newer map makes its client resend it, or has done so.
    Outdated,
    /// Its client resends it when a map shows free space in its pool.
    Full,
    /// Its client may have resent it, or has to resend an earlier one. Only a reset of the connection tells it so.
    Superseded,
}

#[derive(Debug, Default)]
pub struct Gate {
    pub connections: Connections,
    /// The last epoch in which a write was dropped because its pool was full. Later writes that were sent with an
    /// older map are dropped too, because they would overtake it.
    full: BTreeMap<PoolId, Epoch>,
}

impl Gate {
    /// A request has reached the core of its PG.
    pub fn on_request(&mut self, now: Instant, op: &ClientOp) {
        self.connections.on_request(now, &op.origin);
        // A client whose tickets have expired gets a new ID, and resends under the old one.
        let first_name = op.request.reqid.name;
        if let Some(sender) = op.origin.sender.filter(|_| first_name != op.request.caller.name) {
            self.connections
                .retire(now, ClientId { global_id: first_name.num as u64, ..sender.id });
        }
    }

    /// Returns why `op` must not run now on the OSD `me`, which has this copy of its PG.
    pub fn rejection(&self, view: &View, me: OsdId, pg: &Pg, op: &ClientOp) -> Option<Rejection> {
        if op.origin.conn == INTERNAL {
            return None;
        }
        let map = &*view.map;
        if !view.booted {
            return Some(Rejection::Outdated);
        }
        if !self.connections.serves(&op.origin) {
            return Some(Rejection::Superseded);
        }
        if is_fenced(map, op) {
            return Some(Rejection::Fenced);
        }
        if waits_while_full(op) && map.is_pool_full(op.pg.pool) {
            return Some(Rejection::Full);
        }
        match op.epoch < map.epoch {
            true => self.rejection_by_epoch(map, me, pg, op),
            false => None,
        }
    }

    /// Returns the change of the map since `op` was sent after which its client resends it.
    fn rejection_by_epoch(
        &self,
        map: &OsdMap,
        me: OsdId,
        pg: &Pg,
        op: &ClientOp,
    ) -> Option<Rejection> {
        let was_down = map.info_of(me).is_some_and(|info| op.epoch < info.up_from);
        let was_full = self.full.get(&op.pg.pool).is_some_and(|full| op.epoch < *full);
        if was_down || was_full && waits_while_full(op) {
            return Some(Rejection::Outdated);
        }
        if op.is_for_any_replica() {
            return None;
        }
        if op.epoch < pg.tenure().primary_changed {
            return Some(Rejection::Outdated);
        }
        (op.epoch < pg.tenure().known_since).then_some(Rejection::Superseded)
    }

    /// A write was dropped with [`Rejection::Full`].
    pub fn on_full(&mut self, pool: PoolId, epoch: Epoch) {
        self.full.insert(pool, epoch);
    }

    pub fn on_map(&mut self, map: &OsdMap) {
        self.full.retain(|pool, _| map.pools.contains_key(pool));
    }
}

fn is_fenced(map: &OsdMap, op: &ClientOp) -> bool {
    let has_blocklist = !map.blocklist.is_empty() || !map.range_blocklist.is_empty();
    let mut addrs = std::iter::once(&op.request.caller.addr).chain(&op.other_addrs);
    has_blocklist && addrs.any(|addr| map.is_blocklisted(addr))
}

fn waits_while_full(op: &ClientOp) -> bool {
    is_paused_when_full(op.request.flags) && op.is_write()
}
