//! The versions of a name.
//!
//! The object logical head (OLH) in the index decides which version is current. Each decision is appended to its
//! log as steps, which the gateway reads, applies to the objects in the data pool, and trims.

use super::bilog::{self, Record};
use super::entry::{Entry, HeadVersion, Key, Meta, flag, op};
use super::keys;
use super::writer::Writer;
use crate::call::{DONE, found, stored};
use crate::record::reply;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

/// The epoch of an object that was written before its bucket became versioned.
const CONVERTED_EPOCH: u64 = 1;
const LOG_EPOCHS_PER_READ: usize = 1000;

/// What the gateway must do in the data pool.
mod step {
    /// Point the head object at a version.
    pub const LINK: u8 = 1;
    /// Remove the head object: no version is left.
    pub const UNLINK: u8 = 2;
    /// Remove the data of a version.
    pub const REMOVE_INSTANCE: u8 = 3;
}

/// `rgw_bucket_olh_log_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Step {
    epoch: u64,
    action: u8,
    op_tag: Bytes,
    key: Key,
    delete_marker: bool,
    newer: Newer,
}

/// `rgw_bucket_olh_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Olh {
    current: Key,
    delete_marker: bool,
    epoch: u64,
    log: BTreeMap<u64, Vec<Step>>,
    /// Identifies one life of the name, from its first version to the removal of its last.
    tag: Bytes,
    exists: bool,
    pending_removal: bool,
    newer: Newer,
}

/// `rgw_cls_link_olh_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(5, 1)]
struct Link {
    key: Key,
    olh_tag: Bytes,
    delete_marker: bool,
    op_tag: Bytes,
    meta: Meta,
    /// Zero asks for the next epoch. Others come from the zone that first had the version.
    epoch: u64,
    log: bool,
    log_flags: u16,
    /// Repeated in `unmodified_since`.
    unmodified_since_sec: u64,
    unmodified_since: UTime,
    #[since(4)]
    precise_time: bool,
    #[since(5)]
    zones: BTreeSet<Bytes>,
}

/// `rgw_cls_unlink_instance_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(3, 1)]
struct Unlink {
    key: Key,
    op_tag: Bytes,
    epoch: u64,
    log: bool,
    log_flags: u16,
    #[since(2)]
    olh_tag: Bytes,
    #[since(3)]
    zones: BTreeSet<Bytes>,
}

/// Reading starts after the epoch, and trimming ends with it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct LogPosition {
    key: Key,
    epoch: u64,
    olh_tag: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Clear {
    key: Key,
    olh_tag: Bytes,
}

impl Olh {
    fn read(index: &Call<'_>, name: &[u8]) -> Result<Option<Self>, Fail> {
        found(index.get(keys::olh(name)))
    }

    /// ECANCELED if the name has begun another life than that of `tag`.
    fn read_tagged(index: &Call<'_>, key: &Key, tag: &[u8]) -> Result<Self, Fail> {
        if !key.instance.is_empty() {
            return Err(errno::EINVAL.into());
        }
        let olh = Self::read(index, &key.name)?.unwrap_or_default();
        if olh.tag == tag { Ok(olh) } else { Err(errno::ECANCELED.into()) }
    }

    /// Moves to the requested epoch. Returns false if that is older than the present one.
    fn advance(&mut self, requested: u64) -> bool {
        match requested {
            0 => self.epoch = self.epoch.max(CONVERTED_EPOCH).saturating_add(1),
            older if older < self.epoch => return false,
            _ => self.epoch = requested,
        }
        true
    }

    /// Returns the step, whose epoch is the present one.
    fn push_step(&mut self, action: u8, op_tag: &Bytes, key: &Key) -> &mut Step {
        let (epoch, op_tag, key) = (self.epoch, op_tag.clone(), key.clone());
        let steps = self.log.entry(epoch).or_default();
        steps.push(Step { epoch, action, op_tag, key, ..Step::default() });
        steps.last_mut().expect("a step has just been pushed")
    }
}

/// Writes a version under its instance key and its listing key.
fn store_version(index: &mut Writer<'_, '_>, version: &Entry) -> Result<(), Fail> {
    let key = &version.key;
    if key.instance.is_empty() && version.has(flag::DELETE_MARKER) {
        index.set(keys::null_delete_marker(&key.name), version)?;
    } else {
        index.set(keys::instance(key), version)?;
    }
    index.set(keys::listing(key, version.olh_epoch), version)
}

fn unlist(index: &mut Writer<'_, '_>, version: &Entry) -> Result<(), Fail> {
    index.remove(keys::listing(&version.key, version.olh_epoch), &version.key)
}

/// Gives a version its place among the others.
fn place(
    index: &mut Writer<'_, '_>,
    version: &mut Entry,
    epoch: u64,
    current: bool,
) -> Result<(), Fail> {
    if version.olh_epoch > 0 {
        unlist(index, version)?;
    }
    version.olh_epoch = epoch;
    version.flags |= flag::VERSIONED | if current { flag::CURRENT } else { 0 };
    store_version(index, version)
}

