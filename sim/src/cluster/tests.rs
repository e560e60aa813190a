//! Worlds in which one chosen thing goes wrong.

use super::*;
use serde_json::json;

/// A clean cluster of three OSDs and one monitor.
fn clean(seed: u64, cores_max: u16) -> (Cluster, SharedReport) {
    let plan = Plan { osds: 3, size: 3, mons: 1, shards: 2, cores_max, trims: false, ..plan_of(1) };
    let mut cluster = Cluster::new(seed, LogLevel::Error, &plan, &[]);
    let report = cluster.add_operator(&plan);
    cluster.world.run_for(Duration::from_secs(10));
    assert!(report.borrow().clean, "{}", report.borrow().last);
    (cluster, report)
}

#[test]
fn an_osd_that_no_monitor_reaches_gets_maps_from_its_peers() {
    for seed in 0..6 {
        let (mut c, report) = clean(seed, 2);
        let (mon, osd) = (c.mons[0].host, c.osds[0].host);
        let newest =
            |c: &Cluster| c.world.node::<mon::Monitor>(mon).unwrap().services().osd.epoch();
        let before = newest(&c);
        c.world.cut.extend([(mon, osd), (osd, mon)]);
        report.borrow_mut().orders.push_back(json!({ "prefix": "osd set", "key": "noout" }));
        c.world.run_for(Duration::from_secs(5));
        assert!(newest(&c) > before);
        let cores = c.world.node::<Cores>(osd).unwrap().nodes();
        assert!(cores.iter().all(|core| core.epoch() == newest(&c)), "seed {seed}");
    }
}
