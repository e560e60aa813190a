//! The stored form of a queue: a head, followed by a ring of entries.
//!
//! The head and each entry are framed by a `u16` magic number and a `u64` length. An entry may wrap at any byte.

use crate::call::DONE;
use crate::readahead::Readahead;
use crate::{Answer, Call, Edit, Fail, errno};
use bytes::Bytes;
use types::{Decode, Encode, Reader};

const HEAD_MAGIC: u16 = 0xdead;
const ENTRY_MAGIC: u16 = 0xbeef;
pub const FRAME_BYTES: u64 = 10;
/// The space of the head, apart from that for the state of a class.
const HEAD_BYTES: u64 = 1024;
/// Most heads are read with one block.
const FIRST_READ_BYTES: u64 = 4096;

const INVALID: Fail = Fail::Errno(errno::EINVAL);

/// `cls_queue_marker`. Clients see it as `LAP/OFFSET`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Marker {
    lap: u64,
    offset: u64,
}

/// `cls_queue_head`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Head {
    /// The offsets at which the ring starts and ends are `start` and `end`.
    start: u64,
    front: Marker,
    tail: Marker,
    end: u64,
    state_bytes_max: u64,
    state: Bytes,
}

/// An open queue. Its positions count the bytes that have ever been pushed, so that only I/O has to wrap.
pub struct Ring {
    start: u64,
    end: u64,
    front: u64,
    tail: u64,
    pub state_bytes_max: u64,
    /// What the class that owns the queue keeps in the head.
    pub state: Bytes,
}

fn put_frame(out: &mut Vec<u8>, magic: u16, body: &[u8]) {
    (magic, body.len() as u64).encode(out);
    out.extend_from_slice(body);
}

/// The length of the body of a frame.
fn frame_len(bytes: &[u8], magic: u16) -> Result<u64, Fail> {
    let (found, len): (u16, u64) = Reader::new(bytes).get()?;
    if found == magic { Ok(len) } else { Err(INVALID) }
}

impl Ring {
    /// EEXIST if the object is a queue already, and EIO if it is one whose head is damaged.
    pub fn create(
        object: &mut Call<'_>,
        capacity: u64,
        state_bytes_max: u64,
        state: Bytes,
    ) -> Answer {
        match Self::open(object) {
            Ok(_) => return Err(errno::EEXIST.into()),
            Err(INVALID) if object.read(0, 2)? == HEAD_MAGIC.to_vec() => {
                return Err(errno::EIO.into());
            }
            Err(INVALID) => {}
            Err(other) => return Err(other),
        }
        let start = HEAD_BYTES.checked_add(state_bytes_max).ok_or(INVALID)?;
        let end = start.checked_add(capacity).filter(|end| *end > start).ok_or(INVALID)?;
        Self { start, end, front: 0, tail: 0, state_bytes_max, state }.save(object)
    }

    /// EINVAL if the object is not a queue.
    pub fn open(object: &Call<'_>) -> Result<Self, Fail> {
        let mut bytes = object.read(0, FIRST_READ_BYTES)?;
        let head_bytes = frame_len(&bytes, HEAD_MAGIC)?.saturating_add(FRAME_BYTES);
        if head_bytes > bytes.len() as u64 {
            bytes = object.read(0, head_bytes)?;
        }
        let Head { start, front, tail, end, state_bytes_max, state } =
            Reader::new(&bytes[FRAME_BYTES as usize..]).get()?;
        if start >= end {
            return Err(INVALID);
        }
        let mut ring = Self { start, end, front: 0, tail: 0, state_bytes_max, state };
        (ring.front, ring.tail) = (ring.position(&front)?, ring.position(&tail)?);
        let is_consistent = ring.front <= ring.tail && ring.tail - ring.front <= ring.capacity();
        if is_consistent { Ok(ring) } else { Err(INVALID) }
    }

    /// Writes the head.
    pub fn save(self, object: &mut Call<'_>) -> Answer {
        let (front, tail) = (self.marker(self.front), self.marker(self.tail));
        let Self { start, end, state_bytes_max, state, .. } = self;
        let mut bytes = Vec::new();
        let head = Head { start, front, tail, end, state_bytes_max, state };
        put_frame(&mut bytes, HEAD_MAGIC, &head.to_vec());
        if bytes.len() as u64 > start {
            return Err(INVALID);
        }
        object.write(0, bytes.into())?;
        DONE
    }

    pub fn capacity(&self) -> u64 {
        self.end - self.start
    }

    pub fn used_bytes(&self) -> u64 {
        self.tail - self.front
    }

    pub fn free_bytes(&self) -> u64 {
        self.capacity() - self.used_bytes()
    }

    /// The marker after the last entry.
    pub fn end_marker(&self) -> Bytes {
        self.marker_text(self.tail)
    }

