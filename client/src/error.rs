//! The errors of this crate. An error of an operation names the operation and its object.

use crate::files;
use objecter::Failure;
use std::fmt;

/// The operation that has failed, and its subject: `read p/greeting`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct During {
    pub operation: &'static str,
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

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is missing or invalid.
    #[error(transparent)]
    Setup(SetupError),
    #[error("the client cannot start: {0}")]
    Thread(String),
    #[error("connect: {0}")]
    Connect(Failure),
    #[error("{0}: not found")]
    NotFound(During),
    #[error("{0}: already exists")]
    Exists(During),
    #[error("{0}: the pool does not exist")]
    NoPool(During),
    /// The pool's quota or the cluster's free space is used up. Writes wait instead, unless
    /// [`Pool::failing_when_full`](crate::Pool::failing_when_full) is set.
    #[error("{0}: the pool or the cluster is full")]
    Full(During),
    #[error("{0}: permission denied")]
    Denied(During),
    #[error("{0}: another client has it locked or uses it")]
    Busy(During),
    /// A condition of [`ReadOps`](crate::ReadOps) or [`WriteOps`](crate::WriteOps) does not hold. Nothing was changed.
    #[error("{0}: a condition does not hold")]
    Condition(During),
    /// The object differs from the bytes of [`WriteOps::if_data`](crate::WriteOps::if_data). Nothing was changed.
    #[error("{during}: it differs at {offset}")]
    Differs { during: During, offset: u64 },
    #[error("{0}: this client is blocklisted")]
    Blocklisted(During),
    /// No reply has arrived in time. A request that was sent may still be executed.
    #[error("{0}: timed out")]
    TimedOut(During),
    #[error("{during}: the watch is lost: {}", os(errno))]
    WatchLost { during: During, errno: i32 },
    /// A monitor has refused a command.
    #[error("{}", if status.is_empty() { os(errno).to_string() } else { status.clone() })]
    Command { errno: i32, status: String },
    #[error("{0}: the reply cannot be decoded")]
    BadReply(During),
    #[error("{0}: the client has stopped")]
    Stopped(During),
    #[error("{during}: {}", os(errno))]
    Os { during: During, errno: i32 },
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
    #[error("'{0}' is not an entity name such as client.admin")]
    Name(String),
    #[error("no configuration found (looked at {places}) and no monitors named")]
    NoConfiguration { places: String },
    /// `is_given` is true for the monitors of [`crate::Builder::monitors`], and false for those of the configuration.
    #[error("{}: {why}", if *is_given { "monitors" } else { "configuration" })]
    Monitors { is_given: bool, why: files::Error },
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
