//! The blocks and values that one OSD fetches from another, because its own copy has lost them.

use bytes::Bytes;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};

/// What a repair can fetch of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The block at this offset.
    Block(u64),
    /// The kind is that of a [`LostValue`](super::LostValue).
    Value { kind: u8, name: Bytes },
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Wanted {
    /// The reply repeats it.
    pub number: u64,
    pub parts: Vec<Part>,
}

/// The wanted parts that the sender could read.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct Excerpt {
    pub number: u64,
    /// The object's info, if the sender vouches that the parts are of that version.
    pub info: Option<Bytes>,
    /// A value that the object does not have is `None`.
    pub parts: Vec<(Part, Option<Bytes>)>,
    /// Another request may yield more.
    pub may_pass: bool,
}

impl Encode for Part {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Block(offset) => (0u8, *offset).encode(out),
            Self::Value { kind, name } => (*kind, name.clone()).encode(out),
        }
    }
}

impl Decode for Part {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        match r.u8()? {
            0 => Ok(Self::Block(r.u64()?)),
            kind @ 1..=3 => Ok(Self::Value { kind, name: r.get()? }),
            kind => Err(DecodeError::Invalid { what: "part of an object", value: kind.into() }),
        }
    }
}
