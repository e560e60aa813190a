//! The plan of a world whose drives fail freely. `drives/` runs it.

use super::{Coding, Fault, Plan, Walk};
use crate::chance::Chance;
use crate::disk::{Copies, Kind};
use osd::backend::erasure::Tuning;
use std::time::Duration;
use types::node::BLOCK_SIZE;

/// A kind of fault of a drive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DriveFault {
    BlockUnreadableForAWhile,
    AllUnreadableForAWhile,
    BlockUnreadable,
    /// It stays unreadable after a write.
    BlockUnwritable,
    FlippedBit,
    LostWrite,
    MisdirectedWrite,
    /// One of the next writes or flushes reports an error, and may have reached the media.
    WritesFail,
    /// Its OSD never starts again.
    Dies,
}

/// The kinds of blocks that fail in one world. With all of them in every world, most OSDs would not start again.
const AIMS: [&[Kind]; 8] = {
    use Kind::*;
    let all = &[OnodePage, AddressPage, OmapPage, Checkpoint, RecordHeader, Deltas, Data, Other];
    [
        all,
        all,
        &[OnodePage, AddressPage, OmapPage],
        &[AddressPage],
        &[AddressPage],
        &[Checkpoint, RecordHeader, Deltas, Other],
        &[Data],
        &[Data],
    ]
};

/// The copies of a page that the defects of one world hit. A defect of one copy excuses nothing.
const COPIES: [&[Copies]; 4] =
    [&[Copies::One], &[Copies::One, Copies::Both], &[Copies::Both], &[Copies::Both]];

#[derive(Debug, Clone)]
pub struct Drives {
    /// The number of OSDs whose drives fail.
    pub failing: u32,
    /// One that is listed twice is twice as frequent.
    pub faults: Vec<DriveFault>,
    /// How long a fault that passes may last, in milliseconds.
    pub whiles_ms: &'static [u64],
    pub aim: &'static [Kind],
    pub copies: &'static [Copies],
    /// The most blocks that one fault hits.
    pub blocks_max: u64,
    /// The most blocks of each object.
    pub object_blocks: Vec<usize>,
    /// So many further objects of the largest size fill the devices during the faults.
    pub ballast: usize,
    /// The percentage of the client's requests that are writes.
    pub write_percent: u64,
    /// Blocks end in their own CRC32C.
    pub seals_blocks: bool,
    pub has_snapshots: bool,
    /// The operator marks OSDs out and in during the faults.
    pub moves_pgs: bool,
    /// A drive that has failed takes this many times as long for each request.
    pub slowness: u32,
    /// The cost of a repair is measured in the end, unless a drive has a lasting harm.
    pub measures_costs: bool,
    /// The faults of a small world.
    pub walk: Option<Walk>,
}

/// The other faults, all of which the checker can count as the absence of an OSD.
const OTHER_FAULTS: [Fault; 10] = [
    Fault::Cut,
    Fault::Partition,
    Fault::MonCrashes,
    Fault::OsdCrashes,
    Fault::PowerCut,
    Fault::Burst,
    Fault::Absence,
    Fault::SlowDisk,
    Fault::HungDisk,
    Fault::LinksBreak,
];

/// The data chunks, if the pool is erasure-coded, and the copies or log positions.
const POOLS: [(Option<u32>, u32); 13] = [
    (None, 1),
    (None, 2),
    (None, 2),
    (None, 3),
    (None, 3),
    (Some(2), 2),
    (Some(2), 2),
    (Some(2), 2),
    (Some(2), 2),
    (Some(3), 2),
    (Some(2), 3),
    (Some(3), 3),
    (Some(4), 3),
];

