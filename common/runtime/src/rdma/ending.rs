//! The end of an RDMA connection.
//!
//! A connection that the node closes first *lingers*, to send what is queued. Then, or at once after an error, it
//! *drains*: its queue pair is put into the error state, which completes every work request. Only when the queue pair
//! is destroyed may the memory of those requests be used again.
//!
//! Both steps wait for the card. They therefore run only from deadlines, of which a turn handles a bounded number.

use super::Event;
use super::engine::Rdma;
use super::link::{Key, Landing, State, Wire};
use super::send_queue::Work;
use super::stream::Freed;
use std::time::Duration;
use types::node::{CloseReason, ConnId};
use types::time::Instant;

/// How long a closed connection may take to send what was queued.
const LINGER: Duration = Duration::from_millis(800);
/// How long a queue pair in the error state may take to complete its work requests. It is then destroyed anyway.
const DRAIN: Duration = Duration::from_millis(500);

/// Whether a network interface is up, which is bit 0 of its flags.
fn is_up(interface: &str) -> bool {
    let text = std::fs::read_to_string(format!("/sys/class/net/{interface}/flags"));
    let flags = text.ok().and_then(|text| u32::from_str_radix(text.trim().get(2..)?, 16).ok());
    flags.is_none_or(|flags| flags & 1 != 0)
}

impl Rdma {
    /// Whether rdma_cm may send a disconnect now. Only soft RoCE is harmed by one that it cannot send. There this asks
    /// the port, whose event may arrive after the failures that it has caused, and the interface, which goes down first.
    fn can_tell(&self) -> bool {
        !self.context.limits.is_soft_roce
            || (self.context.query_port().is_some_and(|port| port.is_active)
                && self.interface.as_deref().is_none_or(is_up))
    }

    /// Closes a connection for the node. What the node has sent is still delivered, and it gets no further event.
    pub fn close(&mut self, conn: ConnId, now: Instant) {
        self.now = now;
        let Some(key) = self.by_conn.remove(&conn) else { return };
        self.events.retain(|event| event.conn() != Some(conn));
        let Some(link) = self.links[key as usize].as_mut() else { return };
        match (&link.state, &mut link.stream) {
            (State::Open, Some(stream)) => {
                stream.finish();
                link.state = State::Lingering;
                link.recv = None;
                self.set_deadline(key, Some(now + LINGER));
                self.touch(key);
            }
            (State::Draining, _) => {}
            _ => self.drain(key),
        }
    }

    pub(super) fn set_deadline(&mut self, key: Key, at: Option<Instant>) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        if let Some(old) = link.deadline.take() {
            self.deadlines.remove(&(old, key));
        }
        link.deadline = at;
        if let Some(at) = at {
            self.deadlines.insert((at, key));
        }
    }

    pub(super) fn on_deadline(&mut self, key: Key) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        link.deadline = None;
        match &link.state {
            State::Opening(_) => self.opening_failed(key, true),
            State::Lingering => self.drain(key),
            State::Draining if !link.is_stopped => self.stop(key),
            // Destroying the queue pair ends the work requests that have not completed.
            State::Draining => {
                self.reap_all();
                self.remove(key);
            }
            State::Open => {}
        }
    }

    /// Ends a connection after an error. The node is told if it has the connection open.
    pub(super) fn broke(&mut self, key: Key, errno: i32) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        match &link.state {
            State::Opening(_) => self.opening_failed(key, false),
            State::Open => {
                let (conn, reason) = (link.conn, CloseReason::Os(errno));
                self.events.push_back(Event::Closed { conn, reason });
                self.drain(key);
            }
            State::Lingering => self.drain(key),
            State::Draining => {}
        }
    }

    /// Handles the peer's disconnect. If the peer has ended its stream in order, the node can still read the rest.
    pub(super) fn peer_gone(&mut self, key: Key) {
        self.reap_all();
        let Some(link) = self.links[key as usize].as_ref() else { return };
        let has_ended = link.stream.as_ref().is_some_and(|s| s.has_ended());
        if !(has_ended && link.state == State::Open) {
            self.broke(key, libc::ECONNRESET);
        }
    }

    /// Takes a connection from the node, and schedules [`Rdma::stop`].
    pub(super) fn drain(&mut self, key: Key) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        if self.by_conn.get(&link.conn) == Some(&key) {
            self.by_conn.remove(&link.conn);
        }
        link.recv = None;
        link.state = State::Draining;
        self.set_deadline(key, Some(self.now));
    }

    /// Disconnects, and puts the queue pair into the error state, so that all of its work requests complete.
    fn stop(&mut self, key: Key) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        link.is_stopped = true;
        let is_cm = matches!(link.wire, Wire::Cm(_));
        let can_tell = is_cm && self.can_tell();
        let link = self.links[key as usize].as_ref().expect("just looked at");
        if let (Wire::Cm(id), true) = (&link.wire, can_tell) {
            id.disconnect();
        }
        let Some(pair) = &link.pair else { return self.remove(key) };
        pair.fail();
        self.set_deadline(key, Some(self.now + DRAIN));
        self.end_drain(key);
    }

    /// Schedules the removal of a draining connection once the device holds none of its memory.
    pub(super) fn end_drain(&mut self, key: Key) {
        if let Some(link) = self.links[key as usize].as_ref()
            && link.is_stopped
            && self.receives.is_drained(link)
            && link.works.is_idle()
        {
            self.set_deadline(key, Some(self.now));
        }
    }

    /// Destroys a connection's queue pair, and then frees its memory.
    pub(super) fn remove(&mut self, key: Key) {
        self.set_deadline(key, None);
        let Some(mut link) = self.links[key as usize].take() else { return };
        if self.by_conn.get(&link.conn) == Some(&key) {
            self.by_conn.remove(&link.conn);
        }
        self.sockets.remove(&link.token);
        if let Some(number) = link.number() {
            self.by_pair.remove(&number);
        }
        self.lender.cancel(link.loans.drain(..));
        self.reads -= link.reads;
        // After this the device no longer accesses the connection's memory.
        drop(link.pair.take());
        link.wire.shut();
        // Destroying the ID sends a disconnect, so that waits until the port is up again. After one that it cannot
        // send, soft RoCE (Linux 6.12) sends no further message of rdma_cm.
        if matches!(link.wire, Wire::Cm(_))
            && !self.is_dead
            && !self.can_tell()
            && let Wire::Cm(id) = std::mem::replace(&mut link.wire, Wire::None)
        {
            self.parked.push(id);
        }
        let ended = std::mem::take(&mut link.landed).into_values();
        let landings = std::mem::take(&mut link.works).into_works().filter_map(|work| match work {
            Work::Send { piece, .. } => {
                self.sends.give(piece);
                None
            }
            Work::Read { landing, .. } => Some(landing),
            Work::Bind | Work::Revoke => None,
        });
        for landing in landings.chain(ended) {
            // A part of the node's buffer needs only to be dropped.
            if let Landing::Piece(piece) = landing {
                self.lands.give(piece);
            }
        }
        let mut freed = Vec::new();
        if let Some(stream) = &mut link.stream {
            stream.dismantle(&mut freed);
        }
        for freed in freed {
            if let Freed::Buffer(piece) = freed {
                self.repost(None, piece);
            }
        }
        self.receives.release(&mut link);
        if link.is_dirty {
            self.dirty.retain(|dirty| *dirty != key);
        }
        self.starved.retain(|starved| *starved != key);
        self.unused.push(key);
        self.feed();
    }
}
