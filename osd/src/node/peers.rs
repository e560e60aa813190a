//! Sessions with other OSDs. Each core dials those with which its PGs have to do.
//!
//! First at the map's address, which any core of the peer may accept. The peer says there where each of
//! its cores listens ([`OsdCores`]), and messages about a PG go to the core that serves it, so that nothing
//! hops. What is sent before waits for that: the messages of a PG stay in order, as they never change to
//! another session but by a loss, of which the PGs hear. docs/design/0006
//!
//! Of the messages about PGs, only the answers to our writes come back on these sessions.
//!
//! Heartbeats have a session of their own, so that they never wait behind data. It is this OSD's [lifeline](super::lifelines).

mod backlog;
mod unwritten;

use super::{Core, Fx, log};
use backlog::{Backlog, bytes_of};
use messenger::auth::ClientAuth;
use messenger::message::Message;
use messenger::messages::TypedMessage;
use messenger::messages::peer::{Heartbeat, OsdCores};
use messenger::table::{CloseCause, Messenger, Policy};
use std::collections::BTreeMap;
use std::time::Duration;
use types::errno::ECONNREFUSED;
use types::node::{CloseReason, ConnId, LogLevel};
use types::shard::CoreAddrs;
use types::time::Now;
use types::timeouts::GRACE;
use types::{EntityAddrVec, EntityKind, Epoch, FixedMap, Instant, OsdId, PgId};

/// After a session was lost that had not been ready, or soon after another one; else at once: who is gone
/// refuses then, and is reported.
const REDIAL: Duration = Duration::from_millis(250);
/// From a ready session at the map's address until the peer has said where its cores listen.
const SAYS_WITHIN: Duration = Duration::from_secs(2);
/// From dialling a core until its session is ready. What does not let us through to cores' ports mostly
/// drops what we send. Longer than RDMA is waited for before TCP is tried.
const READY_WITHIN: Duration = Duration::from_secs(5);
/// A core that was not reached is not dialled for so long, unless its OSD boots again.
const AVOID: Duration = Duration::from_secs(600);
/// The sessions with an OSD that shares no PG with this core are closed when nothing has been sent for this long.
const IDLE: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(crate) struct Peers {
    pub credentials: Option<ClientAuth>,
    /// The OSDs that share PGs with this core, in order.
    pub neighbours: Vec<OsdId>,
    by_osd: BTreeMap<OsdId, Peer>,
    pub unwritten: unwritten::Unwritten,
    /// None of them is empty.
    backlogs: BTreeMap<OsdId, Backlog>,
    by_conn: FixedMap<ConnId, (OsdId, Line)>,
}

/// Which of the sessions with one OSD.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Line {
    /// At the map's address.
    Map,
    Core(u16),
    Heartbeats,
}

#[derive(Debug)]
struct Peer {
    /// In the map.
    addrs: EntityAddrVec,
    /// The last epoch that is known to show the peer as up or set aside, and at that address.
    resolved_in: Option<Epoch>,
    /// The session at that address. Core 0 keeps it for messages about the OSD.
    map: Option<ConnId>,
    cores: BTreeMap<u16, CoreConn>,
    heartbeats: HeartbeatConn,
    way: Way,
    redial_at: Instant,
    lost_at: Instant,
    /// When there was last something to send.
    used_at: Instant,
    /// What was sent may not have arrived; the PGs are to send it again.
    lost: bool,
    /// Cores that were not reached, each until when it is not dialled: what is for them goes to the map's
    /// address. The list changes only while there is no session, or messages would overtake each other.
    avoided: BTreeMap<u16, Instant>,
}

#[derive(Debug)]
struct CoreConn {
    conn: ConnId,
    /// [`Instant::NEVER`] once it is ready.
    ready_until: Instant,
}

/// The session for heartbeats. Until it is ready, they use the one at the map's address.
#[derive(Debug, Clone, Copy)]
enum HeartbeatConn {
    Absent { dial_at: Instant },
    Opening(ConnId),
    Ready(ConnId),
}

