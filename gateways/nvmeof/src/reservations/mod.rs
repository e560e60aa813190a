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

use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{Failure, OpReply, OpSpec};
use rbd::{Cluster, Pool};

/// Creates the empty state of an image unless it has one. Every I/O command needs it, also when there is no space later.
pub async fn create<C: Cluster>(pool: &Pool<C>, image_id: &str) -> Result<(), Failure> {
    send(pool, &object(image_id), vec![Op::create(false)]).await.map(drop)
}

/// Whether the image is between [`create`] and [`remove`].
pub async fn exist<C: Cluster>(pool: &Pool<C>, image_id: &str) -> Result<bool, Failure> {
    Ok(rbd::found(pool.read(&object(image_id), vec![Op::stat()]).await)?.is_some())
}

/// Removes the registrations and the reservation of an image. Call it when no gateway has the image open any more.
pub async fn remove<C: Cluster>(pool: &Pool<C>, image_id: &str) -> Result<(), Failure> {
    pool.remove(&object(image_id)).await
}

/// The object is small, and a host must be able to take a disk over also when its pool is full. Beyond the failsafe ratio
/// a change fails, where it would otherwise wait.
async fn send<C: Cluster>(pool: &Pool<C>, object: &str, ops: Vec<Op>) -> Result<OpReply, Failure> {
    let flags = flag::FULL_FORCE | flag::FULL_TRY;
    pool.cluster.op(OpSpec { flags, ..pool.spec(object, ops) }).await
}

fn object(image_id: &str) -> String {
    format!("nvmeof_reservations.{image_id}")
}
