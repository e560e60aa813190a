//! An image as a block device: bytes at offsets. Start with [`Disk::open`].
//!
//! Invariants:
//! * A write is complete when OSDs have it on stable media: there is no cache.
//! * Data change only while this client has the image's exclusive lock, where the image has that feature. Other
//!   clients ask for it by notifications; it is given up between writes, and asked for again before the next.
//! * The object map says that an object exists before its first byte is written (`object_map.rs`).
//! * A snapshot, and a clone of one, keep what they show: writes name the image's snapshots, and an object that
//!   only the parent has is copied up first (`change.rs`).

#[path = "../lock/watcher.rs"]
mod attend;
#[path = "write.rs"]
mod change;
#[path = "../lock/forward.rs"]
mod forward;
#[path = "../header/limits.rs"]
mod limits;
#[path = "delegation.rs"]
mod loan;
#[path = "../lock/mod.rs"]
mod lock;
#[path = "../notify/messages.rs"]
mod messages;
#[path = "../object_map.rs"]
mod object_map;
mod read;
#[path = "../shared.rs"]
mod shared;
#[path = "../header/stripe.rs"]
pub(crate) mod stripe;
#[cfg(test)]
mod tests;
#[path = "../operations/rebuild.rs"]
mod whole;

pub use loan::{Borrowed, Loan};
pub(crate) use lock::holder as lock_holder;
pub(crate) use object_map::invalidate as invalidate_map;
pub use read::PART_BYTES;
pub use whole::with_disk;

use crate::image::{self, At, Image, ImageRef, OpenError, Parent};
use crate::settings::Settings;
use crate::{Cluster, Pool, features, support};
use futures_util::future::{Either, select};
use limits::{Limits, Way};
use lock::Lock;
use messages::{ClientId, Message};
use object_map::ObjectMap;
use objecter::{Completion, Failure, Request, WatchId};
use shared::{AtEnd, Shared};
use std::cell::Cell;
use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use stripe::Layout;
use types::errno::{EACCES, EPERM};
use types::{FixedMap, SnapId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IoError {
    /// Not all of these bytes are in the image.
    OutOfRange,
    /// The image was opened for reading.
    ReadOnly,
    /// These features make it unsafe to write the image, or to read one that moves.
    Features(u64),
    /// Another client has the exclusive lock, and does not give it up.
    Locked,
    /// The image was taken away from this client, and has to be opened again (negative errno).
    Lost {
        errno: i32,
    },
    Open(OpenError),
    Cluster(Failure),
}
impl From<OpenError> for IoError {
    fn from(error: OpenError) -> Self {
        Self::Open(error)
    }
}
impl From<Failure> for IoError {
    fn from(failure: Failure) -> Self {
        Self::Cluster(failure)
    }
}
impl IoError {
    /// Positive.
    pub fn errno(&self) -> i32 {
        match self {
            Self::OutOfRange => 22,
            Self::ReadOnly | Self::Locked => 30,
            Self::Features(_) => 95,
            Self::Lost { errno } => -errno,
            Self::Open(error) => error.errno(),
            Self::Cluster(failure) => failure.errno(),
        }
    }
}
impl std::fmt::Display for IoError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::OutOfRange => write!(f, "beyond the end of the image"),
            Self::ReadOnly => write!(f, "the image is open for reading only"),
            Self::Features(refused) => support::describe(*refused, f),
            Self::Locked => write!(f, "another client has locked the image"),
            Self::Lost { errno } => {
                write!(
                    f,
                    "the image is lost, and has to be opened again: {}",
                    Failure::Errno(*errno)
                )
            }
            Self::Open(error) => error.fmt(f),
            Self::Cluster(failure) => failure.fmt(f),
        }
    }
}
impl std::error::Error for IoError {}

/// An image and its parents, each showing what the one before has no objects for.
type Layers<C> = Vec<Rc<Image<C>>>;

struct State<C> {
    layers: Rc<Layers<C>>,
    /// The header has changed since `layers` were read.
    is_stale: bool,
    is_reading: bool,
    /// The watch is lost and is being made anew: no change begins.
    is_unwatched: bool,
    lock: Lock,
    /// Changes of data that are under way.
    changes: usize,
    /// While this is not 0, no change begins.
    pauses: usize,
    /// A [`Loan`] is one of the changes.
    is_lent: bool,
    /// The changes that wait for the loan to end.
    recalls: usize,
    /// A maintenance operation has its turn ([`Disk::paused`]).
    is_maintained: bool,
    requests: forward::Requests,
    objects: FixedMap<u64, change::Use>,
    /// While the lock is held, and the map can be trusted.
    map: Option<ObjectMap>,
    /// They are read again with the header.
    settings: Rc<Settings>,
    limits: Limits,
    /// How often another client has given the lock up.
    released: u64,
}

