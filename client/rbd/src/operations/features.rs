//! Enabling and disabling features: which changes are allowed, and the work of the lock's owner.

use crate::calls::features::*;
use crate::calls::header;
use crate::calls::object_map::{self, State};
use crate::object_map::OBJECTS_MAX;
use crate::{Cluster, Error, Image, notify};
use types::SnapId;

/// Each feature that depends on another, with that other one.
const NEEDS: [(u64, u64); 3] =
    [(OBJECT_MAP, EXCLUSIVE_LOCK), (FAST_DIFF, OBJECT_MAP), (JOURNALING, EXCLUSIVE_LOCK)];

/// Fails with [`Error::FeatureNeeds`] if one of `features` depends on one that is not among them.
pub fn check_needs(features: u64) -> Result<(), Error> {
    match NEEDS.iter().find(|(bit, needs)| features & bit != 0 && features & needs == 0) {
        Some((feature, needs)) => Err(Error::FeatureNeeds { feature: *feature, needs: *needs }),
        None => Ok(()),
    }
}

/// The features that can be enabled and disabled on an existing image.
const ENABLED_LATER: u64 = EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF;
const DISABLED_LATER: u64 = ENABLED_LATER | DEEP_FLATTEN;
/// Linux numbers its watches from here on. The cookies of all other clients are lower.
const KERNEL_COOKIE_MIN: u64 = 0xffff << 48;

/// The features that enabling `added` adds. As in librbd, object-map and fast-diff go together.
pub fn check_enable<C: Cluster>(image: &Image<C>, mut added: u64) -> Result<u64, Error> {
    if added & !ENABLED_LATER != 0 {
        return Err(Error::Features(added & !ENABLED_LATER));
    }
    if added & image.features != 0 {
        return Err(Error::AlreadySo(added & image.features));
    }
    if added & (OBJECT_MAP | FAST_DIFF) != 0 {
        added |= (OBJECT_MAP | FAST_DIFF) & !image.features;
    }
    check_needs(image.features | added)?;
    let is_too_large = |(_, size)| image.object_count(size) > OBJECTS_MAX;
    if added & OBJECT_MAP != 0 && sizes(image).any(is_too_large) {
        return Err(Error::TooManyObjects);
    }
    Ok(added)
}

/// The features that disabling `removed` removes. As in librbd, object-map and fast-diff go together.
pub fn check_disable<C: Cluster>(image: &Image<C>, mut removed: u64) -> Result<u64, Error> {
    if removed & !DISABLED_LATER != 0 {
        return Err(Error::Features(removed & !DISABLED_LATER));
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

/// Refuses to change the lock or the object map of an image that the kernel has mapped. Its driver reads the features only
/// once, so it would write past a new map, and fail without an old one.
pub async fn check_unmapped<C: Cluster>(image: &Image<C>, changed: u64) -> Result<(), Error> {
    if changed & ENABLED_LATER == 0 {
        return Ok(());
    }
    let watchers = notify::watchers(&image.pool, &image.id).await?;
    match watchers.iter().filter(|watcher| watcher.cookie >= KERNEL_COOKIE_MIN).count() {
        0 => Ok(()),
        count => Err(Error::HasWatchers(count)),
    }
}

pub async fn enable<C: Cluster>(image: &Image<C>, added: u64) -> Result<(), Error> {
    let added = check_enable(image, added)?;
    check_unmapped(image, added).await?;
    if added & OBJECT_MAP != 0
        && let Err(error) = create_maps(image).await
    {
        let _ = remove_maps(image).await;
        return Err(error);
    }
    let flags = invalid_flags(added);
    let mut ops = vec![header::set_features(added, added)];
    ops.extend(
        sizes(image).filter(|_| flags != 0).map(|(at, _)| header::set_flags(at, flags, flags)),
    );
    Ok(image.pool.write(&image.header(), ops).await?)
}

pub async fn disable<C: Cluster>(image: &Image<C>, bits: u64) -> Result<(), Error> {
    let removed = check_disable(image, bits)?;
    check_unmapped(image, removed).await?;
    let flags = invalid_flags(removed);
    let mut ops = vec![header::set_features(0, removed)];
    // The class does not see that the same message clears the flags of the snapshots.
    let clear = |(at, _)| match at {
        SnapId::HEAD if removed & OBJECT_MAP != 0 => header::set_flags_beside_safe_maps(0, flags),
        _ => header::set_flags(at, 0, flags),
    };
    ops.extend(sizes(image).filter(|_| flags != 0).map(clear));
    image.pool.write(&image.header(), ops).await?;
    if removed & OBJECT_MAP != 0 { remove_maps(image).await } else { Ok(()) }
}

async fn create_maps<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    for (at, size) in sizes(image) {
        let object = object_map::object(&image.id, at);
        // An interrupted `disable` may have left a map of another size.
        image.pool.remove(&object).await?;
        let op = object_map::resize(image.object_count(size), State::Pending);
        image.pool.write(&object, vec![op]).await?;
    }
    Ok(())
}

async fn remove_maps<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    for (at, _) in sizes(image) {
        image.pool.remove(&object_map::object(&image.id, at)).await?;
    }
    Ok(())
}

/// The image and its snapshots, with their sizes.
fn sizes<C: Cluster>(image: &Image<C>) -> impl Iterator<Item = (SnapId, u64)> {
    let snapshots = image.snapshots.iter().map(|snapshot| (snapshot.info.id, snapshot.info.size));
    std::iter::once((SnapId::HEAD, image.size)).chain(snapshots)
}
