//! The omap keys that have changed in a PG. Unlike blocks, they are recorded under the names of their objects: a range
//! that is removed from the wrong object would lose keys.

use super::name_bytes;
use super::parts::Keys;
use bytes::Bytes;
use std::collections::BTreeMap;
use types::HObject;
use types::bound::Bound;

/// The memory for the keys of one PG, in bytes. An object with more is copied in full.
const BYTES_MAX: Bound = Bound { name: "osd.changed_keys_bytes", value: 1 << 20, least: 400 };
/// The memory that a key takes in addition to its own bytes.
pub(super) const KEY_OVERHEAD: usize = 80;

/// Each key and range has the version of its last change.
#[derive(Debug, Clone, Default)]
struct Object {
    single: BTreeMap<Bytes, u64>,
    ranges: Vec<(u64, Bytes, Bytes)>,
}

impl Object {
    fn bytes(&self, name: &HObject) -> usize {
        let bounds = self.ranges.iter().flat_map(|(_, first, last)| [first, last]);
        name_bytes(name) + self.single.keys().chain(bounds).map(|key| key_bytes(key)).sum::<usize>()
    }
}

fn key_bytes(key: &[u8]) -> usize {
    key.len() + KEY_OVERHEAD
}

#[derive(Debug, Clone, Default)]
pub(super) struct ChangedKeys {
    objects: BTreeMap<HObject, Object>,
    bytes: usize,
}

impl ChangedKeys {
    fn of(objects: BTreeMap<HObject, Object>) -> Self {
        Self { bytes: objects.iter().map(|(name, object)| object.bytes(name)).sum(), objects }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn object(&mut self, name: &HObject) -> (&mut Object, &mut usize) {
        let object = self.objects.entry(name.clone()).or_insert_with(|| {
            self.bytes += name_bytes(name);
            Object::default()
        });
        (object, &mut self.bytes)
    }

    /// Keys are copied, because they lie in the buffer of a whole message.
    pub fn add<'a>(&mut self, version: u64, name: &HObject, keys: impl Iterator<Item = &'a Bytes>) {
        let (object, bytes) = self.object(name);
        for key in keys {
            if let Some(last) = object.single.get_mut(key) {
                *last = version.max(*last);
            } else if !BYTES_MAX.is_exceeded_by(*bytes) {
                *bytes += key_bytes(key);
                object.single.insert(Bytes::copy_from_slice(key), version);
            }
        }
    }

    pub fn add_range(&mut self, version: u64, name: &HObject, first: &[u8], last: &[u8]) {
        let (object, bytes) = self.object(name);
        *bytes += key_bytes(first) + key_bytes(last);
        object.ranges.push((version, Bytes::copy_from_slice(first), Bytes::copy_from_slice(last)));
    }

    /// Whether the keys exceed their memory limit. The object that was added last may then be missing keys, and has to
    /// be removed.
    pub fn has_overflowed(&self) -> bool {
        BYTES_MAX.is_exceeded_by(self.bytes)
    }

    pub fn remove(&mut self, name: &HObject) {
        self.bytes -= self.objects.remove(name).map_or(0, |object| object.bytes(name));
    }

    pub fn after(&self, name: &HObject, version: u64) -> Keys {
        let Some(object) = self.objects.get(name) else { return Keys::default() };
        let single = object.single.iter().filter(|(_, last)| **last > version);
        let ranges = object.ranges.iter().filter(|(removed, ..)| *removed > version);
        Keys {
            single: single.map(|(key, _)| key.clone()).collect(),
            ranges: ranges.map(|(_, first, last)| (first.clone(), last.clone())).collect(),
        }
    }

    /// Forgets the changes up to `version`.
    pub fn forget(&mut self, version: u64) {
        self.retain(|object| {
            object.single.retain(|_, last| *last > version);
            object.ranges.retain(|(removed, ..)| *removed > version);
        });
    }

    /// Forgets the ranges whose removal after `version` is undone. A single key may have had earlier changes, and stays.
    pub fn rewind(&mut self, version: u64) {
        self.retain(|object| object.ranges.retain(|(removed, ..)| *removed <= version));
    }

    fn retain(&mut self, reduce: impl Fn(&mut Object)) {
        self.objects.retain(|_, object| {
            reduce(object);
            !object.single.is_empty() || !object.ranges.is_empty()
        });
        *self = Self::of(std::mem::take(&mut self.objects));
    }

    pub fn split(&mut self, is_theirs: impl Fn(u32) -> bool) -> Self {
        let all = std::mem::take(&mut self.objects).into_iter();
        let (theirs, ours) = all.partition(|(name, _)| is_theirs(name.hash));
        *self = Self::of(ours);
        Self::of(theirs)
    }
}
