//! The protocol that carries a byte stream over RDMA messages of bounded size. It does no I/O: [`Stream`] decides what
//! to send and what to read, and is told the results.
//!
//! A message has a header and a body, and takes one receive buffer. Integers are little endian.
//!
//! ```text
//! | offset | size | field                                                             |
//! |      0 |    1 | kind: 1 data, 2 offer, 3 control (no body), 4 end (no body),      |
//! |        |      | 5 padding (a control message whose body is ignored)               |
//! |      1 |    1 | 0                                                                 |
//! |      2 |    2 | credits: messages of the receiver's that have left a buffer       |
//! |      4 |    2 | reads: offers of the receiver's that were read, oldest first      |
//! |      6 |    2 | number: 0 for the first message of a direction, then one more     |
//! |      8 |    4 | bytes of the body                                                 |
//! ```
//!
//! The body of a data message is part of the stream. An *offer* stands for a part that is still in the sender's memory,
//! and has its address (8 bytes), remote key (4) and length (4). The receiver fetches it by RDMA READ.
//!
//! **Reads** start in the order of the offers. An offer of 64 KiB or more belongs to a large payload, for which the
//! node will lend a buffer. Its read waits until all earlier bytes are in that buffer or being read into it, and then
//! goes there too. Other reads go at once to a *piece*, which is memory of the driver.
//!
//! **Credits** ensure that every message finds a buffer. A sender spends one on each message, and gets it back when the
//! receiving node has consumed that message. The last credit is spent only on a message that returns at least two.
//! Otherwise both ends could run out, and neither could report its free buffers.
//!
//! **The directions are independent,** as in TCP, because a node may read nothing until its own bytes have left. So the
//! last credit carries no data, which that node would keep, and it is returned at once.
//!
//! **Numbers and lengths** guard against soft RoCE (Linux 6.12), which may truncate, join or repeat messages when it
//! retransmits (docs/design/0004-rdma.md). Anything but the next complete message ends the connection. The contents are
//! not checked here, because frames have checksums.

use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::fmt;

pub const HEADER_BYTES: usize = 12;
pub const OFFER_BYTES: usize = 16;
/// With fewer credits, reserving the last one would leave too few for data.
pub const CREDITS_MIN: u16 = 4;
pub const CREDITS_MAX: u16 = 1024;

const DATA: u8 = 1;
const OFFER: u8 = 2;
const CONTROL: u8 = 3;
const END: u8 = 4;
const PADDING: u8 = 5;

/// The limits of a connection, which follow from the hellos of both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    /// The receive buffers that this end reserves for the peer. `credits_out` are those of the peer.
    pub credits_in: u16,
    pub credits_out: u16,
    /// The longest message that the peer accepts, with its header.
    pub message_bytes: usize,
    /// The longest offer that this end accepts. `piece_bytes_out` is the longest that it makes.
    pub piece_bytes_in: usize,
    pub piece_bytes_out: usize,
    /// A buffer of at least this length is offered. A shorter one is sent in data messages.
    pub rendezvous_bytes: usize,
    /// The most offers that the peer has not read yet.
    pub offers_max: usize,
}

/// A violation of the protocol by the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Broke {
    Truncated {
        bytes: usize,
    },
    Length {
        said: u32,
        came: usize,
    },
    Kind(u8),
    /// A message was repeated or lost.
    Number {
        said: u16,
        next: u16,
    },
    /// The peer has sent a message without a credit.
    NoCredit,
    /// The peer has returned more credits than were spent.
    Credits(u16),
    /// The peer has reported more reads than there are offers.
    Reads(u16),
    Offer {
        bytes: u32,
    },
    AfterEnd,
}
impl fmt::Display for Broke {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated { bytes } => write!(f, "a message of {bytes} bytes"),
            Self::Length { said, came } => write!(f, "a body of {came} bytes that says {said}"),
            Self::Kind(kind) => write!(f, "a message of kind {kind}"),
            Self::Number { said, next } => write!(f, "message {said} where {next} is next"),
            Self::NoCredit => write!(f, "a message without a credit"),
            Self::Credits(n) => write!(f, "{n} credits that were not spent"),
            Self::Reads(n) => write!(f, "{n} reads where fewer are open"),
            Self::Offer { bytes } => write!(f, "an offer of {bytes} bytes"),
            Self::AfterEnd => write!(f, "data after the end"),
        }
    }
}

