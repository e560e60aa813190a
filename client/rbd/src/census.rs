//! Finds the data objects of images by listing their pools, so that no request is spent on an
//! object that does not exist.

use crate::operations::trim::CONCURRENT;
use crate::{Cluster, Image};
use messenger::messages::Op;
use messenger::messages::op::{ALL_NSPACES, ListReply};
use objecter::{Failure, OpSpec};
use std::collections::{BTreeMap, BTreeSet};
use types::{Decode, HObject, PoolId};

/// The objects that one request of a listing looks at.
const PAGE: u64 = 1024;
/// Up to this many objects are asked for one by one, because a listing asks every PG.
const FEW_OBJECTS: u64 = 128;

/// The indexes of the objects with each namespace and prefix.
type Found = BTreeMap<(String, String), BTreeSet<u64>>;

/// Which objects of an image are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Those that its head or a snapshot has.
    All,
    /// Those that have bytes in its head.
    WithData,
}

/// The objects of some images, by data pool.
#[derive(Debug, Default)]
pub struct Census(BTreeMap<PoolId, Found>);

impl Census {
    /// Lists each data pool once. A pool is left out if its OSDs or the key do not allow that, or
    /// if it would take longer than asking for every object of its images.
    pub async fn take<C: Cluster>(images: &[&Image<C>], wanted: Wanted) -> Result<Self, Failure> {
        let mut census = Self::default();
        for pool in BTreeSet::from_iter(images.iter().map(|image| image.data.id)) {
            let own: Vec<_> = images.iter().copied().filter(|it| it.data.id == pool).collect();
            match list(&own, wanted).await {
                Ok(Some(found)) => drop(census.0.insert(pool, found)),
                Ok(None) | Err(Failure::Errno(_)) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(census)
    }

    /// The indexes of an image's objects, if they are known.
    pub fn of<C>(&self, image: &Image<C>) -> Option<&BTreeSet<u64>> {
        self.0.get(&image.data.id)?.get(&key(image))
    }
}

/// The number of objects that the largest state of an image may have.
pub fn most_objects<C: Cluster>(image: &Image<C>) -> u64 {
    image.object_count(image.snapshots.iter().map(|it| it.info.size).fold(image.size, u64::max))
}

fn key<C>(image: &Image<C>) -> (String, String) {
    (image.data.namespace.clone(), image.object_prefix.clone())
}

/// Lists the objects of images that have one data pool.
async fn list<C: Cluster>(images: &[&Image<C>], wanted: Wanted) -> Result<Option<Found>, Failure> {
    let possible = images.iter().copied().map(most_objects).fold(0, u64::saturating_add);
    let [first, others @ ..] = images else { return Ok(None) };
    if possible <= FEW_OBJECTS {
        return Ok(None);
    }
    let is_in_one = others.iter().all(|image| image.data.namespace == first.data.namespace);
    let namespace = if is_in_one { &first.data.namespace } else { ALL_NSPACES };
    let prefix = if others.is_empty() { &first.object_prefix } else { "" };
    let mut found: Found = images.iter().map(|image| (key(image), BTreeSet::new())).collect();

    let mut cursor = HObject::min();
    // Pages follow each other, and the requests for single objects would run concurrently.
    for _ in 0..possible / CONCURRENT as u64 {
        let op = Op::pgnls_prefixed(PAGE, prefix, wanted == Wanted::WithData, &cursor);
        let mut spec = OpSpec::new(first.data.id, namespace, "", vec![op]);
        spec.locator.hash = cursor.hash.into();
        let reply = match first.data.cluster.op(spec).await {
            // Nothing is left of images whose data pool was deleted.
            Err(Failure::NoSuchPool) => return Ok(Some(found)),
            reply => reply?.output(0).to_bytes(),
        };
        let page = ListReply::from_slice(&reply).map_err(|_| Failure::BadReply)?;
        for entry in page.entries {
            if let Some((prefix, index)) = entry.name.rsplit_once('.')
                && let Some(objects) = found.get_mut(&(entry.nspace, prefix.to_owned()))
            {
                objects.extend(u64::from_str_radix(index, 16));
            }
        }
        if page.next.max {
            return Ok(Some(found));
        }
        cursor = page.next;
    }
    Ok(None)
}
