//! The features of a store's format, and the versions that stand for them. docs/formats.md#seastore
//!
//! Each of the versions 7 to 16 names one set of features. Any other set is stored as a mask, under version 17. A store
//! gets that version only if no earlier one fits, so earlier releases open every store whose features they all know.

use super::{BLOCK, ProbeError};

/// The base format, which has none of the features.
pub const FORMAT_VERSION: u32 = 7;
pub const FORMAT_VERSION_ZONED: u32 = 8;
pub const FORMAT_VERSION_SHARED: u32 = 9;
pub const FORMAT_VERSION_RESHARDED: u32 = 10;
/// The superblock has a mask of features in place of the block size.
const FORMAT_VERSION_MASK: u32 = 17;

/// Segments are zones.
pub(super) const ZONED: u32 = 1 << 0;
/// Segments change their owner.
pub(super) const SHARED: u32 = 1 << 1;
/// The number of shards has been changed.
pub(super) const RESHARDED: u32 = 1 << 2;
/// The store may hold homes and large values.
pub(super) const EXTENDED: u32 = 1 << 3;
/// Segments have been added.
pub(super) const GROWN: u32 = 1 << 4;
/// Logical addresses may have versions.
pub(super) const VERSIONED: u32 = 1 << 5;
/// Segments begin at multiples of 64 KiB.
pub(super) const ALIGNED: u32 = 1 << 6;
/// Checksums may be hashes, and the store may hold every other encoding that releases up to 0.5.0 lack.
pub(super) const HASHED: u32 = 1 << 7;
/// The store may hold bundles.
pub(super) const BUNDLED: u32 = 1 << 8;
const KNOWN: u32 =
    ZONED | SHARED | RESHARDED | EXTENDED | GROWN | VERSIONED | ALIGNED | HASHED | BUNDLED;

/// The versions that need no mask, with their features. A new feature gets a bit, and no row.
const VERSIONS: [(u32, u32); 10] = [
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

/// Returns the version of a store with these features, and the field that is its block size or its mask.
pub(super) fn encode(features: u32) -> (u32, u32) {
    match VERSIONS.iter().find(|(_, of)| *of == features) {
        Some((version, _)) => (*version, BLOCK as u32),
        None => (FORMAT_VERSION_MASK, features),
    }
}

/// The inverse of [`encode`]. Returns `None` if `field` is a wrong block size.
pub(super) fn decode(version: u32, field: u32) -> Result<Option<u32>, ProbeError> {
    if version == FORMAT_VERSION_MASK {
        return match field & !KNOWN {
            0 => Ok(Some(field)),
            bits => Err(ProbeError::UnknownFeatures { bits }),
        };
    }
    match VERSIONS.iter().find(|(of, _)| *of == version) {
        Some((_, features)) => Ok((u64::from(field) == BLOCK).then_some(*features)),
        None => Err(ProbeError::WrongVersion { found: version, known: FORMAT_VERSION_MASK }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Superblock;
    use crate::testing::Rig;
    use types::hash::crc32c;

    #[test]
    fn only_features_without_a_version_are_stored_as_a_mask() {
        let versions = (0..=KNOWN).map(|features| {
            let (version, field) = encode(features);
            assert_eq!(decode(version, field), Ok(Some(features)));
            version
        });
        let mut versions: Vec<u32> = versions.filter(|version| *version != 17).collect();
        versions.sort_unstable();
        assert!(versions.into_iter().eq(7..=16));
    }

    #[test]
    fn a_superblock_with_a_mask_is_read_unless_it_has_unknown_or_impossible_features() {
        let superblock = Rig::new().core.config.superblock;
        let with = |version: u32, field: u32| {
            let mut block = superblock.encode().to_vec();
            block[20..24].copy_from_slice(&version.to_le_bytes());
            block[76..80].copy_from_slice(&field.to_le_bytes());
            let crc = crc32c(!0, &block[20..128]);
            block[16..20].copy_from_slice(&crc.to_le_bytes());
            Superblock::decode(&block)
        };
        assert_eq!(with(17, superblock.features()), Ok(superblock));
        assert_eq!(with(17, EXTENDED | 512), Err(ProbeError::UnknownFeatures { bits: 512 }));
        assert_eq!(with(18, EXTENDED), Err(ProbeError::WrongVersion { found: 18, known: 17 }));
        assert!(matches!(with(11, 512), Err(ProbeError::Corrupt { .. })));
        let possible = superblock.features() | BUNDLED;
        for features in (0..=KNOWN).filter(|features| features & !possible != 0) {
            assert!(matches!(with(17, features), Err(ProbeError::Corrupt { .. })), "{features}");
        }
    }
}
