//! Growing and shrinking an image.

use crate::erased::AnyCluster;
use crate::io::Disk;
use crate::notify::messages::Operation;
use crate::operations::resize::check;
use crate::{Cluster, Error, Image, Progress, compiled};

/// Sets the size of an image. Shrinking removes data, and is refused without `may_shrink`.
pub async fn resize<C: Cluster>(
    image: &Image<C>,
    size: u64,
    may_shrink: bool,
    progress: Progress<'_>,
) -> Result<(), Error> {
    check(image, size, may_shrink)?;
    compiled::perform(&AnyCluster::image(image), Operation::Resize { size, may_shrink }, progress)
        .await
        .map(drop)
}

/// As [`resize`], on an open image.
pub async fn resize_on<C: Cluster>(
    disk: &Disk<C>,
    size: u64,
    may_shrink: bool,
) -> Result<(), Error> {
    check(&*disk.image().await?, size, may_shrink)?;
    compiled::perform_on(&disk.open, &Operation::Resize { size, may_shrink }).await.map(drop)
}