impl HeartbeatConn {
    const DUE: Self = Self::Absent { dial_at: Instant::ZERO };

    fn conn(self) -> Option<ConnId> {
        match self {
            Self::Absent { .. } => None,
            Self::Opening(conn) | Self::Ready(conn) => Some(conn),
        }
    }
}

/// By which sessions messages about PGs go.
#[derive(Debug)]
enum Way {
    /// None: all is closed.
    Closed,
    /// The peer has yet to say where its cores listen: until then from a ready session on.
    Asked {
        until: Instant,
    },
    Map,
    Cores(CoreAddrs),
}

/// Where a message goes.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Session(ConnId),
    Dial(u16),
    /// It waits until the way is known.
    Nowhere,
}

/// Whether nothing has arrived on a session for the grace.
pub(crate) fn is_silent(messenger: &Messenger, now: Instant, conn: ConnId) -> bool {
    messenger.heard_at(conn).is_some_and(|at| now.since(at) > GRACE)
}

impl Peers {
    pub(super) fn osd_of(&self, conn: ConnId) -> Option<OsdId> {
        self.by_conn.get(&conn).map(|(osd, _)| *osd)
    }
    /// Something is due soon.
    pub(super) fn any_waiting(&self) -> bool {
        let opens = |p: &Peer| {
            matches!(p.way, Way::Asked { .. })
                || p.cores.values().any(|c| c.ready_until != Instant::NEVER)
        };
        self.by_osd.values().any(|p| p.lost || opens(p))
    }

    /// The map's address of a peer with which there is no session.
    fn dialled(&mut self, now: Now, osd: OsdId, addrs: EntityAddrVec, conn: ConnId) {
        self.by_conn.insert(conn, (osd, Line::Map));
        let before = self.by_osd.remove(&osd);
        // Some message may have it dialled before the PGs heard of the loss: they still are to.
        let lost = before.as_ref().is_some_and(|p| p.lost);
        let lost_at = before.as_ref().map_or(Instant::ZERO, |p| p.lost_at);
        let same = before.filter(|p| p.addrs == addrs);
        let mut avoided = same.map_or_else(BTreeMap::new, |p| p.avoided);
        avoided.retain(|_, until| now.mono < *until);
        let way = Way::Asked { until: Instant::NEVER };
        let (map, cores, redial_at) = (Some(conn), BTreeMap::new(), Instant::ZERO);
        let (heartbeats, used_at) = (HeartbeatConn::DUE, now.mono);
        let peer = Peer {
            addrs,
            resolved_in: None,
            map,
            cores,
            heartbeats,
            way,
            redial_at,
            lost_at,
            used_at,
            lost,
            avoided,
        };
        self.by_osd.insert(osd, peer);
    }

    fn core_dialled(&mut self, now: Now, osd: OsdId, core: u16, conn: ConnId) {
        let Some(peer) = self.by_osd.get_mut(&osd) else { return };
        self.by_conn.insert(conn, (osd, Line::Core(core)));
        peer.cores.insert(core, CoreConn { conn, ready_until: now.mono + READY_WITHIN });
    }

    pub(super) fn on_ready(&mut self, now: Now, conn: ConnId) {
        let Some((osd, line)) = self.by_conn.get(&conn).copied() else { return };
        let Some(peer) = self.by_osd.get_mut(&osd) else { return };
        match (line, &mut peer.way) {
            (Line::Map, Way::Asked { until, .. }) => *until = now.mono + SAYS_WITHIN,
            (Line::Map, _) => {}
            (Line::Heartbeats, _) => peer.heartbeats = HeartbeatConn::Ready(conn),
            (Line::Core(core), _) => {
                if let Some(core) = peer.cores.get_mut(&core) {
                    core.ready_until = Instant::NEVER;
                }
            }
        }
    }

