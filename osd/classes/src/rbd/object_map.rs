//! The object map of an image, `rbd_object_map.ID`: two bits for each data object, which say whether it
//! is there. The map is all data of its object, with checksums, so that one bit can change without the
//! rest being read.

use crate::call::{DONE, found};
use crate::{Answer, Call, Fail, errno};
use rbd_format::object_map::{
    BLOCK, CHECKSUMS_AT, HEADER_BYTES, ObjectMap, PER_BYTE, block_checksums, bytes_for, set_state,
    state, take_header,
};
use types::{Encode, Reader};

const OBJECTS_MAX: u64 = 256_000_000;
/// A map up to this size is read in one piece.
const SMALL_BYTES: u64 = 64 << 10;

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

/// Input: first object, the one after the last, their new state, and the state that they must have for it.
pub fn update(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (first, end, new_state) = (input.u64()?, input.u64()?, input.u8()?);
    let wanted: Option<u8> = input.get()?;
    let is_wanted = |state: u8| match wanted {
        None => true,
        Some(state::EXISTS) => state == state::EXISTS || state == state::EXISTS_CLEAN,
        Some(wanted) => state == wanted,
    };

    // What is read after this is a part of it, unless the map is large.
    object.read(0, object.size()?.min(SMALL_BYTES))?;
    let (count, _) = take_header(&mut Reader::new(&object.read(0, HEADER_BYTES)?))?;
    if first >= end || end > count {
        return Err(errno::ERANGE.into());
    }

    // Blocks with their checksums, from the one of the first object to that of the last.
    let block_of = |index: u64| index / PER_BYTE / BLOCK as u64;
    let (first_block, last_block) = (block_of(first), block_of(end - 1));
    let (states_bytes, start) = (bytes_for(count)? as u64, first_block * BLOCK as u64);
    let len = ((last_block + 1) * BLOCK as u64).min(states_bytes) - start;
    let mut states = Vec::from(object.read(HEADER_BYTES + start, len)?);
    let checksums_at = HEADER_BYTES + states_bytes + CHECKSUMS_AT + first_block * 4;
    let checksums = object.read(checksums_at, (last_block + 1 - first_block) * 4)?;
    let is_whole = states.len() as u64 == len;
    if !is_whole || checksums != checksum_bytes(&states) {
        return Err(errno::EINVAL.into());
    }

    let mut is_changed = false;
    for index in first..end {
        let index = index - start * PER_BYTE;
        let before = state(&states, index);
        if is_wanted(before) && before != new_state {
            set_state(&mut states, index, new_state);
            is_changed = true;
        }
    }
    if is_changed {
        object.write(checksums_at, checksum_bytes(&states).into())?;
        object.write(HEADER_BYTES + start, states.into())?;
    }
    DONE
}

fn checksum_bytes(states: &[u8]) -> Vec<u8> {
    block_checksums(states).iter().flat_map(|checksum| checksum.to_le_bytes()).collect()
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
        states & !((lower & upper & exists & !clean) << 1)
    });
    let states = states.collect();
    change(map, object, states)
}
