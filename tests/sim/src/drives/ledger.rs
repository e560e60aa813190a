//! The count that decides whether an error or a loss is allowed: how many OSDs may lack a block, against how many the
//! pool tolerates.

use super::contents::Address;
use crate::disk::Harm;
use std::ops::Range;
use std::time::Duration;
use types::Instant;
use types::node::BLOCK_SIZE;

/// The most blocks of an object.
pub const BLOCKS_MAX: usize = 32;

/// A copy gives way only after a verdict on a bad block, for which writes wait at least this long.
const GIVES_WAY_AFTER: Duration = Duration::from_secs(3);

/// A set of OSDs, with one bit for each.
type Osds = u32;

/// The OSDs that something has happened to, for each block of an object.
type ByBlock = [Osds; BLOCKS_MAX];

fn union(sets: &[Osds]) -> Osds {
    sets.iter().fold(0, |all, set| all | set)
}

fn blocks_of(bytes: &Range<usize>) -> Range<usize> {
    bytes.start / BLOCK_SIZE..bytes.end.div_ceil(BLOCK_SIZE).min(BLOCKS_MAX)
}

/// The stripes of an erasure-coded pool.
#[derive(Debug, Clone, Copy)]
pub struct Stripes {
    pub blocks: usize,
    pub data_chunks: usize,
}

impl Stripes {
    /// The sets of blocks that are decoded together. The length of an object's last stripe
    /// decides that of its chunks, so there are rows for each length.
    fn rows(self) -> impl Iterator<Item = impl Iterator<Item = usize>> {
        let Self { blocks, data_chunks } = self;
        let spans = 1..=blocks.div_ceil(data_chunks);
        let starts = (0..BLOCKS_MAX).step_by(blocks);
        starts.flat_map(move |start| {
            spans.clone().flat_map(move |span| {
                let end = (start + blocks.min(span * data_chunks)).min(BLOCKS_MAX);
                (start..start + span).map(move |first| (first..end).step_by(span))
            })
        })
    }
}

/// What a pool's redundancy is made of.
#[derive(Debug, Clone, Copy)]
pub struct Redundancy {
    /// The number of OSDs that may lack a block.
    pub tolerance: u32,
    /// `None` for a replicated pool.
    pub stripes: Option<Stripes>,
    /// An OSD that has missed a write still counts for the other blocks of that object.
    pub uses_outdated_copies: bool,
}

/// A write that has run, or may have.
#[derive(Debug, Clone)]
pub struct Write {
    pub object: usize,
    pub bytes: Range<usize>,
    pub began: Instant,
}

/// The OSDs whose drives are harmed.
#[derive(Debug, Clone)]
struct Harmed {
    /// In a block that is not known to be data, so that any object may depend on it.
    anywhere: Osds,
    by_object: Vec<ByBlock>,
}

impl Harmed {
    fn none(objects: usize) -> Self {
        Self { anywhere: 0, by_object: vec![ByBlock::default(); objects] }
    }

    fn add(&mut self, osds: Osds, address: Option<Address>) {
        let block = address.and_then(|at| self.by_object.get_mut(at.object)?.get_mut(at.block));
        *block.unwrap_or(&mut self.anywhere) |= osds;
    }

    fn osds(&self) -> Osds {
        self.by_object.iter().fold(self.anywhere, |all, blocks| all | union(blocks))
    }
}

#[derive(Debug)]
pub struct Ledger {
    redundancy: Redundancy,
    lasting: Harmed,
    /// The harms that pass, and the lasting ones too.
    current: Harmed,
    passing_until: Instant,
    /// When the last lasting harm was seen.
    harmed_at: Instant,
    /// The OSDs that have been down, hung or outside an acting set since all PGs were last clean.
    absent: Osds,
    /// The OSDs that were absent at a write since then.
    missed: Vec<ByBlock>,
    /// The OSDs whose drives the operator has replaced without draining them.
    destroyed: Osds,
    /// The objects that have at some time had a block that too many OSDs lacked permanently.
    may_be_lost: Vec<bool>,
}

impl Ledger {
    pub fn new(redundancy: Redundancy, objects: usize) -> Self {
        Self {
            redundancy,
            lasting: Harmed::none(objects),
            current: Harmed::none(objects),
            passing_until: Instant::ZERO,
            harmed_at: Instant::ZERO,
            absent: 0,
            missed: vec![ByBlock::default(); objects],
            destroyed: 0,
            may_be_lost: vec![false; objects],
        }
    }

