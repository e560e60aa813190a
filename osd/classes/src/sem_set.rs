//! `sem_set`: named counters in an omap.
//!
//! A gateway batches its writes to the data changes log. It increments the counter of a bucket shard before it relies
//! on such a batch, and decrements it once the batch is written. After a crash, the counters that are left name the
//! shards that other zones have not been told about.

use crate::call::{DONE, found, stored};
use crate::record::{argument, reply};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "sem_set",
    methods: &[
        changes("increment", increment),
        changes("decrement", decrement),
        changes("reset", reset),
        reads("list", list),
    ],
};

const PREFIX: &[u8] = b"CLS_SEM_SET_";
const NAMES_PER_CALL_MAX: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Counter {
    value: u64,
    last_decrement: UTime,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Decrement {
    names: BTreeSet<Bytes>,
    /// A counter that was decremented more recently than this stays as it is.
    grace: UTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct List {
    count: u64,
    after: Bytes,
}

fn key(name: &[u8]) -> Vec<u8> {
    [PREFIX, name].concat()
}

fn check_count(names: usize) -> Result<(), Fail> {
    if names > NAMES_PER_CALL_MAX { Err(errno::E2BIG.into()) } else { Ok(()) }
}

fn increment(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let names: BTreeSet<Bytes> = argument(input)?;
    check_count(names.len())?;
    for name in names {
        let mut counter: Counter = found(object.get(key(&name)))?.unwrap_or_default();
        counter.value = counter.value.saturating_add(1);
        object.set(key(&name), &counter)?;
    }
    DONE
}

/// A counter that reaches zero is removed. ENOENT if one is missing.
fn decrement(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Decrement { names, grace } = input.get()?;
    check_count(names.len())?;
    let now = object.now();
    for name in names {
        let counter: Counter = object.get(key(&name))?;
        if now.to_duration() < counter.last_decrement.to_duration() + grace.to_duration() {
            continue;
        }
        if counter.value > 1 {
            let lowered = Counter { value: counter.value - 1, last_decrement: now, ..counter };
            object.set(key(&name), &lowered)?;
        } else {
            object.remove_value(key(&name))?;
        }
    }
    DONE
}

fn reset(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let values: BTreeMap<Bytes, u64> = argument(input)?;
    check_count(values.len())?;
    for (name, value) in values {
        object.set(key(&name), &Counter { value, ..Counter::default() })?;
    }
    DONE
}

/// Returns the counters and the name after which to continue, which is empty at the end.
fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { count, after } = input.get()?;
    let mut counters = Vec::new();
    for (key, value) in object.pairs(&key(&after), PREFIX, count.saturating_add(1))? {
        counters.push((key.slice(PREFIX.len()..), stored::<Counter>(&value)?.value));
    }
    let mut next = Bytes::new();
    if counters.len() as u64 > count {
        counters.pop();
        next = counters.last().map_or(after, |(name, _)| name.clone());
    }
    reply(&[&counters, &next])
}
