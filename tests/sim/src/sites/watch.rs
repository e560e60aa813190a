//! Follows the monitors: each epoch of the map, and who leads.

use crate::check::monitors::{check_leaders, leaders, newest_epoch};
use crate::cluster::Cluster;
use crate::shares::Checked;
use crate::world::ProcessId;
use maps::{AFFINITY_DEFAULT, OsdMap};
use osd::map::MapHistory;
use std::rc::Rc;
use types::{Instant, OsdId};

/// How far an OSD serves, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    Full,
    SetAside,
    Down,
}

/// The state of stretch mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Off,
    Healthy,
    Degraded,
    Recovering,
}

/// An epoch has let an OSD serve less than before.
#[derive(Debug, Clone, Copy)]
pub struct Demotion {
    pub at: Instant,
    pub osd: OsdId,
    pub to: Service,
}

#[derive(Debug, Default)]
pub struct Watch {
    history: MapHistory,
    map: Option<Rc<OsdMap>>,
    demotions: Vec<Demotion>,
    /// Each change of the mode.
    modes: Vec<(Instant, Mode)>,
    /// The monitor that leads, and since when.
    pub leader: Option<(ProcessId, Instant)>,
}

impl Service {
    pub fn of(map: &OsdMap, osd: OsdId) -> Self {
        match (map.is_up(osd), map.affinity_of(osd)) {
            (true, AFFINITY_DEFAULT) => Self::Full,
            (true, _) => Self::SetAside,
            (false, _) => Self::Down,
        }
    }
}

impl Mode {
    fn of(map: &OsdMap) -> Self {
        match map.stretch {
            None => Self::Off,
            Some(stretch) if stretch.recovering != 0 => Self::Recovering,
            Some(stretch) if stretch.degraded != 0 => Self::Degraded,
            Some(_) => Self::Healthy,
        }
    }
}

impl Watch {
    pub fn follow(&mut self, cluster: &Cluster) -> Checked {
        let now = cluster.world.now();
        if let Some((leader, _)) = leaders(cluster).next() {
            self.leader = self.leader.filter(|(last, _)| *last == leader).or(Some((leader, now)));
        } else {
            self.leader = None;
        }

        let monitors = cluster.mons.iter().filter_map(|mon| cluster.world.node(mon.host));
        let is_behind = self.history.epoch() < newest_epoch(cluster);
        for services in monitors.map(mon::Monitor::services).filter(|_| is_behind) {
            for update in services.osd.updates_from(self.history.epoch().next()) {
                while let Some(step) = self.history.step(&update).expect("a monitor has made it") {
                    self.on_map(now, step.map);
                }
            }
        }
        check_leaders(cluster)
    }

    fn on_map(&mut self, at: Instant, map: Rc<OsdMap>) {
        if Mode::of(&map) != self.mode() {
            self.modes.push((at, Mode::of(&map)));
        }
        let Some(last) = self.map.replace(map.clone()) else { return };
        for osd in last.osds().filter(|osd| Service::of(&map, *osd) > Service::of(&last, *osd)) {
            self.demotions.push(Demotion { at, osd, to: Service::of(&map, osd) });
        }
    }

    pub fn map(&self) -> &OsdMap {
        self.map.as_ref().expect("the monitors have been followed")
    }

    pub fn mode(&self) -> Mode {
        self.modes.last().map_or(Mode::Off, |(_, mode)| *mode)
    }

    /// The modes that have begun after `since`.
    pub fn modes_after(&self, since: Instant) -> impl Iterator<Item = Mode> {
        self.modes.iter().filter(move |(at, _)| *at > since).map(|(_, mode)| *mode)
    }

    pub fn demotions_after(&self, since: Instant) -> impl Iterator<Item = Demotion> {
        self.demotions.iter().copied().filter(move |demotion| demotion.at > since)
    }
}
