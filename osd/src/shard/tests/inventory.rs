//! The usage in a PG's log and its clone index: what events cost with them, and how they are built and corrected.

use super::*;
use crate::inventory::check::InventoryCheck;
use crate::inventory::clone_index::{self, COMPLETE_KEY, IndexKey};
use crate::inventory::tally::STEP_LOOKUPS;
use crate::ops::clones::{CLONES_XATTR, Clones};
use crate::ops::snaps::TRIM_CLONES_MAX;
use crate::scrub::records;
use types::Decode;

const SIZES: [u64; 2] = [300, 3000];

impl World {
    fn with_count(count: u64) -> Self {
        let mut w = Self::new();
        (0..count).for_each(|n| w.write_object(n));
        w.settle();
        assert!(w.replies.drain(..).all(|(_, reply)| reply.result == 0));
        w
    }

    fn write_object(&mut self, n: u64) {
        let tid = self.shard.shared.pgs[&PG].next_version().version;
        self.send(tid, &format!("o{n}"), Op::set_xattr(b"a", &[1; 200]));
        if n.is_multiple_of(50) {
            self.settle();
        }
    }

    /// Takes a snapshot, and writes these objects under it.
    fn clone_objects(&mut self, snap: u64, objects: std::ops::Range<u64>) {
        self.snap_context = SnapContext { seq: snap, snaps: vec![snap] };
        objects.for_each(|n| self.write_object(n));
        self.settle();
    }

    /// Restarts with nothing in memory, and with a cache of a twentieth of the metadata.
    pub(super) fn restarted_cold(mut self) -> Self {
        // The deltas shrink to the budget of that cache now, so that their merges read no pages later.
        let cache_bytes = self.shard.store().statfs().metadata as usize / 20;
        self.shard.store_mut().set_cache_bytes(cache_bytes);
        let (before, o) = (self.shard.store().counters().checkpoints, Rc::new(osd_object()));
        while self.shard.store().counters().checkpoints < before + 2 {
            let data = Bytes::from(vec![1; 1 << 20]);
            self.shard.submit_raw(vec![TxnOp::Write { o: o.clone(), offset: 0, data }].into());
            self.settle();
        }
        let mut w = self.restarted();
        w.shard.store_mut().set_cache_bytes(cache_bytes);
        w
    }

    fn page_reads(&self) -> u64 {
        self.shard.store().counters().page_reads
    }

    pub(super) fn change_queue(&mut self, change: impl FnOnce(&mut maps::snaps::SnapSet)) {
        let map = Rc::make_mut(&mut self.view.map);
        map.epoch = map.epoch.next();
        change(map.removed_snaps_queue.entry(PG.pool).or_default());
        self.map();
        self.do_chores(NOW);
    }

    /// Runs `look` until the metadata that it needs are in memory.
    fn look<T>(&mut self, mut look: impl FnMut(&Store) -> Result<T, seastore::Miss>) -> T {
        self.shard.store_mut().set_cache_bytes(1 << 30);
        loop {
            match look(self.shard.store()) {
                Ok(found) => return found,
                Err(miss) => {
                    self.with(NOW, |_, cx| cx.store.fetch(&miss, ReadTarget::Cache, cx.out))
                }
            };
            self.settle();
        }
    }

    fn index_keys(&mut self) -> Vec<IndexKey> {
        self.look(|store| clone_index::scan(store, &meta_object(PG), 0..u64::MAX, None, usize::MAX))
    }

    pub(super) fn clone_count(&mut self) -> usize {
        let all = self.look(|store| store.list(&HObject::min(), &HObject::max(), usize::MAX));
        let is_clone =
            |o: &HObject| o.pool == PG.pool && o.snap != SnapId::HEAD && !o.name.is_empty();
        all.iter().filter(|object| is_clone(object)).count()
    }

    fn findings(&mut self) -> Vec<String> {
        let mut check = self.look(|store| InventoryCheck::begin(store, PG)).unwrap();
        while !self.look(|store| check.step(store)) {}
        check.findings()
    }

