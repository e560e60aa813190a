//! Decides which values of a transaction are stored as large values (`meta/large.rs`), and keeps onodes within a segment.
//!
//! A value above [`VALUE_BYTES_MAX`] is always a large value. A smaller xattr *spills* to one if its onode
//! would otherwise become too large. What cannot spill (names, short xattrs and the table of large values) is limited,
//! because no checkpoint could write a page that is larger than a segment.

use crate::blob::blob_bytes;
use crate::format::{BLOCK, VALUE_BYTES_MAX};
use crate::meta::Meta;
use crate::meta::large::{ValueKind, entry_bytes};
use crate::meta::onode::OnodeRef;
use crate::txn::{ObjectName, TxnOp};
use std::collections::BTreeMap;

/// A shorter xattr never spills, because a large value takes at least one block.
pub(crate) const SPILL_BYTES_MIN: usize = 512;
/// What a page needs besides its onode: the header and the longest object name.
const PAGE_OVERHEAD_BYTES: usize = 32 << 10;
/// The most large values of one object. That many of the largest fit in their range of blocks, however it is fragmented.
const LARGE_VALUES_MAX: usize = 28_000;

/// Every store accepts an object whose xattrs and large omap values have at most this [`attribute_cost`] together.
pub const ATTRIBUTE_COST_MAX: usize = 384 << 10;

/// Returns the most onode bytes that an xattr, or an omap value or header above [`VALUE_BYTES_MAX`], takes once
/// it has spilled. It depends neither on the store nor on the order in which values are set.
pub fn attribute_cost(name_len: usize, value_len: usize) -> usize {
    if value_len < SPILL_BYTES_MIN {
        return blob_bytes(name_len) + blob_bytes(value_len);
    }
    // A value of an object that has clones takes a run of 16 bytes for each journal record that holds a part of it.
    let runs = 3 + value_len / (128 * BLOCK as usize);
    blob_bytes(name_len) + blob_bytes(0) + entry_bytes(name_len) + 16 * runs
}

/// Xattrs spill from an onode that would exceed this size.
pub(crate) fn crowded_bytes(segment_bytes: usize) -> usize {
    segment_bytes / 16 * 9
}

/// The large values that a transaction writes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Spills {
    /// Indexes of the operations whose xattr becomes a large value, ascending.
    xattr_ops: Vec<usize>,
    has_omap_values: bool,
}

/// The operation with this index would make its object's onode too large.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct OnodeTooLarge(pub usize);

impl Spills {
    /// Follows the size of each onode through `ops`. The onodes must be in memory.
    pub fn plan(meta: &Meta, ops: &[TxnOp], segment_bytes: usize) -> Result<Self, OnodeTooLarge> {
        let mut sizes: BTreeMap<&ObjectName, OnodeSize<'_>> = BTreeMap::new();
        let mut spills = Self::default();
        for (index, op) in ops.iter().enumerate() {
            let Some(o) = op.object() else { continue };
            let stored = || meta.onode_ref(o).ok().flatten().map(OnodeSize::of).unwrap_or_default();
            let size = sizes.entry(o).or_insert_with(stored);
            let before = (size.bytes, size.large_values);
            let mut set_omap = |kind, name, len| {
                if len > VALUE_BYTES_MAX {
                    spills.has_omap_values = true;
                    size.set(kind, name, attribute_cost(name.len(), len), true);
                }
            };
            match op {
                TxnOp::SetXattr { name, value, .. } => {
                    size.remove(ValueKind::Xattr, name);
                    let inline = blob_bytes(name.len()) + blob_bytes(value.len());
                    let is_crowded = size.bytes + inline > crowded_bytes(segment_bytes);
                    let is_large = value.len() > VALUE_BYTES_MAX
                        || is_crowded && value.len() >= SPILL_BYTES_MIN;
                    let cost = attribute_cost(name.len(), value.len());
                    size.set(
                        ValueKind::Xattr,
                        name,
                        if is_large { cost } else { inline },
                        is_large,
                    );
                    spills.xattr_ops.extend(is_large.then_some(index));
                }
                TxnOp::OmapSet { pairs, .. } => {
                    pairs.iter().for_each(|(k, v)| set_omap(ValueKind::OmapValue, k, v.len()));
                }
                TxnOp::OmapSetHeader { header, .. } => {
                    set_omap(ValueKind::OmapHeader, &[], header.len());
                }
                TxnOp::RemoveXattr { name, .. } => size.remove(ValueKind::Xattr, name),
                TxnOp::Remove { .. } => *size = OnodeSize::default(),
                TxnOp::Clone { to, .. } => {
                    // The clone of a missing object changes nothing.
                    if size.bytes > 0 {
                        let copy = size.clone();
                        sizes.insert(to, copy);
                    }
                    continue;
                }
                _ => {}
            }
            if size.bytes > before.0.max(segment_bytes - PAGE_OVERHEAD_BYTES)
                || size.large_values > before.1.max(LARGE_VALUES_MAX)
            {
                return Err(OnodeTooLarge(index));
            }
        }
        Ok(spills)
    }

    /// Whether the transaction writes no large value.
    pub fn is_empty(&self) -> bool {
        self.xattr_ops.is_empty() && !self.has_omap_values
    }

    /// Whether the operation with this index sets an xattr that becomes a large value.
    pub fn has_xattr_of(&self, index: usize) -> bool {
        self.xattr_ops.binary_search(&index).is_ok()
    }
}

/// An upper bound on the size of an onode.
#[derive(Clone, Default)]
struct OnodeSize<'a> {
    bytes: usize,
    large_values: usize,
    /// The bytes that the removal of each value is sure to give back, and whether it is a large one.
    values: BTreeMap<(ValueKind, &'a [u8]), (usize, bool)>,
}

impl<'a> OnodeSize<'a> {
    fn of(onode: OnodeRef<'a>) -> Self {
        let mut size = Self::default();
        for (name, value) in onode.xattrs() {
            let bytes = blob_bytes(name.len()) + blob_bytes(value.len());
            size.set(ValueKind::Xattr, name, bytes, false);
        }
        for (kind, name, _) in onode.large_values().iter() {
            size.set(kind, name, entry_bytes(name.len()), true);
        }
        Self { bytes: onode.encoded_bytes(), ..size }
    }

    fn set(&mut self, kind: ValueKind, name: &'a [u8], bytes: usize, is_large: bool) {
        self.remove(kind, name);
        self.values.insert((kind, name), (bytes, is_large));
        self.bytes += bytes;
        self.large_values += usize::from(is_large);
    }

    fn remove(&mut self, kind: ValueKind, name: &'a [u8]) {
        let (bytes, is_large) = self.values.remove(&(kind, name)).unwrap_or_default();
        self.bytes -= bytes;
        self.large_values -= usize::from(is_large);
    }
}
