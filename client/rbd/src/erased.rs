//! [`AnyCluster`]: a handle to a client of any type, so that open images need only one copy of
//! their code. `compiled.rs` has the entry points of that copy.

use crate::{Cluster, Image, Pool};
use futures_util::future::LocalBoxFuture;
use objecter::cluster::ReadBuffer;
use objecter::{Completion, Failure, Heard, ObjectOp, OpReply, OpSpec, Request, WatchId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::{Epoch, Instant, UTime};

type Buffer = Option<Box<dyn ReadBuffer>>;
type Reply<'a, T> = LocalBoxFuture<'a, Result<T, Failure>>;

/// Passes each call on to the same method of the client.
#[derive(Clone)]
pub struct AnyCluster(Rc<dyn DynCluster>);

impl AnyCluster {
    pub fn new<C: Cluster>(cluster: Rc<C>) -> Self {
        Self(cluster)
    }

    pub fn pool<C: Cluster>(pool: &Pool<C>) -> Pool<Self> {
        pool.with_cluster(Self::new(Rc::new(pool.cluster.clone())))
    }

    pub fn image<C: Cluster>(image: &Image<C>) -> Image<Self> {
        image.with_pools(Self::pool)
    }
}

/// [`Cluster`] with boxed futures.
trait DynCluster {
    fn request(&self, request: Request) -> Reply<'_, Completion>;
    fn op(&self, spec: OpSpec) -> Reply<'_, OpReply>;
    fn object_op(&self, op: ObjectOp, buffer: Buffer) -> Reply<'_, OpReply>;
    fn options(&self) -> Reply<'_, BTreeMap<String, String>>;
    fn heard(&self, watch: WatchId) -> LocalBoxFuture<'_, Heard>;
    fn sleep(&self, time: Duration) -> LocalBoxFuture<'_, ()>;
    fn now(&self) -> UTime;
    fn monotonic(&self) -> Instant;
    fn reply_epoch(&self) -> Option<Epoch>;
    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>));
    fn random(&self) -> u64;
}

impl<C: Cluster> DynCluster for C {
    fn request(&self, request: Request) -> Reply<'_, Completion> {
        Box::pin(Cluster::request(self, request))
    }

    fn op(&self, spec: OpSpec) -> Reply<'_, OpReply> {
        Box::pin(Cluster::op(self, spec))
    }

    fn object_op(&self, op: ObjectOp, buffer: Buffer) -> Reply<'_, OpReply> {
        Box::pin(Cluster::object_op(self, op, buffer))
    }

    fn options(&self) -> Reply<'_, BTreeMap<String, String>> {
        Box::pin(Cluster::options(self))
    }

    fn heard(&self, watch: WatchId) -> LocalBoxFuture<'_, Heard> {
        Box::pin(Cluster::heard(self, watch))
    }

    fn sleep(&self, time: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(Cluster::sleep(self, time))
    }

    fn now(&self) -> UTime {
        Cluster::now(self)
    }

    fn monotonic(&self) -> Instant {
        Cluster::monotonic(self)
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        Cluster::reply_epoch(self)
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        Cluster::with_image_watches(self, access);
    }

    fn random(&self) -> u64 {
        Cluster::random(self)
    }
}

impl Cluster for AnyCluster {
    fn request(&self, request: Request) -> impl Future<Output = Result<Completion, Failure>> {
        self.0.request(request)
    }

    fn op(&self, spec: OpSpec) -> impl Future<Output = Result<OpReply, Failure>> {
        self.0.op(spec)
    }

    fn object_op(
        &self,
        op: ObjectOp,
        buffer: Buffer,
    ) -> impl Future<Output = Result<OpReply, Failure>> {
        self.0.object_op(op, buffer)
    }

    fn options(&self) -> impl Future<Output = Result<BTreeMap<String, String>, Failure>> {
        self.0.options()
    }

    fn heard(&self, watch: WatchId) -> impl Future<Output = Heard> {
        self.0.heard(watch)
    }

    fn sleep(&self, time: Duration) -> impl Future<Output = ()> {
        self.0.sleep(time)
    }

    fn now(&self) -> UTime {
        self.0.now()
    }

    fn monotonic(&self) -> Instant {
        self.0.monotonic()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        self.0.reply_epoch()
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        self.0.with_image_watches(access);
    }

    fn random(&self) -> u64 {
        self.0.random()
    }
}
