//! The defects of a failing drive: blocks that change, cannot be read, or never got their last write.

use super::Disk;
use super::journal::Record;
use crate::chance::Chance;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use types::Instant;
use types::node::BLOCK_SIZE;

const BLOCK: u64 = BLOCK_SIZE as u64;
const PAGE_MAGIC: &[u8] = b"KSpg";
const ROOT_MAGIC: &[u8] = b"KSrl";
const COMPRESSED_ROOT_MAGIC: &[u8] = b"KSrb";
/// The bytes by which a client marks its data.
pub const DATA_MAGIC: &[u8] = b"\xd1\x5c\x0b\x1e";

/// What happens to one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    FlippedBit,
    /// Reads fail for this long.
    UnreadableFor(Duration),
    /// Reads fail until the block is written again.
    Unreadable,
    /// Reads fail even after that.
    Unwritable,
    /// It has the contents from before its last write.
    LostWrite,
    /// The same, and that write has replaced another block.
    MisdirectedWrite,
}

/// The copies of a page or a root that a defect hits. It hits any other block once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Copies {
    One,
    Both,
}

/// What a block holds, by its magic number in docs/formats.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    OnodePage,
    AddressPage,
    OmapPage,
    /// An anchor, a root, or a page of the table log.
    Checkpoint,
    RecordHeader,
    /// The block behind a header, if the record's changes continue there.
    Deltas,
    /// It begins with [`DATA_MAGIC`].
    Data,
    /// Parity, padding, free space and the like.
    Other,
}

impl Kind {
    pub(super) fn of(block: &[u8]) -> Self {
        match (&block[..4], block[8]) {
            (PAGE_MAGIC, 1) => Self::OnodePage,
            (PAGE_MAGIC, 2) => Self::AddressPage,
            (PAGE_MAGIC, 3) => Self::OmapPage,
            (PAGE_MAGIC | ROOT_MAGIC | COMPRESSED_ROOT_MAGIC | b"KSa2", _) => Self::Checkpoint,
            (b"KSr2", _) => Self::RecordHeader,
            (DATA_MAGIC, _) => Self::Data,
            _ => Self::Other,
        }
    }
}

/// A defect that a block turns out to have when it is next read. Most blocks of a device are dead or cached, so
/// defects at random places would hardly ever meet a mount, a repair or the cleaner.
#[derive(Debug, Clone, Copy)]
pub struct Trap {
    pub kind: Kind,
    pub defect: Defect,
    pub copies: Copies,
    /// The number of reads with such a block that succeed first.
    pub spared_reads: u32,
}

/// What a defect has hit, for the checker's count.
#[derive(Debug, Clone)]
pub struct Harm {
    /// The block's intact contents, or `None` for the whole drive.
    pub block: Option<Bytes>,
    /// [`Instant::NEVER`] unless the defect passes.
    pub until: Instant,
    pub description: String,
}

impl Harm {
    pub fn of_whole_drive() -> Self {
        Self { block: None, until: Instant::NEVER, description: String::new() }
    }
}

/// The defects of one drive that its contents do not show.
#[derive(Debug, Clone, Default)]
pub struct Defects {
    /// The time until which each of these blocks is unreadable.
    unreadable: BTreeMap<u64, Instant>,
    /// Those of them that a write does not cure.
    unwritable: BTreeSet<u64>,
    all_unreadable_until: Instant,
    traps: Vec<Trap>,
    /// The number of writes and flushes that succeed before one fails.
    writes_left: Option<u32>,
    /// Where each page was last written, by its ID.
    pages: BTreeMap<[u8; 4], u64>,
    /// The first blocks of the pages and roots of which a defect has hit a copy.
    hit_copies: BTreeSet<Bytes>,
    /// The entries of `unreadable` that a read has met where the journal would continue.
    at_journal_end: BTreeSet<(u64, Instant)>,
    /// The records whose headers have got wrong bytes while a later one confirmed them.
    destroyed: Vec<Record>,
    harms: Vec<Harm>,
    /// Describes the defects that have hit one copy and left the other, so that they must do no harm.
    harmless: Vec<String>,
    /// The contents of each block before its last write. They are kept only for a drive that may fail.
    pub(super) overwritten: Option<BTreeMap<u64, Bytes>>,
}

