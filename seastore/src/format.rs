//! Superblock, division of the device into regions, and what `mkfs` writes. docs/formats.md#seastore

pub(crate) mod anchor;
mod features;
mod grow;
pub(crate) mod layout;
mod reshard;

pub use features::{
    FORMAT_VERSION, FORMAT_VERSION_RESHARDED, FORMAT_VERSION_SHARED, FORMAT_VERSION_ZONED,
};
pub use grow::{Growth, GrowthLimit};
pub use reshard::{FIRST_SEGMENTS, RESHARD_MAX, ReshardError, Resharded};

use crate::format::anchor::Anchor;
use bytes::Bytes;
use features::{ALIGNED, BUNDLED, EXTENDED, GROWN, HASHED, RESHARDED, SHARED, VERSIONED, ZONED};
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, aligned_buf};
use types::zone::ZoneTraits;
use types::{Fsid, OsdId};

pub(crate) const BLOCK: u64 = BLOCK_SIZE as u64;
const MAGIC: &[u8; 16] = b"kermes seastore\n";
/// No object reaches past this many bytes (1 TiB).
pub const OBJECT_SIZE_MAX: u64 = 1 << 40;
/// The longest xattr value, omap value and omap header, in bytes.
pub const LARGE_VALUE_BYTES_MAX: usize = 128 << 20;
/// The longest value that is stored in a page, in bytes, and the longest that releases up to 0.2.0 store at all. With
/// its key it fits in the smallest segment. A longer one is a *large value*, which is stored as data blocks.
pub const VALUE_BYTES_MAX: usize = 512 << 10;
/// Bytes of the superblock that mean something; the rest of its block is zero, but for
/// [`SIGNATURE`].
const SUPERBLOCK_BYTES: usize = 128;
/// These bytes of the superblock are a protective MBR, by which other programs see that the disk is
/// in use.
///
/// No GPT goes with it, because firmware would write the missing second copy of that over our data.
pub const SIGNATURE: std::ops::Range<usize> = 446..512;
/// Its only entry: the type 0xEE, from sector 1 to the end. The kernel makes no partition of it.
const WHOLE_DISK: [u8; 16] =
    [0, 0, 2, 0, 0xee, 0xff, 0xff, 0xff, 1, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];
const SEGMENT_BYTES_MIN: u64 = 1 << 20;
const SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// The segments of a new store begin at multiples of this, which is the largest unit in which QLC drives map their flash.
const ALIGNMENT: u64 = 64 << 10;
/// A region has at least this many segments, so that the reserves leave most of it for data.
const SEGMENTS_MIN: u64 = 24;
/// Segments are as large as possible with this many in a region: a dozen are always open, free, or
/// kept for a checkpoint, and what they take is taken from the cleaner.
const SEGMENTS_WANTED: u64 = 1500;
const SHARDS_MAX: u16 = 256;
/// Zones with superblocks, at the device's start, and with anchors, at a region's.
const SUPERBLOCK_ZONES: u64 = 2;
pub(crate) const ANCHOR_ZONES: u64 = 2;
/// Zones that a shard has begun at once: of the journal, of checkpoints, of cold data of two ages, and
/// both of anchors.
const ACTIVE_ZONES_MIN: u32 = 6;

