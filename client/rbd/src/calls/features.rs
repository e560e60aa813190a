//! The feature bits and flags in the header of an image, and their names.

pub use rbd_format::features::*;

/// The features of a new image, unless others are specified.
pub const DEFAULT: u64 = LAYERING | EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF | DEEP_FLATTEN;

/// The flags that mark parts of an image as invalid.
pub mod flag {
    /// The object map may lack objects that exist, and must not be used until it is rebuilt.
    pub const OBJECT_MAP_INVALID: u64 = 1 << 0;
    /// The object map does not show reliably which objects have changed since the last snapshot.
    pub const FAST_DIFF_INVALID: u64 = 1 << 1;
}

/// Each feature's bit and name, in the order in which `rbd` prints them.
pub const NAMES: [(u64, &str); 12] = [
    (LAYERING, "layering"),
    (STRIPING, "striping"),
    (EXCLUSIVE_LOCK, "exclusive-lock"),
    (OBJECT_MAP, "object-map"),
    (FAST_DIFF, "fast-diff"),
    (DEEP_FLATTEN, "deep-flatten"),
    (JOURNALING, "journaling"),
    (DATA_POOL, "data-pool"),
    (OPERATIONS, "operations"),
    (MIGRATING, "migrating"),
    (NON_PRIMARY, "non-primary"),
    (DIRTY_CACHE, "dirty-cache"),
];

/// The names of the bits that are set. Unknown bits are left out.
pub fn names(features: u64) -> Vec<&'static str> {
    NAMES.iter().filter(|(bit, _)| features & bit != 0).map(|(_, name)| *name).collect()
}

/// The bit of a feature such as `exclusive-lock`, or `None` for an unknown name.
pub fn from_name(name: &str) -> Option<u64> {
    NAMES.iter().find(|(_, known)| *known == name).map(|(bit, _)| *bit)
}

/// The flags that mark these features as invalid.
pub(crate) fn invalid_flags(features: u64) -> u64 {
    let flag = |feature, flag| if features & feature != 0 { flag } else { 0 };
    flag(OBJECT_MAP, flag::OBJECT_MAP_INVALID) | flag(FAST_DIFF, flag::FAST_DIFF_INVALID)
}
