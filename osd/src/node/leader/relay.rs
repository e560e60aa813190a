//! Maps from other OSDs. Heartbeats name the sender's epoch, and an OSD that stays behind asks one peer for the
//! incrementals that it lacks. So a monitor that is busy with thousands of OSDs, or out of reach, holds none of them up.
//!
//! The RADOS paper has every peer push what another one lacks. Asking one peer brings each epoch once.

use crate::node::{Fx, OsdHop, OsdNode};
use messenger::message::Message;
use messenger::messages::{OsdMapUpdate, Subscribe, SubscribeItem, TypedMessage};
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::{ConnId, CoreId, Effect};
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
}

impl OsdNode {
    /// A heartbeat with this epoch came by a connection of `core`. Core 0 only.
    pub(crate) fn note_peer_epoch(
        &mut self,
        now: Now,
        core: CoreId,
        conn: ConnId,
        theirs: Epoch,
        fx: &mut Fx,
    ) {
        let ours = self.history.epoch();
        let Some(leader) = self.leader.as_mut().filter(|_| ours > Epoch(0)) else { return };
        match leader.lag.asks(now.mono, ours, theirs) {
            true if self.is_core(core) => self.ask_for_maps(now, conn, fx),
            true => fx.push(Effect::Hop { to: core, msg: OsdHop::AskForMaps { conn } }),
            false => {}
        }
    }

    pub(crate) fn ask_for_maps(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        let item = SubscribeItem { start: self.history.epoch().next().0.into(), once: true };
        let request =
            Subscribe { what: BTreeMap::from([("osdmap".into(), item)]), hostname: String::new() };
        self.messenger.send(now, conn, request.into_message(0), fx);
    }

    /// A peer asks. It gets no full map: that would skip epochs which the monitors may still have.
    pub(crate) fn on_maps_wanted(
        &mut self,
        now: Now,
        conn: ConnId,
        message: &Message,
        fx: &mut Fx,
    ) {
        let Ok(request) = Subscribe::from_message(message) else { return };
        let has = request
            .what
            .get("osdmap")
            .and_then(|item| u32::try_from(item.start.checked_sub(1)?).ok());
        let update = has.and_then(|has| self.history.share(Epoch(has)));
        if let Some(update) = update.filter(|update| update.fulls.is_empty()) {
            self.messenger.send(now, conn, update.into_message(0), fx);
        }
    }

    /// A peer sends maps. Core 0 takes them as it takes the monitor's, and tells the monitor not to send them too.
    pub(crate) fn on_peer_maps(&mut self, now: Now, message: Message, fx: &mut Fx) {
        if self.leader.is_none() {
            return fx.push(Effect::Hop { to: CoreId(0), msg: OsdHop::PeerMaps(message) });
        }
        let Ok(update) = OsdMapUpdate::from_message(&message) else { return };
        let before = self.history.epoch();
        let follows = before > Epoch(0) && update.incrementals.contains_key(&before.next());
        if !follows || update.fsid != self.config.superblock.cluster {
            return;
        }
        // Only the monitor says which epoch a boot has to wait for.
        self.on_osd_maps(
            now,
            OsdMapUpdate { fulls: BTreeMap::new(), newest: before, ..update },
            fx,
        );
        let epoch = self.history.epoch();
        if let Some(leader) = self.leader.as_mut().filter(|_| epoch > before) {
            let item = SubscribeItem { start: epoch.next().0.into(), once: false };
            leader.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
        }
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
