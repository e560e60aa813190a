//! The field GF(2^8) modulo x^8 + x^4 + x^3 + x^2 + 1, which ISA-L and jerasure use too.
//! Its elements are bytes, and addition is XOR.

/// The modulus without its highest term.
const MODULUS: u8 = 0x1d;

/// Powers of the generator 2. There are two periods, so that the sum of two logarithms is an index.
static POWERS: [u8; 510] = {
    let mut powers = [1u8; 510];
    let mut i = 1;
    while i < powers.len() {
        let previous = powers[i - 1];
        powers[i] = (previous << 1) ^ if previous & 0x80 != 0 { MODULUS } else { 0 };
        i += 1;
    }
    powers
};

/// The inverse of [`POWERS`]. The entry for 0 is not used.
static LOGARITHMS: [u8; 256] = {
    let mut logarithms = [0; 256];
    let mut i = 0;
    while i < 255 {
        logarithms[POWERS[i] as usize] = i as u8;
        i += 1;
    }
    logarithms
};

/// For each factor, its products with every low nibble and with every high nibble. A byte shuffle
/// looks up a whole vector of nibbles at once (Plank, Greenan and Miller, FAST 2013).
pub(crate) static NIBBLE_PRODUCTS: [[[u8; 16]; 2]; 256] = {
    let mut tables = [[[0; 16]; 2]; 256];
    let mut i = 0;
    while i < 256 * 16 {
        let (factor, nibble) = (i / 16, i % 16);
        tables[factor][0][nibble] = multiply(factor as u8, nibble as u8);
        tables[factor][1][nibble] = multiply(factor as u8, (nibble as u8) << 4);
        i += 1;
    }
    tables
};

/// The product of two elements.
pub const fn multiply(a: u8, b: u8) -> u8 {
    if a == 0 || b == 0 {
        return 0;
    }
    POWERS[LOGARITHMS[a as usize] as usize + LOGARITHMS[b as usize] as usize]
}

/// The element whose product with `a` is 1.
///
/// # Panics
///
/// If `a` is 0.
pub const fn inverse(a: u8) -> u8 {
    assert!(a != 0, "zero has no inverse");
    POWERS[255 - LOGARITHMS[a as usize] as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn products_are_those_of_polynomials() {
        for (a, b) in (0..=255u8).flat_map(|a| (0..=255u8).map(move |b| (a, b))) {
            let terms = (0..8).filter(|bit| b >> bit & 1 == 1);
            let mut product = terms.fold(0u16, |sum, bit| sum ^ u16::from(a) << bit);
            for bit in (8..16).rev() {
                if product >> bit & 1 == 1 {
                    product ^= 0x11d << (bit - 8);
                }
            }
            assert_eq!(u16::from(multiply(a, b)), product, "{a} * {b}");
        }
        assert!((1..=255).all(|a| multiply(a, inverse(a)) == 1));
    }
}