/// The version that `key` names; of the null version, its delete marker if it has one.
fn existing_version(index: &Call<'_>, key: &Key) -> Result<Entry, Fail> {
    Ok(Entry::find_preferring(index, key, true)?.1.ok_or(errno::ENOENT)?)
}

/// Turns the unversioned object of this name, if there is one, into its null version, and leaves a placeholder.
fn convert(
    index: &mut Writer<'_, '_>,
    name: &Bytes,
    demote: bool,
    listed: bool,
) -> Result<(), Fail> {
    let key = Key::unversioned(name.clone());
    if let (_, Some(mut entry)) = Entry::find(index, &key)? {
        entry.olh_epoch = CONVERTED_EPOCH;
        entry.flags |= flag::VERSIONED;
        if demote {
            entry.flags &= !flag::CURRENT;
        }
        index.set(keys::instance(&key), &entry)?;
        if listed {
            index.set(keys::listing(&entry.key, CONVERTED_EPOCH), &entry)?;
        }
    }
    index.set(name, &Entry { key, flags: flag::PLACEHOLDER, ..Entry::default() })
}

/// Makes room for a new null version, which replaces the old one whether that is an object or a delete marker.
/// Returns whether a delete marker replaces an object, whose data the gateway must then remove.
fn replace_null_version(index: &mut Writer<'_, '_>, request: &Link) -> Result<bool, Fail> {
    let (at, other) = Entry::find_preferring(index, &request.key, !request.delete_marker)?;
    let other_kind = other.filter(|other| other.has(flag::DELETE_MARKER) != request.delete_marker);
    if let Some(other) = &other_kind {
        unlist(index, other)?;
    }
    let removes_object = request.delete_marker && other_kind.is_some();
    if !removes_object {
        index.remove(at, &request.key)?;
    }
    Ok(removes_object)
}

/// Records a change of the versions in the index log, unless that is stopped.
fn log(mut index: Writer<'_, '_>, epoch: u64, mut record: Record) -> Answer {
    if index.header.sync_stopped {
        return index.finish();
    }
    record.version = HeadVersion { epoch, ..HeadVersion::default() };
    record.flags |= bilog::FLAG_VERSIONED;
    index.log(record)?;
    index.write_header()
}

impl Link {
    fn is_too_late_for(&self, version: &Entry) -> bool {
        let rounded =
            |time: UTime| if self.precise_time { time } else { UTime { nsec: 0, ..time } };
        self.unmodified_since != UTime::default()
            && rounded(version.meta.mtime) >= rounded(self.unmodified_since)
    }

    fn into_record(self, meta: Meta) -> Record {
        let mut record = Record {
            tag: self.op_tag,
            flags: self.log_flags,
            zones: self.zones,
            ..Record::new(op::LINK, &self.key, meta.mtime)
        };
        if self.delete_marker {
            record.op = op::LINK_DELETE_MARKER;
            (record.owner, record.owner_display_name) = (meta.owner, meta.owner_display_name);
        }
        record
    }
}

/// Adds a version: an object whose write has completed, or a new delete marker.
pub fn link(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: Link = input.get()?;
    let mut index = Writer::open(index)?;
    let key = &request.key;
    let (_, stored) = Entry::find_preferring(&index, key, request.delete_marker)?;
    let olh = Olh::read(&index, &key.name)?;
    match &stored {
        None if !request.delete_marker => return Err(errno::ENOENT.into()),
        Some(version) if request.is_too_late_for(version) => return DONE,
        _ => {}
    }
    let removes_object = if key.instance.is_empty() {
        replace_null_version(&mut index, &request)?
    } else {
        request.delete_marker && stored.as_ref().is_some_and(|old| !old.has(flag::DELETE_MARKER))
    };
    let mut version = Entry { key: key.clone(), ..stored.unwrap_or_default() };
    if request.delete_marker {
        version.flags = flag::DELETE_MARKER;
        version.meta = request.meta.clone();
        version.tag = "delete-marker".into();
    }

    let is_first = olh.is_none();
    let mut olh = olh.unwrap_or_default();
    let previous_epoch = olh.epoch;
    if !olh.advance(request.epoch) {
        place(&mut index, &mut version, request.epoch, false)?;
        return index.finish();
    }
    // Zones that wrote in the same epoch agree on the smaller instance.
    let promote = olh.epoch > previous_epoch || key.instance <= olh.current.instance;
    if is_first {
        let is_null = key.instance.is_empty();
        convert(&mut index, &key.name, promote, !(is_null && request.delete_marker))?;
        if is_null {
            version.olh_epoch = CONVERTED_EPOCH;
        }
    } else if olh.tag != request.olh_tag && !olh.pending_removal {
        return Err(errno::ECANCELED.into());
    } else if promote && olh.exists && olh.current != *key {
        let mut previous = existing_version(&index, &olh.current)?;
        previous.flags &= !flag::CURRENT;
        store_version(&mut index, &previous)?;
    }

    (olh.tag, olh.exists, olh.pending_removal) = (request.olh_tag.clone(), true, false);
    olh.push_step(step::LINK, &request.op_tag, key).delete_marker = request.delete_marker;
    if removes_object {
        olh.push_step(step::REMOVE_INSTANCE, &request.op_tag, key);
    }
    if promote {
        (olh.current, olh.delete_marker) = (key.clone(), request.delete_marker);
    }
    index.set(keys::olh(&key.name), &olh)?;
    place(&mut index, &mut version, olh.epoch, promote)?;
    if request.log {
        log(index, olh.epoch, request.into_record(version.meta))
    } else {
        index.finish()
    }
}

