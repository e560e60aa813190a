//! The records of executed requests, and their encoding. docs/formats.md#executed-requests
//!
//! A PG has tens of thousands and rarely needs one, so they stay encoded in memory, beside two bytes each to search.

use super::client_of;
use crate::pg::log::{Entry, StoredOutcome};
use crate::varint::{put_varint, varint};
use bytes::Bytes;
use types::enc::{DecodeError, Encode, Reader, Result};
use types::errno::EIO;
use types::{EVersion, EntityName, ReqId, UTime};

const FORMAT: u8 = 1;
/// The result of a horizon. It follows those of [`crate::pg::marks::Mark`].
const HORIZON: i32 = i32::MIN + 3;
/// The most bytes of encoded outcomes that outlast their log entry. Ceph returns at most 64 for an operation.
const OUTCOMES_BYTES_MAX: usize = 256;

/// The bit of the first number that marks a concurrent record.
const CONCURRENT: u64 = 1 << 40;

/// The client of the horizon that stands for all clients which have lost their own.
pub(super) const ALL_CLIENTS: ReqId =
    ReqId { name: EntityName { kind: u8::MAX, num: 0 }, tid: 0, inc: 0 };

/// The numbers of a record, each of which tends to be like that of the record before.
type Fields = [u64; 8];

/// What the reply to a resent request needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub reqid: ReqId,
    /// The placement hash of its object. A horizon has here the complement of the last second in
    /// which one of its requests may have run, so that 0 means "any".
    pub hash: u32,
    pub version: EVersion,
    pub user_version: u64,
    pub result: i32,
    pub outcomes: Vec<StoredOutcome>,
    /// A merge has put it here, and it may be older than the records before it. So it does not add to their age.
    pub(super) is_concurrent: bool,
}

impl Record {
    pub fn of(entry: &Entry) -> Self {
        let Entry { reqid, hash, version, user_version, result, .. } = *entry;
        Self {
            reqid,
            hash,
            version,
            user_version,
            result,
            outcomes: entry.outcomes(),
            is_concurrent: false,
        }
    }

    /// A record of bounded size. A request whose output does not fit gets an error if it is resent.
    pub(super) fn compact(entry: &Entry) -> Self {
        let record = Self::of(entry);
        let bytes: usize = record.outcomes.iter().map(|(_, output)| 8 + output.len()).sum();
        match bytes <= OUTCOMES_BYTES_MAX {
            true => record,
            false => Self { result: EIO, outcomes: Vec::new(), ..record },
        }
    }

    pub(super) fn is_horizon(&self) -> bool {
        self.result == HORIZON
    }

    /// Whether a request with this `mtime` is too young to be among those of this horizon. Clients
    /// stamp a write when they submit it, and keep the stamp when they resend it. Without this
    /// test, the horizon of [`ALL_CLIENTS`] would refuse the writes that any failover makes them
    /// resend.
    pub fn excludes(&self, mtime: UTime) -> bool {
        mtime.sec > !self.hash
    }

    /// Notes that the requests of this horizon have run before `time`, unless it has a time.
    pub(super) fn date_if_undated(&mut self, time: UTime) {
        if self.hash == 0 {
            self.hash = !time.sec;
        }
    }

    /// The horizon that stands for this record and for another of the same client.
    pub(super) fn horizon_with(&self, other: &Self) -> Self {
        let are_horizons = self.is_horizon() && other.is_horizon();
        Self {
            reqid: self.reqid.max(other.reqid),
            hash: if are_horizons { self.hash.min(other.hash) } else { 0 },
            version: self.version.min(other.version),
            user_version: self.user_version.min(other.user_version),
            result: HORIZON,
            outcomes: Vec::new(),
            is_concurrent: false,
        }
    }

    /// What it is looked up by: its request, or for a horizon its client.
    fn key(&self) -> ReqId {
        if self.is_horizon() { client_of(&self.reqid) } else { self.reqid }
    }

    fn encode(&self, previous: &mut Fields, out: &mut Vec<u8>) {
        let ReqId { name, tid, inc } = self.reqid;
        let flags = if self.is_concurrent { CONCURRENT } else { 0 };
        let fields: Fields = [
            flags | u64::from(inc as u32) << 8 | u64::from(name.kind),
            name.num as u64,
            tid,
            self.version.epoch.into(),
            self.version.version,
            self.user_version,
            (self.result as u32).into(),
            u64::from(!self.outcomes.is_empty()),
        ];
        let mask_at = out.len();
        out.push(0);
        for (index, (field, previous)) in fields.iter().zip(&*previous).enumerate() {
            if field != previous {
                out[mask_at] |= 1 << index;
                put_varint(field ^ previous, out);
            }
        }
        *previous = fields;
        self.hash.encode(out);
        if !self.outcomes.is_empty() {
            self.outcomes.encode(out);
        }
    }

