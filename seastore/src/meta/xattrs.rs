//! Xattrs of one object, kept as they are stored: name and value blobs, ascending by name.

use crate::blob::{blob_bytes, get_blob, put_blob};
use std::borrow::Cow;
use std::collections::BTreeMap;
use types::enc::{DecodeError, Reader, Result};

/// The most changes that are made in the stored form. Each searches and moves all xattrs, so a
/// transaction with thousands would keep its core from answering heartbeats.
const CHANGES_IN_PLACE_MAX: u32 = 32;

type Unpacked = BTreeMap<Vec<u8>, Vec<u8>>;

/// Names with their values. One allocation holds them all: objects have few, and every write of the
/// OSD replaces one.
#[derive(Debug, Clone, Default, Eq)]
pub(crate) struct Xattrs {
    bytes: Vec<u8>,
    count: u32,
    /// The changes of `bytes` since it was loaded.
    changes: u32,
    /// After [`CHANGES_IN_PLACE_MAX`] changes all xattrs are here, and none in `bytes` and `count`.
    unpacked: Option<Unpacked>,
}

impl PartialEq for Xattrs {
    fn eq(&self, other: &Self) -> bool {
        self.to_bytes() == other.to_bytes()
    }
}

/// Names and values in bytes that [`check_xattrs`] has passed.
pub(super) fn iter_xattrs(bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut r = Reader::new(bytes);
    std::iter::from_fn(move || {
        if r.is_empty() {
            return None;
        }
        Some((get_blob(&mut r).ok()?, get_blob(&mut r).ok()?))
    })
}

/// Checks that `bytes` are `count` xattrs, ascending by name, each name once.
pub(super) fn check_xattrs(bytes: &[u8], count: u32) -> Result<()> {
    let mut r = Reader::new(bytes);
    let mut last: Option<&[u8]> = None;
    for index in 0..count {
        let name = get_blob(&mut r)?;
        get_blob(&mut r)?;
        if last.is_some_and(|last| last >= name) {
            return Err(DecodeError::Invalid { what: "order of xattr", value: index as u64 });
        }
        last = Some(name);
    }
    r.finish("xattrs")
}

impl Xattrs {
    /// Becomes what is in bytes that [`check_xattrs`] has passed.
    pub(super) fn load_checked(&mut self, bytes: &[u8], count: u32) {
        self.bytes.clear();
        self.bytes.extend_from_slice(bytes);
        (self.count, self.changes, self.unpacked) = (count, 0, None);
    }

    /// The stored form.
    #[inline]
    pub fn to_bytes(&self) -> Cow<'_, [u8]> {
        match &self.unpacked {
            None => Cow::Borrowed(&self.bytes),
            Some(unpacked) => Cow::Owned(pack(unpacked)),
        }
    }
    pub fn count(&self) -> u32 {
        self.unpacked.as_ref().map_or(self.count, |unpacked| unpacked.len() as u32)
    }
    /// Names and values, ascending by name.
    #[cfg(test)]
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let unpacked = self.unpacked.iter().flatten();
        iter_xattrs(&self.bytes).chain(unpacked.map(|(name, value)| (&name[..], &value[..])))
    }
    #[cfg(test)]
    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.iter().find(|(n, _)| *n == name).map(|(_, value)| value)
    }

    /// Where `name` is, or where it belongs, and what it takes there.
    fn find(&self, name: &[u8]) -> (usize, usize) {
        let mut at = 0;
        for (n, v) in iter_xattrs(&self.bytes) {
            let len = blob_bytes(n.len()) + blob_bytes(v.len());
            match n.cmp(name) {
                std::cmp::Ordering::Less => at += len,
                std::cmp::Ordering::Equal => return (at, len),
                std::cmp::Ordering::Greater => break,
            }
        }
        (at, 0)
    }

    /// Counts a change, and returns the map to make it in, unless it is to be made in place.
    #[inline]
    fn begin_change(&mut self) -> Option<&mut Unpacked> {
        if self.changes < CHANGES_IN_PLACE_MAX {
            self.changes += 1;
            return None;
        }
        Some(self.unpack())
    }

    #[cold]
    fn unpack(&mut self) -> &mut Unpacked {
        self.unpacked.get_or_insert_with(|| {
            self.count = 0;
            let bytes = std::mem::take(&mut self.bytes);
            iter_xattrs(&bytes).map(|(name, value)| (name.to_vec(), value.to_vec())).collect()
        })
    }

    pub fn set(&mut self, name: &[u8], value: &[u8]) {
        if let Some(unpacked) = self.begin_change() {
            unpacked.insert(name.to_vec(), value.to_vec());
            return;
        }

        let (at, old) = self.find(name);
        let new = blob_bytes(name.len()) + blob_bytes(value.len());
        if old == new {
            self.bytes[at + new - value.len()..at + new].copy_from_slice(value);
            return;
        }
        self.count += (old == 0) as u32;
        // `splice` would copy the value byte by byte.
        let later = self.bytes.split_off(at + old);
        self.bytes.truncate(at);
        put_blob(&mut self.bytes, name);
        put_blob(&mut self.bytes, value);
        self.bytes.extend_from_slice(&later);
    }

    /// Whether there was one.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        if let Some(unpacked) = self.begin_change() {
            return unpacked.remove(name).is_some();
        }

        let (at, old) = self.find(name);
        if old == 0 {
            return false;
        }
        self.bytes.drain(at..at + old);
        self.count -= 1;
        true
    }
}

#[cold]
fn pack(unpacked: &Unpacked) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (name, value) in unpacked {
        put_blob(&mut bytes, name);
        put_blob(&mut bytes, value);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_changes_search_the_stored_form_only_a_few_times() {
        let (mut xattrs, mut model) = (Xattrs::default(), Unpacked::new());
        for round in 0..3u32 {
            let mut in_place = 0;
            for step in 0..300u32 {
                let name = (step * 7919 % 101).to_string().into_bytes();
                let value = vec![step as u8; step as usize % 5];
                if (round + step) % 4 == 3 {
                    assert_eq!(xattrs.remove(&name), model.remove(&name).is_some());
                } else {
                    xattrs.set(&name, &value);
                    model.insert(name, value);
                }
                in_place += u32::from(!xattrs.bytes.is_empty());
                assert_eq!(xattrs.to_bytes(), pack(&model));
                check_xattrs(&xattrs.to_bytes(), xattrs.count()).unwrap();
            }
            assert_eq!(in_place, CHANGES_IN_PLACE_MAX);
            xattrs.load_checked(&pack(&model), model.len() as u32);
        }
    }
}
