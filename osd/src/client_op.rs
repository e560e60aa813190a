//! A client's request as the OSD keeps it from its arrival to its reply. The OSD's own trims are
//! requests too, so that they wait in the same queues.

use crate::observe::{Kept, Kind, Stage, Track};
use crate::ops::kinds::{op_frees, op_is_small, op_is_unwatch, op_writes};
use crate::ops::layout::Layout;
use crate::ops::{Caller, Change, DataRange, OpRequest, StoreReader, copy::Copied};
use crate::pg::TailReply;
use crate::pg::queue::ObjectLock;
use crate::scheduler::Ticket;
use bytes::Bytes;
use messenger::messages::op::{OpCode, op_flag};
use messenger::messages::osd_op::flag;
use messenger::messages::{OsdOp, OsdOpReply, Outcome};
use std::collections::BTreeMap;
use std::fmt::Write;
use types::node::{ConnId, CoreId};
use types::{
    EVersion, EntityAddr, EntityName, Epoch, HObject, Instant, PgId, ReqId, SnapContext, SnapId,
    UTime,
};

/// Flags of a request by Ceph's names.
const FLAGS: &[(u32, &str)] = &[
    (flag::ACK, "ack"),
    (flag::ONDISK, "ondisk"),
    (flag::RETRY, "retry"),
    (flag::READ, "read"),
    (flag::WRITE, "write"),
    (flag::ORDERSNAP, "ordersnap"),
    (flag::BALANCE_READS, "balance_reads"),
    (flag::PGOP, "pgop"),
    (flag::EXEC, "exec"),
    (flag::LOCALIZE_READS, "localize_reads"),
    (flag::RWORDERED, "rwordered"),
    (flag::KNOWN_REDIR, "known_if_redirected"),
    (flag::FULL_TRY, "full_try"),
    (flag::FULL_FORCE, "full_force"),
    (flag::RETURNVEC, "returnvec"),
    (flag::SUPPORTSPOOLEIO, "supports_pool_eio"),
    (flag::TAIL_REPLIES, "tail_replies"),
];

/// The connection of a request that this OSD has made itself.
pub const INTERNAL: ConnId = ConnId(u64::MAX);

/// Whether a client holds a request with these flags back while its pool is full, and sends it again afterwards.
pub fn is_paused_when_full(flags: u32) -> bool {
    flags & (flag::WRITE | flag::FULL_TRY | flag::FULL_FORCE) == flag::WRITE
}

/// A running client, across its connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClientId {
    pub global_id: u64,
    /// Of its address.
    pub nonce: u32,
}

/// The client at the other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sender {
    pub id: ClientId,
    /// When the handshake ended. No request was sent on the connection before that.
    pub connected: Instant,
}

/// Where a request came in, and what it holds there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    pub core: CoreId,
    pub conn: ConnId,
    /// `None` for an OSD, whose requests need no order.
    pub sender: Option<Sender>,
    /// Bytes of the connection's budget.
    pub charge: usize,
    /// Bytes that the reply may come to, in the same connection's send queue.
    pub promise: usize,
    pub tid: u64,
    /// Its place in the scheduler of its PG's core, once it has started there.
    pub ticket: Option<Ticket>,
}

impl Origin {
    /// The origin of a request that holds nothing of its connection.
    pub fn new(core: CoreId, conn: ConnId, tid: u64) -> Self {
        Self { core, conn, sender: None, charge: 0, promise: 0, tid, ticket: None }
    }

    pub fn has_connection_of(&self, other: &Self) -> bool {
        (self.core, self.conn) == (other.core, other.conn)
    }
}

/// The name of a client's key, such as `client.admin`. It is held inline, because requests move between cores, and a
/// longer one is cut.
#[derive(Debug, Clone, Copy)]
pub struct KeyName {
    len: u8,
    bytes: [u8; 55],
}

impl KeyName {
    pub const NONE: Self = Self { len: 0, bytes: [0; 55] };

