//! `refcount`: who needs an object. It goes with the last one who does.

use crate::call::stored;
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::versioned;
use types::{Decode, Encode, Reader};

pub const CLASS: Class = Class {
    name: "refcount",
    methods: &[changes("get", get), changes("put", put), changes("set", set), reads("read", read)],
};

const ATTRIBUTE: &str = "refcount";
/// The reference that an object has before references are counted.
const WILDCARD: &str = "";

/// `obj_refcount`.
#[derive(Debug, Default, Encode, Decode)]
#[versioned(2, 1, "obj_refcount")]
struct References {
    live: BTreeMap<String, bool>,
    /// Given back already: once more is no mistake.
    #[since(2)]
    returned: BTreeSet<String>,
}

fn current(object: &Call<'_>, implicit: bool) -> Result<References, Fail> {
    match object.xattr(ATTRIBUTE) {
        Err(Fail::Errno(errno::ENODATA)) => {
            let live = implicit.then(|| (WILDCARD.to_owned(), true)).into_iter().collect();
            Ok(References { live, ..References::default() })
        }
        found => stored(&found?),
    }
}

fn keep(object: &mut Call<'_>, references: &References) -> Answer {
    if references.live.is_empty() {
        object.remove()?;
    } else {
        object.set_xattr(ATTRIBUTE, references.to_vec())?;
    }
    Ok(Vec::new())
}

fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_refcount_get_op", 1)?;
    let (tag, implicit) = (r.get()?, r.bool()?);
    let mut references = current(object, implicit)?;
    references.live.insert(tag, true);
    keep(object, &references)
}

fn put(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_refcount_put_op", 1)?;
    let (tag, implicit): (String, bool) = (r.get()?, r.bool()?);
    let mut references = current(object, implicit)?;
    if references.live.is_empty() {
        return Err(errno::EINVAL.into());
    }
    if references.returned.contains(&tag) {
        return Ok(Vec::new());
    }
    let removed = references.live.remove(&tag).is_some()
        || implicit && references.live.remove(WILDCARD).is_some();
    if !removed {
        return Ok(Vec::new());
    }
    references.returned.insert(tag);
    keep(object, &references)
}

fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_refcount_set_op", 1)?;
    let tags: Vec<String> = r.get()?;
    let live = tags.into_iter().map(|tag| (tag, true)).collect();
    keep(object, &References { live, ..References::default() })
}

fn read(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_refcount_read_op", 1)?;
    let references = current(object, r.bool()?)?;
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| references.live.into_keys().collect::<Vec<_>>().encode(out));
    Ok(out)
}
