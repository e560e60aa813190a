//! A simulated cluster: monitors, OSDs and clients in one world, as its [`Plan`] describes them.

mod losses;
#[cfg(test)]
mod tests;

use crate::chance::Chance;
use crate::cores::{Cores, SharedHops};
use crate::disk::Disk;
use crate::operator::{Operator, Report, SharedReport};
use crate::plan::{Coding, Plan, Racks, Rooms};
use crate::rare::Coverage;
use crate::workload::{Habits, History, SharedHistory, Workload};
use crate::world::{ProcessId, World};
use losses::Losses;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::required::Required;
use messenger::auth::{AuthMethod, AuthName, EntityAuth};
use messenger::table::Limits;
use objecter::{ClientConfig, ClientNode};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use types::node::{CoreId, LogLevel};
use types::zone::ZoneOp;
use types::{EntityAddr, EntityAddrVec, EntityKind, Fsid, Instant, OsdId, UTime};

pub(crate) const POOL: &str = "p";
/// How long a healed cluster may take to serve and be clean.
pub(crate) const HEAL_PATIENCE: Duration = Duration::from_secs(180);

/// What a world of one seed has shown.
#[derive(Debug)]
pub struct Outcome {
    pub seed: u64,
    pub trace_hash: u32,
    pub events: u64,
    pub answered: u64,
    /// Operations that were refused for want of space or because a read failed.
    pub refused: u64,
    /// Snapshots of objects that showed in the end what the object had been.
    pub snapshots: u64,
    /// Objects that no member could read in the end.
    pub lost: u64,
    pub crashes: u32,
    /// Operations of clients that hopped to another core of their OSD.
    pub op_hops: u64,
    /// Messages of other OSDs that did.
    pub peer_hops: u64,
    pub coverage: Coverage,
    pub failures: Vec<String>,
    /// The last lines that processes logged, when something failed.
    pub tail: Vec<String>,
}

pub(crate) struct Osd {
    pub id: u32,
    pub host: ProcessId,
    key: CryptoKey,
    addr: SocketAddr,
}

pub(crate) struct Mon {
    pub name: String,
    pub host: ProcessId,
    addr: EntityAddrVec,
    /// Where it also looks for the others, as with `kermes mon --listen`.
    mon_host: Vec<SocketAddr>,
}

pub(crate) struct Cluster {
    pub world: World,
    pub mons: Vec<Mon>,
    pub osds: Vec<Osd>,
    pub clients: Vec<ProcessId>,
    pub losses: Losses,
    /// OSDs that are not started again before this.
    pub away: BTreeMap<ProcessId, Instant>,
    pub crashes: u32,
    erasure: Option<Coding>,
    racks: Option<Racks>,
    rooms: Option<Rooms>,
    required: Required,
    miss_one_in: u32,
    /// While this is set, each start of an OSD draws a transaction that its stores will refuse.
    pub(crate) refusals: Option<Chance>,
    cache_bytes: usize,
    cores_max: u16,
    has_all_cores: bool,
    core_lag: Duration,
    has_cephs_clients: bool,
    /// Clients look for the cores of OSDs.
    to_cores: bool,
    pub hops: SharedHops,
    admin_key: CryptoKey,
    fsid: Fsid,
    nonce: u32,
}

fn key(chance: &mut Chance) -> CryptoKey {
    let seed = chance.seed();
    CryptoKey::new(UTime { sec: 1, nsec: 0 }, seed[..16].try_into().expect("16 bytes"))
}

fn entity(name: &str, caps: &[(&str, &str)], key: CryptoKey) -> (AuthName, EntityAuth) {
    let caps = caps.iter().map(|(service, text)| ((*service).into(), (*text).into())).collect();
    (AuthName::new(EntityKind::Client, name), EntityAuth { key, caps })
}

fn fsid(chance: &mut Chance) -> Fsid {
    Fsid(chance.seed()[..16].try_into().expect("16 bytes"))
}

/// Makes the store of an OSD on an empty disk.
fn format(
    disk: &mut Disk,
    cluster: Fsid,
    (osd, osd_uuid): (OsdId, Fsid),
    shards: u16,
    chance: &mut Chance,
) {
    let blocks = seastore::mkfs_plan(&seastore::MkfsParams {
        cluster,
        osd,
        osd_uuid,
        store_uuid: fsid(chance),
        device_bytes: disk.size(),
        shards,
        zones: disk.traits(),
    });
    for (offset, block) in blocks.expect("the disk is large enough") {
        disk.write_now(offset, &block);
    }
    if let Some(zones) = disk.traits() {
        for offset in seastore::zoned_superblock_offsets(zones.bytes) {
            disk.begin_zone_op(offset, ZoneOp::Finish);
            disk.end_zone_op(offset);
        }
    }
}

