//! The errors of this crate: [`OpenError`] of opening an image, [`IoError`] of its I/O, and [`Error`] of all else.

mod migration;

use crate::calls::features;
pub use migration::MigrationError;
use objecter::Failure;
use std::time::Duration;

/// Stands for mirroring in an error. Mirroring is recorded in the pool, and has no feature bit of its own.
pub(crate) const MIRRORED: u64 = 1 << 63;
/// Stands for a clone that librbd encrypts with a key of its own, which has no feature bit either.
pub(crate) const OWN_KEY: u64 = 1 << 62;

/// Why an image's header cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The pool and namespace have no image with this name or ID.
    #[error("there is no such image")]
    NoSuchImage,
    /// The image is in format 1, which is not supported.
    #[error("the image is in format 1; `rbd migration` makes it format 2")]
    OldFormat,
    /// The snapshot does not exist, or was removed while it was open.
    #[error("the image has no such snapshot")]
    NoSuchSnapshot,
    /// A request to the cluster has failed.
    #[error(transparent)]
    Cluster(#[from] Failure),
}
impl OpenError {
    /// The errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::NoSuchImage | Self::NoSuchSnapshot => 2,
            Self::OldFormat => 95,
            Self::Cluster(failure) => failure.errno(),
        }
    }
}

/// Why a [`Disk`](crate::io::Disk) cannot be opened, read or changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IoError {
    /// The range ends beyond the end of the image.
    #[error("the request reaches beyond the end of the image")]
    OutOfRange,
    /// The disk was opened at a snapshot, or only for reading.
    #[error("the image is open for reading only")]
    ReadOnly,
    /// These features make it unsafe to write the image, or to read it.
    #[error("{}", describe(*.0))]
    Features(u64),
    /// Another client holds a lock on the image, and does not release it.
    #[error("another client has locked the image")]
    Locked,
    /// The disk was closed or blocklisted, or its lock was broken or its image removed. It has to
    /// be opened again.
    #[error("the image is lost, and has to be opened again: {}", Failure::Errno(*errno))]
    Lost {
        /// The cause, as a negative number.
        errno: i32,
    },
    /// The [`Permit`](crate::io::Permit) of a fenced change has ended. Parts of the change may have been made.
    #[error("the host has given the command up")]
    Abandoned,
    /// An OSD does not support fenced writes.
    #[error("an OSD cannot fence writes; all OSDs have to run Kermes 0.3.0 or later")]
    NoFence,
    /// The header of the image or of an ancestor cannot be read.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A request to the cluster has failed.
    #[error(transparent)]
    Cluster(#[from] Failure),
}
impl IoError {
    /// The errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::OutOfRange => 22,
            Self::ReadOnly | Self::Locked => 30,
            // It is ENOKEY, because Ceph's `rbd` must not take over either without the passphrases.
            Self::Features(OWN_KEY) => 126,
            Self::Features(_) | Self::NoFence => 95,
            Self::Abandoned => 125,
            Self::Lost { errno } => -errno,
            Self::Open(error) => error.errno(),
            Self::Cluster(failure) => failure.errno(),
        }
    }
}

/// The message of [`IoError::Features`].
fn describe(refused: u64) -> String {
    if refused & features::MIGRATING != 0 {
        let advice = "finish that with `rbd migration execute` and `commit`, or `abort` it";
        return format!("the image or its parent is being migrated; {advice}");
    }
    if refused == MIRRORED {
        return "the image is mirrored; use Ceph's `rbd`, or disable its mirroring first".into();
    }
    if refused == OWN_KEY {
        let advice = "use Ceph's `rbd`, with the passphrases for a flatten or a resize";
        return format!("the clone is encrypted with another key than its parent; {advice}");
    }
    let mut names: Vec<String> = features::names(refused).into_iter().map(Into::into).collect();
    let unnamed = features::NAMES.iter().fold(refused, |rest, (bit, _)| rest & !bit);
    names.extend((unnamed != 0).then(|| format!("{unnamed:#x}")));
    format!("the image has features that are not supported here: {}", names.join(", "))
}

/// Why a compare-and-write has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompareError {
    /// The image differs from the expected bytes. Nothing was written.
    #[error("the image differs from expected byte {index}")]
    Mismatch {
        /// The position of the first mismatch within the expected bytes.
        index: u64,
    },
    /// The two buffers differ in length, or the range spans stripe units.
    #[error("the buffers differ in length, or span stripe units")]
    InvalidRange,
    /// It has failed as a write may.
    #[error(transparent)]
    Io(IoError),
}

