//! What OSDs say to each other: heartbeats, and the messages of a PG. Start with [`PeerMessage`].
//!
//! Peering and recovery are FlatBuffers (`messenger/schema/kermes.fbs`), so that later releases can
//! add fields. [`RepOp`] and [`RepAck`] go with every write and have fixed headers
//! (`super::replication`). Bytes of objects are in the data segment. docs/formats.md

pub mod chunks;
mod doubt;
mod excerpt;
mod flat;
mod losses;
mod redundant;

pub use super::replication::{Change, RepAck, RepOp, RepOpHead, SpaceReport};
pub use super::scrub::{Digest, Look, Place, Seen, SeenObject};
pub use doubt::{Doubt, Lack};
pub use excerpt::{Excerpt, Part, Wanted};
pub use losses::LostValue;
pub use redundant::{Needed, Redundant};

use super::internal::{addrs_of, addrs_table, build, flat, kind};
use super::sickness::{Condition, from_micros, micros};
use super::{TypedMessage, replication};
use crate::message::{Data, Message, priority};
use bytes::Bytes;
use chunks::ChunkMessage;
use flat::{Front, encode_flat};
use schema::{Builder, ReadAsRoot};
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::node::ConnId;
use types::{EVersion, EntityAddrVec, Epoch, HObject, OsdId, PgId, PoolId, SnapId};

/// Are you there? And the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Heartbeat {
    pub reply: bool,
    /// Newest map of the sender.
    pub epoch: Epoch,
    /// The asker's clock, repeated by the answer.
    pub stamp: u64,
    /// In a request: the receiver is to measure [`Condition::probe`] for the next seconds.
    pub wants_probe: bool,
    /// In a request: the sender closes this session only after a request without this flag.
    pub is_lifeline: bool,
    /// In a reply: that of the sender.
    pub condition: Condition,
}
impl Heartbeat {
    /// The most padding that a heartbeat can have.
    pub const PADDING_MAX: usize = 64 << 10;

    /// The message with `bytes` zeros as its data, so that its arrival proves that large packets pass.
    pub fn padded(self, bytes: usize) -> Message {
        static ZEROS: [u8; Heartbeat::PADDING_MAX] = [0; Heartbeat::PADDING_MAX];
        let data = Bytes::from_static(&ZEROS[..bytes.min(ZEROS.len())]).into();
        Message { data, ..self.into_message(0) }
    }
}
impl TypedMessage for Heartbeat {
    const KIND: u16 = kind::HEARTBEAT;
    const PRIORITY: u16 = priority::HIGHEST;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let table = schema::Heartbeat {
            reply: self.reply,
            epoch: self.epoch.0,
            stamp: self.stamp,
            wants_probe: self.wants_probe,
            is_lifeline: self.is_lifeline,
            device_us: micros(self.condition.device),
            probe_us: micros(self.condition.probe),
            cpu_permille: self.condition.cpu_permille,
            cpu_wait_us: micros(self.condition.cpu_wait),
            is_link_busy: self.condition.is_link_busy,
        };
        out.extend_from_slice(Builder::new().finish(&table, None));
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::Heartbeat = flat::<schema::HeartbeatRef<'_>, _>(r.rest(), "heartbeat")?;
        let condition = Condition {
            device: from_micros(t.device_us),
            probe: from_micros(t.probe_us),
            cpu_permille: t.cpu_permille,
            cpu_wait: from_micros(t.cpu_wait_us),
            is_link_busy: t.is_link_busy,
        };
        let schema::Heartbeat { reply, stamp, wants_probe, is_lifeline, .. } = t;
        Ok(Self { reply, epoch: Epoch(t.epoch), stamp, wants_probe, is_lifeline, condition })
    }
}

/// Where the cores of the OSD listen that has accepted this session: the first thing that it says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OsdCores {
    pub store_shards: u32,
    /// By core; empty where only the map's address leads to them.
    pub addrs: Vec<EntityAddrVec>,
}
impl TypedMessage for OsdCores {
    const KIND: u16 = kind::OSD_CORES;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        let addrs = Some(self.addrs.iter().map(addrs_table).collect());
        build(&schema::OsdCores { store_shards: self.store_shards, addrs }, out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let t: schema::OsdCores = flat::<schema::OsdCoresRef<'_>, _>(r.rest(), "OSD's cores")?;
        Ok(Self { store_shards: t.store_shards, addrs: addrs_of(t.addrs)? })
    }
}

