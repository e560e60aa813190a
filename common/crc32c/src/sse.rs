//! crc32c of longer inputs on processors that multiply only vectors of 128 bits, such as Intel's Skylake and Cascade Lake.
//!
//! Three quarters of each 64-byte line go through the CRC instruction, and the last quarter is folded by carry-less
//! multiplication. Memory is read in order, as in `avx2`. It is also prefetched, because the hardware stops doing that at
//! the end of each page.

use crate::fold::further;
use crate::short;
use std::arch::x86_64::*;

/// This many lines are folded independently, which hides the latency of the multiplication.
const LINES: usize = 2;
const LINE_BYTES: usize = 64;
const GROUP_BYTES: usize = LINES * LINE_BYTES;
/// The distance of the prefetch. It reaches beyond the input, where the next block usually is.
const PREFETCH_BYTES: usize = 2048;

const GROUP: [u32; 2] = further(GROUP_BYTES);
const LINE: [u32; 2] = further(LINE_BYTES);

#[inline]
pub fn is_here() -> bool {
    std::is_x86_feature_detected!("pclmulqdq") && std::is_x86_feature_detected!("sse4.2")
}

/// Returns 16 bytes whose checksum, with the seed 0, equals that of `line` with `seed`.
#[inline]
#[target_feature(enable = "sse4.2")]
fn quarter(seed: u32, line: &[u8; LINE_BYTES]) -> __m128i {
    _mm_prefetch::<_MM_HINT_T0>(line.as_ptr().wrapping_add(PREFETCH_BYTES).cast());
    let (front, last) = line.split_at(LINE_BYTES - size_of::<__m128i>());
    let (words, _) = front.as_chunks();
    let crc =
        words.iter().fold(seed.into(), |crc, word| _mm_crc32_u64(crc, u64::from_le_bytes(*word)));
    // SAFETY: `last` has 16 bytes, and the instruction needs no alignment.
    let last = unsafe { _mm_loadu_si128(last.as_ptr().cast()) };
    _mm_xor_si128(last, _mm_cvtsi32_si128(crc as i32))
}

/// Moves `sum` forward by the distance of the two factors, and adds `next`.
#[inline]
#[target_feature(enable = "pclmulqdq")]
fn fold(sum: __m128i, [lower, upper]: [u32; 2], next: __m128i) -> __m128i {
    let factors = _mm_set_epi64x(upper.into(), lower.into());
    let lower = _mm_clmulepi64_si128::<0x00>(sum, factors);
    _mm_xor_si128(_mm_xor_si128(lower, next), _mm_clmulepi64_si128::<0x11>(sum, factors))
}

/// See [`crate::crc32c`].
#[target_feature(enable = "pclmulqdq,sse4.2")]
pub fn crc32c(seed: u32, bytes: &[u8]) -> u32 {
    let (groups, _) = bytes.as_chunks::<LINE_BYTES>().0.as_chunks::<LINES>();
    let Some(([a, b], later)) = groups.split_first() else { return short(seed, bytes) };
    let (mut even, mut odd) = (quarter(seed, a), quarter(0, b));
    for [a, b] in later {
        even = fold(even, GROUP, quarter(0, a));
        odd = fold(odd, GROUP, quarter(0, b));
    }
    let sum = fold(even, LINE, odd);
    let words = [_mm_extract_epi64::<0>(sum), _mm_extract_epi64::<1>(sum)];
    let crc = words.iter().fold(0, |crc, word| _mm_crc32_u64(crc, *word as u64));
    short(crc as u32, &bytes[groups.len() * GROUP_BYTES..])
}
