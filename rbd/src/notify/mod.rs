//! Notifications between the clients that have an image open. Each of them watches the image's header object.

pub mod messages;

use crate::header::image::header_object;
use crate::shared::{Shared, Waiters};
use crate::{Cluster, Image, Pool, found};
use messages::{ClientId, Message};
use messenger::messages::Op;
use objecter::{Completion, Failure, Request, WatchId, Watcher, Watchers};
use std::cell::Cell;
use std::collections::VecDeque;
use std::time::Duration;
use types::Decode;
use types::errno::ETIMEDOUT;

/// How long a notification waits for the replies of the watchers.
const TIMEOUT: Duration = Duration::from_secs(5);

/// This client's watch on an image, and the notifications that it sends.
pub struct Notifier<C> {
    pool: Pool<C>,
    object: String,
    /// The global ID of this client.
    client: u64,
    watch: Cell<Option<WatchId>>,
    /// It has waiters of its own, because a future always waits for it and must not be woken by each write.
    outbox: Shared<VecDeque<Message>>,
}

impl<C: Cluster> Notifier<C> {
    /// A notifier without a watch.
    pub fn new(image: &Image<C>) -> Self {
        let (pool, object) = (image.pool.clone(), image.header());
        let outbox = Shared::new(VecDeque::new(), &Waiters::default());
        Self { pool, object, client: 0, watch: Cell::new(None), outbox }
    }

    pub async fn watching(image: &Image<C>) -> Result<Self, Failure> {
        let notifier = match image.pool.cluster.request(Request::Connect).await? {
            Completion::Connected { global_id, .. } => {
                Self { client: global_id, ..Self::new(image) }
            }
            _ => return Err(Failure::BadReply),
        };
        notifier.watch().await.map(|()| notifier)
    }

    /// Registers a new watch, which replaces a lost one.
    pub async fn watch(&self) -> Result<(), Failure> {
        let (pool, nspace) = (self.pool.id, self.pool.namespace.clone());
        let request = Request::Watch { pool, nspace, object: self.object.clone(), timeout: None };
        let Completion::Watching(watch) = self.cluster().request(request).await? else {
            return Err(Failure::BadReply);
        };
        self.watch.set(Some(watch));
        Ok(())
    }

    /// If this fails, the watch expires on its OSD.
    pub async fn unwatch(&self) {
        if let Some(watch) = self.watch.get() {
            let _ = self.cluster().request(Request::Unwatch(watch)).await;
        }
    }

    pub fn watch_id(&self) -> Option<WatchId> {
        self.watch.get()
    }

    pub fn me(&self) -> ClientId {
        ClientId { client: self.client, watch: self.watch.get().map_or(0, |watch| watch.0) }
    }

    pub fn cluster(&self) -> &C {
        &self.pool.cluster
    }

    /// Notifies all watchers. Returns the reply of the lock's owner, 0 or a negative errno, if it arrives in time.
    pub async fn send(&self, message: Message) -> Result<Option<i32>, Failure> {
        let request = Request::Notify {
            pool: self.pool.id,
            nspace: self.pool.namespace.clone(),
            object: self.object.clone(),
            payload: message.encode(),
            timeout: TIMEOUT,
        };
        match self.cluster().request(request).await {
            Ok(Completion::Notified(notified)) => {
                let reply = notified.replies.values().find(|reply| !reply.is_empty());
                Ok(reply.and_then(|reply| messages::read_response(reply).ok()))
            }
            Ok(_) => Err(Failure::BadReply),
            Err(Failure::TimedOut | Failure::Errno(ETIMEDOUT)) => Ok(None),
            Err(other) => Err(other),
        }
    }

    /// Queues a notification for [`Notifier::next_queued`], where the caller cannot wait.
    pub fn queue(&self, message: Message) {
        self.outbox.change(|outbox| outbox.push_back(message));
    }

    pub async fn next_queued(&self) -> Message {
        self.outbox.until(VecDeque::pop_front).await
    }
}

/// Notifies the clients that have the image open of a changed header, and waits for their replies, so that their later
/// writes respect a new snapshot. A client that does not reply in time is ignored.
pub async fn changed<C: Cluster>(image: &Image<C>) -> Result<(), Failure> {
    found(Notifier::new(image).send(Message::Header).await).map(drop)
}

/// The clients that have the image `id` open.
pub async fn watchers<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<Vec<Watcher>, Failure> {
    let reply = pool.read(&header_object(id), vec![Op::list_watchers()]).await?;
    let watchers = Watchers::from_slice(&reply.output(0).to_bytes());
    watchers.map(|watchers| watchers.0).map_err(|_| Failure::BadReply)
}
