//! One shard with one PG of one copy, on a device that completes when the test says so.

mod force;
mod miss;
mod rebuild;
mod receiving;
mod repair;
mod room;
mod scrub;
mod sharing;
mod snaps;
mod split;
mod sweep;
mod unfound;
mod unreadable;
mod usage;
mod values;

use super::*;
use crate::client_op::Origin;
use crate::context::ChunkId;
use crate::observe::{Kind, Track};
use crate::ops::copy::CopySource;
use crate::ops::errno;
use crate::ops::info::INFO_XATTR;
use crate::ops::usage::Usage;
use crate::ops::{Change, OpRequest};
use crate::pg::PgState;
use crate::pg::log::{Entry, EntryFields, EntryKind};
use maps::OsdMap;
use maps::osd_map::osd_state;
use maps::pool::PgPool;
use messenger::messages::OsdOpReply;
use messenger::messages::op::Op;
use messenger::messages::osd_op::flag;
use messenger::messages::peer::RepOp;
use messenger::messages::peer::{Body, Chunk, RepAck, SpaceReport};
use seastore::{MkfsParams, mkfs_plan, probe, superblock_offsets};
use seastore::{StoreEffect, TxnOp};
use std::collections::BTreeMap;
use std::collections::VecDeque;
use std::rc::Rc;
use types::node::aligned_buf;
use types::node::{ConnId, CoreId};
use types::{EVersion, EntityName, Fsid, ObjectLocator, PoolId, ReqId, SnapContext, SnapId};
use types::{Epoch, HObject, UTime};

const DEVICE: u64 = 64 << 20;
pub(super) const PG: PgId = PgId { pool: PoolId(1), seed: 0 };
pub(super) const NOW: Now = Now { mono: Instant(1_000_000), wall: UTime { sec: 1000, nsec: 0 } };

pub(super) struct World {
    pub(super) shard: Shard,
    pub(super) view: View,
    superblock: seastore::Superblock,
    pub(super) disk: Vec<u8>,
    /// The device refuses reads.
    pub(super) reads_fail: bool,
    pub(super) alarms: Vec<String>,
    /// Why the shard has ended its OSD.
    failure: Option<StoreError>,
    /// Device requests that have not completed.
    due: VecDeque<StoreEffect>,
    pub(super) replies: Vec<(u64, OsdOpReply)>,
    pub(super) dropped: Vec<u64>,
    pub(super) sent: Vec<(OsdId, Body)>,
    /// Acting sets that the monitor was asked for.
    pub(super) lent: Vec<Vec<OsdId>>,
    /// Of the requests that are sent.
    pub(super) flags: u32,
    pub(super) snap_context: SnapContext,
    /// Requests for sources that have no answer yet.
    fetches: VecDeque<(u64, CopySource, Vec<Op>)>,
}

impl Shard {
    fn count(&mut self, now: Now, view: &View, pg: PgId, out: &mut Vec<Out>) -> Usage {
        report::count(&mut self.shared.context(now, view, out).resolve(pg).unwrap())
    }
}

impl World {
    pub(super) fn new() -> Self {
        let world = Self::with_acting(&[0]);
        assert!(world.shard.shared.pgs[&PG].is_active());
        world
    }

    /// The PG is on these OSDs; we are osd.0.
    pub(super) fn with_acting(acting: &[i32]) -> Self {
        Self::missing(acting, 0)
    }

    /// One in `miss_one_in` accesses to metadata misses; 0: none.
    pub(super) fn missing(acting: &[i32], miss_one_in: u32) -> Self {
        Self::with_features(acting, miss_one_in, 0)
    }

