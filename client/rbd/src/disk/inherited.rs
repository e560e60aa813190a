//! Changes of an object for which a clone's parent has data.
//!
//! All clients take an object that exists to have all of its data. So the request that creates it also carries the parent's
//! data, the *copy-up*, and every other request first asserts that the object exists.

use super::OpenDisk;
use super::copy_ups::Plan;
use super::fence::{Fence, submit};
use super::read::ParentData;
use crate::calls::object_map::State;
use crate::calls::{clones, features};
use crate::header::Layers;
use crate::{Cluster, IoError, found};
use messenger::messages::fence::REFUSED;
use messenger::messages::{Op, OpCode};
use objecter::Failure;
use types::errno::{EACCES, EEXIST, EINVAL, ENOENT, EOPNOTSUPP, EPERM, ESTALE};
use types::{ObjectLocator, SnapContext};

/// What a change does if its object does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IfAbsent {
    CopyUp,
    /// It replaces all bytes, and nothing needs the old ones.
    Create,
    Skip,
}

/// One such object, which the caller has claimed.
pub struct Inherited<'a, C> {
    pub disk: &'a OpenDisk<C>,
    pub layers: &'a Layers<C>,
    pub object: u64,
    pub fence: Option<Fence<'a>>,
}

impl<C: Cluster> Inherited<'_, C> {
    pub async fn change(&self, ops: Vec<Op>, if_absent: IfAbsent) -> Result<(), IoError> {
        let Self { disk, object, .. } = *self;
        let copy_ups = &disk.0.copy_ups;
        // A comparison would not see a copy-up in the same request, and a fence covers only one command.
        let compares = ops[0].code == OpCode::CMPEXT;
        let open_to = (!compares && self.fence.is_none()).then_some(self.layers[0].context.seq);
        let mut is_missing = false;
        loop {
            let was_absent = disk.0.map.is_absent(object);
            if let Some(outcome) = copy_ups.in_flight(object) {
                let has_joined = open_to.is_some_and(|seq| copy_ups.join(object, seq, &ops));
                match outcome.wait().await {
                    Ok(()) if has_joined => break,
                    Ok(()) | Err(IoError::Cluster(Failure::Errno(REFUSED))) => is_missing = false,
                    Err(error) => return disk.0.lock.check().and(Err(error)),
                }
            } else if if_absent == IfAbsent::Create && !was_absent {
                self.announce().await?;
                self.write(ops).await?;
                break;
            } else if if_absent == IfAbsent::Create {
                let plan = Plan { ops, open_to: None, was_absent };
                Box::pin(copy_ups.run(object, plan, self.apply_after(Vec::new()))).await?;
                break;
            } else if !was_absent && !is_missing {
                self.announce().await?;
                let guarded = std::iter::once(Op::stat()).chain(ops.iter().cloned()).collect();
                is_missing = found(self.write(guarded).await)?.is_none();
                if !is_missing {
                    break;
                }
            } else if if_absent == IfAbsent::Skip {
                return Ok(());
            } else if compares {
                let plan = Plan { was_absent, ..Plan::default() };
                Box::pin(copy_ups.run(object, plan, self.copy_for_changes())).await?;
                self.mark(State::Exists).await?;
                return Ok(self.write(ops).await?);
            } else {
                let plan = Plan { ops, open_to, was_absent };
                Box::pin(copy_ups.run(object, plan, self.copy_for_changes())).await?;
                break;
            }
        }
        disk.0.map.confirm(&self.layers[0], object).await;
        self.mark(State::Exists).await
    }

    /// Copies the object up without a change. The caller's claim must be exclusive.
    pub async fn flatten(&self) -> Result<(), IoError> {
        let image = &self.layers[0];
        let plan = Plan { was_absent: self.disk.0.map.is_absent(self.object), ..Plan::default() };
        let has_diffs = image.has(features::FAST_DIFF) && !image.snapshots.is_empty();
        let work = async {
            let has_history = has_diffs && self.has_history().await?;
            // Diffs attribute the data to the oldest snapshot.
            let is_clean = has_diffs && !has_history;
            match self.copy(has_history).await? {
                true => self.mark(if is_clean { State::ExistsClean } else { State::Exists }).await,
                // An absent object reads as zeros too.
                false => Ok(()),
            }
        };
        self.disk.0.copy_ups.run(self.object, plan, work).await
    }

    async fn copy_for_changes(&self) -> Result<(), IoError> {
        let image = &self.layers[0];
        // Neither the image nor its oldest snapshot is marked as clean.
        let marks_clean = image.has(features::FAST_DIFF) && image.snapshots.len() > 1;
        let has_history = marks_clean && self.has_history().await?;
        if self.copy(has_history).await? {
            return Ok(());
        }
        self.apply_after(vec![clones::copy_up_sparse(&Default::default(), &Default::default())])
            .await
    }

    /// Copies the parent's data and applies the plan's changes. Returns false, with neither done, if it has read only zeros.
    async fn copy(&self, has_history: bool) -> Result<bool, IoError> {
        let Self { disk, layers, object, .. } = *self;
        let copy_ups = &disk.0.copy_ups;
        let object_bytes = layers[0].object_bytes() as usize;
        // The image may have shrunk since the last attempt.
        let kept = copy_ups.kept(object).filter(|kept| kept.runs == layers.parent_runs(object));
        let _reserved =
            if kept.is_none() { Some(copy_ups.reserve(object_bytes).await) } else { None };
        // A fence would take the OSD's copy for a write of the whole object, and refuse the other paths' writes.
        let may_fetch = self.fence.is_none() && !copy_ups.is_fetch_refused.get();
        let source = layers.source_of(object).filter(|_| may_fetch);
        if let Some(source) = source {
            let locator = ObjectLocator::new(source.data.id, &source.data.namespace);
            let fetch = clones::copy_up_from(&source.data_object(object), &locator, source.at);
            match self.store(fetch, has_history).await {
                Err(IoError::Cluster(Failure::Errno(EINVAL | EOPNOTSUPP | EPERM | EACCES))) => {
                    copy_ups.is_fetch_refused.set(true)
                }
                // The source's map is outdated, or a migration has removed its snapshot.
                Err(IoError::Cluster(Failure::Errno(ENOENT | ESTALE))) => {}
                result => return result.map(|()| true),
            }
        }
        // Without snapshots, the changes are in the same request as the copy.
        let unneeded = if layers[0].context.snaps.is_empty() {
            copy_ups.overwritten(object)
        } else {
            Vec::new()
        };
        let (extents, data) = {
            let read = match kept {
                Some(kept) => kept,
                None => ParentData::read(disk, layers, object).await?,
            };
            if self.fence.is_some() {
                copy_ups.keep(object, object_bytes, &read);
            }
            read.sparse(&unneeded)
        };
        // After an attempt to fetch, the object is pending in the maps and has to be created.
        if data.is_empty() && source.is_none() {
            return Ok(false);
        }
        self.store(vec![clones::copy_up_sparse(&extents, &data)], has_history).await.map(|()| true)
    }

    /// Whether the object has versions in snapshots, as it has after a rollback or an interrupted shrink removed it. It must
    /// not be marked as clean then, because that would hide their differences from diffs.
    async fn has_history(&self) -> Result<bool, Failure> {
        Ok(self.layers[0].versions(self.object).await?.is_some())
    }

    /// Sends `copy` and the plan's changes.
    async fn store(&self, copy: Vec<Op>, has_history: bool) -> Result<(), IoError> {
        let (image, map) = (&self.layers[0], &self.disk.0.map);
        if image.context.snaps.is_empty() {
            match self.apply_after(copy).await {
                Err(IoError::Cluster(Failure::Errno(EEXIST))) => {}
                result => return result,
            }
        } else {
            // Without a snapshot context, the object becomes part of the image's snapshots too. They need it after a
            // flatten, which copies only the objects that are missing then.
            self.announce().await?;
            map.mark_in_snapshots(image, self.object, State::Pending).await?;
            match submit(self.layers, (self.object, &SnapContext::default()), copy, self.fence)
                .await
            {
                Err(Failure::Errno(EEXIST)) => {}
                result => result?,
            }
            if !has_history {
                map.mark_in_snapshots(image, self.object, State::Exists).await?;
            }
        }
        self.apply_after(Vec::new()).await
    }

    /// Sends the plan's changes, in one request with `ops` before them.
    async fn apply_after(&self, mut ops: Vec<Op>) -> Result<(), IoError> {
        self.announce().await?;
        ops.extend(self.disk.0.copy_ups.seal(self.object));
        if ops.is_empty() { Ok(()) } else { Ok(self.write(ops).await?) }
    }

    /// Marks the object before a change. If that is interrupted, librbd's flatten must still copy the parent's data.
    async fn announce(&self) -> Result<(), IoError> {
        let is_pending = self.disk.0.map.may_be_absent(self.object);
        self.mark(if is_pending { State::Pending } else { State::Exists }).await
    }

    async fn mark(&self, state: State) -> Result<(), IoError> {
        self.disk.mark(&self.layers[0], self.object, state).await
    }

    async fn write(&self, ops: Vec<Op>) -> Result<(), Failure> {
        submit(self.layers, (self.object, &self.layers[0].context), ops, self.fence).await
    }
}
