//! How a replicated pool passes writes to its replicas and where it is read (`ceph osd pool set POOL replication`).
//!
//! The scheme is a pool option under a number that Ceph does not use. Ceph's clients keep an unknown option and encode it
//! again, so the map's checksum holds for them.

use crate::PgPool;
use crate::pool::PoolOption;

/// An OSD's feature, at boot and in the map: it forwards writes along a chain, and counts recovery targets towards
/// `min_size`. Ceph has retired this bit.
pub const FEATURE: u64 = 1 << 52;

const OPTION: i32 = 1000;

/// The three schemes of the RADOS paper (Weil et al., 2007, section 3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    /// The primary sends each write to all replicas, and serves reads.
    PrimaryCopy,
    /// Each OSD sends a write to the next one, and the last one serves reads.
    Chain,
    /// The primary sends each write to all replicas, and the last one serves reads.
    Splay,
}

impl Scheme {
    pub const ALL: [Self; 3] = [Self::PrimaryCopy, Self::Chain, Self::Splay];

    pub fn name(self) -> &'static str {
        match self {
            Self::PrimaryCopy => "primary-copy",
            Self::Chain => "chain",
            Self::Splay => "splay",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scheme| scheme.name() == name)
    }

    /// The scheme of a pool. One that this release does not know counts as primary-copy.
    pub fn of(pool: &PgPool) -> Self {
        match pool.options.get(&OPTION) {
            Some(PoolOption::Text(name)) => Self::named(name).unwrap_or(Self::PrimaryCopy),
            _ => Self::PrimaryCopy,
        }
    }

    pub fn set(self, pool: &mut PgPool) {
        match self {
            Self::PrimaryCopy => pool.options.remove(&OPTION),
            _ => pool.options.insert(OPTION, PoolOption::Text(self.name().into())),
        };
    }
}
