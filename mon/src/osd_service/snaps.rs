//! Snapshots of pools: ids from one counter per pool, and what becomes of those that are removed.
//!
//! A removed id stands in the map's queue until every PG of the pool has trimmed it (`crate::snap_purge`).
//! That it is purged then is remembered here, so that removing it again changes nothing.

use super::OsdService;
use super::diff::{changed, removed};
use crate::kv::{self, KvMap};
use maps::pool::PoolSnap;
use maps::snaps::SnapSet;
use maps::{Incremental, OsdMap, PgPool, pool_flags};
use messenger::messages::revocations::PurgedSnaps;
use std::collections::BTreeMap;
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::{PoolId, UTime};

const SECTION: &str = "snaps-purged";

/// Why a request about snapshots of a pool is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapRefused {
    /// The pool has snapshots of the other kind: its own by name, or those that clients manage.
    OtherKind,
    /// Clients have never made one in this pool.
    NoneMade,
    /// No snapshot has this id yet.
    NotMade,
}

/// Ids that clients cannot remove any more, as `first -> count`.
type Ranges = BTreeMap<u64, u64>;

/// Purged snapshots of the pools in which clients manage them.
#[derive(Debug, Default)]
pub(super) struct Purged {
    known: BTreeMap<PoolId, Ranges>,
    staged: BTreeMap<PoolId, SnapSet>,
}

impl Purged {
    pub fn load(store: &KvMap) -> Self {
        let mut purged = Self::default();
        for (name, value) in kv::scan(store, SECTION) {
            purged.apply(name, Some(value));
        }
        purged
    }

    pub fn committed(&self) -> Self {
        Self { known: self.known.clone(), staged: BTreeMap::new() }
    }

    fn contains(&self, pool: PoolId, id: u64) -> bool {
        let known = self.known.get(&pool).and_then(|ranges| ranges.range(..=id).next_back());
        known.is_some_and(|(first, count)| id - first < *count)
            || self.staged.get(&pool).is_some_and(|set| set.contains(id))
    }

    /// What an incremental purges is remembered with it. `map` is the one that it makes.
    pub fn stage(&mut self, inc: &Incremental, map: &OsdMap, out: &mut Vec<KvChange>) {
        for (pool, set) in &inc.new_purged_snaps {
            self.staged.entry(*pool).or_default().union(set);
        }
        let none = Ranges::new();
        for (pool, set) in std::mem::take(&mut self.staged) {
            let managed = |p: &PgPool| p.has_flag(pool_flags::SELFMANAGED_SNAPS);
            if map.pool(pool).is_some_and(managed) {
                let before = &neighbours(self.known.get(&pool).unwrap_or(&none), &set);
                let mut all: SnapSet =
                    before.iter().map(|(first, count)| (*first, *count)).collect();
                all.union(&set);
                stage_ranges(pool, before, &all.ranges().collect(), out);
            }
        }
        for pool in &inc.old_pools {
            stage_ranges(*pool, self.known.get(pool).unwrap_or(&none), &none, out);
        }
    }

    /// Takes one committed change of a key's part after the section.
    pub fn apply(&mut self, name: &str, value: Option<&[u8]>) {
        let parsed = name
            .split_once('/')
            .and_then(|(pool, first)| Some((pool.parse().ok()?, first.parse().ok()?)));
        let Some((pool, first)) = parsed else { return };
        let ranges = self.known.entry(PoolId(pool)).or_default();
        match value.and_then(|value| u64::from_slice(value).ok()) {
            Some(count) => drop(ranges.insert(first, count)),
            None => drop(ranges.remove(&first)),
        }
        if ranges.is_empty() {
            self.known.remove(&PoolId(pool));
        }
    }
}

/// The ranges that `set` overlaps or may touch. All others stay as they are, and there is one for each live snapshot.
fn neighbours(known: &Ranges, set: &SnapSet) -> Ranges {
    let of_range = |(first, count): (u64, u64)| {
        let before = known.range(..first).next_back();
        before.into_iter().chain(known.range(first..=first.saturating_add(count)))
    };
    set.ranges().flat_map(of_range).map(|(first, count)| (*first, *count)).collect()
}

