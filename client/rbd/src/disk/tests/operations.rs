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
