//! The header of an image, as it was when it was read. Start with [`open`].

pub use super::stripe::Stripe;
pub use crate::error::OpenError;

use super::stripe::Layout;
use super::versions::Versions;
use crate::calls::clones::{self, ParentImage};
use crate::calls::migration::Migration;
use crate::calls::object_map::{self, Map};
use crate::calls::snapshots::{self, Info, Kind, Protection};
use crate::calls::{directory, features, header};
use crate::pool::list_all;
use crate::{Cluster, Pool, found};
use bytes::Bytes;
use futures_util::future::try_join_all;
use messenger::messages::osd_op::flag;
use messenger::messages::{Op, OpCode};
use objecter::{Failure, OpSpec};
use std::collections::BTreeMap;
use types::{Decode, PoolId, SnapContext, SnapId};

/// The metadata of an image that the commit or the abort of a migration removes. A full pool takes
/// metadata, and no other keys.
pub(crate) const DISCARDED: &str = ".rbd_discarded";

/// Identifies an image by its name, or by the ID that it keeps when it is renamed or in the trash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageRef<'a> {
    /// The name in the pool's directory.
    Name(&'a str),
    /// The ID in the name of its header object.
    Id(&'a str),
}

/// Selects the current state of an image, or a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum At<'a> {
    /// The current state, which is the only one that can be written.
    Head,
    /// The user's snapshot with this name.
    Snapshot(&'a str),
    /// The snapshot with this ID, of any kind. [`SnapId::HEAD`] is the current state.
    SnapshotId(SnapId),
}

/// A snapshot, as the header records it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// Its ID, name, size and kind.
    pub info: Info,
    /// Whether it is protected from removal.
    pub protection: Protection,
    /// [`crate::features::flag`] of the snapshot's object map.
    pub flags: u64,
    /// The parent overlap of the snapshot, in bytes.
    pub overlap: Option<u64>,
}

/// The header of an image, as it was when it was read. [`Image::refresh`] reads it again, and a
/// [`Disk`](crate::io::Disk) keeps it current.
#[derive(Debug, Clone)]
pub struct Image<C> {
    /// The pool of the header.
    pub pool: Pool<C>,
    /// The pool of the data objects, which differs from `pool` only with the feature data-pool.
    pub data: Pool<C>,
    /// Empty for an image in the trash.
    pub name: String,
    /// The ID in the names of its objects, which never changes.
    pub id: String,
    /// The state that is open: [`SnapId::HEAD`], or a snapshot, which cannot be written.
    pub at: SnapId,
    /// The size of that state, in bytes.
    pub size: u64,
    /// The base-2 logarithm of a data object's size.
    pub order: u8,
    /// How its bytes are spread over the data objects.
    pub stripe: Stripe,
    /// The bits of [`crate::features`].
    pub features: u64,
    /// The bits of [`crate::features::operation`].
    pub operations: u64,
    /// [`crate::features::flag`] of the state that is open.
    pub flags: u64,
    /// Data object N is `PREFIX.%016x`.
    pub object_prefix: String,
    /// The context that writes carry, so that snapshots keep their data.
    pub context: SnapContext,
    /// Newest first.
    pub snapshots: Vec<Snapshot>,
    /// `None` also if only other snapshots depend on the parent.
    pub parent: Option<Parent>,
    /// The record of a migration whose source or target it is.
    pub migration: Option<Migration>,
}

/// The snapshot from which a clone reads where it has no object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parent {
    /// Its pool, namespace, image ID and snapshot ID.
    pub image: ParentImage,
    /// How many bytes from the start of the image may come from the parent.
    pub overlap: u64,
}

/// The name of the header object of the image `id`.
pub fn header_object(id: &str) -> String {
    format!("rbd_header.{id}")
}

impl<C: Cluster> Image<C> {
    /// The name of the header object, in [`Image::pool`].
    pub fn header(&self) -> String {
        header_object(&self.id)
    }

    /// The name of the data object with this index, in [`Image::data`].
    pub fn data_object(&self, index: u64) -> String {
        // Random requests to a large image each need one, and `format!` takes several times as
        // long.
        let digits: [u8; 16] =
            std::array::from_fn(|at| b"0123456789abcdef"[(index >> (60 - 4 * at)) as usize & 15]);
        let mut name = String::with_capacity(self.object_prefix.len() + 1 + digits.len());
        name.push_str(&self.object_prefix);
        name.push('.');
        name.push_str(str::from_utf8(&digits).expect("digits are ASCII"));
        name
    }

