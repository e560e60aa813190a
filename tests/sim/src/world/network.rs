//! The network of a world: TCP streams that arrive in pieces, break with their tails lost, or stay half open.

use super::silence::SYN_TIMEOUT;
use super::{Happening, ProcessId, World};
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;
use types::errno::ECONNRESET;
use types::node::{BLOCK_SIZE, CloseReason, ConnId, Input, LogLevel, recv_room};
use types::time::Instant;

/// What a connection between frames receives into.
const RECEIVE_BYTES: usize = 4096;
/// The same on a host whose turns take time, where it is what the real driver has.
const RECEIVE_BYTES_MEASURED: usize = 128 << 10;

/// The largest send that passes a switch port without jumbo frames.
const SMALL_MTU: usize = 1500;

/// One direction of a connection.
#[derive(Default)]
struct Stream {
    /// Arrived, not yet asked for.
    arrived: VecDeque<Bytes>,
    /// The receiver's outstanding buffer.
    buf: Option<BytesMut>,
    /// Nothing more may arrive before this, so that bytes keep their order.
    last_arrival: Instant,
    fin: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct End {
    pub process: ProcessId,
    pub conn: ConnId,
}

pub(super) struct Link {
    pub ends: [End; 2],
    /// Where the second end was dialled.
    addr: SocketAddr,
    streams: [Stream; 2],
    /// Bytes were lost on it: it only waits to be noticed.
    dead: bool,
}

/// The bytes of a connection that a stall delays, as its near end sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Outbound,
    Inbound,
    Both,
}

/// A time in which TCP retransmits in vain. Afterwards it delivers all bytes, even if their sender has closed its socket.
#[derive(Debug, Clone, Copy)]
pub struct Stall {
    pub duration: Duration,
    pub direction: Direction,
    /// The near end sees a reset after this time, and the far end only after the late bytes, as with a proxy between them.
    pub reset_after: Option<Duration>,
}

impl World {
    pub(super) fn ends_of(&self, process: ProcessId) -> impl Iterator<Item = End> {
        let [first, last] = [0, u64::MAX].map(|conn| End { process, conn: ConnId(conn) });
        self.by_end.range(first..=last).map(|(end, _)| *end)
    }

    /// The number of connections that a process has open.
    pub fn connections(&self, id: ProcessId) -> usize {
        self.ends_of(id).count()
    }

    /// The other end of each connection that a process has open.
    pub fn peers_of(&self, id: ProcessId) -> impl Iterator<Item = ProcessId> {
        let places = self.ends_of(id).map(|end| self.by_end[&end]);
        places.filter_map(|(link, side)| Some(self.links.get(&link)?.ends[1 - side].process))
    }

    /// `id` has nothing to do with the link any more; it goes when neither end has.
    pub(super) fn detach(&mut self, number: u64, id: ProcessId) {
        let Some(link) = self.links.get(&number) else { return };
        let ends = link.ends;
        for (side, end) in ends.into_iter().enumerate() {
            if end.process == id && self.by_end.get(&end) == Some(&(number, side)) {
                self.by_end.remove(&end);
            }
        }
        let held = |(side, end): (usize, End)| self.by_end.get(&end) == Some(&(number, side));
        if !ends.into_iter().enumerate().any(held) {
            self.links.remove(&number);
        }
    }

    /// Both ends (but `except`) learn, some time later, that the connection is gone.
    pub(super) fn break_link(&mut self, number: u64, except: Option<ProcessId>) {
        let Some(link) = self.links.get(&number) else { return };
        let ends = link.ends;
        for (side, end) in ends.into_iter().enumerate() {
            if Some(end.process) != except {
                // The kernel of a process that has ended closes in order, unless bytes are unread, as requests often are.
                let is_orderly = except.is_some() && end.conn.is_accepted();
                let reason =
                    if is_orderly { CloseReason::Eof } else { CloseReason::Os(-ECONNRESET) };
                let delay = self.net_delay();
                self.schedule(end.process, delay, Happening::Fin { link: number, side, reason });
            }
        }
    }