    /// Makes the store what an earlier release leaves: no index, and a last log entry without the usage.
    fn downgraded(mut self) -> Self {
        let keys = self.index_keys().into_iter().map(IndexKey::to_bytes);
        let keys = keys.chain([COMPLETE_KEY.into()]).collect();
        self.shard.submit_raw(vec![TxnOp::OmapRemove { o: meta_object(PG).into(), keys }].into());
        self.shard.shared.pgs.get_mut(&PG).unwrap().inventory.forget();
        self.write_object(0);
        self.settle();
        assert_eq!(self.shard.shared.pgs[&PG].logged_usage(), None);
        self
    }

    fn end_scrub(&mut self) {
        self.with(NOW, |_, cx| cx.with_pg(PG, |cx| records::publish(cx, *cx.pg.record())));
        self.do_chores(NOW);
        self.do_chores(NOW);
    }
}

#[test]
fn a_restart_reads_the_same_at_any_number_of_objects() {
    // Both sizes have to be beyond that bound, as they are beyond that of the log.
    let _shrunk = resend::remember_few_requests();
    let [small, large] = SIZES.map(|objects| {
        let mut w = World::with_count(objects).restarted_cold();
        assert_eq!(w.usage_of(PG).objects, objects);
        w.page_reads()
    });
    // The trees may be one level deeper.
    assert!(large <= small + 4, "{small} and {large} pages");
}

#[test]
fn a_replica_learns_the_usage_from_the_entries_of_its_primary() {
    let mut primary = World::with_count(3);
    let entries = Vec::from_iter(primary.shard.shared.pgs[&PG].log().after(0).cloned());
    let mut replica = World::with_acting(&[1, 0]);
    replica.told(activate(&entries));
    assert_eq!(
        replica.restarted().shard.shared.pgs[&PG].logged_usage(),
        Some(primary.usage_of(PG))
    );
}

#[test]
fn removing_a_snapshot_costs_in_proportion_to_its_clones() {
    let [small, large] = SIZES.map(|objects| {
        let mut w = World::with_count(objects);
        // Every other object has a clone too, for a snapshot that stays.
        w.clone_objects(2, 5..objects);
        w.clone_objects(4, 0..5);
        let mut w = w.restarted_cold();
        let before = w.page_reads();
        w.change_queue(|queue| queue.insert(3, 1));
        let without_clones = w.page_reads() - before;
        w.change_queue(|queue| queue.insert(4, 1));
        let with_clones = w.page_reads() - before;
        assert!(w.shard.shared.pgs[&PG].chores().purged.contains_range(3, 2));
        assert_eq!(w.clone_count() as u64, objects - 5);
        (without_clones, with_clones)
    });
    assert!(large.0 <= 3 && large.1 <= 2 * small.1.max(15), "{small:?} and {large:?} pages");
}

/// The ID of a clone need not be one of its snapshots. Only the head then shows that the clone has to be removed.
#[test]
fn the_clones_of_one_object_are_removed_a_few_in_each_turn() {
    for (clones, is_indexed) in [(40, true), (400, true), (40, false)] {
        let mut w = World::with_count(1);
        for snap in (1..=clones).map(|n| 2 * n) {
            w.snap_context = SnapContext { seq: snap + 1, snaps: vec![snap] };
            w.write_object(0);
            w.settle();
        }
        let slot = w.shard.shared.pgs.get_mut(&PG).unwrap();
        (slot.inventory.is_indexed, slot.chores_mut().is_auditing) = (is_indexed, true);
        let queue = &mut Rc::make_mut(&mut w.view.map).removed_snaps_queue;
        (2..=clones).for_each(|n| queue.entry(PG.pool).or_default().insert(2 * n, 1));
        let version = |w: &World| w.shard.shared.pgs[&PG].log().head().version;
        let mut before = version(&w);
        w.with(NOW, |parts, cx| parts.start_chores(cx));
        while w.step() {
            let entries = version(&w) - std::mem::replace(&mut before, version(&w));
            assert!(
                entries <= TRIM_CLONES_MAX.value as u64 + 2,
                "{entries} log entries in one turn"
            );
        }
        assert!(w.shard.shared.pgs[&PG].chores().purged.contains(2 * clones));
        assert_eq!((w.clone_count(), w.findings()), (1, vec![]));
    }
}

