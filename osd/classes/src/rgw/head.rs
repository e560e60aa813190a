//! Methods on the head object of an S3 object, in the data pool. They use no omap, so that pool may be erasure-coded.

use crate::call::{DONE, found};
use crate::record::argument;
use crate::{Answer, Call, Edit, errno};
use bytes::Bytes;
use types::{Decode, Encode, Reader, UTime};

mod comparison {
    pub const EQUAL: u8 = 0;
    pub const OLDER: u8 = 1;
    pub const NOT_NEWER: u8 = 2;
    pub const NEWER: u8 = 3;
    pub const NOT_OLDER: u8 = 4;
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct CheckPrefix {
    prefix: Bytes,
    fail_if_present: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct CheckMtime {
    time: UTime,
    comparison: u8,
    #[since(2)]
    precise: bool,
}

fn cancel_unless(holds: bool) -> Answer {
    if holds { DONE } else { Err(errno::ECANCELED.into()) }
}

/// Removes the object, except for the attributes whose names begin with one of the given prefixes.
pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let prefixes: Vec<Bytes> = argument(input)?;
    let xattrs = if prefixes.is_empty() { None } else { found(object.xattrs())? };
    object.remove()?;
    for (name, value) in xattrs.unwrap_or_default() {
        if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
            object.edit(Edit::SetXattr { name: &name, value })?;
        }
    }
    DONE
}

pub fn store_pg_version(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let name: Bytes = argument(input)?;
    let value = object.request().pg_version.to_vec().into();
    object.edit(Edit::SetXattr { name: &name, value })?;
    DONE
}

pub fn check_xattr_prefix(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let CheckPrefix { prefix, fail_if_present } = input.get()?;
    if prefix.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let xattrs = found(object.xattrs())?.unwrap_or_default();
    cancel_unless(xattrs.iter().any(|(name, _)| name.starts_with(&prefix)) != fail_if_present)
}

/// An object that does not exist has the time zero.
pub fn check_mtime(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: CheckMtime = input.get()?;
    let rounded = |time: UTime| if request.precise { time } else { UTime { nsec: 0, ..time } };
    let order = rounded(object.mtime().unwrap_or_default()).cmp(&rounded(request.time));
    cancel_unless(match request.comparison {
        comparison::EQUAL => order.is_eq(),
        comparison::OLDER => order.is_lt(),
        comparison::NOT_NEWER => order.is_le(),
        comparison::NEWER => order.is_gt(),
        comparison::NOT_OLDER => order.is_ge(),
        _ => return Err(errno::EINVAL.into()),
    })
}