    /// Nothing passes on a few connections any more; one end learns soon, the other much later, so
    /// that old and new connections of one peer stand side by side.
    pub fn half_open_links(&mut self) {
        let links: Vec<u64> = self.links.keys().copied().collect();
        for number in links {
            if !self.chance.once_in(4) {
                continue;
            }
            let first = self.chance.within(0..2) as usize;
            let link = self.links.get_mut(&number).expect("it was listed");
            link.dead = true;
            let ends = link.ends;
            for (side, end) in ends.into_iter().enumerate() {
                let bound = if side == first { 300 } else { 10_000 };
                let after = Duration::from_millis(self.chance.within(0..bound));
                let reason = CloseReason::Os(-ECONNRESET);
                self.schedule(end.process, after, Happening::Fin { link: number, side, reason });
            }
        }
    }

    pub fn break_all_links(&mut self) {
        let links: Vec<u64> = self.links.keys().copied().collect();
        for link in links {
            self.break_link(link, None);
        }
    }

    /// Resets the connections that `from` has dialled to `to`, and leaves those of the other way.
    pub fn break_dialled_links(&mut self, from: ProcessId, to: ProcessId) {
        let is_meant = |link: &Link| link.ends.map(|end| end.process) == [from, to];
        let links = self.links.iter().filter(|(_, link)| is_meant(link));
        for number in Vec::from_iter(links.map(|(number, _)| *number)) {
            self.break_link(number, None);
        }
    }

    /// Delays all that `from` sends to `to` for this long, as a partition does that TCP outlasts.
    pub fn hold(&mut self, from: ProcessId, to: ProcessId, duration: Duration) {
        let until = self.held.entry((from, to)).or_default();
        *until = (self.now + duration).max(*until);
    }

    /// Stalls the connections that are open between two processes. New ones overtake them.
    pub fn stall(&mut self, near: ProcessId, far: ProcessId, stall: Stall) {
        let text = format!("its connections to {}: {stall:?}", self.host(far).name);
        self.note(near, LogLevel::Info, &text);
        let until = self.now + stall.duration;
        for end in Vec::from_iter(self.ends_of(near)) {
            let (number, side) = self.by_end[&end];
            let link = self.links.get_mut(&number).expect("by_end points to links");
            if link.ends[1 - side].process != far {
                continue;
            }
            for (receiver, direction) in
                [(side, Direction::Inbound), (1 - side, Direction::Outbound)]
            {
                if [direction, Direction::Both].contains(&stall.direction) {
                    let stream = &mut link.streams[receiver];
                    stream.last_arrival = stream.last_arrival.max(until);
                }
            }
            self.stalled_until = self.stalled_until.max(until);
            if let Some(after) = stall.reset_after {
                let fin = |side, reason| Happening::Fin { link: number, side, reason };
                self.schedule(near, after, fin(side, CloseReason::Os(-ECONNRESET)));
                let after = stall.duration + self.net_delay();
                // Read leases assume that no proxy closes a connection in the name of a daemon.
                let is_daemon = self.host(near).listen.is_some();
                let reason =
                    if is_daemon { CloseReason::Os(-ECONNRESET) } else { CloseReason::Eof };
                self.schedule(far, after, fin(1 - side, reason));
            }
        }
    }

    /// When bytes that are sent now enter the network.
    pub fn departure(&self, from: ProcessId, to: ProcessId) -> Instant {
        self.held.get(&(from, to)).map_or(self.now, |until| self.now.max(*until))
    }

    pub(super) fn net_delay(&mut self) -> Duration {
        let bound = self.weather.net_delay.as_nanos() as u64;
        Duration::from_nanos(self.chance.within(20_000..bound.max(20_001)))
    }

