//! What the clones and the head of one object share stays shared on a member that gets them.
//!
//! They are sent one after the other, the oldest first. The first chunk of each names an older clone of which it has
//! most of its data ([`find`]). A member that has the same clone makes the object from that and says so
//! ([`begin_with_clone`]); then only the rest is sent. A clone's data never change, so it does not matter what is
//! written meanwhile. Of an object without clones, what it has never had is not sent either.
//!
//! A member that was away has an outdated head. A clone that was made meanwhile begins as a copy of that head, which is
//! sent after it. An object that keeps its old contents gets the changed blocks that are holes now as holes.

use super::BLOCK;
use crate::ops::clones::{CLONES_XATTR, Clones};
use crate::ops::info::{self, INFO_XATTR};
use crate::pg::Pg;
use crate::pg::changed::Parts;
use bytes::Bytes;
use messenger::messages::peer::{Beginning, Chunk};
use seastore::{Miss, ObjectInfo, ObjectName, Store, TxnOp};
use std::rc::Rc;
use types::bound::Bound;
use types::{Decode, HObject, OsdId, SnapId};

/// Older clones that are compared with an object, the newest ones: after a rollback it may share more with one
/// further back than with its neighbour.
const COMPARED_MAX: Bound = Bound { name: "osd.compared_clones", value: 16, least: 1 };

/// The most holes that a first chunk names. An object of 128 MiB cannot have more, and those of a
/// larger one are sent as zeros.
const HOLES_MAX: usize = 16_384;

/// A clone with more omap than this is not copied for its data: the store copies the omap too, which then goes.
const OMAP_KEYS_MAX: usize = 100;
const OMAP_HEADER_BYTES_MAX: usize = 4096;

pub fn has_omap(stat: &ObjectInfo) -> bool {
    stat.omap_count + stat.omap_header_bytes > 0
}

fn is_costly(stat: &ObjectInfo) -> bool {
    stat.omap_count > OMAP_KEYS_MAX || stat.omap_header_bytes > OMAP_HEADER_BYTES_MAX
}

/// What an object may begin with, and what has to be sent then.
#[derive(Debug, Default)]
pub struct Offer {
    pub beginning: Beginning,
    pub parts: Parts,
    /// The object has holes.
    pub is_sparse: bool,
    /// Of `parts`.
    bytes: u64,
}

impl Offer {
    /// To begin with `clone`, or with nothing.
    fn new(store: &Store, object: &HObject, clone: Option<&HObject>) -> Result<Self, Miss> {
        let (mut offer, mut mapped) = (Self::default(), Vec::new());
        store.apart(object, clone, &mut |apart| match apart.is_hole {
            true => offer.beginning.holes.push((apart.offset, apart.len)),
            false => mapped.push((apart.offset, apart.offset + apart.len)),
        })?;
        offer.add(store, object, mapped)?;
        Ok(offer)
    }

    /// Adds each of these ranges to what is sent, or as far as it has no blocks to the holes.
    fn add(
        &mut self,
        store: &Store,
        object: &HObject,
        mut ranges: Vec<(u64, u64)>,
    ) -> Result<(), Miss> {
        while let Some((offset, end)) = ranges.pop() {
            let (len, holes) = (end - offset, &mut self.beginning.holes);
            match store.allocated_bytes(object, offset, len)? {
                allocated if allocated >= len || holes.len() >= HOLES_MAX => {
                    self.parts.insert(offset, len);
                    self.bytes += len;
                }
                0 => match holes.last_mut().filter(|(later, _)| *later == end) {
                    Some(hole) => *hole = (offset, len + hole.1),
                    None => holes.push((offset, len)),
                },
                _ => {
                    let middle = offset + (len / 2).next_multiple_of(BLOCK);
                    ranges.extend([(offset, middle), (middle, end)]);
                }
            }
        }
        Ok(())
    }

    /// To begin with the member's outdated contents.
    fn outdated(parts: Parts, holes: Vec<(u64, u64)>, size: u64) -> Self {
        let beginning = Beginning { clone: Some((SnapId::HEAD, Bytes::new())), holes };
        Self { beginning, bytes: parts.bytes(size), parts, is_sparse: false }
    }

