//! Worlds in which two hosts share an image through two NVMe-oF gateways, with all paths active.
//!
//! The image has six blocks, so that commands overlap often. Each *episode* injects faults while commands are in flight, lets the
//! hosts overwrite the blocks on whichever path works, and reads them again when every delayed byte has arrived.
//!
//! ```text
//! host.rs      a host that fails over as Linux does
//! admin.rs     the client that creates the image, and its snapshots
//! history.rs   what both have seen, and the checks of it
//! attached.rs  the same parts in the worlds of hosts and rooms
//! ```

mod admin;
pub(crate) mod attached;
mod history;
mod host;

use crate::chance::Chance;
use crate::cluster::{Cluster, Outcome};
use crate::disk::Disk;
use crate::faults::pool_set;
use crate::plan::{Coding, Plan, plan_of};
use crate::world::ProcessId;
use admin::{Admin, Setup};
use history::SharedHistory;
use host::{Host, Orders, Task};
use messenger::auth::AuthName;
use nvmeof::Gateway;
use nvmeof::config::{Listener, Namespace, Subsystem, Transport};
use nvmeof::hop::{Hop, Served};
use objecter::ClientConfig;
use osd::backend::erasure::Tuning;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use types::node::{CoreId, Input, LogLevel, Node};
use types::{EntityKind, Instant};

const BLOCK_BYTES: usize = 4096;
const BLOCKS: u64 = 6;
const SUBSYSTEM: &str = "nqn.2016-06.io.example:sim";
const EPISODES: u32 = 3;
/// How long commands may take once no fault is left.
const PATIENCE: Duration = Duration::from_secs(120);

type Checked<T = ()> = Result<T, String>;

fn address(gateway: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 2, gateway as u8], 4420))
}

struct Scenario {
    cluster: Cluster,
    chance: Chance,
    setup: Setup,
    admin: Admin,
    served: Served,
    gateways: Vec<ProcessId>,
    hosts: Vec<(ProcessId, Rc<RefCell<Orders>>)>,
    history: SharedHistory,
    /// When the faults of this episode end.
    heals_at: Instant,
}

/// The world of a seed.
pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let mut chance = Chance::new(seed ^ 0x6e76_6d65_6f66);
    let fold_delay = Duration::from_millis(200);
    let tuning = Tuning { stripe_bytes: 2 * BLOCK_BYTES as u32, fold_delay, burst_bytes: 0 };
    let erasure = chance.once_in(4).then_some(Coding { k: 2, m: 1, tuning });
    let mut plan = Plan { osds: 3, size: 2, mons: 1, shards: 1, erasure, ..plan_of(seed) };
    (plan.faults, plan.habits.full, plan.scrubs, plan.trims) = (Vec::new(), false, false, false);
    (plan.disk_bytes, plan.zoned_one_in, plan.miss_one_in) = (64 << 20, u64::MAX, 0);
    let caps = [("mon", "profile rbd"), ("osd", "profile rbd")];
    let mut cluster = Cluster::new(seed, log, &plan, &[("gateway", &caps)]);
    let setup = Setup {
        erasure,
        scheme: *chance.pick(&[None, None, Some("chain"), Some("splay")]),
        is_clone: chance.once_in(3),
        is_locked: chance.once_in(16),
    };
    cluster.world.note(cluster.mons[0].host, LogLevel::Info, &format!("{setup:?}"));
    let history = SharedHistory::default();
    let admin = Admin::start(&mut cluster, history.clone());
    let (served, gateways, hosts, heals_at) = Default::default();
    let mut scenario =
        Scenario { cluster, chance, setup, admin, served, gateways, hosts, history, heals_at };
    let mut failures = Vec::from_iter(scenario.play().err());
    scenario.cluster.exited(&mut failures);
    let history = scenario.history.borrow();
    failures.extend(history.check());
    let (answered, snapshots) = (history.commands(), history.snapshots.len() as u64);
    Outcome { snapshots, ..scenario.cluster.outcome(seed, answered, failures) }
}

