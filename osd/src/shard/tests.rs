//! One shard with one PG of one copy, on a device that completes when the test says so.

mod clones;
mod cold_omap;
mod degraded;
mod doubts;
mod edges;
mod force;
mod group;
mod inventory;
mod lost_pages;
mod mend;
mod miss;
mod quotas;
mod receipts;
mod receiving;
mod repair;
mod resend;
mod retries;
mod returning;
mod room;
mod scrub;
mod sharing;
mod slow_link;
mod snaps;
mod split;
mod surplus;
mod undecodable;
mod unfound;
mod unreadable;
mod usage;
mod values;

use super::*;
use crate::client_op::{ClientId, Origin, Sender};
use crate::observe::{Kind, Track};
use crate::ops::copy::CopySource;
use crate::ops::errno;
use crate::ops::info::INFO_XATTR;
use crate::ops::usage::Usage;
use crate::ops::{Change, OpRequest};
use crate::pg::log::{Entry, EntryFields, EntryKind};
use crate::pg::{PgState, meta_object};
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
pub(crate) const PG: PgId = PgId { pool: PoolId(1), seed: 0 };
pub(crate) const NOW: Now = Now { mono: Instant(1_000_000), wall: UTime { sec: 1000, nsec: 0 } };
pub(crate) const SENDER: Sender =
    Sender { id: ClientId { global_id: 7, nonce: 0 }, connected: NOW.mono };

pub(crate) struct World {
    pub(crate) shard: Shard,
    pub(crate) view: View,
    superblock: seastore::Superblock,
    pub(crate) disk: Vec<u8>,
    /// The device refuses reads.
    pub(crate) reads_fail: bool,
    /// It also refuses those that cover one of these offsets, until that is written.
    dead_sectors: Vec<usize>,
    /// The time, which stands still unless a test moves it.
    now: Now,
    pub(crate) alarms: Vec<String>,
    /// Why the shard has ended its OSD.
    failure: Option<StoreError>,
    reloads: usize,
    /// Device requests that have not completed.
    due: VecDeque<StoreEffect>,
    pub(crate) replies: Vec<(u64, OsdOpReply)>,
    pub(crate) dropped: Vec<u64>,
    /// How often a client's connection was closed.
    pub(crate) resets: usize,
    pub(crate) sent: Vec<(OsdId, Body)>,
    /// Acting sets that the monitor was asked for.
    pub(crate) lent: Vec<Vec<OsdId>>,
    /// Of the requests that are sent.
    pub(crate) flags: u32,
    /// Without one, a connection outlasts its resets.
    pub(crate) sender: Option<Sender>,
    pub(crate) snap_context: SnapContext,
    /// Requests for sources that have no answer yet.
    pub(crate) fetches: VecDeque<(u64, CopySource, Vec<Op>)>,
}

fn formatted_disk() -> Vec<u8> {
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
    disk
}

impl World {
    pub(crate) fn new() -> Self {
        let world = Self::with_acting(&[0]);
        assert!(world.shard.shared.pgs[&PG].is_active());
        world
    }

    /// The PG is on these OSDs; we are osd.0.
    pub(crate) fn with_acting(acting: &[i32]) -> Self {
        Self::missing(acting, 0)
    }

