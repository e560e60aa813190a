//! The xattrs in which the OSD keeps its own metadata of an object, and how they are decoded.
//!
//! One that cannot be decoded must not count as absent: the next write would replace it on every replica, and a trim
//! would remove clones that are in use. So it is a [`Miss`] whose fetch fails, like a value that the device cannot read.

use super::clones::{CLONES_XATTR, Clones, OVERLAP_XATTR, StoredOverlap};
use super::info::{INFO_XATTR, ObjectInfo};
use super::layout::{LAYOUT_XATTR, Layout};
use super::usage::{Record, USAGE_XATTR};
use super::watch::{WATCHERS_XATTR, Watcher};
use seastore::{Miss, Store, Undecodable};
use types::{Decode, HObject};

pub const NAMES: [&[u8]; 6] =
    [INFO_XATTR, CLONES_XATTR, OVERLAP_XATTR, LAYOUT_XATTR, USAGE_XATTR, WATCHERS_XATTR];

/// The value of the xattr with this name.
pub trait OwnXattr: Decode {
    const NAME: &'static [u8];
}

impl OwnXattr for ObjectInfo {
    const NAME: &'static [u8] = INFO_XATTR;
}
impl OwnXattr for Clones {
    const NAME: &'static [u8] = CLONES_XATTR;
}
impl OwnXattr for StoredOverlap {
    const NAME: &'static [u8] = OVERLAP_XATTR;
}
impl OwnXattr for Layout {
    const NAME: &'static [u8] = LAYOUT_XATTR;
}
impl OwnXattr for Record {
    const NAME: &'static [u8] = USAGE_XATTR;
}
impl OwnXattr for Vec<Watcher> {
    const NAME: &'static [u8] = WATCHERS_XATTR;
}

/// Returns `None` if the object does not exist or has no such xattr.
pub fn read<T: OwnXattr>(store: &Store, object: &HObject) -> Result<Option<T>, Miss> {
    Ok(store.xattr(object, T::NAME)?.map(|value| decode(object, value)).transpose()?)
}

pub fn decode<T: OwnXattr>(object: &HObject, value: &[u8]) -> Result<T, Undecodable> {
    T::from_slice(value).map_err(|error| Undecodable {
        object: object.clone().into(),
        xattr: T::NAME,
        error,
    })
}

/// Fails if this is one of the OSD's own xattrs and cannot be decoded.
pub fn check(object: &HObject, name: &[u8], value: &[u8]) -> Result<(), Undecodable> {
    match name {
        INFO_XATTR => decode::<ObjectInfo>(object, value).map(drop),
        CLONES_XATTR => decode::<Clones>(object, value).map(drop),
        OVERLAP_XATTR => decode::<StoredOverlap>(object, value).map(drop),
        LAYOUT_XATTR => decode::<Layout>(object, value).map(drop),
        USAGE_XATTR => decode::<Record>(object, value).map(drop),
        WATCHERS_XATTR => decode::<Vec<Watcher>>(object, value).map(drop),
        _ => Ok(()),
    }
}