    /// A copy of the header whose pools are reached through another client.
    pub(crate) fn with_pools<D>(&self, convert: impl Fn(&Pool<C>) -> Pool<D>) -> Image<D> {
        Image {
            pool: convert(&self.pool),
            data: convert(&self.data),
            name: self.name.clone(),
            id: self.id.clone(),
            at: self.at,
            size: self.size,
            order: self.order,
            stripe: self.stripe,
            features: self.features,
            operations: self.operations,
            flags: self.flags,
            object_prefix: self.object_prefix.clone(),
            context: self.context.clone(),
            snapshots: self.snapshots.clone(),
            parent: self.parent.clone(),
            migration: self.migration.clone(),
        }
    }

    /// The size of a full data object.
    pub fn object_bytes(&self) -> u64 {
        1 << self.order
    }
    /// How many data objects an image of `size` bytes has at most.
    pub fn object_count(&self, size: u64) -> u64 {
        object_count(size, self.order, self.stripe)
    }
    /// The number of objects that may show a parent or a migration's source if they are absent.
    pub(crate) fn inherited_object_count(&self) -> u64 {
        let overlap = self.parent.as_ref().map_or(0, |parent| parent.overlap);
        self.object_count(overlap.max(self.migrating_bytes()))
    }

    /// Whether any of the bits in `feature` is enabled.
    pub fn has(&self, feature: u64) -> bool {
        self.features & feature != 0
    }
    pub(crate) fn has_valid_map(&self) -> bool {
        self.has(features::OBJECT_MAP) && self.flags & features::flag::OBJECT_MAP_INVALID == 0
    }
    /// Reads the object map of the image or of a snapshot without a lock. Returns `None` if it is missing or damaged.
    pub(crate) async fn load_map(&self, at: SnapId) -> Result<Option<Map>, Failure> {
        match self.pool.ask(&object_map::object(&self.id, at), object_map::load()).await {
            Ok(reply) => Ok(Map::from_answer(&reply).ok()),
            Err(Failure::Errno(_)) => Ok(None),
            Err(other) => Err(other),
        }
    }
    /// Asks for the versions of a data object. Returns `None` if neither the image nor a snapshot has it.
    pub(crate) async fn versions(&self, object: u64) -> Result<Option<Versions>, Failure> {
        let spec = self.data.spec(&self.data_object(object), vec![Op::new(OpCode::LIST_SNAPS)]);
        let spec = OpSpec { flags: flag::READ, snap: SnapId::DIR, ..spec };
        let reply = found(self.data.cluster.op(spec).await)?;
        let versions = reply.map(|reply| Versions::from_slice(&reply.output(0).to_bytes()));
        versions.transpose().map_err(|_| Failure::BadReply)
    }
    pub(crate) fn layout(&self) -> Layout {
        Layout { order: self.order, stripe: self.stripe }
    }
    /// The keys and values of the image's metadata that come after the key `start`.
    pub(crate) async fn metadata_after(
        &self,
        start: &str,
    ) -> Result<Vec<(String, String)>, Failure> {
        let page = |after: &str, max| header::list_metadata(after.max(start), max);
        list_all(&self.pool, &self.header(), page, |(key, _)| key).await
    }

    /// The snapshot with this ID, of any kind.
    pub fn snapshot(&self, id: SnapId) -> Option<&Snapshot> {
        self.snapshots.iter().find(|snapshot| snapshot.info.id == id)
    }
    /// The user's snapshot with this name.
    pub fn snapshot_named(&self, name: &str) -> Option<&Snapshot> {
        let is_it =
            |snapshot: &&Snapshot| snapshot.info.kind == Kind::User && snapshot.info.name == name;
        self.snapshots.iter().find(is_it)
    }
    /// Fails if the removal of the state `at` has begun. Its objects are then missing, and a client without a watch is not
    /// notified, so a copy calls this after its last read.
    pub async fn check_present(&self, at: SnapId) -> Result<(), OpenError> {
        if at != SnapId::HEAD {
            let info = found(self.pool.ask(&self.header(), snapshots::get(at)).await)?;
            let kept = info.filter(|info| !info.is_left_over());
            return kept.map(drop).ok_or(OpenError::NoSuchSnapshot);
        }
        // A removal deletes the header before the entry. Not every key may read the trash.
        let entry = self.pool.ask(directory::TRASH, directory::get_trash(&self.id)).await;
        if entry.is_ok_and(|entry| entry.state == directory::trash_state::REMOVING) {
            return Err(OpenError::NoSuchImage);
        }
        let ops = vec![Op::stat(), header::peek_metadata(DISCARDED)];
        let reply = found(self.pool.read(&self.header(), ops).await)?;
        let marks = reply.ok_or(OpenError::NoSuchImage)?.output(1).to_bytes();
        let marks = BTreeMap::<Bytes, Bytes>::from_slice(&marks).map_err(|_| Failure::BadReply)?;
        if marks.is_empty() { Ok(()) } else { Err(OpenError::NoSuchImage) }
    }

