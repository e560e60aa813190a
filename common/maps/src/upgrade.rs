//! Which releases of Kermes run together: a daemon runs beside its own release and the adjacent
//! ones, and refuses others.

use crate::replication;
use serde_json::Value;
use std::fmt;
use types::features;

/// The features that the map has for every OSD since 0.2.0. OSDs of 0.6.0 still look for them.
pub const PEERING_FEATURES: u64 = features::JOINS | replication::FEATURE;

/// A release of Kermes. The versions 0.N.x have the number N.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KermesRelease(pub u16);

/// A release that is neither this one nor next to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Incompatible(KermesRelease);

impl KermesRelease {
    pub const THIS: Self = Self(7);
    pub const PREVIOUS: Self = Self(Self::THIS.0 - 1);
    /// The key of a daemon's metadata that has its number.
    pub const KEY: &str = "kermes_release";

    /// The release of a daemon, by its value of [`Self::KEY`]. Up to 0.6.0 it has only a version.
    pub fn reported(number: Option<&str>, version: &str) -> Self {
        let number = number.and_then(|number| number.parse().ok()).map(Self);
        // Monitors of the first release report no version either.
        number.or_else(|| Self::of_version(version)).unwrap_or(Self(1))
    }

    /// The release in a text such as `ceph version 20.2.4 (kermes 0.6.0) tentacle (stable)`.
    pub fn of_version(version: &str) -> Option<Self> {
        let (_, rest) = version.split_once("(kermes 0.")?;
        rest.split_once('.')?.0.parse().ok().map(Self)
    }

    /// The key and the value by which a daemon of this build reports its release.
    pub fn own_metadata() -> (String, String) {
        (Self::KEY.to_owned(), Self::THIS.0.to_string())
    }

    /// Fails unless a daemon of this release may run beside this build.
    pub fn check(self) -> Result<(), Incompatible> {
        if self.0.abs_diff(Self::THIS.0) <= 1 { Ok(()) } else { Err(Incompatible(self)) }
    }
}

impl fmt::Display for KermesRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0.{}", self.0)
    }
}

/// Completes a sentence whose subject is the daemon.
impl fmt::Display for Incompatible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "runs Kermes {}, which cannot run beside {}: upgrade one release at a time, or with \
             all daemons stopped",
            self.0,
            KermesRelease::THIS
        )
    }
}

/// Names a running daemon that this build cannot run beside, given the output of `ceph versions`.
pub fn incompatible_daemon(versions: &Value) -> Option<String> {
    [("mon", "a monitor"), ("osd", "an OSD")].into_iter().find_map(|(kind, daemon)| {
        let texts = versions[kind].as_object()?.keys();
        let mut releases = texts.filter_map(|version| KermesRelease::of_version(version));
        let incompatible = releases.find_map(|release| release.check().err())?;
        Some(format!("{daemon} {incompatible}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_takes_precedence_over_the_version() {
        let version = "ceph version 20.2.4 (kermes 0.6.0) tentacle (stable)";

        assert_eq!(KermesRelease::reported(Some("12"), version), KermesRelease(12));
        assert_eq!(KermesRelease::reported(None, version), KermesRelease(6));
        assert_eq!(KermesRelease::reported(None, ""), KermesRelease(1));
    }

    #[test]
    fn only_adjacent_releases_run_together() {
        let this = KermesRelease::THIS.0;
        let accepted = (0..100).filter(|number| KermesRelease(*number).check().is_ok());

        assert_eq!(Vec::from_iter(accepted), [this - 1, this, this + 1]);
    }

    /// Between two releases, the package still has the version of the previous one.
    #[test]
    fn the_number_keeps_up_with_the_version_of_the_package() {
        let package = KermesRelease(env!("CARGO_PKG_VERSION_MINOR").parse().unwrap());

        assert!([KermesRelease::PREVIOUS, KermesRelease::THIS].contains(&package));
    }
}
