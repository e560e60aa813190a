//! The plan of a world, drawn from its seed: its size, its clients' habits, and the faults that can occur.
//!
//! Each world has about half of the kinds of [`Fault`], and none of the others (swarm testing: Groce et al., 2012).
//! With all of them in every world, some would always undo what others have built up.

mod drives;
mod episode;
mod ordinary;
mod program;
mod small;

use crate::chance::Chance;
use crate::workload::Habits;
use crate::world::Weather;
pub use drives::{DriveFault, Drives};
pub use episode::Episode;
use osd::backend::erasure::Tuning;
pub use program::Program;
use serde_json::{Value, json};
pub use small::{Step, Walk, small_plan};
use std::ops::Range;
use std::time::Duration;
use types::zone::ZoneTraits;

/// The possible durations of chaos, in seconds.
const CHAOS: [u64; 5] = [10, 15, 20, 30, 60];

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    OsdCrashes,
    MonCrashes,
    PowerCut,
    /// OSDs crash and start in quick succession.
    Burst,
    /// An OSD stays down for long, and the others serve meanwhile.
    Absence,
    /// A daemon stands still, often past its lease.
    Pause,
    /// Nothing passes between two daemons, one way or both.
    Cut,
    /// An OSD and a client reach each other and nothing else.
    Island,
    /// A firewall rejects an OSD's traffic with other daemons, and some clients get no new maps.
    Firewall,
    /// Daemons and clients fall into two groups.
    Partition,
    LinksBreak,
    LinksHalfOpen,
    SlowDisk,
    /// A disk completes nothing for a while, often for longer than its daemon waits.
    HungDisk,
    SlowLink,
    /// Wall clocks of daemons and clients jump ahead or back, by seconds or decades, or are corrected.
    ClockJumps,
    /// The operator takes OSDs out and in, or changes the pool.
    Change,
    /// An OSD's disk fails permanently, and an empty one takes its place.
    DiskDies,
    /// A monitor loses its store, and gets one from the others.
    MonStoreDies,
    /// A block of data changes on a disk.
    Rot,
    /// The connections between a client and some OSDs deliver late, also after the client has given them up.
    ClientStalls,
    /// The same between two daemons.
    DaemonLinkStalls,
    /// An OSD hands its PGs to other primaries and takes them back, while clients' connections to it stall.
    PrimaryReturns,
    /// One core of an OSD stands still, and the others go on.
    CoreStalls,
}

/// Each kind, and its relative frequency.
const FAULTS: [(Fault, usize); 17] = [
    (Fault::OsdCrashes, 4),
    (Fault::MonCrashes, 2),
    (Fault::PowerCut, 1),
    (Fault::Burst, 1),
    (Fault::Absence, 2),
    (Fault::Pause, 2),
    (Fault::Cut, 3),
    (Fault::Island, 1),
    (Fault::Partition, 1),
    (Fault::LinksBreak, 1),
    (Fault::LinksHalfOpen, 1),
    (Fault::SlowDisk, 1),
    (Fault::ClockJumps, 1),
    (Fault::Change, 4),
    (Fault::DiskDies, 1),
    (Fault::MonStoreDies, 1),
    (Fault::Rot, 3),
];

