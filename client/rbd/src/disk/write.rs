//! Writes, discards and compare-and-write. Those of an object for which a parent has data continue in `inherited.rs`.
//!
//! Rare paths are boxed, because a future is as large as its largest path and is copied for every request.

use super::fence::{Fence, Permit, submit};
use super::inherited::{IfAbsent, Inherited};
use super::migration::{Migrant, Purpose};
use super::{OpenDisk, check_range};
use crate::calls::object_map::State;
use crate::error::CompareError;
use crate::header::Layers;
use crate::header::limits::Direction;
use crate::header::stripe::{Extent, Stripe};
use crate::shared::OnDrop;
use crate::{Cluster, Image, IoError, OpenError, found};
use bytes::Bytes;
use futures_util::future::join_all;
use messenger::messages::Op;
use messenger::messages::fence::REFUSED;
use objecter::Failure;
use std::future::poll_fn;
use std::pin::pin;
use types::errno::{EBLOCKLISTED, EOPNOTSUPP, MAX_ERRNO};

/// The size of one write of zeros.
const ZEROS_BYTES_MAX: u64 = 4 << 20;
/// The most objects that one request changes at a time. A discard may have millions.
const OBJECTS_MAX: usize = 1024;

/// What a request does to its bytes.
#[derive(Clone, Copy)]
enum Change<'a> {
    Write(&'a Bytes),
    Discard,
    Trim,
    CompareAndWrite { expected: &'a Bytes, data: &'a Bytes },
}

/// A change has to be awaited to its end. One that is dropped keeps the exclusive lock permanently.
impl<C: Cluster> OpenDisk<C> {
    pub async fn write(&self, offset: u64, data: Bytes) -> Result<(), IoError> {
        self.change(offset, data.len() as u64, Change::Write(&data)).await
    }

    pub async fn compare_and_write(
        &self,
        offset: u64,
        expected: Bytes,
        data: Bytes,
    ) -> Result<(), CompareError> {
        let (len, unit) = (data.len() as u64, self.0.header.cached()[0].stripe.unit);
        if expected.len() != data.len() || offset % unit + len > unit {
            return Err(CompareError::InvalidRange);
        }
        let change = Change::CompareAndWrite { expected: &expected, data: &data };
        self.change(offset, len, change).await.map_err(|error| match error {
            IoError::Cluster(Failure::Errno(code @ ..=MAX_ERRNO)) => {
                CompareError::Mismatch { index: code.abs_diff(MAX_ERRNO).into() }
            }
            other => CompareError::Io(other),
        })
    }

    pub async fn discard(&self, offset: u64, len: u64) -> Result<(), IoError> {
        self.change(offset, len, Change::Discard).await
    }

    pub async fn trim(&self, offset: u64, len: u64) -> Result<(), IoError> {
        self.change(offset, len, Change::Trim).await
    }

    pub async fn write_zeros(&self, offset: u64, len: u64) -> Result<(), IoError> {
        let zeros = Bytes::from(vec![0; len.min(ZEROS_BYTES_MAX) as usize]);
        let end = offset.saturating_add(len);
        for at in (offset..end).step_by(ZEROS_BYTES_MAX as usize) {
            self.write(at, zeros.slice(..(end - at).min(ZEROS_BYTES_MAX) as usize)).await?;
        }
        Ok(())
    }

    pub async fn copy_up(&self, object: u64) -> Result<(), IoError> {
        self.with_object(object, async |_| self.copy_up_unclaimed(object).await).await
    }

    /// As [`OpenDisk::copy_up`], for a caller that has claimed the object or paused all other
    /// changes.
    pub(crate) async fn copy_up_unclaimed(&self, object: u64) -> Result<(), IoError> {
        let layers = self.0.header.cached();
        // A map may list an object whose copy-up librbd has not completed.
        if !inherits(&layers, object)
            || !self.0.map.is_absent(object) && exists(&layers[0], object).await?
        {
            return Ok(());
        }
        Inherited { disk: self, layers: &layers, object, fence: None }.flatten().await
    }

    /// Gives an object of a migration's target all that the source has for it.
    pub(crate) async fn migrate(&self, object: u64) -> Result<(), IoError> {
        let fill = async |_: &Image<C>| {
            self.fill(&self.0.header.cached(), object, Purpose::Execution).await
        };
        self.with_object(object, fill).await
    }

