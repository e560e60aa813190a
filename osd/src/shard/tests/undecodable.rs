//! Two replicas, on which the OSD's own xattrs are damaged.

use super::*;
use crate::inventory::check::InventoryCheck;
use crate::ops::clones::{CLONES_XATTR, OVERLAP_XATTR};
use crate::ops::layout::LAYOUT_XATTR;
use crate::ops::usage::USAGE_XATTR;
use crate::ops::watch::WATCHERS_XATTR;
use crate::pg::scrub_record::RECORD_KEY;
use messenger::messages::op::OpCode;

const HEAD: u64 = SnapId::HEAD.0;

fn x(snap: u64) -> HObject {
    HObject { snap: SnapId(snap), ..HObject::head(PG.pool, "", "", "x") }
}

impl World {
    fn stored(&self, object: &HObject, name: &[u8]) -> Option<Bytes> {
        self.shard.store().xattr(object, name).unwrap().map(Bytes::copy_from_slice)
    }

    pub(super) fn set_stored(&mut self, object: &HObject, name: &'static [u8], value: Bytes) {
        self.shard.submit_raw(
            vec![TxnOp::SetXattr { o: object.clone().into(), name: name.into(), value }].into(),
        );
        self.settle();
    }

    /// Cuts the last byte off an xattr, and returns what it was.
    fn damage(&mut self, object: &HObject, name: &'static [u8]) -> Option<Bytes> {
        let intact = self.stored(object, name);
        let cut = intact.as_ref().map(|value| value.slice(..value.len() - 1));
        self.set_stored(object, name, cut.unwrap_or_default());
        intact
    }
}

/// A primary and its replica. Each is osd.0 to itself, and osd.1 to the other.
struct Pair {
    osds: [World; 2],
    seconds: u64,
    tid: u64,
    /// The scrub requests that the replica has received.
    looks: usize,
}

impl Pair {
    /// `x` and `y` have holes. Their clone 2 is of the snapshots 1 and 2, and clone 3 has its overlap.
    fn new() -> Self {
        let osds = [World::with_acting(&[0, 1]), World::with_acting(&[1, 0])];
        let mut pair = Self { osds, seconds: 0, tid: 0, looks: 0 };
        pair.osds[0].shard.shared.lease.until.insert(OsdId(1), Instant::NEVER);
        pair.exchange();
        for (seq, offset) in [(0, 50_000), (2, 10), (2, 20), (2, 30), (3, 40)] {
            pair.osds[0].snap_context = SnapContext { seq, snaps: (1..=seq).rev().collect() };
            for name in ["x", "y"] {
                assert_eq!(pair.run(name, Op::write(offset, "data".into())), 0);
            }
        }
        pair
    }

    fn exchange(&mut self) {
        self.osds.iter_mut().for_each(World::settle);
        while let Some(from) = self.osds.iter().position(|w| !w.sent.is_empty()) {
            let (_, body) = self.osds[from].sent.remove(0);
            self.looks += usize::from(matches!(body, Body::Look { .. }));
            let (now, to) = (self.now(), &mut self.osds[1 - from]);
            to.with(now, |parts, cx| {
                parts.on_peer(cx, OsdId(1), PeerMessage { pg: PG, epoch: Epoch(3), body })
            });
            to.settle();
        }
    }

    fn now(&self) -> Now {
        Now { mono: NOW.mono + Duration::from_secs(self.seconds), ..NOW }
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.seconds += 1;
            let now = self.now();
            for w in &mut self.osds {
                w.go_on(self.seconds * 1000);
                let mut out = Vec::new();
                w.shard.on_tick(now, &w.view, &mut out);
                w.take(out);
            }
            self.exchange();
        }
    }

    fn run(&mut self, name: &str, op: Op) -> i32 {
        self.tid += 1;
        let snap = if op.code == OpCode::LIST_SNAPS { SnapId::DIR } else { SnapId::HEAD };
        let mut request = self.osds[0].request(7, self.tid, name, vec![op]);
        request.request.snap = snap;
        self.osds[0].replies.clear();
        self.osds[0].submit(request);
        self.exchange();
        self.osds[0].results()[0].1
    }

    fn errors(&self) -> u64 {
        self.osds[0].shard.shared.pgs[&PG].record().errors()
    }
}

#[test]
fn a_request_that_needs_it_fails_and_changes_nothing() {
    let cases = [
        (HEAD, INFO_XATTR, Op::append("more".into())),
        (HEAD, CLONES_XATTR, Op::delete()),
        (HEAD, USAGE_XATTR, Op::append("more".into())),
        (HEAD, WATCHERS_XATTR, Op::new(OpCode::LIST_WATCHERS)),
        (2, INFO_XATTR, sharing::rollback(1)),
        (3, OVERLAP_XATTR, Op::new(OpCode::LIST_SNAPS)),
    ];
    for (snap, name, op) in cases {
        let mut pair = Pair::new();
        pair.osds.iter_mut().for_each(|w| drop(w.damage(&x(snap), name)));
        let head = pair.osds[0].shard.shared.pgs[&PG].log().head();
        let is_write = crate::ops::kinds::op_writes(&op);
        assert_eq!(pair.run("x", op), errno::EIO, "{}", name.escape_ascii());
        pair.wait(30);
        assert_eq!(pair.errors(), 2);
        // A write is logged as failed, so that it cannot run when it is resent.
        let entries = pair.osds[0].shard.shared.pgs[&PG].log().after(head.version);
        let expected = is_write.then_some(crate::pg::log::EntryKind::Failed);
        assert_eq!(Vec::from_iter(entries.map(|entry| entry.kind)), expected.as_slice());
    }
}