impl Defects {
    pub(super) fn on_write(&mut self, offset: u64, data: &[u8]) {
        // A drive remaps a bad sector when it is written.
        let range = offset..offset + data.len() as u64;
        self.unreadable
            .extract_if(range.clone(), |at, _| !self.unwritable.contains(at))
            .for_each(drop);
        for at in Vec::from_iter(self.unwritable.range(range).copied()) {
            let block = Bytes::copy_from_slice(&data[(at - offset) as usize..][..BLOCK_SIZE]);
            self.note_harm(block, Instant::NEVER, format!("its bad block at {at:#x} is written"));
        }

        let blocks = data.chunks(BLOCK_SIZE).zip((offset..).step_by(BLOCK_SIZE));
        for (page, offset) in blocks.filter(|(block, _)| block.starts_with(PAGE_MAGIC)) {
            self.pages.insert([page[4], page[5], page[6], page[7]], offset);
        }
    }

    fn note_harm(&mut self, block: Bytes, until: Instant, description: String) {
        if is_stored_twice(&block) && self.hit_copies.insert(block.clone()) {
            self.harmless.push(description + ", in one copy");
        } else {
            self.harms.push(Harm { block: Some(block), until, description });
        }
    }
}

impl Disk {
    /// Prepares the drive for lost and misdirected writes.
    pub fn keep_overwritten_blocks(&mut self) {
        self.defects.overwritten = Some(BTreeMap::new());
    }

    pub fn set_trap(&mut self, trap: Trap) {
        self.defects.traps.push(trap);
    }

    pub fn clear_traps(&mut self) {
        self.defects.traps.clear();
        self.defects.writes_left = None;
    }

    /// Makes the write or flush fail that follows `spared` others.
    pub fn fail_write(&mut self, spared: u32) {
        self.defects.writes_left = Some(spared);
    }

    /// Returns whether the write or flush that ends now fails.
    pub fn fails_write(&mut self) -> bool {
        let left = self.defects.writes_left;
        self.defects.writes_left = left.and_then(|left| left.checked_sub(1));
        left == Some(0)
    }

    /// Flips a bit in the last record with data, whether or not a later one confirms it. The bit
    /// is among these bytes of its block.
    pub fn rot_last_write(&mut self, bytes: Range<usize>, chance: &mut Chance) {
        let Some(record) = self.last_record_with_data() else { return };
        // An earlier flip may have hit the record's length, so the range can be huge.
        let block = chance.within(0..(record.end - record.start) / BLOCK_SIZE as u64);
        let offset = record.start + block * BLOCK_SIZE as u64;
        let bit = chance.within(8 * bytes.start as u64..8 * bytes.end as u64);
        self.note_harm(offset, Instant::NEVER, Defect::FlippedBit);
        self.stable.insert(offset, flip_bit(&self.stable_block(offset), bit));
    }

    /// Returns the harms since the last call.
    pub fn take_harms(&mut self) -> Vec<Harm> {
        std::mem::take(&mut self.defects.harms)
    }

    /// Describes the defects since the last call that must do no harm.
    pub fn take_harmless(&mut self) -> Vec<String> {
        std::mem::take(&mut self.defects.harmless)
    }

    pub fn fail_all_reads(&mut self, now: Instant, duration: Duration) {
        let until = self.defects.all_unreadable_until.max(now + duration);
        self.defects.all_unreadable_until = until;
        let description = format!("all reads fail for {duration:?}");
        self.defects.harms.push(Harm { block: None, until, description });
    }

    /// The blocks of this kind, without the earlier states of pages.
    pub fn blocks_of(&self, kind: Kind) -> impl Iterator<Item = (u64, &Bytes)> {
        let is_current = move |block: &Bytes| {
            let newest = self.defects.pages.get(&block[4..8]).and_then(|at| self.stable.get(at));
            !block.starts_with(PAGE_MAGIC) || newest == Some(block)
        };
        let blocks = self.stable.iter().map(|(offset, block)| (*offset, block));
        blocks.filter(move |(offset, block)| self.kind_at(*offset) == kind && is_current(block))
    }

