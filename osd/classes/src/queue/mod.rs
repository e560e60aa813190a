//! `queue`: a bounded queue in the data of one object. Classes `rgw_gc` and `2pc_queue` build on its [`ring`].

pub(crate) mod gc;
mod ring;
pub(crate) mod two_phase;

use crate::call::found;
use crate::record::{argument, reply};
use crate::rgw::PAGE_BYTES_MAX;
use crate::{Answer, Call, Class, Fail, changes, reads};
use bytes::Bytes;
use ring::Ring;
use std::collections::BTreeMap;
use types::{Decode, Encode, Reader};

pub const CLASS: Class = Class {
    name: "queue",
    methods: &[
        changes("queue_init", init),
        reads("queue_get_capacity", capacity),
        changes("queue_enqueue", enqueue),
        reads("queue_list_entries", list),
        changes("queue_remove_entries", remove),
    ],
};

/// Holds the state of a class that no longer fits into the head of its queue.
const OVERFLOW_XATTR: &str = "cls_queue_urgent_data";

/// `cls_queue_init_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Init {
    capacity: u64,
    state_bytes_max: u64,
    state: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct List {
    count: u64,
    /// The first entry to list; empty for the front.
    marker: Bytes,
    /// The first entry not to list; empty for no limit.
    #[since(2)]
    end: Bytes,
}

/// `cls_queue_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Listed {
    data: Bytes,
    marker: Bytes,
}

fn read_overflow<K: Decode + Ord, V: Decode>(object: &Call<'_>) -> Result<BTreeMap<K, V>, Fail> {
    match found(object.xattr(OVERFLOW_XATTR))? {
        Some(bytes) => Ok(Reader::new(&bytes).get()?),
        None => Ok(BTreeMap::new()),
    }
}

fn init(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Init { capacity, state_bytes_max, state } = input.get()?;
    Ring::create(object, capacity, state_bytes_max, state)
}

fn capacity(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    reply(&[&Ring::open(object)?.capacity()])
}

fn enqueue(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let entries: Vec<Bytes> = argument(input)?;
    let mut ring = Ring::open(object)?;
    ring.push(object, &entries)?;
    ring.save(object)
}

fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { count, marker, end } = input.get()?;
    let ring = Ring::open(object)?;
    let mut cursor = ring.cursor(&marker)?;
    let mut entries = Vec::new();
    while (entries.len() as u64) < count && cursor.bytes_read() < PAGE_BYTES_MAX as u64 {
        let marker = cursor.marker();
        if marker == end {
            break;
        }
        let Some(data) = cursor.next(object)? else { break };
        entries.push(Listed { data, marker });
    }
    reply(&[&!cursor.is_at_end(), &cursor.marker(), &entries])
}

/// Removes the entries before the given marker.
fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let end: Bytes = argument(input)?;
    let mut ring = Ring::open(object)?;
    ring.remove_until(object, &end)?;
    ring.save(object)
}