/// A world's size, its clients' habits and its weather.
#[derive(Debug, Clone)]
pub struct Plan {
    pub osds: u32,
    /// So many of the OSDs, the last ones, do not start with the others.
    pub spare_osds: u32,
    /// Without racks, each OSD is a host and a failure domain.
    pub racks: Option<Racks>,
    /// The OSDs are in two rooms instead, and their hosts are the failure domains.
    pub rooms: Option<Rooms>,
    /// The initial number of PGs of the pool.
    pub pg_num: u32,
    /// Further options of the central configuration.
    pub options: Vec<(&'static str, &'static str)>,
    pub has_cephx: bool,
    /// Replicas, or the log positions of an erasure-coded pool: m+1.
    pub size: u32,
    pub erasure: Option<Coding>,
    pub shards: u16,
    pub disk_bytes: u64,
    /// One in this many OSDs has a zoned disk instead, of about that size; where devices fill up, all
    /// OSDs of one in this many worlds.
    pub zoned_one_in: u64,
    pub zones: ZoneTraits,
    pub zone_count: u64,
    pub habits: Habits,
    pub programs: Vec<Program>,
    pub weather: Weather,
    /// The longest time between two faults.
    pub calm_ms_max: u64,
    /// The faults that can occur. One that is listed twice is twice as frequent.
    pub faults: Vec<Fault>,
    pub episodes: Vec<Episode>,
    /// Before the chaos, the monitors have to do their periodic work under a stream of commands.
    pub streams_commands: bool,
    /// PGs are scrubbed continuously.
    pub scrubs: bool,
    /// Monitors keep few epochs: an OSD that was away finds its maps trimmed.
    pub trims: bool,
    /// The pool gets more PGs meanwhile, and fewer.
    pub splits: bool,
    /// One in this many accesses to metadata misses in the OSDs' stores; 0 for none.
    pub miss_one_in: u32,
    /// The metadata cache of each store shard.
    pub cache_bytes: usize,
    /// Each start of an OSD draws its core count from one to this.
    pub cores_max: u16,
    /// Every OSD has `cores_max` cores instead, and all can be reached.
    pub has_all_cores: bool,
    /// The longest delay of a hop or of a core's turn, apart from [`Fault::CoreStalls`].
    pub core_lag: Duration,
    /// Clients look for the cores of OSDs, as ours do.
    pub to_cores: bool,
    /// The only faults are restarts of OSDs.
    pub only_restarts: bool,
    pub mons: usize,
    /// Before everything is healed, the cluster has to make progress with permanent faults.
    pub keeps_faults: bool,
    /// The pool has a limit of so few IOPS that requests wait for it.
    pub iops_limit: Option<u64>,
    /// The seed shrinks each [`types::bound::Bound`].
    pub shrinks_bounds: bool,
    /// About half of the clients send and resend by Ceph's rules.
    pub has_cephs_clients: bool,
    /// The queue depth of each client that checks that its writes run exactly once.
    pub tally_depths: Vec<u64>,
    /// A client overwrites parts of objects and reads their snapshots. It needs free space, and the outcome of each write.
    pub has_editor: bool,
    /// That client keeps dozens of snapshots of an object, and removes many at once.
    pub has_many_snapshots: bool,
    /// Drives fail freely. Such a world has a client and an operator of its own.
    pub drives: Option<Drives>,
}

impl Plan {
    pub fn draw(chance: &mut Chance) -> Self {
        let full = chance.once_in(25);
        let refuses_reads = chance.once_in(5);
        let size = *chance.pick(&[3, 3, 3, 2]);
        let mons = *chance.pick(&[1, 3, 3, 5]);
        let faults = draw_faults(chance, size, mons, full);
        let rots = faults.contains(&Fault::Rot);
        let read_errors = refuses_reads || rots;
        // A clock jump starts scrubs, and only another scrub clears the read errors that they have met.
        let needs_scrubs = rots || refuses_reads && faults.contains(&Fault::ClockJumps);
        let habits = draw_habits(chance, full, read_errors);
        // Zones hold less than their size, and no power of two of blocks.
        let zone_bytes = if full { 2 << 20 } else { 4 << 20 };
        let zones = ZoneTraits {
            bytes: zone_bytes,
            capacity: zone_bytes / 2 + (300 << 10),
            // As small devices have it; mkfs asks for six in each shard.
            active_max: 14,
        };
        Self {
            osds: *chance.pick(&[3, 3, 4, 5]),
            spare_osds: 0,
            racks: None,
            rooms: None,
            pg_num: 8,
            options: Vec::new(),
            has_cephx: true,
            size,
            erasure: None,
            shards: if full { 1 } else { *chance.pick(&[1, 2]) },
            // Only a replica with ample space answers on its primary's session.
            disk_bytes: if full { 36 << 20 } else { 384 << 20 },
            zoned_one_in: 4,
            zones,
            zone_count: if full { 31 } else { 100 },
            habits,
            programs: Vec::new(),
            weather: Weather {
                net_delay: Duration::from_micros(chance.within(100..20_000)),
                break_once_in: *chance.pick(&[0, 0, 400, 100]),
                disk_delay: Duration::from_micros(chance.within(50..10_000)),
                read_error_once_in: if refuses_reads { *chance.pick(&[20, 200]) } else { 0 },
            },
            calm_ms_max: *chance.pick(&[300, 1_500, 3_000, 6_000, 12_000]),
            faults,
            episodes: Vec::new(),
            streams_commands: false,
            scrubs: chance.once_in(4) || needs_scrubs,
            trims: chance.once_in(3),
            splits: false,
            miss_one_in: if chance.once_in(3) { *chance.pick(&[1, 4, 40]) } else { 0 },
            // So little that pages come and go, or all that there is.
            cache_bytes: if chance.once_in(2) { 128 << 10 } else { 64 << 20 },
            cores_max: 1,
            has_all_cores: false,
            core_lag: Duration::ZERO,
            to_cores: true,
            only_restarts: false,
            mons,
            keeps_faults: false,
            iops_limit: None,
            shrinks_bounds: false,
            has_cephs_clients: false,
            tally_depths: Vec::new(),
            has_editor: false,
            has_many_snapshots: false,
            drives: None,
        }
    }