#[test]
fn the_keys_of_a_purged_snapshot_are_removed() {
    let mut w = World::with_count(600);
    w.clone_objects(2, 0..1);
    w.clone_objects(4, 1..600);
    w.change_queue(|queue| queue.insert(4, 1));
    assert_eq!((w.clone_count(), w.index_keys().len()), (1, 600));
    w.change_queue(|queue| queue.remove(4, 1));
    assert_eq!(w.index_keys().iter().map(|key| key.snap).collect::<Vec<_>>(), [2]);
}

#[test]
fn a_clone_is_found_by_each_of_its_snapshots() {
    let mut w = World::with_count(1);
    w.snap_context = SnapContext { seq: 9, snaps: vec![7, 5] };
    w.write_object(0);
    w.change_queue(|queue| queue.insert(5, 1));
    let head = HObject::head(PG.pool, "", "", "o0");
    assert_eq!(w.look(|store| clone_index::snaps_of(store, &head)), [7]);
    w.change_queue(|queue| queue.insert(7, 1));
    assert_eq!(w.clone_count(), 0);
}

#[test]
fn a_replica_indexes_the_clones_that_are_pushed_to_it() {
    let mut primary = World::with_count(1);
    primary.snap_context = SnapContext { seq: 7, snaps: vec![7, 5] };
    primary.write_object(0);
    let object = HObject::head(PG.pool, "", "", "o0");
    let clones = primary.look(|store| Ok(store.xattr(&object, CLONES_XATTR)?.unwrap().to_vec()));
    assert!(!Clones::from_slice(&clones).unwrap().is_empty());

    let mut w = World::with_acting(&[1, 0]);
    w.told(Body::Prepare { wipe: false, objects: vec![object.clone()], keep: false });
    let xattrs = vec![(CLONES_XATTR.into(), clones.into())];
    let chunk = Chunk { first: true, last: true, xattrs, ..Chunk::default() };
    w.told(Body::Push { object, seq: 0, chunk: Box::new(chunk) });
    assert_eq!(w.index_keys(), primary.index_keys());
}

/// The primary sends the writes to an object once it has sent its first chunk, which may be lost.
#[test]
fn a_recovery_target_indexes_all_clones_that_a_write_adds_to_an_outdated_head() {
    let mut primary = World::with_count(1);
    primary.snap_context = SnapContext { seq: 7, snaps: vec![7, 5] };
    primary.write_object(0);
    primary.snap_context = SnapContext { seq: 9, snaps: vec![9, 7, 5] };
    primary.write_object(0);
    let head = HObject::head(PG.pool, "", "", "o0");
    let clones = primary.look(|store| Ok(store.xattr(&head, CLONES_XATTR)?.unwrap().to_vec()));

    let mut w = World::with_acting(&[1, 0]);
    w.told(Body::Prepare { wipe: true, objects: vec![], keep: true });
    let (keep, executed) = (EVersion::default(), Bytes::new());
    w.told(Body::Follow { keep, reset: true, entries: Vec::new(), executed });
    let Body::RepOp(mut write) = rep_op(&entry(3, 1)) else { unreachable!() };
    write.changes.push(Change::SetXattr { name: CLONES_XATTR.into(), value: clones.into() });
    w.told(Body::RepOp(write));

    assert_eq!(Vec::from_iter(w.index_keys().iter().map(|key| key.snap)), [5, 7, 9]);
}

