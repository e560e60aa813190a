//! Which gateways are up, and what they have reported. This is soft state of the leader.

use nvmeof_config::beacon::Beacon;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Instant;

/// A gateway is down after this long without a beacon. The end of its session says nothing, because it may be moving to
/// another monitor while it serves.
const GRACE: Duration = Duration::from_secs(8);
/// A leader reviews the gateways every second. After a longer pause, their silence may be its own fault.
const PAUSE: Duration = Duration::from_secs(3);

pub struct Gateway {
    /// The last one, or `None` if it has not reported to this leader.
    beacon: Option<Beacon>,
    heard_at: Instant,
    is_down: bool,
}

#[derive(Default)]
pub struct Gateways {
    all: BTreeMap<String, Gateway>,
    reviewed_at: Option<Instant>,
    /// The gateway that runs the tasks. It keeps that role for as long as it can, so that a task seldom runs twice.
    worker: Option<String>,
    /// Rises with each change that may concern a health check.
    version: u64,
}

impl Gateways {
    /// Follows the list of gateways, and marks silent ones down.
    pub fn review(&mut self, now: Instant, slots: &BTreeMap<String, u16>) {
        let has_paused = self.reviewed_at.replace(now).is_none_or(|at| now.since(at) > PAUSE);
        if !self.all.keys().eq(slots.keys()) {
            self.all.retain(|name, _| slots.contains_key(name));
            for name in slots.keys() {
                let unheard = Gateway { beacon: None, heard_at: now, is_down: false };
                self.all.entry(name.clone()).or_insert(unheard);
            }
            self.version += 1;
        }
        for gateway in self.all.values_mut().filter(|gateway| !gateway.is_down) {
            if has_paused {
                gateway.heard_at = now;
            } else if now.since(gateway.heard_at) > GRACE {
                gateway.is_down = true;
                self.version += 1;
            }
        }
        if !self.working().any(|name| Some(name) == self.worker()) {
            let first = self.working().next().map(str::to_owned);
            self.worker = first;
        }
    }

    pub fn on_beacon(&mut self, now: Instant, beacon: Beacon) {
        let is_same = |old: &Beacon| {
            (old.has_lost_osds, old.is_stopping) == (beacon.has_lost_osds, beacon.is_stopping)
                && old.listener_errors == beacon.listener_errors
                && old.image_errors == beacon.image_errors
        };
        self.version += u64::from(!self.beacon(&beacon.gateway).is_some_and(is_same));
        let (name, is_down) = (beacon.gateway.clone(), beacon.is_stopping);
        self.all.insert(name, Gateway { beacon: Some(beacon), heard_at: now, is_down });
    }

    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn is_down(&self, name: &str) -> bool {
        self.all.get(name).is_some_and(|gateway| gateway.is_down)
    }

    /// The last beacon of a gateway that is up.
    pub fn beacon(&self, name: &str) -> Option<&Beacon> {
        self.all.get(name).filter(|gateway| !gateway.is_down)?.beacon.as_ref()
    }

    /// The last beacons of the gateways that are up.
    pub fn beacons(&self) -> impl Iterator<Item = &Beacon> {
        self.all.keys().filter_map(|name| self.beacon(name))
    }

    /// The gateways that are not known to be down, each with its beacon if it has reported.
    pub fn live(&self) -> impl Iterator<Item = (&str, Option<&Beacon>)> {
        let live = self.all.iter().filter(|(_, gateway)| !gateway.is_down);
        live.map(|(name, gateway)| (name.as_str(), gateway.beacon.as_ref()))
    }

    pub fn down(&self) -> impl Iterator<Item = &str> {
        self.all.keys().map(String::as_str).filter(|name| self.is_down(name))
    }

    /// The gateways that are up and reach OSDs.
    pub fn working(&self) -> impl Iterator<Item = &str> {
        self.beacons().filter(|beacon| !beacon.has_lost_osds).map(|beacon| beacon.gateway.as_str())
    }

    pub fn worker(&self) -> Option<&str> {
        self.worker.as_deref()
    }

    /// Whether a gateway can run tasks, or may turn out to once it reports to this leader.
    pub fn may_work(&self) -> bool {
        self.live().any(|(_, beacon)| beacon.is_none_or(|beacon| !beacon.has_lost_osds))
    }

    /// The number of hosts that are connected to any gateway.
    pub fn host_count(&self) -> usize {
        self.beacons().flat_map(|beacon| &beacon.hosts).collect::<BTreeSet<_>>().len()
    }

    /// One word for the state of a gateway.
    pub fn state(&self, name: &str) -> &'static str {
        match self.beacon(name) {
            Some(beacon) if beacon.has_lost_osds => "cut-off",
            Some(_) => "up",
            None if self.is_down(name) => "down",
            None => "unknown",
        }
    }
}