    /// The CRUSH type of which the default rule gives a PG no two OSDs.
    pub(crate) fn failure_domain(&self) -> u16 {
        match self {
            Self { racks: Some(_), .. } => Racks::BUCKET_TYPE,
            Self { rooms: Some(_), .. } => Rooms::HOST_TYPE,
            _ => 0,
        }
    }

    /// The number of OSDs of a PG.
    pub(crate) fn width(&self) -> u32 {
        self.erasure.map_or(self.size, |coding| coding.k + coding.m)
    }

    /// Whether an OSD may lose all its data, which uses up the pool's redundancy.
    pub(crate) fn loses_disk(&self) -> bool {
        self.faults.contains(&Fault::DiskDies)
    }

    /// Whether the healed pool merges its PGs while replies are lost. Only a short memory of requests can then overflow.
    pub(crate) fn merges_quiet_pool(&self) -> bool {
        !self.splits && self.habits.forgets && !self.habits.full
    }

    /// The lifetime of service tickets in seconds, if it is so short that secrets rotate several times in a world.
    pub(crate) fn short_ticket_ttl(&self) -> Option<u64> {
        self.faults.contains(&Fault::ClockJumps).then_some(30)
    }
}

/// About half of the kinds of fault, as far as `size` replicas and `mons` monitors survive them.
fn draw_faults(chance: &mut Chance, size: u32, mons: usize, full: bool) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (fault, times) in FAULTS {
        // Each write has two copies at least, and at most one of them is harmed.
        let is_redundant = size == 3 && !faults.contains(&Fault::DiskDies);
        let is_survived = match fault {
            Fault::DiskDies | Fault::Rot => is_redundant,
            Fault::MonStoreDies => mons > 1,
            _ => true,
        };
        if chance.once_in(2) && is_survived {
            faults.extend(std::iter::repeat_n(fault, times));
        }
    }
    if faults.contains(&Fault::Island) {
        faults.extend([Fault::Firewall; 2]);
    }
    if faults.contains(&Fault::SlowDisk) {
        faults.extend([Fault::HungDisk, Fault::SlowLink]);
    }
    if full {
        // Restarts, and recovery and backfill into devices that are nearly full.
        faults.extend([Fault::OsdCrashes, Fault::Absence, Fault::Change, Fault::Change]);
    }
    faults
}

fn draw_habits(chance: &mut Chance, full: bool, read_errors: bool) -> Habits {
    if full {
        Habits {
            objects: 200,
            bytes_max: 400_000,
            rest_max: Duration::from_millis(60),
            read_errors,
            full,
            refusals: false,
            forgets: false,
        }
    } else {
        Habits {
            objects: chance.within(3..12) as u32,
            bytes_max: *chance.pick(&[2_000, 10_000, 10_000, 20_000, 20_000, 200_000]),
            rest_max: Duration::from_millis(*chance.pick(&[60, 200, 400, 600])),
            read_errors,
            full,
            refusals: false,
            forgets: false,
        }
    }
}

