//! The commands that move an image to another pool, layout or name while it is in use.
//! docs/design/0010-images.md#migration
//!
//! [`prepare`] puts an empty *target* in the place of the *source*. [`Step::Execute`] copies the
//! data, and [`Step::Commit`] removes the source. Each can be repeated after an interruption.

mod dependents;
mod pair;
mod prepare;
mod revert;
mod steps;
mod target;

use crate::compiled::{self, boxed};
use crate::create::Options;
use crate::erased::AnyCluster;
pub use crate::error::MigrationError;
use crate::{Cluster, Error, Pool, Progress};
use futures_util::future::LocalBoxFuture;
use types::PoolId;

/// The image that a source is to become.
#[derive(Debug)]
pub struct Target<'a, C> {
    /// Its pool and namespace.
    pub pool: &'a Pool<C>,
    /// It may be the source's.
    pub name: &'a str,
    /// Its layout and features. Its size is the source's.
    pub options: &'a Options,
    /// A clone's target gets the parent's data, and no parent.
    pub flatten: bool,
}

/// What follows [`prepare`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Copies all data to the target.
    Execute,
    /// Removes the source of an executed migration.
    Commit,
    /// Copies the target's changes back, and removes it. No client may have it open.
    Abort,
    /// The same, but gives up all that was written to the target, whose pools may be gone.
    ForcedAbort,
}

/// Makes `target` take the place of the image `name`. The disks that have it open follow, and so do
/// its clones and its group.
pub async fn prepare<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    target: Target<'_, C>,
) -> Result<(), Error> {
    let Target { pool: target_pool, name: target_name, options, flatten } = target;
    let target =
        Target { pool: &AnyCluster::pool(target_pool), name: target_name, options, flatten };
    prepare_erased(&AnyCluster::pool(pool), name, target).await
}

/// Where an image of a migration is.
#[derive(Debug)]
pub struct Location {
    /// The ID of its pool.
    pub pool: PoolId,
    /// Its namespace.
    pub namespace: String,
    /// Its name, which a source keeps in the trash.
    pub name: String,
}

/// The two images of a migration.
#[derive(Debug)]
pub struct Ends {
    /// The image that moves.
    pub source: Location,
    /// The image that takes its place.
    pub target: Location,
}

/// Finds the migration whose target or source is named `name`, unless its source is gone.
pub async fn ends<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<Option<Ends>, Error> {
    find_ends(&AnyCluster::pool(pool), name).await
}

/// Takes a step of the migration whose target or source is named `name`.
pub async fn proceed<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    step: Step,
    progress: Progress<'_>,
) -> Result<(), Error> {
    take_step(&AnyCluster::pool(pool), name, step, progress).await
}

boxed! {
    fn prepare_erased(source: &'a compiled::Pool, name: &'a str, target: Target<'a, AnyCluster>)
        -> Result<(), Error> = prepare::run(source, name, target);
    fn find_ends(pool: &'a compiled::Pool, name: &'a str) -> Result<Option<Ends>, Error>
        = pair::ends(pool, name);
    fn take_step(pool: &'a compiled::Pool, name: &'a str, step: Step, progress: Progress<'a>)
        -> Result<(), Error> = steps::run(pool, name, step, progress);
}
