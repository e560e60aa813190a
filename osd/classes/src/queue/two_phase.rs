//! `2pc_queue`: a queue in which space is reserved first. The gateway reserves space for a bucket notification
//! before it does the write, and commits the notification afterwards.

use super::ring::{FRAME_BYTES, Ring};
use super::{Init, OVERFLOW_XATTR, read_overflow};
use crate::call::DONE;
use crate::record::{argument, reply};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "2pc_queue",
    methods: &[
        changes("2pc_queue_init", init),
        reads("2pc_queue_get_capacity", super::capacity),
        reads("2pc_queue_get_topic_stats", stats),
        changes("2pc_queue_reserve", reserve),
        changes("2pc_queue_commit", commit),
        changes("2pc_queue_abort", abort),
        reads("2pc_queue_list_reservations", list_reservations),
        reads("2pc_queue_list_entries", super::list),
        changes("2pc_queue_remove_entries", remove),
        changes("2pc_queue_expire_reservations", expire),
    ],
};

/// Makes the head 24 KiB, which holds about 780 reservations.
const STATE_BYTES_MAX: u64 = 23 << 10;

/// `cls_2pc_reservation`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Reservation {
    bytes: u64,
    time: UTime,
    #[since(2)]
    entries: u32,
    newer: Newer,
}

/// `cls_2pc_urgent_data`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(3, 1)]
struct State {
    /// The bytes of all reservations, with the frames of their entries.
    reserved_bytes: u64,
    last_id: u32,
    reservations: BTreeMap<u32, Reservation>,
    has_overflow: bool,
    /// The entries in the queue. Those that version 1 has queued are not counted.
    #[since(2)]
    entries: u32,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Reserve {
    bytes: u64,
    entries: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Commit {
    id: u32,
    entries: Vec<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Remove {
    end: Bytes,
    /// How many entries lie before `end`, or zero if the caller has not counted them.
    #[since(2)]
    entries: u32,
}

impl Reservation {
    fn framed_bytes(&self) -> u64 {
        self.bytes.saturating_add(u64::from(self.entries) * FRAME_BYTES)
    }
}

/// A queue with the reservations in its head and those that did not fit there.
struct Queue {
    ring: Ring,
    state: State,
    overflow: BTreeMap<u32, Reservation>,
    overflow_changed: bool,
}

impl Queue {
    fn open(object: &Call<'_>) -> Result<Self, Fail> {
        let ring = Ring::open(object)?;
        let state: State = Reader::new(&ring.state).get()?;
        let overflow = if state.has_overflow { read_overflow(object)? } else { BTreeMap::new() };
        Ok(Self { ring, state, overflow, overflow_changed: false })
    }

    fn reservations(&self) -> impl Iterator<Item = (u32, Reservation)> {
        let all = self.state.reservations.iter().chain(&self.overflow);
        all.map(|(id, reservation)| (*id, reservation.clone()))
    }

    fn release(&mut self, id: u32) -> Option<Reservation> {
        self.overflow_changed |= self.overflow.contains_key(&id);
        self.state.reservations.remove(&id).or_else(|| self.overflow.remove(&id))
    }

    /// The stored total is not used, because Ceph 16 has let it drift upwards.
    fn reserved_bytes(&self) -> u64 {
        let all = self.state.reservations.values().chain(self.overflow.values());
        all.map(Reservation::framed_bytes).fold(0, u64::saturating_add)
    }

    fn save(mut self, object: &mut Call<'_>) -> Answer {
        self.state.reserved_bytes = self.reserved_bytes();
        // A full head of version 1 grows by more than one reservation when it is encoded again.
        while self.state.to_vec().len() as u64 > self.ring.state_bytes_max
            && let Some((id, reservation)) = self.state.reservations.pop_last()
        {
            self.overflow.insert(id, reservation);
            self.overflow_changed = true;
        }
        if self.overflow_changed {
            self.state.has_overflow = true;
            object.set_xattr(OVERFLOW_XATTR, self.overflow.to_vec())?;
        }
        self.ring.state = self.state.to_vec().into();
        self.ring.save(object)
    }
}

fn init(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Init { capacity, .. } = input.get()?;
    Ring::create(object, capacity, STATE_BYTES_MAX, State::default().to_vec().into())
}

fn reserve(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Reserve { bytes, entries } = input.get()?;
    if bytes == 0 || entries == 0 {
        return Err(errno::EINVAL.into());
    }
    let mut queue = Queue::open(object)?;
    let reservation = Reservation { bytes, time: object.now(), entries, ..Reservation::default() };
    if queue.reserved_bytes().saturating_add(reservation.framed_bytes()) > queue.ring.free_bytes() {
        return Err(errno::ENOSPC.into());
    }
    let state = &mut queue.state;
    let mut id = state.last_id.wrapping_add(1);
    while state.reservations.contains_key(&id) || queue.overflow.contains_key(&id) {
        id = id.wrapping_add(1);
    }
    state.last_id = id;
    state.reservations.insert(id, reservation);
    queue.save(object)?;
    reply(&[&id])
}

fn commit(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Commit { id, entries } = input.get()?;
    let mut queue = Queue::open(object)?;
    let reservation = queue.release(id).ok_or(errno::ENOENT)?;
    if entries.iter().map(|entry| entry.len() as u64).sum::<u64>() > reservation.bytes {
        return Err(errno::EINVAL.into());
    }
    queue.ring.push(object, &entries)?;
    queue.state.entries = queue.state.entries.saturating_add(entries.len() as u32);
    queue.save(object)
}

fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Remove { end, entries } = input.get()?;
    let mut queue = Queue::open(object)?;
    let removed = match entries {
        _ if queue.ring.used_bytes() == 0 || end == queue.ring.end_marker() => u32::MAX,
        0 => queue.ring.count_until(object, &end)?,
        entries => entries,
    };
    queue.state.entries = queue.state.entries.saturating_sub(removed);
    queue.ring.remove_until(object, &end)?;
    queue.save(object)
}

/// The bytes and the number of the queued entries.
fn stats(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let queue = Queue::open(object)?;
    reply(&[&queue.ring.used_bytes(), &queue.state.entries])
}

fn abort(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let id = argument(input)?;
    let mut queue = Queue::open(object)?;
    if queue.release(id).is_some() { queue.save(object) } else { DONE }
}

fn list_reservations(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    reply(&[&Queue::open(object)?.reservations().collect::<Vec<_>>()])
}

/// Aborts the reservations that are older than the given time, because their gateway has probably died.
fn expire(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let before: UTime = argument(input)?;
    let mut queue = Queue::open(object)?;
    let stale: Vec<_> = queue.reservations().filter(|(_, held)| held.time < before).collect();
    for (id, _) in &stale {
        queue.release(*id);
    }
    if stale.is_empty() { DONE } else { queue.save(object) }
}
