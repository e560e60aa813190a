//! Keeps the fields that a newer release has appended to a versioned struct.

use super::{HEADER_BYTES, Reader, Result, versioned};
use std::cmp::Ordering;
use std::ops::{Deref, DerefMut};

/// The version and the trailing fields of a struct, if its writer knew more fields than the reader.
///
/// All values compare as equal, because a reader cannot tell whether unknown fields belong to a
/// struct's identity.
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
    pub fn open(r: &mut Reader<'a>, what: &'static str, known: u8) -> Result<Self> {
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
