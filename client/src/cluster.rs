//! [`Cluster`], the handle through which any thread sends requests to the client's own thread.

use crate::engine::{self, Ask, Line, Log};
use crate::notices::Notices;
use crate::post::Post;
use crate::{During, Error};
use bytes::Bytes;
use maps::OsdMap;
use messenger::message::Data;
use objecter::{
    ClientConfig, ClientNode, Completion, Failure, Heard, OpReply, OpSpec, Request, WatchId,
    cluster,
};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Context;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use types::{Epoch, UTime};

/// The bound on operations in flight. An operation takes one permit per [`PERMIT_BYTES`], and at least one. Others wait,
/// so that a program that is faster than its cluster does not fill its memory.
const PERMITS: u32 = 1024;
const PERMIT_BYTES: usize = 64 << 10;

/// A connection to a cluster, of Kermes or of Ceph.
///
/// Clones are handles to the same connection, which ends with the last of them. They may be used from every thread and
/// every tokio runtime.
#[derive(Clone)]
pub struct Cluster(Arc<Shared>);

struct Shared {
    line: Arc<Line>,
    notices: Arc<Notices>,
    post: Arc<Post>,
    in_flight: Semaphore,
    image_watches: Mutex<BTreeSet<WatchId>>,
    timeout: Option<Duration>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.line.ask(Ask::Stop);
        self.post.close();
    }
}

/// An awaited reply. Dropping it before the reply has arrived cancels the request.
struct Reply<'a> {
    receiver: Option<oneshot::Receiver<Completion>>,
    shared: &'a Shared,
}

impl Reply<'_> {
    async fn wait(mut self) -> Result<Completion, Failure> {
        let receiver = self.receiver.as_mut().expect("it is taken when it has answered");
        let answer = poll_fn(|cx| {
            let letter = self.shared.post.letter(cx.waker());
            Pin::new(&mut *receiver).poll(&mut Context::from_waker(&letter))
        });
        let answer = answer.await;
        self.receiver = None;
        answer.map_err(|_| Failure::Stopped)
    }
}

impl Drop for Reply<'_> {
    fn drop(&mut self) {
        let Some(mut receiver) = self.receiver.take() else { return };
        receiver.close();
        match receiver.try_recv() {
            Ok(Completion::Watching(watch)) => self.shared.unwatch(watch),
            Ok(_) => {}
            Err(_) => {
                drop(receiver);
                self.shared.line.ask(Ask::GiveUp);
            }
        }
    }
}

impl Shared {
    /// Waits until an operation fits within the bound.
    async fn admit(&self, request: &Request) -> Option<SemaphorePermit<'_>> {
        let Request::Op(spec) = request else { return None };
        let bytes: usize = spec.ops.iter().map(|op| op.input.len().max(read_bytes(op))).sum();
        let permits = bytes.div_ceil(PERMIT_BYTES).clamp(1, PERMITS as usize) as u32;
        Some(self.in_flight.acquire_many(permits).await.expect("it is never closed"))
    }

    fn unwatch(&self, watch: WatchId) {
        self.notices.close(watch);
        self.line.ask(Ask::Request { request: Request::Unwatch(watch), reply: None });
    }
}

/// The number of bytes that an operation reads.
fn read_bytes(op: &messenger::messages::Op) -> usize {
    match op.code.is_read() && op.code.uses_extent() {
        true => usize::try_from(op.extent().length).unwrap_or(usize::MAX),
        false => 0,
    }
}

/// The capacity and the usage of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// The raw capacity of all OSDs.
    pub total_bytes: u64,
    /// The raw space in use, which counts each replica.
    pub used_bytes: u64,
    /// The raw space that is free.
    pub available_bytes: u64,
    /// The number of objects in all pools.
    pub objects: u64,
}

impl Cluster {
    /// Connects with a configuration that is already resolved.
    ///
    /// # Errors
    /// [`Error::Connect`].
    pub async fn start(
        config: ClientConfig,
        timeout: Option<Duration>,
        log: Log,
    ) -> Result<Self, Error> {
        let cluster = Self::start_without_map(config, timeout, log)?;
        cluster.request(Request::Connect).await.map_err(Error::Connect)?;
        Ok(cluster)
    }

    /// As [`Self::start`], for a key that may give commands but not read the OSDMap. Without a map, requests fail
    /// once the configuration's connect timeout has passed.
    ///
    /// # Errors
    /// [`Error::Thread`].
    pub fn start_without_map(
        config: ClientConfig,
        timeout: Option<Duration>,
        log: Log,
    ) -> Result<Self, Error> {
        let post = Arc::<Post>::default();
        let started = engine::start(config, post.clone(), log);
        let (line, notices) = started.map_err(|e| Error::Thread(e.to_string()))?;
        let in_flight = Semaphore::new(PERMITS as usize);
        let image_watches = Mutex::default();
        Ok(Self(Arc::new(Shared { line, notices, post, in_flight, image_watches, timeout })))
    }