fn add_mons(world: &mut World, count: usize) -> Vec<Mon> {
    let mut new_mon = |name: &str, number: u8| {
        let sock = SocketAddr::from(([10, 0, 0, number], 3300));
        let host = world.add_host(&format!("mon.{name}"), Disk::new(0), Some(sock));
        let addr = EntityAddrVec::one(EntityAddr::msgr2(sock, 0));
        Mon { name: name.into(), host, addr, mon_host: Vec::new() }
    };
    let names = ["a", "b", "c", "d", "e"].into_iter().take(count);
    names.zip(1..).map(|(name, number)| new_mon(name, number)).collect()
}

/// The section, name and value of each option.
fn central_config(seed: u64, plan: &Plan) -> Vec<(String, String, String)> {
    let option = |name: &str, value: String| ("global".into(), name.into(), value);
    let mut config = vec![option("osd_pool_default_size", plan.size.to_string())];
    config.extend(plan.options.iter().map(|(name, value)| option(name, (*value).into())));
    if plan.trims {
        config.push(option("mon_min_osdmap_epochs", "2".into()));
        // In these worlds the history is lost even if a PG needs it.
        config.extend(seed.is_multiple_of(2).then(|| option("mon_max_osdmap_bytes", "0".into())));
    }
    if let Some(seconds) = plan.short_ticket_ttl() {
        config.push(option("auth_service_ticket_ttl", seconds.to_string()));
    }
    if plan.scrubs {
        config.push(option("osd_scrub_min_interval", "1".into()));
        config.push(option("osd_deep_scrub_interval", "3".into()));
        config.push(option("osd_scrub_auto_repair", "true".into()));
        config.push(option("osd_scrub_auto_repair_num_errors", "1000".into()));
    }
    config
}

impl Cluster {
    /// `others`: clients with fewer capabilities than everything, which share the administrator's key.
    pub(crate) fn new(
        seed: u64,
        log: LogLevel,
        plan: &Plan,
        others: &[(&str, &[(&str, &str)])],
    ) -> Self {
        let mut world = World::new(seed);
        world.log = log;
        let mut chance = Chance::new(seed ^ 0x6b65_726d_6573);
        let mut zoned = Chance::new(seed ^ 0x7a6f_6e65_6473);
        let all_zoned = plan.habits.full && zoned.once_in(plan.zoned_one_in);
        let mons = add_mons(&mut world, plan.mons);
        let fsid_value = fsid(&mut chance);
        let mut new_osds = Vec::new();
        let mut osds = Vec::new();
        for id in 0..plan.osds {
            let addr = SocketAddr::from(([10, 0, 1 + (id >> 8) as u8, id as u8], 6800));
            // Devices that fill up are all of one kind: what zones keep free is more, and the least
            // device would stop the others' recovery.
            let is_zoned =
                if plan.habits.full { all_zoned } else { zoned.once_in(plan.zoned_one_in) };
            let mut disk = if is_zoned {
                Disk::zoned(plan.zones, plan.zone_count)
            } else {
                Disk::new(plan.disk_bytes)
            };
            let uuid = fsid(&mut chance);
            format(&mut disk, fsid_value, (OsdId(id), uuid), plan.shards, &mut chance);
            let key = key(&mut chance);
            new_osds.push(mon::NewOsd { id, uuid, key });
            let host = world.add_host(&format!("osd.{id}"), disk, Some(addr));
            osds.push(Osd { id, host, key, addr });
        }
        let admin_key = key(&mut chance);
        let changes = mon::mkfs(&mon::MkfsParams {
            fsid: fsid_value,
            now: UTime { sec: 1_767_225_600, nsec: 0 },
            mons: mons.iter().map(|mon| (mon.name.clone(), mon.addr.clone())).collect(),
            admin_key,
            mon_key: key(&mut chance),
            osds: new_osds,
            entities: others.iter().map(|(name, caps)| entity(name, caps, admin_key)).collect(),
            chooseleaf_type: plan.failure_domain(),
            config: central_config(seed, plan),
        });
        let changes = changes.expect("the parameters are right");
        for mon in &mons {
            world.host(mon.host).kv = changes.iter().cloned().fold(Default::default(), put);
        }
        let mut cluster = Self {
            world,
            mons,
            osds,
            clients: Vec::new(),
            losses: Losses::default(),
            away: BTreeMap::new(),
            crashes: 0,
            erasure: plan.erasure,
            racks: plan.racks,
            rooms: plan.rooms,
            required: if plan.has_cephx { Required::default() } else { Required::nothing() },
            miss_one_in: plan.miss_one_in,
            refusals: plan.habits.refusals.then(|| Chance::new(seed ^ 0x7265_6675_7365)),
            cache_bytes: plan.cache_bytes,
            cores_max: plan.cores_max,
            has_all_cores: plan.has_all_cores,
            core_lag: plan.core_lag,
            has_cephs_clients: plan.has_cephs_clients,
            to_cores: plan.to_cores,
            hops: SharedHops::default(),
            admin_key,
            fsid: fsid_value,
            nonce: 1,
        };
        (0..cluster.mons.len()).for_each(|index| cluster.start_mon(index));
        for index in 0..(plan.osds - plan.spare_osds) as usize {
            cluster.start_osd(index);
        }
        cluster
    }