    /// To keep the old contents, if some of the `changed` parts are holes now.
    fn punched(
        store: &Store,
        object: &HObject,
        changed: &Parts,
        size: u64,
    ) -> Result<Option<Self>, Miss> {
        let mut offer = Self::default();
        offer.add(store, object, changed.ranges(size).collect())?;
        let Self { parts, beginning: Beginning { holes, .. }, .. } = offer;
        Ok((!holes.is_empty()).then(|| Self::outdated(parts, holes, size)))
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

/// The parts in which `clone` may differ from the head that `to` has had since version `base`, if those are known.
pub fn from_head(pg: &Pg, to: OsdId, clone: &HObject, base: u64) -> Option<Parts> {
    let parts = pg.local.changed().parts_apart_from_head(clone, base)?;
    let head = HObject { snap: SnapId::HEAD, ..clone.clone() };
    // A head that gets writes may have changed in other blocks when the first chunk is sent again.
    (!pg.is_active() || pg.targets.is_pending(to, &head)).then_some(parts)
}

/// The best offer for an object. `kept`: the member has it as it was in this version, and would get these parts.
/// `from_head` is the result of [`from_head`].
pub fn find(
    store: &Store,
    object: &HObject,
    stat: &ObjectInfo,
    kept: Option<(u64, &Parts)>,
    from_head: Option<Parts>,
    uses_clones: bool,
) -> Result<Option<Offer>, Miss> {
    let size = stat.size;
    let head = HObject { snap: SnapId::HEAD, ..object.clone() };
    // If the list cannot be decoded, nothing is shared and all data are sent.
    let clones = store.xattr(&head, CLONES_XATTR)?.and_then(|bytes| Clones::from_slice(bytes).ok());
    let ids = Vec::from_iter(clones.iter().flat_map(Clones::iter).map(|clone| SnapId(clone.id)));
    let older = ids.into_iter().rev().filter(|id| uses_clones && *id < object.snap);
    let whole = Offer::new(store, object, None)?;
    let stored = whole.bytes;
    let from_head = from_head.filter(|_| !is_costly(stat));
    let from_head = from_head.map(|parts| Offer::outdated(parts, Vec::new(), size));
    let mut best = from_head.filter(|offer| offer.bytes < stored);
    for (_, snap) in older.enumerate().take_while(|(count, _)| !COMPARED_MAX.is_reached_by(*count))
    {
        let clone = HObject { snap, ..object.clone() };
        let Some(info) = store.xattr(&clone, INFO_XATTR)? else { continue };
        let version = info::ObjectInfo::from_slice(info).map_or(0, |info| info.version.version);
        if kept.is_some_and(|(base, _)| version <= base) {
            // The member's own contents share with this one already.
            break;
        }
        if store.stat(&clone)?.is_none_or(|stat| is_costly(&stat)) {
            continue;
        }
        let info = Bytes::copy_from_slice(info);
        let mut offer = Offer::new(store, object, Some(&clone))?;
        offer.beginning.clone = Some((snap, info));
        if offer.bytes < best.as_ref().map_or(stored, |best: &Offer| best.bytes) {
            best = Some(offer);
        }
    }
    // A clone may have a new version for its xattrs alone, and differ in more than the member is missing.
    best.take_if(|best| kept.is_some_and(|(_, changed)| best.bytes > changed.bytes(size)));
    match kept {
        _ if best.is_some() => Ok(best.map(|best| Offer { is_sparse: stored < size, ..best })),
        Some((_, changed)) => Offer::punched(store, object, changed, size),
        None => Ok((stored < size).then(|| whole.with_all_holes(size))),
    }
}

/// The clone or outdated head from which a first chunk offers to make `object`, with the sender's info of a clone.
fn offered<'a>(object: &HObject, chunk: &'a Chunk) -> Option<(HObject, &'a Bytes)> {
    let beginning = chunk.beginning.as_deref().filter(|_| chunk.kept_holes().is_none())?;
    let (snap, info) = beginning.clone.as_ref()?;
    Some((HObject { snap: *snap, ..object.clone() }, info))
}

/// Whether what a first chunk offers is here. `is_usable` tells whether a local object with this info may be copied.
pub fn has_offered(
    store: &Store,
    object: &HObject,
    chunk: &Chunk,
    is_usable: impl Fn(&HObject, &[u8]) -> bool,
) -> Result<bool, Miss> {
    let Some((clone, theirs)) = offered(object, chunk) else { return Ok(false) };
    let is_meant = |ours: &&[u8]| clone.snap == SnapId::HEAD || ours == theirs;
    let ours = store.xattr(&clone, INFO_XATTR)?.filter(is_meant);
    Ok(ours.is_some_and(|ours| is_usable(&clone, ours)))
}

/// The changes that make `object` from what its first chunk offers, which [is here](has_offered).
pub fn begin_with_clone(
    store: &Store,
    object: &ObjectName,
    chunk: &Chunk,
) -> Result<Vec<TxnOp>, Miss> {
    let (clone, _) = offered(object, chunk).expect("the offer has been looked up");
    let has_omap = store.stat(&clone)?.is_some_and(|stat| has_omap(&stat));
    let removals = remove_other_xattrs(store, &clone, object, chunk)?;

    let o = || object.clone();
    let mut ops = vec![TxnOp::Clone { o: Rc::new(clone), to: o() }];
    ops.extend(has_omap.then(|| TxnOp::OmapClear { o: o() }));
    ops.extend(removals);
    let holes = chunk.beginning.iter().flat_map(|beginning| &beginning.holes);
    ops.extend(holes.map(|&(offset, len)| TxnOp::Zero { o: o(), offset, len }));
    ops.push(TxnOp::Truncate { o: o(), size: chunk.size });
    Ok(ops)
}

/// The changes that take from `object` the xattrs that it has from `source`, and that a first chunk does not have.
pub fn remove_other_xattrs(
    store: &Store,
    source: &HObject,
    object: &ObjectName,
    chunk: &Chunk,
) -> Result<Vec<TxnOp>, Miss> {
    let mut names = Vec::new();
    store.xattr_lengths(source, &mut |name, _| names.push(Bytes::copy_from_slice(name)))?;
    names.retain(|name| chunk.xattrs.iter().all(|(kept, _)| kept != name));
    Ok(names.into_iter().map(|name| TxnOp::RemoveXattr { o: object.clone(), name }).collect())
}
