//! Identifiers, units and Ceph's encoding rules, shared by every crate.
//!
//! Reading order: [`enc`] (how bytes are written and read), [`id`] (who and where), [`addr`],
//! [`object`] (names of objects and their order), [`shard`] (which core serves what), [`node`] (the
//! vocabulary between a core and its driver), [`time`], [`zone`], [`histogram`]. What people write:
//! [`text`] (bytes of a file), [`ini`] (the syntax of ceph.conf and keyrings), [`options`]. What they read: [`units`],
//! [`prometheus`].

pub mod addr;
pub mod bound;
pub mod enc;
pub mod errno;
pub mod features;
pub mod fixed_map;
pub mod hash;
pub mod histogram;
pub mod id;
pub mod ini;
pub mod node;
pub mod object;
pub mod options;
pub mod prometheus;
pub mod shard;
pub mod shared_budget;
pub mod slots;
pub mod table;
pub mod text;
pub mod time;
pub mod timeouts;
pub mod units;
mod xorshift;
mod zeros;
pub mod zone;

pub use addr::{AddrKind, EntityAddr, EntityAddrVec};
pub use enc::{Decode, DecodeError, Encode, Reader};
pub use fixed_map::{FixedMap, FixedSet};
pub use histogram::Histogram;
pub use id::{
    EVersion, EntityKind, EntityName, Epoch, Fsid, OsdId, PgId, PoolId, ReqId, ShardedPgId,
};
pub use object::{HObject, ObjectLocator, SnapContext, SnapId};
pub use time::{Instant, UTime};
pub use xorshift::Xorshift;
pub use zeros::is_zero;
