//! Sessions of clients: what they may do, which maps they have, and their requests.

use super::access::Access;
use super::{Core, Fx, OsdHop, log};
use crate::client_op::{
    Arrival, ClientId, ClientOp, INTERNAL, KeyName, Origin, Reply, Sender, invalid_reply,
};
use crate::config;
use crate::map::MapHistory;
use crate::observe::{Kept, OPS_LISTED_MAX};
use crate::ops::perm;
use maps::OsdMap;
use messenger::caps::OsdCaps;
use messenger::message::Message;
use messenger::messages::internal::SlowOps;
use messenger::messages::op::{Op, OpCode};
use messenger::messages::peer::PeerMessage;
use messenger::messages::{OsdOp, OsdOpHead, OsdOpReply, TypedMessage, WatchNotify};
use messenger::table::{LARGE_BYTES, Messenger, PeerInfo};
use std::collections::{BTreeSet, VecDeque};
use std::mem::take;
use types::bound::Bound;
use types::errno::{EIO, EPERM};
use types::node::{ConnId, CoreId, Effect, LogLevel};
use types::time::Now;
use types::{
    DecodeError, EntityAddr, EntityAddrVec, EntityKind, EntityName, Epoch, FixedMap, Instant,
    OsdId, ReqId,
};

/// Messages that wait for a newer map.
const WAITING_FOR_MAP_MAX: usize = 8192;

/// Of these, of one connection.
const WAITING_OF_ONE_MAX: Bound = Bound { name: "osd.requests_awaiting_map", value: 512, least: 2 };

/// Waits for a newer map.
#[derive(Debug)]
pub(super) enum Parked {
    Client { conn: ConnId, message: Message, came: Came },
    Op(Box<ClientOp>),
    Peer { from: OsdId, message: Box<PeerMessage> },
}

/// How a message came.
#[derive(Debug, Clone, Copy)]
pub(super) struct Came {
    /// Bytes of the connection's budget that it holds.
    pub charge: usize,
    /// When its first bytes were at hand.
    pub since: Instant,
}

#[derive(Debug)]
pub(super) struct Session {
    pub name: EntityName,
    sender: Option<Sender>,
    key: KeyName,
    caps: OsdCaps,
    pub allow_all: bool,
    addrs: EntityAddrVec,
    ip: std::net::IpAddr,
    /// By which dumps name the client.
    addr: Option<EntityAddr>,
    /// The newest map that a request has named, or that was sent. It is 0 before the first request.
    known_epoch: Epoch,
    /// What the replies to requests under way may come to, bytes.
    promised: usize,
    /// Requests whose replies would not fit in the connection's send queue, in order: a client that
    /// reads nothing has no more under way than the queue holds.
    stalled: VecDeque<(Message, Came)>,
    /// It has watched objects or notified others of them.
    watches: bool,
    /// The origin of its first request. Its requests may wait on any core.
    first_request: Option<Origin>,
}

impl Session {
    /// Brings the client to the newest epoch without its monitor. It gets each epoch once.
    fn send_maps(
        &mut self,
        history: &mut MapHistory,
        m: &mut Messenger,
        now: Now,
        conn: ConnId,
        fx: &mut Fx,
    ) {
        while let Some((epoch, message)) = history.share(self.known_epoch) {
            self.known_epoch = epoch;
            m.send(now, conn, message, fx);
        }
    }

    pub(super) fn arrival(&self, came: Came, parsed: Instant) -> Arrival {
        Arrival { received: came.since, parsed, client: self.addr, key: self.key }
    }

    /// Whether the send queue has room for the replies that are promised, and for `promise` more.
    #[inline]
    fn has_room(&self, messenger: &Messenger, conn: ConnId, promise: usize) -> bool {
        let room = messenger.send_room(conn);
        // However large, one reply alone goes out.
        let is_idle = self.promised == 0 && room == messenger.config().limits.send_queue_bytes;
        self.promised + promise <= room || is_idle || messenger.peer(conn).is_none()
    }

