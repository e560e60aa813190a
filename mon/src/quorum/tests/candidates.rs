//! Members that stand for election later than others, and leaders that step down.

use super::{MS, World};
use crate::quorum::Candidacy;
use std::time::Duration;

impl World {
    fn set_candidacy(&mut self, name: &str, candidacy: Candidacy) {
        self.with(name, |log, _, _| {
            log.set_candidacy(candidacy);
            Ok(())
        });
    }

    /// The next leader other than `old`, and the milliseconds until it leads.
    fn successor(&mut self, old: &str) -> (String, u64) {
        let began = self.now;
        while self.leader().is_none_or(|leader| leader == old) {
            assert!(self.now < began + 10_000 * MS, "no other member leads");
            self.step();
        }
        (self.leader().unwrap(), (self.now - began) / MS)
    }
}

#[test]
fn a_leader_that_steps_down_elects_the_best_candidate_with_its_vote() {
    for seed in 0..8 {
        let mut world = World::new(seed, 3);
        let [tiebreaker, first, second] = &world.by_role();
        world.set_candidacy(tiebreaker, Candidacy::LastResort);
        world.set_candidacy(second, Candidacy::Second);
        if seed % 2 == 0 {
            world.connect_only(&[(tiebreaker, first), (tiebreaker, second)]);
        }
        world.run(Duration::from_secs(1));

        world.with(tiebreaker, |log, now, _| {
            log.step_down(now);
            Ok(())
        });
        let (leader, took) = world.successor(tiebreaker);
        assert!(leader == *first && took < 2000, "seed {seed}: {leader} after {took} ms");
    }
}

#[test]
fn a_leader_without_a_successor_returns_before_the_last_resort_stands() {
    let mut world = World::new(1, 3);
    let [leader, lost, tiebreaker] = &world.by_role();
    world.set_candidacy(tiebreaker, Candidacy::LastResort);
    world.crash(lost);
    world.with(leader, |log, now, _| {
        log.step_down(now);
        Ok(())
    });

    world.run(Duration::from_secs(3));
    assert_eq!(world.leader().as_ref(), Some(leader));
}

#[test]
fn a_last_resort_leads_only_if_no_other_member_reaches_a_majority() {
    for seed in 0..4 {
        let mut world = World::new(seed, 5);
        let [lost, centre, a, b, _] = &world.by_role();
        world.set_candidacy(centre, Candidacy::LastResort);
        world.connect_only(&[(centre, a), (centre, b), (a, b)]);
        assert_ne!(world.successor(lost).0, *centre, "seed {seed}");

        let mut world = World::new(seed, 5);
        let [lost, centre, a, b, _] = &world.by_role();
        world.set_candidacy(centre, Candidacy::LastResort);
        world.connect_only(&[(centre, a), (centre, b)]);
        assert_eq!(world.successor(lost).0, *centre, "seed {seed}");
    }
}
