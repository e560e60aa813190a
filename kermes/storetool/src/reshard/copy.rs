//! Copies objects from one shard to another, and removes them.

use crate::Range;
use crate::extent::{READ_BYTES, Sibling, are_snapshots, read_extents};
use crate::shard::{Next, Shard};
use crate::show::omap_part;
use crate::writer::Writer;
use anyhow::{Result, bail};
use bytes::Bytes;
use seastore::{ObjectInfo, ObjectName, ObjectScan, TxnOp};
use std::collections::BTreeMap;
use types::HObject;

/// How many reads are in flight.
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
    /// Blocks that equal those of `sibling`, which has been copied already, are shared with it.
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
            let sibling = sibling.map(|name| Sibling::read(self.source(), name, window.clone()));
            let sibling = sibling.transpose()?;
            for extent in read_extents(self.source(), o, window)? {
                data_bytes += extent.data.len() as u64;
                for (op, bytes) in extent.into_ops(o, sibling.as_ref()) {
                    self.push(op, bytes)?;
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
