//! Notifications between the clients that have an image open. Each of them watches the image's header object.

pub mod messages;

use crate::calls::features;
use crate::header::image::header_object;
use crate::shared::{Shared, Waiters};
use crate::{Cluster, Image, Pool, found};
use messages::{ClientId, Message, RequestId};
use messenger::messages::Op;
use messenger::messages::op::watch_op;
use objecter::{Completion, Failure, Notified, Request, WatchId, Watcher, Watchers};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;
use types::errno::{EOPNOTSUPP, ETIMEDOUT};
use types::{Decode, PoolId};

/// How long a notification waits for the replies of the watchers.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of a watch on an image without the exclusive lock. A dead watcher delays a snapshot of such an image for
/// this long, and the writes of the live ones with it.
const UNLOCKED_WATCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a request to quiesce is sent while a watcher is silent (librbd's `rbd_quiesce_notification_attempts`).
const QUIESCE_ATTEMPTS: usize = 10;

/// This client's watch on an image, and the notifications that it sends.
pub struct Notifier<C> {
    cluster: C,
    place: RefCell<Place>,
    /// The global ID of this client when it registered the watch.
    client: Cell<u64>,
    watch: Cell<Option<WatchId>>,
    /// It has waiters of its own, because a future always waits for it and must not be woken by each write.
    outbox: Shared<VecDeque<Message>>,
}

/// The header that is watched.
#[derive(Clone)]
struct Place {
    pool: PoolId,
    nspace: String,
    object: String,
    watch_timeout: Option<Duration>,
}

impl Place {
    fn of<C: Cluster>(image: &Image<C>) -> Self {
        Self {
            pool: image.pool.id,
            nspace: image.pool.namespace.clone(),
            object: image.header(),
            watch_timeout: (!image.has(features::EXCLUSIVE_LOCK)).then_some(UNLOCKED_WATCH_TIMEOUT),
        }
    }
}

impl<C: Cluster> Notifier<C> {
    /// A notifier without a watch.
    pub fn new(image: &Image<C>) -> Self {
        Self {
            cluster: image.pool.cluster.clone(),
            place: RefCell::new(Place::of(image)),
            client: Cell::new(0),
            watch: Cell::new(None),
            outbox: Shared::new(VecDeque::new(), &Waiters::default()),
        }
    }

    pub async fn watching(image: &Image<C>) -> Result<Self, Failure> {
        let notifier = Self::new(image);
        notifier.watch().await.map(|()| notifier)
    }

    /// Registers a new watch, which replaces a lost one.
    pub async fn watch(&self) -> Result<(), Failure> {
        let Place { pool, nspace, object, watch_timeout } = self.place.borrow().clone();
        let request = Request::Watch { pool, nspace, object, timeout: watch_timeout };
        let Completion::Watching(watch) = self.cluster().request(request).await? else {
            return Err(Failure::BadReply);
        };
        self.unlist();
        self.watch.set(Some(watch));
        self.cluster().with_image_watches(&mut |watches| _ = watches.insert(watch));
        let Completion::Connected { global_id, .. } =
            self.cluster().request(Request::Connect).await?
        else {
            return Err(Failure::BadReply);
        };
        self.client.set(global_id);
        Ok(())
    }

    /// Watches the target of a migration instead of its source.
    pub async fn move_to(&self, target: &Image<C>) -> Result<(), Failure> {
        self.unwatch().await;
        self.place.replace(Place::of(target));
        self.watch().await
    }

    /// Confirms that the OSD still has the watch, and returns the header's version.
    pub async fn ping(&self) -> Result<u64, Failure> {
        let ops = vec![Op::watch(self.me().watch, watch_op::PING, 0, 0)];
        let Place { pool, nspace, object, .. } = self.place.borrow().clone();
        let spec = Pool::new(self.cluster.clone(), pool, &nspace).spec_when_full(&object, ops);
        Ok(self.cluster.op(spec).await?.user_version)
    }

    /// If this fails, the watch expires on its OSD.
    pub async fn unwatch(&self) {
        self.unlist();
        if let Some(watch) = self.watch.get() {
            let _ = self.cluster().request(Request::Unwatch(watch)).await;
        }
    }

    /// Takes the watch off the client's list. One that has only expired stays there until it is
    /// replaced, because changes may be in flight under the lock that names it.
    pub fn unlist(&self) {
        if let Some(watch) = self.watch.get() {
            self.cluster().with_image_watches(&mut |watches| _ = watches.remove(&watch));
        }
    }

    /// Whether another open image of this client has a watch for which `is_wanted` holds, even an
    /// expired one.
    pub fn has_sibling(&self, is_wanted: impl Fn(WatchId) -> bool) -> bool {
        let mut is_found = false;
        self.cluster().with_image_watches(&mut |watches| {
            is_found = watches.iter().any(|it| Some(*it) != self.watch.get() && is_wanted(*it));
        });
        is_found
    }

    pub fn watch_id(&self) -> Option<WatchId> {
        self.watch.get()
    }

    pub fn me(&self) -> ClientId {
        ClientId { client: self.client.get(), watch: self.watch.get().map_or(0, |watch| watch.0) }
    }

    pub fn cluster(&self) -> &C {
        &self.cluster
    }

    /// Notifies all watchers. Returns the reply of the lock's owner, 0 or a negative errno, if it arrives in time.
    pub async fn send(&self, message: Message) -> Result<Option<i32>, Failure> {
        let replies = self.notify(message).await?.unwrap_or_default().replies;
        let reply = replies.values().find(|reply| !reply.is_empty());
        Ok(reply.and_then(|reply| messages::read_response(reply).ok()))
    }

    /// Runs `work` while all watchers have paused their writes. The caller then has to notify them of the changed header.
    pub async fn quiesced<T>(&self, work: impl Future<Output = T>) -> Result<T, Failure> {
        let id = RequestId { client: self.me(), number: self.cluster().random() };
        let result = match self.quiesce(id).await {
            Ok(()) => Ok(work.await),
            Err(failure) => Err(failure),
        };
        // A pause also ends by itself.
        let _ = self.notify(Message::Unquiesce(id)).await;
        result
    }

    async fn quiesce(&self, id: RequestId) -> Result<(), Failure> {
        for _ in 0..QUIESCE_ATTEMPTS {
            let notified = self.notify(Message::Quiesce(id)).await?;
            let Some(notified) = notified.filter(|it| it.missed.is_empty()) else { continue };
            let mut results = notified.replies.values().flat_map(|r| messages::read_response(r));
            let error = results.find(|result| *result < 0 && *result != EOPNOTSUPP);
            return error.map_or(Ok(()), |errno| Err(Failure::Errno(errno)));
        }
        Err(Failure::TimedOut)
    }

    /// Returns `None` if the notification has timed out without a result.
    pub async fn notify(&self, message: Message) -> Result<Option<Notified>, Failure> {
        let Place { pool, nspace, object, .. } = self.place.borrow().clone();
        let request =
            Request::Notify { pool, nspace, object, payload: message.encode(), timeout: TIMEOUT };
        match self.cluster().request(request).await {
            Ok(Completion::Notified(notified)) => Ok(Some(notified)),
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