/// First and last block of a device hold the same superblock; of a zoned device, the first blocks of
/// its first two zones.
///
/// ```text
/// | offset | size | field                                          |
/// |      0 |   16 | magic "kermes seastore\n"                      |
/// |     16 |    4 | crc32c (seed !0) of bytes 20..128              |
/// |     20 |    4 | format version; see `features`                 |
/// |     24 |   16 | cluster fsid                                   |
/// |     40 |   16 | osd uuid                                       |
/// |     56 |   16 | store uuid, new at every mkfs                  |
/// |     72 |    4 | osd id                                         |
/// |     76 |    4 | block size; in version 17 a mask of features   |
/// |     80 |    8 | device size, bytes                             |
/// |     88 |    2 | region count, a power of two                   |
/// |     90 |    2 | from version 9: regions of a group; or 0       |
/// |     92 |    4 | segment size, bytes, a power of two; the       |
/// |        |      | capacity of a zone                             |
/// |     96 |    8 | region size, bytes; region i starts at         |
/// |        |      | that of the first + i * region size            |
/// |    104 |    8 | zone size, bytes, a power of two; 0: not zoned |
/// |        |      | from version 15: added segments of each group  |
/// |    112 |    4 | zones that may be active, 0 for any number     |
/// |    116 |   12 | 0; version 10 uses bytes 112..128              |
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Superblock {
    pub cluster: Fsid,
    pub osd_uuid: Fsid,
    pub store_uuid: Fsid,
    pub osd: OsdId,
    pub device_bytes: u64,
    pub shards: u16,
    /// This many consecutive regions form a group, whose shards exchange segments. A power of two;
    /// with 1, each shard is confined to its region.
    pub group_shards: u16,
    pub segment_bytes: u32,
    pub region_bytes: u64,
    /// The segments that each group has gained by [`Growth`]. They follow the last region.
    pub added_segments: u32,
    /// Of a zoned device, whose segments are its zones.
    pub zones: Option<ZoneTraits>,
    /// `None` while the store has the shards that `mkfs` made, one for each region.
    pub resharded: Option<Resharded>,
    /// The store may hold homes, and values that are stored as data blocks, which earlier formats lack.
    /// [`Superblock::upgraded`] sets this. Without it a shard records no homes.
    pub is_extended: bool,
    /// Logical addresses may have versions, which releases up to 0.4.0 lack. [`Superblock::upgraded`] sets this.
    pub has_versions: bool,
    /// Checksums may be hashes, and the store may hold every other encoding that releases up to 0.5.0 lack.
    /// [`Superblock::upgraded`] sets this. A shard writes those encodings whatever this says.
    pub has_hashes: bool,
    /// Its segments begin at multiples of 64 KiB. Only `mkfs` sets this, and not on a zoned device.
    pub is_aligned: bool,
    /// The store may hold compressed data, which releases up to 0.6.0 cannot read. A shard sets
    /// this with its first bundle, and reads bundles whatever this says.
    pub has_bundles: bool,
}

/// What a root of a release up to 0.5.0 has for each segment. It limits the size of a group.
pub(crate) const LISTED_SEGMENT_BYTES: usize = 13;

/// What a new store is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MkfsParams {
    pub cluster: Fsid,
    pub osd: OsdId,
    pub osd_uuid: Fsid,
    /// Never used before: it tells this store's records from those of an older one on the device.
    pub store_uuid: Fsid,
    pub device_bytes: u64,
    /// Store shards, a power of two up to 256. [`MkfsParams::SHARDS_DEFAULT`] unless there is a
    /// reason.
    pub shards: u16,
    /// Of a zoned device.
    pub zones: Option<ZoneTraits>,
}
impl MkfsParams {
    pub const SHARDS_DEFAULT: u16 = 8;

    /// Returns the fewest shards that can address a whole device without zones.
    pub fn shards_min(device_bytes: u64) -> u16 {
        let regions = device_bytes.div_ceil(u32::MAX as u64 * BLOCK);
        regions.next_power_of_two().min(SHARDS_MAX.into()) as u16
    }

    /// As many shards as a zoned device has zones for, at most the default, at least one.
    pub fn shards_for(zones: &ZoneTraits, device_bytes: u64) -> u16 {
        let fits = |shards: u16| {
            let needed = SUPERBLOCK_ZONES + shards as u64 * (ANCHOR_ZONES + SEGMENTS_MIN);
            device_bytes / zones.bytes.max(1) >= needed && enough_active(zones, shards)
        };
        let mut shards = Self::SHARDS_DEFAULT;
        while shards > 1 && !fits(shards) {
            shards /= 2;
        }
        shards
    }
}

fn enough_active(zones: &ZoneTraits, shards: u16) -> bool {
    zones.active_max == 0 || zones.active_max / shards.max(1) as u32 >= ACTIVE_ZONES_MIN
}

/// Why no store can be made with these parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MkfsError {
    #[error("the device has {device_bytes} bytes, at least {needed} are needed")]
    TooSmall { device_bytes: u64, needed: u64 },
    /// Not a power of two from 1 to 256.
    #[error("{shards} shards: must be a power of two from 1 to {SHARDS_MAX}")]
    Shards { shards: u16 },
    /// The device writes to fewer zones at once than the shards do.
    #[error(
        "{shards} shards write to {ACTIVE_ZONES_MIN} zones each, and the device to at most \
         {active_max} at once"
    )]
    ActiveZones { shards: u16, active_max: u32 },
    /// Zones that are too small, too large or no power of two.
    #[error("zones of {bytes} bytes that hold {capacity} are of no use to the store")]
    Zones { bytes: u64, capacity: u64 },
}