    pub fn new(name: &str) -> Self {
        let mut key = Self::NONE;
        let len = name.floor_char_boundary(key.bytes.len());
        key.bytes[..len].copy_from_slice(&name.as_bytes()[..len]);
        Self { len: len as u8, ..key }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len.into()]
    }
}

#[derive(Debug)]
pub struct ClientOp {
    pub origin: Origin,
    pub key: KeyName,
    /// The addresses that the client has beside that of the request's caller. Only daemons have any.
    pub other_addrs: Vec<EntityAddr>,
    pub pg: PgId,
    pub epoch: Epoch,
    pub hash: u32,
    pub retry_attempt: i32,
    pub request: OpRequest,
    /// The data that earlier executions of the request needed.
    pub fetched: BTreeMap<DataRange, Bytes>,
    pub copied: BTreeMap<usize, Copied>,
    /// Checksum of the message's data ([`messenger::message::Data::crc`]), verified, where all of it is one op's input.
    pub input_crc: Option<u32>,
    /// It has failed to read the data of its reply, so it locks its object for the next read.
    pub has_failed_read: bool,
    /// How often what it needs has been repaired.
    pub repairs: u8,
    /// The snapshot that a read has named, once `request` names its clone or the head instead.
    pub resolved_snap: Option<SnapId>,
    /// When a client's write was admitted, if its pool has had snapshots.
    pub snap_time: crate::ops::info::SnapTime,
    /// The result of a write that is refused, and only has that logged.
    pub failure: Option<i32>,
    /// The request trims its object.
    pub trims: Option<Box<Trim>>,
    /// In an erasure-coded pool, the object's layout as of the request's last execution.
    pub layout: Option<Box<Layout>>,
    /// Its chunks could not be stored, so its data go to the overlay.
    pub staging_failed: bool,
    pub edges: EdgeCheck,
    pub track: Track,
    /// It is set when the request ends, or for a write when that gets its version.
    pub reply: Reply,
}

/// A request that waits, and keeps later ones off its object.
#[derive(Debug)]
pub struct Locked {
    pub op: Box<ClientOp>,
    pub lock: ObjectLock,
}

/// When a request came, and from where.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    pub received: Instant,
    pub parsed: Instant,
    pub client: Option<EntityAddr>,
    pub key: KeyName,
}

/// Versions of a reply.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplyVersions {
    pub replay: EVersion,
    pub bad_replay: EVersion,
    pub user: u64,
}

/// What a request carries back to its session, where [`ClientOp::take_reply`] completes it.
#[derive(Debug, Default)]
pub struct Reply {
    pub result: i32,
    /// At least one of its operations ran.
    pub executed: bool,
    pub versions: ReplyVersions,
    /// See [`OsdOpReply::outcomes`].
    pub outcomes: Vec<Outcome>,
    /// The OSD's epoch when the request ended.
    pub epoch: Epoch,
}

impl Reply {
    /// No operation has run.
    pub fn refused(result: i32) -> Self {
        Self { result, ..Self::default() }
    }

    #[inline]
    pub fn executed(result: i32, versions: ReplyVersions, outcomes: Vec<Outcome>) -> Self {
        Self { result, executed: true, versions, outcomes, epoch: Epoch(0) }
    }

    /// The request has run, and could not read its object.
    pub fn io_error() -> Self {
        Self::executed(types::errno::EIO, ReplyVersions::default(), Vec::new())
    }

    /// The bytes of all outputs.
    pub fn bytes(&self) -> u64 {
        self.outcomes.iter().map(|outcome| outcome.output.len() as u64).sum()
    }
}

/// What an internal request needs to trim its object.
#[derive(Debug, Clone)]
pub struct Trim {
    /// The IDs of the object's clones that were found and are those of removed snapshots.
    pub seen: Vec<u64>,
    /// The call of the task that waits for the result.
    pub token: u64,
    /// The request has been executed, and leaves clones for another one.
    pub is_partial: bool,
}

