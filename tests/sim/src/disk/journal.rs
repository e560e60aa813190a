//! What a disk's blocks say about the journal of its store. docs/formats.md#record

use super::{Disk, Kind};
use std::collections::BTreeMap;
use std::ops::Range;
use types::node::BLOCK_SIZE;

const BLOCK: u64 = BLOCK_SIZE as u64;

impl Disk {
    /// Where the records are that no later one confirms. Wrong bytes in them cannot be told from a power cut.
    pub fn journal_end(&self) -> Vec<Range<u64>> {
        let records = self.stable.iter().filter_map(|(offset, block)| Record::at(*offset, block));
        let records = Vec::from_iter(records);
        let mut confirmed = BTreeMap::<u64, u64>::new();
        for record in &records {
            let newest = confirmed.entry(record.shard).or_default();
            *newest = record.confirms.max(*newest);
        }

        let unconfirmed = records.into_iter().filter(|r| r.sequence > confirmed[&r.shard]);
        unconfirmed.map(|record| record.extent).collect()
    }
}

/// The header of a record of the journal.
pub(super) struct Record {
    shard: u64,
    sequence: u64,
    /// All records up to this one were durable when it was written.
    confirms: u64,
    /// The blocks of its header and its changes.
    pub header_blocks: u64,
    /// The whole device, if it has data in holes.
    extent: Range<u64>,
}

impl Record {
    const OF_CLEANER: u64 = 8;
    const FILLS_HOLES: u64 = 32;

    pub fn at(offset: u64, block: &[u8]) -> Option<Self> {
        let field = |at: usize, len: usize| {
            block[at..at + len].iter().rfold(0, |value, byte| value << 8 | u64::from(*byte))
        };
        let flags = field(42, 2);
        let is_header = Kind::of(block) == Kind::RecordHeader && field(32, 8) == offset;
        if !is_header || flags & Self::OF_CLEANER != 0 {
            return None;
        }

        let header_blocks = field(84, 4);
        let extent = match flags & Self::FILLS_HOLES {
            0 => offset..offset + (header_blocks + field(72, 4)) * BLOCK,
            _ => 0..u64::MAX,
        };
        Some(Self {
            shard: field(40, 2),
            sequence: field(8, 8),
            confirms: field(48, 8),
            header_blocks,
            extent,
        })
    }
}