    /// Whether the session's key may send `op`, and its pool takes requests.
    fn check(&self, map: &OsdMap, op: &OsdOp) -> Verdict {
        let pool_id = op.head.pgid.pg.pool;
        let Some(pool) = map.pools.get(&pool_id) else { return Verdict::Drop };
        let needed = match perm::needed(&op.ops) {
            Ok(needed) => needed,
            Err(errno) => return Verdict::Refuse(errno),
        };
        let access = Access { caps: &self.caps, ip: self.ip, map };
        if !self.allow_all && !access.allows(op, &needed) {
            return Verdict::Refuse(EPERM);
        }
        if pool.has_flag(maps::pool_flags::EIO) {
            return Verdict::Refuse(EIO);
        }
        Verdict::Run
    }

    /// Makes the operation for a request, which holds its promise until it is settled.
    #[inline]
    fn begin(&mut self, origin: Origin, arrival: Arrival, request: OsdOp) -> Box<ClientOp> {
        let is_about_watches = |op: &Op| matches!(op.code, OpCode::WATCH | OpCode::NOTIFY);
        self.watches |= request.ops.iter().any(is_about_watches);
        self.promised += origin.promise;
        self.first_request.get_or_insert(origin);

        let mut op = ClientOp::new(origin, self.name, arrival, request);
        op.other_addrs.extend(self.addrs.0.iter().skip(1));
        op
    }
}

/// The sessions that this core has accepted, and the messages that cannot be passed to a shard yet.
#[derive(Debug, Default)]
pub(super) struct Clients {
    sessions: FixedMap<ConnId, Session>,
    /// The newest session of each name.
    by_name: FixedMap<EntityName, ConnId>,
    parked: VecDeque<Parked>,
    /// Connections with requests that wait until their clients have read more.
    stalled: BTreeSet<ConnId>,
    closed: Closed,
}

/// The connections that have sent requests, and have closed in this turn.
#[derive(Debug, Clone, Default)]
pub struct Closed {
    /// The origin of one request of each.
    pub all: Vec<Origin>,
    /// Those of them by which objects were watched.
    pub watchers: Vec<ConnId>,
}

impl Clients {
    pub fn session(&self, conn: ConnId) -> Option<&Session> {
        self.sessions.get(&conn)
    }

    pub fn conns(&self) -> impl Iterator<Item = ConnId> {
        self.sessions.keys().copied()
    }

    /// How many sessions there are, and how many messages wait for a newer map.
    pub fn counts(&self) -> (usize, usize) {
        (self.sessions.len(), self.parked.len())
    }

    pub fn take_parked(&mut self) -> VecDeque<Parked> {
        take(&mut self.parked)
    }

    pub fn take_closed(&mut self) -> Option<Closed> {
        (!self.closed.all.is_empty()).then(|| take(&mut self.closed))
    }

    /// Whether connections have stalled or closed.
    pub fn has_work(&self) -> bool {
        !self.stalled.is_empty() || !self.closed.all.is_empty()
    }

    /// Takes the stalled connections. Each that stalls again is noted again.
    pub fn take_stalled(&mut self) -> BTreeSet<ConnId> {
        take(&mut self.stalled)
    }

    /// Returns the next operation of a stalled connection, if its client has read enough.
    pub fn next_stalled(
        &mut self,
        core: &mut Core,
        now: Now,
        conn: ConnId,
        fx: &mut Fx,
    ) -> Option<Box<ClientOp>> {
        while !self.stalled.contains(&conn) {
            let (mut message, came) = self.sessions.get_mut(&conn)?.stalled.pop_front()?;
            if let Some(op) = self.take_request(core, now, conn, &mut message, came, fx) {
                return Some(op);
            }
        }
        None
    }

