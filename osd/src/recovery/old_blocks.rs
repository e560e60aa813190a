//! Keeps a good block of an outdated object that the sender of the new version cannot read.
//!
//! A push that sends the whole object overwrites the old data in place, and does not remove it first. For a block that
//! has a wrong checksum at the sender, it names the right one. An old block with that checksum has not changed, and stays.

use super::unreadable::BLOCK;
use bytes::Bytes;
use messenger::messages::peer::Chunk;
use seastore::{Miss, ObjectName, Store, TxnOp};
use types::hash::crc32c;

/// The changes that begin to replace `object` and leave its data, if this first chunk allows that and there is any.
pub fn begin_in_place(
    store: &Store,
    object: &ObjectName,
    chunk: &Chunk,
) -> Result<Option<Vec<TxnOp>>, Miss> {
    // Holes are not sent, so they have to be named. Senders of earlier releases do not name them.
    let holes = match chunk.beginning.as_deref() {
        None => &[][..],
        Some(beginning) if beginning.clone.is_none() && !beginning.holes.is_empty() => {
            &beginning.holes
        }
        Some(_) => return Ok(None),
    };
    // The last block goes if it is partial: to overwrite it, the store would have to read it.
    let kept = chunk.size / BLOCK * BLOCK;
    if !chunk.first || chunk.keep || kept == 0 || store.stat(object)?.is_none_or(|o| o.size < BLOCK)
    {
        return Ok(None);
    }
    let o = || object.clone();
    let mut ops = vec![TxnOp::Truncate { o: o(), size: kept }, TxnOp::OmapClear { o: o() }];
    store.xattr_lengths(object, &mut |name, _| {
        ops.push(TxnOp::RemoveXattr { o: o(), name: Bytes::copy_from_slice(name) })
    })?;
    for (offset, len) in holes.iter().copied().filter(|(offset, _)| *offset < kept) {
        ops.push(TxnOp::Zero { o: o(), offset, len: len.min(kept - offset) });
    }
    ops.push(TxnOp::Truncate { o: o(), size: chunk.size });
    Ok(Some(ops))
}

/// Whether `block` is the one that had this checksum in the sender's store.
pub fn is_unchanged(block: &[u8], checksum: u32) -> bool {
    block.len() as u64 == BLOCK && crc32c(!0, block) == checksum
}
