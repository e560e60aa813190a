//! The object map, which records for each data object of an image whether it exists.
//!
//! Clients trust the map, and do not read an object that it lacks. An object is therefore marked before its first byte
//! is written, and if that fails, the header flags the map as invalid. Only the owner of the exclusive lock updates it.
//!
//! librbd also trusts two things that it should not. Its rollback copies a snapshot's map without the flag, and its flatten
//! skips every object that the map lists as existing. So an object of which nothing is known is [`State::Pending`], and
//! that includes all objects of an invalid map.

mod batches;
mod states;

pub use states::BURST_PERIOD;

use crate::calls::lock::{self, Kind, NAME};
use crate::calls::object_map::{self as calls, Map, State};
use crate::calls::snapshots::Info;
use crate::calls::{features, header};
use crate::header::image::Snapshot;
use crate::shared::{Shared, Waiters};
use crate::signature::Signature;
use crate::{Cluster, Image, IoError, found};
use batches::{Batches, Changes};
use futures_util::future::{join, join_all};
use messenger::messages::Op;
use objecter::Failure;
use rbd_format::object_map::RANGES_MAX;
use states::{States, Update};
use std::cell::Cell;
use std::ops::Range;
use types::errno::{EBUSY, EDQUOT, EEXIST, EINVAL, EIO, ENOENT, ENOSPC, EOPNOTSUPP};
use types::{Instant, SnapId};

/// The largest number of objects that the class `rbd` allows in an object map.
pub const OBJECTS_MAX: u64 = 256_000_000;
/// The most blocks of the map in one request of a flush.
const FLUSH_BLOCKS_MAX: usize = 16;

/// The map of an open image. It is loaded only while this client owns the lock and the map is valid.
pub struct ObjectMap {
    loaded: Shared<Option<Loaded>>,
    last_load: Cell<LoadId>,
    has_checked_snapshots: Cell<bool>,
    updates: Batches,
    snapshot_updates: Batches,
    /// An OSD has refused [`calls::update_ranges`] since the map was opened.
    updates_singly: Cell<bool>,
    confirming: Cell<Confirming>,
}

/// Whether an object that has been written may stay pending in the stored map, since it was opened.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Confirming {
    Unknown,
    /// One write asks the OSD, and the others update the stored map meanwhile.
    Asking,
    /// The OSD marks ahead, so it counts a pending object as changed when its snapshot is removed.
    InMemory,
    /// It does not, or an update has failed and left the stored map unknown.
    Stored,
}

/// Tells one load of the map from the next. Objects may have changed in any way between them.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct LoadId(u64);

struct Loaded {
    states: States,
    signature: Signature,
}

