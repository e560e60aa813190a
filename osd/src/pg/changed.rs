//! Which objects have changed since a version of the PG, and which parts of them: all that a member needs
//! that was away since. Start with [`Changed`].
//!
//! Kept in memory by every member that gets the PG's writes. While no member is away, what all of them have
//! is forgotten. What is said here may be more than what has changed, never less.

use bytes::Bytes;
use messenger::messages::peer::Change;
use std::collections::{BTreeMap, BTreeSet};
use types::HObject;

/// Parts are whole blocks of this size, bytes.
const BLOCK: u64 = 4096;
/// Blocks of an object that are told apart: 256 MiB. Those behind them are one part.
const BLOCKS_MAX: u64 = 1 << 16;
/// Objects that are remembered; with one more it begins anew.
const OBJECTS_MAX: usize = 8192;
/// Objects of which it is not worth it to look which can be forgotten.
const FEW: usize = 64;
/// Versions after which that is done however few they are.
const FORGET_EVERY: u64 = 256;

/// Memory for omap keys of one PG, bytes, and what a key takes beside itself. An object with more is copied whole.
const KEY_BYTES_MAX: usize = 1 << 20;
const KEY_OVERHEAD: usize = 64;

/// What has changed of an object's omap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Keys {
    /// Keys that were set or removed.
    pub single: BTreeSet<Bytes>,
    /// Ranges that were removed. A key that is in one of them now was set later.
    pub ranges: Vec<(Bytes, Bytes)>,
    bytes: usize,
}

impl Keys {
    /// Keys are copied: they lie in the buffer of a whole message.
    fn own(&mut self, key: &[u8]) -> Bytes {
        self.bytes += key.len() + KEY_OVERHEAD;
        Bytes::copy_from_slice(key)
    }
    fn add<'a>(&mut self, keys: impl IntoIterator<Item = &'a Bytes>) {
        for key in keys {
            if !self.single.contains(key) {
                let key = self.own(key);
                self.single.insert(key);
            }
        }
    }
    fn add_range(&mut self, first: &[u8], last: &[u8]) {
        let range = (self.own(first), self.own(last));
        self.ranges.push(range);
    }
}

/// Some blocks of an object's data, and some keys of its omap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parts {
    /// One bit a block.
    blocks: Vec<u64>,
    /// Everything from this block on.
    rest: Option<u64>,
    /// `Some` if the omap or its header has changed, or an xattr was removed.
    pub keys: Option<Box<Keys>>,
}

impl Parts {
    /// Adds what these changes touch. False if the object has to be copied as a whole.
    fn add(&mut self, changes: &[Change]) -> bool {
        changes.iter().all(|change| {
            match change {
                Change::Write { offset, data } => self.add_range(*offset, data.len() as u64),
                Change::Zero { offset, len } => self.add_range(*offset, *len),
                Change::Truncate { size } => self.add_rest(size / BLOCK),
                // All xattrs go with every copy.
                Change::Touch | Change::SetXattr { .. } => {}
                Change::RemoveXattr { .. } | Change::OmapSetHeader { .. } => self.keys().add([]),
                Change::OmapSet { pairs } => self.keys().add(pairs.iter().map(|(key, _)| key)),
                Change::OmapRemove { keys } => self.keys().add(keys),
                Change::OmapRemoveRange { first, last } => self.keys().add_range(first, last),
                Change::OmapClear | Change::Remove | Change::CopyOf { .. } => return false,
            }
            true
        })
    }

    fn keys(&mut self) -> &mut Keys {
        self.keys.get_or_insert_default()
    }

    /// Adds these bytes of the data.
    pub fn insert(&mut self, offset: u64, len: u64) {
        self.add_range(offset, len);
    }

    fn add_rest(&mut self, from: u64) {
        self.rest = Some(self.rest.map_or(from, |rest| rest.min(from)));
    }

    fn add_range(&mut self, offset: u64, len: u64) {
        let (first, end) = (offset / BLOCK, offset.saturating_add(len).div_ceil(BLOCK));
        if len == 0 {
            return;
        }
        if end > BLOCKS_MAX {
            return self.add_rest(first);
        }
        let words = end.div_ceil(64) as usize;
        if self.blocks.len() < words {
            self.blocks.resize(words, 0);
        }
        for block in first..end {
            self.blocks[block as usize / 64] |= 1 << (block % 64);
        }
    }

    fn has(&self, block: u64) -> bool {
        let word = self.blocks.get(block as usize / 64).copied().unwrap_or(0);
        word & 1 << (block % 64) != 0 || self.rest.is_some_and(|rest| block >= rest)
    }

    /// The next changed range at or after `from`, as offset and end; at most to `end`.
    pub fn next(&self, from: u64, end: u64) -> Option<(u64, u64)> {
        if from >= end {
            return None;
        }
        let last = end.div_ceil(BLOCK);
        let first = (from / BLOCK..last).find(|block| self.has(*block))?;
        let behind = (first + 1..last).find(|block| !self.has(*block)).unwrap_or(last);
        Some(((first * BLOCK).max(from), (behind * BLOCK).min(end)))
    }
}

