//! The requests that a PG has executed and whose log entries are trimmed. Ceph calls them *dups*.
//! docs/design/0008-failover.md#resent-writes
//!
//! Each replica derives them from the entries that it trims, so they travel only with a log that replaces another.
//!
//! The *age* of a record is the number of *counted* requests after it, and only its age makes it expire. Nobody knows in
//! which order two PGs took their writes, so a merge stops counting as many requests as it takes for no record to age.

mod batch;
#[cfg(test)]
mod tests;

use super::MetaChange;
use super::log::{self, Entry};
use super::marks::Mark;
pub use batch::Record;
use batch::{ALL_CLIENTS, Batch};
use bytes::Bytes;
use std::collections::VecDeque;
use types::bound::Bound;
use types::enc::{Decode, DecodeError, Encode, Result};
use types::{EntityKind, FixedMap, ReqId, UTime};

/// Batches are stored under this byte and their big-endian number.
pub const EXECUTED_PREFIX: &[u8] = b"r";

/// A request is remembered for at least this many further writes.
pub const WINDOW: Bound = Bound { name: "osd.remembered_requests", value: 30_000, least: 16 };
/// The older requests that are kept because they are among the last of their client, which may be cut off.
pub const LAST_KEPT: Bound = Bound { name: "osd.remembered_last_requests", value: 2048, least: 8 };
/// A request is among its client's last if its ID is this close to the newest. Clients have no more in flight by default.
const LAST_TIDS: u64 = 1024;
/// The clients that have a horizon of their own. The others share one.
const HORIZONS_MAX: usize = 2048;

/// The store needs this many times their size to write batches: once for its journal, and twice each for its
/// pages and the ends of segments.
const REWRITE_FACTOR: u64 = 5;

/// The most that a split or a merge writes again. It holds the records of about 50 PGs whose windows are all full.
const REWRITE_BYTES_MAX: u64 = 24 << 20;

const BATCH_RECORDS_MAX: usize = 128;
/// A batch with fewer records is rewritten with the next ones.
const BATCH_RECORDS_MIN: usize = 8;
/// Numbers are taken at both ends, so they begin in the middle.
const FIRST_NUMBER: u64 = 1 << 63;

/// What is known of an earlier attempt of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Earlier {
    NotExecuted,
    Executed(Record),
    /// It may be among the forgotten requests of its client, for which this *horizon* stands. That has their highest
    /// ID, and the lowest versions that any of them gave to an object. See also
    /// [`Record::excludes`].
    Forgotten(Record),
}

#[derive(Debug, Clone)]
pub struct Executed {
    /// Oldest first.
    batches: VecDeque<Batch>,
    /// The number of the oldest batch. The others follow without a gap.
    first: u64,
    /// The counted requests of all batches.
    counted: usize,
}

impl Default for Executed {
    fn default() -> Self {
        Self::of(VecDeque::new())
    }
}

impl Executed {
    fn of(batches: VecDeque<Batch>) -> Self {
        let counted = batches.iter().map(Batch::counted).sum();
        Self { batches, first: FIRST_NUMBER, counted }
    }

    /// Restores them from the stored keys and values, in order.
    pub fn load(stored: &[(Bytes, Bytes)]) -> Result<Self> {
        let Some((first_key, _)) = stored.first() else { return Ok(Self::default()) };
        let number = first_key.last_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
        let is_sane = number.abs_diff(FIRST_NUMBER) < FIRST_NUMBER / 2;
        if !is_sane
            || stored.iter().zip(number..).any(|((stored, _), number)| *stored != key(number))
        {
            return Err(DecodeError::Invalid { what: "key of executed requests", value: number });
        }
        let batches = stored.iter().map(|(_, bytes)| Batch::parse(bytes)).collect::<Result<_>>()?;
        Ok(Self { first: number, ..Self::of(batches) })
    }

    /// Decodes what [`Self::to_message`] has returned on another OSD.
    pub fn from_message(bytes: &[u8]) -> Result<Self> {
        let all: Vec<Bytes> = if bytes.is_empty() { Vec::new() } else { Vec::from_slice(bytes)? };
        Ok(Self::of(all.iter().map(|bytes| Batch::parse(bytes)).collect::<Result<_>>()?))
    }