    fn decode(fields: &mut Fields, r: &mut Reader<'_>) -> Result<Self> {
        let mask = r.u8()?;
        for (index, field) in fields.iter_mut().enumerate() {
            if mask & 1 << index != 0 {
                *field ^= varint(r)?;
            }
        }
        let [kind_and_inc, num, tid, epoch, version, user_version, result, has_outcomes] = *fields;
        let name = EntityName { kind: kind_and_inc as u8, num: num as i64 };
        Ok(Self {
            reqid: ReqId { name, tid, inc: (kind_and_inc >> 8) as i32 },
            hash: r.u32()?,
            version: EVersion { epoch: epoch as u32, version },
            user_version,
            result: result as i32,
            outcomes: if has_outcomes != 0 { r.get()? } else { Vec::new() },
            is_concurrent: kind_and_inc & CONCURRENT != 0,
        })
    }
}

/// Encoded records, which are one value of the meta object's omap.
#[derive(Debug, Clone)]
pub(super) struct Batch {
    bytes: Bytes,
    /// Of each record's key.
    fingerprints: Box<[u16]>,
    horizons: usize,
    /// See [`Batch::counted`].
    counted: usize,
    /// A time before which its requests and all earlier ones have run. It is not stored.
    pub ran_before: Option<UTime>,
}

impl Batch {
    pub fn new(records: &[Record]) -> Self {
        let (mut out, mut previous) = (Vec::with_capacity(24 * records.len()), Fields::default());
        out.push(FORMAT);
        records.iter().for_each(|record| record.encode(&mut previous, &mut out));
        Self::of(&out, records)
    }

    pub fn parse(bytes: &[u8]) -> Result<Self> {
        Ok(Self::of(bytes, &decode(bytes)?))
    }

    fn of(bytes: &[u8], records: &[Record]) -> Self {
        Self {
            bytes: Bytes::copy_from_slice(bytes),
            fingerprints: records.iter().map(|record| fingerprint(record.key())).collect(),
            horizons: records.iter().filter(|record| record.is_horizon()).count(),
            counted: records.iter().filter(|r| !r.is_horizon() && !r.is_concurrent).count(),
            ran_before: None,
        }
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn len(&self) -> usize {
        self.fingerprints.len()
    }

    pub fn has_horizons(&self) -> bool {
        self.horizons > 0
    }

    /// The number of its requests that are known to be later than all records before them.
    pub fn counted(&self) -> usize {
        self.counted
    }

    /// The same requests, of which none is counted.
    pub fn into_concurrent(self) -> Self {
        if self.counted == 0 {
            return self;
        }
        let mut records = self.records();
        records.iter_mut().for_each(|record| record.is_concurrent = true);
        Self::new(&records)
    }

    /// All records, oldest first.
    pub fn records(&self) -> Vec<Record> {
        decode(&self.bytes).expect("batches are checked when they are parsed")
    }

    /// The records with this key, newest first.
    pub fn records_of(&self, key: ReqId) -> impl Iterator<Item = Record> {
        let may_have = self.fingerprints.contains(&fingerprint(key));
        let records = if may_have { self.records() } else { Vec::new() };
        records.into_iter().rev().filter(move |record| record.key() == key)
    }
}

fn decode(bytes: &[u8]) -> Result<Vec<Record>> {
    let mut r = Reader::new(bytes);
    let format = r.u8()?;
    if format != FORMAT {
        return Err(DecodeError::Invalid {
            what: "executed requests format",
            value: format.into(),
        });
    }
    let (mut records, mut fields) =
        (Vec::with_capacity(super::BATCH_RECORDS_MAX), Fields::default());
    while !r.is_empty() {
        records.push(Record::decode(&mut fields, &mut r)?);
    }
    Ok(records)
}

fn fingerprint(key: ReqId) -> u16 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = (key.name.num as u64).wrapping_mul(GOLDEN_RATIO) ^ key.tid;
    (mixed.wrapping_mul(GOLDEN_RATIO) >> 48) as u16
}
