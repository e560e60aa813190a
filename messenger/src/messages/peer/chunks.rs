//! Messages about the chunks of erasure-coded pools: a primary's requests to the OSDs that hold
//! them, and their replies. docs/formats.md#chunk-messages

use super::PgHead;
use crate::message::Data;
use bytes::Bytes;
use std::fmt;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{EVersion, Epoch, PgId};

/// The name of one stripe's contents. A primary never uses a tag twice, and no two primaries of an
/// object have the same epoch, so chunks with the same tag always belong together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
pub struct Tag {
    /// First epoch of the interval in which the stripe was encoded.
    pub epoch: Epoch,
    pub number: u64,
}

/// A stripe of a pool. Stripes sort like the objects that they belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
pub struct StripeId {
    /// The object's hash with its bits reversed: a PG is one range of these.
    pub reversed_hash: u32,
    pub tag: Tag,
}

/// One of the k+m chunks of a stripe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
pub struct ChunkId {
    pub stripe: StripeId,
    pub position: u8,
}

/// Why a chunk is stored, which decides how full its device may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A client writes a whole stripe.
    Write = 1,
    /// The stripe replaces data that take more space.
    Fold = 2,
    /// The chunk is lost.
    Rebuild = 3,
    /// The chunk is on another OSD.
    Move = 4,
}

/// A primary's statement that an OSD has exactly the chunks that the PG's objects name for its position, and that no object
/// waits to be folded, except at the `pending` hashes. docs/design/0015-erasure-coding.md#receipts
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1, "receipt")]
pub struct Receipt {
    /// It orders the receipt among the others, and among the stripes.
    pub tag: Tag,
    /// The statement is about this version of the log, which is durable on the whole acting set.
    pub version: EVersion,
    /// `pending` includes the hash of every object that was written since the receipt with this tag.
    pub base: Tag,
    /// The space pressure under which objects were judged.
    pub pressure: u8,
    pub position: u8,
    /// The last reversed hash of the PG, which a split or a merge changes.
    pub last_hash: u32,
    /// Reversed hashes.
    pub pending: Vec<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Store this chunk durably.
    Put { chunk: ChunkId, purpose: Purpose, data: Bytes },
    /// Replace the blocks of this chunk from `offset` on, if `data` matches its manifest.
    Patch { chunk: ChunkId, offset: u32, data: Bytes },
    /// Send this range of each chunk of the stripe whose bit is set in `positions`.
    Get { stripe: StripeId, positions: u32, offset: u32, len: u32 },
    /// Send the XOR of all blocks of this chunk.
    Digest { chunk: ChunkId },
    /// Name the durable chunks from `from` on, up to the last one with the reversed hash `last`.
    List { from: ChunkId, last: u32 },
    /// Remove chunks of stripes that no object refers to any more.
    Remove { chunks: Vec<ChunkId> },
    /// Remove a chunk that the OSD of its position has in `epoch`, unless there is a newer map.
    Release { chunk: ChunkId, epoch: Epoch },
    /// Send the PG's receipt, and accept new ones from the interval that began at `since`.
    Recall { since: Epoch },
    /// Store this receipt durably.
    Keep(Box<Receipt>),
    /// Remove the receipt, and accept none with an earlier tag.
    Revoke { tag: Tag },
    /// As `List`, for the chunks with these reversed hashes, which ascend.
    ListOf { from: ChunkId, hashes: Vec<u32> },
    /// To a replica of the log: confirm that no object with this reversed hash names any of the tags.
    Disown { reversed_hash: u32, tags: Vec<Tag> },
}

/// Whether the zeros in a chunk's data are known to have been written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zeros {
    Verified,
    /// The chunk has no manifest and the range has holes, which may be lost blocks.
    Doubtful,
}

/// The requested range of one chunk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChunkData {
    pub position: u8,
    pub data: Bytes,
    /// The indexes in the chunk of the blocks that could not be read. Their bytes in `data` mean nothing.
    pub bad: Vec<u32>,
    pub zeros: Zeros,
}