    /// Encodes them for an OSD that `replaces_log`. One that continues its own log has them already.
    pub fn to_message(&self, replaces_log: bool) -> Bytes {
        if !replaces_log || self.batches.is_empty() {
            return Bytes::new();
        }
        let all: Vec<Bytes> = self.batches.iter().map(|batch| batch.bytes().clone()).collect();
        Encode::to_vec(&all).into()
    }

    /// The changes that replace the stored batches with these.
    pub fn store_all(&self) -> impl Iterator<Item = MetaChange> {
        let clear = MetaChange::RemoveRange { first: key(0), last: key(u64::MAX) };
        std::iter::once(clear).chain((0..self.batches.len()).map(|index| self.store(index)))
    }

    fn store(&self, index: usize) -> MetaChange {
        let value = self.batches[index].bytes().clone();
        MetaChange::Set { key: key(self.first + index as u64), value }
    }

    /// Looks up a request for an object with this placement hash.
    pub fn find(&self, reqid: &ReqId, hash: u32) -> Earlier {
        let mut attempts = self.batches.iter().rev().flat_map(|batch| batch.records_of(*reqid));
        match attempts.find(|record| record.hash == hash && !record.is_horizon()) {
            Some(record) if record.result == Mark::Undone as i32 => Earlier::NotExecuted,
            Some(record) => Earlier::Executed(record),
            None => {
                let with_key = |key| self.batches.iter().flat_map(move |b| b.records_of(key));
                let of_client = with_key(client_of(reqid)).chain(with_key(ALL_CLIENTS));
                let covers = |record: &Record| record.is_horizon() && reqid.tid <= record.reqid.tid;
                let horizon =
                    of_client.filter(covers).reduce(|one, other| one.horizon_with(&other));
                horizon.map_or(Earlier::NotExecuted, Earlier::Forgotten)
            }
        }
    }

    /// Notes that all requests that have been added have run before `now`.
    pub fn note_time(&mut self, now: UTime) {
        let newest = self.batches.iter_mut().rev().take_while(|batch| batch.ran_before.is_none());
        newest.for_each(|batch| batch.ran_before = Some(now));
    }