    /// All OSDs have said that they have these features.
    pub(super) fn with_features(acting: &[i32], miss_one_in: u32, features: u64) -> Self {
        let params = MkfsParams {
            cluster: Fsid([1; 16]),
            osd: OsdId(0),
            osd_uuid: Fsid([2; 16]),
            store_uuid: Fsid([3; 16]),
            device_bytes: DEVICE,
            shards: 1,
            zones: None,
        };
        let mut disk = vec![0; DEVICE as usize];
        for (at, bytes) in mkfs_plan(&params).unwrap() {
            disk[at as usize..at as usize + bytes.len()].copy_from_slice(&bytes);
        }
        let [a, b] = superblock_offsets(DEVICE).map(|at| &disk[at as usize..at as usize + 4096]);
        let superblock = probe(DEVICE, a, b).unwrap();
        let mut map = OsdMap::new(Fsid([1; 16]), NOW.wall);
        map.epoch = Epoch(3);
        map.set_max_osd(acting.len() as u32);
        for osd in 0..acting.len() {
            map.state[osd] = osd_state::EXISTS | osd_state::UP;
            map.weight[osd] = 0x10000;
            map.info[osd].up_from = Epoch(1);
            map.xinfo[osd].features = features;
        }
        let size = acting.len() as u8;
        map.pools.insert(PG.pool, PgPool::new_replicated(size, 1, 0, Epoch(2), NOW.wall));
        map.pg_temp.insert(PG, acting.to_vec());
        let view = View::new(Rc::new(map), true, Default::default());
        let mut world = Self::start(disk, superblock, view, miss_one_in);
        world.settle();
        world.map();
        world
    }

    /// After a power cut.
    pub(super) fn restarted(self) -> Self {
        let mut world = Self::start(self.disk, self.superblock, self.view, 0);
        world.settle();
        world.map();
        world
    }

    /// Begins to mount.
    fn start(
        disk: Vec<u8>,
        superblock: seastore::Superblock,
        view: View,
        miss_one_in: u32,
    ) -> Self {
        let config = StoreConfig { miss_one_in, ..StoreConfig::new(superblock, 0, 9) };
        let mut world = Self {
            shard: Shard::new(OsdId(0), config),
            view,
            superblock,
            disk,
            reads_fail: false,
            alarms: Vec::new(),
            failure: None,
            due: VecDeque::new(),
            replies: Vec::new(),
            dropped: Vec::new(),
            sent: Vec::new(),
            lent: Vec::new(),
            flags: 0,
            snap_context: SnapContext::default(),
            fetches: VecDeque::new(),
        };
        let mut out = Vec::new();
        world.shard.mount(&mut out);
        world.take(out);
        world
    }

    pub(super) fn map(&mut self) {
        let mut out = Vec::new();
        self.shard.on_map(NOW, &self.view, false, &[PG.pool], &[PG], &mut out);
        self.take(out);
        self.settle();
    }

    pub(super) fn take(&mut self, out: Vec<Out>) {
        for o in out {
            match o {
                Out::Store(effect) => self.due.push_back(effect),
                Out::Reply { origin, reply } => self.replies.push((origin.tid, reply)),
                Out::Fetch { request, source, ops } => {
                    self.fetches.push_back((request, source, ops))
                }
                Out::Dropped { origin } => self.dropped.push(origin.tid),
                Out::Peer { to, message, .. } => {
                    self.sent.push((to, PeerMessage::decode(&message).unwrap().body))
                }
                Out::PgTemp { acting, .. } => self.lent.push(acting),
                Out::Alarm(text) => self.alarms.push(text),
                Out::Failed(error) => self.failure = Some(error),
                _ => {}
            }
        }
    }

    /// Until the device has nothing more to do.
    pub(super) fn settle(&mut self) {
        for _ in 0..1_000_000 {
            if !self.step() {
                return;
            }
        }
        panic!("the device is asked without end");
    }

    /// Ends the turn and completes one device request. False if there is none.
    pub(super) fn step(&mut self) -> bool {
        let mut out = Vec::new();
        self.shard.end_of_turn(NOW, Some(&self.view), &mut out);
        self.take(out);
        self.one()
    }

    /// Completes the oldest device request, if there is one.
    fn one(&mut self) -> bool {
        let Some(effect) = self.due.pop_front() else { return false };
        let done = match effect {
            StoreEffect::Read { io, .. } if self.reads_fail => {
                IoCompletion::Read { io, result: Err(types::node::IoError::Os(5)) }
            }
            StoreEffect::Read { io, offset, len } => {
                let mut buf = aligned_buf(len);
                buf.extend_from_slice(&self.disk[offset as usize..offset as usize + len]);
                IoCompletion::Read { io, result: Ok(buf.freeze()) }
            }
            StoreEffect::Write { io, offset, buf, .. } => {
                self.disk[offset as usize..offset as usize + buf.len()].copy_from_slice(&buf);
                IoCompletion::Write { io, result: Ok(()) }
            }
            StoreEffect::Flush { io } => IoCompletion::Flush { io, result: Ok(()) },
            StoreEffect::Discard { io, .. } => IoCompletion::Discard { io, result: Ok(()) },
            StoreEffect::Zone { .. } | StoreEffect::ReportZones { .. } => {
                panic!("not a zoned device")
            }
        };
        let mut out = Vec::new();
        self.shard.on_io(NOW, Some(&self.view), done, &mut out);
        self.take(out);
        true
    }

