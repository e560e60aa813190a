//! One part of a loaded cluster turns sick. The seed chooses the story, the part and the shape of the cluster.

use super::{SECOND, Service, WAIT_MAX, Ward};
use crate::chance::Chance;
use crate::cluster::Outcome;
use crate::faults::pool_set;
use crate::plan::{Plan, Racks};
use crate::shares::streams::Pattern::{Appends, Reads};
use crate::shares::streams::Stream;
use crate::shares::{self, Checked};
use serde_json::json;
use std::time::Duration;
use types::node::LogLevel;
use types::{Instant, OsdId};

/// A part that is slow, but works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Slow {
    Disk,
    Link,
    /// The process runs for 4 ms in every 104.
    Host,
}

/// A part that does not work, although its OSD runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Broken {
    Disk,
    /// Between two hosts.
    Link,
    Mtu,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Story {
    Slow(Slow),
    Broken(Broken),
    /// Clients only read, so the OSD delays them only as a primary.
    SlowPrimary,
    Alternating,
    /// Another OSD dies while one is set aside.
    SecondFailure,
    /// Disks in two hosts are slow.
    TwoDomains,
    /// The pool's `min_size` is its size.
    NoSpareCopy,
    /// The option or the flag forbids everything but a warning.
    Forbidden,
    NeverRecovers,
    /// Other programs use the CPUs of all hosts, and most of one host's.
    BusyCpus,
}

const STORIES: [Story; 14] = [
    Story::Slow(Slow::Disk),
    Story::Slow(Slow::Link),
    Story::Slow(Slow::Host),
    Story::Broken(Broken::Disk),
    Story::Broken(Broken::Link),
    Story::Broken(Broken::Mtu),
    Story::SlowPrimary,
    Story::Alternating,
    Story::SecondFailure,
    Story::TwoDomains,
    Story::NoSpareCopy,
    Story::Forbidden,
    Story::NeverRecovers,
    Story::BusyCpus,
];

/// The seeds below this tell each story once, with three OSDs where it allows that.
pub const COUNT: u64 = STORIES.len() as u64;
const SLOWNESS: u32 = 20;

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let (story, round) = (STORIES[(seed % COUNT) as usize], seed / COUNT);
    let mut chance = Chance::new(seed ^ 0x7369_636b);
    let (osds, per_host) = match story {
        Story::SecondFailure => (3, 1),
        Story::TwoDomains => (7, 1),
        Story::NeverRecovers => (4, 1),
        _ => [(3, 1), (5, 1), (6, 2)][round as usize % 3],
    };
    let plan = Plan {
        osds,
        racks: (per_host > 1).then_some(Racks { osds_per_host: per_host, osds_per_rack: per_host }),
        size: 3,
        pg_num: 16,
        mons: if round == 0 { 1 } else { 3 },
        cores_max: if round == 0 { 1 } else { 2 },
        options: vec![(
            "mon_osd_down_out_interval",
            if story == Story::NeverRecovers { "20" } else { "600" },
        )],
        ..shares::plan(seed)
    };
    let victim = OsdId(chance.within(0..osds.into()) as u32);
    let other = OsdId((victim.0 + per_host) % osds);
    let host_of = |osd: OsdId| (0..per_host).map(move |n| OsdId(osd.0 / per_host * per_host + n));
    shares::run_story(seed, log, &plan, |shares| {
        shares.subject = format!("{story:?}, osd.{victim} of {osds}: ");
        let pattern = if story == Story::SlowPrimary { Reads } else { Appends };
        let streams = ["a", "b"].map(|image| Stream::new("", image, pattern, 1).slow());
        let ward = Ward::new(shares, streams.into())?;
        let mut patient = Patient {
            ward,
            victim,
            host: host_of(victim).collect(),
            other: host_of(other).collect(),
        };
        match story {
            Story::Slow(part) => patient.slow(part),
            Story::Broken(part) => patient.broken(part),
            Story::SlowPrimary => patient.slow_primary(),
            Story::Alternating => patient.alternating(),
            Story::SecondFailure => patient.second_failure(),
            Story::TwoDomains => patient.two_domains(),
            Story::NoSpareCopy => patient.no_spare_copy(),
            Story::Forbidden => patient.forbidden(),
            Story::NeverRecovers => patient.never_recovers(),
            Story::BusyCpus => patient.busy_cpus(),
        }
    })
}

struct Patient<'a> {
    ward: Ward<'a>,
    victim: OsdId,
    /// The OSDs of the victim's host, and of another one.
    host: Vec<OsdId>,
    other: Vec<OsdId>,
}