impl Scenario {
    fn play(&mut self) -> Checked {
        self.admin.create_image(&mut self.cluster, self.setup);
        self.settle("the image is not created")?;
        self.start_gateways(self.admin.namespace().ok_or("there is no image")?);
        self.start_hosts();
        // In a third of the worlds, host 0 preempts host 1 in one of the episodes.
        let preempts_in = self.chance.within(0..3 * u64::from(EPISODES)) as u32;
        let kind = self.chance.within(3..7) as u8;
        if preempts_in < EPISODES {
            self.order(0, [Task::Register]);
            self.order(1, [Task::Register]);
            self.settle("the hosts are not registered")?;
            let holder = self.chance.within(0..2) as usize;
            self.order(holder, [Task::Acquire(kind)]);
        }
        self.order_io(3);
        self.settle("a new image is not served")?;
        for episode in 0..EPISODES {
            let preemption = (episode == preempts_in).then_some(kind);
            if self.chance.once_in(if preemption.is_some() { 2 } else { 4 }) {
                self.overtake(preemption)?;
            } else {
                self.disturb(preemption);
            }
            self.heal()?;
        }
        if preempts_in < EPISODES {
            self.order(1, [Task::Report]);
        }
        self.admin.read_snapshots_again(&mut self.cluster);
        self.settle("the snapshots cannot be read")
    }

    /// Injects a few faults under load.
    fn disturb(&mut self, preemption: Option<u8>) {
        self.order_io(2);
        let count = self.chance.within(1..4);
        let preempts_after = self.chance.within(0..count);
        for index in 0..count {
            self.run_briefly();
            self.inject();
            self.order_io(1);
            if let Some(kind) = preemption.filter(|_| index == preempts_after) {
                self.order(0, [Task::Preempt(kind)]);
            }
        }
        if self.chance.once_in(3) {
            self.run_briefly();
            self.take_snapshot();
        }
        self.order_io(3);
    }

    /// Lets a preemption or a snapshot overtake a gateway's delayed bytes. Few commands follow, because the fence would refuse
    /// a delayed write for any that overlaps it, and so hide whether the leases work.
    fn overtake(&mut self, preemption: Option<u8>) -> Checked {
        self.order_io(3);
        self.settle("commands have no completion")?;
        let (gateway, one) =
            (*self.chance.pick(&self.gateways), self.chance.pick(&self.cluster.osds).host);
        let is_long = self.chance.once_in(3);
        let duration = Duration::from_millis(if is_long { 6000 } else { 200 });
        let is_deaf = preemption.is_none() && !is_long;
        let world = &mut self.cluster.world;
        for osd in self.cluster.osds.iter().map(|osd| osd.host) {
            match (is_deaf, is_long || osd == one) {
                (true, _) => world.hold(osd, gateway, duration),
                (false, true) => world.hold(gateway, osd, duration),
                (false, false) => {}
            }
        }
        world.note(gateway, LogLevel::Info, &format!("is overtaken ({duration:?})"));
        self.heals_at = world.now() + duration;
        if !is_deaf {
            let first = self.chance.within(0..BLOCKS / 2);
            self.order(1, [Task::Write(first..first + 3), Task::Write(BLOCKS - 1..BLOCKS)]);
            self.run_briefly();
        }
        match preemption {
            Some(kind) => self.order(0, [Task::Preempt(kind)]),
            None => self.take_snapshot(),
        }
        if is_deaf {
            for _ in 0..3 {
                self.cluster.world.run_for(Duration::from_millis(20));
                self.order_io(1);
            }
        }
        Ok(())
    }

    fn take_snapshot(&mut self) {
        let quiesces = self.setup.is_locked || !self.chance.once_in(3);
        self.admin.take_snapshot(&mut self.cluster, quiesces);
    }

