//! Coordination with the other clients of an image, for programs that change it with requests of their own.

pub use crate::lock::owner::blocklist;
pub use crate::notify::{changed, watchers};

use crate::calls::features;
use crate::calls::lock::{self, Kind, NAME};
use crate::io::{Disk, with_disk};
use crate::{Cluster, Error, Image, ImageRef, support};
use messenger::messages::Op;

/// Runs `work` under the image's exclusive lock, if it has that feature, and then notifies the other clients of a changed
/// header. Fails with [`Error::ChangedMeanwhile`] if the size, the features or the snapshots differ from those of `image`.
pub async fn locked<C: Cluster, T>(
    image: &Image<C>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    support::check_maintenance(image)?;
    let result = if image.has(features::EXCLUSIVE_LOCK) {
        with_disk(&image.pool, ImageRef::Id(&image.id), async |disk: &Disk<C>| {
            disk.locked(async |now: &Image<C>| {
                let facts = |image: &Image<C>| (image.size, image.features, image.context.clone());
                if facts(now) != facts(image) { Err(Error::ChangedMeanwhile) } else { work.await }
            })
            .await
        })
        .await
    } else {
        work.await
    };
    changed(image).await?;
    result
}

/// The operation that puts a user's lock on a header. Clients with the same tag in `shared` may hold it together.
pub fn lock_op(name: &str, shared: Option<&str>) -> Op {
    let kind = if shared.is_some() { Kind::Shared } else { Kind::Exclusive };
    lock::lock(NAME, kind, name, shared.unwrap_or(""), "")
}