#[derive(Debug, Clone)]
struct Object {
    /// Version of its last change.
    last: u64,
    /// `None`: it has to be copied as a whole.
    parts: Option<Parts>,
}

impl Object {
    fn key_bytes(&self) -> usize {
        self.parts.as_ref().and_then(|parts| parts.keys.as_ref()).map_or(0, |keys| keys.bytes)
    }

    /// `key_bytes` is the sum over all objects of the PG.
    fn note(&mut self, version: u64, changes: Option<&[Change]>, key_bytes: &mut usize) {
        self.last = version;
        *key_bytes -= self.key_bytes();
        let is_part =
            self.parts.as_mut().zip(changes).is_some_and(|(parts, changes)| parts.add(changes));
        if !is_part || *key_bytes + self.key_bytes() > KEY_BYTES_MAX {
            self.parts = None;
        }
        *key_bytes += self.key_bytes();
    }
}

/// The objects that have changed after a version.
#[derive(Debug, Clone, Default)]
pub struct Changed {
    since: u64,
    objects: BTreeMap<HObject, Object>,
    /// Number of objects with which to look again which can be forgotten.
    look_at: usize,
    /// Memory that the omap keys of all objects take.
    key_bytes: usize,
}

impl Changed {
    /// Nothing is known of changes up to `version`.
    pub fn after_version(version: u64) -> Self {
        Self { since: version, ..Self::default() }
    }

    /// `object` is changed in this version. `changes`: what is done to its old contents; `None` if they do
    /// not count.
    pub fn note(&mut self, version: u64, object: &HObject, changes: Option<&[Change]>) {
        if let Some(known) = self.objects.get_mut(object) {
            return known.note(version, changes, &mut self.key_bytes);
        }
        if self.objects.len() >= OBJECTS_MAX {
            *self = Self::after_version(version.saturating_sub(1));
        }
        let mut new = Object { last: version, parts: Some(Parts::default()) };
        new.note(version, changes, &mut self.key_bytes);
        self.objects.insert(object.clone(), new);
    }

    /// Every member has everything up to `version`. That is forgotten from time to time.
    pub fn forget(&mut self, version: u64) {
        if self.objects.len() >= self.look_at.max(FEW) || version >= self.since + FORGET_EVERY {
            self.forget_now(version);
        }
    }

    /// The same at once. The parts of an object only grow while it is remembered.
    pub fn forget_now(&mut self, version: u64) {
        self.objects.retain(|_, object| object.last > version);
        self.key_bytes = self.objects.values().map(Object::key_bytes).sum();
        self.since = self.since.max(version);
        self.look_at = self.objects.len() * 2;
    }

    /// What is known of objects that another PG takes over.
    pub fn split(&mut self, is_theirs: impl Fn(&HObject) -> bool) -> Self {
        let all = std::mem::take(&mut self.objects).into_iter();
        let (theirs, ours) = all.partition(|(object, _)| is_theirs(object));
        self.objects = ours;
        let key_bytes = theirs.values().map(Object::key_bytes).sum();
        self.key_bytes -= key_bytes;
        Self { since: self.since, objects: theirs, look_at: 0, key_bytes }
    }

    /// Objects that have changed after `version`; `None` if that is not known.
    pub fn since(&self, version: u64) -> Option<impl Iterator<Item = &HObject>> {
        let later = self.objects.iter().filter(move |(_, object)| object.last > version);
        (self.since <= version).then(|| later.map(|(name, _)| name))
    }

    /// Whether it is known that `object` has not changed after `version`.
    pub fn is_as_of(&self, object: &HObject, version: u64) -> bool {
        self.since <= version && self.objects.get(object).is_none_or(|o| o.last <= version)
    }

