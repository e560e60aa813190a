//! One or more messages of every kind that OSDs exchange, each optional part with and without.

use bytes::Bytes;
use messenger::messages::internal::pg_state::{ACTIVE, CLEAN};
use messenger::messages::peer::chunks::{ChunkId, ChunkMessage, Reply, RequestId};
use messenger::messages::peer::{
    Beginning, Body, Change, Chunk, CopyInfo, CopyState, Digest, Doubt, Excerpt, Look, OsdCores,
    Part, PastInterval, PeerMessage, Place, Redundant, Remedy, RepAck, RepOp, Seen, SeenObject,
    Wanted,
};
use types::{EVersion, EntityAddr, EntityAddrVec, Epoch, HObject, OsdId, PgId, PoolId, SnapId};

pub fn bytes(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

pub fn osd_cores() -> OsdCores {
    let addr = |port| EntityAddrVec::one(EntityAddr::msgr2(([10, 0, 0, 1], port).into(), 7));
    OsdCores { store_shards: 8, addrs: vec![addr(6801), addr(6802)] }
}

pub fn changes() -> Vec<Change> {
    let b = bytes;
    vec![
        Change::Touch,
        Change::Write { offset: 5, data: b("hello") },
        Change::Zero { offset: 1, len: 2 },
        Change::Truncate { size: 3 },
        Change::Remove,
        Change::SetXattr { name: b("n"), value: b("v") },
        Change::RemoveXattr { name: b("n") },
        Change::OmapSet { pairs: vec![(b("k"), b("v")), (b("k2"), b(""))] },
        Change::OmapRemove { keys: vec![b("k")] },
        Change::OmapRemoveRange { first: b("a"), last: b("b") },
        Change::OmapClear,
        Change::OmapSetHeader { header: b("h") },
        Change::Write { offset: 0, data: b("again") },
    ]
}

fn info() -> CopyInfo {
    CopyInfo {
        state: CopyState::Recovering,
        last_started: Epoch(3),
        head: EVersion { epoch: 3, version: 9 },
        tail: EVersion::default(),
        past: vec![
            PastInterval {
                first: Epoch(4),
                last: Epoch(6),
                acting: vec![OsdId(2), OsdId(0)],
                primary: OsdId(2),
                targets: vec![],
            },
            PastInterval {
                first: Epoch(0),
                last: Epoch(0),
                acting: vec![],
                primary: OsdId(0),
                targets: vec![],
            },
        ],
        past_unknown: true,
        past_unknown_from: Epoch(0),
        doubt: None,
    }
}

fn chunk() -> Chunk {
    let b = bytes;
    Chunk {
        first: true,
        last: false,
        absent: false,
        size: 7,
        xattrs: vec![(b("_"), b("info")), (b("_a"), b("info"))],
        omap_header: b("h"),
        omap: vec![(b("k"), b("v")), (b("k2"), b("v")), (b("k3"), b("v"))],
        offset: 9,
        data: b("data"),
        as_of: 0,
        ..Chunk::default()
    }
}

fn look(object: &HObject) -> Look {
    let from = Place { key: bytes("k"), no_omap: true, offset: 9 };
    Look { after: object.clone(), upto: HObject::max(), deep: true, from, agreed: vec![] }
}

fn seen(object: &HObject, hash: Option<u64>) -> Seen {
    let seen_object = SeenObject {
        object: object.clone(),
        info: bytes("info"),
        size: 1,
        xattrs: Digest { crc: 2, hash },
        omap: Digest { crc: 3, hash: hash.map(|hash| hash + 1) },
        data: Digest { crc: 4, hash: hash.map(|hash| hash + 2) },
        unreadable: true,
    };
    Seen { as_of: 7, failed: true, objects: vec![seen_object; 2], has_old_blocks: false }
}

/// Recorded inputs go by number: what is new comes last.
pub fn bodies() -> Vec<Body> {
    [first_bodies(), later_bodies()].concat()
}

fn first_bodies() -> Vec<Body> {
    let b = bytes;
    let object = HObject::head(PoolId(1), "ns", "key", "o");
    let objects = vec![object.clone(), HObject::min(), HObject::max(), object.clone()];
    let empty = CopyInfo {
        state: CopyState::Complete,
        last_started: Epoch(0),
        head: EVersion::default(),
        tail: EVersion::default(),
        past: vec![],
        past_unknown: false,
        past_unknown_from: Epoch(0),
        doubt: None,
    };
    // The same bytes many times: each is on the wire.
    let entries = vec![b("entry"); 20];
    let absent = Chunk { last: true, absent: true, ..Chunk::default() };
    vec![
        Body::RepOp(RepOp {
            session: None,
            tail_replies: false,
            entry: b("entry"),
            complete: 4,
            changes: changes(),
        }),
        Body::RepOp(RepOp {
            session: None,
            tail_replies: false,
            entry: b(""),
            complete: u64::MAX,
            changes: vec![],
        }),
        Body::RepAck(RepAck {
            version: 8,
            space: messenger::messages::peer::SpaceReport::with_room(9),
        }),
        Body::Query,
        Body::info(None),
        Body::info(Some(info())),
        Body::info(Some(empty.clone())),
        Body::GetLog,
        Body::Log {
            info: info(),
            entries: entries.clone(),
            dirty: objects.clone(),
            executed: Default::default(),
        },
        Body::Log { info: empty, entries: vec![], dirty: vec![], executed: Default::default() },
        Body::Prepare { wipe: true, objects: objects.clone(), keep: false },
        Body::Prepared,
        Body::Pull { object: object.clone(), base: None },
        Body::Push { object: object.clone(), seq: 3, chunk: Box::new(chunk()) },
        Body::Push { object: object.clone(), seq: u32::MAX.into(), chunk: Box::new(absent) },
        Body::PushAck { object: object.clone(), seq: 3, begun: false },
        Body::List { after: HObject::min() },
        Body::Listed { after: object.clone(), objects, done: true },
        Body::Activate {
            keep: EVersion { epoch: 1, version: 2 },
            reset: true,
            entries: entries.clone(),
            executed: Default::default(),
        },
        Body::Activated,
        Body::Drop(Redundant::prove(ACTIVE | CLEAN, 0).expect("the PG is clean")),
        Body::Follow {
            keep: EVersion { epoch: 1, version: 2 },
            reset: false,
            entries,
            executed: Default::default(),
        },
        Body::Whole { complete: 0 },
    ]
}

fn later_bodies() -> Vec<Body> {
    let b = bytes;
    let object = HObject::head(PoolId(1), "ns", "key", "o");
    let mut with_targets = info();
    with_targets.past[0].targets = vec![OsdId(1)];
    let copies = vec![Change::CopyOf { snap: SnapId::HEAD }, Change::CopyOf { snap: SnapId(3) }];
    let parts = Chunk { keep: true, parts: vec![(9, 1), (u64::MAX, 3)], ..chunk() };
    let lost = Chunk { data: b(""), lost: vec![(4096, 4096), (1, u64::MAX)], ..parts.clone() };
    let begins = |clone| {
        let beginning =
            Some(Box::new(Beginning { clone, holes: vec![(0, 4096), (8192, u64::MAX)] }));
        Chunk { first: true, size: 7, beginning, ..Chunk::default() }
    };
    let (look, seen) = (look(&object), seen(&object, None));
    let with_agreed = Look { agreed: vec![6], ..look.clone() };
    let with_hashes = Seen { has_old_blocks: true, ..self::seen(&object, Some(5)) };
    let in_doubt = CopyInfo { doubt: Doubt::from_numbers(1, 8), ..info() };
    let (block, value) = (Part::Block(4096), Part::Value { kind: 1, name: b("name") });
    let wanted = Wanted { number: 9, parts: vec![block.clone(), value.clone()] };
    let found = vec![(block, Some(b("data"))), (value, None)];
    let excerpt = Excerpt { number: 9, info: Some(b("info")), parts: found, may_pass: true };
    vec![
        Body::Pull { object: object.clone(), base: Some(7) },
        Body::Push { object: object.clone(), seq: 4, chunk: Box::new(parts) },
        Body::Whole { complete: 7 },
        Body::Look { number: 5, look: Box::new(look) },
        Body::Seen { number: 5, seen },
        Body::Seen { number: 5, seen: Seen::default() },
        Body::Repair { object: object.clone(), number: 1, remedy: Remedy::Replace },
        Body::Repaired { object: object.clone(), number: 1 },
        Body::Scrubbed { record: b("record"), is_offer: false },
        Body::Have { object: object.clone(), seq: 3 },
        Body::Prepare { wipe: true, objects: vec![], keep: true },
        Body::Push { object: object.clone(), seq: 5, chunk: Box::new(lost) },
        Body::RepOp(RepOp {
            session: None,
            tail_replies: false,
            entry: b("clone"),
            complete: 5,
            changes: copies,
        }),
        Body::Push {
            object: object.clone(),
            seq: 6,
            chunk: Box::new(begins(Some((SnapId(7), b("info"))))),
        },
        Body::Push { object: object.clone(), seq: 7, chunk: Box::new(begins(None)) },
        Body::PushAck { object: object.clone(), seq: 6, begun: true },
        Body::Chunks(ChunkMessage::Reply(
            RequestId { epoch: Epoch(3), number: 4 },
            Reply::Listed { chunks: vec![ChunkId::default()], is_last: true },
        )),
        Body::Scrubbed { record: b("record"), is_offer: true },
        Body::info(Some(with_targets)),
        Body::Unreadable,
        Body::Kept { head: 7 },
        Body::Answer { version: 8 },
        Body::Fetch { object: object.clone(), wanted: Box::new(wanted) },
        Body::Excerpt { object: object.clone(), excerpt: Box::new(excerpt) },
        Body::Repair { object, number: 2, remedy: Remedy::Mend },
        Body::Look { number: 6, look: Box::new(with_agreed) },
        Body::Seen { number: 6, seen: with_hashes },
        Body::info(Some(in_doubt)),
        Body::Info { info: None, expired: vec![OsdId(1), OsdId(7)] },
    ]
}

pub fn message(body: Body) -> PeerMessage {
    PeerMessage { pg: PgId { pool: PoolId(1), seed: 5 }, epoch: Epoch(4), body }
}
