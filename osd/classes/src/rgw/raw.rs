//! The keys and values of an index shard as they are stored. Resharding copies an index with these methods.

use super::entry::{Key, RawEntry, kind};
use super::header::counted_entry;
use super::writer::Writer;
use super::{PAGE_BYTES_MAX, PAGE_ENTRIES_MAX, Page, keys};
use crate::call::{DONE, found};
use crate::record::{argument, reply};
use crate::{Answer, Call, errno};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::{Decode, Encode, Reader};

const LISTED_MAX: u32 = 1000;

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Get {
    key: Key,
    kind: u8,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct List {
    count: u32,
    /// If not empty, only the keys of this object are listed.
    name: Bytes,
    marker: Bytes,
    #[since(2)]
    reshard_log: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct PutCounted {
    entries: Vec<RawEntry>,
    /// Whether the keys can exist already.
    replaces: bool,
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
    let RawEntry { kind, key, value } = argument(input)?;
    if kind == kind::REMOVED {
        found(index.remove_value(key))?;
    } else {
        index.set_values(vec![(key, value)])?;
    }
    DONE
}

/// Stores or removes entries, and updates the statistics.
pub fn put_counted(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let PutCounted { entries, replaces } = input.get()?;
    if entries.len() > PAGE_ENTRIES_MAX {
        return Err(errno::E2BIG.into());
    }
    let mut index = Writer::open(index)?;
    // A method does not see its own writes, so each key is handled once, with its last value.
    let entries: BTreeMap<_, _> = entries.iter().map(|entry| (&entry.key, entry)).collect();
    for RawEntry { kind, key, value } in entries.into_values() {
        if replaces
            && let Some(old) = found(index.value(key))?
            && let Some(old) = counted_entry(key, &old)?
        {
            index.header.discount(&old);
        }
        if *kind == kind::REMOVED {
            found(index.remove(key, &argument(&mut Reader::new(value))?))?;
            continue;
        }
        if let Some(new) = counted_entry(key, value)? {
            index.header.count(&new.meta);
        }
        index.set_encoded(key, value[..].into())?;
    }
    index.write_header()
}

fn list_reshard_log(index: &Call<'_>, marker: &[u8], count: u32) -> Answer {
    let in_log = |key: &[u8]| key.starts_with(keys::RESHARD_LOG);
    let mut page = Page::<RawEntry>::read(index, &keys::reshard_log(marker), count, in_log)?;
    for entry in page.values.iter_mut().filter(|entry| entry.kind == kind::BY_KEY) {
        entry.kind = match &entry.key {
            key if key.starts_with(keys::INSTANCES) => kind::INSTANCE,
            key if key.starts_with(keys::OLHS) => kind::OLH,
            _ => kind::PLAIN,
        };
    }
    reply(&[&page.values, &page.truncated])
}

/// Lists the reshard log, or everything but the two logs, in order of key.
pub fn list(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { count, name, marker, reshard_log } = input.get()?;
    if reshard_log {
        return list_reshard_log(index, &marker, count);
    }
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
