//! Measures how throughput grows with the cores of each OSD, in a cluster that only its CPUs limit.

use super::clusters::even_names;
use crate::cluster::HEAL_PATIENCE;
use crate::cores::Cores;
use crate::large::site::{self, Checked, REPLICAS, Site};
use crate::plan::{Plan, Racks};
use crate::probe::Probe;
use crate::world::{Cpu, ProcessId};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use std::ops::Range;
use std::time::Duration;
use types::PoolId;
use types::node::LogLevel;

const POOL: PoolId = PoolId(1);
const OBJECT: &[u8] = &[7; 4096];
const CLIENTS: u32 = 6;
/// The requests that all clients together keep in flight for each core.
const DEPTH_PER_CORE: u32 = 32;
/// Each PG gets this many objects for each core of an OSD, so that a core's work is the same in all clusters.
const OBJECTS_PER_PG_AND_CORE: usize = 2;
/// With CPUs this many times slower, the delays of the network and the devices do not count.
const SLOWNESS: u32 = 50;
const RESOLUTION: Duration = Duration::from_micros(100);

/// Three hosts with one pool of three replicas.
#[derive(Debug, Clone, Copy)]
pub struct Rig {
    pub osds: u32,
    pub cores: u16,
    pub pg_num: u32,
    pub is_balanced: bool,
}

/// Requests of 4 KiB per second and core.
#[derive(Debug, Clone, Copy)]
pub struct Rates {
    pub writes: f64,
    pub reads: f64,
}

pub fn measure(rig: Rig, log: LogLevel) -> Checked<Rates> {
    let mut site = start(rig, log)?;
    let cores = rig.osds * u32::from(rig.cores);
    let clients = Clients::connect(&mut site, DEPTH_PER_CORE * cores / CLIENTS)?;
    let (_, leader) = site.leader().expect("each wait ends with a leader");
    let names = even_names(leader.osd.map(), "o", OBJECTS_PER_PG_AND_CORE * usize::from(rig.cores));
    // The first round finds the cores, and the second opens the connections to them.
    for round in [&names[..rig.pg_num as usize], &names] {
        clients.run(&mut site, round, &Op::read(0, 0), types::errno::ENOENT)?;
    }
    for osd in &site.cluster.osds {
        let world = &mut site.cluster.world;
        // The process itself adds no time to that of its cores.
        world.host(osd.host).cpu = Some(Cpu::default());
        let cores = world.node_mut::<Cores>(osd.host).expect("the OSD runs");
        cores.set_cpus(&Cpu::of_osd().slower(SLOWNESS));
    }
    let writes = clients.run(&mut site, &names, &Op::write_full(Bytes::from(OBJECT)), 0)?;
    let reads = clients.run(&mut site, &names, &Op::read(0, 0), 0)?;
    Ok(Rates { writes: writes / f64::from(cores), reads: reads / f64::from(cores) })
}

fn start(rig: Rig, log: LogLevel) -> Checked<Site> {
    let racks = Racks { osds_per_rack: rig.osds / REPLICAS, osds_per_host: rig.osds / REPLICAS };
    let mut plan = Plan {
        mons: 1,
        shards: rig.cores,
        cores_max: rig.cores,
        has_all_cores: true,
        has_cephx: false,
        ..site::plan(rig.osds, racks, rig.pg_num)
    };
    plan.options.push(("mgr/balancer/sleep_interval", "1"));
    plan.options.extend((!rig.is_balanced).then_some(("mgr/balancer/active", "false")));
    let mut site = Site::new(0, log, &plan);
    site.wait_until_clean()?;
    site.wait("balanced", |_, s| {
        !rig.is_balanced || s.osd.map().pg_temp.is_empty() && s.balancer.rests_at(s.osd.epoch())
    })?;
    site.wait_until_clean()?;
    Ok(site)
}

struct Clients {
    probes: Vec<Probe>,
    hosts: Range<u32>,
}

impl Clients {
    fn connect(site: &mut Site, depth: u32) -> Checked<Self> {
        let first = site.cluster.world.hosts.len() as u32;
        let probes = Vec::from_iter((0..CLIENTS).map(|_| Probe::connect(&mut site.cluster, POOL)));
        for probe in &probes {
            probe.wait(&mut site.cluster).map_err(|error| vec![error])?;
            probe.set_depth(depth as usize);
        }
        Ok(Self { probes, hosts: first..first + CLIENTS })
    }

    /// Sends `op` to each object, and returns the requests per second until the last reply, so that the busiest core decides.
    fn run(&self, site: &mut Site, names: &[String], op: &Op, result: i32) -> Checked<f64> {
        for (name, probe) in names.iter().zip(self.probes.iter().cycle()) {
            probe.submit([Request::Op(OpSpec::new(POOL, "", name, vec![op.clone()]))]);
        }
        let world = &mut site.cluster.world;
        self.hosts.clone().for_each(|host| world.wake(ProcessId(host)));
        let began = world.now();
        while self.probes.iter().any(|probe| probe.left() > 0)
            && world.now() < began + HEAL_PATIENCE
        {
            world.run_for(RESOLUTION);
        }
        let took = world.now().since(began);
        for probe in &self.probes {
            let replies = probe.wait(&mut site.cluster).map_err(|error| vec![error])?;
            let is_wrong =
                |reply: &&Completion| !matches!(reply, Completion::Op(op) if op.result == result);
            if let Some(reply) = replies.iter().find(is_wrong) {
                return Err(vec![format!("a wrong reply: {reply:?}")]);
            }
        }
        Ok(names.len() as f64 / took.as_secs_f64())
    }
}
