//! Reads an object before its push, where the receiver's outdated copy may be the only other one.
//!
//! A receiver that makes an object from a clone gives up its old contents with the first chunk. If the sender then met a
//! bad block, no copy of it would be left. So no clone is offered unless all that would be sent is readable.

use crate::pg::changed::Parts;

#[derive(Debug, Default)]
pub enum Precheck {
    #[default]
    NotStarted,
    /// The parts from `offset` to `size` are yet to be read.
    Reading {
        parts: Parts,
        offset: u64,
        size: u64,
    },
    Passed,
    Failed,
}

impl Precheck {
    pub fn is_reading(&self) -> bool {
        matches!(self, Self::Reading { .. })
    }

    /// Returns the offset and the length of the next read. Call it only when the last one has ended.
    pub fn next_read(&mut self, bytes_max: u64) -> Option<(u64, u64)> {
        let Self::Reading { parts, offset, size } = self else { return None };
        let Some((start, end)) = parts.next(*offset, *size) else {
            *self = Self::Passed;
            return None;
        };
        *offset = end.min(start + bytes_max);
        Some((start, *offset - start))
    }

    pub fn on_read(&mut self, is_readable: bool) {
        if !is_readable {
            *self = Self::Failed;
        }
    }
}
