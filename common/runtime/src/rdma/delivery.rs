//! The receiving half of a core's RDMA connections: how incoming bytes reach the node.
//!
//! The node lends a buffer for each receive. Small payloads arrive in receive buffers and are copied into it. Large
//! ones are only *offered* by the peer, and are fetched by RDMA READ: directly into the node's buffer if that is
//! registered and large enough, and otherwise into a piece of a pool, from which they are copied. The connection's
//! `Stream` decides the order.

use super::capacity::READS_SHARED;
use super::engine::{PIECES_SHARED, Rdma};
use super::link::{InBuffer, Key, Landing, Link, State};
use super::loans::slab_region;
use super::room::Room;
use super::send_queue::Work;
use super::stream::{Freed, Front, Target};
use super::verbs::Request;
use super::{Event, sys};
use bytes::BytesMut;
use types::node::{CloseReason, ConnId};

/// The largest buffer that is allocated for a node which has lent an empty one.
const ROOM_MAX: usize = 128 << 10;

impl Rdma {
    /// Takes the buffer that the node lends for its next receive.
    pub fn recv(&mut self, conn: ConnId, buf: BytesMut) {
        let Some(key) = self.by_conn.get(&conn).copied() else { return };
        if let Some(link) = self.links[key as usize].as_mut()
            && link.state == State::Open
        {
            debug_assert!(buf.is_empty() || buf.capacity() > buf.len(), "a receive needs room");
            debug_assert!(link.recv.is_none(), "it has lent one already");
            link.recv = Some(Room::new(buf));
            self.touch(key);
        }
    }

    /// Stages the RDMA READs that the connection's stream wants. Offers that arrive meanwhile form the next chain.
    pub(super) fn fetch(&mut self, key: Key) {
        let Self { links, lands, starved, reads: all_reads, slabs, context, .. } = self;
        let Some(Link { stream: Some(stream), recv, landed, works, reads, reads_max, .. }) =
            &mut links[key as usize]
        else {
            return;
        };
        if *reads > 0 {
            return;
        }
        let pieces = landed.values().filter(|landing| matches!(landing, Landing::Piece(_))).count();
        while *reads as usize + pieces < *reads_max as usize
            && (*reads == 0 || *all_reads < READS_SHARED)
        {
            let mut memory = None;
            let wanted = stream.wanted_read(|| {
                let room = recv.as_mut()?;
                let bytes = room.for_reads()?;
                memory = room.memory(|range| slab_region(slabs, context, range)).cloned();
                Some(memory.as_ref().map_or(0, |_| bytes))
            });
            let (read, landing) = match wanted {
                Some((read, Target::Buffer)) => {
                    let room = recv.as_mut().expect("it has room");
                    let memory = memory.expect("it is registered");
                    (read, Landing::InBuffer(InBuffer { memory, bytes: room.cut(read.bytes) }))
                }
                Some((read, Target::Piece)) => {
                    let may = pieces + *reads as usize == 0 || lands.in_use < PIECES_SHARED;
                    let Some(piece) = may.then(|| lands.take()).flatten() else {
                        starved.push(key);
                        break;
                    };
                    (read, Landing::Piece(piece))
                }
                None => break,
            };
            let (span, target) = match &landing {
                Landing::Piece(piece) => (lands.span(*piece, read.bytes), Target::Piece),
                Landing::InBuffer(InBuffer { memory, bytes }) => {
                    let (addr, length) = (bytes.as_ptr() as u64, read.bytes as u32);
                    (sys::ibv_sge { addr, length, lkey: memory.lkey }, Target::Buffer)
                }
            };
            let request = Request::read(span, read.address, read.key);
            // SAFETY: the work owns the target, which is registered for local writes and holds the read: the stream
            // refuses offers longer than a piece, and a part is cut to the read's length.
            unsafe { works.stage(request, Work::Read { id: read.id, landing }) };
            stream.read_begun(read.id, target);
            *reads += 1;
            *all_reads += 1;
        }
    }

