//! Finds the peers whose process has ended, so that no PG waits for their read leases. docs/design/0008-failover.md
//!
//! A *lifeline* is a peer's session that carries only its heartbeats. A peer that runs announces that it closes its lifeline.
//! So an orderly close without that announcement comes from the kernel of a process that has ended. A reset or a refused
//! connection proves nothing, because a firewall makes those too.

use crate::map::last_boot;
use maps::OsdMap;
use messenger::messages::internal::OsdFailure;
use messenger::messages::peer::Heartbeat;
use messenger::table::CloseCause;
use std::collections::BTreeMap;
use types::node::{CloseReason, ConnId};
use types::{Epoch, OsdId};

/// One boot of a peer.
#[derive(Debug, Clone, Copy)]
pub struct Incarnation {
    osd: OsdId,
    up_from: Epoch,
}

impl Incarnation {
    pub fn exit_report(self, reporter: OsdId, epoch: Epoch) -> OsdFailure {
        OsdFailure {
            target: self.osd,
            target_up_from: self.up_from,
            reporter,
            epoch,
            failed_for_ms: 0,
            alive: false,
            refused: false,
            exited: true,
        }
    }
}

/// The lifelines that this core has accepted.
#[derive(Debug, Default)]
pub struct Lifelines(BTreeMap<ConnId, Incarnation>);

impl Lifelines {
    pub fn on_heartbeat(&mut self, map: &OsdMap, conn: ConnId, osd: OsdId, beat: Heartbeat) {
        let up_from = last_boot(map, osd);
        // A late heartbeat of an earlier process has an epoch from before the boot.
        if beat.is_lifeline && beat.epoch >= up_from {
            self.0.insert(conn, Incarnation { osd, up_from });
        } else {
            self.0.remove(&conn);
        }
    }

    /// Returns the peer if this proves that its process has ended.
    pub fn on_closed(&mut self, conn: ConnId, why: &CloseCause) -> Option<Incarnation> {
        self.0.remove(&conn).filter(|_| *why == CloseCause::Transport(CloseReason::Eof))
    }
}
