//! Numbers of variable length (LEB128): seven bits in each byte, the lowest first, and the top bit set in all bytes but
//! the last.

use types::Reader;
use types::enc::{DecodeError, Result};

pub fn put_varint(value: impl Into<u64>, out: &mut Vec<u8>) {
    let mut value: u64 = value.into();
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

pub fn varint(r: &mut Reader<'_>) -> Result<u64> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = r.u8()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(DecodeError::Invalid { what: "variable-length number", value })
}
