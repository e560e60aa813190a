//! What the commands of `kermes` share, so that a command can live in a library crate of its own: the options
//! of clients and of RDMA, output and progress, and the start of a daemon.

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

pub mod connect;
pub mod daemon;
pub mod out;
pub mod progress;
pub mod rdma;

/// Parses a UUID in the usual form, for clap.
pub fn parse_fsid(text: &str) -> Result<types::Fsid, String> {
    types::Fsid::parse(text).ok_or_else(|| format!("{text} is not a uuid (8-4-4-4-12 hex digits)"))
}
