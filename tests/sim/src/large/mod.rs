//! Worlds of hundreds of real OSDs, which go through the events of a large cluster while clients check their data.
//!
//! The leader of the monitors crashes in the middle of each event, and must not change at any other time. In the end, all
//! invariants of the ordinary worlds have to hold.

pub(crate) mod site;

use crate::check::monitors;
use crate::cluster::Outcome;
use crate::faults::pool_set;
use crate::plan::{Plan, Racks};
use crate::scenario::{check, check_stores, heal};
use crate::workload::{Habits, SharedHistory};
use crate::world::{ProcessId, TurnMeter};
use messenger::messages::internal::pg_state::ACTIVE;
use mon::pg_stats::present;
use site::{Checked, REPLICAS, Site};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use types::node::LogLevel;
use types::{Instant, OsdId};

const OSDS_PER_HOST_MAX: u32 = 10;
/// Half of the largest `pg_num` that monitors accept.
const PG_NUM_MAX: u32 = 32_768;
const CLIENTS: u32 = 5;
/// The longest rest of the first client, which also takes snapshots. Each of them is an epoch.
const SNAPSHOTS_REST_MAX: Duration = Duration::from_secs(2);
/// For this long clients write while OSDs are down.
const ABSENCE: Duration = Duration::from_secs(1);

/// The size of a world before it grows.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// It is rounded up to whole racks.
    pub osds: u32,
    pub replicas_per_osd: u32,
}

/// What one event has cost.
#[derive(Debug, Clone)]
pub struct Cost {
    pub event: &'static str,
    /// The virtual time from its start until all PGs were clean.
    pub took: Duration,
    pub epochs: u32,
    /// In the end, the mean number of OSDs with which an OSD shares PGs.
    pub peers: usize,
    /// In the end, the mean and the largest number of connections of an OSD.
    pub connections: (usize, usize),
    /// The longest turns, in CPU time of this machine.
    pub monitor_turn: Duration,
    pub osd_turn: Duration,
}

impl Cost {
    pub const HEADING: &str = "\
event                         clean after  epochs  peers  connections   longest turn, ms
                                virtual s           mean   mean  most   monitor      OSD";
}

impl std::fmt::Display for Cost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { event, epochs, peers, connections: (mean, most), .. } = self;
        let [monitor, osd] = [self.monitor_turn, self.osd_turn].map(|t| t.as_secs_f64() * 1e3);
        write!(f, "{event:<30}{:>11.1}{epochs:>8}{peers:>7}", self.took.as_secs_f64())?;
        write!(f, "{mean:>7}{most:>6}{monitor:>10.1}{osd:>9.1}")
    }
}

struct Story {
    site: Site,
    plan: Plan,
    racks: Racks,
    /// The number of leaders that there should have been.
    terms: u32,
}

type Event = fn(&mut Story) -> Checked;

const EVENTS: [(&str, Event); 9] = [
    ("all boot, a pool is made", Story::boot),
    ("a host fails, is marked out", Story::lose_host),
    ("the host returns", Story::return_host),
    ("two hosts lose their link", Story::cut_link),
    ("a rack fails and returns", Story::lose_rack),
    ("a rack is added", Story::add_rack),
    ("pg_num doubles", Story::double_pgs),
    ("each rack restarts in turn", Story::restart_racks),
    ("all lose power and boot", Story::lose_power),
];

/// Runs the world of a seed. `tell` gets the cost of each event as soon as it is over.
pub fn run(seed: u64, log: LogLevel, size: Size, tell: impl FnMut(&Cost)) -> Outcome {
    let racks = Racks::of(size.osds, OSDS_PER_HOST_MAX);
    let osds = Racks::COUNT * racks.osds_per_rack;
    let pg_num = (osds * size.replicas_per_osd).div_ceil(REPLICAS).min(PG_NUM_MAX);
    let spare_osds = racks.osds_per_rack;
    let plan = Plan { spare_osds, ..site::plan(osds + spare_osds, racks, pg_num) };
    let mut site = Site::new(seed, log, &plan);
    site.cluster.world.meter = Some(TurnMeter::default());
    let mut story = Story { site, plan, racks, terms: 1 };
    let history = SharedHistory::default();
    let failures = story.tell(&history, tell).err().unwrap_or_else(|| story.end(seed, &history));
    let history = history.borrow();
    let outcome = story.site.cluster.outcome(seed, history.answered, failures);
    Outcome { snapshots: history.snapshots, ..outcome }
}

