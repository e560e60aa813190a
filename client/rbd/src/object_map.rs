//! The object map, which records for each data object of an image whether it exists.
//!
//! Clients trust the map, and do not read an object that it lacks. An object is therefore marked before its first byte
//! is written, and if that fails, the header flags the map as invalid. Only the owner of the exclusive lock updates it.
//!
//! librbd also trusts two things that it should not. Its rollback copies a snapshot's map without the flag, and its flatten
//! skips every object that the map lists as existing. So an object of which nothing is known is [`State::Pending`], and
//! that includes all objects of an invalid map.

use crate::calls::lock::{self, Kind, NAME};
use crate::calls::object_map::{self as calls, Map, State};
use crate::calls::{features, header};
use crate::header::image::Snapshot;
use crate::shared::{Shared, Waiters};
use crate::signature::Signature;
use crate::{Cluster, Image, IoError, found};
use futures_util::future::join_all;
use objecter::Failure;
use std::cell::Cell;
use std::collections::BTreeMap;
use types::SnapId;
use types::errno::{EBUSY, EDQUOT, EEXIST, EINVAL, EIO, ENOENT, ENOSPC};

/// The largest number of objects that the class `rbd` allows in an object map.
pub const OBJECTS_MAX: u64 = 256_000_000;

/// The map of an open image. It is loaded only while this client owns the lock and the map is valid.
pub struct ObjectMap {
    loaded: Shared<Option<Loaded>>,
    has_checked_snapshots: Cell<bool>,
}

struct Loaded {
    stored: Map,
    signature: Signature,
    /// The changes that the next update will make.
    queued: BTreeMap<u64, State>,
    is_updating: bool,
}

impl ObjectMap {
    pub fn new(waiters: &Waiters) -> Self {
        Self { loaded: Shared::new(None, waiters), has_checked_snapshots: Cell::new(false) }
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
        let loaded =
            |stored| Loaded { stored, signature, queued: BTreeMap::new(), is_updating: false };
        self.loaded.change(|map| *map = stored.map(loaded));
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

    /// Whether `object` is known not to exist.
    pub fn is_absent(&self, object: u64) -> bool {
        self.loaded.read(|map| matches!(map, Some(map) if matches!(map.stored.state(object), Some(State::Absent))))
    }

    /// Whether there is a map, and it does not say that `object` exists.
    pub fn may_be_absent(&self, object: u64) -> bool {
        let state = self.loaded.read(|map| map.as_ref().and_then(|map| map.stored.state(object)));
        matches!(state, Some(State::Absent | State::Pending))
    }

    /// Waits until the stored map has `state` for `object`. Changes that wait together share the next update.
    /// [`IoError::Lost`] means that another client has broken the lock.
    pub async fn mark<C: Cluster>(
        &self,
        image: &Image<C>,
        object: u64,
        state: State,
    ) -> Result<(), IoError> {
        let batch = self.loaded.until(|map| match map {
            Some(map) if map.stored.state(object).is_some_and(|now| now != state) => {
                map.queued.insert(object, state);
                let is_first = !std::mem::replace(&mut map.is_updating, true);
                is_first.then(|| Some(std::mem::take(&mut map.queued)))
            }
            _ => Some(None),
        });
        let Some(batch) = batch.await else { return Ok(()) };
        Box::pin(self.update(image, batch)).await
    }

    async fn update<C: Cluster>(
        &self,
        image: &Image<C>,
        batch: BTreeMap<u64, State>,
    ) -> Result<(), IoError> {
        let is_valid = match self.store(image, &batch).await {
            Ok(()) => Ok(true),
            Err(Failure::Errno(errno @ EBUSY)) => Err(IoError::Lost { errno }),
            Err(_) => invalidate(image, SnapId::HEAD, image.size)
                .await
                .map(|()| false)
                .map_err(Into::into),
        };
        self.loaded.change(|loaded| {
            let Some(map) = loaded else { return };
            map.is_updating = false;
            match is_valid {
                Ok(true) => batch.iter().for_each(|(object, to)| map.stored.set(*object, *to)),
                Ok(false) => *loaded = None,
                Err(_) => {}
            }
        });
        is_valid.map(drop)
    }

    /// Fails with EBUSY if another client has broken the map's lock.
    async fn store<C: Cluster>(
        &self,
        image: &Image<C>,
        batch: &BTreeMap<u64, State>,
    ) -> Result<(), Failure> {
        let object = calls::object(&image.id, SnapId::HEAD);
        loop {
            // A call does not see the writes of earlier calls in its request, and would undo them.
            let updates = ranges(batch).into_iter().map(|(first, end, to)| {
                let lock = lock::assert_locked(NAME, Kind::Exclusive, "", "");
                image.pool.write_when_full(&object, vec![lock, calls::update(first, end, to, None)])
            });
            let result: Result<(), Failure> = join_all(updates).await.into_iter().collect();
            if result != Err(Failure::Errno(EBUSY)) || self.relock(image, &object).await != Ok(true)
            {
                return result;
            }
        }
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

/// Reads the map of the image or of a snapshot without a lock. Returns `None` if it is missing or damaged.
pub async fn load<C: Cluster>(image: &Image<C>, at: SnapId) -> Result<Option<Map>, Failure> {
    match image.pool.ask(&calls::object(&image.id, at), calls::load()).await {
        Ok(reply) => Ok(Map::from_answer(&reply).ok()),
        Err(Failure::Errno(_)) => Ok(None),
        Err(other) => Err(other),
    }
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

/// Marks `object` in the maps of all snapshots, as pending before a copy-up makes it part of them and as existing after it.
pub async fn mark_in_snapshots<C: Cluster>(
    image: &Image<C>,
    object: u64,
    state: State,
) -> Result<(), Failure> {
    let snapshots = image.snapshots.iter().rev().map(|snapshot| &snapshot.info);
    let has_entry = |size| image.has(features::OBJECT_MAP) && object < image.object_count(size);
    for (index, info) in snapshots.filter(|info| has_entry(info.size)).enumerate() {
        // Diffs attribute the data to the oldest snapshot.
        let is_clean = state == State::Exists && index > 0 && image.has(features::FAST_DIFF);
        let state = if is_clean { State::ExistsClean } else { state };
        let ops = vec![calls::update(object, object + 1, state, None)];
        let map = calls::object(&image.id, info.id);
        if found(image.pool.write_when_full(&map, ops).await).is_err() {
            invalidate(image, info.id, info.size).await?;
        }
    }
    Ok(())
}

/// Ranges of consecutive objects that get the same state.
fn ranges(batch: &BTreeMap<u64, State>) -> Vec<(u64, u64, State)> {
    let mut ranges: Vec<(u64, u64, State)> = Vec::new();
    for (object, state) in batch {
        match ranges.last_mut() {
            Some((_, end, last)) if end == object && last == state => *end += 1,
            _ => ranges.push((*object, object + 1, *state)),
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
        let expected = [(3, 5, State::Exists), (5, 6, State::Pending), (9, 10, State::Pending)];
        assert_eq!(ranges(&batch.into()), expected);
    }
}