/// How far the check of a write's edge blocks has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EdgeCheck {
    /// The leading batches of its changes whose blocks were all read.
    pub batches: u16,
    /// How often it has waited for the next one.
    pub waits: u8,
}

impl ClientOp {
    /// The request stays in this box until its reply is framed.
    #[inline]
    pub fn new(origin: Origin, client: EntityName, arrival: Arrival, mut op: OsdOp) -> Box<Self> {
        // Allocated first, so that the fields are written in place.
        let slot = Box::new_uninit();
        let kind = match (op.may_read(), op.may_write()) {
            // A method of a class may do either.
            _ if op.has_call() => Kind::ReadWrite,
            (true, true) => Kind::ReadWrite,
            (false, true) => Kind::Write,
            _ => Kind::Read,
        };
        let mut track = Track { client: arrival.client, ..Track::new(arrival.received, kind) };
        track.stamps.mark(Stage::Parsed, arrival.parsed);
        let mut object = op.take_object();
        object.snap = SnapId::HEAD;
        let reqid = if op.reqid.name.kind == 0 {
            ReqId { name: client, tid: origin.tid, inc: op.client_inc as i32 }
        } else {
            op.reqid
        };
        track.id = (reqid.name.num, reqid.tid);
        let op = Self {
            origin,
            key: arrival.key,
            other_addrs: Vec::new(),
            pg: op.head.pgid.pg,
            epoch: op.head.epoch,
            hash: op.head.hash,
            retry_attempt: op.retry_attempt,
            request: OpRequest {
                object,
                snap: op.snap,
                snap_context: op.snapc,
                ops: op.ops,
                flags: op.head.flags,
                mtime: op.mtime,
                reqid,
                caller: Caller { name: client, addr: arrival.client.unwrap_or_default() },
                now: UTime::default(),
                notify_id: 0,
            },
            fetched: BTreeMap::new(),
            copied: BTreeMap::new(),
            input_crc: None,
            has_failed_read: false,
            repairs: 0,
            resolved_snap: None,
            snap_time: Default::default(),
            failure: None,
            trims: None,
            layout: None,
            staging_failed: false,
            edges: EdgeCheck::default(),
            track,
            reply: Reply::default(),
        };
        Box::write(slot, op)
    }

    /// Whether an OSD reads the source of a copy with it. That OSD repeats it until it has a reply.
    pub fn is_fetch(&self) -> bool {
        self.request.caller.name.kind == types::EntityKind::Osd as u8 && !self.is_write()
    }

    /// An internal request that trims the removed snapshots of an object.
    pub fn to_trim(pg: PgId, object: HObject, trim: Trim, now: Instant) -> Self {
        Self { trims: Some(Box::new(trim)), ..Self::own(pg, object, now) }
    }

    /// An internal request without operations. No reply is sent for it.
    pub fn own(pg: PgId, object: HObject, now: Instant) -> Self {
        Self {
            origin: Origin::new(CoreId(0), INTERNAL, 0),
            key: KeyName::NONE,
            other_addrs: Vec::new(),
            pg,
            epoch: Epoch(0),
            hash: object.hash,
            retry_attempt: 0,
            request: OpRequest {
                object,
                snap: SnapId::HEAD,
                snap_context: SnapContext::default(),
                ops: Vec::new(),
                flags: flag::READ,
                mtime: UTime::default(),
                reqid: ReqId::default(),
                caller: Caller::default(),
                now: UTime::default(),
                notify_id: 0,
            },
            fetched: BTreeMap::new(),
            copied: BTreeMap::new(),
            input_crc: None,
            has_failed_read: false,
            repairs: 0,
            resolved_snap: None,
            snap_time: Default::default(),
            failure: None,
            trims: None,
            layout: None,
            staging_failed: false,
            edges: EdgeCheck::default(),
            track: Track::new(now, Kind::Read),
            reply: Reply::default(),
        }
    }

