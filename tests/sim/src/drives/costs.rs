//! Checks that what a repair moves and stores follows the damage, and not the size of the object,
//! its holes, its snapshots or the number of its readers.

use super::{Checked, Trial, status};
use crate::chance::Chance;
use crate::check::stores::data_bytes_on;
use crate::disk::Defect;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use std::time::Duration;
use types::node::BLOCK_SIZE;
use types::{ObjectLocator, SnapContext, SnapId};

const NAME: &str = "costly";
const MAGIC: &[u8; 7] = b"costly ";
const BLOCK: u64 = BLOCK_SIZE as u64;
/// The blocks at the start of the object.
const BLOCKS: u64 = 48;
/// Where its last block is, behind a hole.
const LAST_OFFSET: u64 = 2 << 20;
/// Longer than the fold of a stripe, and than a rewrite that follows a read.
const REST: Duration = Duration::from_millis(1500);

/// What the OSDs have sent to each other in large messages, and what they store.
#[derive(Debug, Clone, Copy)]
struct Usage {
    moved: u64,
    stored: u64,
}

fn block(index: u64) -> Vec<u8> {
    [&MAGIC[..], &[index as u8]].concat().repeat(BLOCK_SIZE / 8)
}

/// Damages blocks of a sparse object that its snapshot shares. Readers or a scrub find them.
pub(super) fn check_cost_of_repair(trial: &mut Trial<'_>) -> Checked {
    let chance = &mut Chance::new(trial.cluster.world.chance.word());
    let snapshot = write_costly_object(trial)?;
    let first = chance.within(1..BLOCKS - 4);
    let damaged = first..first + chance.within(1..4);
    let readers = *chance.pick(&[0, 1, 16]);
    let snap = *chance.pick(&[SnapId::HEAD, snapshot]);
    let read = |trial: &mut Trial<'_>| {
        (0..readers.min(1)).try_for_each(|_| read_costly(trial, snap, &damaged, readers))?;
        trial.wait(REST, |_| false);
        trial.repair_all()
    };

    let start = usage(trial);
    read(trial)?;
    let intact = usage(trial);
    let hit = damage_costly(trial, &damaged, chance);
    trial.note(&format!("{hit} blocks of {NAME} are damaged, and {readers} clients read them"));
    read(trial)?;
    let repaired = usage(trial);
    if !trial.settle() || !trial.is_clean() {
        return Err(format!("{NAME} is not repaired: {}", status::summary(&trial.cluster)));
    }

    // A chunk is replaced as a whole, which takes a stripe, and each reader decodes by itself.
    let decoding = trial.plan.erasure.map_or(0, |coding| {
        2 * u64::from(coding.tuning.stripe_bytes) + readers * u64::from(coding.k + 1) * BLOCK
    });
    // The head and the clone may each fetch the block, and a message has a header.
    let most = hit * (3 * BLOCK + decoding);
    let moved = (repaired.moved - intact.moved).saturating_sub(intact.moved - start.moved);
    if moved > most {
        return Err(format!("the repair of {hit} blocks moves {moved} bytes, and may {most}"));
    }
    // A repaired block is no longer shared.
    match repaired.stored.saturating_sub(intact.stored) {
        grown if grown > hit * BLOCK => {
            Err(format!("the repair of {hit} blocks takes {grown} bytes of space"))
        }
        _ => Ok(()),
    }
}

/// Returns the ID of its snapshot.
fn write_costly_object(trial: &mut Trial<'_>) -> Checked<SnapId> {
    let data = Bytes::from_iter((0..BLOCKS).flat_map(block));
    let last = Op::write(LAST_OFFSET, block(BLOCKS).into());
    write_costly(trial, vec![Op::write(0, data), last], SnapContext::default())?;
    trial.wait(REST, |_| false);

    let created = trial.request([Request::CreateSnapId { pool: trial.probe.pool }])?;
    let [Completion::SnapId(id)] = created[..] else { return Err(format!("{created:?}")) };
    let context = SnapContext { seq: id.0, snaps: vec![id.0] };
    write_costly(trial, vec![Op::write(0, block(BLOCKS + 1).into())], context)?;
    trial.wait(REST, |_| false);
    Ok(id)
}

fn write_costly(trial: &mut Trial<'_>, ops: Vec<Op>, snapc: SnapContext) -> Checked {
    let spec = OpSpec { snapc, ..OpSpec::new(trial.probe.pool, "", NAME, ops) };
    match &trial.request([Request::Op(spec)])?[..] {
        [Completion::Op(reply)] if reply.result == 0 => Ok(()),
        other => Err(format!("{NAME} is not written: {other:?}")),
    }
}

fn read_costly(
    trial: &mut Trial<'_>,
    snap: SnapId,
    blocks: &std::ops::Range<u64>,
    readers: u64,
) -> Checked {
    let right = Bytes::from_iter(blocks.clone().flat_map(block));
    let read = Op::read(blocks.start * BLOCK, right.len() as u64);
    let spec = OpSpec { snap, ..OpSpec::new(trial.probe.pool, "", NAME, vec![read]) };
    for completion in trial.request((0..readers).map(|_| Request::Op(spec.clone())))? {
        match completion {
            Completion::Op(reply) if reply.result < 0 => {
                return Err(format!("a read of {NAME} fails with {}", reply.result));
            }
            Completion::Op(reply) if reply.output(0).to_bytes() == right => {}
            _ => return Err(format!("a read of {NAME} returns wrong data")),
        }
    }
    Ok(())
}

/// Damages those of these blocks that one OSD has, and returns their number.
fn damage_costly(trial: &mut Trial<'_>, blocks: &std::ops::Range<u64>, chance: &mut Chance) -> u64 {
    let map = crate::erasure::map_of(&trial.cluster);
    let pg = map.object_to_pg(&ObjectLocator::new(trial.probe.pool, ""), NAME);
    let acting = Vec::from_iter(map.pg_to_up_acting(pg.expect("it exists")).acting_osds());
    let osd = if chance.once_in(2) { acting[0] } else { *chance.pick(&acting) };

    let (now, host) = (trial.cluster.world.now(), trial.host_of(osd.0));
    let disk = &mut trial.cluster.world.host(host).disk;
    let defect = *chance.pick(&[Defect::FlippedBit, Defect::Unreadable]);
    let mut hit = 0;
    for contents in blocks.clone().map(block) {
        let copies = disk.blocks().iter().filter(|(_, found)| **found == contents);
        let offsets = Vec::from_iter(copies.map(|(offset, _)| *offset));
        let damaged = offsets.into_iter().filter(|at| disk.damage(now, *at, defect, chance));
        hit += damaged.count().min(1) as u64;
    }
    // They are within the tolerance, and excuse nothing.
    disk.take_harms();
    hit
}

fn usage(trial: &Trial<'_>) -> Usage {
    let disks = trial.cluster.disks_after_crash(1).into_iter();
    let stored = disks.map(|(_, disk)| data_bytes_on(disk)).sum();
    Usage { moved: trial.cluster.world.bulk_bytes_between_osds, stored }
}
