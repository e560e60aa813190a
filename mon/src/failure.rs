//! Why a request was refused, as a client hears it.

use types::errno;

/// A command that was refused; nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Negative errno.
    pub code: i32,
    pub status: String,
}

impl Failure {
    pub fn new(code: i32, status: impl Into<String>) -> Self {
        Self { code, status: status.into() }
    }
    pub fn invalid(status: impl Into<String>) -> Self {
        Self::new(errno::EINVAL, status)
    }
    pub fn not_found(status: impl Into<String>) -> Self {
        Self::new(errno::ENOENT, status)
    }
}
