//! Replies to requests: simple ones, and structured ones of a single chunk.

use super::Request;
use super::context::ALLOCATION_ID;
use crate::allocation::Extent;
use bytes::Bytes;
use rbd::io::IoError;

const SIMPLE_MAGIC: u32 = 0x6744_6698;
const STRUCTURED_MAGIC: u32 = 0x668e_33ef;
/// The flag of a reply's last chunk.
const DONE: u16 = 1;
/// The flags of an extent that is not allocated and reads as zeros.
const HOLE_AND_ZERO: u32 = 0b11;

mod chunk {
    pub const NONE: u16 = 0;
    pub const OFFSET_DATA: u16 = 1;
    pub const BLOCK_STATUS: u16 = 5;
    pub const ERROR: u16 = 1 << 15 | 1;
}

/// A reply in two parts, so that the data of a read is not copied.
pub struct Reply {
    pub head: Vec<u8>,
    pub data: Bytes,
}

impl Reply {
    pub fn simple(request: &Request, result: Result<Bytes, IoError>) -> Self {
        let errno = result.as_ref().err().map_or(0, errno);
        let mut head = Vec::with_capacity(16);
        head.extend(SIMPLE_MAGIC.to_be_bytes());
        head.extend(errno.to_be_bytes());
        head.extend(request.handle.to_be_bytes());
        Self { head, data: result.unwrap_or_default() }
    }

    pub fn structured_read(request: &Request, result: Result<Bytes, IoError>) -> Self {
        match result {
            Ok(data) if data.is_empty() => Self::chunk(request, chunk::NONE, &[], data),
            Ok(data) => {
                Self::chunk(request, chunk::OFFSET_DATA, &request.offset.to_be_bytes(), data)
            }
            Err(error) => Self::error(request, &error),
        }
    }

    /// No extent is longer than the request, so its length has 32 bits.
    pub fn block_status(request: &Request, extents: &[Extent]) -> Self {
        let fields = |e: &Extent| [e.len as u32, if e.is_hole { HOLE_AND_ZERO } else { 0 }];
        let data = extents.iter().flat_map(fields).flat_map(u32::to_be_bytes).collect();
        Self::chunk(request, chunk::BLOCK_STATUS, &ALLOCATION_ID, data)
    }

    /// A structured error, whose message is empty.
    pub fn error(request: &Request, error: &IoError) -> Self {
        Self::chunk(request, chunk::ERROR, &errno(error).to_be_bytes(), Bytes::from_static(&[0; 2]))
    }

    fn chunk(request: &Request, kind: u16, prefix: &[u8], data: Bytes) -> Self {
        let mut head = Vec::with_capacity(20 + prefix.len());
        head.extend(STRUCTURED_MAGIC.to_be_bytes());
        head.extend(DONE.to_be_bytes());
        head.extend(kind.to_be_bytes());
        head.extend(request.handle.to_be_bytes());
        head.extend(((prefix.len() + data.len()) as u32).to_be_bytes());
        head.extend(prefix);
        Self { head, data }
    }
}

/// The errors that NBD has.
fn errno(error: &IoError) -> u32 {
    match error.errno() {
        errno @ (1 | 5 | 12 | 22 | 28 | 95 | 108) => errno as u32,
        // The image was lost.
        107 => 108,
        // Read-only, and quota.
        30 => 1,
        122 => 28,
        _ => 5,
    }
}
