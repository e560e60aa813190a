//! The store takes a step only in the turns that concern it.

use crate::common::name;
use crate::world::World;
use seastore::*;
use std::time::Duration;
use types::Instant;

#[test]
fn a_step_follows_writes_and_periods_but_not_lookups_or_the_start_of_a_read() {
    let mut world = World::new(64 << 20, 1 << 20);
    let write = TxnOp::Write { o: name(1), offset: 0, data: vec![1; 4096].into() };
    world.store.submit(vec![write].into(), 1).unwrap();
    assert!(world.store.needs_step());
    world.run();

    let (store, mut fx) = (&mut world.store, Vec::new());
    let now = Instant::ZERO + Duration::from_secs(1000);
    store.on_time(now);
    store.end_of_turn(&mut fx);
    store.stat(&name(1)).unwrap();
    assert!(matches!(store.read(&name(1), 0, 4096, 2, &mut fx), Ok(ReadStart::Pending)));
    store.take_events(&mut Vec::new());
    store.take_broker_message();
    store.on_time(now + Duration::from_millis(1));
    assert!(!store.needs_step());

    store.on_time(now + Duration::from_secs(1));
    assert!(store.needs_step());
}
