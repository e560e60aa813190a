//! Classes of transactions. The class decides how much of a nearly full store a transaction may use.
//!
//! The class follows from the operations, so a replica classifies a write as its primary did. Every
//! write of a client also appends to the PG log and trims it. Those operations are ignored here:
//! if the trim counted, any write could pass for one that frees space.

use crate::format::BLOCK;
use crate::txn::{ObjectName, Transaction, TxnOp};
use types::PoolId;

/// A transaction without data is small up to this many bytes of deltas.
pub(super) const SMALL_BYTES_MAX: u64 = 256 << 10;
/// A transaction that frees space may also set this many bytes of xattrs: the object's new version.
const FREEING_XATTR_BYTES_MAX: u64 = 4 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// Changes only collections and bookkeeping objects: peering, maps, trimming of logs. Never
    /// refused for lack of space.
    Upkeep,
    /// Removes objects or parts of them. Refused only if its own record is larger than the space that is left.
    Freeing,
    /// A small change of metadata, such as a watch that expires or a clone. It may go a little
    /// beyond the available space.
    Small,
    /// Everything else. Refused when no space is available.
    Bulk,
}

impl Class {
    /// `data_blocks` and `delta_bytes` are the sums over all operations of `txn`.
    pub fn of(txn: &Transaction, data_blocks: u64, delta_bytes: u64) -> Self {
        if data_blocks > 0 {
            return Self::Bulk;
        }
        let (mut frees, mut adds, mut xattr_bytes) = (false, false, 0);
        for op in on_client_objects(txn) {
            match op {
                _ if op.frees() => frees = true,
                TxnOp::SetXattr { .. } | TxnOp::Touch { .. } => xattr_bytes += op.delta_bytes_max(),
                _ => adds = true,
            }
        }
        match (frees, adds) {
            (false, false) if xattr_bytes == 0 => Self::Upkeep,
            (true, false) if xattr_bytes <= FREEING_XATTR_BYTES_MAX => Self::Freeing,
            _ if delta_bytes <= SMALL_BYTES_MAX => Self::Small,
            _ => Self::Bulk,
        }
    }

    /// Whether a full store accepts it.
    pub fn is_exempt(self) -> bool {
        matches!(self, Self::Upkeep | Self::Freeing)
    }
}

/// The objects that a transaction of [`Class::Freeing`] creates if they are missing.
pub(super) fn created_if_missing(txn: &Transaction) -> impl Iterator<Item = &ObjectName> {
    on_client_objects(txn).filter_map(|op| match op {
        TxnOp::Touch { o }
        | TxnOp::SetXattr { o, .. }
        | TxnOp::Truncate { o, .. }
        | TxnOp::Zero { o, .. } => Some(o),
        _ => None,
    })
}

/// Whether a transaction of [`Class::Freeing`] rewrites a block in part. That takes a new block,
/// and frees none if the old one is shared or compressed.
pub(super) fn cuts_block(txn: &Transaction) -> bool {
    on_client_objects(txn).any(|op| match *op {
        TxnOp::Truncate { size, .. } => !size.is_multiple_of(BLOCK),
        TxnOp::Zero { offset, len, .. } => !(offset | len).is_multiple_of(BLOCK),
        _ => false,
    })
}

fn on_client_objects(txn: &Transaction) -> impl Iterator<Item = &TxnOp> {
    txn.ops.iter().filter(|op| !op.objects().all(is_bookkeeping))
}

/// A PG's meta object, which has no name, or the object in which the OSD keeps its map.
pub(super) fn is_bookkeeping(o: &ObjectName) -> bool {
    o.name.is_empty() || o.pool == PoolId(-1) && o.name == "osd"
}
