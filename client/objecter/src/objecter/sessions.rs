//! Sessions with OSDs: one for each core that operations go to, or one at the address in the map.

use super::cores::CoreBook;
use super::{Objecter, ObjecterEvent, OpState, Target, Tid, log};
use crate::sockets::{SocketBudget, SocketClaim};
use maps::OsdMap;
use messenger::auth::ClientAuth;
use messenger::table::{Event, Messenger, Policy};
use std::collections::BTreeSet;
use std::collections::btree_map::Entry;
use std::time::Duration;
use types::node::{ConnId, Effect};
use types::time::Now;
use types::{EntityAddrVec, EntityKind, EntityName, Epoch, Instant, OsdId};

/// Before an OSD that did not answer is dialled again, doubled up to the second value.
const REDIAL_MIN: Duration = Duration::from_millis(100);
const REDIAL_MAX: Duration = Duration::from_secs(5);
/// A core that is not ready by then is given up for the address in the map.
const CORE_PATIENCE: Duration = Duration::from_secs(1);

/// Where operations enter an OSD. All operations of one PG use one, so that they keep their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Door {
    pub osd: OsdId,
    /// The address where this core alone listens; `None`: the one in the map.
    pub core: Option<u16>,
}

/// An open connection on which the operations of a PG go to one of its OSDs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Route {
    pub door: Door,
    pub conn: ConnId,
    /// Our name on that connection.
    pub name: EntityName,
}

/// How far an operation gets towards an OSD.
pub(super) enum Way {
    /// The monitor is being asked where the OSD's cores listen.
    Unknown,
    /// The session cannot be opened yet.
    Closed(Door),
    /// The session was opened for this operation.
    Opened(Route),
    Open(Route),
}

impl Way {
    pub fn door(&self) -> Option<Door> {
        match self {
            Self::Unknown => None,
            Self::Closed(door) => Some(*door),
            Self::Opened(route) | Self::Open(route) => Some(route.door),
        }
    }
}

#[derive(Debug)]
pub(super) struct Session {
    pub conn: Option<ConnId>,
    /// Our name on that connection.
    pub name: EntityName,
    /// Of the boot of the OSD to which it belongs: what the map shows.
    addrs: EntityAddrVec,
    up_from: Epoch,
    redial: Duration,
    pub redial_at: Instant,
    /// A core is to be ready by then.
    ready_by: Instant,
    is_ready: bool,
    /// It was reached, and does not let us in.
    is_refused: bool,
    /// The place of a session with a core in the process's budget.
    _claim: Option<SocketClaim>,
}

impl Session {
    fn new(addrs: EntityAddrVec, up_from: Epoch, claim: Option<SocketClaim>) -> Self {
        Self {
            conn: None,
            name: EntityName::default(),
            addrs,
            up_from,
            redial: REDIAL_MIN,
            redial_at: Instant::ZERO,
            ready_by: Instant::NEVER,
            is_ready: false,
            is_refused: false,
            _claim: claim,
        }
    }

    /// Whether it has failed and not recovered, or its OSD has fallen silent.
    fn is_stalled(&self, now: Instant, m: &Messenger) -> bool {
        match self.conn {
            Some(conn) if self.is_ready => m.overdue_at(conn).is_some_and(|at| at <= now),
            _ => self.redial > REDIAL_MIN,
        }
    }

    fn is_of_boot(&self, map: &OsdMap, osd: OsdId) -> bool {
        map.client_addrs(osd) == Some(&self.addrs) && up_from(map, osd) == Some(self.up_from)
    }
}

/// The epoch from which an OSD has been up; `None` if it is not.
pub(super) fn up_from(map: &OsdMap, osd: OsdId) -> Option<Epoch> {
    map.info_of(osd).filter(|_| map.is_up(osd)).map(|info| info.up_from)
}

