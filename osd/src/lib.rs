//! One core of an OSD: placement groups, replication, object operations.
//!
//! Start with [`node::OsdNode`], which owns the sessions and the store shards of one core. [`pg`] decides peering and
//! replication, and [`ops`] what a request does to an object. `shard` passes each input to the part that handles it:
//! `request`, `backend`, `recovery`, `scrub`, `snaps` or `audit`. `context` has what those parts share.

mod ack_times;
mod audit;
pub mod auth;
pub mod backend;
pub mod client_op;
pub mod compression;
pub mod config;
mod context;
pub mod core_stats;
pub mod crush_place;
mod findings;
mod gate;
pub mod inventory;
pub mod map;
pub mod memory;
pub mod node;
pub mod observe;
pub mod ops;
pub mod pg;
mod pull;
mod recovery;
mod repair;
mod request;
pub mod scheduler;
mod scrub;
mod shard;
mod snaps;
mod space;
mod varint;
pub mod watch;

pub use node::leader::{boot, heartbeat, misplaced};
pub use node::{Addresses, OsdConfig, OsdHop, OsdNode};
