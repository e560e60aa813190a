//! PGs that are split and merged, on one shard.

use super::*;
use crate::context::{OnDurable, add_meta_ops};
use crate::pg::PgState;
use crate::pg::executed::{Earlier, Executed};
use maps::PgPool;

impl World {
    /// The next map: the pool has `pg_num` PGs.
    pub(super) fn grow(&mut self, pg_num: u32) {
        self.change_pool(|pool, _| pool.grow(pg_num, 1));
    }
    /// Two maps: the pool has `pg_num` PGs, at least half as many.
    pub(super) fn shrink(&mut self, pg_num: u32) {
        self.change_pool(|pool, epoch| pool.seal(PG.pool, pg_num, epoch));
        self.change_pool(PgPool::merge);
    }
    fn of_eight_pgs() -> Self {
        let mut w = Self::new();
        w.grow(8);
        w.check(15);
        w
    }
    pub(super) fn change_pool(&mut self, change: impl Fn(&mut PgPool, Epoch)) {
        let mut map = (*self.view.map).clone();
        map.epoch = map.epoch.next();
        change(map.pools.get_mut(&PG.pool).unwrap(), map.epoch);
        let all: Vec<PgId> = map.pgs_of_pool(PG.pool).collect();
        map.pg_temp = all.iter().map(|pg| (*pg, vec![0])).collect();
        self.view = View::new(Rc::new(map), true, Default::default());
        self.map_all();
    }
    fn map_all(&mut self) {
        let all: Vec<PgId> = self.view.map.pgs_of_pool(PG.pool).collect();
        let (mut out, view) = (Vec::new(), self.view.clone());
        self.shard.on_map(NOW, &view, false, &[], &all, &mut out);
        self.take(out);
        self.settle();
    }
    /// Every object is read and none is changed by a request that comes again; each PG counts its own.
    fn check(&mut self, objects: u64) {
        self.settle();
        self.replies.clear();
        for n in 0..objects {
            self.send(1 + n, &format!("o{n}"), Op::append(Bytes::from(vec![n as u8; 3])));
            self.send(10_000 + n, &format!("o{n}"), Op::read(0, 0));
        }
        self.settle();
        assert_eq!(self.replies.len() as u64, 2 * objects);
        for (tid, reply) in &self.replies {
            assert_eq!(reply.result, 0);
            if let Some(n) = tid.checked_sub(10_000) {
                assert_eq!(reply.outcomes[0].output.to_bytes(), vec![n as u8; 3]);
            }
        }
        let view = self.view.clone();
        let ids: Vec<PgId> = self.shard.shared.pgs.keys().copied().collect();
        assert!(ids.iter().copied().eq(view.map.pgs_of_pool(PG.pool)), "{ids:?}");
        let counts = ids.iter().map(|pg| self.usage_of(*pg).objects);
        assert_eq!(counts.sum::<u64>(), objects);
        assert!(self.shard.shared.pgs.values().all(|slot| slot.state() == PgState::ActiveClean));
    }
}

#[test]
fn objects_and_answered_requests_go_with_their_pg() {
    for steps in [&[2, 3, 5, 8][..], &[8], &[7, 64]] {
        let mut w = World::new();
        for n in 0..15 {
            w.send(1 + n, &format!("o{n}"), Op::append(Bytes::from(vec![n as u8; 3])));
        }
        for pg_num in steps {
            // Some of the writes are on their way to the device.
            w.grow(*pg_num);
            w.check(15);
        }
        let bits = |w: &World| w.shard.shared.store.collections().collect::<Vec<_>>();
        let before = bits(&w);
        assert_eq!(before.len() as u32, *steps.last().unwrap());
        w = w.restarted();
        w.map_all();
        assert_eq!(bits(&w), before);
        w.check(15);
    }
}

#[test]
fn a_copy_that_was_away_over_several_splits_is_split_when_it_is_back() {
    let mut w = World::new();
    for n in 0..15 {
        w.send(1 + n, &format!("o{n}"), Op::append(Bytes::from(vec![n as u8; 3])));
    }
    w.settle();
    let superblock = w.superblock;
    let disk = w.disk.clone();
    w.grow(4);
    w.grow(12);
    let mut late = World::start(disk, superblock, w.view.clone(), 3);
    late.settle();
    late.map_all();
    late.check(15);
}