    /// Sends all clients the epochs that they lack, because an OSD has gone down. Their monitor may
    /// have gone with it, and a client whose requests all wait for that OSD sends nothing here.
    pub fn share_maps(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        let send_queue_bytes = core.messenger.config().limits.send_queue_bytes;
        for (conn, session) in self.sessions.iter_mut() {
            let has_room = session.has_room(&core.messenger, *conn, send_queue_bytes / 2);
            if has_room && session.known_epoch > Epoch(0) {
                session.send_maps(&mut core.history, &mut core.messenger, now, *conn, fx);
            }
        }
    }

    /// Sends a reply on a connection of this core.
    #[inline]
    pub fn reply(
        &mut self,
        core: &mut Core,
        now: Now,
        origin: Origin,
        reply: OsdOpReply,
        fx: &mut Fx,
    ) {
        self.settle(core, origin, fx);
        core.messenger.send(now, origin.conn, reply.into_message(origin.tid), fx);
    }

    /// Sends the reply to a request that another OSD has taken, if its client is connected here and reads its replies.
    pub fn reply_by_name(
        &self,
        core: &mut Core,
        now: Now,
        reqid: ReqId,
        reply: OsdOpReply,
        fx: &mut Fx,
    ) {
        let Some(&conn) = self.by_name.get(&reqid.name) else { return };
        let (message, room) = (reply.into_message(reqid.tid), core.messenger.send_room(conn));
        let promised = self.sessions.get(&conn).map_or(0, |session| session.promised);
        if promised + core.messenger.config().limits.send_queue_bytes / 2 <= room {
            core.messenger.send(now, conn, message, fx);
        }
    }

    pub fn on_accepted(&mut self, now: Instant, conn: ConnId, peer: PeerInfo) {
        // Capabilities that cannot be read allow nothing.
        let caps = if peer.caps.allow_all {
            OsdCaps::allow_all()
        } else {
            OsdCaps::parse(&peer.caps.text).unwrap_or_default()
        };
        let nonce = peer.addrs.0.first().map_or(0, |addr| addr.nonce);
        let sender = Sender { id: ClientId { global_id: peer.global_id, nonce }, connected: now };
        let session = Session {
            name: peer.name,
            sender: (peer.name.kind != EntityKind::Osd as u8).then_some(sender),
            key: KeyName::new(&peer.auth_name.to_string()),
            allow_all: caps.is_allow_all(),
            caps,
            addr: peer.addrs.0.first().copied(),
            addrs: peer.addrs,
            ip: peer.socket.ip(),
            known_epoch: Epoch(0),
            promised: 0,
            stalled: VecDeque::new(),
            watches: false,
            first_request: None,
        };
        self.by_name.insert(session.name, conn);
        self.sessions.insert(conn, session);
    }
    /// Checks a request. Returns it as an operation unless it waits here, is refused or is dropped.
    pub fn on_request(
        &mut self,
        core: &mut Core,
        now: Now,
        conn: ConnId,
        message: &mut Message,
        came: Came,
        fx: &mut Fx,
    ) -> Option<Box<ClientOp>> {
        let Some(session) = self.sessions.get_mut(&conn) else {
            core.messenger.release(conn, came.charge, fx);
            return None;
        };
        if !session.stalled.is_empty() {
            session.stalled.push_back((take(message), came));
            return None;
        }
        self.take_request(core, now, conn, message, came, fx)
    }

