//! Several shards that have the same PG. docs/rescue.md#pgs-in-the-wrong-shard
//!
//! An OSD that does not find a PG in its shard creates an empty one there. Releases up to 0.5.0 then went on to serve it.

use super::placement::Placement;
use super::remove_copy;
use crate::range_of;
use crate::shard::{Mode, Readers, Shard};
use crate::writer::Writer;
use anyhow::{Result, bail};
use osd::misplaced::StoredPg;
use osd::pg::info::PgInfo;
use osd::pg::{INFO_KEY, meta_object};
use seastore::Superblock;
use types::Epoch;
use types::enc::Decode;

/// One of several copies whose ranges overlap.
#[derive(Debug, Clone, Copy)]
struct Duplicate {
    stored: StoredPg,
    /// It is in the shard in which the OSD looks for it.
    is_in_place: bool,
    has_objects: bool,
    /// The last interval in which it was active.
    last_started: Epoch,
}

impl Duplicate {
    /// Whether nothing is lost if `other` takes its place. An empty copy that has served without the other may have had its
    /// objects deleted, and its replicas would have the other's objects deleted too. Of two empty copies, the later one
    /// has the log that counts.
    fn yields_to(&self, other: &Self) -> bool {
        let is_older = self.last_started <= other.last_started;
        !self.has_objects && (is_older || (!self.is_in_place && other.has_objects))
    }
}

/// Removes the duplicates that hold nothing.
///
/// # Errors
/// If only the operator can choose between two copies. Nothing is removed then.
pub fn remove_empty(readers: &Readers, sb: Superblock, placement: &Placement) -> Result<()> {
    let mut all = Vec::new();
    for (pg, held) in placement.pgs() {
        all.extend(held.shards.iter().map(|&shard| StoredPg { pg, bits: held.bits, shard }));
    }
    let mut duplicates = Vec::new();
    for index in 0..sb.shards {
        let here = all.iter().filter(|stored| stored.shard == index);
        let mut shared = here.filter(|one| all.iter().any(|other| overlap(one, other))).peekable();
        if shared.peek().is_some() {
            let mut shard = Shard::mount(readers, sb, index, Mode::Look)?;
            for stored in shared {
                duplicates.push(examine(
                    &mut shard,
                    *stored,
                    placement.shard_of(stored.pg, sb.shards),
                )?);
            }
        }
    }

    let empty = choose_empty(duplicates)?;
    if !empty.is_empty() {
        let mut writer = Writer::mount_all(readers, sb)?;
        empty.iter().try_for_each(|stored| remove_copy(&mut writer, stored))?;
    }
    Ok(())
}

fn examine(shard: &mut Shard<'_>, stored: StoredPg, expected_shard: u16) -> Result<Duplicate> {
    // The copies of one PG may be on different sides of a split.
    let own = shard.store.collections().find(|(pg, _)| *pg == stored.pg);
    let stored = StoredPg { bits: own.map_or(stored.bits, |(_, bits)| bits), ..stored };

    let meta = meta_object(stored.pg);
    let (start, end) = range_of(stored.pg, stored.bits);
    let first = shard.look(|store| store.list(&start, &end, 2))?;
    let info = shard.look(|store| Ok(store.omap_get(&meta, INFO_KEY)?.map(PgInfo::from_slice)))?;
    Ok(Duplicate {
        stored,
        is_in_place: stored.shard == expected_shard,
        has_objects: first.iter().any(|object| **object != meta),
        last_started: info.transpose()?.map_or(Epoch(0), |info| info.last_started),
    })
}

/// Returns the copies to remove, so that no others overlap.
fn choose_empty(mut kept: Vec<Duplicate>) -> Result<Vec<StoredPg>> {
    // Of two equal copies, the one in its place stays.
    kept.sort_by_key(|copy| copy.is_in_place);
    let mut empty = Vec::new();
    loop {
        let mut pairs = kept.iter().flat_map(|one| kept.iter().map(move |other| (one, other)));
        let mut overlapping =
            pairs.by_ref().filter(|(one, other)| overlap(&one.stored, &other.stored)).peekable();
        let Some(&(one, other)) = overlapping.peek() else { return Ok(empty) };
        let Some((yielding, _)) = overlapping.find(|(one, other)| one.yields_to(other)) else {
            let [one, other] = [one.stored, other.stored];
            bail!(
                "PG {} in shard {} and PG {} in shard {} are two copies that have both been in use; export each with \
                 --shard, and import the right one with --force",
                one.pg,
                one.shard,
                other.pg,
                other.shard
            );
        };

        let yielding = yielding.stored;
        kept.retain(|copy| copy.stored != yielding);
        empty.push(yielding);
    }
}

/// Whether both are in different shards, and some hashes belong to both.
fn overlap(one: &StoredPg, other: &StoredPg) -> bool {
    let mask = (1u64 << one.bits.min(other.bits)) - 1;
    let differing = u64::from(one.pg.seed ^ other.pg.seed);
    one.shard != other.shard && one.pg.pool == other.pg.pool && differing & mask == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{PgId, PoolId};

    #[test]
    fn only_a_copy_that_holds_nothing_is_removed() {
        let copy = |shard, (has_objects, last_started)| Duplicate {
            stored: StoredPg { pg: PgId { pool: PoolId(1), seed: 1 }, bits: 3, shard },
            is_in_place: shard == 0,
            has_objects,
            last_started: Epoch(last_started),
        };
        // The copy in its place, the other one, and the shard of the one that is removed.
        for (in_place, misplaced, expected) in [
            ((false, 0), (true, 5), Some(0)),
            ((false, 9), (true, 9), Some(0)),
            ((false, 9), (true, 5), None),
            ((true, 9), (true, 9), None),
            ((true, 9), (false, 5), Some(1)),
            ((false, 0), (false, 5), Some(0)),
        ] {
            let empty = choose_empty(vec![copy(0, in_place), copy(1, misplaced)]).ok();
            let shards = empty.map(|empty| Vec::from_iter(empty.iter().map(|copy| copy.shard)));
            assert_eq!(shards, expected.map(|shard| vec![shard]), "{in_place:?} {misplaced:?}");
        }
    }
}
