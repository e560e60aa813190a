//! The index log, from which other zones learn what has changed in a shard.

use super::entry::{Entry, HeadVersion, Key, Packed, op};
use super::header::Header;
use super::{Page, keys};
use crate::call::DONE;
use crate::record::reply;
use crate::{Answer, Call, Edit, Fail, errno};
use bytes::Bytes;
use std::collections::BTreeSet;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

/// In [`Record::flags`]: the bucket is versioned.
pub const FLAG_VERSIONED: u16 = 1;
const STATE_COMPLETE: u8 = 1;

/// `rgw_bi_log_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(4, 1)]
pub struct Record {
    pub id: Bytes,
    pub name: Bytes,
    pub time: UTime,
    pub version: HeadVersion,
    pub tag: Bytes,
    pub op: u8,
    pub state: u8,
    pub index_version: Packed,
    #[since(2)]
    pub instance: Bytes,
    #[since(2)]
    pub flags: u16,
    /// Only delete markers have an owner here, since they have no head object.
    #[since(3)]
    pub owner: Bytes,
    #[since(3)]
    pub owner_display_name: Bytes,
    /// The zones that have the change already.
    #[since(4)]
    pub zones: BTreeSet<Bytes>,
    pub newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct List {
    marker: Bytes,
    count: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Trim {
    after: Bytes,
    /// Empty for the end of the log.
    last: Bytes,
}

impl Record {
    pub fn new(op: u8, key: &Key, time: UTime) -> Self {
        let Key { name, instance, .. } = key.clone();
        Self { op, name, instance, time, state: STATE_COMPLETE, ..Self::default() }
    }

    pub fn of_entry(op: u8, entry: &Entry) -> Self {
        let record = Self::new(op, &entry.key, entry.meta.mtime);
        Self { version: entry.version.clone(), tag: entry.tag.clone(), ..record }
    }

    /// Appends the record of a change. The caller writes the header.
    pub fn append(self, index: &mut Call<'_>, header: &mut Header) -> Result<(), Fail> {
        Self { index_version: Packed(header.version), ..self }.store(index, header)
    }

    fn store(mut self, index: &mut Call<'_>, header: &mut Header) -> Result<(), Fail> {
        let (pg_version, number) = (index.request().pg_version, index.next_number());
        self.id = format!("{:011}.{pg_version}.{number}", header.version).into();
        if self.id > header.max_marker {
            header.max_marker = self.id.clone();
        }
        index.set(key_of(&self.id), &self)
    }
}

fn key_of(id: &[u8]) -> Vec<u8> {
    [keys::LOG, id].concat()
}

pub fn list(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { marker, count } = input.get()?;
    let page =
        Page::<Record>::read(index, &key_of(&marker), count, |key| key.starts_with(keys::LOG))?;
    reply(&[&page.values, &page.truncated])
}

/// ENODATA if the range is empty, which tells the gateway that it is done.
pub fn trim(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Trim { after, last } = input.get()?;
    let end: Bytes = match last.is_empty() {
        true => keys::INSTANCES.into(),
        false => [keys::LOG, &last, b"\0"].concat().into(),
    };
    let first = index.pairs(&key_of(&after), keys::LOG, 1)?.pop().filter(|(first, _)| *first < end);
    index.edit(Edit::OmapRemoveRange { first: first.ok_or(errno::ENODATA)?.0, end })?;
    DONE
}

pub fn stop(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    switch_sync(index, op::STOP_SYNC)
}

pub fn resume(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    switch_sync(index, op::RESUME_SYNC)
}

fn switch_sync(index: &mut Call<'_>, op: u8) -> Answer {
    let mut header = Header { sync_stopped: op == op::STOP_SYNC, ..Header::read(index)? };
    Record::new(op, &Key::default(), index.now()).store(index, &mut header)?;
    header.write(index)
}
