//! Two gateways and one host in a world whose faults are not their own ([`crate::sites`]).

use super::admin::{Admin, Setup};
use super::history::SharedHistory;
use super::host::{Host, KEEP_ALIVE, Orders, Task};
use super::{BLOCKS, Checked, PATIENCE, add_gateway, served, start_gateway};
use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::disk::Disk;
use crate::world::ProcessId;
use nvmeof::hop::Served;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::Instant;

/// The longest wait for a silent gateway. The host sends a keep-alive after half of its timeout,
/// and gives the path up when that has timed out. The other path gets a second.
pub const FAILOVER_MAX: Duration =
    Duration::from_millis(KEEP_ALIVE.as_millis() as u64 * 3 / 2 + 1000);
/// The time between two commands.
const REST: Duration = Duration::from_millis(400);
/// The history of a block has room for its share of these, and for their repeated attempts.
const COMMANDS_MAX: u64 = 100 * BLOCKS;

pub struct Attached {
    pub gateways: [ProcessId; 2],
    pub initiator: ProcessId,
    chance: Chance,
    served: Served,
    orders: Rc<RefCell<Orders>>,
    history: SharedHistory,
    /// For each command, from its submission to the last step that found it in flight.
    waits: Vec<Range<Instant>>,
    next_at: Instant,
}

impl Attached {
    /// Creates an image in the cluster's pool, and serves it.
    pub fn start(cluster: &mut Cluster, mut chance: Chance) -> Checked<Self> {
        let (history, orders) = (SharedHistory::default(), Rc::<RefCell<Orders>>::default());
        let admin = Admin::start(cluster, history.clone());
        let is_clone = chance.once_in(2);
        admin.create_image(
            cluster,
            Setup { erasure: None, scheme: None, is_clone, is_locked: false },
        );
        cluster.run_until(PATIENCE, |_| admin.namespace().is_some());
        admin.is_idle()?;
        let served = served(admin.namespace().ok_or("the image is not created")?);
        cluster.world.kill(admin.process);

        let gateways = [0, 1].map(|index| add_gateway(cluster, index));
        let initiator = cluster.world.add_host("host.0", Disk::new(0), None);
        let host = Host::new(0, Chance::new(chance.word()), orders.clone(), history.clone());
        let (waits, next_at) = (Vec::new(), cluster.world.now());
        let mut attached =
            Self { gateways, initiator, chance, served, orders, history, waits, next_at };
        attached.restart(cluster);
        cluster.world.start(initiator, host);
        Ok(attached)
    }

    /// Starts the gateways that do not run.
    pub fn restart(&mut self, cluster: &mut Cluster) {
        for (index, id) in self.gateways.into_iter().enumerate() {
            if !cluster.world.is_running(id) {
                start_gateway(cluster, id, index, &self.served, self.chance.seed());
            }
        }
    }

    /// Gives the host its next command, if that is due. It writes each block twice and reads it.
    pub fn step(&mut self, cluster: &mut Cluster) {
        let (now, count) = (cluster.world.now(), self.waits.len() as u64);
        if !self.is_idle() {
            self.waits.last_mut().expect("a command is in flight").end = now;
        } else if now >= self.next_at && count < COMMANDS_MAX {
            let blocks = count % BLOCKS..count % BLOCKS + 1;
            let task =
                if count / BLOCKS % 3 == 2 { Task::Read(blocks) } else { Task::Write(blocks) };
            self.orders.borrow_mut().tasks.push_back(task);
            self.waits.push(now..now);
            self.next_at = now + REST;
            cluster.world.wake(self.initiator);
        }
    }

    pub fn stop(&mut self) {
        self.next_at = Instant::NEVER;
    }

    pub fn is_idle(&self) -> bool {
        self.orders.borrow().is_done()
    }

    /// The longest time after the start of `span` for which one command has waited.
    pub fn longest_wait(&self, span: Range<Instant>) -> Duration {
        let waits = self.waits.iter().map(|wait| wait.end.since(wait.start.max(span.start)));
        waits.max().unwrap_or_default()
    }

    pub fn check(&self) -> Vec<String> {
        self.history.borrow().check()
    }
}
