//! A new primary waits for the old one's lease, unless that process has ended.

use super::*;
use crate::probe::{Probe, names};
use messenger::messages::Op;
use objecter::{OpSpec, Request};

/// Disturbs osd.0, and returns whether it is down and whether all PGs take writes well before its lease has ended.
fn failover(seed: u64, disturb: impl FnOnce(&mut Cluster, ProcessId)) -> (bool, bool) {
    let (mut c, _) = clean(seed, 2, 1);
    let probe = Probe::start(&mut c).unwrap();
    let osd = c.osds[0].host;
    disturb(&mut c, osd);
    let write = |name: &String| {
        Request::Op(OpSpec::new(probe.pool, "", name, vec![Op::write_full("new".into())]))
    };
    probe.submit(names("object").iter().map(write));
    c.world.run_for(Duration::from_secs(2));
    let monitor = c.world.node::<mon::Monitor>(c.mons[0].host).unwrap();
    (monitor.services().osd.map().is_down(OsdId(0)), probe.left() == 0)
}

#[test]
fn no_write_waits_for_the_lease_of_a_killed_osd() {
    for seed in 0..3 {
        assert_eq!(failover(seed, |c, osd| c.world.kill(osd)), (true, true), "seed {seed}");
    }
}

#[test]
fn writes_wait_for_the_lease_of_an_osd_behind_a_firewall() {
    let reject = |c: &mut Cluster, osd| c.world.raise_firewall(osd, HEAL_PATIENCE);
    let outcomes = Vec::from_iter((0..12).map(|seed| failover(seed, reject)));
    assert!(outcomes.contains(&(true, false)) && !outcomes.contains(&(true, true)), "{outcomes:?}");
}
