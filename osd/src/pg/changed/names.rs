//! The names of the objects whose log entries have been trimmed while a member was away.

use super::name_bytes;
use std::collections::BTreeMap;
use types::HObject;
use types::bound::Bound;

/// The most names of one PG. They all travel in one message, and both ends keep them in memory during the recovery.
const NAMES_MAX: Bound = Bound { name: "osd.changed_names", value: 8192, least: 1 };

#[derive(Debug, Clone, Default)]
pub(super) struct Names {
    /// The list has the objects of all trimmed entries after this version.
    since: u64,
    /// Each object, with the version of its last trimmed entry.
    objects: BTreeMap<HObject, u64>,
    bytes: usize,
}

impl Names {
    pub fn after_version(since: u64) -> Self {
        Self { since, ..Self::default() }
    }

    fn of(since: u64, objects: BTreeMap<HObject, u64>) -> Self {
        Self { since, bytes: objects.keys().map(name_bytes).sum(), objects }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn add(&mut self, version: u64, object: impl FnOnce() -> HObject) {
        if version <= self.since {
            return;
        }
        let object = object();
        let bytes = name_bytes(&object);
        if self.objects.insert(object, version).is_none() {
            self.bytes += bytes;
        }
        if NAMES_MAX.is_exceeded_by(self.objects.len()) {
            *self = Self::after_version(version);
        }
    }

    /// The objects of the trimmed entries after `version`, if they are known.
    pub fn after(&self, version: u64) -> Option<impl Iterator<Item = &HObject>> {
        let later = self.objects.iter().filter(move |(_, last)| **last > version);
        (self.since <= version).then(|| later.map(|(name, _)| name))
    }

    pub fn forget(&mut self, version: u64) {
        self.objects.retain(|_, last| *last > version);
        *self = Self::of(self.since.max(version), std::mem::take(&mut self.objects));
    }

    pub fn split(&mut self, is_theirs: impl Fn(u32) -> bool) -> Self {
        let all = std::mem::take(&mut self.objects).into_iter();
        let (theirs, ours) = all.partition(|(name, _)| is_theirs(name.hash));
        *self = Self::of(self.since, ours);
        Self::of(self.since, theirs)
    }
}
