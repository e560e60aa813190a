//! A primary with one other member, which says what the test wants it to.

mod coded;
mod stored;
mod trio;

use super::{NOW, PG, PRIMARY as REPLICA, World, activate, entry, rep_op};
use crate::context::{Action, BackendScrub, Out, ScrubLevel};
use crate::scrub::scanner::{LOOK_BYTES, scan};
use bytes::Bytes;
use maps::map_flags::{NODEEP_SCRUB, NOSCRUB};
use messenger::messages::internal::pg_state;
use messenger::messages::op::Op;
use messenger::messages::peer::{
    Body, Change, Look, PeerMessage, Place, RepAck, RepOp, Seen, SeenObject,
};
use messenger::messages::scrub::{ScrubOrder, ScrubSlot, SlotStep};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use types::hash::crc32c;
use types::time::Now;
use types::{Epoch, HObject, OsdId};

impl super::Shard {
    pub(crate) fn is_scrubbing(&self) -> bool {
        self.shared.pgs.values().any(|slot| slot.scrubs.level().is_some())
    }
}

impl World {
    /// Gives the last reply to a scrub, and takes its order to the back end.
    pub(super) fn backend_order(&mut self, number: u32, seen: Seen) -> BackendScrub {
        self.deliver(Body::Seen { number, seen });
        self.with(NOW, |parts, cx| {
            cx.tasks.give_turn();
            parts.run_tasks(cx);
            match cx.next_action() {
                Some(Action::Backend(_, order)) => order,
                other => panic!("{other:?}"),
            }
        })
    }

    fn with_objects(objects: &[(&str, usize)]) -> Self {
        let mut w = Self::with_acting(&[0, 1]);
        w.told(Body::info(None));
        w.told(Body::Prepared);
        w.told(Body::Activated);
        w.shard.shared.lease.until.insert(REPLICA, NOW.mono + Duration::from_secs(1000));
        for (tid, (name, len)) in (1..).zip(objects) {
            w.send(tid, name, Op::write_full(Bytes::from(vec![7; *len])));
            w.settle();
            w.told(Body::RepAck(RepAck { version: tid, space: crate::space::AMPLE }));
        }
        w.sent.clear();
        w
    }

    pub(super) fn order(&mut self, repair: bool) {
        self.shard.order_scrubs(&ScrubOrder { pgs: vec![PG], deep: true, repair });
        self.go_on(0);
    }

    /// `ms` milliseconds after the start.
    pub(super) fn go_on(&mut self, ms: u64) {
        let now = Now { mono: NOW.mono + Duration::from_millis(ms), ..NOW };
        // Each OSD grants its slot at once.
        while let requests @ [_, ..] = &self.slot_requests(now)[..] {
            requests.iter().for_each(|(to, request)| self.grant(*to, *request));
        }
        self.settle();
    }

    /// Starts a scrub or continues it, and returns its requests for slots.
    fn slot_requests(&mut self, now: Now) -> Vec<(OsdId, ScrubSlot)> {
        let mut out = Vec::new();
        self.shard.start_scrub(now, &self.view, &mut out);
        self.shard.with(now, &self.view, &mut out, |parts, cx| parts.run_tasks(cx));
        let requests = Vec::from_iter(out.iter().filter_map(|out| match *out {
            Out::ScrubSlot { to, message } => Some((to, message)),
            _ => None,
        }));
        self.take(out);
        requests
    }

    fn grant(&mut self, from: OsdId, request: ScrubSlot) {
        self.shard.on_scrub_slot(from, ScrubSlot { step: SlotStep::Granted, ..request });
    }

    pub(super) fn scrub_level(&self) -> Option<ScrubLevel> {
        self.shard.shared.pgs[&PG].scrubs.level()
    }

    fn request_scrub(&mut self, level: ScrubLevel) {
        self.shard.shared.pgs.get_mut(&PG).unwrap().scrubs.request(level);
    }

    /// What the replica is asked, and what an intact copy of this OSD would answer.
    pub(super) fn asked(&mut self) -> Option<(u32, Look, Seen)> {
        let (number, look) = self.sent.drain(..).find_map(|(_, body)| match body {
            Body::Look { number, look } => Some((number, *look)),
            _ => None,
        })?;
        let result = Rc::new(Cell::new(None));
        let (out, asked) = (result.clone(), look.clone());
        self.with(NOW, |_, cx| {
            let cx = &mut cx.resolve(PG).unwrap();
            cx.spawn(|task| async move { out.set(Some(scan(&task, asked).await.seen)) });
        });
        self.settle();

        let mut seen = result.take().unwrap();
        seen.objects.iter_mut().for_each(|object| object.unreadable = false);
        Some((number, look, seen))
    }

