//! Striping: the mapping between the bytes of an image and those of its data objects, in both directions.

use std::iter::successors;
use std::ops::Range;

/// Consecutive units of `unit` bytes go to `count` objects round robin, until those objects are full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stripe {
    /// The bytes that go to one object before the next. It divides the object size.
    pub unit: u64,
    /// The number of objects in an object set, which is 1 without striping.
    pub count: u64,
}

/// Consecutive bytes, both in the image and in one data object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Run {
    /// The offset in the image, or in the request if the function specifies that.
    pub offset: u64,
    /// The offset in the object.
    pub at: u64,
    pub len: u64,
}

/// The bytes of a request that lie in one data object. They are consecutive there, but striping
/// spreads them over the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    pub object: u64,
    /// The offset of the first byte in the request.
    pub offset: u64,
    /// The offset in the object.
    pub at: u64,
    pub len: u64,
}

/// How an image is divided into objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Layout {
    /// The base-2 logarithm of an object's size.
    pub order: u8,
    pub stripe: Stripe,
}

impl Layout {
    pub fn object_bytes(&self) -> u64 {
        1 << self.order
    }

    /// The object of a byte, its offset there, and the number of bytes from it to the end of its stripe unit.
    fn locate(&self, offset: u64) -> (u64, u64, u64) {
        let Stripe { unit, count } = self.stripe;
        let (block, in_unit) = (offset / unit, offset % unit);
        let (row, column) = (block / count, block % count);
        let rows = self.object_bytes() / unit;
        (row / rows * count + column, row % rows * unit + in_unit, unit - in_unit)
    }

    /// The extent of a range that lies within one stripe unit, as nearly all requests do.
    pub fn single_extent(&self, offset: u64, len: u64) -> Option<Extent> {
        let (object, at, rest) = self.locate(offset);
        (1..=rest).contains(&len).then_some(Extent { object, offset: 0, at, len })
    }

    /// The extents of a range, one for each object.
    pub fn extents(self, offset: u64, len: u64) -> impl Iterator<Item = Extent> {
        let (Stripe { unit, count }, end) = (self.stripe, offset + len);
        let set = self.object_bytes() * count;
        // Each object begins in one of the first units that the range has of its object set.
        let firsts = cut(offset..end, set)
            .flat_map(move |in_set| cut(in_set, unit).take(count as usize).map(|it| it.start));
        firsts.map(move |first| {
            let (object, at, _) = self.locate(first);
            Extent { object, offset: first - offset, at, len: self.object_len(object, end) - at }
        })
    }

    /// The runs of an extent, in order. Their offsets are those in the request.
    pub fn runs(self, extent: Extent) -> impl Iterator<Item = Run> {
        let Stripe { unit, count } = self.stripe;
        let longest = if count == 1 { self.object_bytes() } else { unit };
        let parts = cut(extent.at..extent.at + extent.len, longest);
        parts.zip(0..).map(move |(part, row)| {
            let offset = extent.offset + (part.start - extent.at) + row * (count - 1) * unit;
            Run { offset, at: part.start, len: part.end - part.start }
        })
    }

    /// How many of the first `end` bytes of the image are in `object`.
    pub fn object_len(&self, object: u64, end: u64) -> u64 {
        let Stripe { unit, count } = self.stripe;
        let (row, set) = (unit.saturating_mul(count), self.object_bytes().saturating_mul(count));
        let rest = end.saturating_sub((object / count).saturating_mul(set)).min(set);
        let in_last_row = (rest % row).saturating_sub(object % count * unit).min(unit);
        rest / row * unit + in_last_row
    }

    /// The objects of all object sets that hold any of `bytes`.
    pub fn objects_around(&self, bytes: Range<u64>) -> Range<u64> {
        let set = self.object_bytes() * self.stripe.count;
        bytes.start / set * self.stripe.count..bytes.end.div_ceil(set) * self.stripe.count
    }

    /// The bytes of all object sets that hold any of `objects`.
    pub fn bytes_around(&self, objects: Range<u64>) -> Range<u64> {
        let Stripe { count, .. } = self.stripe;
        let set = self.object_bytes() * count;
        objects.start / count * set..objects.end.div_ceil(count).saturating_mul(set)
    }

    /// The runs of `object` that lie within the first `end` bytes of the image.
    pub fn bytes_of(&self, object: u64, end: u64) -> Vec<Run> {
        let Stripe { unit, count } = self.stripe;
        let len = self.object_len(object, end);
        if len == 0 {
            return Vec::new();
        }
        let offset = object / count * count * self.object_bytes() + object % count * unit;
        self.runs(Extent { object, offset, at: 0, len }).collect()
    }
}