    /// What the operations see of their object. `pg_version` is the PG's last user version.
    pub fn reader<'a>(&'a self, store: &'a seastore::Store, pg_version: u64) -> StoreReader<'a> {
        StoreReader {
            store,
            object: &self.request.object,
            data: &self.fetched,
            copied: &self.copied,
            layout: self.layout.as_deref(),
            pg_version,
            is_removed: &|_| false,
        }
    }

    /// The request as dumps show it. `waits_for` is more specific than its last stage.
    pub fn kept(&self, waits_for: Option<&'static str>) -> Kept {
        Kept {
            text: self.describe(),
            name: self.request.reqid.name,
            addr: self.track.client,
            tid: self.request.reqid.tid,
            kind: self.track.kind,
            stamps: self.track.stamps,
            waits_for,
        }
    }

    /// Describes the request in the form that Ceph's dumps have.
    fn describe(&self) -> String {
        let OpRequest { object, snap, snap_context, ops, flags, reqid, .. } = &self.request;
        let mut text = format!(
            "osd_op({}.{}:{} {} {}:{:08x}:{}:{}:{}:",
            reqid.name,
            reqid.inc,
            reqid.tid,
            self.pg,
            object.pool,
            object.hash_reversed(),
            object.nspace,
            object.key,
            object.name
        );
        let _ = match *snap {
            SnapId::HEAD => write!(text, "head ["),
            snap => write!(text, "{:x} [", snap.0),
        };
        for (index, op) in ops.iter().enumerate() {
            let _ = write!(text, "{}{}", if index > 0 { "," } else { "" }, op.code.name());
            if op.code.uses_extent() {
                let extent = op.extent();
                let _ = write!(text, " {}~{}", extent.offset, extent.length);
            }
            if !op.input.is_empty() {
                let _ = write!(text, " in={}b", op.input.len());
            }
        }
        let snaps: Vec<String> = snap_context.snaps.iter().map(|s| format!("{s:x}")).collect();
        let _ = write!(text, "] snapc {:x}=[{}] ", snap_context.seq, snaps.join(","));
        let named = FLAGS.iter().filter(|(bit, _)| flags & bit != 0).map(|(_, name)| *name);
        let _ = write!(text, "{} e{})", named.collect::<Vec<_>>().join("+"), self.epoch);
        text
    }

    pub fn is_write(&self) -> bool {
        self.trims.is_some() || self.request.is_write()
    }
    /// It only reads data, which has no effect before its reply.
    pub fn is_plain_read(&self) -> bool {
        matches!(&self.request.ops[..], [op] if matches!(op.code, OpCode::READ | OpCode::SPARSE_READ))
    }
    /// Whether no later write may run before this read has its data.
    pub fn reads_under_lock(&self) -> bool {
        self.has_failed_read || self.request.flags & flag::RWORDERED != 0
    }
    /// A read that its client may have sent to any OSD that has a copy.
    pub fn is_for_any_replica(&self) -> bool {
        self.request.flags & (flag::BALANCE_READS | flag::LOCALIZE_READS) != 0 && !self.is_write()
    }
    /// Bytes that came with the ops, and those that were copied for them.
    pub fn input_bytes(&self) -> u64 {
        let copied: u64 = self.copied.values().map(Copied::bytes).sum();
        copied + self.request.ops.iter().map(|o| o.input.len() as u64).sum::<u64>()
    }
    /// It is a step towards freeing space, and takes next to none itself.
    pub fn is_small(&self) -> bool {
        let is_small =
            if self.request.flags & flag::FULL_TRY != 0 { op_is_small } else { op_frees };
        self.request.ops.iter().all(is_small)
    }
    /// A write that takes no space: it goes through on a full device.
    pub fn only_frees(&self) -> bool {
        self.request
            .ops
            .iter()
            .all(|o| o.code == OpCode::DELETE || op_is_unwatch(o) || !op_writes(o))
    }
    /// Records the result of a client's write that is not to run. Returns whether that has yet to be logged.
    pub fn note_failure(&mut self, result: i32) -> bool {
        self.is_write() && self.origin.conn != INTERNAL && self.failure.replace(result).is_none()
    }
    /// The same data will be read again soon: the client says so, or it updates an image's object map.
    pub fn will_need(&self) -> bool {
        self.request.ops.iter().any(|op| op.flags & op_flag::FADVISE_WILLNEED != 0)
            || self.request.object.name.starts_with("rbd_object_map.") && self.is_write()
    }
    /// Listings act on the PG. Clients do not always set the message's PGOP flag.
    pub fn is_pg_op(&self) -> bool {
        self.request.ops.first().is_some_and(|op| op.code.is_pg_op())
    }