    /// Ends an episode.
    fn heal(&mut self) -> Checked {
        self.cluster.world.run_until(self.heals_at.max(self.cluster.world.now()));
        self.cluster.restart_some(1);
        self.settle("commands have no completion")?;
        // Writes that their hosts have given up may still be on their way.
        self.cluster.world.run_for(Duration::from_millis(300));
        self.order(0, [Task::Read(0..BLOCKS)]);
        self.settle("the blocks cannot be read")
    }

    /// Injects one fault.
    fn inject(&mut self) {
        let index = self.chance.within(0..2) as usize;
        let (gateway, osd) = (self.gateways[index], self.chance.pick(&self.cluster.osds).host);
        let (host, orders) = self.chance.pick(&self.hosts).clone();
        // Most faults are short. The long ones outlast the leases, a host's keep-alive timeout, and the watches.
        let most = *self.chance.pick(&[20, 20, 400, 400, 400, 2_000, 12_000]);
        let duration = Duration::from_micros(self.chance.within(most * 200..most * 1000));
        let osds: Vec<ProcessId> = self.cluster.osds.iter().map(|osd| osd.host).collect();
        let (fault, world) = (self.chance.within(0..13), &mut self.cluster.world);
        let what = match fault {
            0..5 => {
                osds.iter().for_each(|osd| world.hold(gateway, *osd, duration));
                // The gateway submits some writes into the delay.
                self.order_io(1);
                self.run_briefly();
                let world = &mut self.cluster.world;
                match fault {
                    0 | 1 => {
                        world.kill(gateway);
                        "is killed, and its last bytes to the OSDs are delayed"
                    }
                    // A host that closes a connection without a timeout is heard: see the design's assumptions.
                    2 | 3 if world.departure(host, gateway) == world.now() => {
                        orders.borrow_mut().resets.push(index);
                        world.wake(host);
                        "is reset by a host, and its bytes to the OSDs are delayed"
                    }
                    _ => "has its bytes to the OSDs delayed",
                }
            }
            5 | 6 => {
                world.pause_at_least(gateway, duration);
                // The gateway finds writes in its sockets, and perhaps a close behind them.
                world.host(gateway).read_delay = Duration::from_micros(self.chance.within(0..3000));
                self.order_io(2);
                self.run_briefly();
                let world = &mut self.cluster.world;
                if fault == 6 && world.departure(host, gateway) == world.now() {
                    orders.borrow_mut().resets.push(index);
                    world.wake(host);
                }
                "stalls"
            }
            7 | 8 => {
                let directions = [(host, gateway), (gateway, host)];
                let skipped = self.chance.within(0..4) as usize;
                for (_, (from, to)) in
                    directions.iter().enumerate().filter(|(at, _)| *at != skipped)
                {
                    world.hold(*from, *to, duration);
                }
                "is partitioned from a host"
            }
            9 => {
                world.hold(gateway, osd, duration);
                world.hold(osd, gateway, duration);
                "is partitioned from an OSD"
            }
            10 => {
                self.cluster.crash(osd);
                "sees an OSD crash"
            }
            11 if self.chance.once_in(2) => {
                world.pause_at_least(osd, duration);
                "sees an OSD stall"
            }
            11 => {
                world.break_all_links();
                "sees all connections break"
            }
            _ => {
                let order = pool_set("pg_num", self.chance.within(1..5));
                self.admin.command(&mut self.cluster, order);
                "sees the number of PGs change"
            }
        };
        let world = &mut self.cluster.world;
        world.note(gateway, LogLevel::Info, &format!("{what} ({duration:?})"));
        self.heals_at = self.heals_at.max(world.now() + duration);
    }

    /// Runs for about as long as a few commands take.
    fn run_briefly(&mut self) {
        self.cluster.world.run_for(Duration::from_micros(self.chance.within(0..2000)));
    }

