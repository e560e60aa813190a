//! Marking ahead. The store checks at each request that a crash would hide no object.

use super::*;
use crate::calls::object_map::State;
use rbd_format::object_map::PER_BLOCK;
use std::future::pending;
use std::ops::Range;

const BURST: u64 = 128;
const ABSENT: u8 = State::Absent as u8;
const EXISTS: u8 = State::Exists as u8;
const PENDING: u8 = State::Pending as u8;

fn thin(objects: u64) -> Store {
    Store { map: vec![ABSENT; objects as usize], checks_map: true, ..Store::new() }
}

fn sleeps(question: &Question) -> bool {
    matches!(question, Question::Sleep(_))
}

async fn write_each(disk: &Disk<Port>, objects: impl IntoIterator<Item = u64>) {
    for object in objects {
        disk.write(object * disk.object_bytes(), "x".into()).await.unwrap();
    }
}

/// An open image after writes to `objects`, in which no time has passed.
fn written(store: Store, objects: Range<u64>) -> World<()> {
    let mut world = World::new(store, |disk| async move {
        write_each(&disk, objects).await;
        pending().await
    });
    world.holds = sleeps;
    world.run();
    world
}

fn is_exact(store: &Store) -> bool {
    let mut listed = store.map.iter().enumerate().filter(|(_, state)| **state != ABSENT);
    listed.all(|(at, state)| {
        *state == EXISTS && store.objects.contains_key(&format!("data.{at:016x}"))
    })
}

#[test]
fn first_writes_update_the_map_once_for_each_block() {
    for tib in [1, 16] {
        let (count, writes) = (tib << 18, 1000);
        let mut world = World::new(Store { order: 22, ..thin(count) }, move |disk| async move {
            write_each(&disk, (0..writes).map(|index| index * (PER_BLOCK + 1) % count)).await;
            disk.close().await;
        });
        world.holds = sleeps;
        assert!(world.run().result.is_some());
        let (store, blocks) = (world.store.borrow(), count / PER_BLOCK);
        let to_map = store.requests.iter().filter(|name| *name == MAP).count() as u64;
        // The other three lock, load and unlock the map.
        assert_eq!(to_map, BURST + blocks + blocks / 16 + 3, "{tib} TiB");
        assert!(is_exact(&store));
    }
}

#[test]
fn the_map_is_exact_after_a_burst_and_for_the_next_owner() {
    let request = Message::Request(ClientId { client: OTHER, watch: 1 });
    for message in [Some(request), None] {
        let mut world = written(thin(203), 0..150);
        assert_eq!(world.store.borrow().map[BURST as usize..], [PENDING; 75]);
        match message {
            Some(message) => world.hear_message(message),
            None => {
                world.now.sec = 10;
                world.holds = |_| false;
            }
        }
        assert!(is_exact(&world.run().store.borrow()));
    }
}

#[test]
fn a_maintenance_operation_finds_an_exact_map() {
    let mut world = World::new(thin(200), |disk| async move {
        write_each(&disk, 0..150).await;
        disk.open.0.lock.paused(async |_| pending::<Result<(), _>>().await).await
    });
    world.holds = sleeps;
    assert!(is_exact(&world.run().store.borrow()));
}

#[test]
fn neither_a_discard_nor_a_flush_hides_a_later_write() {
    let mut world = World::new(thin(200), |disk| async move {
        write_each(&disk, 0..150).await;
        disk.discard(0, 150 << ORDER).await.unwrap();
        write_each(&disk, [0, 149]).await;
        let image = disk.image().await.unwrap();
        futures_util::future::join(disk.open.0.map.flush(&image), write_each(&disk, [1, 2])).await;
    });
    world.holds = sleeps;
    assert!(world.run().result.is_some());
}

#[test]
fn nothing_is_marked_ahead_within_the_parent_overlap() {
    let world = written(Store { parent: true, ..thin(200) }, 9..150);
    assert_eq!(world.store.borrow().map[..9], [[ABSENT; 8].as_slice(), &[PENDING]].concat());
}

#[test]
fn nothing_is_marked_ahead_on_osds_that_lack_the_method() {
    let mut store = thin(200);
    store.failing.extend([("rbd.object_map_mark_ahead", -95)]);
    let world = written(store, 0..150);
    let store = world.store.borrow();
    assert!(is_exact(&store));
    assert_eq!((store.map[149], store.flags), (EXISTS, 0));
}

#[test]
fn a_copy_up_waits_for_one_update_of_the_map_if_the_osds_mark_ahead() {
    // The others lock and load the map, and ask for the method.
    for (has_method, requests, stored) in [(true, 8 + 3, PENDING), (false, 2 * 8 + 3, EXISTS)] {
        let mut store = Store { parent: true, ..thin(8) };
        store.failing.extend((!has_method).then_some(("rbd.object_map_mark_ahead", -95)));
        let mut world = written(store, 0..8);
        let to_map = world.store.borrow().requests.iter().filter(|name| *name == MAP).count();
        assert_eq!((to_map, world.store.borrow().map.clone()), (requests, vec![stored; 8]));

        world.holds = |_| false;
        assert!(is_exact(&world.run().store.borrow()));
    }
}

#[test]
fn the_next_owner_finds_a_clones_copy_ups_and_records_none_as_absent() {
    let mut crashed = written(Store { parent: true, ..thin(8) }, 0..4).store.replace(Store::new());
    crashed.map[5] = PENDING;
    let mut world = written(crashed, 0..1);
    world.holds = |_| false;
    let expected = [EXISTS, EXISTS, EXISTS, EXISTS, ABSENT, PENDING, ABSENT, ABSENT];
    assert_eq!(world.run().store.borrow().map, expected);
}

#[test]
fn the_next_owner_looks_up_what_a_crash_has_left() {
    let crashed = written(thin(200), 0..150).store.replace(Store::new());
    let mut world = written(crashed, 160..161);
    assert!(!is_exact(&world.store.borrow()));
    world.holds = |_| false;
    assert!(is_exact(&world.run().store.borrow()));
}
