//! Throw-away clusters of real daemons on one machine, for the scenarios in `tests/`, the comparisons in
//! `xtask/compare/` and the training of the package's build.
//!
//! * [`cluster`] starts Kermes, [`peer`] Ceph, and [`msgr`] a server of the messenger benchmark;
//! * [`faults`] kills, stops and cuts off daemons, which [`hosts`] puts into network namespaces;
//! * [`program`] selects the build of `kermes`, and [`ports`] the ports of this process.

pub mod cluster;
pub mod faults;
pub mod hosts;
pub mod msgr;
pub mod peer;
pub mod ports;
pub mod program;

use std::path::PathBuf;
use std::process::ExitCode;

/// Returns the exit code of a developer command, and prints its error if it failed.
pub fn exit_code(result: anyhow::Result<ExitCode>) -> ExitCode {
    result.unwrap_or_else(|e| {
        eprintln!("cargo xtask: {e:#}");
        ExitCode::FAILURE
    })
}

/// Returns a path in the temporary directory that no other process uses. It does not create it.
pub fn directory(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("{name}-{}", std::process::id()))
}
