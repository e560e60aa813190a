//! Messages about the chunks of erasure-coded pools: a primary's requests to the OSDs that hold
//! them, and their replies. docs/formats.md#chunk-messages

use super::PgHead;
use crate::message::Data;
use bytes::Bytes;
use std::fmt;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{Epoch, PgId};

/// The name of one stripe's contents. A primary never uses a tag twice, and no two primaries of an
/// object have the same epoch, so chunks with the same tag always belong together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Tag {
    /// First epoch of the interval in which the stripe was encoded.
    pub epoch: Epoch,
    pub number: u64,
}

/// A stripe of a pool. Stripes sort like the objects that they belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct StripeId {
    /// The object's hash with its bits reversed: a PG is one range of these.
    pub reversed_hash: u32,
    pub tag: Tag,
}

/// One of the k+m chunks of a stripe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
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

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Store this chunk durably.
    Put { chunk: ChunkId, purpose: Purpose, data: Bytes },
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
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The change is durable.
    Done,
    /// The chunks that were found, by position, and one bit for each that could not be read.
    Data {
        chunks: Vec<(u8, Bytes)>,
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
}

/// Pairs a reply with its request. The epoch tells the requests of a restarted OSD from those of its
/// previous process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

impl Encode for StripeId {
    fn encode(&self, out: &mut Vec<u8>) {
        self.reversed_hash.encode(out);
        self.tag.epoch.encode(out);
        self.tag.number.encode(out);
    }
}

impl Decode for StripeId {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        Ok(Self { reversed_hash: r.u32()?, tag: Tag { epoch: r.get()?, number: r.u64()? } })
    }
}

impl Encode for ChunkId {
    fn encode(&self, out: &mut Vec<u8>) {
        self.stripe.encode(out);
        self.position.encode(out);
    }
}

impl Decode for ChunkId {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        Ok(Self { stripe: r.get()?, position: r.u8()? })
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
    /// Codes from this one on are replies.
    pub const DONE: u8 = 128;
    pub const DATA: u8 = 129;
    pub const LISTED: u8 = 130;
    pub const FULL: u8 = 131;
    pub const FAILED: u8 = 132;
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
            Self::Request(id, _) | Self::Reply(id, _) => *id,
            Self::Notice => RequestId { epoch: Epoch(0), number: 0 },
        };
        id.epoch.encode(&mut out);
        id.number.encode(&mut out);
        match self {
            Self::Request(_, request) => request.encode(&mut out, data),
            Self::Reply(_, reply) => reply.encode(&mut out, data),
            Self::Notice => out.push(code::NOTICE),
        }
        out
    }

    pub(super) fn decode(front: &[u8], data: Bytes) -> Result<(PgHead, Self)> {
        let r = &mut Reader::new(front);
        let head = decode_head(r)?;
        let id = RequestId { epoch: r.get()?, number: r.u64()? };
        let message = match r.u8()? {
            code::NOTICE => Self::Notice,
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
        }
    }

    fn decode(code: u8, r: &mut Reader<'_>, data: Bytes) -> Result<Self> {
        Ok(match code {
            code::PUT => Self::Put { chunk: r.get()?, purpose: Purpose::decode(r)?, data },
            code::GET => {
                Self::Get { stripe: r.get()?, positions: r.u32()?, offset: r.u32()?, len: r.u32()? }
            }
            code::DIGEST => Self::Digest { chunk: r.get()? },
            code::LIST => Self::List { from: r.get()?, last: r.u32()? },
            code::REMOVE => Self::Remove { chunks: r.get()? },
            code::RELEASE => Self::Release { chunk: r.get()?, epoch: r.get()? },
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
            Self::Data { chunks, unreadable } => {
                (code::DATA, (*unreadable, chunks.len() as u32)).encode(out);
                for (position, data) in chunks {
                    (*position, data.len() as u32).encode(out);
                    segment.push(data.clone());
                }
            }
            Self::Listed { chunks, is_last } => {
                (code::LISTED, *is_last).encode(out);
                chunks.encode(out);
            }
            Self::Full => out.push(code::FULL),
            Self::Failed => out.push(code::FAILED),
        }
    }

    fn decode(code: u8, r: &mut Reader<'_>, mut data: Bytes) -> Result<Self> {
        Ok(match code {
            code::DONE => Self::Done,
            code::DATA => {
                let unreadable = r.u32()?;
                let mut chunks = Vec::new();
                for _ in 0..r.count("chunks", 5)? {
                    let (position, len) = (r.u8()?, r.u32()?);
                    if len as usize > data.len() {
                        let what = "length of a chunk";
                        return Err(DecodeError::Invalid { what, value: len.into() });
                    }
                    chunks.push((position, data.split_to(len as usize)));
                }
                Self::Data { chunks, unreadable }
            }
            code::LISTED => Self::Listed { is_last: r.bool()?, chunks: r.get()? },
            code::FULL => Self::Full,
            code::FAILED => Self::Failed,
            _ => return Err(DecodeError::Invalid { what: "chunk reply", value: code.into() }),
        })
    }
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
        let requests = [
            Request::Put { chunk, purpose: Purpose::Fold, data: "data".into() },
            Request::Get { stripe, positions: 5, offset: 4096, len: 100 },
            Request::Digest { chunk },
            Request::List { from: chunk, last: 99 },
            Request::Remove { chunks: vec![chunk, ChunkId::default()] },
            Request::Release { chunk, epoch: Epoch(10) },
        ];
        let replies = [
            Reply::Done,
            Reply::Data {
                chunks: vec![(0, "ab".into()), (1, "".into()), (4, "c".into())],
                unreadable: 4,
            },
            Reply::Listed { chunks: vec![chunk], is_last: true },
            Reply::Full,
            Reply::Failed,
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
}
