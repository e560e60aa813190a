//! The object map of an image: two bits for each data object, which say whether it exists.

use std::ops::Range;
use types::enc::{self, put_blob, versioned};
use types::hash::crc32c;
use types::{Decode, DecodeError, Encode, Reader};

pub const PER_BYTE: u64 = 4;
/// Bytes that one checksum covers.
pub const BLOCK: usize = 4096;
pub const HEADER_BYTES: u64 = 18;
/// Bytes between the states and the first checksum of them.
pub const CHECKSUMS_AT: u64 = 12;
/// Objects that one checksum covers.
pub const PER_BLOCK: u64 = PER_BYTE * BLOCK as u64;
/// The most ranges in one call of `object_map_update_ranges`. Its input stays below the 4 KiB that a full OSD accepts.
pub const RANGES_MAX: usize = 128;

/// Where consecutive blocks lie in an encoded map.
pub struct Place {
    pub states: Range<u64>,
    pub checksums: Range<u64>,
}

impl Place {
    /// `count` is the map's number of objects.
    pub fn of(blocks: Range<u64>, count: u64) -> Self {
        let bytes = count.div_ceil(PER_BYTE);
        let states = |block: u64| HEADER_BYTES + bytes.min(block * BLOCK as u64);
        let checksum = |block: u64| HEADER_BYTES + bytes + CHECKSUMS_AT + block * 4;
        Self {
            states: states(blocks.start)..states(blocks.end),
            checksums: checksum(blocks.start)..checksum(blocks.end),
        }
    }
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
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectMap {
    pub count: u64,
    pub states: Vec<u8>,
    pub has_checksums: bool,
}

impl ObjectMap {
    /// Reads a map up to its checksums, which the class has verified before it sends one.
    pub fn decode_unchecked(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (count, _) = take_header(r)?;
        let states = r.take("states of objects", bytes_for(count)?)?.to_vec();
        Ok(Self { count, states, has_checksums: false })
    }

    /// The two bits of an object. `None` beyond the end of the map.
    pub fn get(&self, object: u64) -> Option<u8> {
        (object < self.count).then(|| state(&self.states, object))
    }

    /// Does nothing beyond the end of the map.
    pub fn set(&mut self, object: u64, state: u8) {
        if object < self.count {
            set_state(&mut self.states, object, state);
        }
    }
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

pub fn block_checksums(states: &[u8]) -> Vec<u32> {
    states.chunks(BLOCK).map(|block| crc32c(0, block)).collect()
}

/// [`block_checksums`] as they are stored.
pub fn checksum_bytes(states: &[u8]) -> Vec<u8> {
    block_checksums(states).iter().flat_map(|checksum| checksum.to_le_bytes()).collect()
}

/// How many objects the map has, and the header's checksum.
pub fn take_header(r: &mut Reader<'_>) -> enc::Result<(u64, u32)> {
    let header = r.blob()?;
    let (_, mut body) = Reader::new(header).versioned("object map", 1)?;
    Ok((body.u64()?, crc32c(0, header)))
}

fn check(what: &'static str, expected: u32, found: u32) -> enc::Result<()> {
    if expected == found { Ok(()) } else { Err(DecodeError::Checksum { what, expected, found }) }
}

pub fn bytes_for(count: u64) -> enc::Result<usize> {
    let invalid = DecodeError::Invalid { what: "count of objects", value: count };
    usize::try_from(count.div_ceil(PER_BYTE)).map_err(|_| invalid)
}

fn shift(index: u64) -> u64 {
    (PER_BYTE - 1 - index % PER_BYTE) * 2
}
pub fn state(states: &[u8], index: u64) -> u8 {
    states[(index / PER_BYTE) as usize] >> shift(index) & 3
}
pub fn set_state(states: &mut [u8], index: u64, state: u8) {
    let byte = &mut states[(index / PER_BYTE) as usize];
    *byte = *byte & !(3 << shift(index)) | (state & 3) << shift(index);
}