impl Plan {
    /// Makes the drives of an ordinary plan fail. It keeps its cores, bounds, splits and clients.
    pub(super) fn with_failing_drives(mut self, chance: &mut Chance) -> Self {
        let (data_chunks, size) = *chance.pick(&POOLS);
        let tuning = Tuning {
            stripe_bytes: 64 << 10,
            fold_delay: Duration::from_millis(*chance.pick(&[200, 1000])),
            burst_bytes: 128 << 10,
        };
        self.size = size;
        self.erasure = data_chunks.map(|k| Coding { k, m: size - 1, tuning });
        // One more than a PG needs, so that an OSD can be drained.
        self.osds = data_chunks.unwrap_or(1) + size;
        self.pg_num = 4;
        self.mons = *chance.pick(&[1, 1, 3]);
        let has_cores = self.cores_max > 1;
        self = self.with_smallest_stores(chance);
        if has_cores {
            // The smallest device for two shards.
            (self.shards, self.cores_max) = (2, 2);
            (self.disk_bytes, self.zoned_one_in) = (49 << 20, u64::MAX);
        }
        self.habits.full = chance.once_in(5);
        // The one client has to send removals while its writes wait for space.
        self.shrinks_bounds &= !self.habits.full;
        self.faults = OTHER_FAULTS.into_iter().filter(|_| chance.once_in(2)).collect();
        self.calm_ms_max = *chance.pick(&[600, 1_200, 2_400]);

        let drives = Drives::draw(&self, chance);
        Self { drives: Some(drives), ..self }
    }

    /// The smallest devices and caches, so that pages are read, and segments are soon reused.
    pub(super) fn with_smallest_stores(mut self, chance: &mut Chance) -> Self {
        self.has_cephx = false;
        self.shards = 1;
        self.disk_bytes = 26 << 20;
        self.zoned_one_in = 8;
        self.zones.bytes = 2 << 20;
        self.zones.capacity = 1 << 20;
        self.zone_count = 34;
        self.cache_bytes = 128 << 10;
        self.miss_one_in = 0;
        // The weight of so small a device would be rounded to zero.
        self.options.push(("osd_crush_initial_weight", "1"));
        self.options
            .push(("seastore_rewrite_in_place", *chance.pick(&["idle", "always", "never"])));

        self.habits.full = false;
        self.weather.read_error_once_in = 0;
        self.scrubs = false;
        self
    }
}

impl Drives {
    fn draw(plan: &Plan, chance: &mut Chance) -> Self {
        use DriveFault::*;
        let mut faults = vec![BlockUnreadableForAWhile, BlockUnreadableForAWhile];
        faults.extend(chance.once_in(2).then_some(AllUnreadableForAWhile));
        faults.extend(chance.once_in(4).then_some(WritesFail));
        // In the other worlds all faults pass, so nothing may be lost.
        let has_lasting_faults = !chance.once_in(3);
        if has_lasting_faults {
            let lasting =
                [BlockUnreadable, BlockUnwritable, FlippedBit, LostWrite, MisdirectedWrite];
            faults.retain(|_| chance.once_in(3));
            faults.extend([*chance.pick(&lasting); 2]);
            faults.extend(lasting.into_iter().filter(|_| chance.once_in(2)));
            faults.extend(chance.once_in(4).then_some(Dies));
        }

        // The most is 60% of a store. An erasure-coded pool needs space for its overlay too.
        let most = if plan.erasure.is_some() { 2 << 20 } else { 8 << 20 };
        let bytes_per_osd: u64 = *chance.pick(&[3 << 19, 2 << 20, most]);
        let data_bytes = bytes_per_osd * plan.erasure.map_or(1, |coding| u64::from(coding.k));
        let mut object_blocks = Vec::new();
        while ((object_blocks.iter().sum::<usize>() * BLOCK_SIZE) as u64) < data_bytes {
            object_blocks.push(*chance.pick(&[2, 3, 4, 16, 16, 32]));
        }

        let data_share = plan.erasure.map_or(1, |coding| coding.k);
        let capacity = plan.disk_bytes * u64::from(plan.osds * data_share / plan.width());
        let ballast = if plan.habits.full { capacity as usize / (32 * BLOCK_SIZE) } else { 0 };

        let seals_blocks = chance.once_in(3);
        let few = if has_lasting_faults { 1 } else { plan.osds };
        Self {
            failing: *chance.pick(&[few, few, 2, 2, plan.osds]),
            faults,
            aim: chance.pick::<&[Kind]>(&AIMS),
            blocks_max: *chance.pick(&[1, 2, 8]),
            object_blocks,
            ballast,
            whiles_ms: &[50, 2_000, 8_000, 15_000],
            write_percent: *chance.pick(&[0, 5, 30, 60]),
            seals_blocks,
            moves_pgs: chance.once_in(3),
            slowness: *chance.pick(&[1, 10, 30]),
            copies: chance.pick::<&[Copies]>(&COPIES),
            has_snapshots: chance.once_in(2),
            measures_costs: chance.once_in(2) && plan.size > 1,
            walk: None,
        }
    }
}
