//! Reads: from the image's data objects, and from its ancestors where an object does not exist.

use super::{OpenDisk, Parts, check_range};
use crate::header::Layers;
use crate::header::limits::Direction;
use crate::header::stripe::{Extent, Run};
use crate::{Cluster, IoError, OpenError, found};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, try_join_all};
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::cluster::ReadBuffer;
use objecter::{Failure, ObjectOp, OpReply};
use std::collections::BTreeMap;
use std::ops::Range;
use types::errno::ESTALE;

/// The size of the requests of a large read. Device, checksum and network then work on different parts at the same time,
/// and a part stays in the CPU's cache from its checksum to its send (docs/design/0013-measured-choices.md).
pub const PART_BYTES: u64 = 512 << 10;
/// A copy-up leaves out blocks of this size that contain only zeros.
const SPARSE_BYTES: usize = 4096;

pub type Buffer = Option<Box<dyn ReadBuffer>>;

impl<C: Cluster> OpenDisk<C> {
    pub async fn read_into(&self, offset: u64, len: u64, buffer: Buffer) -> Result<Bytes, IoError> {
        let layers = self.0.header.layers().await?;
        check_range(&layers, offset, len)?;
        self.0.times.on_use(Direction::Read);
        self.0.header.throttle(Direction::Read, len).await;
        Ok(match layers[0].layout().single_extent(offset, len) {
            Some(extent) if layers.len() == 1 => self.read_extent(&layers, extent, buffer).await?.0,
            _ => Box::pin(self.read_layer(&layers, 0, offset, len)).await?,
        })
    }

    pub async fn read_in_parts(
        &self,
        (offset, len): (u64, u64),
        buffer_for: impl Fn(Range<u64>) -> Buffer,
        take: impl Fn(u64, Bytes),
    ) -> Result<(), IoError> {
        let layers = self.0.header.layers().await?;
        let image = &layers[0];
        if layers.len() > 1 || image.stripe.unit != image.object_bytes() {
            return self.read_into(offset, len, None).await.map(|data| take(0, data));
        }
        check_range(&layers, offset, len)?;
        self.0.times.on_use(Direction::Read);
        self.0.header.throttle(Direction::Read, len).await;
        let read = async |extent: Extent| {
            let buffer = buffer_for(extent.offset..extent.offset + extent.len);
            let (data, version) = self.read_extent(&layers, extent, buffer).await?;
            take(extent.offset, data);
            Ok::<_, IoError>(version)
        };
        let read_object = async |extent: Extent| {
            let part = |skip: u64| {
                let len = PART_BYTES.min(extent.len - skip);
                read(Extent { offset: extent.offset + skip, at: extent.at + skip, len, ..extent })
            };
            let versions =
                try_join_all((0..extent.len).step_by(PART_BYTES as usize).map(part)).await?;
            if versions.iter().any(|version| *version != versions[0]) {
                read(extent).await?;
            }
            Ok(())
        };
        let extents: Vec<Extent> = image.layout().extents(offset, len).collect();
        try_join_all(extents.into_iter().map(read_object)).await.map(drop)
    }

    /// Reads from an object of an image that has no parent. Also returns the object's version, if it exists.
    async fn read_extent(
        &self,
        layers: &Layers<C>,
        Extent { object, at, len, .. }: Extent,
        buffer: Buffer,
    ) -> Result<(Bytes, Option<u64>), IoError> {
        let mut reply = None;
        if !self.0.map.is_absent(object) && !layers.is_absent(0, object) {
            let ops = vec![Op::read(at, len)];
            let op = read_op(layers, 0, object, ops, self.0.header.read_flags());
            reply = in_layer(layers[0].data.cluster.object_op(op, buffer).await)?;
            layers.confirm(0).await?;
            if reply.is_none() {
                Box::pin(layers.confirm_hole()).await?;
            }
        }
        let version = reply.as_ref().map(|reply| reply.user_version);
        Ok((padded(reply.map(data_of).unwrap_or_default(), len as usize), version))
    }

