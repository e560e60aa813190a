//! Every I/O command, on one path, compared with a model through the other.

use super::path::{IO, Path};
use anyhow::{Context, ensure};
use bytes::Bytes;
use nvmeof::spec::{Command, Fuse, Status, nvm};
use std::ops::Range;

pub const OBJECT_BYTES: usize = 1 << 20;
pub const IMAGE_BYTES: usize = 4 * OBJECT_BYTES;

/// A namespace. Its methods make commands, and take positions in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Namespace {
    pub id: u32,
    pub block: usize,
}

impl Namespace {
    fn command(self, opcode: u8, at: usize, len: usize) -> Command {
        Command::blocks(opcode, self.id, (at / self.block) as u64, (len / self.block) as u32)
    }

    pub fn read(self, at: usize, len: usize) -> (Command, Bytes) {
        (self.command(nvm::READ, at, len).with_data(len, false), Bytes::new())
    }

    pub fn write(self, at: usize, data: &[u8]) -> (Command, Bytes) {
        (self.command(nvm::WRITE, at, data.len()), Bytes::copy_from_slice(data))
    }

    fn compare(self, at: usize, data: &[u8]) -> (Command, Bytes) {
        (self.command(nvm::COMPARE, at, data.len()), Bytes::copy_from_slice(data))
    }

    pub fn deallocate(self, ranges: &[Range<usize>]) -> (Command, Bytes) {
        let mut list = Vec::new();
        for range in ranges {
            list.extend(
                [0, (range.len() / self.block) as u32].map(u32::to_le_bytes).as_flattened(),
            );
            list.extend(((range.start / self.block) as u64).to_le_bytes());
        }
        let command = Command::new(nvm::DATASET_MANAGEMENT, self.id);
        (command.with_dword(10, ranges.len() as u32 - 1).with_dword(11, 1 << 2), list.into())
    }
}

/// Returns bytes that differ for each seed and position, and of which none is zero.
pub fn pattern(seed: usize, len: usize) -> Vec<u8> {
    let unit: Vec<u8> = (0..509).map(|at| ((at * at + 31 * seed) % 255 + 1) as u8).collect();
    unit.repeat(len.div_ceil(unit.len()))[..len].to_vec()
}

/// Runs the commands on an image that holds `model`, and returns what it must hold afterwards.
pub fn run_all(paths: [&Path; 2], namespace: Namespace, model: Vec<u8>) -> anyhow::Result<Vec<u8>> {
    let mut disk = Disk { paths, namespace, model, writes: 0 };
    let (block, object) = (namespace.block, OBJECT_BYTES);
    // In a clone, each of these is the first change of its object.
    disk.zero(object + block..object + 3 * block).context("Write Zeroes")?;
    disk.compare_and_write(2 * object + block).context("Compare and Write")?;
    let range = 3 * object + block..3 * object + 2 * block;
    disk.deallocate(std::slice::from_ref(&range)).context("deallocate")?;
    for _ in 0..2 {
        // The first two fit in a capsule. The others are fetched with R2T, and cross the end of an object.
        for (at, len) in [
            (block, block),
            (8192, 16 << 10),
            (object - 8192, (16 << 10) + block),
            (object + block, 1 << 20),
        ] {
            disk.write(at, len).with_context(|| format!("a write of {len} bytes"))?;
            disk.compare(at, len).with_context(|| format!("Compare of {len} bytes"))?;
        }
        disk.compare_and_write(object - block).context("Compare and Write")?;
        disk.zero(object - block..object + 65536).context("Write Zeroes")?;
        disk.deallocate(&[2 * block..3 * block, 2 * object - block..3 * object + block])
            .context("deallocate")?;
        disk.compare_and_write(2 * object).context("Compare and Write after a deallocation")?;
        disk.paths[0].io((Command::new(nvm::FLUSH, namespace.id), Bytes::new()))?;
        disk.paths.swap(0, 1);
    }
    let beyond = paths[0].start(IO, namespace.read(IMAGE_BYTES - block, 2 * block)).status()?;
    ensure!(beyond == Status::LBA_OUT_OF_RANGE, "a read beyond the end has status {beyond:?}");
    disk.check(0..IMAGE_BYTES)?;
    Ok(disk.model)
}

