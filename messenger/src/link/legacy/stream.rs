//! The byte stream of a legacy connection after the connect exchange: messages, acknowledgements and keepalives,
//! each introduced by a tag byte. Segments are neither copied on receipt nor on sending.
//!
//! ```text
//! message = tag 7, header, front, middle, data, footer
//!
//! | header | size | field                       |    | footer | size | field                       |
//! |      0 |    8 | seq                         |    |      0 |   12 | crc of front, middle, data  |
//! |      8 |    8 | tid                         |    |     12 |    8 | signature                   |
//! |     16 |    6 | kind, priority, version     |    |     20 |    1 | flags                       |
//! |     22 |   12 | length of each segment      |
//! |     34 |    2 | data offset, ignored        |    Every crc is a crc32c with seed 0.
//! |     36 |    9 | sender's entity name        |
//! |     45 |    4 | compat, reserved            |
//! |     49 |    4 | crc of the bytes before     |
//! ```

use crate::api::{CloseCause, Limits};
use crate::auth::crypto::MessageSigner;
use crate::frame::{Discard, MessageHeader};
use crate::message::Message;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use types::EntityName;
use types::hash::crc32c;
use types::node::CloseReason;

pub mod tag {
    pub const CLOSE: u8 = 6;
    pub const MESSAGE: u8 = 7;
    pub const ACK: u8 = 8;
    pub const KEEPALIVE: u8 = 9;
    pub const KEEPALIVE2: u8 = 14;
    pub const KEEPALIVE2_ACK: u8 = 15;
}

/// The tag and the header of a message.
const HEAD: usize = 1 + 53;
const FOOTER: usize = 21;
/// A tag and its sequence number or time stamp.
const CONTROL: usize = 1 + 8;

const FLAG_COMPLETE: u8 = 1;
/// The sender has not computed the data's checksum.
const FLAG_NO_DATA_CRC: u8 = 2;
const FLAG_SIGNED: u8 = 4;

const SCRATCH_BYTES: usize = 8 << 10;

/// What a receive buffer begins with.
#[derive(Debug, PartialEq, Eq)]
pub enum Item {
    /// Nothing before the buffer holds this number of bytes.
    Wants(usize),
    /// An acknowledgement or a keepalive, which has been handled.
    Control,
    Message {
        seq: u64,
        msg: Message,
    },
    /// A message above the limits, which was discarded as it arrived.
    Oversized(MessageHeader),
}

/// Both directions of one connection.
pub struct MessageStream {
    name: EntityName,
    signer: Option<MessageSigner>,
    verifies_signatures: bool,
    in_seq: u64,
    out_seq: u64,
    message_bytes_max: Option<usize>,
    /// Offset of the data in the message that is partly received.
    data_at: Option<usize>,
    discard: Option<Discard>,
    /// Headers and footers are cut from here, so that a message needs no allocation of its own.
    scratch: BytesMut,
}

/// A verified header.
struct Head {
    header: MessageHeader,
    lens: [u32; 3],
    crc: u32,
}

impl MessageStream {
    /// `name` is the sender in the headers of outgoing messages.
    pub fn new(name: EntityName) -> Self {
        Self {
            name,
            signer: None,
            verifies_signatures: true,
            in_seq: 0,
            out_seq: 0,
            message_bytes_max: None,
            data_at: None,
            discard: None,
            scratch: BytesMut::new(),
        }
    }

    /// Signs every outgoing message from now on, and requires a signature of every incoming one.
    pub fn sign_with(&mut self, signer: MessageSigner) {
        self.signer = Some(signer);
    }

    /// With `false`, incoming messages need no signature. Outgoing ones are still signed, for clients that verify them.
    pub fn verify_signatures(&mut self, verifies: bool) {
        self.verifies_signatures = verifies;
    }

    /// Treats messages with more than `bytes` in all segments together as oversized.
    pub fn limit_messages(&mut self, bytes: Option<usize>) {
        self.message_bytes_max = bytes;
    }

    /// The offset of the data in the message that is partly received.
    pub fn data_at(&self) -> Option<usize> {
        self.data_at
    }

    /// Takes the next item from the front of `buf`. The reply to a keepalive is appended to `out`.
    pub fn next(
        &mut self,
        buf: &mut BytesMut,
        limits: &Limits,
        out: &mut Vec<Bytes>,
    ) -> Result<Item, CloseCause> {
        if self.discard.is_some() {
            return Ok(self.discard(buf));
        }
        let Some(&first) = buf.first() else { return Ok(Item::Wants(1)) };
        let len = match first {
            tag::MESSAGE => return self.read_message(buf, limits),
            tag::CLOSE => return Err(CloseCause::Transport(CloseReason::Eof)),
            tag::KEEPALIVE => 1,
            tag::ACK | tag::KEEPALIVE2 | tag::KEEPALIVE2_ACK => CONTROL,
            _ => return Err(CloseCause::Protocol("message tag")),
        };
        if buf.len() < len {
            return Ok(Item::Wants(len));
        }
        if first == tag::KEEPALIVE2 {
            out.push([&[tag::KEEPALIVE2_ACK], &buf[1..len]].concat().into());
        }
        buf.advance(len);
        Ok(Item::Control)
    }

