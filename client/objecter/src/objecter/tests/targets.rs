//! A remembered target ends with its epoch.

use super::*;
use maps::{PgPool, pool_flags};

impl World {
    /// A world that remembers the target of "object", and has no operation in flight.
    fn remembering() -> (Self, Rc<Target>) {
        let mut w = World::with_map();
        let tid = w.write();
        let target = w.o.ops[&tid].target.clone().unwrap();
        w.reply(w.sent(tid).0.unwrap(), tid, 0);
        (w, target)
    }

    fn change_pool(&mut self, change: impl FnOnce(&mut PgPool)) {
        let id = self.pool;
        let mut pool = self.o.map().unwrap().pools[&id].clone();
        change(&mut pool);
        self.incremental(|inc| drop(inc.new_pools.insert(id, pool)));
    }

    fn other_osd(&self, target: &Target) -> OsdId {
        let map = self.o.map().unwrap();
        map.osds().find(|osd| map.is_up(*osd) && Some(*osd) != target.mapping.primary()).unwrap()
    }

    fn sent_to(&self, tid: Tid) -> Option<OsdId> {
        Some(self.o.conns[&self.sent(tid).0?].osd)
    }
}

#[test]
fn a_client_remembers_one_target_for_each_pg_and_only_for_an_epoch() {
    let mut w = World::with_map();
    let pg_num = w.o.map().unwrap().pools[&w.pool].pg_num as usize;
    for index in 0..50 * pg_num {
        let spec = OpSpec::new(w.pool, "", &index.to_string(), vec![Op::stat()]);
        let tid = w.o.submit(w.now, spec, &mut w.m, &mut w.out, &mut w.fx);
        w.o.cancel(tid);
    }
    assert_eq!(w.o.targets.len(), pg_num);

    w.incremental(|_| {});
    w.write();
    assert_eq!(w.o.targets.len(), 1);
}

#[test]
fn a_later_write_goes_to_the_new_primary() {
    let (mut w, target) = World::remembering();
    let other = w.other_osd(&target);
    w.incremental(|inc| drop(inc.new_pg_temp.insert(target.pg(), vec![other.0 as i32])));
    let tid = w.write();
    assert_eq!(w.sent_to(tid), Some(other));
}

#[test]
fn a_full_map_ends_targets_too() {
    let (mut w, target) = World::remembering();
    let other = w.other_osd(&target);
    let mut map = OsdMap::decode(MAP).unwrap();
    for _ in 0..3 {
        let mut inc = Incremental::new(map.fsid, map.epoch.next(), map.modified);
        inc.new_pg_temp.insert(target.pg(), vec![other.0 as i32]);
        map.apply(&inc).unwrap();
    }
    w.update(map.epoch, map.encode().into(), true);
    let tid = w.write();
    assert_eq!(w.sent_to(tid), Some(other));
}

#[test]
fn a_split_and_a_merge_send_a_write_again_to_the_pg_of_its_object() {
    let (mut w, target) = World::remembering();
    let pg_num = w.o.map().unwrap().pools[&w.pool].pg_num;
    let tid = w.write();

    w.change_pool(|pool| pool.pg_num = 1 << 16);
    let child = PgId { pool: w.pool, seed: w.o.ops[&tid].spec.object.hash() % (1 << 16) };
    assert_ne!(child, target.pg());
    assert_eq!((w.o.ops[&tid].pg(), w.sent(tid).1), (Some(child), 2));

    w.change_pool(|pool| pool.pg_num = pg_num);
    assert_eq!((w.o.ops[&tid].pg(), w.sent(tid).1), (Some(target.pg()), 3));
}

#[test]
fn a_pool_that_ends_its_interval_gets_its_writes_again() {
    let changes: [fn(&mut PgPool); 3] = [
        |pool| pool.pg_num += 1,
        |pool| pool.min_size += 1,
        |pool| pool.last_force_op_resend = pool.last_force_op_resend.next(),
    ];
    for change in changes {
        let mut w = World::with_map();
        let tid = w.write();
        w.change_pool(change);
        assert_eq!(w.sent(tid).1, 2);
    }
}

#[test]
fn a_write_that_waits_follows_every_map() {
    let (mut w, target) = World::remembering();
    w.change_pool(|pool| pool.flags |= pool_flags::FULL);
    let tid = w.write();
    let other = w.other_osd(&target);
    w.incremental(|inc| drop(inc.new_pg_temp.insert(target.pg(), vec![other.0 as i32])));
    assert_eq!(w.sent_to(tid), None);

    w.change_pool(|pool| pool.flags &= !pool_flags::FULL);
    assert_eq!((w.sent_to(tid), w.sent(tid).1), (Some(other), 1));
}

#[test]
fn a_deleted_pool_fails_its_writes() {
    let (mut w, _) = World::remembering();
    let earlier = w.write();
    let pool = w.pool;
    w.incremental(|inc| inc.old_pools.extend([pool]));
    let later = w.write();
    assert_eq!([earlier, later].map(|tid| w.sent_to(tid)), [None, None]);

    w.out.clear();
    for _ in [earlier, later] {
        w.o.on_newest_epoch(w.now, w.o.epoch(), &mut w.m, &mut w.out, &mut w.fx);
    }
    let has_no_pool = |event: &&ObjecterEvent| {
        matches!(event, ObjecterEvent::Done { result: Err(OpFailure::NoSuchPool), .. })
    };
    assert_eq!(w.out.iter().filter(has_no_pool).count(), 2);
}

#[test]
fn an_objecter_may_be_used_where_panics_are_caught() {
    let objecter = World::with_map().o;
    assert_eq!(std::panic::catch_unwind(|| objecter.pending()).ok(), Some(0));
    assert_eq!(std::panic::catch_unwind(move || objecter.pending()).ok(), Some(0));
}
