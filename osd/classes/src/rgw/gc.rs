//! Garbage collection in an omap: the RADOS objects of deleted S3 objects, and when they may be removed.
//!
//! Each record is stored as `0_TAG` and as `1_DUE`. The gateway writes here when the queue of class `rgw_gc` refuses it.

use super::Page;
use super::entry::Key;
use crate::call::{DONE, found};
use crate::record::{argument, versioned_reply};
use crate::{Answer, Call};
use bytes::Bytes;
use std::time::Duration;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

const BY_TAG: &[u8] = b"0_";
const BY_TIME: &[u8] = b"1_";
pub const DEFAULT_COUNT: u32 = 128;

/// `cls_rgw_obj`: a RADOS object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
pub struct Tail {
    pub pool: Bytes,
    /// Repeated in `key`.
    pub name: Bytes,
    pub locator: Bytes,
    #[since(2)]
    pub key: Key,
    pub newer: Newer,
}

/// `cls_rgw_obj_chain`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
pub struct Chain {
    pub objects: Vec<Tail>,
    pub newer: Newer,
}

/// `cls_rgw_gc_obj_info`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
pub struct Garbage {
    pub tag: Bytes,
    pub chain: Chain,
    pub due: UTime,
    pub newer: Newer,
}

/// `cls_rgw_gc_set_entry_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
pub struct Schedule {
    pub delay_sec: u32,
    pub garbage: Garbage,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Defer {
    delay_sec: u32,
    tag: Bytes,
}

/// `cls_rgw_gc_list_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
pub struct List {
    pub marker: Bytes,
    pub count: u32,
    #[since(2)]
    pub only_due: bool,
}

impl Schedule {
    /// The garbage with the time at which it is due.
    pub fn starting(self, now: UTime) -> Garbage {
        Garbage { due: now + Duration::from_secs(self.delay_sec.into()), ..self.garbage }
    }
}

impl List {
    pub fn count(&self) -> u32 {
        if self.count == 0 { DEFAULT_COUNT } else { self.count }
    }
}

/// `cls_rgw_gc_list_ret`. The listing is truncated if it has a marker.
pub fn listing(garbage: Vec<Garbage>, marker: Option<Bytes>) -> Answer {
    let truncated = marker.is_some();
    versioned_reply(2, 1, &[&garbage, &marker.unwrap_or_default(), &truncated])
}

fn tag_key(tag: &[u8]) -> Vec<u8> {
    [BY_TAG, tag].concat()
}

fn time_key(time: UTime) -> Vec<u8> {
    [BY_TIME, format!("{:011}.{:09}", time.sec, time.nsec).as_bytes()].concat()
}

fn schedule(object: &mut Call<'_>, request: Schedule) -> Answer {
    let mut garbage = request.starting(object.now());
    if let Some(earlier) = found(object.get::<Garbage>(tag_key(&garbage.tag)))? {
        object.remove_value(time_key(earlier.due))?;
    }
    // The messages of one turn share a reading of the clock, but each record needs a key of its own.
    garbage.due = garbage.due + Duration::from_nanos(object.next_number().into());
    while object.has(time_key(garbage.due))? {
        garbage.due = garbage.due + Duration::from_nanos(1);
    }
    object.set(tag_key(&garbage.tag), &garbage)?;
    object.set(time_key(garbage.due), &garbage)?;
    DONE
}

pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    schedule(object, input.get()?)
}

pub fn defer(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Defer { delay_sec, tag } = input.get()?;
    let garbage = object.get(tag_key(&tag))?;
    schedule(object, Schedule { delay_sec, garbage })
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: List = input.get()?;
    let after = if request.marker.is_empty() { BY_TIME } else { &request.marker };
    let now = time_key(object.now());
    let in_range = |key: &[u8]| key.starts_with(BY_TIME) && (!request.only_due || key < &now[..]);
    let page = Page::read(object, after, request.count(), in_range)?;
    listing(page.values, page.truncated.then_some(page.last_key))
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    for tag in argument::<Vec<Bytes>>(input)? {
        if let Some(garbage) = found(object.get::<Garbage>(tag_key(&tag)))? {
            object.remove_values(vec![time_key(garbage.due).into(), tag_key(&tag).into()])?;
        }
    }
    DONE
}
