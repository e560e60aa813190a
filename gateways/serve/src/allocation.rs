//! Where an image has data and where it has holes, by whole objects, so that a backup need not read the holes.

use client::LocalCluster;
use futures_util::TryStreamExt;
use rbd::diff::{Change, Diff, Kind};
use rbd::io::{Disk, IoError};
use rbd::{At, ImageRef, Pool};
use std::ops::Range;
use std::rc::Rc;

/// The most stripe units that one query covers. With objects of 1 MiB, that is the longest query of NBD.
const UNITS_MAX: u64 = 4096;
/// The same without an object map, where each object costs a request. QEMU uses only the first extent of a reply.
const UNMAPPED_UNITS_MAX: u64 = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    pub len: u64,
    /// No layer has an object for it, so it reads as zeros.
    pub is_hole: bool,
}

/// Returns consecutive extents from the start of `range`. There is at least one, but they may end before `range` does.
pub async fn extents(
    disk: &Disk<LocalCluster>,
    mut range: Range<u64>,
) -> Result<Vec<Extent>, IoError> {
    let mut image = disk.image().await?;
    if range.is_empty() || range.end > image.size {
        return Err(IoError::OutOfRange);
    }
    if disk.is_read_only() {
        // Without a watch, this client would not hear that the object map has been flagged as invalid.
        let (id, at) = (ImageRef::Id(&image.id), At::SnapshotId(image.at));
        image = Rc::new(rbd::open(&image.pool, id, at).await?);
    }
    let (mut data, mut undecided) = (Vec::new(), Vec::from([range.clone()]));
    loop {
        let diff = Diff { image: &*image, from: None, whole_objects: true };
        let units = if diff.is_fast() { UNITS_MAX } else { UNMAPPED_UNITS_MAX };
        range.end = range.end.min(range.start.saturating_add(units * image.stripe.unit));
        let changes: Vec<Change> = diff.changes_within(range.clone()).await?.try_concat().await?;
        let mut inherited = Vec::new();
        for Change { offset, len, kind } in changes {
            let list = if kind == Kind::Parent { &mut inherited } else { &mut data };
            list.extend(parts_within(&undecided, offset..offset + len));
        }
        let Some(parent) = image.parent.as_ref().filter(|_| !inherited.is_empty()) else {
            return Ok(with_holes(data, range));
        };
        inherited.sort_unstable_by_key(|part| part.start);
        undecided = inherited;
        let parent = &parent.image;
        let pool = Pool::new(image.pool.cluster.clone(), parent.pool, &parent.namespace);
        let (id, at) = (ImageRef::Id(&parent.id), At::SnapshotId(parent.snapshot));
        image = Rc::new(rbd::open(&pool, id, at).await?);
    }
}

/// The parts of the sorted, disjoint `ranges` that lie within `bounds`.
fn parts_within(ranges: &[Range<u64>], bounds: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let first = ranges.partition_point(|range| range.end <= bounds.start);
    let cut = move |range: &Range<u64>| range.start.max(bounds.start)..range.end.min(bounds.end);
    ranges[first..].iter().map(cut).take_while(|part| !part.is_empty())
}

/// Divides `range` into the disjoint ranges of `data` and the holes between them.
fn with_holes(mut data: Vec<Range<u64>>, range: Range<u64>) -> Vec<Extent> {
    data.sort_unstable_by_key(|part| part.start);
    let (mut extents, mut at) = (Vec::<Extent>::new(), range.start);
    let mut extend_to = |end: u64, is_hole: bool| {
        let len = end - std::mem::replace(&mut at, end);
        match extents.last_mut() {
            Some(last) if last.is_hole == is_hole => last.len += len,
            _ if len > 0 => extents.push(Extent { len, is_hole }),
            _ => {}
        }
    };
    for part in parts_within(&data, range.clone()) {
        extend_to(part.start, true);
        extend_to(part.end, false);
    }
    extend_to(range.end, true);
    extents
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_data_is_one_extent_and_all_is_cut_to_the_range() {
        let extents = with_holes(vec![8..12, 30..40, 0..2, 4..8, 16..18], 5..20);
        let extents: Vec<_> = extents.iter().map(|extent| (extent.len, extent.is_hole)).collect();
        assert_eq!(extents, [(7, false), (4, true), (2, false), (2, true)]);
    }
}