    /// Nothing of this client waits before the request.
    fn take_request(
        &mut self,
        core: &mut Core,
        now: Now,
        conn: ConnId,
        message: &mut Message,
        came: Came,
        fx: &mut Fx,
    ) -> Option<Box<ClientOp>> {
        let session = self.sessions.get_mut(&conn)?;
        let client = session.name;
        let head = match OsdOpHead::peek(message) {
            Ok(head) => head,
            Err(e) => {
                self.refuse_unread(core, conn, client, came.charge, e, fx);
                return None;
            }
        };

        // Before anything is dropped: the map that shows us as up may reach the client first (after
        // a start it may be the first one that comes here), and then it has no reason to send again.
        let Some(view) = core.view.as_ref().filter(|view| head.epoch <= view.map.epoch) else {
            self.park(core, Parked::Client { conn, message: take(message), came }, fx);
            return None;
        };
        let epoch = view.map.epoch;
        // By a newer map the client learns where to send what is dropped here.
        session.known_epoch = session.known_epoch.max(head.epoch);
        if session.known_epoch < epoch {
            session.send_maps(&mut core.history, &mut core.messenger, now, conn, fx);
        }

        let origin = Origin::new(core.config.core, conn, message.tid);
        let origin = Origin { charge: came.charge, ..origin };
        let input_bytes = message.data.len();
        let input_crc = message.data.known_crc();
        let decoded = match OsdOp::take_from(message) {
            Ok(op) => op,
            // It may only have a name that is not UTF-8. After a reset its client would resend it forever.
            Err(e) => {
                log(fx, LogLevel::Warn, format!("request of {client} is invalid: {e}"));
                self.reply(core, now, origin, invalid_reply(head.pgid.pg, epoch), fx);
                return None;
            }
        };

        let promise = reply_bytes_max(&decoded.ops);
        if !session.has_room(&core.messenger, conn, promise) {
            put_back(message, decoded, input_bytes, input_crc);
            session.stalled.push_front((take(message), came));
            self.stalled.insert(conn);
            return None;
        }

        let verdict = session.check(&view.map, &decoded);
        let origin = Origin { sender: session.sender, promise, ..origin };
        let mut op = session.begin(origin, session.arrival(came, now.mono), decoded);
        op.note_input(input_bytes, input_crc);
        match verdict {
            Verdict::Run => return Some(op),
            Verdict::Drop => self.settle(core, origin, fx),
            Verdict::Refuse(result) => {
                op.reply = Reply { epoch, ..Reply::refused(result) };
                self.reply(core, now, origin, op.take_reply(), fx);
            }
        }
        None
    }

    /// Its client would wait for an answer that never comes.
    fn refuse_unread(
        &mut self,
        core: &mut Core,
        conn: ConnId,
        client: EntityName,
        charge: usize,
        error: DecodeError,
        fx: &mut Fx,
    ) {
        log(fx, LogLevel::Warn, format!("request of {client} cannot be read: {error}"));
        core.messenger.release(conn, charge, fx);
        self.reset(core, conn, fx);
    }

    /// A client that would wait with more than its share is closed, and sends again.
    pub fn park(&mut self, core: &mut Core, parked: Parked, fx: &mut Fx) {
        let whose = |parked: &Parked| match parked {
            Parked::Client { conn, .. } => Some((core.config.core, *conn)),
            Parked::Op(op) => {
                (op.origin.conn != INTERNAL).then_some((op.origin.core, op.origin.conn))
            }
            Parked::Peer { .. } => None,
        };
        let conn = whose(&parked);
        let others = self.parked.iter().filter(|p| conn.is_some() && whose(p) == conn).count();
        if !WAITING_OF_ONE_MAX.is_reached_by(others) && self.parked.len() < WAITING_FOR_MAP_MAX {
            self.parked.push_back(parked);
            return;
        }
        match parked {
            Parked::Client { conn, .. } => self.reset(core, conn, fx),
            // The fetch of a copy's source is repeated.
            Parked::Op(op) if op.origin.conn == INTERNAL => {}
            // It keeps its place until the connection has closed, or requests between the cores could overtake it.
            Parked::Op(ref op) => {
                self.reset_on(core, (op.origin.core, op.origin.conn), fx);
                self.parked.push_back(parked);
            }
            // The session sends it again when it is made anew, and peering asks again.
            Parked::Peer { .. } => {}
        }
    }

    /// Drops the requests from other cores that wait for a map and pass `test`.
    pub fn drop_parked(&mut self, test: impl Fn(&ClientOp) -> bool) {
        self.parked.retain(|parked| !matches!(parked, Parked::Op(op) if test(op)));
    }

