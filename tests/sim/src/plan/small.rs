//! The plan of a small world: one PG, up to five OSDs, two objects and dense faults.

use super::drives::DriveFault::*;
use super::{Coding, Drives, Plan, plan_of};
use crate::chance::Chance;
use crate::disk::{Copies, Kind};
use crate::world::Weather;
use osd::backend::erasure::Tuning;
use std::time::Duration;

/// One step of a small world's faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// An OSD stops or loses power, and starts again at once.
    Restart,
    /// The same, but it stays down.
    Down,
    /// One that is down starts.
    Up,
    /// All OSDs lose power, and start in any order.
    PowerCut,
    /// One of [`Drives::faults`].
    DriveFails,
    /// The stores lose power, perhaps after a rest, and a bit flips in the last write of one.
    LastWriteRots,
    /// A sector of a bad block is written while another OSD is down.
    SectorWrite,
    Move,
    ManyWrites,
    Snapshot,
    Scrub,
    /// The flags `nobackfill` and `norecover` are set or cleared.
    HoldRecovery,
    /// All OSDs become too full for backfills, or cease to be.
    TooFull,
    LinksBreak,
    /// An OSD is moved to a new drive by `kermes store`.
    Rescue,
}

/// Each step that a world may have, and its relative frequency.
const STEPS: [(Step, usize); 13] = [
    (Step::Restart, 2),
    (Step::Down, 3),
    (Step::PowerCut, 1),
    (Step::DriveFails, 4),
    (Step::LastWriteRots, 1),
    (Step::SectorWrite, 1),
    (Step::Move, 4),
    (Step::ManyWrites, 2),
    (Step::Snapshot, 1),
    (Step::Scrub, 1),
    (Step::HoldRecovery, 1),
    (Step::TooFull, 1),
    (Step::LinksBreak, 1),
];

/// The data chunks, if the pool is erasure-coded, and the copies or log positions.
const POOLS: [(Option<u32>, u32); 8] = [
    (None, 2),
    (None, 2),
    (None, 3),
    (None, 3),
    (None, 3),
    (Some(2), 2),
    (Some(2), 2),
    (Some(2), 3),
];

const AIMS: [&[Kind]; 6] = {
    use Kind::*;
    let all = &[OnodePage, AddressPage, OmapPage, Checkpoint, RecordHeader, Deltas, Data, Other];
    [&[Data], &[Data], &[Data], &[Data], &[Data, Other], all]
};

#[derive(Debug, Clone)]
pub struct Walk {
    /// One that is listed twice is twice as frequent.
    pub steps: Vec<Step>,
    pub length: u64,
}

pub fn small_plan(seed: u64) -> Plan {
    let chance = &mut Chance::new(seed ^ 0x0073_6d61_6c6c);
    let mut plan = plan_of(seed).with_smallest_stores(chance);
    let (data_chunks, size) = *chance.pick(&POOLS);
    let tuning = Tuning {
        stripe_bytes: 16 << 10,
        fold_delay: Duration::from_millis(*chance.pick(&[20, 200, 1000])),
        burst_bytes: *chance.pick(&[0, 64 << 10]),
    };
    plan.size = size;
    plan.erasure = data_chunks.map(|k| Coding { k, m: size - 1, tuning });
    plan.osds = (plan.width() + *chance.pick(&[1, 1, 2])).min(5);
    plan.pg_num = 1;
    plan.splits = false;
    plan.mons = 1;
    plan.faults.clear();
    plan.shrinks_bounds = !chance.once_in(8);
    plan.has_cephs_clients = chance.once_in(2);
    plan.miss_one_in = *chance.pick(&[0, 0, 4]);
    plan.weather = Weather {
        net_delay: Duration::from_micros(*chance.pick(&[200, 2_000, 10_000])),
        disk_delay: Duration::from_micros(*chance.pick(&[100, 2_000, 10_000])),
        ..Weather::calm()
    };

    let drives = Drives::draw_small(&plan, chance);
    plan.drives = Some(drives);

    // A harm to compressed bytes excuses errors of all objects, so fewer worlds have them.
    if chance.once_in(4) { plan.with_drawn_compression(chance) } else { plan }
}

impl Drives {
    fn draw_small(plan: &Plan, chance: &mut Chance) -> Self {
        let mut steps = vec![Step::DriveFails, Step::Up, Step::Up];
        for (step, times) in STEPS {
            if chance.once_in(2) {
                steps.extend(std::iter::repeat_n(step, times));
            }
        }

        // It takes more CPU time than a whole world.
        steps.extend(chance.once_in(16).then_some(Step::Rescue));

        let mut faults = vec![BlockUnreadableForAWhile, AllUnreadableForAWhile, WritesFail];
        faults.extend([BlockUnreadable, BlockUnwritable, FlippedBit, FlippedBit, LostWrite, Dies]);
        let certain = *chance.pick(&faults);
        faults.retain(|fault| chance.once_in(if *fault == Dies { 6 } else { 2 }));
        faults.push(certain);

        let measures_costs = chance.once_in(16);
        let length = if measures_costs { 0 } else { chance.within(3..11) };
        let tolerance = plan.size - 1;
        Self {
            failing: *chance.pick(&[1, 1, tolerance, tolerance, plan.size, plan.osds]),
            faults,
            whiles_ms: &[50, 300, 1_000, 3_000, 3_000, 6_000],
            aim: chance.pick::<&[Kind]>(&AIMS),
            copies: &[Copies::One, Copies::Both],
            blocks_max: *chance.pick(&[1, 2, 4]),
            object_blocks: vec![*chance.pick(&[2, 4, 5]), *chance.pick(&[1, 4, 9])],
            ballast: 0,
            write_percent: *chance.pick(&[20, 50, 80]),
            seals_blocks: chance.once_in(3),
            has_snapshots: true,
            moves_pgs: false,
            slowness: *chance.pick(&[1, 1, 10]),
            measures_costs,
            walk: Some(Walk { steps, length }),
        }
    }
}
