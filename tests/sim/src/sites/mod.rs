//! Worlds in which the monitor, OSDs, gateway and clients of a host ([`hosts`]) or of a room
//! ([`rooms`]) go silent together.
//!
//! ```text
//! guest.rs    the clients, and the check of what they read
//! watch.rs    what the monitors decide
//! outage.rs   the faults, and what must hold for the hosts that are spared
//! ```

mod guest;
pub mod hosts;
mod outage;
pub mod rooms;
mod watch;

use crate::chance::Chance;
use crate::check::monitors::Epochs;
use crate::cluster::{Cluster, HEAL_PATIENCE, Outcome, POOL};
use crate::disk::Disk;
use crate::gateways::attached::Attached;
use crate::operator::SharedReport;
use crate::plan::Plan;
use crate::scenario::check_stores;
use crate::shares::{self, Checked};
use crate::workload::History;
use crate::world::{Path, ProcessId};
use guest::{Guest, Log, Role, SharedLedger};
use objecter::ClientNode;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use types::node::LogLevel;
use types::{Instant, ObjectLocator, PoolId};
use watch::{Mode, Service, Watch};

const SECOND: Duration = Duration::from_secs(1);
/// The time between two looks at the monitors.
const STEP: Duration = Duration::from_millis(100);
/// The longest time for which the tiebreaker may lead. Its first try to step down may fail.
const TIEBREAKER_LEADS_MAX: Duration = Duration::from_secs(8);

struct Host {
    osds: Range<u32>,
    /// All that runs on it.
    processes: Vec<ProcessId>,
}

/// A [`Guest`] as its host knows it. It starts again after a loss of power.
struct Tenant {
    process: ProcessId,
    host: usize,
    job: Job,
    /// It follows Ceph's rules.
    is_cephs: bool,
    /// Its `crush_location`.
    location: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Job {
    Writes,
    Reads,
}

/// A cluster whose processes belong to hosts. The operator belongs to none.
struct Site {
    cluster: Cluster,
    chance: Chance,
    report: SharedReport,
    pool: PoolId,
    hosts: Vec<Host>,
    tenants: Vec<Tenant>,
    gateways: Option<Attached>,
    ledger: SharedLedger,
    watch: Watch,
    /// The monitor that must not lead.
    tiebreaker: Option<ProcessId>,
    /// The paths that never exist.
    hidden: BTreeSet<Path>,
    /// An outage has ended at about the grace. OSDs that stayed up take it for late replies, and
    /// are more patient for a while, so no other follows.
    has_stretched_grace: bool,
    /// What is going on, for the message of a failure.
    subject: String,
}

/// A plan without faults, whose daemons cost little.
fn plan(seed: u64, chance: &mut Chance) -> Plan {
    Plan { size: 3, shards: 1, has_cephx: chance.once_in(4), ..shares::plan(seed) }
}

/// Runs `story` on a cluster whose hosts have this many OSDs each, and then checks all data.
fn run_story(
    seed: u64,
    log: LogLevel,
    plan: &Plan,
    osds_per_host: u32,
    story: impl FnOnce(&mut Site) -> Checked,
) -> Outcome {
    let caps = [("mon", "profile rbd"), ("osd", "profile rbd")];
    let mut cluster = Cluster::new(seed, log, plan, &[("gateway", &caps)]);
    let host_from = |first: u32| {
        let osds = first..first + osds_per_host;
        Host { processes: osds.clone().map(|osd| cluster.osds[osd as usize].host).collect(), osds }
    };
    let hosts = (0..plan.osds).step_by(osds_per_host as usize).map(host_from).collect();

    let mut site = Site {
        report: cluster.add_operator(plan),
        cluster,
        chance: Chance::new(seed ^ 0x0073_6974_6573),
        pool: PoolId(0),
        hosts,
        tenants: Vec::new(),
        gateways: None,
        ledger: SharedLedger::default(),
        watch: Watch::default(),
        tiebreaker: None,
        hidden: BTreeSet::new(),
        has_stretched_grace: false,
        subject: "at the start".into(),
    };
    let ended = story(&mut site).and_then(|()| site.finish(seed));

    let mut failures = Vec::from_iter(ended.err().map(|text| format!("{}: {text}", site.subject)));
    failures.extend(site.gateways.iter().flat_map(Attached::check));
    site.cluster.exited(&mut failures);
    Epochs::default().compare(&site.cluster, &mut failures);
    let answered = site.ledger.borrow().answered;
    site.cluster.outcome(seed, answered, failures)
}

impl Site {
    fn now(&self) -> Instant {
        self.cluster.world.now()
    }

