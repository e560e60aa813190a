//! Free segments for new shards, taken from the existing ones.
//!
//! This speaks the broker's protocol to the shards, but keeps what they release. Released segments have no owner
//! until a superblock names the new shards, so after a crash the broker simply hands them out again.

use crate::shard::{Mode, Readers, Shard};
use crate::writer::WAITS_MAX;
use anyhow::{Result, bail, ensure};
use cli::connect::human_bytes;
use seastore::Superblock;
use seastore::format::FIRST_SEGMENTS;
use seastore::sharing::{Owners, ToBroker, ToShard};
use std::collections::BTreeMap;

/// Segments that no shard owns, by group.
pub struct FreeSegments(BTreeMap<u16, Vec<u32>>);

impl FreeSegments {
    /// Collects what the store needs in order to grow to `shards` shards.
    pub fn collect(readers: &Readers, sb: Superblock, shards: u16) -> Result<Self> {
        let mut needed: BTreeMap<u16, usize> = BTreeMap::new();
        for shard in sb.shards..shards {
            *needed.entry(sb.group_of(shard)).or_default() += FIRST_SEGMENTS;
        }
        if sb.needs_anchor_segments(shards) {
            *needed.entry(0).or_default() += 2;
        }
        if needed.is_empty() {
            return Ok(Self(BTreeMap::new()));
        }
        // Format 7 has no way to record a release.
        let sb = if sb.shares_segments() { sb } else { convert(readers, sb)? };
        let collect = |(group, count)| Ok((group, collect_in_group(readers, sb, group, count)?));
        Ok(Self(needed.into_iter().map(collect).collect::<Result<_>>()?))
    }

    /// Takes segments of a group. [`FreeSegments::collect`] has provided for them.
    pub fn take<const COUNT: usize>(&mut self, group: u16) -> [u32; COUNT] {
        let free = self.0.entry(group).or_default();
        std::array::from_fn(|_| free.pop().expect("enough segments were collected"))
    }
}

/// Converts a store whose shards are confined to their regions to format 10, with the same shards.
fn convert(readers: &Readers, sb: Superblock) -> Result<Superblock> {
    let converted = sb.begin_reshard(sb.shards, None)?.end_reshard(sb.shards);
    crate::device::write_superblock(&readers.device, &converted)?;
    Ok(converted)
}

fn collect_in_group(
    readers: &Readers,
    sb: Superblock,
    group: u16,
    count: usize,
) -> Result<Vec<u32>> {
    let mut owners = Owners::new(sb);
    let mut donors = Vec::new();
    for index in sb.shards_of_group(group) {
        let mut shard = Shard::mount(readers, sb, index, Mode::Share)?;
        let owned = wait_for_segments(&mut shard)?;
        if let Some(conflict) = owners.claim(index, &owned).first() {
            return Err((*conflict).into());
        }
        donors.push(shard);
    }
    let mut free = owners.unowned(donors[0].index);
    // Each round asks every donor for an equal part. A donor that has nothing left drops out.
    while free.len() < count && !donors.is_empty() {
        let part = (count - free.len()).div_ceil(donors.len()) as u32;
        for mut donor in std::mem::take(&mut donors) {
            donor.store.on_broker_message(ToShard::Release { count: part });
            let released = wait_for_segments(&mut donor)?;
            donors.extend((!released.is_empty()).then_some(donor));
            free.extend(released);
        }
    }
    let bytes = |segments: usize| human_bytes(segments as u64 * u64::from(sb.segment_bytes));
    ensure!(
        free.len() >= count,
        "the new shards need {} of free space, and there is only {}",
        bytes(count),
        bytes(free.len())
    );
    Ok(free)
}

/// Runs a shard until it reports the segments that it owns after its mount, or those that it has released.
fn wait_for_segments(shard: &mut Shard<'_>) -> Result<Vec<u32>> {
    for _ in 0..WAITS_MAX {
        shard.turn()?;
        while let Some(message) = shard.store.take_broker_message() {
            match message {
                ToBroker::Joined { owned, .. } => return Ok(owned),
                ToBroker::Released { segments, .. } => return Ok(segments),
                ToBroker::Balance(_) => {}
            }
        }
    }
    bail!("shard {} does not release its free segments", shard.index)
}
