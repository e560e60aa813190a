//! Deep copies of images. Each snapshot is written as its difference from the one before, so the
//! copy's snapshots share data as the source's do.

use crate::calls::header;
use crate::calls::snapshots::{Kind as SnapshotKind, Protection};
use crate::diff::{Change, Diff, Kind, READS};
use crate::io::{Disk, IoError, with_disk};
use crate::{At, Cluster, Error, Image, ImageRef, Pool, Progress, parent, resize, snapshot};
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::pin::pin;
use types::SnapId;

/// Copies `source` into the new, empty image `id`, with its metadata and its user snapshots up to
/// the one at which it is open. The copy of a clone has no parent. `progress` counts the bytes of
/// all snapshots and the head.
pub async fn deep<C: Cluster>(
    source: &Image<C>,
    pool: &Pool<C>,
    id: &str,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let snapshots = source.snapshots.iter().map(|snapshot| &snapshot.info);
    let wanted = snapshots.filter(|info| info.kind == SnapshotKind::User && info.id < source.at);
    let mut states: Vec<(SnapId, u64)> = wanted.map(|info| (info.id, info.size)).collect();
    states.push((source.at, source.size));
    states.sort_unstable();
    let (mut done, all) = (0, states.iter().map(|(_, size)| size).sum());
    let copy_states = async |disk: &Disk<C>| {
        let mut before = None;
        for (at, size) in states {
            let state =
                Disk::open_read_only(&source.pool, ImageRef::Id(&source.id), At::SnapshotId(at))
                    .await?;
            let image = state.image().await?;
            state.check_copyable().await?;
            if disk.size().await? != image.size {
                resize::resize_on(disk, image.size, true).await?;
            }
            advance(disk, before.as_deref(), &state, &|at, _| progress(done + at, all)).await?;
            if let Some(taken) = source.snapshot(at) {
                snapshot::create_on(disk, &taken.info.name).await?;
                if taken.protection == Protection::Protected {
                    snapshot::protect(&*disk.image().await?, &taken.info.name).await?;
                }
            }
            done += size;
            before = Some(image);
        }
        Ok::<_, Error>(())
    };
    with_disk(pool, ImageRef::Id(id), copy_states).await?;
    // Last, as they may limit the rate of writes.
    let metadata = parent::inherited_metadata(source).await?;
    Ok(pool.write(&crate::image::header_object(id), vec![header::set_metadata(&metadata)]).await?)
}

/// Makes `target`, which shows `before`, show `source`.
async fn advance<C: Cluster>(
    target: &Disk<C>,
    before: Option<&Image<C>>,
    source: &Disk<C>,
    progress: Progress<'_>,
) -> Result<(), IoError> {
    let state = &*source.image().await?;
    let diff = Diff { image: state, from: before.map(|image| image.at), whole_objects: false };
    // A clone's objects do not tell where it has ceased to show its parent: all of it is compared.
    let compares = before.is_some_and(|image| image.below().is_some());
    let changes = match compares {
        true => {
            stream::iter([Ok(vec![Change { offset: 0, len: state.size, kind: Kind::Written }])])
                .left_stream()
        }
        false => diff.changes().await?.right_stream(),
    };
    let copy = async |Change { offset, len, kind }| {
        let data =
            if kind == Kind::Discarded { Bytes::new() } else { source.read(offset, len).await? };
        let is_zero = types::is_zero(&data);
        progress(offset + len, state.size);
        if is_zero && before.is_none() || compares && data == target.read(offset, len).await? {
            return Ok(());
        }
        if is_zero { target.discard(offset, len).await } else { target.write(offset, data).await }
    };
    let pieces = changes.map_ok(|changes| {
        stream::iter(changes.into_iter().flat_map(Change::pieces).map(Ok::<_, objecter::Failure>))
    });
    let mut batches = pin!(pieces.try_flatten().try_chunks(READS));
    while let Some(batch) = batches.try_next().await.map_err(|failed| failed.1)? {
        // All of them, also after an error: a change has to be awaited to its end.
        join_all(batch.into_iter().map(&copy))
            .await
            .into_iter()
            .collect::<Result<(), IoError>>()?;
    }
    diff.check_present().await
}
