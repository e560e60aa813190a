//! Writes in a PG whose only other copy is a recovery target that counts towards `min_size`.

use super::*;
use crate::pg::info::{CopyInfo, CopyState};
use crate::pg::log::{ENTRIES_KEPT, ENTRIES_MAX, TRIM_BATCH};
use crate::space::AMPLE;
use std::collections::VecDeque;

const TARGET: OsdId = PRIMARY;
const HEAD: u64 = SnapId::HEAD.0;

/// The primary's side of a recovery. The target acknowledges writes at once, and chunks when the test says so.
struct Recovery {
    w: World,
    chunks: Vec<(HObject, u64)>,
}

impl Recovery {
    /// The primary has "x" from request 1, its clone 1 from request 2, and "y". The target has an empty log.
    fn new() -> Self {
        Self::with_y(write())
    }

    fn with_y(op: Op) -> Self {
        Self::with_min_size(2, op)
    }

    fn with_min_size(min_size: u8, op: Op) -> Self {
        // These take the places of the first pushes.
        Self::with_objects(min_size, op, (4..8).map(|n| format!("other{n}")))
    }

    fn with_objects(min_size: u8, op: Op, others: impl Iterator<Item = String>) -> Self {
        let mut w = World::with_acting(&[0]);
        w.next_interval();
        w.send(1, "x", write());
        w.snap_context = SnapContext { seq: 1, snaps: vec![1] };
        w.send(2, "x", write());
        w.send(3, "y", op);
        (4..).zip(others).for_each(|(tid, name)| w.send(tid, &name, write()));
        w.settle();
        let mut map = (*World::with_acting(&[0, 1]).view.map).clone();
        (map.epoch, map.info[0].up_from, map.info[0].up_thru) = (Epoch(9), Epoch(9), Epoch(9));
        map.pools.get_mut(&PG.pool).unwrap().min_size = min_size;
        map.pg_upmap.insert(PG, vec![0, 1]);
        map.pg_temp.insert(PG, vec![0]);
        w.view = View::new(Rc::new(map), true, Default::default());
        w.map();
        assert_eq!(w.shard.shared.pgs[&PG].targets.are_needed(), min_size > 1);
        w.replies.clear();
        Self { w, chunks: Vec::new() }
    }

    fn follow(&mut self) {
        self.report(CopyState::Complete);
    }

    /// The target has the whole log, and is missing only the clone and "y".
    fn follow_without_clone(&mut self) {
        let pg = &self.w.shard.shared.pgs[&PG];
        let info = CopyInfo {
            doubt: None,
            state: CopyState::Recovering,
            last_started: Epoch(3),
            ..pg.local.copy_info()
        };
        let entries = pg.log().after(0).map(|entry| entry.bytes().clone()).collect();
        let [x, y] = ["x", "y"].map(|name| HObject::head(PG.pool, "", "", name));
        let dirty = vec![HObject { snap: SnapId(1), ..x }, y];
        self.hear(Body::Log { info: info.into(), entries, dirty, executed: Default::default() });
    }

    fn report(&mut self, state: CopyState) {
        let (none, past) = (EVersion::default(), Default::default());
        let info =
            CopyInfo { state, last_started: Epoch(3), head: none, tail: none, past, doubt: None };
        self.hear(Body::Log {
            info: info.into(),
            entries: Vec::new(),
            dirty: Vec::new(),
            executed: Default::default(),
        });
    }

    fn head(&self) -> u64 {
        self.w.shard.shared.pgs[&PG].log().head().version
    }

    fn hear(&mut self, body: Body) {
        self.w.sent = self.w.told_in(Epoch(9), body);
        self.answer();
    }

    fn answer(&mut self) {
        self.w.settle();
        let mut is_due = false;
        for (to, body) in std::mem::take(&mut self.w.sent) {
            assert_eq!(to, TARGET);
            match body {
                Body::Push { object, seq, .. } => self.chunks.push((object, seq)),
                Body::Follow { .. } | Body::RepOp(_) => is_due = true,
                _ => {}
            }
        }
        if is_due {
            self.hear(Body::RepAck(RepAck { version: self.head(), space: AMPLE }));
        }
    }

    fn send(&mut self, tid: u64, name: &str, op: Op) {
        self.w.send(tid, name, op);
        self.answer();
    }

    /// Acknowledges all chunks of one object, which has to be in flight.
    fn receive(&mut self, name: &str, snap: u64) {
        let wanted = HObject { snap: SnapId(snap), ..HObject::head(PG.pool, "", "", name) };
        assert!(self.chunks.iter().any(|(object, _)| *object == wanted), "{:?}", self.chunks);
        while let Some(at) = self.chunks.iter().position(|(object, _)| *object == wanted) {
            let (object, seq) = self.chunks.remove(at);
            self.hear(Body::PushAck { object, seq, begun: false });
        }
    }
}

fn write() -> Op {
    Op::append(Bytes::from_static(b"data"))
}