fn stage_ranges(pool: PoolId, before: &Ranges, after: &Ranges, out: &mut Vec<KvChange>) {
    let name = |first: u64| format!("{pool}/{first}");
    out.extend(removed(before, after).map(|first| kv::delete(SECTION, &name(first))));
    let new = changed(before, after).into_iter();
    out.extend(new.map(|(first, count)| kv::put(SECTION, &name(first), count.to_vec())));
}

/// The rest of a key of this service's section.
pub(super) fn name_in(key: &[u8]) -> Option<&str> {
    kv::name_in(key, SECTION)
}

/// The pool's snapshot of that name.
pub fn named(pool: &PgPool, name: &str) -> Option<u64> {
    pool.snaps.values().find(|snap| snap.name == name).map(|snap| snap.id)
}

/// Pools are named by ids that the map has.
impl OsdService {
    /// The purged snapshots of each pool whose IDs are never used again.
    pub fn purged_snaps(&self) -> impl Iterator<Item = PurgedSnaps> {
        let is_final =
            |pool: &PoolId| self.map().pool(*pool).is_some_and(|it| !it.may_reuse_snap_ids());
        self.purged.known.iter().filter(move |(pool, _)| is_final(pool)).map(|(pool, ranges)| {
            let snaps = ranges.iter().map(|(first, count)| (*first, *count)).collect();
            PurgedSnaps { pool: *pool, snaps }
        })
    }

    fn pool_for_snaps(&self, id: PoolId, other_kind: u64) -> Result<&PgPool, SnapRefused> {
        let pool = &self.view().pools[&id];
        if pool.has_flag(other_kind) { Err(SnapRefused::OtherKind) } else { Ok(pool) }
    }

    /// The pool, with the next id taken.
    fn next_snap(&mut self, id: PoolId) -> &mut PgPool {
        let epoch = self.next_epoch();
        let pool = self.edit().pools.get_mut(&id).expect("the caller has seen it");
        pool.snap_seq += 1;
        pool.snap_epoch = epoch;
        pool
    }

    fn queue_removed(&mut self, pool: PoolId, snap: u64) {
        self.edit().removed_snaps_queue.entry(pool).or_default().insert(snap, 1);
    }

    /// Makes a snapshot of the whole pool. `false`: it has one of that name.
    pub fn make_snap(&mut self, id: PoolId, name: &str, now: UTime) -> Result<bool, SnapRefused> {
        let pool = self.pool_for_snaps(id, pool_flags::SELFMANAGED_SNAPS)?;
        if named(pool, name).is_some() {
            return Ok(false);
        }
        let pool = self.next_snap(id);
        pool.flags |= pool_flags::POOL_SNAPS;
        let snap = PoolSnap { id: pool.snap_seq, stamp: now, name: name.to_owned() };
        pool.snaps.insert(snap.id, snap);
        Ok(true)
    }

    /// Removes a snapshot of the whole pool. `false`: it has none of that name.
    pub fn remove_snap(&mut self, id: PoolId, name: &str) -> Result<bool, SnapRefused> {
        let pool = self.pool_for_snaps(id, pool_flags::SELFMANAGED_SNAPS)?;
        let Some(snap) = named(pool, name) else { return Ok(false) };
        // Removing takes an id too: what a client writes before it knows has an older one.
        self.next_snap(id).snaps.remove(&snap);
        self.queue_removed(id, snap);
        Ok(true)
    }

    /// An id for a snapshot that a client manages.
    pub fn make_managed_snap(&mut self, id: PoolId) -> Result<u64, SnapRefused> {
        self.pool_for_snaps(id, pool_flags::POOL_SNAPS)?;
        let pool = self.next_snap(id);
        pool.flags |= pool_flags::SELFMANAGED_SNAPS;
        // The first id is 2: in old maps 1 marked such a pool.
        pool.snap_seq = pool.snap_seq.max(2);
        Ok(pool.snap_seq)
    }