    /// Adds the requests of entries that have left the log, and adds the changes to store to `meta`.
    pub fn add<'a>(
        &mut self,
        entries: impl Iterator<Item = &'a Entry>,
        meta: &mut Vec<MetaChange>,
    ) {
        let is_of_client = |entry: &&Entry| {
            entry.reqid != ReqId::default() && entry.reqid.name.kind != EntityKind::Osd as u8
        };
        let mut records: Vec<Record> = entries.filter(is_of_client).map(Record::compact).collect();
        if records.is_empty() {
            return;
        }
        self.counted += records.len();
        if let Some(short) = self.batches.pop_back_if(|last| last.len() < BATCH_RECORDS_MIN) {
            records.splice(..0, short.records());
        }
        for batch in batches_of(&records) {
            self.batches.push_back(batch);
            meta.push(self.store(self.batches.len() - 1));
        }
    }

    /// Forgets most requests beyond the window, once they are several times as many as it has to write again. `log`
    /// shows which clients have gone on.
    pub fn expire<'a>(&mut self, log: impl Iterator<Item = &'a Entry>, meta: &mut Vec<MetaChange>) {
        if self.counted < counted_max() {
            return;
        }
        WINDOW.note_reached();

        let mut age = self.counted;
        let is_expired = |batch: &&Batch| {
            age -= batch.counted();
            age >= age_max()
        };
        let expired = self.batches.iter().take_while(is_expired).count();
        self.forget_oldest(expired, log, meta);
    }

    /// Replaces the oldest `count` batches with what [`condense`] keeps of them.
    fn forget_oldest<'a>(
        &mut self,
        count: usize,
        log: impl Iterator<Item = &'a Entry>,
        meta: &mut Vec<MetaChange>,
    ) {
        if count == 0 {
            return;
        }
        let ran_before = self.batches[count - 1].ran_before;
        let mut old = Vec::new();
        for batch in self.batches.drain(..count) {
            old.extend(batch.records());
            self.counted -= batch.counted();
        }
        let first = key(self.first);
        self.first += count as u64;
        meta.push(MetaChange::RemoveRange { first, last: key(self.first) });

        for batch in batches_of(&condense(old, log, Surplus::Shares { ran_before })).rev() {
            self.counted += batch.counted();
            self.first -= 1;
            self.batches.push_front(batch);
            meta.push(self.store(0));
        }
    }

    /// Prepares a transaction that writes the records of `pgs` PGs again, on a store with `available_bytes`. One that is too
    /// large would block the deletes behind it. So this drops all outputs if need be, and then the oldest records, down to
    /// what fits in the store's reserve. Returns whether anything was dropped.
    pub fn shrink_for(&mut self, available_bytes: u64, pgs: usize) -> bool {
        let bytes_max = (available_bytes / REWRITE_FACTOR).min(REWRITE_BYTES_MAX) as usize / pgs;
        if self.size_bytes() <= bytes_max {
            return false;
        }
        let has_dropped_outputs = self.drop_outputs();

        let records_min = (counted_max() + HORIZONS_MAX + BATCH_RECORDS_MAX) / pgs;
        let mut records: usize = self.batches.iter().map(Batch::len).sum();
        let mut bytes = self.size_bytes();
        let is_excess = |batch: &&Batch| {
            let is_too_large = bytes > bytes_max;
            bytes -= batch.bytes().len();
            records -= batch.len();
            is_too_large && records >= records_min
        };
        let excess = self.batches.iter().take_while(is_excess).count();
        self.forget_oldest(excess, std::iter::empty(), &mut Vec::new());
        has_dropped_outputs || excess > 0
    }

    fn size_bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes().len()).sum()
    }

    /// Returns whether there were any.
    fn drop_outputs(&mut self) -> bool {
        let mut has_dropped = false;
        for batch in &mut self.batches {
            let mut records = batch.records();
            let has_output =
                |r: &&mut Record| !r.outcomes.is_empty() && r.result != Mark::Undone as i32;
            for record in records.iter_mut().filter(has_output) {
                record.result = types::errno::EIO;
                record.outcomes.clear();
                has_dropped = true;
            }
            *batch = Batch::new(&records);
        }
        has_dropped
    }

    /// Splits off the requests of `count` new PGs. `child_of` returns the index of the one that has a placement hash.
    /// All PGs keep the horizons.
    pub fn split(&mut self, count: usize, child_of: impl Fn(u32) -> Option<usize>) -> Vec<Self> {
        let mut ours = Builder::default();
        let mut children = vec![Builder::default(); count];
        for record in self.batches.iter().flat_map(Batch::records) {
            if record.is_horizon() {
                children.iter_mut().for_each(|child| child.push(record.clone()));
                ours.push(record);
            } else if let Some(index) = child_of(record.hash) {
                children[index].push(record);
            } else {
                ours.push(record);
            }
        }
        *self = ours.finish();
        children.into_iter().map(Builder::finish).collect()
    }

    /// The requests of two PGs that are merged, in the order of their ages. No record becomes older by that, nor by the
    /// `logged` entries of the merged log, which are counted when they are trimmed.
    ///
    /// Each client keeps one horizon, because a split has given it to both.
    pub fn merged(both: [Self; 2], logged: usize) -> Self {
        let mut horizons = Vec::new();
        let mut newest_first = Vec::new();
        for one in both {
            let mut age = 0;
            for mut batch in one.batches.into_iter().rev() {
                if batch.has_horizons() {
                    let mut records = batch.records();
                    horizons.splice(..0, records.extract_if(.., |record| record.is_horizon()));
                    if records.is_empty() {
                        continue;
                    }
                    batch = Batch::new(&records);
                }
                let counted = batch.counted();
                newest_first.push(Aged { batch, age });
                age += counted;
            }
        }
        newest_first.sort_by_key(|aged| aged.age);

        let mut batches = VecDeque::new();
        let mut counted = logged;
        let mut newest_first = newest_first.into_iter().peekable();
        while let Some(Aged { mut batch, .. }) = newest_first.next() {
            if newest_first.peek().is_some_and(|older| counted + batch.counted() > older.age) {
                batch = batch.into_concurrent();
            }
            counted += batch.counted();
            batches.push_front(batch);
        }

        let horizons = condense(horizons, std::iter::empty(), Surplus::Stays);
        // The times no longer ascend.
        batches.iter_mut().for_each(|batch| batch.ran_before = None);
        Self::of(batches_of(&horizons).chain(batches).collect())
    }
}

