//! Are the other OSDs there? Core 0 asks those with which this OSD shares PGs, and tells the monitor
//! of those that do not answer. The answers also carry the read lease: a peer that answers with a
//! map no newer than ours confirms that no newer interval has begun with it.
//!
//! An OSD with a cluster network is asked at its address for clients too, its *front*, and is silent if either is.
//! The replies also go to [`Suspects`], which finds slow peers. A peer that is set aside is asked although it is down.

use super::cpu_waits::CpuWaits;
use super::suspects::{Network, Suspects};
use crate::map::View;
use crate::node::peers::is_silent;
use crate::node::{Core, Fx, Peers};
use crate::pg::LEASE;
use maps::stretch::Phase;
use messenger::messages::TypedMessage;
use messenger::messages::internal::OsdFailure;
use messenger::messages::peer::Heartbeat;
use messenger::messages::sickness::{Condition, Finding};
use messenger::mon_client::MonClient;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node::{ConnId, CoreId};
use types::time::Now;
use types::timeouts::{GRACES_MAX, HEARTBEAT as INTERVAL, REPORT_AGAIN};
use types::{Epoch, Instant, OsdId};

/// Between two looks at who is silent.
const LOOK: Duration = Duration::from_millis(250);
/// The longest recent answer time of an OSD is added to its grace this many times.
const LATE_TIMES: u32 = 4;
/// The padding of heartbeats for an OSD that is set aside. Its link has no other load, and a narrow one would seem healthy.
const ASIDE_PADDING: usize = 16 << 10;

#[derive(Debug)]
struct Peer {
    up_from: Epoch,
    first_asked: Instant,
    last_answer: Instant,
    front: Option<Front>,
    /// How long its answers have taken: the longest one, which counts less with each answer after it.
    late: Duration,
    /// Its first answer since either side has booted. Earlier heartbeats may have waited for the
    /// end of an outage or for a connection, so their answers say nothing of its speed.
    first_answer: Option<Instant>,
    /// Its first answer after that, or after its last long silence. Round trips of earlier
    /// heartbeats show an outage, and not a slow link.
    resumed_at: Option<Instant>,
    reported_at: Instant,
    reported: bool,
    /// The end of the lease that it has confirmed last.
    lease: Instant,
    /// For how long it has been silent, if that is too long.
    silence: Option<Duration>,
}

/// The way to a peer's address for clients, where that is not the one for OSDs.
#[derive(Debug, Default)]
struct Front {
    conn: Option<ConnId>,
    last_answer: Instant,
}

impl Peer {
    fn new(now: Instant, up_from: Epoch, front: Option<Front>) -> Self {
        Self {
            up_from,
            first_asked: now,
            last_answer: Instant::ZERO,
            front,
            late: Duration::ZERO,
            first_answer: None,
            resumed_at: None,
            reported_at: Instant::ZERO,
            reported: false,
            lease: Instant::ZERO,
            silence: None,
        }
    }

    fn on_answer(&mut self, now: Instant, beat: Heartbeat) {
        let silence = now.since(std::mem::replace(&mut self.last_answer, now));
        if self.first_answer.is_none() || silence > INTERVAL * 3 {
            self.resumed_at = Some(now);
        }
        if Instant(beat.stamp) >= *self.first_answer.get_or_insert(now) {
            self.late = now.since(Instant(beat.stamp)).max(self.late - self.late / 16);
        }
    }

    /// Whether the round trip of this heartbeat says something of its link.
    fn is_timed(&self, beat: Heartbeat) -> bool {
        self.resumed_at.is_some_and(|at| Instant(beat.stamp) >= at)
    }

    /// Since when it has answered in all its networks.
    fn heard_at(&self) -> Instant {
        self.front.iter().map(|front| front.last_answer).fold(self.last_answer, Instant::min)
    }

    /// Silence after which it is reported. A machine that is busy answers late before it answers too late.
    fn patience(&self, grace: Duration) -> Duration {
        (grace + self.late * LATE_TIMES).min(grace * GRACES_MAX)
    }
}