    /// Reads what the image shows, at `depth` 0, or what it inherits, at 1.
    async fn read_layer(
        &self,
        layers: &Layers<C>,
        depth: usize,
        offset: u64,
        len: u64,
    ) -> Result<Bytes, IoError> {
        let read = async |layers: &Layers<C>| {
            let shown = if depth == 0 { len } else { layers.overlap(0).saturating_sub(offset) };
            Reader { disk: self, layers }.descend(depth, offset, len.min(shown)).await
        };
        Ok(padded(self.0.header.read_through(layers, read).await?, len as usize))
    }
}

/// The reply to a read of a layer, or `None` if that lacks the object.
#[inline]
fn in_layer(result: Result<OpReply, Failure>) -> Result<Option<OpReply>, IoError> {
    match result {
        Err(Failure::Errno(ESTALE)) => Err(OpenError::NoSuchSnapshot.into()),
        other => Ok(found(other)?),
    }
}

/// Appends zeros for the bytes beyond the end of an object.
#[inline]
fn padded(data: Bytes, len: usize) -> Bytes {
    if data.len() == len {
        return data;
    }
    let mut all = BytesMut::with_capacity(len);
    all.extend_from_slice(&data);
    all.resize(len, 0);
    all.freeze()
}

#[inline]
fn read_op<C: Cluster>(
    layers: &Layers<C>,
    depth: usize,
    object: u64,
    ops: Vec<Op>,
    flags: u32,
) -> ObjectOp {
    let op = ObjectOp::new(layers.object_id(depth, object), ops);
    ObjectOp { flags: flag::READ | flags, snap: layers[depth].at, ..op }
}

/// The output of a request with one operation.
#[inline]
fn data_of(mut reply: OpReply) -> Bytes {
    reply.outcomes.pop().map(|outcome| outcome.output.into_bytes()).unwrap_or_default()
}

/// Reads from a layer, and falls back to its ancestors for objects that do not exist.
struct Reader<'a, C> {
    disk: &'a OpenDisk<C>,
    layers: &'a Layers<C>,
}

impl<C> Clone for Reader<'_, C> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<C> Copy for Reader<'_, C> {}

impl<'a, C: Cluster> Reader<'a, C> {
    /// The result is short if an object or a parent ends within the range.
    async fn descend(self, mut depth: usize, offset: u64, mut len: u64) -> Result<Bytes, IoError> {
        while len > 0 {
            let Some(extent) = self.layers[depth].layout().single_extent(offset, len) else {
                return self.gather(depth, offset, len).await;
            };
            if !self.skips(depth, extent.object)
                && let Some(data) = self.ask(depth, extent).await?
            {
                return Ok(data);
            }
            len = len.min(self.layers.overlap(depth).saturating_sub(offset));
            depth += 1;
        }
        Ok(Bytes::new())
    }