/// How OSDs are divided into hosts and racks, in the order of their IDs. The racks are the failure domains.
#[derive(Debug, Clone, Copy)]
pub struct Racks {
    pub osds_per_host: u32,
    pub osds_per_rack: u32,
}

impl Racks {
    /// The number of racks in a new cluster.
    pub const COUNT: u32 = 5;
    /// The number of the type `rack` in a CRUSH map.
    pub const BUCKET_TYPE: u16 = 3;

    /// Returns racks for at least `osds` OSDs. Hosts are small enough that a rack has two.
    pub fn of(osds: u32, osds_per_host_max: u32) -> Self {
        let osds_per_rack = osds.div_ceil(Self::COUNT);
        Self { osds_per_host: (osds_per_rack / 2).clamp(1, osds_per_host_max), osds_per_rack }
    }

    pub fn rack(self, number: u32) -> Range<u32> {
        number * self.osds_per_rack..(number + 1) * self.osds_per_rack
    }

    /// The OSDs of a rack's first host.
    pub fn host(self, rack: u32) -> Range<u32> {
        let first = self.rack(rack).start;
        first..first + self.osds_per_host
    }

    /// An OSD's `crush_location`.
    pub fn location(self, osd: u32) -> String {
        let (rack, host) =
            (osd / self.osds_per_rack, osd % self.osds_per_rack / self.osds_per_host);
        format!("root=default rack=rack{rack} host=host{rack}-{host}")
    }
}

/// How OSDs are divided into hosts and two rooms, in the order of their IDs.
#[derive(Debug, Clone, Copy)]
pub struct Rooms {
    pub hosts_per_room: u32,
    pub osds_per_host: u32,
}

impl Rooms {
    pub const NAMES: [&str; 2] = ["a", "b"];
    /// The number of the type `host` in a CRUSH map.
    pub const HOST_TYPE: u16 = 1;

    /// An OSD's `crush_location`.
    pub fn location(self, osd: u32) -> String {
        let host = osd / self.osds_per_host;
        let room = Self::NAMES[(host / self.hosts_per_room) as usize];
        format!("root=default room={room} host=host{host}")
    }
}

pub(crate) const PROFILE: &str = "coded";

#[derive(Debug, Clone, Copy)]
pub struct Coding {
    pub k: u32,
    pub m: u32,
    pub tuning: Tuning,
}

impl Coding {
    pub(crate) fn profile(self) -> Value {
        let profile =
            [format!("k={}", self.k), format!("m={}", self.m), "crush-failure-domain=osd".into()];
        json!({ "prefix": "osd erasure-code-profile set", "name": PROFILE, "profile": profile })
    }
}

/// Makes the pool of a plan an erasure-coded one that survives as many losses.
pub fn encode(plan: &mut Plan, seed: u64) {
    let chance = &mut Chance::new(seed ^ 0x0065_7261_7375_7265);
    let (k, m) = (*chance.pick(&[2, 2, 3, 4]), plan.size - 1);
    let stripe_bytes =
        if plan.habits.full { 128 << 10 } else { *chance.pick(&[16 << 10, 32 << 10]) };
    let fold_delay = Duration::from_millis(*chance.pick(&[20, 200, 1000]));
    plan.osds = k + m + *chance.pick(&[0, 1, 1, 2]);
    let burst_bytes = u64::from(stripe_bytes) * *chance.pick(&[0, 1, 4]);
    plan.erasure = Some(Coding { k, m, tuning: Tuning { stripe_bytes, fold_delay, burst_bytes } });
    plan.habits.bytes_max = plan.habits.bytes_max.max(40_000);
    plan.has_editor = !plan.habits.full;
}

/// The size, weather and basic faults of a seed. [`Plan::ordinary`] and the worlds that follow a story add to it.
pub fn plan_of(seed: u64) -> Plan {
    let splits = Chance::new(seed ^ 0x7370_6c69_7473).once_in(3);
    Plan { splits, ..Plan::draw(&mut Chance::new(seed ^ 0x0070_6c61_6e73)) }
}

/// How long the chaos of a seed's world lasts.
pub fn chaos_of(seed: u64) -> Duration {
    Duration::from_secs(*Chance::new(!seed).pick(&CHAOS))
}