    pub(crate) fn start_mon(&mut self, index: usize) {
        let Mon { name, host, addr, mon_host } = &self.mons[index];
        let (host, mon_host) = (*host, mon_host.clone());
        let config = mon::Config {
            name: name.clone(),
            addrs: addr.clone(),
            auth: mon::AuthConfig { required: self.required.clone(), ..Default::default() },
            hostname: "host".into(),
            options: Default::default(),
        };
        let seed = self.world.chance.seed();
        let store = self.world.host(host).kv.clone();
        let mut node = mon::Monitor::new(config, store, seed).expect("its store is whole");
        node.seek_peers_at(mon_host);
        self.world.start(host, node);
    }

    fn if_cephx(&self, key: CryptoKey) -> Option<CryptoKey> {
        self.required.cluster.contains(&AuthMethod::Cephx).then_some(key)
    }

    fn monitors(&self) -> Vec<EntityAddrVec> {
        self.mons.iter().map(|mon| mon.addr.clone()).collect()
    }

    /// One of the monitors.
    pub(crate) fn some_mon(&mut self) -> ProcessId {
        let index = match self.mons.len() {
            1 => 0,
            count => self.world.chance.within(0..count as u64) as usize,
        };
        self.mons[index].host
    }

    pub(crate) fn start_osd(&mut self, index: usize) {
        let Osd { id, host, addr, .. } = self.osds[index];
        let key = self.if_cephx(self.osds[index].key);
        self.nonce += 1;
        let msgr2 = |addr| EntityAddrVec::one(EntityAddr::msgr2(addr, self.nonce));
        let cores = match self.cores_max {
            1 => 1,
            all if self.has_all_cores => all,
            most => self.world.chance.within(1..most as u64 + 1) as u16,
        };
        // Another start, another number of cores, on ports that were other cores'.
        let ports: Vec<SocketAddr> = match cores {
            1 => vec![addr],
            _ => (0..cores).map(|core| SocketAddr::new(addr.ip(), 6801 + core)).collect(),
        };
        let core_addrs: Vec<EntityAddrVec> = ports.iter().map(|addr| msgr2(*addr)).collect();
        let addrs = msgr2(addr);
        if self.cores_max > 1 {
            let mut open = ports.clone();
            if !self.has_all_cores && self.world.chance.once_in(4) {
                // Behind a firewall.
                open.remove(self.world.chance.within(0..cores as u64) as usize);
            }
            self.world.listen_also(host, if cores == 1 { &[] } else { &open });
        }
        let disk = &self.world.host(host).disk;
        let superblock = disk.superblock().expect("mkfs wrote it");
        let monitors = self.monitors();
        let refused = self.refusals.as_mut().map_or(0, |chance| chance.within(1..200) as u32);
        let location =
            self.racks.map(|it| it.location(id)).or(self.rooms.map(|it| it.location(id)));
        let location = location.map(|location| ("crush_location".to_owned(), location));
        let node = |core: u16, seed: [u8; 32]| {
            let mut node = osd::OsdNode::new(osd::OsdConfig {
                superblock,
                addrs: addrs.clone(),
                core_addrs: core_addrs.clone(),
                cluster: None,
                monitors: monitors.clone(),
                key,
                required: self.required.clone(),
                core: CoreId(core),
                cores,
                seed,
                hostname: format!("host{id}"),
                version: "sim".into(),
                device_class: "ssd".into(),
                device_node: String::new(),
                limits: Limits::default(),
                // A tenth of the worlds' stores do not fit.
                store_cache_bytes: self.cache_bytes,
                store_miss_one_in: self.miss_one_in,
                store_discard: true,
                options: location.iter().cloned().collect(),
            });
            self.erasure.into_iter().for_each(|coding| node.set_erasure_tuning(coding.tuning));
            node.refuse_transaction(refused);
            node
        };
        debug_assert_eq!(superblock.cluster, self.fsid);
        let chance = &mut self.world.chance;
        if self.cores_max == 1 && !self.has_all_cores {
            let seed = chance.seed();
            return self.world.start(host, node(0, seed));
        }
        let nodes = (0..cores).map(|core| node(core, chance.seed())).collect();
        let chance = Chance::new(chance.word());
        self.world.start(host, Cores::new(nodes, &ports, self.core_lag, chance, self.hops.clone()));
    }

