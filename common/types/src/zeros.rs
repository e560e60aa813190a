//! The search for data that need not be stored.

/// Whether every byte is zero. It calls `memcmp`, so it is fast at any level of optimisation.
pub fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|chunk| *chunk == ZEROS[..chunk.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_byte_counts() {
        assert!(is_zero(&[]) && is_zero(&[0; 5000]));
        for at in [0, 4095, 4096, 4999] {
            let mut bytes = [0; 5000];
            bytes[at] = 1;
            assert!(!is_zero(&bytes), "{at}");
        }
    }
}
