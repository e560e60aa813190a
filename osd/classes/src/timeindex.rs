//! `timeindex`: values by time, and by a text for those of the same time.

use crate::call::{DONE, page};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "timeindex",
    methods: &[changes("add", add), reads("list", list), changes("trim", trim)],
};

pub const PREFIX: &[u8] = b"1_";
/// More are not listed at once.
const LISTED_MAX: u64 = 1000;

/// What keys of this time begin with, to the microsecond.
pub fn time_key(time: UTime) -> Vec<u8> {
    format!("1_{:010}.{:06}_", time.sec, time.nsec / 1000).into_bytes()
}

/// Where a listing begins, and before which keys it ends.
pub struct Range {
    pub after: Vec<u8>,
    pub end: Option<Vec<u8>>,
}
impl Range {
    pub fn is_past(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_some_and(|end| key[..key.len().min(end.len())] >= end[..])
    }
}

/// What `trim` takes of this class and of `log`: times, and keys that go before them.
pub fn remove_range(
    object: &mut Call<'_>,
    (from, to): (UTime, UTime),
    (after, last): (Vec<u8>, Vec<u8>),
) -> Answer {
    let after = if after.is_empty() { time_key(from) } else { after };
    let last = if last.is_empty() { time_key(to) } else { last };
    let mut keys = Vec::new();
    for (key, _) in object.pairs(&after, PREFIX, LISTED_MAX)? {
        if key[..key.len().min(last.len())] > last[..] {
            break;
        }
        keys.push(key);
    }
    if keys.is_empty() {
        return Err(errno::ENODATA.into());
    }
    object.remove_values(keys)?;
    DONE
}

/// `cls_timeindex_entry`.
#[derive(Encode, Decode)]
#[versioned(1, 1, "cls_timeindex_entry")]
struct Entry {
    time: UTime,
    text: Bytes,
    value: Bytes,
}

fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_timeindex_add_op", 1)?;
    let entries: Vec<Entry> = r.get()?;
    if entries.is_empty() {
        return DONE;
    }
    let key = |entry: &Entry| [&time_key(entry.time)[..], &entry.text].concat().into();
    object.set_values(entries.into_iter().map(|e| (key(&e), e.value)).collect())?;
    DONE
}

/// The time and the text of a key.
fn parse(key: &[u8]) -> Option<(UTime, &[u8])> {
    let text = std::str::from_utf8(key.get(2..19)?).ok()?;
    let (sec, rest) = text.split_once('.')?;
    let usec: u32 = rest.strip_suffix('_').unwrap_or(rest).parse().ok()?;
    Some((UTime { sec: sec.parse().ok()?, nsec: usec }, key.get(20..)?))
}

fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_timeindex_list_op", 1)?;
    let (from, marker, to): (UTime, Vec<u8>, UTime) = (r.get()?, r.get()?, r.get()?);
    let max = (r.i32()? as u64).min(LISTED_MAX);
    let range = Range {
        after: if marker.is_empty() { time_key(from) } else { marker },
        end: (to >= from).then(|| time_key(to)),
    };
    let pairs = object.pairs(&range.after, PREFIX, max + 1)?;
    let (mut entries, mut last, mut more) = (Vec::new(), Bytes::new(), pairs.len() as u64 > max);
    for (key, value) in pairs.into_iter().take(max as usize) {
        if range.is_past(&key) {
            more = false;
            break;
        }
        last = key.clone();
        let (time, text) = parse(&key).ok_or(Fail::Errno(errno::EIO))?;
        entries.push(Entry { time, text: Bytes::copy_from_slice(text), value });
    }
    page(entries, last, more)
}

fn trim(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_timeindex_trim_op", 1)?;
    let times = (r.get()?, r.get()?);
    remove_range(object, times, (r.get()?, r.get()?))
}