    /// Reads the header again, at the same snapshot.
    pub async fn refresh(&mut self) -> Result<(), OpenError> {
        let at = At::SnapshotId(self.at);
        *self = read(self.pool.clone(), self.name.clone(), self.id.clone(), at).await?;
        Ok(())
    }
}

/// How many data objects an image with this size and layout has at most. The last object set is
/// complete, unless the image ends in its first stripe.
pub fn object_count(size: u64, order: u8, stripe: Stripe) -> u64 {
    let object = 1u64 << order;
    let set = object.saturating_mul(stripe.count);
    let in_last_set = (size % set).div_ceil(stripe.unit).min(stripe.count);
    (size / set).saturating_mul(stripe.count).saturating_add(in_last_set)
}

/// Looks up the ID of an image.
pub async fn find<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<String, OpenError> {
    let asked = pool.ask(&directory::id_object(name), directory::get_id()).await;
    if let Some(id) = found(asked)? {
        return Ok(id);
    }
    let old = pool.read(&format!("{name}.rbd"), vec![messenger::messages::Op::stat()]).await;
    Err(if found(old)?.is_some() { OpenError::OldFormat } else { OpenError::NoSuchImage })
}

/// Reads the header of an image, with its snapshots.
pub async fn open<C: Cluster>(
    pool: &Pool<C>,
    image: ImageRef<'_>,
    at: At<'_>,
) -> Result<Image<C>, OpenError> {
    let (name, id) = match image {
        ImageRef::Name(name) => (name.to_owned(), find(pool, name).await?),
        ImageRef::Id(id) => {
            let name = pool.ask(directory::DIRECTORY, directory::name_of_id(id)).await;
            (found(name)?.unwrap_or_default(), id.to_owned())
        }
    };
    read(pool.clone(), name, id, at).await
}

/// A snapshot may be removed while the header is read, which takes another attempt.
const ATTEMPTS: u32 = 10;
/// The number of snapshots that one request reads.
const SNAPSHOTS_PER_REQUEST: usize = 64;

async fn read<C: Cluster>(
    pool: Pool<C>,
    name: String,
    id: String,
    at: At<'_>,
) -> Result<Image<C>, OpenError> {
    for _ in 0..ATTEMPTS {
        let mut image = read_header(pool.clone(), name.clone(), id.clone()).await?;
        let ids = image
            .context
            .snaps
            .chunks(SNAPSHOTS_PER_REQUEST)
            .map(|ids| read_snapshots(&image, ids));
        let Some(snapshots) = found(try_join_all(ids).await)? else { continue };
        image.snapshots = snapshots.concat();
        if image.has(features::MIGRATING) {
            Box::pin(super::migration::read_record(&mut image)).await?;
        }
        return select(image, at);
    }
    Err(Failure::TimedOut.into())
}