/// The sessions on which heartbeats and failure reports are sent.
pub(crate) struct Links<'a> {
    pub peers: &'a mut Peers,
    pub mon: &'a mut MonClient,
}

/// What an OSD has given to hear.
enum Heard {
    Answer,
    Silence(Duration),
    /// Its address refuses connections.
    Refusal,
}

/// This OSD's last boot. Earlier replies may have been late because it was cut off itself, so they
/// earn their senders no patience.
#[derive(Debug, Default)]
struct Boot {
    up_from: Epoch,
    /// This process has been up.
    was_up: bool,
}

#[derive(Debug, Default)]
pub struct Heartbeats {
    boot: Boot,
    /// By core that shares PGs with them.
    neighbours: BTreeMap<CoreId, Vec<OsdId>>,
    peers: BTreeMap<OsdId, Peer>,
    next: Instant,
    look_at: Instant,
    /// The extensions of leases that the cores do not have yet, and when they are to get them.
    leases: Option<(Instant, BTreeMap<OsdId, Instant>)>,
    pub suspects: Suspects,
    cpu_waits: CpuWaits,
    /// The peers have been looked at since the last [`Self::take_findings`].
    has_looked: bool,
}

/// The padding that `osd_heartbeat_min_size` asks for.
pub(crate) fn padding(core: &Core) -> usize {
    core.settings.number("osd_heartbeat_min_size") as usize
}

impl Heartbeats {
    /// OSDs that are asked.
    pub fn count(&self) -> usize {
        self.peers.len()
    }
    /// Whether a third of the peers answer. An OSD that was marked down waits for that before it boots again: with
    /// only the monitors in reach, each boot would stop its PGs for another grace.
    ///
    /// In stretch mode one of its witnesses has to answer too, so that the room which has lost when
    /// the link failed stays down.
    pub(crate) fn is_heard(&self, core: &Core, now: Instant) -> bool {
        let answers = |peer: &Peer| {
            let at = peer.heard_at();
            at != Instant::ZERO && now.since(at) < INTERVAL * 3 + peer.late
        };
        let witnesses = core.view.as_ref().map(|view| self.witnesses(view, core.me));
        let witnesses = witnesses.unwrap_or_default();
        let has_link = witnesses.iter().any(|osd| self.peers.get(osd).is_some_and(answers));

        3 * self.peers.values().filter(|peer| answers(peer)).count() >= self.peers.len()
            && (has_link || witnesses.is_empty())
    }

    /// The OSDs of the other room that are asked in any case. Before its boot, an OSD of the
    /// survivor waits for none. Nor does a new process while there is no survivor: after a power
    /// cut, the map shows OSDs as up that wait to boot too.
    fn witnesses(&self, view: &View, me: OsdId) -> BTreeSet<OsdId> {
        let Some(phase) = Phase::of(&view.map) else { return BTreeSet::new() };
        let has_lost = phase.survivor().map(|room| view.rooms().room_of(me) != Some(room));
        if view.booted || has_lost.unwrap_or(self.boot.was_up) {
            view.rooms().witnesses(&view.map, me)
        } else {
            BTreeSet::new()
        }
    }

    /// The OSDs to ask. One that is down goes on asking its last peers.
    fn wanted(&self, view: &View, me: OsdId) -> BTreeSet<OsdId> {
        let aside = self.peers.keys().filter(|osd| view.map.is_aside(**osd));
        let mut wanted = self.witnesses(view, me);
        match view.booted {
            true => wanted.extend(self.neighbours.values().flatten().chain(aside)),
            false => wanted.extend(self.peers.keys()),
        }
        wanted
    }