/// What every message of a PG begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PgHead {
    pub pg: PgId,
    /// The newest map that the sender had applied to the PG.
    pub epoch: Epoch,
}

/// How far a copy of a PG can be trusted. The numbers are also those on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyState {
    /// The objects are what the log says.
    Complete = 1,
    /// Single objects are being replaced; the dirty set names them. Never an authority.
    Recovering = 2,
    /// A copy of the whole PG has begun and not ended. Holds nothing that counts.
    Incomplete = 3,
}

/// An interval that is over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastInterval {
    pub first: Epoch,
    pub last: Epoch,
    pub acting: Vec<OsdId>,
    pub primary: OsdId,
    /// The recovery targets of a replicated PG. Releases before 0.4.0 do not record them.
    pub targets: Vec<OsdId>,
}

/// One copy of a PG, as its holder describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyInfo {
    pub state: CopyState,
    /// Start of the last interval in which this copy was activated; 0 if never.
    pub last_started: Epoch,
    pub head: EVersion,
    pub tail: EVersion,
    /// Intervals since, as far as they may have served.
    pub past: Vec<PastInterval>,
    /// Some epochs were never seen: any OSD may have served then.
    pub past_unknown: bool,
    /// All unknown epochs are this one or later. Releases up to 0.5.0 send 0.
    pub past_unknown_from: Epoch,
    pub doubt: Option<Doubt>,
}

/// Part of one object on its way to a member. The first chunk replaces what is there, unless it says that
/// it stays.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Chunk {
    pub first: bool,
    pub last: bool,
    /// The object does not exist at the sender.
    pub absent: bool,
    /// Size of the whole object, in the first chunk.
    pub size: u64,
    pub xattrs: Vec<(Bytes, Bytes)>,
    pub omap_header: Bytes,
    pub omap: Vec<(Bytes, Bytes)>,
    pub offset: u64,
    pub data: Bytes,
    /// Head of the sender's log when it sent this: writes up to there are in it. 0: not said.
    pub as_of: u64,
    /// In the first chunk: the member has older contents, and gets what has changed since.
    pub keep: bool,
    /// Offset and length of each part of `data`; none: all of it belongs at `offset`.
    pub parts: Vec<(u64, u64)>,
    /// Offset and length of data that cannot be read at the sender: they are not in `data`.
    pub lost: Vec<(u64, u64)>,
    /// In a later chunk than the first: the checksum that the one block in `lost` should have. It travels as the size.
    pub lost_checksum: Option<u32>,
    /// In the first chunk: what the object may begin with, so that less has to come.
    pub beginning: Option<Box<Beginning>>,
    /// With `keep`: xattrs and header are all that the object has, and the omap keys that have changed follow.
    pub keys_follow: bool,
    /// Ranges of omap keys to remove before `omap` is set: the first key, and the one behind the last.
    pub omap_gone: Vec<(Bytes, Bytes)>,
    /// In the first chunk, which has no `data`: the values that no chunk will have.
    pub lost_values: Vec<LostValue>,
}

impl Chunk {
    /// If this is a first chunk after which the old contents stay, the ranges of them that become holes.
    pub fn kept_holes(&self) -> Option<&[(u64, u64)]> {
        let holes = match self.beginning.as_deref() {
            None => &[][..],
            Some(Beginning { clone: Some((SnapId::HEAD, _)), holes }) => holes,
            Some(_) => return None,
        };
        (self.first && self.keep).then_some(holes)
    }
}

/// Data that a member need not get, as it has them or as there are none. It says whether it has begun so.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Beginning {
    /// A clone of the same object, and its info, which tells whether the member has the same one. The head, with no info,
    /// stands for outdated contents: with `keep` those of the object itself, and otherwise those of its head.
    pub clone: Option<(SnapId, Bytes)>,
    /// Offset and length of data of the clone that the object has not.
    pub holes: Vec<(u64, u64)>,
}

/// How a replica is to repair its copy of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// It pulls the whole object. Release 0.6.0 always does that.
    Replace,
    /// It fetches the parts that it cannot read.
    Mend,
}