/// An open image. Clones are handles to the same one.
pub struct Disk<C>(Rc<Inner<C>>);
impl<C> Clone for Disk<C> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

struct Inner<C> {
    cluster: C,
    /// `None`: it is not notified of changes, and is open for reading.
    watch: Cell<Option<WatchId>>,
    is_read_only: bool,
    /// The global id of this client.
    client: u64,
    state: Shared<State<C>>,
    /// The error of [`Lock::Lost`]. Every change in flight waits for it, and must not be woken by each change of `state`.
    lost: Shared<Option<IoError>>,
    /// Messages for other clients. [`Disk::attend`] always waits for them, and must not be woken by each write either.
    outbox: Shared<VecDeque<Message>>,
}

impl<C: Cluster> Disk<C> {
    /// For reading and writing. [`Disk::attend`] has to run as long as it is open.
    pub async fn open(pool: &Pool<C>, image: ImageRef<'_>) -> Result<Self, IoError> {
        let image = image::open(pool, image, At::Head).await?;
        support::check_write(&image)?;
        Self::watching(image).await
    }

    /// For reading a snapshot. While [`Disk::attend`] runs, reads fail once the snapshot is removed; without a watch they
    /// would return other data. A client that may only read cannot watch, and gets [`Disk::open_read_only`].
    pub async fn open_snapshot(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        snapshot: &str,
    ) -> Result<Self, IoError> {
        let image = image::open(pool, image, At::Snapshot(snapshot)).await?;
        match Self::watching(image.clone()).await {
            Err(IoError::Cluster(Failure::Errno(EPERM | EACCES))) => {
                Self::new(image, None, 0).await
            }
            opened => opened,
        }
    }

    async fn watching(image: Image<C>) -> Result<Self, IoError> {
        let cluster = image.pool.cluster.clone();
        let client = match cluster.request(Request::Connect).await? {
            Completion::Connected { global_id, .. } => global_id,
            _ => return Err(Failure::BadReply.into()),
        };
        let watch = attend::watch(&image).await?;
        let disk = Self::new(image, Some(watch), client).await;
        if disk.is_err() {
            let _ = cluster.request(Request::Unwatch(watch)).await;
        }
        disk
    }

    /// For reading what the image or a snapshot of it shows. It locks nothing, and is not told of changes.
    pub async fn open_read_only(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        at: At<'_>,
    ) -> Result<Self, IoError> {
        let image = image::open(pool, image, at).await?;
        Self::new(image, None, 0).await
    }

    async fn new(image: Image<C>, watch: Option<WatchId>, client: u64) -> Result<Self, IoError> {
        let cluster = image.pool.cluster.clone();
        let lock = if image.has(features::EXCLUSIVE_LOCK) { Lock::Free } else { Lock::Needless };
        let is_read_only = watch.is_none() || image.at != SnapId::HEAD;
        let settings = read_settings(&image).await?;
        let state = State {
            layers: Rc::new(read_layers(image, &[]).await?),
            // The header may have changed before it was watched.
            is_stale: watch.is_some(),
            is_reading: false,
            is_unwatched: false,
            lock,
            changes: 0,
            pauses: 0,
            is_lent: false,
            recalls: 0,
            is_maintained: false,
            requests: forward::Requests::default(),
            objects: FixedMap::default(),
            map: None,
            limits: Limits::read(&settings),
            settings,
            released: 0,
        };
        Ok(Self(Rc::new(Inner {
            cluster,
            watch: Cell::new(watch),
            is_read_only,
            client,
            state: Shared::new(state),
            lost: Shared::new(None),
            outbox: Shared::new(VecDeque::new()),
        })))
    }

    /// Bytes, as the header says now.
    pub async fn size(&self) -> Result<u64, IoError> {
        Ok(self.0.layers().await?[0].size)
    }

    /// Waits until the size is no longer `known`, and returns the new one. A disk that is open for reading is not
    /// notified of changes.
    pub async fn resized(&self, known: u64) -> Result<u64, IoError> {
        loop {
            let may_differ = |state: &State<C>| state.is_stale || state.image().size != known;
            self.0.state.until(|state| may_differ(state).then_some(())).await;
            let size = self.size().await?;
            if size != known {
                return Ok(size);
            }
        }
    }

    /// The image as its header says now.
    pub async fn image(&self) -> Result<Rc<Image<C>>, IoError> {
        Ok(self.0.layers().await?[0].clone())
    }

    /// librbd's settings for this image, from all levels, as they were when the header was last read.
    pub fn settings(&self) -> Rc<Settings> {
        self.0.state.look(|state| state.settings.clone())
    }