/// Why a device holds no store that can be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProbeError {
    /// Zeros where a superblock would be.
    #[error("the device is blank")]
    Blank,
    /// Something else's data.
    #[error("the device holds data that is not of this store")]
    Foreign,
    /// Ours, with both copies damaged.
    #[error("both superblocks are corrupt (checksum {found:#010x}, expected {expected:#010x})")]
    Corrupt { expected: u32, found: u32 },
    #[error("the store has format version {found}, this program knows {known}")]
    WrongVersion { found: u32, known: u32 },
    /// The bits of the format's mask that only a later release knows.
    #[error("the store's format has features that need a later release ({bits:#x})")]
    UnknownFeatures { bits: u32 },
    /// The device is smaller than its store.
    #[error(
        "the device has shrunk to {device_bytes} bytes, and {store_bytes} are needed for its \
         store; restore its size"
    )]
    Shrunk { device_bytes: u64, store_bytes: u64 },
    /// The device is smaller than any store.
    #[error("the device has {device_bytes} bytes, at least {needed} are needed")]
    TooSmall { device_bytes: u64, needed: u64 },
    /// Another cluster's (from [`Superblock::check_cluster`]).
    #[error("the store belongs to cluster {found}, not to {expected}")]
    OtherCluster { found: Fsid, expected: Fsid },
}

/// Where the two superblocks of a device are, bytes. The second is the last whole block.
pub fn superblock_offsets(device_bytes: u64) -> [u64; 2] {
    [0, (device_bytes / BLOCK).saturating_sub(1) * BLOCK]
}

/// The same of a zoned device, which has zones of `zone_bytes`.
pub fn zoned_superblock_offsets(zone_bytes: u64) -> [u64; 2] {
    [0, zone_bytes]
}

/// Says what a device holds, given its size and the blocks at [`superblock_offsets`]
/// or [`zoned_superblock_offsets`]. One whole
/// copy is enough.
pub fn probe(device_bytes: u64, first: &[u8], last: &[u8]) -> Result<Superblock, ProbeError> {
    let (a, b) = (Superblock::decode(first), Superblock::decode(last));
    let found = match (a, b) {
        (Ok(sb), _) | (_, Ok(sb)) => sb,
        // A device that was cut loses its last block, one that is foreign has no magic in either:
        // the error that knows most wins.
        (Err(a), Err(b)) => return Err(if rank(&b) > rank(&a) { b } else { a }),
    };
    if found.device_bytes > device_bytes {
        return Err(ProbeError::Shrunk { device_bytes, store_bytes: found.device_bytes });
    }
    Ok(found)
}

fn rank(e: &ProbeError) -> u8 {
    match e {
        ProbeError::Blank => 0,
        ProbeError::Foreign => 1,
        ProbeError::Corrupt { .. } => 2,
        _ => 3,
    }
}

impl Superblock {
    /// Refuses a store of another cluster.
    pub fn check_cluster(&self, expected: Fsid) -> Result<(), ProbeError> {
        if self.cluster == expected {
            return Ok(());
        }
        Err(ProbeError::OtherCluster { found: self.cluster, expected })
    }

    /// The version of the format on the device.
    pub fn version(&self) -> u32 {
        features::encode(self.features()).0
    }

    fn features(&self) -> u32 {
        let bit = |is_set: bool, bit: u32| if is_set { bit } else { 0 };
        let extended = bit(self.is_extended, EXTENDED)
            | bit(self.has_versions, VERSIONED)
            | bit(self.has_hashes, HASHED);
        if self.zones.is_some() {
            return ZONED | extended;
        }
        extended
            | bit(self.is_aligned, ALIGNED)
            | bit(self.has_bundles, BUNDLED)
            | bit(self.shares_segments(), SHARED)
            | bit(self.resharded.is_some(), RESHARDED)
            | bit(self.added_segments > 0, GROWN | EXTENDED)
    }