    pub(super) fn send(&mut self, tid: u64, name: &str, op: Op) {
        self.send_ops(7, tid, name, vec![op]);
    }

    pub(super) fn send_ops(&mut self, client: u64, tid: u64, name: &str, ops: Vec<Op>) {
        let object = HObject::head(PG.pool, "", "", name);
        let client = EntityName::client(client);
        let pool = &self.view.map.pools[&PG.pool];
        let pg = PgId { seed: pool.seed_of_hash(object.hash), ..PG };
        let op = ClientOp {
            origin: Origin { core: CoreId(0), conn: ConnId(1), charge: 0, promise: 0, tid },
            pg,
            epoch: Epoch(3),
            hash: object.hash,
            nspace: String::new(),
            retry_attempt: 0,
            request: OpRequest {
                object,
                snap: SnapId::HEAD,
                snap_context: self.snap_context.clone(),
                ops,
                flags: self.flags,
                mtime: NOW.wall,
                reqid: ReqId { name: client, tid, inc: 0 },
                caller: Default::default(),
                now: UTime::default(),
                notify_id: 0,
            },
            fetched: BTreeMap::new(),
            copied: BTreeMap::new(),
            input_crc: None,
            damage: Default::default(),
            trims: None,
            layout: None,
            staging_failed: false,
            track: Track::new(NOW.mono, Kind::Write),
        };
        let mut out = Vec::new();
        self.shard.on_client_op(NOW, &self.view, Box::new(op), &mut out);
        self.take(out);
    }

    fn copy(&mut self, tid: u64, from: &str, to: &str) {
        self.send(tid, to, Op::copy_from(from, &ObjectLocator::new(PG.pool, ""), 0));
    }

    /// Answers the oldest request for a source from the shard itself, as another client would.
    fn answer_fetch(&mut self) {
        let (request, source, ops) = self.fetches.pop_front().expect("a source is asked for");
        let before = self.replies.len();
        self.send_ops(99, 1 << 40 | request, &source.name, ops);
        self.settle();
        let (_, reply) = self.replies.remove(before);
        let (mut out, view) = (Vec::new(), self.view.clone());
        self.shard.on_fetched(NOW, &view, request, Ok(reply), &mut out);
        self.take(out);
        self.settle();
    }

    /// Writes that have no place on the device yet, until the store takes no more.
    fn stuff(&mut self) -> u64 {
        let data = Bytes::from(vec![5; 1 << 20]);
        for tid in 1..500 {
            if !self.shard.shared.store.accepting() {
                return tid;
            }
            self.send(tid, "stuffing", Op::write_full(data.clone()));
        }
        panic!("a store of 64 MiB takes 500 MiB");
    }
    pub(super) fn results(&self) -> Vec<(u64, i32)> {
        self.replies.iter().map(|(tid, r)| (*tid, r.result)).collect()
    }
}

#[test]
fn a_parked_write_keeps_its_place() {
    let mut w = World::new();
    let tid = w.stuff();
    w.replies.clear();
    w.send(tid, "x", Op::append(Bytes::from_static(b"a")));
    w.send(tid + 1, "x", Op::read(0, 0));
    // Goes through without room, but not before what came first.
    w.send(tid + 2, "x", Op::delete());
    w.send(tid + 3, "x", Op::append(Bytes::from_static(b"b")));
    w.send(tid + 4, "x", Op::read(0, 0));
    assert_eq!(w.results(), []);
    w.settle();
    let ours: Vec<_> = w.replies.iter().filter(|(t, _)| *t >= tid).collect();
    let tids: Vec<u64> = ours.iter().map(|(t, _)| t - tid).collect();
    assert_eq!(tids, [0, 1, 2, 3, 4]);
    assert!(ours.iter().all(|(_, r)| r.result == 0), "{:?}", w.results());
    assert_eq!(ours[1].1.outcomes[0].output.to_bytes(), &b"a"[..]);
    assert_eq!(ours[4].1.outcomes[0].output.to_bytes(), &b"b"[..]);
}