    /// Sessions that are ready, by OSD.
    pub(super) fn ready(&self) -> impl Iterator<Item = (OsdId, ConnId)> {
        self.by_osd.iter().flat_map(|(osd, peer)| {
            let opens = matches!(peer.way, Way::Asked { until: Instant::NEVER, .. });
            let cores = peer.cores.values().filter(|core| core.ready_until == Instant::NEVER);
            let map = peer.map.filter(|_| !opens);
            let is_ready = matches!(peer.heartbeats, HeartbeatConn::Ready(_));
            let all = map.into_iter().chain(peer.heartbeats.conn().filter(|_| is_ready));
            all.chain(cores.map(|core| core.conn)).map(|conn| (*osd, conn))
        })
    }

    /// `None` where all is closed.
    fn next(&self, osd: OsdId, pg: PgId) -> Option<Next> {
        let peer = self.by_osd.get(&osd)?;
        let cores = match &peer.way {
            Way::Closed => return None,
            Way::Asked { .. } => return Some(Next::Nowhere),
            Way::Map => return peer.map.map(Next::Session),
            Way::Cores(cores) => cores,
        };
        let core = cores.core_of(pg);
        if peer.avoided.contains_key(&core) {
            return peer.map.map(Next::Session);
        }
        let conn = peer.cores.get(&core).map(|core| core.conn);
        Some(conn.map_or(Next::Dial(core), Next::Session))
    }

    /// The way to a peer is known.
    fn decide(&mut self, osd: OsdId, way: Way) {
        self.by_osd.entry(osd).and_modify(|peer| peer.way = way);
    }

    /// Which peer has said on this session where its cores listen, and how messages go there from now on.
    /// It is asked once.
    fn told(&self, conn: ConnId, said: OsdCores) -> Option<(OsdId, Way)> {
        let (osd, line) = self.by_conn.get(&conn).copied()?;
        let peer = self.by_osd.get(&osd)?;
        if line != Line::Map || !matches!(peer.way, Way::Asked { .. }) {
            return None;
        }
        let cores = CoreAddrs::new(said.store_shards, said.addrs);
        let cores = cores.filter(|cores| !cores.is_only(&peer.addrs));
        Some((osd, cores.map_or(Way::Map, Way::Cores)))
    }

    /// Peers that have not said where their cores listen, and cores that were not reached.
    fn late(&self, now: Now) -> (Vec<OsdId>, Vec<(OsdId, u16)>) {
        let silent = |p: &Peer| matches!(p.way, Way::Asked { until, .. } if until <= now.mono);
        let all = self.by_osd.iter();
        let silent = all.clone().filter(|(_, p)| silent(p)).map(|(osd, _)| *osd).collect();
        let cores = all.flat_map(|(osd, p)| p.cores.iter().map(move |core| (*osd, core)));
        let unreached = cores.filter(|(_, (_, core))| core.ready_until <= now.mono);
        (silent, unreached.map(|(osd, (core, _))| (osd, *core)).collect())
    }

    /// A session is gone: so are all others with this OSD, which are returned to be closed.
    fn lose(&mut self, now: Now, osd: OsdId) -> Vec<ConnId> {
        let Some(peer) = self.by_osd.get_mut(&osd) else { return Vec::new() };
        let was_ready = match peer.way {
            Way::Closed => false,
            Way::Asked { until, .. } => until != Instant::NEVER,
            Way::Map | Way::Cores(_) => true,
        };
        let again = peer.lost_at != Instant::ZERO && now.mono < peer.lost_at + REDIAL * 4;
        peer.redial_at = if was_ready && !again { now.mono } else { now.mono + REDIAL };
        peer.lost_at = now.mono;
        peer.lost = true;
        self.hang_up(osd)
    }

    /// Whether this session with a core was not ready yet.
    fn was_unreached(&self, osd: OsdId, core: u16) -> bool {
        let conn = self.by_osd.get(&osd).and_then(|peer| peer.cores.get(&core));
        conn.is_some_and(|core| core.ready_until != Instant::NEVER)
    }

