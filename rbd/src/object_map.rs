//! The object map: what there is of an image's data objects. It is kept by the holder of the image's lock, who also
//! locks the map's own object.
//!
//! Others trust it, and do not ask for an object that it does not have. So it says that an object exists before the
//! first byte is written, and where that fails, the header says that the map is invalid.

use super::{Inner, IoError};
use crate::calls::header;
use crate::calls::lock::{self, Kind, NAME};
use crate::calls::object_map::{self as calls, State};
use crate::image::Image;
use crate::{Cluster, features, found};
use futures_util::future::join_all;
use objecter::Failure;
use std::collections::BTreeMap;
use types::errno::EBUSY;
use types::{Reader, SnapId, enc};

pub struct ObjectMap {
    stored: rbd_format::object_map::ObjectMap,
    /// What the next message to the map's object will change.
    wanted: BTreeMap<u64, State>,
    is_changing: bool,
}

impl ObjectMap {
    /// The answer to [`calls::load`] (`BitVector<2>`).
    fn decode(bytes: &[u8]) -> enc::Result<Self> {
        let stored = rbd_format::object_map::ObjectMap::decode_unchecked(&mut Reader::new(bytes))?;
        Ok(Self { stored, wanted: BTreeMap::new(), is_changing: false })
    }

    fn bits(&self, object: u64) -> Option<u8> {
        self.stored.get(object)
    }
    fn set(&mut self, object: u64, state: State) {
        self.stored.set(object, state as u8);
    }
    pub fn is_absent(&self, object: u64) -> bool {
        self.bits(object) == Some(State::Absent as u8)
    }
}

/// Locks and reads the map. `None`: the image has none that can be trusted.
pub async fn open<C: Cluster>(image: &Image<C>) -> Result<Option<ObjectMap>, IoError> {
    if !image.has_object_map() {
        return Ok(None);
    }
    let object = calls::object(&image.id, SnapId::HEAD);
    loop {
        let op = lock::lock(NAME, Kind::Exclusive, "", "", "");
        match image.pool.write_when_full(&object, vec![op]).await {
            Ok(()) | Err(Failure::Errno(-17)) => break,
            Err(Failure::Errno(EBUSY)) => {}
            Err(other) => return Err(other.into()),
        }
        // Of a holder of the image's lock that is dead.
        let left = found(image.pool.ask(&object, lock::get_info(NAME)).await)?;
        for id in left.into_iter().flat_map(|lock| lock.holders.into_keys()) {
            found(image.pool.write_when_full(&object, vec![lock::break_lock(NAME, &id)]).await)?;
        }
    }
    let map = match image.pool.ask(&object, calls::load()).await {
        Ok(calls::Rest(bytes)) => ObjectMap::decode(&bytes).ok(),
        // None, or one whose checksums are wrong.
        Err(Failure::Errno(-2 | -5 | -22)) => None,
        Err(other) => return Err(other.into()),
    };
    let map = map.filter(|map| map.stored.count >= image.object_count(image.size));
    if map.is_none() {
        invalidate(image, SnapId::HEAD).await?;
    }
    Ok(map)
}

/// Gives the map's lock back.
pub async fn close<C: Cluster>(image: &Image<C>) -> Result<(), Failure> {
    if image.has(features::OBJECT_MAP) {
        let object = calls::object(&image.id, SnapId::HEAD);
        found(image.pool.write_when_full(&object, vec![lock::unlock(NAME, "")]).await)?;
    }
    Ok(())
}

/// Flags the map of the image or of a snapshot as invalid, so that no client trusts it until it is rebuilt.
pub async fn invalidate<C: Cluster>(image: &Image<C>, at: SnapId) -> Result<(), Failure> {
    let mask = features::invalid_flags(image.features);
    image.pool.write_when_full(&image.header(), vec![header::set_flags(at, mask, mask)]).await
}

/// Ranges of consecutive objects that get the same state.
fn ranges(wanted: &BTreeMap<u64, State>) -> Vec<(u64, u64, State)> {
    let mut ranges: Vec<(u64, u64, State)> = Vec::new();
    for (object, state) in wanted {
        match ranges.last_mut() {
            Some((_, end, last)) if end == object && last == state => *end += 1,
            _ => ranges.push((*object, object + 1, *state)),
        }
    }
    ranges
}

