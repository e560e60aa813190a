//! What the clones and the head of one object share stays shared on a member that gets them.
//!
//! They are sent one after the other, the oldest first. The first chunk of each names an older clone of which it has
//! most of its data ([`find`]). A member that has the same clone makes the object from that and says so
//! ([`begin_with`]); then only the rest is sent. A clone never changes, so it does not matter what is written
//! meanwhile. Of an object without clones, what it has never had is not sent either.
//!
//! Members of earlier releases do not know of this, and get the whole object.

use crate::ops::clones::{CLONES_XATTR, Clones};
use crate::ops::info::{self, INFO_XATTR};
use crate::pg::changed::Parts;
use bytes::Bytes;
use messenger::messages::peer::{Beginning, Chunk};
use seastore::{Miss, ObjectInfo, ObjectName, Store, TxnOp};
use std::rc::Rc;
use types::{Decode, HObject, SnapId};

/// Older clones that are compared with an object, the newest ones: after a rollback it may share more with one
/// further back than with its neighbour.
const COMPARED_MAX: usize = 16;

/// A clone with more omap than this is not copied for its data: the store copies the omap too, which then goes.
const OMAP_KEYS_MAX: usize = 100;
const OMAP_HEADER_BYTES_MAX: usize = 4096;

pub fn has_omap(stat: &ObjectInfo) -> bool {
    stat.omap_count + stat.omap_header_bytes > 0
}

/// What an object may begin with, and what has to be sent then.
#[derive(Debug, Default)]
pub struct Offer {
    pub beginning: Beginning,
    pub parts: Parts,
    /// Of `parts`.
    bytes: u64,
}

impl Offer {
    /// To begin with `clone`, or with nothing.
    fn new(store: &Store, object: &HObject, clone: Option<&HObject>) -> Result<Self, Miss> {
        let mut offer = Self::default();
        store.apart(object, clone, &mut |apart| {
            if apart.is_hole {
                offer.beginning.holes.push((apart.offset, apart.len));
            } else {
                offer.parts.insert(apart.offset, apart.len);
                offer.bytes += apart.len;
            }
        })?;
        Ok(offer)
    }

    /// Names everything below `size` that is not sent as a hole, for a member that overwrites its old data in place.
    fn with_all_holes(mut self, size: u64) -> Self {
        let (mut holes, mut at) = (Vec::new(), 0);
        while at < size {
            let (start, end) = self.parts.next(at, size).unwrap_or((size, size));
            holes.extend((start > at).then_some((at, start - at)));
            at = end;
        }
        self.beginning.holes = holes;
        self
    }
}

/// The best offer for an object that has `size` bytes. `base`: the member has it as it was in this
/// version, and would get what has changed since.
pub fn find(
    store: &Store,
    object: &HObject,
    size: u64,
    base: Option<u64>,
) -> Result<Option<Offer>, Miss> {
    let head = HObject { snap: SnapId::HEAD, ..object.clone() };
    let clones = store.xattr(&head, CLONES_XATTR)?.and_then(|bytes| Clones::from_slice(bytes).ok());
    let ids = Vec::from_iter(clones.iter().flat_map(Clones::iter).map(|clone| SnapId(clone.id)));
    let older = ids.into_iter().rev().filter(|id| *id < object.snap);
    let whole = Offer::new(store, object, None)?;
    let (stored, mut best) = (whole.bytes, None);
    for snap in older.take(COMPARED_MAX) {
        let clone = HObject { snap, ..object.clone() };
        let Some(info) = store.xattr(&clone, INFO_XATTR)? else { continue };
        let version = info::ObjectInfo::from_slice(info).map_or(0, |info| info.version.version);
        if base.is_some_and(|base| version <= base) {
            // The member's own contents share with this one already.
            break;
        }
        let is_costly = |stat: ObjectInfo| {
            stat.omap_count > OMAP_KEYS_MAX || stat.omap_header_bytes > OMAP_HEADER_BYTES_MAX
        };
        if store.stat(&clone)?.is_none_or(is_costly) {
            continue;
        }
        let info = Bytes::copy_from_slice(info);
        let mut offer = Offer::new(store, object, Some(&clone))?;
        offer.beginning.clone = Some((snap, info));
        if offer.bytes < best.as_ref().map_or(stored, |best: &Offer| best.bytes) {
            best = Some(offer);
        }
    }
    let has_holes = base.is_none() && stored < size;
    Ok(best.or_else(|| has_holes.then(|| whole.with_all_holes(size))))
}

/// The changes that make the beginning of `object` as `chunk` offers it; `None` if it offers none or that
/// cannot be. `is_complete` tells whether a local object is as this info of it says.
pub fn begin_with(
    store: &Store,
    object: &ObjectName,
    chunk: &Chunk,
    is_complete: impl Fn(&HObject, &[u8]) -> bool,
) -> Result<Option<Vec<TxnOp>>, Miss> {
    let Some(beginning) = chunk.beginning.as_ref().filter(|_| chunk.first) else { return Ok(None) };
    let o = || object.clone();
    let mut ops = Vec::new();
    if let Some((snap, theirs)) = &beginning.clone {
        let clone = HObject { snap: *snap, ..(**object).clone() };

        let ours = store.xattr(&clone, INFO_XATTR)?;
        if ours.is_none_or(|ours| ours != theirs) || !is_complete(&clone, theirs) {
            return Ok(None);
        }
        let has_omap = store.stat(&clone)?.is_some_and(|stat| has_omap(&stat));
        let mut names = Vec::new();
        store.xattr_lengths(&clone, &mut |name, _| names.push(Bytes::copy_from_slice(name)))?;
        names.retain(|name| chunk.xattrs.iter().all(|(kept, _)| kept != name));
        ops.push(TxnOp::Clone { o: Rc::new(clone), to: o() });
        ops.extend(has_omap.then(|| TxnOp::OmapClear { o: o() }));
        ops.extend(names.into_iter().map(|name| TxnOp::RemoveXattr { o: o(), name }));
    } else {
        ops.extend([TxnOp::Remove { o: o() }, TxnOp::Touch { o: o() }]);
    }
    let holes = beginning.holes.iter();
    ops.extend(holes.map(|(offset, len)| TxnOp::Zero { o: o(), offset: *offset, len: *len }));
    ops.push(TxnOp::Truncate { o: o(), size: chunk.size });
    Ok(Some(ops))
}