    pub(super) fn connecting(&mut self, from: ProcessId, conn: ConnId, addr: SocketAddr) {
        if self.abandoned.remove(&End { process: from, conn }) {
            return;
        }
        let target = self.listeners.get(&addr).copied();
        if target.is_some_and(|target| self.silence.separates(from, target)) {
            return self.schedule(from, SYN_TIMEOUT, Happening::Connecting { conn, addr });
        }
        if target.is_some_and(|t| self.cut.contains(&(from, t)) || self.cut.contains(&(t, from))) {
            // Only a host that is reached can refuse.
            let notice = Duration::from_millis(self.chance.within(1000..4000));
            return self.schedule(from, notice, Happening::Unreachable { conn });
        }
        let target = target.filter(|t| self.is_running(*t) && !self.is_rejected(from, *t));
        let delay = self.net_delay();
        let Some(target) = target else {
            self.schedule(from, delay, Happening::Refused { conn });
            return;
        };
        let number = self.next_link;
        self.next_link += 1;
        let ends = [
            End { process: from, conn },
            End { process: target, conn: ConnId(ConnId::ACCEPTED | number) },
        ];
        self.links.insert(number, Link { ends, addr, streams: Default::default(), dead: false });
        for (side, end) in ends.into_iter().enumerate() {
            self.by_end.insert(end, (number, side));
        }
        self.schedule(target, Duration::ZERO, Happening::Established { link: number });
        self.schedule(from, delay, Happening::Established { link: number });
    }

    pub(super) fn established(&mut self, id: ProcessId, number: u64) -> Option<Input<()>> {
        let link = self.links.get(&number)?;
        let side = link.ends.iter().position(|e| e.process == id)?;
        let conn = link.ends[side].conn;
        if self.by_end.get(&link.ends[side]) != Some(&(number, side)) {
            return None;
        }
        let server = link.addr;
        let client = SocketAddr::from(([127, 0, 0, 1], 30_000 + (number % 30_000) as u16));
        Some(match side {
            0 => Input::Connected { conn, local: client, peer: server },
            _ => Input::Accepted { conn, local: server, peer: client },
        })
    }

    pub(super) fn send(&mut self, id: ProcessId, conn: ConnId, bufs: Vec<Bytes>) {
        let Some((number, side)) = self.by_end.get(&End { process: id, conn }).copied() else {
            return;
        };
        let breaks = self.weather.break_once_in;
        let broken = breaks > 0 && self.chance.once_in(breaks);
        let mut bytes = BytesMut::with_capacity(bufs.iter().map(Bytes::len).sum());
        bufs.iter().for_each(|b| bytes.extend_from_slice(b));
        let total = bytes.len();
        self.host(id).sent_bytes += total as u64;
        if broken {
            // The tail is lost with the connection.
            let kept = self.chance.within(0..total as u64 + 1);
            bytes.truncate(kept as usize);
        }
        let target = self.links[&number].ends[1 - side].process;
        self.wiretap.iter_mut().for_each(|tap| tap.on_send((number, side), [id, target], &bytes));
        let hosts = [id, target].map(|end| &self.hosts[end.0 as usize]);
        if total >= BLOCK_SIZE && hosts.iter().all(|host| host.disk.size() > 0) {
            self.bulk_bytes_between_osds += total as u64;
        }
        let slowness = hosts[0].link_slowness.max(hosts[1].link_slowness);
        let reply_delay = if conn.is_accepted() { hosts[1].reply_delay } else { Duration::ZERO };
        let is_too_large = total > SMALL_MTU
            && hosts.iter().all(|host| host.has_jumbo_frames)
            && hosts.iter().any(|host| host.has_small_mtu);
        let link = self.links.get_mut(&number).expect("by_end points to links");
        let was_dead = link.dead;
        link.dead |= is_too_large || self.cut.contains(&(id, target));
        let cut = link.dead;
        if cut && !was_dead {
            // TCP would try for minutes; the worlds are shorter.
            let notice = Duration::from_millis(self.chance.within(100..4000));
            for (side, end) in self.links[&number].ends.into_iter().enumerate() {
                let reason = CloseReason::Os(-ECONNRESET);
                self.schedule(end.process, notice, Happening::Fin { link: number, side, reason });
            }
        }
        // Chopped at random, so that frames arrive in pieces.
        let mut rest = bytes.freeze();
        while !rest.is_empty() && !cut {
            let piece = match self.chance.within(0..4) {
                0 => self.chance.within(1..rest.len() as u64 + 1) as usize,
                _ => rest.len(),
            };
            let bytes = rest.split_to(piece);
            let delay = self.net_delay() * slowness + reply_delay;
            let arrival = self.departure(id, target) + delay;
            let link = self.links.get_mut(&number).expect("looked up above");
            let stream = &mut link.streams[1 - side];
            let arrival = arrival.max(stream.last_arrival);
            stream.last_arrival = arrival;
            let what = Happening::Arrive { link: number, side: 1 - side, bytes };
            self.schedule_at(target, arrival, what);
        }
        if broken {
            self.links.get_mut(&number).expect("looked up above").dead = true;
            self.break_link(number, None);
        } else {
            let delay = Duration::from_nanos(self.chance.within(1_000..50_000));
            self.schedule(id, delay, Happening::SentUp { conn, bytes: total });
        }
    }

