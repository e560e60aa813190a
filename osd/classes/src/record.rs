//! Ceph's versioned structs.
//!
//! Each begins with its version, the oldest version that can decode it, and its length. A new release appends fields.
//! A class that decoded such a struct and encoded it again would silently drop them, so every struct that a caller
//! hands over for storage carries them along in a [`Newer`].

use crate::{Answer, Fail};
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::{Deref, DerefMut};
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader};

/// The version, the oldest compatible version and the length.
const HEADER_BYTES: usize = 6;

/// Declares a struct whose encoding is Ceph's header with `(version, compat)`, followed by its fields in order.
///
/// A field that is marked `= since N` has its default value in an encoding older than version N. A struct that is
/// marked `+ newer` gets a field of that name, which keeps what follows the declared fields.
macro_rules! record {
    ($(
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident($version:literal, $compat:literal) $(+ $newer:ident)? {$(
            $(#[$field_attribute:meta])*
            $field:ident: $type:ty $(= since $since:literal)?,
        )*}
    )*) => {$(
        $(#[$attribute])*
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        $visibility struct $name {
            $($(#[$field_attribute])* pub $field: $type,)*
            $(pub $newer: $crate::record::Newer,)?
        }

        impl types::Encode for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                let _start = out.len();
                types::enc::versioned(out, $version, $compat, |out| {
                    $(types::Encode::encode(&self.$field, out);)*
                });
                $(self.$newer.restore(out, _start);)?
            }
        }

        impl types::Decode for $name {
            fn decode(r: &mut types::Reader<'_>) -> types::enc::Result<Self> {
                let mut body = $crate::record::Body::open(r, stringify!($name), $version)?;
                Ok(Self {
                    $($field: if true $(&& body.version >= $since)? { body.get()? } else { Default::default() },)*
                    $($newer: body.into_newer(),)?
                })
            }
        }
    )*};
}
pub(crate) use record;

/// The version and the trailing fields of a struct, if its writer knew more fields than the class does.
///
/// All values compare as equal, because a class cannot tell whether unknown fields belong to a struct's identity.
#[derive(Debug, Clone, Default, Eq)]
pub struct Newer(Option<Box<Extension>>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Extension {
    version: u8,
    compat: u8,
    fields: Vec<u8>,
}

impl Newer {
    fn new(version: u8, compat: u8, fields: &[u8]) -> Self {
        Self(Some(Box::new(Extension { version, compat, fields: fields.into() })))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Extends the struct that begins at `start` and ends with `out`.
    pub fn restore(&self, out: &mut Vec<u8>, start: usize) {
        let Some(extension) = &self.0 else { return };
        let known = out.split_off(start);
        versioned(out, extension.version, extension.compat.max(known[1]), |out| {
            out.extend_from_slice(&known[HEADER_BYTES..]);
            out.extend_from_slice(&extension.fields);
        });
    }

    /// Appends a versioned struct with the fields that `known` writes, followed by these.
    pub fn encode(
        &self,
        out: &mut Vec<u8>,
        version: u8,
        compat: u8,
        known: impl FnOnce(&mut Vec<u8>),
    ) {
        let start = out.len();
        versioned(out, version, compat, known);
        self.restore(out, start);
    }

    /// For a struct that merges two: keeps the fields of the later version.
    pub fn merge(&mut self, other: &Self) {
        let version = |newer: &Self| newer.0.as_ref().map(|extension| extension.version);
        if version(other) > version(self) {
            self.clone_from(other);
        }
    }
}

impl PartialEq for Newer {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Ord for Newer {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl PartialOrd for Newer {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A reader of the fields of a versioned struct.
pub struct Body<'a> {
    pub version: u8,
    compat: u8,
    known: u8,
    fields: Reader<'a>,
}

impl<'a> Body<'a> {
    /// `known` is the version whose fields the caller reads and writes.
    #[inline]
    pub fn open(r: &mut Reader<'a>, what: &'static str, known: u8) -> enc::Result<Self> {
        let bytes = r.rest();
        let (version, fields) = r.versioned(what, known)?;
        Ok(Self { version, compat: bytes[1], known, fields })
    }

    /// The fields that have not been read. Those of an older version are obsolete.
    #[inline]
    pub fn into_newer(self) -> Newer {
        if self.version > self.known || self.version == self.known && !self.fields.is_empty() {
            Newer::new(self.version, self.compat, self.fields.rest())
        } else {
            Newer::default()
        }
    }
}

impl<'a> Deref for Body<'a> {
    type Target = Reader<'a>;
    fn deref(&self) -> &Reader<'a> {
        &self.fields
    }
}

impl DerefMut for Body<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.fields
    }
}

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
        if body.version <= body.known {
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

    record! {
        struct Old(1, 1) {
            name: Bytes,
        }

        struct Known(2, 1) + newer {
            name: Bytes,
            count: u8 = since 2,
        }

        struct Future(4, 2) {
            name: Bytes,
            count: u8,
            extra: u32,
        }
    }

    fn future(name: &'static str) -> Vec<u8> {
        Future { name: name.into(), count: 7, extra: 9 }.to_vec()
    }

    #[test]
    fn a_changed_record_keeps_the_version_and_fields_of_a_newer_writer() {
        let known = Known { name: "longer".into(), ..Known::from_slice(&future("a")).unwrap() };
        assert_eq!((1u8, known).to_vec(), [&[1], &future("longer")[..]].concat());
    }

    #[test]
    fn an_older_record_is_written_in_the_known_version() {
        let known = Known::from_slice(&Old { name: "a".into() }.to_vec()).unwrap();
        assert_eq!(known.to_vec(), Known { name: "a".into(), ..Known::default() }.to_vec());
    }

    #[test]
    fn a_struct_without_its_own_newer_can_be_extended() {
        let mut bytes = future("a");
        assert!(Extended::<Old>::from_slice(&bytes).is_err(), "its writer demands version 2");
        bytes[1] = 1;
        assert_eq!(Extended::<Old>::from_slice(&bytes).unwrap().to_vec(), bytes);
    }
}
