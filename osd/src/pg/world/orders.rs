//! Scenarios of a few intervals, explored systematically. A replica crashes at each possible moment, and in each of
//! these runs every message, disk write and reply of the monitor overtakes the others once.

use super::World;

/// Chooses the next event among the pending ones: always the first, except at one choice.
#[derive(Debug, Default, Clone)]
pub(super) struct Order {
    /// The number of that choice, and the index of the event that it takes.
    pub other: Option<(usize, usize)>,
    /// The number of pending events at each choice so far.
    pub among: Vec<usize>,
}

impl Order {
    pub fn choose(&mut self, n: usize) -> usize {
        let at = self.among.len();
        self.among.push(n);
        self.other.filter(|(other, _)| *other == at).map_or(0, |(_, pick)| pick)
    }
}

pub(super) fn settle(w: &mut World, rounds: usize) {
    for _ in 0..rounds {
        while w.step() {}
        w.tick();
    }
}

/// `osd` crashes after `crash` steps, with two writes in flight. Another write arrives while it is away, and one more
/// is in flight when it returns. Returns the number of alternatives at each choice, and whether there was a step at
/// which to crash.
fn run(osd: usize, crash: usize, other: Option<(usize, usize)>) -> (Vec<usize>, bool) {
    let what = format!("osd.{osd} crashes after {crash} steps, {other:?}");
    let mut w = World::new(1, 2);
    w.order = Some(Order { other, ..Order::default() });
    w.write(1);
    w.write(2);
    let reached = (0..crash).all(|_| w.step());
    w.crash(osd);
    settle(&mut w, 3);
    w.write(3);
    settle(&mut w, 1);
    w.write(4);
    assert!(w.pgs.iter().flatten().any(super::Pg::is_active), "{what}: {}", w.shown());
    w.restart(osd);
    settle(&mut w, 12);
    assert!(w.is_clean(), "{what}: {}", w.shown());
    assert!(w.acked_count > 0, "{what}: two of three serve");
    w.check(crash as u64);
    (w.order.expect("it was set").among, reached)
}

/// osd.0 is the only OSD left, takes writes as soon as it serves, and crashes after `crash` steps. The others return
/// before it. The result is that of [`run`].
fn run_alone(crash: usize, other: Option<(usize, usize)>) -> (Vec<usize>, bool) {
    let what = format!("alone for {crash} steps, {other:?}");
    let mut w = World::new(1, 1);
    w.order = Some(Order { other, ..Order::default() });
    w.write(1);
    settle(&mut w, 1);
    w.crash(1);
    w.crash(2);
    let reached = (2..).take(crash).all(|id| {
        w.write(id);
        w.step()
    });
    w.crash(0);
    w.restart(1);
    w.restart(2);
    settle(&mut w, 3);
    w.write(1000);
    settle(&mut w, 1);
    w.restart(0);
    settle(&mut w, 12);
    assert!(w.is_clean(), "{what}: {}", w.shown());
    w.check(crash as u64);
    (w.order.expect("it was set").among, reached)
}

/// Its interval counts if it may have served in it.
#[test]
fn what_one_has_written_alone_is_waited_for() {
    for crash in 0..10 {
        let (among, _) = run_alone(crash, None);
        for (at, n) in among.into_iter().enumerate() {
            for pick in 1..n {
                run_alone(crash, Some((at, pick)));
            }
        }
    }
}

#[test]
fn no_order_near_the_usual_one_loses_a_write() {
    let mut worlds = 0;
    for osd in 0..3 {
        for crash in 0.. {
            let (among, reached) = run(osd, crash, None);
            worlds += 1;
            for (at, n) in among.into_iter().enumerate() {
                for pick in 1..n {
                    run(osd, crash, Some((at, pick)));
                    worlds += 1;
                }
            }
            if !reached {
                break;
            }
        }
    }
    assert!(worlds > 5_000, "{worlds}");
}
