//! One request: a header and data that the guest wrote, room for data, and a byte for the outcome (Virtio 1.2, 5.2.6).

use crate::command::Command;
use crate::export::Export;
use rbd::io::IoError;
use std::cell::RefCell;
use std::io::{Read, Write};
use tokio::sync::{Semaphore, SemaphorePermit};
use virtio_bindings::virtio_blk as blk;
use virtio_queue::{DescriptorChain, Reader, Writer};
use vm_memory::{GuestMemoryLoadGuard, GuestMemoryMmap};

pub type Chain = DescriptorChain<GuestMemoryLoadGuard<GuestMemoryMmap>>;

pub const SECTOR: u64 = 512;
/// The most data that one request should have: segments of this many bytes. With header and outcome
/// they fill a ring of 128, the usual length.
pub const SEGMENT_BYTES_MAX: u32 = 256 << 10;
pub const SEGMENTS_MAX: u32 = 126;
/// A larger request is served in parts of this size. UEFI ignores the limits, and reads a whole
/// file at once.
const PART_MAX: usize = SEGMENT_BYTES_MAX as usize * SEGMENTS_MAX as usize;
/// The most that is discarded or zeroed at once: with objects of 4 MiB, 256 requests that go out together.
pub const DISCARD_MAX: u64 = 1 << 30;
/// Payloads that one thread has in flight for one machine.
const PAGE: usize = 4096;
const PAGES_MAX: usize = (64 << 20) / PAGE;
const _: () = assert!(PART_MAX <= PAGES_MAX * PAGE);