    /// The connection is gone, and with it what its client waits for.
    pub fn forget(&mut self, conn: ConnId) {
        if let Some(session) = self.sessions.remove(&conn) {
            self.closed.watchers.extend(session.watches.then_some(conn));
            self.closed.all.extend(session.first_request);
            if self.by_name.get(&session.name) == Some(&conn) {
                self.by_name.remove(&session.name);
            }
        }
        self.stalled.remove(&conn);
        self.parked.retain(|p| !matches!(p, Parked::Client { conn: c, .. } if *c == conn));
    }

    /// A request has been answered, or will not be.
    fn settle(&mut self, core: &mut Core, origin: Origin, fx: &mut Fx) {
        // A throttled request has been settled when it began to wait.
        if origin.charge == 0 {
            return;
        }
        core.messenger.release(origin.conn, origin.charge, fx);
        if let Some(session) = self.sessions.get_mut(&origin.conn) {
            session.promised = session.promised.saturating_sub(origin.promise);
        }
    }

    pub fn dropped(&mut self, core: &mut Core, origin: Origin, fx: &mut Fx) {
        if core.is_core(origin.core) {
            self.settle(core, origin, fx);
        } else {
            fx.push(Effect::Hop { to: origin.core, msg: OsdHop::Dropped { origin } });
        }
    }

    /// A request waits for a limit. It must not keep the large writes of other tenants out meanwhile.
    pub fn on_limited(&self, core: &mut Core, origin: Origin, fx: &mut Fx) {
        if core.is_core(origin.core) {
            core.messenger.release_shared(origin.conn, origin.charge, fx);
        } else if origin.charge >= LARGE_BYTES {
            fx.push(Effect::Hop { to: origin.core, msg: OsdHop::Limited { origin } });
        }
    }

    /// Resets a connection of any core, because a request of it has been dropped on this one.
    pub fn reset_on(&mut self, core: &mut Core, (to, conn): (CoreId, ConnId), fx: &mut Fx) {
        match core.is_core(to) {
            true => self.reset(core, conn, fx),
            false => fx.push(Effect::Hop { to, msg: OsdHop::Reset { conn } }),
        }
    }

    pub fn reset(&mut self, core: &mut Core, conn: ConnId, fx: &mut Fx) {
        if self.sessions.contains_key(&conn) {
            self.forget(conn);
            core.messenger.close(conn, fx);
        }
    }

    /// A client that reads nothing loses its connection before its queue grows: it comes again and hears
    /// what it has missed.
    pub fn tell_watcher(
        &mut self,
        core: &mut Core,
        now: Now,
        conn: ConnId,
        message: WatchNotify,
        fx: &mut Fx,
    ) {
        if !self.sessions.contains_key(&conn) {
            return;
        }
        let limit = core.messenger.config().limits.send_queue_bytes;
        let (room, bytes) = (core.messenger.send_room(conn), message.bytes());
        if bytes > room && room < limit {
            return self.reset(core, conn, fx);
        }
        core.messenger.send(now, conn, message.into_message(0), fx);
    }

    /// Requests that wait for a newer map for longer than they should. What waits until its client reads
    /// more is not late by our fault.
    pub fn slow_parked(&self, core: &Core, now: Instant) -> SlowOps {
        let since = self.parked.iter().filter_map(|parked| match parked {
            Parked::Op(op) => Some(op.track.stamps.received()),
            Parked::Client { came, .. } => Some(came.since),
            Parked::Peer { .. } => None,
        });
        SlowOps::among(since.map(|at| now.since(at)), config::tracking(&core.settings).complaint)
    }