    /// The request came with `len` bytes of data, whose checksum this is.
    pub fn note_input(&mut self, len: usize, crc: Option<u32>) {
        let whole = self.request.ops.iter().any(|op| op.input.len() == len);
        self.input_crc = crc.filter(|_| whole);
    }
    /// Checksum of what `changes` bring, if that is the request's data as they came.
    pub fn crc_of(&self, changes: &[Change]) -> Option<u32> {
        let crc = self.input_crc?;
        let mut written = changes.iter().filter_map(|change| match change {
            Change::Write { data, .. } => Some(data),
            _ => None,
        });
        let (data, more) = (written.next()?, written.next());
        // The op still holds its input, so no other buffer has this address.
        let whole = self.request.ops.iter().find(|op| !op.input.is_empty())?;
        let same = whole.input.as_ptr_range() == data.as_ptr_range();
        (same && more.is_none()).then_some(crc)
    }

    /// Makes the message of [`Self::reply`]. It takes the request's name and operations.
    #[inline]
    pub fn take_reply(&mut self) -> OsdOpReply {
        let Reply { result, executed, versions, mut outcomes, epoch } =
            std::mem::take(&mut self.reply);
        let mut ops = std::mem::take(&mut self.request.ops);
        ops.iter_mut().for_each(|op| op.input = Bytes::new());
        // Logged outcomes are those of the first attempt, and a client may resend with fewer operations.
        outcomes.truncate(ops.len());
        let acks = flag::ACK | flag::ONNVRAM | flag::ONDISK | flag::TAIL_REPLIES;
        let done = flag::ONDISK | if executed { flag::ACK } else { 0 };
        OsdOpReply {
            name: std::mem::take(&mut self.request.object.name),
            pg: self.pg,
            flags: (self.request.flags & !acks | done) as u64,
            result,
            bad_replay_version: versions.bad_replay,
            epoch,
            ops,
            outcomes,
            retry_attempt: self.retry_attempt,
            replay_version: versions.replay,
            user_version: versions.user,
        }
    }
}

/// The reply to any attempt of a request that cannot be decoded.
pub fn invalid_reply(pg: PgId, epoch: Epoch) -> OsdOpReply {
    OsdOpReply {
        name: String::new(),
        pg,
        flags: flag::ONDISK.into(),
        result: types::errno::EINVAL,
        bad_replay_version: EVersion::default(),
        epoch,
        ops: Vec::new(),
        outcomes: Vec::new(),
        retry_attempt: -1,
        replay_version: EVersion::default(),
        user_version: 0,
    }
}

