//! Messages on standard error that cannot stop the program.
//!
//! `eprintln!` panics if its write fails. A full log disk, or a log reader that has exited, would then abort every
//! daemon on the host at its next line. These macros drop the message instead.

use std::fmt::Arguments;
use std::io::Write;

/// Writes a message at once, so that the lines of processes that share a log do not mix.
pub fn write(message: Arguments<'_>, ending: &str) {
    // There is nowhere left to report a failure.
    let _ = std::io::stderr().write_all(format!("{message}{ending}").as_bytes());
}

/// Like `eprint!`, but drops the text if it cannot be written.
#[macro_export]
macro_rules! report {
    ($($argument:tt)+) => { $crate::stderr::write(format_args!($($argument)+), "") };
}

/// Like `eprintln!`, but drops the line if it cannot be written.
#[macro_export]
macro_rules! reportln {
    ($($argument:tt)+) => { $crate::stderr::write(format_args!($($argument)+), "\n") };
}