/// A request that the image or its pool does not allow, or a failure of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The image or the snapshot cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The name is taken by another image.
    #[error("an image with this name already exists")]
    ImageExists,
    /// A name is empty, or contains `/` or `@`.
    #[error("a name must not be empty, or contain '/' or '@'")]
    BadName,
    /// This order is not from 12 to 25, which are objects of 4 KiB to 32 MiB.
    #[error("the object size must be a power of two from 4 KiB to 32 MiB, not 2^{0} bytes")]
    BadOrder(u8),
    /// The stripe unit does not divide the object size, or the stripe count is out of range.
    #[error("the stripe unit must divide the object size, and the stripe count must be at least 1")]
    BadStripe,
    /// The image would have more objects than [an object map allows](crate::create::OBJECTS_MAX).
    #[error("an object map has at most 256000000 objects; choose a larger --object-size")]
    TooManyObjects,
    /// A feature or an operation depends on features that the image lacks.
    #[error("{} {}", subject_that_needs(*feature), names(*needs))]
    FeatureNeeds {
        /// The dependent features, or 0 if the operation itself needs the others.
        feature: u64,
        /// The features that it depends on.
        needs: u64,
    },
    /// A feature cannot be disabled, because others depend on it.
    #[error("{} is needed by {}", names(*feature), names(*by))]
    FeatureNeeded {
        /// The feature that was to be disabled.
        feature: u64,
        /// The features that depend on it.
        by: u64,
    },
    /// These features cannot be set or changed. `OBJECT_MAP` alone means that the image has no map to rebuild.
    #[error("{}", describe_unchangeable(*.0))]
    Features(u64),
    /// These features are already enabled, or already disabled.
    #[error("the image already has the requested state of {}", names(*.0))]
    AlreadySo(u64),
    /// The pool has no such namespace.
    #[error("there is no such namespace")]
    NoSuchNamespace,
    /// The name is taken by another namespace.
    #[error("a namespace with this name already exists")]
    NamespaceExists,
    /// The namespace has images, or entries in its trash.
    #[error("the namespace still has images, perhaps in its trash; remove them first")]
    NamespaceInUse,
    /// The image cannot be removed, because it has this many snapshots.
    #[error("the image has {0} snapshots; `snap purge` removes them")]
    HasSnapshots(usize),
    /// This many other clients have the image open.
    #[error("{0} clients have the image open; one that crashed is forgotten after 30 s")]
    HasWatchers(usize),
    /// Gateways serve the image to hosts, so it can be neither rolled back nor removed.
    #[error("the image is served over NVMe-oF; run `ceph nvmeof namespace del` first")]
    Served,
    /// The image cannot be removed, because it is a member of a group.
    #[error("the image belongs to a group; remove it with `group image rm` first")]
    InGroup,
    /// The namespace has no group with this name.
    #[error("there is no such group")]
    NoSuchGroup,
    /// The name is taken by another group.
    #[error("a group with this name already exists")]
    GroupExists,
    /// The group has no snapshot with this name.
    #[error("the group has no such snapshot")]
    NoSuchGroupSnapshot,
    /// An image can be in only one group.
    #[error("the image belongs to another group")]
    InOtherGroup,
    /// The image is not a member of this group.
    #[error("the image does not belong to this group")]
    NotInGroup,
    /// A group's images may be in other pools, but only in the namespace of the same name.
    #[error("a group and its images must have the same namespace")]
    OtherNamespace,
    /// The group lists the image with this ID, which does not confirm that.
    #[error(
        "the image with the ID {0} is only partly in the group; repeat its `group image add` or `rm`"
    )]
    UnfinishedMember(String),
    /// The creation or the removal of the group's snapshot was interrupted.
    #[error("the group's snapshot is incomplete, and can only be removed")]
    IncompleteSnapshot,
    /// A rollback would leave the group's images at different moments.
    #[error("the group has other images than its snapshot; add or remove them first")]
    OtherMembers,
    /// The writers of an image without the exclusive lock may have resumed before the snapshot.
    #[error("the snapshot took longer than writers pause; try again, or enable exclusive-lock")]
    PauseExpired,
    /// Another client holds a lock on the image, and does not release it.
    #[error("another client has locked the image")]
    Locked,
    /// A resize would cut off data, and the caller has not allowed that.
    #[error("shrinking the image from {from} to {to} bytes needs --allow-shrink")]
    Shrinks {
        /// The current size in bytes.
        from: u64,
        /// The requested size in bytes.
        to: u64,
    },
    /// The name is taken by another snapshot of the image.
    #[error("a snapshot with this name already exists")]
    SnapshotExists,
    /// The image has as many snapshots as its limit allows.
    #[error("the image has reached its limit of snapshots; remove one, or use `snap limit set`")]
    SnapshotLimit,
    /// The snapshot is protected, so it can be neither removed nor protected again.
    #[error("the snapshot is protected; `snap unprotect` ends that")]
    Protected,
    /// The snapshot is not protected, as unprotecting it or a format 1 clone requires.
    #[error("the snapshot is not protected")]
    NotProtected,
    /// Clones depend on the snapshot.
    #[error("the snapshot has clones; `flatten` or remove them first")]
    HasClones,
    /// Another client has changed the image since it was read. The operation may be repeated.
    #[error("another client has changed the image meanwhile; try again")]
    ChangedMeanwhile,
    /// The trash keeps the image for this much longer.
    #[error("the trash keeps the image for another {} min; --force removes it now", .0.as_secs().div_ceil(60))]
    Kept(Duration),
    /// The trash has no image with this ID.
    #[error("the trash has no such image")]
    NotInTrash,
    /// Never returned. It remains for programs that match on it.
    #[error("the image or its snapshots still depend on its parent; `flatten` it first")]
    ShowsParent,
    /// A format 1 clone cannot be in another namespace than its parent.
    #[error(
        "a clone in another namespace than its parent needs clients of Mimic or newer \
                 (ceph osd set-require-min-compat-client mimic)"
    )]
    OldClones,
    /// The image cannot be flattened, because it is not a clone.
    #[error("the image has no parent")]
    NoParent,
    /// A step of a migration is refused.
    #[error(transparent)]
    Migration(#[from] MigrationError),
    /// Reading or changing the image has failed.
    #[error(transparent)]
    Io(IoError),
    /// A request to the cluster has failed.
    #[error(transparent)]
    Cluster(#[from] Failure),
}

impl From<IoError> for Error {
    fn from(error: IoError) -> Self {
        match error {
            IoError::Locked => Self::Locked,
            IoError::Open(error) => Self::Open(error),
            IoError::Cluster(failure) => Self::Cluster(failure),
            other => Self::Io(other),
        }
    }
}

impl Error {
    /// The exit code of `rbd`: an errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::Open(error) => error.errno(),
            Self::NoSuchNamespace | Self::NotInTrash => 2,
            Self::Kept(_) => 1,
            Self::Locked => 30,
            Self::HasWatchers(_) | Self::Protected | Self::HasClones | Self::NamespaceInUse => 16,
            Self::ImageExists | Self::SnapshotExists | Self::NamespaceExists => 17,
            Self::Served => 16,
            Self::OldClones => 18,
            Self::BadName | Self::BadOrder(_) | Self::BadStripe | Self::TooManyObjects => 22,
            Self::FeatureNeeds { feature: 0, .. } => 38,
            Self::FeatureNeeds { .. } | Self::FeatureNeeded { .. } | Self::Features(_) => 22,
            Self::AlreadySo(_) | Self::Shrinks { .. } | Self::NotProtected | Self::NoParent => 22,
            Self::InGroup => 31,
            Self::NoSuchGroup | Self::NoSuchGroupSnapshot | Self::NotInGroup => 2,
            Self::GroupExists | Self::InOtherGroup => 17,
            Self::OtherNamespace | Self::IncompleteSnapshot | Self::OtherMembers => 22,
            Self::UnfinishedMember(_) => 16,
            Self::PauseExpired => 110,
            Self::HasSnapshots(_) => 39,
            Self::ShowsParent => 95,
            Self::ChangedMeanwhile => 116,
            Self::SnapshotLimit => 122,
            Self::Io(IoError::Features(refused)) if refused & features::MIGRATING != 0 => 16,
            Self::Io(error) => error.errno(),
            Self::Migration(error) => error.errno(),
            Self::Cluster(failure) => failure.errno(),
        }
    }
}

