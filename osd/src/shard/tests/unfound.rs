//! Requests in a PG that has an unfound object.

use super::*;
use crate::pg::Verdict;
use crate::pg::log::{ENTRIES_KEPT, TRIM_BATCH};

pub(super) const FEATURES: u64 = types::features::JOINS | maps::replication::FEATURE;

impl World {
    /// The only copy of a PG has an old version of "x", and is missing "never" altogether.
    fn with_unfound() -> Self {
        let mut w = Self::with_features(&[0], 0, FEATURES);
        w.next_interval();
        w.send(100, "x", Op::write_full(Bytes::from_static(b"old")));
        w.settle();
        for name in ["x", "never"] {
            let local = &mut w.shard.shared.pgs.get_mut(&PG).unwrap().local;
            local.repair(&HObject::head(PG.pool, "", "", name), PRIMARY, &mut Vec::new());
        }
        w.next_interval();
        w.replies.clear();
        w
    }

    pub(super) fn next_interval(&mut self) {
        let map = Rc::make_mut(&mut self.view.map);
        map.epoch = map.epoch.next();
        (map.info[0].up_from, map.info[0].up_thru) = (map.epoch, map.epoch);
        self.map();
    }

    fn unfound_count(&self) -> usize {
        self.shard.shared.pgs[&PG].unfound().map_or(0, |objects| objects.len())
    }
}

#[test]
fn only_requests_for_an_unfound_object_wait_for_the_verdict() {
    for (verdict, result) in [(Verdict::Revert, 0), (Verdict::Delete, errno::ENOENT)] {
        let mut w = World::with_unfound().restarted();
        w.send(1, "x", Op::read(0, 0));
        w.send(2, "x", Op::append(Bytes::from_static(b"new")));
        w.send(3, "y", Op::append(Bytes::from_static(b"other")));
        w.settle();
        assert_eq!((w.results(), w.unfound_count()), (vec![(3, 0)], 2));

        let mut out = Vec::new();
        w.shard.on_verdict(NOW, &w.view, PG, verdict, &mut out);
        w.take(out);
        w.settle();
        assert_eq!(w.results()[1..], [(1, result), (2, 0)]);
        let mut w = w.restarted();
        w.send(4, "x", Op::read(0, 0));
        w.settle();
        let data = if verdict == Verdict::Revert { "oldnew" } else { "new" };
        assert_eq!(w.replies[0].1.outcomes[0].output.to_bytes(), data);
        assert_eq!(w.shard.shared.pgs[&PG].state(), PgState::ActiveClean);
    }
}

#[test]
fn objects_stay_unfound_while_the_log_is_trimmed() {
    let mut w = World::with_unfound();
    for tid in 0..10 * ENTRIES_KEPT as u64 {
        w.send(tid, "y", Op::create(false));
        let mut out = Vec::new();
        w.shard.on_tick(NOW, &w.view, &mut out);
        w.take(out);
        w.settle();
    }
    assert!(w.shard.shared.pgs[&PG].log().len() <= ENTRIES_KEPT + 4 * TRIM_BATCH);
    assert_eq!(w.restarted().unfound_count(), 2);
}

#[test]
fn a_missing_object_whose_removal_is_in_the_log_is_removed() {
    let mut w = World::with_features(&[1, 0], 0, FEATURES);
    let written = entry(3, 1);
    w.told(activate(&[]));
    w.told(rep_op(&written));

    let map = Rc::make_mut(&mut w.view.map);
    (map.epoch, map.info[1].up_thru) = (Epoch(4), Epoch(4));
    map.pg_upmap.insert(PG, vec![1, 0]);
    map.pg_temp.insert(PG, vec![1]);
    w.view = View::new(w.view.map.clone(), true, Default::default());
    w.map();
    let (object, version) = (written.object(), EVersion { epoch: 4, version: 2 });
    let removal = Entry::new(&EntryFields {
        kind: EntryKind::Delete,
        version,
        prior: written.version,
        user_version: 0,
        result: 0,
        reqid: ReqId::default(),
        object: &object,
        outcomes: Vec::new(),
    });
    let entries = vec![removal.bytes().clone()];
    w.told_in(Epoch(4), Body::Follow { keep: written.version, reset: false, entries });
    assert_eq!(w.shard.shared.store.exists(&object), Ok(true));

    let mut map = (*w.view.map).clone();
    (map.epoch, map.info[0].up_thru, map.info[1].lost_at) = (Epoch(5), Epoch(5), Epoch(5));
    (map.state[1], map.pools.get_mut(&PG.pool).unwrap().min_size) = (osd_state::EXISTS, 1);
    map.pg_temp.clear();
    w.view = View::new(Rc::new(map), true, Default::default());
    w.map();
    let (after_lease, mut out) = (Now { mono: NOW.mono + Duration::from_secs(10), ..NOW }, vec![]);
    w.shard.on_tick(after_lease, &w.view, &mut out);
    w.take(out);
    w.settle();
    assert_eq!((w.shard.shared.pgs[&PG].state(), w.unfound_count()), (PgState::Active, 0));
    assert_eq!(w.shard.shared.store.exists(&object), Ok(false));
}

#[test]
fn a_listing_names_unfound_objects() {
    let mut w = World::with_unfound();
    w.send(1, "", Op::pgnls(10, 0, &HObject::min()));
    w.settle();
    let listed = w.replies[0].1.outcomes[0].output.to_bytes();
    assert!(listed.windows(5).any(|name| name == b"never"), "{listed:?}");
}

#[test]
fn a_returning_primary_that_has_an_unfound_object_yields_and_pulls_nothing() {
    let mut other = World::with_unfound();
    let log = other.told_in(other.view.map.epoch, Body::GetLog).pop().unwrap().1;
    let Body::Log { info, .. } = log.clone() else { panic!("{log:?}") };

    let mut w = World::with_features(&[0], 0, types::features::JOINS);
    w.next_interval();
    w.send(1, "x", Op::write_full(Bytes::from_static(b"new")));
    w.settle();
    let mut map = (*World::with_features(&[0, 1], 0, types::features::JOINS).view.map).clone();
    map.epoch = Epoch(9);
    w.view = View::new(Rc::new(map), true, Default::default());
    w.map();
    w.told_in(Epoch(9), Body::Info { info: Some(info) });
    assert_eq!(w.told_in(Epoch(9), log), []);
    assert_eq!(w.lent, [[PRIMARY, OsdId(0)]]);
}
