//! A client that changes only certain pools.
//!
//! The scheduler's key reaches all pools, and a tenant's headers can name any of them as the place
//! of data or of a group's images. So the limit is applied to each request.

use crate::Cluster;
use messenger::messages::osd_op::flag;
use objecter::{Completion, Failure, Heard, Request, WatchId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::errno::EPERM;
use types::{Epoch, Instant, PoolId, UTime};

/// Fails writes, and the creation and removal of snapshots, with EPERM outside its pools.
#[derive(Debug, Clone)]
pub struct Confined<C> {
    cluster: C,
    pools: Option<Rc<BTreeSet<PoolId>>>,
}

impl<C> Confined<C> {
    /// With `None`, it may change all pools.
    pub fn new(cluster: C, pools: Option<BTreeSet<PoolId>>) -> Self {
        Self { cluster, pools: pools.map(Rc::new) }
    }
}

impl<C: Cluster> Cluster for Confined<C> {
    fn request(&self, request: Request) -> impl Future<Output = Result<Completion, Failure>> {
        let changed = match &request {
            Request::Op(spec) if spec.flags & flag::WRITE != 0 => Some(spec.locator.pool),
            Request::CreateSnapId { pool } | Request::RemoveSnapId { pool, .. } => Some(*pool),
            _ => None,
        };
        let is_allowed = changed.zip(self.pools.as_ref()).is_none_or(|(it, all)| all.contains(&it));
        let reply = is_allowed.then(|| self.cluster.request(request));
        async move { reply.ok_or(Failure::Errno(EPERM))?.await }
    }

    fn options(&self) -> impl Future<Output = Result<BTreeMap<String, String>, Failure>> {
        self.cluster.options()
    }

    fn heard(&self, watch: WatchId) -> impl Future<Output = Heard> {
        self.cluster.heard(watch)
    }

    fn sleep(&self, time: Duration) -> impl Future<Output = ()> {
        self.cluster.sleep(time)
    }

    fn now(&self) -> UTime {
        self.cluster.now()
    }

    fn monotonic(&self) -> Instant {
        self.cluster.monotonic()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        self.cluster.reply_epoch()
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        self.cluster.with_image_watches(access);
    }

    fn random(&self) -> u64 {
        self.cluster.random()
    }
}
