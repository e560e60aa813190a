//! Why something was not done, by name.

use crate::files;
use objecter::Failure;
use std::fmt;

/// What was to be done, and with what: `read p/greeting`.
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

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The configuration does not serve.
    Setup(SetupError),
    /// The system gives no thread.
    Thread(String),
    /// There is no cluster, or it refuses this client.
    Connect(Failure),
    /// No object, attribute or snapshot of this name.
    NotFound(During),
    Exists(During),
    NoPool(During),
    /// The pool's quota or the cluster's room is used up. Writes wait instead, unless
    /// [`Pool::failing_when_full`](crate::Pool::failing_when_full) says otherwise.
    Full(During),
    /// This client's capabilities do not allow it.
    Denied(During),
    /// Another client has it locked, or uses it.
    Busy(During),
    /// A condition of [`ReadOps`](crate::ReadOps) or [`WriteOps`](crate::WriteOps) does not hold. Nothing was changed.
    Condition(During),
    /// The object has other bytes than [`WriteOps::if_data`](crate::WriteOps::if_data) names, from this offset on.
    /// Nothing was changed.
    Differs {
        during: During,
        offset: u64,
    },
    /// The cluster has locked this client out.
    Blocklisted(During),
    /// No answer within the time that was given. What was sent may still be executed.
    TimedOut(During),
    /// The OSD has given the watch up.
    WatchLost {
        during: During,
        errno: i32,
    },
    /// A monitor's answer to a command.
    Command {
        errno: i32,
        status: String,
    },
    /// An answer that cannot be read.
    BadReply(During),
    /// The client's thread has ended.
    Stopped(During),
    /// Another error of the cluster, by its number.
    Os {
        during: During,
        errno: i32,
    },
}

/// The numbers above this one name an offset (Ceph's MAX_ERRNO).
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

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let os = |errno: &i32| std::io::Error::from_raw_os_error(*errno);
        match self {
            Self::Setup(error) => error.fmt(f),
            Self::Thread(why) => write!(f, "the client cannot start: {why}"),
            Self::Connect(failure) => write!(f, "connect: {failure}"),
            Self::NotFound(during) => write!(f, "{during}: not found"),
            Self::Exists(during) => write!(f, "{during}: already exists"),
            Self::NoPool(during) => write!(f, "{during}: the pool does not exist"),
            Self::Full(during) => write!(f, "{during}: the pool or the cluster is full"),
            Self::Denied(during) => write!(f, "{during}: permission denied"),
            Self::Busy(during) => write!(f, "{during}: another client has it locked or uses it"),
            Self::Condition(during) => write!(f, "{during}: a condition does not hold"),
            Self::Differs { during, offset } => write!(f, "{during}: it differs at {offset}"),
            Self::Blocklisted(during) => {
                write!(f, "{during}: this client is blocklisted")
            }
            Self::TimedOut(during) => write!(f, "{during}: timed out"),
            Self::WatchLost { during, errno } => {
                write!(f, "{during}: the watch is lost: {}", os(errno))
            }
            Self::Command { errno, status } if status.is_empty() => os(errno).fmt(f),
            Self::Command { status, .. } => f.write_str(status),
            Self::BadReply(during) => write!(f, "{during}: the reply cannot be decoded"),
            Self::Stopped(during) => write!(f, "{during}: the client has stopped"),
            Self::Os { during, errno } => write!(f, "{during}: {}", os(errno)),
        }
    }
}
impl std::error::Error for Error {}

/// What of a configuration does not serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SetupError {
    /// No client is called so.
    Name(String),
    /// There is no file at these places, and no monitor was named.
    NoConfiguration { places: String },
    /// `is_given`: those of [`Builder::monitors`], else the configuration's.
    Monitors { is_given: bool, why: files::Error },
    /// A file, an option or a key.
    Other(String),
}

impl fmt::Display for SetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(f, "'{name}' is not a name"),
            Self::NoConfiguration { places } => {
                write!(f, "no configuration found (looked at {places}) and no monitors named")
            }
            Self::Monitors { is_given: true, why } => write!(f, "monitors: {why}"),
            Self::Monitors { is_given: false, why } => write!(f, "configuration: {why}"),
            Self::Other(why) => f.write_str(why),
        }
    }
}
impl std::error::Error for SetupError {}

impl From<files::Error> for SetupError {
    fn from(error: files::Error) -> Self {
        Self::Other(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_names_and_say_what_was_done() {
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
