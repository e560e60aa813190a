//! Worlds that measure what clients notice of one sick part ([`stories`]), and worlds in which
//! nothing is sick and nothing may be set aside ([`healthy`]).

pub mod healthy;
pub mod stories;

use crate::cluster::HEAL_PATIENCE;
use crate::shares::streams::Stream;
use crate::shares::{Checked, Shares};
use crate::world::Host;
use maps::{AFFINITY_DEFAULT, OsdMap};
use mon::services::Services;
use std::rc::Rc;
use std::time::Duration;
use types::{Instant, OsdId};

/// The longest time for which a broken disk or link may make a client wait.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(15);
const SECOND: Duration = Duration::from_secs(1);
/// The time between two looks at the map. A limping OSD stands still for [`LIMP`] of it.
const STEP: Duration = Duration::from_millis(104);
const LIMP: Duration = Duration::from_millis(100);

/// How far an OSD serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Service {
    Full,
    NoPrimary,
    Down,
}

/// The latencies of all clients during some time.
#[derive(Debug, Clone, Copy)]
struct Latency {
    p99: Duration,
    longest: Duration,
}

/// A cluster under load, whose map is watched.
struct Ward<'a> {
    shares: &'a mut Shares,
    limping: Option<OsdId>,
    /// Every change of an OSD's service.
    changes: Vec<(Instant, OsdId, Service)>,
}

impl<'a> Ward<'a> {
    /// Starts a client for each stream, and lets the OSDs learn what is usual.
    fn new(shares: &'a mut Shares, streams: Vec<Stream>) -> Checked<Self> {
        let sizes = vec![1; streams.len()];
        shares.start(streams)?;
        shares.connect(&sizes);
        let mut ward = Self { shares, limping: None, changes: Vec::new() };
        ward.pass(3 * SECOND);
        Ok(ward)
    }

    fn leader(&self) -> &Services {
        let cluster = &self.shares.cluster;
        let monitors =
            cluster.mons.iter().filter_map(|mon| cluster.world.node::<mon::Monitor>(mon.host));
        let services = monitors.map(mon::Monitor::services);
        services.max_by_key(|s| (s.mon.term.number, s.mon.leads())).expect("a monitor runs")
    }

    fn map(&self) -> Rc<OsdMap> {
        self.leader().osd.map().clone()
    }

    fn host(&mut self, osd: OsdId) -> &mut Host {
        let cluster = &mut self.shares.cluster;
        cluster.world.host(cluster.osds[osd.0 as usize].host)
    }

    fn now(&self) -> Instant {
        self.shares.cluster.world.now()
    }

    fn service(&self, osd: OsdId) -> Service {
        let last = self.changes.iter().rfind(|(_, of, _)| *of == osd);
        last.map_or(Service::Full, |(_, _, service)| *service)
    }

    /// Runs the world. Returns the latencies of the requests that have completed meanwhile, or `Duration::MAX` if a client had none.
    fn pass(&mut self, span: Duration) -> Latency {
        self.shares.streams.borrow_mut().iter_mut().for_each(|stream| stream.latencies.clear());
        let end = self.now() + span;
        while self.now() < end {
            let cluster = &mut self.shares.cluster;
            if let Some(osd) = self.limping {
                cluster.world.pause(cluster.osds[osd.0 as usize].host, LIMP);
            }
            cluster.world.run_for(STEP);
            let map = self.map();
            for osd in map.osds() {
                let service = match (map.is_up(osd), map.affinity_of(osd)) {
                    (true, AFFINITY_DEFAULT) => Service::Full,
                    (true, _) => Service::NoPrimary,
                    (false, _) => Service::Down,
                };
                if service != self.service(osd) {
                    self.changes.push((self.now(), osd, service));
                }
            }
        }
        let streams = self.shares.streams.borrow();
        let mut all: Vec<Duration> = streams.iter().flat_map(|s| &s.latencies).copied().collect();
        if streams.iter().any(|stream| stream.latencies.is_empty()) {
            all = vec![Duration::MAX];
        }
        all.sort_unstable();
        Latency { p99: all[all.len() * 99 / 100], longest: all[all.len() - 1] }
    }

    /// Runs the world until `holds`.
    fn wait(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Checked {
        let end = self.now() + HEAL_PATIENCE;
        while !holds(self) && self.now() < end {
            self.pass(STEP);
        }
        self.demand(what, holds(self))
    }

    /// Waits until every OSD serves fully, every PG is clean, and health names no OSD.
    fn wait_until_well(&mut self) -> Checked {
        self.wait("the cluster recovers", |ward| {
            ward.map().osds().all(|osd| ward.service(osd) == Service::Full)
                && ward.shares.report.borrow().clean
                && ward.health().is_empty()
        })
    }

    /// The lines of the health checks about sick OSDs, each behind its code.
    fn health(&self) -> Vec<String> {
        let mut checks = Vec::new();
        mon::sick::health::checks(&self.leader().sick, &self.map(), &mut checks);
        let lines = checks
            .iter()
            .flat_map(|check| check.detail.iter().map(|line| format!("{}: {line}", check.code)));
        lines.collect()
    }

    fn demand(&self, what: &str, holds: bool) -> Checked {
        let Self { shares, changes, .. } = self;
        let state = || format!("{changes:?}; {:?}; {}", self.health(), shares.report.borrow().last);
        if holds {
            Ok(())
        } else {
            Err(format!("{}it is not so that {what}: {}", shares.subject, state()))
        }
    }

    /// Requires a line with all `parts`.
    fn demand_health(&self, parts: &[&str]) -> Checked {
        let has_all = |line: &String| parts.iter().all(|part| line.contains(part));
        self.demand(&format!("health says {parts:?}"), self.health().iter().any(has_all))
    }
}