/// What one OSD says to another about a PG. The large parts are boxed, because every replicated
/// write and its acknowledgements are moved through each layer at the size of the largest variant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// Primary: apply this change and log it. Durable before it is acknowledged.
    RepOp(RepOp),
    RepAck(RepAck),
    /// A [`RepAck`] without a report of free space, which returns on the session of a [`RepOp`].
    /// It is the only message of a PG that may overtake others.
    Answer {
        version: u64,
    },
    /// Primary: what do you have?
    Query,
    /// `None`: no copy of the PG.
    Info {
        info: Option<CopyInfo>,
        /// OSDs of past intervals for which no read lease runs that the sender has confirmed.
        expired: Vec<OsdId>,
    },
    /// The reply of an OSD that has a copy and cannot load it. Releases up to 0.5.0 ignore it, and go on waiting.
    Unreadable,
    GetLog,
    /// The same from an OSD that may have to replace its log. Releases before 0.5.0 take it for `GetLog`.
    GetLogAndExecuted,
    /// Entries as they are stored, oldest first.
    Log {
        info: CopyInfo,
        entries: Vec<Bytes>,
        dirty: Vec<HObject>,
        /// The requests whose entries are trimmed, if they were asked for.
        executed: Bytes,
    },
    /// Primary: these objects (or with `wipe` all of them) are about to be replaced; remember that
    /// before the first one comes.
    Prepare {
        wipe: bool,
        objects: Vec<HObject>,
        /// With `wipe`: objects that are the same at the primary stay.
        keep: bool,
    },
    Prepared,
    /// As `Prepared`, from a backfill target that has kept all its objects. Earlier releases read it as `Prepared`.
    Kept {
        /// The version at which its log ended, which is never 0.
        head: u64,
    },
    /// Send me this object. The receiver of a copy says it too, if old contents that were to stay are gone.
    Pull {
        object: HObject,
        /// The sender has it as it was in this version of the PG.
        base: Option<u64>,
    },
    /// Send me these parts of the object. Release 0.6.0 takes it for a `Pull`.
    Fetch {
        object: HObject,
        wanted: Box<Wanted>,
    },
    Excerpt {
        object: HObject,
        excerpt: Box<Excerpt>,
    },
    /// No two chunks that one OSD sends for a PG in one interval have the same `seq`. Release 0.6.0
    /// sends and repeats only its low half.
    Push {
        object: HObject,
        seq: u64,
        chunk: Box<Chunk>,
    },
    PushAck {
        object: HObject,
        seq: u64,
        /// The object has the beginning that its first chunk offers.
        begun: bool,
    },
    /// The first part of an object has come, and the whole object is here already.
    /// With [`DECLINED`], it answers a `Pull` instead.
    Have {
        object: HObject,
        seq: u64,
    },
    /// Which objects follow this one?
    List {
        after: HObject,
    },
    Listed {
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
    },
    /// Primary: your objects are as in my log; take it over from `keep` on, and serve.
    Activate {
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
        /// With `reset`, the requests whose entries are trimmed.
        executed: Bytes,
    },
    Activated,
    /// Primary: your copy is no longer needed.
    Drop(Redundant),
    /// Primary: you do not serve yet. Go on with my log from `keep` on; objects that are named there
    /// lack. Answered with a `RepAck` up to the last of them; writes follow.
    Follow {
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
        /// With `reset`, the requests whose entries are trimmed.
        executed: Bytes,
    },
    /// Primary: you lack nothing. Answered with `Activated` by who does not serve yet.
    Whole {
        /// Everything up to this version is durable on every member.
        complete: u64,
    },
    /// Primary: what do you have? Answered with the same number.
    Look {
        number: u32,
        look: Box<Look>,
    },
    Seen {
        number: u32,
        seen: Seen,
    },
    /// The primary orders a replica to repair its copy of an object. No request runs on the object
    /// until [`Body::Repaired`] follows, and later orders have greater numbers.
    ///
    /// With the number 0, a replica reports to the primary that a part of its copy is lost.
    Repair {
        object: HObject,
        number: u32,
        remedy: Remedy,
    },
    Repaired {
        object: HObject,
        number: u32,
    },
    /// The record of the PG's last scrubs.
    Scrubbed {
        record: Bytes,
        /// No scrub has just ended, so the receiver keeps its own record if that is newer.
        is_offer: bool,
    },
    /// About the chunks of an erasure-coded PG. The receiver need not have the PG's log.
    Chunks(ChunkMessage),
}

const _: () = assert!(size_of::<Body>() <= 160);