/// Memory that the peer may read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lent {
    pub address: u64,
    pub key: u32,
}

/// What to do with bytes that cannot be lent now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    Wait,
    /// Send them in a data message.
    Send,
}

/// A part of the stream that has been offered to the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offered {
    pub key: u32,
    pub bytes: usize,
}

/// A message that [`Stream::next_message`] has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Message {
    pub bytes: usize,
    /// The bytes of the stream in its body.
    pub carried: usize,
}

/// A part to be fetched from the peer's memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Read {
    pub id: u64,
    pub address: u64,
    pub key: u32,
    pub bytes: usize,
}

/// The target of an RDMA READ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// A piece of the driver's memory, from which the bytes are copied to the node.
    Piece,
    /// The buffer that the node has lent, directly behind the earlier bytes of the stream.
    Buffer,
}

/// The next bytes for the node, and where they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Front {
    /// They are in a receive buffer, from offset `at` on.
    Data {
        buffer: u32,
        at: usize,
        bytes: usize,
    },
    /// They are in the piece of the read `id`, from offset `at` on.
    Landed {
        id: u64,
        at: usize,
        bytes: usize,
    },
    /// The read `id` has put them into the node's buffer.
    Placed {
        id: u64,
        bytes: usize,
    },
    End,
}

/// Memory that the stream no longer needs: a receive buffer, or the target of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freed {
    Buffer(u32),
    Read(u64),
}

/// Whether the stream still needs the receive buffer of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    Held,
    Free,
}

/// A message that the node has not consumed. Reads into the node's buffer are always at the front of the queue.
enum Inbound {
    Data { buffer: u32, at: usize, end: usize },
    Read { read: Read, state: ReadState, at: usize },
    End,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadState {
    /// The read has not started. `is_large` marks a part of a payload for which the node will lend a buffer.
    Wanted {
        is_large: bool,
    },
    UnderWay(Target),
    Landed(Target),
}

impl Inbound {
    /// Whether this is a read into the node's buffer that has started or completed.
    fn is_placed(&self) -> bool {
        use ReadState::{Landed, UnderWay};
        let placed = [UnderWay(Target::Buffer), Landed(Target::Buffer)];
        matches!(self, Self::Read { state, .. } if placed.contains(state))
    }
}

/// The progress of this end's `end` message.
#[derive(PartialEq, Eq)]
enum End {
    Open,
    Wanted,
    Sent,
}

/// One end of a connection.
pub struct Stream {
    terms: Terms,
    queue: VecDeque<Bytes>,
    /// The number of messages that this end may send.
    credits: u16,
    offered: VecDeque<Offered>,
    end: End,
    /// The sequence number of the next outgoing message. `number_in` is that of the next incoming one.
    number_out: u16,
    number_in: u16,
    inbound: VecDeque<Inbound>,
    /// The number of messages that the peer may send.
    granted: u16,
    /// The credits that the next message returns to the peer.
    owed: u16,
    /// The completed reads that the next message reports to the peer.
    reads_owed: u16,
    read_next: u64,
    ended: bool,
}

impl Stream {
    pub fn new(terms: Terms) -> Self {
        Self {
            terms,
            queue: VecDeque::new(),
            credits: terms.credits_out,
            offered: VecDeque::new(),
            end: End::Open,
            number_out: 0,
            number_in: 0,
            inbound: VecDeque::new(),
            granted: terms.credits_in,
            owed: 0,
            reads_owed: 0,
            read_next: 0,
            ended: false,
        }
    }

    /// Queues bytes to be sent.
    pub fn push(&mut self, bufs: impl IntoIterator<Item = Bytes>) {
        for buf in bufs.into_iter().filter(|b| !b.is_empty()) {
            self.queue.push_back(buf);
        }
    }

    /// Ends the stream behind the bytes that are queued.
    pub fn finish(&mut self) {
        if self.end == End::Open {
            self.end = End::Wanted;
        }
    }

    /// Whether the peer has ended its stream. The node may not have consumed all of it yet.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// Whether the peer has read every offer, and the end has been sent.
    pub fn is_finished(&self) -> bool {
        self.end == End::Sent && self.offered.is_empty()
    }

