//! The releases of Ceph that are unpacked beside the installed one. Tests find each through an environment variable.

use std::path::PathBuf;
use std::process::Command;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    pub number: u32,
    /// The Debian suite that has it.
    pub suite: &'static str,
}

pub const CEPH_18: Release = Release { number: 18, suite: "trixie" };
pub const CEPH_20: Release = Release { number: 20, suite: "sid" };
pub const RELEASES: [Release; 2] = [CEPH_18, CEPH_20];

/// How much of a release is unpacked. Each part includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Parts {
    Clients,
    Daemons,
    Orchestrators,
}

impl Parts {
    /// Returns the argument of `tests/scripts/ceph/unpack`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Clients => "clients",
            Self::Daemons => "daemons",
            Self::Orchestrators => "orchestrators",
        }
    }
}

impl Release {
    fn variable(self) -> String {
        format!("CEPH_{}", self.number)
    }

    /// Returns the directory that the environment names. `--install-deps` never writes to it.
    pub fn given(self) -> Option<PathBuf> {
        std::path::absolute(std::env::var_os(self.variable())?).ok()
    }

    pub fn directory(self) -> PathBuf {
        self.given()
            .unwrap_or_else(|| crate::cargo::target().join(format!("tools/ceph-{}", self.number)))
    }

    pub fn has(self, parts: Parts) -> bool {
        let program = match parts {
            Parts::Clients => "bin/ceph_test_rados",
            Parts::Daemons => "bin/radosgw",
            Parts::Orchestrators => "bin/virsh",
        };
        self.directory().join(program).exists()
    }
}

/// Sets the variable of each release that is unpacked.
pub fn export_releases(command: &mut Command) -> &mut Command {
    for release in RELEASES.into_iter().filter(|release| release.has(Parts::Clients)) {
        command.env(release.variable(), release.directory());
    }
    command
}
