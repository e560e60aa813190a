//! Maps of a large cluster: a real quorum, and OSDs as far as it has to do with them ([`member`]).
//!
//! `sim --scale 10000` prints what maps cost and fails where a bound does not hold. Time is virtual, but for
//! a monitor's: what a turn takes on this machine passes in the world too, so that it does not answer
//! faster than it can.

pub mod member;
mod report;
pub mod timed;

pub use report::{Figure, run};

use crate::chance::Chance;
use crate::disk::Disk;
use crate::world::{ProcessId, World};
use crush::CrushMap;
use maps::{OsdMap, PgPool, Scratch, WEIGHT_IN, osd_state};
use member::{Member, MemberConfig};
use messenger::auth::crypto::CryptoKey;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use timed::Timed;
use types::node::{KvChange, LogLevel};
use types::{EntityAddr, EntityAddrVec, Epoch, Fsid, Instant, OsdId, PgId, PoolId, UTime};

const OSDS_PER_HOST: u32 = 20;
const OSDS_PER_RACK: u32 = 200;
const PGS_PER_OSD: u32 = 100;
const MONS: [&str; 3] = ["a", "b", "c"];
const COPIES: u8 = 3;
/// So often the monitor's work is made to pass in the world.
const STEP: Duration = Duration::from_millis(1);
const NOW: UTime = UTime { sec: 1_767_225_600, nsec: 0 };

/// How much virtual time a monitor's work takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkTime {
    /// As much as on this machine. Slow work can then cause elections, so this is for optimised builds.
    Measured,
    /// None, so that every run has the same events.
    Zero,
}

/// What the OSDs know together, and what they are to do.
#[derive(Default)]
pub struct Known {
    /// The newest that any has.
    pub map: Option<OsdMap>,
    /// Epochs that came as incrementals and were new, and those that an OSD had already.
    pub received: u64,
    pub repeated: u64,
    /// New ones that came from another OSD.
    pub relayed: u64,
    /// By OSD: its epoch, once that shows it as up.
    pub epochs: Vec<Epoch>,
    /// Full maps.
    pub wholes: u64,
    /// Bytes of the largest incremental.
    pub largest: usize,
    /// By OSD: the PGs that it leads, and who has them.
    pub leads: Vec<Vec<(PgId, Vec<OsdId>)>>,
    pub led_in: Epoch,
    /// By OSD: those that it does not hear, since when.
    pub silent: BTreeMap<OsdId, Vec<OsdId>>,
    pub silent_since: Instant,
    pub reports: u64,
    /// This one asks to be known alive: the least change of a map.
    pub to_confirm: Option<OsdId>,
}

/// Buckets of a cluster in racks, in the text form of `crushtool`.
fn hierarchy(osds: u32) -> CrushMap {
    let mut text = String::new();
    let head = CrushMap::with_default_root().to_text();
    let is_tunable = |line: &&str| line.starts_with("tunable");
    let is_type = |line: &&str| line.starts_with("type ");
    let mut put = |line: &str| writeln!(text, "{line}").expect("a string takes all");
    head.lines().filter(is_tunable).for_each(&mut put);
    (0..osds).for_each(|osd| put(&format!("device {osd} osd.{osd} class ssd")));
    head.lines().filter(is_type).for_each(&mut put);
    let mut bucket = |kind: &str, name: &str, items: Vec<(String, u32)>| {
        put(&format!("{kind} {name} {{\nalg straw2\nhash 0"));
        items.iter().for_each(|(item, weight)| put(&format!("item {item} weight {weight}.00000")));
        put("}");
    };
    let parts = |count: u32, size: u32| {
        (0..count.div_ceil(size)).map(move |n| (n, n * size..count.min((n + 1) * size)))
    };
    for (host, osds) in parts(osds, OSDS_PER_HOST) {
        bucket("host", &format!("host{host}"), osds.map(|o| (format!("osd.{o}"), 1)).collect());
    }
    let mut racks = Vec::new();
    for (rack, within) in parts(osds, OSDS_PER_RACK) {
        let hosts = parts(osds, OSDS_PER_HOST).filter(|(_, osds)| within.contains(&osds.start));
        let hosts = hosts.map(|(host, osds)| (format!("host{host}"), osds.len() as u32));
        bucket("rack", &format!("rack{rack}"), hosts.collect());
        racks.push((format!("rack{rack}"), within.len() as u32));
    }
    bucket("root", "default", racks);
    put("rule replicated_rule {\nid 0\ntype replicated\nmin_size 1\nmax_size 10");
    put("step take default\nstep chooseleaf firstn 0 type host\nstep emit\n}");
    CrushMap::from_text(&text).unwrap_or_else(|e| panic!("{e}"))
}

fn addr_of(osd: u32, nonce: u32) -> SocketAddr {
    let [_, b, c, d] = osd.to_be_bytes();
    SocketAddr::from(([10, 1 + b, c, d], 6800 + nonce as u16))
}

fn addrs(addr: SocketAddr, nonce: u32) -> EntityAddrVec {
    EntityAddrVec::one(EntityAddr::msgr2(addr, nonce))
}

