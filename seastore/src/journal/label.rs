//! A label is the block before data that was written to a [hole](crate::holes). docs/formats.md#label
//!
//! The record that first wrote those places names other logical addresses, so the cleaner needs the label to find the
//! blocks. Nothing else reads it.

use crate::journal::record::Location;
use types::hash::crc32c;
use types::node::BLOCK_SIZE;

const MAGIC: &[u8; 4] = b"KSl1";
const LABEL_BYTES: usize = 46;

/// The `blocks` blocks after the label were written for the logical addresses from `laddr` on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Label {
    pub laddr: u64,
    pub blocks: u32,
}

impl Label {
    /// Returns the whole block. Like a record's header it names its own place, so a copy in a client's data is no label.
    pub fn encode(&self, location: &Location) -> Vec<u8> {
        let mut block = Vec::with_capacity(BLOCK_SIZE);
        block.extend(MAGIC);
        block.extend(self.laddr.to_le_bytes());
        block.extend(self.blocks.to_le_bytes());
        block.extend(location.store.0);
        block.extend(location.device_offset.to_le_bytes());
        block.extend(location.shard.to_le_bytes());
        block.extend(crc32c(!0, &block).to_le_bytes());
        block.resize(BLOCK_SIZE, 0);
        block
    }

    /// Returns `None` unless `block` is an intact label of the place that `location` returns.
    pub fn decode(block: &[u8], location: impl FnOnce() -> Location) -> Option<Self> {
        let (laddr, rest) = block.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (laddr, blocks) =
            (u64::from_le_bytes(*laddr), u32::from_le_bytes(*rest.first_chunk()?));
        let label = Self { laddr, blocks };
        block.starts_with(&label.encode(&location())[..LABEL_BYTES]).then_some(label)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Fsid;

    #[test]
    fn a_label_counts_only_intact_and_at_its_own_place() {
        let location = Location { store: Fsid([7; 16]), shard: 3, device_offset: 5 << 20 };
        let label = Label { laddr: 1 << 33, blocks: 510 };
        let block = label.encode(&location);
        assert_eq!(Label::decode(&block, || location), Some(label));
        assert_eq!(Label::decode(&block, || Location { device_offset: 0, ..location }), None);
        for bit in 0..8 * LABEL_BYTES {
            let mut rotten = block.clone();
            rotten[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Label::decode(&rotten, || location), None, "bit {bit}");
        }
    }
}
