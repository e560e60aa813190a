//! Requests to a device: contents, short transfers and errors.

use super::{Driver, Remote, on_every_driver, pattern};
use crate::device::Device;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tempfile::NamedTempFile;
use types::node::{BLOCK_SIZE, Effect, Heap, Input, IoError, IoId, WriteMemory};

pub const BLOCK: u64 = BLOCK_SIZE as u64;
const IO: IoId = IoId(1);

pub fn blocks(seed: usize, count: usize) -> Bytes {
    Heap.join(&[&pattern(seed, count * BLOCK_SIZE)])
}

/// A file of `count` blocks of pattern 0.
pub fn file(count: usize) -> NamedTempFile {
    let file = NamedTempFile::with_prefix("kermes-contract").unwrap();
    std::fs::write(&file, blocks(0, count)).unwrap();
    file
}

impl Remote {
    pub fn on(driver: Driver, path: &Path) -> Self {
        Self::start(driver, Some(Device::open(path).unwrap()))
    }

    pub fn read(&self, offset: u64, len: usize) -> Result<Bytes, IoError> {
        self.perform([Effect::Read { io: IO, offset, len }]);
        let Input::ReadDone { io: IO, result } = self.input() else { panic!("another input") };
        result
    }

    pub fn write(&self, offset: u64, buf: Bytes, durable: bool) -> Result<(), IoError> {
        self.perform([Effect::Write { io: IO, offset, buf, durable }]);
        let Input::WriteDone { io: IO, result } = self.input() else { panic!("another input") };
        result
    }

    pub fn flush(&self) {
        self.perform([Effect::Flush { io: IO }]);
        assert!(matches!(self.input(), Input::FlushDone { io: IO, result: Ok(()) }));
    }

    /// Discards the second of three blocks of pattern 0, which then reads as zeros.
    pub fn check_discard(&self) {
        self.perform([Effect::Discard { io: IO, offset: BLOCK, len: BLOCK }]);
        assert!(matches!(self.input(), Input::DiscardDone { io: IO, result: Ok(()) }));
        let mut expected = blocks(0, 3).to_vec();
        expected[BLOCK_SIZE..2 * BLOCK_SIZE].fill(0);
        assert!(self.read(0, expected.len()).unwrap() == expected);
    }

    /// Reads across the end of a device of `size` bytes.
    pub fn check_short_reads(&self, size: u64) {
        let wanted = 2 * BLOCK_SIZE;
        assert_eq!(
            self.read(size - BLOCK, wanted),
            Err(IoError::Short { wanted, got: BLOCK_SIZE })
        );
        assert_eq!(self.read(size, wanted), Err(IoError::Short { wanted, got: 0 }));
    }

    /// Has many small requests in flight at once, and then a large one.
    pub fn check_contents(&self) {
        const COUNT: usize = 1200;
        let place = |n: usize| (IoId(n as u64), n as u64 * BLOCK);
        self.perform((0..COUNT).map(|n| {
            let (io, offset) = place(n);
            Effect::Write { io, offset, buf: blocks(n, 1), durable: n % 500 == 0 }
        }));
        let written = (0..COUNT).map(|_| match self.input() {
            Input::WriteDone { io, result: Ok(()) } => io,
            other => panic!("{other:?}"),
        });
        assert_eq!(written.collect::<BTreeSet<_>>().len(), COUNT);
        let all = self.read(0, COUNT * BLOCK_SIZE).unwrap();
        assert!(all.chunks(BLOCK_SIZE).enumerate().all(|(n, block)| block == blocks(n, 1)));

        let large = blocks(1, COUNT);
        self.write(0, large.clone(), false).unwrap();
        let reads = (0..COUNT).map(place);
        self.perform(reads.map(|(io, offset)| Effect::Read { io, offset, len: BLOCK_SIZE }));
        for _ in 0..COUNT {
            let Input::ReadDone { io, result: Ok(block) } = self.input() else { panic!("no read") };
            assert!(block == large[io.0 as usize * BLOCK_SIZE..][..BLOCK_SIZE], "{io:?}");
            assert!(block.as_ptr().addr().is_multiple_of(BLOCK_SIZE));
        }
    }
}

#[test]
fn each_request_completes_once_and_reads_return_what_was_written() {
    on_every_driver(|driver| Remote::on(driver, file(2048).path()).check_contents());
}

#[test]
fn a_read_beyond_the_end_is_short() {
    on_every_driver(|driver| Remote::on(driver, file(3).path()).check_short_reads(3 * BLOCK));
}

#[test]
fn a_failed_request_has_the_error_of_the_kernel() {
    on_every_driver(|driver| {
        let (file, offset) = (file(1), i64::MAX as u64 / BLOCK * BLOCK);
        let device = Device::open(file.path()).unwrap();
        let expected =
            (device.write(offset, &blocks(1, 2), true), device.read(offset, 2 * BLOCK_SIZE));
        assert!(matches!(expected.0, Err(IoError::Os(errno)) if errno != libc::EIO));
        let core = Remote::start(driver, Some(device));
        let write = core.write(offset, blocks(1, 2), true);
        assert_eq!((write, core.read(offset, 2 * BLOCK_SIZE)), expected);
        assert_eq!(core.read(0, BLOCK_SIZE), Ok(blocks(0, 1)), "later requests work");
    });
}

#[test]
fn a_discarded_range_of_a_file_is_a_hole() {
    on_every_driver(|driver| {
        let file = file(3);
        let device = Device::open(file.path()).unwrap();
        assert!(device.can_discard() && !device.is_worth_discarding());
        Remote::start(driver, Some(device)).check_discard();
        let meta = file.as_file().metadata().unwrap();
        assert_eq!((meta.len(), meta.blocks() * 512), (3 * BLOCK, 2 * BLOCK));
    });
}
