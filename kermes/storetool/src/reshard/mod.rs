//! Resharding changes the number of shards of a store in place. docs/design/0003-seastore.md#resharding
//!
//! 1. New shards get free segments and anchors. A superblock then names them, and marks the store as unfinished.
//! 2. Each PG is copied to its new shard and removed from its old one.
//! 3. A superblock with the final number of shards clears the mark.
//!
//! One invariant makes this safe against a crash at any point: a shard that lists a PG has all of that PG. Step 2
//! needs to know nothing else, so it can be repeated, towards any number of shards. The chunks of erasure-coded
//! pools belong to no collection; each is copied in one transaction, so a shard that has a chunk has all of it.
//!
//! The same steps, with the same number of shards, move the PGs that an import has put into a wrong shard.

mod copy;
mod duplicates;
mod placement;
mod segments;

use crate::device::write_superblock;
use crate::shard::{Readers, write};
use crate::writer::Writer;
use crate::{DeviceArgs, prepare_for_writing, print_json, range_of};
use anyhow::{Context, Result};
use cli::connect::{Format, human_bytes};
use cli::progress::Progress;
use copy::{copy_objects, move_each, remove_objects};
use osd::backend::erasure::CHUNK_POOLS;
use osd::misplaced::StoredPg;
use placement::Placement;
use runtime::device::Device;
use seastore::{Superblock, TxnOp};
use serde_json::json;
use types::{HObject, PoolId};

/// How far resharding has come.
#[derive(Debug, Clone, Copy, Default)]
pub struct Moved {
    pub pgs: usize,
    /// The PGs that are to be moved in all.
    pub pgs_total: usize,
    pub objects: u64,
    pub data_bytes: u64,
}

impl Moved {
    fn add_object(&mut self, data_bytes: u64) {
        self.objects += 1;
        self.data_bytes += data_bytes;
    }
}

impl std::fmt::Display for Moved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { pgs, pgs_total, objects, data_bytes } = *self;
        write!(f, "{pgs} of {pgs_total} PGs, {objects} objects, {} moved", human_bytes(data_bytes))
    }
}

/// `kermes store reshard`.
pub(crate) fn command(args: &DeviceArgs, shards: u16) -> Result<i32> {
    let (device, sb) = args.open()?;
    sb.upgraded().check_shard_count(shards)?;
    let sb = prepare_for_writing(&device, sb)?;
    let (mut progress, mut last) = (Progress::new("reshard"), Moved::default());
    reshard(&device, sb, shards, &mut |moved| {
        progress.show(&moved.to_string());
        last = *moved;
    })?;
    drop(progress);
    match args.format {
        Format::Plain => println!("{shards} shards: {last}"),
        Format::Json => print_json(&json!({
            "shards": shards, "pgs": last.pgs, "objects": last.objects, "data_bytes": last.data_bytes,
        })),
    }
    Ok(0)
}

/// Gives the store this many shards, or finishes an interrupted change, and returns the new superblock.
///
/// # Errors
/// If the data cannot be moved, for lack of space or because some is unreadable. The store then has its former
/// shards again, unless the error says otherwise.
pub fn reshard(
    device: &Device,
    sb: Superblock,
    shards: u16,
    on_progress: &mut dyn FnMut(&Moved),
) -> Result<Superblock> {
    if shards == sb.shards && !sb.is_resharding() {
        return Ok(sb);
    }
    move_pgs(device, sb, shards, on_progress)
}

/// Moves each PG to the shard that the stored map gives it, and returns the new superblock. It fails as [`reshard`] does.
pub fn move_misplaced(
    device: &Device,
    sb: Superblock,
    on_progress: &mut dyn FnMut(&Moved),
) -> Result<Superblock> {
    move_pgs(device, sb, sb.shards, on_progress)
}

/// Where [`finish`] puts PGs and chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// In their places among this many shards.
    Shards(u16),
    /// They stay where they are, and only what an interrupted move has left is removed.
    Stay,
}

fn move_pgs(
    device: &Device,
    sb: Superblock,
    shards: u16,
    on_progress: &mut dyn FnMut(&Moved),
) -> Result<Superblock> {
    sb.check_shard_count(shards)?;
    let readers = Readers::new(device.try_clone()?);
    // Under the mark, two copies of a PG are taken to be equal.
    if !sb.is_resharding() {
        duplicates::remove_empty(&readers, sb, &Placement::read(&readers, sb)?)?;
    }
    let placement = Placement::read(&readers, sb)?;
    placement.check(sb, shards)?;
    placement.check_chunks(&readers, sb)?;
    let moving = begin(&readers, sb, shards)?;
    let Err(error) = finish(&readers, moving, Goal::Shards(shards), on_progress) else {
        return Ok(moving.end_reshard(shards));
    };
    let unfinished =
        "the change is unfinished and no data is lost; `kermes store reshard` continues it";
    if sb.is_resharding() {
        return Err(error.context(unfinished));
    }
    // The failed write may have been one of the last superblock's, so the mark is set again first.
    let goal = if shards == sb.shards { Goal::Stay } else { Goal::Shards(sb.shards) };
    let undone = write_superblock(device, &moving)
        .and_then(|()| finish(&readers, moving, goal, &mut |_| {}));
    Err(match undone {
        Ok(()) => error.context(format!("the store keeps its {} shards", sb.shards)),
        Err(second) => error.context(format!("{unfinished} (undoing it failed: {second:#})")),
    })
}