#[test]
fn a_copy_that_is_being_removed_goes_in_parts() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    w.told(rep_op(&entry(3, 1)));
    let mut map = (*w.view.map).clone();
    for (epoch, pg_num) in [(4, 1), (5, 4)] {
        map.epoch = Epoch(epoch);
        map.pools.get_mut(&PG.pool).unwrap().grow(pg_num, 1);
        map.pg_temp = map.pgs_of_pool(PG.pool).map(|pg| (pg, vec![1])).collect();
        w.view.map = Rc::new(map.clone());
        let (mut out, view) = (Vec::new(), w.view.clone());
        w.shard.on_map(NOW, &view, false, &[], &[], &mut out);
        if epoch == 4 {
            let message = PeerMessage { pg: PG, epoch: Epoch(4), body: drop_order() };
            w.shard.on_peer(NOW, &view, PRIMARY, message, &mut out);
        }
        w.take(out);
    }
    w.settle();
    assert!(w.shard.shared.pgs.is_empty() && w.shard.shared.store.collections().next().is_none());
    assert_eq!(w.shard.shared.store.exists(&entry(3, 1).object()), Ok(false));
}

#[test]
fn a_pg_that_is_not_split_goes_on_serving() {
    let mut w = World::new();
    w.grow(4);
    w.grow(5);
    let since = |w: &World| w.shard.shared.pgs.values().map(|s| s.since().0).collect::<Vec<_>>();
    assert_eq!(since(&w), [5, 4, 4, 4, 5]);
}

#[test]
fn a_merged_pg_has_the_objects_and_answered_requests_of_both() {
    let mut w = World::of_eight_pgs();
    for pg_num in [7, 4, 2, 1] {
        w.shrink(pg_num);
        w.check(15);
        w = w.restarted();
        w.map_all();
        assert_eq!(w.shard.shared.store.collections().count() as u32, pg_num);
        w.check(15);
    }
    w.grow(3);
    w.check(15);
}

#[test]
fn a_sealed_pg_takes_no_write_until_the_merge_is_called_off() {
    let mut w = World::of_eight_pgs();
    w.change_pool(|pool, epoch| pool.seal(PG.pool, 4, epoch));
    w.replies.clear();
    w.send(99, "o1", Op::append(Bytes::from_static(b"more")));
    w.settle();
    assert!(w.replies.is_empty());
    w.change_pool(PgPool::unseal);
    w.check(15);
}

#[test]
fn a_copy_that_was_not_sealed_is_incomplete_after_the_merge() {
    let mut w = World::of_eight_pgs();
    let disk = w.disk.clone();
    w.shrink(4);
    let mut late = World::start(disk, w.superblock, w.view.clone(), 3);
    late.settle();
    late.map_all();
    assert_eq!(late.shard.shared.pgs.len(), 4);
    assert!(late.shard.shared.pgs.values().all(|slot| slot.is_being_copied()));
}

#[test]
fn maps_from_before_a_merge_do_not_undo_it() {
    let mut w = World::of_eight_pgs();
    let old = w.view.clone();
    w.shrink(4);
    let mut again = World::start(w.disk.clone(), w.superblock, old, 3);
    again.settle();
    again.map_all();
    assert_eq!(again.shard.shared.pgs.len(), 4);
    again.shrink(4);
    again.check(15);
}

fn clones(w: &World) -> usize {
    let all = w.shard.store().list(&HObject::min(), &HObject::max(), usize::MAX).unwrap();
    all.iter().filter(|object| object.snap != SnapId::HEAD && object.snap.0 > 0).count()
}

#[test]
fn the_clones_of_split_and_merged_pgs_are_trimmed() {
    let mut w = World::new();
    for snap in 0..3 {
        w.snap_context =
            SnapContext { seq: snap, snaps: Vec::from_iter((snap > 0).then_some(snap)) };
        for n in 0..20 {
            w.send(100 * snap + n, &format!("o{n}"), Op::append(Bytes::from_static(b"x")));
        }
        w.settle();
        match snap {
            0 => continue,
            1 => w.grow(2),
            _ => w.shrink(1),
        }
        w = w.restarted();
        w.map_all();
        assert_eq!(clones(&w), 20);
        Rc::make_mut(&mut w.view.map)
            .removed_snaps_queue
            .entry(PG.pool)
            .or_default()
            .insert(snap, 1);
        w.do_chores(NOW);
        assert_eq!(clones(&w), 0, "snapshot {snap}");
    }
}