    pub fn cpu_wait(&self) -> Duration {
        self.cpu_waits.long()
    }
    fn front_of(&mut self, conn: ConnId) -> Option<(OsdId, &mut Front)> {
        self.peers
            .iter_mut()
            .filter_map(|(osd, peer)| Some((*osd, peer.front.as_mut()?)))
            .find(|(_, front)| front.conn == Some(conn))
    }
    pub fn next_deadline(&self) -> Instant {
        if self.peers.is_empty() { Instant::NEVER } else { self.look_at }
    }

    /// Sets the OSDs with which one core shares PGs.
    pub fn set_neighbours(&mut self, core: CoreId, osds: Vec<OsdId>) {
        if self.neighbours.get(&core) != Some(&osds) {
            // Reads wait for the first replies.
            self.next = Instant::ZERO;
        }
        self.neighbours.insert(core, osds);
    }

    pub(crate) fn on_front_reply(&mut self, core: &Core, now: Now, conn: ConnId, beat: Heartbeat) {
        if let Some((osd, front)) = self.front_of(conn) {
            front.last_answer = now.mono;
            self.compare(core, now, (osd, Network::Front), beat);
        }
    }

    fn compare(&mut self, core: &Core, now: Now, from: (OsdId, Network), beat: Heartbeat) {
        let is_timed = self.peers.get(&from.0).is_some_and(|peer| peer.is_timed(beat));
        if let Some(view) = core.view.as_ref().filter(|_| is_timed) {
            let round_trip = now.mono.since(Instant(beat.stamp));
            self.suspects.on_reply(&view.map, from, round_trip, beat.condition);
        }
    }

    pub fn on_closed(&mut self, conn: ConnId) {
        if let Some((_, front)) = self.front_of(conn) {
            front.conn = None;
        }
    }

    /// Returns the findings about peers after each look at them, and whether the device of any is a suspect.
    pub(crate) fn take_findings(
        &mut self,
        core: &Core,
        now: Instant,
        own: impl FnOnce() -> Condition,
    ) -> Option<(Vec<Finding>, bool)> {
        let view = core.view.as_ref().filter(|_| std::mem::take(&mut self.has_looked))?;
        let peers = self.peers.iter().filter(|_| view.booted);
        let silences = peers.map(|(osd, peer)| (*osd, peer.silence)).collect();
        let findings = self.suspects.review(now, &view.map, (core.me, own()), &silences);
        Some((findings, silences.keys().any(|osd| self.suspects.is_device_suspect(*osd))))
    }

