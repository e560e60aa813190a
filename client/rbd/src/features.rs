//! The features of an image, as bits. Some can be enabled and disabled on an existing image.

pub use crate::calls::features::*;
use crate::erased::AnyCluster;
use crate::notify::messages::Operation;
pub use crate::operations::features::check_needs;
use crate::operations::features::{check_disable, check_enable, check_unmapped};
use crate::{Cluster, Error, Image, Progress, compiled};

/// Enables the features in `added`. A new object map is flagged as invalid until
/// [`rebuild_object_map`]. Both this and [`disable`] fail with [`Error::HasWatchers`] if the kernel
/// has mapped the image.
pub async fn enable<C: Cluster>(image: &Image<C>, added: u64) -> Result<(), Error> {
    let operation = Operation::Features { bits: check_enable(image, added)?, enable: true };
    check_unmapped(image, added).await?;
    compiled::perform(&AnyCluster::image(image), operation, &|_, _| ()).await.map(drop)
}

/// Disables the features in `removed`. Fails with [`Error::FeatureNeeded`] if one that stays
/// depends on them.
pub async fn disable<C: Cluster>(image: &Image<C>, removed: u64) -> Result<(), Error> {
    let operation = Operation::Features { bits: check_disable(image, removed)?, enable: false };
    check_unmapped(image, removed).await?;
    compiled::perform(&AnyCluster::image(image), operation, &|_, _| ()).await.map(drop)
}

/// Makes the object map of the image valid. Those of its snapshots stay as they are.
pub async fn rebuild_object_map<C: Cluster>(
    image: &Image<C>,
    progress: Progress<'_>,
) -> Result<(), Error> {
    compiled::perform(&AnyCluster::image(image), Operation::RebuildObjectMap, progress)
        .await
        .map(drop)
}
