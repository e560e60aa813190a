//! The rules that simulated worlds do not reach. `sim --sick` tests the others.

use super::*;
use crate::osd_service::tests::{World, at};
use crate::pg_stats::{OsdStat, PgStat, pg_state, tests::active};
use maps::PgPool;
use messenger::messages::sickness::Finding;
use types::{PgId, PoolId};

const PG: PgId = PgId { pool: PoolId(1), seed: 0 };

/// Five OSDs on one host, and one PG.
struct Cluster {
    w: World,
    sick: SickOsds,
    stats: PgStats,
    seconds: u64,
    /// What the PG reports, and the epoch in which it has last served if that is not the current one.
    state: u64,
    served_in: Option<types::Epoch>,
}

impl Cluster {
    fn new() -> Self {
        let mut w = World::up(5);
        let map = w.osd.edit();
        map.pools.insert(PG.pool, PgPool::new_replicated(3, 1, 0, map.epoch, at(1).wall));
        map.pool_names.insert(PG.pool, "p".into());
        map.xinfo.iter_mut().for_each(|info| info.features = types::features::JOINS);
        w.commit(at(1));
        let state = pg_state::ACTIVE | pg_state::CLEAN;
        Self {
            w,
            sick: SickOsds::default(),
            stats: PgStats::default(),
            seconds: 1,
            state,
            served_in: None,
        }
    }

    fn acting(&self) -> Vec<OsdId> {
        self.w.osd.placer().mapping(PG).acting_osds().collect()
    }

    /// Lets seconds pass in which each observer reports a symptom of an OSD. Returns the stages.
    fn pass(&mut self, seconds: u32, findings: &[(OsdId, OsdId, Symptom)]) -> Vec<(OsdId, Stage)> {
        for _ in 0..seconds {
            self.seconds += 1;
            let (now, acting, epoch) = (at(self.seconds), self.acting(), self.w.osd.epoch());
            let stat = PgStat {
                state: self.state,
                reported_epoch: epoch,
                last_clean_epoch: self.served_in.unwrap_or(epoch),
                acting_primary: Some(acting[0]),
                up: acting.clone(),
                acting: acting.clone(),
                ..active(PG.seed)
            };
            self.stats.on_report(now, acting[0], OsdStat::default(), vec![stat]);
            for observer in (0..5).map(OsdId) {
                let (time, usual) = (Duration::from_millis(20), Duration::from_millis(1));
                let own = findings.iter().filter(|(by, ..)| *by == observer);
                let own = own.map(|&(_, osd, symptom)| Finding {
                    osd,
                    symptom,
                    time,
                    usual,
                    delays_writes: true,
                });
                self.sick.on_findings(now.mono, observer, Findings(own.collect()));
            }
            self.sick.on_tick(now, &mut self.w.osd, &self.stats, true);
            self.w.commit(now);
            for change in std::mem::take(&mut self.sick.staged) {
                match change {
                    KvChange::Put { key, value } => self.sick.apply(&key, Some(&value)),
                    KvChange::Delete { key } => self.sick.apply(&key, None),
                }
            }
        }
        self.sick.records.iter().map(|(osd, record)| (*osd, record.stage)).collect()
    }

    /// Two OSDs of the PG find the third slow.
    fn accusations(&self, symptom: Symptom) -> (OsdId, [(OsdId, OsdId, Symptom); 2]) {
        let [a, b, slow] = self.acting()[..] else { panic!("the PG has three OSDs") };
        (slow, [(a, slow, symptom), (b, slow, symptom)])
    }
}

#[test]
fn one_observer_is_not_enough_and_an_operators_affinity_comes_back() {
    let mut c = Cluster::new();
    let (slow, findings) = c.accusations(Symptom::SlowDevice);
    c.w.osd.edit().primary_affinity = vec![AFFINITY_DEFAULT / 2; 5];
    assert_eq!(c.pass(5, &findings[..1]), []);
    assert_eq!(c.pass(1, &findings), [(slow, Stage::Demoted)]);
    assert_eq!(c.w.osd.map().affinity_of(slow), 0);
    assert_eq!(c.pass(11, &[]), [(slow, Stage::Well)]);
    assert_eq!(c.w.osd.map().affinity_of(slow), AFFINITY_DEFAULT / 2);
    assert_eq!(c.pass(601, &[]), []);
}

#[test]
fn each_return_doubles_the_wait() {
    let mut c = Cluster::new();
    let (slow, findings) = c.accusations(Symptom::SlowDevice);
    for wait in [10, 20, 40] {
        assert_eq!(c.pass(3, &findings), [(slow, Stage::Aside)]);
        assert_eq!(c.sick.records[&slow].wait().as_secs(), wait);
        // The boot of a new process does this.
        c.w.osd.edit().state[slow.0 as usize] &= !osd_state::ASIDE;
        assert_eq!(c.pass(1, &findings), [(slow, Stage::Demoted)]);
    }
}