impl Objecter {
    /// The way of the operations of `target` to one of its OSDs. It opens the session if need be.
    #[inline]
    pub(super) fn way<H>(
        &mut self,
        now: Now,
        osd: OsdId,
        target: &Target,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> Way {
        let is_usable = |route: &Route| {
            route.door.osd == osd && self.auth.is_some() && self.conns.contains_key(&route.conn)
        };
        if let Some(route) = target.route.get().filter(is_usable) {
            return Way::Open(route);
        }

        let Some(door) = self.door(now, osd, target, out) else { return Way::Unknown };
        let Some((conn, is_new)) = self.session(now, door, m, fx) else { return Way::Closed(door) };
        let route = Route { door, conn, name: self.sessions[&door].name };
        if self.cores.as_ref().is_none_or(|book| book.is_final(osd, door.core)) {
            target.route.set(Some(route));
        }
        if is_new { Way::Opened(route) } else { Way::Open(route) }
    }

    /// Where the operations of `target` enter one of its OSDs. `None` while the monitor is asked.
    pub(super) fn door(
        &mut self,
        now: Now,
        osd: OsdId,
        target: &Target,
        out: &mut Vec<ObjecterEvent>,
    ) -> Option<Door> {
        let plain = Door { osd, core: None };
        let Some(book) = &mut self.cores else { return Some(plain) };
        let Some(up_from) = self.map.as_ref().and_then(|map| up_from(map, osd)) else {
            return Some(plain);
        };
        if book.must_ask(now, osd, up_from) {
            out.push(ObjecterEvent::AskMetadata { osd, up_from });
        }
        let is_idle = || {
            let conn = self.sessions.get(&plain).and_then(|session| session.conn);
            conn.is_none() || self.ops.values().all(|op| op.sent != conn)
        };
        book.core(now, osd, target.shard_root, is_idle).map(|core| Door { osd, core })
    }

    /// The session at `door`, opened if need be, and whether it was. `None` while it cannot be.
    fn session<H>(
        &mut self,
        now: Now,
        door: Door,
        m: &mut Messenger,
        fx: &mut Vec<Effect<H>>,
    ) -> Option<(ConnId, bool)> {
        let map = self.map.as_ref()?;
        let addrs = map.client_addrs(door.osd)?;
        let up_from = up_from(map, door.osd)?;
        let auth = self.auth.as_ref()?;
        let session = match self.sessions.entry(door) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                match door.core.and(self.socket_budget).map(SocketBudget::claim) {
                    Some(None) => {
                        self.lacks_sockets = true;
                        return None;
                    }
                    claim => new.insert(Session::new(addrs.clone(), up_from, claim.flatten())),
                }
            }
        };
        if let Some(conn) = session.conn {
            return Some((conn, false));
        }
        if now.mono < session.redial_at {
            return None;
        }
        let target = match (door.core, &self.cores) {
            (Some(core), Some(book)) => book.addrs_of(door.osd, core)?,
            _ => addrs,
        };
        let conn = m.connect(now, target, EntityKind::Osd, Policy::Lossy, auth.clone(), fx);
        let (ClientAuth::None { global_id, .. }
        | ClientAuth::Mon { global_id, .. }
        | ClientAuth::Ticket { global_id, .. }) = auth;
        session.name = EntityName::client(*global_id);
        session.addrs = addrs.clone();
        session.up_from = up_from;
        session.conn = Some(conn);
        (session.is_ready, session.is_refused) = (false, false);
        session.ready_by = match door.core {
            Some(_) => now.mono + CORE_PATIENCE,
            None => Instant::NEVER,
        };
        self.conns.insert(conn, door);
        self.is_dialling = true;
        Some((conn, true))
    }

    /// Opens the session at `door` for the operation that is being placed. Not while others wait: they are sent when
    /// their session opens, and would be overtaken.
    pub(super) fn connect_ahead<H>(
        &mut self,
        now: Now,
        door: Door,
        m: &mut Messenger,
        fx: &mut Vec<Effect<H>>,
    ) {
        let is_open = self.sessions.get(&door).is_some_and(|session| session.conn.is_some());
        if !is_open && self.homeless_count() == 1 {
            self.session(now, door, m, fx);
        }
    }

    /// Sessions with OSDs that are down, gone, elsewhere now or have started again.
    pub(super) fn close_dead_sessions<H>(&mut self, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        let Some(map) = &self.map else { return };
        if let Some(book) = &mut self.cores {
            book.keep(|osd| up_from(map, osd));
        }
        let dead = self.sessions.extract_if(.., |door, it| !it.is_of_boot(map, door.osd));
        let dead = Vec::from_iter(dead.filter_map(|(_, session)| session.conn));
        dead.into_iter().for_each(|conn| self.close(conn, m, fx));
    }

    /// Replaces the sessions that have stalled, at a sign that an outage may have ended. TCP
    /// doubles the time between its retransmissions, and would stay silent for long.
    pub fn review_sessions<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        if !self.has_extensions {
            return;
        }
        self.replace_stalled_sessions(now, m, out, fx);

        // A session that has just received old bytes may still be unable to send.
        let overdue = self.conns.keys().filter_map(|conn| m.overdue_at(*conn));
        self.review_at = overdue.max().unwrap_or(Instant::NEVER);
    }

    fn replace_stalled_sessions<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let stalled =
            Vec::from_iter(self.sessions.extract_if(.., |_, it| it.is_stalled(now.mono, m)));
        for conn in stalled.iter().filter_map(|(_, session)| session.conn) {
            self.close(conn, m, fx);
        }
        if !stalled.is_empty() {
            self.place_homeless(now, m, out, fx);
        }
    }

    /// Replaces all sessions. Their operations are sent again in order, as after a reset.
    pub fn reconnect<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let sessions = std::mem::take(&mut self.sessions);
        for conn in sessions.into_values().filter_map(|session| session.conn) {
            self.close(conn, m, fx);
        }
        self.place_homeless(now, m, out, fx);
    }

    /// Takes the sessions with single cores from `budget`. When that is used up, this client changes to one session for
    /// each OSD. Call it before the first operation.
    pub fn use_socket_budget(&mut self, budget: &'static SocketBudget) {
        self.socket_budget = Some(budget);
    }

    /// The kernel has refused a socket, because the process has no file descriptor left.
    pub(crate) fn on_out_of_descriptors(&mut self) {
        self.lacks_sockets = true;
        if let Some(budget) = self.socket_budget {
            budget.revoke();
        }
    }

    fn must_free_sockets(&self) -> bool {
        self.lacks_sockets
            || self.cores.is_some() && self.socket_budget.is_some_and(SocketBudget::is_revoked)
    }

    /// Closes all sessions with single cores, and opens none again. Their operations are sent again in order, as after
    /// a reset. Also closes the sessions that no operation or watch uses.
    fn free_sockets<H>(&mut self, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        self.lacks_sockets = false;
        if self.cores.take().is_some() {
            let text = "file descriptors are short, so this client uses one connection for each OSD, which is slower \
                        than one for each core (raise the limit with `ulimit -n`)";
            log(fx, text.into());
        }
        let sent = self.ops.values().filter_map(|op| op.sent);
        let used: BTreeSet<ConnId> = sent.chain(self.standing_conns()).collect();
        let mut closed = Vec::new();
        self.sessions.retain(|door, session| {
            let stays = door.core.is_none() && session.conn.is_none_or(|conn| used.contains(&conn));
            if !stays {
                closed.extend(session.conn);
            }
            stays
        });
        closed.into_iter().for_each(|conn| self.close(conn, m, fx));
    }

    fn close<H>(&mut self, conn: ConnId, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        self.conns.remove(&conn);
        m.close(conn, fx);
        self.recall_all_on(conn);
    }

    fn recall_all_on(&mut self, conn: ConnId) {
        self.backoffs.remove(&conn);
        self.standing_lost(conn);
        let sent: Vec<Tid> =
            self.ops.iter().filter(|(_, op)| op.sent == Some(conn)).map(|(tid, _)| *tid).collect();
        sent.into_iter().for_each(|tid| self.recall(tid));
    }

    /// The connection of `door` is gone. Returns whether its operations go another way from now on.
    fn lost(&mut self, now: Now, door: Door) -> bool {
        let session = self.sessions.get_mut(&door).expect("a connection has a session");
        session.conn = None;
        session.redial_at = now.mono + session.redial;
        session.redial = (session.redial * 2).min(REDIAL_MAX);
        let is_core_silent = !session.is_ready && !session.is_refused;
        match (door.core, &mut self.cores) {
            (Some(core), Some(book)) if is_core_silent => {
                book.avoid(now, door.osd, core);
                self.sessions.remove(&door);
                true
            }
            _ => false,
        }
    }

    /// Handles an event of the messenger. Returns it if it does not concern a session with an OSD.
    pub fn on_event<H>(
        &mut self,
        now: Now,
        event: Event,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> Option<Event> {
        match event {
            Event::Ready { conn, .. } if self.conns.contains_key(&conn) => {
                let door = self.conns[&conn];
                let session = self.sessions.get_mut(&door).expect("a connection has a session");
                session.redial = REDIAL_MIN;
                session.is_ready = true;
                if let (Some(core), Some(book)) = (door.core, &mut self.cores) {
                    book.answered(door.osd, core);
                }
                self.is_dialling = self.sessions.values().any(|s| s.conn.is_some() && !s.is_ready);
            }
            Event::AuthFailed { conn, errno, .. } if self.conns.contains_key(&conn) => {
                let door = self.conns[&conn];
                let session = self.sessions.get_mut(&door).expect("a connection has a session");
                session.is_refused = true;
                log(fx, format!("osd.{} refused our ticket: errno {errno}", door.osd));
            }
            Event::Closed { conn, .. } if self.conns.contains_key(&conn) => {
                let door = self.conns.remove(&conn).expect("just seen");
                let elsewhere = self.lost(now, door);
                self.recall_all_on(conn);
                if elsewhere {
                    self.place_homeless(now, m, out, fx);
                }
            }
            Event::Message { conn, mut msg, charge, .. } if self.conns.contains_key(&conn) => {
                if let Err(e) = self.on_message(now, conn, &mut msg, m, out, fx) {
                    log(fx, format!("message {} of an OSD cannot be read: {e}", msg.kind));
                }
                m.release(conn, charge, fx);
            }
            other => return Some(other),
        }
        None
    }

    /// Takes the reply to [`ObjecterEvent::AskMetadata`]. `text` is the monitor's JSON, or `None`
    /// if it has refused the command.
    #[allow(clippy::too_many_arguments)]
    pub fn on_metadata<H>(
        &mut self,
        now: Now,
        (osd, up_from): (OsdId, Epoch),
        text: Option<&[u8]>,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let addrs = self.map.as_ref().and_then(|map| map.client_addrs(osd));
        let (Some(book), Some(addrs)) = (&mut self.cores, addrs) else { return };
        if book.told(now, osd, up_from, text, addrs) {
            // Operations are under way at the map's address, and those that come now would overtake
            // them: all go again, in order, as after a reset.
            let plain = self.sessions.remove(&Door { osd, core: None });
            if let Some(conn) = plain.and_then(|session| session.conn) {
                self.close(conn, m, fx);
            }
        }
        self.place_homeless(now, m, out, fx);
    }

    /// When [`Objecter::sessions_tick`] is due.
    pub(super) fn sessions_deadline(&self) -> Instant {
        if self.must_free_sockets() {
            return Instant::ZERO;
        }
        if self.homeless_count() == 0 && !self.is_dialling {
            return self.review_at;
        }
        // A session is dialled for an operation that may go. One that waits for a map, a ticket or
        // room is placed when that comes: a dial that is overdue until then would keep us awake.
        let may_go = |tid: Tid, op: &OpState| !op.is_paused() && !self.throttled.contains(&tid);
        let wanted = |door: &Door| {
            self.auth.is_some()
                && self.map.as_ref().is_some_and(|map| map.client_addrs(door.osd).is_some())
                && self.homeless().any(|(tid, op)| op.waits_at == Some(*door) && may_go(tid, op))
        };
        let due = |(door, session): (&Door, &Session)| match session.conn {
            None if wanted(door) => session.redial_at,
            Some(_) if !session.is_ready => session.ready_by,
            _ => Instant::NEVER,
        };
        let sessions = self.sessions.iter().map(due).fold(self.review_at, Instant::min);
        sessions.min(self.cores.as_ref().map_or(Instant::NEVER, CoreBook::next_deadline))
    }

    pub(super) fn sessions_tick<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        if now.mono >= self.review_at {
            self.review_at = Instant::NEVER;
            self.replace_stalled_sessions(now, m, out, fx);
        }

        let mut go_on = self.cores.as_mut().is_some_and(|book| book.expire(now));
        if self.must_free_sockets() {
            self.free_sockets(m, fx);
            go_on = true;
        }
        let is_late = |s: &Session| !s.is_ready && s.ready_by <= now.mono;
        let late = self.sessions.iter().filter(|(_, session)| is_late(session));
        let late: Vec<(Door, ConnId)> = late.filter_map(|(d, s)| Some((*d, s.conn?))).collect();
        for (door, conn) in late {
            go_on |= self.lost(now, door);
            self.close(conn, m, fx);
        }
        let redial = |s: &Session| s.conn.is_none() && s.redial_at <= now.mono;
        go_on |= self.sessions.values().any(redial);
        if go_on && self.homeless_count() > 0 {
            self.place_homeless(now, m, out, fx);
        }
    }
}
