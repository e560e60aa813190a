//! The superblock's versions 7 to 16, each of which names one set of features.

use crate::format::features::{EXTENDED, GROWN, RESHARDED, SHARED, ZONED};

/// The base format, which has none of the features.
pub const FORMAT_VERSION: u32 = 7;
pub const FORMAT_VERSION_ZONED: u32 = 8;
pub const FORMAT_VERSION_SHARED: u32 = 9;
pub const FORMAT_VERSION_RESHARDED: u32 = 10;

/// The versions that need no mask, with their features. A new feature gets a bit, and no row.
pub(crate) const VERSIONS: [(u32, u32); 10] = [
    (FORMAT_VERSION, 0),
    (FORMAT_VERSION_ZONED, ZONED),
    (FORMAT_VERSION_SHARED, SHARED),
    (FORMAT_VERSION_RESHARDED, SHARED | RESHARDED),
    (11, EXTENDED),
    (12, EXTENDED | ZONED),
    (13, EXTENDED | SHARED),
    (14, EXTENDED | SHARED | RESHARDED),
    (15, EXTENDED | SHARED | GROWN),
    (16, EXTENDED | SHARED | RESHARDED | GROWN),
];
