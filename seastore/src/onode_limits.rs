//! Limits on the size of an onode, which is one item of a page.
//!
//! An onode holds an object's runs, its xattrs up to [`VALUE_BYTES_MAX`] each, and the table of its large values. A page
//! may span segments (`page_chains`), so the limits are the same on every store: a replica accepts what its primary did.

use crate::blob::blob_bytes;
use crate::format::VALUE_BYTES_MAX;

/// The largest onode that a transaction may make. The page table describes pages of up to 256 MiB, and the rest is for
/// the runs that punched holes add, because a transaction that frees space is not refused.
pub(crate) const ONODE_BYTES_MAX: u64 = 240 << 20;
/// The most that the address of one block adds to an onode: a patch of its own.
pub(crate) const ADDRESS_BYTES_MAX: u64 = 76;
/// The most large values of one object. That many of the largest fit in their range of blocks, however it is fragmented.
pub(crate) const LARGE_VALUES_MAX: u64 = 28_000;
/// What a large value counts as, besides its name. It covers the value's runs, and keeps the number of values low.
const LARGE_VALUE_COST: usize = 8 << 10;

/// Every store accepts an object whose xattrs and large omap values have at most this [`attribute_cost`] together. It is
/// more than the largest segment, which bounded an onode up to release 0.2.0.
pub const ATTRIBUTE_COST_MAX: usize = 80 << 20;

/// Returns the onode bytes that an xattr, or an omap value or header above [`VALUE_BYTES_MAX`], counts as.
pub fn attribute_cost(name_len: usize, value_len: usize) -> usize {
    match value_len {
        ..=VALUE_BYTES_MAX => blob_bytes(name_len) + blob_bytes(value_len),
        _ => 2 * blob_bytes(name_len) + LARGE_VALUE_COST,
    }
}

const _: () = assert!(2 * ATTRIBUTE_COST_MAX / LARGE_VALUE_COST < LARGE_VALUES_MAX as usize);
