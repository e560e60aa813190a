//! Fenced writes, for a gateway whose host may give a command up and repeat it on another path.
//! docs/design/0019-nvmeof.md
//!
//! An OSD refuses such a write if newer data may have overtaken it. The write is then submitted again, but only with the
//! gateway's [`Permit`].

use crate::Cluster;
use crate::header::Layers;
use crate::lock::lease::TRANSIT;
use messenger::messages::Op;
use messenger::messages::fence::REFUSED;
use messenger::messages::osd_op::flag;
use objecter::{Failure, ObjectOp, Wanted};
use std::future::poll_fn;
use std::task::{Context, Poll};
use types::{Instant, SnapContext};

/// Tells whether the host still waits for a command on this path.
pub trait Permit {
    /// Returns true if a write may be submitted now, and false if the host has given the command up.
    fn poll_permit(&self, context: &mut Context<'_>) -> Poll<bool>;

    /// When a write that is permitted now must no longer take effect, by [`Cluster::monotonic`].
    fn expires_at(&self) -> Instant {
        Instant::NEVER
    }
}

/// What each submission of a fenced change needs.
#[derive(Clone, Copy)]
pub struct Fence<'a> {
    pub permit: &'a dyn Permit,
    /// When the lease on the change's header ends.
    pub until: Instant,
}

/// Changes a data object. The error [`REFUSED`] means that the change has to wait for its permit or its lease, and begin again.
/// A fenced change fails if there is no space for it, because its host would not wait.
pub async fn submit<C: Cluster>(
    layers: &Layers<C>,
    (object, snapshots): (u64, &SnapContext),
    ops: Vec<Op>,
    fence: Option<Fence<'_>>,
) -> Result<(), Failure> {
    let run = move |flags, ops| {
        let op = ObjectOp::new(layers.object_id(0, object), ops);
        let op = ObjectOp { flags, snapc: snapshots.clone(), wanted: Wanted::Status, ..op };
        layers[0].data.cluster.object_op(op, None)
    };
    let Some(Fence { permit, until }) = fence else {
        return run(flag::WRITE, ops).await.map(drop);
    };
    loop {
        // Nothing may be awaited from here to the submission, or the objecter could learn a token that is newer than the permit.
        let verdict = poll_fn(|context| Poll::Ready(permit.poll_permit(context))).await;
        let now = layers[0].data.cluster.monotonic();
        if verdict != Poll::Ready(true) || until < now + TRANSIT {
            return Err(Failure::Errno(REFUSED));
        }
        let valid_for = until.min(permit.expires_at()).since(now);
        let fenced = std::iter::once(Op::fence(valid_for)).chain(ops.iter().cloned()).collect();
        match run(flag::WRITE | flag::FULL_TRY, fenced).await {
            Err(Failure::Errno(REFUSED)) => {}
            result => return result.map(drop),
        }
    }
}
