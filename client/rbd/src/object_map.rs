//! The object map, which records for each data object of an image whether it exists.
//!
//! Clients trust the map, and do not read an object that it lacks. An object is therefore marked before its first byte
//! is written, and if that fails, the header flags the map as invalid. Only the owner of the exclusive lock updates it.
//!
//! librbd also trusts two things that it should not. Its rollback copies a snapshot's map without the flag, and its flatten
//! skips every object that the map lists as existing. So an object of which nothing is known is [`State::Pending`], and
//! that includes all objects of an invalid map.

mod batches;

use crate::calls::lock::{self, Kind, NAME};
use crate::calls::object_map::{self as calls, Map, State};
use crate::calls::{features, header};
use crate::header::image::Snapshot;
use crate::shared::{Shared, Waiters};
use crate::signature::Signature;
use crate::{Cluster, Image, IoError, found};
use batches::{Batches, Changes};
use futures_util::future::join_all;
use messenger::messages::Op;
use objecter::Failure;
use rbd_format::object_map::RANGES_MAX;
use std::cell::Cell;
use std::ops::Range;
use types::SnapId;
use types::errno::{EBUSY, EDQUOT, EEXIST, EINVAL, EIO, ENOENT, ENOSPC, EOPNOTSUPP};

/// The largest number of objects that the class `rbd` allows in an object map.
pub const OBJECTS_MAX: u64 = 256_000_000;

/// The map of an open image. It is loaded only while this client owns the lock and the map is valid.
pub struct ObjectMap {
    loaded: Shared<Option<Loaded>>,
    has_checked_snapshots: Cell<bool>,
    updates: Batches,
    snapshot_updates: Batches,
    /// An OSD has refused [`calls::update_ranges`] since the map was opened.
    updates_singly: Cell<bool>,
}

struct Loaded {
    stored: Map,
    signature: Signature,
}

impl ObjectMap {
    pub fn new(waiters: &Waiters) -> Self {
        Self {
            loaded: Shared::new(None, waiters),
            has_checked_snapshots: Cell::new(false),
            updates: Batches::new(),
            snapshot_updates: Batches::new(),
            updates_singly: Cell::new(false),
        }
    }

    /// Locks and loads the map, if the image has a valid one.
    pub async fn open<C: Cluster>(
        &self,
        image: &Image<C>,
        signature: &Signature,
    ) -> Result<(), Failure> {
        let stored =
            if image.has_valid_map() { lock_and_load(image, signature).await? } else { None };
        if image.has(features::OBJECT_MAP) && !image.has_valid_map() {
            // This client's writes will not be in it, and a snapshot may copy it.
            reset(image, SnapId::HEAD, image.size).await?;
        }
        if image.has(features::OBJECT_MAP) && !self.has_checked_snapshots.replace(true) {
            repair_snapshots(image).await?;
        }
        let signature = signature.clone();
        self.loaded.change(|map| *map = stored.map(|stored| Loaded { stored, signature }));
        self.updates_singly.set(false);
        Ok(())
    }

    /// Unloads and unlocks the map.
    pub async fn close<C: Cluster>(&self, image: &Image<C>) -> Result<(), Failure> {
        self.unload();
        if image.has(features::OBJECT_MAP) {
            let object = calls::object(&image.id, SnapId::HEAD);
            found(image.pool.write_when_full(&object, vec![lock::unlock(NAME, "")]).await)?;
        }
        Ok(())
    }

    pub fn unload(&self) {
        self.loaded.change(|map| *map = None);
    }

    pub fn is_loaded(&self) -> bool {
        self.loaded.read(Option::is_some)
    }

    /// Returns `None` unless the map is loaded.
    pub fn read<T>(&self, read: impl FnOnce(&Map) -> T) -> Option<T> {
        self.loaded.read(|map| map.as_ref().map(|map| read(&map.stored)))
    }

    fn state(&self, object: u64) -> Option<State> {
        self.read(|map| map.state(object))?
    }

    /// Whether `object` is known not to exist.
    pub fn is_absent(&self, object: u64) -> bool {
        self.state(object) == Some(State::Absent)
    }

    /// Whether there is a map, and it does not say that `object` exists.
    pub fn may_be_absent(&self, object: u64) -> bool {
        matches!(self.state(object), Some(State::Absent | State::Pending))
    }

    /// Waits until the stored map has `state` for `object`. Changes that wait together share the next update.
    /// [`IoError::Lost`] means that another client has broken the lock.
    pub async fn mark<C: Cluster>(
        &self,
        image: &Image<C>,
        object: u64,
        state: State,
    ) -> Result<(), IoError> {
        if self.state(object).is_none_or(|now| now == state) {
            return Ok(());
        }
        let update = async |batch: &Changes| self.update(image, batch).await;
        Box::pin(self.updates.submit(object, state, update)).await
    }

