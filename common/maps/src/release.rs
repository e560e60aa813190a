//! Ceph's releases, as maps name them in one byte and as daemons report them.

use serde_json::{Value, json};

/// `ceph_release_t`: 0 is "unknown", 12 luminous, 16 pacific.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Release(pub u8);

impl Release {
    pub const UNKNOWN: Self = Self(0);
    pub const JEWEL: Self = Self(10);
    pub const KRAKEN: Self = Self(11);
    pub const LUMINOUS: Self = Self(12);
    pub const MIMIC: Self = Self(13);
    pub const NAUTILUS: Self = Self(14);
    pub const OCTOPUS: Self = Self(15);
    pub const PACIFIC: Self = Self(16);
    /// In an incremental: no change.
    pub const UNCHANGED: Self = Self(0xff);

    const NAMES: [&str; 21] = [
        "unknown",
        "argonaut",
        "bobtail",
        "cuttlefish",
        "dumpling",
        "emperor",
        "firefly",
        "giant",
        "hammer",
        "infernalis",
        "jewel",
        "kraken",
        "luminous",
        "mimic",
        "nautilus",
        "octopus",
        "pacific",
        "quincy",
        "reef",
        "squid",
        "tentacle",
    ];

    /// The lower-case name; "unknown" for a number without one.
    pub fn name(self) -> &'static str {
        Self::NAMES.get(self.0 as usize).copied().unwrap_or("unknown")
    }

    pub fn from_name(name: &str) -> Option<Self> {
        let at = Self::NAMES.iter().skip(1).position(|n| *n == name)?;
        Some(Self(at as u8 + 1))
    }
}

/// The release of Ceph that a daemon's version names, as in `ceph version 20.2.4 (kermes 0.3.0) tentacle (stable)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CephVersion<'a> {
    /// Such as `20.2.4`; `unknown` if the text is not a version.
    pub number: &'a str,
    pub release: Release,
}

impl<'a> CephVersion<'a> {
    pub fn of(text: &'a str) -> Self {
        let number = text.strip_prefix("ceph version ").and_then(|rest| rest.split(' ').next());
        let number = number.unwrap_or("unknown");
        let major = number.split('.').next().and_then(|major| major.parse().ok());
        Self { number, release: major.map_or(Release::UNKNOWN, Release) }
    }

    /// The reply to a daemon's command `version`.
    pub fn dump(self) -> Value {
        json!({"version": self.number, "release": self.release.name(), "release_type": "stable"})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_agree() {
        assert_eq!(Release::PACIFIC.name(), "pacific");
        assert_eq!(Release::from_name("luminous"), Some(Release::LUMINOUS));
        assert_eq!(Release::from_name("unknown"), None);
        assert_eq!(Release::UNCHANGED.name(), "unknown");
    }

    #[test]
    fn each_version_names_its_own_release() {
        let parts = |text| (CephVersion::of(text).number, CephVersion::of(text).release.name());
        assert_eq!(
            parts("ceph version 16.2.15 (kermes 0.2.0) pacific (stable)"),
            ("16.2.15", "pacific")
        );
        assert_eq!(
            parts("ceph version 20.2.4 (kermes 0.3.0) tentacle (stable)"),
            ("20.2.4", "tentacle")
        );
        assert_eq!(parts("unknown"), ("unknown", "unknown"));
    }
}