    /// Springs the traps that a read meets, and returns whether it fails.
    pub fn fails_read(&mut self, now: Instant, range: Range<u64>, chance: &mut Chance) -> bool {
        let mut traps = std::mem::take(&mut self.defects.traps);
        traps.retain_mut(|trap| !self.spring(now, trap, range.clone(), chance));
        self.defects.traps = traps;

        let unreadable = self.defects.unreadable.range(range).filter(|(_, until)| now < **until);
        let unreadable = Vec::from_iter(unreadable.map(|(offset, until)| (*offset, *until)));
        for (offset, until) in &unreadable {
            self.note_harm_to_mount(*offset, *until);
        }
        now < self.defects.all_unreadable_until || !unreadable.is_empty()
    }

    /// An unreadable block stops a mount if the journal would continue there, whatever it held when
    /// it went bad. The store cannot tell that it has not written and acknowledged a record there.
    fn note_harm_to_mount(&mut self, offset: u64, until: Instant) {
        if self.may_continue_journal(offset) && self.defects.at_journal_end.insert((offset, until))
        {
            let description = format!("its journal would continue in the bad block at {offset:#x}");
            self.defects.harms.push(Harm { block: None, until, description });
        }
    }

    fn spring(
        &mut self,
        now: Instant,
        trap: &mut Trap,
        read: Range<u64>,
        chance: &mut Chance,
    ) -> bool {
        let is_aimed_at = |offset: &u64| self.kind_at(*offset) == trap.kind;
        let offsets = Vec::from_iter(read.step_by(BLOCK_SIZE).filter(is_aimed_at));
        if offsets.is_empty() {
            return false;
        }
        if trap.spared_reads > 0 {
            trap.spared_reads -= 1;
            return false;
        }
        self.damage_copies(now, *chance.pick(&offsets), trap.defect, trap.copies, chance)
    }

    /// Gives a block a defect, and perhaps its other copy the same. Returns whether it has hit any.
    pub fn damage_copies(
        &mut self,
        now: Instant,
        offset: u64,
        defect: Defect,
        copies: Copies,
        chance: &mut Chance,
    ) -> bool {
        let block = self.stable_block(offset);
        if copies == Copies::One || !is_stored_twice(&block) {
            return self.damage(now, offset, defect, chance);
        }

        // A page that has been moved without a change has dead copies too.
        let equal = self.stable.iter().filter(|(_, other)| **other == block);
        let mut has_hit = false;
        for offset in Vec::from_iter(equal.map(|(offset, _)| *offset)) {
            has_hit |= self.damage(now, offset, defect, chance);
        }
        has_hit
    }

    /// Gives a block a defect. Returns false, and changes nothing, in the cases that tests/exclusions.md lists.
    pub fn damage(
        &mut self,
        now: Instant,
        offset: u64,
        defect: Defect,
        chance: &mut Chance,
    ) -> bool {
        let intact = self.stable_block(offset);
        let overwritten = self.defects.overwritten.as_ref().and_then(|old| old.get(&offset));
        let older = overwritten.cloned().unwrap_or_else(zeros);
        let changes = match defect {
            Defect::UnreadableFor(duration) => {
                return self.make_unreadable(offset, now + duration, defect);
            }
            Defect::Unreadable => return self.make_unreadable(offset, Instant::NEVER, defect),
            Defect::Unwritable => {
                self.defects.unwritable.extend(self.may_fail(offset).then_some(offset));
                return self.make_unreadable(offset, Instant::NEVER, defect);
            }
            Defect::FlippedBit => vec![(offset, flip_bit(&intact, chance.word()))],
            Defect::LostWrite => vec![(offset, older)],
            Defect::MisdirectedWrite => {
                let index = chance.within(0..self.stable.len() as u64) as usize;
                let target = self.stable.keys().nth(index).expect("the index is in range");
                vec![(offset, older), (*target, intact)]
            }
        };

        let journal_end = self.journal_end();
        let is_detectable = |(offset, wrong): &(u64, Bytes)| {
            self.may_fail(*offset)
                && !journal_end.iter().any(|record| record.contains(offset))
                && *wrong != self.stable_block(*offset)
        };
        if !changes.iter().all(is_detectable) {
            return false;
        }

        for (offset, wrong) in changes {
            self.defects.destroyed.extend(Record::at(offset, &self.stable_block(offset)));
            self.note_harm(offset, Instant::NEVER, defect);
            self.stable.insert(offset, wrong);
        }
        true
    }

