//! The checksum op: xxhash32, xxhash64 or crc32c per chunk of an object.

use super::engine::{Context, DONE, OpResult};
use super::*;
use types::Reader;
use types::hash::crc32c;

const XXHASH32: u8 = 0;
const XXHASH64: u8 = 1;
const CRC32C: u8 = 2;

/// A checksum with its seed.
enum Sum {
    XxHash32(u32),
    XxHash64(u64),
    Crc32c(u32),
}

impl Sum {
    fn put(&self, bytes: &[u8], out: &mut Vec<u8>) {
        match *self {
            Self::XxHash32(seed) => twox_hash::XxHash32::oneshot(seed, bytes).encode(out),
            Self::XxHash64(seed) => twox_hash::XxHash64::oneshot(seed, bytes).encode(out),
            Self::Crc32c(seed) => crc32c(seed, bytes).encode(out),
        }
    }
}

/// Output: count, then one checksum per chunk. `init` is the seed, 4 bytes or 8 for xxhash64.
pub(super) fn checksum(
    cx: &Context<'_>,
    kind: u8,
    offset: u64,
    mut len: u64,
    chunk_size: u32,
    init: &[u8],
    out: &mut Vec<Piece>,
) -> OpResult {
    let chunk_size = chunk_size as u64;
    if chunk_size > 0 && (len == 0 || !len.is_multiple_of(chunk_size)) {
        return Err(errno::EINVAL.into());
    }
    let size = cx.info.size;
    if offset == 0 && len == 0 {
        len = size;
    } else if offset >= size {
        return DONE;
    } else if offset.saturating_add(len) > size {
        len = size - offset;
        if chunk_size > 0 && !len.is_multiple_of(chunk_size) {
            return Err(errno::EINVAL.into());
        }
    }
    let mut init = Reader::new(init);
    let sum = match kind {
        XXHASH32 => Sum::XxHash32(init.u32()?),
        XXHASH64 => Sum::XxHash64(init.u64()?),
        CRC32C => Sum::Crc32c(init.u32()?),
        _ => return Err(errno::EINVAL.into()),
    };
    let mut reply = Vec::new();
    if len == 0 {
        0u32.encode(&mut reply);
        out.push(Piece::Bytes(reply.into()));
        return DONE;
    }
    let bytes = cx.bytes(cx.stored(offset, len)?)?;
    if bytes.len() as u64 != len {
        // Bytes that this message itself has added cannot be read yet.
        return Err(errno::EINVAL.into());
    }
    let chunk = if chunk_size == 0 { bytes.len() } else { chunk_size as usize };
    let chunks = bytes.chunks_exact(chunk);
    (chunks.len() as u32).encode(&mut reply);
    chunks.for_each(|chunk| sum.put(chunk, &mut reply));
    out.push(Piece::Bytes(reply.into()));
    DONE
}
