//! Gives the source of a migration that is aborted all that was written to its target.

use super::target::copy_settings;
use crate::compiled::{Image, OpenDisk};
use crate::diff::{Change, Diff, Kind, READS};
use crate::notify::messages::Operation;
use crate::operations::attend_and_close;
use crate::{At, Error, ImageRef, IoError, Progress};
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use std::pin::pin;

/// The target must be read-only.
pub async fn run(source: &Image, target: &Image, progress: Progress<'_>) -> Result<(), Error> {
    let from = OpenDisk::open_read_only(&target.pool, ImageRef::Id(&target.id), At::Head).await?;
    let to = OpenDisk::open_known(source.clone()).await?;
    let work = async {
        if source.size != target.size {
            let resize = Operation::Resize { size: target.size, may_shrink: true };
            to.perform(&resize, &|_, _| ()).await?;
        }

        let mut ranges = changes(target).await?;
        ranges.retain(|change| change.kind != Kind::Parent);
        if target.incomplete().is_none() {
            // A discard may have removed an object since the execution.
            ranges.extend(changes(&to.0.header.layers().await?[0]).await?);
        }
        let pieces = Vec::from_iter(ranges.into_iter().flat_map(Change::pieces));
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

/// The ranges that have an object, or that show another image.
async fn changes(image: &Image) -> Result<Vec<Change>, Error> {
    let diff = Diff { image, from: None, whole_objects: true };
    Ok(diff.changes().await?.try_concat().await?)
}

async fn copy(from: &OpenDisk, to: &OpenDisk, piece: Change) -> Result<(), IoError> {
    let Change { offset, len, .. } = piece;
    let data = from.read_into(offset, len, None).await?;
    if data == to.read_into(offset, len, None).await? {
        return Ok(());
    }
    if types::is_zero(&data) { to.discard(offset, len).await } else { to.write(offset, data).await }
}
