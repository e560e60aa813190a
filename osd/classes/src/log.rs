//! `log`: entries in the order of their times, as gateways keep them for others to follow.

use super::timeindex::{PREFIX, Range, remove_range, time_key};
use crate::call::{DONE, page, stored};
use crate::record::reply;
use crate::{Answer, Call, Class, changes, reads};
use bytes::Bytes;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "log",
    methods: &[
        changes("add", add),
        reads("list", list),
        changes("trim", trim),
        reads("info", info),
    ],
};

/// More are not listed at once.
const LISTED_MAX: u64 = 1000;

/// `cls_log_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Entry {
    section: Bytes,
    name: Bytes,
    time: UTime,
    data: Bytes,
    /// The omap key. If the client gives none, the class makes one that begins with the time.
    #[since(2)]
    id: Bytes,
    newer: Newer,
}

/// `cls_log_header`: the greatest key and time that were ever added.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Header {
    key: Bytes,
    time: UTime,
    newer: Newer,
}

fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (version, mut r) = input.versioned("cls_log_add_op", 2)?;
    let entries: Vec<Entry> = r.get()?;
    let never_back = if version >= 2 { r.bool()? } else { true };
    let mut header: Header = object.header_or_default()?;
    let mut pairs = Vec::new();
    for mut entry in entries {
        let time = if never_back { entry.time.max(header.time) } else { entry.time };
        header.time = header.time.max(time);
        if entry.id.is_empty() {
            // A reader continues after the last key that it has seen, so keys of one time must grow with each write.
            let own = format!("{:016x}.{}", object.request().pg_version, object.unique_tag());
            entry.id = [&time_key(time)[..], own.as_bytes()].concat().into();
        }
        if entry.id > header.key {
            header.key = entry.id.clone();
        }
        pairs.push((entry.id.clone(), entry.to_vec().into()));
    }
    object.set_values(pairs)?;
    object.set_header(header.to_vec())?;
    DONE
}

fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_log_list_op", 1)?;
    let (from, marker, to): (UTime, Vec<u8>, UTime) = (r.get()?, r.get()?, r.get()?);
    let max = match r.i32()? {
        0 => LISTED_MAX,
        max => (max as u64).min(LISTED_MAX),
    };
    let range = Range {
        after: if marker.is_empty() { time_key(from) } else { marker },
        end: (from != UTime::default() && to >= from).then(|| time_key(to)),
    };
    let pairs = object.pairs(&range.after, PREFIX, max + 1)?;
    let (mut entries, mut last, mut more) = (Vec::new(), Bytes::new(), pairs.len() as u64 > max);
    for (key, value) in pairs.into_iter().take(max as usize) {
        last = key.clone();
        if range.is_past(&key) {
            more = false;
            break;
        }
        entries.push(stored::<Entry>(&value)?);
    }
    page(entries, last, more)
}

fn trim(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (version, mut r) = input.versioned("cls_log_trim_op", 2)?;
    let times = (r.get()?, r.get()?);
    let keys = if version >= 2 { (r.get()?, r.get()?) } else { Default::default() };
    remove_range(object, times, keys)
}

fn info(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    input.versioned("cls_log_info_op", 1)?;
    reply(&[&object.header_or_default::<Header>()?])
}
