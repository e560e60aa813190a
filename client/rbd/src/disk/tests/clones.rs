//! Copy-ups, and the use of a parent's object map.

use super::*;
use futures_util::future::{join, join_all};

const OWN: &str = "data.0000000000000000";
const INHERITED: &str = "parent.0000000000000000";

/// A clone whose parent has only its first object, which is full of sevens.
fn clone() -> Store {
    let objects = [(INHERITED.into(), vec![7; OBJECT])].into();
    Store { parent: true, parent_map: Some(vec![1, 0, 0, 0, 0, 0, 0, 0]), objects, ..Store::new() }
}

fn requests<T>(world: &World<T>, prefix: &str) -> usize {
    world.store.borrow().requests.iter().filter(|name| name.starts_with(prefix)).count()
}

/// Writes ones to the first `count` bytes, with a request for each.
async fn write_together(disk: &Disk<Port>, count: u64) -> Vec<Result<(), IoError>> {
    join_all((0..count).map(|at| disk.write(at, vec![1].into()))).await
}

#[test]
fn writes_in_flight_share_one_copy_up() {
    // Of 70 writes, 64 fit into the request.
    for (is_old_osd, count, expected) in
        [(false, 8, (1, 0)), (true, 8, (2, 1)), (false, 70, (7, 0))]
    {
        let mut store = clone();
        store.failing.extend(is_old_osd.then_some(("copy-from", -22)));
        let mut world = World::new(store, move |disk| async move {
            let results = write_together(&disk, count as u64).await;
            disk.close().await;
            results
        });
        assert_eq!(world.run().result, Some(vec![Ok(()); count]));
        assert_eq!((requests(&world, OWN), requests(&world, INHERITED)), expected);
        let store = world.store.borrow();
        assert!(store.objects[OWN] == [vec![1; count], vec![7; OBJECT - count]].concat());
        assert_eq!(store.map[0], 1);
    }
}

#[test]
fn a_failed_copy_up_fails_all_waiters_and_loses_nothing() {
    let mut store = clone();
    store.failing.insert("copy-from", -5);
    let mut world = World::new(store, |disk| async move {
        (write_together(&disk, 70).await, disk.read(0, 70).await)
    });
    let failed = vec![Err(Failure::Errno(-5).into()); 70];
    assert_eq!(world.run().result, Some((failed, Ok(vec![7; 70].into()))));
    assert_eq!((requests(&world, OWN), world.store.borrow().map[0]), (2, 2));
}

#[test]
fn a_copy_up_keeps_what_another_client_has_written() {
    let mut world = World::new(Store { features: 0, ..clone() }, |disk| async move {
        write_together(&disk, 2).await
    });
    world.holds = |question| matches!(question, Question::Request(Request::Op(spec)) if spec.ops[0].code == OpCode::CREATE);
    world.run().store.borrow_mut().objects.insert(OWN.into(), vec![9; 3]);
    world.holds = |_| false;
    assert_eq!(world.run().store.borrow().objects[OWN], [1, 1, 9]);
}

#[test]
fn copy_ups_in_flight_are_bounded() {
    let store = Store { order: 25, parent_map: Some(vec![1; 8]), ..clone() };
    let mut world = World::new(store, |disk| async move {
        let large = (0..2).map(|_| disk.write(0, vec![1; 3 << 20].into()));
        join(join_all(large), join_all((1..8).map(|object| disk.write(object << 25, "x".into()))))
            .await
    });
    world.holds = writes_data;
    let sizes = world.run().open.iter().filter_map(|(_, question)| match question {
        Question::Request(Request::Op(spec)) => Some(spec.ops.len()),
        _ => None,
    });
    assert_eq!(Vec::from_iter(sizes), [4, 4], "two copy-ups, each with one write");
}

#[test]
fn a_read_does_not_wait_for_a_copy_up() {
    let mut world = World::new(clone(), |disk| async move {
        let read = async {
            disk.image().await?.pool.cluster.sleep(RETRY).await;
            disk.read(9, 1).await
        };
        match select(pin!(disk.write(0, "x".into())), pin!(read)).await {
            Either::Left(_) => unreachable!("the write is held"),
            Either::Right((data, _)) => data,
        }
    });
    world.holds = |question| writes_data(question) || matches!(question, Question::Sleep(_));
    world.run().holds = writes_data;
    assert_eq!(world.run().result, Some(Ok(vec![7].into())));
}

#[test]
fn requests_for_an_existing_object_are_in_flight_together() {
    for parent in [false, true] {
        let mut world =
            World::new(Store { parent, map: vec![1; 8], ..clone() }, |disk| async move {
                join(write_together(&disk, 8), disk.read(9, 1)).await
            });
        world.holds = writes_data;
        assert_eq!(
            world.run().open.iter().filter(|(_, question)| writes_data(question)).count(),
            9
        );
    }
}