    pub(crate) fn on_tick(
        &mut self,
        core: &mut Core,
        links: &mut Links<'_>,
        now: Now,
        fx: &mut Fx,
    ) {
        let Some(view) = core.view.clone() else { return };

        self.boot.was_up |= view.booted;
        if !view.booted && self.peers.is_empty() && self.witnesses(&view, core.me).is_empty() {
            return;
        }
        if now.mono < self.next.min(self.look_at) {
            return;
        }
        // Who was late itself cannot tell whether others are.
        let late =
            if self.peers.is_empty() { Duration::ZERO } else { now.mono.since(self.look_at) };
        let is_look_due = now.mono >= self.look_at;
        if is_look_due {
            self.cpu_waits.on_timer(late);
        }
        (self.look_at, self.has_looked) = (now.mono + LOOK, true);
        let grace = Duration::from_secs(core.settings.number("osd_heartbeat_grace").max(1));
        let asks = now.mono >= self.next;
        if asks {
            self.next = now.mono + INTERVAL;
        }
        let is_asked = |osd: OsdId| view.map.is_up(osd) || view.map.is_aside(osd);
        let wanted = self.wanted(&view, core.me);
        let up_from = |osd: OsdId| view.map.info_of(osd).map_or(Epoch(0), |i| i.up_from);
        self.peers.retain(|osd, peer| {
            let stays = wanted.contains(osd) && is_asked(*osd) && peer.up_from == up_from(*osd);
            if !stays && let Some(Front { conn: Some(conn), .. }) = peer.front {
                core.messenger.close(conn, fx);
            }
            stays
        });
        // The loss of a room may change the leader twice, and a new one has no reports.
        let again = if view.map.stretch.is_some() { INTERVAL } else { REPORT_AGAIN };
        let mut reports = Vec::new();
        let mut ask = Vec::new();
        for osd in wanted.into_iter().filter(|osd| is_asked(*osd)) {
            let up_from = up_from(osd);
            let has_front =
                view.map.addrs_of(osd).is_some_and(|addrs| addrs.client != addrs.cluster);
            let fresh = || Peer::new(now.mono, up_from, has_front.then(Front::default));
            let peer = self.peers.entry(osd).or_insert_with(fresh);
            if !view.booted {
                // Silence counts from the next boot on.
                peer.first_asked = now.mono;
            } else if late > LOOK {
                peer.first_asked = (peer.heard_at().max(peer.first_asked) + late).min(now.mono);
            }
            let silent = now.mono.since(peer.heard_at().max(peer.first_asked));
            peer.silence = Some(silent).filter(|silent| *silent > peer.patience(grace));
            let is_up = view.map.is_up(osd);
            if peer.silence.is_some() && is_up && now.mono.since(peer.reported_at) >= again {
                peer.reported = true;
                peer.reported_at = now.mono;
                reports.push((osd, up_from, silent));
            }
            if asks || is_look_due && is_up && self.suspects.is_link_suspect(osd) {
                ask.push(osd);
            }
        }
        for (osd, up_from, silent) in reports {
            report(core, links, now, osd, up_from, Heard::Silence(silent), fx);
        }
        for osd in ask {
            if !view.booted {
                self.close_silent_sessions(core, links, now, osd, fx);
            }
            self.ask(core, links, now, osd, fx);
        }
    }

    pub fn note_boot(&mut self, up_from: Epoch) {
        if std::mem::replace(&mut self.boot.up_from, up_from) != up_from {
            for peer in self.peers.values_mut() {
                (peer.late, peer.first_answer) = (Duration::ZERO, None);
            }
        }
    }

    /// An OSD that is down boots when its peers reply, which must not wait for TCP's backoff. It
    /// has no data in flight that a new session would have to send again.
    fn close_silent_sessions(
        &mut self,
        core: &mut Core,
        links: &mut Links<'_>,
        now: Now,
        osd: OsdId,
        fx: &mut Fx,
    ) {
        links.peers.close_if_silent(core, now, osd, fx);

        let is_dead = |conn: &mut ConnId| is_silent(&core.messenger, now.mono, *conn);
        if let Some(conn) = self.front(osd).and_then(|front| front.conn.take_if(is_dead)) {
            core.messenger.close(conn, fx);
        }
    }

    fn ask(&mut self, core: &mut Core, links: &mut Links<'_>, now: Now, osd: OsdId, fx: &mut Fx) {
        let (epoch, wants_probe) = (core.history.epoch(), self.suspects.is_device_suspect(osd));
        let beat = Heartbeat { epoch, stamp: now.mono.0, wants_probe, ..Heartbeat::default() };
        let is_aside = core.view.as_ref().is_some_and(|view| view.map.is_aside(osd));
        let padding = padding(core).max(if is_aside { ASIDE_PADDING } else { 0 });
        links.peers.send_heartbeat(core, now, osd, beat, padding, fx);
        if let Some(conn) = self.reach_front(core, links, now, osd, fx) {
            core.messenger.send(now, conn, beat.padded(padding), fx);
        }
    }

    fn front(&mut self, osd: OsdId) -> Option<&mut Front> {
        self.peers.get_mut(&osd)?.front.as_mut()
    }

    /// The session with the front of an OSD that has one, dialled if need be.
    fn reach_front(
        &mut self,
        core: &mut Core,
        links: &mut Links<'_>,
        now: Now,
        osd: OsdId,
        fx: &mut Fx,
    ) -> Option<ConnId> {
        if self.front(osd)?.conn.is_none() {
            let addrs = core.view.as_ref()?.map.addrs_of(osd)?.client.clone();
            self.front(osd)?.conn = links.peers.dial(core, now, &addrs, fx);
        }
        self.front(osd)?.conn
    }

