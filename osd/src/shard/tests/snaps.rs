//! What a shard remembers of removed snapshots.

use super::*;
use maps::snaps::SnapSet;

const SNAP: u64 = 2;

fn removed() -> SnapSet {
    SnapSet::from_iter([(SNAP, 1)])
}

fn next_map(w: &mut World, change: impl FnOnce(&mut OsdMap)) {
    let map = Rc::make_mut(&mut w.view.map);
    map.epoch.0 += 1;
    change(map);
    w.map();
}

/// Overwrites an object under a snapshot whose ID was removed earlier, and returns whether the old data is kept.
fn keeps_a_clone(application: &str) -> bool {
    let mut w = World::new();
    next_map(&mut w, |map| {
        let pool = map.pools.get_mut(&PG.pool).unwrap();
        pool.applications.insert(application.to_owned(), BTreeMap::new());
        map.removed_snaps_queue.insert(PG.pool, removed());
    });
    next_map(&mut w, |map| map.removed_snaps_queue.clear());
    w.send(1, "x", Op::write_full(Bytes::from_static(b"old")));
    w.snap_context = SnapContext { seq: SNAP, snaps: vec![SNAP] };
    w.send(2, "x", Op::write_full(Bytes::from_static(b"new")));
    w.settle();
    assert_eq!(w.results(), [(1, 0), (2, 0)]);
    let clone = HObject { snap: SnapId(SNAP), ..HObject::head(PG.pool, "", "", "x") };
    w.shard.shared.store.exists(&clone).unwrap()
}

#[test]
fn only_a_file_system_may_use_the_id_of_a_removed_snapshot_again() {
    assert!(keeps_a_clone("cephfs"));
    assert!(!keeps_a_clone("rbd"));
}

/// Peering may bring in clones from a member that has not trimmed them.
#[test]
fn a_new_interval_does_not_trust_the_trims_of_the_one_before() {
    let mut w = World::new();
    next_map(&mut w, |map| drop(map.removed_snaps_queue.insert(PG.pool, removed())));
    w.do_chores(NOW);
    assert_eq!(w.shard.shared.pgs[&PG].chores().purged, removed());
    w.end_interval();
    assert!(w.shard.shared.pgs[&PG].chores().purged.is_empty());
}

#[test]
fn removed_snapshots_are_remembered_behind_thousands_of_later_ones() {
    let mut w = World::new();
    // The first was stored by 0.4.0.
    let hints = HObject { name: "hints".into(), ..osd_object() };
    let pairs =
        vec![("removed.\x01\0\0\0\0\0\0\0".into(), types::Encode::to_vec(&removed()).into())];
    w.shard.submit_raw(vec![TxnOp::OmapSet { o: hints.clone().into(), pairs }].into());
    let all = Vec::from_iter((SNAP..10_000).step_by(2));
    let later = all[1..].iter().map(|snap| (*snap, 1)).collect();
    next_map(&mut w, |map| drop(map.removed_snaps_queue.insert(PG.pool, later)));
    next_map(&mut w, |map| map.removed_snaps_queue.clear());
    let mut w = w.restarted();
    let known = (0..20_000).filter(|snap| w.shard.shared.hints.is_removed(PG.pool, *snap));
    assert!(known.eq(all));

    next_map(&mut w, |map| {
        map.pools.get_mut(&PG.pool).unwrap().applications.entry("cephfs".into()).or_default();
    });
    assert_eq!(w.shard.store().omap_bytes(&hints), Ok(0));
}
