//! The object map of an image, `rbd_object_map.ID`: two bits for each data object, which say whether it
//! is there. The map is all data of its object, with checksums, so that one bit can change without the
//! rest being read.

use crate::call::{DONE, found};
use crate::{Answer, Call, Fail, errno};
use types::enc::{self, put_blob, versioned};
use types::hash::crc32c;
use types::{Decode, DecodeError, Encode, Reader};

const OBJECTS_MAX: u64 = 256_000_000;
const PER_BYTE: u64 = 4;
/// Bytes that one checksum covers.
const BLOCK: usize = 4096;
const HEADER_BYTES: u64 = 18;
/// Bytes between the states and the first checksum of them.
const CHECKSUMS_AT: u64 = 12;
/// A map up to this size is read in one piece.
const SMALL_BYTES: u64 = 64 << 10;

mod state {
    pub const EXISTS: u8 = 1;
    /// Not written since the last snapshot.
    pub const EXISTS_CLEAN: u8 = 3;
}

/// `BitVector<2>`.
///
/// ```text
/// | size   | field, little endian                                     |
/// |      4 | length of the header, 14                                 |
/// |     14 | header: a versioned struct with u64 count of objects     |
/// |     .. | states, from the highest bits of each byte down          |
/// |      4 | length of what follows; 0 without checksums              |
/// |      4 | crc32c of the header                                     |
/// |  4 + . | crc32c of each 4096 bytes of states                      |
/// ```
struct ObjectMap {
    count: u64,
    states: Vec<u8>,
    has_checksums: bool,
}

impl Default for ObjectMap {
    fn default() -> Self {
        Self { count: 0, states: Vec::new(), has_checksums: true }
    }
}

impl Encode for ObjectMap {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut header = Vec::new();
        versioned(&mut header, 1, 1, |out| self.count.encode(out));
        put_blob(out, &header);
        out.extend_from_slice(&self.states);
        let mut checksums = Vec::new();
        if self.has_checksums {
            crc32c(0, &header).encode(&mut checksums);
            block_checksums(&self.states).encode(&mut checksums);
        }
        put_blob(out, &checksums);
    }
}

impl Decode for ObjectMap {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (count, header_checksum) = take_header(r)?;
        let states = r.take("states of objects", bytes_for(count)?)?.to_vec();
        let mut footer = Reader::new(r.blob()?);
        let has_checksums = !footer.is_empty();
        if has_checksums {
            check("header of an object map", footer.u32()?, header_checksum)?;
            let found: Vec<u32> = footer.get()?;
            let expected = block_checksums(&states);
            if found != expected {
                return Err(DecodeError::Invalid { what: "checksums of an object map", value: 0 });
            }
        }
        Ok(Self { count, states, has_checksums })
    }
}

fn block_checksums(states: &[u8]) -> Vec<u32> {
    states.chunks(BLOCK).map(|block| crc32c(0, block)).collect()
}

/// How many objects the map has, and the header's checksum.
fn take_header(r: &mut Reader<'_>) -> enc::Result<(u64, u32)> {
    let header = r.blob()?;
    let (_, mut body) = Reader::new(header).versioned("object map", 1)?;
    Ok((body.u64()?, crc32c(0, header)))
}

fn check(what: &'static str, expected: u32, found: u32) -> enc::Result<()> {
    if expected == found { Ok(()) } else { Err(DecodeError::Checksum { what, expected, found }) }
}

fn bytes_for(count: u64) -> enc::Result<usize> {
    let invalid = DecodeError::Invalid { what: "count of objects", value: count };
    usize::try_from(count.div_ceil(PER_BYTE)).map_err(|_| invalid)
}

fn shift(index: u64) -> u64 {
    (PER_BYTE - 1 - index % PER_BYTE) * 2
}
fn state(states: &[u8], index: u64) -> u8 {
    states[(index / PER_BYTE) as usize] >> shift(index) & 3
}
fn set_state(states: &mut [u8], index: u64, state: u8) {
    let byte = &mut states[(index / PER_BYTE) as usize];
    *byte = *byte & !(3 << shift(index)) | (state & 3) << shift(index);
}

impl ObjectMap {
    /// ENOENT without one.
    fn read(object: &Call<'_>) -> Result<Self, Fail> {
        match object.size()? {
            0 => Err(errno::ENOENT.into()),
            size => Ok(Self::decode(&mut Reader::new(&object.read(0, size)?))?),
        }
    }

    /// Stores the map with these states, if they are others. Changes of a whole map go by four objects at a time:
    /// one of 10 TiB has 2.6 million.
    fn change(mut self, object: &mut Call<'_>, states: Vec<u8>) -> Answer {
        if states != self.states {
            self.states = states;
            object.write_full(self.to_vec().into())?;
        }
        DONE
    }
}

pub fn load(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    Ok(ObjectMap { has_checksums: false, ..ObjectMap::read(object)? }.to_vec())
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
    let mut map = found(ObjectMap::read(object))?.unwrap_or_default();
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
    let map = ObjectMap::read(object)?;
    let states = map.states.iter().map(|states| states | split(*states).0 << 1).collect();
    map.change(object, states)
}

/// Input: the map of a snapshot that goes. What was written between it and the one before is not clean.
pub fn remove_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let snapshot: ObjectMap = input.get()?;
    let mut before = snapshot.states;
    for index in snapshot.count..before.len() as u64 * PER_BYTE {
        set_state(&mut before, index, state::EXISTS);
    }
    // An object that the snapshot has not was written later.
    let map = ObjectMap::read(object)?;
    before.resize(map.states.len(), LOWER);
    let states = map.states.iter().zip(&before).map(|(states, before)| {
        let ((lower, upper), (exists, clean)) = (split(*states), split(*before));
        states & !((lower & upper & exists & !clean) << 1)
    });
    let states = states.collect();
    map.change(object, states)
}
