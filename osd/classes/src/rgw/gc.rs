//! Garbage collection in an omap: the RADOS objects of deleted S3 objects, and when they may be removed.
//!
//! Each record is stored as `0_TAG` and as `1_DUE`. The gateway writes here when the queue of class `rgw_gc` refuses it.

use super::Page;
use super::entry::Key;
use crate::call::{DONE, found};
use crate::record::{argument, record, versioned_reply};
use crate::{Answer, Call};
use bytes::Bytes;
use std::time::Duration;
use types::{Reader, UTime};

const BY_TAG: &[u8] = b"0_";
const BY_TIME: &[u8] = b"1_";
pub const DEFAULT_COUNT: u32 = 128;

record! {
    /// `cls_rgw_obj`: a RADOS object.
    pub struct Tail(2, 1) + newer {
        pool: Bytes,
        /// Repeated in `key`.
        name: Bytes,
        locator: Bytes,
        key: Key = since 2,
    }

    /// `cls_rgw_obj_chain`.
    pub struct Chain(1, 1) + newer {
        objects: Vec<Tail>,
    }

    /// `cls_rgw_gc_obj_info`.
    pub struct Garbage(1, 1) + newer {
        tag: Bytes,
        chain: Chain,
        due: UTime,
    }

    /// `cls_rgw_gc_set_entry_op`.
    pub struct Schedule(1, 1) {
        delay_sec: u32,
        garbage: Garbage,
    }

    struct Defer(1, 1) {
        delay_sec: u32,
        tag: Bytes,
    }

    /// `cls_rgw_gc_list_op`.
    pub struct List(2, 1) {
        marker: Bytes,
        count: u32,
        only_due: bool = since 2,
    }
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
