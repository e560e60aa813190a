//! Worlds in which one chosen thing goes wrong.

mod leases;
mod moves;
mod outdated_block;
mod reads;
mod restores;
mod rules;

use super::*;
use crate::plan::plan_of;
use serde_json::json;

/// A clean cluster of three OSDs.
pub(super) fn clean(seed: u64, cores_max: u16, mons: usize) -> (Cluster, SharedReport) {
    let plan = Plan { osds: 3, size: 3, mons, shards: 2, cores_max, trims: false, ..plan_of(1) };
    let mut cluster = Cluster::new(seed, LogLevel::Error, &plan, &[]);
    let report = cluster.add_operator(&plan);
    cluster.world.run_for(Duration::from_secs(10));
    assert!(report.borrow().clean, "{}", report.borrow().last);
    (cluster, report)
}

#[test]
fn an_osd_that_no_monitor_reaches_gets_maps_from_its_peers() {
    for seed in 0..6 {
        let (mut c, report) = clean(seed, 2, 1);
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

/// Both replicas of some PGs miss more epochs than monitors keep for clients, and another OSD stays down.
#[test]
fn a_pg_does_not_wait_for_an_osd_that_never_had_it() {
    let plan = Plan { osds: 4, size: 2, mons: 1, trims: true, ..plan_of(1) };
    let mut c = Cluster::new(1, LogLevel::Error, &plan, &[]);
    let report = c.add_operator(&plan);
    assert!(c.run_until(HEAL_PATIENCE, |_| report.borrow().clean));
    // The OSDs store their maps meanwhile. These monitors keep only two epochs as a margin for that.
    c.world.run_for(Duration::from_secs(10));
    let hosts: Vec<ProcessId> = c.osds.iter().map(|osd| osd.host).collect();
    hosts.iter().for_each(|host| c.crash(*host));
    let down = json!({ "prefix": "osd down", "ids": ["0", "1", "2", "3"] });
    let flags = ["osd set", "osd unset"].map(|prefix| json!({ "prefix": prefix, "key": "noout" }));
    report.borrow_mut().orders.push_back(down);
    report.borrow_mut().orders.extend(flags.iter().cycle().take(100).cloned());
    assert!(c.run_until(HEAL_PATIENCE, |_| report.borrow().orders.is_empty()));
    c.away.insert(hosts[3], Instant::NEVER);
    c.restart_some(1);
    c.world.run_for(Duration::from_secs(30));
    let states = &report.borrow().last;
    assert!(states.contains("active+clean") && !states.contains("down"), "{states}");
}

#[test]
fn a_new_disk_is_not_turned_away_by_a_monitor_that_lags() {
    let (mut c, report) = clean(1, 1, 3);
    let [lags, others @ ..] = [0, 1, 2].map(|rank| c.mons[rank].host);
    c.world.cut.extend(others.iter().flat_map(|other| [(lags, *other), (*other, lags)]));
    c.lose_disk();
    let new = c.osds.iter().map(|osd| osd.host).find(|host| c.losses.keeps_down(*host)).unwrap();
    c.world.cut.extend(others.map(|other| (new, other)));
    for seconds in [30, 15] {
        c.replace(&report, 1);
        c.restart_some(1);
        c.world.run_for(Duration::from_secs(seconds));
    }
    assert!(c.world.is_running(new));
    c.world.cut.clear();
    c.world.run_for(Duration::from_secs(60));
    assert!(report.borrow().clean, "{}", report.borrow().last);
}

#[test]
fn clients_leave_a_monitor_that_has_lost_the_others() {
    let (mut c, _) = clean(1, 1, 3);
    let [alone, others @ ..] = [0, 1, 2].map(|rank| c.mons[rank].host);
    let host = c.world.add_host("client", Disk::new(0), None);
    let config =
        ClientConfig { monitors: vec![c.mons[0].addr.clone()], ..c.client_config("client") };
    c.world.start(host, objecter::ClientNode::new(config, [1; 32]));
    let epoch =
        |c: &Cluster| c.world.node::<objecter::ClientNode>(host).unwrap().map().unwrap().epoch;
    c.world.run_for(Duration::from_secs(1));
    let before = epoch(&c);
    c.world.cut.extend(others.iter().flat_map(|other| [(alone, *other), (*other, alone)]));
    c.crash(c.osds[0].host);
    c.world.run_for(Duration::from_secs(60));
    assert!(epoch(&c) > before);
}

#[test]
fn a_command_that_a_cut_has_delayed_does_not_undo_a_later_one() {
    for (seed, rank) in (0..3).flat_map(|seed| (0..3).map(move |rank| (seed, rank))) {
        let (mut c, report) = clean(seed, 1, 3);
        let [alone, others @ ..] = [0, 1, 2].map(|step| c.mons[(rank + step) % 3].host);
        c.world.cut.extend(others.iter().flat_map(|other| [(alone, *other), (*other, alone)]));
        let orders =
            ["osd set", "osd unset"].map(|prefix| json!({ "prefix": prefix, "key": "noout" }));
        report.borrow_mut().orders.extend(orders.clone());
        while report.borrow().done.last().is_none_or(|(order, _)| *order != orders[1]) {
            assert!(c.world.now() < Instant::ZERO + HEAL_PATIENCE, "seed {seed}: no answer");
            c.world.run_for(Duration::from_millis(100));
        }
        let flags = |c: &Cluster| {
            c.world.node::<mon::Monitor>(others[0]).unwrap().services().osd.map().flags
        };
        c.world.run_for(Duration::from_millis(500));
        let ordered = flags(&c);
        c.world.cut.clear();
        c.world.run_for(Duration::from_secs(20));
        assert_eq!(flags(&c), ordered, "seed {seed}, monitor {rank}");
    }
}

#[test]
fn a_rebuilt_monitor_that_is_removed_before_it_has_a_vote_ends() {
    let (mut c, report) = clean(1, 1, 3);
    let host = c.mons[0].host;
    c.lose_mon_store(host);
    while c.losses.keeps_down(host) {
        assert!(c.world.now() < Instant::ZERO + HEAL_PATIENCE, "it gets no state");
        c.replace(&report, 1);
        c.world.run_for(Duration::from_millis(10));
    }
    c.restart_some(1);
    report.borrow_mut().orders.push_back(json!({ "prefix": "mon rm", "name": "a" }));
    c.world.run_for(Duration::from_secs(5));
    assert_eq!(c.world.host(host).exit, Some(0));
}
