//! Sets of on-disk features, by which a daemon and a file system are matched.

use std::collections::BTreeMap;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};

/// Feature ID -> name. IDs are 1 to 63, because the encoding also has them as a bit mask.
type Features = BTreeMap<u64, String>;

/// The features that a daemon supports, or that a file system's stored metadata use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CompatSet {
    /// Features that a daemon may ignore.
    pub compat: Features,
    /// Features that a daemon needs for writing.
    pub ro_compat: Features,
    /// Features that a daemon needs for reading.
    pub incompat: Features,
}

impl CompatSet {
    /// What a new file system requires until its first daemon adds its own features.
    pub fn of_new_file_system() -> Self {
        let incompat = [
            (1, "base v0.20"),
            (2, "client writeable ranges"),
            (3, "default file layouts on dirs"),
            (4, "dir inode in separate object"),
            (5, "mds uses versioned encoding"),
            (6, "dirfrag is stored in omap"),
            (8, "no anchor table"),
            (9, "file layout v2"),
            (10, "snaprealm v2"),
        ];
        Self {
            incompat: incompat.map(|(id, name)| (id, name.to_owned())).into(),
            ..Self::default()
        }
    }

    /// Whether a daemon with these features may write metadata that use `stored`.
    pub fn can_write(&self, stored: &Self) -> bool {
        let covers =
            |own: &Features, needed: &Features| needed.keys().all(|id| own.contains_key(id));
        covers(&self.incompat, &stored.incompat) && covers(&self.ro_compat, &stored.ro_compat)
    }

    /// Adds the features of `other`.
    pub fn merge(&mut self, other: &Self) {
        self.compat.extend(other.compat.clone());
        self.ro_compat.extend(other.ro_compat.clone());
        self.incompat.extend(other.incompat.clone());
    }

    pub(super) fn parts(&self) -> [&Features; 3] {
        [&self.compat, &self.ro_compat, &self.incompat]
    }
}

pub(super) fn mask(features: &Features) -> u64 {
    features.keys().filter(|id| **id < 64).fold(0, |mask, id| mask | 1 << id)
}

impl Encode for CompatSet {
    fn encode(&self, out: &mut Vec<u8>) {
        for features in self.parts() {
            mask(features).encode(out);
            features.encode(out);
        }
    }
}

impl Decode for CompatSet {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let mut part = || {
            let (_mask, features): (u64, Features) = r.get()?;
            match features.keys().find(|id| !(1..64).contains(*id)) {
                Some(id) => Err(DecodeError::Invalid { what: "feature ID", value: *id }),
                None => Ok(features),
            }
        };
        Ok(Self { compat: part()?, ro_compat: part()?, incompat: part()? })
    }
}