    /// Gives the replica's reply to the scrub, and keeps what that sends next.
    pub(super) fn reply_to_scrub(&mut self, number: u32, seen: Seen) {
        self.sent = self.told(Body::Seen { number, seen });
    }

    /// Answers for the replica until the scrub ends; `change` says what is not as here.
    pub(super) fn scrub(&mut self, mut change: impl FnMut(&mut Vec<SeenObject>)) -> Vec<Look> {
        let (mut looks, mut ms) = (Vec::new(), 1);
        while let Some((number, look, mut seen)) = self.asked() {
            change(&mut seen.objects);
            looks.push(look);
            self.reply_to_scrub(number, seen);
            self.go_on(ms * 400);
            ms += 1;
        }
        looks
    }

    fn state(&mut self) -> u64 {
        let mut stats = Vec::new();
        self.shard.pg_stats(NOW, &self.view, true, &mut stats);
        stats[0].state
    }
}

#[test]
fn equal_copies_are_compared_to_the_last_byte() {
    let mut w = World::with_objects(&[("a", 10), ("large", 600_000), ("c", 20)]);
    w.order(false);
    assert!(w.state() & pg_state::SCRUBBING != 0 && w.state() & pg_state::DEEP_SCRUB != 0);
    let looks = w.scrub(|_| ());
    assert!(looks.iter().any(|look| look.from.offset == LOOK_BYTES.value as u64), "{looks:?}");
    assert!(w.scrub_level().is_none() && w.alarms.is_empty(), "{:?}", w.alarms);
    assert_eq!(w.state() & (pg_state::SCRUBBING | pg_state::INCONSISTENT), 0);
    assert_eq!(w.shard.shared.pgs[&PG].record().deep.0.version, 3);
}

#[test]
fn answers_of_another_version_are_asked_for_again() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.order(false);
    let (number, _, mut seen) = w.asked().unwrap();
    seen.as_of += 1;
    seen.objects.clear();
    w.told(Body::Seen { number, seen });
    w.go_on(20);
    assert_eq!(w.scrub(|_| ()).len(), 1);
    assert!(w.scrub_level().is_none() && w.alarms.is_empty(), "{:?}", w.alarms);
}

#[test]
fn an_interrupted_repair_is_not_replaced_by_a_queued_light_scrub() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.order(true);
    w.request_scrub(ScrubLevel::Light);
    let (number, _, seen) = w.asked().unwrap();
    w.told(Body::Seen { number, seen: Seen { failed: true, ..seen } });
    w.go_on(11_000);
    assert!(w.state() & pg_state::DEEP_SCRUB != 0);
    assert_eq!(w.scrub_level(), Some(ScrubLevel::OrderedRepair));
}

#[test]
fn a_light_order_does_not_replace_a_queued_repair() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.request_scrub(ScrubLevel::Repair);
    w.shard.order_scrubs(&ScrubOrder { pgs: vec![PG], deep: false, repair: false });
    w.go_on(0);
    assert!(w.state() & pg_state::DEEP_SCRUB != 0);
    assert_eq!(w.scrub_level(), Some(ScrubLevel::Repair));
}

#[test]
fn a_wrong_copy_is_named_and_replaced_when_that_is_asked_for() {
    let mut w = World::with_objects(&[("a", 10), ("b", 10)]);
    let rot = |objects: &mut Vec<SeenObject>| {
        objects.iter_mut().filter(|o| o.object.name == "b").for_each(|o| o.unreadable = true);
    };
    w.order(false);
    w.scrub(rot);
    assert!(w.state() & pg_state::INCONSISTENT != 0);
    assert!(w.alarms[0].ends_with("osd.1 cannot read it"), "{:?}", w.alarms);
    w.order(true);
    w.scrub(rot);
    let object = types::HObject::head(PG.pool, "", "", "b");
    // `asked` has taken what was sent.
    w.send(9, "b", Op::read(0, 0));
    w.settle();
    assert!(w.results().iter().all(|(tid, _)| *tid != 9), "it waits for the copy");
    w.told(Body::Repaired { object, number: 1 });
    w.settle();
    assert!(w.results().iter().any(|(tid, result)| (*tid, *result) == (9, 0)), "{:?}", w.results());
    w.go_on(5000);
    w.scrub(|_| ());
    assert_eq!(w.state() & pg_state::INCONSISTENT, 0);
    assert_eq!(w.shard.shared.pgs[&PG].record().repaired, 1);
}

#[test]
fn copies_without_a_majority_stay_as_they_are() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.order(true);
    w.scrub(|objects| objects[0].data.crc ^= 1);
    assert!(w.state() & pg_state::INCONSISTENT != 0);
    assert!(w.alarms[0].ends_with("no two replicas agree"), "{:?}", w.alarms);
    assert!(!w.shard.shared.pgs.get_mut(&PG).unwrap().orders().is_repairing);
}

