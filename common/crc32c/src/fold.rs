//! The factors that move a part of a checksum forward over a number of bytes.

/// x^exponent modulo the polynomial.
const fn power(exponent: usize) -> u32 {
    let mut power = 1 << 31;
    let mut done = 0;
    while done < exponent {
        power = power >> 1 ^ if power & 1 == 1 { 0x82f6_3b78 } else { 0 };
        done += 1;
    }
    power
}

/// What the lower half of 128 bits, which are the higher powers, and the upper half are multiplied by to be `bytes`
/// further. A product of 64 and 32 bits, least significant bit first, lies in 128 bits as if it had a factor x^33.
pub const fn further(bytes: usize) -> [u32; 2] {
    [power(8 * bytes + 31), power(8 * bytes - 33)]
}

/// The same for a checksum, which lies in 64 bits and will be reduced once more: that is a factor x^32.
pub const fn behind(bytes: usize) -> u32 {
    power(8 * bytes - 33)
}
