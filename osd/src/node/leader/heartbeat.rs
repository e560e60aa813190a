//! Are the other OSDs there? Core 0 asks those with which this OSD shares PGs, and tells the monitor
//! of those that do not answer. The answers also carry the read lease: a peer that answers with a
//! map no newer than ours confirms that no newer interval has begun with it.
//!
//! An OSD with a cluster network is asked at its address for clients too, its *front*, and is silent if either is.

use crate::node::{Fx, OsdHop, OsdNode};
use crate::pg::LEASE;
use messenger::messages::TypedMessage;
use messenger::messages::internal::OsdFailure;
use messenger::messages::peer::Heartbeat;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node::{ConnId, CoreId, Effect};
use types::time::Now;
use types::{Epoch, Instant, OsdId};

const INTERVAL: Duration = Duration::from_secs(1);
/// Between two looks at who is silent.
const LOOK: Duration = Duration::from_millis(250);
/// The longest recent answer time of an OSD is added to its grace this many times.
const LATE_TIMES: u32 = 4;
/// Upper bound of that sum, in graces.
const PATIENCE_TIMES: u32 = 3;
const REPORT_AGAIN: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Peer {
    up_from: Epoch,
    first_asked: Instant,
    last_answer: Instant,
    front: Option<Front>,
    /// How long its answers have taken: the longest one, which counts less with each answer after it.
    late: Duration,
    reported_at: Instant,
    reported: bool,
}

/// The way to a peer's address for clients, where that is not the one for OSDs.
#[derive(Debug, Default)]
struct Front {
    conn: Option<ConnId>,
    last_answer: Instant,
}

impl Peer {
    /// Since when it has answered in all its networks.
    fn heard_at(&self) -> Instant {
        self.front.iter().map(|front| front.last_answer).fold(self.last_answer, Instant::min)
    }

    /// Silence after which it is reported. A machine that is busy answers late before it answers too late.
    fn patience(&self, grace: Duration) -> Duration {
        (grace + self.late * LATE_TIMES).min(grace * PATIENCE_TIMES)
    }
}

/// What an OSD has given to hear.
enum Heard {
    Answer,
    Silence(Duration),
    /// Its address refuses connections.
    Refusal,
}

#[derive(Debug, Default)]
pub struct Heartbeats {
    /// By core that shares PGs with them.
    neighbours: BTreeMap<CoreId, Vec<OsdId>>,
    peers: BTreeMap<OsdId, Peer>,
    next: Instant,
    look_at: Instant,
    lease: BTreeMap<OsdId, Instant>,
}

impl Heartbeats {
    /// OSDs that are asked.
    pub fn count(&self) -> usize {
        self.peers.len()
    }
    /// Whether a third of the peers answer. An OSD that was marked down waits for that before it boots again: with
    /// only the monitors in reach, each boot would stop its PGs for another grace.
    pub fn is_heard(&self, now: Instant) -> bool {
        let answers = |peer: &&Peer| now.since(peer.heard_at()) < INTERVAL * 3 + peer.late;
        3 * self.peers.values().filter(answers).count() >= self.peers.len()
    }
    fn front_of(&mut self, conn: ConnId) -> Option<&mut Front> {
        self.peers
            .values_mut()
            .filter_map(|peer| peer.front.as_mut())
            .find(|front| front.conn == Some(conn))
    }
    pub fn next_deadline(&self) -> Instant {
        if self.peers.is_empty() { Instant::NEVER } else { self.look_at }
    }
}

impl OsdNode {
    pub(crate) fn on_neighbours(&mut self, core: CoreId, osds: Vec<OsdId>) {
        if let Some(leader) = &mut self.leader {
            let hb = &mut leader.heartbeats;
            let new = hb.neighbours.get(&core) != Some(&osds);
            hb.neighbours.insert(core, osds);
            if new {
                // Reads wait for the first answers.
                hb.next = Instant::ZERO;
            }
        }
    }

