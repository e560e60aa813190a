//! The omap header of an index shard, which counts its objects and their bytes.

use super::entry::{Entry, Meta};
use super::keys;
use crate::call::{DONE, stored};
use crate::record::{argument, reply};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::{self, Body, Newer};
use types::{Decode, Encode, Reader};

/// `ERR_BUSY_RESHARDING`: the gateway waits for the reshard, and repeats the write on the new shard.
pub const BUSY_RESHARDING: i32 = -2300;
/// Quotas count objects in whole blocks.
const BLOCK_BYTES: u64 = 4096;
/// Ceph's `rgw_reshardlog_threshold`. A longer reshard log blocks writes, which bounds the time to apply it.
const RESHARD_LOG_ENTRIES_MAX: u32 = 30_000;

/// `rgw_bucket_category_stats`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(3, 2)]
pub struct Stats {
    pub accounted_bytes: u64,
    pub rounded_bytes: u64,
    pub entries: u64,
    pub actual_bytes: u64,
    pub newer: Newer,
}

/// `rgw_bucket_dir_header`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(8, 2)]
pub struct Header {
    /// By [`Meta::category`].
    pub stats: BTreeMap<u8, Stats>,
    /// After this time a prepared write counts as abandoned. Zero selects the default.
    pub tag_timeout_sec: u64,
    /// Grows with every write of the header.
    pub version: u64,
    pub master_version: u64,
    /// The ID of the newest record of the index log.
    pub max_marker: Bytes,
    pub reshard: ReshardState,
    #[since(7)]
    pub sync_stopped: bool,
    /// Counts the writes to the reshard log, except those that leave the header as it is.
    #[since(8)]
    pub reshard_log_entries: u32,
    pub newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct UpdateStats {
    absolute: bool,
    stats: BTreeMap<u8, Stats>,
    #[since(2)]
    subtracted: BTreeMap<u8, Stats>,
}

/// Values of [`ReshardState::status`]. The others block writes: 1 during a reshard, and 2 after one by Ceph 16.
const NOT_RESHARDING: u8 = 0;
const LOGGING: u8 = 3;

/// `cls_rgw_bucket_instance_entry`. Only Ceph 16 uses the fields after the status, which version 2 lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReshardState {
    status: u8,
    new_bucket_id: Bytes,
    new_shards: i32,
    newer: Newer,
}

impl ReshardState {
    pub fn has_started(&self) -> bool {
        self.status != NOT_RESHARDING
    }

    /// Whether writes continue and go to the reshard log too.
    pub fn is_logging(&self) -> bool {
        self.status == LOGGING
    }
}

impl Default for ReshardState {
    fn default() -> Self {
        let (new_bucket_id, newer) = Default::default();
        Self { status: NOT_RESHARDING, new_bucket_id, new_shards: -1, newer }
    }
}

impl Encode for ReshardState {
    fn encode(&self, out: &mut Vec<u8>) {
        self.newer.encode(out, 3, 1, |out| {
            self.status.encode(out);
            self.new_bucket_id.encode(out);
            self.new_shards.encode(out);
        });
    }
}

impl Decode for ReshardState {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, "cls_rgw_bucket_instance_entry", 3)?;
        let status = r.get()?;
        if r.version == 2 {
            return Ok(Self { status, ..Self::default() });
        }
        Ok(Self { status, new_bucket_id: r.get()?, new_shards: r.get()?, newer: r.into_newer() })
    }
}

impl Stats {
    fn of(meta: &Meta) -> Self {
        Self {
            accounted_bytes: meta.accounted_size,
            rounded_bytes: meta.accounted_size.wrapping_add(BLOCK_BYTES - 1) & !(BLOCK_BYTES - 1),
            entries: 1,
            actual_bytes: meta.size,
            ..Self::default()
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
        index.header_or_default()
    }

    pub fn blocks_writes(&self) -> bool {
        if self.reshard.is_logging() {
            self.reshard_log_entries >= RESHARD_LOG_ENTRIES_MAX
        } else {
            self.reshard.has_started()
        }
    }

    /// Stores the header with its next version.
    pub fn write(mut self, index: &mut Call<'_>) -> Answer {
        self.version = self.version.wrapping_add(1);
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
            if let Some(entry) = counted_entry(key, value)? {
                counted.count(&entry.meta);
            }
            Ok(true)
        })?;
        Ok(counted)
    }
}

/// The entry in an omap value, if the statistics include it.
pub fn counted_entry(key: &[u8], value: &[u8]) -> Result<Option<Entry>, Fail> {
    let is_instance = key.starts_with(keys::INSTANCES);
    if !is_instance && !keys::is_plain(key) {
        return Ok(None);
    }
    // A version is counted by its instance key, and not again by its listing key.
    Ok(Some(stored::<Entry>(value)?).filter(|e| e.exists && (is_instance || e.flags == 0)))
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

/// Replaces the statistics. Ceph resets the other fields too, which ends the reshard log in the middle of a reshard.
pub fn rebuild(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let header = Header::read(index)?;
    if header.blocks_writes() {
        return Err(BUSY_RESHARDING.into());
    }
    Header { stats: header.recount(index)?.stats, ..header }.write(index)
}

pub fn update_stats(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: UpdateStats = input.get()?;
    if request.absolute && !request.subtracted.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let mut header = Header::read(index)?;
    for (category, given) in request.subtracted {
        header.stats.entry(category).or_default().combine(&given, u64::wrapping_sub);
    }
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
