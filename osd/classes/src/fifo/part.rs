//! One part of a FIFO: a header in the first 512 bytes, followed by the entries.
//!
//! An entry has a fixed prefix (magic number, the three lengths, index, 4 spare bytes), its time, and its data.

use super::{Sizes, random};
use crate::call::{DONE, stored};
use crate::readahead::Readahead;
use crate::record::reply;
use crate::rgw::PAGE_BYTES_MAX;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::{Decode, Encode, Reader, UTime};

pub const HEADER_BYTES: u64 = 512;
const PREFIX_BYTES: u64 = 44;
const STAMP_BYTES: u64 = 14;
pub const ENTRY_OVERHEAD_BYTES: u64 = PREFIX_BYTES + STAMP_BYTES;
const LISTED_MAX: i32 = 512;

/// `part_header`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Header {
    /// Tags are unused: this one is empty, and those of requests are ignored.
    tag: Bytes,
    sizes: Sizes,
    /// Begins every entry, so that an offset which is not that of an entry is noticed.
    magic: u64,
    first_offset: u64,
    last_offset: u64,
    next_offset: u64,
    first_index: u64,
    next_index: u64,
    last_time: UTime,
}

/// `entry_header`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Stamp {
    time: UTime,
}

/// `part_list_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Entry {
    data: Bytes,
    offset: u64,
    time: UTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Init {
    tag: Bytes,
    sizes: Sizes,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Push {
    tag: Bytes,
    entries: Vec<Bytes>,
    total_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Trim {
    tag: Option<Bytes>,
    offset: u64,
    /// Keeps the entry at `offset`.
    exclusive: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct List {
    tag: Option<Bytes>,
    after: u64,
    count: i32,
}

impl Header {
    fn read(object: &Call<'_>) -> Result<Self, Fail> {
        stored(&object.read(0, HEADER_BYTES)?)
    }

    fn write(&self, object: &mut Call<'_>) -> Answer {
        let bytes = self.to_vec();
        if bytes.len() as u64 > HEADER_BYTES {
            return Err(errno::EIO.into());
        }
        object.write(0, bytes.into())?;
        DONE
    }

    fn is_full(&self) -> bool {
        self.next_offset > self.sizes.full_bytes
    }
}

/// Reads the entries of a part in order.
struct Cursor {
    magic: u64,
    offset: u64,
    data: Readahead,
}

impl Cursor {
    fn new(header: &Header, offset: u64) -> Self {
        Self { magic: header.magic, offset, data: Readahead::default() }
    }

    /// The next entry and its index. ERANGE if no entry starts here.
    fn next(&mut self, object: &Call<'_>) -> Result<(Entry, u64), Fail> {
        let offset = self.offset;
        let prefix = self.take(object, PREFIX_BYTES)?;
        let mut r = Reader::new(&prefix);
        if (r.u64()?, r.u64()?) != (self.magic, PREFIX_BYTES) {
            return Err(errno::ERANGE.into());
        }
        let (stamp_bytes, data_bytes, index) = (r.u64()?, r.u64()?, r.u64()?);
        let Stamp { time } = stored(&self.take(object, stamp_bytes)?)?;
        Ok((Entry { data: self.take(object, data_bytes)?, offset, time }, index))
    }

    fn take(&mut self, object: &Call<'_>, len: u64) -> Result<Bytes, Fail> {
        let bytes = self.data.read(object, self.offset, len)?.ok_or(errno::ERANGE)?;
        self.offset += len;
        Ok(bytes)
    }
}

pub fn init(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Init { sizes, .. } = input.get()?;
    if object.size().is_ok_and(|size| size > 0) {
        let is_same = Header::read(object)?.sizes == sizes;
        return if is_same { DONE } else { Err(errno::EEXIST.into()) };
    }
    let header = Header {
        sizes,
        magic: random(object),
        first_offset: HEADER_BYTES,
        next_offset: HEADER_BYTES,
        last_time: object.now(),
        ..Header::default()
    };
    header.write(object)
}

/// Appends entries until the part is full. The result is their number, or ERANGE if it was full before.
pub fn push(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Push { entries, total_bytes, .. } = input.get()?;
    let mut header = Header::read(object)?;
    let data_bytes: u64 = entries.iter().map(|entry| entry.len() as u64).sum();
    let stored_bytes = data_bytes + entries.len() as u64 * ENTRY_OVERHEAD_BYTES;
    if entries.is_empty() || data_bytes != total_bytes || stored_bytes > header.sizes.part_bytes_max
    {
        return Err(errno::EINVAL.into());
    }
    if header.is_full() {
        return Err(errno::ERANGE.into());
    }
    let start = header.next_offset;
    if start > object.size()?.max(HEADER_BYTES) {
        return Err(errno::EIO.into());
    }
    header.last_time = object.now();
    let mut bytes = Vec::with_capacity(stored_bytes as usize);
    for data in &entries {
        for field in [header.magic, PREFIX_BYTES, STAMP_BYTES, data.len() as u64, header.next_index]
        {
            field.encode(&mut bytes);
        }
        (0u32, Stamp { time: header.last_time }).encode(&mut bytes);
        bytes.extend_from_slice(data);
        header.last_offset = header.next_offset;
        header.next_offset = start + bytes.len() as u64;
        header.next_index = header.next_index.wrapping_add(1);
        object.result += 1;
        if header.is_full() {
            break;
        }
    }
    object.write(start, bytes.into())?;
    header.write(object)
}

/// A full part whose entries are all trimmed is removed.
pub fn trim(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Trim { offset, exclusive, .. } = input.get()?;
    let mut header = Header::read(object)?;
    if offset < header.first_offset || exclusive && offset == header.first_offset {
        return DONE;
    }
    (header.first_offset, header.first_index) = if offset < header.next_offset {
        let mut cursor = Cursor::new(&header, offset);
        let (_, index) = cursor.next(object)?;
        if exclusive { (offset, index) } else { (cursor.offset, index.wrapping_add(1)) }
    } else if header.is_full() {
        object.remove()?;
        return DONE;
    } else {
        (header.next_offset, header.next_index)
    };
    header.write(object)
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { after, count, .. } = input.get()?;
    let header = Header::read(object)?;
    let mut cursor = Cursor::new(&header, after.max(header.first_offset));
    if (header.first_offset..header.next_offset).contains(&after) {
        cursor.next(object)?;
    }
    let end = header.next_offset.min(cursor.offset.saturating_add(PAGE_BYTES_MAX as u64));
    let mut entries = Vec::new();
    while (entries.len() as i32) < count.min(LISTED_MAX) && cursor.offset < end {
        entries.push(cursor.next(object)?.0);
    }
    reply(&[&header.tag, &entries, &(cursor.offset < header.next_offset), &header.is_full()])
}

pub fn info(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    input.versioned("get_part_info", 1)?;
    reply(&[&Header::read(object)?])
}