/// Adds the missing shards, and marks the store as unfinished. Returns the superblock that it wrote.
fn begin(readers: &Readers, sb: Superblock, shards: u16) -> Result<Superblock> {
    let device = &*readers.device;
    let mut free = segments::FreeSegments::collect(readers, sb, shards)?;
    let anchor_segments = sb.needs_anchor_segments(shards).then(|| free.take(0));
    let moving = sb.begin_reshard(shards, anchor_segments)?;
    for shard in sb.shards..shards {
        for (offset, block) in moving.new_shard_plan(shard, free.take(sb.group_of(shard))) {
            write(device, offset, &block, true).context("cannot write an anchor")?;
        }
    }
    write_superblock(device, &moving)?;
    Ok(moving)
}

/// Moves every PG to its goal, and clears the mark.
fn finish(
    readers: &Readers,
    sb: Superblock,
    goal: Goal,
    on_progress: &mut dyn FnMut(&Moved),
) -> Result<()> {
    let shards = match goal {
        Goal::Shards(shards) => shards,
        Goal::Stay => sb.shards,
    };
    let placement = Placement::read(readers, sb)?;
    let mut writer = Writer::mount_all(readers, sb)?;
    // A shard would mark the format of any other store, and the last superblock would undo that.
    if sb.has_bundles {
        writer.compress(seastore::compression::Policy::default());
    }
    // What an interrupted move has left goes first, as its space may be needed.
    for (pg, held) in placement.pgs() {
        let range = range_of(pg, held.bits);
        for shard in (0..sb.shards).filter(|shard| !held.shards.contains(shard)) {
            remove_objects(&mut writer, shard, &range)?;
        }
    }
    let target_of = |pg, held: &placement::Held| match goal {
        Goal::Shards(shards) => placement.shard_of(pg, shards),
        Goal::Stay => held.shards[0],
    };
    let is_misplaced = |(pg, held): &(_, &placement::Held)| held.shards != [target_of(*pg, held)];
    let misplaced: Vec<_> = placement.pgs().filter(is_misplaced).collect();
    let mut moved = Moved { pgs_total: misplaced.len(), ..Moved::default() };
    for (pg, held) in misplaced {
        let (range, target) = (range_of(pg, held.bits), target_of(pg, held));
        if !held.shards.contains(&target) {
            let mut on_object = |data_bytes| {
                moved.add_object(data_bytes);
                on_progress(&moved);
            };
            copy_objects(&mut writer, held.shards[0], target, &range, &mut on_object)
                .with_context(|| format!("cannot move PG {pg}"))?;
            let o = osd::pg::meta_object(pg).into();
            let doubt = writer.shard(held.shards[0]).doubt_of(&o);
            let doubt = doubt.map(|pair| TxnOp::OmapSet { o, pairs: vec![pair] });
            let create = TxnOp::CreateCollection { pg, bits: held.bits };
            writer.commit(target, doubt.into_iter().chain([create]).collect())?;
        }
        for &shard in held.shards.iter().filter(|shard| **shard != target) {
            remove_copy(&mut writer, &StoredPg { pg, bits: held.bits, shard })?;
        }
        moved.pgs += 1;
        on_progress(&moved);
    }
    let chunk_pools = [CHUNK_POOLS.start, CHUNK_POOLS.end];
    let chunks = chunk_pools.map(|pool| HObject::lower_bound(PoolId(pool), 0)).into();
    for source in (0..sb.shards).filter(|_| goal != Goal::Stay) {
        let target_of = |chunk: &HObject| placement.shard_of_chunk(chunk, source, shards);
        move_each(&mut writer, source, &chunks, &target_of, &mut |data_bytes| {
            moved.add_object(data_bytes);
            on_progress(&moved);
        })
        .context("cannot move the chunks of an erasure-coded pool")?;
    }
    // Other objects of no PG are not ours to discard with their shard. Those of negative pools are scratch objects.
    let strays = (HObject::lower_bound(PoolId(0), 0), HObject::max());
    for source in shards..sb.shards {
        copy_objects(&mut writer, source, source % shards, &strays, &mut |_| {})?;
    }
    drop(writer);
    write_superblock(&readers.device, &sb.end_reshard(shards))
}

/// Removes a PG from one shard. Its collection goes first, so that no shard lists a part of it.
pub(crate) fn remove_copy(writer: &mut Writer<'_>, copy: &StoredPg) -> Result<()> {
    writer.commit(copy.shard, vec![TxnOp::RemoveCollection { pg: copy.pg }])?;
    remove_objects(writer, copy.shard, &range_of(copy.pg, copy.bits))
}

#[cfg(test)]
mod tests;