/// Its client sends a dropped request again when the map changes, and so not one that was sent to this
/// member on purpose.
#[test]
fn a_read_for_any_member_is_sent_on_to_the_primary() {
    let mut w = World::with_acting(&[1, 0]);
    let append = || Op::append(Bytes::from_static(b"a"));
    for (tid, flags, op) in [
        (1, flag::BALANCE_READS, Op::read(0, 0)),
        (2, flag::LOCALIZE_READS, Op::stat()),
        (3, 0, Op::read(0, 0)),
        (4, flag::BALANCE_READS, append()),
    ] {
        w.flags = flags;
        w.send(tid, "x", op);
    }
    assert_eq!((w.results(), &w.dropped[..]), (vec![(1, -11), (2, -11)], &[3, 4][..]));
}

#[test]
fn a_replica_answers_reads_of_what_all_members_have() {
    let mut w = World::with_features(&[1, 0], 0, types::features::JOINS);
    w.told(activate(&[]));
    w.flags = flag::BALANCE_READS;
    let read = |w: &mut World, tid| {
        w.send(tid, "x", Op::stat());
        w.settle();
        w.results().pop()
    };
    w.told(rep_op(&entry(3, 1)));
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    assert_eq!(read(&mut w, 1), Some((1, -11)), "others may lack it");
    w.told(Body::Whole { complete: 1 });
    assert_eq!(read(&mut w, 2), Some((2, 0)));
    w.shard.shared.lease.until.clear();
    assert_eq!(read(&mut w, 3), Some((3, -11)), "another interval may have begun");
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    w.told(rep_op(&entry(3, 2)));
    assert_eq!(read(&mut w, 4), Some((4, -11)));
}

#[test]
fn a_primary_reads_only_while_its_members_confirm_it() {
    let mut w = World::with_acting(&[0, 1]);
    w.told(Body::Info { info: None });
    w.told(Body::Prepared);
    w.told(Body::Activated);
    assert!(w.shard.shared.pgs[&PG].is_active());
    w.send(1, "x", Op::stat());
    assert_eq!(w.results(), []);
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    let (mut out, view) = (Vec::new(), w.view.clone());
    w.shard.on_lease(NOW, &view, &mut out);
    w.take(out);
    w.settle();
    assert_eq!(w.results(), [(1, -2)]);
}

#[test]
fn a_new_interval_drops_what_is_parked() {
    let mut w = World::new();
    let tid = w.stuff();
    w.send(tid, "x", Op::append(Bytes::from_static(b"a")));
    let mut out = Vec::new();
    w.shard.with(NOW, &w.view, &mut out, |parts, cx| cx.with_pg(PG, |cx| parts.end_interval(cx)));
    w.take(out);
    assert!(w.dropped.contains(&tid));
    w.settle();
    assert_eq!(w.shard.shared.store.exists(&HObject::head(PG.pool, "", "", "x")), Ok(false));
}

#[test]
fn objects_copied_onto_each_other_do_not_wait_for_each_other() {
    let mut w = World::new();
    w.send(1, "a", Op::write_full(Bytes::from_static(b"aaa")));
    w.send(2, "b", Op::write_full(Bytes::from_static(b"bb")));
    w.settle();
    w.replies.clear();
    w.copy(3, "a", "b");
    w.copy(4, "b", "a");
    // The same client's operations keep their order, another client's need not wait.
    w.send(5, "b", Op::read(0, 0));
    w.send_ops(8, 6, "b", vec![Op::read(0, 0)]);
    w.settle();
    assert_eq!(w.results(), [(6, 0)]);
    while !w.fetches.is_empty() {
        w.answer_fetch();
    }
    let outputs: Vec<(u64, i32, Bytes)> =
        w.replies.iter().map(|(t, r)| (*t, r.result, r.outcomes[0].output.to_bytes())).collect();
    let expected: [(u64, i32, &[u8]); 4] =
        [(6, 0, b"bb"), (3, 0, b""), (5, 0, b"aaa"), (4, 0, b"")];
    let expected = expected.map(|(tid, result, data)| (tid, result, Bytes::from_static(data)));
    assert_eq!(outputs, expected);
}

