//! The object map, which records for each data object of an image whether it exists.
//!
//! Clients trust the map, and do not read an object that it lacks. An object is therefore marked before its first byte
//! is written, and if that fails, the header flags the map as invalid. Only the owner of the exclusive lock updates it.

use crate::calls::lock::{self, Kind, NAME};
use crate::calls::object_map::{self as calls, Map, State};
use crate::calls::{features, header};
use crate::shared::{Shared, Waiters};
use crate::{Cluster, Image, IoError, found};
use futures_util::future::join_all;
use objecter::Failure;
use std::collections::BTreeMap;
use types::SnapId;
use types::errno::{EBUSY, EEXIST, EINVAL, EIO, ENOENT};

/// The largest number of objects that the class `rbd` allows in an object map.
pub const OBJECTS_MAX: u64 = 256_000_000;

/// The map of an open image. It is loaded only while this client owns the lock and the map is valid.
pub struct ObjectMap(Shared<Option<Loaded>>);

struct Loaded {
    stored: Map,
    /// The changes that the next update will make.
    queued: BTreeMap<u64, State>,
    is_updating: bool,
}

impl ObjectMap {
    pub fn new(waiters: &Waiters) -> Self {
        Self(Shared::new(None, waiters))
    }

    /// Locks and loads the map, if the image has a valid one.
    pub async fn open<C: Cluster>(&self, image: &Image<C>) -> Result<(), Failure> {
        let stored = if image.has_valid_map() { lock_and_load(image).await? } else { None };
        let loaded = |stored| Loaded { stored, queued: BTreeMap::new(), is_updating: false };
        self.0.change(|map| *map = stored.map(loaded));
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
        self.0.change(|map| *map = None);
    }

    /// Whether `object` is known not to exist.
    pub fn is_absent(&self, object: u64) -> bool {
        self.0.read(|map| matches!(map, Some(map) if matches!(map.stored.state(object), Some(State::Absent))))
    }

    /// Waits until the stored map has `state` for `object`. Changes that wait together share the next update.
    /// [`IoError::Lost`] means that another client has broken the lock.
    pub async fn mark<C: Cluster>(
        &self,
        image: &Image<C>,
        object: u64,
        state: State,
    ) -> Result<(), IoError> {
        let batch = self.0.until(|map| match map {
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
        let object = calls::object(&image.id, SnapId::HEAD);
        // A call does not see the writes of earlier calls in its request, and would undo them.
        let updates = ranges(&batch).into_iter().map(|(first, end, to)| {
            let lock = lock::assert_locked(NAME, Kind::Exclusive, "", "");
            image.pool.write_when_full(&object, vec![lock, calls::update(first, end, to, None)])
        });
        let is_valid = match join_all(updates).await.into_iter().collect() {
            Ok(()) => Ok(true),
            Err(Failure::Errno(errno @ EBUSY)) => Err(IoError::Lost { errno }),
            Err(_) => invalidate(image, SnapId::HEAD).await.map(|()| false).map_err(Into::into),
        };
        self.0.change(|loaded| {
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
}

/// Flags a map that turns out to be missing, damaged or too small as invalid.
async fn lock_and_load<C: Cluster>(image: &Image<C>) -> Result<Option<Map>, Failure> {
    let object = calls::object(&image.id, SnapId::HEAD);
    loop {
        let op = lock::lock(NAME, Kind::Exclusive, "", "", "");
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
        invalidate(image, SnapId::HEAD).await?;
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
pub async fn invalidate<C: Cluster>(image: &Image<C>, at: SnapId) -> Result<(), Failure> {
    let mask = features::invalid_flags(image.features);
    image.pool.write_when_full(&image.header(), vec![header::set_flags(at, mask, mask)]).await
}

/// Marks `object` in the maps of all snapshots, before a copy-up makes it part of them.
pub async fn mark_in_snapshots<C: Cluster>(image: &Image<C>, object: u64) -> Result<(), Failure> {
    let snapshots = image.snapshots.iter().rev().map(|snapshot| &snapshot.info);
    let has_entry = |size| image.has(features::OBJECT_MAP) && object < image.object_count(size);
    for (index, info) in snapshots.filter(|info| has_entry(info.size)).enumerate() {
        // Diffs attribute the data to the oldest snapshot.
        let is_clean = index > 0 && image.has(features::FAST_DIFF);
        let state = if is_clean { State::ExistsClean } else { State::Exists };
        let ops = vec![calls::update(object, object + 1, state, None)];
        let map = calls::object(&image.id, info.id);
        if found(image.pool.write_when_full(&map, ops).await).is_err() {
            invalidate(image, info.id).await?;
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
