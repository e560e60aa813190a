//! Writes the data of an object so that it shares blocks with the previous version of that object.
//!
//! Without that, each snapshot of a copied object would take the space of the whole object.

use crate::shard::{Shard, sentence};
use anyhow::Result;
use bytes::Bytes;
use seastore::{ObjectName, Piece, TxnOp};
use std::ops::Range;
use types::HObject;
use types::node::BLOCK_SIZE;

/// The most bytes of one read.
pub const READ_BYTES: u64 = 256 << 10;

/// Returns whether both are versions of one object. Those are adjacent in a listing.
pub fn are_snapshots(first: &HObject, second: &HObject) -> bool {
    HObject { snap: second.snap, ..first.clone() } == *second
}

/// A part of another version of an object, which the target has under the same name.
pub struct Sibling {
    name: ObjectName,
    extents: Vec<Extent>,
}

impl Sibling {
    pub fn read(shard: &mut Shard<'_>, name: &ObjectName, window: Range<u64>) -> Result<Self> {
        Ok(Self { name: name.clone(), extents: read_extents(shard, name, window)? })
    }
}

/// A part of an object's data without a hole.
pub struct Extent {
    pub offset: u64,
    pub data: Bytes,
}

impl Extent {
    /// Returns the operations that write it to `to`, each with the bytes that it covers.
    pub fn into_ops(self, to: &ObjectName, sibling: Option<&Sibling>) -> Vec<(TxnOp, usize)> {
        let op_of = |(Extent { offset, data }, is_shared): (Extent, bool)| {
            let (to, bytes) = (to.clone(), data.len());
            let op = match sibling.filter(|_| is_shared) {
                Some(Sibling { name, .. }) => {
                    let (from_offset, to_offset, len) = (offset, offset, bytes as u64);
                    TxnOp::CloneRange { o: name.clone(), to, from_offset, to_offset, len }
                }
                None => TxnOp::Write { o: to, offset, data },
            };
            (op, bytes)
        };
        let others = sibling.map_or(&[][..], |sibling| &sibling.extents);
        self.split_by_equality(others).into_iter().map(op_of).collect()
    }

    /// Splits the extent into runs of blocks that `others` has too, at the same offsets, and runs
    /// that it has not.
    fn split_by_equality(&self, others: &[Extent]) -> Vec<(Extent, bool)> {
        let is_shared = |(offset, block): (u64, &[u8])| {
            let other = others[..others.partition_point(|other| other.offset <= offset)].last();
            let rest = other.and_then(|other| other.data.get((offset - other.offset) as usize..));
            block.len() == BLOCK_SIZE && rest.is_some_and(|rest| rest.starts_with(block))
        };
        let blocks = (self.offset..).step_by(BLOCK_SIZE).zip(self.data.chunks(BLOCK_SIZE));
        let flags: Vec<bool> = blocks.map(is_shared).collect();
        let mut end = 0;
        let run = |flags: &[bool]| {
            let start = end;
            end = self.data.len().min(start + flags.len() * BLOCK_SIZE);
            let data = self.data.slice(start..end);
            (Extent { offset: self.offset + start as u64, data }, flags[0])
        };
        flags.chunk_by(|a, b| a == b).map(run).collect()
    }
}

/// Reads and verifies a part of an object. Returns its extents in ascending order.
pub fn read_extents(shard: &mut Shard<'_>, o: &HObject, window: Range<u64>) -> Result<Vec<Extent>> {
    let offsets = window.clone().step_by(READ_BYTES as usize);
    for offset in offsets.clone() {
        shard.begin_read(o, offset, READ_BYTES.min(window.end - offset), offset);
    }
    let mut reads = offsets.map(|_| shard.next_read()).collect::<Result<Vec<_>>>()?;
    reads.sort_by_key(|read| read.token);
    let mut extents = Vec::new();
    for read in reads {
        let mut offset = read.token;
        for piece in read.result.map_err(|error| sentence(&error))?.pieces {
            match piece {
                Piece::Zeros(len) => offset += len,
                Piece::Data(data) => {
                    let next = offset + data.len() as u64;
                    extents.push(Extent { offset: std::mem::replace(&mut offset, next), data });
                }
            }
        }
    }
    Ok(extents)
}
