//! The result of a scenario, as its step reports it.

use std::process::ExitCode;
use std::time::Duration;

/// The exit code of a test that cannot run here, as Automake defines it.
pub const SKIPPED: u8 = 77;

/// How a step ended when it did not fail.
pub enum Outcome {
    Passed(String),
    Skipped(String),
}

impl Outcome {
    /// Prints the summary as one last line, and returns the exit code.
    pub fn report(self) -> ExitCode {
        let (text, code) = match self {
            Self::Passed(text) => (text, 0),
            Self::Skipped(why) => (why, SKIPPED),
        };
        println!("{}", text.trim().replace('\n', "; "));
        code.into()
    }
}

/// Formats a duration in milliseconds.
pub fn ms(duration: Duration) -> String {
    format!("{:.0} ms", duration.as_secs_f64() * 1e3)
}
