//! The methods of the class `user` for accounts. One object lists the users, the groups or the roles of an account.
//!
//! Names are unique regardless of case, so the omap key is the name in lower case. The header counts the entries.

use crate::call::{DONE, stored};
use crate::record::{argument, reply};
use crate::{Answer, Call, errno};
use bytes::Bytes;
use types::enc::Newer;
use types::{Decode, Encode, Reader};

const EUSERS: i32 = -87;
const LISTED_MAX: u32 = 1000;

/// `cls_user_account_header`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Header {
    count: u32,
    newer: Newer,
}

/// `cls_user_account_resource`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Resource {
    name: Bytes,
    path: Bytes,
    metadata: Bytes,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Add {
    resource: Resource,
    exclusive: bool,
    count_max: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct List {
    marker: Bytes,
    path_prefix: Bytes,
    count: u32,
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Add { resource, exclusive, count_max } = input.get()?;
    let key = resource.name.to_ascii_lowercase();
    if !object.has(&key)? {
        let mut header: Header = object.header_or_default()?;
        if header.count >= count_max {
            return Err(EUSERS.into());
        }
        header.count += 1;
        object.set_header(header.to_vec())?;
    } else if exclusive {
        return Err(errno::EEXIST.into());
    }
    object.set(key, &resource)?;
    DONE
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let name: Bytes = argument(input)?;
    reply(&[&object.get::<Resource>(name.to_ascii_lowercase())?])
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let name: Bytes = argument(input)?;
    object.take_value(name.to_ascii_lowercase())?;
    let mut header: Header = object.header_or_default()?;
    header.count = header.count.saturating_sub(1);
    object.set_header(header.to_vec())?;
    DONE
}

/// The count limits the entries that are visited, so a truncated page can be empty.
pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let List { marker, path_prefix, count } = input.get()?;
    let count = count.min(LISTED_MAX) as usize;
    let pairs = object.pairs(&marker, b"", count as u64 + 1)?;
    let truncated = pairs.len() > count;
    let (mut resources, mut last_key) = (Vec::new(), Bytes::new());
    for (key, value) in pairs.into_iter().take(count) {
        let resource: Resource = stored(&value)?;
        if resource.path.starts_with(&path_prefix) {
            resources.push(resource);
        }
        last_key = key;
    }
    reply(&[&resources, &truncated, &last_key])
}