    /// Marks `object` in the maps of all snapshots, as pending before a copy-up makes it part of them and as existing after it.
    pub async fn mark_in_snapshots<C: Cluster>(
        &self,
        image: &Image<C>,
        object: u64,
        state: State,
    ) -> Result<(), IoError> {
        if !image.has(features::OBJECT_MAP) {
            return Ok(());
        }
        let update = async |batch: &Changes| {
            let mut older_count = 0;
            let updates = image.snapshots.iter().rev().map(|Snapshot { info, .. }| {
                let count = image.object_count(info.size);
                let changes = batch.range(..count).map(|(object, state)| {
                    // Diffs attribute the data to the oldest snapshot.
                    let is_clean = *state == State::Exists
                        && *object < older_count
                        && image.has(features::FAST_DIFF);
                    (*object, if is_clean { State::ExistsClean } else { *state })
                });
                let changes = changes.collect();
                older_count = older_count.max(count);
                async move {
                    match found(self.send(image, info.id, &changes).await) {
                        Ok(_) => Ok(()),
                        Err(_) => invalidate(image, info.id, info.size).await,
                    }
                }
            });
            Ok(join_all(updates).await.into_iter().collect::<Result<(), Failure>>()?)
        };
        self.snapshot_updates.submit(object, state, update).await
    }

    async fn update<C: Cluster>(&self, image: &Image<C>, batch: &Changes) -> Result<(), IoError> {
        // The batch before this one may have invalidated the map.
        if !self.is_loaded() {
            return Ok(());
        }
        let is_valid = match self.store(image, batch).await {
            Ok(()) => Ok(true),
            Err(Failure::Errno(errno @ EBUSY)) => Err(IoError::Lost { errno }),
            Err(_) => invalidate(image, SnapId::HEAD, image.size)
                .await
                .map(|()| false)
                .map_err(Into::into),
        };
        self.loaded.change(|loaded| {
            let Some(map) = loaded else { return };
            match is_valid {
                Ok(true) => batch.iter().for_each(|(object, to)| map.stored.set(*object, *to)),
                Ok(false) => *loaded = None,
                Err(_) => {}
            }
        });
        is_valid.map(drop)
    }

    /// Fails with EBUSY if another client has broken the map's lock.
    async fn store<C: Cluster>(&self, image: &Image<C>, batch: &Changes) -> Result<(), Failure> {
        let object = calls::object(&image.id, SnapId::HEAD);
        loop {
            let result = self.send(image, SnapId::HEAD, batch).await;
            if result != Err(Failure::Errno(EBUSY)) || self.relock(image, &object).await != Ok(true)
            {
                return result;
            }
        }
    }

    /// Updates the stored map of the image or of a snapshot.
    async fn send<C: Cluster>(
        &self,
        image: &Image<C>,
        at: SnapId,
        changes: &Changes,
    ) -> Result<(), Failure> {
        let (object, ranges) = (calls::object(&image.id, at), ranges(changes));
        // Each call is a request, because it does not see the writes of earlier calls in the same one, and would undo them.
        let send = |update: Op| {
            let lock =
                (at == SnapId::HEAD).then(|| lock::assert_locked(NAME, Kind::Exclusive, "", ""));
            image.pool.write_when_full(&object, lock.into_iter().chain([update]).collect())
        };
        if !self.updates_singly.get() {
            let updates = ranges.chunks(RANGES_MAX).map(calls::update_ranges);
            match join_all(updates.map(send)).await.into_iter().collect() {
                Err(Failure::Errno(EOPNOTSUPP)) => self.updates_singly.set(true),
                result => return result,
            }
        }
        let updates =
            ranges.iter().map(|(objects, to)| calls::update(objects.start, objects.end, *to, None));
        join_all(updates.map(send)).await.into_iter().collect()
    }

    /// Moves the map's lock from an earlier global ID of this client to the present one. Returns false if there is no such lock.
    async fn relock<C: Cluster>(&self, image: &Image<C>, object: &str) -> Result<bool, Failure> {
        let signature = self.loaded.read(|map| Some(map.as_ref()?.signature.clone()));
        let Some(signature) = signature else { return Ok(false) };
        if !signature.break_own(image, object, "").await? {
            return Ok(false);
        }
        let op = lock::lock(NAME, Kind::Exclusive, "", "", signature.as_str());
        image.pool.write_when_full(object, vec![op]).await.map(|()| true)
    }
}