#[test]
fn an_osd_that_cannot_clean_is_set_aside_on_its_own_word_if_its_pgs_can_do_without_it() {
    let mut c = Cluster::new();
    let (sick, accusations) = c.accusations(Symptom::Uncleanable);
    assert_eq!(c.pass(3, &accusations), []);

    let own = [(sick, sick, Symptom::Uncleanable)];
    c.w.osd.edit().pools.get_mut(&PG.pool).unwrap().min_size = 3;
    assert_eq!(c.pass(3, &own), []);
    c.w.osd.edit().pools.get_mut(&PG.pool).unwrap().min_size = 2;
    assert_eq!(c.pass(30, &own), [(sick, Stage::Aside)]);
    assert!(c.w.osd.map().is_down(sick));
    assert_eq!(c.pass(15, &[]), [(sick, Stage::Demoted)]);
}

#[test]
fn nothing_is_done_if_most_osds_seem_slow_or_the_link_is_busy() {
    let mut c = Cluster::new();
    let pairs =
        (0..3).flat_map(|slow| [3, 4].map(|by| (OsdId(by), OsdId(slow), Symptom::SlowDevice)));
    assert_eq!(c.pass(5, &Vec::from_iter(pairs)), []);
    let late = [1, 2].map(|by| (OsdId(by), OsdId(0), Symptom::SlowBack));
    assert_eq!(c.pass(5, &[late[0], late[1], (OsdId(1), OsdId(4), Symptom::BusyLink)]), []);
    assert_eq!(c.pass(1, &late), [(OsdId(0), Stage::Demoted)]);
}

#[test]
fn an_osd_stays_while_it_may_have_the_only_complete_copy() {
    let mut c = Cluster::new();
    let (slow, findings) = c.accusations(Symptom::SlowDevice);
    c.state = pg_state::PEERING;
    assert_eq!(c.pass(6, &findings), [(slow, Stage::Demoted)]);
    c.state = pg_state::ACTIVE;
    assert_eq!(c.pass(1, &findings), [(slow, Stage::Aside)]);
    assert!(c.w.osd.map().is_up(slow));
    c.pass(3, &findings);
    assert!(c.w.osd.map().is_down(slow), "it has not withdrawn by itself");
}

#[test]
fn a_pg_that_cannot_peer_over_a_cut_link_loses_one_osd_if_the_others_are_complete() {
    let mut c = Cluster::new();
    let (a, b) = (c.acting()[0], c.acting()[1]);
    let findings = [(a, b, Symptom::Silent), (b, a, Symptom::Silent)];
    (c.state, c.served_in) = (pg_state::PEERING, Some(types::Epoch(1)));
    assert_eq!(c.pass(3, &findings), [], "its OSDs have booted since it served");
    c.served_in = None;
    assert_eq!(c.pass(1, &findings), [(a.min(b), Stage::Aside)]);
}

/// Lets the PG serve, moves it to the two other OSDs, and cuts the link between its first OSD and one of those.
fn move_over_a_cut_link(c: &mut Cluster) -> (Vec<OsdId>, [(OsdId, OsdId, Symptom); 2]) {
    let before = c.acting();
    let mut others = (0..5).map(OsdId).filter(|osd| !before.contains(osd));
    let after = [before[0], others.next().unwrap(), others.next().unwrap()];
    c.w.osd.edit().pg_upmap.insert(PG, after.map(|osd| osd.0 as i32).into());
    c.w.commit(at(c.seconds));
    c.state = pg_state::PEERING;
    (before, [(after[0], after[1], Symptom::Silent), (after[1], after[0], Symptom::Silent)])
}

#[test]
fn a_pg_that_moves_over_a_cut_link_counts_the_osds_with_which_it_last_served() {
    let mut c = Cluster::new();
    c.pass(1, &[]);
    let (_, findings) = move_over_a_cut_link(&mut c);
    c.served_in = Some(types::Epoch(0));
    assert_eq!(c.pass(1, &findings).len(), 1, "its new primary has never served it");
}

#[test]
fn osds_that_have_replaced_failed_ones_do_not_count_over_a_cut_link() {
    for has_seen_it_serve in [true, false] {
        let mut c = Cluster::new();
        c.pass(has_seen_it_serve.into(), &[]);
        c.served_in = Some(c.w.osd.epoch());
        let (before, findings) = move_over_a_cut_link(&mut c);
        before[1..].iter().for_each(|osd| c.w.osd.mark_down(at(c.seconds), *osd));
        c.w.commit(at(c.seconds));
        assert_eq!(c.pass(3, &findings), [], "{has_seen_it_serve}");
    }
}
