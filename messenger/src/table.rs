//! All connections of one node.
//!
//! Start with [`Messenger::handle`]. `conn.rs` has what is kept per connection and per session,
//! `sessions.rs` decides what IDENT and SESSION_* frames mean, `timers.rs` what happens with time,
//! `oversized.rs` what becomes of a message above the limits, `throttle.rs` which large message is received next,
//! and `rejections.rs` which peers are named in the log.

mod conn;
mod oversized;
mod rejections;
mod sessions;
mod throttle;
mod timers;

pub use crate::api::*;
pub use crate::auth::{AuthServer, ClientAuth, NoServer};
use crate::frame::Partial;
use crate::link::legacy::LegacyLink;
use crate::link::{Link, LinkContext, LinkEvent, Next};
use crate::message::{Data, Message};
use bytes::{Bytes, BytesMut};
pub use conn::LARGE_BYTES;
use conn::{Session, Transport, message_bytes};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use throttle::Throttle;
use types::node::{ConnId, Effect, Heap, Input, ReceiveMemory};
use types::time::Now;
use types::{EntityAddr, EntityAddrVec, EntityKind, EntityName, FixedMap, Instant};

/// No larger message is sent, because a frame has 32 bits for each length.
const MESSAGE_BYTES_MAX: usize = u32::MAX as usize;
/// Messages after which a lossless session acknowledges at once; else it does with its next message or
/// after a moment.
const ACK_MESSAGES_MAX: u64 = 16;

/// All connections of one node.
///
/// Give it every [`Input`] first; what it hands back is the node's. A [`ConnId`] in this interface
/// names a session: for a lossy one that is its TCP connection, a lossless one keeps the id of its
/// first TCP connection while later ones come and go inside.
pub struct Messenger {
    config: MessengerConfig,
    rng: ChaCha12Rng,
    counters: Counters,
    rejections: rejections::Rejections,
    /// TCP connections. Ids come from us and the driver, not from strangers.
    transports: FixedMap<ConnId, Transport>,
    sessions: FixedMap<ConnId, Session>,
    /// Lossless sessions by the address where their peer listens.
    peers: BTreeMap<EntityAddr, ConnId>,
    timers: BTreeSet<(Instant, timers::Timer)>,
    /// Events that arose where no list was at hand.
    pending: Vec<Event>,
    next_conn: u64,
    /// Numbers our dials, so that peers tell late ones.
    global_seq: u64,
    /// Nonce of our address when we do not listen.
    nonce: u32,
    accepted_count: usize,
    /// For clients, and for OSDs.
    throttles: [Throttle; 2],
    /// Where large frames are received.
    memory: Rc<dyn ReceiveMemory>,
}

impl Messenger {
    /// `seed` makes cookies, challenges and secrets: different for every start of every node.
    pub fn new(config: MessengerConfig, seed: [u8; 32]) -> Self {
        let mut rng = ChaCha12Rng::from_seed(seed);
        Self {
            next_conn: config.first_conn,
            nonce: rng.next_u32() | 1,
            throttles: std::array::from_fn(|_| Throttle::new(config.limits.shared_budget_bytes)),
            config,
            rng,
            counters: Counters::default(),
            rejections: Default::default(),
            transports: FixedMap::default(),
            sessions: FixedMap::default(),
            peers: BTreeMap::new(),
            timers: BTreeSet::new(),
            pending: Vec::new(),
            global_seq: 0,
            accepted_count: 0,
            memory: Rc::new(Heap),
        }
    }

    /// Memory of the driver's, for large frames.
    pub fn use_receive_memory(&mut self, memory: Rc<dyn ReceiveMemory>) {
        self.memory = memory;
    }

    pub fn config(&self) -> &MessengerConfig {
        &self.config
    }

    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Our own name from now on: a client learns its number from the first monitor.
    pub fn set_name(&mut self, name: EntityName) {
        self.config.name = name;
    }

