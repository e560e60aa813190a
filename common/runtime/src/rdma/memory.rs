//! Pools of registered memory, divided into pieces of one size.
//!
//! A device can access only memory that is registered with it, and registering is slow. So a pool grows in regions of 2
//! MiB, up to a bound, and never shrinks.

use super::sys::ibv_sge;
use super::verbs::{Context, Registered};
use bytes::Bytes;
use std::io;
use std::ptr::NonNull;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const HUGE_PAGE: usize = 2 << 20;

/// An anonymous mapping. It has huge pages if the host has reserved some.
struct Pages {
    start: NonNull<u8>,
    len: usize,
    /// The pool's list of lent pieces that have been dropped.
    returned: Arc<Returned>,
}

// SAFETY: the mapping belongs to no thread, and is unmapped once, by the last owner of its `Arc`.
unsafe impl Send for Pages {}
// SAFETY: the fields never change, and `Pages` has no method that accesses the mapped bytes.
unsafe impl Sync for Pages {}

#[derive(Default)]
struct Returned(Mutex<Vec<u32>>);

impl Returned {
    fn pieces(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The owner behind a [`Bytes`] that refers to the start of a piece. It may outlive the pool and move to another
/// thread.
struct Loan {
    pages: Arc<Pages>,
    piece: u32,
    at: usize,
    len: usize,
}

impl AsRef<[u8]> for Loan {
    fn as_ref(&self) -> &[u8] {
        // SAFETY: `pages` keeps the mapping alive, and `Pool::lend` has checked that the range is within one piece. Its
        // caller guarantees that nothing writes there, and the pool reuses the piece only after this loan is dropped.
        unsafe { std::slice::from_raw_parts(self.pages.start.as_ptr().add(self.at), self.len) }
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.pages.returned.pieces().push(self.piece);
    }
}

impl Pages {
    /// Maps `len` bytes of zeros. `len` is a multiple of [`HUGE_PAGE`].
    fn new(len: usize, returned: Arc<Returned>) -> io::Result<Self> {
        let map = |len: usize, flags: i32| {
            // SAFETY: the kernel chooses the address of this anonymous mapping, so it replaces no other.
            let start = unsafe {
                libc::mmap(
                    std::ptr::null_mut(),
                    len,
                    libc::PROT_READ | libc::PROT_WRITE,
                    libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | flags,
                    -1,
                    0,
                )
            };
            (start != libc::MAP_FAILED).then(|| NonNull::new(start.cast::<u8>())).flatten()
        };
        // Without a size, the kernel would take a whole page of the host's default size, which may be 1 GiB.
        if let Some(start) = map(len, libc::MAP_HUGETLB | libc::MAP_HUGE_2MB) {
            return Ok(Self { start, len, returned });
        }
        let start = map(len, 0).ok_or_else(io::Error::last_os_error)?;
        // SAFETY: the range has just been mapped, and this advice does not change its contents.
        unsafe { libc::madvise(start.as_ptr().cast(), len, libc::MADV_HUGEPAGE) };
        Ok(Self { start, len, returned })
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        // SAFETY: this is the whole mapping. Its region and every loan hold a reference to it, so they are gone, and
        // the region has ended its registration first.
        unsafe { libc::munmap(self.start.as_ptr().cast(), self.len) };
    }
}

/// A registered mapping. The fields are dropped in this order, so that the registration ends before the pages are
/// unmapped.
struct Region {
    registered: Registered,
    pages: Arc<Pages>,
}

/// Registered pieces of `piece_bytes` each, numbered from 0.
pub struct Pool {
    context: Rc<Context>,
    access: i32,
    piece_bytes: usize,
    per_region: usize,
    pieces_max: usize,
    regions: Vec<Region>,
    free: Vec<u32>,
    returned: Arc<Returned>,
    pub in_use: usize,
}

impl Pool {
    /// Creates an empty pool. `access` has the `ACCESS_*` flags of its registrations.
    pub fn new(context: &Rc<Context>, access: i32, piece_bytes: usize, pieces_max: usize) -> Self {
        Self {
            context: context.clone(),
            access,
            piece_bytes,
            per_region: (HUGE_PAGE / piece_bytes).max(1),
            pieces_max,
            regions: Vec::new(),
            free: Vec::new(),
            returned: Arc::default(),
            in_use: 0,
        }
    }

    /// Takes a free piece. Returns `None` if the pool is at its bound, or if the device registers no more memory.
    pub fn take(&mut self) -> Option<u32> {
        if self.free.is_empty() {
            self.free.append(&mut self.returned.pieces());
            self.in_use -= self.free.len();
        }
        if self.free.is_empty() {
            self.grow().ok()?;
        }
        let piece = self.free.pop()?;
        self.in_use += 1;
        Some(piece)
    }

    /// Registers one more region, unless the pool is at its bound.
    pub fn grow(&mut self) -> io::Result<()> {
        let have = self.regions.len() * self.per_region;
        if have >= self.pieces_max {
            return Ok(());
        }
        let len = (self.per_region * self.piece_bytes).next_multiple_of(HUGE_PAGE);
        let pages = Arc::new(Pages::new(len, self.returned.clone())?);
        // SAFETY: the registration and the pages go into one `Region`, which drops the registration first.
        let registered = unsafe { self.context.register(pages.start.as_ptr(), len, self.access) }?;
        self.regions.push(Region { registered, pages });
        let end = (have + self.per_region).min(self.pieces_max);
        // The list is a stack, so that a piece is used again while it is still in the CPU's cache.
        self.free.extend((have..end).rev().map(|i| i as u32));
        Ok(())
    }

    /// Frees a piece that no work request uses.
    pub fn give(&mut self, piece: u32) {
        debug_assert!(!self.free.contains(&piece), "piece {piece} is free already");
        self.in_use -= 1;
        self.free.push(piece);
    }

    fn place(&self, piece: u32) -> (&Region, *mut u8) {
        let region = &self.regions[piece as usize / self.per_region];
        let at = piece as usize % self.per_region * self.piece_bytes;
        debug_assert!(at + self.piece_bytes <= region.pages.len);
        // SAFETY: `at` is the offset of one of the `per_region` pieces, which all fit in the mapping.
        (region, unsafe { region.pages.start.as_ptr().add(at) })
    }

    pub fn address(&self, piece: u32) -> u64 {
        self.place(piece).1 as u64
    }
    pub fn lkey(&self, piece: u32) -> u32 {
        self.place(piece).0.registered.lkey
    }
    pub fn region(&self, piece: u32) -> &Registered {
        &self.place(piece).0.registered
    }

    /// Describes the first `len` bytes of a piece for a work request.
    pub fn span(&self, piece: u32, len: usize) -> ibv_sge {
        ibv_sge { addr: self.address(piece), length: len as u32, lkey: self.lkey(piece) }
    }

    /// Whether a piece can be taken without growing.
    pub fn has_free(&self) -> bool {
        !self.free.is_empty()
    }

    /// Returns the contents of a piece.
    ///
    /// # Safety
    /// No receive or RDMA READ into the piece is in flight while the result is in use.
    pub unsafe fn bytes(&self, piece: u32) -> &[u8] {
        // SAFETY: the whole piece is mapped and initialised. The borrow of `self` excludes `bytes_mut`, and the caller
        // excludes writes by the device.
        unsafe { std::slice::from_raw_parts(self.place(piece).1, self.piece_bytes) }
    }

    /// Turns the first `len` bytes of a piece into a [`Bytes`]. The piece is free again when that and its clones are
    /// dropped.
    ///
    /// # Safety
    /// The piece is taken, no work request writes to it, and the caller neither uses it again nor gives it back.
    pub unsafe fn lend(&mut self, piece: u32, len: usize) -> Bytes {
        assert!(len <= self.piece_bytes, "{len} bytes exceed a piece");
        let pages = self.place(piece).0.pages.clone();
        let at = piece as usize % self.per_region * self.piece_bytes;
        Bytes::from_owner(Loan { pages, piece, at, len })
    }

    /// Returns a piece for writing.
    ///
    /// # Safety
    /// The piece is not lent, and no work request uses it while the result is in use.
    pub unsafe fn bytes_mut(&mut self, piece: u32) -> &mut [u8] {
        // SAFETY: the whole piece is mapped and initialised. The borrow of `self` excludes other slices from the pool,
        // and the caller excludes loans and the device.
        unsafe { std::slice::from_raw_parts_mut(self.place(piece).1, self.piece_bytes) }
    }
}
