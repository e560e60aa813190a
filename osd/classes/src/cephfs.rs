//! `cephfs`: `cephfs-data-scan` rebuilds a file's size and time from its data objects with this class.

use crate::call::found;
use crate::{Answer, Call, Class, Fail, changes};
use types::Reader;
use types::enc::{Decode, Encode};

pub const CLASS: Class = Class {
    name: "cephfs",
    methods: &[changes("accumulate_inode_metadata", accumulate_inode_metadata)],
};

/// The last object of a file, ordered by its index alone.
#[derive(Encode, Decode)]
#[versioned(1, 1, "ObjCeiling")]
struct Ceiling {
    index: u64,
    size: u64,
}

/// Keeps the highest index, the latest time and the largest size that any object of the file has reported, in three
/// xattrs of its first object.
fn accumulate_inode_metadata(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut args) = input.versioned("AccumulateArgs", 1)?;
    let [ceiling_name, mtime_name, size_name]: [String; 3] =
        [args.get()?, args.get()?, args.get()?];
    let (index, size, mtime) = (args.u64()?, args.u64()?, args.i64()?);
    keep_greatest(object, &ceiling_name, Ceiling { index, size }, |ceiling| ceiling.index)?;
    keep_greatest(object, &mtime_name, mtime, |mtime| *mtime)?;
    keep_greatest(object, &size_name, size, |size| *size)?;
    Ok(Vec::new())
}

/// Stores `new` unless the xattr has a value that is at least as great. One that cannot be read is replaced.
fn keep_greatest<T: Encode + Decode, K: Ord>(
    object: &mut Call<'_>,
    name: &str,
    new: T,
    order: impl Fn(&T) -> K,
) -> Result<(), Fail> {
    let stored = found(object.xattr(name))?.and_then(|bytes| T::from_slice(&bytes).ok());
    match stored.is_some_and(|old| order(&old) >= order(&new)) {
        true => Ok(()),
        false => object.set_xattr(name, new.to_vec()),
    }
}
