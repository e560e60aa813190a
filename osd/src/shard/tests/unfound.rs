//! Requests in a PG that has an unfound object.

use super::*;
use crate::context::PgContext;
use crate::ops::clones::{CLONES_XATTR, Clone, Clones, Overlap, Ranges};
use crate::ops::own_xattrs;
use crate::pg::Verdict;
use crate::pg::info::{CopyInfo, CopyState};
use crate::pg::log::{ENTRIES_KEPT, TRIM_BATCH};
use types::Encode;

/// What a PG does until the verdict on its unfound objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meanwhile {
    Serves,
    /// It is erasure-coded.
    IsDown,
}

impl World {
    /// Begins the interval in which the missing objects of the only copy become unfound.
    fn lose_source(&mut self, meanwhile: Meanwhile) {
        if meanwhile == Meanwhile::IsDown {
            self.make_erasure_coded();
        }
        self.next_interval();
        assert_eq!(self.shard.shared.pgs[&PG].awaits_verdict(), meanwhile == Meanwhile::IsDown);
    }

    /// From the next map on, this OSD has the only log of a coded PG. No object is encoded.
    pub(super) fn make_erasure_coded(&mut self) {
        let map = Rc::make_mut(&mut self.view.map);
        map.pools.get_mut(&PG.pool).unwrap().make_erasure_coded(1, 1);
        map.pg_temp.remove(&PG);
        map.pg_upmap.insert(PG, vec![0, maps::OSD_NONE]);
    }

