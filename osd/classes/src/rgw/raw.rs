//! The keys and values of an index shard as they are stored. Resharding copies an index with these methods.

use super::entry::Key;
use super::{PAGE_BYTES_MAX, keys};
use crate::call::DONE;
use crate::record::{argument, record, reply};
use crate::{Answer, Call, errno};
use bytes::Bytes;
use types::Reader;

const LISTED_MAX: u32 = 1000;

mod kind {
    pub const PLAIN: u8 = 1;
    pub const INSTANCE: u8 = 2;
    pub const OLH: u8 = 3;
}

record! {
    /// `rgw_cls_bi_entry`.
    struct RawEntry(1, 1) {
        kind: u8,
        key: Bytes,
        value: Bytes,
    }

    struct Get(1, 1) {
        key: Key,
        kind: u8,
    }

    struct List(1, 1) {
        count: u32,
        /// If not empty, only the keys of this object are listed.
        name: Bytes,
        marker: Bytes,
    }
}

pub fn get(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Get { key, kind } = input.get()?;
    let key: Bytes = match kind {
        kind::PLAIN => key.name,
        kind::INSTANCE => keys::entry(&key).into(),
        kind::OLH => keys::olh(&key.name).into(),
        _ => return Err(errno::EINVAL.into()),
    };
    reply(&[&RawEntry { kind, value: index.value(&key)?, key }])
}

pub fn put(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let RawEntry { key, value, .. } = argument(input)?;
    index.set_values(vec![(key, value)])?;
    DONE
}

/// Lists everything but the index log, in order of key.
pub fn list(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { count, name, marker } = input.get()?;
    let count = count.min(LISTED_MAX) as usize;
    let (instances, olhs) = match name.is_empty() {
        true => (keys::INSTANCES.to_vec(), keys::OLHS.to_vec()),
        false => (keys::instance(&Key::unversioned(name.clone())), keys::olh(&name)),
    };
    let has_name = |key: &[u8]| name.is_empty() || keys::name_of(key) == name;
    let is_ascii = |key: &[u8]| key < &[keys::RESERVED][..];
    // Each range has a kind, a start, a prefix, and a condition that ends it.
    type Range<'a> = (u8, &'a [u8], &'a [u8], &'a dyn Fn(&[u8]) -> bool);
    let ranges: [Range<'_>; 4] = [
        (kind::PLAIN, b"", &name, &|key| is_ascii(key) && has_name(key)),
        (kind::INSTANCE, b"", &instances, &|_| true),
        (kind::OLH, b"", &olhs, &|key| name.is_empty() || key == olhs),
        (kind::PLAIN, keys::RESERVED_END, &name, &has_name),
    ];
    let (mut entries, mut bytes, mut truncated) = (Vec::new(), 0, false);
    for (kind, start, prefix, in_range) in ranges {
        index.scan(start.max(&marker), prefix, |key, value| {
            if !in_range(key) {
                return Ok(false);
            }
            truncated = entries.len() >= count || bytes >= PAGE_BYTES_MAX;
            if !truncated {
                bytes += key.len() + value.len();
                let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                entries.push(RawEntry { kind, key, value });
            }
            Ok(!truncated)
        })?;
    }
    reply(&[&entries, &truncated])
}