    fn read_message(&mut self, buf: &mut BytesMut, limits: &Limits) -> Result<Item, CloseCause> {
        let Some(bytes) = buf.first_chunk() else { return Ok(Item::Wants(HEAD)) };
        let head = Head::decode(bytes)?;
        let lens = head.lens.map(|len| len as usize);
        let total = HEAD + lens.iter().sum::<usize>() + FOOTER;
        if !limits.admits(lens, self.message_bytes_max) {
            self.discard = Some(Discard::new(head.header, total));
            return Ok(self.discard(buf));
        }
        self.data_at = (buf.len() < total).then_some(HEAD + lens[0] + lens[1]);
        if buf.len() < total {
            return Ok(Item::Wants(total));
        }
        let mut rest = buf.split_to(total).freeze();
        rest.advance(HEAD);
        let segments = lens.map(|len| rest.split_to(len));
        self.verify(&head, &segments, &rest)?;
        let MessageHeader { seq, tid, kind, priority, version, compat, .. } = head.header;
        // A signed message must not be replayed. Gaps are allowed: the kernel may revoke a queued message.
        if seq <= self.in_seq {
            return Err(CloseCause::Protocol("message sequence"));
        }
        self.in_seq = seq;
        let [front, middle, data] = segments;
        let msg =
            Message { kind, tid, priority, version, compat, front, middle, data: data.into() };
        Ok(Item::Message { seq, msg })
    }

    fn discard(&mut self, buf: &mut BytesMut) -> Item {
        Discard::advance(&mut self.discard, buf).map_or(Item::Wants(1), Item::Oversized)
    }

    fn verify(
        &self,
        head: &Head,
        segments: &[Bytes; 3],
        mut footer: &[u8],
    ) -> Result<(), CloseCause> {
        let crcs = [footer.get_u32_le(), footer.get_u32_le(), footer.get_u32_le()];
        let (signature, flags) = (footer.get_u64_le(), footer.get_u8());
        // The kernel pads a message that it revokes with zeros. The flags are not signed, so the message is not
        // just dropped: closing the connection makes the client resend its other requests in order.
        if flags & FLAG_COMPLETE == 0 {
            return Err(CloseCause::Reset);
        }
        let checked = if flags & FLAG_NO_DATA_CRC != 0 && crcs[2] == 0 { 2 } else { 3 };
        if segments.iter().zip(crcs).take(checked).any(|(bytes, crc)| crc32c(0, bytes) != crc) {
            return Err(CloseCause::Protocol("segment crc"));
        }
        match &self.signer {
            Some(signer) if self.verifies_signatures && head.sign(signer, crcs) != signature => {
                Err(CloseCause::Protocol("message signature"))
            }
            _ => Ok(()),
        }
    }

    /// Appends the message to `out` and returns its length on the wire.
    pub fn send(&mut self, msg: &Message, out: &mut Vec<Bytes>) -> usize {
        self.out_seq += 1;
        if self.scratch.capacity() < HEAD + FOOTER {
            self.scratch = BytesMut::with_capacity(SCRATCH_BYTES);
        }
        let &Message { tid, kind, priority, version, compat, .. } = msg;
        let header =
            MessageHeader { seq: self.out_seq, tid, kind, priority, version, compat, ack_seq: 0 };
        let lens = [msg.front.len(), msg.middle.len(), msg.data.len()];
        let head = Head::encode(header, lens.map(|len| len as u32), self.name, &mut self.scratch);
        out.push(self.scratch.split().freeze());
        let parts = [&msg.front, &msg.middle].into_iter().chain(msg.data.parts());
        out.extend(parts.filter(|part| !part.is_empty()).cloned());
        let data_crc = msg.data.parts().iter().fold(0, |crc, part| crc32c(crc, part));
        let crcs = [crc32c(0, &msg.front), crc32c(0, &msg.middle), data_crc];
        let signature = self.signer.as_ref().map(|signer| head.sign(signer, crcs));
        crcs.into_iter().for_each(|crc| self.scratch.put_u32_le(crc));
        self.scratch.put_u64_le(signature.unwrap_or(0));
        self.scratch.put_u8(FLAG_COMPLETE | signature.map_or(0, |_| FLAG_SIGNED));
        out.push(self.scratch.split().freeze());
        HEAD + lens.iter().sum::<usize>() + FOOTER
    }
}

impl Head {
    fn decode(bytes: &[u8; HEAD]) -> Result<Self, CloseCause> {
        let (mut fields, mut crc) = bytes[1..].split_at(HEAD - 1 - 4);
        let crc = crc.get_u32_le();
        if crc32c(0, fields) != crc {
            return Err(CloseCause::Protocol("header crc"));
        }
        let (seq, tid) = (fields.get_u64_le(), fields.get_u64_le());
        let [kind, priority, version] = std::array::from_fn(|_| fields.get_u16_le());
        let lens = std::array::from_fn(|_| fields.get_u32_le());
        // The sender is whoever authenticated, whatever the header claims.
        fields.advance(2 + 9);
        let compat = fields.get_u16_le();
        let header = MessageHeader { seq, tid, kind, priority, version, compat, ack_seq: 0 };
        Ok(Self { header, lens, crc })
    }

    /// Writes the tag and the header to `out`, which is empty.
    fn encode(header: MessageHeader, lens: [u32; 3], from: EntityName, out: &mut BytesMut) -> Self {
        out.put_u8(tag::MESSAGE);
        out.put_u64_le(header.seq);
        out.put_u64_le(header.tid);
        [header.kind, header.priority, header.version].into_iter().for_each(|n| out.put_u16_le(n));
        lens.into_iter().for_each(|len| out.put_u32_le(len));
        out.put_u16_le(0);
        out.put_u8(from.kind);
        out.put_i64_le(from.num);
        out.put_u16_le(header.compat);
        out.put_u16_le(0);
        let crc = crc32c(0, &out[1..]);
        out.put_u32_le(crc);
        Self { header, lens, crc }
    }

    fn sign(&self, signer: &MessageSigner, crcs: [u32; 3]) -> u64 {
        let ([front, middle, data], seq) = (self.lens, self.header.seq as u32);
        signer.sign([self.crc, crcs[0], front, crcs[1], middle, crcs[2], data, seq])
    }
}
