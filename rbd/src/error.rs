//! The errors of this crate: [`OpenError`] of opening an image, [`IoError`] of its I/O, and [`Error`] of all else.

use crate::calls::features;
use objecter::Failure;
use std::fmt;
use std::time::Duration;

/// Stands for mirroring in an error. Mirroring is recorded in the pool, and has no feature bit of its own.
pub(crate) const MIRRORED: u64 = 1 << 63;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenError {
    NoSuchImage,
    /// The image is in format 1, which Ceph deprecated in 2016.
    OldFormat,
    NoSuchSnapshot,
    Cluster(Failure),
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
impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuchImage => write!(f, "there is no such image"),
            Self::OldFormat => {
                write!(f, "the image is in format 1; `rbd migration` makes it format 2")
            }
            Self::NoSuchSnapshot => write!(f, "the image has no such snapshot"),
            Self::Cluster(failure) => failure.fmt(f),
        }
    }
}
impl std::error::Error for OpenError {}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IoError {
    /// The range extends beyond the end of the image.
    OutOfRange,
    /// The image was opened for reading.
    ReadOnly,
    /// These features make it unsafe to write the image, or to read it.
    Features(u64),
    /// Another client has locked the image, and does not release the lock.
    Locked,
    /// The image was taken away from this client, and has to be opened again (negative errno).
    Lost {
        errno: i32,
    },
    Open(OpenError),
    Cluster(Failure),
}
impl IoError {
    /// The errno, as a positive number.
    pub fn errno(&self) -> i32 {
        match self {
            Self::OutOfRange => 22,
            Self::ReadOnly | Self::Locked => 30,
            Self::Features(_) => 95,
            Self::Lost { errno } => -errno,
            Self::Open(error) => error.errno(),
            Self::Cluster(failure) => failure.errno(),
        }
    }
}
impl fmt::Display for IoError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange => write!(f, "beyond the end of the image"),
            Self::ReadOnly => write!(f, "the image is open for reading only"),
            Self::Features(refused) => describe(*refused, f),
            Self::Locked => write!(f, "another client has locked the image"),
            Self::Lost { errno } => {
                write!(
                    f,
                    "the image is lost, and has to be opened again: {}",
                    Failure::Errno(*errno)
                )
            }
            Self::Open(error) => error.fmt(f),
            Self::Cluster(failure) => failure.fmt(f),
        }
    }
}
impl std::error::Error for IoError {}

/// The message of [`IoError::Features`].
fn describe(refused: u64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if refused & features::MIGRATING != 0 {
        return write!(
            f,
            "the image or its parent is being migrated; commit or abort that with Ceph's `rbd migration`"
        );
    }
    if refused == MIRRORED {
        return write!(
            f,
            "the image is mirrored; use Ceph's `rbd`, or disable its mirroring first"
        );
    }
    let mut names: Vec<String> = features::names(refused).into_iter().map(Into::into).collect();
    let unnamed = features::NAMES.iter().fold(refused, |rest, (bit, _)| rest & !bit);
    names.extend((unnamed != 0).then(|| format!("{unnamed:#x}")));
    write!(f, "the image has features that are not supported here: {}", names.join(", "))
}

/// Why a compare-and-write has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CompareError {
    /// The image differs from the expected bytes, first at this index of them. Nothing was written.
    Mismatch {
        index: u64,
    },
    /// The two buffers differ in length, or the range crosses the end of a stripe unit.
    InvalidRange,
    Io(IoError),
}
impl fmt::Display for CompareError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mismatch { index } => write!(f, "the image differs from expected byte {index}"),
            Self::InvalidRange => write!(f, "the buffers differ in length, or span stripe units"),
            Self::Io(error) => error.fmt(f),
        }
    }
}
impl std::error::Error for CompareError {}

