//! Linear combinations of blocks of bytes in GF(2^8), the inner loop of a Reed-Solomon code.
//! Start with [`Kernel::combine`].
//!
//! This is a crate of its own because vector instructions are `unsafe`, which core crates forbid.
//! It does no I/O and does not allocate. docs/erasure.md#the-arithmetic compares it with libraries.

mod field;
#[cfg(target_arch = "aarch64")]
mod neon;
mod vector;
#[cfg(target_arch = "x86_64")]
mod x86;

pub use field::{inverse, multiply};
use vector::Job;

/// The most blocks that one call reads.
pub const SOURCES_MAX: usize = 16;
/// The most blocks that one call computes.
pub const TARGETS_MAX: usize = 4;

/// The factor of each source in one target.
pub type Row = [u8; SOURCES_MAX];

/// What happens to the bytes that a target had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The combination replaces them.
    Replace,
    /// The combination is added to them.
    Add,
}

/// An implementation that this processor can run. All give the same bytes.
#[derive(Clone, Copy)]
pub struct Kernel(&'static Candidate);

/// An implementation that may be called if `is_supported` returns true.
struct Candidate {
    name: &'static str,
    is_supported: fn() -> bool,
    run: unsafe fn(Job),
}

#[cfg(target_arch = "x86_64")]
macro_rules! x86_candidate {
    ($kernel:ident: $($feature:tt),+) => {
        Candidate {
            name: stringify!($kernel),
            is_supported: || $(std::is_x86_feature_detected!($feature))&&+,
            run: x86::$kernel,
        }
    };
}

/// The fastest comes first.
static CANDIDATES: &[Candidate] = &[
    #[cfg(target_arch = "x86_64")]
    x86_candidate!(avx512_gfni: "avx512f", "avx512bw", "gfni"),
    #[cfg(target_arch = "x86_64")]
    x86_candidate!(avx2_gfni: "avx2", "gfni"),
    #[cfg(target_arch = "x86_64")]
    x86_candidate!(avx512: "avx512f", "avx512bw"),
    #[cfg(target_arch = "x86_64")]
    x86_candidate!(avx2: "avx2"),
    #[cfg(target_arch = "x86_64")]
    x86_candidate!(ssse3: "ssse3"),
    #[cfg(target_arch = "aarch64")]
    Candidate {
        name: "neon",
        is_supported: || std::arch::is_aarch64_feature_detected!("neon"),
        run: neon::neon,
    },
    Candidate { name: "scalar", is_supported: || true, run: scalar },
];

impl Kernel {
    /// The fastest kernel. The standard library caches what the processor has, so this is cheap.
    pub fn fastest() -> Kernel {
        Kernel::supported().next().expect("the scalar kernel runs everywhere")
    }

    /// All kernels of this processor, the fastest first.
    pub fn supported() -> impl Iterator<Item = Kernel> {
        CANDIDATES.iter().filter(|candidate| (candidate.is_supported)()).map(Kernel)
    }

    /// The instructions that it uses, such as `avx2`.
    pub fn name(self) -> &'static str {
        self.0.name
    }

    /// Computes, for each target `t`, the sum over all sources `s` of `rows[t][s] * sources[s]`.
    /// The bytes of a source beyond the length of the targets are ignored.
    ///
    /// # Panics
    ///
    /// If the targets differ in length, a source is shorter than they are, there is not one row for
    /// each target, or there are more than [`SOURCES_MAX`] sources or [`TARGETS_MAX`] targets.
    pub fn combine(self, mode: Mode, rows: &[Row], sources: &[&[u8]], targets: &mut [&mut [u8]]) {
        let job = Job::new(mode, rows, sources, targets);
        // SAFETY: only `supported` makes a `Kernel`, and it has checked the processor's instructions.
        unsafe { (self.0.run)(job) }
    }
}

fn scalar(job: Job) {
    // SAFETY: bytes need no special instructions.
    unsafe { job.run::<u8>() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kernel_agrees_with_the_definition() {
        let mut state = 1u32;
        let mut random = move || {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (state >> 24) as u8
        };
        // Lengths cover every tail of the widest step, and blocks begin at any alignment.
        for len in 0..=400 {
            let (source_count, target_count) = (len % (SOURCES_MAX + 1), len / 3 % TARGETS_MAX + 1);
            let mut block = |len: usize| (0..len).map(|_| random()).collect::<Vec<u8>>();
            let rows: Vec<Row> =
                (0..target_count).map(|_| block(SOURCES_MAX).try_into().unwrap()).collect();
            let sources: Vec<Vec<u8>> = (0..source_count).map(|i| block(len + i)).collect();
            let sources: Vec<&[u8]> = sources.iter().map(|s| &s[s.len() - len..]).collect();
            // The first and the last byte of each lie outside the target, and must not change.
            let before: Vec<Vec<u8>> = (0..target_count).map(|_| block(len + 2)).collect();
            for mode in [Mode::Replace, Mode::Add] {
                let mut expected = before.clone();
                for (target, row) in expected.iter_mut().zip(&rows) {
                    for (i, byte) in target[1..=len].iter_mut().enumerate() {
                        let first = if mode == Mode::Add { *byte } else { 0 };
                        let terms = sources.iter().zip(row).map(|(s, &f)| multiply(f, s[i]));
                        *byte = terms.fold(first, |sum, term| sum ^ term);
                    }
                }
                for kernel in Kernel::supported() {
                    let mut found = before.clone();
                    let mut targets: Vec<_> = found.iter_mut().map(|t| &mut t[1..=len]).collect();
                    kernel.combine(mode, &rows, &sources, &mut targets);
                    assert_eq!(found, expected, "{} {mode:?} {len}", kernel.name());
                }
            }
        }
    }

    #[test]
    #[should_panic(expected = "a source is too short")]
    fn a_short_source_is_not_read_past_its_end() {
        let row = [1; SOURCES_MAX];
        Kernel::fastest().combine(Mode::Add, &[row], &[&[0; 127]], &mut [&mut [0; 128]]);
    }
}
