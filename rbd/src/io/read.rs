//! Reading: from objects, and where there are none, from the parent.

use super::limits::Way;
use super::stripe::Run;
use super::{Disk, Inner, IoError, Layers};
use crate::image::Image;
use crate::{Cluster, found};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, try_join_all};
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::cluster::ReadBuffer;
use objecter::{Failure, OpSpec};
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

/// The size of the requests of a large read. Device, checksum and network then work on different parts at the same time,
/// and a part stays in the CPU's cache from its checksum to its send (docs/design/0013-measured-choices.md).
pub const PART_BYTES: u64 = 512 << 10;

impl<C: Cluster> Disk<C> {
    pub async fn read(&self, offset: u64, len: u64) -> Result<Bytes, IoError> {
        self.read_into(offset, len, None).await
    }

    /// As [`Disk::read`]. The result may be `buffer`, of `len` bytes, in which case the data was never copied.
    pub async fn read_into(
        &self,
        offset: u64,
        len: u64,
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> Result<Bytes, IoError> {
        let layers = self.0.layers().await?;
        check_range(&layers, offset, len)?;
        self.0.take_turn(Way::Read, len).await;
        self.read_range(&layers, offset, len, buffer).await
    }

    /// As [`Disk::read_into`], with requests of at most [`PART_BYTES`] that are all in flight together. `buffer_for` is
    /// asked for the buffer of each range of the result, and `take` gets each part with its place in the result.
    pub async fn read_in_parts(
        &self,
        (offset, len): (u64, u64),
        buffer_for: impl Fn(Range<u64>) -> Option<Box<dyn ReadBuffer>>,
        take: impl Fn(u64, Bytes),
    ) -> Result<(), IoError> {
        let layers = self.0.layers().await?;
        check_range(&layers, offset, len)?;
        self.0.take_turn(Way::Read, len).await;
        let read = async |part: Range<u64>| {
            let (start, buffer) = (part.start, buffer_for(part.clone()));
            take(start, self.read_range(&layers, offset + start, part.end - start, buffer).await?);
            Ok(())
        };
        let parts = (0..len).step_by(PART_BYTES as usize).map(|at| at..len.min(at + PART_BYTES));
        try_join_all(parts.map(read)).await.map(drop)
    }

    async fn read_range(
        &self,
        layers: &Layers<C>,
        offset: u64,
        len: u64,
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> Result<Bytes, IoError> {
        let image = &layers[0];
        if let (Some((object, run)), None) = (image.layout().single_run(offset, len), &image.parent)
        {
            let reply = match self.0.is_absent(object) {
                true => None,
                false => found(
                    image.data.cluster.op_into(read_spec(image, object, &[run]), buffer).await,
                )?,
            };
            let outcome = reply.and_then(|reply| reply.outcomes.into_iter().next());
            return Ok(padded(outcome.unwrap_or_default().output.into_bytes(), len as usize));
        }
        let absent = self.0.absent_objects(layers, offset, len);
        Ok(read_layer(layers, &absent, offset, len).await?)
    }
}

/// What is missing at the end of an object was never written.
fn padded(data: Bytes, len: usize) -> Bytes {
    if data.len() == len {
        return data;
    }
    let mut all = BytesMut::with_capacity(len);
    all.extend_from_slice(&data);
    all.resize(len, 0);
    all.freeze()
}

fn read_spec<C: Cluster>(image: &Image<C>, object: u64, runs: &[Run]) -> OpSpec {
    let ops = runs.iter().map(|run| Op::read(run.at, run.len)).collect();
    let name = image.data_object(object);
    OpSpec { name, flags: flag::READ, snap: image.at, ..image.data.spec("", ops) }
}

pub(super) fn check_range<C>(layers: &Layers<C>, offset: u64, len: u64) -> Result<(), IoError> {
    match offset.checked_add(len) {
        Some(end) if end <= layers[0].size => Ok(()),
        _ => Err(IoError::OutOfRange),
    }
}

impl<C: Cluster> Inner<C> {
    /// Of the objects of these bytes, those that the object map says are not there.
    fn absent_objects(&self, layers: &Layers<C>, offset: u64, len: u64) -> BTreeSet<u64> {
        self.state.look(|state| {
            let Some(map) = &state.map else { return BTreeSet::new() };
            let objects = layers[0].layout().objects(offset, len).into_keys();
            objects.filter(|object| map.is_absent(*object)).collect()
        })
    }
}

/// Bytes that the first of `layers` shows. Of its objects, those of `absent` are known not to be there.
pub(super) fn read_layer<'a, C: Cluster>(
    layers: &'a [Rc<Image<C>>],
    absent: &'a BTreeSet<u64>,
    offset: u64,
    len: u64,
) -> LocalBoxFuture<'a, Result<Bytes, Failure>> {
    async move {
        let objects = layers[0].layout().objects(offset, len);
        let read = |(object, runs): (&u64, &Vec<Run>)| {
            read_object(layers, *object, runs.clone(), offset, absent.contains(object))
        };
        let mut parts = try_join_all(objects.iter().map(read)).await?;
        if let [part] = &mut parts[..]
            && let [whole] = &mut part[..]
            && whole.len() as u64 == len
        {
            return Ok(std::mem::take(whole));
        }
        // What is missing at the end of a part was never written.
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

/// For each of `runs`, whose offsets count from `offset`, its bytes or fewer.
async fn read_object<C: Cluster>(
    layers: &[Rc<Image<C>>],
    object: u64,
    runs: Vec<Run>,
    offset: u64,
    is_absent: bool,
) -> Result<Vec<Bytes>, Failure> {
    let image = &layers[0];
    if !is_absent
        && let Some(reply) = found(image.data.cluster.op(read_spec(image, object, &runs)).await)?
    {
        return Ok((0..runs.len()).map(|index| reply.output(index).to_bytes()).collect());
    }
    let Some(parent) = &image.parent else { return Ok(vec![Bytes::new(); runs.len()]) };
    let shown = parent.overlap.min(layers[1].size);
    let none = BTreeSet::new();
    let below = runs.iter().map(|run| {
        let from = offset + run.offset;
        read_layer(&layers[1..], &none, from, run.len.min(shown.saturating_sub(from)))
    });
    try_join_all(below).await
}
