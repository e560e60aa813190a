//! `log`: entries in the order of their times, as gateways keep them for others to follow.

use super::timeindex::{PREFIX, Range, remove_range, time_key};
use crate::call::{DONE, page, stored};
use crate::{Answer, Call, Class, Fail, changes, reads};
use bytes::Bytes;
use types::enc::{self, versioned};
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
struct Entry {
    section: Bytes,
    name: Bytes,
    time: UTime,
    data: Bytes,
    /// Its key; where the client gives none, time and a text of its own.
    id: Bytes,
}
impl Encode for Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 1, |out| {
            self.section.encode(out);
            self.name.encode(out);
            self.time.encode(out);
            self.data.encode(out);
            self.id.encode(out);
        });
    }
}
impl Decode for Entry {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (version, mut r) = r.versioned("cls_log_entry", 2)?;
        Ok(Self {
            section: r.get()?,
            name: r.get()?,
            time: r.get()?,
            data: r.get()?,
            id: if version >= 2 { r.get()? } else { Bytes::new() },
        })
    }
}

/// `cls_log_header`: the newest of what was ever added.
#[derive(Default)]
struct Header {
    key: Bytes,
    time: UTime,
}
impl Encode for Header {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.key.encode(out);
            self.time.encode(out);
        });
    }
}
impl Decode for Header {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("cls_log_header", 1)?;
        Ok(Self { key: r.get()?, time: r.get()? })
    }
}

fn header(object: &Call<'_>) -> Result<Header, Fail> {
    let bytes = object.header()?;
    if bytes.is_empty() { Ok(Header::default()) } else { stored(&bytes) }
}

fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (version, mut r) = input.versioned("cls_log_add_op", 2)?;
    let entries: Vec<Entry> = r.get()?;
    let never_back = if version >= 2 { r.bool()? } else { true };
    let mut header = header(object)?;
    let mut pairs = Vec::new();
    for mut entry in entries {
        let time = if never_back { entry.time.max(header.time) } else { entry.time };
        header.time = header.time.max(time);
        if entry.id.is_empty() {
            let own = object.unique_tag();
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
    let header = header(object)?;
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| header.encode(out));
    Ok(out)
}