    fn avoid(&mut self, now: Now, osd: OsdId, core: u16) {
        if let Some(peer) = self.by_osd.get_mut(&osd) {
            peer.avoided.insert(core, now.mono + AVOID);
        }
    }

    /// The sessions with an OSD, to be closed.
    fn hang_up(&mut self, osd: OsdId) -> Vec<ConnId> {
        let Some(peer) = self.by_osd.get_mut(&osd) else { return Vec::new() };
        peer.way = Way::Closed;
        self.backlogs.remove(&osd);
        let cores = std::mem::take(&mut peer.cores).into_values().map(|core| core.conn);
        let heartbeats = std::mem::replace(&mut peer.heartbeats, HeartbeatConn::DUE).conn();
        let conns: Vec<_> = peer.map.take().into_iter().chain(cores).chain(heartbeats).collect();
        for conn in &conns {
            self.by_conn.remove(conn);
        }
        conns
    }

    /// OSDs of which the PGs are to hear now that what they sent may not have arrived.
    fn take_lost(&mut self, now: Now) -> Vec<OsdId> {
        let due = self.by_osd.iter_mut().filter(|(_, p)| p.lost && now.mono >= p.redial_at);
        due.map(|(osd, peer)| {
            peer.lost = false;
            *osd
        })
        .collect()
    }
}

fn close(messenger: &mut Messenger, conns: Vec<ConnId>, fx: &mut Fx) {
    conns.into_iter().for_each(|conn| messenger.close(conn, fx));
}

/// Dialling and sending.
impl Peers {
    /// About a PG: to the core of the peer that serves it, if that is known.
    pub fn send(
        &mut self,
        core: &mut Core,
        now: Now,
        to: OsdId,
        pg: PgId,
        message: &Message,
        fx: &mut Fx,
    ) {
        if !self.reach(core, now, to, fx) {
            return;
        }
        if !self.backlogs.contains_key(&to)
            && let Some(conn) = self.session_for(core, now, (to, pg), bytes_of(message), fx)
        {
            return core.messenger.send(now, conn, message, fx);
        }
        let bytes_max = core.config.limits.send_queue_bytes;
        if !self.backlogs.entry(to).or_default().push(pg, message.clone(), bytes_max) {
            self.lose_peer(core, now, to, fx);
        }
    }

    /// The session for a message of this size about a PG, unless the message has to wait.
    fn session_for(
        &mut self,
        core: &mut Core,
        now: Now,
        (to, pg): (OsdId, PgId),
        bytes: usize,
        fx: &mut Fx,
    ) -> Option<ConnId> {
        let root = core.view.as_ref().map_or(pg, |view| view.map.shard_root_of(pg));
        let conn = match self.next(to, root)? {
            Next::Session(conn) => conn,
            Next::Dial(index) => self.dial_core(core, now, to, index, fx)?,
            Next::Nowhere => return None,
        };
        // However large it is, a message goes into an empty queue.
        let needed = bytes.min(core.config.limits.send_queue_bytes);
        (core.messenger.send_room(conn) >= needed).then_some(conn)
    }

    pub fn has_backlogs(&self) -> bool {
        !self.backlogs.is_empty()
    }

    /// Sends the messages that have waited, as far as their sessions have room now.
    pub fn send_backlogs(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        if self.backlogs.is_empty() {
            return;
        }
        let mut backlogs = std::mem::take(&mut self.backlogs);
        backlogs.retain(|to, backlog| {
            while let Some((pg, bytes)) = backlog.first() {
                let Some(conn) = self.session_for(core, now, (*to, pg), bytes, fx) else {
                    return true;
                };
                core.messenger.send(now, conn, backlog.pop().expect("it has a first one"), fx);
            }
            false
        });
        self.backlogs = backlogs;
    }

