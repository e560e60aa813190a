//! A client that interrupts an operation on an image after a chosen number of writes.

use super::client::Client;
use messenger::messages::OpCode;
use messenger::messages::osd_op::flag;
use objecter::embedded::EmbeddedClient;
use objecter::{Completion, Failure, Heard, OpSpec, Request, WatchId};
use rbd::{Cluster, Pool};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use types::{Epoch, Instant, UTime};

/// A client whose last write takes effect but times out. Later ones time out without being sent.
#[derive(Clone)]
pub struct Interruptible {
    client: EmbeddedClient,
    pub writes_left: Rc<Cell<Option<u64>>>,
}

impl Interruptible {
    pub fn pool_of(client: &Client<'_>) -> Pool<Self> {
        let cluster = Self { client: client.pool.cluster.clone(), writes_left: Rc::default() };
        Pool::new(cluster, client.pool.id, &client.pool.namespace)
    }
}

impl Cluster for Interruptible {
    async fn request(&self, request: Request) -> Result<Completion, Failure> {
        let changes_image = |spec: &OpSpec| {
            spec.flags & flag::WRITE != 0 && spec.ops.iter().all(|op| op.code != OpCode::WATCH)
        };
        let is_write = matches!(&request, Request::Op(spec) if changes_image(spec));
        let Some(left) = self.writes_left.get().filter(|_| is_write) else {
            return self.client.request(request).await;
        };
        self.writes_left.set(Some(left.checked_sub(1).ok_or(Failure::TimedOut)?));
        let reply = self.client.request(request).await;
        if left == 1 { Err(Failure::TimedOut) } else { reply }
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        self.client.heard(watch).await
    }

    async fn sleep(&self, time: Duration) {
        self.client.sleep(time).await
    }

    fn now(&self) -> UTime {
        self.client.now()
    }

    fn monotonic(&self) -> Instant {
        self.client.monotonic()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        self.client.reply_epoch()
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        self.client.with_image_watches(access);
    }

    fn random(&self) -> u64 {
        self.client.random()
    }
}
