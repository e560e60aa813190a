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
    ///
    /// The bytes of one object are all from one version of it, as with a single request: if its parts disagree, it is read
    /// again as a whole, and `take` gets those bytes once more. A clone or a striped image is not read in parts.
    pub async fn read_in_parts(
        &self,
        (offset, len): (u64, u64),
        buffer_for: impl Fn(Range<u64>) -> Option<Box<dyn ReadBuffer>>,
        take: impl Fn(u64, Bytes),
    ) -> Result<(), IoError> {
        let layers = self.0.layers().await?;
        check_range(&layers, offset, len)?;
        self.0.take_turn(Way::Read, len).await;
        let image = &layers[0];
        if image.parent.is_some() || image.stripe.unit != image.object_bytes() {
            take(0, self.read_range(&layers, offset, len, None).await?);
            return Ok(());
        }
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
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> Result<(Bytes, Option<u64>), Failure> {
        let reply = match self.0.is_absent(object) {
            true => None,
            false => {
                found(image.data.cluster.op_into(read_spec(image, object, &[run]), buffer).await)?
            }
        };
        let version = reply.as_ref().map(|reply| reply.user_version);
        let outcome = reply.and_then(|reply| reply.outcomes.into_iter().next());
        Ok((padded(outcome.unwrap_or_default().output.into_bytes(), run.len as usize), version))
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
            return Ok(self.read_run(image, object, run, buffer).await?.0);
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