    /// The superblock of the same store in the newest format. Both copies on the device must be
    /// durably replaced by it before a store is opened with it: an older program accepts a device
    /// if either copy has a version that it knows.
    pub fn upgraded(self) -> Self {
        if self.zones.is_some() || self.shares_segments() {
            return Self { is_extended: true, has_versions: true, has_hashes: true, ..self };
        }
        let sizes = std::iter::successors(Some(self.shards), |n| (*n > 1).then_some(n / 2));
        let mut possible = sizes.filter(|group_shards| self.can_group(*group_shards));
        Self {
            group_shards: possible.next().unwrap_or(1),
            is_extended: true,
            has_versions: true,
            has_hashes: true,
            ..self
        }
    }

    /// Whether overwritten blocks may return to their places.
    pub(crate) fn keeps_homes(&self) -> bool {
        self.is_extended && self.zones.is_none()
    }

    /// Returns the number of regions.
    pub fn regions(&self) -> u16 {
        self.resharded.map_or(self.shards, |resharded| resharded.regions)
    }

    /// Returns whether segments change their owner, so that the shards need a broker.
    pub fn shares_segments(&self) -> bool {
        self.group_shards > 1 || self.resharded.is_some() || self.added_segments > 0
    }

    pub(crate) fn groups(&self) -> u16 {
        self.regions() / self.group_shards
    }

    /// Returns the number of segments of one group: those of its regions, and the added ones.
    pub fn group_segments(&self) -> u64 {
        self.segment_count() * u64::from(self.group_shards) + u64::from(self.added_segments)
    }

    /// Returns the size of all segments together.
    pub fn segments_bytes(&self) -> u64 {
        self.group_segments() * u64::from(self.groups()) * u64::from(self.segment_bytes)
    }

    /// Returns the device offset of the first added segment.
    fn added_offset(&self) -> u64 {
        self.region_offset(self.regions()).next_multiple_of(self.alignment())
    }

    fn alignment(&self) -> u64 {
        if self.is_aligned { ALIGNMENT } else { BLOCK }
    }

    /// Returns the size of the added segments of all groups.
    fn added_bytes(&self) -> u64 {
        self.all_added_segments() * u64::from(self.segment_bytes)
    }

    fn all_added_segments(&self) -> u64 {
        // Admission calls this for every transaction, and most stores never grow.
        match self.added_segments {
            0 => 0,
            added => u64::from(added) * u64::from(self.groups()),
        }
    }

    /// Returns the number of a shard's group. Shard `group * group_shards` is the first of that group.
    pub fn group_of(&self, shard: u16) -> u16 {
        shard % self.regions() / self.group_shards
    }

    /// Returns the shards of a group, in ascending order.
    pub fn shards_of_group(self, group: u16) -> impl Iterator<Item = u16> {
        (0..self.shards).filter(move |shard| self.group_of(*shard) == group)
    }

    /// Returns the size of one shard's equal part of the store.
    pub(crate) fn shard_bytes(&self) -> u64 {
        self.per_shard(self.region_bytes, self.added_bytes())
    }

    /// Returns the number of segments in one shard's equal part of the store.
    pub(crate) fn shard_segments(&self) -> u64 {
        self.per_shard(self.segment_count(), self.all_added_segments())
    }

    fn per_shard(&self, per_region: u64, added: u64) -> u64 {
        // The number of shards is a power of two, and admission calls this for every transaction.
        (per_region * u64::from(self.regions()) + added) >> self.shards.trailing_zeros()
    }

    /// Whether one shard could own the segments of this many regions, and the added ones.
    fn can_group(&self, group_shards: u16) -> bool {
        let segments = self.segment_count().saturating_mul(group_shards as u64);
        self.zones.is_none()
            && group_shards.is_power_of_two()
            && group_shards <= self.regions()
            && segments + u64::from(self.added_segments) <= group_segments_max(self.segment_bytes)
    }

