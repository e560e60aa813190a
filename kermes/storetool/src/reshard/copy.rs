//! Copies objects from one shard to another, and removes them.

use crate::Range;
use crate::shard::{Next, Shard, sentence};
use crate::show::omap_part;
use crate::writer::Writer;
use anyhow::{Result, bail};
use bytes::Bytes;
use seastore::{ObjectInfo, ObjectName, ObjectScan, Piece, TxnOp};
use std::collections::BTreeMap;
use types::HObject;
use types::node::BLOCK_SIZE;

/// The size of one read, and how many reads are in flight.
const READ_BYTES: u64 = 256 << 10;
const READS: u64 = 16;
/// The size at which a transaction is committed.
const TXN_BYTES: usize = 2 << 20;
/// What an operation adds to a transaction beside its payload, roughly.
const OP_BYTES: usize = 256;
/// The number of objects that one transaction removes.
const BATCH_OBJECTS: usize = 32;

/// Copies the objects of a range, and returns when all are durable. `on_object` gets the data size of each.
pub fn copy_objects(
    writer: &mut Writer<'_>,
    source: u16,
    target: u16,
    range: &Range,
    on_object: &mut dyn FnMut(u64),
) -> Result<()> {
    let mut copier = Copier::new(writer, source, target);
    let mut previous: Option<ObjectName> = None;
    loop {
        let objects = list_after(copier.source(), range, previous.as_deref())?;
        if objects.is_empty() {
            return copier.commit();
        }
        for (object, info) in objects {
            let sibling = previous.take().filter(|previous| are_snapshots(previous, &object));
            on_object(copier.copy(&object, &info, sibling.as_ref())?);
            previous = Some(object);
        }
    }
}

/// Moves small objects that no collection covers to the shards that `target_of` names.
///
/// Each object is written in one transaction, so whichever copy a crash leaves is complete.
pub fn move_each(
    writer: &mut Writer<'_>,
    source: u16,
    range: &Range,
    target_of: &dyn Fn(&HObject) -> u16,
    on_object: &mut dyn FnMut(u64),
) -> Result<()> {
    let mut last: Option<ObjectName> = None;
    loop {
        let objects = list_after(writer.shard(source), range, last.as_deref())?;
        let Some((object, _)) = objects.last() else { return Ok(()) };
        last = Some(object.clone());
        let mut by_target: BTreeMap<u16, Vec<_>> = BTreeMap::new();
        for (object, info) in objects {
            by_target.entry(target_of(&object)).or_default().push((object, info));
        }
        by_target.remove(&source);
        for (target, objects) in by_target {
            for batch in objects.chunks(BATCH_OBJECTS) {
                let mut copier = Copier { may_split: false, ..Copier::new(writer, source, target) };
                for (object, info) in batch {
                    copier.push(TxnOp::Remove { o: object.clone() }, 0)?;
                    on_object(copier.copy(object, info, None)?);
                    copier.commit_if_large()?;
                }
                copier.commit()?;
                remove(writer, source, batch)?;
            }
        }
    }
}

/// Removes the objects of a range from a shard.
pub fn remove_objects(writer: &mut Writer<'_>, shard: u16, range: &Range) -> Result<()> {
    loop {
        let objects = list_after(writer.shard(shard), range, None)?;
        if objects.is_empty() {
            return Ok(());
        }
        objects.chunks(BATCH_OBJECTS).try_for_each(|batch| remove(writer, shard, batch))?;
    }
}

fn remove(writer: &mut Writer<'_>, shard: u16, objects: &[(ObjectName, ObjectInfo)]) -> Result<()> {
    writer.commit(shard, objects.iter().map(|(o, _)| TxnOp::Remove { o: o.clone() }).collect())
}

/// Returns the next few objects of a range, and none at its end.
///
/// Each call is a scan of its own, because a scan does not survive the loop iterations of a commit.
fn list_after(
    shard: &mut Shard<'_>,
    (start, end): &Range,
    after: Option<&HObject>,
) -> Result<Vec<(ObjectName, ObjectInfo)>> {
    let mut scan = ObjectScan::new(&shard.store, after.unwrap_or(start), end);
    loop {
        let mut objects = match shard.next_objects(&mut scan)? {
            Next::Objects(objects) => objects,
            Next::Lost(finding) => bail!("shard {} is damaged: {finding}", shard.index),
            Next::Done => return Ok(Vec::new()),
        };
        objects.retain(|(object, _)| Some(&**object) != after);
        if !objects.is_empty() {
            return Ok(objects);
        }
    }
}

/// Returns whether both are versions of one object. Those are adjacent in a listing.
fn are_snapshots(first: &HObject, second: &HObject) -> bool {
    HObject { snap: second.snap, ..first.clone() } == *second
}

struct Copier<'w, 'a> {
    writer: &'w mut Writer<'a>,
    source: u16,
    target: u16,
    /// The target's next transaction.
    ops: Vec<TxnOp>,
    ops_bytes: usize,
    /// Whether one object may be written in several transactions.
    may_split: bool,
}

impl<'w, 'a> Copier<'w, 'a> {
    fn new(writer: &'w mut Writer<'a>, source: u16, target: u16) -> Self {
        Self { writer, source, target, ops: Vec::new(), ops_bytes: 0, may_split: true }
    }

