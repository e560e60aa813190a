//! Adds the keys of the clone index to the transactions that store clones. See [`crate::inventory::clone_index`].

use crate::context::PgContext;
use crate::inventory::clone_index::{self, IndexKey};
use crate::ops::clones::{CLONES_XATTR, Clones};
use crate::pg::log::{Entry, EntryKind};
use bytes::Bytes;
use seastore::TxnOp;
use types::{Decode, EVersion, HObject, ReqId, SnapId};

/// The value that a transaction gives to the list of clones of its object.
fn clones_set_by(ops: &[TxnOp]) -> Option<&Bytes> {
    ops.iter().rev().find_map(|op| match op {
        TxnOp::SetXattr { name, value, .. } if name == CLONES_XATTR => Some(value),
        _ => None,
    })
}

/// A list that cannot be decoded gets its keys when it is repaired.
fn decode(clones: &[u8]) -> Clones {
    Clones::from_slice(clones).unwrap_or_default()
}

fn creates_clone(entry: &Entry) -> bool {
    let is_internal = entry.reqid == ReqId::default();
    entry.kind == EntryKind::Modify && entry.prior == EVersion::default() && is_internal
}

impl PgContext<'_> {
    /// Completes the transaction of the log entry with this version, whose changes of `object` are in `ops`.
    pub(super) fn index_write(&mut self, object: &HObject, version: u64, ops: &mut Vec<TxnOp>) {
        let may_create_clone = |version| self.pg.log().get(version).is_none_or(creates_clone);
        let snaps = match object.snap {
            // A write may meet an outdated head, whose first chunk was refused or lost.
            SnapId::HEAD if self.pg.is_being_copied() => self.snaps_added_by(object, ops),
            // A head gets a new clone only with the entry that follows the clone's.
            SnapId::HEAD => match clones_set_by(ops) {
                Some(clones) if may_create_clone(version - 1) => {
                    clone_index::newest_snaps_in(&decode(clones))
                }
                _ => return,
            },
            snap if may_create_clone(version) => vec![snap.0],
            _ => return,
        };
        ops.extend(self.index(snaps.into_iter().map(|snap| IndexKey { snap, hash: object.hash })));
    }

    /// Completes a transaction that stores a part of `object` which another OSD has sent.
    pub fn index_received(&mut self, object: &HObject, is_first: bool, ops: &mut Vec<TxnOp>) {
        let mut snaps = self.snaps_added_by(object, ops);
        snaps.extend((is_first && object.snap != SnapId::HEAD).then_some(object.snap.0));
        ops.extend(self.index(snaps.into_iter().map(|snap| IndexKey { snap, hash: object.hash })));
    }

    /// The snapshots for which `ops` give `object` clones that its stored list lacks.
    fn snaps_added_by(&self, object: &HObject, ops: &[TxnOp]) -> Vec<u64> {
        let mut snaps =
            clones_set_by(ops).map_or(Vec::new(), |clones| clone_index::snaps_in(&decode(clones)));
        if !snaps.is_empty() {
            // The keys of the old contents are there already, and each lies on a page of its own.
            let indexed = clone_index::snaps_of(self.store, object).unwrap_or_default();
            snaps.retain(|snap| indexed.binary_search(snap).is_err());
        }
        snaps
    }

    /// Returns the change that adds `keys` to the index.
    pub fn index(&mut self, keys: impl Iterator<Item = IndexKey>) -> Option<TxnOp> {
        let mut pairs = Vec::new();
        for key in keys {
            self.pg.inventory.note_indexed(key.snap);
            // A write that was executed before its snapshot was removed may be stored after the trimmer has passed.
            let chores = self.pg.chores_mut();
            chores.trimming.remove(key.snap, 1);
            chores.purged.remove(key.snap, 1);
            pairs.push((key.to_bytes(), Bytes::new()));
        }
        (!pairs.is_empty()).then(|| TxnOp::OmapSet { o: self.pg.meta.clone(), pairs })
    }
}