    pub fn encode(&self) -> Bytes {
        let mut b = vec![0; SUPERBLOCK_BYTES];
        b[..16].copy_from_slice(MAGIC);
        let (version, block_size_or_mask) = features::encode(self.features());
        b[20..24].copy_from_slice(&version.to_le_bytes());
        b[24..40].copy_from_slice(&self.cluster.0);
        b[40..56].copy_from_slice(&self.osd_uuid.0);
        b[56..72].copy_from_slice(&self.store_uuid.0);
        b[72..76].copy_from_slice(&self.osd.0.to_le_bytes());
        b[76..80].copy_from_slice(&block_size_or_mask.to_le_bytes());
        b[80..88].copy_from_slice(&self.device_bytes.to_le_bytes());
        b[88..90].copy_from_slice(&self.regions().to_le_bytes());
        if let Some(resharded) = &self.resharded {
            resharded.encode(self.shards, &mut b);
        }
        if self.shares_segments() {
            b[90..92].copy_from_slice(&self.group_shards.to_le_bytes());
        }
        b[92..96].copy_from_slice(&self.segment_bytes.to_le_bytes());
        b[96..104].copy_from_slice(&self.region_bytes.to_le_bytes());
        b[104..108].copy_from_slice(&self.added_segments.to_le_bytes());
        if let Some(zones) = &self.zones {
            b[104..112].copy_from_slice(&zones.bytes.to_le_bytes());
            b[112..116].copy_from_slice(&zones.active_max.to_le_bytes());
        }
        let crc = crc32c(!0, &b[20..]);
        b[16..20].copy_from_slice(&crc.to_le_bytes());
        let mut block = aligned_buf(BLOCK_SIZE);
        block.extend_from_slice(&b);
        block.resize(BLOCK_SIZE, 0);
        block[SIGNATURE][..WHOLE_DISK.len()].copy_from_slice(&WHOLE_DISK);
        block[SIGNATURE.end - 2..SIGNATURE.end].copy_from_slice(&[0x55, 0xaa]);
        block.freeze()
    }

    /// Decodes one copy.
    pub fn decode(block: &[u8]) -> Result<Self, ProbeError> {
        if block.len() < SUPERBLOCK_BYTES {
            let needed = BLOCK;
            return Err(ProbeError::TooSmall { device_bytes: block.len() as u64, needed });
        }
        if &block[..16] != MAGIC {
            let blank = block.iter().all(|b| *b == 0);
            return Err(if blank { ProbeError::Blank } else { ProbeError::Foreign });
        }
        let u32_at = |at: usize| u32::from_le_bytes(block[at..at + 4].try_into().expect("4 bytes"));
        let u64_at = |at: usize| u64::from_le_bytes(block[at..at + 8].try_into().expect("8 bytes"));
        let uuid_at = |at: usize| Fsid(block[at..at + 16].try_into().expect("16 bytes"));
        let (expected, found) = (u32_at(16), crc32c(!0, &block[20..SUPERBLOCK_BYTES]));
        if expected != found {
            return Err(ProbeError::Corrupt { expected, found });
        }
        let corrupt = ProbeError::Corrupt { expected, found };
        let features = features::decode(u32_at(20), u32_at(76))?.ok_or(corrupt)?;
        let [zoned, shared, is_grown, is_extended] =
            [ZONED, SHARED, GROWN, EXTENDED].map(|bit| features & bit != 0);
        let resharded = (features & RESHARDED != 0).then(|| Resharded::decode(block));
        let sb = Self {
            cluster: uuid_at(24),
            osd_uuid: uuid_at(40),
            store_uuid: uuid_at(56),
            osd: OsdId(u32_at(72)),
            device_bytes: u64_at(80),
            shards: resharded
                .map_or(u16::from_le_bytes([block[88], block[89]]), |(_, shards)| shards),
            resharded: resharded.map(|(fields, _)| fields),
            group_shards: if shared { u16::from_le_bytes([block[90], block[91]]) } else { 1 },
            segment_bytes: u32_at(92),
            region_bytes: u64_at(96),
            added_segments: if is_grown { u32_at(104) } else { 0 },
            zones: zoned.then(|| ZoneTraits {
                bytes: u64_at(104),
                capacity: u32_at(92) as u64,
                active_max: u32_at(112),
            }),
            is_extended,
            has_versions: features & VERSIONED != 0,
            has_hashes: features & HASHED != 0,
            is_aligned: features & ALIGNED != 0,
            has_bundles: features & BUNDLED != 0,
        };
        let segments_sane = match &sb.zones {
            None => {
                (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&(sb.segment_bytes as u64))
                    && sb.segment_bytes.is_power_of_two()
                    && sb.region_bytes.is_multiple_of(sb.alignment())
            }
            Some(zones) => {
                are_usable(zones)
                    && enough_active(zones, sb.shards)
                    && sb.region_bytes.is_multiple_of(zones.bytes)
                    && sb.region_bytes / BLOCK <= u32::MAX as u64
            }
        };
        let sane = sb.features() == features
            && sb.regions().is_power_of_two()
            && sb.regions() <= SHARDS_MAX
            && segments_sane
            && sb
                .region_bytes
                .checked_mul(sb.regions() as u64)
                .and_then(|all| all.checked_add(sb.around_regions()))
                .is_some_and(|all| all <= sb.device_bytes)
            && sb.segment_count() >= SEGMENTS_MIN
            && (!shared || sb.can_group(sb.group_shards))
            && (!is_grown || sb.added_bytes() <= sb.device_bytes - BLOCK - sb.added_offset())
            && (sb.resharded.is_none() || sb.is_reshard_sane());
        // A right checksum over a layout that cannot be: treat it as damage, never compute with it.
        if sane { Ok(sb) } else { Err(corrupt) }
    }