#[test]
fn a_source_that_is_missing_is_the_copy_s_error() {
    let mut w = World::new();
    w.copy(1, "nothing", "b");
    w.answer_fetch();
    assert_eq!(w.results(), [(1, -2)]);
}

#[test]
fn a_large_source_comes_in_chunks_of_one_version() {
    let mut w = World::new();
    let part = |byte| Bytes::from(vec![byte; 5 << 20]);
    w.send(1, "a", Op::append(part(1)));
    w.settle();
    w.send(2, "a", Op::append(part(2)));
    w.settle();
    w.copy(3, "a", "b");
    w.answer_fetch();
    assert_eq!(w.fetches.len(), 1, "8 MiB came, 2 MiB are missing");
    w.answer_fetch();
    w.send(4, "b", Op::read(0, 0));
    w.settle();
    let read = w.replies.last().unwrap().1.outcomes[0].output.to_bytes();
    assert!(read == [part(1), part(2)].concat());

    w.copy(5, "a", "c");
    w.answer_fetch();
    w.send(6, "a", Op::append(part(3)));
    w.settle();
    w.answer_fetch();
    assert_eq!(w.results().split_off(4), [(6, 0), (5, -34)], "no mixture of two versions");
}

#[test]
fn an_unanswered_fetch_is_sent_again_and_then_given_up() {
    let mut w = World::new();
    w.copy(1, "a", "b");
    w.send(2, "b", Op::read(0, 0));
    let first = w.fetches.pop_front().unwrap().0;
    for seconds in [5, 30] {
        let (mut out, view) = (Vec::new(), w.view.clone());
        let mono = NOW.mono + std::time::Duration::from_secs(seconds);
        w.shard.on_tick(Now { mono, ..NOW }, &view, &mut out);
        w.take(out);
    }
    assert_eq!(w.fetches.len(), 1);
    assert_ne!(w.fetches[0].0, first);
    assert_eq!(w.dropped, [1, 2]);
}

#[test]
fn a_new_interval_drops_copies() {
    let mut w = World::new();
    w.copy(1, "a", "b");
    w.send(2, "b", Op::read(0, 0));
    let mut out = Vec::new();
    w.shard.with(NOW, &w.view, &mut out, |parts, cx| cx.with_pg(PG, |cx| parts.end_interval(cx)));
    w.take(out);
    assert_eq!(w.dropped, [1, 2]);
    assert!(w.shard.parts.requests.copies.ops().next().is_none());
}

pub(super) const PRIMARY: OsdId = OsdId(1);

impl World {
    /// What we say when the PG's primary says `body`.
    pub(super) fn told(&mut self, body: Body) -> Vec<(OsdId, Body)> {
        self.told_in(Epoch(3), body)
    }

    fn told_in(&mut self, epoch: Epoch, body: Body) -> Vec<(OsdId, Body)> {
        let message = PeerMessage { pg: PG, epoch, body };
        let mut out = Vec::new();
        self.shard.on_peer(NOW, &self.view, PRIMARY, message, &mut out);
        self.take(out);
        self.settle();
        std::mem::take(&mut self.sent)
    }
}

fn entry(epoch: u32, version: u64) -> Entry {
    Entry::new(&EntryFields {
        kind: EntryKind::Modify,
        version: EVersion { epoch, version },
        prior: EVersion::default(),
        user_version: version,
        result: 0,
        reqid: ReqId::default(),
        object: &HObject::head(PG.pool, "", "", "x"),
        outcomes: vec![],
    })
}

pub(super) fn activate(entries: &[Entry]) -> Body {
    let entries = entries.iter().map(|e| e.bytes().clone()).collect();
    Body::Activate { keep: EVersion::default(), reset: true, entries }
}

fn rep_op(entry: &Entry) -> Body {
    let changes = vec![Change::Touch];
    Body::RepOp(RepOp { tail_replies: false, entry: entry.bytes().clone(), changes, complete: 0 })
}

