//! Versioned structs that a class passes on without knowing all their fields, and those of requests
//! and replies.
//!
//! A class that decoded a newer release's struct and encoded it again would silently drop the
//! fields that it does not know. So every struct that a caller hands over for storage carries them
//! along in a [`Newer`].

use crate::{Answer, Fail};
use bytes::Bytes;
use types::enc::{self, Body, HEADER_BYTES, Newer, versioned};
use types::{Decode, Encode, Reader};

/// Adds a [`Newer`] to a versioned struct of another crate.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extended<T> {
    pub known: T,
    newer: Newer,
}

impl<T> Extended<T> {
    pub fn has_newer(&self) -> bool {
        !self.newer.is_empty()
    }
}

impl<T> From<T> for Extended<T> {
    fn from(known: T) -> Self {
        Self { known, newer: Newer::default() }
    }
}

impl<T: Encode> Encode for Extended<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        self.known.encode(out);
        self.newer.restore(out, start);
    }
}

impl<T: Encode + Decode> Decode for Extended<T> {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut again = r.clone();
        let known: T = r.get()?;
        // The struct's own encoding shows its version, and where its fields end.
        let encoded = known.to_vec();
        let mut body = Body::open(&mut again, "struct", encoded[0])?;
        if body.version <= encoded[0] {
            return Ok(known.into());
        }
        body.skip("known fields", encoded.len() - HEADER_BYTES)?;
        Ok(Self { known, newer: body.into_newer() })
    }
}

/// A versioned struct of any version, which a class passes on without reading it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Opaque(Bytes);

impl Encode for Opaque {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

impl Decode for Opaque {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let bytes = r.rest();
        let (_, fields) = r.versioned("struct", u8::MAX)?;
        Ok(Self(Bytes::copy_from_slice(&bytes[..HEADER_BYTES + fields.remaining()])))
    }
}

/// The only field of a request.
pub(crate) fn argument<T: Decode>(input: &mut Reader<'_>) -> Result<T, Fail> {
    Ok(input.versioned("request", 1)?.1.get()?)
}

/// A reply of version 1 with these fields.
pub(crate) fn reply(fields: &[&dyn Encode]) -> Answer {
    versioned_reply(1, 1, fields)
}

pub(crate) fn versioned_reply(version: u8, compat: u8, fields: &[&dyn Encode]) -> Answer {
    let mut out = Vec::new();
    versioned(&mut out, version, compat, |out| {
        fields.iter().for_each(|field| field.encode(out));
    });
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Encode, Decode)]
    #[versioned(1, 1)]
    struct Old(u8);

    #[test]
    fn a_struct_without_its_own_newer_can_be_extended() {
        let mut bytes = vec![4, 2, 2, 0, 0, 0, 7, 9];
        assert!(Extended::<Old>::from_slice(&bytes).is_err(), "its writer demands version 2");
        bytes[1] = 1;
        assert_eq!(Extended::<Old>::from_slice(&bytes).unwrap().to_vec(), bytes);
    }
}
