//! A loss of power or of the network, and what must hold for the hosts that it spares.

use super::watch::Demotion;
use super::{Checked, SECOND, Site, Tenant};
use crate::gateways::attached::FAILOVER_MAX;
use crate::sites::guest::Guest;
use crate::world::{Path, ProcessId};
use std::collections::BTreeSet;
use std::time::Duration;
use types::{Instant, OsdId};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supply {
    Power,
    Network,
}

#[derive(Debug, Default)]
pub struct Outage {
    pub silent: BTreeSet<Path>,
    pub unpowered: Vec<ProcessId>,
}

/// The beginning of a time in which clients and OSDs are checked.
#[derive(Debug, Clone)]
pub struct Onset {
    pub at: Instant,
    /// From each guest to those with which it had a connection.
    sessions: BTreeSet<Path>,
}

/// The hosts that have to go on.
#[derive(Debug)]
pub struct Spared {
    pub hosts: Vec<usize>,
    /// Their OSDs that may go down all the same.
    pub excused: Vec<OsdId>,
    /// The longest time for which a write may wait.
    pub pause_max: Duration,
}

/// The paths from each of `from` to each of `to`.
pub fn one_way(from: &[ProcessId], to: &[ProcessId]) -> BTreeSet<Path> {
    from.iter().flat_map(|&from| to.iter().map(move |&to| Path { from, to })).collect()
}

pub fn both_ways(one: &[ProcessId], other: &[ProcessId]) -> BTreeSet<Path> {
    &one_way(one, other) | &one_way(other, one)
}

impl Site {
    /// The outage in which these processes together lose a supply.
    pub fn outage_of(&self, inside: Vec<ProcessId>, supply: Supply) -> Outage {
        let all = (0..self.cluster.world.hosts.len() as u32).map(ProcessId);
        let outside = Vec::from_iter(all.filter(|process| !inside.contains(process)));
        let silent = both_ways(&inside, &outside);
        Outage { silent, unpowered: if supply == Supply::Power { inside } else { Vec::new() } }
    }

    pub fn onset(&self) -> Onset {
        let guests = self.tenants.iter().map(|tenant| tenant.process);
        let world = &self.cluster.world;
        let sessions =
            guests.flat_map(|from| world.peers_of(from).map(move |to| Path { from, to }));
        Onset { at: self.now(), sessions: sessions.collect() }
    }

    /// Begins an outage while writes are in flight. Others follow at once, and wait for all of it.
    pub fn begin(&mut self, outage: &Outage) -> Checked<Onset> {
        self.hurry();
        let lead = Duration::from_micros(self.chance.within(1..2000));
        self.pass(lead)?;

        let onset = self.onset();
        self.cluster.world.silence(&self.hidden | &outage.silent);
        // The history of the NVMe host needs the end of each command.
        let initiator = self.gateways.as_ref().map(|gateways| gateways.initiator);
        let unpowered = outage.unpowered.iter().filter(|process| Some(**process) != initiator);
        unpowered.for_each(|process| self.cluster.crash(*process));

        self.pass(SECOND / 100)?;
        self.hurry();
        Ok(onset)
    }

    /// Ends the outage, and starts all that does not run.
    pub fn end_outage(&mut self) {
        self.note("the outage ends");
        self.cluster.world.silence(self.hidden.clone());
        self.cluster.restart_some(1);
        self.start_clients();
    }

    /// Demands that our clients on all hosts have gone on since an outage ended at `end`.
    pub fn check_return(&mut self, end: Instant, pause_max: Duration) -> Checked {
        self.wait("our clients write", |site| {
            site.own_guests().all(|(_, guest)| guest.has_written_until(end))
        })?;
        let pauses = self.own_guests().map(|(name, it)| (it.longest_wait(end..self.now()), name));
        match pauses.max().filter(|(pause, _)| *pause > pause_max) {
            Some((pause, name)) => Err(format!("after the return, {name} waits for {pause:?}")),
            None => Ok(()),
        }
    }

    /// The guests that run our client, with their names.
    fn own_guests(&self) -> impl Iterator<Item = (&str, &Guest)> {
        let world = &self.cluster.world;
        self.tenants.iter().filter(|tenant| !tenant.is_cephs).filter_map(|tenant| {
            let name = world.hosts[tenant.process.0 as usize].name.as_str();
            Some((name, world.node(tenant.process)?))
        })
    }

    /// Demands that the OSDs and clients of the spared hosts have gone on since `onset`.
    pub fn check(&mut self, onset: &Onset, spared: &Spared) -> Checked {
        let hosts = Vec::from_iter(spared.hosts.iter().map(|host| &self.hosts[*host]));
        let osds = hosts.iter().flat_map(|host| host.osds.clone()).map(OsdId);
        let osds = BTreeSet::from_iter(osds.filter(|osd| !spared.excused.contains(osd)));
        if let Some(Demotion { at, osd, to }) =
            self.watch.demotions_after(onset.at).find(|it| osds.contains(&it.osd))
        {
            return Err(format!("osd.{osd} is {to:?} after {:?}", at.since(onset.at)));
        }

        // Ceph's clients stay with a silent monitor, and get the map from an OSD that they use.
        let hears_of_maps = |tenant: &&Tenant| {
            let path_to = |osd: &OsdId| Path {
                from: tenant.process,
                to: self.cluster.osds[osd.0 as usize].host,
            };
            !tenant.is_cephs || osds.iter().any(|osd| onset.sessions.contains(&path_to(osd)))
        };
        let tenants = self.tenants.iter().filter(|tenant| spared.hosts.contains(&tenant.host));
        let (span, world) = (onset.at..self.now(), &self.cluster.world);
        let pause_of = |tenant: &Tenant| {
            let guest = world.node::<Guest>(tenant.process).expect("its host is spared");
            (guest.longest_wait(span.clone()), &world.hosts[tenant.process.0 as usize].name)
        };
        let longest = tenants.filter(hears_of_maps).map(pause_of).max();
        if let Some((pause, name)) = longest.filter(|(pause, _)| *pause > spared.pause_max) {
            return Err(format!("a write of {name} waits for {pause:?}"));
        }

        let is_spared = |process| hosts.iter().any(|host| host.processes.contains(&process));
        let gateways = self.gateways.as_ref().filter(|gateways| is_spared(gateways.initiator));
        let of_initiator = gateways.map(|gateways| gateways.longest_wait(span.clone()));
        if let Some(pause) = of_initiator.filter(|it| *it > spared.pause_max.max(FAILOVER_MAX)) {
            return Err(format!("a command of the NVMe host waits for {pause:?}"));
        }

        let longest = longest.map(|(pause, _)| pause);
        self.note(&format!(
            "measured: the longest write {longest:.2?}, of NVMe {of_initiator:.2?}"
        ));
        Ok(())
    }
}