#[test]
fn a_write_is_not_logged_before_the_target_has_its_object() {
    let mut r = Recovery::new();
    let head = r.head();
    r.send(10, "y", write());
    r.send(11, "y", write());
    r.follow();
    assert_eq!((r.head(), r.w.results()), (head, vec![]));
    r.receive("y", HEAD);
    assert_eq!(r.w.results(), [(10, 0), (11, 0)]);
}

#[test]
fn a_rollback_waits_for_its_clone() {
    let mut r = Recovery::new();
    let head = r.head();
    r.send(10, "x", write());
    r.send(11, "x", super::sharing::rollback(1));
    r.follow_without_clone();
    assert_eq!((r.head(), r.w.results()), (head + 1, vec![(10, 0)]));
    r.receive("x", 1);
    assert_eq!(r.w.results(), [(10, 0), (11, 0)]);
}

#[test]
fn a_removal_waits_only_until_the_target_has_the_log() {
    let mut r = Recovery::new();
    r.send(10, "y", Op::delete());
    assert_eq!(r.w.results(), []);
    r.follow();
    assert_eq!(r.w.results(), [(10, 0)]);
}

#[test]
fn a_target_with_little_space_gets_the_data_of_a_write() {
    let mut r = Recovery::new();
    r.follow();
    r.send(9, "y", write());
    r.receive("y", HEAD);
    let space = SpaceReport { refuses_transfers: true, ..AMPLE };
    r.hear(Body::RepAck(RepAck { version: r.head(), space }));
    r.w.send(10, "y", write());
    assert!(matches!(&r.w.sent[..], [(_, Body::RepOp(op))] if !op.changes.is_empty()));

    let space = SpaceReport { room: 0, is_full: true, ..AMPLE };
    r.w.told_in(Epoch(9), Body::RepAck(RepAck { version: r.head(), space }));
    r.send(11, "y", Op::write(0, Bytes::from(vec![1; 1 << 20])));
    assert_eq!(
        r.w.results(),
        [(9, 0), (10, 0)],
        "a full target holds writes back, as a replica does"
    );
}

impl Recovery {
    /// Lets a tick pass in which a client writes. Returns whether any chunk was sent.
    fn tick_under_load(&mut self, tid: u64) -> bool {
        let before = self.chunks.len();
        self.send(tid, "z", Op::create(false));
        self.tick();
        self.chunks.len() > before
    }

    fn tick(&mut self) {
        self.w.tick();
        self.answer();
    }
}

/// The target answers no chunk for which it has no space.
#[test]
fn an_unanswered_chunk_is_repeated_while_the_target_acknowledges_writes() {
    let mut r = Recovery::new();
    r.follow_without_clone();
    assert!((100..120).any(|tid| r.tick_under_load(tid)));
}

#[test]
fn an_unanswered_chunk_is_repeated_while_later_writes_are_in_flight() {
    let mut r = Recovery::new();
    r.follow_without_clone();
    r.w.send(100, "z", write());
    r.w.settle();
    r.w.sent.clear();

    let before = r.chunks.len();
    (0..10).for_each(|_| r.tick());
    assert!(r.chunks.len() > before);
}

#[test]
fn a_chunk_is_repeated_although_sessions_are_lost_more_often_than_it_times_out() {
    let mut r = Recovery::new();
    r.follow_without_clone();
    for _ in 0..3 {
        r.chunks.clear();
        r.w.shard.on_peer_reset(NOW, &r.w.view, TARGET, &mut Vec::new());
        r.tick();
        assert!(!r.chunks.is_empty());
    }
}

/// Whatever delays the chunks, such as the writes of other PGs, a repeat restarts this push.
#[test]
fn an_object_that_clients_write_is_pushed_however_long_its_chunks_take() {
    for round_trip in [9, 30, 100] {
        let mut r = Recovery::with_min_size(1, Op::write_full(vec![1; 4 << 20].into()));
        r.follow_without_clone();
        assert!(r.w.shard.shared.pgs[&PG].targets.is_recovering(TARGET));

        let mut acks = VecDeque::new();
        for tick in 0..24 * round_trip {
            r.send(100 + tick, "y", Op::write(0, Bytes::from_static(b"data")));
            r.tick();
            acks.extend(r.chunks.drain(..).map(|chunk| (tick + round_trip, chunk)));
            while let Some((_, (object, seq))) = acks.pop_front_if(|(due, _)| *due <= tick) {
                r.hear(Body::PushAck { object, seq, begun: false });
            }
        }
        assert!(!r.w.shard.shared.pgs[&PG].targets.is_recovering(TARGET), "{round_trip}");
    }
}

