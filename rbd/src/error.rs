//! Why something was not done with an image.

use crate::io::IoError;
use crate::{OpenError, features};
use objecter::Failure;
use std::time::Duration;

/// What the caller asked for and the image or the pool does not allow, or the cluster's own failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    Open(OpenError),
    ImageExists,
    BadName,
    BadOrder(u8),
    BadStripe,
    /// Beyond what object maps can have.
    TooManyObjects,
    /// These features can only be had with others. If `feature` is 0, the operation itself needs them.
    FeatureNeeds {
        feature: u64,
        needs: u64,
    },
    /// These features go only after others.
    FeatureNeeded {
        feature: u64,
        by: u64,
    },
    /// They cannot be changed, or are not supported here.
    Features(u64),
    AlreadySo(u64),
    NoSuchNamespace,
    NamespaceExists,
    NamespaceInUse,
    HasSnapshots(usize),
    /// Clients that have the image open.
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
    /// The state is not what it was when the change was decided.
    ChangedMeanwhile,
    /// In the trash, and to be kept for so long.
    Kept(Duration),
    NotInTrash,
    /// Its data would have to be copied from its parent first.
    ShowsParent,
    /// A clone in another namespace, which the cluster's oldest clients do not know.
    OldClones,
    /// There is no parent whose data could be copied.
    NoParent,
    Io(IoError),
    Cluster(Failure),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Cluster(failure)
    }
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
impl From<OpenError> for Error {
    fn from(error: OpenError) -> Self {
        Self::Open(error)
    }
}

impl Error {
    /// What rbd exits with; positive.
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

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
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

/// The error of protecting a snapshot, or of cloning, without the feature layering.
pub const NEEDS_LAYERING: Error = Error::FeatureNeeds { feature: 0, needs: features::LAYERING };

/// Gives the errors of a class their meaning for one call.
pub fn means<T>(result: Result<T, Failure>, meanings: &[(i32, Error)]) -> Result<T, Error> {
    result.map_err(|failure| {
        let Failure::Errno(errno) = failure else { return failure.into() };
        let meaning = meanings.iter().find(|(known, _)| *known == -errno);
        meaning.map_or(failure.into(), |(_, error)| error.clone())
    })
}
