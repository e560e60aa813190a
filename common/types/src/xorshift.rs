//! A seeded generator for loads and tests. Its numbers are predictable, so they must not be used as secrets.

/// Marsaglia's 64-bit xorshift. Benchmarks verify data that earlier runs wrote, so its sequence must not change.
#[derive(Debug, Clone, Copy)]
pub struct Xorshift(u64);

impl Xorshift {
    pub fn new(seed: u64) -> Self {
        // A state of zero would stay zero.
        Self(seed.max(1))
    }

    /// Returns the next state. The low bits of consecutive states are correlated.
    #[inline]
    pub fn draw(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    /// Returns a number below `bound`, which is at most 2^48. A multiplication (xorshift*) removes the correlation.
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        (self.draw().wrapping_mul(0x2545_f491_4f6c_dd1d) >> 16) % bound
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sequence_is_marsaglias() {
        assert_eq!(Xorshift::new(88_172_645_463_325_252).draw(), 8_748_534_153_485_358_512);
        assert_ne!(Xorshift::new(0).draw(), 0);
    }
}