    fn make_unreadable(&mut self, offset: u64, until: Instant, defect: Defect) -> bool {
        if !self.may_fail(offset) {
            return false;
        }
        self.note_harm(offset, until, defect);
        let known = self.defects.unreadable.entry(offset).or_insert(until);
        *known = until.max(*known);
        true
    }

    fn may_fail(&self, offset: u64) -> bool {
        !self.superblock_offsets().contains(&offset)
    }

    pub fn stays_unreadable(&self, offset: u64) -> bool {
        self.defects.unreadable.get(&offset) == Some(&Instant::NEVER)
    }

    /// Whether a record that no later one confirms has a block that stays unreadable.
    pub fn has_unreadable_journal_end(&self) -> bool {
        let records = self.journal_end().into_iter();
        let mut bad = records.flat_map(|record| self.defects.unreadable.range(record));
        bad.any(|(_, until)| *until == Instant::NEVER)
    }

    /// Whether a destroyed record is confirmed only by unreadable headers. It then looks like a
    /// torn write.
    pub fn hides_destroyed_record(&self, now: Instant) -> bool {
        let is_readable =
            |offset: &u64| self.defects.unreadable.get(offset).is_none_or(|until| *until <= now);
        self.defects.destroyed.iter().any(|destroyed| {
            let readable = self.stable.iter().filter(|(offset, _)| is_readable(offset));
            let mut records = readable.filter_map(|(offset, block)| Record::at(*offset, block));
            !records.any(|record| record.is_witness_of(destroyed))
        })
    }

    fn note_harm(&mut self, offset: u64, until: Instant, defect: Defect) {
        let block = self.stable_block(offset);
        let description =
            format!("its block at {offset:#x} ({:?}): {defect:?}", self.kind_at(offset));

        // A crash decides whether the block has its old contents or those of a write in flight.
        for block in self.blocks_in_flight(offset).into_iter().chain([block]) {
            self.defects.note_harm(block, until, description.clone());
        }
    }

    fn blocks_in_flight(&self, offset: u64) -> Vec<Bytes> {
        let blocks = self.pending.iter().filter_map(|write| {
            let start = offset.checked_sub(write.offset)? as usize;
            write.data.get(start..start + BLOCK_SIZE).map(|block| write.data.slice_ref(block))
        });
        blocks.collect()
    }

    fn kind_at(&self, offset: u64) -> Kind {
        let before = offset.saturating_sub(BLOCK);
        match Record::at(before, &self.stable_block(before)) {
            Some(record) if record.header_blocks > 1 => Kind::Deltas,
            _ => Kind::of(&self.stable_block(offset)),
        }
    }

    fn stable_block(&self, offset: u64) -> Bytes {
        self.stable.get(&offset).cloned().unwrap_or_else(zeros)
    }
}

/// Whether this is the first block of a page or a root.
fn is_stored_twice(block: &[u8]) -> bool {
    [PAGE_MAGIC, ROOT_MAGIC, COMPRESSED_ROOT_MAGIC].iter().any(|magic| block.starts_with(magic))
}

fn zeros() -> Bytes {
    Bytes::from_static(&[0; BLOCK_SIZE])
}

pub(super) fn flip_bit(block: &[u8], bit: u64) -> Bytes {
    let bit = bit as usize % (block.len() * 8);
    let mut flipped = block.to_vec();
    flipped[bit / 8] ^= 1 << (bit % 8);
    flipped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COPIES: [u64; 2] = [32 * BLOCK, 64 * BLOCK];

    fn with_page() -> Disk {
        let mut page = vec![1; BLOCK_SIZE];
        page[..4].copy_from_slice(PAGE_MAGIC);
        let mut disk = Disk::new(1 << 20);
        COPIES.into_iter().for_each(|offset| disk.write_now(offset, &page));
        disk
    }

    /// Returns the number of harms.
    fn hit(disk: &mut Disk, offset: u64, copies: Copies) -> usize {
        disk.damage_copies(Instant::ZERO, offset, Defect::FlippedBit, copies, &mut Chance::new(1));
        disk.take_harms().len()
    }

    #[test]
    fn a_page_is_harmed_only_once_both_copies_are_hit() {
        let mut disk = with_page();
        assert_eq!(COPIES.map(|offset| hit(&mut disk, offset, Copies::One)), [0, 1]);
        assert_eq!(hit(&mut with_page(), COPIES[1], Copies::Both), 1);
    }
}