    /// What of `object` has changed after `version`; `None` if it has to be copied as a whole.
    pub fn parts(&self, object: &HObject, version: u64) -> Option<&Parts> {
        self.objects.get(object).filter(|_| self.since <= version)?.parts.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    fn named(name: u64) -> HObject {
        HObject::head(PoolId(1), "", "", &format!("o{name}"))
    }

    fn apply(data: &mut Vec<u8>, change: &Change) {
        match change {
            Change::Write { offset, data: new } => {
                let (from, end) = (*offset as usize, *offset as usize + new.len());
                data.resize(data.len().max(end), 0);
                data[from..end].copy_from_slice(new);
            }
            Change::Zero { offset, len } => {
                let end = data.len().min((offset + len) as usize);
                data[(*offset as usize).min(end)..end].fill(0);
            }
            Change::Truncate { size } => data.resize(*size as usize, 0),
            other => panic!("{other:?}"),
        }
    }

    /// The old contents with the parts that have changed are the new contents, from every version on that is
    /// remembered.
    #[test]
    fn old_contents_and_changed_parts_are_the_new_contents() {
        let mut random = 7_u64;
        let mut roll = |n: u64| {
            random = random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            (random >> 33) % n
        };
        for _ in 0..200 {
            let mut now: Vec<Vec<u8>> = vec![vec![1; 100_000]; 3];
            let mut versions = vec![now.clone()];
            let mut changed = Changed::default();
            for version in 1..40 {
                let (at, offset) = (roll(3), roll(400_000));
                let change = match roll(8) {
                    0 => Change::Truncate { size: offset },
                    1 => Change::Zero { offset, len: roll(30_000) },
                    _ => {
                        let data = Bytes::from(vec![version as u8 + 1; roll(9000) as usize]);
                        Change::Write { offset, data }
                    }
                };
                apply(&mut now[at as usize], &change);
                changed.note(version, &named(at), Some(&[change]));
                versions.push(now.clone());
            }
            for (version, old) in versions.into_iter().enumerate() {
                let later: Vec<&HObject> = changed.since(version as u64).unwrap().collect();
                for (at, mut data) in old.into_iter().enumerate() {
                    let (new, name) = (&now[at], named(at as u64));
                    if !later.contains(&&name) {
                        assert!(data == *new, "{name} has changed after {version}");
                        continue;
                    }
                    data.resize(new.len(), 0);
                    let parts = changed.parts(&name, version as u64).unwrap();
                    let mut from = 0;
                    while let Some((offset, end)) = parts.next(from, new.len() as u64) {
                        assert!(offset >= from && end > offset);
                        let range = offset as usize..end as usize;
                        data[range.clone()].copy_from_slice(&new[range]);
                        from = end;
                    }
                    assert!(data == *new, "{name} since {version}");
                }
            }
        }
    }

    #[test]
    fn parts_that_all_members_have_are_forgotten_in_a_pg_of_few_objects() {
        let mut changed = Changed::default();
        changed.note(1, &named(1), None);
        changed.forget(FORGET_EVERY);
        changed.note(FORGET_EVERY + 1, &named(1), Some(&[Change::Zero { offset: BLOCK, len: 1 }]));
        let parts = changed.parts(&named(1), FORGET_EVERY).expect("not the whole object");
        assert_eq!(parts.next(0, 1 << 20), Some((BLOCK, 2 * BLOCK)));
    }

    #[test]
    fn changed_keys_are_remembered_within_a_bound() {
        let mut changed = Changed::default();
        let remove = |n: u64| [Change::OmapRemove { keys: vec![format!("{n:01000}").into()] }];
        changed.note(1, &named(1), Some(&remove(1)));
        (2..2000).for_each(|n| changed.note(n, &named(2), Some(&remove(n))));
        assert_eq!(changed.parts(&named(1), 0).unwrap().keys.as_ref().unwrap().single.len(), 1);
        assert!(changed.parts(&named(2), 0).is_none());
        assert_eq!(changed.key_bytes, 1000 + KEY_OVERHEAD);
    }

    #[test]
    fn what_is_made_or_gone_is_copied_whole() {
        let mut changed = Changed::after_version(4);
        changed.note(5, &named(1), None);
        changed.note(6, &named(1), Some(&[Change::Touch]));
        changed.note(7, &named(2), Some(&[Change::Zero { offset: 0, len: 1 }]));
        changed.note(8, &named(2), Some(&[Change::OmapClear]));
        changed.note(9, &named(3), Some(&[Change::Zero { offset: BLOCKS_MAX * BLOCK, len: 1 }]));
        assert!(changed.parts(&named(1), 4).is_none() && changed.parts(&named(2), 4).is_none());
        let end = (BLOCKS_MAX + 2) * BLOCK;
        let rest = Some((BLOCKS_MAX * BLOCK, end));
        assert_eq!(changed.parts(&named(3), 4).unwrap().next(0, end), rest);
        assert!(changed.parts(&named(3), 3).is_none(), "older contents");
        assert!(changed.since(3).is_none());
        assert_eq!(changed.since(6).unwrap().count(), 2);
    }

    #[test]
    fn what_all_have_is_forgotten_and_what_is_too_much_begins_anew() {
        let mut changed = Changed::default();
        for version in 1..=FEW as u64 {
            changed.note(version, &named(version), Some(&[]));
        }
        changed.forget(FEW as u64 - 1);
        assert!(changed.since(1).is_none());
        assert_eq!(changed.since(FEW as u64 - 1).unwrap().count(), 1);
        for version in 100..=100 + OBJECTS_MAX as u64 {
            changed.note(version, &named(version), Some(&[]));
        }
        assert!(changed.since(100).is_none());
        let last = 100 + OBJECTS_MAX as u64;
        assert!(changed.since(last - 1).unwrap().count() < 3);
    }
}
