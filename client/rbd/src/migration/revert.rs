//! Gives the source of a migration that is aborted all that was written to its target.

use super::target::copy_settings;
use crate::calls::migration::Migration;
use crate::calls::snapshots::{self, Kind as SnapshotKind, Protection};
use crate::census::{Census, Wanted};
use crate::compiled::{Image, OpenDisk};
use crate::diff::{Change, Diff, Kind, READS};
use crate::header::image::Snapshot;
use crate::notify::messages::Operation;
use crate::operations::{self, attend_and_close, detach_child};
use crate::{At, Error, ImageRef, IoError, Progress};
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use std::pin::pin;
use types::SnapId;

/// The target must be read-only.
pub async fn run(source: &Image, target: &Image, progress: Progress<'_>) -> Result<(), Error> {
    let from = OpenDisk::open_read_only(&target.pool, ImageRef::Id(&target.id), At::Head).await?;
    let to = OpenDisk::open_known(source.clone()).await?;
    let work = async {
        if source.size != target.size {
            let resize = Operation::Resize { size: target.size, may_shrink: true };
            to.perform(&resize, &|_, _| ()).await?;
        }

        let pieces = differing(&to.0.header.layers().await?[0], target).await?;
        for (done, batch) in (0..).step_by(READS).zip(pieces.chunks(READS)) {
            let copies = batch.iter().map(|piece| copy(&from, &to, *piece));
            // All of them, also after an error: a change has to be awaited to its end.
            join_all(copies).await.into_iter().collect::<Result<(), IoError>>()?;
            progress(done, pieces.len() as u64);
        }
        copy_settings(target, source).await
    };
    attend_and_close(to.attend(), pin!(work), to.close()).await
}

/// Gives the source's snapshots the names and the protection of their copies. Returns those whose
/// copies were removed.
pub async fn label_snapshots(
    source: &mut Image,
    target: &Image,
    record: &Migration,
) -> Result<Vec<SnapId>, Error> {
    source.refresh().await?;
    let (mut removed, mut first, mut second) = (Vec::new(), Vec::new(), Vec::new());
    for Snapshot { info, protection, .. } in &source.snapshots {
        let copy = record.copy_of(info.id).and_then(|id| target.snapshot(id));
        let copy = copy.filter(|copy| !matches!(copy.info.kind, SnapshotKind::Trash { .. }));
        removed.extend(copy.is_none().then_some(info.id));

        let wanted = copy.map_or(Protection::None, |copy| copy.protection);
        if wanted != *protection {
            first.push(snapshots::set_protection(info.id, wanted));
        }
        // Two snapshots may have swapped their names.
        let (name, interim) =
            (copy.map(|copy| &copy.info.name), format!(".aborting.{}", info.id.0));
        if info.kind == SnapshotKind::User && name != Some(&info.name) {
            first.extend((info.name != interim).then(|| snapshots::rename(info.id, &interim)));
            second.extend(name.map(|name| snapshots::rename(info.id, name)));
        }
    }

    for op in first.into_iter().chain(second) {
        source.pool.write_when_full(&source.header(), vec![op]).await?;
    }
    source.refresh().await?;
    Ok(removed)
}

/// One that has clones stays hidden until they are gone, as its copy did.
pub async fn remove_snapshots(source: &mut Image, ids: &[SnapId]) -> Result<(), Error> {
    for id in ids {
        source.refresh().await?;
        if let Some(Snapshot { info, .. }) = source.snapshot(*id) {
            operations::snapshots::remove(source, &info.name, &info.kind, detach_child).await?;
        }
    }
    Ok(())
}

/// The pieces in which either image may have data, unless the target shows the source there. No
/// diff lists an object that a discard has emptied or removed, so the source's data count too.
async fn differing(source: &Image, target: &Image) -> Result<Vec<Change>, Error> {
    let (mut shown, own): (Vec<Change>, Vec<Change>) =
        changes(target).await?.into_iter().partition(|change| change.kind == Kind::Parent);
    if target.incomplete().is_none() {
        shown.clear();
    }
    shown.sort_by_key(|change| change.offset);
    shown.dedup_by(|next, last| {
        let is_adjacent = last.offset + last.len == next.offset;
        last.len += if is_adjacent { next.len } else { 0 };
        is_adjacent
    });

    let is_shown = |piece: &Change| {
        let before = &shown[..shown.partition_point(|it| it.offset <= piece.offset)];
        before.last().is_some_and(|it| piece.offset + piece.len <= it.offset + it.len)
    };
    let all = own.into_iter().chain(changes(source).await?).flat_map(Change::pieces);
    Ok(all.filter(|piece| !is_shown(piece)).collect())
}

/// The ranges that have an object, or that show another image.
async fn changes(image: &Image) -> Result<Vec<Change>, Error> {
    let diff = Diff { image, from: None, whole_objects: true };
    // An object map may be wrong, and a listing is not.
    Ok(match Census::take(&[image], Wanted::All).await?.of(image) {
        Some(listed) => diff.changes_among(listed).try_concat().await?,
        None => diff.changes().await?.try_concat().await?,
    })
}

async fn copy(from: &OpenDisk, to: &OpenDisk, piece: Change) -> Result<(), IoError> {
    let Change { offset, len, .. } = piece;
    let data = from.read_into(offset, len, None).await?;
    if data == to.read_into(offset, len, None).await? {
        return Ok(());
    }
    if types::is_zero(&data) { to.discard(offset, len).await } else { to.write(offset, data).await }
}
