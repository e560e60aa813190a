//! Worlds in which all monitors are restored from a backup that lacks the pool `payroll`.

use super::*;
use serde_json::Value;

struct Restore {
    c: Cluster,
    report: SharedReport,
    backup: Vec<mon::kv::KvMap>,
}

fn create(pool: &str) -> Value {
    json!({ "prefix": "osd pool create", "pool": pool, "pg_num": 4 })
}

fn leader(c: &Cluster) -> Option<&mon::services::Services> {
    let running = c.mons.iter().filter_map(|mon| c.world.node::<mon::Monitor>(mon.host));
    running.map(mon::Monitor::services).find(|s| s.mon.leads())
}

fn has_check(c: &Cluster, code: &str) -> bool {
    leader(c).is_some_and(|s| mon::health::checks(s).iter().any(|check| check.code == code))
}

impl Restore {
    /// The first `stale` OSDs stop before the backup.
    fn new(seed: u64, mons: usize, osds: u32, stale: usize) -> Self {
        let plan = Plan { osds, size: 3, mons, cores_max: 1, trims: false, ..plan_of(1) };
        let mut c = Cluster::new(seed, LogLevel::Error, &plan, &[]);
        let report = c.add_operator(&plan);
        assert!(c.run_until(HEAL_PATIENCE, |_| report.borrow().clean));
        (0..stale).for_each(|index| c.crash(c.osds[index].host));
        c.world.run_for(Duration::from_secs(10));
        let backup =
            c.mons.iter().map(|mon| c.world.hosts[mon.host.0 as usize].kv.clone()).collect();
        let mut this = Self { c, report, backup };
        this.order([create("payroll")]);
        this.c.world.run_for(Duration::from_secs(10));
        this
    }

    fn order(&mut self, orders: impl IntoIterator<Item = Value>) {
        let report = &self.report;
        report.borrow_mut().orders.extend(orders);
        let count = report.borrow().done.len() + report.borrow().orders.len();
        assert!(self.c.run_until(HEAL_PATIENCE, |_| report.borrow().done.len() >= count));
    }

    /// Restores and starts the monitors. The operator begins anew, as the `ceph` command does.
    fn restore(&mut self, stops_osds: bool) {
        let c = &mut self.c;
        let operators =
            c.world.hosts.iter().enumerate().filter(|(_, host)| host.name == "operator");
        let mut stopped: Vec<ProcessId> = operators.map(|(id, _)| ProcessId(id as _)).collect();
        stopped.extend(c.osds.iter().map(|osd| osd.host).filter(|_| stops_osds));
        stopped.into_iter().for_each(|host| c.crash(host));
        (0..c.mons.len()).for_each(|index| c.crash(c.mons[index].host));
        for (index, store) in self.backup.iter().enumerate() {
            c.world.host(c.mons[index].host).kv = store.clone();
            c.start_mon(index);
        }
        self.report = c.add_operator(&Plan { osds: c.osds.len() as u32, ..plan_of(1) });
    }

    /// Makes more epochs than the OSDs are ahead.
    fn toggle_flags(&mut self) {
        let toggle =
            |n: usize| json!({ "prefix": (["osd set", "osd unset"][n % 2]), "key": "noout" });
        self.order((0..20).map(toggle));
    }

    fn pools(&self) -> Vec<(i64, &str)> {
        let names = &leader(&self.c).expect("a monitor leads").osd.map().pool_names;
        names.iter().map(|(id, name)| (id.0, name.as_str())).collect()
    }

    fn assert_recovers(&mut self, what: &str) {
        let report = self.report.clone();
        let has_guests =
            |c: &Cluster| leader(c).is_some_and(|s| s.osd.map().pool_id("guests").is_some());
        assert!(self.c.run_until(HEAL_PATIENCE, has_guests), "{what}");
        assert_eq!(self.pools(), [(1, POOL), (2, "payroll"), (3, "guests")], "{what}");
        self.c.world.run_for(Duration::from_secs(2));
        let is_clean = self.c.run_until(HEAL_PATIENCE, |_| report.borrow().clean);
        assert!(
            is_clean && !has_check(&self.c, "OSD_OTHER_HISTORY"),
            "{what}: {}",
            report.borrow().last
        );
    }
}

#[test]
fn restored_monitors_take_the_maps_of_running_osds() {
    for (seed, mons) in [(0, 1), (1, 3), (2, 5)] {
        let mut r = Restore::new(seed, mons, 3, 0);
        r.restore(false);
        r.report.borrow_mut().orders.push_back(create("guests"));
        r.assert_recovers(&format!("{mons} monitors"));
    }
}

