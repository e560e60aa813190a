//! The buffer that a node has lent for a receive, divided among the RDMA READs that fill it.
//!
//! Each read gets a *part*, which is a `BytesMut` of its own. So two reads never overlap, and a part keeps the memory
//! allocated even if the connection and the rest of the buffer are dropped while the device still writes.

use super::verbs::Registered;
use bytes::BytesMut;
use std::ops::Range;
use std::rc::Rc;

/// After this many bytes no read starts until the node has had its buffer back. The node must see that a peer is alive,
/// also during a very large frame.
const HELD_BYTES_MAX: usize = 4 << 20;

/// The registration of the buffer's memory, which is looked up on first use.
enum Memory {
    Unasked,
    /// `None` if the memory cannot be registered, and so gets no reads.
    Known(Option<Rc<Registered>>),
}

/// A lent buffer. The fields are dropped in this order, so that the registration ends before the memory can be freed.
pub struct Room {
    memory: Memory,
    /// The bytes that are complete, including those that the node had in the buffer. It has no spare capacity while
    /// parts are out.
    buf: BytesMut,
    /// The spare capacity behind the parts that are out.
    rest: Option<BytesMut>,
    /// The number of parts that are out.
    out: u32,
    /// The bytes that have arrived or are in flight since the buffer was lent.
    taken: usize,
}

impl Room {
    pub fn new(buf: BytesMut) -> Self {
        Self { buf, rest: None, out: 0, taken: 0, memory: Memory::Unasked }
    }

    /// Returns the addresses of the buffer's memory.
    fn range(&self) -> Range<usize> {
        let start = self.buf.as_ptr() as usize;
        start..start + self.buf.capacity()
    }

    /// Returns the registration of the memory. `register` is called once, which must be before the first part is cut.
    pub fn memory(
        &mut self,
        register: impl FnOnce(Range<usize>) -> Option<Rc<Registered>>,
    ) -> Option<&Rc<Registered>> {
        if let Memory::Unasked = self.memory {
            self.memory = Memory::Known(register(self.range()));
        }
        match &self.memory {
            Memory::Known(memory) => memory.as_ref(),
            Memory::Unasked => None,
        }
    }

    /// Returns how many bytes further reads may bring, or `None` if the node must get the buffer first.
    pub fn for_reads(&self) -> Option<usize> {
        (self.taken < HELD_BYTES_MAX).then(|| self.spare())
    }

    fn spare(&self) -> usize {
        match &self.rest {
            Some(rest) => rest.capacity(),
            None => self.buf.capacity() - self.buf.len(),
        }
    }

    /// Cuts off the next `bytes` of spare capacity as the target of a read.
    ///
    /// # Panics
    /// If the capacity is less.
    pub fn cut(&mut self, bytes: usize) -> BytesMut {
        let mut part = match self.rest.take() {
            Some(rest) => rest,
            None => self.buf.split_off(self.buf.len()),
        };
        self.rest = Some(part.split_off(bytes));
        self.out += 1;
        self.taken += bytes;
        part
    }

    /// Appends the oldest part, which its read has filled. No byte is copied.
    ///
    /// # Panics
    /// If it is another part, or is not full.
    pub fn join(&mut self, part: BytesMut) {
        let end = self.buf.as_ptr() as usize + self.buf.len();
        assert!(part.as_ptr() as usize == end, "parts are filled in order");
        assert!(part.len() == part.capacity(), "a part is filled whole");
        self.buf.unsplit(part);
        self.out -= 1;
        if self.out == 0
            && let Some(rest) = self.rest.take()
        {
            self.buf.unsplit(rest);
        }
    }

    /// Appends as much of `bytes` as fits, and returns that length. Nothing fits while parts are out.
    pub fn copy(&mut self, bytes: &[u8]) -> usize {
        let n = bytes.len().min(self.buf.capacity() - self.buf.len());
        self.buf.extend_from_slice(&bytes[..n]);
        self.taken += n;
        n
    }

    /// Whether the buffer is empty and smaller than `wanted`. The driver may then replace it with one of its own.
    pub fn is_left_to_us(&self, wanted: usize) -> bool {
        self.out == 0 && self.buf.is_empty() && self.buf.capacity() < wanted
    }

    /// Whether the buffer can return to the node: it has gained bytes, and no part is out.
    pub fn is_ready(&self) -> bool {
        self.out == 0 && self.taken > 0
    }

    /// Returns the buffer with the bytes that have arrived.
    ///
    /// # Panics
    /// If a part is out.
    pub fn into_buf(self) -> BytesMut {
        assert!(self.out == 0, "a read is under way into the buffer");
        self.buf
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(mut part: BytesMut, byte: u8) -> BytesMut {
        let at = part.as_ptr();
        part.resize(part.capacity(), byte);
        assert_eq!(part.as_ptr(), at, "where the device writes");
        part
    }

    #[test]
    fn parts_come_together_where_they_were_cut() {
        for head in [0, 1, 100] {
            let mut buf = BytesMut::with_capacity(1000);
            buf.resize(head, 9);
            drop(buf.split_off(900));
            let (at, capacity) = (buf.as_ptr(), buf.capacity());
            let mut room = Room::new(buf);
            assert!(!room.is_ready());
            let (a, b) = (room.cut(300), room.cut(200));
            assert_eq!(room.for_reads(), Some(capacity - head - 500));
            assert_eq!(room.copy(b"too early"), 0);
            room.join(filled(a, 1));
            assert!(!room.is_ready() && !room.is_left_to_us(2000));
            let c = room.cut(100);
            room.join(filled(b, 2));
            room.join(filled(c, 3));
            assert_eq!(room.copy(&[4; 1000]), capacity - head - 600);
            assert!(room.is_ready());
            let buf = room.into_buf();
            assert_eq!((buf.as_ptr(), buf.capacity()), (at, capacity));
            let whole: Vec<u8> = [(head, 9), (300, 1), (200, 2), (100, 3), (300 - head, 4)]
                .iter()
                .flat_map(|(n, byte)| vec![*byte; *n])
                .collect();
            assert!(buf == whole[..]);
        }
    }

    #[test]
    fn a_part_outlives_the_buffer() {
        let mut buf = BytesMut::with_capacity(1000);
        buf.resize(10, 9);
        let mut handle = buf.split_to(0);
        let mut room = Room::new(buf);
        let part = room.cut(300);
        drop(room);
        assert!(!handle.try_reclaim(1000), "a device may write there");
        drop(filled(part, 1));
        assert!(handle.try_reclaim(1000));
    }

    #[test]
    fn the_node_hears_of_a_large_frame_now_and_then() {
        let mut room = Room::new(BytesMut::with_capacity(3 * HELD_BYTES_MAX));
        let first = room.cut(HELD_BYTES_MAX - 1);
        assert!(room.for_reads().is_some());
        let second = room.cut(1);
        assert_eq!(room.for_reads(), None);
        [first, second].into_iter().for_each(|part| room.join(filled(part, 1)));
        let mut room = Room::new(room.into_buf());
        assert_eq!(room.for_reads(), Some(2 * HELD_BYTES_MAX));
        room.cut(1);
    }

    #[test]
    #[should_panic(expected = "in order")]
    fn a_later_part_is_not_taken_for_the_oldest() {
        let mut room = Room::new(BytesMut::with_capacity(100));
        let (_first, second) = (room.cut(10), room.cut(10));
        room.join(filled(second, 1));
    }
}