/// Makes the map that of a cluster that was up, and lost its power.
fn fill(map: &mut OsdMap, osds: u32) {
    map.set_crush(hierarchy(osds));
    for osd in 0..osds as usize {
        map.state[osd] = osd_state::EXISTS;
        map.weight[osd] = WEIGHT_IN;
        map.info[osd].up_from = Epoch(1);
        let addrs = addrs(addr_of(osd as u32, 0), 0);
        map.addrs[osd] = maps::OsdAddrs {
            client: addrs.clone(),
            cluster: addrs.clone(),
            heartbeat_back: addrs.clone(),
            heartbeat_front: addrs,
        };
    }
    // Pools have powers of two, so that there is one more where it does not come out even.
    let pgs = osds * PGS_PER_OSD;
    let pg_num = (pgs / 16).max(1).next_power_of_two();
    for pool in 1..=pgs.div_ceil(pg_num) {
        let settings = PgPool::new_replicated(COPIES, pg_num, 0, Epoch(1), NOW);
        map.pools.insert(PoolId(pool as i64), settings);
        map.pool_names.insert(PoolId(pool as i64), format!("pool{pool}"));
        map.pool_max = pool as i32;
    }
}

pub struct Cluster {
    world: World,
    known: Rc<RefCell<Known>>,
    mons: [ProcessId; MONS.len()],
    mon_addrs: Vec<EntityAddrVec>,
    osds: Vec<ProcessId>,
    key: CryptoKey,
    starts: u32,
    work_time: WorkTime,
    /// Each monitor's work that has passed in the world.
    passed: [Duration; MONS.len()],
}

/// What a stretch of time was for the busiest monitor.
#[derive(Debug, Clone, Copy)]
pub struct Work {
    pub took: Duration,
    pub busy: Duration,
    /// The most that was done at a time.
    pub longest: Duration,
    pub epochs: u32,
}

impl Cluster {
    pub fn new(osds: u32, work_time: WorkTime, log: LogLevel) -> Self {
        let mut world = World::new(1);
        world.log = log;
        let mut chance = Chance::new(2);
        let key = CryptoKey::new(NOW, [7; 16]);
        let sock = |rank: usize| SocketAddr::from(([10, 0, 0, 1 + rank as u8], 3300));
        let mon_addrs: Vec<_> = (0..MONS.len()).map(|rank| addrs(sock(rank), 0)).collect();
        let uuid = |osd: u32| {
            let mut bytes = [9; 16];
            bytes[..4].copy_from_slice(&osd.to_le_bytes());
            Fsid(bytes)
        };
        let changes = mon::mkfs(&mon::MkfsParams {
            fsid: Fsid([1; 16]),
            now: NOW,
            mons: MONS.into_iter().map(String::from).zip(mon_addrs.clone()).collect(),
            admin_key: key,
            mon_key: key,
            osds: (0..osds).map(|id| mon::NewOsd { id, uuid: uuid(id), key }).collect(),
            entities: Vec::new(),
            chooseleaf_type: 1,
            config: Vec::new(),
        });
        let mut store = BTreeMap::new();
        for change in changes.expect("the parameters are right") {
            if let KvChange::Put { key, value } = change {
                store.insert(key, value);
            }
        }
        let first = store.get_mut(&mon::kv::number_key("osdmap/full", 1)).expect("the first map");
        let mut map = OsdMap::decode(first).expect("mkfs wrote it");
        fill(&mut map, osds);
        *first = map.encode();
        let mons = std::array::from_fn(|rank| {
            let mon =
                world.add_host(&format!("mon.{}", MONS[rank]), Disk::new(0), Some(sock(rank)));
            let config = mon::Config {
                name: MONS[rank].into(),
                addrs: mon_addrs[rank].clone(),
                auth: Default::default(),
                hostname: "host".into(),
                options: BTreeMap::from([("osd_pool_default_size".into(), COPIES.to_string())]),
            };
            let node = mon::Monitor::new(config, store.clone(), chance.seed());
            world.host(mon).kv = store.clone();
            world.start(mon, Timed::new(node.expect("its store is whole")));
            mon
        });
        // The election is not what is measured.
        world.run_for(Duration::from_secs(3));
        let hosts = (0..osds)
            .map(|osd| world.add_host(&format!("osd.{osd}"), Disk::new(0), Some(addr_of(osd, 0))));
        let epochs = vec![Epoch(0); osds as usize];
        let osds = hosts.collect();
        let known = Known { map: Some(map), epochs, ..Known::default() };
        let known = Rc::new(RefCell::new(known));
        Self {
            world,
            known,
            mons,
            mon_addrs,
            osds,
            key,
            starts: 0,
            work_time,
            passed: Default::default(),
        }
    }