    pub fn on_harm(&mut self, now: Instant, osd: u32, harm: &Harm) {
        let address = harm.block.as_deref().and_then(Address::named_by);
        self.current.add(1 << osd, address);
        if harm.until == Instant::NEVER {
            self.lasting.add(1 << osd, address);
            self.harmed_at = now;
            match address.filter(|at| at.object < self.missed.len() && at.block < BLOCKS_MAX) {
                Some(at) => self.count_blocks(at.object, at.block..at.block + 1),
                None => (0..self.missed.len()).for_each(|object| self.count(object)),
            }
        } else {
            self.passing_until = self.passing_until.max(harm.until);
        }
    }

    pub fn on_absence(&mut self, osd: u32) {
        self.absent |= 1 << osd;
    }

    /// A write to a block that was bad before allows no loss: it either replaces the whole block,
    /// or needs the rest of it. But where too many drives are harmed, the copy with the write may
    /// give way to one without it, and then has neither the new block nor the old one.
    pub fn on_write(&mut self, now: Instant, write: &Write) {
        let blocks = match self.redundancy.uses_outdated_copies {
            true => blocks_of(&write.bytes),
            false => 0..BLOCKS_MAX,
        };
        let harmed = self.lasting.osds();
        let may_give_way =
            harmed.count_ones() > self.redundancy.tolerance && now >= write.began + GIVES_WAY_AFTER;
        let lacking = self.absent | if may_give_way { harmed } else { 0 };
        self.missed[write.object][blocks].iter_mut().for_each(|missed| *missed |= lacking);
        if self.lasting.anywhere != 0 || self.harmed_at > write.began || may_give_way {
            self.count(write.object);
        }
    }

    /// The operator gives up what only this OSD has.
    pub fn on_destroyed(&mut self, now: Instant, osd: u32) {
        self.destroyed |= 1 << osd;
        self.on_harm(now, osd, &Harm::of_whole_drive());
    }

    /// All PGs are clean, so all OSDs have all writes.
    pub fn on_clean(&mut self) {
        self.missed.fill(ByBlock::default());
        self.absent = 0;
    }

    /// The faults that pass have ended long enough ago, and excuse nothing from now on.
    pub fn forget_passing_faults(&mut self) {
        self.current = self.lasting.clone();
        self.absent = 0;
    }

    /// All PGs are repaired and all objects have been read, so only drives that are still in use count from now on.
    pub fn forget_replaced(&mut self, osd: u32) {
        let blocks = self.lasting.by_object.iter_mut().flatten();
        let sets = blocks.chain([&mut self.lasting.anywhere, &mut self.destroyed]);
        sets.for_each(|set| *set &= !(1 << osd));
        self.current = self.lasting.clone();

        self.may_be_lost.fill(false);
        (0..self.missed.len()).for_each(|object| self.count(object));
    }

    fn count(&mut self, object: usize) {
        self.count_blocks(object, 0..BLOCKS_MAX);
    }

    fn count_blocks(&mut self, object: usize, blocks: Range<usize>) {
        // A block is decoded from others, which an absent OSD may have missed.
        let blocks = if self.redundancy.stripes.is_some() { 0..BLOCKS_MAX } else { blocks };
        self.may_be_lost[object] |= self.exceeds_tolerance(&self.lasting, 0, object, blocks);
    }

    fn exceeds_tolerance(
        &self,
        harmed: &Harmed,
        absent: Osds,
        object: usize,
        blocks: Range<usize>,
    ) -> bool {
        let is_too_many = |osds: Osds| osds.count_ones() > self.redundancy.tolerance;
        let in_object = &harmed.by_object[object];
        let missed = &self.missed[object];
        let outdated = if self.redundancy.uses_outdated_copies { 0 } else { union(missed) };
        let mut rows = self.redundancy.stripes.into_iter().flat_map(Stripes::rows);
        let has_lost_row = rows.any(|row| {
            let in_row = row.fold(harmed.anywhere, |all, block| all | in_object[block]);
            in_row != 0 && is_too_many(in_row | absent | outdated)
        });

        has_lost_row
            || blocks.into_iter().any(|block| {
                let in_block = harmed.anywhere | in_object[block];
                in_block != 0 && is_too_many(in_block | absent | missed[block])
            })
    }

    /// Whether a request for these bytes may fail now.
    pub fn allows_error(&self, object: usize, bytes: &Range<usize>) -> bool {
        // A copy that has lost a page goes on serving unless its PG has `min_size` others, which are all but one.
        let is_below_min_size = (self.current.anywhere | self.absent).count_ones() > 1;
        self.may_be_lost[object]
            || (self.current.anywhere != 0 && is_below_min_size)
            || self.exceeds_tolerance(&self.current, self.absent, object, blocks_of(bytes))
    }

    /// Whether the object may be unfound, or unreadable after a repair.
    pub fn allows_loss(&self, object: usize) -> bool {
        self.may_be_lost[object]
    }

