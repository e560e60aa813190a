//! The monitor: maps, authentication, configuration and commands, as services over a replicated log.
//!
//! Reading order: [`monitor`] (connections, messages and turns), [`log`] (how a change becomes
//! committed), [`services`] and one file per service, [`commands`] (the text interface), [`mod@mkfs`].
//! Everything is a pure state machine behind [`types::node::Node`]; drivers own sockets and the store.

pub mod addresses;
mod audit;
pub mod auth_service;
pub mod autoscaler;
mod autoscaler_state;
pub mod balancer;
mod barrier;
pub mod budget;
pub mod clock_jumps;
pub mod clocks;
pub mod commands;
mod compat;
pub mod config_log;
pub mod config_service;
pub mod crashes;
pub mod disk_room;
pub mod exporter;
mod failure;
pub mod fs_service;
pub mod fullness;
pub mod health;
mod health_check;
pub mod health_log;
pub mod health_mutes;
pub mod health_scrubs;
pub mod image_table;
pub mod image_usage;
mod issued_tickets;
pub mod kv;
pub mod log;
pub mod log_service;
pub mod manager;
mod members;
mod migrate;
pub mod mkfs;
pub mod mon_service;
pub mod monitor;
pub mod namespace_quotas;
pub mod nvmeof_service;
pub mod osd_service;
mod pg_count;
pub mod pg_stats;
pub mod placement;
pub mod qos;
pub mod qos_state;
pub mod quorum;
pub mod quota;
pub mod quota_store;
pub mod rbd_tasks;
pub mod rebuild;
mod reply;
pub mod scrub_orders;
pub mod served;
pub mod service_map;
pub mod services;
mod session;
pub mod sick;
pub mod snap_purge;
pub mod snapshot;
mod state;
mod stretch;
pub mod text;
pub mod viewer;

pub use auth_service::AuthConfig;
pub use commands::mon::{STATE as STATE_COMMAND, STATE_PART};
pub use mkfs::{MkfsError, MkfsParams, NewOsd, mkfs};
pub use monitor::{Config, Monitor, StartError};

/// The version that our daemons report. It names the newest release of Ceph whose programs they serve, because
/// orchestrators compare it with their own. The encodings follow the feature bits and the maps, which are Pacific's.
pub const VERSION: &str =
    concat!("ceph version 20.2.4 (kermes ", env!("CARGO_PKG_VERSION"), ") tentacle (stable)");

/// The config-key with the CRUSH weight that an OSD had before its removal began (docs/formats.md).
pub fn saved_weight_key(osd: u32) -> String {
    format!("kermes/crush-weight/osd.{osd}")
}
