//! Persistent reservations, with which the hosts of a cluster keep each other from a namespace.
//! docs/design/0019-nvmeof.md#reservations
//!
//! ```text
//! state.rs      who is registered and who holds the reservation, and the rules for changing that
//! command.rs    the commands and their data
//! replica.rs    one core's copy of the state, which a RADOS object beside the image holds
//! log.rs        a controller's log of notices
//! ```

mod command;
mod log;
mod replica;
mod state;
#[cfg(test)]
mod tests;

pub(crate) use command::Request;
pub(crate) use log::NoticeLog;
pub(crate) use replica::Replica;
pub(crate) use state::Access;
pub use state::{HostId, Notice, NoticeKind};

use objecter::Failure;
use rbd::{Cluster, Pool};

/// Removes the registrations and the reservation of an image. Call it when no gateway has the image open any more.
pub async fn remove<C: Cluster>(pool: &Pool<C>, image_id: &str) -> Result<(), Failure> {
    pool.remove(&object(image_id)).await
}

fn object(image_id: &str) -> String {
    format!("nvmeof_reservations.{image_id}")
}
