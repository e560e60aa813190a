//! One watch on each served image. A core closes an image that is idle, so it is this watch that makes `rbd rm` refuse,
//! and through which a gateway learns of a new size or name.

use crate::access;
use bytes::Bytes;
use client::{Completion, Failure, Heard, LocalCluster, Request, WatchId};
use nvmeof::config::Namespace;
use nvmeof::config::beacon::ImageFacts;
use rbd::calls::{directory, header};
use rbd::image::header_object;
use rbd::{Cluster, Pool, features, found};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use types::errno::{EBLOCKLISTED, ENOENT, ENOTCONN, ETIMEDOUT};
use types::{PoolId, SnapId};

/// The watch of a dead gateway delays a snapshot for this long, like those of its cores.
const WATCH_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_secs(5);
/// How often an image is read without a notification, because a rename has none.
const REFRESH: Duration = Duration::from_secs(120);
/// How long an unavailable object may delay the work on other objects.
const PATIENCE: Duration = Duration::from_secs(2);

/// The pool, the RADOS namespace and the ID of an image.
type ImageKey = (i64, String, String);

fn key_of(namespace: &Namespace) -> ImageKey {
    (namespace.pool, namespace.rados_namespace.clone(), namespace.image_id.clone())
}

/// What is known of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    pub facts: ImageFacts,
    /// See [`Namespace::is_finely_striped`].
    pub is_finely_striped: bool,
    /// What is wrong with its header, if anything.
    header_error: Option<String>,
    /// Why this gateway cannot use its data, if so.
    data_error: Option<String>,
}

impl Seen {
    /// Why the image cannot be served well, if so.
    pub fn error(&self) -> Option<String> {
        const TRASHED: &str = "the image is in the trash";
        let error = self.header_error.as_deref().or(self.data_error.as_deref());
        error.or(self.facts.name.is_empty().then_some(TRASHED)).map(str::to_owned)
    }
}

struct Watch {
    /// The name that the monitors have for the image.
    name: String,
    seen: Rc<RefCell<Seen>>,
    task: JoinHandle<()>,
    /// Dropping it ends the task.
    _stop: oneshot::Sender<()>,
}

pub struct Watches {
    shared: Rc<Shared>,
    all: BTreeMap<ImageKey, Watch>,
    closing: Vec<JoinHandle<()>>,
}

struct Shared {
    cluster: LocalCluster,
    news: Rc<Notify>,
    has_changed: Cell<bool>,
    is_blocklisted: Cell<bool>,
}

impl Watches {
    pub fn new(cluster: LocalCluster, news: Rc<Notify>) -> Self {
        let shared =
            Shared { cluster, news, has_changed: false.into(), is_blocklisted: false.into() };
        Self { shared: Rc::new(shared), all: BTreeMap::new(), closing: Vec::new() }
    }

    /// Watches these images, which have these names, and no others. The result waits briefly for the new watches.
    pub fn follow<'a>(
        &mut self,
        images: impl Iterator<Item = (&'a Namespace, &'a str)>,
    ) -> impl Future<Output = ()> + 'static {
        let (starting, mut started) = mpsc::channel::<()>(1);
        let mut wanted = BTreeSet::new();
        for (namespace, name) in images {
            wanted.insert(key_of(namespace));
            let watch = self.all.entry(key_of(namespace)).or_insert_with(|| {
                let facts = ImageFacts { name: name.to_owned(), size_bytes: namespace.size_bytes };
                let seen = Rc::new(RefCell::new(Seen {
                    facts,
                    is_finely_striped: false,
                    header_error: None,
                    data_error: None,
                }));
                let (cluster, pool) = (self.shared.cluster.clone(), PoolId(namespace.pool));
                let watcher = Watcher {
                    shared: self.shared.clone(),
                    pool: Pool::new(cluster, pool, &namespace.rados_namespace),
                    id: namespace.image_id.clone(),
                    is_written: !namespace.read_only,
                    seen: seen.clone(),
                    starting: Some(starting.clone()),
                };
                let (_stop, stopped) = oneshot::channel();
                let task = tokio::task::spawn_local(watcher.run(stopped));
                Watch { name: name.to_owned(), seen, task, _stop }
            });
            // The monitors may have learnt of a rename first.
            if watch.name != name {
                (watch.name, watch.seen.borrow_mut().facts.name) = (name.into(), name.into());
            }
        }
        let unwanted = self.all.extract_if(.., |key, _| !wanted.contains(key));
        self.closing.extend(unwanted.map(|(_, watch)| watch.task));
        async move {
            let _ = timeout(PATIENCE, started.recv()).await;
        }
    }

    pub fn seen(&self, namespace: &Namespace) -> Option<Seen> {
        self.all.get(&key_of(namespace)).map(|watch| watch.seen.borrow().clone())
    }

    /// Whether any [`Seen`] has changed since the last call.
    pub fn take_change(&self) -> bool {
        self.shared.has_changed.take()
    }

    pub fn is_blocklisted(&self) -> bool {
        self.shared.is_blocklisted.get()
    }

    /// Whether an image that is no longer served is still watched.
    pub fn is_closing(&mut self) -> bool {
        self.closing.retain(|task| !task.is_finished());
        !self.closing.is_empty()
    }

    /// Ends all watches, so that nobody has to wait until they expire.
    pub async fn close(mut self) {
        self.closing.extend(self.all.into_values().map(|watch| watch.task));
        for task in self.closing {
            let _ = task.await;
        }
    }
}