impl ChunkData {
    pub fn sound(position: u8, data: Bytes) -> Self {
        Self { position, data, bad: Vec::new(), zeros: Zeros::Verified }
    }

    fn bit(&self) -> u32 {
        1u32.checked_shl(self.position.into()).unwrap_or(0)
    }

    /// Decodes a position and a length, and takes that many bytes from `segment`.
    fn decode(r: &mut Reader<'_>, segment: &mut Bytes) -> Result<Self> {
        let position = r.u8()?;
        let len = r.u32()?;
        if len as usize > segment.len() {
            return Err(DecodeError::Invalid { what: "length of a chunk", value: len.into() });
        }
        let data = segment.split_to(len as usize);
        Ok(Self::sound(position, data))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The change is durable.
    Done,
    /// The chunks that were found, and one bit for each of which nothing could be read.
    Data {
        chunks: Vec<ChunkData>,
        unreadable: u32,
    },
    Listed {
        chunks: Vec<ChunkId>,
        is_last: bool,
    },
    /// The device is too full for this purpose.
    Full,
    /// The request was not carried out, or it is not known whether it was.
    Failed,
    /// A listing or a removal needs metadata that cannot be read.
    Unreadable,
    /// The receipt, if there is a valid one. Its pending hashes include those of all chunks that were written since.
    Recalled(Option<Box<Receipt>>),
}

/// Pairs a reply with its request. The epoch tells the requests of a restarted OSD from those of its
/// previous process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    pub epoch: Epoch,
    pub number: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChunkMessage {
    Request(RequestId, Request),
    Reply(RequestId, Reply),
    /// To the primary: the sender has chunks of the PG and no position in it, or has a position and
    /// has lost chunks.
    Notice,
    /// To the primary: the sender has lost its session, and perhaps its replies to the PG's
    /// requests up to this one.
    RepliesLost(RequestId),
}

impl fmt::Display for ChunkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:02x}", self.stripe, self.position)
    }
}

impl fmt::Display for StripeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}.{:08x}.{:016x}", self.reversed_hash, self.tag.epoch.0, self.tag.number)
    }
}

/// The byte that says what a message is.
mod code {
    pub const NOTICE: u8 = 0;
    pub const PUT: u8 = 1;
    pub const GET: u8 = 2;
    pub const DIGEST: u8 = 3;
    pub const LIST: u8 = 4;
    pub const REMOVE: u8 = 5;
    pub const RELEASE: u8 = 6;
    pub const KEEP: u8 = 7;
    pub const REVOKE: u8 = 8;
    pub const LIST_OF: u8 = 9;
    pub const DISOWN: u8 = 10;
    pub const PATCH: u8 = 11;
    /// Codes from this one on are replies.
    pub const DONE: u8 = 128;
    pub const DATA: u8 = 129;
    pub const LISTED: u8 = 130;
    pub const FULL: u8 = 131;
    pub const FAILED: u8 = 132;
    pub const RECALLED: u8 = 133;
    /// These bytes after `FAILED` extend it to the earlier requests.
    pub const AND_EARLIER: &[u8] = &[0, 1];
}

/// Space for the front of every message without a list.
const FRONT_BYTES: usize = 64;

pub(super) fn decode_head(r: &mut Reader<'_>) -> Result<PgHead> {
    Ok(PgHead { pg: PgId { pool: r.get()?, seed: r.u32()? }, epoch: r.get()? })
}

