//! The changes that store one chunk of a push.

use super::start::Start;
use super::{lost_values, old_blocks, sharing};
use crate::ops::{sparse_write, txn_op};
use bytes::Bytes;
use messenger::messages::peer::Chunk;
use seastore::quarantine::LostBlock;
use seastore::{Miss, ObjectName, Store, TxnOp};

/// A longer lost range is invalid, because a sender reports single blocks.
const LOST_BYTES_MAX: u64 = 1 << 20;

/// How a block of zeros is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zeros {
    AsData,
    AsHoles,
}

/// Whether the chunk's ranges fit its data.
pub fn is_valid(chunk: &Chunk) -> bool {
    let part_bytes = chunk.parts.iter().try_fold(0u64, |sum, (_, len)| sum.checked_add(*len));
    part_bytes.is_some_and(|bytes| bytes <= chunk.data.len() as u64)
        && chunk.lost.iter().all(|(_, len)| *len <= LOST_BYTES_MAX)
        && chunk.lost_values.iter().all(|lost| lost_values::key_of(lost).is_some())
}

/// The changes with which a first chunk begins.
pub fn of_start(
    store: &Store,
    object: &ObjectName,
    chunk: &Chunk,
    start: Start,
) -> Result<Vec<TxnOp>, Miss> {
    let o = || object.clone();
    let resize = TxnOp::Truncate { o: o(), size: chunk.size };
    Ok(match start {
        Start::Decline | Start::RequestWhole => Vec::new(),
        Start::Update => {
            let holes = chunk.kept_holes().unwrap_or_default().iter();
            let holes = holes.map(|&(offset, len)| TxnOp::Zero { o: o(), offset, len });
            let mut ops = Vec::from_iter(holes.chain([resize]));
            if chunk.keys_follow {
                ops.extend(sharing::remove_other_xattrs(store, object, object, chunk)?);
            }
            ops
        }
        Start::ShareClone => sharing::begin_with_clone(store, object, chunk)?,
        Start::Overwrite => old_blocks::begin_in_place(store, object, chunk)?,
        Start::Recreate => {
            let mut ops = vec![TxnOp::Remove { o: o() }, TxnOp::Touch { o: o() }];
            ops.extend((chunk.size > 0).then_some(resize));
            ops
        }
        Start::Remove => vec![TxnOp::Remove { o: o() }],
    })
}

/// Whether an object that has this start is as the first chunk has offered, so that the sender leaves the rest out.
pub fn accepts_offer(chunk: &Chunk, start: Start) -> bool {
    let offer = chunk.beginning.as_deref();
    match start {
        Start::ShareClone => true,
        Start::Update => chunk.keys_follow || (offer.is_some() && chunk.kept_holes().is_some()),
        Start::Overwrite | Start::Recreate => offer.is_some_and(|offer| offer.clone.is_none()),
        Start::Decline | Start::RequestWhole | Start::Remove => false,
    }
}

/// Adds the changes that store the contents of a [valid](is_valid) chunk. `lost_block` is what is known of its lost range.
pub fn add_contents(
    ops: &mut Vec<TxnOp>,
    object: &ObjectName,
    mut chunk: Chunk,
    mut lost_block: Option<Box<LostBlock>>,
    zeros: Zeros,
) {
    let o = || object.clone();
    let mut losses = Vec::new();
    for lost in std::mem::take(&mut chunk.lost_values) {
        let Some(key) = lost_values::key_of(&lost) else { continue };
        lost_values::insert(&mut chunk, key.clone(), vec![0; lost.len as usize].into());
        losses.push(TxnOp::LoseValue { o: o(), key, checksums: lost.checksums.into() });
    }

    for (first, last) in chunk.omap_gone {
        ops.push(TxnOp::OmapRemoveRange { o: o(), first, last });
    }
    for (name, value) in chunk.xattrs {
        ops.push(TxnOp::SetXattr { o: o(), name, value });
    }
    if !chunk.omap_header.is_empty() || chunk.keys_follow {
        ops.push(TxnOp::OmapSetHeader { o: o(), header: chunk.omap_header });
    }
    if !chunk.omap.is_empty() {
        ops.push(TxnOp::OmapSet { o: o(), pairs: chunk.omap });
    }

    ops.extend(losses);
    for (offset, len) in chunk.lost {
        ops.push(TxnOp::Lose { o: o(), offset, len, known: lost_block.take() });
    }

    let mut write = |offset, data: Bytes| match zeros {
        Zeros::AsHoles => ops.extend(sparse_write(offset, &data).map(|change| txn_op(change, o()))),
        Zeros::AsData => ops.push(TxnOp::Write { o: o(), offset, data }),
    };
    let mut data = chunk.data;
    if chunk.parts.is_empty() && !data.is_empty() {
        return write(chunk.offset, data);
    }
    for (offset, len) in chunk.parts {
        write(offset, data.split_to(len as usize));
    }
}
