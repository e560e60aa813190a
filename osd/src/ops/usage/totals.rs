//! The usage of a whole PG, as each log entry records it. docs/formats.md#log-entry
//!
//! The log reaches every copy in the same transaction as the objects, and peering keeps both in step. So any OSD that
//! becomes the primary knows the usage without reading an object.

use super::Usage;
use crate::ops::varint::{put_varint, varint};
use types::enc::Result;
use types::{Decode, Encode, Reader};

/// The usage of a PG after one log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Totals {
    /// The hash bits that the PG fixed. After a split both halves have the entry, and it describes neither.
    pub bits: u8,
    pub usage: Usage,
}

impl Encode for Totals {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.bits);
        let usage = &self.usage;
        for number in [
            usage.objects,
            usage.data_bytes,
            usage.allocated_bytes,
            usage.omap_bytes,
            usage.omap_keys,
            usage.clone_bytes,
            usage.encoded_bytes,
            usage.dead_bytes,
        ] {
            put_varint(number, out);
        }
    }
}

impl Decode for Totals {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let bits = r.u8()?;
        let usage = Usage {
            objects: varint(r)?,
            data_bytes: varint(r)?,
            allocated_bytes: varint(r)?,
            omap_bytes: varint(r)?,
            omap_keys: varint(r)?,
            clone_bytes: varint(r)?,
            encoded_bytes: varint(r)?,
            dead_bytes: varint(r)?,
        };
        Ok(Self { bits, usage })
    }
}