    /// Lets each session queue at least `bytes`. The limit never shrinks, because a session may hold that much already.
    pub fn widen_send_queues(&mut self, bytes: usize) {
        let limit = &mut self.config.limits.send_queue_bytes;
        *limit = bytes.min(usize::MAX / 4).max(*limit);
    }

    /// What tells the address of a client from those of others on its host.
    pub fn nonce(&self) -> u32 {
        self.nonce
    }

    /// Replaces the nonce. Sessions that exist keep the old one.
    pub fn set_nonce(&mut self, nonce: u32) {
        self.nonce = nonce;
    }

    /// Where we listen, when it is known only after the start.
    pub fn set_addrs(&mut self, addrs: EntityAddrVec) {
        self.config.addrs = addrs;
    }

    /// Opens a session with the msgr2 address of `target`. A lossless session that already exists
    /// with this target is returned as it is, with the new credentials. A target without a msgr2
    /// address gives [`Event::Closed`] at the next input.
    pub fn connect<H>(
        &mut self,
        now: Now,
        target: &EntityAddrVec,
        peer: EntityKind,
        policy: Policy,
        credentials: ClientAuth,
        fx: &mut Vec<Effect<H>>,
    ) -> ConnId {
        let addr = target.msgr2().copied().filter(|addr| addr.sock.is_some());
        if let (Policy::LosslessPeer, Some(addr)) = (policy, addr)
            && let Some(id) = self.peers.get(&addr).copied()
        {
            let s = self.sessions.get_mut(&id).expect("peers lead to sessions");
            s.credentials = Some(credentials);
            s.target = Some(addr);
            if s.transport.is_none() && s.redial_at == Instant::NEVER {
                self.dial(now, id, fx);
            }
            return id;
        }
        let id = self.new_conn();
        let Some(addr) = addr else {
            let why = CloseCause::Protocol("target without a msgr2 address");
            self.pending.push(Event::Closed { conn: id, why });
            return id;
        };
        let mut s = Session::new(policy, peer, self.rng.next_u64() | 1);
        s.target = Some(addr);
        s.credentials = Some(credentials);
        if policy == Policy::LosslessPeer {
            s.key = Some(addr);
            self.peers.insert(addr, id);
        }
        self.sessions.insert(id, s);
        self.dial_as(now, id, id, fx);
        id
    }

