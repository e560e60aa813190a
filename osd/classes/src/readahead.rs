//! Reads many small records from an object's data with few device reads.

use crate::{Call, Fail};
use bytes::Bytes;

const FIRST_READ_BYTES: u64 = 64 << 10;
const READ_BYTES_MAX: u64 = 8 << 20;

/// The data that was read last.
///
/// Every read that goes to the device restarts the method. Each is therefore twice as large as the one before, which
/// keeps the repeated work proportional to the result.
#[derive(Default)]
pub(crate) struct Readahead {
    offset: u64,
    data: Bytes,
}

impl Readahead {
    /// `len` bytes at `offset`, or `None` if the object ends before them.
    pub fn read(
        &mut self,
        object: &Call<'_>,
        offset: u64,
        len: u64,
    ) -> Result<Option<Bytes>, Fail> {
        let end = offset.saturating_add(len);
        if end > object.size()? {
            return Ok(None);
        }
        if offset < self.offset || end > self.offset + self.data.len() as u64 {
            let ahead = (2 * self.data.len() as u64).clamp(FIRST_READ_BYTES, READ_BYTES_MAX);
            *self = Self { offset, data: object.read(offset, len.max(ahead))? };
        }
        let range = (offset - self.offset) as usize..(end - self.offset) as usize;
        Ok((range.end <= self.data.len()).then(|| self.data.slice(range)))
    }
}
