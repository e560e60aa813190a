//! The requests of a ublk device. One ring has a command under way for each tag of each queue: it completes when the
//! kernel has a request with that tag, and the next command carries the answer.

use super::{Control, DEPTH, SECTOR_SHIFT, code, laid_out};
use io_uring::{IoUring, opcode, types::Fd};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

const FETCH_REQ: u32 = 0x20;
const COMMIT_AND_FETCH_REQ: u32 = 0x21;
/// In the character file, each queue has room for this number of descriptors.
const DEPTH_MAX: usize = 4096;
/// Where data begin in the character file, and the bits of an offset that name tag and queue.
const DATA_OFFSET: u64 = 0x8000_0000;
const TAG_SHIFT: u32 = 25;
const QUEUE_SHIFT: u32 = 41;
const F_NOUNMAP: u32 = 1 << 15;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Read,
    Write,
    Flush,
    /// Zeros that need take no space.
    Discard,
    /// The bytes are no longer needed, and may keep their data.
    Trim,
    /// Zeros that take space.
    WriteZeros,
    Unknown,
}

/// To be given to [`Queues::answer`].
#[derive(Debug)]
pub struct Request {
    pub operation: Operation,
    pub offset: u64,
    pub len: u64,
    queue: u16,
    tag: u16,
}

impl Request {
    fn data_offset(&self) -> u64 {
        DATA_OFFSET + (u64::from(self.queue) << QUEUE_SHIFT | u64::from(self.tag) << TAG_SHIFT)
    }
}

/// `ublksrv_io_desc`.
#[repr(C)]
struct Descriptor {
    op_flags: u32,
    sectors: u32,
    first_sector: u64,
    _addr: u64,
}

/// The descriptors of one queue by tag, mapped from the kernel.
struct Descriptors(*mut libc::c_void);

impl Descriptors {
    const BYTES: usize = DEPTH as usize * size_of::<Descriptor>();

    fn map(file: &File, queue: u16) -> io::Result<Self> {
        // SAFETY: sysconf takes a number and returns one.
        let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
        let offset = queue as usize * (DEPTH_MAX * size_of::<Descriptor>()).next_multiple_of(page);
        let (anywhere, fd) = (std::ptr::null_mut(), file.as_raw_fd());
        // SAFETY: a new mapping at an address of the kernel's choice overlaps nothing of ours.
        let at = unsafe {
            libc::mmap(
                anywhere,
                Self::BYTES,
                libc::PROT_READ,
                libc::MAP_SHARED,
                fd,
                offset as libc::off_t,
            )
        };
        if at == libc::MAP_FAILED { Err(io::Error::last_os_error()) } else { Ok(Self(at)) }
    }

    fn get(&self, tag: u16) -> Descriptor {
        assert!(tag < DEPTH);
        // SAFETY: the mapping begins at a page, has DEPTH descriptors and lives as long as `self`. Any bytes are a
        // descriptor. The read is volatile, as the kernel writes there.
        unsafe { self.0.cast::<Descriptor>().add(tag.into()).read_volatile() }
    }
}

impl Drop for Descriptors {
    fn drop(&mut self) {
        // SAFETY: it was mapped with this length, and `get` hands out copies only.
        unsafe { libc::munmap(self.0, Self::BYTES) };
    }
}

/// The character file of a device. The kernel lets it be opened only once, so the threads of its queues share it.
#[derive(Clone)]
pub struct Channel(Arc<File>);

impl Channel {
    pub fn open(control: &Control) -> io::Result<Self> {
        let path = format!("/dev/ublkc{}", control.id);
        Ok(Self(Arc::new(File::options().read(true).write(true).open(path)?)))
    }
}

/// Some queues of a device. The kernel ties them to the thread that opens them, which runs tokio.
pub struct Queues {
    /// Of `ring`, and dropped before it.
    ready: AsyncFd<RawFd>,
    ring: RefCell<IoUring>,
    /// By the number of their queue.
    descriptors: BTreeMap<u16, Descriptors>,
    file: Arc<File>,
}

impl Queues {
    pub fn open(Channel(file): Channel, numbers: &[u16]) -> io::Result<Self> {
        let map = |queue: &u16| Ok((*queue, Descriptors::map(&file, *queue)?));
        let descriptors = numbers.iter().map(map).collect::<io::Result<_>>()?;
        let ring = IoUring::new(numbers.len() as u32 * u32::from(DEPTH))?;
        // SAFETY: the descriptor is that of `ring`, which stays open until `ready` has been dropped.
        let ready =
            unsafe { AsyncFd::register_with_interest(ring.as_raw_fd(), Interest::READABLE) }?;
        let queues = Self { ready, ring: RefCell::new(ring), descriptors, file };
        for queue in numbers {
            (0..DEPTH).try_for_each(|tag| queues.submit(FETCH_REQ, *queue, tag, 0))?;
        }
        Ok(queues)
    }

    /// `None` when the device has been stopped. Dropping the future loses no request.
    pub async fn next(&self) -> io::Result<Option<Request>> {
        let done = loop {
            if let Some(done) = self.ring.borrow_mut().completion().next() {
                break done;
            }
            self.ready.readable().await?.clear_ready();
        };
        match -done.result() {
            0 => {}
            libc::ENODEV => return Ok(None),
            errno => return Err(io::Error::from_raw_os_error(errno)),
        }
        let (queue, tag) = ((done.user_data() >> 16) as u16, done.user_data() as u16);
        let Descriptor { op_flags, sectors, first_sector, .. } = self.descriptors[&queue].get(tag);
        let operation = match op_flags as u8 {
            0 => Operation::Read,
            1 => Operation::Write,
            2 => Operation::Flush,
            3 => Operation::Trim,
            5 if op_flags & F_NOUNMAP != 0 => Operation::WriteZeros,
            5 => Operation::Discard,
            _ => Operation::Unknown,
        };
        let (offset, len) = (first_sector << SECTOR_SHIFT, u64::from(sectors) << SECTOR_SHIFT);
        Ok(Some(Request { operation, offset, len, queue, tag }))
    }

    /// The data of a write.
    pub fn take_data(&self, request: &Request) -> io::Result<Vec<u8>> {
        let mut data = vec![0; request.len as usize];
        self.file.read_exact_at(&mut data, request.data_offset())?;
        Ok(data)
    }

    /// The data of a read, before its answer.
    pub fn give_data(&self, request: &Request, data: &[u8]) -> io::Result<()> {
        self.file.write_all_at(data, request.data_offset())
    }

    pub fn answer(&self, request: Request, result: io::Result<()>) -> io::Result<()> {
        let result =
            result.map_or_else(|e| -e.raw_os_error().unwrap_or(libc::EIO), |()| request.len as i32);
        self.submit(COMMIT_AND_FETCH_REQ, request.queue, request.tag, result)
    }

    fn submit(&self, number: u32, queue: u16, tag: u16, result: i32) -> io::Result<()> {
        // `ublksrv_io_cmd`, without an address.
        let cmd = laid_out(&[
            (0, &queue.to_ne_bytes()),
            (2, &tag.to_ne_bytes()),
            (4, &result.to_ne_bytes()),
        ]);
        let entry = opcode::UringCmd16::new(Fd(self.file.as_raw_fd()), code(number, 16)).cmd(cmd);
        let entry = entry.build().user_data(u64::from(queue) << 16 | u64::from(tag));
        let mut ring = self.ring.borrow_mut();
        // SAFETY: the entry names no memory, and its file outlives the ring.
        unsafe { ring.submission().push(&entry) }.expect("the ring has an entry for each tag");
        ring.submit().map(drop)
    }
}
