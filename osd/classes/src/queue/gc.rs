//! `rgw_gc`: the queue of RADOS objects that the gateway removes some time after their S3 object.

use super::ring::{Cursor, Ring};
use super::{OVERFLOW_XATTR, read_overflow};
use crate::record::argument;
use crate::rgw::PAGE_BYTES_MAX;
use crate::rgw::gc::{DEFAULT_COUNT, Garbage, List, Schedule, listing};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "rgw_gc",
    methods: &[
        changes("rgw_gc_queue_init", init),
        changes("rgw_gc_queue_enqueue", enqueue),
        reads("rgw_gc_queue_list_entries", list),
        changes("rgw_gc_queue_remove_entries", remove),
        changes("rgw_gc_queue_update_entry", defer),
    ],
};

/// Ceph's `rgw_gc_max_deferred_entries_size`. With it the gateway's default queue ends at exactly 128 MiB.
const STATE_BYTES_MAX: u64 = 3072;

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Init {
    capacity: u64,
    deferrals_max: u64,
}

/// `cls_rgw_gc_urgent_data`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct State {
    /// Tags whose garbage is still being read, and until when.
    deferred: BTreeMap<Bytes, UTime>,
    deferrals_max: u32,
    deferrals_in_head: u32,
    deferrals_in_xattr: u32,
    newer: Newer,
}

/// The deferrals in the head of the queue and those that did not fit there.
struct Deferrals {
    state: State,
    overflow: BTreeMap<Bytes, UTime>,
}

impl Deferrals {
    fn read(object: &Call<'_>, ring: &Ring) -> Result<Self, Fail> {
        let state: State = if ring.state.is_empty() {
            State::default()
        } else {
            Reader::new(&ring.state).get()?
        };
        let overflow =
            if state.deferrals_in_xattr > 0 { read_overflow(object)? } else { BTreeMap::new() };
        Ok(Self { state, overflow })
    }

    /// The next garbage that no deferral has superseded, and its marker.
    fn next_live(
        &self,
        object: &Call<'_>,
        cursor: &mut Cursor<'_>,
    ) -> Result<Option<(Bytes, Garbage)>, Fail> {
        loop {
            let marker = cursor.marker();
            let Some(data) = cursor.next(object)? else { return Ok(None) };
            let garbage: Garbage = Reader::new(&data).get()?;
            let deferred =
                self.state.deferred.get(&garbage.tag).or(self.overflow.get(&garbage.tag));
            if deferred.is_none_or(|until| *until <= garbage.due) {
                return Ok(Some((marker, garbage)));
            }
        }
    }

    fn save(mut self, object: &mut Call<'_>, mut ring: Ring) -> Answer {
        if self.state.deferrals_in_xattr > 0 || !self.overflow.is_empty() {
            object.set_xattr(OVERFLOW_XATTR, self.overflow.to_vec())?;
        }
        self.state.deferrals_in_head = self.state.deferred.len() as u32;
        self.state.deferrals_in_xattr = self.overflow.len() as u32;
        ring.state = self.state.to_vec().into();
        ring.save(object)
    }
}

fn init(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Init { capacity, deferrals_max } = input.get()?;
    let state = State { deferrals_max: deferrals_max as u32, ..State::default() };
    Ring::create(object, capacity, STATE_BYTES_MAX, state.to_vec().into())
}

fn enqueue(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let garbage = input.get::<Schedule>()?.starting(object.now());
    let mut ring = Ring::open(object)?;
    ring.push(object, &[garbage.to_vec().into()])?;
    ring.save(object)
}

fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: List = input.get()?;
    let ring = Ring::open(object)?;
    let deferrals = Deferrals::read(object, &ring)?;
    let mut cursor = ring.cursor(&request.marker)?;
    let mut listed = Vec::new();
    for _ in 0..request.count() {
        let Some((_, garbage)) = deferrals.next_live(object, &mut cursor)? else { break };
        if !request.only_due || garbage.due <= object.now() {
            listed.push(garbage);
        }
        if cursor.bytes_read() >= PAGE_BYTES_MAX as u64 {
            break;
        }
    }
    listing(listed, (!cursor.is_at_end()).then(|| cursor.marker()))
}

/// Removes the given number of entries from the front, counted as a listing counts them.
fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut left = match argument::<u64>(input)? {
        0 => DEFAULT_COUNT.into(),
        count => count,
    };
    let mut ring = Ring::open(object)?;
    let mut deferrals = Deferrals::read(object, &ring)?;
    let mut cursor = ring.cursor(b"")?;
    let end = loop {
        match deferrals.next_live(object, &mut cursor)? {
            None => break cursor.marker(),
            Some((marker, _)) if left == 0 => break marker,
            Some((_, garbage)) => {
                left -= 1;
                for deferred in [&mut deferrals.state.deferred, &mut deferrals.overflow] {
                    if deferred.get(&garbage.tag) == Some(&garbage.due) {
                        deferred.remove(&garbage.tag);
                    }
                }
            }
        }
    };
    ring.remove_until(object, &end)?;
    deferrals.save(object, ring)
}

/// Hides the queued garbage of a tag. It is not queued again: the caller cannot prove that its S3 object is deleted.
fn defer(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Garbage { tag, due, .. } = input.get::<Schedule>()?.starting(object.now());
    let ring = Ring::open(object)?;
    let mut deferrals = Deferrals::read(object, &ring)?;
    let Deferrals { state, overflow } = &mut deferrals;
    state.deferred.insert(tag.clone(), due);
    if overflow.contains_key(&tag) || state.to_vec().len() as u64 > ring.state_bytes_max {
        state.deferred.remove(&tag);
        overflow.insert(tag, due);
    }
    if state.deferred.len() + overflow.len() > state.deferrals_max as usize {
        return Err(errno::ENOSPC.into());
    }
    deferrals.save(object, ring)
}
