//! The object that describes a FIFO. Clients change it optimistically, naming the version that they have read.

use super::{Sizes, part, random};
use crate::call::{DONE, stored};
use crate::record::{argument, reply};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::Newer;
use types::{Decode, Encode, Reader};

/// `objv`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Version {
    instance: Bytes,
    number: u64,
}

/// `journal_entry`: a change to a part that a client has announced, and that any client may carry out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Intent {
    action: i32,
    part: i64,
    /// Tags are unused. Here and in [`Info`] they are stored empty.
    part_tag: Bytes,
    newer: Newer,
}

/// `fifo::info`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Info {
    id: Bytes,
    version: Version,
    /// The names of the parts are this, a dot and their number.
    part_prefix: Bytes,
    sizes: Sizes,
    tail_part: i64,
    head_part: i64,
    min_push_part: i64,
    max_push_part: i64,
    tags: BTreeMap<i64, Bytes>,
    head_tag: Bytes,
    /// The intents in order, each after the number of its part.
    journal: Vec<(i64, Intent)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Create {
    id: Bytes,
    version: Option<Version>,
    pool: Bytes,
    namespace: Bytes,
    part_prefix: Option<Bytes>,
    part_bytes_max: u64,
    entry_bytes_max: u64,
    exclusive: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Update {
    version: Version,
    tail_part: Option<i64>,
    head_part: Option<i64>,
    min_push_part: Option<i64>,
    max_push_part: Option<i64>,
    announced: Vec<Intent>,
    finished: Vec<Intent>,
}

impl Info {
    /// ENODATA for an empty object, and ECANCELED if it has another version than `expected`.
    fn read(object: &Call<'_>, expected: Option<&Version>) -> Result<Self, Fail> {
        let info: Self = match object.size()? {
            0 => return Err(errno::ENODATA.into()),
            size => stored(&object.read(0, size)?)?,
        };
        if expected.is_some_and(|expected| *expected != info.version) {
            return Err(errno::ECANCELED.into());
        }
        Ok(info)
    }

    fn write(&self, object: &mut Call<'_>) -> Answer {
        object.write_full(self.to_vec().into())?;
        DONE
    }
}

pub fn create(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Create { id, version, part_prefix, part_bytes_max, entry_bytes_max, exclusive, .. } =
        input.get()?;
    if id.is_empty() || !(1..=part_bytes_max).contains(&entry_bytes_max) {
        return Err(errno::EINVAL.into());
    }
    if object.exists() {
        if exclusive {
            return Err(errno::EEXIST.into());
        }
        let info: Info = stored(&object.read(0, object.size()?)?)?;
        let is_same = info.id == id
            && part_prefix.is_none_or(|prefix| prefix == info.part_prefix)
            && version.is_none_or(|version| version == info.version);
        return if is_same { DONE } else { Err(errno::EEXIST.into()) };
    }
    let unique = format!("{:016x}", random(object));
    let part_prefix = part_prefix.unwrap_or_else(|| [&id, unique.as_bytes()].join(&b'.').into());
    let mut version = version.unwrap_or(Version { instance: Bytes::new(), number: 1 });
    if version.instance.is_empty() {
        version.instance = unique.into();
    }
    let full_bytes = (part_bytes_max - entry_bytes_max).saturating_sub(part::ENTRY_OVERHEAD_BYTES);
    let sizes = Sizes { part_bytes_max, entry_bytes_max, full_bytes };
    Info { id, version, part_prefix, sizes, head_part: -1, max_push_part: -1, ..Info::default() }
        .write(object)
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let expected: Option<Version> = argument(input)?;
    let info = Info::read(object, expected.as_ref())?;
    reply(&[&info, &(part::HEADER_BYTES as u32), &(part::ENTRY_OVERHEAD_BYTES as u32)])
}

pub fn update(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: Update = input.get()?;
    if request.version.instance.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let before = Info::read(object, Some(&request.version))?;
    let untagged = |intent| Intent { part_tag: Bytes::new(), ..intent };
    let announced =
        before.journal.iter().map(|(_, intent)| intent.clone()).chain(request.announced);
    let mut journal: BTreeSet<Intent> = announced.map(untagged).collect();
    for intent in request.finished {
        journal.remove(&untagged(intent));
    }
    let mut info = Info {
        tail_part: request.tail_part.unwrap_or(before.tail_part),
        head_part: request.head_part.unwrap_or(before.head_part),
        min_push_part: request.min_push_part.unwrap_or(before.min_push_part),
        max_push_part: request.max_push_part.unwrap_or(before.max_push_part),
        journal: journal.into_iter().map(|intent| (intent.part, intent)).collect(),
        ..before.clone()
    };
    if info == before {
        return DONE;
    }
    info.version.number = info.version.number.wrapping_add(1);
    info.write(object)
}
