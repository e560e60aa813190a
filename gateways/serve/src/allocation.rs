//! Where an image has data and where it has holes, by whole objects, so that a backup need not read the holes.

use client::LocalCluster;
use rbd::diff::{Diff, Status};
use rbd::io::{Disk, IoError};
use std::ops::Range;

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
    let image = disk.image().await?;
    if range.is_empty() || range.end > image.size {
        return Err(IoError::OutOfRange);
    }
    let has_map = Diff { image: &*image, from: None, whole_objects: true }.is_fast();
    let units = if has_map { UNITS_MAX } else { UNMAPPED_UNITS_MAX };
    range.end = range.end.min(range.start.saturating_add(units * image.stripe.unit));
    let status = Status { from: None, whole_objects: true, includes_parent: true };
    let data = status.of(disk, range.clone()).await?;
    Ok(with_holes(data.iter().map(|part| part.offset..part.offset + part.len), range))
}

/// Divides `range` into its sorted, disjoint parts with `data` and the holes between them.
fn with_holes(data: impl IntoIterator<Item = Range<u64>>, range: Range<u64>) -> Vec<Extent> {
    let (mut extents, mut at) = (Vec::<Extent>::new(), range.start);
    let mut extend_to = |end: u64, is_hole: bool| {
        let len = end - std::mem::replace(&mut at, end);
        match extents.last_mut() {
            Some(last) if last.is_hole == is_hole => last.len += len,
            _ if len > 0 => extents.push(Extent { len, is_hole }),
            _ => {}
        }
    };
    for part in data {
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
    fn adjacent_data_is_one_extent() {
        let extents = with_holes([5..8, 8..12, 16..18], 5..20);
        let extents: Vec<_> = extents.iter().map(|extent| (extent.len, extent.is_hole)).collect();
        assert_eq!(extents, [(7, false), (4, true), (2, false), (2, true)]);
    }
}