    /// About the OSD: to any of its cores. Core 0 only.
    pub fn send_to_osd(
        &mut self,
        core: &mut Core,
        now: Now,
        to: OsdId,
        message: Message,
        fx: &mut Fx,
    ) {
        if self.reach(core, now, to, fx)
            && let Some(conn) = self.by_osd.get(&to).and_then(|peer| peer.map)
        {
            core.messenger.send(now, conn, message, fx);
        }
    }

    /// Sends a heartbeat, if possible to the peer's core 0, which replies to it. Core 0 only.
    pub fn send_heartbeat(
        &mut self,
        core: &mut Core,
        now: Now,
        to: OsdId,
        beat: Heartbeat,
        padding: usize,
        fx: &mut Fx,
    ) {
        if !self.reach(core, now, to, fx) {
            return;
        }
        let peer = &self.by_osd[&to];
        let addrs = match (peer.heartbeats, &peer.way) {
            (HeartbeatConn::Ready(conn), _) => {
                let message = Heartbeat { is_lifeline: true, ..beat }.padded(padding);
                return core.messenger.send(now, conn, message, fx);
            }
            (HeartbeatConn::Absent { dial_at }, _) if now.mono < dial_at => None,
            (HeartbeatConn::Absent { .. }, Way::Map) => Some(peer.addrs.clone()),
            (HeartbeatConn::Absent { .. }, Way::Cores(cores)) => cores.addrs_of(0).cloned(),
            _ => None,
        };
        if let Some(conn) = addrs.and_then(|addrs| self.dial(core, now, &addrs, fx)) {
            core.messenger.send_before_close(conn, beat.into_message(0));
            self.by_conn.insert(conn, (to, Line::Heartbeats));
            self.by_osd.entry(to).and_modify(|peer| peer.heartbeats = HeartbeatConn::Opening(conn));
        }
        self.send_to_osd(core, now, to, beat.padded(padding), fx);
    }

    /// Closes the sessions with an OSD if the one that has the heartbeats is silent.
    pub fn close_if_silent(&mut self, core: &mut Core, now: Now, osd: OsdId, fx: &mut Fx) {
        let conn = self.by_osd.get(&osd).and_then(|peer| peer.heartbeats.conn().or(peer.map));
        if conn.is_some_and(|conn| is_silent(&core.messenger, now.mono, conn)) {
            self.lose_peer(core, now, osd, fx);
        }
    }

    /// Whether there are sessions with an OSD that is up or set aside, the first one dialled if need be.
    #[inline]
    fn reach(&mut self, core: &mut Core, now: Now, osd: OsdId, fx: &mut Fx) -> bool {
        let epoch = core.view.as_ref().map(|view| view.map.epoch);
        let is_resolved = |peer: &&mut Peer| {
            epoch.is_some() && peer.resolved_in == epoch && !matches!(peer.way, Way::Closed)
        };
        if let Some(peer) = self.by_osd.get_mut(&osd).filter(is_resolved) {
            peer.used_at = now.mono;
            return true;
        }

        let is_reached = self.resolve(core, now, osd, fx);
        if let Some(peer) = self.by_osd.get_mut(&osd).filter(|_| is_reached) {
            peer.resolved_in = epoch;
        }
        is_reached
    }

    /// The same by a look at the map, which each epoch and each lost session needs once.
    fn resolve(&mut self, core: &mut Core, now: Now, osd: OsdId, fx: &mut Fx) -> bool {
        let view = core.view.as_ref().filter(|view| view.map.is_up(osd) || view.map.is_aside(osd));
        let addrs = view.and_then(|view| view.map.addrs_of(osd)).map(|addrs| &addrs.cluster);
        let Some(addrs) = addrs else { return false };
        let of_peer = view.and_then(|view| view.map.info_of(osd)).map(|info| info.up_from);
        let last_boot = core.up_from().max(of_peer.unwrap_or_default());

        if let Some(peer) = self.by_osd.get_mut(&osd) {
            peer.used_at = now.mono;
            let closed = matches!(peer.way, Way::Closed);
            if peer.addrs != *addrs {
                close(&mut core.messenger, self.hang_up(osd), fx);
            } else if !closed && peer.resolved_in.is_some_and(|epoch| epoch < last_boot) {
                // One of the two was down. If the network was the cause, TCP may take as long
                // again until it retransmits on the old sessions.
                peer.lost = true;
                close(&mut core.messenger, self.hang_up(osd), fx);
            } else if !closed || now.mono < peer.redial_at {
                return !closed;
            }
        }
        let addrs = addrs.clone();
        let Some(conn) = self.dial(core, now, &addrs, fx) else { return false };
        self.dialled(now, osd, addrs, conn);
        true
    }