#[test]
fn a_store_of_an_earlier_release_gets_both_in_short_turns_while_it_is_written() {
    let mut w = World::with_count(2000);
    w.clone_objects(2, 0..1000);
    let old = w.downgraded();
    let mut w = World::start(old.disk, old.superblock, old.view, 5);
    w.settle();
    let (mut out, view) = (Vec::new(), w.view.clone());
    w.shard.on_map(NOW, &view, false, &[], &[PG], &mut out);
    w.take(out);
    w.snap_context = SnapContext { seq: 2, snaps: vec![2] };
    let (mut turns, mut counted) = (0, 0);
    while w.step() {
        let Some(tally) = &w.shard.shared.pgs[&PG].inventory.tally else { continue };
        assert!(
            tally.usage.objects <= counted + STEP_LOOKUPS.value as u64 + 2,
            "one step in a turn"
        );
        (turns, counted) = (turns + 1, tally.usage.objects);
        if turns <= 30 {
            let tid = 1 << 20 | turns;
            w.send(tid, &format!("o{}", 1000 + turns), Op::set_xattr(b"a", b""));
        }
    }
    assert!(turns >= 30 && w.alarms.is_empty(), "{turns} turns, {:?}", w.alarms);
    let mut w = w.restarted_cold();
    let slot = &w.shard.shared.pgs[&PG];
    assert!(slot.inventory.is_indexed);
    assert_eq!(slot.logged_usage().map(|usage| usage.objects), Some(3030));
    assert_eq!((w.index_keys().len(), w.findings()), (1030, vec![]));
}

#[test]
fn snapshots_are_trimmed_without_an_index() {
    let mut w = World::with_count(100);
    w.clone_objects(2, 0..50);
    let mut w = w.downgraded();
    let slot = w.shard.shared.pgs.get_mut(&PG).unwrap();
    (slot.inventory.is_indexed, slot.chores_mut().is_auditing) = (false, true);
    w.change_queue(|queue| queue.insert(2, 1));
    assert_eq!((w.clone_count(), w.index_keys().len()), (0, 0));
}

#[test]
fn a_scrub_corrects_the_usage_and_the_index() {
    let mut w = World::with_count(10);
    w.clone_objects(2, 0..3);
    let (o, keys) = (Rc::new(meta_object(PG)), w.index_keys());
    let surplus = IndexKey { snap: 77, hash: 1 }.to_bytes();
    let damage = vec![
        TxnOp::OmapRemove { o: o.clone(), keys: vec![keys[0].to_bytes()] },
        TxnOp::OmapSet { o, pairs: vec![(surplus, Bytes::new())] },
        TxnOp::Remove { o: HObject::head(PG.pool, "", "", "o9").into() },
    ];
    w.shard.submit_raw(damage.into());
    let mut w = w.restarted_cold();
    assert_eq!(
        w.findings(),
        ["it has 12 objects, and its log says 13", "its index of clones lacks 1 keys"]
    );
    w.end_scrub();
    assert_eq!(w.alarms.len(), 2, "{:?}", w.alarms);
    let mut w = w.restarted();
    assert_eq!((w.usage_of(PG).objects, w.index_keys(), w.findings()), (12, keys, vec![]));
}

#[test]
fn a_clone_that_is_stored_after_its_snapshot_was_purged_is_trimmed() {
    let mut w = World::with_count(1);
    w.change_queue(|queue| queue.insert(2, 1));
    assert!(w.shard.shared.pgs[&PG].chores().purged.contains(2));
    // The write was executed under an earlier map, as one that waits for its chunks is.
    let queues = std::mem::take(&mut Rc::make_mut(&mut w.view.map).removed_snaps_queue);
    w.shard.shared.hints = Default::default();
    w.clone_objects(2, 0..1);
    assert_eq!(w.clone_count(), 1);
    Rc::make_mut(&mut w.view.map).removed_snaps_queue = queues;
    w.do_chores(NOW);
    assert_eq!(w.clone_count(), 0);
}

#[test]
fn a_clone_that_is_made_again_counts_once() {
    let mut w = World::with_count(1);
    let o = Rc::new(HObject::head(PG.pool, "", "", "o0"));
    let value = w.look(|store| Ok(store.xattr(&o, INFO_XATTR)?.map(Bytes::copy_from_slice)));
    w.clone_objects(2, 0..1);
    // The interval ended after the clone's log entry, so the head is as it was.
    let undo = TxnOp::SetXattr { o, name: INFO_XATTR.into(), value: value.unwrap() };
    w.shard.submit_raw(vec![undo].into());
    w.settle();
    let mut w = w.restarted();
    w.clone_objects(2, 0..1);
    assert_eq!(w.shard.shared.pgs[&PG].log().head().version, 5, "both writes have made the clone");
    assert_eq!((w.usage_of(PG).objects, w.findings()), (2, vec![]));
}