/// Cuts a range at the multiples of `step`.
fn cut(Range { start, end }: Range<u64>, step: u64) -> impl Iterator<Item = Range<u64>> {
    let part = move |at: u64| (at < end).then(|| at..at + (step - at % step).min(end - at));
    successors(part(start), move |last| part(last.end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn objects(layout: Layout, offset: u64, len: u64) -> BTreeMap<u64, Vec<Run>> {
        layout.extents(offset, len).map(|it| (it.object, layout.runs(it).collect())).collect()
    }

    fn run(offset: u64, at: u64, len: u64) -> Run {
        Run { offset, at, len }
    }

    #[test]
    fn a_plain_image_has_one_run_for_each_object() {
        let layout = Layout { order: 12, stripe: Stripe { unit: 4096, count: 1 } };
        let plain = objects(layout, 4000, 5000);
        let expected = [(0, run(0, 4000, 96)), (1, run(96, 0, 4096)), (2, run(4192, 0, 808))];
        assert_eq!(plain, expected.map(|(object, run)| (object, vec![run])).into());
        // Small units of one object follow each other.
        let layout = Layout { order: 12, stripe: Stripe { unit: 512, count: 1 } };
        assert_eq!(objects(layout, 4000, 5000), plain);
        assert_eq!(layout.bytes_of(1, 5000), [run(4096, 0, 904)]);
        assert_eq!(layout.bytes_of(2, 5000), []);
    }

    /// Units of 1 KiB go to 3 objects of 4 KiB round robin.
    #[test]
    fn a_striped_image_comes_back_to_each_object() {
        let layout = Layout { order: 12, stripe: Stripe { unit: 1024, count: 3 } };
        let expected = [
            (0, vec![run(0, 512, 512), run(2560, 1024, 512)]),
            (1, vec![run(512, 0, 1024)]),
            (2, vec![run(1536, 0, 1024)]),
        ];
        assert_eq!(objects(layout, 512, 3 * 1024), expected.into());
        assert_eq!(objects(layout, 12 * 1024, 1), [(3, vec![run(0, 0, 1)])].into());
    }

    #[test]
    fn a_single_extent_is_what_the_general_case_finds() {
        let layout = Layout { order: 12, stripe: Stripe { unit: 1024, count: 3 } };
        for (offset, len) in [(0, 1024), (1023, 1), (3 * 1024 + 5, 100), (13 * 1024, 512)] {
            let single = layout.single_extent(offset, len).unwrap();
            assert_eq!(Vec::from_iter(layout.extents(offset, len)), [single]);
        }
        assert_eq!([layout.single_extent(1023, 2), layout.single_extent(0, 0)], [None, None]);
    }

    #[test]
    fn each_byte_of_a_range_is_in_one_extent_and_at_its_place() {
        for (unit, count) in [(8, 1), (2, 1), (8, 3), (2, 3)] {
            let layout = Layout { order: 3, stripe: Stripe { unit, count } };
            for (offset, len) in (0..30).flat_map(|offset| (0..60).map(move |len| (offset, len))) {
                let mut places = vec![None; len as usize];
                for (object, runs) in objects(layout, offset, len) {
                    for Run { offset, at, len } in runs {
                        (0..len)
                            .for_each(|i| places[(offset + i) as usize] = Some((object, at + i)));
                    }
                }
                let located = (offset..offset + len).map(|byte| layout.locate(byte));
                assert_eq!(places, Vec::from_iter(located.map(|it| Some((it.0, it.1)))));
            }
        }
    }

    #[test]
    fn the_bytes_of_all_objects_are_those_of_the_image() {
        for stripe in [Stripe { unit: 4096, count: 1 }, Stripe { unit: 1024, count: 3 }] {
            let layout = Layout { order: 12, stripe };
            for size in [0, 1, 1024, 1500, 4096, 12288, 12289, 16000, 50000] {
                let sum: u64 = (0..30).map(|object| layout.object_len(object, size)).sum();
                assert_eq!(sum, size, "{stripe:?}");
            }
        }
        let striped = Layout { order: 12, stripe: Stripe { unit: 1024, count: 3 } };
        assert_eq!([0, 1, 2].map(|object| striped.object_len(object, 4500)), [2048, 1428, 1024]);
    }

    #[test]
    fn both_ways_agree() {
        for stripe in [Stripe { unit: 4096, count: 1 }, Stripe { unit: 512, count: 5 }] {
            let layout = Layout { order: 12, stripe };
            let size = 5 * 4096 * 2 + 700;
            for (object, runs) in objects(layout, 0, size) {
                assert_eq!(layout.bytes_of(object, size), runs, "object {object} of {stripe:?}");
            }
        }
    }
}