    fn note(&mut self, text: &str) {
        self.cluster.world.note(self.cluster.mons[0].host, LogLevel::Info, text);
    }

    fn announce(&mut self, subject: String) {
        self.note(&subject);
        self.subject = subject;
    }

    /// A time within this range of milliseconds.
    fn some_time(&mut self, millis: Range<u64>) -> Duration {
        Duration::from_millis(self.chance.within(millis))
    }

    fn processes_of(&self, hosts: &[usize]) -> Vec<ProcessId> {
        hosts.iter().flat_map(|host| &self.hosts[*host].processes).copied().collect()
    }

    fn await_pool(&mut self) -> Checked {
        self.wait("the pool is clean", |site| site.report.borrow().clean)?;
        self.pool = self.watch.map().pool_id(POOL).ok_or("there is no pool")?;
        Ok(())
    }

    /// Puts a client on a host. Half of the writers follow Ceph's rules.
    fn add_tenant(&mut self, host: usize, job: Job, location: String) {
        let is_cephs = job == Job::Writes && self.chance.once_in(2);
        let kind = match job {
            Job::Writes if is_cephs => "ceph",
            Job::Writes => "writer",
            Job::Reads => "reader",
        };
        let name = format!("{kind}.{}", self.tenants.len());
        let process = self.cluster.world.add_host(&name, Disk::new(0), None);
        self.hosts[host].processes.push(process);
        self.tenants.push(Tenant { process, host, job, is_cephs, location });
    }

    /// Puts a gateway on each of two hosts, and the NVMe host that uses both on another.
    fn add_gateways(&mut self, hosts: [usize; 2], initiator: usize) -> Checked {
        let attached = Attached::start(&mut self.cluster, Chance::new(self.chance.word()))?;
        for (host, gateway) in hosts.into_iter().zip(attached.gateways) {
            self.hosts[host].processes.push(gateway);
        }
        self.hosts[initiator].processes.push(attached.initiator);
        self.gateways = Some(attached);
        Ok(())
    }

    /// Starts the guests and gateways that do not run.
    fn start_clients(&mut self) {
        self.gateways.iter_mut().for_each(|gateways| gateways.restart(&mut self.cluster));
        for index in 0..self.tenants.len() {
            let Tenant { process, job, is_cephs, .. } = self.tenants[index];
            if self.cluster.world.is_running(process) {
                continue;
            }
            let role = match job {
                Job::Writes => self.new_writer(),
                Job::Reads => Role::Reader,
            };
            let new = if is_cephs { ClientNode::like_ceph } else { ClientNode::new };
            let mut client = new(self.cluster.client_config("guest"), self.chance.seed());
            let location = self.tenants[index].location.clone();
            client.set_local_options([("crush_location".to_owned(), location)].into());

            let chance = Chance::new(self.chance.word());
            let guest = Guest::new(client, role, self.pool, self.ledger.clone(), chance);
            self.cluster.world.start(process, guest);
        }
    }

    /// Gives a writer new logs, because the last appends of its earlier life may still arrive.
    fn new_writer(&mut self) -> Role {
        let (pool, locator) =
            (&self.watch.map().pools[&self.pool], ObjectLocator::new(self.pool, ""));
        let logs = &mut self.ledger.borrow_mut().logs;
        let first = logs.len();
        for pg in 0..pool.pg_num {
            let mut names = (0..).map(|number| format!("log{first}.{number}"));
            let name = names.find(|name| pool.seed_of_hash(locator.hash_of(name)) == pg);
            logs.push(Log::named(name.expect("the names do not end")));
        }
        // With one write in flight, a client may send nothing to the OSDs that are left.
        let depth = *self.chance.pick(&[1, pool.pg_num as usize]);
        Role::Writer { logs: first..logs.len(), depth }
    }

    /// Changes the guests that run, and gives them a turn.
    fn tell_guests(&mut self, tell: impl Fn(&Tenant, &mut Guest)) {
        for tenant in &self.tenants {
            if let Some(guest) = self.cluster.world.node_mut(tenant.process) {
                tell(tenant, guest);
                self.cluster.world.wake(tenant.process);
            }
        }
    }

