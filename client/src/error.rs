//! The errors of this crate. An error of an operation names the operation and its object.

use crate::files;
use objecter::Failure;
use std::fmt;

/// The operation that has failed, and its subject: `read p/greeting`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct During {
    /// A verb, such as `read`.
    pub operation: &'static str,
    /// What it was applied to. An object is `pool/object` or `pool/namespace/object`.
    pub subject: String,
}

impl During {
    pub(crate) fn new(operation: &'static str, subject: &str) -> Self {
        Self { operation, subject: subject.to_owned() }
    }
}

impl fmt::Display for During {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.operation, self.subject)
    }
}

/// Why a connection or an operation has failed. [`Error::errno`] gives the nearest error number.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is missing or invalid.
    #[error(transparent)]
    Setup(SetupError),
    /// The client's thread, or the task that reads its configuration, could not run.
    #[error("the client cannot start: {0}")]
    Thread(String),
    /// No monitor has responded in time, or the monitors have refused the key.
    #[error("connect: {0}")]
    Connect(Failure),
    /// The object, the attribute or the lock does not exist (ENOENT or ENODATA).
    #[error("{0}: not found")]
    NotFound(During),
    /// The object exists, or this client holds the lock already (EEXIST).
    #[error("{0}: already exists")]
    Exists(During),
    /// The monitors' newest map has no such pool.
    #[error("{0}: the pool does not exist")]
    NoPool(During),
    /// The pool's quota or the cluster's free space is used up. Writes wait instead, unless
    /// [`Pool::failing_when_full`](crate::Pool::failing_when_full) is set.
    #[error("{0}: the pool or the cluster is full")]
    Full(During),
    /// The client's capabilities do not allow it (EPERM or EACCES).
    #[error("{0}: permission denied")]
    Denied(During),
    /// Another client holds a lock on the object, or uses it (EBUSY).
    #[error("{0}: another client has it locked or uses it")]
    Busy(During),
    /// A condition of [`ReadOps`](crate::ReadOps) or [`WriteOps`](crate::WriteOps) does not hold. Nothing was changed.
    #[error("{0}: a condition does not hold")]
    Condition(During),
    /// The object differs from the bytes of [`WriteOps::if_data`](crate::WriteOps::if_data). Nothing was changed.
    #[error("{during}: it differs at {offset}")]
    Differs {
        /// The request that had the comparison.
        during: During,
        /// The position of the first mismatch within the compared bytes.
        offset: u64,
    },
    /// OSDs refuse this client's address. Only a new connection can continue.
    #[error("{0}: this client is blocklisted")]
    Blocklisted(During),
    /// No reply has arrived in time. A request that was sent may still be executed.
    #[error("{0}: timed out")]
    TimedOut(During),
    /// The watch has ended, and notifications may have been missed.
    #[error("{during}: the watch is lost: {}", os(errno))]
    WatchLost {
        /// The watch, with its object.
        during: During,
        /// Positive: ENOTCONN if the OSD has dropped it, or ENOENT if the object was removed.
        errno: i32,
    },
    /// A monitor has refused a command.
    #[error("{}", if status.is_empty() { os(errno).to_string() } else { status.clone() })]
    Command {
        /// The command's result, as a positive number.
        errno: i32,
        /// The monitor's message, which may be empty.
        status: String,
    },
    /// The reply cannot be decoded, or is of the wrong kind.
    #[error("{0}: the reply cannot be decoded")]
    BadReply(During),
    /// The client's thread has ended.
    #[error("{0}: the client has stopped")]
    Stopped(During),
    /// Any other error of an OSD or a monitor.
    #[error("{during}: {}", os(errno))]
    Os {
        /// The request that has failed.
        during: During,
        /// The error number, which is positive.
        errno: i32,
    },
}

fn os(errno: &i32) -> std::io::Error {
    std::io::Error::from_raw_os_error(*errno)
}

/// Error numbers from this one on encode the offset of a mismatch (Ceph's MAX_ERRNO).
const OFFSETS_FROM: i32 = 4095;

impl Error {
    pub(crate) fn of(failure: Failure, during: During) -> Self {
        let errno = match failure {
            Failure::NoSuchPool => return Self::NoPool(during),
            Failure::TimedOut | Failure::NoMonitor => return Self::TimedOut(during),
            Failure::BadReply => return Self::BadReply(during),
            Failure::Stopped => return Self::Stopped(during),
            Failure::Refused { errno } | Failure::Errno(errno) => -errno,
        };
        match errno {
            2 | 61 => Self::NotFound(during),
            17 => Self::Exists(during),
            28 | 122 => Self::Full(during),
            1 | 13 => Self::Denied(during),
            16 => Self::Busy(during),
            34 | 75 | 125 => Self::Condition(during),
            108 => Self::Blocklisted(during),
            110 => Self::TimedOut(during),
            OFFSETS_FROM.. => {
                Self::Differs { during, offset: (errno - OFFSETS_FROM).unsigned_abs().into() }
            }
            errno => Self::Os { during, errno },
        }
    }

    /// The nearest error number, positive.
    pub fn errno(&self) -> i32 {
        match self {
            Self::Setup(_) => 22,
            Self::Thread(_) => 11,
            Self::Connect(failure) => failure.errno(),
            Self::NotFound(_) | Self::NoPool(_) => 2,
            Self::Exists(_) => 17,
            Self::Full(_) => 28,
            Self::Denied(_) => 13,
            Self::Busy(_) => 16,
            Self::Condition(_) | Self::Differs { .. } => 125,
            Self::Blocklisted(_) | Self::Stopped(_) => 108,
            Self::TimedOut(_) => 110,
            Self::BadReply(_) => 5,
            Self::WatchLost { errno, .. } | Self::Command { errno, .. } => *errno,
            Self::Os { errno, .. } => *errno,
        }
    }
}

/// A missing or invalid part of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// The client's name is not of the form `TYPE.ID`.
    #[error("'{0}' is not an entity name such as client.admin")]
    Name(String),
    /// There is no configuration file, and no monitors were given.
    #[error("no configuration found (looked at {places}) and no monitors named")]
    NoConfiguration {
        /// The paths that were tried, as text for a message.
        places: String,
    },
    /// The monitors' addresses cannot be parsed or resolved.
    #[error("{}: {why}", if *is_given { "monitors" } else { "configuration" })]
    Monitors {
        /// True for those of [`crate::Builder::monitors`], and false for those of the
        /// configuration.
        is_given: bool,
        /// The entry or the lookup that has failed.
        why: files::Error,
    },
    /// A file, an option or a key is invalid.
    #[error("{0}")]
    Other(String),
}

impl From<files::Error> for SetupError {
    fn from(error: files::Error) -> Self {
        Self::Other(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_their_operation() {
        let of = |errno| Error::of(Failure::Errno(errno), During::new("read", "p/o"));
        assert_eq!(of(-2).to_string(), "read p/o: not found");
        assert!(matches!(of(-17), Error::Exists(_)) && matches!(of(-28), Error::Full(_)));
        assert!(
            matches!(of(-34), Error::Condition(_)) && matches!(of(-108), Error::Blocklisted(_))
        );
        assert_eq!(of(-4095 - 7).to_string(), "read p/o: it differs at 7");
        assert_eq!(of(-5).to_string(), "read p/o: Input/output error (os error 5)");
        assert_eq!(of(-5).errno(), 5);
    }
}