#[test]
fn the_clones_of_a_merged_pg_are_trimmed_after_a_restart_before_its_audit() {
    let mut w = World::new();
    w.grow(2);
    for snap in 0..2 {
        w.snap_context = SnapContext { seq: snap, snaps: Vec::from_iter(1..=snap) };
        for n in 0..20 {
            w.send(100 * snap + n, &format!("o{n}"), Op::append(Bytes::from_static(b"x")));
        }
        w.do_chores(NOW);
    }
    w.change_pool(|pool, epoch| pool.seal(PG.pool, 1, epoch));
    assert!(w.shard.shared.pgs.values().all(|slot| slot.inventory.is_indexed));

    let map = Rc::make_mut(&mut w.view.map);
    map.epoch = map.epoch.next();
    map.pools.get_mut(&PG.pool).unwrap().merge(map.epoch);
    map.pg_temp.retain(|pg, _| *pg == PG);
    // The merge becomes durable, and no task gets a turn.
    let (mut out, view) = (Vec::new(), w.view.clone());
    w.shard.on_map(NOW, &view, false, &[], &[PG], &mut out);
    loop {
        w.shard.end_of_turn(NOW, Some(&view), &mut out);
        w.take(std::mem::take(&mut out));
        if !w.one() {
            break;
        }
    }
    assert!(w.shard.shared.store.is_quiet() && !w.shard.shared.pgs[&PG].inventory.is_indexed);

    assert_eq!((w.shard.shared.pgs.len(), clones(&w)), (1, 20));
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(1, 1);
    let mut w = w.restarted();
    w.do_chores(NOW);
    // An audit of an index that is marked as complete reports the keys that it misses.
    assert_eq!((clones(&w), w.alarms), (0, Vec::new()));
}

#[test]
fn a_merge_keeps_the_index_keys_that_a_split_has_made_stale() {
    let mut w = World::new();
    for snap in 0..2 {
        w.snap_context = SnapContext { seq: snap, snaps: Vec::from_iter(1..=snap) };
        for n in 0..20 {
            w.send(100 * snap + n, &format!("o{n}"), Op::append(Bytes::from_static(b"x")));
        }
        w.do_chores(NOW);
    }
    w.grow(2);
    w.change_pool(|pool, epoch| pool.seal(PG.pool, 1, epoch));
    // An audit finds this if all objects of the snapshot have gone to the other PG.
    w.shard.shared.pgs.get_mut(&PG).unwrap().inventory.stale.insert(1, 1);
    w.change_pool(PgPool::merge);
    w.do_chores(NOW);
    Rc::make_mut(&mut w.view.map).removed_snaps_queue.entry(PG.pool).or_default().insert(1, 1);
    w.do_chores(NOW);
    assert_eq!(clones(&w), 0);
}

/// A pool whose first PG remembers 5 MB of requests with outputs. Returns the ID of one.
fn with_large_outputs(pg_num: u32) -> (World, ReqId) {
    let mut w = World::new();
    w.grow(pg_num);
    let reqid = ReqId { name: EntityName::client(9), tid: 1, inc: 0 };
    let entry = Entry::new(&EntryFields {
        kind: EntryKind::Modify,
        version: EVersion { epoch: 1, version: 1 },
        prior: EVersion::default(),
        user_version: 1,
        result: 0,
        reqid,
        object: &HObject::min(),
        outcomes: vec![(0, vec![1; 240].into())],
    });
    let (mut meta, mut ops) = (Vec::new(), Vec::new());
    Executed::default().add(std::iter::repeat_n(&entry, 20_000), &mut meta);
    add_meta_ops(&meta_object(PG).into(), meta, &mut ops);
    w.shard.submit_raw(ops.into());
    w.settle();
    let mut w = w.restarted();
    w.map_all();
    (w, reqid)
}

#[test]
fn a_full_store_splits_and_merges_pgs_without_the_outputs_of_old_requests() {
    for (pg_num, is_full) in [(1, false), (1, true), (2, true)] {
        let (mut w, reqid) = with_large_outputs(pg_num);
        for n in (0..DEVICE >> 18).filter(|_| is_full) {
            let write = Change::Write { offset: n << 18, data: vec![5; 1 << 18].into() };
            let op = crate::ops::txn_op(write, HObject::head(PG.pool, "", "", "x").into());
            w.shard.shared.store.submit(vec![op].into(), OnDurable::Optional);
            w.settle();
        }
        match pg_num {
            1 => w.grow(2),
            _ => w.shrink(1),
        }
        assert!(w.shard.is_quiet(), "the change from {pg_num} PGs is not stored");
        let earlier = w.shard.shared.pgs[&PG].local.executed.find(&reqid, 0);
        let Earlier::Executed(record) = earlier else { panic!("it would run again") };
        assert_eq!(record.result, if is_full { errno::EIO } else { 0 });
    }
}
