//! The errors of this crate: [`OpenError`] of opening an image, [`IoError`] of its I/O, and [`Error`] of all else.

use crate::calls::features;
use objecter::Failure;
use std::time::Duration;

/// Stands for mirroring in an error. Mirroring is recorded in the pool, and has no feature bit of its own.
pub(crate) const MIRRORED: u64 = 1 << 63;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    #[error("there is no such image")]
    NoSuchImage,
    #[error("the image is in format 1; `rbd migration` makes it format 2")]
    OldFormat,
    #[error("the image has no such snapshot")]
    NoSuchSnapshot,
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

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IoError {
    #[error("the request reaches beyond the end of the image")]
    OutOfRange,
    #[error("the image is open for reading only")]
    ReadOnly,
    /// These features make it unsafe to write the image, or to read it.
    #[error("{}", describe(*.0))]
    Features(u64),
    #[error("another client has locked the image")]
    Locked,
    /// The image was taken from this client. `errno` is negative.
    #[error("the image is lost, and has to be opened again: {}", Failure::Errno(*errno))]
    Lost { errno: i32 },
    /// The [`Permit`](crate::io::Permit) of a fenced change has ended. Parts of the change may have been made.
    #[error("the host has given the command up")]
    Abandoned,
    #[error("an OSD cannot fence writes; all OSDs have to run Kermes 0.3.0 or later")]
    NoFence,
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Cluster(#[from] Failure),
}
impl IoError {
    /// The errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::OutOfRange => 22,
            Self::ReadOnly | Self::Locked => 30,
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
        let advice = "commit or abort that with Ceph's `rbd migration`";
        return format!("the image or its parent is being migrated; {advice}");
    }
    if refused == MIRRORED {
        return "the image is mirrored; use Ceph's `rbd`, or disable its mirroring first".into();
    }
    let mut names: Vec<String> = features::names(refused).into_iter().map(Into::into).collect();
    let unnamed = features::NAMES.iter().fold(refused, |rest, (bit, _)| rest & !bit);
    names.extend((unnamed != 0).then(|| format!("{unnamed:#x}")));
    format!("the image has features that are not supported here: {}", names.join(", "))
}

/// Why a compare-and-write has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompareError {
    /// The image differs from the expected bytes, first at this index of them. Nothing was written.
    #[error("the image differs from expected byte {index}")]
    Mismatch { index: u64 },
    #[error("the buffers differ in length, or span stripe units")]
    InvalidRange,
    #[error(transparent)]
    Io(IoError),
}

/// A request that the image or its pool does not allow, or a failure of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("an image with this name already exists")]
    ImageExists,
    #[error("a name must not be empty, or contain '/' or '@'")]
    BadName,
    #[error("the object size must be a power of two from 4 KiB to 32 MiB, not 2^{0} bytes")]
    BadOrder(u8),
    #[error("the stripe unit must divide the object size, and the stripe count must be at least 1")]
    BadStripe,
    #[error("an object map has at most 256000000 objects; choose a larger --object-size")]
    TooManyObjects,
    /// These features depend on others. If `feature` is 0, the operation itself needs them.
    #[error("{} {}", subject_that_needs(*feature), names(*needs))]
    FeatureNeeds { feature: u64, needs: u64 },
    #[error("{} is needed by {}", names(*feature), names(*by))]
    FeatureNeeded { feature: u64, by: u64 },
    /// These features cannot be set or changed. `OBJECT_MAP` alone means that the image has no map to rebuild.
    #[error("{}", describe_unchangeable(*.0))]
    Features(u64),
    #[error("the image already has the requested state of {}", names(*.0))]
    AlreadySo(u64),
    #[error("there is no such namespace")]
    NoSuchNamespace,
    #[error("a namespace with this name already exists")]
    NamespaceExists,
    #[error("the namespace still has images, perhaps in its trash; remove them first")]
    NamespaceInUse,
    #[error("the image has {0} snapshots; `snap purge` removes them")]
    HasSnapshots(usize),
    #[error("{0} clients have the image open; one that crashed is forgotten after 30 s")]
    HasWatchers(usize),
    #[error("the image belongs to a group; remove it with Ceph's `rbd group image rm` first")]
    InGroup,
    #[error("another client has locked the image")]
    Locked,
    #[error("shrinking the image from {from} to {to} bytes needs --allow-shrink")]
    Shrinks { from: u64, to: u64 },
    #[error("a snapshot with this name already exists")]
    SnapshotExists,
    #[error("the image has reached its limit of snapshots; remove one, or use `snap limit set`")]
    SnapshotLimit,
    #[error("the snapshot is protected; `snap unprotect` ends that")]
    Protected,
    #[error("the snapshot is not protected")]
    NotProtected,
    #[error("the snapshot has clones; `flatten` or remove them first")]
    HasClones,
    #[error("another client has changed the image meanwhile; try again")]
    ChangedMeanwhile,
    #[error("the trash keeps the image for another {} min; --force removes it now", .0.as_secs().div_ceil(60))]
    Kept(Duration),
    #[error("the trash has no such image")]
    NotInTrash,
    #[error("the image or its snapshots still depend on its parent; `flatten` it first")]
    ShowsParent,
    #[error(
        "a clone in another namespace than its parent needs clients of Mimic or newer \
                 (ceph osd set-require-min-compat-client mimic)"
    )]
    OldClones,
    #[error("the image has no parent")]
    NoParent,
    #[error(transparent)]
    Io(IoError),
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
            Self::OldClones => 18,
            Self::BadName | Self::BadOrder(_) | Self::BadStripe | Self::TooManyObjects => 22,
            Self::FeatureNeeds { feature: 0, .. } => 38,
            Self::FeatureNeeds { .. } | Self::FeatureNeeded { .. } | Self::Features(_) => 22,
            Self::AlreadySo(_) | Self::Shrinks { .. } | Self::NotProtected | Self::NoParent => 22,
            Self::InGroup => 31,
            Self::HasSnapshots(_) => 39,
            Self::ShowsParent => 95,
            Self::ChangedMeanwhile => 116,
            Self::SnapshotLimit => 122,
            Self::Io(IoError::Features(refused)) if refused & features::MIGRATING != 0 => 16,
            Self::Io(error) => error.errno(),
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
