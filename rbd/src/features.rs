//! What an image uses beyond plain blocks, as bits; some can be switched on and off.

use crate::calls::header;
use crate::calls::object_map::{self, State};
use crate::maintenance::{Operation, perform};
use crate::{Cluster, Error, Image};
use types::SnapId;

pub use rbd_format::features::*;

/// What an image gets that is made without naming features.
pub const DEFAULT: u64 = LAYERING | EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF | DEEP_FLATTEN;

/// What of an image is not to be trusted.
pub mod flag {
    pub const OBJECT_MAP_INVALID: u64 = 1 << 0;
    pub const FAST_DIFF_INVALID: u64 = 1 << 1;
}

/// In the order of their bits, which is rbd's.
pub const NAMES: [(u64, &str); 12] = [
    (LAYERING, "layering"),
    (STRIPING, "striping"),
    (EXCLUSIVE_LOCK, "exclusive-lock"),
    (OBJECT_MAP, "object-map"),
    (FAST_DIFF, "fast-diff"),
    (DEEP_FLATTEN, "deep-flatten"),
    (JOURNALING, "journaling"),
    (DATA_POOL, "data-pool"),
    (OPERATIONS, "operations"),
    (MIGRATING, "migrating"),
    (NON_PRIMARY, "non-primary"),
    (DIRTY_CACHE, "dirty-cache"),
];

pub fn names(features: u64) -> Vec<&'static str> {
    NAMES.iter().filter(|(bit, _)| features & bit != 0).map(|(_, name)| *name).collect()
}

pub fn from_name(name: &str) -> Option<u64> {
    NAMES.iter().find(|(_, known)| *known == name).map(|(bit, _)| *bit)
}

/// Features that are kept with the help of others.
const NEEDS: [(u64, u64); 3] =
    [(OBJECT_MAP, EXCLUSIVE_LOCK), (FAST_DIFF, OBJECT_MAP), (JOURNALING, EXCLUSIVE_LOCK)];

pub fn check_needs(features: u64) -> Result<(), Error> {
    match NEEDS.iter().find(|(bit, needs)| features & bit != 0 && features & needs == 0) {
        Some((feature, needs)) => Err(Error::FeatureNeeds { feature: *feature, needs: *needs }),
        None => Ok(()),
    }
}

/// What can be switched on for an image that there is, and off.
const SWITCHED_ON: u64 = EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF;
const SWITCHED_OFF: u64 = SWITCHED_ON | DEEP_FLATTEN;

/// The features that enabling `added` adds. As in librbd, object-map and fast-diff bring each other along.
fn check_enable<C: Cluster>(image: &Image<C>, mut added: u64) -> Result<u64, Error> {
    if added & !SWITCHED_ON != 0 {
        return Err(Error::Features(added & !SWITCHED_ON));
    }
    if added & image.features != 0 {
        return Err(Error::AlreadySo(added & image.features));
    }
    if added & (OBJECT_MAP | FAST_DIFF) != 0 {
        added |= (OBJECT_MAP | FAST_DIFF) & !image.features;
    }
    check_needs(image.features | added)?;
    let is_too_large = |(_, size)| image.object_count(size) > crate::create::OBJECTS_MAX;
    if added & OBJECT_MAP != 0 && sizes(image).any(is_too_large) {
        return Err(Error::TooManyObjects);
    }
    Ok(added)
}

/// The features that disabling `removed` removes. As in librbd, object-map and fast-diff go together.
fn check_disable<C: Cluster>(image: &Image<C>, mut removed: u64) -> Result<u64, Error> {
    if removed & !SWITCHED_OFF != 0 {
        return Err(Error::Features(removed & !SWITCHED_OFF));
    }
    if removed & !image.features != 0 {
        return Err(Error::AlreadySo(removed & !image.features));
    }
    if removed & (OBJECT_MAP | FAST_DIFF) != 0 {
        removed |= image.features & (OBJECT_MAP | FAST_DIFF);
    }
    match check_needs(image.features & !removed) {
        Err(Error::FeatureNeeds { feature, needs }) => {
            Err(Error::FeatureNeeded { feature: needs, by: feature })
        }
        _ => Ok(removed),
    }
}

/// The flags that belong to these features.
pub(crate) fn invalid_flags(features: u64) -> u64 {
    let flag = |feature, flag| if features & feature != 0 { flag } else { 0 };
    flag(OBJECT_MAP, flag::OBJECT_MAP_INVALID) | flag(FAST_DIFF, flag::FAST_DIFF_INVALID)
}

/// Maps that are made here say nothing of objects: they are invalid until `rbd object-map rebuild`.
pub async fn enable<C: Cluster>(image: &Image<C>, added: u64) -> Result<(), Error> {
    let operation = Operation::Features { bits: check_enable(image, added)?, enable: true };
    perform(image, operation, &|_, _| ()).await.map(drop)
}

pub(crate) async fn enable_locked<C: Cluster>(image: &Image<C>, added: u64) -> Result<(), Error> {
    let added = check_enable(image, added)?;
    if added & OBJECT_MAP != 0 {
        for (at, size) in sizes(image) {
            let object = object_map::object(&image.id, at);
            // An interrupted `disable` may have left a map of another size.
            image.pool.remove(&object).await?;
            let op = object_map::resize(image.object_count(size), State::Absent);
            image.pool.write(&object, vec![op]).await?;
        }
    }
    let flags = invalid_flags(added);
    let mut ops = vec![header::set_features(added, added)];
    ops.extend(
        sizes(image).filter(|_| flags != 0).map(|(at, _)| header::set_flags(at, flags, flags)),
    );
    Ok(image.pool.write(&image.header(), ops).await?)
}

pub async fn disable<C: Cluster>(image: &Image<C>, removed: u64) -> Result<(), Error> {
    let operation = Operation::Features { bits: check_disable(image, removed)?, enable: false };
    perform(image, operation, &|_, _| ()).await.map(drop)
}

pub(crate) async fn disable_locked<C: Cluster>(image: &Image<C>, bits: u64) -> Result<(), Error> {
    let removed = check_disable(image, bits)?;
    let flags = invalid_flags(removed);
    let mut ops = vec![header::set_features(0, removed)];
    ops.extend(sizes(image).filter(|_| flags != 0).map(|(at, _)| header::set_flags(at, 0, flags)));
    image.pool.write(&image.header(), ops).await?;
    if removed & OBJECT_MAP != 0 {
        for (at, _) in sizes(image) {
            image.pool.remove(&object_map::object(&image.id, at)).await?;
        }
    }
    Ok(())
}

/// The image and its snapshots, with their sizes.
fn sizes<C: Cluster>(image: &Image<C>) -> impl Iterator<Item = (SnapId, u64)> {
    let snapshots = image.snapshots.iter().map(|snapshot| (snapshot.info.id, snapshot.info.size));
    std::iter::once((SnapId::HEAD, image.size)).chain(snapshots)
}
