//! Writes, discards and compare-and-write. An object that only the parent has is *copied up* first, so that its other
//! bytes stay the same.
//!
//! Rare paths are boxed, because a future is as large as its largest path and is copied for every request.

use super::fence::{Fence, Permit, submit};
use super::read::{parent_runs, read_for_copy_up};
use super::{Disk, check_range};
use crate::calls::object_map::State;
use crate::calls::{clones, features};
use crate::error::CompareError;
use crate::header::Layers;
use crate::header::limits::Direction;
use crate::header::stripe::Run;
use crate::{Cluster, Image, IoError, found, object_map};
use bytes::Bytes;
use futures_util::future::join_all;
use messenger::messages::fence::REFUSED;
use messenger::messages::{Op, OpCode};
use objecter::Failure;
use std::future::poll_fn;
use std::pin::pin;
use types::SnapContext;
use types::errno::{EBLOCKLISTED, ENOENT, EOPNOTSUPP, MAX_ERRNO};

/// The size of one write of zeros.
const ZEROS_BYTES_MAX: u64 = 4 << 20;

/// What a request does to its bytes.
#[derive(Clone, Copy)]
enum Change<'a> {
    Write(&'a Bytes),
    Discard,
    CompareAndWrite { expected: &'a Bytes, data: &'a Bytes },
}

/// A change has to be awaited to its end. One that is dropped keeps the exclusive lock permanently.
impl<C: Cluster> Disk<C> {
    pub async fn write(&self, offset: u64, data: Bytes) -> Result<(), IoError> {
        self.change(offset, data.len() as u64, Change::Write(&data)).await
    }

    /// Writes `data` only if the image has the bytes `expected` at `offset`. Both steps are one RADOS operation, which is
    /// atomic also with respect to other clients, so the range must lie within one stripe unit.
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

    /// Zeroes a range, and frees the objects that lie entirely within it.
    pub async fn discard(&self, offset: u64, len: u64) -> Result<(), IoError> {
        self.change(offset, len, Change::Discard).await
    }

    /// Writes zeros that take space.
    pub async fn write_zeros(&self, offset: u64, len: u64) -> Result<(), IoError> {
        let zeros = Bytes::from(vec![0; len.min(ZEROS_BYTES_MAX) as usize]);
        let end = offset.saturating_add(len);
        for at in (offset..end).step_by(ZEROS_BYTES_MAX as usize) {
            self.write(at, zeros.slice(..(end - at).min(ZEROS_BYTES_MAX) as usize)).await?;
        }
        Ok(())
    }

    /// Copies an object from the parent, unless the image has it already. The image's snapshots get it too.
    pub async fn copy_up(&self, object: u64) -> Result<(), IoError> {
        self.with_object(object, async |_| self.copy_up_unclaimed(object).await).await
    }