    /// The only copy of a PG has an old version of "x", and is missing "never" altogether.
    fn with_unfound() -> Self {
        let mut w = Self::new();
        w.next_interval();
        w.send(100, "x", Op::write_full(Bytes::from_static(b"old")));
        w.settle();
        for name in ["x", "never"] {
            let local = &mut w.shard.shared.pgs.get_mut(&PG).unwrap().local;
            local.begin_repair(&HObject::head(PG.pool, "", "", name), &mut Vec::new());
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
fn the_deletion_of_an_unfound_head_keeps_the_snapshots_that_are_not_unfound() {
    for meanwhile in [Meanwhile::Serves, Meanwhile::IsDown] {
        let mut w = World::new();
        for (seq, data) in (0..).zip(["kept", "lost", "head"]) {
            w.snap_context = SnapContext { seq, snaps: (1..=seq).rev().collect() };
            w.send(seq, "x", Op::write_full(data.into()));
            w.settle();
        }
        for snap in [SnapId(2), SnapId::HEAD] {
            let local = &mut w.shard.shared.pgs.get_mut(&PG).unwrap().local;
            local.begin_repair(&HObject { snap, ..x() }, &mut Vec::new());
        }
        w.lose_source(meanwhile);

        let mut out = Vec::new();
        w.shard.on_verdict(NOW, &w.view, PG, Verdict::Delete, &mut out);
        w.take(out);
        w.settle();

        let mut w = w.restarted();
        for (tid, snap) in (10..).zip([SnapId(1), SnapId(2), SnapId::HEAD]) {
            let mut read = w.request(8, tid, "x", vec![Op::read(0, 0)]);
            read.request.snap = snap;
            w.submit(read);
            w.settle();
        }
        assert_eq!(w.results(), [(10, 0), (11, errno::ENOENT), (12, errno::ENOENT)]);
        assert_eq!(w.replies[0].1.outcomes[0].output.to_bytes(), "kept");
    }
}

impl World {
    fn order_deletion(&mut self) {
        let mut out = Vec::new();
        self.shard.on_verdict(NOW, &self.view, PG, Verdict::Delete, &mut out);
        self.take(out);
    }

    /// The operator repeats the order, which has no effect if the PG has no unfound objects.
    fn after_power_cut_and_deletion(&self) -> Self {
        let mut after = Self::start(self.disk.clone(), self.superblock, self.view.clone(), 0);
        after.settle();
        after.map();
        after.order_deletion();
        after.settle();
        after
    }
}

/// After the restart, the transaction of the head waits for its metadata.
#[test]
fn a_power_cut_during_a_verdict_does_not_bring_a_deleted_head_back() {
    let mut w = World::new();
    for (seq, data) in (0..).zip(["kept", "head"]) {
        w.snap_context = SnapContext { seq, snaps: (1..=seq).collect() };
        w.send(seq, "x", Op::write_full(data.into()));
        w.settle();
    }
    let lack = |cx: &mut PgContext<'_>| _ = cx.update(|pg, fx| pg.local.begin_repair(&x(), fx));
    w.with(NOW, |_, cx| cx.with_pg(PG, lack));
    w.lose_source(Meanwhile::IsDown);
    w.shard.shared.store.inner_mut().request_checkpoint();
    w.settle();

    let mut w = w.restarted();
    w.order_deletion();
    while w.step() {
        let mut after = w.after_power_cut_and_deletion();
        for (tid, snap) in (0..).zip([SnapId(1), SnapId::HEAD]) {
            let mut read = after.request(8, tid, "x", vec![Op::read(0, 0)]);
            read.request.snap = snap;
            after.submit(read);
            after.settle();
        }
        assert_eq!(after.results(), [(0, 0), (1, errno::ENOENT)]);
    }
}

/// The store reserves much more space for a transaction than it uses.
#[test]
fn a_verdict_on_many_heads_with_clones_fits_a_small_store() {
    let mut w = World::new();
    let names = Vec::from_iter((0..2000).map(|number| format!("x{number}")));
    for seq in 0..2 {
        w.snap_context = SnapContext { seq, snaps: (1..=seq).collect() };
        for (tid, name) in (10_000 * seq..).zip(&names) {
            w.send(tid, name, Op::write_full("data".into()));
            w.settle();
        }
    }
    let heads = Vec::from_iter(names.iter().map(|name| HObject::head(PG.pool, "", "", name)));
    for head in &heads {
        let lack = |cx: &mut PgContext<'_>| _ = cx.update(|pg, fx| pg.local.begin_repair(head, fx));
        w.with(NOW, |_, cx| cx.with_pg(PG, lack));
    }
    w.lose_source(Meanwhile::IsDown);

    let mut w = w.restarted();
    w.order_deletion();
    w.settle();

    for head in &heads {
        let info = own_xattrs::read::<crate::ops::ObjectInfo>(w.shard.store(), head).unwrap();
        assert!(info.unwrap().is_whiteout, "{head}");
    }
}

/// The store needs several turns for these heads.
#[test]
fn after_a_power_cut_during_a_verdict_no_head_lists_a_clone_that_was_given_up() {
    let mut w = World::new();
    let names = Vec::from_iter((0..400).map(|number| format!("x{number}")));
    for seq in 0..2 {
        w.snap_context = SnapContext { seq, snaps: (1..=seq).collect() };
        for (tid, name) in (1000 * seq..).zip(&names) {
            w.send(tid, name, Op::write_full("data".into()));
        }
        w.settle();
    }
    let heads = Vec::from_iter(names.iter().map(|name| HObject::head(PG.pool, "", "", name)));
    for head in &heads {
        let clone = HObject { snap: SnapId(1), ..head.clone() };
        let lack =
            |cx: &mut PgContext<'_>| _ = cx.update(|pg, fx| pg.local.begin_repair(&clone, fx));
        w.with(NOW, |_, cx| cx.with_pg(PG, lack));
    }
    w.lose_source(Meanwhile::IsDown);

    let mut w = w.restarted();
    w.order_deletion();
    let mut checked = w.disk.clone();
    while w.step() {
        if w.disk == checked {
            continue;
        }
        checked = w.disk.clone();

        let after = w.after_power_cut_and_deletion();
        for head in &heads {
            let clones = own_xattrs::read::<Clones>(after.shard.store(), head).unwrap();
            assert!(clones.unwrap_or_default().is_empty(), "{head}");
        }
    }
}

impl World {
    /// "x" has the clones 1 and 2, and each overlaps with the next. Then the `unfound` one is
    /// judged, which is absent if it is a clone. Returns the listed clones and their overlaps.
    fn clones_after(meanwhile: Meanwhile, unfound: SnapId, verdict: Verdict) -> Vec<(u64, u64)> {
        let mut w = World::new();
        for (seq, data) in (0..).zip(["first", "2", "3"]) {
            w.snap_context = SnapContext { seq, snaps: (1..=seq).rev().collect() };
            w.send(seq, "x", Op::write(0, data.into()));
            w.settle();
        }
        let object = HObject { snap: unfound, ..x() };
        if unfound != SnapId::HEAD {
            w.shard.submit_raw(vec![TxnOp::Remove { o: object.clone().into() }].into());
        }
        w.shard.shared.pgs.get_mut(&PG).unwrap().local.begin_repair(&object, &mut Vec::new());
        w.lose_source(meanwhile);

        let mut out = Vec::new();
        w.shard.on_verdict(NOW, &w.view, PG, verdict, &mut out);
        w.take(out);
        w.settle();
        assert_eq!(w.unfound_count(), 0);
        let log = w.shard.shared.pgs[&PG].log();
        assert!(log.after(log.head().version - 2).any(|entry| entry.object() == x()));

        let clones: Clones = own_xattrs::read(w.shard.store(), &x()).unwrap().unwrap();
        let bytes = |clone: &Clone| match &clone.overlap {
            Overlap::Here(ranges) => ranges.bytes(),
            Overlap::InNewer { .. } => panic!("a short overlap stays in the head"),
        };
        clones.iter().map(|clone| (clone.id, bytes(&clone))).collect()
    }
}

/// An incremental backup leaves out what the overlaps claim.
#[test]
fn no_overlap_with_an_object_that_was_given_up_is_left() {
    for meanwhile in [Meanwhile::Serves, Meanwhile::IsDown] {
        for verdict in [Verdict::Delete, Verdict::Revert] {
            assert_eq!(World::clones_after(meanwhile, SnapId(1), verdict), [(2, 4)]);
            assert_eq!(World::clones_after(meanwhile, SnapId(2), verdict), [(1, 0)]);
            assert_eq!(World::clones_after(meanwhile, SnapId::HEAD, verdict), [(1, 4), (2, 0)]);
        }
    }
}

#[test]
fn a_head_with_clones_outlasts_a_push_of_all_of_it_that_does_not_end() {
    let mut w = World::with_acting(&[1, 2, 0]);
    let first = entry(3, 1);
    w.told(activate(&[]));
    w.told(rep_op(&first));
    let overlap = Overlap::here(&Ranges::default());
    let clones = Clones::default().with([Clone { id: 1, size: 1, snaps: vec![1], overlap }]);
    let (name, value) = (Bytes::from_static(CLONES_XATTR), clones.to_vec().into());
    w.shard.submit_raw(vec![TxnOp::SetXattr { o: x().into(), name, value }].into());

    w.serve_with(&[1, 2]);
    let entries = vec![change(EntryKind::Modify, (4, 2), "x").bytes().clone()];
    let executed = Default::default();
    w.told_in(Epoch(4), Body::Follow { keep: first.version, reset: false, entries, executed });
    let chunk = Box::new(Chunk { first: true, size: 1 << 20, as_of: 2, ..Chunk::default() });
    let said = w.told_in(Epoch(4), Body::Push { object: x(), seq: 1 << 16, chunk });
    assert!(said.iter().any(|(_, body)| matches!(body, Body::PushAck { .. })), "{said:?}");

    w.serve_with(&[2]);
    assert_eq!(own_xattrs::read(w.shard.store(), &x()), Ok(Some(clones)));
    assert_eq!(w.shard.shared.pgs[&PG].local.dirt(&x()), Some(crate::pg::Dirt::Lacking));
}

#[test]
fn revert_keeps_the_old_version_of_an_object_whose_backfill_has_not_ended() {
    for ends in [false, true] {
        let mut w = World::with_acting(&[1, 2, 0]);
        w.told(activate(&[]));
        w.told(rep_op(&entry(3, 1)));
        let old = TxnOp::Write { o: x().into(), offset: 0, data: "old".into() };
        w.shard.submit_raw(vec![old].into());

        w.serve_with(&[1, 2]);
        w.told_in(Epoch(4), Body::Prepare { wipe: true, objects: Vec::new(), keep: true });
        let (keep, entries, executed) = Default::default();
        w.told_in(Epoch(4), Body::Follow { keep, reset: true, entries, executed });
        let first = Chunk { first: true, size: 8, ..Chunk::default() };
        let second = Chunk { last: ends, data: "newer".into(), ..Chunk::default() };
        for (seq, chunk) in (1 << 16..).zip([first, second]) {
            w.told_in(Epoch(4), Body::Push { object: x(), seq, chunk: Box::new(chunk) });
        }

        let map = Rc::make_mut(&mut w.view.map);
        map.state[1..].fill(0);
        map.pools.get_mut(&PG.pool).unwrap().min_size = 1;
        w.serve_with(&[0]);
        let mut w = w.restarted();
        let (now, mut out) = (Now { mono: NOW.mono + crate::pg::LEASE, ..NOW }, Vec::new());
        w.shard.on_tick(now, &w.view, &mut out);
        assert!(w.shard.shared.pgs[&PG].awaits_verdict());
        w.shard.on_verdict(now, &w.view, PG, Verdict::Revert, &mut out);
        w.take(out);
        w.settle();

        let size = w.shard.store().stat(&x()).unwrap().map(|stat| stat.size);
        assert_eq!(size, Some(if ends { 8 } else { 3 }));
        assert_eq!(w.shard.store().exists(&crate::pg::spare_of(&x())), Ok(false));
    }
}

#[test]
fn objects_stay_unfound_while_the_log_is_trimmed() {
    let mut w = World::with_unfound();
    for tid in 0..10 * ENTRIES_KEPT as u64 {
        w.send(tid, "y", Op::create(false));
        w.tick();
        w.settle();
    }
    assert!(w.shard.shared.pgs[&PG].log().len() <= ENTRIES_KEPT + 4 * TRIM_BATCH);
    assert_eq!(w.restarted().unfound_count(), 2);
}

/// The replica that served with [`PRIMARY`] from epoch 4, before that served alone from epoch 5.
const OUTDATED: OsdId = OsdId(2);

fn change(kind: EntryKind, (epoch, version): (u32, u64), name: &str) -> Entry {
    Entry::new(&EntryFields {
        kind,
        version: EVersion { epoch, version },
        prior: EVersion::default(),
        user_version: 0,
        result: 0,
        reqid: ReqId::default(),
        object: &HObject::head(PG.pool, "", "", name),
        outcomes: Vec::new(),
    })
}

impl World {
    /// This OSD has the first version of "x", and as a recovery target has got only the `later` entries. Then its primary
    /// is lost, and it hears of the outdated replica, which has the first of them. Returns what it asks of that replica.
    fn after_sole_replica(later: &[Entry]) -> (Self, Vec<(OsdId, Body)>) {
        let mut w = Self::with_acting(&[1, 2, 0]);
        let first = entry(3, 1);
        w.told(activate(&[]));
        w.told(rep_op(&first));
        w.serve_with(&[1, 2]);
        w.serve_with(&[1]);
        let bytes = |entries: &[Entry]| entries.iter().map(|e| e.bytes().clone()).collect();
        let follow = Body::Follow {
            keep: first.version,
            reset: false,
            entries: bytes(later),
            executed: Default::default(),
        };
        w.told_in(Epoch(5), follow);

        let map = Rc::make_mut(&mut w.view.map);
        (map.state[1], map.info[1].lost_at) = (osd_state::EXISTS, Epoch(6));
        w.serve_with(&[0, 2]);
        let mut past = w.shard.shared.pgs[&PG].local.copy_info().past;
        past.intervals.retain(|interval| interval.first >= Epoch(4));
        let (head, tail) = (later[0].version, EVersion::default());
        let info = CopyInfo {
            state: CopyState::Complete,
            last_started: Epoch(4),
            head,
            tail,
            past,
            doubt: None,
        };
        let entries: Vec<Bytes> = bytes(&[first, later[0].clone()]);
        let mut sent = std::mem::take(&mut w.sent);
        for second in 1..40 {
            let body = match sent.pop() {
                Some((_, Body::Query)) => Body::info(Some(info.clone().into())),
                Some((_, Body::GetLog)) => Body::Log {
                    info: info.clone().into(),
                    entries: entries.clone(),
                    dirty: vec![],
                    executed: Default::default(),
                },
                Some(request) => return (w, vec![request]),
                // The lost OSD's lease has to end.
                None => {
                    let now = Now { mono: NOW.mono + Duration::from_secs(second), ..NOW };
                    let mut out = Vec::new();
                    w.shard.on_tick(now, &w.view, &mut out);
                    w.take(out);
                    w.settle();
                    sent = std::mem::take(&mut w.sent);
                    continue;
                }
            };
            sent = w.told_by(OUTDATED, Epoch(6), body);
        }
        panic!("the PG does not peer: {:?}", w.shard.shared.pgs[&PG].progress(&w.view));
    }

    pub(super) fn serve_with(&mut self, acting: &[i32]) {
        let mut map = (*self.view.map).clone();
        map.epoch = map.epoch.next();
        map.info[acting[0] as usize].up_thru = map.epoch;
        map.pg_upmap.insert(PG, vec![1, 2, 0]);
        map.pg_temp.insert(PG, acting.to_vec());
        self.view = View::new(Rc::new(map), true, Default::default());
        self.map();
    }

    fn marks_of_x(&self) -> Option<Option<Epoch>> {
        self.shard.shared.pgs[&PG].log().need_of(&x()).map(|need| need.fallback)
    }
}

fn x() -> HObject {
    HObject::head(PG.pool, "", "", "x")
}

#[test]
fn a_missing_object_whose_removal_is_in_the_log_is_removed() {
    let later = [change(EntryKind::Modify, (4, 2), "x"), change(EntryKind::Delete, (5, 3), "x")];
    let (w, _) = World::after_sole_replica(&later);
    assert_eq!((w.marks_of_x(), w.shard.shared.store.exists(&x())), (None, Ok(false)));
}

#[test]
fn an_unfound_object_gets_the_newer_version_of_an_outdated_replica() {
    let in_flight = [(4, 2), (4, 3)].map(|version| change(EntryKind::Modify, version, "x"));
    let later = [&in_flight[..], &[change(EntryKind::Failed, (5, 4), "y")]].concat();
    let (mut w, asked) = World::after_sole_replica(&later);
    assert_eq!(asked, [(OUTDATED, Body::Pull { object: x(), base: None })]);
    let data = Bytes::from_static(b"second");
    let chunk = Chunk { first: true, last: true, size: 6, data, ..Chunk::default() };
    w.told_by(OUTDATED, Epoch(6), Body::Push { object: x(), seq: 1 << 16, chunk: Box::new(chunk) });
    assert_eq!(w.marks_of_x(), Some(None), "a client may have read the third version");
    assert_eq!(w.shard.shared.store.stat(&x()).unwrap().map(|info| info.size), Some(6));
}

#[test]
fn an_unfound_object_keeps_its_version_if_that_may_be_newer() {
    let later = [(4, 2), (5, 3), (5, 4)].map(|version| change(EntryKind::Modify, version, "x"));
    let (w, asked) = World::after_sole_replica(&later);
    assert!(matches!(asked[..], [(OUTDATED, Body::Prepare { .. })]), "{asked:?}");
    assert_eq!(w.marks_of_x(), Some(None));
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

    let mut w = World::new();
    w.next_interval();
    w.send(1, "x", Op::write_full(Bytes::from_static(b"new")));
    w.settle();
    let mut map = (*World::with_acting(&[0, 1]).view.map).clone();
    map.epoch = Epoch(9);
    w.view = View::new(Rc::new(map), true, Default::default());
    w.map();
    w.told_in(Epoch(9), Body::info(Some(info)));
    assert_eq!(w.told_in(Epoch(9), log), []);
    assert_eq!(w.lent, [[PRIMARY, OsdId(0)]]);
}