    /// Reads a range that spans stripe units.
    fn gather(
        self,
        depth: usize,
        offset: u64,
        len: u64,
    ) -> LocalBoxFuture<'a, Result<Bytes, IoError>> {
        let layout = self.layers[depth].layout();
        let read_object = async move |reader: Self, extent: Extent| {
            if !reader.skips(depth, extent.object)
                && let Some(mut data) = reader.ask(depth, extent).await?
            {
                let split = |run: Run| data.split_to(data.len().min(run.len as usize));
                return Ok(layout.runs(extent).map(split).collect());
            }
            let runs: Vec<Run> = layout.runs(extent).collect();
            let inherited = runs.iter().map(|run| {
                let from = offset + run.offset;
                let len = run.len.min(reader.layers.overlap(depth).saturating_sub(from));
                reader.descend(depth + 1, from, len)
            });
            try_join_all(inherited).await
        };
        async move {
            let extents: Vec<Extent> = layout.extents(offset, len).collect();
            let reads = extents.iter().map(|extent| read_object(self, *extent));
            let parts = try_join_all(reads).await?;
            let mut all = BytesMut::zeroed(len as usize);
            let runs = extents.iter().flat_map(|extent| layout.runs(*extent));
            for (run, part) in runs.zip(parts.iter().flatten()) {
                all[run.offset as usize..][..part.len()].copy_from_slice(part);
            }
            Ok(all.freeze())
        }
        .boxed_local()
    }

    /// Whether a layer need not be asked for `object`.
    fn skips(self, depth: usize, object: u64) -> bool {
        let Parts { map, copy_ups, .. } = &*self.disk.0;
        self.layers.is_absent(depth, object)
            || depth == 0 && (map.is_absent(object) || copy_ups.shows_parent(object))
    }

    /// Returns `None` if the object does not exist.
    async fn ask(self, depth: usize, extent: Extent) -> Result<Option<Bytes>, IoError> {
        let image = &self.layers[depth];
        if let Some(filling) = self.layers.filling(depth)
            && !Box::pin(filling.is_readable(image, extent.object)).await?
        {
            return Ok(None);
        }

        let ops = vec![Op::read(extent.at, extent.len)];
        let op = read_op(self.layers, depth, extent.object, ops, self.disk.0.header.read_flags());
        let reply = in_layer(image.data.cluster.object_op(op, None).await)?;
        self.layers.confirm(depth).await?;
        if reply.is_none() && depth == 0 {
            self.layers.confirm_hole().await?;
            if image.parent.is_some() {
                self.disk.0.lock.on_read_missed();
            }
        }
        Ok(reply.map(data_of))
    }
}

/// What the parent shows of one object.
#[derive(Clone)]
pub(super) struct ParentData {
    pub runs: Vec<Run>,
    parts: Vec<Bytes>,
}

impl ParentData {
    pub async fn read<C: Cluster>(
        disk: &OpenDisk<C>,
        layers: &Layers<C>,
        object: u64,
    ) -> Result<Self, IoError> {
        let runs = layers.parent_runs(object);
        let read = |run: &Run| disk.read_layer(layers, 1, run.offset, run.len);
        let parts = try_join_all(runs.iter().map(read)).await?;
        Ok(Self { runs, parts })
    }

    /// As [`ParentData::read`], in one piece. It fails if the layers are outdated.
    pub async fn read_exactly<C: Cluster>(
        disk: &OpenDisk<C>,
        layers: &Layers<C>,
        object: u64,
    ) -> Result<Bytes, IoError> {
        let read = async |run: Run| {
            let data = Reader { disk, layers }.descend(1, run.offset, run.len).await?;
            Ok::<_, IoError>(padded(data, run.len as usize))
        };
        let mut parts = try_join_all(layers.parent_runs(object).into_iter().map(read)).await?;
        Ok(if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() })
    }

    /// Returns the extents of the object that are neither zeros nor `unneeded`, and their data.
    pub fn sparse(&self, unneeded: &[Range<u64>]) -> (BTreeMap<u64, u64>, Bytes) {
        let (mut extents, mut data) = (BTreeMap::new(), Vec::new());
        for (run, part) in self.runs.iter().zip(&self.parts) {
            let blocks = (run.at..).step_by(SPARSE_BYTES).zip(part.chunks(SPARSE_BYTES));
            for (at, block) in blocks.filter(|(_, block)| !types::is_zero(block)) {
                if unneeded
                    .iter()
                    .any(|range| range.start <= at && at + block.len() as u64 <= range.end)
                {
                    continue;
                }
                let last = extents.last_key_value().filter(|(start, len)| *start + *len == at);
                *extents.entry(last.map_or(at, |(start, _)| *start)).or_insert(0u64) +=
                    block.len() as u64;
                data.extend_from_slice(block);
            }
        }
        (extents, data.into())
    }
}
