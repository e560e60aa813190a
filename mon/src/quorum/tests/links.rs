//! Any graph of links between the members, in which each direction fails on its own.

use super::{Link, MS, World, apply};
use crate::quorum::{Candidacy, Members, Quorum};
use messenger::messages::quorum::{Ballot, LogBody, LogMessage};
use std::collections::BTreeSet;
use std::time::Duration;

impl World {
    fn links(&self) -> Vec<Link> {
        let from = |from: &String| {
            let others = self.names.iter().filter(|to| *to != from);
            others.map(|to| (from.clone(), to.clone())).collect::<Vec<_>>()
        };
        self.names.iter().flat_map(from).collect()
    }

    /// Cuts every link but those between these pairs.
    pub(super) fn connect_only(&mut self, pairs: &[(&String, &String)]) {
        let is_kept = |(a, b): &Link| pairs.contains(&(a, b)) || pairs.contains(&(b, a));
        self.cut = self.links().into_iter().filter(|link| !is_kept(link)).collect();
    }

    /// Draws the links that are cut. A link that is restored delivers its messages late, or loses them with its session.
    fn draw_links(&mut self) {
        let (both_ways, one_way, kept) = (self.below(70), self.below(30), self.below(2) * 70);
        let mut cut = BTreeSet::new();
        for (a, b) in self.links().into_iter().filter(|(a, b)| a < b) {
            let (stays, fails) = (self.below(100) < kept, self.below(100) < both_ways);
            for link in [(a.clone(), b.clone()), (b, a)] {
                let is_cut = if stays {
                    self.cut.contains(&link)
                } else {
                    fails || self.below(100) < one_way
                };
                cut.extend(is_cut.then_some(link));
            }
        }
        for (a, b) in &std::mem::replace(&mut self.cut, cut) {
            if self.talk(a, b) && self.below(2) == 0 {
                self.net.retain(|(from, to), _| (from, to) != (a, b) && (from, to) != (b, a));
                self.with(a, |log, now, fx| log.reconnected(now, b, fx));
                self.with(b, |log, now, fx| log.reconnected(now, a, fx));
            }
        }
    }

    /// Whether both members run, and each reaches the other.
    fn talk(&self, a: &str, b: &str) -> bool {
        let reaches = |from: &str, to: &str| {
            self.members[from].log.is_some() && !self.cut.contains(&(from.into(), to.into()))
        };
        reaches(a, b) && reaches(b, a)
    }

    fn has_connected_majority(&self) -> bool {
        let reached = |a: &String| self.names.iter().filter(|b| a == *b || self.talk(a, b)).count();
        self.names.iter().any(|name| 2 * reached(name) > self.names.len())
    }

    /// Whether an entry is committed within 15 s. The first two seconds do not count, because old leases still hold then.
    fn makes_progress(&mut self) -> bool {
        let began = self.now;
        self.run(Duration::from_secs(2));
        let before = self.acknowledged;
        while self.acknowledged == before && self.now < began + 15_000 * MS {
            self.step();
            self.propose(|_| {});
        }
        self.acknowledged > before
    }

    /// The leader, and then the others.
    pub(super) fn by_role<const N: usize>(&mut self) -> [String; N] {
        self.heal();
        let (leader, mut names) = (self.leader().expect("one leads"), self.names.clone());
        names.sort_by_key(|name| *name != leader);
        names.try_into().unwrap()
    }
}

#[test]
fn any_connected_majority_commits() {
    let seeds = std::env::var("QUORUM_SEEDS").map_or(15, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let mut world = World::new(seed, 3 + seed as usize % 5);
        for graph in 0..8 {
            let name = world.some();
            if world.members[&name].log.is_some() && world.below(3) == 0 {
                world.crash(&name);
            }
            if world.members[&name].log.is_none() && world.below(2) == 0 {
                world.start(&name);
            }
            let candidacy = [Candidacy::First, Candidacy::Second, Candidacy::LastResort];
            let candidacy = candidacy[(seed as usize + graph) % candidacy.len()];
            if let Some(log) = &mut world.members.get_mut(&name).unwrap().log {
                log.set_candidacy(candidacy);
            }
            world.draw_links();
            if world.has_connected_majority() && world.below(4) > 0 {
                assert!(world.makes_progress(), "seed {seed}, graph {graph}: {:?}", world.cut);
            }
            for _ in 0..world.below(100) {
                world.propose(|_| {});
                world.run(Duration::from_millis(20));
            }
        }
        world.heal();
    }
}

#[test]
fn a_leader_without_a_majority_releases_its_last_follower() {
    let mut world = World::new(1, 5);
    let [leader, kept, a, b, _] = &world.by_role();
    world.connect_only(&[(leader, kept), (a, kept), (a, b), (b, kept)]);
    assert!(world.makes_progress());
}

#[test]
fn a_restarted_leader_binds_no_follower_to_its_old_ballot() {
    let mut world = World::new(1, 3);
    let [leader, ..] = &world.by_role::<3>();
    world.crash(leader);
    let (mut disk, now) = (world.members[leader].disk.clone(), world.clock(leader));
    let members = Members::load(&disk, leader).unwrap();
    let me = members.number_of(leader).unwrap();
    let mut member = Quorum::new(&members, me, &disk, 0, now, false).unwrap();
    apply(&mut disk, member.take_changes());
    member.durable(now).unwrap();
    let (ballot, from) = (member.promise(), me % 3 + 1);
    let body = LogBody::HeartbeatReply {
        round: 1,
        ballot: Ballot::default(),
        leader: ballot,
        happy: true,
    };
    member.handle(now, LogMessage { config: members.config, from, to: me, body }).unwrap();
    member.on_tick(member.next_deadline());
    assert_eq!((member.promise(), ballot.member), (ballot, me));
    assert!(!member.take_messages().iter().any(|m| matches!(m.body, LogBody::LeaseRequest { .. })));
}

#[test]
fn a_candidate_outbids_a_ballot_that_only_its_neighbour_knows() {
    let mut world = World::new(1, 5);
    let [lost, centre, a, b, _] = &world.by_role();
    world.connect_only(&[(centre, a), (centre, b)]);
    world.crash(a);
    let now = world.clock(a);
    let disk = &mut world.members.get_mut(a).unwrap().disk;
    let members = Members::load(disk, a).unwrap();
    let [from, to] = [lost, a].map(|name| members.number_of(name).unwrap());
    let mut member = Quorum::new(&members, to, disk, 0, now, false).unwrap();
    apply(disk, member.take_changes());
    member.durable(now).unwrap();
    let ballot = Ballot { number: 1000, priority: 0, member: from };
    let body = LogBody::Prepare { ballot, accepted: Ballot::default(), decided: 0, length: 0 };
    let message = LogMessage { config: members.config, from, to, body };
    member.handle(now + Duration::from_secs(1), message).unwrap();
    assert_eq!(member.promise(), ballot);
    apply(disk, member.take_changes());
    world.start(a);
    assert!(world.makes_progress());
}

/// [`World::check`] fails if the leader answers without the entry that has replaced its own.
#[test]
fn a_leader_that_is_elected_again_waits_for_the_entry_of_its_successor() {
    let mut elected_again = 0;
    for seed in 0..12 {
        let mut world = World::new(seed, 3);
        let [first, ..] = &world.by_role::<3>();
        world.isolate(first);
        assert!(world.propose(|_| {}));
        world.commit(1);
        world.crash(&world.leader().expect("its successor"));
        world.cut.clear();
        assert!(world.makes_progress());
        elected_again += u32::from(world.leader().as_ref() == Some(first));
    }
    assert!(elected_again > 0);
}
