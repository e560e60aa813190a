//! Changes the entries of an index shard, also while its bucket is being resharded.
//!
//! A reshard by Ceph 20 first copies the shard while writes continue. Each changed key is meanwhile recorded in the
//! *reshard log*, with its new value. The gateway then blocks writes, and applies that log to the new shards. A change
//! that bypassed the log would be missing from the new index, so all changes of entries go through a [`Writer`].

use super::bilog::Record;
use super::entry::{Key, RawEntry, kind};
use super::header::{BUSY_RESHARDING, Header};
use super::keys;
use crate::call::DONE;
use crate::record::reply;
use crate::{Answer, Call, Fail};
use bytes::Bytes;
use std::ops::Deref;
use types::Encode;

/// An index shard that accepts writes. It dereferences to the shard for reading.
pub(crate) struct Writer<'c, 'a> {
    index: &'c mut Call<'a>,
    pub header: Header,
}

impl<'c, 'a> Writer<'c, 'a> {
    /// Fails if a reshard blocks writes.
    pub fn open(index: &'c mut Call<'a>) -> Result<Self, Fail> {
        let header = Header::read(index)?;
        if header.blocks_writes() {
            Err(BUSY_RESHARDING.into())
        } else {
            Ok(Self { index, header })
        }
    }

    pub fn set(&mut self, at: impl AsRef<[u8]>, value: &impl Encode) -> Result<(), Fail> {
        self.set_encoded(at.as_ref(), value.to_vec())
    }

    pub fn set_encoded(&mut self, at: &[u8], value: Vec<u8>) -> Result<(), Fail> {
        if self.header.reshard.is_logging() {
            self.record(kind::BY_KEY, at, value.clone())?;
        }
        self.index.set_value(at, value)
    }

    /// `object` is the owner of the omap key, by whose name the gateway finds the new shard.
    pub fn remove(&mut self, at: impl AsRef<[u8]>, object: &Key) -> Result<(), Fail> {
        if self.header.reshard.is_logging() {
            self.record(kind::REMOVED, at.as_ref(), reply(&[object])?)?;
        }
        self.index.remove_value(at)
    }

    fn record(&mut self, kind: u8, at: &[u8], value: Vec<u8>) -> Result<(), Fail> {
        self.header.reshard_log_entries = self.header.reshard_log_entries.saturating_add(1);
        let entry = RawEntry { kind, key: Bytes::copy_from_slice(at), value: value.into() };
        self.index.set(keys::reshard_log(at), &entry)
    }

    /// Appends a record to the index log, unless that is stopped.
    pub fn log(&mut self, record: Record) -> Result<(), Fail> {
        if self.header.sync_stopped { Ok(()) } else { record.append(self.index, &mut self.header) }
    }

    pub fn write_header(self) -> Answer {
        self.header.write(self.index)
    }

    /// Ends a change that leaves the statistics and the index log as they are.
    pub fn finish(self) -> Answer {
        if self.header.reshard.is_logging() { self.write_header() } else { DONE }
    }
}

impl<'a> Deref for Writer<'_, 'a> {
    type Target = Call<'a>;
    fn deref(&self) -> &Call<'a> {
        self.index
    }
}
