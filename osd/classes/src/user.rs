//! `user`: which buckets a user of a gateway has, how full each is, and all of them together.

use crate::call::{DONE, found, page, stored};
use crate::record::reply;
use crate::{Answer, Call, Class, Fail, account, changes, errno, reads};
use bytes::Bytes;
use types::enc::{self, Body, Newer, versioned};
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "user",
    methods: &[
        changes("set_buckets_info", set_buckets),
        changes("complete_stats_sync", complete_sync),
        changes("remove_bucket", remove_bucket),
        reads("list_buckets", list_buckets),
        reads("get_header", get_header),
        changes("reset_user_stats", reset_stats),
        changes("reset_user_stats2", reset_stats_by_parts),
        changes("account_resource_add", account::add),
        reads("account_resource_get", account::get),
        changes("account_resource_rm", account::remove),
        reads("account_resource_list", account::list),
    ],
};

/// More are not looked at in one call.
const LISTED_MAX: u64 = 1000;

/// `cls_user_bucket`.
#[derive(Debug, Clone, Default)]
struct Bucket {
    name: Bytes,
    marker: Bytes,
    id: Bytes,
    placement: Bytes,
    /// Data, index and extra data; where there is no placement.
    pools: [Bytes; 3],
    newer: Newer,
}
impl Encode for Bucket {
    fn encode(&self, out: &mut Vec<u8>) {
        let [data, index, extra] = &self.pools;
        if self.placement.is_empty() && self.newer.is_empty() {
            let fields = [&self.name, data, &self.marker, &self.id, index, extra];
            versioned(out, 7, 3, |out| fields.iter().for_each(|field| field.encode(out)));
        } else {
            let fields = [&self.name, &self.marker, &self.id, &self.placement];
            self.newer.encode(out, 9, 8, |out| fields.iter().for_each(|field| field.encode(out)));
        }
    }
}
impl Decode for Bucket {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, "cls_user_bucket", 9)?;
        let version = r.version;
        let mut bucket = Self { name: r.get()?, ..Self::default() };
        if version < 8 {
            bucket.pools[0] = r.get()?;
        }
        bucket.marker = r.get()?;
        bucket.id = if version <= 3 { r.u64()?.to_string().into() } else { r.get()? };
        if version < 8 {
            bucket.pools[1] = if version >= 5 { r.get()? } else { bucket.pools[0].clone() };
            if version >= 7 {
                bucket.pools[2] = r.get()?;
            }
        } else {
            bucket.placement = r.get()?;
            if version == 8 && bucket.placement.is_empty() {
                bucket.pools = [r.get()?, r.get()?, r.get()?];
            }
        }
        Ok(Self { newer: r.into_newer(), ..bucket })
    }
}

/// `cls_user_bucket_entry`.
#[derive(Debug, Clone)]
struct Entry {
    bucket: Bucket,
    usage: Usage,
    created: UTime,
    /// Whether the header counts it.
    is_counted: bool,
    newer: Newer,
}
impl Encode for Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        self.newer.encode(out, 9, 5, |out| {
            // Once the bucket's name.
            "".encode(out);
            self.usage.bytes.encode(out);
            self.created.sec.encode(out);
            self.usage.objects.encode(out);
            self.bucket.encode(out);
            self.usage.bytes_rounded.encode(out);
            self.is_counted.encode(out);
            self.created.encode(out);
        });
    }
}
impl Decode for Entry {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, "cls_user_bucket_entry", 9)?;
        let version = r.version;
        let _: Bytes = r.get()?;
        let bytes = r.u64()?;
        let seconds = r.u32()?;
        let objects = r.u64()?;
        let bucket = r.get()?;
        let bytes_rounded = r.u64()?;
        Ok(Self {
            bucket,
            usage: Usage { objects, bytes, bytes_rounded },
            is_counted: version >= 6 && r.bool()?,
            created: if version >= 7 { r.get()? } else { UTime { sec: seconds, nsec: 0 } },
            newer: r.into_newer(),
        })
    }
}

/// `cls_user_stats`. These are sums that the class computes, so it keeps no field that it cannot add up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Usage {
    objects: u64,
    bytes: u64,
    bytes_rounded: u64,
}

/// `cls_user_header`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Header {
    usage: Usage,
    synced: UTime,
    updated: UTime,
    newer: Newer,
}

