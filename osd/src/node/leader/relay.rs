//! Maps from other OSDs. Heartbeats name the sender's epoch, and an OSD that stays behind asks one peer for the
//! incrementals that it lacks. So a monitor that is busy with thousands of OSDs, or out of reach, holds none of them up.
//!
//! The RADOS paper has every peer push what another one lacks. Asking one peer brings each epoch once.

use crate::node::hop::FromLeader;
use crate::node::{Core, Fx};
use messenger::message::Message;
use messenger::messages::{Subscribe, SubscribeItem, TypedMessage};
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::{ConnId, CoreId};
use types::time::Now;
use types::{Epoch, Instant};

/// Time that the monitor has to send an epoch which a peer has already.
const MONITOR_FIRST: Duration = Duration::from_millis(500);
/// Time that a peer has to answer. Those of earlier releases never do.
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// Decides when a peer is asked for maps.
#[derive(Debug, Default)]
pub struct Lag {
    /// An epoch that some peer has, and when to ask if it is not here by then.
    wanted: Epoch,
    ask_at: Instant,
}

impl Lag {
    /// A peer says that it has epoch `theirs`. True if it is to be asked now.
    pub fn asks(&mut self, now: Instant, ours: Epoch, theirs: Epoch) -> bool {
        if theirs <= ours {
            return false;
        }
        if self.wanted <= ours {
            (self.wanted, self.ask_at) = (ours.next(), now + MONITOR_FIRST);
        }
        let is_due = now >= self.ask_at;
        if is_due {
            self.ask_at = now + ASK_AGAIN;
        }
        is_due
    }

    /// A heartbeat with epoch `theirs` has arrived on a connection of the core `via`.
    pub(crate) fn on_peer_epoch(
        &mut self,
        core: &mut Core,
        now: Now,
        via: CoreId,
        conn: ConnId,
        theirs: Epoch,
        fx: &mut Fx,
    ) {
        let ours = core.history.epoch();
        match ours > Epoch(0) && self.asks(now.mono, ours, theirs) {
            true if core.is_core(via) => ask_for_maps(core, now, conn, fx),
            true => fx.push(FromLeader::AskForMaps { conn }.hop_to(via)),
            false => {}
        }
    }
}

pub(crate) fn ask_for_maps(core: &mut Core, now: Now, conn: ConnId, fx: &mut Fx) {
    let item = SubscribeItem { start: core.history.epoch().next().0.into(), once: true };
    let request =
        Subscribe { what: BTreeMap::from([("osdmap".into(), item)]), hostname: String::new() };
    core.messenger.send(now, conn, request.into_message(0), fx);
}

/// A peer asks. It gets no full map: that would skip epochs which the monitors may still have.
pub(crate) fn share_maps(core: &mut Core, now: Now, conn: ConnId, message: &Message, fx: &mut Fx) {
    let Some(request) = core.decode::<Subscribe>(now, "an OSD", message, fx) else { return };
    let has =
        request.what.get("osdmap").and_then(|item| u32::try_from(item.start.checked_sub(1)?).ok());
    if let Some((_, maps)) = has.and_then(|has| core.history.share_incrementals(Epoch(has))) {
        core.messenger.send(now, conn, maps, fx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_peer_is_asked_and_only_after_the_monitor_has_had_its_time() {
        let mut lag = Lag::default();
        let mut asks =
            |ms: u64, ours, theirs| lag.asks(Instant(ms * 1_000_000), Epoch(ours), Epoch(theirs));
        assert!(!asks(0, 5, 6) && !asks(499, 5, 7));
        assert!(!asks(1000, 7, 8), "the monitor has sent what was missing");
        assert!(!asks(1500, 7, 7) && asks(1500, 7, 8) && !asks(1501, 7, 9));
        assert!(asks(3500, 7, 9), "the first peer did not answer");
    }
}
