//! OSDMap and MonMap, and the way from an object to its acting set.
//!
//! Reading order: [`osd_map`] (what a map says), [`pool`], [`incremental`] (what changes between
//! two epochs), [`placement`] (object to PG to
//! OSDs), [`mon_map`], [`dump`] (as JSON and as text), [`fs`] (the maps of CephFS).

mod apply;
pub mod ciphers;
pub mod dump;
mod erasure;
pub mod fs;
pub mod fullness;
pub mod gateways;
pub mod incremental;
mod incremental_codec;
pub mod json;
pub mod mon_map;
pub mod osd_map;
mod pg_temp;
pub mod placement;
pub mod pool;
mod pool_codec;
mod pool_dump;
pub mod pool_options;
pub mod quotas;
pub mod release;
pub mod replication;
pub mod served;
pub mod snaps;
mod stamp;
pub mod stretch;
pub mod text;
pub mod upgrade;

/// What placement computes in; kept by those who place many PGs.
pub use crush::Scratch;

pub use apply::{ApplyError, Sealed};
pub use incremental::Incremental;
pub use mon_map::{MonInfo, MonMap};
pub use osd_map::{
    AFFINITY_DEFAULT, OSD_COUNT_MAX, OSD_NONE, OsdAddrs, OsdExtraInfo, OsdInfo, OsdMap,
    StretchMode, WEIGHT_IN, WEIGHT_OUT, map_flags, osd_state,
};
pub use pg_temp::PgTemp;
pub use placement::{Mapping, PlacementError};
pub use pool::{PgPool, PoolKind, pool_flags};
pub use release::{CephVersion, Release};
pub use snaps::SnapSet;
pub use stamp::MapStamp;
pub use upgrade::KermesRelease;

/// The feature bits on which the encoding of maps depends, all of which a Pacific quorum has.
/// Encoding with other bits gives other checksums.
pub const SIGNIFICANT_FEATURES: u64 = 0x0f00_0880_1021_2a04;
