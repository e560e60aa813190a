//! The error of all requests.

/// Why a request has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The monitors have refused to authenticate the client.
    Refused {
        /// Negative. It is -13 (EACCES) for a wrong key.
        errno: i32,
    },
    /// No map has arrived within [`connect_timeout`](crate::ClientConfig::connect_timeout).
    NoMonitor,
    /// The monitors' newest map has no such pool.
    NoSuchPool,
    /// The operation's time limit has passed. An OSD may still execute it.
    TimedOut,
    /// An OSD or a monitor has replied with this negative errno.
    Errno(i32),
    /// The reply cannot be decoded.
    BadReply,
    /// The client has stopped, and has dropped its requests.
    Stopped,
}
impl Failure {
    /// The nearest errno, positive.
    pub fn errno(self) -> i32 {
        match self {
            Self::Refused { errno } | Self::Errno(errno) => -errno,
            Self::NoMonitor | Self::TimedOut => 110,
            Self::NoSuchPool => 2,
            Self::BadReply => 5,
            Self::Stopped => 108,
        }
    }
}
impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let os = |errno: i32| std::io::Error::from_raw_os_error(-errno);
        match self {
            Self::Refused { errno: types::errno::EOPNOTSUPP } => write!(
                f,
                "the monitor takes none of this client's methods of authentication; a client with \
                 a key needs `auth client required = none` for a cluster without cephx"
            ),
            Self::Refused { errno } => write!(f, "the monitor refused us: {}", os(*errno)),
            Self::NoMonitor => write!(f, "no monitor responds"),
            Self::NoSuchPool => write!(f, "the pool does not exist"),
            Self::TimedOut => write!(f, "timed out"),
            Self::Errno(errno) => os(*errno).fmt(f),
            Self::BadReply => write!(f, "the reply cannot be decoded"),
            Self::Stopped => write!(f, "the client has stopped"),
        }
    }
}
impl std::error::Error for Failure {}
