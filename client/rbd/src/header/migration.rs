//! Finds the data of an ancestor that librbd migrates.
//!
//! `rbd migration prepare` attaches an image's clones to the target, which is still empty. The
//! source is read-only, and keeps its snapshots until the commit. So it stands in for the target
//! until all is copied.

use super::image::{self, At, Image, ImageRef};
use crate::calls::clones::ParentImage;
use crate::calls::features::MIGRATING;
use crate::calls::migration;
use crate::{Cluster, IoError, OpenError, Pool};
use objecter::Failure;
use rbd_format::migration::end;
use types::errno::{EINVAL, ENOENT};

/// A migration may be executed, and then committed, between two requests.
const ATTEMPTS: u32 = 3;

/// Opens the snapshot `parent`, or the one that has its data.
pub async fn open_ancestor<C: Cluster>(
    cluster: &C,
    parent: &ParentImage,
) -> Result<Image<C>, IoError> {
    for _ in 0..ATTEMPTS {
        let named = open(cluster, parent).await?;
        if !named.has(MIGRATING) {
            return Ok(named);
        }
        if let Some(mut holder) = holder_of(named).await? {
            holder.features &= !MIGRATING;
            return Ok(holder);
        }
    }
    Err(IoError::Features(MIGRATING))
}

async fn open<C: Cluster>(cluster: &C, it: &ParentImage) -> Result<Image<C>, OpenError> {
    let pool = Pool::new(cluster.clone(), it.pool, &it.namespace);
    image::open(&pool, ImageRef::Id(&it.id), At::SnapshotId(it.snapshot)).await
}

/// The snapshot with all data of a migrating one. Returns `None` if the migration has moved on.
async fn holder_of<C: Cluster>(mut named: Image<C>) -> Result<Option<Image<C>>, IoError> {
    let migration = match named.pool.ask(&named.header(), migration::get()).await {
        Err(Failure::Errno(EINVAL | ENOENT)) => return Ok(None),
        migration => migration?,
    };
    if migration.end == end::SOURCE {
        return Ok(Some(named));
    }
    if migration.is_executed() {
        // The header may be from before that.
        named.refresh().await?;
        return Ok(Some(named));
    }

    let source = migration.source_of(named.at).ok_or(IoError::Features(MIGRATING))?;
    match open(&named.pool.cluster, &source).await {
        Err(OpenError::NoSuchImage | OpenError::NoSuchSnapshot) => Ok(None),
        Ok(source) if source.snapshot(source.at).is_none_or(|it| it.info.is_left_over()) => {
            Ok(None)
        }
        source => Ok(Some(source?)),
    }
}