/// What a guest hears of an error.
#[derive(Debug, PartialEq, Eq)]
enum Refusal {
    /// It asks for what the disk does not have.
    Unsupported,
    /// It breaks the protocol, or its own limits.
    Malformed,
    Failed(IoError),
}
impl From<IoError> for Refusal {
    fn from(error: IoError) -> Self {
        Self::Failed(error)
    }
}
/// Data that do not fit where they should.
impl From<std::io::Error> for Refusal {
    fn from(_: std::io::Error) -> Self {
        Self::Malformed
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Work {
    Read {
        offset: u64,
        len: usize,
    },
    Write {
        offset: u64,
        len: usize,
    },
    Flush,
    Name,
    Trim {
        offset: u64,
        len: u64,
    },
    Discard {
        offset: u64,
        len: u64,
    },
    /// Zeros that take space.
    Zero {
        offset: u64,
        len: u64,
    },
}

/// The image that requests are for.
pub struct Target {
    pub export: Export,
    /// What guests find in `/sys/block/vda/serial`.
    serial: Vec<u8>,
    pages: Semaphore,
    /// The error that was printed last: guests hear only that there was one.
    said: RefCell<Option<IoError>>,
}

impl Target {
    pub fn new(export: &Export) -> Self {
        let name = export.description.name.rsplit('/').next().unwrap_or_default();
        let serial = name.bytes().take(blk::VIRTIO_BLK_ID_BYTES as usize).collect();
        let pages = Semaphore::new(PAGES_MAX);
        Self { export: export.clone(), serial, pages, said: RefCell::new(None) }
    }

    /// Does what the guest asks. Returns how many bytes of its memory were written.
    pub async fn run(&self, chain: &Chain) -> u32 {
        let memory = chain.memory();
        let (Ok(mut request), Ok(mut room)) =
            (chain.clone().reader(memory), chain.clone().writer(memory))
        else {
            return 0;
        };
        let Some(Ok(mut outcome)) =
            room.available_bytes().checked_sub(1).map(|at| room.split_at(at))
        else {
            return 0;
        };
        let status = match self.work(&mut request, &mut room).await {
            Ok(()) => blk::VIRTIO_BLK_S_OK,
            Err(Refusal::Unsupported) => blk::VIRTIO_BLK_S_UNSUPP,
            Err(Refusal::Malformed) => blk::VIRTIO_BLK_S_IOERR,
            Err(Refusal::Failed(error)) => {
                self.say(error);
                blk::VIRTIO_BLK_S_IOERR
            }
        };
        match outcome.write_all(&[status as u8]) {
            Ok(()) => room.bytes_written() as u32 + 1,
            Err(_) => 0,
        }
    }

    async fn work(&self, request: &mut Reader<'_>, room: &mut Writer<'_>) -> Result<(), Refusal> {
        match parse(request, room.available_bytes())? {
            Work::Read { offset, len } => {
                for (offset, len) in parts(offset, len) {
                    let _taken = self.take_pages(len).await;
                    let read = Command::Read { offset, len: len as u64 };
                    room.write_all(&self.export.run(read).await?)?;
                }
            }
            Work::Write { offset, len } => {
                for (offset, len) in parts(offset, len) {
                    let _taken = self.take_pages(len).await;
                    let mut data = vec![0; len];
                    request.read_exact(&mut data)?;
                    self.export.run(Command::Write { offset, data: data.into() }).await?;
                }
            }
            Work::Flush => _ = self.export.run(Command::Flush).await?,
            Work::Name => {
                let len = self.serial.len().min(room.available_bytes());
                room.write_all(&self.serial[..len])?;
                // A shorter name ends with a zero.
                let rest = room.available_bytes().min(blk::VIRTIO_BLK_ID_BYTES as usize - len);
                room.write_all(&vec![0; rest])?;
            }
            Work::Trim { offset, len } => {
                _ = self.export.run(Command::Trim { offset, len }).await?
            }
            Work::Discard { offset, len } => {
                _ = self.export.run(Command::Discard { offset, len }).await?
            }
            Work::Zero { offset, len } => {
                _ = self.export.run(Command::WriteZeros { offset, len }).await?
            }
        }
        Ok(())
    }

    async fn take_pages(&self, len: usize) -> SemaphorePermit<'_> {
        let pages = self.pages.acquire_many(len.div_ceil(PAGE) as u32).await;
        pages.expect("it is never closed")
    }

    fn say(&self, error: IoError) {
        let mut said = self.said.borrow_mut();
        if said.as_ref() != Some(&error) {
            runtime::reportln!("kermes: a request of a virtual machine failed: {error}");
            *said = Some(error);
        }
    }
}

/// The offset and the length of each part of a request.
fn parts(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize)> {
    let part = move |done: usize| (offset.saturating_add(done as u64), PART_MAX.min(len - done));
    (0..len).step_by(PART_MAX).map(part)
}

/// Reads the header, and what a discard names. `room`: bytes for the answer.
fn parse(request: &mut Reader<'_>, room: usize) -> Result<Work, Refusal> {
    let [kind, _priority]: [u32; 2] = [u32_le(request)?, u32_le(request)?];
    let offset = bytes(u64_le(request)?)?;
    let data = |len: usize| match len {
        0 => Err(Refusal::Malformed),
        len if !(len as u64).is_multiple_of(SECTOR) => Err(Refusal::Malformed),
        len => Ok(len),
    };
    match kind {
        blk::VIRTIO_BLK_T_IN => Ok(Work::Read { offset, len: data(room)? }),
        blk::VIRTIO_BLK_T_OUT => Ok(Work::Write { offset, len: data(request.available_bytes())? }),
        blk::VIRTIO_BLK_T_FLUSH => Ok(Work::Flush),
        blk::VIRTIO_BLK_T_GET_ID => Ok(Work::Name),
        blk::VIRTIO_BLK_T_DISCARD | blk::VIRTIO_BLK_T_WRITE_ZEROES => {
            let offset = bytes(u64_le(request)?)?;
            let len = u64::from(u32_le(request)?) * SECTOR;
            let flags = u32_le(request)?;
            if len > DISCARD_MAX || request.available_bytes() != 0 {
                return Err(Refusal::Malformed);
            }
            match (kind, flags) {
                (blk::VIRTIO_BLK_T_DISCARD, 0) => Ok(Work::Trim { offset, len }),
                (blk::VIRTIO_BLK_T_WRITE_ZEROES, blk::VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP) => {
                    Ok(Work::Discard { offset, len })
                }
                (blk::VIRTIO_BLK_T_WRITE_ZEROES, 0) => Ok(Work::Zero { offset, len }),
                _ => Err(Refusal::Unsupported),
            }
        }
        _ => Err(Refusal::Unsupported),
    }
}

fn bytes(sectors: u64) -> Result<u64, Refusal> {
    sectors.checked_mul(SECTOR).ok_or(Refusal::Malformed)
}

fn u32_le(request: &mut Reader<'_>) -> Result<u32, Refusal> {
    Ok(u32::from_le_bytes(request.read_obj()?))
}

fn u64_le(request: &mut Reader<'_>) -> Result<u64, Refusal> {
    Ok(u64::from_le_bytes(request.read_obj()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use virtio_queue::desc::{RawDescriptor, split::Descriptor};
    use virtio_queue::mock::MockSplitQueue;
    use vm_memory::{Bytes, GuestAddress};

    const DATA: u64 = 0x10000;

    /// A request whose header and data are `written`, with `room` bytes for the answer.
    fn parsed(written: &[u8], room: usize) -> Result<Work, Refusal> {
        let memory = GuestMemoryMmap::<()>::from_ranges(&[(GuestAddress(0), 0x20000)]).unwrap();
        memory.write_slice(written, GuestAddress(DATA)).unwrap();
        let queue = MockSplitQueue::new(&memory, 16);
        let descriptor = Descriptor::new(DATA, written.len() as u32, 0, 0);
        let chain = queue.build_desc_chain(&[RawDescriptor::from(descriptor)]).unwrap();
        parse(&mut chain.reader(&memory).unwrap(), room)
    }

    fn header(kind: u32, sector: u64) -> Vec<u8> {
        [&kind.to_le_bytes()[..], &[0; 4], &sector.to_le_bytes()].concat()
    }

    fn range(kind: u32, sector: u64, sectors: u32, flags: u32) -> Result<Work, Refusal> {
        let range =
            [&sector.to_le_bytes()[..], &sectors.to_le_bytes(), &flags.to_le_bytes()].concat();
        parsed(&[header(kind, 0), range].concat(), 0)
    }

    #[test]
    fn requests_name_sectors() {
        let read = Work::Read { offset: 1024, len: 4096 };
        assert_eq!(parsed(&header(blk::VIRTIO_BLK_T_IN, 2), 4096), Ok(read));
        let write = [header(blk::VIRTIO_BLK_T_OUT, 3), vec![7; 512]].concat();
        assert_eq!(parsed(&write, 0), Ok(Work::Write { offset: 1536, len: 512 }));
        assert_eq!(parsed(&header(blk::VIRTIO_BLK_T_FLUSH, 0), 0), Ok(Work::Flush));
        assert_eq!(parsed(&header(blk::VIRTIO_BLK_T_GET_ID, 0), 20), Ok(Work::Name));
        let (discard, zero) = (blk::VIRTIO_BLK_T_DISCARD, blk::VIRTIO_BLK_T_WRITE_ZEROES);
        assert_eq!(range(discard, 8, 16, 0), Ok(Work::Trim { offset: 4096, len: 8192 }));
        assert_eq!(range(zero, 8, 16, 1), Ok(Work::Discard { offset: 4096, len: 8192 }));
        assert_eq!(range(zero, 8, 16, 0), Ok(Work::Zero { offset: 4096, len: 8192 }));
    }

    #[test]
    fn a_large_request_is_served_in_parts() {
        let (len, second) = (PART_MAX + 512, 1024 + PART_MAX as u64);
        let read = parsed(&header(blk::VIRTIO_BLK_T_IN, 2), len);
        assert_eq!(read, Ok(Work::Read { offset: 1024, len }));
        assert_eq!(Vec::from_iter(parts(1024, len)), [(1024, PART_MAX), (second, 512)]);
    }

    #[test]
    fn what_a_guest_may_not_ask_is_refused() {
        let read = |sector, room| parsed(&header(blk::VIRTIO_BLK_T_IN, sector), room);
        for malformed in [
            parsed(&[], 512),
            parsed(&header(blk::VIRTIO_BLK_T_IN, 0)[..15], 512),
            parsed(&header(blk::VIRTIO_BLK_T_OUT, 0), 0),
            parsed(&header(blk::VIRTIO_BLK_T_DISCARD, 0), 0),
            read(0, 0),
            read(0, 511),
            read(u64::MAX / 512 + 1, 512),
            range(blk::VIRTIO_BLK_T_DISCARD, u64::MAX, 1, 0),
            range(blk::VIRTIO_BLK_T_DISCARD, 0, u32::MAX, 0),
        ] {
            assert_eq!(malformed, Err(Refusal::Malformed));
        }
        assert_eq!(parsed(&header(77, 0), 512), Err(Refusal::Unsupported));
        assert_eq!(range(blk::VIRTIO_BLK_T_DISCARD, 0, 1, 1), Err(Refusal::Unsupported));
    }
}
