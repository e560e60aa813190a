//! Two writable handles of one client, which cannot fence each other.

use super::*;

#[test]
fn a_handle_waits_for_another_of_its_client_whose_watch_has_expired() {
    const LATER: Duration = Duration::from_secs(77);
    let mut world = World::new(Store::new(), |first| async move {
        let write_by_second = async {
            let pool = first.image().await?.pool.clone();
            pool.cluster.sleep(LATER).await;
            Disk::open(&pool, ImageRef::Id("id")).await?.write(0, "x".into()).await
        };
        futures_util::future::join(first.discard(0, OBJECT as u64), write_by_second).await
    });
    world.store.borrow_mut().map[0] = 1;
    world.holds = |question| writes_data(question) || matches!(question, Question::Sleep(_));
    world.run().hear(Heard::Lost { errno: types::errno::ENOTCONN });
    world.store.borrow_mut().watch = WatchId(2);
    world.holds = |question| writes_data(question) || matches!(question, Question::Sleep(RETRY));
    assert_eq!(world.run().store.borrow().locks[HEADER].1, "auto 1");

    world.store.borrow_mut().watch = WatchId(3);
    world.holds = |_| false;
    assert_eq!(world.run().result, Some((Ok(()), Ok(()))));
    assert_eq!(world.store.borrow().map[0], 1);
}

#[test]
fn a_handle_breaks_the_lock_that_a_closed_one_of_its_client_has_left() {
    let mut world = World::new(Store::new(), |first| async move {
        let pool = first.image().await?.pool.clone();
        first.write(0, "x".into()).await?;
        first.close().await;
        pool.cluster.sleep(RETRY).await;
        Disk::open(&pool, ImageRef::Id("id")).await?.write(0, "y".into()).await
    });
    world.store.borrow_mut().failing.insert("lock.unlock", EPERM);
    world.holds = |question| matches!(question, Question::Sleep(_));
    assert_eq!(world.run().store.borrow().locks[HEADER].1, "auto 1");

    world.store.borrow_mut().watch = WatchId(2);
    world.holds = |_| false;
    assert_eq!(world.run().result, Some(Ok(())));
    assert!(!world.log().iter().any(|line| line.contains("blocklist")));
}

#[test]
fn a_handle_breaks_the_lock_of_a_lost_one_of_its_client() {
    let mut world = World::new(Store::new(), |first| async move {
        let pool = first.image().await?.pool.clone();
        first.write(0, "x".into()).await?;
        pool.cluster.sleep(RETRY).await;
        Disk::open(&pool, ImageRef::Id("id")).await?.locked(async |_| Ok::<_, IoError>(())).await
    });
    world.holds = |question| matches!(question, Question::Sleep(_));
    world.run().hear(Heard::Lost { errno: types::errno::EBLOCKLISTED });
    let sleeper = world.open.iter().position(|(_, it)| matches!(it, Question::Sleep(RETRY)));
    let (asked, _) = world.open.remove(sleeper.unwrap());
    world.store.borrow_mut().watch = WatchId(2);
    world.procedure.step(UTime::default(), [(asked, Answer::Woken)], &mut world.open);
    assert_eq!(world.run().result, Some(Ok(())));
}