    fn hurry(&mut self) {
        self.tell_guests(|_, guest| guest.hurry());
    }

    fn guests(&self) -> impl Iterator<Item = &Guest> {
        self.tenants.iter().filter_map(|tenant| self.cluster.world.node(tenant.process))
    }

    /// Runs until all guests have used all PGs, and so have a session with each primary.
    fn warm_up(&mut self) -> Checked {
        self.wait("all guests connect", |site| site.guests().all(Guest::is_connected))?;
        for _ in 0..self.watch.map().pools[&self.pool].pg_num {
            self.hurry();
            self.pass(STEP / 4)?;
        }
        // A client of Ceph that was cut off itself waits for TCP's next retransmission.
        let since = self.now();
        self.wait("all guests write", |site| site.guests().all(|it| it.has_written_until(since)))?;

        let rest = self.some_time(500..2000);
        self.pass(rest)
    }

    /// Runs the world, and checks what must hold at all times.
    fn pass(&mut self, span: Duration) -> Checked {
        let end = self.now() + span;
        while self.now() < end {
            self.cluster.world.run_until(end.min(self.now() + STEP));
            self.watch.follow(&self.cluster)?;
            self.gateways.iter_mut().for_each(|gateways| gateways.step(&mut self.cluster));

            if let Some(anomaly) = self.ledger.borrow().anomalies.first() {
                return Err(anomaly.clone());
            }
            if let Some((leader, since)) = self.watch.leader
                && Some(leader) == self.tiebreaker
                && self.now() > since + TIEBREAKER_LEADS_MAX
            {
                return Err("the tiebreaker stays the leader".into());
            }
        }
        Ok(())
    }

    /// Runs the world until `holds`.
    fn wait(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Checked {
        let end = self.now() + HEAL_PATIENCE;
        while !holds(self) {
            if self.now() > end {
                let (mode, unclean) = (self.watch.mode(), self.cluster.unclean());
                let last = &self.report.borrow().last;
                return Err(format!("it is not so that {what}: {mode:?}; {last}; {unclean:#?}"));
            }
            self.pass(STEP)?;
        }
        Ok(())
    }

    /// Waits until every OSD serves fully, every PG is clean, and no room is lost.
    fn wait_until_well(&mut self) -> Checked {
        let asked_at = self.now() + SECOND;
        self.wait("the cluster becomes healthy", |site| {
            let (map, report) = (site.watch.map(), site.report.borrow());
            map.osds().all(|osd| Service::of(map, osd) == Service::Full)
                && matches!(site.watch.mode(), Mode::Off | Mode::Healthy)
                && report.clean
                && report.at > asked_at
                && site.cluster.unclean().is_empty()
        })
    }

    /// Has the operator give a command, which it repeats until it succeeds.
    fn order(&mut self, order: Value) {
        self.report.borrow_mut().orders.push_back(order);
    }

    fn await_orders(&mut self) -> Checked {
        self.wait("the operator's commands succeed", |site| !site.report.borrow().has_orders())
    }

    /// Lets the guests complete their requests.
    fn stop_clients(&mut self) -> Checked {
        self.tell_guests(|_, guest| guest.stop());
        self.gateways.iter_mut().for_each(Attached::stop);
        self.wait("all requests have a reply", |site| {
            site.guests().all(Guest::is_idle) && site.gateways.iter().all(Attached::is_idle)
        })
    }

    /// Each reader reads all logs and their snapshots.
    fn read_all(&mut self) {
        let versions = self.ledger.borrow().versions();
        self.tell_guests(|tenant, guest| match tenant.job {
            Job::Reads => guest.read_all(versions.clone()),
            Job::Writes => {}
        });
    }

    /// Reads all data. One world in four also checks the stores, which takes longer.
    fn finish(&mut self, seed: u64) -> Checked {
        self.announce("in the end".into());
        self.stop_clients()?;
        self.read_all();
        self.wait("all logs are read", |site| site.guests().all(Guest::is_idle))?;
        if !self.chance.once_in(4) {
            return Ok(());
        }

        // A PG that has moved at the very end would still have its stray.
        self.order(json!({ "prefix": "balancer off" }));
        self.pass(10 * SECOND)?;
        self.wait_until_well()?;
        let mut failures = Vec::new();
        check_stores(&self.cluster, seed, Some(&History::default()), &mut failures);
        failures.into_iter().next().map_or(Ok(()), Err)
    }
}