    /// Removes a snapshot that a client manages. One that is removed already stays so.
    pub fn remove_managed_snap(&mut self, id: PoolId, snap: u64) -> Result<(), SnapRefused> {
        let pool = self.pool_for_snaps(id, pool_flags::POOL_SNAPS)?;
        if !pool.has_flag(pool_flags::SELFMANAGED_SNAPS) {
            return Err(SnapRefused::NoneMade);
        }
        if snap > pool.snap_seq {
            return Err(SnapRefused::NotMade);
        }
        let queue = self.view().removed_snaps_queue.get(&id);
        // Objects themselves have the snapshot 0 in places.
        if snap == 0 || queue.is_some_and(|q| q.contains(snap)) || self.purged.contains(id, snap) {
            return Ok(());
        }
        let taken = self.next_snap(id).snap_seq;
        self.queue_removed(id, snap);
        // No snapshot has the id that removing takes. Counted as purged, it leaves no gap between ranges.
        self.purged.staged.entry(id).or_default().insert(taken, 1);
        Ok(())
    }

    /// Removes snapshots of a file system. Their IDs come from its metadata servers, not from the pool's counter.
    ///
    /// An ID that was purged before is queued again, because an earlier file system on this pool may have used it.
    pub fn remove_file_snaps(&mut self, id: PoolId, snaps: &[u64]) {
        // The highest IDs stand for an object's head and its list of snapshots.
        for snap in snaps.iter().copied().filter(|snap| (1..1 << 62).contains(snap)) {
            let queue = self.view().removed_snaps_queue.get(&id);
            if queue.is_some_and(|queue| queue.contains(snap)) {
                continue;
            }
            let epoch = self.next_epoch();
            let Some(pool) = self.edit().pools.get_mut(&id) else { return };
            pool.flags |= pool_flags::SELFMANAGED_SNAPS;
            (pool.snap_seq, pool.snap_epoch) = (pool.snap_seq.max(snap), epoch);
            self.queue_removed(id, snap);
        }
    }