    /// How many entries lie before `marker`. They are all read.
    pub fn count_until(&self, object: &Call<'_>, marker: &[u8]) -> Result<u32, Fail> {
        let (end, mut cursor, mut count) = (self.parse(marker)?, self.cursor(b"")?, 0u32);
        while cursor.position < end && cursor.next(object)?.is_some() {
            count = count.saturating_add(1);
        }
        Ok(count)
    }

    /// Appends all entries with one write, or two if they wrap. ENOSPC if they do not fit.
    pub fn push(&mut self, object: &mut Call<'_>, entries: &[Bytes]) -> Result<(), Fail> {
        let mut bytes = Vec::new();
        entries.iter().for_each(|entry| put_frame(&mut bytes, ENTRY_MAGIC, entry));
        let (len, mut bytes) = (bytes.len() as u64, Bytes::from(bytes));
        if len > self.free_bytes() {
            return Err(errno::ENOSPC.into());
        }
        for (offset, len) in self.extents(self.tail, len) {
            object.write(offset, bytes.split_to(len as usize))?;
        }
        self.tail = self.tail.checked_add(len).ok_or(INVALID)?;
        Ok(())
    }

    /// Removes the entries before `marker`, and returns their space to the store.
    pub fn remove_until(&mut self, object: &mut Call<'_>, marker: &[u8]) -> Result<(), Fail> {
        if self.front == self.tail {
            return Ok(());
        }
        let front = self.parse(marker)?;
        for (offset, len) in self.extents(self.front, front - self.front) {
            object.edit(Edit::Zero { offset, len })?;
        }
        self.front = front;
        Ok(())
    }

    /// Reads from `marker` on, or from the front if that is empty.
    pub fn cursor(&self, marker: &[u8]) -> Result<Cursor<'_>, Fail> {
        let from_front = marker.is_empty() || self.front == self.tail;
        let first = if from_front { self.front } else { self.parse(marker)? };
        Ok(Cursor { ring: self, first, position: first, data: Readahead::default() })
    }

    /// The position of a client's marker. EINVAL unless it lies between the front and the tail.
    fn parse(&self, marker: &[u8]) -> Result<u64, Fail> {
        let text = std::str::from_utf8(marker).ok().and_then(|text| text.split_once('/'));
        let marker = text.and_then(|(lap, offset)| {
            Some(Marker { lap: lap.parse().ok()?, offset: offset.parse().ok()? })
        });
        let position = self.position(&marker.ok_or(INVALID)?)?;
        if (self.front..=self.tail).contains(&position) { Ok(position) } else { Err(INVALID) }
    }

    fn position(&self, marker: &Marker) -> Result<u64, Fail> {
        if !(self.start..=self.end).contains(&marker.offset) {
            return Err(INVALID);
        }
        let laps = marker.lap.checked_mul(self.capacity());
        laps.and_then(|laps| laps.checked_add(marker.offset - self.start)).ok_or(INVALID)
    }

    fn marker(&self, position: u64) -> Marker {
        Marker { lap: position / self.capacity(), offset: self.start + position % self.capacity() }
    }

    fn marker_text(&self, position: u64) -> Bytes {
        let Marker { lap, offset } = self.marker(position);
        format!("{lap}/{offset}").into()
    }

    /// The offsets and lengths in the object of `len` bytes at `position`.
    fn extents(&self, position: u64, len: u64) -> impl Iterator<Item = (u64, u64)> + use<> {
        let offset = self.marker(position).offset;
        let before_wrap = len.min(self.end - offset);
        let extents = [(offset, before_wrap), (self.start, len - before_wrap)];
        extents.into_iter().filter(|(_, len)| *len > 0)
    }
}

/// Reads the entries of a queue in order.
pub struct Cursor<'a> {
    ring: &'a Ring,
    first: u64,
    position: u64,
    data: Readahead,
}

impl Cursor<'_> {
    pub fn is_at_end(&self) -> bool {
        self.position == self.ring.tail
    }

    pub fn bytes_read(&self) -> u64 {
        self.position - self.first
    }

    /// The marker of the next entry.
    pub fn marker(&self) -> Bytes {
        self.ring.marker_text(self.position)
    }

    pub fn next(&mut self, object: &Call<'_>) -> Result<Option<Bytes>, Fail> {
        if self.is_at_end() {
            return Ok(None);
        }
        let len = frame_len(&self.take(object, FRAME_BYTES)?, ENTRY_MAGIC)?;
        self.take(object, len).map(Some)
    }

    fn take(&mut self, object: &Call<'_>, len: u64) -> Result<Bytes, Fail> {
        if len > self.ring.tail - self.position {
            return Err(INVALID);
        }
        let mut bytes = Bytes::new();
        for (offset, len) in self.ring.extents(self.position, len) {
            let part = self.data.read(object, offset, len)?.ok_or(INVALID)?;
            bytes = if bytes.is_empty() { part } else { [bytes, part].concat().into() };
        }
        self.position += len;
        Ok(bytes)
    }
}