    /// Does nothing if the migration has been executed, also since `layers` were read.
    async fn fill(&self, layers: &Layers<C>, object: u64, purpose: Purpose) -> Result<(), IoError> {
        if layers.filling(0).is_none() {
            return Ok(());
        }
        let filled = Migrant { disk: self, layers, object }.fill(purpose).await;
        if filled != Err(OpenError::NoSuchSnapshot.into()) {
            return filled;
        }

        // The source is gone, or one of its ancestors has been flattened.
        let layers = self.0.header.reread_ancestors().await?;
        match layers.filling(0) {
            Some(_) => Migrant { disk: self, layers: &layers, object }.fill(purpose).await,
            None if purpose == Purpose::Write => self.copy_up_unclaimed(object).await,
            None => Ok(()),
        }
    }

    /// Records in the object map whether `object` exists.
    pub(crate) async fn look_up(&self, object: u64) -> Result<(), IoError> {
        let mark = async |image: &Image<C>| {
            let state = if exists(image, object).await? { State::Exists } else { State::Absent };
            self.mark(image, object, state).await
        };
        self.with_object(object, mark).await
    }

    /// Runs `work` under the lock while no other change of `object` is in flight.
    async fn with_object(
        &self,
        object: u64,
        work: impl AsyncFnOnce(&Image<C>) -> Result<(), IoError>,
    ) -> Result<(), IoError> {
        let work = self.locked(async |image| {
            self.0.claims.take_exclusive(object).await;
            let result = work(image).await;
            self.0.claims.release(object);
            result
        });
        self.0.lock.unless_lost(pin!(work)).await
    }

    async fn change(&self, offset: u64, len: u64, change: Change<'_>) -> Result<(), IoError> {
        let lock = &self.0.lock;
        let work = pin!(async {
            let bytes = if matches!(change, Change::Discard | Change::Trim) { 0 } else { len };
            self.0.times.on_use(Direction::Write);
            self.0.header.throttle(Direction::Write, bytes).await;
            if let Some(permit) = &self.1 {
                return Box::pin(self.change_fenced(&**permit, (offset, len), change)).await;
            }
            let layers = lock.begin().await?;
            let layout = layers[0].layout();
            let change_object = |extent| self.change_object(&layers, extent, change, None);
            let single =
                check_range(&layers, offset, len).map(|()| layout.single_extent(offset, len));
            let result = match single {
                Ok(Some(extent)) => change_object(extent).await,
                Ok(None) => Box::pin(change_all(layout.extents(offset, len), change_object)).await,
                Err(error) => Err(error),
            };
            lock.end();
            result
        });
        match lock.unless_lost(work).await {
            Err(IoError::Cluster(Failure::Errno(EBLOCKLISTED))) => Err(lock.lose(EBLOCKLISTED)),
            result => result,
        }
    }

    /// Each object is a change of its own, so that one that has to begin again does not repeat the others.
    async fn change_fenced(
        &self,
        permit: &dyn Permit,
        (offset, len): (u64, u64),
        change: Change<'_>,
    ) -> Result<(), IoError> {
        let layers = self.0.header.layers().await?;
        check_range(&layers, offset, len)?;
        let (is_clone, layout) = (layers.len() > 1, layers[0].layout());
        let change_object = async |extent: Extent| {
            let _end = is_clone.then(|| OnDrop(move || self.0.copy_ups.forget(extent.object)));
            loop {
                if !poll_fn(|context| permit.poll_permit(context)).await {
                    return Err(IoError::Abandoned);
                }
                let (layers, until) = self.0.lease.begin().await?;
                let fence = Some(Fence { permit, until });
                let result = match check_range(&layers, offset, len) {
                    // A migration has moved the image, so the host has to repeat the command.
                    Ok(()) if layers[0].layout() != layout => Err(IoError::Abandoned),
                    Ok(()) => self.change_object(&layers, extent, change, fence).await,
                    Err(error) => Err(error),
                };
                self.0.lease.end();
                match result {
                    Err(IoError::Cluster(Failure::Errno(REFUSED))) => {}
                    Err(IoError::Cluster(Failure::Errno(EOPNOTSUPP))) => {
                        return Err(IoError::NoFence);
                    }
                    result => return result,
                }
            }
        };
        match layout.single_extent(offset, len) {
            Some(extent) => change_object(extent).await,
            None => change_all(layout.extents(offset, len), &change_object).await,
        }
    }

    async fn change_object(
        &self,
        layers: &Layers<C>,
        extent: Extent,
        change: Change<'_>,
        fence: Option<Fence<'_>>,
    ) -> Result<(), IoError> {
        let (image, object) = (&layers[0], extent.object);
        let result = if matches!(change, Change::Discard | Change::Trim)
            && extent.len == image.object_bytes()
            && object >= image.inherited_object_count()
        {
            self.0.claims.take_exclusive(object).await;
            Box::pin(self.remove_object(layers, object, fence)).await
        } else {
            self.0.claims.share(object).await;
            self.write_object(layers, extent, change, fence).await
        };
        self.0.claims.release(object);
        result
    }

