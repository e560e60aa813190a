//! Every order of events in a short scenario: three OSDs, writes in flight, one crash at any moment, and the interval
//! after it. Orders that lead to the same state are followed once.

use super::orders::{Order, settle};
use super::{Pg, World};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

fn fingerprint(w: &World) -> u64 {
    let wire: Vec<_> = w.wire.iter().filter(|(_, queue)| !queue.is_empty()).collect();
    let mut hasher = DefaultHasher::new();
    format!("{:?}", (&w.pgs, &w.disks, &w.pending, wire, &w.map, &w.map_requests, &w.acked))
        .hash(&mut hasher);
    hasher.finish()
}

/// All states that any order of messages, disk writes and replies of the monitor reaches from these, each with whether
/// nothing is in flight in it.
fn reachable(mut open: Vec<World>, mut visit: impl FnMut(World, bool)) -> usize {
    let mut seen = BTreeSet::new();
    while let Some(w) = open.pop() {
        if !seen.insert(fingerprint(&w)) {
            continue;
        }
        let (mut pick, mut among) = (0, 1);
        while pick < among {
            let order = Some(Order { other: Some((0, pick)), among: Vec::new() });
            let mut next = World { order, ..w.clone() };
            next.step();
            among = next.order.take().and_then(|order| order.among.first().copied()).unwrap_or(0);
            open.extend((among > 0).then_some(next));
            pick += 1;
        }
        visit(w, among == 0);
    }
    seen.len()
}

/// The worlds in which one OSD has just crashed, at any moment of this number of writes.
fn crashed(writes: u64) -> Vec<World> {
    let mut first = World::new(1, 2);
    // The last write changes an existing object, so that there are old contents to lose.
    first.write(writes);
    settle(&mut first, 1);
    (1..=writes).for_each(|write| first.write(write + super::OBJECTS));
    let mut all = Vec::new();
    reachable(vec![first], |w, _| {
        for osd in 0..3 {
            all.push(w.clone());
            all.last_mut().expect("just added").crash(osd);
        }
    });
    all
}

fn heal(mut w: World, osd: usize) {
    w.restart(osd);
    settle(&mut w, 3);
    assert!(w.is_clean(), "{}", w.shown());
    w.check(0);
}

fn absent(w: &World) -> usize {
    w.pgs.iter().position(Option::is_none).expect("one has crashed")
}

/// `EVERY_WRITES=2` is the long form.
#[test]
fn no_order_around_one_crash_loses_a_write() {
    let writes = std::env::var("EVERY_WRITES").map_or(1, |text| text.parse().expect("a number"));
    let states = reachable(crashed(writes), |w, is_end| {
        if is_end {
            assert!(w.pgs.iter().flatten().any(Pg::is_active), "two of three serve: {}", w.shown());
            let osd = absent(&w);
            heal(w, osd);
        }
    });
    println!("{states} states");
}

/// In each state of the peering after a crash, another OSD loses its disk. The PG must then serve with the remaining
/// copy.
#[test]
fn a_disk_that_dies_while_the_pg_peers_leaves_a_whole_copy() {
    reachable(crashed(1), |w, _| {
        let away = absent(&w);
        for lost in (0..3).filter(|osd| *osd != away) {
            let mut w = w.clone();
            w.crash(lost);
            w.replace(lost);
            settle(&mut w, 2);
            assert!(w.pgs.iter().flatten().any(Pg::is_active), "{}", w.shown());
            heal(w, away);
        }
    });
}
