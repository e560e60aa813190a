//! Reads: from the image's data objects, and from its ancestors where an object does not exist.

use super::{Disk, check_range};
use crate::header::Layers;
use crate::header::limits::Direction;
use crate::header::stripe::Run;
use crate::{Cluster, Image, IoError, found};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, try_join_all};
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::cluster::ReadBuffer;
use objecter::{Failure, OpSpec};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

/// The size of the requests of a large read. Device, checksum and network then work on different parts at the same time,
/// and a part stays in the CPU's cache from its checksum to its send (docs/design/0013-measured-choices.md).
pub const PART_BYTES: u64 = 512 << 10;
/// A copy-up leaves out blocks of this size that contain only zeros.
const SPARSE_BYTES: usize = 4096;

type Buffer = Option<Box<dyn ReadBuffer>>;

impl<C: Cluster> Disk<C> {
    pub async fn read(&self, offset: u64, len: u64) -> Result<Bytes, IoError> {
        self.read_into(offset, len, None).await
    }

    /// As [`Disk::read`]. The result may be `buffer`, of `len` bytes, in which case the data was never copied.
    pub async fn read_into(&self, offset: u64, len: u64, buffer: Buffer) -> Result<Bytes, IoError> {
        let layers = self.0.header.layers().await?;
        check_range(&layers, offset, len)?;
        self.0.header.throttle(Direction::Read, len).await;
        let image = &layers[0];
        Ok(match (image.layout().single_run(offset, len), &image.parent) {
            (Some((object, run)), None) => self.read_run(image, object, run, buffer).await?.0,
            _ => read_layers(&layers, Some(self), offset, len).await?,
        })
    }

    /// As [`Disk::read_into`], with requests of at most [`PART_BYTES`] that are all in flight together. `buffer_for`
    /// supplies the buffer for each range of the result, and `take` gets each part with its offset in the result.
    ///
    /// The bytes of one object are all from one version of it, as with a single request: if its parts disagree, it is read
    /// again in one request, and `take` gets those bytes once more. A clone or a striped image is not read in parts.
    pub async fn read_in_parts(
        &self,
        (offset, len): (u64, u64),
        buffer_for: impl Fn(Range<u64>) -> Buffer,
        take: impl Fn(u64, Bytes),
    ) -> Result<(), IoError> {
        let layers = self.0.header.layers().await?;
        let image = &layers[0];
        if image.parent.is_some() || image.stripe.unit != image.object_bytes() {
            return self.read(offset, len).await.map(|data| take(0, data));
        }
        check_range(&layers, offset, len)?;
        self.0.header.throttle(Direction::Read, len).await;
        let read = async |object: u64, run: Run| {
            let buffer = buffer_for(run.offset..run.offset + run.len);
            let (data, version) = self.read_run(image, object, run, buffer).await?;
            take(run.offset, data);
            Ok::<_, Failure>(version)
        };
        let read_object = async |object: u64, run: Run| {
            let part = |skip: u64| {
                let len = PART_BYTES.min(run.len - skip);
                read(object, Run { offset: run.offset + skip, at: run.at + skip, len })
            };
            let versions =
                try_join_all((0..run.len).step_by(PART_BYTES as usize).map(part)).await?;
            if versions.iter().any(|version| *version != versions[0]) {
                read(object, run).await?;
            }
            Ok(())
        };
        let objects = image.layout().objects(offset, len);
        let runs = objects.iter().flat_map(|(object, runs)| runs.iter().map(|run| (*object, *run)));
        try_join_all(runs.map(|(object, run)| read_object(object, run))).await.map(drop)
    }

    /// Reads from an object of an image that has no parent. Also returns the object's version, if it exists.
    async fn read_run(
        &self,
        image: &Image<C>,
        object: u64,
        run: Run,
        buffer: Buffer,
    ) -> Result<(Bytes, Option<u64>), Failure> {
        let mut reply = None;
        if !self.0.map.is_absent(object) {
            let spec = read_spec(image, object, &[run], self.0.header.read_flags());
            reply = found(image.data.cluster.op_into(spec, buffer).await)?;
        }
        let version = reply.as_ref().map(|reply| reply.user_version);
        let outcome = reply.and_then(|reply| reply.outcomes.into_iter().next());
        Ok((padded(outcome.unwrap_or_default().output.into_bytes(), run.len as usize), version))
    }
}