    /// As [`Disk::copy_up`], for a caller that has claimed the object or paused all other changes.
    pub(crate) async fn copy_up_unclaimed(&self, object: u64) -> Result<(), IoError> {
        let layers = self.0.header.cached();
        let (image, runs) = (&layers[0], parent_runs(&layers, object));
        if runs.is_empty() || exists(image, object).await? {
            return Ok(());
        }
        let (extents, data) = read_for_copy_up(&layers, &runs).await?;
        // An absent object reads as zeros too.
        if data.is_empty() {
            return Ok(());
        }
        // Diffs attribute the data to the oldest snapshot.
        let is_clean = image.has(features::FAST_DIFF) && !image.snapshots.is_empty();
        let state = if is_clean { State::ExistsClean } else { State::Exists };
        self.mark(image, object, State::Pending).await?;
        copy_up_for_all(image, object, clones::copy_up_sparse(&extents, &data), None).await?;
        self.mark(image, object, state).await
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
            let bytes = if matches!(change, Change::Discard) { 0 } else { len };
            self.0.header.throttle(Direction::Write, bytes).await;
            if let Some(permit) = &self.1 {
                return self.change_fenced(&**permit, (offset, len), change).await;
            }
            let layers = lock.begin().await?;
            let layout = layers[0].layout();
            let run = check_range(&layers, offset, len).map(|()| layout.single_run(offset, len));
            let result = match run {
                Ok(Some((object, run))) => {
                    self.change_object(&layers, object, &[run], change, None).await
                }
                Ok(None) => {
                    let objects = layout.objects(offset, len);
                    let changes = objects.iter().map(|(object, runs)| {
                        self.change_object(&layers, *object, runs, change, None)
                    });
                    // All are awaited even after an error, because writes in flight need the lock.
                    join_all(changes).await.into_iter().collect()
                }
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
        let change_object = async |object: u64, runs: &[Run]| loop {
            if !poll_fn(|context| permit.poll_permit(context)).await {
                return Err(IoError::Abandoned);
            }
            let (layers, until) = self.0.lease.begin().await?;
            let fence = Some(Fence { permit, until });
            let result = match check_range(&layers, offset, len) {
                Ok(()) => self.change_object(&layers, object, runs, change, fence).await,
                Err(error) => Err(error),
            };
            self.0.lease.end();
            match result {
                Err(IoError::Cluster(Failure::Errno(REFUSED))) => {}
                Err(IoError::Cluster(Failure::Errno(EOPNOTSUPP))) => return Err(IoError::NoFence),
                result => return result,
            }
        };
        let layout = layers[0].layout();
        if let Some((object, run)) = layout.single_run(offset, len) {
            return change_object(object, &[run]).await;
        }
        let objects = layout.objects(offset, len);
        let changes = objects.iter().map(|(object, runs)| change_object(*object, runs));
        join_all(changes).await.into_iter().collect()
    }

    async fn change_object(
        &self,
        layers: &Layers<C>,
        object: u64,
        runs: &[Run],
        change: Change<'_>,
        fence: Option<Fence<'_>>,
    ) -> Result<(), IoError> {
        let (image, inherited) = (&layers[0], parent_runs(layers, object));
        let is_entire = runs.iter().map(|run| run.len).sum::<u64>() == image.object_bytes();
        let result = if matches!(change, Change::Discard) && is_entire && inherited.is_empty() {
            self.0.claims.take_exclusive(object).await;
            Box::pin(self.remove_object(image, object, fence)).await
        } else {
            self.0.claims.share(object).await;
            self.write_object(layers, object, (runs, is_entire), &inherited, change, fence).await
        };
        self.0.claims.release(object);
        result
    }

    async fn remove_object(
        &self,
        image: &Image<C>,
        object: u64,
        fence: Option<Fence<'_>>,
    ) -> Result<(), IoError> {
        if self.0.map.is_absent(object) {
            return Ok(());
        }
        self.mark(image, object, State::Pending).await?;
        let name = image.data_object(object);
        found(submit(image, (&name, &image.context), vec![Op::delete()], fence).await)?;
        self.mark(image, object, State::Absent).await
    }

    async fn mark(&self, image: &Image<C>, object: u64, state: State) -> Result<(), IoError> {
        match self.0.map.mark(image, object, state).await {
            Err(IoError::Lost { errno }) => Err(self.0.lock.lose(errno)),
            result => result,
        }
    }

    /// `inherited` is the part of the object that the parent has.
    async fn write_object(
        &self,
        layers: &Layers<C>,
        object: u64,
        (runs, is_entire): (&[Run], bool),
        inherited: &[Run],
        change: Change<'_>,
        fence: Option<Fence<'_>>,
    ) -> Result<(), IoError> {
        let (image, is_absent) = (&layers[0], self.0.map.is_absent(object));
        let ops = match change {
            Change::Write(data) => write_ops(image, runs, data),
            Change::CompareAndWrite { expected, data } => {
                [vec![Op::cmpext(runs[0].at, expected.clone())], write_ops(image, runs, data)]
                    .concat()
            }
            Change::Discard if is_absent && inherited.is_empty() => return Ok(()),
            // An empty object hides the parent's data.
            Change::Discard if is_entire => vec![Op::create(false), Op::truncate(0)],
            Change::Discard => runs.iter().map(|run| zero(*run, image.object_bytes())).collect(),
        };
        // If this is interrupted, librbd's flatten must still copy the parent's data.
        let is_pending = !inherited.is_empty() && self.0.map.may_be_absent(object);
        self.mark(image, object, if is_pending { State::Pending } else { State::Exists }).await?;
        if inherited.is_empty() || is_entire && !needs_old_data(image, &ops) {
            let name = image.data_object(object);
            submit(image, (&name, &image.context), ops, fence).await?;
        } else {
            Box::pin(write_over_parent(layers, (object, is_absent), inherited, ops, fence)).await?;
        }
        if is_pending { Box::pin(self.mark(image, object, State::Exists)).await } else { Ok(()) }
    }
}

/// Applies `ops` to an object of a clone, after a copy-up if the object does not exist.
async fn write_over_parent<C: Cluster>(
    layers: &Layers<C>,
    (object, is_absent): (u64, bool),
    inherited: &[Run],
    mut ops: Vec<Op>,
    fence: Option<Fence<'_>>,
) -> Result<(), Failure> {
    let (image, name) = (&layers[0], layers[0].data_object(object));
    let write = |ops| submit(image, (&name, &image.context), ops, fence);
    if !is_absent {
        match write(std::iter::once(Op::stat()).chain(ops.iter().cloned()).collect()).await {
            Err(Failure::Errno(ENOENT)) => {}
            other => return other,
        }
    }
    let (extents, data) = read_for_copy_up(layers, inherited).await?;
    let copy = clones::copy_up_sparse(&extents, &data);
    // A comparison would not see a copy-up in the same request.
    if data.is_empty() || !needs_old_data(image, &ops) {
        ops.insert(0, copy);
    } else {
        copy_up_for_all(image, object, copy, fence).await?;
    }
    write(ops).await
}

/// Whether a snapshot or a comparison needs the bytes that `ops` replace.
fn needs_old_data<C>(image: &Image<C>, ops: &[Op]) -> bool {
    !image.context.snaps.is_empty() || ops[0].code == OpCode::CMPEXT
}

/// Sends a copy-up without a snapshot context, which makes the object part of the image's snapshots too. They need it
/// after a flatten, which copies only the objects that are missing then.
async fn copy_up_for_all<C: Cluster>(
    image: &Image<C>,
    object: u64,
    copy: Op,
    fence: Option<Fence<'_>>,
) -> Result<(), Failure> {
    object_map::mark_in_snapshots(image, object, State::Pending).await?;
    submit(image, (&image.data_object(object), &SnapContext::default()), vec![copy], fence).await?;
    object_map::mark_in_snapshots(image, object, State::Exists).await
}

/// The operations that write these runs of `data` to one object.
pub(super) fn write_ops<C: Cluster>(image: &Image<C>, runs: &[Run], data: &Bytes) -> Vec<Op> {
    let part = |run: &Run| data.slice(run.offset as usize..(run.offset + run.len) as usize);
    let writes = runs.iter().map(|run| Op::write(run.at, part(run)));
    let bytes = image.object_bytes();
    std::iter::once(Op::set_alloc_hint(bytes, bytes)).chain(writes).collect()
}

fn zero(run: Run, object_bytes: u64) -> Op {
    if run.at + run.len == object_bytes { Op::truncate(run.at) } else { Op::zero(run.at, run.len) }
}

async fn exists<C: Cluster>(image: &Image<C>, object: u64) -> Result<bool, Failure> {
    Ok(found(image.data.read(&image.data_object(object), vec![Op::stat()]).await)?.is_some())
}
