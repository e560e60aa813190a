//! The kernel for 64-bit Arm: two table lookups for each multiplication.

use crate::field::NIBBLE_PRODUCTS;
use crate::vector::{Job, Vector};
use std::arch::aarch64::*;

impl Vector for uint8x16_t {
    const BYTES: usize = 16;

    #[inline(always)]
    unsafe fn zero() -> Self {
        // SAFETY: the caller vouches for the instruction.
        unsafe { vdupq_n_u8(0) }
    }

    #[inline(always)]
    unsafe fn load(from: *const u8) -> Self {
        // SAFETY: the caller vouches for the bytes and the instruction, which needs no alignment.
        unsafe { vld1q_u8(from) }
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut u8) {
        // SAFETY: the caller vouches for the bytes and the instruction, which needs no alignment.
        unsafe { vst1q_u8(to, self) }
    }

    #[inline(always)]
    unsafe fn multiply_add(self, factor: u8, other: Self) -> Self {
        let [low, high] = &NIBBLE_PRODUCTS[usize::from(factor)];
        // SAFETY: the caller vouches for the instructions, and each table has 16 bytes.
        unsafe {
            let low = vqtbl1q_u8(vld1q_u8(low.as_ptr()), vandq_u8(other, vdupq_n_u8(15)));
            let high = vqtbl1q_u8(vld1q_u8(high.as_ptr()), vshrq_n_u8::<4>(other));
            veorq_u8(self, veorq_u8(low, high))
        }
    }
}

#[target_feature(enable = "neon")]
pub(crate) fn neon(job: Job) {
    // SAFETY: this function runs only where NEON is enabled.
    unsafe { job.run::<uint8x16_t>() }
}