/// The reply of a PG's tail to a write that has succeeded. It holds for every attempt, and names neither object nor ops.
pub fn tail_reply(pg: PgId, epoch: Epoch, write: &TailReply) -> OsdOpReply {
    OsdOpReply {
        name: String::new(),
        pg,
        flags: (flag::ACK | flag::ONDISK | flag::TAIL_REPLIES).into(),
        result: 0,
        bad_replay_version: write.version,
        epoch,
        ops: Vec::new(),
        outcomes: Vec::new(),
        retry_attempt: -1,
        replay_version: write.version,
        user_version: write.user_version,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use messenger::messages::{Op, OsdOpHead, TypedMessage};
    use types::{ObjectLocator, PoolId, ShardedPgId, SnapContext, UTime};

    const CRC: u32 = 7;

    /// A request about some object.
    pub(crate) fn request_of(ops: Vec<Op>) -> OsdOp {
        let pg = PgId { pool: PoolId(1), seed: 0 };
        OsdOp {
            head: OsdOpHead {
                pgid: ShardedPgId::replicated(pg),
                hash: 0,
                epoch: Epoch(1),
                flags: 0,
            },
            reqid: ReqId::default(),
            client_inc: 0,
            mtime: UTime::default(),
            locator: ObjectLocator::new(pg.pool, ""),
            name: "object".into(),
            ops,
            snap: SnapId::HEAD,
            snapc: SnapContext::default(),
            retry_attempt: 0,
            features: 0,
        }
    }

    /// Its ops share `data` in order, as a frame brings it.
    fn request(data: &Bytes, lens: &[usize]) -> Box<ClientOp> {
        let mut at = 0;
        let inputs = lens.iter().map(|len| {
            at += len;
            data.slice(at - len..at)
        });
        let op = request_of(inputs.map(|input| Op::write(0, input)).collect());
        let origin = Origin::new(CoreId(0), ConnId(1), 1);
        let arrival =
            Arrival { received: Instant(1), parsed: Instant(1), client: None, key: KeyName::NONE };
        let mut op = ClientOp::new(origin, EntityName::client(4), arrival, op);
        op.note_input(data.len(), Some(CRC));
        op
    }

    #[test]
    fn a_checksum_goes_on_with_the_data_that_it_came_with() {
        let data = Bytes::from(vec![1; 100]);
        let write = |data: Bytes| Change::Write { offset: 0, data };
        let op = request(&data, &[100]);
        assert_eq!(op.crc_of(&[Change::Touch, write(data.clone())]), Some(CRC));
        assert_eq!(request(&data, &[0, 100]).crc_of(&[write(data.clone())]), Some(CRC));
        assert_eq!(op.crc_of(&[Change::Touch]), None);
        assert_eq!(op.crc_of(&[write(data.clone()), write(data.clone())]), None);
        assert_eq!(op.crc_of(&[write(data.slice(..99))]), None, "cut");
        assert_eq!(op.crc_of(&[write(Bytes::from(vec![1; 100]))]), None, "other memory");
        assert_eq!(request(&data, &[60, 40]).crc_of(&[write(data.clone())]), None, "two inputs");
        assert_eq!(request(&data, &[99]).crc_of(&[write(data.slice(..99))]), None, "more came");
        let mut unknown = op;
        unknown.note_input(data.len(), None);
        assert_eq!(unknown.crc_of(&[write(data)]), None);
    }

    /// What the log has of a request may be of more ops than the client sends again.
    #[test]
    fn a_reply_has_no_more_outcomes_than_ops() {
        let data = Bytes::from(vec![5; 100]);
        let outcome = |text: &'static str| {
            let output = messenger::message::Data::from(Bytes::from_static(text.as_bytes()));
            Outcome { result: 0, output }
        };
        for (logged, expected) in [(0, ""), (1, "one"), (2, "onetwo"), (3, "onetwo")] {
            let outcomes = ["one", "two", "three"].map(outcome)[..logged].to_vec();
            let mut op = request(&data, &[60, 40]);
            op.reply = Reply::executed(0, ReplyVersions::default(), outcomes);
            let message = op.take_reply().into_message(1);
            assert_eq!(message.data.to_bytes(), expected, "{logged} in the log");
            let read = OsdOpReply::from_message(&message).unwrap();
            assert_eq!((read.ops.len(), read.outcomes.len()), (2, 2));
        }
    }
}
