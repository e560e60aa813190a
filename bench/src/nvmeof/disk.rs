//! The part of a namespace that one thread uses, and what its blocks must hold.

use crate::content::Content;
use ::nvmeof::spec::{Command, Fields, nvm};
use anyhow::{Context, ensure};
use bytes::Bytes;
use std::ops::Range;

/// Filling and checking use commands of this size, unless the target's limit is lower or the block size is higher.
const PIECE_BYTES: u64 = 128 << 10;

/// Which part a thread gets. Each host has `size` bytes, and divides them among its threads.
#[derive(Debug, Clone, Copy)]
pub struct Share {
    /// `None` for the whole namespace.
    pub size: Option<u64>,
    pub host: u64,
    pub thread: u64,
    pub threads: u64,
}

/// Blocks have the size of the benchmark's commands, and are numbered from the start of the part.
pub struct Disk {
    namespace: u32,
    lba_bytes: u64,
    block_bytes: u64,
    start: u64,
    pub blocks: u64,
    pub piece_blocks: u64,
    content: Content,
}

impl Disk {
    /// `controller` and `identify` are the Identify data of the controller and of the namespace.
    pub fn new(
        controller: &[u8],
        (namespace, identify): (u32, &[u8]),
        block_bytes: u64,
        share: Share,
    ) -> anyhow::Result<Self> {
        ensure!(
            identify.len() == 4096 && identify.u64_at(0) > 0,
            "there is no namespace {namespace}"
        );
        let format = 128 + 4 * usize::from(identify[26] & 0xf | identify[26] >> 1 & 0x30);
        ensure!(
            identify.u16_at(format) == 0,
            "namespace {namespace} has metadata, which is not supported"
        );
        let lba_bytes = 1u64 << identify[format + 2].clamp(9, 32);
        ensure!(
            block_bytes >= lba_bytes,
            "--bs {block_bytes}: the namespace has blocks of {lba_bytes} bytes"
        );
        let transfer_max = match controller[77] {
            0 => u64::MAX,
            exponent => 4096 << exponent.min(32),
        };
        ensure!(
            block_bytes <= transfer_max,
            "--bs {block_bytes}: the target's limit is {transfer_max} bytes"
        );
        let capacity = identify.u64_at(0).saturating_mul(lba_bytes);
        let size = share.size.unwrap_or(capacity) / block_bytes * block_bytes;
        let end = size.checked_mul(share.host + 1).filter(|end| *end <= capacity);
        let end =
            end.with_context(|| format!("--size {size}: the namespace has only {capacity} bytes"))?;
        let blocks = size / block_bytes / share.threads;
        ensure!(blocks > 0, "{size} bytes are less than one block for each thread");
        Ok(Self {
            namespace,
            lba_bytes,
            block_bytes,
            start: end - size + share.thread * blocks * block_bytes,
            blocks,
            piece_blocks: (PIECE_BYTES.min(transfer_max) / block_bytes).max(1),
            content: Content::new(),
        })
    }

    pub fn offset(&self, block: u64) -> u64 {
        self.start + block * self.block_bytes
    }

    pub fn read(&self, blocks: &Range<u64>) -> (Command, Bytes) {
        (self.command(nvm::READ, blocks).with_data(self.len(blocks), false), Bytes::new())
    }

    pub fn write(&self, blocks: &Range<u64>, generation: u64) -> (Command, Bytes) {
        let data = self.content.make(0, self.offset(blocks.start), generation, self.len(blocks));
        (self.command(nvm::WRITE, blocks), data)
    }

    /// Checks that the blocks from `first` on hold the writes of these generations.
    pub fn verify(&self, first: u64, data: &[u8], generations: &[u64]) -> anyhow::Result<()> {
        for ((block, data), wanted) in
            (first..).zip(data.chunks(self.block_bytes as usize)).zip(generations)
        {
            let offset = self.offset(block);
            let found = self.content.generations(0, offset, data);
            ensure!(
                found == Some((*wanted, *wanted)),
                "the data at byte {offset} is not what was written last"
            );
        }
        Ok(())
    }

    pub fn len(&self, blocks: &Range<u64>) -> usize {
        ((blocks.end - blocks.start) * self.block_bytes) as usize
    }

    fn command(&self, opcode: u8, blocks: &Range<u64>) -> Command {
        let count = self.len(blocks) as u64 / self.lba_bytes;
        Command::blocks(
            opcode,
            self.namespace,
            self.offset(blocks.start) / self.lba_bytes,
            count as u32,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A namespace of 1 MiB with LBAs of 4 KiB, on a target that transfers at most 32 KiB.
    fn disk(block_bytes: u64, share: Share) -> anyhow::Result<Disk> {
        let (mut controller, mut namespace) = ([0; 4096], [0; 4096]);
        (controller[77], namespace[1], namespace[130]) = (3, 1, 12);
        Disk::new(&controller, (1, &namespace), block_bytes, share)
    }

    const ALL: Share = Share { size: None, host: 0, thread: 0, threads: 1 };

    #[test]
    fn hosts_and_threads_have_their_own_blocks() {
        let share = Share { size: Some(512 << 10), host: 1, thread: 3, threads: 4 };
        let part = disk(8192, share).unwrap();
        assert_eq!(
            (part.offset(0), part.offset(part.blocks), part.piece_blocks),
            (896 << 10, 1 << 20, 4)
        );
        assert!(disk(8192, Share { host: 2, ..share }).is_err());
        assert!(disk(512, ALL).is_err() && disk(64 << 10, ALL).is_err());
    }

    #[test]
    fn stale_and_misplaced_data_are_found() {
        let disk = disk(4096, ALL).unwrap();
        let (_, data) = disk.write(&(2..4), 7);
        assert!(disk.verify(2, &data, &[7, 7]).is_ok());
        assert!(disk.verify(2, &data, &[7, 8]).is_err() && disk.verify(3, &data, &[7, 7]).is_err());
    }
}