impl Story {
    fn tell(&mut self, history: &SharedHistory, mut tell: impl FnMut(&Cost)) -> Checked {
        for (index, (name, event)) in EVENTS.into_iter().enumerate() {
            let (began, epoch) = (self.site.cluster.world.now(), self.epoch());
            self.site.cluster.world.note(ProcessId(0), LogLevel::Info, name);
            let ended = event(self).and_then(|()| self.site.wait_until_clean());
            let ended = ended.and_then(|()| self.check_terms());
            ended.map_err(|failures| [vec![format!("in the event: {name}")], failures].concat())?;
            tell(&self.cost(name, began, epoch));
            for id in (0..CLIENTS).filter(|_| index == 0) {
                let rest_max = if id == 0 { SNAPSHOTS_REST_MAX } else { self.plan.habits.rest_max };
                let habits = Habits { rest_max, ..self.plan.habits };
                self.site.cluster.add_client(id, habits, Instant::NEVER, history);
            }
        }
        Ok(())
    }

    /// Makes the final checks of an ordinary world, and returns the failures.
    fn end(&mut self, seed: u64, history: &SharedHistory) -> Vec<String> {
        let mut failures = Vec::new();
        history.borrow_mut().is_over = true;
        let Site { cluster, report, .. } = &mut self.site;
        let is_clean = heal(cluster, &self.plan, history, report, &mut failures);
        check(history, &mut failures);
        failures.append(&mut cluster.world.different);
        check_stores(cluster, seed, is_clean.then_some(&history.borrow()), &mut failures);
        failures.extend(self.site.check_maps().err().into_iter().flatten());
        failures.extend(self.check_terms().err().into_iter().flatten());
        failures
    }

    fn boot(&mut self) -> Checked {
        self.site.wait("booting", |_, leader| leader.osd.map().up_osd_count() > 0)?;
        self.change_leader()
    }

    fn lose_host(&mut self) -> Checked {
        let host = self.racks.host(0);
        self.site.crash(host.clone());
        self.site.wait_until_active_without(host.clone())?;
        self.site.mark("osd out", host)?;
        self.change_leader()
    }

    fn return_host(&mut self) -> Checked {
        let host = self.racks.host(0);
        self.site.start(host.clone());
        self.wait_until_one_is(true, host.clone())?;
        self.site.mark("osd in", host)?;
        self.change_leader()
    }

    /// All other hosts still reach both, so no OSD has failed. The OSDs of one end have to be set aside, and no others.
    fn cut_link(&mut self) -> Checked {
        let ends = [self.racks.host(2), self.racks.host(3)];
        let cluster = &mut self.site.cluster;
        let began = cluster.world.now();
        for (a, b) in ends[0].clone().flat_map(|a| ends[1].clone().map(move |b| (a, b))) {
            let (a, b) = (cluster.osds[a as usize].host, cluster.osds[b as usize].host);
            cluster.world.cut.extend([(a, b), (b, a)]);
        }
        let aside = |leader: &mon::services::Services| -> Vec<u32> {
            let map = leader.osd.map();
            map.osds().filter(|osd| map.is_aside(*osd)).map(|osd| osd.0).collect()
        };
        self.site.wait("set aside", |_, leader| !aside(leader).is_empty())?;
        self.change_leader()?;
        self.site.wait("serving around the link", |_, leader| {
            let spans = |acting: &[OsdId]| {
                ends.iter().all(|end| acting.iter().any(|osd| end.contains(&osd.0)))
            };
            let mut stats = leader.stats.all(leader.osd.map()).filter_map(|(_, stat)| stat);
            site::are_all(leader, ACTIVE) && !stats.any(|stat| spans(&stat.acting))
        })?;
        let took = self.site.cluster.world.now().since(began);
        let aside = aside(self.site.leader().expect("each wait ends with a leader").1);
        let is_one_end = ends.iter().any(|end| aside.iter().all(|osd| end.contains(osd)));
        if took > crate::sick::WAIT_MAX || !is_one_end {
            return Err(vec![format!("all PGs serve after {took:?}, with {aside:?} set aside")]);
        }
        self.site.cluster.world.cut.clear();
        Ok(())
    }

    /// The rack's switch fails too, so no connection is refused, and only heartbeats detect the failure.
    fn lose_rack(&mut self) -> Checked {
        let rack = self.racks.rack(1);
        let cluster = &mut self.site.cluster;
        for osd in rack.clone().map(|osd| cluster.osds[osd as usize].host) {
            let others = (0..cluster.world.hosts.len() as u32).map(ProcessId);
            cluster.world.cut.extend(others.map(|other| (other, osd)));
        }
        self.site.crash(rack.clone());
        self.wait_until_one_is(false, rack.clone())?;
        self.change_leader()?;
        self.site.wait_until_active_without(rack.clone())?;
        self.site.cluster.world.run_for(ABSENCE);
        self.site.cluster.world.cut.clear();
        self.site.start(rack);
        Ok(())
    }

    fn add_rack(&mut self) -> Checked {
        let rack = self.racks.rack(Racks::COUNT);
        self.site.report.borrow_mut().osds = rack.end;
        self.site.start(rack.clone());
        self.wait_until_one_is(true, rack)?;
        self.change_leader()
    }

