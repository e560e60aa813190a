//! The flaws of a failing drive, laid over a virtual disk that keeps what was really written.
//!
//! A flaw ends when its block is written again. The record of the reads that have met one tells a test which errors are
//! due.

use crate::common::{BLOCK, Disk, Rng};
use bytes::Bytes;
use seastore::checksum;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use types::Instant;
use types::node::aligned_buf;

#[derive(Clone)]
pub enum Flaw {
    /// Reads fail until this time.
    Unreadable { until: Instant },
    /// Reads return this, without an error.
    Holds(Bytes),
}

/// What happens to a write that the drive reports as done.
#[derive(Clone, Copy)]
pub enum Astray {
    Lost,
    /// It lands at this block instead.
    Misdirected {
        to: u64,
    },
}

#[derive(Clone, Default)]
pub struct Flaws {
    pub blocks: BTreeMap<u64, Flaw>,
    /// All reads fail until this time.
    pub outage_until: Instant,
    /// The fate of the next write, of which it hits at most this many blocks.
    pub next_write: Option<(Astray, u64)>,
    /// The device offsets of the reads that have met a flaw.
    pub bad_reads: BTreeSet<u64>,
    /// The checksums of all wrong contents.
    pub wrong_checksums: BTreeSet<u32>,
    /// Since when the reads of a block have failed.
    pub failing_since: BTreeMap<u64, Instant>,
    /// The blocks that were read last, which the store is likely to need again.
    pub recent: Vec<u64>,
}

pub fn blocks_of(offset: u64, len: usize) -> Range<u64> {
    offset / BLOCK as u64..(offset + len as u64) / BLOCK as u64
}

/// What the disk holds, also beyond a write pointer.
pub fn contents(disk: &Disk, block: u64) -> Bytes {
    let stored = disk.cached.get(&block).or_else(|| disk.blocks.get(&block));
    stored.map_or_else(|| vec![0; BLOCK].into(), |bytes| Bytes::copy_from_slice(bytes))
}

impl Flaws {
    /// Makes a block read as `wrong`, unless that is `right`.
    pub fn spoil(&mut self, block: u64, right: &[u8], wrong: Bytes) {
        if wrong != right {
            self.wrong_checksums.insert(checksum::of(&wrong));
            self.blocks.insert(block, Flaw::Holds(wrong));
        }
    }

    /// Ends all flaws, as if the drive had only misread.
    pub fn heal(&mut self) {
        self.blocks.clear();
        self.next_write = None;
        self.outage_until = Instant::ZERO;
        self.bad_reads.clear();
    }

    /// The time from which only lasting flaws are left.
    pub fn passed_at(&self) -> Instant {
        let ends = self.blocks.values().filter_map(|flaw| match flaw {
            Flaw::Unreadable { until } if *until != Instant::NEVER => Some(*until),
            _ => None,
        });
        ends.fold(self.outage_until, Instant::max)
    }

    /// Returns `None` if the read fails.
    pub fn read(&mut self, disk: &Disk, now: Instant, offset: u64, len: usize) -> Option<Bytes> {
        let (blocks, right) = (blocks_of(offset, len), disk.read(offset, len));
        if self.recent.len() == 256 {
            self.recent.drain(..128);
        }
        self.recent.push(blocks.start);

        let flaws = self.blocks.range(blocks.clone());
        let is_unreadable =
            |flaw: &Flaw| matches!(flaw, Flaw::Unreadable { until } if now < *until);
        if now < self.outage_until || flaws.clone().any(|(_, flaw)| is_unreadable(flaw)) {
            self.bad_reads.insert(offset);
            blocks.for_each(|block| _ = self.failing_since.entry(block).or_insert(now));
            return None;
        }
        self.failing_since.extract_if(blocks.clone(), |_, _| true).for_each(drop);
        if flaws.clone().next().is_none() {
            return Some(right);
        }

        let mut bytes = aligned_buf(len);
        bytes.extend_from_slice(&right);
        for (block, flaw) in flaws {
            if let Flaw::Holds(wrong) = flaw {
                bytes[(block - blocks.start) as usize * BLOCK..][..BLOCK].copy_from_slice(wrong);
                self.bad_reads.insert(offset);
            }
        }
        Some(bytes.freeze())
    }

    /// Call it before the disk takes the write.
    pub fn on_write(&mut self, disk: &Disk, offset: u64, buf: &[u8]) {
        let blocks = blocks_of(offset, buf.len());
        self.blocks.extract_if(blocks.clone(), |_, _| true).for_each(drop);
        let Some((astray, most)) = self.next_write.take() else { return };

        let count = most.min(blocks.end - blocks.start);
        let skipped = Rng(offset).below(blocks.end - blocks.start - count + 1);
        for index in skipped..skipped + count {
            let block = blocks.start + index;
            let written = &buf[index as usize * BLOCK..][..BLOCK];
            self.spoil(block, written, contents(disk, block));
            if let Astray::Misdirected { to } = astray
                && !blocks.contains(&(to + index))
            {
                let wrong = Bytes::copy_from_slice(written);
                self.spoil(to + index, &contents(disk, to + index), wrong);
            }
        }
    }

    /// Ends the flaws of the blocks that a power cut has changed.
    pub fn on_power_cut(&mut self, before: &Disk, after: &Disk) {
        self.blocks.retain(|block, _| contents(before, *block) == contents(after, *block));
    }
}