/// Appends zeros for the bytes beyond the end of an object.
fn padded(data: Bytes, len: usize) -> Bytes {
    if data.len() == len {
        return data;
    }
    let mut all = BytesMut::with_capacity(len);
    all.extend_from_slice(&data);
    all.resize(len, 0);
    all.freeze()
}

fn read_spec<C: Cluster>(image: &Image<C>, object: u64, runs: &[Run], flags: u32) -> OpSpec {
    let ops = runs.iter().map(|run| Op::read(run.at, run.len)).collect();
    let name = image.data_object(object);
    OpSpec { name, flags: flag::READ | flags, snap: image.at, ..image.data.spec("", ops) }
}

/// How many bytes from the start of the first layer may come from its parent.
fn overlap<C>(layers: &[Rc<Image<C>>]) -> u64 {
    layers[0].parent.as_ref().map_or(0, |parent| parent.overlap.min(layers[1].size))
}

/// The parts of `object` that the parent has.
pub(super) fn parent_runs<C: Cluster>(layers: &Layers<C>, object: u64) -> Vec<Run> {
    layers[0].layout().bytes_of(object, overlap(layers))
}

/// Reads a range of the first layer, which is that of `disk` if there is one.
fn read_layers<'a, C: Cluster>(
    layers: &'a [Rc<Image<C>>],
    disk: Option<&'a Disk<C>>,
    offset: u64,
    len: u64,
) -> LocalBoxFuture<'a, Result<Bytes, Failure>> {
    // Returns the data of each run, which is short if the object or the parent ends within it.
    let read_object = move |object: u64, runs: Vec<Run>| async move {
        let image = &layers[0];
        let flags = disk.map_or(0, |disk| disk.0.header.read_flags());
        if !disk.is_some_and(|disk| disk.0.map.is_absent(object))
            && let Some(reply) =
                found(image.data.cluster.op(read_spec(image, object, &runs, flags)).await)?
        {
            return Ok((0..runs.len()).map(|index| reply.output(index).to_bytes()).collect());
        }
        if image.parent.is_none() {
            return Ok(Vec::new());
        }
        let inherited = runs.iter().map(|run| {
            let from = offset + run.offset;
            read_layers(&layers[1..], None, from, run.len.min(overlap(layers).saturating_sub(from)))
        });
        try_join_all(inherited).await
    };
    async move {
        let objects = layers[0].layout().objects(offset, len);
        let reads = objects.iter().map(|(object, runs)| read_object(*object, runs.clone()));
        let mut parts = try_join_all(reads).await?;
        if let [part] = &mut parts[..]
            && let [only] = &mut part[..]
            && only.len() as u64 == len
        {
            return Ok(std::mem::take(only));
        }
        let mut all = BytesMut::zeroed(len as usize);
        for (runs, parts) in objects.values().zip(parts) {
            for (run, part) in runs.iter().zip(parts) {
                all[run.offset as usize..][..part.len()].copy_from_slice(&part);
            }
        }
        Ok(all.freeze())
    }
    .boxed_local()
}

/// Reads the parent's `runs` of an object. Returns the extents of the object that are not zeros, and their data.
pub(super) async fn read_for_copy_up<C: Cluster>(
    layers: &Layers<C>,
    runs: &[Run],
) -> Result<(BTreeMap<u64, u64>, Bytes), Failure> {
    let read = |run: &Run| read_layers(&layers[1..], None, run.offset, run.len);
    let (mut extents, mut data) = (BTreeMap::new(), Vec::new());
    for (run, part) in runs.iter().zip(try_join_all(runs.iter().map(read)).await?) {
        let blocks = (run.at..).step_by(SPARSE_BYTES).zip(part.chunks(SPARSE_BYTES));
        for (at, block) in blocks.filter(|(_, block)| !types::is_zero(block)) {
            let last = extents.last_key_value().filter(|(start, len)| *start + *len == at);
            *extents.entry(last.map_or(at, |(start, _)| *start)).or_insert(0u64) +=
                block.len() as u64;
            data.extend_from_slice(block);
        }
    }
    Ok((extents, data.into()))
}
