//! A replica with one damaged page, whose primary is intact.

use super::*;
use super::{NOW, PG, PRIMARY, World, activate};
use crate::pg::Token;
use bytes::Bytes;
use messenger::messages::peer::{CopyState, Look, PeerMessage, Place};
use seastore::Miss;

/// The byte of a page's header that says which tree it belongs to.
const KINDS: [u8; 3] = [1, 2, 3];
const OBJECTS: usize = 300;
const DATA_BYTES: u64 = 16 << 10;

#[derive(PartialEq)]
enum Leaves {
    Middle,
    All,
}

fn object(n: usize) -> HObject {
    HObject::head(PG.pool, "", "", &format!("o{n}"))
}

impl World {
    /// An active replica, one of whose leaves of this kind has a flipped bit.
    pub(super) fn with_lost_page(kind: u8) -> Self {
        let mut w = Self::with_uncached_objects(300);
        w.flip_leaves(kind, Leaves::Middle);
        w
    }

    fn with_uncached_objects(xattr_bytes: usize) -> Self {
        let mut w = Self::with_acting(&[1, 0]);
        w.told(activate(&[]));
        w.do_chores(NOW);
        let xattr = Bytes::from(vec![7; xattr_bytes]);
        let value = Bytes::from(vec![7; 300]);
        for o in (0..OBJECTS).map(object).map(Rc::new) {
            let ops = vec![
                TxnOp::Write { o: o.clone(), offset: 0, data: vec![1; DATA_BYTES as usize].into() },
                TxnOp::SetXattr { o: o.clone(), name: "_x".into(), value: xattr.clone() },
                TxnOp::OmapSet { o, pairs: vec![("key".into(), value.clone())] },
            ];
            w.shard.submit_raw(ops.into());
            w.settle();
        }
        // After a checkpoint, a mount reads none of these pages.
        w.shard.shared.store.inner_mut().request_checkpoint();
        w.settle();
        let mut w = w.restarted();
        w.told(activate(&[]));
        w
    }

    /// Flips a bit in some leaves of one tree. A second call undoes that.
    fn flip_leaves(&mut self, kind: u8, which: Leaves) {
        let number = |page: &[u8]| u32::from_le_bytes(page[4..8].try_into().unwrap());
        let is_leaf = |page: &&mut [u8]| page.starts_with(b"KSpg") && page[8..10] == [kind, 0];
        let mut leaves: Vec<&mut [u8]> = self.disk.chunks_mut(4096).filter(is_leaf).collect();
        leaves.sort_by_key(|page| number(page));
        let middle = number(leaves[leaves.len() / 2]);
        leaves.retain(|page| which == Leaves::All || number(page) == middle);
        leaves.into_iter().for_each(|page| page[100] ^= 4);
    }

    fn mend_page(&mut self, kind: u8) {
        self.flip_leaves(kind, Leaves::Middle);
        let later = Now { mono: NOW.mono + Duration::from_secs(60), ..NOW };
        let mut out = Vec::new();
        self.shard.on_tick(later, &self.view, &mut out);
        self.take(out);
        self.settle();
    }

    /// The primary scrubs the whole PG.
    pub(super) fn answer_scrub(&mut self) {
        let look = Look {
            after: meta_object(PG),
            upto: HObject::max(),
            deep: true,
            from: Place::default(),
            agreed: Vec::new(),
        };
        self.hears(Body::Look { number: 1, look: Box::new(look) });
    }

    pub(super) fn hears(&mut self, body: Body) -> Vec<(OsdId, Body)> {
        let (mut out, epoch) = (Vec::new(), self.view.map.epoch);
        self.shard.on_peer(NOW, &self.view, PRIMARY, PeerMessage { pg: PG, epoch, body }, &mut out);
        self.take(out);
        self.settle();
        std::mem::take(&mut self.sent)
    }

    fn leave_acting_set(&mut self) {
        let map = Rc::make_mut(&mut self.view.map);
        map.epoch = map.epoch.next();
        map.pg_upmap.insert(PG, vec![1, 0]);
        map.pg_temp.insert(PG, vec![1]);
        self.map();
    }