    fn dial_core(
        &mut self,
        core: &mut Core,
        now: Now,
        osd: OsdId,
        index: u16,
        fx: &mut Fx,
    ) -> Option<ConnId> {
        let Way::Cores(cores) = &self.by_osd.get(&osd)?.way else { return None };
        let addrs = cores.addrs_of(index)?.clone();
        let conn = self.dial(core, now, &addrs, fx)?;
        self.core_dialled(now, osd, index, conn);
        Some(conn)
    }

    pub fn dial(
        &mut self,
        core: &mut Core,
        now: Now,
        addrs: &EntityAddrVec,
        fx: &mut Fx,
    ) -> Option<ConnId> {
        let credentials = self.credentials.clone()?;
        core.wake_at(now.mono + REDIAL);
        let kind = EntityKind::Osd;
        Some(core.messenger.connect(now, addrs, kind, Policy::Lossy, credentials, fx))
    }

    /// An OSD has said where its cores listen.
    pub fn on_cores(&mut self, core: &mut Core, conn: ConnId, said: OsdCores, fx: &mut Fx) {
        let Some((osd, way)) = self.told(conn, said) else { return };
        let to_cores = matches!(way, Way::Cores(_));
        self.decide(osd, way);
        if to_cores
            && !core.is_leader()
            && let Some(peer) = self.by_osd.get_mut(&osd)
            && peer.avoided.is_empty()
        {
            peer.map = None;
            self.by_conn.remove(&conn);
            core.messenger.close(conn, fx);
        }
    }

    fn lose_core(&mut self, core: &mut Core, now: Now, osd: OsdId, index: u16, fx: &mut Fx) {
        let text = format!(
            "core {index} of osd.{osd} does not respond at its own port: messages for it go to the address in the map"
        );
        log(fx, LogLevel::Warn, text);
        self.avoid(now, osd, index);
        self.lose_peer(core, now, osd, fx);
    }

    fn lose_peer(&mut self, core: &mut Core, now: Now, osd: OsdId, fx: &mut Fx) {
        close(&mut core.messenger, self.lose(now, osd), fx);
        let redial_at = self.by_osd.get(&osd).map(|peer| peer.redial_at);
        core.wake_at(redial_at.unwrap_or(now.mono + REDIAL));
    }

    /// A session has closed. Returns its OSD if that refuses connections.
    pub fn on_closed(
        &mut self,
        core: &mut Core,
        now: Now,
        conn: ConnId,
        why: CloseCause,
        fx: &mut Fx,
    ) -> Option<OsdId> {
        let (osd, line) = self.by_conn.get(&conn).copied()?;
        let heartbeats = &mut self.by_osd.get_mut(&osd)?.heartbeats;
        match line {
            // It has carried nothing yet, so nothing is lost.
            Line::Heartbeats if matches!(heartbeats, HeartbeatConn::Opening(_)) => {
                *heartbeats = HeartbeatConn::Absent { dial_at: now.mono + AVOID };
                self.by_conn.remove(&conn);
            }
            Line::Core(index) if self.was_unreached(osd, index) => {
                self.lose_core(core, now, osd, index, fx)
            }
            _ => self.lose_peer(core, now, osd, fx),
        }
        // A core's port may be closed to us alone.
        (why == CloseCause::Transport(CloseReason::Os(-ECONNREFUSED)) && line == Line::Map)
            .then_some(osd)
    }