    fn source(&mut self) -> &mut Shard<'a> {
        self.writer.shard(self.source)
    }

    /// Copies one object, and returns the size of its data.
    ///
    /// Blocks that equal those of `sibling`, which has been copied already, are shared with it. Without that,
    /// each snapshot of an object would take the space of the whole object.
    fn copy(
        &mut self,
        o: &ObjectName,
        info: &ObjectInfo,
        sibling: Option<&ObjectName>,
    ) -> Result<u64> {
        self.push(TxnOp::Touch { o: o.clone() }, 0)?;
        self.push(TxnOp::Truncate { o: o.clone(), size: info.size }, 0)?;
        self.copy_attributes(o)?;
        let mut data_bytes = 0;
        for from in (0..info.size).step_by((READS * READ_BYTES) as usize) {
            let window = from..info.size.min(from + READS * READ_BYTES);
            let shared = match sibling {
                Some(sibling) => read_extents(self.source(), sibling, window.clone())?,
                None => Vec::new(),
            };
            for extent in read_extents(self.source(), o, window)? {
                data_bytes += extent.data.len() as u64;
                for (Extent { offset, data }, is_shared) in extent.split_by_equality(&shared) {
                    let (to, len) = (o.clone(), data.len());
                    let op = match sibling.filter(|_| is_shared).cloned() {
                        Some(o) => {
                            let (from_offset, to_offset, len) = (offset, offset, len as u64);
                            TxnOp::CloneRange { o, to, from_offset, to_offset, len }
                        }
                        None => TxnOp::Write { o: to, offset, data },
                    };
                    self.push(op, len)?;
                }
            }
        }
        Ok(data_bytes)
    }

    /// Copies the xattrs and the omap.
    fn copy_attributes(&mut self, o: &ObjectName) -> Result<()> {
        let (xattrs, header) = self.source().look(|store| {
            let mut xattrs = Vec::new();
            store.xattrs(o, &mut |name, value| {
                xattrs.push((Bytes::copy_from_slice(name), Bytes::copy_from_slice(value)))
            })?;
            Ok((xattrs, Bytes::copy_from_slice(store.omap_header(o)?)))
        })?;
        for (name, value) in xattrs {
            let bytes = name.len() + value.len();
            self.push(TxnOp::SetXattr { o: o.clone(), name, value }, bytes)?;
        }
        if !header.is_empty() {
            let bytes = header.len();
            self.push(TxnOp::OmapSetHeader { o: o.clone(), header }, bytes)?;
        }
        let mut after: Option<Vec<u8>> = None;
        loop {
            let pairs = omap_part(self.source(), o, after.as_deref())?;
            let Some((last, _)) = pairs.last() else { return Ok(()) };
            after = Some(last.clone());
            let bytes = pairs.iter().map(|(key, value)| key.len() + value.len() + 16).sum();
            let pairs = pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
            self.push(TxnOp::OmapSet { o: o.clone(), pairs }, bytes)?;
        }
    }

    fn push(&mut self, op: TxnOp, bytes: usize) -> Result<()> {
        self.ops.push(op);
        self.ops_bytes += bytes + OP_BYTES;
        if self.may_split { self.commit_if_large() } else { Ok(()) }
    }

    fn commit_if_large(&mut self) -> Result<()> {
        if self.ops_bytes >= TXN_BYTES { self.commit() } else { Ok(()) }
    }

    fn commit(&mut self) -> Result<()> {
        self.ops_bytes = 0;
        let ops = std::mem::take(&mut self.ops);
        if ops.is_empty() { Ok(()) } else { self.writer.commit(self.target, ops) }
    }
}

/// A part of an object's data without a hole.
struct Extent {
    offset: u64,
    data: Bytes,
}

impl Extent {
    /// Splits the extent into runs of blocks that `others` has too, at the same offsets, and runs that it has not.
    fn split_by_equality(&self, others: &[Extent]) -> Vec<(Extent, bool)> {
        let is_shared = |(offset, block): (u64, &[u8])| {
            let other = others[..others.partition_point(|other| other.offset <= offset)].last();
            let rest = other.and_then(|other| other.data.get((offset - other.offset) as usize..));
            block.len() == BLOCK_SIZE && rest.is_some_and(|rest| rest.starts_with(block))
        };
        let blocks = (self.offset..).step_by(BLOCK_SIZE).zip(self.data.chunks(BLOCK_SIZE));
        let flags: Vec<bool> = blocks.map(is_shared).collect();
        let mut end = 0;
        let run = |flags: &[bool]| {
            let start = end;
            end = self.data.len().min(start + flags.len() * BLOCK_SIZE);
            let data = self.data.slice(start..end);
            (Extent { offset: self.offset + start as u64, data }, flags[0])
        };
        flags.chunk_by(|a, b| a == b).map(run).collect()
    }
}

/// Reads and verifies a part of an object. Returns its extents in ascending order.
fn read_extents(
    shard: &mut Shard<'_>,
    o: &HObject,
    window: std::ops::Range<u64>,
) -> Result<Vec<Extent>> {
    let offsets = window.step_by(READ_BYTES as usize);
    offsets.clone().for_each(|offset| shard.begin_read(o, offset, READ_BYTES, offset));
    let mut reads = offsets.map(|_| shard.next_read()).collect::<Result<Vec<_>>>()?;
    reads.sort_by_key(|read| read.token);
    let mut extents = Vec::new();
    for read in reads {
        let mut offset = read.token;
        for piece in read.result.map_err(|error| sentence(&error))?.pieces {
            match piece {
                Piece::Zeros(len) => offset += len,
                Piece::Data(data) => {
                    let next = offset + data.len() as u64;
                    extents.push(Extent { offset: std::mem::replace(&mut offset, next), data });
                }
            }
        }
    }
    Ok(extents)
}