    /// Counts the objects that are intact and those that cannot be read. One that exists with less than it had is a
    /// fault.
    fn survey(&mut self) -> (usize, usize) {
        let (mut intact, mut unreadable) = (0, 0);
        for o in (0..OBJECTS).map(object) {
            let look = |store: &seastore::Store| {
                Ok((
                    store.exists(&o)?,
                    store.allocated_bytes(&o, 0, u64::MAX)?,
                    store.omap_bytes(&o)?,
                ))
            };
            let mut found: Result<_, Miss> = look(&self.shard.shared.store);
            for _ in 0..8 {
                let Err(miss) = &found else { break };
                let mut out = Vec::new();
                self.shard.shared.store.fetch(miss, ReadTarget::Cache, &mut out);
                self.take(out);
                self.settle();
                found = look(&self.shard.shared.store);
            }
            match found {
                Ok((false, ..)) => {}
                Ok(found) => {
                    assert_eq!(found, (true, DATA_BYTES, 303), "{o}");
                    intact += 1;
                }
                Err(_) => unreadable += 1,
            }
        }
        (intact, unreadable)
    }
}

fn backfill() -> Body {
    Body::Prepare { wipe: true, objects: Vec::new(), keep: true }
}

fn state_in_log(w: &mut World) -> CopyState {
    w.sent.clear();
    match &w.hears(Body::GetLog)[..] {
        [(PRIMARY, Body::Log { info, .. })] => info.state,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_damaged_copy_steps_aside_and_keeps_everything_until_its_page_can_be_read() {
    for kind in KINDS {
        let mut w = World::with_lost_page(kind);
        w.answer_scrub();
        w.tick();
        assert_eq!((&w.lent[..], w.shard.lost_metadata()), (&[vec![PRIMARY]][..], 1), "{kind}");

        w.leave_acting_set();
        w.lent.clear();
        assert_eq!(state_in_log(&mut w), CopyState::Incomplete, "so it gets no writes");
        for _ in 0..10 {
            w.sent.clear();
            assert_eq!(w.hears(backfill()), []);
            w.tick();
            w.settle();
        }
        let (intact, unreadable) = w.survey();
        assert!(unreadable > 0 && intact + unreadable == OBJECTS, "kind {kind}");
        assert!(w.lent.is_empty() && !w.shard.shared.pgs[&PG].is_being_copied());

        w.mend_page(kind);
        w.sent.clear();
        assert_eq!(w.hears(backfill()), []);
        assert_eq!((&w.lent[..], w.shard.lost_metadata()), (&[vec![]][..], 0), "kind {kind}");
        assert_eq!(state_in_log(&mut w), CopyState::Complete);
        assert_eq!(w.survey(), (OBJECTS, 0));
    }
}

#[test]
fn more_lost_pages_than_are_tracked_hide_no_object_and_pass() {
    let mut w = World::with_uncached_objects(1800);
    w.flip_leaves(1, Leaves::All);
    let (intact, unreadable) = w.survey();
    assert_eq!((intact + unreadable, w.shard.lost_metadata()), (OBJECTS, 64), "{intact} intact");
    assert!(unreadable > OBJECTS / 2, "{unreadable}");

    w.flip_leaves(1, Leaves::All);
    assert_eq!(w.survey(), (OBJECTS, 0));
    w.tick();
    assert_eq!(w.shard.lost_metadata(), 0);
}

#[test]
fn a_replicated_write_that_meets_a_lost_page_reloads_the_shard() {
    let mut w = World::with_lost_page(1);
    let exists = |w: &World, n: &usize| w.shard.shared.store.exists(&object(*n)).is_ok();
    w.survey();
    let lost = (0..OBJECTS).find(|n| !exists(&w, n)).expect("its onode is on the lost page");
    let write = TxnOp::Touch { o: Rc::new(object(lost)) };
    let token = Token::Entry { version: 1, since: w.view.map.epoch };
    let next = OnDurable::Pg { pg: PG, token, write_id: None, since: NOW.mono };
    w.shard.shared.store.submit(vec![write].into(), next);
    w.settle();

    assert!(w.alarms.iter().any(|alarm| alarm.contains("reloads its PGs")), "{:?}", w.alarms);
    assert!(w.shard.shared.store.lost.damages(&w.view, PG));
}

#[test]
fn a_pg_whose_own_transaction_needs_a_lost_page_stays_unloaded_until_that_can_be_read() {
    let mut w = World::with_lost_page(1);
    w.survey();
    let exists = |n: &usize| w.shard.shared.store.exists(&object(*n)).is_ok();
    let lost = (0..OBJECTS).find(|n| !exists(n)).expect("its onode is on the lost page");
    let touch = TxnOp::Touch { o: Rc::new(object(lost)) };
    let next = OnDurable::Pg { pg: PG, token: Token::Nothing, write_id: None, since: NOW.mono };
    w.shard.shared.store.submit(vec![touch].into(), next);
    w.settle();
    w.tick();
    w.settle();
    assert!(w.failure.is_none() && w.shard.shared.pgs.is_empty(), "{:?}", w.alarms);
    assert_eq!(w.hears(Body::Query).pop(), Some((PRIMARY, Body::Unreadable)));

    w.mend_page(1);
    w.tick();
    w.settle();
    assert!(w.shard.shared.pgs.contains_key(&PG));
}

#[test]
fn a_copy_whose_log_cannot_be_read_is_never_reported_as_absent() {
    let mut w = World::with_lost_page(3);
    w.mend_page(3);
    w.shard.shared.store.inner_mut().request_checkpoint();
    w.settle();
    w.flip_leaves(3, Leaves::All);
    let mut w = w.restarted();
    assert!(w.shard.shared.pgs.is_empty(), "{:?}", w.alarms);
    assert_eq!(w.hears(Body::Query), [(PRIMARY, Body::Unreadable)]);

    w.flip_leaves(3, Leaves::All);
    w.tick();
    w.settle();
    assert!(w.shard.shared.pgs[&PG].last_started() > Epoch(0));
    assert_eq!(w.survey(), (OBJECTS, 0));
}

#[test]
fn a_primary_waits_for_the_only_copy_while_that_cannot_be_loaded() {
    let mut w = World::with_acting(&[0, 1]);
    // This OSD has no copy of a PG that is older than its map.
    w.shard.shared.pgs.clear();
    w.with(NOW, |_, cx| reshape::create_pg(cx, PG, crate::pg::Creation::InOldPool));
    w.told(Body::Unreadable);
    assert_eq!(w.shard.shared.pgs[&PG].progress(&w.view).blocked_by, [PRIMARY]);

    w.sent.clear();
    w.tick();
    assert!(w.sent.contains(&(PRIMARY, Body::Query)), "the error may pass: {:?}", w.sent);
}

/// A lost page has kept the map from creating the PG, and `count` writes have come for it.
fn with_writes_to_uncreated_pg(count: u64) -> World {
    let mut w = World::new();
    w.shard.shared.pgs.clear();
    w.shard.shared.store.lost.note_uncreated(PG);
    (1..=count).for_each(|tid| w.send(tid, "o", Op::write_full(Bytes::from_static(b"older"))));
    w.settle();
    w
}

#[test]
fn a_request_for_a_pg_that_its_primary_creates_late_waits_for_it() {
    let mut w = with_writes_to_uncreated_pg(1);
    w.tick();
    w.settle();
    assert!(w.dropped.is_empty() && w.resets == 0);
    assert_eq!(w.replies.len(), 1);
}

#[test]
fn requests_for_an_absent_pg_are_shed_and_resent_when_it_is_there() {
    for count in [1025, 2000] {
        let mut w = with_writes_to_uncreated_pg(count);
        assert_eq!(w.shard.parts.requests.absent.ops().count(), 1024);
        assert_eq!((w.dropped.len() as u64, w.resets), (count - 1024, 0));

        w.tick();
        w.settle();
        assert_eq!((w.shard.parts.requests.absent.ops().count(), w.resets), (0, 1));
    }
}

#[test]
fn a_page_that_can_be_read_again_is_forgotten() {
    let mut w = World::with_lost_page(3);
    w.reads_fail = true;
    w.answer_scrub();
    assert!(!w.shard.shared.store.lost.is_empty());
    w.reads_fail = false;
    w.tick();
    w.settle();
    assert!(w.shard.shared.store.lost.is_empty() && w.lent.is_empty());
}

#[test]
fn a_verdict_does_not_take_a_list_of_clones_that_it_cannot_read_for_an_empty_one() {
    let mut w = World::with_acting(&[0]);
    w.next_interval();
    for n in 0..OBJECTS {
        let (o, value) = (Rc::new(object(n)), Bytes::from(vec![7; 300]));
        w.shard.submit_raw(vec![TxnOp::SetXattr { o, name: "_x".into(), value }].into());
        w.settle();
    }
    for n in 0..10 {
        let local = &mut w.shard.shared.pgs.get_mut(&PG).unwrap().local;
        local.begin_repair(&object(n), &mut Vec::new());
    }
    w.next_interval();
    w.shard.shared.store.inner_mut().request_checkpoint();
    w.settle();
    let mut w = w.restarted();
    w.flip_leaves(KINDS[0], Leaves::All);

    let mut out = Vec::new();
    w.shard.on_verdict(NOW, &w.view, PG, crate::pg::Verdict::Delete, &mut out);
    w.take(out);
    w.settle();
    assert!(w.alarms.iter().any(|alarm| alarm.contains("has no effect")), "{:?}", w.alarms);
    assert_eq!(w.shard.shared.pgs[&PG].unfound().map(|objects| objects.len()), Some(10));
}