    /// Handles the completion of an RDMA READ.
    pub(super) fn read_ended(&mut self, key: Key, id: u64, mut landing: Landing, status: i32) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        link.reads -= 1;
        self.reads -= 1;
        if status != sys::WC_SUCCESS {
            if let Landing::Piece(piece) = landing {
                self.lands.give(piece);
            }
            return;
        }
        if let Landing::InBuffer(InBuffer { bytes, .. }) = &mut landing {
            // SAFETY: the capacity of the part is the length of the read, and the device has reported the read as
            // complete.
            unsafe { bytes.set_len(bytes.capacity()) };
        }
        link.landed.insert(id, landing);
        link.stream.as_mut().expect("reads are a stream's").read_done(id);
    }

    /// Fills the node's buffer with the bytes that have arrived, and returns it if it has gained any.
    pub(super) fn deliver(&mut self, key: Key) {
        let Some(Link { stream: Some(stream), recv, landed, conn, .. }) =
            &mut self.links[key as usize]
        else {
            return;
        };
        let Some(room) = recv else { return };
        let ready = stream.ready_bytes();
        let is_end = ready == 0 && stream.front() == Some(Front::End);
        // A node may lend an empty buffer, and the driver then allocates one that fits.
        if room.is_left_to_us(ready.min(ROOM_MAX)) {
            *room = Room::new(BytesMut::with_capacity(ready.min(ROOM_MAX)));
        }
        let (mut freed, mut direct, mut copied) = (Vec::new(), 0, 0);
        while let Some(front) = stream.front() {
            let n = match front {
                Front::Data { buffer, at, bytes } => {
                    // SAFETY: the receive has completed, and the buffer is posted again only after the stream has freed
                    // it.
                    room.copy(&unsafe { self.receives.bytes(buffer) }[at..at + bytes])
                }
                Front::Landed { id, at, bytes } => {
                    let Some(Landing::Piece(piece)) = landed.get(&id) else {
                        unreachable!("it went to a piece")
                    };
                    // SAFETY: the read has completed, and the piece stays in `landed` until the stream has freed it.
                    room.copy(&unsafe { self.lands.bytes(*piece) }[at..at + bytes])
                }
                Front::Placed { id, bytes } => {
                    let Some(Landing::InBuffer(part)) = landed.remove(&id) else {
                        unreachable!("it went to the node's buffer")
                    };
                    room.join(part.bytes);
                    direct += bytes;
                    stream.consume(bytes);
                    continue;
                }
                Front::End => break,
            };
            if n == 0 {
                break;
            }
            copied += n;
            freed.extend(stream.consume(n));
        }
        self.direct_bytes.add(direct);
        self.copied_bytes.add(copied);
        let conn = *conn;
        if room.is_ready() {
            let buf = recv.take().expect("lent").into_buf();
            self.events.push_back(Event::Received { conn, buf });
        } else if is_end {
            self.events.push_back(Event::Closed { conn, reason: CloseReason::Eof });
            self.drain(key);
        }
        self.release(key, freed);
        // The pieces that were just freed may let another read start.
        self.fetch(key);
    }

    /// Recycles the receive buffers and pieces that the stream has consumed.
    fn release(&mut self, key: Key, freed: Vec<Freed>) {
        for freed in freed {
            match freed {
                Freed::Buffer(piece) => self.repost(Some(key), piece),
                Freed::Read(id) => {
                    let link = self.links[key as usize].as_mut();
                    if let Some(Landing::Piece(piece)) =
                        link.and_then(|link| link.landed.remove(&id))
                    {
                        self.lands.give(piece);
                        self.feed();
                    }
                }
            }
        }
    }

    /// Drops what arrives on a connection that the node has closed, so that the peer gets its credits back.
    pub(super) fn discard(&mut self, key: Key) {
        let Some(Link { stream: Some(stream), .. }) = &mut self.links[key as usize] else { return };
        let mut freed = Vec::new();
        stream.discard(&mut freed);
        self.release(key, freed);
    }
}