    /// Start of a shard's region, bytes from the start of the device.
    pub fn region_offset(&self, shard: u16) -> u64 {
        let first = match self.zones {
            Some(zones) => SUPERBLOCK_ZONES * zones.bytes,
            // Two anchors precede the segments.
            None if self.is_aligned => ALIGNMENT - 2 * BLOCK,
            None => BLOCK,
        };
        first + shard as u64 * self.region_bytes
    }
    /// Bytes of the device that are in no region.
    fn around_regions(&self) -> u64 {
        self.zones
            .map_or(self.alignment() + BLOCK, |zones| SUPERBLOCK_ZONES.saturating_mul(zones.bytes))
    }

    /// Segments of one region, which has two anchor blocks at either end, or two zones of anchors.
    pub fn segment_count(&self) -> u64 {
        match &self.zones {
            None => self.region_bytes.saturating_sub(4 * BLOCK) / self.segment_bytes as u64,
            Some(zones) => (self.region_bytes / zones.bytes).saturating_sub(ANCHOR_ZONES),
        }
    }
    /// From the start of a segment to that of the next, bytes, a power of two.
    pub(crate) fn segment_stride(&self) -> u64 {
        self.zones.map_or(self.segment_bytes as u64, |zones| zones.bytes)
    }
    /// Its anchors: even, odd, even again, odd again. Not on a zoned device.
    pub(crate) fn anchor_offsets(&self, shard: u16) -> [u64; 4] {
        if shard >= self.regions() {
            return self.added_anchor_offsets(shard);
        }
        let start = self.region_offset(shard);
        let end = start + self.region_bytes;
        [start, start + BLOCK, end - 2 * BLOCK, end - BLOCK]
    }
    pub(crate) fn segments_offset(&self, shard: u16) -> u64 {
        let anchors = self.zones.map_or(2 * BLOCK, |zones| ANCHOR_ZONES * zones.bytes);
        self.region_offset(shard) + anchors
    }
    /// Where the two copies of the superblock are, bytes.
    pub fn offsets(&self) -> [u64; 2] {
        match &self.zones {
            None => superblock_offsets(self.device_bytes),
            Some(zones) => zoned_superblock_offsets(zones.bytes),
        }
    }
}

/// The most segments that one shard can own, and so the most of a group. A place is 32 bits wide, and a root, which
/// lists the shard's segments, lies in one segment and needs the other half of it for its other lists.
fn group_segments_max(segment_bytes: u32) -> u64 {
    let segment_bytes = u64::from(segment_bytes);
    let addressed = u64::from(u32::MAX) / (segment_bytes / BLOCK);
    addressed.min(segment_bytes / 2 / LISTED_SEGMENT_BYTES as u64)
}

/// Whether zones like these can be segments.
fn are_usable(zones: &ZoneTraits) -> bool {
    let capacity = SEGMENT_BYTES_MIN..=zones.bytes.min(u32::MAX as u64);
    zones.bytes.is_power_of_two()
        && capacity.contains(&zones.capacity)
        && zones.capacity.is_multiple_of(BLOCK)
}