impl ObjectMap {
    pub fn new() -> Self {
        Self {
            loaded: Shared::new(None, &Waiters::default()),
            last_load: Cell::default(),
            has_checked_snapshots: Cell::new(false),
            updates: Batches::new(),
            snapshot_updates: Batches::new(),
            updates_singly: Cell::new(false),
            confirming: Cell::new(Confirming::Unknown),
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
        let first_own = image.inherited_object_count();
        let states = stored.map(|map| States::new(map, first_own));
        self.last_load.update(|LoadId(count)| LoadId(count + 1));
        self.loaded.change(|map| *map = states.map(|states| Loaded { states, signature }));
        self.updates_singly.set(false);
        self.confirming.set(Confirming::Unknown);
        Ok(())
    }

    /// Flushes, unloads and unlocks the map.
    pub async fn close<C: Cluster>(&self, image: &Image<C>) -> Result<(), Failure> {
        self.flush(image).await;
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
        self.states(|states| read(states.map()))
    }

    fn states<T>(&self, read: impl FnOnce(&States) -> T) -> Option<T> {
        self.loaded.read(|map| map.as_ref().map(|map| read(&map.states)))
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

    /// Waits until the stored map has `state` for `object`, or has it marked ahead. Changes that wait together share the next update.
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
        let now = image.pool.cluster.monotonic();
        let try_set = |map: &mut Loaded| map.states.try_set(object, state, now);
        if self.loaded.change_quietly(|map| map.as_mut().is_some_and(try_set)) {
            return Ok(());
        }
        let update = async |batch: &Changes| self.update(image, batch).await;
        Box::pin(self.updates.submit(object, state, update)).await
    }

    /// Records that `object` has been written, in memory only, if it is stored as pending and may
    /// stay so. That spares a copy-up the second update. [`Self::mark`] must follow.
    pub async fn confirm<C: Cluster>(&self, image: &Image<C>, object: u64) {
        let is_pending = || self.state(object) == Some(State::Pending);
        if is_pending() && self.confirming.get() == Confirming::Unknown {
            self.confirming.set(Confirming::Asking);
            let question = vec![calls::mark_ahead(&(object..object + 1))];
            let answer = Box::pin(write(image, SnapId::HEAD, question)).await;
            if self.confirming.get() == Confirming::Asking {
                self.confirming.set(answer.map_or(Confirming::Stored, |()| Confirming::InMemory));
            }
        }
        if is_pending() && self.confirming.get() == Confirming::InMemory {
            self.loaded
                .change(|map| map.as_mut().map(|it| it.states.on_looked_up(object, State::Exists)));
        }
    }

    /// Stores the states that only memory has. After a failure their objects stay pending, which is safe.
    pub async fn flush<C: Cluster>(&self, image: &Image<C>) {
        let _turn = self.updates.exclude().await;
        let dirty = self.loaded.change_quietly(|map| Some(map.as_mut()?.states.take_dirty()));
        for blocks in dirty.unwrap_or_default().chunks(FLUSH_BLOCKS_MAX) {
            let Some(ops) = self.read(|map| calls::write_blocks(map, blocks)) else { return };
            let store = || write(image, SnapId::HEAD, ops.clone());
            if Box::pin(self.while_locked(image, store)).await.is_err() {
                return;
            }
        }
    }

    /// Waits until there is something to flush.
    pub async fn dirtied(&self) {
        self.loaded.until(|map| map.as_ref()?.states.is_dirty().then_some(())).await;
    }

    pub fn is_in_burst(&self, now: Instant) -> bool {
        self.states(|states| states.is_in_burst(now)) == Some(true)
    }

    pub async fn loaded_after(&self, known: LoadId) -> LoadId {
        self.loaded.until(|_| Some(self.last_load.get()).filter(|last| *last != known)).await
    }

    /// The first object from `from` on that is to be looked up, while `load` lasts.
    pub fn next_pending(&self, load: LoadId, from: u64) -> Option<u64> {
        self.states(|states| states.next_pending(from))?.filter(|_| load == self.last_load.get())
    }

    /// Records what a request has found that was sent during `load`.
    pub fn on_looked_up(&self, load: LoadId, object: u64, found: State) {
        if load == self.last_load.get() {
            self.loaded
                .change(|map| map.as_mut().map(|map| map.states.on_looked_up(object, found)));
        }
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
                async move { self.update_snapshot(image, info, &changes).await }
            });
            Ok(join_all(updates).await.into_iter().collect::<Result<(), Failure>>()?)
        };
        self.snapshot_updates.submit(object, state, update).await
    }

    /// Marks `object` in the map of one snapshot, if that has it.
    pub async fn mark_in_snapshot<C: Cluster>(
        &self,
        image: &Image<C>,
        snapshot: &Info,
        object: u64,
        state: State,
    ) -> Result<(), Failure> {
        if object >= image.object_count(snapshot.size) {
            return Ok(());
        }
        self.update_snapshot(image, snapshot, &[(object, state)].into()).await
    }

    async fn update_snapshot<C: Cluster>(
        &self,
        image: &Image<C>,
        snapshot: &Info,
        changes: &Changes,
    ) -> Result<(), Failure> {
        match found(self.send(image, snapshot.id, changes).await) {
            Ok(_) => Ok(()),
            Err(_) => invalidate(image, snapshot.id, snapshot.size).await,
        }
    }

    async fn update<C: Cluster>(&self, image: &Image<C>, batch: &Changes) -> Result<(), IoError> {
        let now = image.pool.cluster.monotonic();
        let (update, stored) = loop {
            // The batch before this one may have invalidated the map.
            let Some(update) = self.states(|states| states.plan(batch, now)) else { return Ok(()) };
            let stored = self.while_locked(image, || self.store(image, &update)).await;
            if update.ahead.is_empty() || stored != Err(Failure::Errno(EOPNOTSUPP)) {
                break (update, stored);
            }
            // The OSD does not mark ahead. The next burst asks again, because it may have been upgraded.
            self.loaded.change_quietly(|map| map.as_mut().map(|map| map.states.end_burst()));
        };

        let is_valid = match stored {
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
                Ok(true) => map.states.on_stored(batch, &update, now),
                Ok(false) => *loaded = None,
                Err(_) => self.confirming.set(Confirming::Stored),
            }
        });
        is_valid.map(drop)
    }

    async fn store<C: Cluster>(&self, image: &Image<C>, update: &Update) -> Result<(), Failure> {
        let ahead = update
            .ahead
            .iter()
            .map(|objects| write(image, SnapId::HEAD, vec![calls::mark_ahead(objects)]));
        let (ahead, sent) =
            join(join_all(ahead), self.send(image, SnapId::HEAD, &update.changes)).await;
        ahead.into_iter().chain([sent]).collect()
    }

    /// Runs `store`, and again if the map's lock had to be moved. Fails with EBUSY if another client has broken that lock.
    async fn while_locked<C: Cluster, F: Future<Output = Result<(), Failure>>>(
        &self,
        image: &Image<C>,
        store: impl Fn() -> F,
    ) -> Result<(), Failure> {
        let object = calls::object(&image.id, SnapId::HEAD);
        loop {
            let result = store().await;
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
        let ranges = ranges(changes);
        // Each call is a request, because it does not see the writes of earlier calls in the same one, and would undo them.
        let send = |update: Op| write(image, at, vec![update]);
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

/// Changes the stored map of a snapshot, or that of the image if this client has it locked.
async fn write<C: Cluster>(image: &Image<C>, at: SnapId, ops: Vec<Op>) -> Result<(), Failure> {
    let lock = (at == SnapId::HEAD).then(|| lock::assert_locked(NAME, Kind::Exclusive, "", ""));
    let ops = lock.into_iter().chain(ops).collect();
    image.pool.write_when_full(&calls::object(&image.id, at), ops).await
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

/// Sets the flags in `mask` of the image's own map.
pub async fn set_flags<C: Cluster>(image: &Image<C>, flags: u64, mask: u64) -> Result<(), Failure> {
    repair_snapshots(image).await?;
    image.pool.write(&image.header(), vec![header::set_flags_beside_safe_maps(flags, mask)]).await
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
