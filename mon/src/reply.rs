//! The result of a command.

use crate::failure::Failure;

/// A command that was carried out: exit code 0 (or a positive result), a line for people, output.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reply {
    pub code: i32,
    pub status: String,
    pub data: Vec<u8>,
}

impl Reply {
    pub fn status(text: impl Into<String>) -> Self {
        Self { status: text.into(), ..Self::default() }
    }
    pub fn data(data: impl Into<Vec<u8>>) -> Self {
        Self { data: data.into(), ..Self::default() }
    }
    pub fn with_status(mut self, text: impl Into<String>) -> Self {
        self.status = text.into();
        self
    }
}

pub type Outcome = Result<Reply, Failure>;
