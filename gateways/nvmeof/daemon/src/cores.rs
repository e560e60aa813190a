//! The cores, as the control thread sees them.

use nvmeof::config::DISCOVERY_NQN;
use nvmeof::config::beacon::{Beacon, Connection, Counters, Details, NamespaceId};
use nvmeof::hop::{Hop, Report, Served};
use runtime::hop::Port;
use runtime::outside::Outside;
use std::collections::BTreeMap;
use types::node::CoreId;

pub struct Cores {
    mesh: Outside<Hop>,
    count: u16,
    /// The counters in the last reports.
    counters: BTreeMap<NamespaceId, Counters>,
    /// The last counters of the namespaces that are gone, so that the totals never fall.
    retired: Counters,
}

impl Cores {
    pub fn new(port: Port<Hop>, count: u16) -> Self {
        let mesh = Outside::new(port);
        Self { mesh, count, counters: BTreeMap::new(), retired: Counters::default() }
    }

    /// It is in force when [`Cores::report`] has returned.
    pub fn configure(&mut self, served: &Served) {
        for core in (0..self.count).map(CoreId) {
            self.mesh.send(core, Hop::Configure(Box::new(served.clone())));
        }
    }

    /// Fills in the cores' part of a beacon. While a core hangs there is no beacon, so the gateway is marked down.
    pub async fn report(&mut self, beacon: &mut Beacon, wants_details: bool) {
        (0..self.count).for_each(|core| self.mesh.send(CoreId(core), Hop::AskReport));
        let mut reports: Vec<Report> = Vec::new();
        while reports.len() < self.count.into() {
            if let (_, Hop::Report(report)) = self.mesh.next().await {
                reports.push(*report);
            }
        }
        beacon.is_closing_images |= reports.iter().any(|report| report.closing_images > 0);
        let connections = connections(&reports);
        beacon.controllers = connections.len();
        beacon.hosts = connections.iter().map(|connection| connection.host.clone()).collect();
        beacon.totals = self.count_commands(reports);
        let counters = || self.counters.clone().into_iter().collect();
        beacon.details = wants_details.then(|| Details { connections, counters: counters() });
    }

    /// Keeps the counters of each namespace, and returns the totals since the process started.
    fn count_commands(&mut self, reports: Vec<Report>) -> Counters {
        let earlier = std::mem::take(&mut self.counters);
        for ((subsystem, number), counters) in reports.into_iter().flat_map(|it| it.counters) {
            *self.counters.entry(NamespaceId { subsystem, number }).or_default() += counters;
        }
        for (_, counters) in earlier.iter().filter(|(id, _)| !self.counters.contains_key(id)) {
            self.retired += *counters;
        }
        let mut totals = self.retired;
        self.counters.values().for_each(|counters| totals += *counters);
        totals
    }
}

fn connections(reports: &[Report]) -> Vec<Connection> {
    let controllers = reports.iter().flat_map(|report| &report.controllers);
    let connections = controllers.filter(|it| it.identity.subsystem != DISCOVERY_NQN).map(|it| {
        let io_queues = reports.iter().filter_map(|report| report.io_queues.get(&it.id));
        Connection {
            subsystem: it.identity.subsystem.clone(),
            host: it.identity.host.clone(),
            controller: it.id,
            transport: it.path.transport,
            peer: it.path.peer,
            queues: 1 + io_queues.sum::<usize>(),
        }
    });
    connections.collect()
}
