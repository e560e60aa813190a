//! The refusals of a migration's steps.

use crate::calls::migration::state;
use objecter::Failure;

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
    /// librbd has disabled the image's mirroring for the migration.
    #[error("the image is mirrored, and only Ceph's `rbd migration` resumes that")]
    Mirrored,
    /// The target's pool or its data pool was deleted.
    #[error(
        "a pool of the target was deleted; `migration abort --force` restores the image as it was before `prepare`"
    )]
    TargetGone,
}

impl MigrationError {
    /// The errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::NotMigrating | Self::LeavesGroup => 22,
            Self::Denied { .. } => 13,
            Self::Mirrored => 95,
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
