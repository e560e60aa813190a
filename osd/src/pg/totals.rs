//! The usage of a whole PG, as each log entry records it. docs/formats.md#log-entry
//!
//! The log reaches every copy in the same transaction as the objects, and peering keeps both in step. So any OSD that
//! becomes the primary knows the usage without reading an object.

use crate::varint::{put_varint, varint};
use types::enc::Result;
use types::{Decode, Encode, Reader};

/// The usage of a PG after one log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Totals {
    /// The number of hash bits that select the PG. After a split both halves have the entry and more bits, so they
    /// ignore it.
    pub bits: u8,
    /// The fields of [`crate::ops::usage::Usage`], in their order.
    pub numbers: [u64; 8],
    /// In a few entries, the encoded [`crate::inventory::namespaces::Table`].
    pub namespaces: Option<Box<[u8]>>,
}

impl Encode for Totals {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.bits);
        self.numbers.iter().for_each(|number| put_varint(*number, out));
        if let Some(table) = &self.namespaces {
            out.extend_from_slice(table);
        }
    }
}

impl Decode for Totals {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let mut totals = Self { bits: r.u8()?, numbers: [0; 8], namespaces: None };
        for number in &mut totals.numbers {
            *number = varint(r)?;
        }
        if !r.is_empty() {
            totals.namespaces = Some(r.take("usage of namespaces", r.remaining())?.into());
        }
        Ok(totals)
    }
}