    /// Whether this client holds the exclusive lock.
    pub fn has_lock(&self) -> bool {
        self.0.state.look(|state| state.lock == Lock::Held)
    }

    /// The largest pieces that lie in one object.
    pub fn object_bytes(&self) -> u64 {
        self.0.state.look(|state| state.layers[0].object_bytes())
    }

    pub fn is_read_only(&self) -> bool {
        self.0.is_read_only
    }

    /// What is written is on stable media already; an error says that the image was lost.
    pub async fn flush(&self) -> Result<(), IoError> {
        self.0.state.look(|state| state.lock.lost()).map_or(Ok(()), Err)
    }

    /// Gives the lock up, after what is under way. Nothing can be done with the disk afterwards.
    pub async fn close(&self) {
        self.0.close().await;
    }
}

impl<C: Cluster> Inner<C> {
    fn me(&self) -> ClientId {
        ClientId { client: self.client, watch: self.watch.get().map_or(0, |watch| watch.0) }
    }

    /// The image as its header says now.
    async fn layers(&self) -> Result<Rc<Layers<C>>, IoError> {
        let known = self.state.until(|state| match (state.is_reading, state.is_stale) {
            (true, _) => None,
            (false, false) => Some(Ok(state.layers.clone())),
            (false, true) => {
                (state.is_reading, state.is_stale) = (true, false);
                Some(Err(state.layers.clone()))
            }
        });
        match known.await {
            Ok(layers) => Ok(layers),
            Err(old) => Box::pin(self.refresh(old)).await,
        }
    }

    /// Reads the header again, after `is_reading` was set.
    async fn refresh(&self, old: Rc<Layers<C>>) -> Result<Rc<Layers<C>>, IoError> {
        let is_read = Cell::new(false);
        // If this fails or is dropped, the next caller reads the header again.
        let _end = AtEnd(|| {
            self.state.change(|state| {
                state.is_reading = false;
                state.is_stale |= !is_read.get();
            });
        });
        let mut image = Image::clone(&old[0]);
        image.refresh().await?;
        let settings = read_settings(&image).await?;
        let layers = Rc::new(read_layers(image, &old).await?);
        self.state.change(|state| {
            state.layers = layers.clone();
            state.limits.replace(Limits::read(&settings));
            state.settings = settings;
            state.follow_features();
        });
        is_read.set(true);
        Ok(layers)
    }

    /// Waits for the turn of a request under the image's limits.
    async fn take_turn(&self, way: Way, bytes: u64) {
        if self.state.look(|state| state.limits.is_empty()) {
            return;
        }
        let now = self.cluster.now();
        let wait = self.state.change(|state| state.limits.take(now, way, bytes));
        if wait > Duration::ZERO {
            self.cluster.sleep(wait).await;
        }
    }

    /// Ends `work` at once when the image is taken away.
    async fn unless_lost<T>(
        &self,
        work: impl Future<Output = Result<T, IoError>>,
    ) -> Result<T, IoError> {
        let lost = pin!(self.lost.until(|lost| lost.clone()));
        match select(pin!(work), lost).await {
            Either::Left((result, _)) => result,
            Either::Right((error, _)) => Err(error),
        }
    }
}

impl<C> State<C> {
    fn image(&self) -> &Rc<Image<C>> {
        &self.layers[0]
    }
}

impl<C: Cluster> Image<C> {
    pub(crate) fn layout(&self) -> Layout {
        Layout { order: self.order, stripe: self.stripe }
    }
}

/// The image and its parents. `known` are what it had before.
async fn read_layers<C: Cluster>(
    image: Image<C>,
    known: &[Rc<Image<C>>],
) -> Result<Layers<C>, IoError> {
    support::check_read(&image)?;
    let mut layers = vec![Rc::new(image)];
    while let Some(Parent { image, .. }) = layers[layers.len() - 1].parent.clone() {
        let depth = layers.len();
        let same = known.get(depth - 1).and_then(|child| child.parent.as_ref());
        if same.is_some_and(|same| same.image == image) {
            layers.extend_from_slice(&known[depth..]);
            break;
        }
        let pool = &layers[0].pool;
        let pool = Pool::new(pool.cluster.clone(), image.pool, &image.namespace);
        let at = At::SnapshotId(image.snapshot);
        let parent = image::open(&pool, ImageRef::Id(&image.id), at).await?;
        support::check_read(&parent)?;
        layers.push(Rc::new(parent));
    }
    Ok(layers)
}

async fn read_settings<C: Cluster>(image: &Image<C>) -> Result<Rc<Settings>, Failure> {
    Settings::of_client(&image.pool.cluster).await?.in_image(image).await.map(Rc::new)
}