/// A request that the image or its pool does not allow, or a failure of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    Open(OpenError),
    ImageExists,
    BadName,
    BadOrder(u8),
    BadStripe,
    /// The image has more objects than an object map can hold.
    TooManyObjects,
    /// These features depend on others. If `feature` is 0, the operation itself needs them.
    FeatureNeeds {
        feature: u64,
        needs: u64,
    },
    /// These features cannot be disabled while others depend on them.
    FeatureNeeded {
        feature: u64,
        by: u64,
    },
    /// These features cannot be changed, or are not supported.
    Features(u64),
    AlreadySo(u64),
    NoSuchNamespace,
    NamespaceExists,
    NamespaceInUse,
    HasSnapshots(usize),
    /// The number of clients that have the image open.
    HasWatchers(usize),
    InGroup,
    /// Another client holds the exclusive lock.
    Locked,
    Shrinks {
        from: u64,
        to: u64,
    },
    SnapshotExists,
    SnapshotLimit,
    Protected,
    NotProtected,
    HasClones,
    /// Another client has changed the image since the change was decided.
    ChangedMeanwhile,
    /// The image stays in the trash for this much longer.
    Kept(Duration),
    NotInTrash,
    /// The image would have to be flattened first.
    ShowsParent,
    /// The clone is in another namespace, which the cluster's oldest clients do not support.
    OldClones,
    /// There is no parent whose data could be copied.
    NoParent,
    Io(IoError),
    Cluster(Failure),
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
            Self::HasWatchers(_) | Self::Protected | Self::HasClones => 16,
            Self::NamespaceInUse => 16,
            Self::ImageExists | Self::SnapshotExists | Self::NamespaceExists => 17,
            Self::OldClones => 18,
            Self::BadName | Self::BadOrder(_) | Self::BadStripe | Self::TooManyObjects => 22,
            Self::FeatureNeeds { feature: 0, .. } => 38,
            Self::FeatureNeeds { .. } | Self::FeatureNeeded { .. } | Self::Features(_) => 22,
            Self::AlreadySo(_) | Self::Shrinks { .. } | Self::NotProtected => 22,
            Self::InGroup => 31,
            Self::HasSnapshots(_) => 39,
            Self::ShowsParent => 95,
            Self::ChangedMeanwhile => 116,
            Self::SnapshotLimit => 122,
            Self::NoParent => 22,
            Self::Io(IoError::Features(refused)) if refused & features::MIGRATING != 0 => 16,
            Self::Io(error) => error.errno(),
            Self::Cluster(failure) => failure.errno(),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |features| features::names(features).join(", ");
        match self {
            Self::Open(error) => error.fmt(f),
            Self::ImageExists => write!(f, "there is an image of this name"),
            Self::BadName => {
                write!(f, "a name has at least one character, and neither '/' nor '@'")
            }
            Self::BadOrder(order) => {
                write!(
                    f,
                    "objects have from 4 KiB to 32 MiB, a power of two, and not 2^{order} bytes"
                )
            }
            Self::BadStripe => {
                write!(f, "a stripe unit is a part of an object's size, and the count at least 1")
            }
            Self::TooManyObjects => {
                write!(f, "more than 256000000 objects; larger objects are fewer")
            }
            Self::FeatureNeeds { feature: 0, needs } => {
                write!(f, "this needs the feature {}", names(*needs))
            }
            Self::FeatureNeeds { feature, needs } => {
                write!(f, "{} needs {}", names(*feature), names(*needs))
            }
            Self::FeatureNeeded { feature, by } => {
                write!(f, "{} is needed by {}", names(*feature), names(*by))
            }
            Self::Features(features) => {
                write!(f, "cannot be had or changed here: {}", names(*features))
            }
            Self::AlreadySo(features) => write!(f, "already so: {}", names(*features)),
            Self::NoSuchNamespace => write!(f, "there is no such namespace"),
            Self::NamespaceExists => write!(f, "there is a namespace of this name"),
            Self::NamespaceInUse => write!(f, "the namespace has images, or some in its trash"),
            Self::HasSnapshots(count) => {
                write!(f, "the image has {count} snapshots; `snap purge` removes them")
            }
            Self::HasWatchers(count) => write!(
                f,
                "{count} clients have the image open; one that crashed is forgotten after 30 s"
            ),
            Self::InGroup => write!(f, "the image belongs to a group"),
            Self::Locked => write!(f, "another client has locked the image"),
            Self::Shrinks { from, to } => {
                write!(f, "from {from} to {to} bytes it shrinks, which needs --allow-shrink")
            }
            Self::SnapshotExists => write!(f, "there is a snapshot of this name"),
            Self::SnapshotLimit => write!(f, "the image has as many snapshots as it may have"),
            Self::Protected => write!(f, "the snapshot is protected"),
            Self::NotProtected => write!(f, "the snapshot is not protected"),
            Self::HasClones => write!(f, "the snapshot has clones"),
            Self::ChangedMeanwhile => write!(f, "another client was faster; try again"),
            Self::Kept(left) => {
                let minutes = left.as_secs().div_ceil(60);
                write!(f, "it is to be kept for another {minutes} min; --force removes it")
            }
            Self::NotInTrash => write!(f, "the trash has no such image"),
            Self::ShowsParent => {
                write!(f, "the image or its snapshots show data of its parent; `flatten` it first")
            }
            Self::OldClones => write!(
                f,
                "a clone in another namespace than its parent needs clients of Mimic or newer \
                 (ceph osd set-require-min-compat-client mimic)"
            ),
            Self::NoParent => write!(f, "the image has no parent"),
            Self::Io(error) => error.fmt(f),
            Self::Cluster(failure) => failure.fmt(f),
        }
    }
}
impl std::error::Error for Error {}

/// Implements `From` for errors that a variant wraps unchanged.
macro_rules! wrap {
    ($($error:ident::$variant:ident($inner:ty)),*) => {$(
        impl From<$inner> for $error {
            fn from(inner: $inner) -> Self {
                Self::$variant(inner)
            }
        }
    )*};
}

wrap!(OpenError::Cluster(Failure), IoError::Cluster(Failure), IoError::Open(OpenError));
wrap!(Error::Cluster(Failure), Error::Open(OpenError));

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
