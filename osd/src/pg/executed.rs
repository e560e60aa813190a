//! The requests that a PG has executed and whose log entries are trimmed. Ceph calls them *dups*.
//! docs/design/0008-failover.md#resent-writes
//!
//! Each replica derives them from the entries that it trims, so they travel only with a log that replaces another.

mod batch;
#[cfg(test)]
mod tests;

use super::MetaChange;
use super::log::Entry;
use super::marks::Mark;
use batch::Batch;
pub use batch::Record;
use bytes::Bytes;
use std::collections::VecDeque;
use types::bound::Bound;
use types::enc::{Decode, DecodeError, Encode, Result};
use types::{EntityKind, FixedMap, ReqId};

/// Batches are stored under this byte and their big-endian number.
pub const EXECUTED_PREFIX: &[u8] = b"r";

/// The newest requests, which are all kept.
pub const WINDOW: Bound = Bound { name: "osd.remembered_requests", value: 30_000, least: 16 };
/// The older requests that are kept because they are among the last of their client, which may be cut off.
pub const LAST_KEPT: Bound = Bound { name: "osd.remembered_last_requests", value: 2048, least: 8 };
/// A request is among its client's last if its ID is this close to the newest. Clients have no more in flight by default.
const LAST_TIDS: u64 = 1024;
/// The clients of which a PG knows that it has forgotten requests.
const HORIZONS_MAX: usize = 2048;

/// The store needs this many times their size to write batches: for its journal, its pages, and the ends of segments.
const REWRITE_FACTOR: u64 = 3;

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
    /// ID, and the lowest versions that any of them gave to an object.
    Forgotten(Record),
}

#[derive(Debug, Clone)]
pub struct Executed {
    /// Oldest first.
    batches: VecDeque<Batch>,
    /// The number of the oldest batch. The others follow without a gap.
    first: u64,
    /// The records of all batches, without the horizons.
    len: usize,
}

impl Default for Executed {
    fn default() -> Self {
        Self::of(VecDeque::new())
    }
}

impl Executed {
    fn of(batches: VecDeque<Batch>) -> Self {
        let len = batches.iter().map(Batch::requests).sum();
        Self { batches, first: FIRST_NUMBER, len }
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

    /// Decodes what [`Self::to_message`] has returned on another OSD. Releases before 0.5.0 send no bytes.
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
                let of_client = self.batches.iter().flat_map(|b| b.records_of(client_of(reqid)));
                let covers = |record: &Record| record.is_horizon() && reqid.tid <= record.reqid.tid;
                let horizon =
                    of_client.filter(covers).reduce(|one, other| one.horizon_with(&other));
                horizon.map_or(Earlier::NotExecuted, Earlier::Forgotten)
            }
        }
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
        self.len += records.len();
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
        if !WINDOW.is_reached_by(self.len.saturating_sub(3 * LAST_KEPT.get())) {
            return;
        }
        let (first, mut old) = (key(self.first), Vec::new());
        while let Some(batch) =
            self.batches.pop_front_if(|oldest| self.len - oldest.requests() >= WINDOW.get())
        {
            old.extend(batch.records());
            self.len -= batch.requests();
            self.first += 1;
        }
        if old.is_empty() {
            return;
        }
        meta.push(MetaChange::RemoveRange { first, last: key(self.first) });
        for batch in batches_of(&condense(old, log)).rev() {
            self.len += batch.requests();
            self.first -= 1;
            self.batches.push_front(batch);
            meta.push(self.store(0));
        }
    }

    /// Drops all outputs if a store with `available_bytes` may be unable to write the records again, and returns whether
    /// there were any. That transaction would block the deletes behind it. Records without outputs fit in the store's reserve.
    pub fn shrink_for(&mut self, available_bytes: u64) -> bool {
        let bytes: usize = self.batches.iter().map(|batch| batch.bytes().len()).sum();
        if REWRITE_FACTOR * bytes as u64 <= available_bytes {
            return false;
        }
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
        let (mut ours, mut children) = (Vec::new(), vec![Vec::new(); count]);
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
        *self = Self::of(batches_of(&ours).collect());
        children.iter().map(|records| Self::of(batches_of(records).collect())).collect()
    }

    /// The requests of two PGs that are merged, interleaved by age. Each client keeps one horizon, because a split has
    /// given it to both.
    pub fn merged(mut both: [Self; 2]) -> Self {
        let (mut batches, mut horizons) = (VecDeque::new(), Vec::new());
        while both.iter().any(|one| !one.batches.is_empty()) {
            for batch in both.iter_mut().filter_map(|one| one.batches.pop_back()) {
                if batch.requests() == batch.len() {
                    batches.push_front(batch);
                    continue;
                }
                let mut records = batch.records();
                horizons.splice(..0, records.extract_if(.., |record| record.is_horizon()));
                batches_of(&records).rev().for_each(|batch| batches.push_front(batch));
            }
        }
        let horizons = condense(horizons, std::iter::empty());
        Self::of(batches_of(&horizons).chain(batches).collect())
    }
}

/// Returns what is kept of the records beyond the window, oldest first: the last requests of each client, and a horizon
/// for its others.
fn condense<'a>(old: Vec<Record>, log: impl Iterator<Item = &'a Entry>) -> Vec<Record> {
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
    let (mut last, mut horizons) = (Vec::new(), Vec::<Record>::new());
    for record in old.into_iter().rev() {
        let client = clients.entry(client_of(&record.reqid)).or_default();
        client.newest_tid = client.newest_tid.max(record.reqid.tid);
        let is_last = !record.is_horizon() && client.newest_tid - record.reqid.tid < LAST_TIDS;
        if is_last && !LAST_KEPT.is_reached_by(last.len()) {
            last.push(record);
        } else if let Some(index) = client.horizon {
            horizons[index] = horizons[index].horizon_with(&record);
        } else if horizons.len() < HORIZONS_MAX {
            client.horizon = Some(horizons.len());
            horizons.push(record.horizon_with(&record));
        }
    }
    last.into_iter().chain(horizons).rev().collect()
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