struct Disk<'a> {
    /// Commands take the first path, and the reads that check them the second.
    paths: [&'a Path; 2],
    namespace: Namespace,
    model: Vec<u8>,
    writes: usize,
}

impl Disk<'_> {
    fn new_data(&mut self, len: usize) -> Vec<u8> {
        self.writes += 1;
        pattern(self.writes, len)
    }

    /// Compares a range and the block on either side of it with the model.
    fn check(&self, range: Range<usize>) -> anyhow::Result<()> {
        let block = self.namespace.block;
        let (start, end) = (range.start.saturating_sub(block), IMAGE_BYTES.min(range.end + block));
        for at in (start..end).step_by(OBJECT_BYTES) {
            let wanted = &self.model[at..end.min(at + OBJECT_BYTES)];
            let found = self.paths[1].io(self.namespace.read(at, wanted.len()))?;
            ensure!(found == wanted, "the {} bytes at {at} differ from the model", wanted.len());
        }
        Ok(())
    }

    fn write(&mut self, at: usize, len: usize) -> anyhow::Result<()> {
        let data = self.new_data(len);
        self.paths[0].io(self.namespace.write(at, &data))?;
        self.model[at..at + len].copy_from_slice(&data);
        self.check(at..at + len)
    }

    fn zero(&mut self, range: Range<usize>) -> anyhow::Result<()> {
        let command = self.namespace.command(nvm::WRITE_ZEROES, range.start, range.len());
        self.paths[0].io((command, Bytes::new()))?;
        self.model[range.clone()].fill(0);
        self.check(range)
    }

    fn deallocate(&mut self, ranges: &[Range<usize>]) -> anyhow::Result<()> {
        self.paths[0].io(self.namespace.deallocate(ranges))?;
        ranges.iter().for_each(|range| self.model[range.clone()].fill(0));
        ranges.iter().try_for_each(|range| self.check(range.clone()))
    }

    /// Returns what the range holds, and a copy that differs in the last bit.
    fn right_and_wrong(&self, at: usize, len: usize) -> [Vec<u8>; 2] {
        let mut both = [(); 2].map(|()| self.model[at..at + len].to_vec());
        both[1][len - 1] ^= 1;
        both
    }

    fn compare(&self, at: usize, len: usize) -> anyhow::Result<()> {
        let [right, wrong] = self.right_and_wrong(at, len);
        self.paths[0].io(self.namespace.compare(at, &right))?;
        let status = self.paths[0].start(IO, self.namespace.compare(at, &wrong)).status()?;
        ensure!(status == Status::COMPARE_FAILURE, "a mismatch has status {status:?}");
        Ok(())
    }

    fn compare_and_write(&mut self, at: usize) -> anyhow::Result<()> {
        let block = self.namespace.block;
        let ([right, wrong], data) = (self.right_and_wrong(at, block), self.new_data(block));
        let mismatch = [Status::COMPARE_FAILURE, Status::FAILED_FUSED];
        for (expected, wanted) in [(wrong, mismatch), (right, [Status::SUCCESS; 2])] {
            let (first, second) =
                (self.namespace.compare(at, &expected), self.namespace.write(at, &data));
            let pair = [
                (first.0.with_fuse(Fuse::First), first.1),
                (second.0.with_fuse(Fuse::Second), second.1),
            ];
            let [first, second] = self.paths[0].start_all(IO, pair);
            let found = [first.status()?, second.status()?];
            ensure!(found == wanted, "the statuses are {found:?} instead of {wanted:?}");
            if wanted != mismatch {
                self.model[at..at + block].copy_from_slice(&data);
            }
            self.check(at..at + block)?;
        }
        Ok(())
    }
}