fn names(features: u64) -> String {
    features::names(features).join(", ")
}

/// The message of [`Error::Features`].
fn describe_unchangeable(refused: u64) -> String {
    if refused & features::JOURNALING != 0 {
        "Kermes cannot set or change the feature journaling; leave it out of --image-feature and of the setting \
         rbd_default_features, or use Ceph's `rbd`"
            .into()
    } else if refused == features::OBJECT_MAP {
        "the image has no object map; `feature enable` adds object-map".into()
    } else {
        format!(
            "{} cannot be set or changed; after an image is created, only exclusive-lock, object-map and fast-diff \
             can change, and deep-flatten can be disabled",
            names(refused)
        )
    }
}

fn subject_that_needs(feature: u64) -> String {
    if feature == 0 { "this needs the feature".into() } else { names(feature) + " needs" }
}

/// The error of protecting a snapshot, or of cloning, without the feature layering.
pub const NEEDS_LAYERING: Error = Error::FeatureNeeds { feature: 0, needs: features::LAYERING };

/// Translates the errnos of one class call, which are given as positive numbers.
pub fn means<T>(result: Result<T, Failure>, meanings: &[(i32, Error)]) -> Result<T, Error> {
    result.map_err(|failure| {
        let Failure::Errno(errno) = failure else { return failure.into() };
        let meaning = meanings.iter().find(|(known, _)| *known == -errno);
        meaning.map_or(failure.into(), |(_, error)| error.clone())
    })
}
