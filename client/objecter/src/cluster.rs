//! The interface between asynchronous code, such as `kermes-rbd`, and any client.

use crate::{Completion, Failure, Heard, ObjectOp, OpReply, OpSpec, Request, WatchId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Epoch, Instant, UTime};

/// Memory of the caller that the data of a read may be received into.
pub trait ReadBuffer: AsRef<[u8]> + AsMut<[u8]> + Send {}

/// Converts the completion of a [`Request::Op`]. An OSD's error becomes a [`Failure::Errno`].
pub fn op_result(completion: Completion) -> Result<OpReply, Failure> {
    match completion {
        Completion::Op(reply) => reply.checked(),
        Completion::Failed(failure) => Err(failure),
        _ => Err(Failure::BadReply),
    }
}

/// A client, with the clocks, timers and random numbers that asynchronous code needs. Clones are
/// handles to the same client.
#[allow(async_fn_in_trait, reason = "all runs on the thread that has the client")]
pub trait Cluster: Clone + 'static {
    /// Sends a request, and waits for its completion. An OSD's error is within [`Completion::Op`].
    async fn request(&self, request: Request) -> Result<Completion, Failure>;

    /// Waits for the next event of a watch. Only one task may wait for each watch.
    async fn heard(&self, watch: WatchId) -> Heard;

    /// Completes after `time` has passed on the client's clock.
    async fn sleep(&self, time: Duration);

    /// The wall-clock time, for timestamps in images.
    fn now(&self) -> UTime;

    /// The clock of leases. A client that makes fenced writes has to supply one that never goes back.
    fn monotonic(&self) -> Instant {
        Instant::ZERO + self.now().to_duration()
    }

    /// The newest epoch of the OSDMap that an OSD has had when it replied to this client. Without it, each read of an image's
    /// snapshot takes a second request, which confirms that the snapshot still exists.
    fn reply_epoch(&self) -> Option<Epoch> {
        None
    }

    /// Calls `access` with a set that all handles to this client share, in which `kermes-rbd` lists
    /// the watches of its open images. Without it, an open image whose watch has expired is taken
    /// for dead by another of the same client, and cannot be fenced.
    fn with_image_watches(&self, _access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {}

    /// A random number, for IDs and cookies that must differ between clients.
    fn random(&self) -> u64;

    /// The options of this client by name: those of the monitors' configuration database, overridden by its own.
    async fn options(&self) -> Result<BTreeMap<String, String>, Failure> {
        Ok(BTreeMap::new())
    }

    /// Runs operations on one object, atomically. An OSD's error is a [`Failure::Errno`].
    async fn op(&self, spec: OpSpec) -> Result<OpReply, Failure> {
        op_result(self.request(Request::Op(spec)).await?)
    }

    /// As [`Cluster::op`], for one read of the buffer's length. A client that can receives the data into the buffer, and
    /// the reply's output is then that memory. The buffer is not used after the future has ended.
    async fn op_into(
        &self,
        spec: OpSpec,
        _buffer: Option<Box<dyn ReadBuffer>>,
    ) -> Result<OpReply, Failure> {
        self.op(spec).await
    }

    /// As [`Cluster::op_into`], for a caller that keeps the [`ObjectId`](crate::ObjectId)s of the
    /// objects that it uses often.
    async fn object_op(
        &self,
        op: ObjectOp,
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> Result<OpReply, Failure> {
        self.op_into(op.into(), buffer).await
    }
}