impl Usage {
    fn add(&mut self, other: Usage) {
        self.objects = self.objects.wrapping_add(other.objects);
        self.bytes = self.bytes.wrapping_add(other.bytes);
        self.bytes_rounded = self.bytes_rounded.wrapping_add(other.bytes_rounded);
    }
    fn take(&mut self, other: Usage) {
        self.objects = self.objects.wrapping_sub(other.objects);
        self.bytes = self.bytes.wrapping_sub(other.bytes);
        self.bytes_rounded = self.bytes_rounded.wrapping_sub(other.bytes_rounded);
    }
}

/// A bucket's entry is kept under its name.
fn entry(object: &Call<'_>, name: &[u8]) -> Result<Option<Entry>, Fail> {
    if name.is_empty() {
        return Err(errno::EINVAL.into());
    }
    found(object.get(name))
}

fn set_buckets(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_user_set_buckets_op", 1)?;
    let (updates, adds, time): (Vec<Entry>, bool, UTime) = (r.get()?, r.bool()?, r.get()?);
    let mut header: Header = object.header_or_default()?;
    for update in updates {
        let mut entry = match entry(object, &update.bucket.name)? {
            Some(entry) => entry,
            None if adds => update.clone(),
            // It has been removed meanwhile.
            None => continue,
        };
        if entry.is_counted {
            header.usage.take(entry.usage);
        }
        if adds {
            // A reshard links the bucket again under a new ID, without knowing its usage.
            (entry.bucket.id, entry.created) = (update.bucket.id, update.created);
        } else {
            entry.usage = update.usage;
        }
        entry.is_counted = true;
        entry.newer.merge(&update.newer);
        object.set(&update.bucket.name, &entry)?;
        header.usage.add(entry.usage);
    }
    header.updated = header.updated.max(time);
    object.set_header(header.to_vec())?;
    DONE
}

fn complete_sync(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_user_complete_stats_sync_op", 1)?;
    let time = r.get()?;
    let mut header: Header = object.header_or_default()?;
    header.synced = header.synced.max(time);
    object.set_header(header.to_vec())?;
    DONE
}

fn remove_bucket(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_user_remove_bucket_op", 1)?;
    let bucket: Bucket = r.get()?;
    let mut header: Header = object.header_or_default()?;
    let Some(entry) = entry(object, &bucket.name)? else { return DONE };
    object.remove_value(&bucket.name)?;
    if entry.is_counted {
        header.usage.take(entry.usage);
        object.set_header(header.to_vec())?;
    }
    DONE
}

fn list_buckets(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (version, mut r) = input.versioned("cls_user_list_buckets_op", 2)?;
    let after: Bytes = r.get()?;
    let max = (r.i32()? as u64).min(LISTED_MAX);
    let end: Bytes = if version >= 2 { r.get()? } else { Bytes::new() };
    let pairs = object.pairs(&after, b"", max + 1)?;
    let (mut entries, mut last, mut more) = (Vec::new(), Bytes::new(), pairs.len() as u64 > max);
    for (key, value) in pairs.into_iter().take(max as usize) {
        if !end.is_empty() && key >= end {
            more = false;
            break;
        }
        last = key;
        entries.push(stored::<Entry>(&value)?);
    }
    page(entries, if more { last } else { Bytes::new() }, more)
}

fn get_header(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    input.versioned("cls_user_get_header_op", 1)?;
    reply(&[&object.header_or_default::<Header>()?])
}

/// Counts again, all buckets in one call.
fn reset_stats(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_user_reset_stats_op", 1)?;
    let updated = r.get()?;
    let mut usage = Usage::default();
    for (_, value) in object.pairs(b"", b"", u64::MAX)? {
        usage.add(stored::<Entry>(&value)?.usage);
    }
    object.set_header(Header { usage, updated, ..Header::default() }.to_vec())?;
    DONE
}

/// Counts again, some buckets with each call; what was counted travels with the client.
fn reset_stats_by_parts(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_user_reset_stats2_op", 1)?;
    let (updated, mut last, mut usage): (UTime, Bytes, Usage) = (r.get()?, r.get()?, r.get()?);
    let pairs = object.pairs(&last, b"", LISTED_MAX + 1)?;
    let more = pairs.len() as u64 > LISTED_MAX;
    for (key, value) in pairs.into_iter().take(LISTED_MAX as usize) {
        usage.add(stored::<Entry>(&value)?.usage);
        last = key;
    }
    if !more {
        object.set_header(Header { usage, updated, ..Header::default() }.to_vec())?;
    }
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        last.encode(out);
        usage.encode(out);
        more.encode(out);
    });
    Ok(out)
}
