//! An open image as a block device. [`OpenDisk`] joins the header, the exclusive lock and the
//! object map.
//!
//! Invariants:
//! * A write completes when the OSDs have it on stable media. There is no cache.
//! * If the image has the feature exclusive-lock, data changes only while this client owns the lock.
//! * The object map lists an object before its first byte is written.
//! * Snapshots and their clones keep their data: a write carries the image's snapshot context, and an object that only
//!   the parent has is copied up first.

mod claims;
mod copy_ups;
pub mod delegation;
pub mod fence;
mod inherited;
pub mod migration;
pub mod read;
#[cfg(test)]
mod tests;
mod times;
pub(crate) mod upkeep;
pub mod write;

use crate::header::image::{self, At, Image, ImageRef};
use crate::header::{Header, Layers, support};
use crate::lock::forward::Forwarder;
use crate::lock::lease::Lease;
use crate::lock::{Access, ExclusiveLock};
use crate::notify::Notifier;
use crate::object_map::ObjectMap;
use crate::shared::Waiters;
use crate::{Cluster, IoError, Pool};
use claims::Claims;
use copy_ups::CopyUps;
use fence::Permit;
use objecter::Failure;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use types::errno::{EACCES, EPERM};

/// The delay before a header that could not be read is read again.
const RETRY: Duration = Duration::from_secs(1);
/// How often an open image looks at its client's options, and at whether it was used. Both are in
/// memory, so that costs no request.
const POLL_EVERY: Duration = Duration::from_millis(1500);

/// What a [`Disk`](crate::io::Disk) has inside, which documents the methods that both have.
pub struct OpenDisk<C>(pub(crate) Rc<Parts<C>>, Option<Rc<dyn Permit>>);

impl<C> Clone for OpenDisk<C> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), self.1.clone())
    }
}

pub(crate) struct Parts<C> {
    pub header: Rc<Header<C>>,
    pub map: Rc<ObjectMap>,
    claims: Claims,
    copy_ups: CopyUps,
    times: times::Times,
    pub lock: Rc<ExclusiveLock<C>>,
    pub lease: Lease<C>,
    pub forwarder: Forwarder<C>,
}

impl<C: Cluster> OpenDisk<C> {
    pub async fn open(pool: &Pool<C>, image: ImageRef<'_>) -> Result<Self, IoError> {
        Self::open_known(image::open(pool, image, At::Head).await?).await
    }

    /// As [`OpenDisk::open`], with a header that was read earlier, at any snapshot.
    pub(crate) async fn open_known(mut image: Image<C>) -> Result<Self, IoError> {
        image.at = types::SnapId::HEAD;
        // The source of an interrupted migration may still have its name. The disk follows it.
        if image.role() != crate::header::migration::Role::Left {
            support::check_write(&image)?;
        }
        let notifier = crate::found(Notifier::watching(&image).await)?;
        Self::new(notifier.ok_or(crate::OpenError::NoSuchImage)?, image, Access::Write).await
    }

    pub async fn open_watched(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        at: At<'_>,
    ) -> Result<Self, IoError> {
        let image = image::open(pool, image, at).await?;
        let notifier = match Notifier::watching(&image).await {
            Err(Failure::Errno(EPERM | EACCES)) => Notifier::new(&image),
            notifier => notifier?,
        };
        Self::new(notifier, image, Access::Read).await
    }

    pub async fn open_read_only(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        at: At<'_>,
    ) -> Result<Self, IoError> {
        let image = image::open(pool, image, at).await?;
        Self::new(Notifier::new(&image), image, Access::Read).await
    }

    async fn new(
        notifier: Notifier<C>,
        mut image: Image<C>,
        access: Access,
    ) -> Result<Self, IoError> {
        let waiters = &Waiters::default();
        let load = async {
            if notifier.watch_id().is_some() {
                // The header may have changed before it was watched.
                image.refresh().await?;
            }
            Header::load(image, waiters).await
        };
        let header = load.await;
        if header.is_err() {
            notifier.unwatch().await;
        }
        let (header, map) = (Rc::new(header?), Rc::new(ObjectMap::new()));
        let lock = Rc::new(ExclusiveLock::new(
            header.clone(),
            map.clone(),
            notifier.into(),
            access,
            waiters,
        ));
        let (claims, forwarder) = (Claims::new(waiters), Forwarder::new(lock.clone(), waiters));
        let lease = Lease::new(lock.clone(), waiters);
        Ok(Self(
            Rc::new(Parts {
                header,
                map,
                claims,
                copy_ups: CopyUps::new(),
                times: Default::default(),
                lock,
                lease,
                forwarder,
            }),
            None,
        ))
    }

    pub fn fenced(&self, permit: Rc<dyn Permit>) -> OpenDisk<C> {
        Self(self.0.clone(), Some(permit))
    }

    pub async fn resized(&self, known: u64) -> Result<u64, IoError> {
        loop {
            let layers = self.0.header.layers().await?;
            if layers[0].size != known {
                return Ok(layers[0].size);
            }
            self.0.header.changed(&layers).await;
        }
    }

    pub async fn keep_times(&self) -> Infallible {
        self.0.times.keep(&self.0.header).await
    }

    pub async fn follow_header(&self, on_change: impl Fn()) -> Infallible {
        loop {
            let Ok(known) = self.0.header.layers().await else {
                self.0.header.cached()[0].pool.cluster.sleep(RETRY).await;
                continue;
            };
            on_change();
            self.0.header.changed(&known).await;
            on_change();
        }
    }

    /// Runs `work` with the current header, while this client owns the lock.
    pub async fn locked<T, E: From<IoError>>(
        &self,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, E>,
    ) -> Result<T, E> {
        let result = work(&self.0.lock.begin().await?[0]).await;
        self.0.lock.end();
        result
    }

    pub async fn close(&self) {
        self.0.lease.drain().await;
        if self.0.lock.is_watching() {
            self.0.times.finish(&self.0.header).await;
        }
        self.0.lock.close().await;
    }
}

fn check_range<C>(layers: &Layers<C>, offset: u64, len: u64) -> Result<(), IoError> {
    match offset.checked_add(len) {
        Some(end) if end <= layers[0].size => Ok(()),
        _ => Err(IoError::OutOfRange),
    }
}