#[test]
fn epochs_that_monitors_make_before_any_osd_starts_are_dropped() {
    for (seed, mons, stale) in [(0, 1, 0), (1, 3, 0), (2, 3, 1)] {
        let mut r = Restore::new(seed, mons, 4, stale);
        r.restore(true);
        r.toggle_flags();
        r.order([crate::check::monitors::fence()]);
        r.report.borrow_mut().orders.push_back(create("guests"));
        r.c.world.run_for(Duration::from_secs(30));
        assert!(has_check(&r.c, "MON_MAP_UNCONFIRMED"));
        // An OSD that is as old as the backup follows the monitors, and must not hide the others' history.
        (0..stale).for_each(|index| r.c.start_osd(index));
        r.c.world.run_for(Duration::from_secs(5));
        r.c.restart_some(1);
        r.assert_recovers(&format!("seed {seed}"));
        assert_eq!(leader(&r.c).unwrap().osd.map().blocklist.len(), 1);
    }
}

#[test]
fn a_history_that_has_been_used_is_kept_and_a_second_restore_drops_it() {
    let mut r = Restore::new(0, 3, 5, 2);
    r.restore(true);
    (0..2).for_each(|index| r.c.start_osd(index));
    r.order([create("other")]);
    r.c.restart_some(1);
    r.c.world.run_for(Duration::from_secs(30));
    assert!(has_check(&r.c, "OSD_OTHER_HISTORY"));
    assert_eq!(r.pools(), [(1, POOL), (2, "other")]);
    assert_eq!(leader(&r.c).unwrap().osd.map().up_osd_count(), 2);

    r.restore(true);
    (2..5).for_each(|index| r.c.start_osd(index));
    r.order([json!({ "prefix": "osd down", "ids": ["0", "1"] })]);
    r.c.world.run_for(Duration::from_secs(10));
    r.order([json!({ "prefix": "osd down", "ids": ["0", "1"] })]);
    r.c.world.run_for(Duration::from_secs(10));
    r.c.restart_some(1);
    r.c.world.run_for(Duration::from_secs(10));
    assert_eq!(r.pools(), [(1, POOL), (2, "payroll")]);
    let map = leader(&r.c).unwrap().osd.map();
    assert_eq!(map.osds().filter(|osd| !map.is_up(*osd)).collect::<Vec<_>>(), [OsdId(0), OsdId(1)]);
    assert!(has_check(&r.c, "OSD_OTHER_HISTORY"));
    r.order(
        [0, 1].map(|id| json!({ "prefix": "osd destroy", "id": id, "yes_i_really_mean_it": true })),
    );
    assert!(!has_check(&r.c, "OSD_OTHER_HISTORY"));
}

#[test]
fn a_second_restore_continues_no_map_while_osds_of_two_histories_run() {
    let mut r = Restore::new(0, 1, 5, 1);
    r.restore(true);
    r.c.start_osd(0);
    r.toggle_flags();
    r.c.world.run_for(Duration::from_secs(10));

    r.restore(true);
    r.c.restart_some(1);
    r.c.world.run_for(Duration::from_secs(20));
    assert!(has_check(&r.c, "MON_CATCHING_UP"));

    r.restore(true);
    (1..5).for_each(|index| r.c.start_osd(index));
    r.c.world.run_for(Duration::from_secs(10));
    r.order([json!({ "prefix": "osd down", "ids": ["0"] })]);
    r.c.world.run_for(Duration::from_secs(10));
    assert_eq!(r.pools(), [(1, POOL), (2, "payroll")]);
}

#[test]
fn neither_a_lagging_follower_nor_an_election_looks_like_a_restore() {
    let mut r = Restore::new(0, 3, 3, 0);
    for rank in 0..3 {
        let [lags, others @ ..] = [0, 1, 2].map(|step| r.c.mons[(rank + step) % 3].host);
        r.c.world.cut.extend(others.iter().flat_map(|other| [(lags, *other), (*other, lags)]));
        r.order([create(&format!("pool{rank}"))]);
        let osd = r.c.osds[0].host;
        r.c.world.run_for(Duration::from_secs(1));
        r.c.crash(osd);
        r.c.world.cut.extend(others.map(|other| (osd, other)));
        r.c.start_osd(0);
        r.c.world.run_for(Duration::from_secs(5));
        r.c.world.cut.clear();
        r.c.world.run_for(Duration::from_secs(30));
        assert!(r.report.borrow().clean, "{}", r.report.borrow().last);
    }
    assert!(leader(&r.c).unwrap().osd.epoch().0 < 1000);
}