/// Flags a map that turns out to be missing, damaged or too small as invalid.
async fn lock_and_load<C: Cluster>(
    image: &Image<C>,
    signature: &Signature,
) -> Result<Option<Map>, Failure> {
    let object = calls::object(&image.id, SnapId::HEAD);
    loop {
        let op = lock::lock(NAME, Kind::Exclusive, "", "", signature.as_str());
        match image.pool.write_when_full(&object, vec![op]).await {
            Ok(()) | Err(Failure::Errno(EEXIST)) => break,
            Err(Failure::Errno(EBUSY)) => {}
            Err(other) => return Err(other),
        }
        // A dead owner of the exclusive lock has left it locked.
        let left = found(image.pool.ask(&object, lock::get_info(NAME)).await)?;
        for id in left.into_iter().flat_map(|lock| lock.holders.into_keys()) {
            found(image.pool.write_when_full(&object, vec![lock::break_lock(NAME, &id)]).await)?;
        }
    }
    let map = match image.pool.ask(&object, calls::load()).await {
        Ok(reply) => Map::from_answer(&reply).ok(),
        Err(Failure::Errno(ENOENT | EIO | EINVAL)) => None,
        Err(other) => return Err(other),
    };
    let map = map.filter(|map| map.count() >= image.object_count(image.size));
    if map.is_none() {
        invalidate(image, SnapId::HEAD, image.size).await?;
    }
    Ok(map)
}

/// Those of `objects` for which `has_any` holds. It is asked about long ranges first, so empty parts of an image cost little.
pub fn select(
    objects: Range<u64>,
    has_any: impl Fn(Range<u64>) -> bool,
) -> impl Iterator<Item = u64> {
    const STRIDE: u64 = 1024;
    objects.clone().step_by(STRIDE as usize).flat_map(move |first| {
        let range = first..objects.end.min(first + STRIDE);
        match has_any(range.clone()) {
            true => range.filter(|object| has_any(*object..object + 1)).collect(),
            false => Vec::new(),
        }
    })
}

/// Flags the map of the image or of a snapshot as invalid, so that no client trusts it until it is rebuilt.
/// `size` is that of the image or the snapshot, in bytes.
pub async fn invalidate<C: Cluster>(
    image: &Image<C>,
    at: SnapId,
    size: u64,
) -> Result<(), Failure> {
    let mask = features::invalid_flags(image.features);
    image.pool.write_when_full(&image.header(), vec![header::set_flags(at, mask, mask)]).await?;
    reset(image, at, size).await
}

/// Makes all objects of an invalid map pending. Without space for that it removes the map, which no client trusts either.
async fn reset<C: Cluster>(image: &Image<C>, at: SnapId, size: u64) -> Result<(), Failure> {
    let (object, op) =
        (calls::object(&image.id, at), calls::write_pending(image.object_count(size)));
    match image.pool.write_when_full(&object, vec![op]).await {
        Err(Failure::Errno(ENOSPC | EDQUOT)) => image.pool.remove(&object).await,
        result => result,
    }
}

/// librbd and release 0.3.0 give existing snapshots empty maps when they enable the feature.
async fn repair_snapshots<C: Cluster>(image: &Image<C>) -> Result<(), Failure> {
    let invalid =
        image.snapshots.iter().filter(|it| it.flags & features::flag::OBJECT_MAP_INVALID != 0);
    for Snapshot { info, .. } in invalid {
        let op =
            calls::update(0, image.object_count(info.size), State::Pending, Some(State::Absent));
        match image.pool.write_when_full(&calls::object(&image.id, info.id), vec![op]).await {
            // librbd notices a map that is missing, damaged or too small.
            Ok(()) | Err(Failure::Errno(_)) => {}
            Err(other) => return Err(other),
        }
    }
    Ok(())
}

/// Ranges of consecutive objects that get the same state.
fn ranges(batch: &Changes) -> Vec<(Range<u64>, State)> {
    let mut ranges: Vec<(Range<u64>, State)> = Vec::new();
    for (object, state) in batch {
        match ranges.last_mut() {
            Some((objects, last)) if objects.end == *object && last == state => objects.end += 1,
            _ => ranges.push((*object..object + 1, *state)),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_go_in_one_range() {
        let batch =
            [(3, State::Exists), (4, State::Exists), (5, State::Pending), (9, State::Pending)];
        let expected = [(3..5, State::Exists), (5..6, State::Pending), (9..10, State::Pending)];
        assert_eq!(ranges(&batch.into()), expected);
    }
}
