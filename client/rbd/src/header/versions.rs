//! What the cluster keeps of one data object: a version for each time it was written after a snapshot.

use std::ops::Range;
use types::enc;
use types::{Decode, Reader, SnapId};

/// An object as one or more snapshots show it, or as it is now.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Version {
    /// The first and the last snapshot that show it.
    first: u64,
    last: u64,
    /// Bytes.
    size: u64,
    /// Bytes that the next version has from this one, in order.
    kept: Vec<Range<u64>>,
}

/// All versions of an object, the oldest first: the answer to [`messenger::messages::OpCode::LIST_SNAPS`]
/// (`obj_list_snap_response_t`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Versions {
    all: Vec<Version>,
    /// The newest snapshot under which it has been written.
    pub written_under: u64,
}

impl Decode for Versions {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("obj_list_snap_response_t", 2)?;
        let mut versions: Vec<Version> = r.get()?;
        let newest: u64 = r.get()?;
        for version in &mut versions {
            if version.last == SnapId::HEAD.0 {
                version.first = newest.saturating_add(1);
            }
        }
        Ok(Self { all: versions, written_under: newest })
    }
}

impl Decode for Version {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("clone_info", 1)?;
        let (id, snapshots): (u64, Vec<u64>) = (r.get()?, r.get()?);
        let (kept, size): (Vec<(u64, u64)>, u64) = (r.get()?, r.get()?);
        let range = |(at, len): (u64, u64)| at..at.saturating_add(len);
        Ok(Self {
            first: snapshots.iter().copied().min().unwrap_or(id),
            last: snapshots.iter().copied().max().unwrap_or(id),
            size,
            kept: kept.into_iter().map(range).collect(),
        })
    }
}

/// How an object is at one time, compared with an earlier one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Difference {
    /// There is no object, and there was none.
    Absent,
    /// There is an object. These bytes of it are others, and the last ones were cut off.
    Data { written: Vec<Range<u64>>, cut: Range<u64> },
    /// There is no object, and there was one of this size, bytes.
    Removed(u64),
}

impl Difference {
    pub const NONE: Self = Self::Data { written: Vec::new(), cut: 0..0 };

    /// All of `size` bytes.
    pub fn whole(size: u64) -> Self {
        Self::Data { written: rest(&[], size), cut: size..size }
    }
}

impl Versions {
    fn shown(&self, at: SnapId) -> Option<usize> {
        self.all.iter().position(|version| (version.first..=version.last).contains(&at.0))
    }

    /// Whether the object may show other bytes at `to`. One that is new and empty hides a parent's.
    pub fn has_changed(&self, from: SnapId, to: SnapId) -> bool {
        self.shown(from) != self.shown(to)
    }

    /// `from`: `None` for a time before there was anything.
    pub fn compare(&self, from: Option<SnapId>, to: SnapId) -> Difference {
        let (from, to) = match (from.and_then(|from| self.shown(from)), self.shown(to)) {
            (None, None) => return Difference::Absent,
            (Some(from), None) => return Difference::Removed(self.all[from].size),
            (None, Some(to)) => return Difference::whole(self.all[to].size),
            (Some(from), Some(to)) => (from, to),
        };
        let (before, size) = (self.all[from].size, self.all[to].size);
        let whole = rest(&[], before);
        let between = self.all.get(from..to).unwrap_or_default();
        let kept = between.iter().fold(whole, |kept, version| common(&kept, &version.kept));
        Difference::Data { written: rest(&kept, size), cut: size..before.max(size) }
    }
}

/// Bytes that are in both, each of which is in order.
fn common(one: &[Range<u64>], other: &[Range<u64>]) -> Vec<Range<u64>> {
    let (mut both, mut i, mut j) = (Vec::new(), 0, 0);
    while let (Some(a), Some(b)) = (one.get(i), other.get(j)) {
        let range = a.start.max(b.start)..a.end.min(b.end);
        if !range.is_empty() {
            both.push(range);
        }
        if a.end < b.end { i += 1 } else { j += 1 }
    }
    both
}

/// The first `size` bytes without those of `ranges`, which are in order.
fn rest(ranges: &[Range<u64>], size: u64) -> Vec<Range<u64>> {
    let (mut rest, mut at) = (Vec::new(), 0);
    for range in ranges.iter().chain([&(size..size)]) {
        let end = range.start.min(size);
        if at < end {
            rest.push(at..end);
        }
        at = at.max(range.end);
    }
    rest
}

#[cfg(test)]
#[allow(clippy::single_range_in_vec_init, reason = "one range is a list of ranges here")]
mod tests {
    use super::*;
    use types::Encode;
    use types::enc::versioned;

    type Clone<'a> = (u64, &'a [u64], &'a [(u64, u64)], u64);

    fn versions(clones: &[Clone<'_>], newest: u64) -> Versions {
        let mut out = Vec::new();
        versioned(&mut out, 2, 1, |out| {
            (clones.len() as u32).encode(out);
            for (id, snapshots, kept, size) in clones {
                versioned(out, 1, 1, |out| {
                    id.encode(out);
                    snapshots.to_vec().encode(out);
                    kept.to_vec().encode(out);
                    size.encode(out);
                });
            }
            newest.encode(out);
        });
        Versions::from_slice(&out).unwrap()
    }

    fn data<const N: usize>(written: [Range<u64>; N], cut: Range<u64>) -> Difference {
        Difference::Data { written: written.into(), cut }
    }

    const HEAD: u64 = SnapId::HEAD.0;

    /// 100 bytes at snapshots 3 and 4; two writes and 20 bytes more at 6; cut to 50 bytes since.
    #[test]
    fn what_was_written_between_two_times_is_different() {
        let object = versions(
            &[
                (4, &[3, 4], &[(0, 10), (20, 80)], 100),
                (6, &[6], &[(0, 50)], 120),
                (HEAD, &[], &[], 50),
            ],
            6,
        );
        let compare =
            |from: u64, to| object.compare((from > 0).then_some(SnapId(from)), SnapId(to));
        assert_eq!(compare(3, 4), data([], 100..100));
        assert_eq!(compare(4, 6), data([10..20, 100..120], 120..120));
        assert_eq!(compare(6, HEAD), data([], 50..120));
        assert_eq!(compare(3, HEAD), data([10..20], 50..100));
        // Before snapshot 3 there was no object.
        assert_eq!(compare(2, 3), data([0..100], 100..100));
        assert_eq!(compare(0, HEAD), data([0..50], 50..50));
        assert_eq!(compare(0, 2), Difference::Absent);
    }

    #[test]
    fn an_object_that_was_removed_leaves_zeros() {
        let object = versions(&[(4, &[4], &[], 100)], 4);
        let compare = |from, to| object.compare(Some(SnapId(from)), SnapId(to));
        assert_eq!(compare(4, HEAD), Difference::Removed(100));
        assert_eq!(compare(2, HEAD), Difference::Absent);
        assert_eq!(Versions::default().compare(None, SnapId::HEAD), Difference::Absent);
    }

    #[test]
    fn ranges_are_cut() {
        assert_eq!(common(&[0..10, 20..30], &[5..25, 28..40]), [5..10, 20..25, 28..30]);
        assert_eq!(rest(&[0..10, 20..30], 40), [10..20, 30..40]);
        assert_eq!(rest(&[5..100], 40), [0..5]);
        assert_eq!(rest(&[50..60], 40), [0..40]);
    }
}