#[test]
fn a_member_acknowledges_again_when_its_session_with_the_primary_was_lost() {
    let mut w = World::with_acting(&[1, 0]);
    assert!(
        matches!(
            w.told(activate(&[]))[..],
            [(PRIMARY, Body::RepAck(_)), (PRIMARY, Body::Activated)]
        ),
        "room first"
    );
    let acked = w.told(rep_op(&entry(3, 1)));
    let [(PRIMARY, Body::RepAck(RepAck { version: 1, .. }))] = acked[..] else {
        panic!("{acked:?}")
    };
    assert_eq!(w.shard.shared.store.exists(&entry(3, 1).object()), Ok(true));

    let mut out = Vec::new();
    w.shard.on_peer_reset(NOW, &w.view, OsdId(2), &mut out);
    w.settle();
    assert_eq!(w.sent, []);
    w.shard.on_peer_reset(NOW, &w.view, PRIMARY, &mut out);
    w.settle();
    assert_eq!(w.sent, acked);
}

#[test]
fn logs_that_cannot_be_are_not_taken_over() {
    let mut w = World::with_acting(&[1, 0]);
    for entries in [&[entry(3, 2)][..], &[entry(3, 1), entry(3, 3)], &[entry(3, 1), entry(2, 2)]] {
        assert_eq!(w.told(activate(entries)), [], "{entries:?}");
    }
    assert!(
        matches!(
            w.told(activate(&[entry(3, 1)]))[..],
            [(PRIMARY, Body::RepAck(_)), (PRIMARY, Body::Activated)]
        ),
        "room first"
    );
    assert_eq!(w.told(rep_op(&entry(2, 2))), [], "epochs do not go back");
    assert_eq!(w.told(rep_op(&entry(3, 2))).len(), 1);
}

#[test]
fn a_copy_that_is_left_over_says_so_until_the_primary_lets_it_go() {
    let info = |sent: &[(OsdId, Body)]| match sent {
        [(PRIMARY, Body::Info { info: Some(info) })] => info.clone(),
        other => panic!("{other:?}"),
    };
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    let mut map = (*w.view.map).clone();
    map.epoch = Epoch(4);
    map.pg_temp.insert(PG, vec![1]);
    w.view.map = Rc::new(map);
    let (mut out, view) = (Vec::new(), w.view.clone());
    w.shard.on_map(NOW, &view, false, &[], &[], &mut out);
    w.take(out);
    let mut heard = None;
    for (seconds, speaks) in [(0, true), (4, false), (5, true)] {
        w.sent.clear();
        let (mut out, mono) = (Vec::new(), NOW.mono + Duration::from_secs(seconds));
        w.shard.on_tick(Now { mono, ..NOW }, &view, &mut out);
        w.take(out);
        assert_eq!(w.sent.len(), usize::from(speaks), "after {seconds} s");
        heard = speaks.then(|| info(&w.sent)).or(heard);
    }
    let drop_it = PeerMessage { pg: PG, epoch: Epoch(4), body: Body::Drop };
    let mut out = Vec::new();
    w.shard.on_peer(NOW, &view, PRIMARY, drop_it.clone(), &mut out);
    w.take(out);
    w.settle();
    assert!(!w.shard.shared.pgs.contains_key(&PG));

    // A map that names this OSD again while the copy is wiped finds no PG when that is done.
    let mut again = World::with_acting(&[1, 0]);
    again.told(activate(&[]));
    again.told(rep_op(&entry(3, 1)));
    let mut map = (*view.map).clone();
    again.view = view.clone();
    let mut out = Vec::new();
    again.shard.on_map(NOW, &view, false, &[], &[], &mut out);
    again.shard.on_peer(NOW, &view, PRIMARY, drop_it.clone(), &mut out);
    again.take(out);
    map.epoch = Epoch(5);
    map.pg_temp.insert(PG, vec![1, 0]);
    again.view.map = Rc::new(map);
    let view = again.view.clone();
    let mut out = Vec::new();
    again.shard.on_map(NOW, &view, false, &[], &[PG], &mut out);
    again.take(out);
    again.settle();
    assert!(again.shard.shared.pgs.contains_key(&PG), "the map assigns it here again");

    let mut primary = World::new();
    assert_eq!(primary.told(Body::Info { info: heard }), [(PRIMARY, Body::Drop)]);
    assert_eq!(primary.told(Body::Info { info: None }), []);
}