    pub(crate) fn client_config(&self, name: &str) -> ClientConfig {
        ClientConfig {
            name: AuthName::new(EntityKind::Client, "admin"),
            key: self.if_cephx(self.admin_key),
            required: self.required.clone(),
            monitors: self.monitors(),
            hostname: name.to_owned(),
            connect_timeout: Duration::from_secs(300),
            to_cores: self.to_cores,
        }
    }

    /// Returns a client of ours, or one that follows Ceph's rules if the plan has such.
    pub(crate) fn new_client(&mut self, name: &str, seed: [u8; 32]) -> ClientNode {
        if !self.has_cephs_clients || self.world.chance.once_in(2) {
            return ClientNode::new(self.client_config(name), seed);
        }
        self.world.note(self.mons[0].host, LogLevel::Info, &format!("{name} follows Ceph's rules"));
        ClientNode::like_ceph(self.client_config(name), seed)
    }

    pub(crate) fn add_operator(&mut self, plan: &Plan) -> SharedReport {
        let (osds, pg_num) = (plan.osds - plan.spare_osds, plan.pg_num);
        let report = Rc::new(RefCell::new(Report { osds, pg_num, ..Report::default() }));
        let host = self.world.add_host("operator", Disk::new(0), None);
        let seed = self.world.chance.seed();
        let mut node = Operator::new(self.client_config("operator"), seed, POOL, report.clone());
        if let Some(coding) = plan.erasure {
            node.profile = Some(crate::plan::PROFILE);
            report.borrow_mut().orders.push_back(coding.profile());
        }
        self.world.start(host, node);
        report
    }