impl<C: Cluster> Inner<C> {
    /// Waits until the map says so of `object`, if there is a map. Neighbours that are wanted at the same time go in
    /// one message.
    pub(super) async fn mark(
        &self,
        image: &Image<C>,
        object: u64,
        state: State,
    ) -> Result<(), IoError> {
        let turn = self.state.until(|all| {
            let Some(map) = &mut all.map else { return Some(None) };
            if map.bits(object).is_none_or(|now| now == state as u8) {
                return Some(None);
            }
            map.wanted.insert(object, state);
            if map.is_changing {
                return None;
            }
            map.is_changing = true;
            Some(Some(std::mem::take(&mut map.wanted)))
        });
        match turn.await {
            Some(wanted) => Box::pin(self.save_states(image, wanted)).await,
            None => Ok(()),
        }
    }

    async fn save_states(
        &self,
        image: &Image<C>,
        wanted: BTreeMap<u64, State>,
    ) -> Result<(), IoError> {
        let object = calls::object(&image.id, SnapId::HEAD);
        // A call does not see what others of its message have written, and would undo it: each range has a message.
        let updates = ranges(&wanted).into_iter().map(|(first, end, to)| {
            let lock = lock::assert_locked(NAME, Kind::Exclusive, "", "");
            let ops = vec![lock, calls::update(first, end, to, None)];
            image.pool.write_when_full(&object, ops)
        });
        let saved = match join_all(updates).await.into_iter().collect() {
            Ok(()) => Ok(true),
            Err(Failure::Errno(errno @ EBUSY)) => {
                self.lose(errno);
                Err(IoError::Lost { errno })
            }
            Err(_) => invalidate(image, SnapId::HEAD).await.map(|()| false).map_err(Into::into),
        };
        self.state.change(|all| {
            let Some(map) = &mut all.map else { return };
            map.is_changing = false;
            match saved {
                Ok(true) => wanted.iter().for_each(|(object, state)| map.set(*object, *state)),
                Ok(false) => all.map = None,
                Err(_) => {}
            }
        });
        saved.map(drop)
    }

    /// Before data of the parent become an object of all snapshots of the image.
    pub(super) async fn mark_snapshots(
        &self,
        image: &Image<C>,
        object: u64,
    ) -> Result<(), IoError> {
        if !image.has(features::OBJECT_MAP) {
            return Ok(());
        }
        let has = |size| object < image.object_count(size);
        let with_it = image.snapshots.iter().rev().filter(|snapshot| has(snapshot.info.size));
        for (index, snapshot) in with_it.enumerate() {
            // The oldest brings the data, as far as differences between snapshots are concerned.
            let is_clean = index > 0 && image.has(features::FAST_DIFF);
            let state = if is_clean { State::ExistsClean } else { State::Exists };
            let op = calls::update(object, object + 1, state, None);
            let map = calls::object(&image.id, snapshot.info.id);
            if found(image.pool.write_when_full(&map, vec![op]).await).is_err() {
                invalidate(image, snapshot.info.id).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_read_and_set() {
        // 14 bytes of header; five objects: exists, absent, pending, clean; exists.
        let mut bytes = vec![14, 0, 0, 0, 1, 1, 8, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0];
        bytes.extend([0b0100_1011, 0b0100_0000, 0, 0, 0, 0]);
        let mut map = ObjectMap::decode(&bytes).unwrap();
        let states = |map: &ObjectMap| (0..6).map(|object| map.bits(object)).collect::<Vec<_>>();
        assert_eq!(states(&map), [Some(1), Some(0), Some(2), Some(3), Some(1), None]);
        map.set(1, State::Exists);
        map.set(3, State::Absent);
        map.set(9, State::Exists);
        assert_eq!(states(&map), [Some(1), Some(1), Some(2), Some(0), Some(1), None]);
        assert!(ObjectMap::decode(&bytes[..19]).is_err());
    }

    #[test]
    fn neighbours_go_in_one_range() {
        let wanted =
            [(3, State::Exists), (4, State::Exists), (5, State::Pending), (9, State::Pending)];
        let expected = [(3, 5, State::Exists), (5, 6, State::Pending), (9, 10, State::Pending)];
        assert_eq!(ranges(&wanted.into()), expected);
    }
}