impl ChunkMessage {
    /// Returns the front. The bytes of chunks are appended to `data`.
    pub(super) fn encode(&self, head: PgHead, data: &mut Data) -> Vec<u8> {
        let mut out = Vec::with_capacity(FRONT_BYTES);
        head.pg.pool.encode(&mut out);
        head.pg.seed.encode(&mut out);
        head.epoch.encode(&mut out);
        let id = match self {
            Self::Request(id, _) | Self::Reply(id, _) | Self::RepliesLost(id) => *id,
            Self::Notice => RequestId { epoch: Epoch(0), number: 0 },
        };
        id.epoch.encode(&mut out);
        id.number.encode(&mut out);
        match self {
            Self::Request(_, request) => request.encode(&mut out, data),
            Self::Reply(_, reply) => reply.encode(&mut out, data),
            Self::Notice => out.push(code::NOTICE),
            Self::RepliesLost(_) => out.extend([code::FAILED].iter().chain(code::AND_EARLIER)),
        }
        out
    }

    pub(super) fn decode(front: &[u8], data: Bytes) -> Result<(PgHead, Self)> {
        let r = &mut Reader::new(front);
        let head = decode_head(r)?;
        let id = RequestId { epoch: r.get()?, number: r.u64()? };
        let message = match r.u8()? {
            code::NOTICE => Self::Notice,
            code::FAILED if r.rest().starts_with(code::AND_EARLIER) => Self::RepliesLost(id),
            code @ code::DONE.. => Self::Reply(id, Reply::decode(code, r, data)?),
            code => Self::Request(id, Request::decode(code, r, data)?),
        };
        Ok((head, message))
    }
}

impl Request {
    fn encode(&self, out: &mut Vec<u8>, segment: &mut Data) {
        match self {
            Self::Put { chunk, purpose, data } => {
                (code::PUT, *chunk).encode(out);
                out.push(*purpose as u8);
                segment.push(data.clone());
            }
            Self::Patch { chunk, offset, data } => {
                (code::PATCH, (*chunk, *offset)).encode(out);
                segment.push(data.clone());
            }
            Self::Get { stripe, positions, offset, len } => {
                (code::GET, *stripe).encode(out);
                [positions, offset, len].into_iter().for_each(|number| number.encode(out));
            }
            Self::Digest { chunk } => (code::DIGEST, *chunk).encode(out),
            Self::List { from, last } => (code::LIST, (*from, *last)).encode(out),
            Self::Remove { chunks } => {
                out.push(code::REMOVE);
                chunks.encode(out);
            }
            Self::Release { chunk, epoch } => (code::RELEASE, (*chunk, *epoch)).encode(out),
            Self::Recall { since } => {
                let stripe = StripeId { reversed_hash: u32::MAX, ..StripeId::default() };
                Self::List { from: ChunkId { stripe, position: 0 }, last: 0 }.encode(out, segment);
                since.encode(out);
            }
            Self::Keep(receipt) => {
                out.push(code::KEEP);
                receipt.encode(out);
            }
            Self::Revoke { tag } => (code::REVOKE, *tag).encode(out),
            Self::ListOf { from, hashes } => {
                (code::LIST_OF, *from).encode(out);
                hashes.encode(out);
            }
            Self::Disown { reversed_hash, tags } => {
                (code::DISOWN, *reversed_hash).encode(out);
                tags.encode(out);
            }
        }
    }

    fn decode(code: u8, r: &mut Reader<'_>, data: Bytes) -> Result<Self> {
        Ok(match code {
            code::PUT => Self::Put { chunk: r.get()?, purpose: Purpose::decode(r)?, data },
            code::PATCH => Self::Patch { chunk: r.get()?, offset: r.u32()?, data },
            code::GET => {
                Self::Get { stripe: r.get()?, positions: r.u32()?, offset: r.u32()?, len: r.u32()? }
            }
            code::DIGEST => Self::Digest { chunk: r.get()? },
            code::LIST => {
                let list = Self::List { from: r.get()?, last: r.u32()? };
                if r.is_empty() { list } else { Self::Recall { since: r.get()? } }
            }
            code::REMOVE => Self::Remove { chunks: r.get()? },
            code::RELEASE => Self::Release { chunk: r.get()?, epoch: r.get()? },
            code::KEEP => Self::Keep(Box::new(r.get()?)),
            code::REVOKE => Self::Revoke { tag: r.get()? },
            code::LIST_OF => Self::ListOf { from: r.get()?, hashes: r.get()? },
            code::DISOWN => Self::Disown { reversed_hash: r.u32()?, tags: r.get()? },
            _ => return Err(DecodeError::Invalid { what: "chunk request", value: code.into() }),
        })
    }
}

