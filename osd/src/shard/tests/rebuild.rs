//! A replica with one damaged page, whose primary is intact.

use super::*;
use super::{NOW, PG, PRIMARY, World, activate};
use bytes::Bytes;
use messenger::messages::peer::{Look, PeerMessage, Place};
use seastore::Miss;

/// The byte of a page's header that says which tree it belongs to.
const KINDS: [u8; 3] = [1, 2, 3];
const OBJECTS: usize = 300;
const DATA_BYTES: u64 = 16 << 10;

fn object(n: usize) -> HObject {
    HObject::head(PG.pool, "", "", &format!("o{n}"))
}

impl World {
    /// An active replica, one of whose leaves of this kind has a flipped bit.
    pub(super) fn with_lost_page(kind: u8) -> Self {
        let mut w = Self::with_features(&[1, 0], 0, types::features::JOINS);
        w.told(activate(&[]));
        w.do_chores(NOW);
        let value = Bytes::from(vec![7; 300]);
        for o in (0..OBJECTS).map(object).map(Rc::new) {
            let ops = vec![
                TxnOp::Write { o: o.clone(), offset: 0, data: vec![1; DATA_BYTES as usize].into() },
                TxnOp::SetXattr { o: o.clone(), name: "_x".into(), value: value.clone() },
                TxnOp::OmapSet { o, pairs: vec![("key".into(), value.clone())] },
            ];
            w.shard.submit_raw(ops.into());
            w.settle();
        }
        // Dropping no pages forces a checkpoint, after which a mount reads none of these pages.
        assert!(w.shard.shared.store.inner_mut().drop_lost_pages(std::iter::empty()));
        w.settle();
        let mut w = w.restarted();
        w.told(activate(&[]));
        let number = |page: &[u8]| u32::from_le_bytes(page[4..8].try_into().unwrap());
        let is_leaf = |page: &&mut [u8]| page.starts_with(b"KSpg") && page[8..10] == [kind, 0];
        let mut leaves: Vec<&mut [u8]> = w.disk.chunks_mut(4096).filter(is_leaf).collect();
        leaves.sort_by_key(|page| number(page));
        let middle = number(leaves[leaves.len() / 2]);
        leaves.into_iter().filter(|page| number(page) == middle).for_each(|page| page[100] ^= 4);
        w
    }

    /// The primary scrubs the whole PG.
    pub(super) fn answer_scrub(&mut self) {
        let look = Look {
            after: meta_object(PG),
            upto: HObject::max(),
            deep: true,
            from: Place::default(),
        };
        self.hears(Body::Look { number: 1, look });
    }

    pub(super) fn hears(&mut self, body: Body) -> Vec<(OsdId, Body)> {
        let (mut out, epoch) = (Vec::new(), self.view.map.epoch);
        self.shard.on_peer(NOW, &self.view, PRIMARY, PeerMessage { pg: PG, epoch, body }, &mut out);
        self.take(out);
        self.settle();
        std::mem::take(&mut self.sent)
    }

    fn tick(&mut self) {
        let mut out = Vec::new();
        self.shard.on_tick(NOW, &self.view, &mut out);
        self.take(out);
    }

    fn leave_acting_set(&mut self) {
        let map = Rc::make_mut(&mut self.view.map);
        map.epoch = map.epoch.next();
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

#[test]
fn a_damaged_copy_is_reported_and_given_up_only_when_its_pg_serves_without_it() {
    for kind in KINDS {
        let mut w = World::with_lost_page(kind);
        w.answer_scrub();
        w.tick();
        assert_eq!(w.lent, [vec![PRIMARY]], "kind {kind}");
        assert!(w.sent.contains(&(PRIMARY, Body::Repair { object: meta_object(PG), number: 0 })));
        w.leave_acting_set();
        w.tick();
        w.settle();
        let (intact, unreadable) = w.survey();
        assert!(
            unreadable > 0 && intact + unreadable == OBJECTS,
            "kind {kind}: nothing is dropped yet"
        );
        assert!(!w.shard.shared.pgs[&PG].is_being_copied(), "it can still be the only copy");

        w.sent.clear();
        assert_eq!(w.hears(backfill()), []);
        for _ in 0..2 {
            w.tick();
            w.settle();
        }
        w.sent.clear();
        assert_eq!(w.hears(backfill()), [(PRIMARY, Body::Prepared)]);
        let mut w = w.restarted();
        let (kept, unreadable) = w.survey();
        assert!(unreadable == 0 && (1..OBJECTS).contains(&kept), "kind {kind}: {kept} are kept");
        assert!(w.shard.shared.pgs[&PG].is_incomplete());
    }
}

/// The primary had the copy's log before the damage was found, and names only the objects that have changed since.
#[test]
fn a_copy_that_is_given_up_is_not_recovered_by_its_old_log() {
    let mut w = World::with_lost_page(3);
    w.answer_scrub();
    w.leave_acting_set();
    let prepare = || Body::Prepare { wipe: false, objects: vec![object(0)], keep: false };
    w.hears(prepare());
    for _ in 0..3 {
        w.tick();
        w.settle();
    }
    assert!(w.shard.shared.store.lost.is_empty());
    w.sent.clear();
    assert_eq!(w.hears(prepare()), []);
    w.hears(Body::Follow {
        keep: EVersion::default(),
        reset: true,
        entries: Vec::new(),
        executed: Default::default(),
    });
    w.hears(Body::Whole { complete: 0 });
    assert!(w.shard.shared.pgs[&PG].is_incomplete());
}

#[test]
fn no_crash_in_a_repair_leaves_a_copy_that_looks_complete_without_the_page() {
    for requests in 0.. {
        let mut w = World::with_lost_page(3);
        w.answer_scrub();
        w.leave_acting_set();
        w.hears(backfill());
        let is_done = (0..requests).any(|_| {
            w.tick();
            !w.step() && w.shard.shared.store.lost.is_empty()
        });
        let mut w = w.restarted();
        // The map of the test creates the PG again if it is absent, as a copy that has never been active.
        let counts = |pg: &Pg| !pg.is_being_copied() && pg.last_started() > Epoch(0);
        if w.shard.shared.pgs.get(&PG).is_some_and(|slot| counts(slot)) {
            let (intact, unreadable) = w.survey();
            assert_eq!(intact + unreadable, OBJECTS, "after {requests} device requests");
        }
        if is_done {
            assert!(requests > 4 && w.shard.shared.pgs[&PG].is_incomplete());
            return;
        }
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