    pub(crate) fn heartbeat_tick(&mut self, now: Now, fx: &mut Fx) {
        let (Some(view), Some(leader)) = (self.view.clone(), &mut self.leader) else { return };
        let hb = &mut leader.heartbeats;
        if !view.booted && hb.peers.is_empty() {
            return;
        }
        if now.mono < hb.next.min(hb.look_at) {
            return;
        }
        // Who was late itself cannot tell whether others are.
        let late = if hb.peers.is_empty() { Duration::ZERO } else { now.mono.since(hb.look_at) };
        hb.look_at = now.mono + LOOK;
        let grace = Duration::from_secs(self.settings.number("osd_heartbeat_grace").max(1));
        let asks = now.mono >= hb.next;
        if asks {
            hb.next = now.mono + INTERVAL;
        }
        let wanted: BTreeSet<OsdId> = match view.booted {
            true => hb.neighbours.values().flatten().copied().collect(),
            false => hb.peers.keys().copied().collect(),
        };
        let up_from = |osd: OsdId| view.map.info_of(osd).map_or(Epoch(0), |i| i.up_from);
        hb.peers.retain(|osd, peer| {
            let stays =
                wanted.contains(osd) && view.map.is_up(*osd) && peer.up_from == up_from(*osd);
            if !stays && let Some(Front { conn: Some(conn), .. }) = peer.front {
                self.messenger.close(conn, fx);
            }
            stays
        });
        let mut reports = Vec::new();
        let mut ask = Vec::new();
        for osd in wanted.into_iter().filter(|o| view.map.is_up(*o)) {
            let up_from = up_from(osd);
            let has_front = view.map.client_addrs(osd) != view.map.cluster_addrs(osd);
            let fresh = || Peer {
                up_from,
                first_asked: now.mono,
                last_answer: Instant::ZERO,
                front: has_front.then(Front::default),
                late: Duration::ZERO,
                reported_at: Instant::ZERO,
                reported: false,
            };
            let peer = hb.peers.entry(osd).or_insert_with(fresh);
            if !view.booted {
                // Silence counts from the next boot on.
                peer.first_asked = now.mono;
            } else if late > LOOK {
                peer.first_asked = (peer.heard_at().max(peer.first_asked) + late).min(now.mono);
            }
            let silent = now.mono.since(peer.heard_at().max(peer.first_asked));
            if silent > peer.patience(grace) && now.mono.since(peer.reported_at) >= REPORT_AGAIN {
                peer.reported = true;
                peer.reported_at = now.mono;
                reports.push((osd, up_from, silent));
            }
            if asks {
                ask.push(osd);
            }
        }
        for (osd, up_from, silent) in reports {
            self.report(now, osd, up_from, Heard::Silence(silent), fx);
        }
        for osd in ask {
            self.ask(now, osd, fx);
        }
    }

    fn ask(&mut self, now: Now, osd: OsdId, fx: &mut Fx) {
        let beat = Heartbeat { reply: false, epoch: self.history.epoch(), stamp: now.mono.0 };
        self.send_peer_osd(now, osd, beat.into_message(0), fx);
        if let Some(conn) = self.reach_front(now, osd, fx) {
            self.messenger.send(now, conn, beat.into_message(0), fx);
        }
    }

    fn front(&mut self, osd: OsdId) -> Option<&mut Front> {
        self.leader.as_mut()?.heartbeats.peers.get_mut(&osd)?.front.as_mut()
    }

    /// The session with the front of an OSD that has one, dialled if need be.
    fn reach_front(&mut self, now: Now, osd: OsdId, fx: &mut Fx) -> Option<ConnId> {
        if self.front(osd)?.conn.is_none() {
            let addrs = self.view.as_ref()?.map.client_addrs(osd)?.clone();
            self.front(osd)?.conn = self.dial(now, &addrs, fx);
        }
        self.front(osd)?.conn
    }

    pub(crate) fn on_front_reply(&mut self, now: Now, conn: ConnId) {
        if let Some(front) =
            self.leader.as_mut().and_then(|leader| leader.heartbeats.front_of(conn))
        {
            front.last_answer = now.mono;
        }
    }

    pub(crate) fn on_front_closed(&mut self, conn: ConnId) {
        if let Some(front) =
            self.leader.as_mut().and_then(|leader| leader.heartbeats.front_of(conn))
        {
            front.conn = None;
        }
    }

    /// A session with an OSD was lost: dials it again, which shows whether it is gone.
    pub(crate) fn ask_whether_alive(&mut self, now: Now, osd: OsdId, fx: &mut Fx) {
        let leader = self.leader.as_ref();
        if leader.is_some_and(|leader| leader.heartbeats.peers.contains_key(&osd)) {
            self.ask(now, osd, fx);
        }
    }