impl Decode for Purpose {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let code = r.u8()?;
        let all = [Self::Write, Self::Fold, Self::Rebuild, Self::Move];
        let found = all.into_iter().find(|purpose| *purpose as u8 == code);
        found.ok_or(DecodeError::Invalid { what: "purpose of a chunk", value: code.into() })
    }
}

impl Reply {
    fn encode(&self, out: &mut Vec<u8>, segment: &mut Data) {
        match self {
            Self::Done => out.push(code::DONE),
            Self::Data { chunks, unreadable } => encode_data(chunks, *unreadable, out, segment),
            Self::Listed { chunks, is_last } => {
                (code::LISTED, *is_last).encode(out);
                chunks.encode(out);
            }
            Self::Full => out.push(code::FULL),
            Self::Failed => out.push(code::FAILED),
            Self::Unreadable => (code::FAILED, true).encode(out),
            Self::Recalled(receipt) => {
                (code::RECALLED, receipt.is_some()).encode(out);
                receipt.iter().for_each(|receipt| receipt.encode(out));
            }
        }
    }

    fn decode(code: u8, r: &mut Reader<'_>, data: Bytes) -> Result<Self> {
        Ok(match code {
            code::DONE => Self::Done,
            code::DATA => decode_data(r, data)?,
            code::LISTED => Self::Listed { is_last: r.bool()?, chunks: r.get()? },
            code::FULL => Self::Full,
            code::FAILED if !r.is_empty() && r.bool()? => Self::Unreadable,
            code::FAILED => Self::Failed,
            code::RECALLED => Self::Recalled(r.get::<Option<Receipt>>()?.map(Box::new)),
            _ => return Err(DecodeError::Invalid { what: "chunk reply", value: code.into() }),
        })
    }
}

fn encode_data(chunks: &[ChunkData], unreadable: u32, out: &mut Vec<u8>, segment: &mut Data) {
    let whole = || chunks.iter().filter(|chunk| chunk.bad.is_empty());
    let partial = || chunks.iter().filter(|chunk| !chunk.bad.is_empty());
    let mut put = |chunk: &ChunkData, out: &mut Vec<u8>| {
        (chunk.position, chunk.data.len() as u32).encode(out);
        segment.push(chunk.data.clone());
    };

    let unreadable = partial().fold(unreadable, |all, chunk| all | chunk.bit());
    (code::DATA, (unreadable, whole().count() as u32)).encode(out);
    whole().for_each(|chunk| put(chunk, out));

    let doubtful = chunks.iter().filter(|chunk| chunk.zeros != Zeros::Verified);
    (doubtful.fold(0, |all, chunk| all | chunk.bit()), partial().count() as u32).encode(out);
    for chunk in partial() {
        put(chunk, out);
        chunk.bad.encode(out);
    }
}

fn decode_data(r: &mut Reader<'_>, mut segment: Bytes) -> Result<Reply> {
    let mut unreadable = r.u32()?;
    let mut chunks = Vec::new();
    for _ in 0..r.count("chunks", 5)? {
        chunks.push(ChunkData::decode(r, &mut segment)?);
    }

    let doubtful = r.u32()?;
    for _ in 0..r.count("chunks with bad blocks", 9)? {
        let mut chunk = ChunkData::decode(r, &mut segment)?;
        chunk.bad = r.get()?;
        unreadable &= !chunk.bit();
        chunks.push(chunk);
    }
    for chunk in &mut chunks {
        chunk.zeros = if doubtful & chunk.bit() == 0 { Zeros::Verified } else { Zeros::Doubtful };
    }
    Ok(Reply::Data { chunks, unreadable })
}