async fn read_header<C: Cluster>(
    pool: Pool<C>,
    name: String,
    id: String,
) -> Result<Image<C>, OpenError> {
    let object = header_object(&id);
    let (size, features) = (header::get_size(SnapId::HEAD), header::get_features(true));
    let (flags, operations) = (header::get_flags(SnapId::HEAD), header::get_operations());
    let (prefix, data_pool) = (header::get_object_prefix(), header::get_data_pool());
    let (context, parent) = (snapshots::get_context(), clones::get_parent());
    let overlap = clones::get_overlap(SnapId::HEAD);
    let ops = [&size.op, &features.op, &flags.op, &operations.op, &prefix.op, &data_pool.op];
    let ops = ops.into_iter().chain([&context.op, &parent.op, &overlap.op]);
    let reply = pool.read(&object, ops.cloned().collect()).await;
    let reply = found(reply)?.ok_or(OpenError::NoSuchImage)?;
    let ((order, size), (features, _)) = (size.answer(&reply, 0)?, features.answer(&reply, 1)?);
    let data_pool = match data_pool.answer(&reply, 5)? {
        header::NO_POOL => pool.id,
        id => id,
    };
    let stripe = match features & features::STRIPING {
        0 => (1 << order.min(63), 1),
        _ => pool.ask(&object, header::get_stripe()).await?,
    };
    let stripe = Stripe { unit: stripe.0, count: stripe.1 };
    check(order, stripe, data_pool)?;
    let (parent, overlap) = (parent.answer(&reply, 7)?, overlap.answer(&reply, 8)?);
    Ok(Image {
        data: Pool { id: data_pool, ..pool.clone() },
        pool,
        name,
        id,
        at: SnapId::HEAD,
        size,
        order,
        stripe,
        features,
        flags: flags.answer(&reply, 2)?,
        operations: operations.answer(&reply, 3)?,
        object_prefix: prefix.answer(&reply, 4)?,
        context: context.answer(&reply, 6)?,
        snapshots: Vec::new(),
        // An image without a parent overlap may have snapshots with one.
        parent: parent.exists().then(|| Parent { image: parent, overlap: overlap.unwrap_or(0) }),
        migration: None,
    })
}

/// Refuses a layout with which offsets cannot be calculated.
fn check(order: u8, stripe: Stripe, data_pool: PoolId) -> Result<(), Failure> {
    const ORDER_MAX: u8 = 62;
    let is_right = order <= ORDER_MAX
        && stripe.unit > 0
        && stripe.count > 0
        && (1u64 << order).is_multiple_of(stripe.unit)
        && (1u64 << order).checked_mul(stripe.count).is_some()
        && data_pool.0 >= 0;
    if is_right { Ok(()) } else { Err(Failure::BadReply) }
}

async fn read_snapshots<C: Cluster>(
    image: &Image<C>,
    ids: &[u64],
) -> Result<Vec<Snapshot>, Failure> {
    let calls = ids.iter().copied().map(SnapId).map(|id| {
        (
            snapshots::get(id),
            snapshots::get_protection(id),
            header::get_flags(id),
            clones::get_overlap(id),
        )
    });
    let ops = calls.clone().flat_map(|(info, protection, flags, overlap)| {
        [info.op, protection.op, flags.op, overlap.op]
    });
    let reply = image.pool.read(&image.header(), ops.collect()).await?;
    let snapshots =
        calls.zip((0..).step_by(4)).map(|((info, protection, flags, overlap), first)| {
            Ok(Snapshot {
                info: info.answer(&reply, first)?,
                protection: protection.answer(&reply, first + 1)?,
                flags: flags.answer(&reply, first + 2)?,
                overlap: overlap.answer(&reply, first + 3)?,
            })
        });
    snapshots.collect()
}

fn select<C: Cluster>(mut image: Image<C>, at: At<'_>) -> Result<Image<C>, OpenError> {
    let snapshot = match at {
        At::Head | At::SnapshotId(SnapId::HEAD) => None,
        At::Snapshot(name) => Some(image.snapshot_named(name)),
        At::SnapshotId(id) => Some(image.snapshot(id)),
    };
    let overlap = if let Some(snapshot) = snapshot {
        let Snapshot { info, flags, overlap, .. } =
            snapshot.ok_or(OpenError::NoSuchSnapshot)?.clone();
        (image.at, image.size, image.flags) = (info.id, info.size, flags);
        overlap.unwrap_or(0)
    } else {
        image.parent.as_ref().map_or(0, |parent| parent.overlap)
    };
    image.parent = image.parent.filter(|_| overlap > 0).map(|parent| Parent { overlap, ..parent });
    Ok(image)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_of_an_image_are_counted() {
        let count = |size, unit, count| object_count(size, 12, Stripe { unit, count });
        let plain = [0, 1, 4096, 4097].map(|size| count(size, 4096, 1));
        assert_eq!(plain, [0, 1, 1, 2]);
        // A set is 3 objects of 4 units each.
        let striped = [1, 1024, 1025, 3072, 3073, 12288, 12289].map(|size| count(size, 1024, 3));
        assert_eq!(striped, [1, 1, 2, 3, 3, 3, 4]);
    }
}
