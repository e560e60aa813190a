//! crc32c of longer inputs on processors that multiply vectors of 256 bits, but lack AVX-512, such as AMD's Zen 3.
//!
//! The first half of each 64-byte line goes through the CRC instruction, and the second half is folded by carry-less
//! multiplication, so both kinds of execution unit are busy. Memory is read strictly in order. Data that a device has just
//! written is in no cache, and the processor does not prefetch it for algorithms that read a block at several places.

use crate::fold::further;
use crate::short;
use std::arch::x86_64::*;

/// This many lines are folded independently, which hides the latency of the multiplication.
const LINES: usize = 4;
const LINE_BYTES: usize = 64;
pub const BYTES_MIN: usize = LINES * LINE_BYTES;

const GROUP: [u32; 2] = further(BYTES_MIN);
const LINE: [u32; 2] = further(LINE_BYTES);

#[inline]
pub fn is_here() -> bool {
    std::is_x86_feature_detected!("avx2")
        && std::is_x86_feature_detected!("vpclmulqdq")
        && std::is_x86_feature_detected!("sse4.2")
}

/// Returns 32 bytes whose checksum, with the seed 0, equals that of `line` with `seed`.
#[inline]
#[target_feature(enable = "avx2,sse4.2")]
fn halve(seed: u32, line: &[u8; LINE_BYTES]) -> __m256i {
    let (first, second) = line.split_at(LINE_BYTES / 2);
    let (words, _) = first.as_chunks();
    let crc =
        words.iter().fold(seed.into(), |crc, word| _mm_crc32_u64(crc, u64::from_le_bytes(*word)));
    // SAFETY: `second` has 32 bytes, and the instruction needs no alignment.
    let second = unsafe { _mm256_loadu_si256(second.as_ptr().cast()) };
    _mm256_xor_si256(second, _mm256_zextsi128_si256(_mm_cvtsi32_si128(crc as i32)))
}

/// Moves `sum` forward by the distance of `factors`, and adds `next`.
#[inline]
#[target_feature(enable = "avx2,vpclmulqdq")]
fn fold(sum: __m256i, factors: [u32; 2], next: __m256i) -> __m256i {
    let [lower, upper] = factors.map(i64::from);
    let factors = _mm256_set_epi64x(upper, lower, upper, lower);
    let lower = _mm256_clmulepi64_epi128::<0x00>(sum, factors);
    let upper = _mm256_clmulepi64_epi128::<0x11>(sum, factors);
    _mm256_xor_si256(_mm256_xor_si256(lower, next), upper)
}

/// See [`crate::crc32c`].
#[target_feature(enable = "avx2,vpclmulqdq,sse4.2")]
pub fn crc32c(seed: u32, bytes: &[u8]) -> u32 {
    let (lines, _) = bytes.as_chunks::<LINE_BYTES>();
    let (groups, _) = lines.as_chunks::<LINES>();
    let Some(([a, b, c, d], later)) = groups.split_first() else { return short(seed, bytes) };
    let mut sums = [halve(seed, a), halve(0, b), halve(0, c), halve(0, d)];
    for group in later {
        for (sum, line) in sums.iter_mut().zip(group) {
            *sum = fold(*sum, GROUP, halve(0, line));
        }
    }
    let [a, b, c, d] = sums;
    let sum = fold(fold(fold(a, LINE, b), LINE, c), LINE, d);
    let words = [
        _mm256_extract_epi64::<0>(sum),
        _mm256_extract_epi64::<1>(sum),
        _mm256_extract_epi64::<2>(sum),
        _mm256_extract_epi64::<3>(sum),
    ];
    let crc = words.iter().fold(0, |crc, word| _mm_crc32_u64(crc, *word as u64));
    short(crc as u32, &bytes[groups.len() * BYTES_MIN..])
}
