//! Reads and writes with snapshots, and trimming, on a shard with a real store.

use crate::ops::errno;
use crate::shard::tests::{NOW, PG, World};
use bytes::Bytes;
use maps::pool::{PoolSnap, pool_flags};
use messenger::messages::op::Op;
use messenger::messages::osd_op::flag;
use seastore::TxnOp;
use std::rc::Rc;
use std::time::Duration;
use types::time::Now;
use types::{HObject, SnapContext, SnapId};

const SNAP: u64 = 4;

/// The object `o` is deleted, and only a snapshot keeps it, which is removed.
fn with_removed_snapshot() -> (World, HObject) {
    let mut w = World::new();
    w.send(1, "o", Op::write_full(Bytes::from_static(b"old")));
    w.snap_context = SnapContext { seq: SNAP, snaps: vec![SNAP] };
    w.send(2, "o", Op::delete());
    w.settle();
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(SNAP, 1);
    (w, HObject::head(PG.pool, "", "", "o"))
}

/// Trims at this second. Returns whether the PG says then that nothing is left of the snapshot.
fn trim_at(w: &mut World, second: u64) -> bool {
    w.do_chores(Now { mono: NOW.mono + Duration::from_secs(second), ..NOW });
    is_purged(w)
}

fn is_purged(w: &World) -> bool {
    w.shard.shared.pgs[&PG].chores().purged.contains(SNAP)
}

fn write(w: &mut World, tid: u64, name: &str, text: &'static str, snaps: &[u64]) {
    w.snap_context =
        SnapContext { seq: snaps.first().copied().unwrap_or(0), snaps: snaps.to_vec() };
    w.send(tid, name, Op::write_full(text.into()));
    w.settle();
}

fn read_at(w: &mut World, snap: u64) -> Result<Bytes, i32> {
    let mut op = w.request(7, 100, "o", vec![Op::read(0, 0)]);
    op.request.snap = SnapId(snap);
    w.submit(op);
    w.settle();
    let (_, reply) = w.replies.pop().unwrap();
    if reply.result < 0 { Err(reply.result) } else { Ok(reply.outcomes[0].output.to_bytes()) }
}

fn remove_snapshot(w: &mut World) {
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(SNAP, 1);
}

#[test]
fn a_read_at_a_snapshot_finds_the_clone_the_head_or_nothing() {
    let mut w = World::new();
    write(&mut w, 1, "o", "old", &[2]);
    write(&mut w, 2, "o", "new", &[SNAP, 2]);
    let found = [2, SNAP, 5].map(|snap| read_at(&mut w, snap));
    assert_eq!(found, [Err(errno::ENOENT), Ok("old".into()), Ok("new".into())]);
    remove_snapshot(&mut w);
    assert_eq!(read_at(&mut w, SNAP), Err(errno::ENOENT), "its clone is not trimmed yet");
}

#[test]
fn a_write_preserves_the_snapshots_of_the_pool_unless_its_client_enforces_its_own() {
    for (flags, expected) in [(0, "old"), (flag::ENFORCE_SNAPC, "new")] {
        let mut w = World::new();
        write(&mut w, 1, "o", "old", &[]);
        let pool = Rc::make_mut(&mut w.view.map).pools.get_mut(&PG.pool).unwrap();
        (pool.flags, pool.snap_seq) = (pool.flags | pool_flags::POOL_SNAPS, SNAP);
        pool.snaps.insert(SNAP, PoolSnap { id: SNAP, stamp: NOW.wall, name: "s".into() });
        w.flags = flags;
        write(&mut w, 2, "o", "new", &[]);
        assert_eq!(read_at(&mut w, SNAP), Ok(expected.into()));
    }
}

#[test]
fn many_clones_are_trimmed_in_batches_when_the_flag_allows_it() {
    let mut w = World::new();
    for n in 0..40 {
        write(&mut w, 2 * n + 1, &format!("o{n}"), "old", &[]);
        write(&mut w, 2 * n + 2, &format!("o{n}"), "new", &[SNAP]);
    }
    let clones = |w: &World| {
        let all = w.shard.store().list(&HObject::min(), &HObject::max(), usize::MAX).unwrap();
        all.iter().filter(|object| object.snap == SnapId(SNAP)).count()
    };
    remove_snapshot(&mut w);
    Rc::make_mut(&mut w.view.map).flags |= maps::map_flags::NOSNAPTRIM;
    assert_eq!((trim_at(&mut w, 0), clones(&w)), (false, 40));
    Rc::make_mut(&mut w.view.map).flags &= !maps::map_flags::NOSNAPTRIM;
    w.with(NOW, |parts, cx| parts.start_chores(cx));
    while clones(&w) == 40 {
        assert!(w.step());
    }
    Rc::make_mut(&mut w.view.map).flags |= maps::map_flags::NOSNAPTRIM;
    w.settle();
    assert!(!is_purged(&w) && clones(&w) >= 24, "{} clones are left", clones(&w));
    Rc::make_mut(&mut w.view.map).flags &= !maps::map_flags::NOSNAPTRIM;
    assert_eq!((trim_at(&mut w, 10), clones(&w)), (true, 0));
}

#[test]
fn a_trim_begins_with_the_map_that_removes_its_snapshot() {
    let (mut w, _) = with_removed_snapshot();
    let map = Rc::make_mut(&mut w.view.map);
    map.epoch = map.epoch.next();
    w.map();
    w.settle();
    assert!(is_purged(&w));
}

