//! Keeps the index consistent with head objects, which are in another pool.
//!
//! The gateway *prepares* a write under a tag, writes the head object, and *completes* the write. If it dies in
//! between, the next listing finds the pending tag, looks at the head object and *suggests* what the entry should be.

use super::bilog::Record;
use super::entry::{Entry, HeadVersion, Key, Meta, Pending, flag, op};
use super::keys;
use super::writer::Writer;
use crate::call::{DONE, found};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;
use types::{Decode, Encode, Reader};

const DEFAULT_TAG_TIMEOUT_SEC: u64 = 120;

const SUGGEST_REMOVE: u8 = b'r';
const SUGGEST_UPDATE: u8 = b'u';
/// Added to a suggestion that belongs in the index log.
const SUGGEST_LOG: u8 = 0x80;

/// `rgw_cls_obj_prepare_op`, without its fields for the index log, which only completions write.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(7, 5)]
struct Prepare {
    op: u8,
    tag: Bytes,
    locator: Bytes,
    log: bool,
    key: Key,
}

/// `rgw_cls_obj_complete_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(9, 7)]
struct Complete {
    op: u8,
    /// Repeated in `version`.
    epoch: u64,
    meta: Meta,
    tag: Bytes,
    locator: Bytes,
    /// The parts of a multipart upload, which leave the index in the same transaction.
    parts: Vec<Key>,
    version: HeadVersion,
    log: bool,
    key: Key,
    #[since(8)]
    log_flags: u16,
    #[since(9)]
    zones: BTreeSet<Bytes>,
}

pub fn prepare(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Prepare { op, tag, locator, key, .. } = input.get()?;
    if tag.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let mut index = Writer::open(index)?;
    let (at, entry) = Entry::find(&index, &key)?;
    let mut entry = entry.unwrap_or_else(|| Entry { key, locator, ..Entry::default() });
    let position = entry.pending.partition_point(|(other, _)| *other <= tag);
    entry.pending.insert(position, (tag, Pending { time: index.now(), op, ..Pending::default() }));
    index.set(at, &entry)?;
    DONE
}

pub fn complete(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: Complete = input.get()?;
    let mut index = Writer::open(index)?;
    if complete_entry(&mut index, &request)? && request.log {
        let record = Record {
            version: request.version.clone(),
            tag: request.tag,
            flags: request.log_flags,
            zones: request.zones,
            ..Record::new(request.op, &request.key, request.meta.mtime)
        };
        index.log(record)?;
    }
    for part in &request.parts {
        let (at, Some(entry)) = Entry::find(&index, part)? else { continue };
        index.header.discount(&entry);
        index.remove(at, part)?;
    }
    index.write_header()
}

/// Applies a completion to its entry. Returns whether the object has changed.
fn complete_entry(index: &mut Writer<'_, '_>, request: &Complete) -> Result<bool, Fail> {
    let (at, stored) = Entry::find(index, &request.key)?;
    let was_stored = stored.is_some();
    let mut entry = stored.unwrap_or_else(|| Entry {
        version: request.version.clone(),
        locator: request.locator.clone(),
        ..Entry::default()
    });
    entry.index_version = index.header.version;
    entry.flags &= flag::VERSIONED;
    let has_tag = !request.tag.is_empty();
    if has_tag {
        let position = entry.pending.iter().position(|(tag, _)| *tag == request.tag);
        entry.pending.remove(position.ok_or(errno::EINVAL)?);
    }

    // Completions arrive in any order. The one with the newest version of the head object wins.
    let is_stale = request.version.pool == entry.version.pool
        && (1..=entry.version.epoch).contains(&request.version.epoch);
    let op = if is_stale { op::CANCEL } else { request.op };
    match op {
        op::ADD | op::DELETE => {
            index.header.discount(&entry);
            entry.version = request.version.clone();
            entry.meta = request.meta.clone();
            entry.exists = op == op::ADD;
        }
        // The entry keeps its version, so that a third write cannot replace a newer one.
        op::CANCEL if has_tag => {}
        op::CANCEL => return Ok(false),
        _ => return Err(errno::EINVAL.into()),
    }
    if op == op::ADD {
        index.header.count(&entry.meta);
        entry.key = request.key.clone();
        entry.tag = request.tag.clone();
    }

    if entry.exists || !entry.pending.is_empty() {
        index.set(at, &entry)?;
    } else if was_stored {
        index.remove(at, &request.key)?;
    } else {
        return Ok(false);
    }
    Ok(op != op::CANCEL)
}

/// The input is a series of suggestions without a header: a byte that says what to do, and an entry.
pub fn apply_suggestions(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut index = Writer::open(index)?;
    let timeout = Duration::from_secs(match index.header.tag_timeout_sec {
        0 => DEFAULT_TAG_TIMEOUT_SEC,
        seconds => seconds,
    });
    let now = index.now().to_duration();
    let mut header_changed = false;
    while !input.is_empty() {
        let (action, mut suggested): (u8, Entry) = input.get()?;
        let at = keys::entry(&suggested.key);
        let Some(stored) = found(index.get::<Entry>(&at))? else { continue };
        let in_flight = |write: &Pending| now.saturating_sub(write.time.to_duration()) <= timeout;
        // A write that is in flight, or that has completed since the listing, knows better.
        if stored.pending.iter().any(|(_, write)| in_flight(write))
            || suggested.index_version < stored.index_version
        {
            continue;
        }
        index.header.discount(&stored);
        index.header.stats.entry(suggested.meta.category).or_default();
        let changed = match action & !SUGGEST_LOG {
            SUGGEST_REMOVE => {
                index.remove(at, &suggested.key)?;
                stored.exists.then(|| Record::of_entry(op::DELETE, &stored))
            }
            SUGGEST_UPDATE => {
                index.header.count(&suggested.meta);
                suggested.index_version = index.header.version;
                index.set(at, &suggested)?;
                Some(Record::of_entry(op::ADD, &suggested))
            }
            _ => return Err(errno::EINVAL.into()),
        };
        let Some(record) = changed else { continue };
        header_changed = true;
        if action & SUGGEST_LOG != 0 {
            index.log(record)?;
        }
    }
    if header_changed { index.write_header() } else { DONE }
}