    /// Sends, or queues while the session is not ready. Dropped if the session is gone.
    #[inline]
    pub fn send<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: impl Borrow<Message>,
        fx: &mut Vec<Effect<H>>,
    ) {
        self.send_borrowed(now, conn, msg.borrow(), fx);
    }

    fn send_borrowed<H>(&mut self, now: Now, conn: ConnId, msg: &Message, fx: &mut Vec<Effect<H>>) {
        let Some(s) = self.sessions.get_mut(&conn) else { return };
        let transport = s.transport.and_then(|t| Some((t, self.transports.get_mut(&t)?)));
        let unsent = transport.as_ref().map_or(0, |(_, t)| t.unsent);
        let bytes = message_bytes(msg);
        if s.queued(unsent) + bytes > 2 * self.config.limits.send_queue_bytes
            || bytes > MESSAGE_BYTES_MAX
        {
            return self.on_send_queue_overflow(now, conn, msg, fx);
        }
        match transport {
            // A ready session has nothing that waits, unless its key is used up.
            Some((transport, t)) if s.ready && s.waiting.is_empty() => {
                self.counters.messages_out += 1;
                // Where the key is used up, after 2^64 frames, the peer sees a dead connection.
                let bytes = s.put(t, msg, buffers_for(transport, fx)).unwrap_or(0);
                count_given(&mut self.counters, t, bytes);
            }
            _ => {
                s.waiting_bytes += bytes;
                s.waiting.push_back(msg.clone());
                if s.ready {
                    self.flush_waiting(conn, fx);
                }
            }
        }
    }

    /// Bytes that may still be queued before the session counts as full; 0 when it is or is gone.
    pub fn send_room(&self, conn: ConnId) -> usize {
        let Some(s) = self.sessions.get(&conn) else { return 0 };
        let unsent = s.transport.and_then(|t| self.transports.get(&t)).map_or(0, |t| t.unsent);
        self.config.limits.send_queue_bytes.saturating_sub(s.queued(unsent))
    }

    /// The message that has begun in `buf`, which an [`Effect::Recv`] has lent for `conn`. A driver may receive its data
    /// at another place, and pass that to [`Messenger::supply`].
    pub fn partial(&self, conn: ConnId, buf: &[u8]) -> Option<Partial> {
        self.transports.get(&conn)?.link.partial(buf)
    }

    /// Takes the data of the [`Messenger::partial`] message. The buffer comes back with the rest of the frame.
    pub fn supply(&mut self, conn: ConnId, data: Data) {
        if let Some(transport) = self.transports.get_mut(&conn) {
            transport.link.supply(data);
        }
    }

    /// The other end, once ready.
    pub fn peer(&self, conn: ConnId) -> Option<&PeerInfo> {
        self.sessions.get(&conn)?.peer.as_ref()
    }

    /// As what the peer has dialled us, if that is [`MessengerConfig::also_as`].
    pub fn called(&self, conn: ConnId) -> Option<EntityKind> {
        let transport = self.sessions.get(&conn)?.transport?;
        self.transports.get(&transport)?.link.called()
    }

    /// Whether the next bytes on an accepted connection prove a client's key to a monitor. The monitor may delay them.
    pub fn awaits_proof(&self, conn: ConnId) -> bool {
        self.transports.get(&conn).is_some_and(|t| t.link.awaits_proof())
    }

    /// Sets a message that is sent just before this end closes a ready lossy session, for whatever reason.
    pub fn send_before_close(&mut self, conn: ConnId, msg: Message) {
        if let Some(s) = self.sessions.get_mut(&conn) {
            s.last_message = Some(Box::new(msg));
        }
    }

    /// Logs why the peer of a ready session is not served. Repetitions are left out.
    pub fn log_rejection<H>(&mut self, now: Now, conn: ConnId, why: &str, fx: &mut Vec<Effect<H>>) {
        if let Some(peer) = self.sessions.get(&conn).and_then(|s| s.peer.as_ref()) {
            self.rejections.log(now, peer.socket, Some(peer), why, fx);
        }
    }

    /// Ends the session; what was sent before still goes out. No event.
    pub fn close<H>(&mut self, conn: ConnId, fx: &mut Vec<Effect<H>>) {
        if self.sessions.contains_key(&conn) {
            self.end_session(conn, fx);
        }
    }

    /// Takes an input. Returns it if it is not (only) the messenger's: everything that is no
    /// connection's, connections it does not know, and `Start`, `Tick` and `Stop`, which a node may
    /// want too.
    pub fn handle<H>(
        &mut self,
        now: Now,
        input: Input<H>,
        auth: &mut dyn AuthServer,
        events: &mut Vec<Event>,
        fx: &mut Vec<Effect<H>>,
    ) -> Option<Input<H>> {
        events.append(&mut self.pending);
        match input {
            Input::Accepted { conn, local, peer } => self.on_accepted(now, conn, local, peer, fx),
            Input::Connected { conn, .. } if self.transports.contains_key(&conn) => {
                self.on_connected(now, conn, fx)
            }
            Input::Received { conn, mut buf } if self.transports.contains_key(&conn) => {
                if let Some(wanted) = self.read_frames(now, conn, &mut buf, auth, events, fx) {
                    self.receive_next(now, conn, buf, wanted, fx);
                }
            }
            Input::Sent { conn, bytes } if self.transports.contains_key(&conn) => {
                let t = self.transports.get_mut(&conn).expect("looked up");
                t.unsent = t.unsent.saturating_sub(bytes);
            }
            Input::Closed { conn, reason } if self.transports.contains_key(&conn) => {
                self.transports.get_mut(&conn).expect("looked up").closed = true;
                self.fail(now, conn, CloseCause::Transport(reason), events, fx);
            }
            Input::Tick => {
                self.on_tick(now, events, fx);
                return Some(Input::Tick);
            }
            other => return Some(other),
        }
        None
    }

    /// When the messenger wants a `Tick`.
    pub fn next_deadline(&self) -> Instant {
        let throttles = self.throttles[0].next_deadline().min(self.throttles[1].next_deadline());
        match self.pending.is_empty() {
            true => self.timers.first().map_or(throttles, |(at, _)| throttles.min(*at)),
            false => Instant::ZERO,
        }
    }

    /// Gives back the `charge` of a delivered message. The connection reads again once it is under
    /// its budget. Harmless for sessions that are gone.
    pub fn release<H>(&mut self, conn: ConnId, charge: usize, fx: &mut Vec<Effect<H>>) {
        self.release_shared(conn, charge, fx);
        let Some(s) = self.sessions.get_mut(&conn) else { return };
        let was_full = s.is_full(&self.config.limits);
        s.held_bytes = s.held_bytes.saturating_sub(charge);
        s.held_messages = s.held_messages.saturating_sub(1);
        // Buffers are parked only while the session is full.
        if !was_full || s.is_full(&self.config.limits) {
            return;
        }
        let Some(transport) = s.transport else { return };
        if let Some(t) = self.transports.get_mut(&transport)
            && let Some(buf) = t.parked.take()
        {
            fx.push(Effect::Recv { conn: transport, buf });
        }
    }

    /// Gives back the `charge` of a delivered message only to the budget that all connections share.
    #[inline]
    pub fn release_shared<H>(&mut self, conn: ConnId, charge: usize, fx: &mut Vec<Effect<H>>) {
        if charge >= LARGE_BYTES
            && let Some(index) = self.sessions.get(&conn).and_then(|s| s.throttle(conn))
        {
            self.throttles[index].release(conn, charge);
            self.admit_waiting(index, fx);
        }
    }

    /// Continues to read from the connections whose large frames fit now.
    fn admit_waiting<H>(&mut self, index: usize, fx: &mut Vec<Effect<H>>) {
        while let Some((conn, wanted)) = self.throttles[index].next_admitted() {
            let t = self.transports.get_mut(&conn).expect("a closed connection does not wait");
            let head = t.throttled.take().expect("it has waited with its head");
            let buf = t.recv_buffer(head, wanted, &*self.memory);
            match self.sessions[&conn].is_full(&self.config.limits) {
                true => t.parked = Some(buf),
                false => fx.push(Effect::Recv { conn, buf }),
            }
        }
    }

    fn new_conn(&mut self) -> ConnId {
        self.next_conn += 1;
        ConnId(self.next_conn - 1)
    }

    fn on_accepted<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        local: SocketAddr,
        peer: SocketAddr,
        fx: &mut Vec<Effect<H>>,
    ) {
        self.counters.accepted += 1;
        if self.accepted_count >= self.config.limits.accepted_max {
            self.counters.refused_too_many += 1;
            self.rejections.log(now, peer, None, &CloseCause::TooMany.to_string(), fx);
            fx.push(Effect::Close { conn });
            return;
        }
        self.accepted_count += 1;
        let socket = EntityAddr::msgr2(peer, 0);
        let link = match LegacyLink::accept(&self.config, local, peer) {
            Some(legacy) => Link::accept_either(socket, legacy),
            None => Link::accept(socket),
        };
        self.transports.insert(conn, Transport::new(link, None, peer, now.mono));
        self.arm_transport(conn);
        self.on_connected(now, conn, fx);
    }

    fn on_connected<H>(&mut self, now: Now, conn: ConnId, fx: &mut Vec<Effect<H>>) {
        let t = self.transports.get_mut(&conn).expect("the caller looked it up");
        t.heard_at = now.mono;
        let mut out = Vec::new();
        t.link.start(&mut out);
        let buf = t.recv_buffer(BytesMut::new(), 1, &*self.memory);
        self.transmit(conn, &mut out, fx);
        fx.push(Effect::Recv { conn, buf });
    }

    /// Takes all whole frames out of `buf`. Returns how many bytes it has to hold for the next one,
    /// unless the connection has ended.
    #[inline]
    fn read_frames<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        buf: &mut BytesMut,
        auth: &mut dyn AuthServer,
        events: &mut Vec<Event>,
        fx: &mut Vec<Effect<H>>,
    ) -> Option<usize> {
        let mut t = self.transports.get_mut(&conn)?;
        self.counters.bytes_in += t.on_read(now.mono, buf) as u64;

        let mut out = Vec::new();
        loop {
            let mut cx = LinkContext {
                now,
                limits: &self.config.limits,
                kind: EntityKind::from_u32(self.config.name.kind as u32)
                    .unwrap_or(EntityKind::Client),
                also_as: self.config.also_as.map(|kind| (&self.config.also_at, kind)),
                auth,
                rng: &mut self.rng,
                out: &mut out,
                auth_refused: &mut self.counters.auth_refused,
                refusal: &mut t.refusal,
                frames_aborted: &mut self.counters.frames_aborted,
            };
            let step = t.link.next(&mut cx, buf);
            give(&mut self.counters, conn, t, &mut out, fx);
            let outcome = match step {
                Ok(Next::Wants(wanted)) => return Some(wanted),
                Ok(Next::Event(LinkEvent::Message { seq, ack_seq, msg })) => {
                    let since = std::mem::replace(&mut t.frame_since, now.mono);
                    let id = t.session.expect("messages come on ready sessions");
                    match self.on_message(id, since, (seq, ack_seq), msg, events) {
                        Ok(()) if buf.is_empty() => return Some(1),
                        outcome => outcome,
                    }
                }
                Ok(Next::Event(event)) => self.on_link_event(now, conn, event, events, fx),
                Err(why) => Err(why),
            };
            if let Err(why) = outcome {
                self.fail(now, conn, why, events, fx);
                return None;
            }
            t = self.transports.get_mut(&conn)?;
        }
    }

    /// Receives behind what is left in `buf`, now or when the connection's budgets allow it.
    #[inline]
    fn receive_next<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        buf: BytesMut,
        wanted: usize,
        fx: &mut Vec<Effect<H>>,
    ) {
        let Some(t) = self.transports.get_mut(&conn) else { return };
        let session = t.session;
        let s = session.and_then(|id| self.sessions.get(&id));
        if let Some(index) = s.and_then(|s| s.throttle(conn)) {
            let throttle = &mut self.throttles[index];
            if wanted < LARGE_BYTES {
                throttle.end_frame(conn);
            } else if wanted > buf.capacity() && !throttle.admit(now.mono, conn, wanted) {
                // The driver gets its buffer back.
                t.throttled = Some(BytesMut::from(&buf[..]));
                return;
            }
        }
        let buf = t.recv_buffer(buf, wanted, &*self.memory);
        match s {
            Some(s) if s.is_full(&self.config.limits) => t.parked = Some(buf),
            _ => fx.push(Effect::Recv { conn, buf }),
        }
        if let Some(id) = session.filter(|_| s.is_some_and(|s| s.policy != Policy::Lossy)) {
            self.acknowledge(now, id, fx);
        }
    }

    #[inline]
    fn on_message(
        &mut self,
        id: ConnId,
        since: Instant,
        (seq, ack_seq): (u64, u64),
        msg: Message,
        events: &mut Vec<Event>,
    ) -> Result<(), CloseCause> {
        let s = self.sessions.get_mut(&id).expect("transports lead to sessions");
        if s.policy == Policy::LosslessPeer {
            s.drop_acked(ack_seq)?;
            if seq <= s.in_seq {
                self.counters.duplicates_dropped += 1;
                return Ok(());
            }
            if seq != s.in_seq + 1 {
                return Err(CloseCause::Protocol("message sequence"));
            }
        }
        s.in_seq = seq;
        let charge = message_bytes(&msg);
        s.held_bytes += charge;
        s.held_messages += 1;
        if let Some(index) = s.throttle(id).filter(|_| charge >= LARGE_BYTES) {
            self.throttles[index].hold(id, charge);
        }
        self.counters.messages_in += 1;
        events.push(Event::Message { conn: id, msg, charge, since });
        Ok(())
    }

    /// A lossless session acknowledges at once when much is unacknowledged, else soon.
    fn acknowledge<H>(&mut self, now: Now, id: ConnId, fx: &mut Vec<Effect<H>>) {
        let Some(s) = self.sessions.get_mut(&id) else { return };
        if !s.ready || s.in_seq == s.ack_sent {
            return;
        }
        if s.in_seq - s.ack_sent >= ACK_MESSAGES_MAX {
            self.send_ack(id, fx);
        } else if s.ack_at == Instant::NEVER {
            s.ack_at = now.mono + timers::ACK_DELAY;
            self.arm_session(id);
        }
    }

    fn send_ack<H>(&mut self, id: ConnId, fx: &mut Vec<Effect<H>>) {
        let Some(s) = self.sessions.get_mut(&id) else { return };
        s.ack_at = Instant::NEVER;
        let Some(conn) = s.transport.filter(|_| s.ready && s.ack_sent < s.in_seq) else { return };
        let t = self.transports.get_mut(&conn).expect("sessions lead to transports");
        let mut out = Vec::new();
        // A used-up key shows at the next frame that arrives or is due; nothing is lost by it.
        if t.link.send_ack(s.in_seq, &mut out).is_ok() {
            s.ack_sent = s.in_seq;
        }
        self.transmit(conn, &mut out, fx);
    }

    /// Puts everything that waits on the wire.
    fn flush_waiting<H>(&mut self, id: ConnId, fx: &mut Vec<Effect<H>>) {
        let Some(s) = self.sessions.get_mut(&id) else { return };
        let Some(conn) = s.transport.filter(|_| s.ready) else { return };
        let t = self.transports.get_mut(&conn).expect("sessions lead to transports");
        let mut out = Vec::new();
        while let Some(msg) = s.waiting.pop_front() {
            s.waiting_bytes -= message_bytes(&msg);
            self.counters.messages_out += 1;
            if s.put(t, &msg, &mut out).is_err() {
                break;
            }
        }
        give(&mut self.counters, conn, t, &mut out, fx);
    }

    /// Sends again what the peer has not acknowledged, with the old numbers.
    fn replay<H>(&mut self, id: ConnId, fx: &mut Vec<Effect<H>>) {
        let s = self.sessions.get_mut(&id).expect("the caller looked it up");
        let conn = s.transport.expect("a ready session has a connection");
        let t = self.transports.get_mut(&conn).expect("sessions lead to transports");
        let mut out = Vec::new();
        for (seq, msg) in &s.unacked {
            if t.link.send_message(*seq, s.in_seq, msg, &mut out).is_err() {
                break;
            }
        }
        s.ack_sent = s.in_seq;
        self.transmit(conn, &mut out, fx);
        self.flush_waiting(id, fx);
    }

    /// As [`give`]; does nothing where the connection is gone.
    fn transmit<H>(&mut self, conn: ConnId, bufs: &mut Vec<Bytes>, fx: &mut Vec<Effect<H>>) {
        if bufs.is_empty() {
            return;
        }
        match self.transports.get_mut(&conn) {
            Some(t) => give(&mut self.counters, conn, t, bufs, fx),
            None => bufs.clear(),
        }
    }

    /// Sends the message of [`Messenger::send_before_close`], unless the connection is gone.
    fn send_last_message<H>(&mut self, conn: ConnId, fx: &mut Vec<Effect<H>>) {
        if self.transports.get(&conn).is_some_and(|t| !t.closed)
            && let Some(s) = self.sessions.get_mut(&conn)
            && let Some(msg) = s.last_message.take()
        {
            s.waiting_bytes += message_bytes(&msg);
            s.waiting.push_back(*msg);
            self.flush_waiting(conn, fx);
        }
    }

    /// Forgets a connection and closes it, unless the driver said that it is gone.
    fn drop_transport<H>(&mut self, conn: ConnId, fx: &mut Vec<Effect<H>>) {
        self.send_last_message(conn, fx);
        let Some(t) = self.transports.remove(&conn) else { return };
        self.timers.remove(&(t.timer, timers::Timer::Transport(conn)));
        self.counters.closed += 1;
        if conn.is_accepted() {
            self.accepted_count -= 1;
        }
        if !t.closed {
            fx.push(Effect::Close { conn });
        }
    }

    /// Forgets a session and its connection.
    fn end_session<H>(&mut self, id: ConnId, fx: &mut Vec<Effect<H>>) {
        self.send_last_message(id, fx);
        let Some(s) = self.sessions.remove(&id) else { return };
        self.timers.remove(&(s.timer, timers::Timer::Session(id)));
        if let Some(key) = s.key
            && self.peers.get(&key) == Some(&id)
        {
            self.peers.remove(&key);
        }
        if let Some(conn) = s.transport {
            self.drop_transport(conn, fx);
        }
        if let Some(index) = s.throttle(id) {
            self.throttles[index].on_closed(id);
            self.admit_waiting(index, fx);
        }
    }

    /// A connection is over. Lossy sessions end with it, lossless ones try again.
    fn fail<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        why: CloseCause,
        events: &mut Vec<Event>,
        fx: &mut Vec<Effect<H>>,
    ) {
        match why {
            CloseCause::Protocol(_) => self.counters.protocol_errors += 1,
            CloseCause::Timeout(_) => self.counters.timeouts += 1,
            _ => {}
        }
        if let Some(t) = self.transports.get(&conn)
            && let Some(why) = rejections::reason(t, &why)
        {
            let peer = t.session.and_then(|id| self.sessions.get(&id)?.peer.as_ref());
            self.rejections.log(now, t.socket, peer, &why, fx);
        }
        let session = self.transports.get(&conn).and_then(|t| t.session);
        self.drop_transport(conn, fx);
        let Some(id) = session else { return };
        let Some(s) = self.sessions.get_mut(&id) else { return };
        if s.transport != Some(conn) {
            return;
        }
        s.transport = None;
        s.ready = false;
        let hopeless = matches!(why, CloseCause::WrongPeer | CloseCause::MissingFeatures(_));
        if s.policy == Policy::Lossy || hopeless {
            self.end_session(id, fx);
            events.push(Event::Closed { conn: id, why });
        } else {
            self.schedule_redial(now, id);
        }
    }
}