/// A batch, and the age of its newest record.
struct Aged {
    batch: Batch,
    age: usize,
}

/// Encodes records as they come, because a decoded one is several times as large.
#[derive(Clone, Default)]
struct Builder {
    batches: VecDeque<Batch>,
    records: Vec<Record>,
}

impl Builder {
    fn push(&mut self, record: Record) {
        self.records.push(record);
        if self.records.len() == BATCH_RECORDS_MAX {
            self.batches.push_back(Batch::new(&self.records));
            self.records.clear();
        }
    }

    fn finish(mut self) -> Executed {
        self.batches.extend(batches_of(&self.records));
        Executed::of(self.batches)
    }
}

/// The age at which a record expires. A merged log has the entries of two logs, and all of them are counted, although they
/// may be older than the newest records.
fn age_max() -> usize {
    WINDOW.get() + 2 * log::KEPT.get()
}

/// The number of counted requests at which the oldest expire.
fn counted_max() -> usize {
    age_max() + 3 * LAST_KEPT.get()
}

/// What becomes of the horizons beyond [`HORIZONS_MAX`].
#[derive(Clone, Copy, PartialEq)]
enum Surplus {
    /// They become one for [`ALL_CLIENTS`].
    Shares {
        ran_before: Option<UTime>,
    },
    Stays,
}

/// Returns what is kept of the records beyond the window, oldest first: the last requests of each
/// client, and a horizon for its others.
fn condense<'a>(
    old: Vec<Record>,
    log: impl Iterator<Item = &'a Entry>,
    surplus: Surplus,
) -> Vec<Record> {
    #[derive(Default)]
    struct Client {
        newest_tid: u64,
        /// An index into `horizons`.
        horizon: Option<usize>,
    }
    let mut clients = FixedMap::<ReqId, Client>::default();
    for entry in log {
        clients.entry(client_of(&entry.reqid)).or_default().newest_tid = entry.reqid.tid;
    }

    let (mut last, mut horizons, mut shared) = (Vec::new(), Vec::<Record>::new(), None::<Record>);
    let mut share = |record: Record| {
        shared = Some(record.horizon_with(shared.as_ref().unwrap_or(&record)));
    };
    for record in old.into_iter().rev() {
        let client = clients.entry(client_of(&record.reqid)).or_default();
        client.newest_tid = client.newest_tid.max(record.reqid.tid);
        let is_last = !record.is_horizon() && client.newest_tid - record.reqid.tid < LAST_TIDS;
        if client_of(&record.reqid) == ALL_CLIENTS {
            share(record);
        } else if is_last && !LAST_KEPT.is_reached_by(last.len()) {
            last.push(record);
        } else if let Some(index) = client.horizon {
            horizons[index] = horizons[index].horizon_with(&record);
        } else if horizons.len() < HORIZONS_MAX || surplus == Surplus::Stays {
            client.horizon = Some(horizons.len());
            horizons.push(record.horizon_with(&record));
        } else {
            let reqid = ReqId { tid: record.reqid.tid, ..ALL_CLIENTS };
            share(Record { reqid, ..record.horizon_with(&record) });
        }
    }

    if let (Some(shared), Surplus::Shares { ran_before: Some(time) }) = (&mut shared, surplus) {
        shared.date_if_undated(time);
    }
    last.into_iter().chain(horizons).chain(shared).rev().collect()
}

/// The part of a request's ID that names its client.
fn client_of(reqid: &ReqId) -> ReqId {
    ReqId { tid: 0, ..*reqid }
}

fn batches_of(records: &[Record]) -> impl DoubleEndedIterator<Item = Batch> {
    records.chunks(BATCH_RECORDS_MAX).map(Batch::new)
}

fn key(number: u64) -> Bytes {
    [EXECUTED_PREFIX, &number.to_be_bytes()].concat().into()
}
