//! The usage log: requests and bytes by hour, user and bucket.
//!
//! Each record is stored twice, as `HOUR_USER_BUCKET` and as `USER_HOUR_BUCKET`, so that both kinds of query are a range.

use super::PAGE_BYTES_MAX;
use crate::call::{DONE, found, stored};
use crate::record::{argument, reply};
use crate::{Answer, Call, Edit, Fail, errno};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::Newer;
use types::{Decode, Encode, Reader};

const RECORDS_PER_CALL: u32 = 1000;

/// `rgw_usage_data`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Counters {
    bytes_sent: u64,
    bytes_received: u64,
    ops: u64,
    successful_ops: u64,
    newer: Newer,
}

/// `rgw_usage_log_entry`. The four counters are the totals of all categories.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(4, 1)]
struct Usage {
    owner: Bytes,
    bucket: Bytes,
    /// The start of the hour, in seconds since 1970.
    hour: u64,
    bytes_sent: u64,
    bytes_received: u64,
    ops: u64,
    successful_ops: u64,
    categories: BTreeMap<Bytes, Counters>,
    /// The requester, if the bucket makes requesters pay.
    #[since(3)]
    payer: Bytes,
    #[since(4)]
    select: Select,
    newer: Newer,
}

/// `rgw_s3select_usage_data`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Select {
    bytes_processed: u64,
    bytes_returned: u64,
    newer: Newer,
}

/// `rgw_user_bucket`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
#[versioned(1, 1)]
struct UserBucket {
    user: Bytes,
    bucket: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Read {
    start: u64,
    end: u64,
    user: Bytes,
    marker: Bytes,
    count: u32,
    #[since(2)]
    bucket: Bytes,
}

/// The hours from `start` up to `end`. An empty user or bucket stands for all.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(3, 2)]
struct Query {
    start: u64,
    end: u64,
    user: Bytes,
    #[since(3)]
    bucket: Bytes,
}

fn digits(hour: u64) -> Vec<u8> {
    format!("{hour:011}").into()
}

impl Usage {
    fn user(&self) -> &Bytes {
        if self.payer.is_empty() { &self.owner } else { &self.payer }
    }

    fn keys(&self) -> [Vec<u8>; 2] {
        let (hour, user, bucket) = (&digits(self.hour)[..], &self.user()[..], &self.bucket[..]);
        [[hour, user, bucket].join(&b'_'), [user, hour, bucket].join(&b'_')]
    }

    fn add(&mut self, other: &Self) {
        let (sum, added) = (&mut self.select, &other.select);
        sum.bytes_processed = sum.bytes_processed.wrapping_add(added.bytes_processed);
        sum.bytes_returned = sum.bytes_returned.wrapping_add(added.bytes_returned);
        sum.newer.merge(&added.newer);
        self.newer.merge(&other.newer);
        for (category, added) in &other.categories {
            let sum = self.categories.entry(category.clone()).or_default();
            sum.newer.merge(&added.newer);
            for (of_category, total, added) in [
                (&mut sum.bytes_sent, &mut self.bytes_sent, added.bytes_sent),
                (&mut sum.bytes_received, &mut self.bytes_received, added.bytes_received),
                (&mut sum.ops, &mut self.ops, added.ops),
                (&mut sum.successful_ops, &mut self.successful_ops, added.successful_ops),
            ] {
                *of_category = of_category.wrapping_add(added);
                *total = total.wrapping_add(added);
            }
        }
    }
}

impl Query {
    /// Up to `count` records after `marker`, and the next marker if there are more.
    fn select(
        &self,
        log: &Call<'_>,
        marker: &[u8],
        count: u32,
    ) -> Result<(Vec<Usage>, Option<Bytes>), Fail> {
        let prefix =
            if self.user.is_empty() { Vec::new() } else { [&self.user[..], b"_"].concat() };
        let [start, end] = [self.start, self.end].map(|hour| [&prefix[..], &digits(hour)].concat());
        let (mut records, mut bytes, mut next) = (Vec::<Usage>::new(), 0, None);
        let mut last_key = Bytes::new();
        log.scan(if marker.is_empty() { &start } else { marker }, &prefix, |key, value| {
            if key >= &end[..] {
                return Ok(false);
            }
            let record: Usage = stored(value)?;
            // A user's name may contain digits and underscores, so other keys can lie in the range.
            let is_own_key = record.keys()[usize::from(!self.user.is_empty())] == key
                && (self.user.is_empty() || self.user == record.user());
            if !is_own_key || !self.bucket.is_empty() && self.bucket != record.bucket {
                return Ok(true);
            }
            if records.len() >= count as usize || bytes >= PAGE_BYTES_MAX {
                next = Some(last_key.clone());
                return Ok(false);
            }
            bytes += value.len();
            last_key = Bytes::copy_from_slice(key);
            records.push(record);
            Ok(true)
        })?;
        Ok((records, next))
    }
}

pub fn add(log: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut request) = input.versioned("rgw_cls_usage_log_add_op", 2)?;
    for mut record in argument::<Vec<Usage>>(&mut request)? {
        let keys = record.keys();
        if let Some(earlier) = found(log.get(&keys[0]))? {
            record.add(&earlier);
        }
        keys.iter().try_for_each(|key| log.set(key, &record))?;
    }
    DONE
}

/// Sums the selected hours for each user and bucket.
pub fn read(log: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Read { start, end, user, marker, count, bucket } = input.get()?;
    let count = if count == 0 { RECORDS_PER_CALL } else { count.min(RECORDS_PER_CALL) };
    let (records, next) = Query { start, end, user, bucket }.select(log, &marker, count)?;
    let mut sums = BTreeMap::<UserBucket, Usage>::new();
    for record in records {
        let key = UserBucket { user: record.user().clone(), bucket: record.bucket.clone() };
        let Usage { owner, bucket, hour, payer, .. } = record.clone();
        let empty = Usage { owner, bucket, hour, payer, ..Usage::default() };
        sums.entry(key).or_insert(empty).add(&record);
    }
    reply(&[&sums, &next.is_some(), &next.unwrap_or_default()])
}

/// The gateway repeats the call until it fails with ENODATA.
pub fn trim(log: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    if !log.exists() {
        return Err(errno::ENOENT.into());
    }
    let (records, _) = input.get::<Query>()?.select(log, b"", RECORDS_PER_CALL)?;
    if records.is_empty() {
        return Err(errno::ENODATA.into());
    }
    log.remove_values(records.iter().flat_map(Usage::keys).map(Bytes::from).collect())?;
    DONE
}

pub fn clear(log: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    found(log.edit(Edit::OmapClear))?;
    DONE
}