    /// Takes snapshots that no PG has any more out of the queue.
    pub fn purge_snaps(&mut self, pool: PoolId, trimmed: &SnapSet) {
        let queues = &mut self.edit().removed_snaps_queue;
        let Some(queue) = queues.get_mut(&pool) else { return };
        queue.subtract(trimmed);
        if queue.is_empty() {
            queues.remove(&pool);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{World, at};
    use super::*;
    use types::Epoch;

    const POOL: PoolId = PoolId(1);

    fn world() -> World {
        let mut world = World::new(1);
        add_pool(&mut world, POOL);
        world
    }
    fn add_pool(world: &mut World, id: PoolId) {
        let pool = PgPool::new_replicated(1, 1, 0, Epoch(1), at(0).wall);
        world.osd.edit().pools.insert(id, pool);
        world.commit(at(0));
    }
    /// Removed ones that wait, and the id taken last.
    fn state(world: &World) -> (Vec<(u64, u64)>, u64) {
        let map = world.osd.map();
        let queue = map.removed_snaps_queue.get(&POOL);
        (queue.into_iter().flat_map(SnapSet::ranges).collect(), map.pools[&POOL].snap_seq)
    }

    #[test]
    fn a_pool_has_snapshots_of_one_kind() {
        let mut w = world();
        assert_eq!(w.osd.remove_managed_snap(POOL, 1), Err(SnapRefused::NoneMade));
        let now = at(5).wall;
        assert_eq!(w.osd.make_snap(POOL, "a", now), Ok(true));
        assert_eq!(w.osd.make_snap(POOL, "a", now), Ok(false));
        assert_eq!(w.osd.make_managed_snap(POOL), Err(SnapRefused::OtherKind));
        w.commit(at(5));
        let pool = &w.osd.map().pools[&POOL];
        assert_eq!(pool.snaps[&1], PoolSnap { id: 1, stamp: now, name: "a".into() });
        assert_eq!((pool.snap_epoch, pool.snap_seq), (w.osd.epoch(), 1));
        assert_eq!(w.osd.remove_managed_snap(POOL, 1), Err(SnapRefused::OtherKind));
        assert_eq!(w.osd.remove_snap(POOL, "b"), Ok(false));
        assert_eq!(w.osd.remove_snap(POOL, "a"), Ok(true));
        w.commit(at(6));
        assert_eq!(state(&w), (vec![(1, 1)], 2));
        assert!(w.osd.map().new_removed_snaps[&POOL].contains(1));

        add_pool(&mut w, PoolId(2));
        assert_eq!(w.osd.make_managed_snap(PoolId(2)), Ok(2));
        assert_eq!(w.osd.make_snap(PoolId(2), "a", now), Err(SnapRefused::OtherKind));
        assert_eq!(w.osd.remove_snap(PoolId(2), "a"), Err(SnapRefused::OtherKind));
    }

    /// The numbers are those of a real 16.2.15.
    #[test]
    fn removing_takes_ids_and_a_second_time_changes_nothing() {
        let mut w = world();
        for id in 2..5 {
            assert_eq!(w.osd.make_managed_snap(POOL), Ok(id));
        }
        w.commit(at(1));
        for (id, answer) in [(2, Ok(())), (2, Ok(())), (3, Ok(())), (99, Err(SnapRefused::NotMade))]
        {
            assert_eq!(w.osd.remove_managed_snap(POOL, id), answer, "{id}");
            w.commit(at(2));
        }
        assert_eq!(state(&w), (vec![(2, 2)], 6));
        w.osd.purge_snaps(POOL, &SnapSet::from_iter([(2, 2)]));
        w.commit(at(3));
        assert!(w.osd.map().new_purged_snaps[&POOL].contains_range(2, 2));
        // 5 and 6 are the ids that removing took. A monitor that starts knows all this too.
        for _ in 0..2 {
            for id in [0, 2, 3, 5, 6] {
                assert_eq!(w.osd.remove_managed_snap(POOL, id), Ok(()));
            }
            assert!(!w.osd.has_edits());
            assert_eq!(state(&w), (vec![], 6));
            w.osd = OsdService::load(&w.store, &Default::default()).expect("a whole store");
        }
        assert_eq!(w.osd.remove_managed_snap(POOL, 4), Ok(()));
        w.commit(at(4));
        assert_eq!(state(&w), (vec![(4, 1)], 7));
    }

    #[test]
    fn a_file_system_removes_an_id_that_an_earlier_one_has_purged() {
        let mut w = world();
        for _ in 0..2 {
            w.osd.remove_file_snaps(POOL, &[2, 3]);
            w.commit(at(1));
            assert_eq!(state(&w), (vec![(2, 2)], 3));
            w.osd.purge_snaps(POOL, &SnapSet::from_iter([(2, 2)]));
            w.commit(at(2));
        }
    }

    #[test]
    fn purged_ranges_grow_together_and_go_with_their_pool() {
        let mut w = world();
        assert_eq!([(); 3].map(|()| w.osd.make_managed_snap(POOL)), [Ok(2), Ok(3), Ok(4)]);
        let stored =
            |w: &World| kv::scan(&w.store, SECTION).map(|(n, _)| n.to_owned()).collect::<Vec<_>>();
        for (id, names) in [(2, "1/2 1/5"), (4, "1/2 1/4"), (3, "1/2")] {
            w.osd.remove_managed_snap(POOL, id).expect("it is there");
            w.commit(at(1));
            w.osd.purge_snaps(POOL, &SnapSet::from_iter([(id, 1)]));
            w.commit(at(2));
            assert_eq!(stored(&w).join(" "), names);
        }
        w.osd.edit().pools.remove(&POOL);
        w.commit(at(3));
        assert_eq!(stored(&w), [""; 0]);
    }

    #[test]
    fn a_purge_looks_at_the_same_ranges_however_many_snapshots_there_are() {
        for snapshots in [360, 3600] {
            let known: Ranges = (0..snapshots).map(|at| (3 * at, 2)).collect();
            let purged = SnapSet::from_iter([(302, 1)]);
            assert_eq!(neighbours(&known, &purged), [(300, 2), (303, 2)].into());
        }
    }
}
