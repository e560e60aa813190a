//! Errors of the cluster that pass.

use super::*;

#[test]
fn a_disk_works_again_after_a_denial() {
    let mut world = World::new(Store::new(), |disk| async move {
        let (cluster, mut results) =
            (disk.open.0.header.cached()[0].pool.cluster.clone(), Vec::new());
        for _ in 0..20 {
            results.push(disk.write(0, "x".into()).await);
            cluster.sleep(RETRY).await;
        }
        results.dedup();
        results
    });
    world.holds = |question| matches!(question, Question::Sleep(_));
    world.run().store.borrow_mut().failing.insert("lock.", EPERM);
    world.hear(Heard::Lost { errno: EPERM });
    // Only the writer wakes, which has slept first.
    let sleeper = world.open.iter().position(|(_, question)| (world.holds)(question));
    let (asked, _) = world.open.remove(sleeper.unwrap());
    world.procedure.step(UTime::default(), [(asked, Answer::Woken)], &mut world.open);
    world.run().store.borrow_mut().failing.clear();
    world.log();
    world.holds = |_| false;
    assert_eq!(world.run().result, Some(vec![Ok(()), Err(Failure::Errno(EPERM).into()), Ok(())]));
    // The lock names the old watch, so it is taken again.
    let log = world.log();
    let locks = log.iter().filter(|line| line.ends_with(HEADER));
    assert_eq!(Vec::from_iter(locks), ["unlock rbd_header.id", "lock rbd_header.id"]);
}
