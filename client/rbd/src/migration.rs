//! The commands that move an image to another pool, layout or name while it is in use.
//! docs/design/0010-images.md#migration
//!
//! [`prepare`] puts an empty *target* in the place of the *source*. [`Step::Execute`] copies the
//! data, and [`Step::Commit`] removes the source. Each can be repeated after an interruption.

mod dependents;
pub(crate) mod pair;
pub(crate) mod prepare;
mod revert;
pub(crate) mod steps;
mod target;

use crate::calls::migration::state;
use crate::create::Options;
use crate::erased::AnyCluster;
use crate::{Cluster, Error, Pool, Progress, compiled};
use objecter::Failure;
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
}

/// Why a step of a migration is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MigrationError {
    /// The image is neither a source nor a target.
    #[error("the image is not being migrated")]
    NotMigrating,
    /// The migration's [`state`] does not allow the step.
    #[error("the migration is {}; {}", state::name(*.0), advice_in(*.0))]
    State(u8),
    /// This client has the image open, and would go on using the source.
    #[error(
        "client.{0} has the image open and does not answer that it can follow, as only Kermes's client can; stop it first"
    )]
    CannotFollow(u64),
    /// A client has a descendant of the image open, and would go on reading the image that goes.
    #[error(
        "client.{client} has the clone {clone} open and cannot follow its ancestor, as only Kermes's client can; stop it first"
    )]
    CloneCannotFollow {
        /// Its global ID.
        client: u64,
        /// The descendant's name.
        clone: String,
    },
    /// An abort could not give the source its name back.
    #[error("another image has the source's name {0}; rename that first")]
    NameTaken(String),
    /// The key of this client, which has the image or a clone open, does not open the target.
    #[error("client.{client} uses the image, and cannot use the target: {failure}")]
    Denied {
        /// Its global ID.
        client: u64,
        /// What its request has got.
        failure: Failure,
    },
    /// Without the exclusive lock, nothing keeps an open image's writes from the source.
    #[error(
        "an image that is open can move only with the feature exclusive-lock; `feature enable` adds it"
    )]
    NeedsLock,
    /// The target cannot have this snapshot.
    #[error("the snapshot {0} belongs to mirroring, or was removed and is kept for its clones")]
    ForeignSnapshot(String),
    /// An abort would remove this snapshot, which only the target has.
    #[error("the snapshot {0} is newer than the migration; remove it first")]
    NewerSnapshot(String),
    /// The clone with this ID would show the parent's data again.
    #[error("only snapshots of the clone with the ID {0} still show the image; remove those first")]
    DetachedClone(String),
    /// A group and its images share a namespace.
    #[error("an image of a group cannot move to another namespace")]
    LeavesGroup,
}

impl MigrationError {
    /// The errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::NotMigrating | Self::LeavesGroup => 22,
            Self::Denied { .. } => 13,
            _ => 16,
        }
    }
}

fn advice_in(state: u8) -> &'static str {
    match state {
        state::PREPARED | state::EXECUTING => "`migration execute` comes next",
        state::EXECUTED => "`migration commit` comes next",
        _ => "`migration abort` ends it",
    }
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
    compiled::prepare_migration(&AnyCluster::pool(pool), name, target).await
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
    compiled::migration_ends(&AnyCluster::pool(pool), name).await
}

/// Takes a step of the migration whose target or source is named `name`.
pub async fn proceed<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    step: Step,
    progress: Progress<'_>,
) -> Result<(), Error> {
    compiled::continue_migration(&AnyCluster::pool(pool), name, step, progress).await
}