/// Removes a version. The instance key of an object stays until the gateway has removed its data.
pub fn unlink(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: Unlink = input.get()?;
    let mut index = Writer::open(index)?;
    let key = request.key.stored();
    let (at, version) = Entry::find_preferring(&index, &key, true)?;
    let mut version = version.ok_or(errno::ENOENT)?;
    let mut olh = match Olh::read(&index, &key.name)? {
        Some(olh) => olh,
        None => {
            convert(&mut index, &key.name, true, true)?;
            version.olh_epoch = CONVERTED_EPOCH;
            Olh { current: key.clone(), tag: request.olh_tag.clone(), ..Olh::default() }
        }
    };
    unlist(&mut index, &version)?;
    if !olh.advance(request.epoch) {
        if !version.has(flag::DELETE_MARKER) {
            olh.push_step(step::REMOVE_INSTANCE, &request.op_tag, &request.key).epoch =
                request.epoch;
            index.set(keys::olh(&key.name), &olh)?;
        }
        return DONE;
    }
    if olh.current == key {
        promote_successor(&mut index, &mut olh, &version, &request.op_tag)?;
    }
    if version.has(flag::DELETE_MARKER) {
        index.remove(at, &key)?;
    } else {
        olh.push_step(step::REMOVE_INSTANCE, &request.op_tag, &request.key);
    }
    index.set(keys::olh(&key.name), &olh)?;
    if !request.log {
        return index.finish();
    }
    let record = Record {
        tag: request.op_tag,
        flags: request.log_flags,
        zones: request.zones,
        ..Record::new(op::UNLINK, &request.key, version.meta.mtime)
    };
    log(index, olh.epoch, record)
}

/// Makes the version after `removed` current, or marks the name for removal if there is none.
fn promote_successor(
    index: &mut Writer<'_, '_>,
    olh: &mut Olh,
    removed: &Entry,
    op_tag: &Bytes,
) -> Result<(), Fail> {
    let name = &removed.key.name;
    let mut successor = None;
    let versions_of_name = [&name[..], b"\0"].concat();
    index.scan(
        &keys::listing(&removed.key, removed.olh_epoch),
        &versions_of_name,
        |_, value| {
            successor = Some(stored::<Entry>(value)?.key);
            Ok(false)
        },
    )?;
    if let Some(key) = successor {
        let mut version = existing_version(index, &key)?;
        version.flags |= flag::VERSIONED | flag::CURRENT;
        store_version(index, &version)?;
        let delete_marker = version.has(flag::DELETE_MARKER);
        olh.push_step(step::LINK, op_tag, &key).delete_marker = delete_marker;
        (olh.current, olh.delete_marker) = (key, delete_marker);
    } else {
        // The name stays, because resharding places the OLH by it.
        let key = Key::unversioned(name.clone());
        olh.push_step(step::UNLINK, op_tag, &key);
        (olh.current, olh.delete_marker) = (key, false);
        (olh.exists, olh.pending_removal) = (false, true);
    }
    Ok(())
}

pub fn read_log(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: LogPosition = input.get()?;
    let olh = Olh::read_tagged(index, &request.key, &request.olh_tag)?;
    let mut later = olh.log.range((Bound::Excluded(request.epoch), Bound::Unbounded));
    let page =
        later.by_ref().take(LOG_EPOCHS_PER_READ).map(|(epoch, steps)| (*epoch, steps.clone()));
    reply(&[&page.collect::<Vec<_>>(), &later.next().is_some()])
}

pub fn trim_log(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: LogPosition = input.get()?;
    let mut olh = Olh::read_tagged(index, &request.key, &request.olh_tag)?;
    olh.log.retain(|epoch, _| *epoch > request.epoch);
    Writer::open(index)?.set(keys::olh(&request.key.name), &olh)?;
    DONE
}

/// Removes what is left of a name whose last version is gone.
pub fn clear(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Clear { key, olh_tag } = input.get()?;
    let mut index = Writer::open(index)?;
    Olh::read_tagged(&index, &key, &olh_tag)?;
    index.remove(keys::olh(&key.name), &key)?;
    if found(index.get::<Entry>(&key.name))?.is_some_and(|entry| entry.has(flag::PLACEHOLDER)) {
        index.remove(&key.name, &key)?;
    }
    DONE
}
