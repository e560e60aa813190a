//! The objects of one PG that wait to be folded, and the budget that bounds their overlay.
//!
//! Only overlay that is worth folding counts. Within the budget, an object is folded when it has
//! become cold and the scheduler allows it. Each byte that is written beyond the budget makes the PG
//! *owe* the folding of two. The fullest objects are then folded at once, and writes wait while too much is
//! owed. So a PG that is far over its budget, as after a failure, catches up without stopping its
//! clients.

use super::pressure::Pressure;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use types::bound::Bound;
use types::{HObject, Instant};

/// The bytes that are owed for each byte written beyond the budget.
const OWED_PER_BYTE: u64 = 2;

/// The objects that are remembered. A survey finds the others.
const OBJECTS_MAX: Bound = Bound { name: "osd.erasure_backlog_objects", value: 16384, least: 2 };

/// One search for the fullest objects yields this fraction of all objects.
const FULLEST_DIVISOR: usize = 8;

#[derive(Default)]
pub struct Backlog {
    objects: BTreeMap<HObject, Entry>,
    /// The bytes of all entries, and of the objects that have been taken and not retired.
    bytes: u64,
    owed_bytes: u64,
    /// The result of the last search, with the fullest object last.
    fullest: Vec<HObject>,
    has_overflowed: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct Entry {
    /// When the object is cold. Each write moves this on, up to `latest`.
    pub cold_at: Instant,
    pub latest: Instant,
    /// After a failure, the object is not folded before this time.
    pub paused_until: Instant,
    /// The overlay that has been added to stripes that are worth folding.
    pub bytes: u64,
    /// The highest pressure under which it was queued. That still applies when the first folds have
    /// ended the pressure, so an OSD does not hover around a ratio.
    pub pressure: Pressure,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    pub fn objects(&self) -> impl ExactSizeIterator<Item = &HObject> {
        self.objects.keys()
    }

    /// Whether objects were left out that no survey has been asked to find.
    pub fn has_overflowed(&self) -> bool {
        self.has_overflowed
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn owed_bytes(&self) -> u64 {
        self.owed_bytes
    }

    /// The bytes with which `object` is queued.
    pub fn bytes_of(&self, object: &HObject) -> u64 {
        self.objects.get(object).map_or(0, |entry| entry.bytes)
    }

    pub fn add(&mut self, object: &HObject, new: Entry) {
        if let Some(entry) = self.objects.get_mut(object) {
            entry.cold_at = new.cold_at.min(entry.latest);
            entry.paused_until = new.paused_until.max(entry.paused_until);
            entry.bytes += new.bytes;
            entry.pressure = new.pressure.max(entry.pressure);
        } else if !OBJECTS_MAX.is_reached_by(self.objects.len()) {
            self.objects.insert(object.clone(), new);
        } else {
            self.has_overflowed = true;
            return;
        }
        self.bytes += new.bytes;
    }

    /// A client has written `bytes`, which have been added.
    pub fn charge(&mut self, bytes: u64, budget: u64) {
        if self.bytes > budget || OBJECTS_MAX.is_reached_by(self.objects.len()) {
            self.owed_bytes += OWED_PER_BYTE * bytes;
        }
    }

    /// The cold objects after this one.
    pub fn cold(&self, now: Instant, after: Option<&HObject>) -> impl Iterator<Item = &HObject> {
        let rest = self.objects.range((after.map_or(Unbounded, Excluded), Unbounded));
        rest.filter(move |(_, entry)| entry.is_cold(now)).map(|(object, _)| object)
    }

    /// Takes an object off the queue. Its bytes count until they are retired.
    pub fn take(&mut self, object: &HObject) -> Option<Entry> {
        self.objects.remove(object)
    }

    pub fn take_if_cold(&mut self, object: &HObject, now: Instant) -> Option<Entry> {
        self.objects.get(object).filter(|entry| entry.is_cold(now))?;
        self.take(object)
    }

    /// Takes one of the objects with the most bytes, for which a fold frees the most. It leaves
    /// out those in `busy`.
    pub fn take_fullest(
        &mut self,
        now: Instant,
        busy: &BTreeSet<HObject>,
    ) -> Option<(HObject, Entry)> {
        let is_ready = |(object, entry): &(&HObject, &Entry)| {
            entry.bytes > 0 && entry.paused_until <= now && !busy.contains(object)
        };
        while let Some(object) = self.fullest.pop() {
            if self.objects.get_key_value(&object).as_ref().is_some_and(is_ready) {
                return self.objects.remove_entry(&object);
            }
        }
        let mut ready: Vec<_> = self.objects.iter().filter(is_ready).collect();
        ready.sort_by_key(|(_, entry)| entry.bytes);
        let first = ready.len() - ready.len().div_ceil(FULLEST_DIVISOR);
        self.fullest = ready[first..].iter().map(|(object, _)| (*object).clone()).collect();
        let object = self.fullest.pop()?;
        self.objects.remove_entry(&object)
    }

    /// Bytes that were taken have been folded or removed, or the attempt has failed.
    pub fn retire(&mut self, bytes: u64) {
        self.bytes -= bytes;
        self.owed_bytes = self.owed_bytes.saturating_sub(bytes);
    }

    /// Nothing can be folded now, so no write may wait for that.
    pub fn cancel_debt(&mut self) {
        self.owed_bytes = 0;
    }

    /// Returns true once when objects were left out and there is room for them.
    pub fn take_overflow(&mut self) -> bool {
        self.objects.len() < OBJECTS_MAX.get() / 2 && std::mem::take(&mut self.has_overflowed)
    }
}

impl Entry {
    fn is_cold(&self, now: Instant) -> bool {
        self.cold_at.max(self.paused_until) <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    fn object(number: usize) -> HObject {
        HObject::head(PoolId(1), "", "", &number.to_string())
    }

    fn entry(bytes: u64) -> Entry {
        let (paused_until, pressure) = (Instant::ZERO, Pressure::None);
        Entry { cold_at: Instant(5), latest: Instant(9), paused_until, bytes, pressure }
    }

    fn take_fullest(backlog: &mut Backlog, now: u64, busy: &[HObject]) -> Option<(HObject, u64)> {
        let taken = backlog.take_fullest(Instant(now), &busy.iter().cloned().collect());
        taken.map(|(object, entry)| (object, entry.bytes))
    }

    #[test]
    fn only_writes_beyond_the_budget_are_owed_and_folding_pays_for_them() {
        let mut backlog = Backlog::default();
        for (number, bytes, owed) in [(1, 70, 0), (2, 30, 0), (2, 10, 20), (3, 40, 100)] {
            backlog.add(&object(number), entry(bytes));
            backlog.charge(bytes, 100);
            assert_eq!(backlog.owed_bytes(), owed);
        }
        assert_eq!(take_fullest(&mut backlog, 0, &[]), Some((object(1), 70)));
        backlog.retire(70);
        backlog.add(&object(1), entry(20));
        backlog.charge(20, 100);
        assert_eq!(backlog.owed_bytes(), 30);
    }

    #[test]
    fn a_paused_object_is_not_folded_and_a_hot_one_becomes_cold_in_the_end() {
        let mut backlog = Backlog::default();
        backlog.add(&object(1), Entry { paused_until: Instant(20), ..entry(70) });
        backlog.add(&object(2), entry(0));
        for number in [1, 2] {
            backlog.add(&object(number), Entry { cold_at: Instant(15), ..entry(0) });
        }
        assert_eq!(backlog.cold(Instant(8), None).next(), None);
        assert_eq!(Vec::from_iter(backlog.cold(Instant(9), None)), [&object(2)]);
        assert_eq!(backlog.cold(Instant(9), Some(&object(2))).next(), None);
        assert_eq!(take_fullest(&mut backlog, 19, &[]), None);
        assert_eq!(take_fullest(&mut backlog, 20, &[object(1)]), None);
        assert_eq!(take_fullest(&mut backlog, 20, &[]), Some((object(1), 70)));
    }

    #[test]
    fn a_full_queue_is_over_any_budget_and_asks_for_a_survey_when_it_has_room() {
        let mut backlog = Backlog::default();
        (0..=OBJECTS_MAX.value).for_each(|number| backlog.add(&object(number), entry(1)));
        backlog.charge(1, u64::MAX);
        assert_eq!((backlog.owed_bytes(), backlog.take_overflow()), (2, false));
        (0..=OBJECTS_MAX.value / 2)
            .for_each(|number| assert!(backlog.take(&object(number)).is_some()));
        assert_eq!([backlog.take_overflow(), backlog.take_overflow()], [true, false]);
    }
}