    /// Writes the next message into `slot`, if one can be sent now. `lend` makes bytes readable for the peer, in place
    /// or as a copy.
    pub fn next_message(
        &mut self,
        slot: &mut [u8],
        lend: &mut dyn FnMut(&Bytes) -> Result<Lent, Refusal>,
    ) -> Option<Message> {
        if self.credits == 0 || (self.credits == 1 && self.owed < 2) {
            return None;
        }
        let room = slot.len().min(self.terms.message_bytes) - HEADER_BYTES;
        let body = &mut slot[HEADER_BYTES..HEADER_BYTES + room];
        let (kind, bytes, carried) = match self.queue.front() {
            Some(_) if self.credits == 1 => (CONTROL, 0, 0),
            Some(head) if head.len() >= self.terms.rendezvous_bytes => self.offer(body, lend),
            Some(_) => self.pack(body),
            None if self.end == End::Wanted && self.offered.is_empty() => {
                self.end = End::Sent;
                (END, 0, 0)
            }
            None => (CONTROL, 0, 0),
        };
        // A peer that has ended its stream needs credits only to return ours, and it may be gone already.
        let is_over = self.ended && self.queue.is_empty() && self.offered.is_empty();
        let owed_min = if self.granted == 0 { 1 } else { self.terms.credits_in / 2 };
        // A peer with only its last credit needs a second message to return, or it cannot report the read of a lone offer.
        let has_lone_offer = !self.offered.is_empty() && self.credits + 1 == self.terms.credits_out;
        let unblocks_report = has_lone_offer && self.granted == 1;
        let is_worth_it = self.reads_owed > 0 || self.owed >= owed_min || unblocks_report;
        if kind == CONTROL && (is_over || !is_worth_it) {
            return None;
        }
        self.write_head(slot, kind, bytes);
        Some(Message { bytes: HEADER_BYTES + bytes, carried })
    }

    /// Writes the first message, which tests the path and carries no data. Its body is `padding` zeros, as far as they fit.
    pub fn probe(&mut self, slot: &mut [u8], padding: usize) -> Message {
        debug_assert!(self.credits == self.terms.credits_out, "the first message");
        let bytes = (HEADER_BYTES + padding).min(slot.len()).min(self.terms.message_bytes);
        slot[HEADER_BYTES..bytes].fill(0);
        self.write_head(slot, if padding == 0 { CONTROL } else { PADDING }, bytes - HEADER_BYTES);
        Message { bytes, carried: 0 }
    }

    fn write_head(&mut self, slot: &mut [u8], kind: u8, bytes: usize) {
        slot[0] = kind;
        slot[1] = 0;
        slot[2..4].copy_from_slice(&self.owed.to_le_bytes());
        slot[4..6].copy_from_slice(&self.reads_owed.to_le_bytes());
        slot[6..8].copy_from_slice(&self.number_out.to_le_bytes());
        slot[8..12].copy_from_slice(&(bytes as u32).to_le_bytes());
        self.number_out = self.number_out.wrapping_add(1);
        self.credits -= 1;
        self.granted += self.owed;
        (self.owed, self.reads_owed) = (0, 0);
    }

    /// Fills `body` with queued bytes, up to the next buffer that is long enough to be offered.
    fn pack(&mut self, body: &mut [u8]) -> (u8, usize, usize) {
        let mut at = 0;
        while at < body.len()
            && let Some(head) = self.queue.front_mut()
            && (at == 0 || head.len() < self.terms.rendezvous_bytes)
        {
            let n = head.len().min(body.len() - at);
            body[at..at + n].copy_from_slice(&head[..n]);
            at += n;
            head.advance(n);
            if head.is_empty() {
                self.queue.pop_front();
            }
        }
        (DATA, at, at)
    }

    fn offer(
        &mut self,
        body: &mut [u8],
        lend: &mut dyn FnMut(&Bytes) -> Result<Lent, Refusal>,
    ) -> (u8, usize, usize) {
        let head = self.queue.front_mut().expect("the caller has seen it");
        let bytes = head.len().min(self.terms.piece_bytes_out);
        let has_room = self.offered.len() < self.terms.offers_max;
        let lent = if has_room { lend(&head.slice(..bytes)) } else { Err(Refusal::Wait) };
        // A peer with only its last credit cannot report a single read.
        let may_wait = self.offered.len() != 1 || self.granted > 1;
        let lent = match lent {
            Ok(lent) => lent,
            Err(Refusal::Wait) if may_wait => return (CONTROL, 0, 0),
            Err(Refusal::Wait | Refusal::Send) => return self.pack(body),
        };
        head.advance(bytes);
        if head.is_empty() {
            self.queue.pop_front();
        }
        self.offered.push_back(Offered { key: lent.key, bytes });
        body[..8].copy_from_slice(&lent.address.to_le_bytes());
        body[8..12].copy_from_slice(&lent.key.to_le_bytes());
        body[12..16].copy_from_slice(&(bytes as u32).to_le_bytes());
        (OFFER, OFFER_BYTES, 0)
    }

