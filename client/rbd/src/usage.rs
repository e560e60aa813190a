//! The space that images and their snapshots use. Start with [`measure`].
//!
//! An image counts only its own objects, not those of its parent or of the source of its migration.
//! They are known from its object maps, or else from a listing of its data pool (`census.rs`).

use crate::calls::snapshots::Kind;
use crate::census::{self, Census, Wanted};
use crate::diff::{self, Change, Diff};
use crate::operations::trim::CONCURRENT;
use crate::{At, Cluster, Image, ImageRef, OpenError, features, open};
use futures_util::{StreamExt, TryStreamExt, stream};
use objecter::Failure;
use std::collections::BTreeSet;
use types::SnapId;

/// The maps of an image with more objects are read beforehand, because one that is damaged would
/// cost a request for each object.
const TRUSTED_OBJECTS_MAX: u64 = 4096;

/// What is measured of an image.
#[derive(Debug, Clone, Copy, Default)]
pub struct Scope {
    /// Whether bytes are counted instead of whole objects.
    pub exact: bool,
    /// Only the changes after this snapshot count.
    pub from: Option<SnapId>,
    /// The last state that counts. `None` is the head.
    pub last: Option<SnapId>,
    /// Whether the snapshots that are not a user's count too.
    pub all_snapshots: bool,
}

/// The space of a snapshot or of the head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct State {
    /// A snapshot's ID, or [`SnapId::HEAD`].
    pub at: SnapId,
    /// Its size in bytes.
    pub size: u64,
    /// The bytes that were written since the user's previous snapshot, as in Ceph. A snapshot that
    /// is not a user's has the bytes that it adds to those, so the states of an image add up.
    pub used: u64,
}

/// Returns the states of each image, the oldest first. The images are open at their heads.
pub async fn measure<C: Cluster>(
    images: &[&Image<C>],
    scope: Scope,
) -> Result<Vec<Result<Vec<State>, OpenError>>, Failure> {
    let unmapped = stream::iter(images).map(async |image| {
        Ok::<_, Failure>((scope.exact || !has_maps(image).await?).then_some(*image))
    });
    let unmapped: Vec<_> = unmapped.buffered(CONCURRENT).try_collect().await?;
    let is_plain = |image: &&Image<C>| !scope.exact && image.snapshots.is_empty();
    let (plain, others): (Vec<_>, Vec<_>) = unmapped.into_iter().flatten().partition(is_plain);
    let with_data = Census::take(&plain, Wanted::WithData).await?;
    let all = Census::take(&others, Wanted::All).await?;

    let states = stream::iter(images).map(async |image| match with_data.of(image) {
        Some(objects) => {
            let used = objects.iter().map(|object| image.layout().object_len(*object, image.size));
            Ok(vec![State { at: SnapId::HEAD, size: image.size, used: used.sum() }])
        }
        None => states(image, scope, all.of(image)).await,
    });
    Ok(states.buffered(CONCURRENT).collect().await)
}

/// Whether the object maps of all states of an image tell what was written.
async fn has_maps<C: Cluster>(image: &Image<C>) -> Result<bool, Failure> {
    let own = own_objects(image.clone());
    if !(Diff { image: &own, from: Some(SnapId(0)), whole_objects: true }).is_fast() {
        return Ok(false);
    }
    if census::most_objects(image) > TRUSTED_OBJECTS_MAX {
        let snapshots = image.snapshots.iter().map(|it| (it.info.id, it.info.size));
        for (at, size) in snapshots.chain([(SnapId::HEAD, image.size)]) {
            if image.load_map(at).await?.is_none_or(|map| map.count() < image.object_count(size)) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// The header of an image without the features that say that some of its data is elsewhere.
fn own_objects<C: Cluster>(mut image: Image<C>) -> Image<C> {
    if image.has(features::MIGRATING) {
        image.features &= !features::FAST_DIFF;
        image.migration = None;
    }
    image.features &= features::DEFAULT | features::STRIPING | features::DATA_POOL;
    image
}

async fn states<C: Cluster>(
    head: &Image<C>,
    scope: Scope,
    objects: Option<&BTreeSet<u64>>,
) -> Result<Vec<State>, OpenError> {
    let snapshots = head.snapshots.iter().rev().map(|it| (it.info.id, it.info.kind == Kind::User));
    let wanted = snapshots.chain([(SnapId::HEAD, true)]).filter(|(at, is_users)| {
        (*is_users || scope.all_snapshots)
            && scope.from.is_none_or(|from| from < *at)
            && scope.last.is_none_or(|last| *at <= last)
    });
    let written = async |image: &Image<C>, from| {
        used(Diff { image, from, whole_objects: !scope.exact }, objects).await
    };

    let (mut states, mut from) = (Vec::<State>::new(), scope.from);
    // The last states are not a user's. So far each has what was written since the one before.
    let mut hidden = 0;
    for (at, is_users) in wanted {
        let mut image = own_objects(match at {
            SnapId::HEAD => head.clone(),
            _ => match open(&head.pool, ImageRef::Id(&head.id), At::SnapshotId(at)).await {
                Err(OpenError::NoSuchSnapshot) if scope.last != Some(at) => continue,
                image => image?,
            },
        });
        if objects.is_some() {
            image.features &= !features::FAST_DIFF;
        }
        if !is_users {
            let used = written(&image, states.last().map(|state| state.at).or(from)).await?;
            states.push(State { at, size: image.size, used });
            hidden += 1;
            continue;
        }

        let used = written(&image, from).await?;
        let (mut since_before, first) = (used, states.len() - hidden);
        for state in &mut states[first..] {
            let since_it = written(&image, Some(state.at)).await?;
            state.used = state.used.saturating_add(since_it).saturating_sub(since_before);
            since_before = since_it;
        }
        states.push(State { at, size: image.size, used });
        (from, hidden) = (Some(at), 0);
    }
    Ok(states)
}

/// As [`Diff::used`], but asks only for the object sets that have one of `objects`.
async fn used<C: Cluster>(
    diff: Diff<'_, C>,
    objects: Option<&BTreeSet<u64>>,
) -> Result<u64, Failure> {
    let Some(objects) = objects else { return diff.used().await };
    let (layout, count) = (diff.image.layout(), diff.image.object_count(diff.image.size));
    let sets = objects.range(..count).map(|object| layout.bytes_around(*object..object + 1));
    let mut sets: Vec<_> = sets.collect();
    sets.dedup();

    let add = async |sum: u64, changes: Vec<Change>| {
        let written = changes.iter().filter(|change| change.kind == diff::Kind::Written);
        Ok(sum + written.map(|change| change.len).sum::<u64>())
    };
    let of_set = async |bytes| diff.changes_within(bytes).await?.try_fold(0, &add).await;
    let sums = stream::iter(sets).map(&of_set).buffer_unordered(CONCURRENT);
    sums.try_fold(0, async |sum, more| Ok(sum + more)).await
}