    /// Closes the sessions that are idle or do not become ready. Returns the OSDs for which messages may have been lost.
    pub fn on_tick(&mut self, core: &mut Core, now: Now, fx: &mut Fx) -> Vec<OsdId> {
        let (silent, unreached) = self.late(now);
        silent.into_iter().for_each(|osd| self.decide(osd, Way::Map));
        for (osd, index) in unreached {
            self.lose_core(core, now, osd, index, fx);
        }
        let is_idle = |(osd, peer): &(&OsdId, &Peer)| {
            now.mono >= peer.used_at + IDLE && self.neighbours.binary_search(osd).is_err()
        };
        // These count as lost, because nothing proves that their last messages have arrived.
        let mut lost: Vec<OsdId> =
            self.by_osd.iter().filter(is_idle).map(|(osd, _)| *osd).collect();
        for osd in &lost {
            close(&mut core.messenger, self.hang_up(*osd), fx);
            self.by_osd.remove(osd);
        }
        lost.extend(self.take_lost(now));
        lost
    }
}

/// What we say to an OSD that has dialled us.
pub(super) fn cores_of_ours(core: &Core) -> OsdCores {
    let store_shards = core.config.superblock.shards as u32;
    let addrs = core.config.cluster.as_ref().map_or(&core.config.core_addrs, |c| &c.of_cores);
    OsdCores { store_shards, addrs: addrs.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{EntityAddr, PoolId, UTime};

    const OSD: OsdId = OsdId(3);
    const MAP: ConnId = ConnId(1);

    fn at(ms: u64) -> Now {
        Now { mono: Instant::ZERO + Duration::from_millis(ms), wall: UTime::default() }
    }
    fn addr(port: u16) -> EntityAddrVec {
        EntityAddrVec::one(EntityAddr::msgr2(([10, 0, 0, 3], port).into(), 7))
    }
    fn two_cores() -> OsdCores {
        OsdCores { store_shards: 8, addrs: vec![addr(6801), addr(6802)] }
    }
    fn pg(seed: u32) -> PgId {
        PgId { pool: PoolId(1), seed }
    }
    fn next(peers: &Peers, seed: u32) -> Option<Next> {
        peers.next(OSD, pg(seed))
    }
    fn dialled() -> Peers {
        let mut peers = Peers::default();
        peers.dialled(at(0), OSD, addr(6800), MAP);
        peers
    }

    #[test]
    fn a_lost_session_is_told_of_although_it_is_dialled_before() {
        let mut peers = dialled();
        assert_eq!(peers.take_lost(at(0)), []);
        assert_eq!(peers.lose(at(0), OSD), [MAP]);
        assert_eq!((peers.osd_of(MAP), next(&peers, 0)), (None, None));
        assert_eq!(peers.take_lost(at(249)), []);
        peers.dialled(at(249), OSD, addr(6800), ConnId(2));
        assert!(peers.any_waiting());
        assert_eq!(peers.take_lost(at(250)), [OSD]);
        assert_eq!(peers.take_lost(at(250)), []);
    }

    #[test]
    fn messages_wait_until_the_peer_has_said_where_its_cores_listen() {
        let mut peers = dialled();
        assert_eq!(peers.ready().count(), 0);
        assert_eq!(next(&peers, 0), Some(Next::Nowhere));
        peers.on_ready(at(5), MAP);
        let Some((OSD, way)) = peers.told(MAP, two_cores()) else { panic!("it was asked") };
        peers.decide(OSD, way);
        assert!(peers.told(MAP, two_cores()).is_none(), "it is asked once");
        let cores = CoreAddrs::new(8, two_cores().addrs).unwrap();
        for seed in 0..8 {
            let core = cores.core_of(pg(seed));
            let conn = ConnId(10 + core as u64);
            let first = peers.osd_of(conn).is_none();
            if first {
                assert_eq!(next(&peers, seed), Some(Next::Dial(core)));
                peers.core_dialled(at(6), OSD, core, conn);
            }
            assert_eq!(next(&peers, seed), Some(Next::Session(conn)));
        }
        assert!(peers.any_waiting());
        for conn in [10, 11] {
            peers.on_ready(at(7), ConnId(conn));
        }
        assert!(!peers.any_waiting());
        let ready: Vec<_> = peers.ready().collect();
        assert_eq!(ready, [(OSD, MAP), (OSD, ConnId(10)), (OSD, ConnId(11))]);
        assert_eq!(peers.late(at(60_000)), (vec![], vec![]));
        // What one of them has lost may be of any PG that it served; all begin again.
        assert_eq!(peers.lose(at(8), OSD), [MAP, ConnId(10), ConnId(11)]);
        assert_eq!(peers.osd_of(ConnId(11)), None);
    }

    #[test]
    fn what_names_no_other_cores_leaves_the_address_in_the_map() {
        let said = |store_shards, addrs| OsdCores { store_shards, addrs };
        let legacy = EntityAddrVec::default();
        for said in [
            said(8, vec![]),
            said(8, vec![addr(6800)]),
            said(1, vec![addr(6801), addr(6802)]),
            said(6, vec![addr(6801), addr(6802)]),
            said(1 << 16, vec![addr(6801), addr(6802)]),
            said(8, vec![addr(6801), legacy]),
            said(8, vec![addr(6801), addr(0)]),
        ] {
            let mut peers = dialled();
            let Some((_, way)) = peers.told(MAP, said) else { panic!("it was asked") };
            peers.decide(OSD, way);
            assert_eq!(next(&peers, 0), Some(Next::Session(MAP)));
        }
    }

    #[test]
    fn a_peer_that_says_nothing_is_not_waited_for() {
        let mut peers = dialled();
        assert_eq!(peers.late(at(60_000)), (vec![], vec![]), "it is not there yet");
        peers.on_ready(at(1000), MAP);
        assert_eq!(next(&peers, 0), Some(Next::Nowhere));
        assert_eq!(peers.late(at(2999)), (vec![], vec![]));
        assert_eq!(peers.late(at(3000)), (vec![OSD], vec![]));
        peers.decide(OSD, Way::Map);
        assert_eq!(next(&peers, 0), Some(Next::Session(MAP)));
        assert!(peers.told(MAP, two_cores()).is_none(), "what was sent would be overtaken");
    }

    #[test]
    fn a_core_that_is_not_reached_is_left_alone_until_the_peer_boots_again() {
        let cores = CoreAddrs::new(8, two_cores().addrs).unwrap();
        let [seed, other] =
            [1, 0].map(|core| (0..8).find(|n| cores.core_of(pg(*n)) == core).unwrap());
        let tell = |peers: &mut Peers, conn| {
            let Some((_, way)) = peers.told(conn, two_cores()) else { panic!("it was asked") };
            peers.decide(OSD, way);
        };
        let mut peers = dialled();
        tell(&mut peers, MAP);
        peers.core_dialled(at(0), OSD, 1, ConnId(11));
        assert!(peers.was_unreached(OSD, 1) && !peers.was_unreached(OSD, 0));
        assert_eq!(peers.late(at(4999)).1, []);
        assert_eq!(peers.late(at(5000)).1, [(OSD, 1)]);
        for (ms, port, avoided) in
            [(600_999, 6800, true), (601_000, 6800, false), (2000, 6900, false)]
        {
            peers.by_osd.get_mut(&OSD).unwrap().addrs = addr(6800);
            peers.avoid(at(1000), OSD, 1);
            peers.lose(at(ms), OSD);
            peers.dialled(at(ms), OSD, addr(port), ConnId(2));
            tell(&mut peers, ConnId(2));
            let expected = if avoided { Next::Session(ConnId(2)) } else { Next::Dial(1) };
            assert_eq!(next(&peers, seed), Some(expected), "after {ms} ms at {port}");
            assert_eq!(next(&peers, other), Some(Next::Dial(0)));
        }
    }
}