    /// Handles the message in the receive buffer `buffer`. The offers that the peer has read are added to `finished`.
    pub fn on_message(
        &mut self,
        buffer: u32,
        message: &[u8],
        finished: &mut Vec<Offered>,
    ) -> Result<Kept, Broke> {
        self.granted = self.granted.checked_sub(1).ok_or(Broke::NoCredit)?;
        let (head, body) = message
            .split_at_checked(HEADER_BYTES)
            .ok_or(Broke::Truncated { bytes: message.len() })?;
        let u16_at = |at: usize| u16::from_le_bytes([head[at], head[at + 1]]);
        let u32_at =
            |b: &[u8], at: usize| u32::from_le_bytes(b[at..at + 4].try_into().expect("4 bytes"));
        let (credits, reads, said) = (u16_at(2), u16_at(4), u32_at(head, 8));
        if said as usize != body.len() {
            return Err(Broke::Length { said, came: body.len() });
        }
        let (number, next) = (u16_at(6), self.number_in);
        if number != next {
            return Err(Broke::Number { said: number, next });
        }
        self.number_in = next.wrapping_add(1);
        if credits > self.terms.credits_out - self.credits {
            return Err(Broke::Credits(credits));
        }
        self.credits += credits;
        if reads as usize > self.offered.len() {
            return Err(Broke::Reads(reads));
        }
        finished.extend(self.offered.drain(..reads as usize));
        if self.ended && head[0] != CONTROL {
            return Err(Broke::AfterEnd);
        }
        match head[0] {
            DATA if !body.is_empty() => {
                let (at, end) = (HEADER_BYTES, message.len());
                self.inbound.push_back(Inbound::Data { buffer, at, end });
                Ok(Kept::Held)
            }
            OFFER if body.len() == OFFER_BYTES => {
                let bytes = u32_at(body, 12);
                if bytes == 0 || bytes as usize > self.terms.piece_bytes_in {
                    return Err(Broke::Offer { bytes });
                }
                let address = u64::from_le_bytes(body[..8].try_into().expect("8 bytes"));
                let (id, key) = (self.read_next, u32_at(body, 8));
                self.read_next += 1;
                let read = Read { id, address, key, bytes: bytes as usize };
                let state = ReadState::Wanted { is_large: self.is_large(read.bytes) };
                self.inbound.push_back(Inbound::Read { read, state, at: 0 });
                Ok(Kept::Free)
            }
            kind @ (CONTROL | PADDING) if body.is_empty() == (kind == CONTROL) => {
                self.owed += 1;
                Ok(Kept::Free)
            }
            END if body.is_empty() => {
                self.ended = true;
                self.inbound.push_back(Inbound::End);
                Ok(Kept::Free)
            }
            DATA | OFFER | CONTROL | END | PADDING => Err(Broke::Length { said, came: body.len() }),
            kind => Err(Broke::Kind(kind)),
        }
    }

    /// Whether a new offer belongs to a large payload: it is large itself, or follows one that is.
    fn is_large(&self, bytes: usize) -> bool {
        let follows = self.inbound.back().is_some_and(|last| match last {
            Inbound::Read { state: ReadState::Wanted { is_large }, .. } => *is_large,
            last => last.is_placed(),
        });
        bytes >= self.terms.piece_bytes_out.min(crate::slabs::LEN_MIN) || follows
    }

    /// Returns the read that should start now, and its target. The caller posts it and calls [`Stream::read_begun`].
    /// `room` returns the free bytes of the node's buffer behind the reads in flight, or `None` if the node has lent
    /// none.
    pub fn wanted_read(&self, room: impl FnOnce() -> Option<usize>) -> Option<(Read, Target)> {
        // Only the oldest offer may start, because the peer is told just the number of completed reads.
        let mut is_next = true;
        for inbound in &self.inbound {
            let Inbound::Read { read, state: ReadState::Wanted { is_large }, .. } = inbound else {
                is_next &= inbound.is_placed();
                continue;
            };
            return match is_next.then(room).flatten() {
                Some(room) if room >= read.bytes => Some((*read, Target::Buffer)),
                None if *is_large => None,
                _ => Some((*read, Target::Piece)),
            };
        }
        None
    }