    /// One in `miss_one_in` accesses to metadata misses; 0: none.
    pub(crate) fn missing(acting: &[i32], miss_one_in: u32) -> Self {
        let disk = formatted_disk();
        let [a, b] = superblock_offsets(DEVICE).map(|at| &disk[at as usize..at as usize + 4096]);
        let superblock = probe(DEVICE, a, b).unwrap();
        let mut map = OsdMap::new(Fsid([1; 16]), NOW.wall);
        map.epoch = Epoch(3);
        map.set_max_osd(acting.len() as u32);
        for osd in 0..acting.len() {
            map.state[osd] = osd_state::EXISTS | osd_state::UP;
            map.weight[osd] = 0x10000;
            map.info[osd].up_from = Epoch(1);
            // There is no monitor, so every primary counts as alive in all its intervals.
            map.info[osd].up_thru = Epoch(u32::MAX);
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
    pub(crate) fn restarted(self) -> Self {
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
            dead_sectors: Vec::new(),
            now: NOW,
            alarms: Vec::new(),
            failure: None,
            reloads: 0,
            due: VecDeque::new(),
            replies: Vec::new(),
            dropped: Vec::new(),
            resets: 0,
            sent: Vec::new(),
            lent: Vec::new(),
            flags: 0,
            sender: None,
            snap_context: SnapContext::default(),
            fetches: VecDeque::new(),
        };
        let mut out = Vec::new();
        world.shard.mount(&mut out);
        world.take(out);
        world
    }

    pub(crate) fn map(&mut self) {
        let mut out = Vec::new();
        self.shard.on_map(NOW, &self.view, false, &[PG.pool], &[PG], &mut out);
        self.take(out);
        self.settle();
    }

    pub(crate) fn take(&mut self, out: Vec<Out>) {
        for o in out {
            match o {
                Out::Store(effect) => self.due.push_back(effect),
                Out::Reply(mut op) => self.replies.push((op.origin.tid, op.take_reply())),
                Out::Fetch { request, source, ops } => {
                    self.fetches.push_back((request, source, ops))
                }
                Out::Dropped { origin } => self.dropped.push(origin.tid),
                Out::Peer { to, message, .. } => {
                    self.sent.push((to, PeerMessage::decode(&message).unwrap().body))
                }
                Out::Reset { .. } => self.resets += 1,
                Out::PgTemp { acting, .. } => self.lent.push(acting),
                Out::Alarm(text) => self.alarms.push(text),
                Out::Undecodable { error, .. } => self.alarms.push(error.to_string()),
                Out::Reloaded => self.reloads += 1,
                Out::Failed(error) => self.failure = Some(error),
                _ => {}
            }
        }
    }

    pub(crate) fn tick(&mut self) {
        let mut out = Vec::new();
        self.shard.on_tick(self.now, &self.view, &mut out);
        self.take(out);
    }

    /// Until the device has nothing more to do.
    pub(crate) fn settle(&mut self) {
        for _ in 0..1_000_000 {
            if !self.step() {
                return;
            }
        }
        panic!("the device is asked without end");
    }

    /// Ends the turn and completes one device request. False if there is none, and nothing has waited for a turn.
    pub(crate) fn step(&mut self) -> bool {
        let has_run_task = self.shard.shared.tasks.give_turn();
        if has_run_task {
            self.with(self.now, |parts, cx| parts.run_tasks(cx));
        }
        let mut out = Vec::new();
        self.shard.end_of_turn(self.now, Some(&self.view), &mut out);
        self.take(out);
        self.one() || has_run_task || self.shard.shared.store.wants_turn()
    }

    fn fails_read(&self, offset: usize, len: usize) -> bool {
        self.reads_fail || self.dead_sectors.iter().any(|at| (offset..offset + len).contains(at))
    }

    /// Completes the oldest device request, if there is one.
    fn one(&mut self) -> bool {
        let Some(effect) = self.due.pop_front() else { return false };
        let done = match effect {
            StoreEffect::Read { io, offset, len } if self.fails_read(offset as usize, len) => {
                IoCompletion::Read { io, result: Err(types::node::IoError::Os(5)) }
            }
            StoreEffect::Read { io, offset, len } => {
                let mut buf = aligned_buf(len);
                buf.extend_from_slice(&self.disk[offset as usize..offset as usize + len]);
                IoCompletion::Read { io, result: Ok(buf.freeze()) }
            }
            StoreEffect::Write { io, offset, buf, .. } => {
                let written = offset as usize..offset as usize + buf.len();
                self.dead_sectors.retain(|at| !written.contains(at));
                self.disk[written].copy_from_slice(&buf);
                IoCompletion::Write { io, result: Ok(()) }
            }
            StoreEffect::Flush { io } => IoCompletion::Flush { io, result: Ok(()) },
            StoreEffect::Discard { io, .. } => IoCompletion::Discard { io, result: Ok(()) },
            StoreEffect::Zone { .. } | StoreEffect::ReportZones { .. } => {
                panic!("not a zoned device")
            }
        };
        let mut out = Vec::new();
        self.shard.on_io(self.now, Some(&self.view), done, &mut out);
        self.take(out);
        true
    }

    pub(crate) fn send(&mut self, tid: u64, name: &str, op: Op) {
        self.send_ops(7, tid, name, vec![op]);
    }

    pub(crate) fn send_ops(&mut self, client: u64, tid: u64, name: &str, ops: Vec<Op>) {
        self.submit(self.request(client, tid, name, ops));
    }

    pub(crate) fn submit(&mut self, op: Box<ClientOp>) {
        let mut out = Vec::new();
        self.shard.shared.gate.on_request(NOW.mono, &op);
        self.shard.on_client_op(self.now, &self.view, op, &mut out);
        self.take(out);
    }

    /// Calls a part of the shard, and runs all that follows from it without I/O.
    pub(crate) fn with<R>(
        &mut self,
        now: Now,
        f: impl FnOnce(&mut Parts, &mut Context<'_>) -> R,
    ) -> R {
        let mut out = Vec::new();
        let result = self.shard.with(now, &self.view, &mut out, f);
        self.take(out);
        result
    }

    /// Starts the background tasks that a tick would start, and runs until they have ended or sleep.
    pub(crate) fn do_chores(&mut self, now: Now) {
        self.with(now, |parts, cx| {
            parts.start_chores(cx);
            parts.run_tasks(cx);
        });
        self.settle();
    }

    /// The usage of a PG, once any count has ended.
    pub(crate) fn usage_of(&mut self, pg: PgId) -> Usage {
        self.do_chores(NOW);
        self.shard.shared.pgs[&pg].known_usage().expect("the device is idle")
    }

    /// Takes a map that blocklists the address of all requests.
    pub(crate) fn fence(&mut self) {
        let map = Rc::make_mut(&mut self.view.map);
        let addr = types::EntityAddr { kind: types::AddrKind::Any, ..Default::default() };
        map.blocklist.insert(addr, UTime::default());
        map.epoch = map.epoch.next();
        self.map();
    }

    pub(crate) fn end_interval(&mut self) {
        self.with(NOW, |parts, cx| cx.with_pg(PG, |cx| parts.end_interval(cx)));
    }

    pub(crate) fn request(&self, client: u64, tid: u64, name: &str, ops: Vec<Op>) -> Box<ClientOp> {
        let object = HObject::head(PG.pool, "", "", name);
        let client = EntityName::client(client);
        let pool = &self.view.map.pools[&PG.pool];
        let pg = PgId { seed: pool.seed_of_hash(object.hash), ..PG };
        Box::new(ClientOp {
            origin: Origin { sender: self.sender, ..Origin::new(CoreId(0), ConnId(1), tid) },
            key: crate::client_op::KeyName::NONE,
            other_addrs: Vec::new(),
            pg,
            epoch: self.view.map.epoch,
            hash: object.hash,
            retry_attempt: 0,
            request: OpRequest {
                object,
                snap: SnapId::HEAD,
                snap_context: self.snap_context.clone(),
                ops,
                flags: self.flags,
                mtime: NOW.wall,
                reqid: ReqId { name: client, tid, inc: 0 },
                caller: crate::ops::Caller { name: client, ..Default::default() },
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
            edges: Default::default(),
            reply: Default::default(),
            track: Track::new(NOW.mono, Kind::Write),
        })
    }

    pub(crate) fn copy(&mut self, tid: u64, from: &str, to: &str) {
        self.send(tid, to, Op::copy_from(from, &ObjectLocator::new(PG.pool, ""), 0));
    }

    /// Answers the oldest request for a source from the shard itself, as another client would.
    pub(crate) fn answer_fetch(&mut self) {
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
    pub(crate) fn stuff(&mut self) -> u64 {
        let data = Bytes::from(vec![5; 1 << 20]);
        for tid in 1..500 {
            if !self.shard.shared.store.accepting() {
                return tid;
            }
            self.send(tid, "stuffing", Op::write_full(data.clone()));
        }
        panic!("a store of 64 MiB takes 500 MiB");
    }
    pub(crate) fn results(&self) -> Vec<(u64, i32)> {
        self.replies.iter().map(|(tid, r)| (*tid, r.result)).collect()
    }
}

#[test]
fn a_replica_answers_reads_of_what_all_members_have() {
    let mut w = World::with_acting(&[1, 0]);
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
fn a_replica_answers_reads_of_snapshots_while_all_members_have_the_head() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    w.flags = flag::BALANCE_READS;
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    let read_at = |w: &mut World, snap| {
        let mut op = w.request(7, w.replies.len() as u64 + 1, "x", vec![Op::stat()]);
        op.request.snap = snap;
        w.submit(op);
        w.settle();
        w.results().pop().map(|(_, result)| result)
    };

    w.told(rep_op(&entry(3, 1)));
    assert_eq!(read_at(&mut w, SnapId(4)), Some(-11), "others may lack the write");
    w.told(Body::Whole { complete: 1 });
    assert_eq!(read_at(&mut w, SnapId(4)), Some(0));
    assert_eq!(read_at(&mut w, SnapId::DIR), Some(-11));

    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(4, 1);
    assert_eq!(read_at(&mut w, SnapId(4)), Some(-2));
    w.shard.shared.lease.until.clear();
    assert_eq!(read_at(&mut w, SnapId(4)), Some(-11), "another interval may have begun");
}

pub(crate) const PRIMARY: OsdId = OsdId(1);

impl World {
    /// What we say when the PG's primary says `body`.
    pub(crate) fn told(&mut self, body: Body) -> Vec<(OsdId, Body)> {
        self.told_in(Epoch(3), body)
    }

    /// What we say when the PG has us push an object.
    fn start_push(&mut self, to: OsdId, object: HObject) -> Vec<(OsdId, Body)> {
        self.start_push_since(to, object, None)
    }

    fn start_push_since(
        &mut self,
        to: OsdId,
        object: HObject,
        base: Option<u64>,
    ) -> Vec<(OsdId, Body)> {
        self.with(self.now, |parts, cx| {
            cx.with_pg(PG, |cx| crate::recovery::push::start(cx, &parts.pushes, to, object, base))
        });
        self.settle();
        std::mem::take(&mut self.sent)
    }

    fn told_in(&mut self, epoch: Epoch, body: Body) -> Vec<(OsdId, Body)> {
        self.told_by(PRIMARY, epoch, body)
    }

    fn told_by(&mut self, from: OsdId, epoch: Epoch, body: Body) -> Vec<(OsdId, Body)> {
        let message = PeerMessage { pg: PG, epoch, body };
        let mut out = Vec::new();
        self.shard.on_peer(self.now, &self.view, from, message, &mut out);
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

pub(crate) fn activate(entries: &[Entry]) -> Body {
    let entries = entries.iter().map(|e| e.bytes().clone()).collect();
    Body::Activate { keep: EVersion::default(), reset: true, entries, executed: Default::default() }
}

fn drop_order() -> Body {
    let proof = messenger::messages::peer::Redundant::prove(pg_state::ACTIVE | pg_state::CLEAN, 0);
    Body::Drop(proof.unwrap())
}

fn rep_op(entry: &Entry) -> Body {
    let changes = vec![Change::Touch];
    Body::RepOp(RepOp {
        session: None,
        tail_replies: false,
        entry: entry.bytes().clone(),
        changes,
        complete: 0,
    })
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
fn a_message_that_cannot_be_decoded_raises_an_alarm() {
    let mut w = World::with_acting(&[1, 0]);
    let garbage = Bytes::from_static(b"garbage");
    let keep = Default::default();
    let mut write = rep_op(&entry(3, 1));
    if let Body::RepOp(op) = &mut write {
        op.entry = garbage.clone();
    }
    let messages = [
        Body::Activate { keep, reset: true, entries: Vec::new(), executed: garbage.clone() },
        Body::Follow { keep, reset: false, entries: vec![garbage.clone()], executed: Bytes::new() },
        Body::Scrubbed { record: garbage, is_offer: true },
        write,
    ];
    for (count, body) in (1..).zip(messages) {
        assert_eq!(w.told(body), []);
        assert_eq!(w.alarms.len(), count);
    }
}

#[test]
fn a_copy_that_is_left_over_says_so_until_the_primary_lets_it_go() {
    let info = |sent: &[(OsdId, Body)]| match sent {
        [(PRIMARY, Body::Info { info: Some(info), .. })] => info.clone(),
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
    let drop_it = PeerMessage { pg: PG, epoch: Epoch(4), body: drop_order() };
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
    assert_eq!(primary.told(Body::info(heard)), [(PRIMARY, drop_order())]);
    assert_eq!(primary.told(Body::info(None)), []);
}

#[test]
fn an_interval_counts_if_its_primary_is_purged_in_the_epoch_that_ends_it() {
    let mut w = World::with_acting(&[1, 0]);
    let map = Rc::make_mut(&mut w.view.map);
    map.info[1].up_thru = map.epoch;
    let mut purge = maps::Incremental::new(map.fsid, map.epoch.next(), NOW.wall);
    purge.new_state.insert(PRIMARY, osd_state::EXISTS | osd_state::UP);
    map.apply(&purge).unwrap();
    w.map();
    assert_eq!(w.shard.shared.pgs[&PG].local.copy_info().past.intervals.len(), 1);
}