#[cfg(test)]
mod tests {
    use super::super::{Body, PeerMessage};
    use super::*;
    use types::PoolId;

    #[test]
    fn every_message_round_trips_and_none_decodes_when_it_is_cut_short() {
        let stripe = StripeId { reversed_hash: 7, tag: Tag { epoch: Epoch(8), number: 9 } };
        let chunk = ChunkId { stripe, position: 3 };
        let id = RequestId { epoch: Epoch(11), number: 12 };
        let receipt = Box::new(Receipt {
            tag: stripe.tag,
            version: EVersion { epoch: 1, version: 2 },
            base: Tag { epoch: Epoch(3), number: 4 },
            pressure: 1,
            position: 5,
            last_hash: 6,
            pending: vec![7, 8],
        });
        let requests = [
            Request::Keep(receipt.clone()),
            Request::Revoke { tag: stripe.tag },
            Request::ListOf { from: chunk, hashes: vec![7, 99] },
            Request::Disown { reversed_hash: 7, tags: vec![stripe.tag] },
            Request::Put { chunk, purpose: Purpose::Fold, data: "data".into() },
            Request::Get { stripe, positions: 5, offset: 4096, len: 100 },
            Request::Patch { chunk, offset: 4096, data: "data".into() },
            Request::Digest { chunk },
            Request::List { from: chunk, last: 99 },
            Request::Remove { chunks: vec![chunk, ChunkId::default()] },
            Request::Release { chunk, epoch: Epoch(10) },
        ];
        let doubtful = ChunkData { zeros: Zeros::Doubtful, ..ChunkData::sound(1, "".into()) };
        let partial = ChunkData { bad: vec![7], ..ChunkData::sound(4, "c".into()) };
        let chunks = vec![ChunkData::sound(0, "ab".into()), doubtful, partial];
        let replies = [
            Reply::Done,
            Reply::Data { chunks, unreadable: 0b100 },
            Reply::Listed { chunks: vec![chunk], is_last: true },
            Reply::Full,
            Reply::Failed,
            Reply::Recalled(Some(receipt)),
            Reply::Recalled(None),
        ];
        let requests = requests.map(|request| ChunkMessage::Request(id, request));
        let replies = replies.map(|reply| ChunkMessage::Reply(id, reply));
        let pg = PgId { pool: PoolId(2), seed: 5 };
        for message in requests.into_iter().chain(replies).chain([ChunkMessage::Notice]) {
            let sent = PeerMessage { pg, epoch: Epoch(13), body: Body::Chunks(message) };
            let mut wire = sent.encode();
            assert!(PeerMessage::is_kind(wire.kind));
            assert_eq!(PeerMessage::peek_pg(&wire), Ok(pg));
            assert_eq!(PeerMessage::decode(&wire), Ok(sent));
            while !wire.front.is_empty() {
                wire.front.truncate(wire.front.len() - 1);
                assert!(PeerMessage::decode(&wire).is_err());
            }
        }
    }

    #[test]
    fn messages_that_share_a_code_differ_in_their_last_fields() {
        let id = RequestId { epoch: Epoch(11), number: 12 };
        let recall = ChunkMessage::Request(id, Request::Recall { since: Epoch(9) });
        let unreadable = ChunkMessage::Reply(id, Reply::Unreadable);
        for message in [recall, unreadable, ChunkMessage::RepliesLost(id)] {
            let (pg, body) = (PgId { pool: PoolId(2), seed: 5 }, Body::Chunks(message));
            let sent = PeerMessage { pg, epoch: id.epoch, body };
            assert_eq!(PeerMessage::decode(&sent.encode()), Ok(sent));
        }
    }
}