impl Patient<'_> {
    /// The OSDs that a slow part slows down.
    fn set_slow(&mut self, part: Slow, factor: u32) -> Vec<OsdId> {
        match part {
            Slow::Disk => self.ward.host(self.victim).slowness = factor,
            Slow::Host => self.ward.limping = (factor > 1).then_some(self.victim),
            Slow::Link => {
                self.host.iter().for_each(|osd| self.ward.host(*osd).link_slowness = factor)
            }
        }
        if part == Slow::Link { self.host.clone() } else { vec![self.victim] }
    }

    fn crash(&mut self, osd: OsdId) {
        let cluster = &mut self.ward.shares.cluster;
        cluster.crash(cluster.osds[osd.0 as usize].host);
    }

    fn services(&self, osd: OsdId) -> Vec<Service> {
        let own = self.ward.changes.iter().filter(|(_, of, _)| *of == osd);
        own.map(|(_, _, service)| *service).collect()
    }

    fn wait_until_aside(&mut self) -> Checked {
        let victim = self.victim;
        self.ward.wait("it is set aside", |ward| ward.service(victim) == Service::Down)
    }

    fn slow(&mut self, part: Slow) -> Checked {
        let sick = self.set_slow(part, SLOWNESS);
        self.ward.pass(10 * SECOND);
        let with_fault = self.ward.pass(15 * SECOND);
        let code = if part == Slow::Disk { "OSD_SLOW_DEVICE" } else { "OSD_SLOW_PING_TIME_BACK" };
        self.ward.demand_health(&[code, &format!("osd.{} on", self.victim), "it is set aside"])?;
        let series =
            format!("kermes_osd_sick{{ceph_daemon=\"osd.{}\",check=\"{code}\"}} 2", self.victim);
        self.ward.demand(&series, mon::exporter::metrics(self.ward.leader()).contains(&series))?;
        self.set_slow(part, 1);
        self.ward.wait_until_well()?;
        let stages = [Service::NoPrimary, Service::Down, Service::NoPrimary, Service::Full];
        self.ward.demand(
            "it takes each step once",
            sick.iter().all(|osd| self.services(*osd) == stages),
        )?;
        self.ward.demand(
            "no other OSD changes",
            self.ward.changes.iter().all(|(_, osd, _)| sick.contains(osd)),
        )?;

        sick.iter().for_each(|osd| self.crash(*osd));
        self.ward.pass(3 * SECOND);
        let ratio = with_fault.p99.div_duration_f64(self.ward.pass(10 * SECOND).p99);
        self.ward.shares.expect(
            "the p99 from 10 s on, beside that with the OSD down",
            ratio,
            0.0..=2.0,
        );
        Ok(())
    }

    fn broken(&mut self, part: Broken) -> Checked {
        let cluster = &mut self.ward.shares.cluster;
        let process = |osd: &OsdId| cluster.osds[osd.0 as usize].host;
        let pairs = self.host.iter().flat_map(|a| self.other.iter().map(move |b| (a, b)));
        let pairs: Vec<_> = pairs.map(|(a, b)| (process(a), process(b))).collect();
        match part {
            Broken::Disk => {
                self.ward.host(self.victim).disk_hung_until = self.ward.now() + 50 * SECOND
            }
            Broken::Link => {
                cluster.world.cut.extend(pairs.iter().flat_map(|(a, b)| [(*a, *b), (*b, *a)]))
            }
            Broken::Mtu => {
                self.ward.map().osds().for_each(|osd| self.ward.host(osd).has_jumbo_frames = true);
                self.host.iter().for_each(|osd| self.ward.host(*osd).has_small_mtu = true)
            }
        }
        let first = self.ward.pass(WAIT_MAX).longest.as_secs_f64();
        self.ward.shares.expect("the first wait in seconds", first, 0.0..=WAIT_MAX.as_secs_f64());
        let later = self.ward.pass(30 * SECOND).longest.as_secs_f64();
        self.ward.shares.expect("the longest later wait in seconds", later, 0.0..=0.5);
        match part {
            Broken::Disk => {
                self.ward.demand_health(&["OSD_STUCK", &format!("osd.{} on", self.victim)])?
            }
            Broken::Link => self.ward.demand_health(&["OSD_LINK_DOWN", "it is set aside"])?,
            // The clients' writes fit into any packet, so only padded heartbeats can show the fault.
            Broken::Mtu => self.ward.demand(
                "its OSDs go down once and stay down",
                self.host.iter().all(|osd| self.services(*osd) == [Service::Down]),
            )?,
        }
        let changed = || self.ward.changes.iter().map(|(_, osd, _)| osd);
        let is_within = |host: &[OsdId]| changed().all(|osd| host.contains(osd));
        let is_one_end = is_within(&self.host) || part == Broken::Link && is_within(&self.other);
        self.ward.demand("only the OSDs of one host change", is_one_end)?;
        self.ward.shares.cluster.world.cut.clear();
        self.ward.shares.cluster.world.mend_slow_parts();
        self.ward.wait_until_well()
    }

    fn slow_primary(&mut self) -> Checked {
        self.set_slow(Slow::Host, SLOWNESS);
        self.ward.pass(10 * SECOND);
        let longest = self.ward.pass(10 * SECOND).longest.as_secs_f64() * 1e3;
        self.ward.shares.expect("the longest read in ms", longest, 0.0..=5.0);
        self.ward.demand("it keeps its copies", self.services(self.victim) == [Service::NoPrimary])
    }

    /// The disk is slow for 10 s in every 40, which is long enough for it to return at first.
    fn alternating(&mut self) -> Checked {
        for _ in 0..6 {
            for (factor, seconds) in [(SLOWNESS, 10), (1, 30)] {
                self.set_slow(Slow::Disk, factor);
                self.ward.pass(seconds * SECOND);
            }
        }
        let downs = self.ward.changes.iter().filter(|(_, _, service)| *service == Service::Down);
        let downs: Vec<Instant> = downs.map(|(at, ..)| *at).collect();
        self.ward.shares.expect(
            "the number of times that it goes down",
            downs.len() as f64,
            2.0..=3.0,
        );
        self.ward
            .demand("it stays down in the end", self.ward.service(self.victim) == Service::Down)
    }

    fn second_failure(&mut self) -> Checked {
        self.set_slow(Slow::Disk, SLOWNESS);
        self.wait_until_aside()?;
        for reason in
            ["serve without it: its device takes", "marked down: the monitors have set it aside"]
        {
            let is_logged =
                self.ward.shares.cluster.world.tail.iter().any(|line| line.contains(reason));
            self.ward.demand(&format!("a daemon logs {reason:?}"), is_logged)?;
        }
        self.ward.pass(2 * SECOND);
        self.crash(self.other[0]);
        let longest = self.ward.pass(30 * SECOND).longest.as_secs_f64();
        self.ward.shares.expect("the longest wait in seconds", longest, 0.0..=5.0);
        let stages = [Service::NoPrimary, Service::Down, Service::NoPrimary];
        self.ward.demand("it returns and stays", self.services(self.victim) == stages)
    }

    fn two_domains(&mut self) -> Checked {
        self.set_slow(Slow::Disk, SLOWNESS);
        self.wait_until_aside()?;
        self.ward.host(self.other[0]).slowness = SLOWNESS;
        self.ward.pass(20 * SECOND);
        self.ward.demand("the second one serves on", self.services(self.other[0]).is_empty())?;
        self.ward.demand_health(&[&format!("osd.{} on", self.other[0]), "one failure domain"])
    }

    fn no_spare_copy(&mut self) -> Checked {
        self.ward.shares.order(pool_set("min_size", 3))?;
        self.set_slow(Slow::Disk, SLOWNESS);
        self.ward.pass(20 * SECOND);
        self.ward
            .demand("it keeps its copies", self.services(self.victim) == [Service::NoPrimary])?;
        self.ward.demand_health(&["its PGs cannot do without it"])
    }

    fn forbidden(&mut self) -> Checked {
        let option = |value: &str| json!({ "prefix": "config set", "who": "global", "name": "kermes_set_aside", "value": value });
        let flag = |prefix: &str| json!({ "prefix": prefix, "key": "noaside" });
        self.ward.shares.order(option("false"))?;
        self.set_slow(Slow::Disk, SLOWNESS);
        self.ward.pass(15 * SECOND);
        self.ward.demand_health(&["it still serves", "kermes_set_aside"])?;
        self.ward.shares.order(flag("osd set"))?;
        self.ward.shares.order(option("true"))?;
        self.ward.host(self.victim).disk_hung_until = self.ward.now() + 12 * SECOND;
        self.ward.pass(11 * SECOND);
        self.ward.demand_health(&["OSD_STUCK", "noaside"])?;
        self.ward.pass(15 * SECOND);
        self.ward.demand("nothing changes", self.ward.changes.is_empty())?;
        self.ward.shares.order(flag("osd unset"))?;
        self.wait_until_aside()?;
        self.ward.shares.order(flag("osd set"))?;
        let victim = self.victim;
        self.ward.wait("the flag brings it back", |ward| ward.service(victim) == Service::Full)
    }

    fn busy_cpus(&mut self) -> Checked {
        const TIME_SLICE: Duration = Duration::from_millis(4);
        let end = self.ward.now() + 30 * SECOND;
        while self.ward.now() < end {
            let cluster = &mut self.ward.shares.cluster;
            for osd in &cluster.osds {
                if self.host.contains(&OsdId(osd.id)) || cluster.world.chance.once_in(8) {
                    cluster.world.pause(osd.host, 2 * TIME_SLICE);
                }
            }
            let running = TIME_SLICE / cluster.world.chance.within(2..8) as u32;
            cluster.world.run_for(2 * TIME_SLICE + running);
            self.ward.demand("health names no OSD", self.ward.health().is_empty())?;
        }
        Ok(())
    }

    fn never_recovers(&mut self) -> Checked {
        let victim = self.victim;
        self.set_slow(Slow::Disk, SLOWNESS);
        self.ward.wait("it is marked out", |ward| ward.map().is_out(victim))?;
        self.ward.pass(Duration::from_secs(10));
        self.ward.demand_health(&["set aside and out"])?;
        self.set_slow(Slow::Disk, 1);
        self.ward.wait_until_well()?;
        self.ward.demand("it is in again", self.ward.map().is_in(victim))
    }
}