    /// Starts an OSD whose store has the map of `epoch`.
    pub fn start(&mut self, osd: u32, epoch: Epoch) {
        self.starts += 1;
        let uuid = self.known.borrow().map.as_ref().expect("a map").uuid[osd as usize];
        let (host, rack) = (osd / OSDS_PER_HOST, osd / OSDS_PER_RACK);
        let config = MemberConfig {
            id: OsdId(osd),
            uuid,
            key: self.key,
            addrs: addrs(addr_of(osd, 0), self.starts),
            monitors: self.mon_addrs.clone(),
            location: format!("root=default rack=rack{rack} host=host{host}"),
            epoch,
        };
        let seed = self.world.chance.seed();
        let host = self.osds[osd as usize];
        self.world.start(host, Member::new(config, seed, self.known.clone()));
    }

    /// By rank, those that run.
    fn monitors(&self) -> [Option<&Timed<mon::Monitor>>; MONS.len()] {
        self.mons.map(|mon| self.world.node(mon))
    }

    /// The monitor that has begun the newest term, with its rank.
    fn leader(&self) -> Option<(usize, &mon::Monitor)> {
        let running = self
            .monitors()
            .into_iter()
            .enumerate()
            .filter_map(|(rank, mon)| Some((rank, &mon?.node)));
        running
            .filter(|(_, mon)| mon.services().mon.leads())
            .max_by_key(|(_, mon)| mon.services().mon.term.number)
    }

    fn term(&self) -> u32 {
        self.leader().map_or(0, |(_, mon)| mon.services().mon.term.number)
    }

    /// The leader has the state of every PG.
    fn knows_all_pgs(&self) -> bool {
        self.leader().map(|(_, mon)| mon.services()).is_some_and(|s| {
            s.stats.is_complete(s.osd.map())
                && s.stats.by_state(s.osd.map()).iter().all(|(state, _)| *state != 0)
        })
    }

    pub fn epoch(&self) -> Epoch {
        self.map().epoch
    }

    /// Runs until `done` says so, at most for `patience`.
    pub fn measure(&mut self, patience: Duration, done: impl Fn(&Self) -> bool) -> Work {
        let (began, epoch) = (self.world.now(), self.epoch());
        let before = self.passed;
        let mut longest = Duration::ZERO;
        while self.world.now() < began + patience && !done(self) {
            self.world.run_for(STEP);
            for (rank, busy) in self.monitors().map(|mon| Some(mon?.busy)).into_iter().enumerate() {
                let Some(busy) = busy else { continue };
                let more = busy - std::mem::replace(&mut self.passed[rank], busy);
                longest = longest.max(more);
                if self.work_time == WorkTime::Measured && more > STEP {
                    self.world.pause(self.mons[rank], more);
                }
            }
        }
        Work {
            took: self.world.now().since(began),
            busy: (0..MONS.len())
                .map(|rank| self.passed[rank] - before[rank])
                .max()
                .unwrap_or_default(),
            longest,
            epochs: self.epoch().0 - epoch.0,
        }
    }

    pub fn is_up(&self, osds: std::ops::Range<u32>) -> bool {
        let map = self.map();
        osds.into_iter().all(|osd| map.is_up(OsdId(osd)))
    }
    pub fn is_down(&self, osds: std::ops::Range<u32>) -> bool {
        let map = self.map();
        osds.into_iter().all(|osd| map.is_down(OsdId(osd)))
    }

    /// The newest that is committed.
    fn map(&self) -> &OsdMap {
        let maps = self.monitors().into_iter().flatten().map(|mon| mon.node.services().osd.map());
        maps.max_by_key(|map| map.epoch).expect("there are monitors")
    }

    /// These OSDs lose their power; `partners` notice it.
    fn silence(&mut self, osds: std::ops::Range<u32>, partners: BTreeMap<OsdId, Vec<OsdId>>) {
        for osd in osds {
            self.world.crash(self.osds[osd as usize]);
        }
        let mut known = self.known.borrow_mut();
        known.silent = partners;
        known.silent_since = self.world.now();
    }

    /// Tells OSDs which PGs they lead now. Returns by OSD with whom it shares PGs.
    fn deal(&mut self, of: std::ops::Range<u32>) -> BTreeMap<OsdId, Vec<OsdId>> {
        let mut known = self.known.borrow_mut();
        let map = known.map.take().expect("a map");
        let mut leads = vec![Vec::new(); map.max_osd() as usize];
        let mut partners: BTreeMap<OsdId, Vec<OsdId>> = BTreeMap::new();
        let mut scratch = Scratch::new();
        for pg in map.pools.keys().flat_map(|pool| map.pgs_of_pool(*pool)) {
            let osds: Vec<OsdId> = map.pg_to_up_acting_with(pg, &mut scratch).up_osds().collect();
            for gone in osds.iter().filter(|osd| of.contains(&osd.0)) {
                for other in osds.iter().filter(|osd| !of.contains(&osd.0)) {
                    partners.entry(*other).or_default().push(*gone);
                }
            }
            if let Some(first) = osds.first() {
                leads[first.0 as usize].push((pg, osds));
            }
        }
        for partners in partners.values_mut() {
            partners.sort();
            partners.dedup();
        }
        known.leads = leads;
        known.led_in = map.epoch;
        known.map = Some(map);
        partners
    }
}
