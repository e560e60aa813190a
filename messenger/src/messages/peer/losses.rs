//! What the sender of a push says about the parts of its object that it cannot read.

use super::{Chunk, VERSION, VERSION_LOST, VERSION_LOST_VALUES};
use bytes::Bytes;
use types::enc::{Decode, Encode};

/// A large xattr value, omap value or omap header that the sender of a [`Chunk`] cannot read.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LostValue {
    /// 1 for an xattr, 2 for the omap header, 3 for an omap value.
    pub kind: u8,
    pub name: Bytes,
    pub len: u32,
    /// Those that its blocks should have, by which the receiver recognises a good copy.
    pub checksums: Vec<u32>,
}

impl Chunk {
    /// Whether it names data or values that its sender cannot read.
    pub fn has_losses(&self) -> bool {
        !self.lost.is_empty() || !self.lost_values.is_empty()
    }

    /// The oldest version of its message that can say all of it.
    pub(super) fn version(&self) -> u16 {
        match (&self.lost_values[..], &self.lost[..]) {
            ([], []) => VERSION,
            ([], _) => VERSION_LOST,
            _ => VERSION_LOST_VALUES,
        }
    }
}
