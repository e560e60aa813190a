//! Chain replication, and a PG that serves while a target that it needs for `min_size` is recovered.

use super::orders::settle;
use super::*;

fn primary(w: &mut World) -> &mut Pg {
    w.pgs.iter_mut().flatten().find(|pg| pg.is_active()).expect("the PG is active")
}

fn chain() -> World {
    let mut w = World::new(1, 2);
    w.is_chain = true;
    w.remap();
    settle(&mut w, 2);
    w
}

#[test]
fn the_primary_of_a_chain_sends_a_write_once() {
    let mut w = chain();
    w.write(1);
    let links: Vec<_> =
        w.wire.iter().filter(|(_, queue)| !queue.is_empty()).map(|(link, _)| *link).collect();
    assert_eq!(links, [(0, 1)]);
    while w.step() {}
    assert_eq!(w.acked_count, 1);
    w.check(1);
}

#[test]
fn the_tail_replies_when_every_member_has_the_write_and_then_serves_it() {
    let mut w = chain();
    w.write(2);
    for link in [(0, 1), (1, 2)] {
        for (epoch, body) in w.wire.remove(&link).unwrap() {
            w.deliver(link.0, link.1 as usize, epoch, body);
        }
    }
    assert_eq!(w.tail_replies, [0; 0], "nothing is durable yet");
    // The primary hears from nobody.
    while w.step() {
        w.wire.retain(|(_, to), _| *to != 0);
    }
    assert_eq!((&w.tail_replies[..], w.acked_count), (&[2][..], 0));
    assert!(w.pgs[2].as_ref().unwrap().is_everywhere(&object_of(2)));
}

#[test]
fn the_tail_does_not_reply_without_the_acknowledgement_of_a_member() {
    for silent in [0, 1] {
        let mut w = chain();
        w.write(2);
        while w.step() {
            let to_tail = w.wire.entry((silent, 2)).or_default();
            to_tail.retain(|(_, body)| !matches!(body, Body::RepAck(_)));
        }
        assert_eq!((w.tail_replies.len(), w.acked_count), (0, 1), "osd.{silent}");
    }
}

#[test]
fn a_write_that_is_lost_between_two_replicas_is_sent_directly() {
    let mut w = chain();
    w.write(1);
    for (epoch, body) in w.wire.remove(&(0, 1)).unwrap() {
        w.deliver(0, 1, epoch, body);
    }
    assert_eq!(w.wire.remove(&(1, 2)).unwrap().len(), 1);
    for (second, acked) in [(200, 0), (201, 0), (202, 1)] {
        while w.step() {}
        let (map, mut fx) = (w.map.clone(), Vec::new());
        primary(&mut w).handle(Instant(second * 1_000_000_000), &map, Input::Tick, &mut fx);
        w.perform(0, fx);
        while w.step() {}
        assert_eq!(w.acked_count, acked, "at {second} s");
    }
    w.check(1);
}

/// osd.1 has missed this many writes, or has a new disk, and osd.2 is gone. Returns when osd.0 has become active.
pub(super) fn short_of_min_size(seed: u64, writes: u64, has_new_disk: bool) -> World {
    let mut w = World::new(seed, 2);
    w.counts_targets = true;
    w.crash(1);
    settle(&mut w, 2);
    for write_id in 1..=writes {
        w.write(write_id);
        while w.step() {}
    }
    settle(&mut w, 2);
    w.crash(2);
    if has_new_disk {
        w.replace(1)
    } else {
        w.restart(1)
    }
    while !w.pgs.iter().flatten().any(Pg::is_active) {
        assert!(w.step(), "seed {seed}: {}", w.shown());
    }
    w
}

/// [`World::perform`] checks at each acknowledgement that two disks have the write.
#[test]
fn a_write_waits_for_the_recovery_of_its_object_and_not_of_the_others() {
    let last = (1..=OBJECTS).max_by_key(|write_id| object_of(*write_id)).unwrap();
    let mut early = 0;
    for seed in 0..20 {
        let mut w = short_of_min_size(seed, OBJECTS, seed % 2 == 1);
        assert_eq!(primary(&mut w).mapping().shortfall(), 1);
        w.write(last + OBJECTS);
        while w.acked_count == OBJECTS as usize {
            assert!(w.step(), "seed {seed}: {}", w.shown());
        }
        early += usize::from(w.disks[1].objects.len() < OBJECTS as usize);
        w.restart(2);
        settle(&mut w, 20);
        assert!(w.is_clean(), "seed {seed}: {}", w.shown());
        w.check(seed);
    }
    assert_eq!(early, 20, "writes that were acknowledged before the recovery ended");
}

/// More writes than the log keeps, so that a new disk needs a backfill.
const MANY: u64 = 2 * OBJECTS;

#[test]
fn no_write_starts_while_the_second_copy_is_backfilled() {
    let mut w = short_of_min_size(1, MANY, true);
    let since = primary(&mut w).since();
    w.write(MANY + 1);
    while w.pgs[0].as_ref().unwrap().since() == since {
        assert_eq!(primary(&mut w).log().head().version, MANY);
        assert!(w.step(), "{}", w.shown());
    }
    settle(&mut w, 2);
    w.write(MANY + 1);
    settle(&mut w, 2);
    assert_eq!(w.acked_count, MANY as usize + 1);
}

/// A backfill target cannot take over, so a write that only it and the lost disk had would be gone.
#[test]
fn acknowledged_writes_survive_the_loss_of_the_only_complete_replica() {
    for seed in 0..SEEDS {
        let mut w = short_of_min_size(seed, MANY, true);
        (1..=OBJECTS).for_each(|n| w.write(MANY + n));
        w.steps(200);
        w.crash(0);
        w.replace(0);
        w.restart(2);
        settle(&mut w, 40);
        assert!(w.is_clean(), "seed {seed}: {}", w.shown());
        w.check(seed);
    }
}
