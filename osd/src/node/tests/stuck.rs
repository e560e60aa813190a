//! An OSD whose device or core is stuck, and one that probes its device.

use super::*;
use messenger::messages::peer::Heartbeat;

const SECOND: Duration = Duration::from_secs(1);

fn deaths(w: &World) -> Vec<bool> {
    w.marked_down.iter().map(|request| request.dead).collect()
}

#[test]
fn an_osd_whose_device_hangs_serves_nothing_until_it_has_booted_again() {
    for cores in [1, 2] {
        let mut w = World::new(cores);
        let first_boot = w.map.info[0].up_from;
        w.is_device_hung = true;
        w.send(1, 1, Op::write_full(pattern(7)));
        w.pass(5 * SECOND);
        assert!(deaths(&w).is_empty());
        w.pass(2 * SECOND);
        assert_eq!(deaths(&w), [true]);
        (0..PGS).for_each(|pg| w.send(10 + u64::from(pg), pg, Op::stat()));
        w.pass(10 * SECOND);
        assert_eq!((w.results(), w.map.info[0].up_from), (vec![], first_boot));

        w.is_device_hung = false;
        w.pass(4 * SECOND);
        assert!(
            w.map.info[0].up_from > first_boot && w.nodes.iter().all(|node| node.core.booted())
        );
        assert!(w.exits.is_empty());
    }
}

#[test]
fn an_osd_with_a_stuck_core_is_marked_down_and_keeps_its_leases() {
    let mut w = World::new(2);
    w.pass(SECOND);
    w.stuck_core = Some(1);
    w.pass(5 * SECOND);
    assert!(deaths(&w).is_empty());
    w.pass(4 * SECOND);
    assert!(!deaths(&w).is_empty() && !deaths(&w).contains(&true));
    assert!(w.errors[0].contains("one of its cores has not run"), "{:?}", w.errors);
}

/// The copy could otherwise land after a later write to the same block.
#[test]
fn a_write_waits_for_the_probe_that_has_copied_its_first_block() {
    let mut w = World::new(1);
    w.pass(6 * SECOND);
    w.is_device_hung = true;
    w.nodes[0].confirm(w.now, OsdId(1), Heartbeat { wants_probe: true, ..Heartbeat::default() });
    w.send(1, 0, Op::write_full(pattern(7)));
    w.pass(3 * SECOND);
    assert!(
        matches!(w.ios.make_contiguous(), [(_, Effect::Write { buf, .. })] if buf.len() == 4096)
    );
    w.is_device_hung = false;
    w.settle();
    assert_eq!(w.results(), [(1, 0)]);
}