    /// The default time limit of an operation on an object.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.0.timeout
    }

    /// Names of all pools.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn pools(&self) -> Result<Vec<String>, Error> {
        let names = |map: Option<&OsdMap>| {
            map.map(|map| map.pool_names.values().cloned().collect()).unwrap_or_default()
        };
        self.look(names).await.map_err(|e| Error::of(e, During::new("list", "pools")))
    }

    /// Sends a command to the monitors, as `ceph` does: `{"prefix": "osd tree", "format": "json"}`.
    ///
    /// # Errors
    /// [`Error::Command`] has the monitor's message.
    pub async fn command(&self, json: &str) -> Result<Bytes, Error> {
        let request = Request::Command { cmd: json.to_owned(), input: Data::default() };
        match self.request(request).await {
            Ok(Completion::Command { result, status, .. }) if result < 0 => {
                Err(Error::Command { errno: -result, status })
            }
            Ok(Completion::Command { output, .. }) => Ok(output.to_bytes()),
            Ok(_) => Err(Error::BadReply(During::new("command", json))),
            Err(failure) => Err(Error::of(failure, During::new("command", json))),
        }
    }

    /// The cluster's usage, which counts all replicas.
    ///
    /// # Errors
    /// [`Error::Stopped`], or the monitors' error.
    pub async fn usage(&self) -> Result<Usage, Error> {
        let during = || During::new("get", "the cluster's usage");
        match self.request(Request::Statfs { pool: None }).await {
            Ok(Completion::Statfs(reply)) => Ok(Usage {
                total_bytes: reply.kb * 1024,
                used_bytes: reply.kb_used * 1024,
                available_bytes: reply.kb_avail * 1024,
                objects: reply.num_objects,
            }),
            Ok(_) => Err(Error::BadReply(during())),
            Err(failure) => Err(Error::of(failure, during())),
        }
    }

    /// Runs `look` on the current map, which is `None` before the first has arrived.
    ///
    /// # Errors
    /// [`Failure::Stopped`].
    pub async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(Option<&OsdMap>) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        self.look_at_client(|client| look(client.map())).await
    }

    /// The options that the monitors' configuration database (`ceph config set`) has for this client. In Ceph's
    /// programs, [`crate::Builder::local_options`] override them.
    ///
    /// # Errors
    /// [`Failure::Stopped`].
    pub async fn central_options(&self) -> Result<BTreeMap<String, String>, Failure> {
        self.look_at_client(|client| client.central_options().clone()).await
    }

    /// Sets the options that override the monitors' for images. [`crate::Builder::connect`] sets [`crate::Builder::local_options`].
    pub fn set_local_options(&self, options: BTreeMap<String, String>) {
        self.0.line.ask(Ask::SetLocalOptions(options));
    }

    async fn look_at_client<T: Send + 'static>(
        &self,
        look: impl FnOnce(&ClientNode) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let (seen, answer) = oneshot::channel();
        let look = move |client: &ClientNode| drop(seen.send(look(client)));
        self.0.line.ask(Ask::Look(Box::new(look)));
        answer.await.map_err(|_| Failure::Stopped)
    }

    /// Sends a raw request, on which the rest of this crate is built. An OSD's error is within
    /// [`Completion::Op`].
    ///
    /// When the future is dropped, an unsent request is cancelled. One that was sent may still be executed, atomically.
    ///
    /// # Errors
    /// The reason why there is no reply.
    pub async fn request(&self, request: Request) -> Result<Completion, Failure> {
        if let Request::Unwatch(watch) = &request {
            // A task that waits for it gets `Heard::Lost`.
            self.0.notices.close(*watch);
        }
        let _permit = self.0.admit(&request).await;
        let (reply, receiver) = oneshot::channel();
        self.0.line.ask(Ask::Request { request, reply: Some(reply) });
        let answer = Reply { receiver: Some(receiver), shared: &self.0 };
        match answer.wait().await? {
            Completion::Failed(failure) => Err(failure),
            completion => Ok(completion),
        }
    }

    /// Sends a request, and ignores its reply.
    pub(crate) fn send(&self, request: Request) {
        self.0.line.ask(Ask::Request { request, reply: None });
    }

    /// Ends a watch without waiting.
    pub(crate) fn unwatch(&self, watch: WatchId) {
        self.0.unwatch(watch);
    }

    /// Runs operations on one object, atomically.
    ///
    /// # Errors
    /// An OSD's error is a [`Failure::Errno`].
    pub async fn op(&self, spec: OpSpec) -> Result<OpReply, Failure> {
        cluster::op_result(self.request(Request::Op(spec)).await?)
    }

    /// The next event of `watch`, for one task at a time. [`Heard::Lost`] is the last. Dropping the future loses nothing.
    pub async fn heard(&self, watch: WatchId) -> Heard {
        self.0.notices.next(watch).await
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").finish_non_exhaustive()
    }
}

/// Lets `kermes-rbd` use this client.
impl cluster::Cluster for Cluster {
    async fn request(&self, request: Request) -> Result<Completion, Failure> {
        Cluster::request(self, request).await
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        Cluster::heard(self, watch).await
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    async fn options(&self) -> Result<BTreeMap<String, String>, Failure> {
        self.look_at_client(ClientNode::options).await
    }

    fn now(&self) -> UTime {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        UTime::from_duration(since)
    }

    fn monotonic(&self) -> types::Instant {
        static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
        types::Instant::ZERO + START.get_or_init(std::time::Instant::now).elapsed()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        Some(self.0.line.reply_epoch())
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        access(&mut self.0.image_watches.lock().unwrap_or_else(PoisonError::into_inner));
    }

    fn random(&self) -> u64 {
        let seed = runtime::clock::seed().expect("the system has random numbers");
        u64::from_le_bytes(seed[..8].try_into().expect("8 bytes"))
    }
}
