//! Trims that something gets in the way of.

use super::*;
use super::{NOW, PG, World};
use bytes::Bytes;
use messenger::messages::op::Op;
use seastore::TxnOp;
use std::rc::Rc;
use types::SnapContext;
use types::time::Now;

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

/// Trims in these seconds. Returns whether the PG says then that nothing is left of the snapshot.
fn trim_in(w: &mut World, seconds: std::ops::Range<u64>) -> bool {
    for second in seconds {
        let (now, mut out) =
            (Now { mono: NOW.mono + Duration::from_secs(second), ..NOW }, Vec::new());
        w.shard.with(now, &w.view, &mut out, |parts, cx| parts.trimmer.poll(cx));
        w.take(out);
        w.settle();
    }
    w.shard.parts.trimmer.purged(PG).is_some_and(|purged| purged.contains(SNAP))
}

#[test]
fn a_head_forgets_a_clone_that_an_interrupted_trim_has_removed() {
    let (mut w, head) = with_removed_snapshot();
    let o = HObject { snap: SnapId(SNAP), ..head.clone() }.into();
    w.shard.submit_raw(vec![TxnOp::Remove { o }].into());
    w.settle();
    assert_eq!(w.shard.shared.store.exists(&head), Ok(true));
    assert!(trim_in(&mut w, 0..3));
    assert_eq!(w.shard.shared.store.exists(&head), Ok(false));
}

#[test]
fn a_snapshot_is_not_purged_by_a_pass_in_which_an_object_has_failed() {
    let (mut w, _) = with_removed_snapshot();
    trim_in(&mut w, 0..2);
    w.shard.parts.trimmer.on_trimmed(PG, errno::ENOSPC);
    assert!(!trim_in(&mut w, 2..4));
    assert!(trim_in(&mut w, 4..10));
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
    assert!(trim_in(&mut w, 0..4));
    let queue = std::mem::take(&mut Rc::make_mut(&mut w.view.map).removed_snaps_queue);
    w.map();
    w.snap_context = SnapContext::default();
    w.send(3, "o", Op::write_full(Bytes::from_static(b"of the next file system")));
    w.snap_context = SnapContext { seq: SNAP, snaps: vec![SNAP] };
    w.send(4, "o", Op::delete());
    w.settle();
    assert_eq!(w.shard.store().exists(&head), Ok(true));
    Rc::make_mut(&mut w.view.map).removed_snaps_queue = queue;
    assert!(trim_in(&mut w, 4..8));
    assert_eq!(w.shard.store().exists(&head), Ok(false));
}