    /// Runs until the hosts and the administrator have nothing left to do. Gateways that have ended start again.
    fn settle(&mut self, what: &str) -> Checked {
        let end = self.cluster.world.now() + PATIENCE;
        loop {
            self.restart_gateways();
            if self.admin.is_idle()?
                && self.hosts.iter().all(|(_, orders)| orders.borrow().is_done())
            {
                return Ok(());
            }
            if self.cluster.world.now() > end {
                let left = self.hosts.iter().map(|(_, orders)| format!("{:?}", orders.borrow()));
                return Err(format!(
                    "{what}: {}",
                    Vec::from_iter(left.chain(self.cluster.unclean())).join("; ")
                ));
            }
            self.cluster.world.run_for(Duration::from_millis(2));
        }
    }

    fn order(&mut self, host: usize, tasks: impl IntoIterator<Item = Task>) {
        let (process, orders) = &self.hosts[host];
        orders.borrow_mut().tasks.extend(tasks);
        self.cluster.world.wake(*process);
    }

    /// Gives each host this many random commands.
    fn order_io(&mut self, count: usize) {
        for host in [0, 1].repeat(count) {
            let first = self.chance.within(0..BLOCKS);
            let blocks = first..BLOCKS.min(first + *self.chance.pick(&[1, 1, 2, 3]));
            let task = match self.chance.within(0..10) {
                0 | 1 => Task::Read(blocks),
                2 => Task::Zero(blocks),
                3 => Task::CompareAndWrite(first),
                _ => Task::Write(blocks),
            };
            self.order(host, [task]);
        }
    }

    fn start_gateways(&mut self, namespace: Namespace) {
        self.served = served(namespace);
        self.gateways = [0, 1].map(|index| add_gateway(&mut self.cluster, index)).into();
        self.restart_gateways();
    }

    fn restart_gateways(&mut self) {
        for (index, id) in self.gateways.iter().enumerate() {
            if !self.cluster.world.is_running(*id) {
                start_gateway(&mut self.cluster, *id, index, &self.served, self.chance.seed());
            }
        }
    }

    fn start_hosts(&mut self) {
        for index in 0..2 {
            let id = self.cluster.world.add_host(&format!("host.{index}"), Disk::new(0), None);
            let (orders, chance) =
                (Rc::<RefCell<Orders>>::default(), Chance::new(self.chance.word()));
            self.cluster
                .world
                .start(id, Host::new(index, chance, orders.clone(), self.history.clone()));
            self.hosts.push((id, orders));
        }
    }
}

/// The configuration with which both gateways serve this namespace.
fn served(namespace: Namespace) -> Served {
    let listener = |index: usize| Listener {
        gateway: index.to_string(),
        transport: Transport::Tcp,
        address: address(index),
    };
    let subsystem = Subsystem {
        allow_any_host: true,
        namespaces: [(1, namespace)].into(),
        listeners: [0, 1].map(listener).into(),
        ..Subsystem::default()
    };
    let mut served = Served::default();
    served.config.subsystems.insert(SUBSYSTEM.into(), subsystem);
    served
}

fn add_gateway(cluster: &mut Cluster, index: usize) -> ProcessId {
    cluster.world.add_host(&format!("gw.{index}"), Disk::new(0), Some(address(index)))
}

fn start_gateway(
    cluster: &mut Cluster,
    id: ProcessId,
    index: usize,
    served: &Served,
    seed: [u8; 32],
) {
    let name = AuthName::new(EntityKind::Client, "gateway");
    let client = ClientConfig { name, ..cluster.client_config("gateway") };
    let mut gateway = Gateway::new(CoreId(0), 1, client, seed);
    let served = Served { gateway: index.to_string(), slot: index as u16, ..served.clone() };
    let configure = Input::Hop { from: CoreId(1), msg: Hop::Configure(Box::new(served)) };
    gateway.handle(cluster.world.now_of(id), configure, &mut Vec::new());
    cluster.world.start(id, gateway);
}
