//! Errors as C sees them.

use objecter::Failure;
use rbd::OpenError;
use rbd::io::IoError;
use std::ffi::c_int;
use std::fmt::Display;
use std::io::Write;

/// A positive errno. Functions return its negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Errno(pub c_int);

pub type Result<T> = std::result::Result<T, Errno>;

impl Errno {
    pub const INVALID: Self = Self(libc::EINVAL);
    pub const NOT_FOUND: Self = Self(libc::ENOENT);
    pub const RANGE: Self = Self(libc::ERANGE);
    pub const READ_ONLY: Self = Self(libc::EROFS);
    pub const UNSUPPORTED: Self = Self(libc::EOPNOTSUPP);
    /// The handle was shut down, or belongs to the parent of this process.
    pub const SHUT_DOWN: Self = Self(libc::ESHUTDOWN);

    /// Prints what an errno cannot say.
    pub fn because(self, reason: impl Display) -> Self {
        report(reason);
        self
    }
}

/// Prints a line to standard error, which a daemon may have closed.
pub fn report(text: impl Display) {
    let _ = writeln!(std::io::stderr(), "libkermes_rbd: {text}");
}

impl From<Failure> for Errno {
    fn from(failure: Failure) -> Self {
        Self(failure.errno())
    }
}

impl From<IoError> for Errno {
    fn from(error: IoError) -> Self {
        Self(error.errno())
    }
}

impl From<OpenError> for Errno {
    fn from(error: OpenError) -> Self {
        Self(error.errno())
    }
}

impl From<rbd::Error> for Errno {
    fn from(error: rbd::Error) -> Self {
        match error {
            rbd::Error::Features(_) | rbd::Error::Io(IoError::Features(_)) => {
                Self(error.errno()).because(error)
            }
            _ => Self(error.errno()),
        }
    }
}

impl From<std::io::Error> for Errno {
    fn from(error: std::io::Error) -> Self {
        Self(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

/// Runs the body of a function that returns 0 or a negative errno.
pub fn status(body: impl FnOnce() -> Result<()>) -> c_int {
    count(|| body().map(|()| 0)) as c_int
}

/// Runs the body of a function that returns a count or a negative errno.
pub fn count(body: impl FnOnce() -> Result<usize>) -> isize {
    match body() {
        Ok(count) => count as isize,
        Err(Errno(errno)) => -errno as isize,
    }
}