    pub fn allows_any_loss(&self) -> bool {
        self.may_be_lost.contains(&true)
    }

    /// Whether all OSDs that had one of the object's writes may be destroyed. Nothing then knows of that write.
    pub fn allows_silent_loss(&self, object: usize) -> bool {
        let lacking = self.destroyed | union(&self.missed[object]);
        self.destroyed != 0 && lacking.count_ones() > self.redundancy.tolerance
    }

    /// Whether an OSD has this block, and lacks a later write to another block of its object.
    pub fn is_in_outdated_copy(&self, at: Address) -> bool {
        let missed = self.missed.get(at.object);
        missed.is_some_and(|missed| union(missed) != 0 && missed.get(at.block) == Some(&0))
    }

    pub fn has_lasting_harm(&self, osd: u32) -> bool {
        self.lasting.osds() & 1 << osd != 0
    }

    /// Whether a drive has a lasting harm to anything but a client's data.
    pub fn has_harmed_store(&self) -> bool {
        self.lasting.anywhere != 0
    }

    pub fn has_any_lasting_harm(&self) -> bool {
        self.lasting.osds() != 0
    }

    pub fn passing_until(&self) -> Instant {
        self.passing_until
    }
}

#[cfg(test)]
mod tests {
    use super::super::contents::data;
    use super::*;

    const ALL: Range<usize> = 0..usize::MAX;
    const NOW: Instant = Instant(1);

    fn two_replicas() -> Ledger {
        Ledger::new(Redundancy { tolerance: 1, stripes: None, uses_outdated_copies: true }, 2)
    }

    fn bytes_of(block: usize) -> Range<usize> {
        block * BLOCK_SIZE..(block + 1) * BLOCK_SIZE
    }

    /// A harm to a block of object 0.
    fn harm(block: usize, until: Instant) -> Harm {
        Harm { block: Some(data(0, bytes_of(block), 1).into()), until, description: String::new() }
    }

    #[test]
    fn only_the_same_block_on_too_many_drives_may_be_lost() {
        let mut ledger = two_replicas();
        ledger.on_harm(NOW, 0, &harm(0, Instant::NEVER));
        ledger.on_harm(NOW, 1, &harm(1, Instant::NEVER));
        assert!(!ledger.allows_error(0, &ALL));

        ledger.on_harm(NOW, 1, &harm(0, Instant::NEVER));
        assert!(ledger.allows_loss(0) && !ledger.allows_silent_loss(0));
        assert!(!ledger.allows_error(1, &ALL));
    }

    #[test]
    fn only_blocks_of_one_row_count_together() {
        let stripes = Some(Stripes { blocks: 4, data_chunks: 2 });
        for (other, allows_loss) in [(1, true), (2, true), (3, false), (4, false)] {
            let redundancy = Redundancy { tolerance: 1, stripes, uses_outdated_copies: true };
            let mut ledger = Ledger::new(redundancy, 1);
            ledger.on_harm(NOW, 0, &harm(0, Instant::NEVER));
            ledger.on_harm(NOW, 1, &harm(other, Instant::NEVER));
            assert_eq!(ledger.allows_loss(0), allows_loss, "block {other}");
        }
    }

    #[test]
    fn a_write_to_a_bad_block_allows_a_loss_only_if_it_began_before_the_harm() {
        for (began, allows_loss) in [(NOW, false), (Instant::ZERO, true)] {
            let mut ledger = two_replicas();
            ledger.on_harm(NOW, 0, &harm(0, Instant::NEVER));
            ledger.on_absence(1);
            ledger.on_write(NOW, &Write { object: 0, bytes: 0..512, began });
            assert_eq!(ledger.allows_loss(0), allows_loss);
        }
    }

    #[test]
    fn faults_that_pass_allow_errors_and_no_loss() {
        let mut ledger = two_replicas();
        (0..2).for_each(|osd| ledger.on_harm(NOW, osd, &harm(0, Instant::ZERO)));
        assert!(ledger.allows_error(0, &ALL) && !ledger.allows_any_loss());

        ledger.forget_passing_faults();
        assert!(!ledger.allows_error(0, &ALL));
    }

    #[test]
    fn an_absent_osd_counts_for_the_blocks_that_were_not_written_meanwhile() {
        let mut ledger = two_replicas();
        ledger.on_absence(1);
        ledger.on_write(NOW, &Write { object: 0, bytes: bytes_of(1), began: NOW });
        ledger.on_harm(NOW, 0, &harm(0, Instant::NEVER));
        assert!(ledger.allows_error(0, &ALL) && !ledger.allows_loss(0));

        ledger.on_harm(NOW, 0, &harm(1, Instant::NEVER));
        assert!(ledger.allows_loss(0));
    }
}