    /// Records that a read from [`Stream::wanted_read`] has been posted.
    pub fn read_begun(&mut self, id: u64, target: Target) {
        let state = self.state_of(id).expect("it was wanted");
        debug_assert!(matches!(state, ReadState::Wanted { .. }));
        *state = ReadState::UnderWay(target);
    }

    /// Records that a read has completed. Reads complete in the order in which they were posted.
    pub fn read_done(&mut self, id: u64) {
        let Some(state) = self.state_of(id) else { return };
        let ReadState::UnderWay(target) = *state else {
            debug_assert!(false, "read {id} is not under way");
            return;
        };
        *state = ReadState::Landed(target);
        self.reads_owed += 1;
    }

    fn state_of(&mut self, id: u64) -> Option<&mut ReadState> {
        self.inbound.iter_mut().find_map(|inbound| match inbound {
            Inbound::Read { read, state, .. } if read.id == id => Some(state),
            _ => None,
        })
    }

    /// Returns the next bytes for the node, if they have arrived.
    pub fn front(&self) -> Option<Front> {
        match *self.inbound.front()? {
            Inbound::Data { buffer, at, end } => Some(Front::Data { buffer, at, bytes: end - at }),
            Inbound::Read { read, state: ReadState::Landed(Target::Piece), at } => {
                Some(Front::Landed { id: read.id, at, bytes: read.bytes - at })
            }
            Inbound::Read { read, state: ReadState::Landed(Target::Buffer), .. } => {
                Some(Front::Placed { id: read.id, bytes: read.bytes })
            }
            Inbound::Read { .. } => None,
            Inbound::End => Some(Front::End),
        }
    }

    /// Returns how many bytes have arrived without a gap, from [`Stream::front`] on.
    pub fn ready_bytes(&self) -> usize {
        let ready = self.inbound.iter().map_while(|inbound| match *inbound {
            Inbound::Data { at, end, .. } => Some(end - at),
            Inbound::Read { read, state: ReadState::Landed(_), at } => Some(read.bytes - at),
            Inbound::Read { .. } | Inbound::End => None,
        });
        ready.sum()
    }

    /// Records that the node has taken `bytes` of [`Stream::front`]. Returns their memory once all of it is consumed.
    pub fn consume(&mut self, bytes: usize) -> Option<Freed> {
        let freed = match self.inbound.front_mut()? {
            Inbound::Data { buffer, at, end } => {
                *at += bytes;
                debug_assert!(*at <= *end);
                (at == end).then_some(Freed::Buffer(*buffer))
            }
            Inbound::Read { read, at, .. } => {
                *at += bytes;
                debug_assert!(*at <= read.bytes);
                (*at == read.bytes).then_some(Freed::Read(read.id))
            }
            Inbound::End => None,
        }?;
        self.inbound.pop_front();
        self.owed += 1;
        Some(freed)
    }

    /// Drops what has arrived, because the node has closed the connection. Offers are reported as read without being
    /// fetched.
    pub fn discard(&mut self, freed: &mut Vec<Freed>) {
        while let Some(inbound) = self.inbound.front() {
            match inbound {
                Inbound::Data { buffer, .. } => freed.push(Freed::Buffer(*buffer)),
                Inbound::Read { state: ReadState::UnderWay(_), .. } => return,
                Inbound::Read { state: ReadState::Wanted { .. }, .. } => self.reads_owed += 1,
                Inbound::Read { read, state: ReadState::Landed(_), .. } => {
                    freed.push(Freed::Read(read.id));
                }
                Inbound::End => return,
            }
            self.inbound.pop_front();
            self.owed += 1;
        }
    }

    /// Gives up all receive buffers and read targets of a connection that has ended.
    pub fn dismantle(&mut self, freed: &mut Vec<Freed>) {
        for inbound in self.inbound.drain(..) {
            match inbound {
                Inbound::Data { buffer, .. } => freed.push(Freed::Buffer(buffer)),
                Inbound::Read { state: ReadState::Wanted { .. }, .. } | Inbound::End => {}
                Inbound::Read { read, .. } => freed.push(Freed::Read(read.id)),
            }
        }
        self.queue.clear();
    }
}

#[cfg(test)]
#[path = "stream_tests.rs"]
mod tests;