    /// What waits on this core: for a newer map, or for its client to read.
    pub(super) fn parked_ops(&self, core: &Core) -> Vec<Kept> {
        let waits = "waiting for a newer map";
        let parked = self.parked.iter().filter_map(|parked| match parked {
            Parked::Op(op) => Some(op.kept(Some(waits))),
            Parked::Client { conn, message, came } => {
                self.waiting_op(core, *conn, message, *came, waits)
            }
            Parked::Peer { .. } => None,
        });
        let stalled = self.stalled.iter().filter_map(|conn| Some((conn, self.sessions.get(conn)?)));
        let stalled = stalled.flat_map(|(conn, session)| {
            session.stalled.iter().filter_map(|(message, came)| {
                self.waiting_op(core, *conn, message, *came, "waiting for the client to read")
            })
        });
        parked.chain(stalled).take(OPS_LISTED_MAX).collect()
    }

    /// A request that has not become an operation yet, if it can be read.
    fn waiting_op(
        &self,
        core: &Core,
        conn: ConnId,
        message: &Message,
        came: Came,
        waits: &'static str,
    ) -> Option<Kept> {
        let session = self.sessions.get(&conn)?;
        let arrival = session.arrival(came, came.since);
        let origin = Origin::new(core.config.core, conn, message.tid);
        let op = OsdOp::from_message(message).ok()?;
        Some(ClientOp::new(origin, session.name, arrival, op).kept(Some(waits)))
    }
}

/// `op` was taken from `message`, whose data were `bytes` bytes with this checksum: they are there again, but for
/// such as are no op's.
fn put_back(message: &mut Message, mut op: OsdOp, bytes: usize, crc: Option<u32>) {
    message.data = op.take_data();
    if let Some(crc) = crc.filter(|_| message.data.len() == bytes) {
        message.data.set_crc(crc);
    }
}

/// About what the outputs of these ops come to at most, bytes. What a read without a length comes to
/// is known only to the object.
fn reply_bytes_max(ops: &[Op]) -> usize {
    const OTHERS: u64 = 1 << 10;
    const LISTS: u64 = 256 << 10;
    const WHOLE: u64 = 32 << 20;
    const MOST: u64 = 128 << 20;
    let of = |op: &Op| match op.code {
        OpCode::READ | OpCode::SYNC_READ | OpCode::SPARSE_READ => {
            match u64::from_le_bytes(op.args[8..16].try_into().expect("8 bytes of 28")) {
                0 => WHOLE,
                len => len.min(MOST) + OTHERS,
            }
        }
        OpCode::OMAP_GET_KEYS
        | OpCode::OMAP_GET_VALS
        | OpCode::OMAP_GET_VALS_BY_KEYS
        | OpCode::GETXATTR
        | OpCode::GETXATTRS
        | OpCode::PGNLS
        | OpCode::PGNLS_FILTER
        | OpCode::CALL
        | OpCode::COPY_GET => LISTS,
        _ => OTHERS,
    };
    ops.iter().map(of).sum::<u64>().min(MOST) as usize
}

enum Verdict {
    Run,
    /// Silently: the client sends it again when its map says so.
    Drop,
    Refuse(i32),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_op::tests::request_of;
    use bytes::Bytes;
    use messenger::message::Data;

    #[test]
    fn a_request_that_waits_is_read_again() {
        const CRC: u32 = 7;
        let write = |len| Op::write(0, vec![len as u8; len].into());
        for (ops, surplus) in
            [(vec![write(9)], 0), (vec![write(9), Op::stat(), write(4)], 0), (vec![write(9)], 3)]
        {
            let op = request_of(ops);
            let mut message = op.clone().into_message(1);
            // As a frame brings them.
            let mut data = message.data.to_bytes().to_vec();
            data.resize(data.len() + surplus, 0);
            message.data = Data::from(Bytes::from(data));
            message.data.set_crc(CRC);
            let bytes = message.data.len();
            let taken = OsdOp::take_from(&mut message).unwrap();
            assert!(message.data.is_empty() && taken == op);
            put_back(&mut message, taken, bytes, Some(CRC));
            assert_eq!(message.data.known_crc(), (surplus == 0).then_some(CRC));
            assert_eq!(OsdOp::take_from(&mut message).unwrap(), op);
        }
    }
}