#[test]
fn a_trim_copies_nothing_up_but_a_discard_zeroes() {
    for features in [0, Store::new().features] {
        let mut world = World::new(Store { features, ..clone() }, |disk| async move {
            disk.trim(0, 1).await?;
            disk.discard(1, 1).await?;
            disk.trim(2, 1).await?;
            disk.read(0, 4).await
        });
        assert_eq!(world.run().result, Some(Ok(vec![7, 0, 0, 7].into())));
    }
}

#[test]
fn only_a_valid_map_spares_the_parent_a_read() {
    for (flags, expected) in [(0, 1), (features::flag::OBJECT_MAP_INVALID, 8)] {
        let mut world =
            World::new(Store { flags, ..clone() }, |disk| async move { disk.read(0, SIZE).await });
        assert_eq!(requests(world.run(), "parent."), expected);
    }
}

#[test]
fn a_busy_reader_takes_only_a_free_lock() {
    for is_free in [true, false] {
        let mut store = clone();
        store.locks.extend((!is_free).then(|| (HEADER.into(), (OTHER, "auto 7".into()))));
        let mut world = World::new(store, |disk| async move {
            for _ in 0..600 {
                assert_eq!(disk.read(0, 1).await, Ok(vec![7].into()));
            }
            disk.has_lock()
        });
        assert_eq!(world.run().result, Some(is_free));
        assert!(if is_free { requests(&world, OWN) < 80 } else { requests(&world, OWN) == 600 });
    }
}

#[test]
fn a_fenced_change_that_loses_its_permit_reads_the_parent_once() {
    use std::task::{Context, Poll};
    /// It lapses for a moment after each read of the parent.
    struct Impatient {
        store: Rc<RefCell<Store>>,
        reads: std::cell::Cell<usize>,
    }
    impl Permit for Impatient {
        fn poll_permit(&self, _: &mut Context<'_>) -> Poll<bool> {
            let reads =
                self.store.borrow().requests.iter().filter(|name| *name == INHERITED).count();
            if self.reads.replace(reads) == reads { Poll::Ready(reads <= 1) } else { Poll::Pending }
        }
    }
    let store = Rc::new(RefCell::new(Store { features: 0, ..clone() }));
    let permit = Rc::new(Impatient { store: store.clone(), reads: 0.into() });
    let mut world = World::new(Store::new(), |disk| async move {
        disk.fenced(permit).write(0, vec![1].into()).await?;
        assert!(disk.open.0.copy_ups.kept(0).is_none());
        disk.read(0, 2).await
    });
    world.store = store;
    assert_eq!(world.run().result, Some(Ok(vec![1, 7].into())));
}

#[test]
fn the_data_kept_for_fenced_changes_is_bounded() {
    let mut world = World::new(clone(), |disk| async move {
        let data =
            read::ParentData::read(&disk.open, &disk.open.0.header.cached(), 0).await.unwrap();
        (0..3).for_each(|object| disk.open.0.copy_ups.keep(object, 32 << 20, &data));
        [0, 1, 2].map(|object| disk.open.0.copy_ups.kept(object).is_some())
    });
    assert_eq!(world.run().result, Some([true, true, false]));
}

#[test]
fn a_clone_with_a_key_of_its_own_gets_nothing_of_its_parent() {
    let context = SnapContext { seq: 3, snaps: vec![3] };
    let mut store = Store { context, map: vec![1, 0, 0, 0, 0, 0, 0, 0], ..clone() };
    store.objects.insert(OWN.into(), b"RBDL\xba\xbe\0\x01".into());
    let mut world = World::new(store, |disk| async move {
        let flatten = disk.open.perform(&messages::Operation::Flatten, &|_, _| ()).await;
        [flatten.map(drop), crate::resize::resize_on(&disk, 0, true).await]
    });

    let refused = Err(crate::Error::Io(IoError::Features(crate::error::OWN_KEY)));
    assert_eq!(world.run().result, Some([refused.clone(), refused]));
}

#[test]
fn a_parent_whose_snapshot_is_gone_does_not_show() {
    let mut world =
        World::new(Store { features: 0, ..clone() }, |disk| async move { disk.read(0, 1).await });
    world.holds = |question| matches!(question, Question::Request(Request::Op(spec)) if spec.name == INHERITED);
    {
        // The clone is flattened, and the read of the removed snapshot finds the parent's head.
        let mut store = world.run().store.borrow_mut();
        store.parent = false;
        store.failing.insert("rbd.snapshot_get", -2);
        store.objects = [(OWN.into(), vec![7]), (INHERITED.into(), vec![9])].into();
    }
    world.holds = |_| false;
    assert_eq!(world.run().result, Some(Ok(vec![7].into())));
}
