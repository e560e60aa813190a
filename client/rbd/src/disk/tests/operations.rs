//! Maintenance operations.

use super::*;

#[test]
fn a_shrink_uses_only_a_valid_map_and_announces_its_removals() {
    for flags in [0, features::flag::OBJECT_MAP_INVALID] {
        let mut world = World::new(Store::new(), |disk| async move {
            disk.write(0, "x".into()).await?;
            crate::resize::resize_on(&disk, 0, true).await
        });
        world.holds = writes_data;
        world.run().store.borrow_mut().flags = flags;
        world.holds = |question| matches!(question, Question::Request(Request::Op(spec)) if spec.ops[0].code == OpCode::DELETE);
        let removals =
            world.run().open.iter().filter(|(_, question)| writes_data(question)).count();
        assert_eq!(removals, if flags == 0 { 1 } else { 8 });
        assert_eq!(world.store.borrow().map[0], 2);
    }
}

#[test]
fn a_rollback_takes_the_lock_only_from_a_dead_owner() {
    for (cookie, expected) in [(7, Err(crate::Error::Locked)), (8, Ok(()))] {
        let (context, watchers) = (SnapContext { seq: 3, snaps: vec![3] }, vec![(OTHER, cookie)]);
        let mut store = Store { context, watchers, ..Store::new() };
        store.locks.insert(HEADER.into(), (OTHER, "auto 7".into()));
        let mut world =
            World::new(store, |disk| async move { crate::snapshot::rollback_on(&disk, "s").await });
        assert_eq!(world.run().result, Some(expected));
    }
}