impl Body {
    /// An [`Info`](Self::Info) that says nothing of leases.
    pub fn info(info: Option<CopyInfo>) -> Self {
        Self::Info { info, expired: Vec::new() }
    }

    fn kind(&self) -> u16 {
        match self {
            Self::RepOp(_) => kind::REP_OP,
            Self::RepAck(_) | Self::Answer { .. } => kind::REP_ACK,
            Self::Query => kind::PG_QUERY,
            Self::Info { .. } => kind::PG_INFO,
            Self::Unreadable => kind::PG_UNREADABLE,
            Self::GetLog | Self::GetLogAndExecuted => kind::PG_GET_LOG,
            Self::Log { .. } => kind::PG_LOG,
            Self::Prepare { .. } => kind::PG_PREPARE,
            Self::Prepared | Self::Kept { .. } => kind::PG_PREPARED,
            Self::Pull { .. } | Self::Fetch { .. } => kind::PG_PULL,
            Self::Excerpt { .. } => kind::PG_EXCERPT,
            Self::Push { .. } => kind::PG_PUSH,
            Self::PushAck { .. } => kind::PG_PUSH_ACK,
            Self::List { .. } => kind::PG_LIST,
            Self::Listed { .. } => kind::PG_LISTED,
            Self::Activate { .. } => kind::PG_ACTIVATE,
            Self::Activated => kind::PG_ACTIVATED,
            Self::Drop(_) => kind::PG_DROP,
            Self::Follow { .. } => kind::PG_FOLLOW,
            Self::Whole { .. } => kind::PG_WHOLE,
            Self::Look { .. } => kind::PG_LOOK,
            Self::Seen { .. } => kind::PG_SEEN,
            Self::Repair { .. } => kind::PG_REPAIR,
            Self::Repaired { .. } => kind::PG_REPAIRED,
            Self::Scrubbed { is_offer: false, .. } => kind::PG_SCRUBBED,
            // Older releases ignore this kind. They would store any record that came with the other.
            Self::Scrubbed { is_offer: true, .. } => kind::PG_SCRUB_OFFER,
            Self::Have { .. } => kind::PG_HAVE,
            Self::Chunks(_) => kind::PG_CHUNKS,
        }
    }
}

/// A message about one PG.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerMessage {
    pub pg: PgId,
    /// The newest map that the sender had applied to the PG.
    pub epoch: Epoch,
    pub body: Body,
}

/// The `seq` of a [`Body::Have`] by which a replica says that it cannot send an object.
pub const DECLINED: u64 = 0;

/// Of the encodings here. A front that older readers must not read has a greater compatible version
/// in the header of its message.
const VERSION: u16 = 1;
/// Of a [`Chunk`] with data that are lost.
const VERSION_LOST: u16 = 2;
/// Of a [`Chunk`] with values that are lost. They travel as its data.
const VERSION_LOST_VALUES: u16 = 3;
/// The bit above [`Chunk::lost_checksum`] in the field of the size.
const HAS_CHECKSUM: u64 = 1 << 32;

impl PeerMessage {
    /// Whether messages of this number are about a PG.
    pub fn is_kind(kind: u16) -> bool {
        let known = kind::PG_LOOK..=kind::PG_EXCERPT;
        matches!(kind, kind::REP_OP | kind::REP_ACK | kind::PG_QUERY..=kind::PG_WHOLE)
            || known.contains(&kind)
            || kind == kind::PG_CHUNKS
    }

