//! NVMe over Fabrics without I/O: one core of a gateway, and an initiator. Start with [`Gateway`].
//!
//! A command passes through these parts (docs/design/0019-nvmeof.md):
//!
//! ```text
//! tcp/          PDUs become commands and their data, and responses become PDUs
//! rdma/         the same for capsules, RDMA READs and RDMA WRITEs
//! target.rs     the queues of a core, whatever their transport; it passes each command to its part
//! flow.rs       bounds the memory of a queue, fetches data, and pairs fused commands
//! queue.rs      Connect and authentication (auth/)
//! controller/   admin commands, on the core of the admin queue
//! volumes.rs    the open images, on which nvm.rs runs I/O commands
//! discards.rs   the order and the pace of Dataset Management and Write Zeroes
//! reservations/ which hosts may read and write a namespace
//! presence.rs   whether the host still waits for a write, which the fence asks before each submission
//! ```

mod auth;
mod controller;
mod discards;
pub mod flow;
mod gateway;
pub mod hop;
pub mod initiator;
mod nvm;
mod presence;
mod queue;
pub mod rdma;
pub mod reservations;
pub mod spec;
pub mod target;
pub mod tcp;
#[cfg(test)]
mod tests;
mod volumes;

pub use gateway::Gateway;
pub use nvmeof_config as config;
