//! Creates the target of a migration with the snapshots of its source, and without data or a name.

use super::Target;
use crate::calls::clones::{self, CHILDREN, Child, ParentImage};
use crate::calls::features::{self, operation};
use crate::calls::migration::{self, Migration, end, state};
use crate::calls::snapshots::{self, Protection};
use crate::calls::{header, object_map};
use crate::compiled::{Image, Pool};
use crate::create::{Options, create_header};
use crate::erased::AnyCluster;
use crate::header::image::{Snapshot, header_object};
use crate::operations::clones::attached_parent;
use crate::operations::snapshots::create_of_kind;
use crate::{At, Error, ImageRef, open, parent, schedule};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::SnapId;

/// A record that names the image `id`, in the state preparing.
pub fn record(end: u8, pool: &Pool, name: &str, id: &str) -> Migration {
    Migration {
        end,
        pool: pool.id,
        namespace: pool.namespace.clone(),
        name: name.into(),
        id: id.into(),
        snapshots: BTreeMap::new(),
        overlap: 0,
        flatten: false,
        mirroring: false,
        state: state::PREPARING,
        description: Bytes::new(),
        mirror_mode: 0,
        source: Bytes::new(),
    }
}

/// The parent that the target keeps. If only some states of the source show one, it is flattened.
pub async fn kept_parent(source: &Image, flatten: bool) -> Result<Option<ParentImage>, Error> {
    let shows_parent = |snapshot: &Snapshot| snapshot.overlap.is_some_and(|overlap| overlap > 0);
    let is_kept = !flatten && source.parent.is_some() && source.snapshots.iter().all(shows_parent);
    Ok(if is_kept { attached_parent(source).await? } else { None })
}

pub async fn create(
    source: &Image,
    target: &Target<'_, AnyCluster>,
    id: &str,
    parent: Option<&ParentImage>,
) -> Result<(), Error> {
    let pool = target.pool;
    create_header(pool, id, &Options { size: 0, ..target.options.clone() }).await?;
    let mut image = open(pool, ImageRef::Id(id), At::Head).await?;

    let mut copies = BTreeMap::new();
    for Snapshot { info, overlap, protection, .. } in source.snapshots.iter().rev() {
        reshape(&mut image, info.size, parent.zip(*overlap)).await?;
        let copy = create_of_kind(&image, &info.name, &info.kind).await?;
        if *protection != Protection::None {
            let op = snapshots::set_protection(copy, Protection::Protected);
            pool.write(&image.header(), vec![op]).await?;
        }
        copies.insert(info.id.0, copy.0);
    }
    let overlap = source.parent.as_ref().map(|parent| parent.overlap);
    reshape(&mut image, source.size, parent.zip(overlap)).await?;
    if let Some(parent) = parent {
        register(source, &image, parent).await?;
    }

    copy_settings(source, &image).await?;
    let record = Migration {
        snapshots: copies,
        overlap: source.size,
        flatten: parent.is_none(),
        ..record(end::TARGET, &source.pool, &source.name, &source.id)
    };
    Ok(pool.write(&image.header(), vec![migration::set(&record)]).await?)
}

/// Sets the size of an image without data, and its parent with the overlap.
async fn reshape(
    image: &mut Image,
    size: u64,
    parent: Option<(&ParentImage, u64)>,
) -> Result<(), Error> {
    if image.has(features::OBJECT_MAP) && image.size != size {
        let op = object_map::resize(image.object_count(size), object_map::State::Absent);
        image.pool.write(&object_map::object(&image.id, SnapId::HEAD), vec![op]).await?;
    }
    // Each is a message of its own, because a class does not see earlier changes of the same one.
    let attach = parent.map(|(parent, overlap)| clones::replace_parent(parent, overlap));
    for op in (image.size != size).then(|| header::set_size(size)).into_iter().chain(attach) {
        image.pool.write(&image.header(), vec![op]).await?;
    }
    image.size = size;
    Ok(())
}

/// Lists the target as a clone of `parent`, in the format of the source.
async fn register(source: &Image, target: &Image, parent: &ParentImage) -> Result<(), Error> {
    let pool = &target.pool;
    if source.operations & operation::CLONE_CHILD == 0 {
        return Ok(pool.write(CHILDREN, vec![clones::add_old_child(parent, &target.id)]).await?);
    }

    let op = header::set_operations(operation::CLONE_CHILD, operation::CLONE_CHILD);
    pool.write(&target.header(), vec![op]).await?;
    let child = Child { pool: pool.id, namespace: pool.namespace.clone(), id: target.id.clone() };
    let of_parent = Pool::new(pool.cluster.clone(), parent.pool, &parent.namespace);
    let op = clones::attach_child(parent.snapshot, &child);
    Ok(of_parent.write(&header_object(&parent.id), vec![op]).await?)
}

/// Users' metadata, and the marks by which a schedule knows its snapshots.
async fn moving_metadata(image: &Image) -> Result<BTreeMap<String, String>, Error> {
    let moves = |key: &str| parent::is_inherited(key) || key.starts_with(schedule::MARK_PREFIX);
    Ok(parent::metadata(image).await?.into_iter().filter(|(key, _)| moves(key)).collect())
}

/// Gives an image the metadata and the limit of snapshots of another.
pub async fn copy_settings(from: &Image, to: &Image) -> Result<(), Error> {
    let metadata = moving_metadata(from).await?;
    let limit = from.pool.ask(&from.header(), snapshots::get_limit()).await?;

    let old = moving_metadata(to).await?.into_keys();
    let removals = old.filter(|key| !metadata.contains_key(key));
    let mut ops = Vec::from_iter(removals.map(|key| header::remove_metadata(&key)));
    ops.extend([header::set_metadata(&metadata), snapshots::set_limit(limit)]);
    Ok(to.pool.write_when_full(&to.header(), ops).await?)
}