/// The superblock that [`mkfs_plan`] would write.
pub fn superblock_for(params: &MkfsParams) -> Result<Superblock, MkfsError> {
    let shards = params.shards;
    if !shards.is_power_of_two() || shards > SHARDS_MAX {
        return Err(MkfsError::Shards { shards });
    }
    let (segment_bytes, region_bytes) = match &params.zones {
        None => plain_layout(params)?,
        Some(zones) => zoned_layout(params, zones)?,
    };
    let superblock = Superblock {
        cluster: params.cluster,
        osd_uuid: params.osd_uuid,
        store_uuid: params.store_uuid,
        osd: params.osd,
        device_bytes: params.device_bytes,
        shards,
        group_shards: 1,
        segment_bytes,
        region_bytes,
        added_segments: 0,
        zones: params.zones,
        resharded: None,
        is_extended: false,
        has_versions: false,
        has_hashes: false,
        is_aligned: false,
        has_bundles: false,
    };
    Ok(aligned(superblock).unwrap_or(superblock).upgraded())
}

/// The same new store with aligned segments, unless it is zoned or too few would be left.
fn aligned(plain: Superblock) -> Option<Superblock> {
    let each = (plain.device_bytes - ALIGNMENT - BLOCK) / u64::from(plain.shards);
    let region_bytes = each.min(plain.region_bytes) / ALIGNMENT * ALIGNMENT;
    let aligned = Superblock { region_bytes, is_aligned: true, ..plain };
    (plain.zones.is_none() && aligned.segment_count() >= SEGMENTS_MIN).then_some(aligned)
}

/// Bytes of a segment and of a region.
fn plain_layout(params: &MkfsParams) -> Result<(u32, u64), MkfsError> {
    let shards = params.shards as u64;
    let needed = (SEGMENTS_MIN * SEGMENT_BYTES_MIN + 4 * BLOCK) * shards + 2 * BLOCK;
    if params.device_bytes < needed {
        return Err(MkfsError::TooSmall { device_bytes: params.device_bytes, needed });
    }
    let region_bytes = ((params.device_bytes / BLOCK - 2) * BLOCK / shards) / BLOCK * BLOCK;
    // A place is a u32.
    let region_bytes = region_bytes.min(u32::MAX as u64 * BLOCK);
    let largest = (region_bytes - 4 * BLOCK) / SEGMENTS_WANTED;
    let segment_bytes =
        (1u64 << largest.max(1).ilog2()).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX) as u32;
    Ok((segment_bytes, region_bytes))
}

/// The same where segments are zones.
fn zoned_layout(params: &MkfsParams, zones: &ZoneTraits) -> Result<(u32, u64), MkfsError> {
    let shards = params.shards;
    if !are_usable(zones) {
        return Err(MkfsError::Zones { bytes: zones.bytes, capacity: zones.capacity });
    }
    if !enough_active(zones, shards) {
        return Err(MkfsError::ActiveZones { shards, active_max: zones.active_max });
    }
    let count = SUPERBLOCK_ZONES + (SEGMENTS_MIN + ANCHOR_ZONES) * shards as u64;
    let needed = count.saturating_mul(zones.bytes);
    if params.device_bytes < needed {
        return Err(MkfsError::TooSmall { device_bytes: params.device_bytes, needed });
    }
    let each = (params.device_bytes / zones.bytes - SUPERBLOCK_ZONES) / shards as u64;
    // A place is a u32.
    let most = u32::MAX as u64 * BLOCK / zones.bytes;
    Ok((zones.capacity as u32, each.min(most) * zones.bytes))
}

/// Everything to write, durably and in this order, for a new store: (offset in bytes, blocks). The
/// superblocks come last, so that an interrupted mkfs leaves no store behind. All zones of a zoned
/// device are reset before, and the first two finished afterwards.
pub fn mkfs_plan(params: &MkfsParams) -> Result<Vec<(u64, Bytes)>, MkfsError> {
    let sb = superblock_for(params)?;
    let mut plan = Vec::new();
    for shard in 0..sb.shards {
        let blank = |parity| Anchor::blank().encode_as(&sb.store_uuid, shard, parity);
        if sb.zones.is_some() {
            let start = sb.region_offset(shard);
            plan.extend([(start, blank(0)), (start + BLOCK, blank(0))]);
            continue;
        }
        for (i, offset) in sb.anchor_offsets(shard).into_iter().enumerate() {
            plan.push((offset, blank((i % 2) as u16)));
        }
    }
    for offset in sb.offsets() {
        plan.push((offset, sb.encode()));
    }
    Ok(plan)
}