#[test]
fn a_deep_scrub_ends_although_memory_holds_fewer_objects_than_a_question() {
    let mut w = World::missing(&[0], 1);
    for tid in 1..100 {
        w.send(tid, &format!("o{tid}"), Op::write_full(Bytes::from_static(b"x")));
        w.settle();
    }
    w.order(false);
    (1..20).for_each(|ms| w.go_on(ms));
    assert_eq!(w.shard.shared.pgs[&PG].record().deep.0.version, 99);
}

fn omap(keys: std::ops::Range<u32>, len: usize) -> Vec<(Bytes, Bytes)> {
    keys.map(|key| (format!("{key:06}").into(), vec![key as u8; len].into())).collect()
}

#[test]
fn a_deep_scrub_with_a_small_cache_reads_each_page_about_once() {
    for count in [500, 5000] {
        let mut w = World::new();
        w.shard.store_mut().set_cache_bytes(0);
        for n in 0..count {
            let name = format!("o{n}");
            w.send(n.into(), &name, Op::set_xattr(b"a", &[1; 300]));
            if n % 100 == 0 {
                w.send((count + n).into(), "index", Op::omap_set_vals(&omap(n..n + 100, 300)));
                w.settle();
            }
        }
        w.settle();
        let before = w.shard.store().counters().page_reads;
        w.order(false);
        (1..1000).for_each(|ms| w.go_on(ms));
        assert_eq!(w.shard.shared.pgs[&PG].record().deep.0.version, u64::from(count + count / 100));
        // The round over both copies reads each page once more.
        let round = w.shard.store().stored_pages(0).count() as u64;
        let pages = w.shard.store().counters().page_reads - before - round;
        assert!(pages > 0 && pages <= u64::from(count) / 2, "{pages} pages for {count}");
    }
}

impl World {
    /// A replica whose object `x` has these pairs in version 1.
    fn replica_with(pairs: &[(Bytes, Bytes)], miss_one_in: u32) -> Self {
        let mut w = Self::missing(&[1, 0], miss_one_in);
        w.told(activate(&[]));
        let changes = vec![Change::Touch, Change::OmapSet { pairs: pairs.to_vec() }];
        let entry = entry(3, 1).bytes().clone();
        w.told(Body::RepOp(RepOp {
            session: None,
            tail_replies: false,
            entry,
            changes,
            complete: 0,
        }));
        w
    }

    /// Delivers a message, and completes no I/O.
    fn deliver(&mut self, body: Body) {
        let (message, mut out) = (PeerMessage { pg: PG, epoch: Epoch(3), body }, Vec::new());
        self.shard.on_peer(NOW, &self.view, REPLICA, message, &mut out);
        self.take(out);
    }

    /// Returns the reply to a scan, and how often that has ended its turn.
    fn seen(&mut self) -> (Seen, usize) {
        for turns in 0..100 {
            self.settle();
            if let Some((_, Body::Seen { seen, .. })) =
                self.sent.drain(..).find(|(_, body)| matches!(body, Body::Seen { .. }))
            {
                return (seen, turns);
            }
            assert!(self.shard.wake_at() <= NOW.mono);
            self.with(NOW, |parts, cx| parts.run_tasks(cx));
        }
        panic!("the scan does not end");
    }
}

fn look_at_object(name: &str) -> Body {
    let object = HObject::head(PG.pool, "", "", name);
    let look = Look {
        after: object.clone(),
        upto: object,
        deep: true,
        from: Place::default(),
        agreed: Vec::new(),
    };
    Body::Look { number: 1, look: Box::new(look) }
}

#[test]
fn a_scan_that_pauses_has_the_checksum_of_earlier_releases() {
    let pairs = omap(0..4200, 1200);
    let expected = pairs[..4096].iter().fold(crc32c(!0, b""), |sum, (key, value)| {
        let lengths = [key.len() as u32, value.len() as u32].map(u32::to_le_bytes).concat();
        crc32c(sum, &[&lengths, &key[..], value].concat())
    });
    for miss_one_in in [0, 1] {
        let mut w = World::replica_with(&pairs, miss_one_in);
        w.deliver(look_at_object("x"));
        let (seen, turns) = w.seen();
        assert_eq!((seen.objects[0].omap.crc, turns), (expected, 2), "{miss_one_in}");
    }
}

