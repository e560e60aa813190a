//! The omap header of an index shard, which counts its objects and their bytes.

use super::entry::{Entry, Meta};
use super::keys;
use super::reshard::ReshardState;
use crate::call::{DONE, stored};
use crate::record::{argument, record, reply};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::{Encode, Reader};

/// Quotas count objects in whole blocks.
const BLOCK_BYTES: u64 = 4096;

record! {
    /// `rgw_bucket_category_stats`.
    pub struct Stats(3, 2) {
        accounted_bytes: u64,
        rounded_bytes: u64,
        entries: u64,
        actual_bytes: u64,
    }

    /// `rgw_bucket_dir_header`.
    pub struct Header(7, 2) {
        /// By [`Meta::category`].
        stats: BTreeMap<u8, Stats>,
        /// After this time a prepared write counts as abandoned. Zero selects the default.
        tag_timeout_sec: u64,
        /// Grows with every write of the header.
        version: u64,
        master_version: u64,
        /// The ID of the newest record of the index log.
        max_marker: Bytes,
        reshard: ReshardState,
        sync_stopped: bool = since 7,
    }

    struct UpdateStats(1, 1) {
        absolute: bool,
        stats: BTreeMap<u8, Stats>,
    }
}

impl Stats {
    fn of(meta: &Meta) -> Self {
        Self {
            accounted_bytes: meta.accounted_size,
            rounded_bytes: meta.accounted_size.wrapping_add(BLOCK_BYTES - 1) & !(BLOCK_BYTES - 1),
            entries: 1,
            actual_bytes: meta.size,
        }
    }

    /// The counters wrap, because the gateway subtracts by adding a two's complement.
    fn combine(&mut self, other: &Self, operation: fn(u64, u64) -> u64) {
        self.accounted_bytes = operation(self.accounted_bytes, other.accounted_bytes);
        self.rounded_bytes = operation(self.rounded_bytes, other.rounded_bytes);
        self.entries = operation(self.entries, other.entries);
        self.actual_bytes = operation(self.actual_bytes, other.actual_bytes);
    }
}

impl Header {
    /// A shard without a header reads as empty.
    pub fn read(index: &Call<'_>) -> Result<Self, Fail> {
        let bytes = index.header()?;
        if bytes.is_empty() { Ok(Self::default()) } else { stored(&bytes) }
    }

    pub fn advance(&mut self) {
        self.version = self.version.wrapping_add(1);
    }

    /// Stores the header with its next version.
    pub fn write(mut self, index: &mut Call<'_>) -> Answer {
        self.advance();
        let mut bytes = Vec::with_capacity(192);
        self.encode(&mut bytes);
        index.set_header(bytes)?;
        DONE
    }

    pub fn count(&mut self, meta: &Meta) {
        self.stats.entry(meta.category).or_default().combine(&Stats::of(meta), u64::wrapping_add);
    }

    /// Takes `entry` out of the statistics, if it was in them.
    pub fn discount(&mut self, entry: &Entry) {
        if entry.exists {
            let stats = self.stats.entry(entry.meta.category).or_default();
            stats.combine(&Stats::of(&entry.meta), u64::wrapping_sub);
        }
    }

    /// The header with statistics that are counted from the entries.
    fn recount(&self, index: &Call<'_>) -> Result<Self, Fail> {
        let mut counted = Self {
            tag_timeout_sec: self.tag_timeout_sec,
            version: self.version,
            sync_stopped: self.sync_stopped,
            ..Self::default()
        };
        index.scan(b"", b"", |key, value| {
            let is_instance = key.starts_with(keys::INSTANCES);
            if is_instance || keys::is_plain(key) {
                let entry: Entry = stored(value)?;
                // A version is counted by its instance key, and not again by its listing key.
                if entry.exists && (is_instance || entry.flags == 0) {
                    counted.count(&entry.meta);
                }
            }
            Ok(true)
        })?;
        Ok(counted)
    }
}

pub fn init(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    if !index.header()?.is_empty() {
        return Err(errno::EINVAL.into());
    }
    Header::default().write(index)
}

pub fn set_tag_timeout(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    Header { tag_timeout_sec: argument(input)?, ..Header::read(index)? }.write(index)
}

pub fn check(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let header = Header::read(index)?;
    reply(&[&header, &header.recount(index)?])
}

pub fn rebuild(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    Header::read(index)?.recount(index)?.write(index)
}

pub fn update_stats(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: UpdateStats = input.get()?;
    let mut header = Header::read(index)?;
    for (category, given) in request.stats {
        let stats = header.stats.entry(category).or_default();
        if request.absolute {
            *stats = given;
        } else {
            stats.combine(&given, u64::wrapping_add);
        }
    }
    header.write(index)
}