    /// A process on a host of its own.
    pub(crate) fn add_node<N: types::node::Node + 'static>(&mut self, name: &str, node: N) {
        let host = self.world.add_host(name, Disk::new(0), None);
        self.world.start(host, node);
    }

    /// As [`Cluster::add_node`], for a client that partitions and stalls may hit.
    pub(crate) fn add_client_node<N: types::node::Node + 'static>(&mut self, name: &str, node: N) {
        self.clients.push(ProcessId(self.world.hosts.len() as u32));
        self.add_node(name, node);
    }

    /// What a power cut now would leave on the OSDs' disks.
    pub(crate) fn disks_after_crash(&self, seed: u64) -> Vec<(OsdId, Disk)> {
        let of = |osd: &Osd| {
            let mut disk = self.world.hosts[osd.host.0 as usize].disk.clone();
            disk.crash(&mut Chance::new(seed));
            (OsdId(osd.id), disk)
        };
        self.osds.iter().map(of).collect()
    }

    /// The monitors and the OSDs.
    pub(crate) fn hosts(&self) -> Vec<ProcessId> {
        self.mons.iter().map(|mon| mon.host).chain(self.osds.iter().map(|osd| osd.host)).collect()
    }

    /// The cores of an OSD, or none if it does not run.
    pub(crate) fn cores_of(&self, osd: &Osd) -> Vec<&osd::OsdNode> {
        match self.world.node::<Cores>(osd.host) {
            Some(cores) => cores.nodes().iter().collect(),
            None => self.world.node(osd.host).into_iter().collect(),
        }
    }

    /// Ends the lag of cores, also for later starts. It can make an OSD so slow that it is set
    /// aside and stays so.
    pub(crate) fn end_core_lag(&mut self) {
        self.core_lag = Duration::ZERO;
        for osd in &self.osds {
            if let Some(cores) = self.world.node_mut::<Cores>(osd.host) {
                cores.end_lag();
            }
        }
    }

    /// Cancels the refusals of transactions that running OSDs have drawn.
    pub(crate) fn cancel_refusals(&mut self) {
        for osd in &self.osds {
            if let Some(cores) = self.world.node_mut::<Cores>(osd.host) {
                cores.nodes_mut().iter_mut().for_each(|node| node.refuse_transaction(0));
            } else if let Some(node) = self.world.node_mut::<osd::OsdNode>(osd.host) {
                node.refuse_transaction(0);
            }
        }
    }

    /// What OSDs say of their PGs that are not clean.
    pub(crate) fn unclean(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for osd in &self.osds {
            let pgs = self.cores_of(osd).into_iter().flat_map(|node| node.unclean_pgs());
            lines.extend(pgs.map(|pg| format!("osd.{}: {pg}", osd.id)));
        }
        lines
    }

    /// Runs the world until `holds`. Returns false if that has not happened within `patience`.
    pub(crate) fn run_until(&mut self, patience: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.world.now() + patience;
        while !holds(self) && self.world.now() < end {
            self.world.run_for(Duration::from_millis(100));
        }
        holds(self)
    }

    /// Names daemons that have ended of themselves.
    pub(crate) fn exited(&self, failures: &mut Vec<String>) {
        for host in self.hosts() {
            let host = &self.world.hosts[host.0 as usize];
            if let Some(code) = host.exit {
                failures.push(format!("{} has exited with {code}", host.name));
            }
        }
    }

    pub(crate) fn outcome(mut self, seed: u64, answered: u64, failures: Vec<String>) -> Outcome {
        // Monitors write their decisions to the cluster log, and not to their own.
        let monitor = self.mons.iter().find_map(|mon| self.world.node::<mon::Monitor>(mon.host));
        let entries = monitor.map(|monitor| monitor.services().log.since(0, 0));
        entries.iter().flatten().for_each(|entry| self.world.coverage.note_line(&entry.text));
        Outcome {
            seed,
            trace_hash: self.world.trace_hash(),
            events: self.world.events,
            answered,
            refused: 0,
            snapshots: 0,
            lost: 0,
            crashes: self.crashes,
            op_hops: self.hops.ops.get(),
            peer_hops: self.hops.peers.get(),
            coverage: self.world.coverage,
            tail: if failures.is_empty() { Vec::new() } else { self.world.tail.into() },
            failures,
        }
    }

    pub(crate) fn add_clients(&mut self, habits: Habits, until: Instant) -> SharedHistory {
        let history = Rc::new(RefCell::new(History::default()));
        let clients = self.world.chance.within(2..5) as u32;
        for id in 0..clients {
            self.add_client(id, habits, until, &history);
        }
        history
    }

    pub(crate) fn add_client(
        &mut self,
        id: u32,
        habits: Habits,
        until: Instant,
        history: &SharedHistory,
    ) {
        let name = format!("client.{id}");
        let host = self.world.add_host(&name, Disk::new(0), None);
        self.clients.push(host);
        let mut chance = Chance::new(self.world.chance.word());
        let client = self.new_client(&name, chance.seed());
        let node = Workload::new(id, client, POOL, habits, until, history.clone(), chance);
        self.world.start(host, node);
    }

    pub(crate) fn crash(&mut self, host: ProcessId) {
        if self.world.is_running(host) {
            self.world.note(host, LogLevel::Info, "crashes");
            self.world.crash(host);
            self.crashes += 1;
        }
    }

    /// Starts what is down, each with a chance of one in `patience`.
    pub(crate) fn restart_some(&mut self, patience: u64) {
        for index in 0..self.mons.len() {
            let host = self.mons[index].host;
            let is_down = !self.world.is_running(host) && !self.losses.keeps_down(host);
            if is_down && self.world.chance.once_in(patience) {
                self.start_mon(index);
            }
        }
        let now = self.world.now();
        self.away.retain(|_, until| now < *until);
        for index in 0..self.osds.len() {
            let host = self.osds[index].host;
            let stays = self.world.is_running(host) || self.away.contains_key(&host);
            if !stays && !self.losses.keeps_down(host) && self.world.chance.once_in(patience) {
                self.start_osd(index);
            }
        }
    }
}

fn put(
    mut kv: std::collections::BTreeMap<Vec<u8>, Vec<u8>>,
    change: types::node::KvChange,
) -> std::collections::BTreeMap<Vec<u8>, Vec<u8>> {
    if let types::node::KvChange::Put { key, value } = change {
        kv.insert(key, value);
    }
    kv
}
