//! Resharding: the queue of buckets that need more shards, and the state that blocks writes to an old shard.

use super::Page;
use super::header::Header;
use crate::call::DONE;
use crate::record::{argument, record, reply};
use crate::{Answer, Call};
use bytes::Bytes;
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader, UTime};

const LISTED_MAX: u32 = 1000;
const NOT_RESHARDING: u8 = 0;

/// `cls_rgw_bucket_instance_entry`, in the header of an index shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReshardState {
    /// Not resharding, in progress or done.
    status: u8,
    new_bucket_id: Bytes,
    new_shards: i32,
}

impl Default for ReshardState {
    fn default() -> Self {
        Self { status: NOT_RESHARDING, new_bucket_id: Bytes::new(), new_shards: -1 }
    }
}

impl Encode for ReshardState {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.status.encode(out);
            self.new_bucket_id.encode(out);
            self.new_shards.encode(out);
        });
    }
}

impl Decode for ReshardState {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("cls_rgw_bucket_instance_entry", 1)?;
        Ok(Self { status: r.get()?, new_bucket_id: r.get()?, new_shards: r.get()? })
    }
}

record! {
    /// `cls_rgw_reshard_entry`.
    struct Job(1, 1) {
        time: UTime,
        tenant: Bytes,
        bucket: Bytes,
        bucket_id: Bytes,
        new_bucket_id: Bytes,
        old_shards: u32,
        new_shards: u32,
    }

    struct List(1, 1) {
        count: u32,
        marker: Bytes,
    }

    struct Remove(1, 1) {
        tenant: Bytes,
        bucket: Bytes,
        /// If not empty, the job stays unless it is for this instance of the bucket.
        bucket_id: Bytes,
    }
}

/// Fails with the given result from the start of a reshard on, which cancels the write that follows in its message.
pub fn guard(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let result: i32 = argument(input)?;
    if Header::read(index)?.reshard.status != NOT_RESHARDING {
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
    let mut header = Header::read(index)?;
    header.reshard.status = NOT_RESHARDING;
    header.reshard.new_bucket_id.clear();
    header.write(index)
}

fn job_key(tenant: &[u8], bucket: &[u8]) -> Vec<u8> {
    [tenant, bucket].join(&b':')
}

pub fn add(queue: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let job: Job = argument(input)?;
    queue.set(job_key(&job.tenant, &job.bucket), &job)?;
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
