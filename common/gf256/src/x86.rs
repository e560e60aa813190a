//! Kernels for x86-64. With GFNI a multiplication is one instruction; without, two byte shuffles.

use crate::field::{NIBBLE_PRODUCTS, multiply};
use crate::vector::{Job, Vector};
use std::arch::x86_64::*;

/// Multiplication by each factor as the 8 by 8 bit matrix of GF2P8AFFINEQB: byte `7 - i` selects
/// the input bits whose sum is output bit `i`. GF2P8MULB itself has another modulus.
static MATRICES: [i64; 256] = {
    let mut matrices = [0; 256];
    let mut i = 0;
    while i < 256 * 64 {
        let (factor, output, input) = (i / 64, i / 8 % 8, i % 8);
        let bit = multiply(factor as u8, 1 << input) >> output & 1;
        matrices[factor] |= (bit as i64) << (8 * (7 - output) + input);
        i += 1;
    }
    matrices
};

/// Defines a vector type, and the kernel that runs a job with it.
macro_rules! kernel {
    ($kernel:ident, $features:literal, $name:ident($register:ty),
     $zero:ident, $load:ident, $store:ident, $xor:ident, |$factor:ident, $bytes:ident| $product:expr) => {
        #[derive(Clone, Copy)]
        struct $name($register);

        impl Vector for $name {
            const BYTES: usize = size_of::<$register>();

            #[inline(always)]
            unsafe fn zero() -> Self {
                // SAFETY: the caller vouches for the instruction.
                Self(unsafe { $zero() })
            }

            #[inline(always)]
            unsafe fn load(from: *const u8) -> Self {
                // SAFETY: the caller vouches for the bytes and the instruction, which needs no alignment.
                Self(unsafe { $load(from.cast()) })
            }

            #[inline(always)]
            unsafe fn store(self, to: *mut u8) {
                // SAFETY: the caller vouches for the bytes and the instruction, which needs no alignment.
                unsafe { $store(to.cast(), self.0) }
            }

            #[inline(always)]
            unsafe fn multiply_add(self, $factor: u8, Self($bytes): Self) -> Self {
                // SAFETY: the caller vouches for the instructions, which touch only registers.
                Self(unsafe { $xor(self.0, $product) })
            }
        }

        #[target_feature(enable = $features)]
        pub(crate) fn $kernel(job: Job) {
            // SAFETY: this function runs only where the instructions of the type are enabled.
            unsafe { job.run::<$name>() }
        }
    };
}

kernel! {
    avx512_gfni, "avx512f,avx512bw,gfni", Avx512Gfni(__m512i),
    _mm512_setzero_si512, _mm512_loadu_si512, _mm512_storeu_si512, _mm512_xor_si512,
    |factor, bytes| {
        _mm512_gf2p8affine_epi64_epi8::<0>(bytes, _mm512_set1_epi64(MATRICES[usize::from(factor)]))
    }
}

kernel! {
    avx2_gfni, "avx2,gfni", Avx2Gfni(__m256i),
    _mm256_setzero_si256, _mm256_loadu_si256, _mm256_storeu_si256, _mm256_xor_si256,
    |factor, bytes| {
        _mm256_gf2p8affine_epi64_epi8::<0>(bytes, _mm256_set1_epi64x(MATRICES[usize::from(factor)]))
    }
}

kernel! {
    avx512, "avx512f,avx512bw", Avx512(__m512i),
    _mm512_setzero_si512, _mm512_loadu_si512, _mm512_storeu_si512, _mm512_xor_si512,
    |factor, bytes| {
        let ((low, high), mask) = (nibble_products(factor), _mm512_set1_epi8(15));
        let (low, high) = (_mm512_broadcast_i32x4(low), _mm512_broadcast_i32x4(high));
        _mm512_xor_si512(
            _mm512_shuffle_epi8(low, _mm512_and_si512(bytes, mask)),
            _mm512_shuffle_epi8(high, _mm512_and_si512(_mm512_srli_epi64::<4>(bytes), mask)),
        )
    }
}

kernel! {
    avx2, "avx2", Avx2(__m256i),
    _mm256_setzero_si256, _mm256_loadu_si256, _mm256_storeu_si256, _mm256_xor_si256,
    |factor, bytes| {
        let ((low, high), mask) = (nibble_products(factor), _mm256_set1_epi8(15));
        let (low, high) = (_mm256_broadcastsi128_si256(low), _mm256_broadcastsi128_si256(high));
        _mm256_xor_si256(
            _mm256_shuffle_epi8(low, _mm256_and_si256(bytes, mask)),
            _mm256_shuffle_epi8(high, _mm256_and_si256(_mm256_srli_epi64::<4>(bytes), mask)),
        )
    }
}

kernel! {
    ssse3, "ssse3", Ssse3(__m128i),
    _mm_setzero_si128, _mm_loadu_si128, _mm_storeu_si128, _mm_xor_si128,
    |factor, bytes| {
        let ((low, high), mask) = (nibble_products(factor), _mm_set1_epi8(15));
        _mm_xor_si128(
            _mm_shuffle_epi8(low, _mm_and_si128(bytes, mask)),
            _mm_shuffle_epi8(high, _mm_and_si128(_mm_srli_epi64::<4>(bytes), mask)),
        )
    }
}

#[inline(always)]
fn nibble_products(factor: u8) -> (__m128i, __m128i) {
    let [low, high] = &NIBBLE_PRODUCTS[usize::from(factor)];
    // SAFETY: each table has 16 bytes, and every x86-64 processor has SSE2.
    unsafe { (_mm_loadu_si128(low.as_ptr().cast()), _mm_loadu_si128(high.as_ptr().cast())) }
}