/// The task of one watch.
struct Watcher {
    shared: Rc<Shared>,
    pool: Pool<LocalCluster>,
    id: String,
    is_written: bool,
    seen: Rc<RefCell<Seen>>,
    /// It is dropped when the first attempt to watch has ended.
    starting: Option<mpsc::Sender<()>>,
}

impl Watcher {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        loop {
            let (pool, nspace) = (self.pool.id, self.pool.namespace.clone());
            let (object, timeout) = (header_object(&self.id), Some(WATCH_TIMEOUT));
            let watching =
                self.pool.cluster.request(Request::Watch { pool, nspace, object, timeout });
            let watching = watching.await;
            self.starting = None;
            let failure = match watching {
                Ok(Completion::Watching(watch)) => {
                    let failure = tokio::select! {
                        Err(failure) = self.attend(watch) => Some(failure),
                        never = self.check_data() => match never {},
                        _ = &mut stopped => None,
                    };
                    let _ = self.pool.cluster.request(Request::Unwatch(watch)).await;
                    let Some(failure) = failure else { return };
                    failure
                }
                Ok(_) => Failure::BadReply,
                Err(failure) => failure,
            };
            let error = match failure {
                Failure::Errno(ENOTCONN | ETIMEDOUT) => continue,
                Failure::Errno(ENOENT) => "the image does not exist".to_owned(),
                other => other.to_string(),
            };
            self.shared.is_blocklisted.update(|is| is || failure == Failure::Errno(EBLOCKLISTED));
            self.update(|seen| seen.header_error = Some(error));
            if tokio::time::timeout(RETRY, &mut stopped).await.is_ok() {
                return;
            }
        }
    }

    /// Acknowledges every notification until the watch is lost. This client writes nothing, so it is always quiesced.
    async fn attend(&self, watch: WatchId) -> Result<std::convert::Infallible, Failure> {
        let mut unanswered = None;
        loop {
            // The header is read first, so that a resize is known here when its author hears the reply.
            self.read_header().await?;
            if let Some(notify) = unanswered {
                let ack = Request::NotifyAck { watch, notify, reply: Bytes::new() };
                self.pool.cluster.request(ack).await?;
            }
            let name = self.pool.ask(directory::DIRECTORY, directory::name_of_id(&self.id));
            if let Ok(Ok(name)) = timeout(PATIENCE, name).await.map(found) {
                self.update(|seen| seen.facts.name = name.unwrap_or_default());
            }
            unanswered = match timeout(REFRESH, self.pool.cluster.heard(watch)).await {
                Ok(Heard::Notify { id, .. }) => Some(id),
                Ok(Heard::Lost { errno }) => return Err(Failure::Errno(errno)),
                Err(_) => None,
            };
        }
    }

    /// Keeps checking the pools of the image's data. Gateways may have different keys, and a pool may be removed.
    async fn check_data(&self) -> std::convert::Infallible {
        let mut is_marked = false;
        loop {
            is_marked = is_marked || self.mark().await.is_ok();
            let denial = access::check(&self.pool, &self.id, self.is_written).await.err();
            let pause = if denial.is_some() { RETRY } else { REFRESH };
            self.update(|seen| seen.data_error = denial.map(|denial| denial.text));
            tokio::time::sleep(pause).await;
        }
    }

    /// Marks an image that an earlier release has begun to serve. Its release may have ended
    /// meanwhile.
    async fn mark(&self) -> Result<(), Failure> {
        rbd::served::mark(&self.pool, &self.id).await?;
        match nvmeof::reservations::exist(&self.pool, &self.id).await? {
            true => Ok(()),
            false => rbd::served::unmark(&self.pool, &self.id).await,
        }
    }

    async fn read_header(&self) -> Result<(), Failure> {
        let (size, bits) = (header::get_size(SnapId::HEAD), header::get_features(true));
        let ops = vec![size.op.clone(), bits.op.clone()];
        let reply = self.pool.read(&header_object(&self.id), ops).await?;
        let ((_, size_bytes), (bits, _)) = (size.answer(&reply, 0)?, bits.answer(&reply, 1)?);
        if bits & features::STRIPING != 0 {
            let (unit, _) = self.pool.ask(&header_object(&self.id), header::get_stripe()).await?;
            self.update(|seen| seen.is_finely_striped = unit < types::node::BLOCK_SIZE as u64);
        }
        let harmful = features::EXCLUSIVE_LOCK | features::JOURNALING;
        let error = (bits & harmful != 0).then(|| {
            let names = features::names(bits & harmful).join(", ");
            format!("the image has {names}, with which gateways cannot write at the same time")
        });
        self.update(|seen| (seen.facts.size_bytes, seen.header_error) = (size_bytes, error));
        Ok(())
    }

    fn update(&self, change: impl FnOnce(&mut Seen)) {
        let earlier = self.seen.borrow().clone();
        change(&mut self.seen.borrow_mut());
        if earlier != *self.seen.borrow() {
            self.shared.has_changed.set(true);
            self.shared.news.notify_one();
        }
    }
}