    pub(super) fn arrive(&mut self, number: u64, side: usize, bytes: Bytes) -> Option<Input<()>> {
        let link = self.links.get_mut(&number)?;
        let end = link.ends[side];
        if self.by_end.get(&end) != Some(&(number, side)) {
            return None;
        }
        let conn = end.conn;
        let stream = &mut link.streams[side];
        if !bytes.is_empty() {
            stream.arrived.push_back(bytes);
        }
        let room = |buf: &BytesMut| buf.capacity() - buf.len();
        if stream.buf.as_ref().is_none_or(|buf| !buf.is_empty() && room(buf) == 0) {
            return None;
        }
        if stream.arrived.is_empty() {
            // Asked again after the peer had closed.
            return stream.fin.then(|| self.fin(number, side, CloseReason::Eof)).flatten();
        }
        let takes_all = self.hosts[end.process.0 as usize].cpu.is_some();
        let len = if takes_all { RECEIVE_BYTES_MEASURED } else { RECEIVE_BYTES };
        let mut buf = recv_room(stream.buf.take().expect("it has been lent"), len);
        while let Some(first) = stream.arrived.front_mut() {
            buf.extend_from_slice(&first.split_to(room(&buf).min(first.len())));
            stream.arrived.pop_front_if(|first| first.is_empty());
            if !takes_all || room(&buf) == 0 {
                break;
            }
        }
        Some(Input::Received { conn, buf })
    }

    pub(super) fn fin(
        &mut self,
        number: u64,
        side: usize,
        reason: CloseReason,
    ) -> Option<Input<()>> {
        let link = self.links.get_mut(&number)?;
        let end = link.ends[side];
        if !link.streams[side].arrived.is_empty() && reason == CloseReason::Eof {
            // What arrived before is read first.
            link.streams[side].fin = true;
            if let Some(process) = &mut self.host(end.process).process {
                process.on_hang_up(end.conn);
            }
            return None;
        }
        if self.by_end.get(&end) != Some(&(number, side)) {
            return None;
        }
        self.detach(number, end.process);
        Some(Input::Closed { conn: end.conn, reason })
    }

    /// The node closes: the peer reads what was sent, then the end.
    pub(super) fn close(&mut self, id: ProcessId, conn: ConnId) {
        let end = End { process: id, conn };
        let Some((number, side)) = self.by_end.remove(&end) else {
            self.abandoned.insert(end);
            return;
        };
        let link = &self.links[&number];
        let other = link.ends[1 - side];
        let after = link.streams[1 - side].last_arrival;
        // TCP delivers no orderly end behind bytes that were lost.
        let reason = if link.dead { CloseReason::Os(-ECONNRESET) } else { CloseReason::Eof };
        if self.by_end.get(&other) != Some(&(number, 1 - side)) {
            self.links.remove(&number);
            return;
        }
        let delay = self.net_delay();
        let at = (self.departure(id, other.process) + delay).max(after);
        let what = Happening::Fin { link: number, side: 1 - side, reason };
        self.schedule_at(other.process, at, what);
    }

    pub(super) fn receive(&mut self, id: ProcessId, conn: ConnId, buf: BytesMut) {
        let end = End { process: id, conn };
        let Some((number, side)) = self.by_end.get(&end).copied() else { return };
        let link = self.links.get_mut(&number).expect("by_end points to links");
        let stream = &mut link.streams[side];
        assert!(stream.buf.is_none(), "{end:?}: one receive at a time");
        // An idle connection holds no memory, as with the real driver.
        stream.buf = Some(recv_room(buf, 0));
        if stream.arrived.is_empty() && !stream.fin {
            return;
        }
        let delay = if conn.is_accepted() { self.host(id).read_delay } else { Duration::ZERO };
        self.schedule(id, delay, Happening::Arrive { link: number, side, bytes: Bytes::new() });
    }
}