    async fn remove_object(
        &self,
        layers: &Layers<C>,
        object: u64,
        fence: Option<Fence<'_>>,
    ) -> Result<(), IoError> {
        let image = &layers[0];
        if self.0.map.is_absent(object) {
            return Ok(());
        }
        self.mark(image, object, State::Pending).await?;
        found(submit(layers, (object, &image.context), vec![Op::delete()], fence).await)?;
        self.mark(image, object, State::Absent).await
    }

    pub(super) async fn mark(
        &self,
        image: &Image<C>,
        object: u64,
        state: State,
    ) -> Result<(), IoError> {
        match self.0.map.mark(image, object, state).await {
            Err(IoError::Lost { errno }) => Err(self.0.lock.lose(errno)),
            // A lost image has no map, so the object may not have been marked.
            result => self.0.lock.check().and(result),
        }
    }

    async fn write_object(
        &self,
        layers: &Layers<C>,
        extent: Extent,
        change: Change<'_>,
        fence: Option<Fence<'_>>,
    ) -> Result<(), IoError> {
        let (image, object) = (&layers[0], extent.object);
        if layers.filling(0).is_some() {
            Box::pin(self.fill(layers, object, Purpose::Write)).await?;
        }

        let (inherits, is_entire) = (inherits(layers, object), extent.len == image.object_bytes());
        let write = |data| write_ops(image, extent, data, self.0.header.alloc_hints());
        let ops = match change {
            Change::Write(data) => write(data),
            Change::CompareAndWrite { expected, data } => {
                [vec![Op::cmpext(extent.at, expected.clone())], write(data)].concat()
            }
            _ if !inherits && self.0.map.is_absent(object) => return Ok(()),
            // An empty object hides the parent's data.
            _ if is_entire => vec![Op::create(false), Op::truncate(0)],
            _ if extent.at + extent.len == image.object_bytes() => vec![Op::truncate(extent.at)],
            _ => vec![Op::zero(extent.at, extent.len)],
        };
        if !inherits {
            self.mark(image, object, State::Exists).await?;
            return Ok(submit(layers, (object, &image.context), ops, fence).await?);
        }
        let if_absent = match change {
            Change::CompareAndWrite { .. } => IfAbsent::CopyUp,
            _ if is_entire && image.context.snaps.is_empty() => IfAbsent::Create,
            Change::Trim => IfAbsent::Skip,
            _ => IfAbsent::CopyUp,
        };
        Box::pin(Inherited { disk: self, layers, object, fence }.change(ops, if_absent)).await
    }
}

/// Whether `object` may need a copy-up. That of a migration's target is filled instead.
fn inherits<C: Cluster>(layers: &Layers<C>, object: u64) -> bool {
    layers.len() > 1
        && layers.filling(0).is_none()
        && layers.may_inherit(0, object..object + 1)
        && !layers.parent_runs(object).is_empty()
}

/// Runs `change` for each extent, in batches. An error ends it only after its batch, because
/// changes in flight need the lock.
async fn change_all<F: Future<Output = Result<(), IoError>>>(
    mut extents: impl Iterator<Item = Extent>,
    change: impl Fn(Extent) -> F,
) -> Result<(), IoError> {
    loop {
        let batch: Vec<Extent> = extents.by_ref().take(OBJECTS_MAX).collect();
        if batch.is_empty() {
            return Ok(());
        }
        let results = join_all(batch.into_iter().map(&change)).await;
        results.into_iter().collect::<Result<(), IoError>>()?;
    }
}

/// The operations that write an extent of `data` to its object.
pub(super) fn write_ops<C: Cluster>(
    image: &Image<C>,
    extent: Extent,
    data: &Bytes,
    hints: u32,
) -> Vec<Op> {
    let range = |offset: u64, len: u64| offset as usize..(offset + len) as usize;
    let Stripe { unit, count } = image.stripe;
    let part = if count == 1 || extent.at % unit + extent.len <= unit {
        data.slice(range(extent.offset, extent.len))
    } else {
        let runs = image.layout().runs(extent).map(|run| &data[range(run.offset, run.len)]);
        Vec::from_iter(runs).concat().into()
    };
    let bytes = image.object_bytes();
    vec![Op::set_alloc_hint(bytes, bytes, hints), Op::write(extent.at, part)]
}

pub(super) async fn exists<C: Cluster>(image: &Image<C>, object: u64) -> Result<bool, Failure> {
    Ok(found(image.data.read(&image.data_object(object), vec![Op::stat()]).await)?.is_some())
}
