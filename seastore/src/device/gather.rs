//! A read whose bytes lie in several parts of the device. The parts are read one after another and joined.

use bytes::Bytes;

pub(crate) struct Gather {
    /// The device offset of each part. All but the last have `part_bytes`.
    offsets: Vec<u64>,
    part_bytes: usize,
    len: usize,
    joined: Vec<u8>,
}

impl Gather {
    pub fn new(offsets: Vec<u64>, part_bytes: usize, len: usize) -> Self {
        Self { offsets, part_bytes, len, joined: Vec::with_capacity(len) }
    }

    /// The device offset and the length of the next part, unless all have been read.
    pub(super) fn next_part(&self) -> Option<(u64, usize)> {
        let (done, left) = (self.joined.len() / self.part_bytes, self.len - self.joined.len());
        (left > 0).then(|| (self.offsets[done], left.min(self.part_bytes)))
    }

    pub(super) fn push(&mut self, part: &[u8]) {
        self.joined.extend_from_slice(part);
    }

    pub(super) fn into_bytes(self) -> Bytes {
        self.joined.into()
    }
}
