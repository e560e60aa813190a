//! Resharding: the queue of buckets that need more shards, and the state of a shard that is being replaced.

use super::header::{Header, ReshardState};
use super::{Page, keys};
use crate::call::DONE;
use crate::record::{argument, reply};
use crate::{Answer, Call, Edit, errno};
use bytes::Bytes;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

const LISTED_MAX: u32 = 1000;

/// The beginning of `cls_rgw_reshard_entry`. The rest differs between versions, and stays as it was written.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Job {
    time: UTime,
    tenant: Bytes,
    bucket: Bytes,
    bucket_id: Bytes,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Add {
    job: Job,
    #[since(2)]
    exclusive: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct List {
    count: u32,
    marker: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Remove {
    tenant: Bytes,
    bucket: Bytes,
    /// If not empty, the job stays unless it is for this instance of the bucket.
    bucket_id: Bytes,
}

/// Fails with the given result if a reshard blocks writes, which cancels the write that follows in its message.
pub fn guard(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let result: i32 = argument(input)?;
    if Header::read(index)?.blocks_writes() {
        if result < 0 {
            return Err(result.into());
        }
        index.result = result;
    }
    DONE
}

pub fn get_state(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    input.versioned("cls_rgw_get_bucket_resharding_op", 1)?;
    reply(&[&Header::read(index)?.reshard])
}

pub fn set_state(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    Header { reshard: argument(input)?, ..Header::read(index)? }.write(index)
}

pub fn clear_state(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    input.versioned("cls_rgw_clear_bucket_resharding_op", 1)?;
    Header { reshard: ReshardState::default(), ..Header::read(index)? }.write(index)
}

/// Empties the reshard log. ENODATA if it is empty, which tells the gateway that it is done.
pub fn trim_log(index: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let (first, _) = index.pairs(b"", keys::RESHARD_LOG, 1)?.pop().ok_or(errno::ENODATA)?;
    index.edit(Edit::OmapRemoveRange { first, end: keys::RESHARD_LOG_END.into() })?;
    Header { reshard_log_entries: 0, ..Header::read(index)? }.write(index)
}

fn job_key(tenant: &[u8], bucket: &[u8]) -> Vec<u8> {
    [tenant, bucket].join(&b':')
}

pub fn add(queue: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Add { job, exclusive } = input.get()?;
    let key = job_key(&job.tenant, &job.bucket);
    if exclusive && queue.has(&key)? {
        return Err(errno::EEXIST.into());
    }
    queue.set(key, &job)?;
    DONE
}

pub fn get(queue: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let wanted: Job = argument(input)?;
    reply(&[&queue.get::<Job>(job_key(&wanted.tenant, &wanted.bucket))?])
}

pub fn list(queue: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { count, marker } = input.get()?;
    let page = Page::<Job>::read(queue, &marker, count.min(LISTED_MAX), |_| true)?;
    reply(&[&page.values, &page.truncated])
}

pub fn remove(queue: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Remove { tenant, bucket, bucket_id } = input.get()?;
    let key = job_key(&tenant, &bucket);
    let job: Job = queue.get(&key)?;
    if bucket_id.is_empty() || bucket_id == job.bucket_id {
        queue.remove_value(key)?;
    }
    DONE
}
