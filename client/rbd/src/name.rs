//! The names of snapshots, and the keys and values of metadata, which are any bytes in Ceph and text in this crate.
//!
//! A byte that is not part of UTF-8 becomes one of the last 128 private characters, U+10FF80 to U+10FFFF. So do the bytes
//! of those characters themselves, which makes the conversion lossless.

use types::enc::{self, put_blob};
use types::{Decode, Encode, Reader};

/// The character for a byte is this plus its value.
const ESCAPES: u32 = 0x10_ff00;

/// The text that stands for `bytes`.
pub fn from_bytes(bytes: &[u8]) -> String {
    let escape = |byte: &u8| char::from_u32(ESCAPES + u32::from(*byte));
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match escaped(character) {
                Some(_) => text.extend(character.to_string().as_bytes().iter().filter_map(escape)),
                None => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escape));
    }
    text
}

/// The bytes for which `text` stands.
pub fn to_bytes(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for character in text.chars() {
        match escaped(character) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

fn escaped(character: char) -> Option<u8> {
    let byte = u8::try_from(u32::from(character).checked_sub(ESCAPES)?).ok()?;
    (!byte.is_ascii()).then_some(byte)
}

/// Text that is encoded as the bytes for which it stands.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name(pub String);

impl Name {
    pub fn of(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl Encode for Name {
    fn encode(&self, out: &mut Vec<u8>) {
        put_blob(out, &to_bytes(&self.0));
    }
}

impl Decode for Name {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        Ok(Self(from_bytes(r.blob()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_bytes_survive() {
        for bytes in [b"f\xe9vrier", "\u{10ffe9}".as_bytes(), b"\xf4\x8f", b"\xff\x00\x80", b""] {
            assert_eq!(to_bytes(&from_bytes(bytes)), bytes);
        }
        assert_eq!(from_bytes("f\u{e9}vrier\u{10ff41}".as_bytes()), "f\u{e9}vrier\u{10ff41}");
    }
}
