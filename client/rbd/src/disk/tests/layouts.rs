//! Requests with very many stripe units or objects.

use super::*;

#[test]
fn a_striped_request_has_one_operation_for_each_object() {
    let store = Store { features: features::STRIPING, ..Store::new() };
    let mut world = World::new(store, |disk| async move {
        let mut data = Vec::from_iter((0..3 * OBJECT).map(|i| (i % 251) as u8));
        disk.write(100, data.clone().into()).await.unwrap();
        disk.discard(700, 5000).await.unwrap();
        data[600..5600].fill(0);
        data.resize(SIZE as usize - 100, 0);
        assert_eq!(disk.read(100, SIZE - 100).await.unwrap(), data);
    });
    world.holds = |question| match question {
        Question::Request(Request::Op(spec)) => writes_data(question) && spec.ops.len() > 2,
        _ => false,
    };
    assert_eq!(world.run().result, Some(()));
}

#[test]
fn a_long_discard_changes_its_objects_in_batches() {
    const OBJECTS: usize = 2500;
    let store = Store { features: 0, map: vec![0; OBJECTS], ..Store::new() };
    let mut world =
        World::new(store, |disk| async move { disk.discard(0, (OBJECTS * OBJECT) as u64).await });
    world.holds = writes_data;
    assert_eq!(world.run().open.iter().filter(|(_, question)| writes_data(question)).count(), 1024);

    world.holds = |_| false;
    assert_eq!(world.run().result, Some(Ok(())));
    let requests = &world.store.borrow().requests;
    assert_eq!(requests.iter().filter(|name| name.starts_with("data.")).count(), OBJECTS);
}