/// Returns the tick at which the first chunk is repeated, which is lost. The chunks of other
/// objects take `round_trip` ticks.
fn repeat_beside_other_pushes(round_trip: u64) -> Option<u64> {
    let mut r = Recovery::with_objects(2, write(), (0..100).map(|n| n.to_string()));
    r.follow();
    let lost = r.chunks.remove(0);

    let mut acks = VecDeque::new();
    (0..80).find(|tick| {
        acks.extend(r.chunks.drain(..).map(|chunk| (tick + round_trip, chunk)));
        while let Some((_, (object, seq))) = acks.pop_front_if(|(due, _)| *due <= *tick) {
            r.hear(Body::PushAck { object, seq, begun: false });
        }
        r.tick();
        r.chunks.contains(&lost)
    })
}

#[test]
fn a_lost_chunk_is_repeated_when_later_pushes_have_overtaken_it() {
    assert_eq!([0, 6].map(repeat_beside_other_pushes), [Some(7); 2]);
}

#[test]
fn a_resent_write_waits_for_its_object_and_its_clone_while_the_log_grows() {
    let mut r = Recovery::new();
    r.send(10, "x", write());
    r.send(2, "x", write());
    r.follow_without_clone();
    let others = 2 * (ENTRIES_KEPT + TRIM_BATCH) as u64;
    (100..100 + others).for_each(|tid| r.send(tid, "z", Op::create(false)));
    assert!(r.w.results().iter().all(|(tid, _)| *tid != 2));
    let head = r.head();
    r.receive("x", 1);
    assert_eq!((r.w.results().pop(), r.head()), (Some((2, 0)), head));
}

#[test]
fn no_request_is_served_during_a_backfill() {
    let mut r = Recovery::new();
    let head = r.head();
    r.report(CopyState::Incomplete);
    r.hear(Body::Prepared);
    while let Some((object, seq)) = r.chunks.pop() {
        r.hear(Body::PushAck { object, seq, begun: false });
    }
    r.send(2, "x", write());
    r.send(10, "y", Op::delete());
    r.send(11, "new", write());
    r.send(12, "other4", Op::stat());
    assert_eq!((r.head(), r.w.results()), (head, vec![]));
    assert!(r.w.shard.shared.pgs[&PG].blocks_writes());
}

/// A replica that is down has the only other copy of "y", and could not be recovered by a trimmed log.
#[test]
fn the_log_keeps_all_entries_and_writes_wait_at_its_limit() {
    let mut r = Recovery::new();
    r.follow();
    (100..100 + ENTRIES_MAX as u64).for_each(|tid| r.send(tid, "z", Op::create(false)));
    let pg = &r.w.shard.shared.pgs[&PG];
    assert_eq!((pg.log().tail().version, pg.log().len()), (0, ENTRIES_MAX));
    assert!(pg.blocks_writes() && r.w.results().len() < ENTRIES_MAX);
}

/// The primary may have had the only other copy, and its disk may die at any moment.
#[test]
fn an_interrupted_push_leaves_the_old_object_with_a_member_and_with_a_target_that_counts() {
    let object = HObject::head(PG.pool, "", "", "x");
    for is_target in [false, true] {
        let mut w = World::with_acting(&[1, 0]);
        let pairs = (0..2000).map(|n| (format!("{n:04}").into(), vec![7; 1000].into())).collect();
        w.shard.submit_raw(vec![TxnOp::OmapSet { o: object.clone().into(), pairs }].into());
        w.told(activate(&[]));
        let change = |w: &mut World, epoch, acting: &[i32]| {
            let mut map = (*w.view.map).clone();
            (map.epoch, map.info[1].up_from) = (Epoch(epoch), Epoch(epoch));
            map.pools.get_mut(&PG.pool).unwrap().min_size = 2;
            map.pg_upmap.insert(PG, vec![1, 0]);
            map.pg_temp.insert(PG, acting.to_vec());
            w.view = View::new(Rc::new(map), true, Default::default());
            w.map();
        };
        change(&mut w, 4, if is_target { &[1] } else { &[1, 0] });
        let entries = vec![entry(3, 1).bytes().clone()];
        let order = match is_target {
            true => Body::Follow {
                keep: EVersion::default(),
                reset: false,
                entries,
                executed: Default::default(),
            },
            false => Body::Prepare { wipe: false, objects: vec![object.clone()], keep: false },
        };
        w.told_in(Epoch(4), order);
        let chunk = Chunk { first: true, as_of: is_target.into(), ..Chunk::default() };
        w.told_in(
            Epoch(4),
            Body::Push { object: object.clone(), seq: 1 << 16, chunk: Box::new(chunk) },
        );
        let keys = |w: &World| w.shard.store().stat(&object).unwrap().map(|stat| stat.omap_count);
        assert_eq!(keys(&w), Some(0), "the push has begun");
        change(&mut w, 5, &[1]);
        let dirt = w.shard.shared.pgs[&PG].local.dirt(&object);
        assert_eq!((keys(&w), dirt), (Some(2000), is_target.then_some(crate::pg::Dirt::Lacking)));
        assert_eq!(w.shard.store().exists(&crate::pg::spare_of(&object)), Ok(false));
    }
}
