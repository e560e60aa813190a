//! The buckets that have lifecycle rules, and how far the gateways have come with them today.

use super::Page;
use crate::call::DONE;
use crate::record::{argument, record, reply, versioned_reply};
use crate::{Answer, Call};
use bytes::Bytes;
use types::{Encode, Reader};

record! {
    /// `cls_rgw_lc_entry`, stored under the name of its bucket.
    struct Bucket(1, 1) + newer {
        name: Bytes,
        start_time: u64,
        status: u32,
    }

    /// `cls_rgw_lc_obj_head`, stored as the omap header. Ceph marks version 2 as unreadable for Ceph 16, although it
    /// only appends a field.
    struct Progress(2, 1) + newer {
        start_date: u64,
        marker: Bytes,
        rollover_date: u64 = since 2,
    }

    struct Change(2, 2) {
        bucket: Bucket,
    }

    struct List(3, 1) {
        marker: Bytes,
        count: u32,
    }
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