/// The scheduler of this world lets no step begin.
#[test]
fn trims_yield_to_clients_only_below_the_backfillfull_ratio() {
    use maps::osd_state::{BACKFILLFULL, NEARFULL};
    for (flag, ratio, is_urgent) in
        [(NEARFULL, 0.9, false), (BACKFILLFULL, 0.9, true), (0, 0.0, true)]
    {
        let (mut w, _) = with_removed_snapshot();
        let me = w.with(NOW, |_, cx| cx.me);
        let states = &mut Rc::make_mut(&mut w.view.map).state;
        states.resize(states.len().max(me.0 as usize + 1), 0);
        states[me.0 as usize] |= flag;
        w.shard.shared.store.ratios.backfillfull = ratio;
        w.shard.shared.settings.clients_until = types::Instant::NEVER;
        assert_eq!(trim_at(&mut w, 0), is_urgent, "{flag:#x}, {ratio}");
    }
}

/// Peering may bring back a clone whose removal was not durable everywhere.
#[test]
fn a_new_interval_forgets_what_was_purged() {
    let (mut w, _) = with_removed_snapshot();
    assert!(trim_at(&mut w, 0));
    w.end_interval();
    assert!(!is_purged(&w));
}

#[test]
fn a_head_forgets_a_clone_that_an_interrupted_trim_has_removed() {
    let (mut w, head) = with_removed_snapshot();
    let o = HObject { snap: SnapId(SNAP), ..head.clone() }.into();
    w.shard.submit_raw(vec![TxnOp::Remove { o }].into());
    w.settle();
    assert_eq!(w.shard.shared.store.exists(&head), Ok(true));
    assert!(trim_at(&mut w, 0));
    assert_eq!(w.shard.shared.store.exists(&head), Ok(false));
}

#[test]
fn a_snapshot_is_not_purged_by_a_pass_in_which_an_object_has_failed() {
    let (mut w, head) = with_removed_snapshot();
    w.with(NOW, |parts, cx| parts.start_chores(cx));
    // The trim waits for its object, and fails there.
    let _lock = w.with(NOW, |_, cx| cx.resolve(PG).unwrap().lock(head.hash));
    w.settle();
    w.with(NOW, |_, cx| {
        cx.with_pg(PG, |cx| {
            let waiting = cx.pg.queues().drain();
            assert_eq!(waiting.len(), 1);
            waiting.into_iter().for_each(|op| cx.reply(op, errno::ENOSPC));
        })
    });
    assert!(!trim_at(&mut w, 2));
    assert!(trim_at(&mut w, 4));
}

#[test]
fn a_write_that_names_a_snapshot_long_after_its_removal_makes_no_clone() {
    let mut w = World::new();
    w.send(1, "o", Op::write_full(Bytes::from_static(b"old")));
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(SNAP, 1);
    w.map();
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.clear();
    let mut w = w.restarted();
    w.snap_context = SnapContext { seq: SNAP, snaps: vec![SNAP] };
    w.send(2, "o", Op::write_full(Bytes::from_static(b"new")));
    w.settle();
    assert_eq!(w.results(), [(2, 0)]);
    let clone = HObject { snap: SnapId(SNAP), ..HObject::head(PG.pool, "", "", "o") };
    assert_eq!(w.shard.store().exists(&clone), Ok(false));
}

/// The second file system's snapshot has the ID of one that was removed from the pool before, as 0.2.0 stored it.
#[test]
fn a_file_system_keeps_a_snapshot_whose_id_its_pool_has_seen_removed() {
    let mut w = World::new();
    w.send(1, "o", Op::write_full(Bytes::from_static(b"old")));
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(SNAP, 1);
    w.map();
    let map = Rc::make_mut(&mut w.view.map);
    map.removed_snaps_queue.clear();
    map.pools.get_mut(&PG.pool).unwrap().applications.entry("cephfs".into()).or_default();
    let mut w = w.restarted();
    w.snap_context = SnapContext { seq: SNAP, snaps: vec![SNAP] };
    w.send(2, "o", Op::write_full(Bytes::from_static(b"new")));
    w.settle();
    let clone = HObject { snap: SnapId(SNAP), ..HObject::head(PG.pool, "", "", "o") };
    assert_eq!(w.shard.store().exists(&clone), Ok(true));
}

#[test]
fn a_snapshot_id_that_is_used_and_removed_again_is_trimmed_again() {
    let (mut w, head) = with_removed_snapshot();
    let map = Rc::make_mut(&mut w.view.map);
    map.pools.get_mut(&PG.pool).unwrap().applications.entry("cephfs".into()).or_default();
    assert!(trim_at(&mut w, 0));
    let queue = std::mem::take(&mut Rc::make_mut(&mut w.view.map).removed_snaps_queue);
    w.map();
    w.snap_context = SnapContext::default();
    w.send(3, "o", Op::write_full(Bytes::from_static(b"of the next file system")));
    w.snap_context = SnapContext { seq: SNAP, snaps: vec![SNAP] };
    w.send(4, "o", Op::delete());
    w.settle();
    assert_eq!(w.shard.store().exists(&head), Ok(true));
    Rc::make_mut(&mut w.view.map).removed_snaps_queue = queue;
    assert!(trim_at(&mut w, 4));
    assert_eq!(w.shard.store().exists(&head), Ok(false));
}