    /// A session with an OSD was lost: dials it again, which shows whether it is gone.
    pub(crate) fn ask_whether_alive(
        &mut self,
        core: &mut Core,
        links: &mut Links<'_>,
        now: Now,
        osd: OsdId,
        fx: &mut Fx,
    ) {
        if self.peers.contains_key(&osd) {
            self.ask(core, links, now, osd, fx);
        }
    }

    /// Its address refuses connections, so it is reported without a grace period.
    pub(crate) fn on_refused(
        &mut self,
        core: &mut Core,
        links: &mut Links<'_>,
        now: Now,
        osd: OsdId,
        fx: &mut Fx,
    ) {
        let Some(view) = &core.view else { return };
        if !view.booted || !view.map.is_up(osd) {
            return;
        }
        let up_from = view.map.info_of(osd).map_or(Epoch(0), |i| i.up_from);
        if let Some(peer) = self.peers.get_mut(&osd) {
            if now.mono.since(peer.reported_at) < Duration::from_secs(1) && peer.reported {
                return;
            }
            peer.reported = true;
            peer.reported_at = now.mono;
        }
        report(core, links, now, osd, up_from, Heard::Refusal, fx);
    }

    /// Takes the reply to a heartbeat. It may extend the read lease: [`Self::take_leases`].
    pub(crate) fn on_reply(
        &mut self,
        core: &mut Core,
        links: &mut Links<'_>,
        now: Now,
        osd: OsdId,
        beat: Heartbeat,
        fx: &mut Fx,
    ) {
        let epoch = core.history.epoch();
        self.peers.entry(osd).and_modify(|peer| peer.on_answer(now.mono, beat));
        self.compare(core, now, (osd, Network::Back), beat);
        let Some(peer) = self.peers.get_mut(&osd) else { return };
        let back = peer.heard_at() >= peer.reported_at && std::mem::take(&mut peer.reported);
        let up_from = peer.up_from;
        let until = Instant(beat.stamp) + LEASE;
        // A newer map there may have begun an interval of which we do not know.
        let is_up = core.view.as_ref().is_some_and(|view| view.map.is_up(osd));
        if beat.epoch <= epoch && until > peer.lease && is_up {
            // Extensions are passed on together, because that wakes every core. A lease that is about to end cannot wait.
            let is_urgent = std::mem::replace(&mut peer.lease, until) < now.mono + INTERVAL;
            let (due, leases) = self.leases.get_or_insert((self.look_at, BTreeMap::new()));
            leases.insert(osd, until);
            if is_urgent {
                *due = now.mono;
            }
        }
        if back {
            report(core, links, now, osd, up_from, Heard::Answer, fx);
        }
    }

    /// Returns the leases that have been extended, when it is time to pass them to the cores.
    pub fn take_leases(&mut self, now: Instant) -> Option<BTreeMap<OsdId, Instant>> {
        self.leases.take_if(|(due, _)| *due <= now).map(|(_, leases)| leases)
    }
}

fn report(
    core: &mut Core,
    links: &mut Links<'_>,
    now: Now,
    target: OsdId,
    up_from: Epoch,
    heard: Heard,
    fx: &mut Fx,
) {
    let silent = match heard {
        Heard::Answer => Duration::ZERO,
        Heard::Silence(silent) => silent,
        // For monitors that know only of silence.
        Heard::Refusal => Duration::from_secs(30),
    };
    let report = OsdFailure {
        target,
        reporter: core.me,
        epoch: core.history.epoch(),
        failed_for_ms: silent.as_millis() as u64,
        alive: matches!(heard, Heard::Answer),
        target_up_from: up_from,
        refused: matches!(heard, Heard::Refusal),
        exited: false,
    };
    links.mon.send(now, &mut core.messenger, report.into_message(0), fx);
}