    fn double_pgs(&mut self) -> Checked {
        let pg_num = self.plan.pg_num;
        self.site.order(pool_set("pg_num", 2 * u64::from(pg_num)))?;
        self.site.wait("moving new PGs", |_, leader| {
            leader.osd.map().pools.values().all(|pool| pool.pgp_num > pg_num)
        })?;
        self.change_leader()
    }

    fn restart_racks(&mut self) -> Checked {
        for number in 0..=Racks::COUNT {
            self.site.wait_until_clean()?;
            let (rack, cluster) = (self.racks.rack(number), &mut self.site.cluster);
            let hosts: Vec<_> = rack.clone().map(|osd| cluster.osds[osd as usize].host).collect();
            hosts.iter().for_each(|host| cluster.world.stop(*host));
            if number == Racks::COUNT / 2 {
                self.change_leader()?;
            }
            self.site.wait("stopped", |cluster, _| {
                hosts.iter().all(|host| cluster.world.hosts[host.0 as usize].exit == Some(0))
            })?;
            self.site.wait_until_active_without(rack.clone())?;
            self.site.start(rack);
        }
        Ok(())
    }

    /// Unlike in the first boot, the OSDs have PGs. The monitors keep running.
    fn lose_power(&mut self) -> Checked {
        let (all, epoch) = (0..self.plan.osds, self.epoch());
        let has_booted = |leader: &mon::services::Services, osd| {
            osd::map::last_boot(leader.osd.map(), OsdId(osd)).0 > epoch
        };
        self.site.crash(all.clone());
        self.site.start(all.clone());
        self.site.wait("booting", |_, leader| all.clone().any(|osd| has_booted(leader, osd)))?;
        self.change_leader()?;
        self.site.wait("booted", |_, leader| all.clone().all(|osd| has_booted(leader, osd)))
    }

    fn wait_until_one_is(&mut self, up: bool, osds: Range<u32>) -> Checked {
        self.site.wait(if up { "up" } else { "down" }, |_, leader| {
            osds.clone().any(|osd| leader.osd.map().is_up(OsdId(osd)) == up)
        })
    }

    /// Crashes the leader, and starts it again when another monitor leads.
    fn change_leader(&mut self) -> Checked {
        let (rank, leader) = self.site.leader().expect("each wait ends with a leader");
        let term = leader.mon.term.number;
        self.site.cluster.crash(self.site.cluster.mons[rank].host);
        self.terms += 1;
        self.site.wait("elected", |_, leader| leader.mon.term.number > term)?;
        self.site.cluster.start_mon(rank);
        Ok(())
    }

    fn check_terms(&mut self) -> Checked {
        self.site.wait("in quorum", |cluster, s| s.mon.term.quorum.len() == cluster.mons.len())?;
        match self.site.leader().map_or(0, |(_, leader)| leader.mon.term.number) {
            terms if terms == self.terms => Ok(()),
            terms => Err(vec![format!("there have been {terms} leaders, not {}", self.terms)]),
        }
    }

    fn epoch(&self) -> u32 {
        monitors::newest(&self.site.cluster).map(|(_, epoch)| epoch.0).max().unwrap_or(0)
    }

    fn cost(&mut self, event: &'static str, began: Instant, epoch: u32) -> Cost {
        let (_, leader) = self.site.leader().expect("each wait ends with a leader");
        let mut pairs = BTreeSet::new();
        for stat in leader.stats.all(leader.osd.map()).filter_map(|(_, stat)| stat) {
            for osd in present(&stat.acting) {
                pairs.extend(present(&stat.acting).filter(|o| *o != osd).map(|peer| (osd, peer)));
            }
        }
        let (epochs, cluster) = (self.epoch() - epoch, &mut self.site.cluster);
        let osds = || cluster.osds.iter().map(|osd| osd.host);
        let running = osds().filter(|osd| cluster.world.is_running(*osd));
        let counts: Vec<usize> = running.map(|osd| cluster.world.connections(osd)).collect();
        let (all, most) = (counts.iter().sum::<usize>(), counts.iter().copied().max());
        let took = cluster.world.now().since(began);
        let meter = cluster.world.meter.as_mut().expect("the world began with one");
        let monitor_turn = cluster.mons.iter().map(|mon| meter.take_longest(mon.host)).max();
        let osd_turn = osds().map(|osd| meter.take_longest(osd)).max();
        Cost {
            event,
            took,
            epochs,
            peers: pairs.len() / counts.len(),
            connections: (all / counts.len(), most.unwrap_or(0)),
            monitor_turn: monitor_turn.unwrap_or_default(),
            osd_turn: osd_turn.unwrap_or_default(),
        }
    }
}
