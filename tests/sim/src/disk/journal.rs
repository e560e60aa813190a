//! What a disk's blocks say about the journal of its store. docs/formats.md#record

use super::{Disk, Kind};
use seastore::Superblock;
use std::collections::BTreeMap;
use std::ops::Range;
use types::node::BLOCK_SIZE;

const BLOCK: u64 = BLOCK_SIZE as u64;
/// The most that the journal leaves unused at the end of a segment of up to 2 MiB.
const SKIPPED_MAX: u64 = 64 * BLOCK;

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
        let extent = |r: Record| if r.fills_holes { 0..u64::MAX } else { r.extent };
        unconfirmed.map(extent).collect()
    }

    /// Where the newest record is that has blocks of data. The store must have one shard.
    pub(super) fn last_record_with_data(&self) -> Option<Range<u64>> {
        let records = self.stable.iter().filter_map(|(offset, block)| Record::at(*offset, block));
        let with_data =
            records.filter(|it| it.extent.end - it.extent.start > it.header_blocks * BLOCK);
        with_data.max_by_key(|record| record.sequence).map(|record| record.extent)
    }

    /// Whether a mount has to look here for the header of a record that none confirms. On a
    /// zoned disk the write pointers answer that without a read.
    pub(super) fn may_continue_journal(&self, offset: u64) -> bool {
        let Some(superblock) = self.superblock().ok().filter(|_| self.zones.is_none()) else {
            return false;
        };

        let stable = self.stable.iter().map(|(offset, block)| (*offset, &block[..]));
        let completed = self.pending.iter().filter(|write| write.done);
        let completed = completed.flat_map(|write| {
            let blocks = write.data.as_chunks::<BLOCK_SIZE>().0.iter().map(|block| &block[..]);
            (write.offset..).step_by(BLOCK_SIZE).zip(blocks)
        });
        let records = stable.chain(completed).filter_map(|(at, block)| Record::at(at, block));
        let records = Vec::from_iter(records);

        (0..u64::from(superblock.shards)).any(|shard| {
            let of_shard = || records.iter().filter(move |record| record.shard == shard);
            let confirmed = of_shard().map(|record| record.confirms).max().unwrap_or(0);
            let mut last = of_shard().filter(|record| record.sequence >= confirmed);
            last.any(|record| record.may_be_followed_at(offset, &superblock))
        })
    }
}

/// The header of a record of the journal.
#[derive(Debug, Clone)]
pub(super) struct Record {
    shard: u64,
    sequence: u64,
    /// All records up to this one were durable when it was written.
    confirms: u64,
    /// The blocks of its header and its changes.
    pub header_blocks: u64,
    extent: Range<u64>,
    /// It has more data elsewhere.
    fills_holes: bool,
    /// The segment in which the journal continues after this record's.
    next_segment: u64,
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
        Some(Self {
            shard: field(40, 2),
            sequence: field(8, 8),
            confirms: field(48, 8),
            header_blocks,
            extent: offset..offset + (header_blocks + field(72, 4)) * BLOCK,
            fills_holes: flags & Self::FILLS_HOLES != 0,
            next_segment: field(80, 4),
        })
    }

    pub fn is_witness_of(&self, earlier: &Self) -> bool {
        self.shard == earlier.shard && self.confirms >= earlier.sequence
    }

    fn may_be_followed_at(&self, offset: u64, superblock: &Superblock) -> bool {
        // Two anchors precede the segments of each region.
        let in_region = |offset: u64| {
            offset.wrapping_sub(superblock.region_offset(0) + 2 * BLOCK) % superblock.region_bytes
        };
        let segment_bytes = u64::from(superblock.segment_bytes);
        let used = in_region(self.extent.end - BLOCK) + BLOCK;
        let left = used.next_multiple_of(segment_bytes) - used;

        // Shards lend segments to each other, so the next one may be in any region.
        let is_next_segment = match superblock.shards {
            1 => in_region(offset) == self.next_segment * segment_bytes,
            _ => in_region(offset) % segment_bytes == 0,
        };
        left > 0 && offset == self.extent.end || left <= SKIPPED_MAX && is_next_segment
    }
}

#[cfg(test)]
mod tests {
    use super::super::Defect;
    use super::*;
    use crate::chance::Chance;
    use types::{Fsid, Instant, OsdId};

    /// The offset of a block in a segment of [`formatted`].
    fn at(segment: u64, block: u64) -> u64 {
        (64 << 10) + (segment << 20) + block * BLOCK
    }

    fn formatted() -> Disk {
        let mut disk = Disk::new(26 << 20);
        let params = seastore::MkfsParams {
            cluster: Fsid([1; 16]),
            osd: OsdId(0),
            osd_uuid: Fsid([2; 16]),
            store_uuid: Fsid([3; 16]),
            device_bytes: disk.size(),
            shards: 1,
            zones: None,
        };
        for (offset, blocks) in seastore::mkfs_plan(&params).unwrap() {
            disk.write_now(offset, &blocks);
        }
        disk
    }

    /// Three records of one block, of which the last is at `last`. Each names segment 5 as the
    /// next.
    fn with_journal(last: u64) -> Disk {
        let mut disk = formatted();
        for (sequence, offset) in [(1u64, at(7, 254)), (2, last - BLOCK), (3, last)] {
            let mut header = vec![0; BLOCK_SIZE];
            header[..4].copy_from_slice(b"KSr2");
            for (field, value) in
                [(8, sequence), (32, offset), (48, sequence - 1), (80, 5), (84, 1)]
            {
                header[field..field + 8].copy_from_slice(&value.to_le_bytes());
            }
            disk.write_now(offset, &header);
        }
        disk
    }

    #[test]
    fn a_destroyed_record_is_hidden_while_no_readable_header_confirms_it() {
        let (now, chance) = (Instant::ZERO, &mut Chance::new(1));
        let mut disk = with_journal(at(2, 10));
        assert!(disk.damage(now, at(2, 9), Defect::LostWrite, chance));
        assert!(!disk.hides_destroyed_record(now));

        let a_while = std::time::Duration::from_secs(1);
        assert!(disk.damage(now, at(2, 10), Defect::UnreadableFor(a_while), chance));
        assert!(disk.hides_destroyed_record(now));
        assert!(!disk.hides_destroyed_record(now + a_while));
    }

    /// Whether a read of a bad copy of a page at `bad` is a harm.
    fn is_harm(last: u64, bad: u64) -> bool {
        let mut disk = with_journal(last);
        disk.write_now(bad, &b"KSpg".repeat(BLOCK_SIZE / 4));

        let chance = &mut Chance::new(1);
        assert!(disk.damage(Instant::ZERO, bad, Defect::Unreadable, chance));
        assert!(disk.take_harms().is_empty());
        assert!(disk.fails_read(Instant::ZERO, bad..bad + BLOCK, chance));
        !disk.take_harms().is_empty()
    }

    #[test]
    fn a_bad_copy_of_a_page_is_a_harm_only_where_the_journal_would_continue() {
        assert!(is_harm(at(2, 10), at(2, 11)));
        assert!(!is_harm(at(2, 10), at(2, 12)));
        assert!(!is_harm(at(2, 10), at(7, 255)), "its record has a confirmed successor");

        assert!(!is_harm(at(2, 190), at(5, 0)), "any record fits in the rest of the segment");
        assert!(is_harm(at(2, 191), at(5, 0)));
        assert!(!is_harm(at(2, 191), at(5, 1)));
        assert!(!is_harm(at(2, 255), at(3, 0)), "that is another segment");
    }
}
