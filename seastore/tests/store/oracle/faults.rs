//! Draws the faults of a drive. No kind of block is left out, and no limit holds for their number.

use crate::common::{BLOCK, Rng};
use crate::flaws::{Astray, Flaw, contents};
use crate::world::World;
use std::time::Duration;
use types::Instant;

/// The first bytes of records, labels, pages, chunks of the page table, roots and anchors.
const MAGIC: &[u8] = b"KS";

/// Gives the drive one more fault. Without `may_last` it passes.
pub fn inject(world: &mut World, rng: &mut Rng, may_last: bool) {
    let millis = [50, 2_000, 12_000, 100_000][rng.below(4) as usize];
    let until = world.now + Duration::from_millis(1 + rng.below(millis));
    let block = draw_block(world, rng);
    let blocks = if rng.chance(4) { 1 + rng.below(24) } else { 1 };
    let flaws = world.flaws.as_mut().expect("the drive may fail");

    let mut refuse = |until| {
        for block in block..block + blocks {
            flaws.blocks.insert(block, Flaw::Unreadable { until });
        }
    };
    match rng.below(if may_last { 10 } else { 3 }) {
        0 => flaws.outage_until = flaws.outage_until.max(until),
        1 | 2 => refuse(until),
        3 | 4 => refuse(Instant::NEVER),
        5..=7 => {
            let right = contents(&world.disk, block);
            let mut wrong = right.to_vec();
            let within = if rng.chance(2) { 128 } else { BLOCK as u64 };
            wrong[rng.below(within) as usize] ^= 1 << rng.below(8);
            flaws.spoil(block, &right, wrong.into());
        }
        8 => flaws.next_write = Some((Astray::Lost, blocks)),
        _ => flaws.next_write = Some((Astray::Misdirected { to: block }, blocks)),
    }
}

/// Most blocks hold data or nothing, so the others are preferred.
fn draw_block(world: &World, rng: &mut Rng) -> u64 {
    let any = rng.below(world.config.superblock.device_bytes / BLOCK as u64);
    let recent = &world.flaws.as_ref().expect("the drive may fail").recent;
    let structures = || world.disk.blocks.iter().filter(|(_, bytes)| bytes.starts_with(MAGIC));

    let candidates: Vec<u64> = match rng.below(6) {
        0 => return any,
        1 => recent.clone(),
        2 => {
            let newest = world.journal_headers().max_by_key(|header| header.sequence);
            newest.map_or(Vec::new(), |header| (header.block..header.block + 8).collect())
        }
        _ => {
            let mut kinds: Vec<&[u8]> = structures().map(|(_, bytes)| &bytes[..4]).collect();
            kinds.sort_unstable();
            kinds.dedup();
            let kind = kinds[rng.below(kinds.len() as u64) as usize];
            let next = u64::from(rng.chance(4));
            let of_kind = structures().filter(|(_, bytes)| bytes.starts_with(kind));
            of_kind.map(|(block, _)| block + next).collect()
        }
    };
    let index = rng.below(candidates.len().max(1) as u64);
    candidates.get(index as usize).copied().unwrap_or(any)
}