    /// The wire form. Bytes of objects are shared with `self`, not copied.
    pub fn encode(&self) -> Message {
        let head = PgHead { pg: self.pg, epoch: self.epoch };
        let mut data = Data::default();
        let front = match &self.body {
            Body::RepOp(op) => {
                let head =
                    RepOpHead { pg: head, complete: op.complete, tail_replies: op.tail_replies };
                return rep_op_message(head, &op.entry, &op.changes);
            }
            Body::RepAck(ack) => ack.encode(head),
            Body::Answer { version } => replication::encode_answer(head, *version),
            Body::Chunks(message) => message.encode(head, &mut data),
            body => {
                match body {
                    Body::Push { chunk, .. } if !chunk.lost_values.is_empty() => {
                        data.push(Bytes::from(Encode::to_vec(&chunk.lost_values)))
                    }
                    Body::Push { chunk, .. } => data.push(chunk.data.clone()),
                    Body::Fetch { wanted, .. } => data.push(Bytes::from(wanted.to_vec())),
                    Body::Excerpt { excerpt, .. } => data.push(Bytes::from(excerpt.to_vec())),
                    Body::Log { executed, .. }
                    | Body::Activate { executed, .. }
                    | Body::Follow { executed, .. } => data.push(executed.clone()),
                    Body::Look { look, .. } if !look.agreed.is_empty() => {
                        data.push(Bytes::from(Encode::to_vec(&look.agreed)))
                    }
                    Body::Seen { seen, .. } => data.push(seen.encode_hashes()),
                    _ => {}
                }
                encode_flat(head, body)
            }
        };
        let mut message = message(self.body.kind(), front, data);
        if let Body::Push { chunk, .. } = &self.body {
            (message.version, message.compat) = (chunk.version(), chunk.version());
        }
        if let Body::Push { seq, .. } | Body::PushAck { seq, .. } | Body::Have { seq, .. } =
            self.body
        {
            message.tid = seq >> 32;
        }
        message
    }

    /// The PG of an encoded message, without decoding the rest.
    pub fn peek_pg(message: &Message) -> Result<PgId> {
        let head = match message.kind {
            kind::REP_OP | kind::REP_ACK => replication::peek(&message.front)?,
            kind::PG_CHUNKS => chunks::decode_head(&mut Reader::new(&message.front))?,
            _ => {
                let t = schema::PgRequestRef::read_as_root(&message.front);
                head_from_table(t.and_then(|t| t.head()).map_err(|_| bad(&message.front))?)
            }
        };
        Ok(head.pg)
    }

    /// Fails for other kinds of message, for one that needs a newer reader, and for bytes that are
    /// none of ours. What it allocates is bounded by what has arrived.
    pub fn decode(message: &Message) -> Result<Self> {
        Self::decode_from(message, None)
    }

    /// As [`Self::decode`], for a message that may have come on a session of this core.
    pub fn decode_from(message: &Message, session: Option<ConnId>) -> Result<Self> {
        let known = if message.kind == kind::PG_PUSH { VERSION_LOST_VALUES } else { VERSION };
        if message.compat > known {
            return Err(DecodeError::TooNew {
                what: "peer message",
                compat: message.compat.min(255) as u8,
                known: known as u8,
            });
        }
        let front = &message.front;
        let (head, mut body) = match message.kind {
            kind::REP_OP => {
                let (head, op) = RepOp::decode(front, &message.data.to_bytes(), session)?;
                (head, Body::RepOp(op))
            }
            kind::REP_ACK => replication::decode_ack(front)?,
            kind::PG_CHUNKS => {
                let (head, message) = ChunkMessage::decode(front, message.data.to_bytes())?;
                (head, Body::Chunks(message))
            }
            kind => {
                let front = Front { bytes: front, left: front.len() };
                let (head, mut body) = front.body(kind, &message.data)?;
                if let Body::Push { seq, .. } | Body::PushAck { seq, .. } | Body::Have { seq, .. } =
                    &mut body
                {
                    *seq |= message.tid << 32;
                }
                (head, body)
            }
        };
        if let Body::Push { chunk, .. } = &mut body
            && message.compat == VERSION_LOST_VALUES
        {
            chunk.lost_values = Decode::from_slice(&std::mem::take(&mut chunk.data))?;
        }
        Ok(Self { pg: head.pg, epoch: head.epoch, body })
    }
}

/// A [`RepOp`] of these parts, encoded.
pub fn rep_op_message(head: RepOpHead, entry: &[u8], changes: &[Change]) -> Message {
    let mut data = Data::default();
    let front = replication::encode_rep_op(head, entry, changes, &mut data);
    message(kind::REP_OP, front, data)
}

fn message(kind: u16, front: Vec<u8>, data: Data) -> Message {
    Message {
        kind,
        priority: priority::DEFAULT,
        version: VERSION,
        compat: VERSION,
        front: front.into(),
        data,
        ..Message::default()
    }
}

fn bad(front: &[u8]) -> DecodeError {
    DecodeError::Invalid { what: "peer message", value: front.len() as u64 }
}

fn head_from_table(head: schema::PgHeadRef<'_>) -> PgHead {
    let pg = PgId { pool: PoolId(head.pool()), seed: head.seed() };
    PgHead { pg, epoch: Epoch(head.epoch()) }
}
