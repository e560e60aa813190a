//! The one loop of all kernels, written over any type of vector.

use crate::field::NIBBLE_PRODUCTS;
use crate::{Mode, Row};

/// A register of bytes, each an element of the field.
///
/// # Safety
///
/// Every method may be called only on a processor that has the instructions of the implementing
/// type. `load` and `store` also need [`Vector::BYTES`] valid bytes, at any alignment.
pub(crate) trait Vector: Copy {
    const BYTES: usize;
    unsafe fn zero() -> Self;
    unsafe fn load(from: *const u8) -> Self;
    unsafe fn store(self, to: *mut u8);
    /// `self + factor * other`, byte by byte.
    unsafe fn multiply_add(self, factor: u8, other: Self) -> Self;
}

/// One byte: the tail of a block, and all of it on a processor without a kernel.
impl Vector for u8 {
    const BYTES: usize = 1;

    #[inline(always)]
    unsafe fn zero() -> u8 {
        0
    }

    #[inline(always)]
    unsafe fn load(from: *const u8) -> u8 {
        // SAFETY: the caller gives one valid byte.
        unsafe { *from }
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut u8) {
        // SAFETY: the caller gives one valid byte.
        unsafe { *to = self }
    }

    #[inline(always)]
    unsafe fn multiply_add(self, factor: u8, other: u8) -> u8 {
        let [low, high] = &NIBBLE_PRODUCTS[usize::from(factor)];
        self ^ low[usize::from(other & 15)] ^ high[usize::from(other >> 4)]
    }
}

/// The arguments of one call, checked: the pointers that the loop follows are within their blocks.
pub(crate) struct Job<'a, 'target> {
    mode: Mode,
    /// One for each target.
    rows: &'a [Row],
    /// At most as many as a row has factors, each of at least `len` bytes.
    sources: &'a [&'a [u8]],
    /// Each of `len` bytes.
    targets: &'a mut [&'target mut [u8]],
    len: usize,
}

impl<'a, 'target> Job<'a, 'target> {
    pub(crate) fn new(
        mode: Mode,
        rows: &'a [Row],
        sources: &'a [&'a [u8]],
        targets: &'a mut [&'target mut [u8]],
    ) -> Self {
        let len = targets.first().map_or(0, |target| target.len());
        assert_eq!(rows.len(), targets.len(), "each target has a row");
        assert!(targets.len() <= crate::TARGETS_MAX, "{} targets", targets.len());
        assert!(sources.len() <= crate::SOURCES_MAX, "{} sources", sources.len());
        assert!(targets.iter().all(|target| target.len() == len), "targets differ in length");
        assert!(sources.iter().all(|source| source.len() >= len), "a source is too short");
        Job { mode, rows, sources, targets, len }
    }

    /// Computes the targets with vectors of type `V`. It is inlined into a function that enables the
    /// instructions of `V`, and the number of targets becomes a constant, so that all sums stay in
    /// registers and each source is read once.
    ///
    /// # Safety
    ///
    /// The processor has the instructions of `V`.
    #[inline(always)]
    pub(crate) unsafe fn run<V: Vector>(mut self) {
        // SAFETY: the caller vouches for the instructions, and the constant is the number of targets.
        unsafe {
            match self.targets.len() {
                1 => self.run_with::<V, 1>(),
                2 => self.run_with::<V, 2>(),
                3 => self.run_with::<V, 3>(),
                4 => self.run_with::<V, 4>(),
                _ => {}
            }
        }
    }

    /// # Safety
    ///
    /// As [`Job::run`], and there are `TARGETS` targets.
    #[inline(always)]
    unsafe fn run_with<V: Vector, const TARGETS: usize>(&mut self) {
        // SAFETY: the conditions are the caller's; bytes need no special instructions.
        unsafe {
            let done = self.steps::<V, TARGETS, 2>(0);
            self.steps::<u8, TARGETS, 1>(done);
        }
    }

    /// Computes `WIDTH` vectors of each target at a time, from `offset` on and while they fit.
    /// Returns the offset of the rest.
    ///
    /// # Safety
    ///
    /// As [`Job::run_with`], and `offset` is at most the length.
    #[inline(always)]
    unsafe fn steps<V: Vector, const TARGETS: usize, const WIDTH: usize>(
        &mut self,
        mut offset: usize,
    ) -> usize {
        let rows: [Row; TARGETS] = std::array::from_fn(|i| self.rows[i]);
        let targets: [*mut u8; TARGETS] = std::array::from_fn(|i| self.targets[i].as_mut_ptr());
        let (len, mode, sources) = (self.len, self.mode, self.sources);
        while len - offset >= WIDTH * V::BYTES {
            // SAFETY: the caller vouches for the instructions. Every access is to the
            // `WIDTH * V::BYTES` bytes from `offset`, which end within `len`, and `Job::new` has
            // checked that no block is shorter. Targets are exclusive borrows, so they overlap nothing.
            unsafe {
                let mut sums = [[V::zero(); WIDTH]; TARGETS];
                if mode == Mode::Add {
                    for (sums, target) in sums.iter_mut().zip(targets) {
                        for (lane, sum) in sums.iter_mut().enumerate() {
                            *sum = V::load(target.add(offset + lane * V::BYTES));
                        }
                    }
                }
                for (column, source) in (0..crate::SOURCES_MAX).zip(sources) {
                    for lane in 0..WIDTH {
                        let bytes = V::load(source.as_ptr().add(offset + lane * V::BYTES));
                        for (sums, row) in sums.iter_mut().zip(&rows) {
                            sums[lane] = sums[lane].multiply_add(row[column], bytes);
                        }
                    }
                }
                for (sums, target) in sums.iter().zip(targets) {
                    for (lane, sum) in sums.iter().enumerate() {
                        sum.store(target.add(offset + lane * V::BYTES));
                    }
                }
            }
            offset += WIDTH * V::BYTES;
        }
        offset
    }
}