#[test]
fn a_request_takes_it_from_the_replica_without_the_damage_there() {
    for (ours, theirs) in
        [(INFO_XATTR, USAGE_XATTR), (CLONES_XATTR, USAGE_XATTR), (USAGE_XATTR, CLONES_XATTR)]
    {
        let mut pair = Pair::new();
        pair.osds[0].damage(&x(HEAD), ours);
        pair.osds[1].damage(&x(HEAD), theirs);
        assert_eq!(pair.run("x", sharing::rollback(1)), 0);
        assert_eq!(pair.osds[0].shard.store().exists(&x(HEAD)), Ok(true));
    }
}

#[test]
fn a_light_scrub_finds_it_and_either_replica_repairs_the_other() {
    let mut pair = Pair::new();
    let of_head = [INFO_XATTR, CLONES_XATTR, USAGE_XATTR, WATCHERS_XATTR, LAYOUT_XATTR]
        .map(|name| (HEAD, name));
    for (snap, name) in of_head.into_iter().chain([(2, INFO_XATTR), (3, OVERLAP_XATTR)]) {
        for osd in 0..2 {
            let intact = pair.osds[osd].damage(&x(snap), name);
            pair.osds[0].shard.order_scrubs(&ScrubOrder {
                pgs: vec![PG],
                deep: false,
                repair: false,
            });
            pair.wait(2);
            assert_eq!(pair.errors(), 1, "{} on {osd}", name.escape_ascii());
            pair.osds[0].shard.order_scrubs(&ScrubOrder {
                pgs: vec![PG],
                deep: true,
                repair: true,
            });
            pair.wait(70);
            assert_eq!((pair.errors(), pair.osds[osd].stored(&x(snap), name)), (0, intact));
        }
    }
}

#[test]
fn a_trim_keeps_the_clones_of_a_damaged_list_and_repairs_of_it_slow_down() {
    let mut pair = Pair::new();
    let [_, intact] = pair.osds.each_mut().map(|w| w.damage(&x(HEAD), CLONES_XATTR));
    Rc::make_mut(&mut pair.osds[0].view.map)
        .removed_snaps_queue
        .entry(PG.pool)
        .or_default()
        .insert(2, 2);
    let progress =
        |w: &mut World| (w.clone_count(), w.shard.shared.pgs[&PG].chores().purged.contains(2));
    pair.wait(600);
    assert_eq!((progress(&mut pair.osds[0]), pair.errors()), ((3, false), 2));
    assert!(pair.looks < 20, "{} scrubs", pair.looks);
    pair.osds[1].set_stored(&x(HEAD), CLONES_XATTR, intact.unwrap());
    pair.wait(800);
    assert_eq!((progress(&mut pair.osds[0]), pair.errors()), ((2, true), 0));
}

#[test]
fn a_scrub_keeps_its_findings_if_its_back_end_cannot_finish() {
    let mut pair = Pair::new();
    pair.osds[0].damage(&x(HEAD), LAYOUT_XATTR);
    pair.osds[0].order(false);
    let (number, _, seen) = pair.osds[0].asked().unwrap();
    let order = pair.osds[0].backend_order(number, seen);
    pair.osds[0].with(NOW, |parts, cx| {
        cx.tasks.answer(order.token, crate::context::task::Answer::Refused);
        parts.run_tasks(cx);
    });
    assert_eq!(pair.errors(), 1);
}

#[test]
fn a_push_waits_for_the_repair_and_then_copies_what_there_is() {
    for damaged in [1, 2] {
        let mut pair = Pair::new();
        pair.osds[..damaged].iter_mut().for_each(|w| drop(w.damage(&x(HEAD), CLONES_XATTR)));
        let best = pair.osds[1].stored(&x(HEAD), CLONES_XATTR).unwrap();
        pair.exchange();
        let fetch = pair.osds[0].start_push(OsdId(2), x(HEAD)).remove(0).1;
        let mut pushed = Some((OsdId(1), fetch));
        while let Some((_, fetch @ Body::Fetch { .. })) = pushed {
            let excerpt = pair.osds[1].told(fetch).remove(0).1;
            pushed = pair.osds[0].told(excerpt).pop();
            while pushed.is_none() {
                pair.osds[0].pass_tick();
                let is_of_push = |(_, body): &(OsdId, Body)| {
                    matches!(body, Body::Fetch { .. } | Body::Push { .. })
                };
                pushed = pair.osds[0].sent.drain(..).find(is_of_push);
            }
        }
        let Some((_, Body::Push { chunk, .. })) = pushed else { panic!("nothing is pushed") };
        assert!(chunk.xattrs.contains(&(CLONES_XATTR.into(), best)));
    }
}

#[test]
fn damage_among_the_older_clones_of_a_list_is_found() {
    let [mut w, _] = Pair::new().osds;
    let mut list = Vec::from(w.stored(&x(HEAD), CLONES_XATTR).unwrap());
    *list.last_mut().unwrap() |= 0x80;
    w.set_stored(&x(HEAD), CLONES_XATTR, list.into());
    let mut check = InventoryCheck::begin(w.shard.store(), PG).unwrap().unwrap();
    assert_eq!(check.step(w.shard.store()), Ok(true));
    assert!(check.findings().concat().contains("xattr `clones` cannot be decoded"));
}

#[test]
fn a_damaged_scrub_record_does_not_count_as_a_scrub() {
    let mut w = World::new();
    let pairs = vec![(RECORD_KEY.into(), "?".into())];
    w.shard.submit_raw(vec![TxnOp::OmapSet { o: meta_object(PG).into(), pairs }].into());
    w.settle();
    let w = w.restarted();
    assert_eq!((w.shard.shared.pgs[&PG].record().deep.1, w.alarms.len()), (UTime::default(), 1));
}