/// Gives `bufs` to the driver, and leaves them empty.
#[inline]
fn give<H>(
    counters: &mut Counters,
    conn: ConnId,
    t: &mut Transport,
    bufs: &mut Vec<Bytes>,
    fx: &mut Vec<Effect<H>>,
) {
    if !bufs.is_empty() {
        count_given(counters, t, bufs.iter().map(Bytes::len).sum());
        buffers_for(conn, fx).append(bufs);
    }
}

/// The buffers of a send to `conn` that is the last effect. Consecutive frames share one effect.
#[inline]
fn buffers_for<H>(conn: ConnId, fx: &mut Vec<Effect<H>>) -> &mut Vec<Bytes> {
    /// The head, the data and the epilogue of one frame.
    const FRAME_BUFFERS: usize = 3;

    if !matches!(fx.last(), Some(Effect::Send { conn: last, .. }) if *last == conn) {
        fx.push(Effect::Send { conn, bufs: Vec::with_capacity(FRAME_BUFFERS) });
    }
    let Some(Effect::Send { bufs, .. }) = fx.last_mut() else { unreachable!("a send is last") };
    bufs
}

fn count_given(counters: &mut Counters, t: &mut Transport, bytes: usize) {
    counters.bytes_out += bytes as u64;
    t.unsent += bytes;
}

#[cfg(test)]
mod tests;