#[test]
fn only_a_write_to_its_own_objects_restarts_a_scan() {
    for (name, version) in [("x", 2), ("y", 1)] {
        let mut w = World::replica_with(&omap(0..1, 1), 1);
        w.deliver(look_at_object(name));
        assert!(w.sent.is_empty(), "it waits for metadata");
        w.deliver(rep_op(&entry(3, 2)));
        assert_eq!(w.seen().0.as_of, version, "{name}");
    }
}

#[test]
fn a_scan_that_a_write_has_overtaken_is_repeated_in_one_turn() {
    let mut w = World::replica_with(&omap(0..4096, 1200), 0);
    w.deliver(look_at_object("x"));
    w.deliver(rep_op(&entry(3, 2)));
    assert_eq!(w.seen().0.as_of, 2);
    w.deliver(look_at_object("x"));
    assert_eq!(w.seen().1, 0);
}

/// Both kinds of scrub are due, and the map has these flags.
fn overdue(flags: u32) -> World {
    let mut w = World::with_objects(&[("a", 10)]);
    Rc::make_mut(&mut w.view.map).flags |= flags;
    let policy = &mut w.shard.shared.settings.scrub;
    (policy.light_every, policy.deep_every) = (Duration::from_secs(1), Duration::from_secs(1));
    w.shard.shared.pgs.get_mut(&PG).unwrap().set_record(Default::default());
    w.go_on(0);
    w
}

#[test]
fn each_flag_holds_back_only_its_own_kind_of_scrub() {
    let is_deep = |flags| overdue(flags).asked().map(|(_, look, _)| look.deep);
    let found = [0, NOSCRUB, NODEEP_SCRUB, NOSCRUB | NODEEP_SCRUB].map(is_deep);
    assert_eq!(found, [Some(true), Some(true), Some(false), None]);
}

#[test]
fn an_interrupted_scrub_obeys_flags_that_were_set_meanwhile() {
    let mut w = overdue(0);
    assert!(w.scrub_level().is_some());
    Rc::make_mut(&mut w.view.map).flags |= NOSCRUB | NODEEP_SCRUB;
    w.end_interval();
    w.go_on(4000);
    assert_eq!(w.scrub_level(), None);
}

fn at(seconds: u64) -> Now {
    Now { mono: NOW.mono + Duration::from_secs(seconds), ..NOW }
}

#[test]
fn slots_are_taken_in_the_order_of_the_osds_and_a_silent_one_is_waited_for() {
    let mut w = World::with_acting(&[0, 2, 1]);
    for body in [Body::info(None), Body::Prepared, Body::Activated] {
        [1, 2].into_iter().for_each(|osd| drop(w.told_by(OsdId(osd), Epoch(3), body.clone())));
    }
    w.request_scrub(ScrubLevel::Light);

    for (last, second) in [(0, 0), (1, 100), (2, 200)] {
        let mut requests = Vec::new();
        for second in second..second + 100 {
            requests = w.slot_requests(at(second));
            assert!(requests.iter().map(|(osd, _)| osd.0).eq(0..=last), "{requests:?}");
        }
        assert_eq!(w.scrub_level(), None);
        w.grant(OsdId(last), requests[0].1);
    }
    w.slot_requests(at(300));
    assert_eq!(w.scrub_level(), Some(ScrubLevel::Light));
    assert_eq!(w.slot_requests(at(301)).len(), 3, "it keeps them");
}

#[test]
fn a_request_is_repeated_until_its_replica_counts_as_silent() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.order(false);
    (0..240).for_each(|_| w.tick());
    let looks = w.sent.iter().filter(|(_, body)| matches!(body, Body::Look { .. }));
    assert_eq!((looks.count(), w.scrub_level()), (30, None));
    assert_eq!(w.alarms, ["pg 1.0 is not scrubbed: osd.1 is silent"]);
}

#[test]
fn a_scrub_ends_if_its_replies_are_never_of_one_version() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.order(false);
    let mut tries = 0;
    while let Some((number, _, seen)) = w.asked() {
        w.reply_to_scrub(number, Seen { as_of: Seen::NOT_NOW, ..seen });
        tries += 1;
        w.go_on(tries * 20);
    }
    assert_eq!((tries, w.scrub_level(), w.alarms.len()), (200, None, 1));
}

#[test]
fn a_repeated_request_does_not_start_a_second_scan() {
    let mut w = World::replica_with(&omap(0..1, 1), 1);
    (0..3).for_each(|_| w.deliver(look_at_object("x")));
    w.settle();
    assert_eq!(w.sent.len(), 1);
}

#[test]
fn a_requested_scrub_outlives_its_interval() {
    let mut w = World::with_objects(&[("a", 10)]);
    w.order(true);
    w.end_interval();
    assert_eq!(w.scrub_level(), None);
    w.go_on(1);
    assert_eq!(w.scrub_level(), Some(ScrubLevel::OrderedRepair));
}