    /// Another OSD asks whether we are there.
    pub(crate) fn on_asked(
        &mut self,
        now: Now,
        conn: ConnId,
        osd: OsdId,
        beat: Heartbeat,
        fx: &mut Fx,
    ) {
        if self.leader.is_some() {
            let beat = self.confirm(now, osd, beat, fx);
            self.answer(now, conn, beat, fx);
        } else {
            fx.push(Effect::Hop { to: CoreId(0), msg: OsdHop::Asked { conn, osd, beat } });
        }
    }

    /// Core 0 alone confirms leases: each core hears of that before it gets the next map, whose intervals
    /// wait for leases that were confirmed before.
    pub(crate) fn confirm(
        &mut self,
        now: Now,
        osd: OsdId,
        beat: Heartbeat,
        fx: &mut Fx,
    ) -> Heartbeat {
        let at = now.mono;
        self.note_answered(osd, at);
        self.to_others(fx, || OsdHop::Answered { osd, at });
        Heartbeat { reply: true, epoch: self.history.epoch(), ..beat }
    }

    pub(crate) fn note_answered(&mut self, osd: OsdId, at: Instant) {
        self.answered.note(osd, at);
        if let Some(view) = &mut self.view {
            view.set_answered(&self.answered);
        }
    }

    pub(crate) fn answer(&mut self, now: Now, conn: ConnId, beat: Heartbeat, fx: &mut Fx) {
        self.messenger.send(now, conn, beat.into_message(0), fx);
    }

    fn report(&mut self, now: Now, target: OsdId, up_from: Epoch, heard: Heard, fx: &mut Fx) {
        let silent = match heard {
            Heard::Answer => Duration::ZERO,
            Heard::Silence(silent) => silent,
            // For monitors that know only of silence.
            Heard::Refusal => Duration::from_secs(30),
        };
        let report = OsdFailure {
            target,
            reporter: self.me,
            epoch: self.history.epoch(),
            failed_for_ms: silent.as_millis() as u64,
            alive: matches!(heard, Heard::Answer),
            target_up_from: up_from,
            refused: matches!(heard, Heard::Refusal),
        };
        self.send_mon(now, report.into_message(0), fx);
    }

    /// No process listens at its address: it is gone, there is no need to wait.
    pub(crate) fn on_peer_refused(&mut self, now: Now, osd: OsdId, fx: &mut Fx) {
        let Some(view) = &self.view else { return };
        if !view.booted || !view.map.is_up(osd) {
            return;
        }
        let up_from = view.map.info_of(osd).map_or(Epoch(0), |i| i.up_from);
        let Some(leader) = &mut self.leader else { return };
        if let Some(peer) = leader.heartbeats.peers.get_mut(&osd) {
            if now.mono.since(peer.reported_at) < Duration::from_secs(1) && peer.reported {
                return;
            }
            peer.reported = true;
            peer.reported_at = now.mono;
        }
        self.report(now, osd, up_from, Heard::Refusal, fx);
    }

    pub(crate) fn on_heartbeat_reply(
        &mut self,
        now: Now,
        osd: OsdId,
        beat: Heartbeat,
        fx: &mut Fx,
    ) {
        let epoch = self.history.epoch();
        let Some(leader) = &mut self.leader else { return };
        let hb = &mut leader.heartbeats;
        let Some(peer) = hb.peers.get_mut(&osd) else { return };
        peer.last_answer = now.mono;
        peer.late = now.mono.since(Instant(beat.stamp)).max(peer.late - peer.late / 16);
        let back = peer.heard_at() >= peer.reported_at && std::mem::take(&mut peer.reported);
        let up_from = peer.up_from;
        // A newer map there may have begun an interval of which we do not know.
        if beat.epoch <= epoch {
            hb.lease.insert(osd, Instant(beat.stamp) + LEASE);
            let lease = hb.lease.clone();
            self.to_others(fx, || OsdHop::Lease(lease.clone()));
            self.on_lease(now, lease, fx);
        }
        if back {
            self.report(now, osd, up_from, Heard::Answer, fx);
        }
    }
}
