//! The buckets that have lifecycle rules, and how far the gateways have come with them today.

use super::Page;
use crate::call::DONE;
use crate::record::{argument, reply, versioned_reply};
use crate::{Answer, Call};
use bytes::Bytes;
use types::enc::Newer;
use types::{Decode, Encode, Reader};

/// `cls_rgw_lc_entry`, stored under the name of its bucket.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Bucket {
    name: Bytes,
    start_time: u64,
    status: u32,
    newer: Newer,
}

/// `cls_rgw_lc_obj_head`, stored as the omap header. Ceph marks version 2 as unreadable for Ceph 16, although it
/// only appends a field.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Progress {
    start_date: u64,
    marker: Bytes,
    #[since(2)]
    rollover_date: u64,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 2)]
struct Change {
    bucket: Bucket,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(3, 1)]
struct List {
    marker: Bytes,
    count: u32,
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let name: Bytes = argument(input)?;
    versioned_reply(2, 1, &[&object.get::<Bucket>(name)?])
}

pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Change { bucket } = input.get()?;
    object.set(&bucket.name, &bucket)?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Change { bucket } = input.get()?;
    object.remove_value(bucket.name)?;
    DONE
}

/// After the last bucket comes one without a name.
pub fn next(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let after: Bytes = argument(input)?;
    let bucket = Page::<Bucket>::read(object, &after, 1, |_| true)?.values.pop();
    versioned_reply(2, 2, &[&bucket.unwrap_or_default()])
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { marker, count } = input.get()?;
    let page = Page::<Bucket>::read(object, &marker, count, |_| true)?;
    versioned_reply(3, 1, &[&page.values, &page.truncated])
}

pub fn put_head(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.set_header(argument::<Progress>(input)?.to_vec())?;
    DONE
}

pub fn get_head(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    reply(&[&object.header_or_default::<Progress>()?])
}
