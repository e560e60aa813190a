//! Striping: the mapping between the bytes of an image and those of its data objects, in both directions.

use std::collections::BTreeMap;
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

    /// The object and the run of bytes that lie within one stripe unit, as those of nearly all requests do.
    pub fn single_run(&self, offset: u64, len: u64) -> Option<(u64, Run)> {
        let (object, at, rest) = self.locate(offset);
        (1..=rest).contains(&len).then_some((object, Run { offset: 0, at, len }))
    }

    /// The runs of a range, by object. Their offsets are relative to the start of the range.
    pub fn objects(&self, offset: u64, len: u64) -> BTreeMap<u64, Vec<Run>> {
        let mut objects: BTreeMap<u64, Vec<Run>> = BTreeMap::new();
        let mut done = 0;
        while done < len {
            let (object, at, rest) = self.locate(offset + done);
            let len = rest.min(len - done);
            push(objects.entry(object).or_default(), Run { offset: done, at, len });
            done += len;
        }
        objects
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
        let rows = self.object_bytes() / unit;
        let mut runs = Vec::new();
        for row in 0..rows {
            let block = (object / count * rows + row) * count + object % count;
            let Some(offset) = block.checked_mul(unit).filter(|offset| *offset < end) else {
                break;
            };
            push(&mut runs, Run { offset, at: row * unit, len: unit.min(end - offset) });
        }
        runs
    }
}

/// Appends a run, and merges it with the last one if they are adjacent.
fn push(runs: &mut Vec<Run>, run: Run) {
    match runs.last_mut() {
        Some(last) if last.offset + last.len == run.offset && last.at + last.len == run.at => {
            last.len += run.len;
        }
        _ => runs.push(run),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(offset: u64, at: u64, len: u64) -> Run {
        Run { offset, at, len }
    }

    #[test]
    fn a_plain_image_has_one_run_for_each_object() {
        let layout = Layout { order: 12, stripe: Stripe { unit: 4096, count: 1 } };
        let objects = layout.objects(4000, 5000);
        let expected = [(0, run(0, 4000, 96)), (1, run(96, 0, 4096)), (2, run(4192, 0, 808))];
        assert_eq!(objects, expected.map(|(object, run)| (object, vec![run])).into());
        // Small units of one object follow each other.
        let layout = Layout { order: 12, stripe: Stripe { unit: 512, count: 1 } };
        assert_eq!(layout.objects(4000, 5000), objects);
        assert_eq!(layout.bytes_of(1, 5000), [run(4096, 0, 904)]);
        assert_eq!(layout.bytes_of(2, 5000), []);
    }

    /// Units of 1 KiB go to 3 objects of 4 KiB round robin.
    #[test]
    fn a_striped_image_comes_back_to_each_object() {
        let layout = Layout { order: 12, stripe: Stripe { unit: 1024, count: 3 } };
        let objects = layout.objects(512, 3 * 1024);
        let expected = [
            (0, vec![run(0, 512, 512), run(2560, 1024, 512)]),
            (1, vec![run(512, 0, 1024)]),
            (2, vec![run(1536, 0, 1024)]),
        ];
        assert_eq!(objects, expected.into());
        assert_eq!(layout.objects(12 * 1024, 1), [(3, vec![run(0, 0, 1)])].into());
    }

    #[test]
    fn a_single_run_is_what_the_general_case_finds() {
        let layout = Layout { order: 12, stripe: Stripe { unit: 1024, count: 3 } };
        for (offset, len) in [(0, 1024), (1023, 1), (3 * 1024 + 5, 100), (13 * 1024, 512)] {
            let (object, run) = layout.single_run(offset, len).unwrap();
            assert_eq!(layout.objects(offset, len), [(object, vec![run])].into());
        }
        assert_eq!([layout.single_run(1023, 2), layout.single_run(0, 0)], [None, None]);
    }

    #[test]
    fn both_ways_agree() {
        for stripe in [Stripe { unit: 4096, count: 1 }, Stripe { unit: 512, count: 5 }] {
            let layout = Layout { order: 12, stripe };
            let size = 5 * 4096 * 2 + 700;
            for (object, runs) in layout.objects(0, size) {
                assert_eq!(layout.bytes_of(object, size), runs, "object {object} of {stripe:?}");
            }
        }
    }
}
