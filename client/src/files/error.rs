//! What was looked at, and why it does not serve: one sentence.

use std::fmt;

/// A file, key or host name that cannot be used. Its message names it, and gives the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    /// An error with this message.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The same, said of `what`.
    pub(super) fn of(self, what: impl fmt::Display) -> Self {
        Self(format!("{what}: {}", self.0))
    }
}

macro_rules! from {
    ($($error:ty),* $(,)?) => {
        $(impl From<$error> for Error {
            fn from(error: $error) -> Self {
                Self(error.to_string())
            }
        })*
    };
}
from!(
    std::io::Error,
    std::num::TryFromIntError,
    objecter::conf::ConfError,
    messenger::auth::crypto::KeyError,
    simple_dns::SimpleDnsError,
);

/// Says what an error is about.
pub(super) trait Context<T> {
    fn context(self, what: impl fmt::Display) -> Result<T, Error>;
    fn with_context<D: fmt::Display>(self, what: impl FnOnce() -> D) -> Result<T, Error>;
}

impl<T, E: Into<Error>> Context<T> for Result<T, E> {
    fn context(self, what: impl fmt::Display) -> Result<T, Error> {
        self.map_err(|error| error.into().of(what))
    }
    fn with_context<D: fmt::Display>(self, what: impl FnOnce() -> D) -> Result<T, Error> {
        self.map_err(|error| error.into().of(what()))
    }
}

impl<T> Context<T> for Option<T> {
    fn context(self, what: impl fmt::Display) -> Result<T, Error> {
        self.ok_or_else(|| Error(what.to_string()))
    }
    fn with_context<D: fmt::Display>(self, what: impl FnOnce() -> D) -> Result<T, Error> {
        self.ok_or_else(|| Error(what().to_string()))
    }
}
