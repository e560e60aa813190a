//! The object map of an image, `rbd_object_map.ID`: two bits for each data object, which say whether it
//! is there. The map is all data of its object, with checksums, so that one bit can change without the
//! rest being read.

use crate::call::{DONE, found};
use crate::pages::Pages;
use crate::{Answer, Call, Fail, errno};
use rbd_format::object_map::{
    HEADER_BYTES, ObjectMap, PER_BLOCK, PER_BYTE, Place, RANGES_MAX, bytes_for, checksum_bytes,
    set_state, state, take_header,
};
use std::ops::Range;
use types::{Encode, Reader};

const OBJECTS_MAX: u64 = 256_000_000;

mod state {
    pub const EXISTS: u8 = 1;
    /// Not written since the last snapshot.
    pub const EXISTS_CLEAN: u8 = 3;
}

/// ENOENT without one.
fn read(object: &Call<'_>) -> Result<ObjectMap, Fail> {
    match object.size()? {
        0 => Err(errno::ENOENT.into()),
        size => Ok(Reader::new(&object.read(0, size)?).get()?),
    }
}

/// Stores the map with these states, if they are others. Changes of a whole map go by four objects at a time:
/// one of 10 TiB has 2.6 million.
fn change(mut map: ObjectMap, object: &mut Call<'_>, states: Vec<u8>) -> Answer {
    if states != map.states {
        map.states = states;
        object.write_full(map.to_vec().into())?;
    }
    DONE
}

pub fn load(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    Ok(ObjectMap { has_checksums: false, ..read(object)? }.to_vec())
}

pub fn save(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let map = ObjectMap { has_checksums: true, ..input.get()? };
    object.write_full(map.to_vec().into())?;
    DONE
}

/// Objects that come have the given state, and those that go must have it: ESTALE.
pub fn resize(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (count, new_state) = (input.u64()?, input.u8()?);
    if count > OBJECTS_MAX {
        return Err(errno::EINVAL.into());
    }
    let mut map = found(read(object))?.unwrap_or_default();
    if (count..map.count).any(|index| state(&map.states, index) != new_state) {
        return Err(errno::ESTALE.into());
    }
    let (old_bytes, bytes) = (map.states.len(), bytes_for(count)?);
    // Each byte has four times the state, but for the first and the last of those that come.
    map.states.resize(bytes, (new_state & 3) * 0b0101_0101);
    if bytes > old_bytes && !count.is_multiple_of(PER_BYTE) {
        map.states[bytes - 1] = 0;
    }
    let first_whole = old_bytes as u64 * PER_BYTE;
    let last_whole = first_whole.max(count / PER_BYTE * PER_BYTE);
    for index in (map.count..count.min(first_whole)).chain(last_whole..count) {
        set_state(&mut map.states, index, new_state);
    }
    map.count = count;
    object.write_full(map.to_vec().into())?;
    DONE
}

/// A new state for consecutive objects.
struct Update {
    objects: Range<u64>,
    to: u8,
    /// Only objects in this state change.
    from: Option<u8>,
}

impl Update {
    fn changes(&self, state: u8) -> bool {
        let matches = |from| state == from || (from, state) == (state::EXISTS, state::EXISTS_CLEAN);
        state != self.to && self.from.is_none_or(matches)
    }

    /// The blocks of states that hold the objects.
    fn blocks(&self) -> Range<u64> {
        self.objects.start / PER_BLOCK..self.objects.end.div_ceil(PER_BLOCK)
    }

    /// Returns whether it has changed a map of `count` objects.
    fn apply(&self, pages: &mut Pages, count: u64) -> Result<bool, Fail> {
        let place = Place::of(self.blocks(), count);
        let mut states = pages.get(place.states.clone())?;
        if pages.get(place.checksums.clone())? != checksum_bytes(&states) {
            return Err(errno::EINVAL.into());
        }
        let first = self.blocks().start * PER_BLOCK;
        let mut is_changed = false;
        for index in self.objects.start - first..self.objects.end - first {
            if self.changes(state(&states, index)) {
                set_state(&mut states, index, self.to);
                is_changed = true;
            }
        }
        pages.set(place.checksums.start, &checksum_bytes(&states));
        pages.set(place.states.start, &states);
        Ok(is_changed)
    }
}

/// Loads the parts of the map that `updates` need, and returns its number of objects.
fn load_for(updates: &[Update], object: &Call<'_>, pages: &mut Pages) -> Result<u64, Fail> {
    // Only the header tells where the checksums are, but they nearly always lie in the last page.
    let size = object.size()?;
    let ends = [0..HEADER_BYTES, size.saturating_sub(1)..size];
    let states = updates.iter().map(|update| Place::of(update.blocks(), u64::MAX).states);
    pages.load(object, states.chain(ends))?;
    let (count, _) = take_header(&mut Reader::new(&pages.get(0..HEADER_BYTES)?))?;
    if updates.iter().any(|update| update.objects.is_empty() || update.objects.end > count) {
        return Err(errno::ERANGE.into());
    }
    pages.load(object, updates.iter().map(|update| Place::of(update.blocks(), count).checksums))?;
    Ok(count)
}

/// Input: first object, the one after the last, their new state, and the state that they must have for it.
pub fn update(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let update =
        Update { objects: input.u64()?..input.u64()?, to: input.u8()?, from: input.get()? };
    let mut pages = Pages::default();
    let count = load_for(std::slice::from_ref(&update), object, &mut pages)?;
    if update.apply(&mut pages, count)? {
        // Whole pages would undo an earlier call of the same message for another block, which Ceph allows.
        let place = Place::of(update.blocks(), count);
        for range in [place.checksums, place.states] {
            object.write(range.start, pages.get(range)?.into())?;
        }
    }
    DONE
}

/// Several updates at the cost of one. Ceph does not have this method. docs/formats.md#requests-of-images
pub fn update_ranges(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut updates: Vec<Update> = Vec::new();
    while !input.is_empty() {
        let objects = input.u64()?..input.u64()?;
        let is_ascending = updates.last().is_none_or(|last| last.objects.end <= objects.start);
        if objects.is_empty() || !is_ascending || updates.len() == RANGES_MAX {
            return Err(errno::EINVAL.into());
        }
        updates.push(Update { objects, to: input.u8()?, from: None });
    }
    let mut pages = Pages::default();
    let count = load_for(&updates, object, &mut pages)?;
    for update in &updates {
        update.apply(&mut pages, count)?;
    }
    pages.store(object)?;
    DONE
}

/// The lower bits of the four states of a byte, and the upper ones in their places.
fn split(states: u8) -> (u8, u8) {
    (states & LOWER, states >> 1 & LOWER)
}
const LOWER: u8 = 0b0101_0101;
const _: () = assert!(state::EXISTS == 0b01 && state::EXISTS_CLEAN == 0b11);

/// From now on an object is clean until it is written.
pub fn add_snapshot(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let map = read(object)?;
    let states = map.states.iter().map(|states| states | split(*states).0 << 1).collect();
    change(map, object, states)
}

/// Input: the map of a snapshot that goes. What was written between it and the one before is not clean.
///
/// Unlike in Ceph, that includes its pending objects, because our clients write to those that they have marked ahead.
pub fn remove_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let snapshot: ObjectMap = input.get()?;
    let mut before = snapshot.states;
    for index in snapshot.count..before.len() as u64 * PER_BYTE {
        set_state(&mut before, index, state::EXISTS);
    }
    // An object that the snapshot has not was written later.
    let map = read(object)?;
    before.resize(map.states.len(), LOWER);
    let states = map.states.iter().zip(&before).map(|(states, before)| {
        let ((lower, upper), (exists, clean)) = (split(*states), split(*before));
        states & !((lower & upper & (exists ^ clean)) << 1)
    });
    let states = states.collect();
    change(map, object, states)
}
