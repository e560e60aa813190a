//! An image as a block device: bytes at offsets. Start with [`Disk::open`] or [`with_disk`].

mod loans;

pub use crate::disk::fence::Permit;
pub use crate::disk::read::PART_BYTES;
pub use crate::error::{CompareError, IoError};
pub use loans::{Borrowed, Loan};

use crate::compiled::{self, OpenDisk};
use crate::erased::AnyCluster;
use crate::image::Stripe;
use crate::operations::attend_and_close;
use crate::settings::Settings;
use crate::{At, Cluster, Image, ImageRef, Pool};
use bytes::Bytes;
use objecter::cluster::ReadBuffer;
use std::convert::Infallible;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;

/// Opens an image for writing, runs `work` beside [`Disk::attend`], and closes the image.
pub async fn with_disk<C: Cluster, T, E: From<IoError>>(
    pool: &Pool<C>,
    image: ImageRef<'_>,
    work: impl AsyncFnOnce(&Disk<C>) -> Result<T, E>,
) -> Result<T, E> {
    let disk = Disk::open(pool, image).await?;
    attend_and_close(disk.attend(), pin!(work(&disk)), disk.close()).await
}

/// An open image. Clones are handles to the same one.
///
/// There is no cache: a write completes when the OSDs have it on stable media. A write or a discard
/// has to be awaited to its end, because one that is dropped keeps the exclusive lock permanently.
pub struct Disk<C> {
    pub(crate) open: OpenDisk,
    cluster: Rc<C>,
}

impl<C> Clone for Disk<C> {
    fn clone(&self) -> Self {
        Self { open: self.open.clone(), cluster: self.cluster.clone() }
    }
}

impl<C: Cluster> Disk<C> {
    /// Opens an image for reading and writing. [`Disk::attend`] has to run while it is open.
    pub async fn open(pool: &Pool<C>, image: ImageRef<'_>) -> Result<Self, IoError> {
        Ok(Self::new(pool, compiled::open(&AnyCluster::pool(pool), image).await?))
    }

    /// Opens a snapshot, whose header stays current while [`Disk::attend`] runs. A client that may
    /// only read cannot watch, and gets [`Disk::open_read_only`]. With both, reads fail once the
    /// snapshot is removed.
    pub async fn open_snapshot(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        snapshot: &str,
    ) -> Result<Self, IoError> {
        Self::open_watched(pool, image, At::Snapshot(snapshot)).await
    }

    /// As [`Disk::open_snapshot`], also for reading the image itself. Such a disk follows a
    /// migration.
    pub async fn open_watched(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        at: At<'_>,
    ) -> Result<Self, IoError> {
        Ok(Self::new(pool, compiled::open_watched(&AnyCluster::pool(pool), image, at).await?))
    }

    /// Opens an image or a snapshot for reading. The disk takes no lock, and is not notified of
    /// changes.
    pub async fn open_read_only(
        pool: &Pool<C>,
        image: ImageRef<'_>,
        at: At<'_>,
    ) -> Result<Self, IoError> {
        Ok(Self::new(pool, compiled::open_read_only(&AnyCluster::pool(pool), image, at).await?))
    }

    fn new(pool: &Pool<C>, open: OpenDisk) -> Self {
        Self { open, cluster: Rc::new(pool.cluster.clone()) }
    }

    /// A handle to the same open image whose writes, discards and compare-and-writes are fenced:
    /// none takes effect after newer data that was written once `permit` had ended. They then fail
    /// with [`IoError::Abandoned`].
    ///
    /// The cluster must submit an operation before it handles any further reply, as one on the
    /// caller's thread does.
    pub fn fenced(&self, permit: Rc<dyn Permit>) -> Disk<C> {
        Self { open: self.open.fenced(permit), cluster: self.cluster.clone() }
    }

    /// Serves other clients: it runs their operations, and releases the lock when they request it.
    /// It has to run beside all use of the disk, and ends when the disk is closed or lost.
    pub async fn attend(&self) {
        compiled::attend(&self.open).await;
    }

    /// Renews the timestamps of a disk without a watch. [`Disk::attend`] does so for others.
    pub async fn keep_times(&self) -> Infallible {
        self.open.keep_times().await
    }

    /// Releases the lock after the changes in flight. The disk cannot be used afterwards.
    pub async fn close(&self) {
        compiled::close(&self.open).await;
    }

    /// Calls `read` with the current header, which is read again if it may be out of date.
    async fn with_header<T>(&self, read: impl FnOnce(&compiled::Image) -> T) -> Result<T, IoError> {
        let layers = match self.open.0.header.current() {
            Some(layers) => layers,
            None => compiled::layers(&self.open).await?,
        };
        Ok(read(&layers[0]))
    }

    fn with_own_client(&self, image: &compiled::Image) -> Image<C> {
        image.with_pools(|pool| pool.with_cluster(C::clone(&self.cluster)))
    }

    /// A copy of the current header.
    pub async fn image(&self) -> Result<Rc<Image<C>>, IoError> {
        self.with_header(|image| Rc::new(self.with_own_client(image))).await
    }

    /// A copy of the header as it was last read.
    pub fn last_image(&self) -> Image<C> {
        self.with_own_client(&self.open.0.header.cached()[0])
    }

    /// Refuses a clone that librbd encrypts with a key of its own. A copy of its bytes would mix
    /// two keys, and could not be decrypted.
    pub async fn check_copyable(&self) -> Result<(), IoError> {
        crate::support::check_copyable(&*self.image().await?, async |len| self.read(0, len).await)
            .await
    }

    /// The current size in bytes.
    pub fn size(&self) -> impl Future<Output = Result<u64, IoError>> {
        self.with_header(|image| image.size)
    }

    /// The striping, without a copy of the header.
    pub fn stripe(&self) -> impl Future<Output = Result<Stripe, IoError>> {
        self.with_header(|image| image.stripe)
    }

    /// Waits until the size differs from `known`, and returns it. A read-only disk is not notified
    /// of changes.
    pub async fn resized(&self, known: u64) -> Result<u64, IoError> {
        compiled::resized(&self.open, known).await
    }

    /// Keeps the header current, and calls `on_change` whenever it may have changed.
    pub async fn follow_header(&self, on_change: impl Fn()) -> Infallible {
        compiled::follow_header(&self.open, &on_change).await
    }

    /// Makes the next request read the header again.
    pub fn forget_header(&self) {
        self.open.0.header.expire();
    }

    /// librbd's settings for this image, from all levels, as they were when the header was last
    /// read.
    pub fn settings(&self) -> Rc<Settings> {
        self.open.0.header.settings()
    }

    /// Whether the image has rate limits, which each open disk enforces for itself.
    pub async fn has_limits(&self) -> Result<bool, IoError> {
        self.with_header(|_| self.is_limited()).await
    }

    /// As [`Disk::has_limits`], by the header that was last read.
    pub fn is_limited(&self) -> bool {
        self.open.0.header.has_limits()
    }

    /// Whether this client owns the exclusive lock.
    pub fn has_lock(&self) -> bool {
        self.open.0.lock.is_owned()
    }

    /// The size of a data object.
    pub fn object_bytes(&self) -> u64 {
        self.open.0.header.cached()[0].object_bytes()
    }

    /// The client through which it is open.
    pub fn cluster(&self) -> &C {
        &self.cluster
    }

    /// Whether it was opened at a snapshot or only for reading. Changes then fail with
    /// [`IoError::ReadOnly`].
    pub fn is_read_only(&self) -> bool {
        self.open.0.lock.is_read_only()
    }

    /// Runs `work` with the current header, while this client owns the lock.
    pub async fn locked<T, E: From<IoError>>(
        &self,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, E>,
    ) -> Result<T, E> {
        let layers = compiled::begin_change(&self.open).await?;
        let result = work(&self.with_own_client(&layers[0])).await;
        self.open.0.lock.end();
        result
    }

    /// Reads exactly `len` bytes. Those that neither the image nor a parent has are zeros. A range
    /// that ends beyond the image fails with [`IoError::OutOfRange`].
    pub fn read(&self, offset: u64, len: u64) -> impl Future<Output = Result<Bytes, IoError>> {
        compiled::read_into(&self.open, offset, len, None)
    }

    /// As [`Disk::read`]. The result may be `buffer`, of `len` bytes, in which case the data was
    /// never copied.
    pub fn read_into(
        &self,
        offset: u64,
        len: u64,
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> impl Future<Output = Result<Bytes, IoError>> {
        compiled::read_into(&self.open, offset, len, buffer)
    }

    /// As [`Disk::read_into`], with requests of at most [`PART_BYTES`] that are all in flight
    /// together. `buffer_for` supplies the buffer for each range of the result, and `take` gets
    /// each part with its offset in the result.
    ///
    /// The bytes of one object are all from one version of it, as with a single request: if its
    /// parts disagree, it is read again in one request, and `take` gets those bytes once more. A
    /// clone or a striped image is not read in parts.
    pub async fn read_in_parts(
        &self,
        (offset, len): (u64, u64),
        buffer_for: impl Fn(Range<u64>) -> Option<Box<dyn ReadBuffer>>,
        take: impl Fn(u64, Bytes),
    ) -> Result<(), IoError> {
        compiled::read_in_parts(&self.open, (offset, len), &buffer_for, &take).await
    }

    /// Writes `data` durably, after acquiring the exclusive lock if the image has that feature. A
    /// write that spans data objects is not atomic.
    pub fn write(&self, offset: u64, data: Bytes) -> impl Future<Output = Result<(), IoError>> {
        compiled::write(&self.open, offset, data)
    }

    /// Writes `data` only if the image has the bytes `expected` at `offset`. Both steps are one
    /// RADOS operation, which is atomic also with respect to other clients, so the range must lie
    /// within one stripe unit.
    pub async fn compare_and_write(
        &self,
        offset: u64,
        expected: Bytes,
        data: Bytes,
    ) -> Result<(), CompareError> {
        compiled::compare_and_write(&self.open, offset, expected, data).await
    }

    /// Zeroes a range, and frees the objects that lie entirely within it.
    pub async fn discard(&self, offset: u64, len: u64) -> Result<(), IoError> {
        compiled::discard(&self.open, offset, len).await
    }

    /// As [`Disk::discard`], but bytes that a clone could zero only with a copy-up keep the
    /// parent's data.
    pub async fn trim(&self, offset: u64, len: u64) -> Result<(), IoError> {
        compiled::trim(&self.open, offset, len).await
    }

    /// Writes zeros that take space.
    pub async fn write_zeros(&self, offset: u64, len: u64) -> Result<(), IoError> {
        compiled::write_zeros(&self.open, offset, len).await
    }

    /// Copies an object from the parent, unless the image has it already. The image's snapshots get
    /// it too.
    pub async fn copy_up(&self, object: u64) -> Result<(), IoError> {
        compiled::copy_up(&self.open, object).await
    }

    /// Completed writes are durable already, so this only fails if the image was lost.
    pub async fn flush(&self) -> Result<(), IoError> {
        self.open.0.lock.check()
    }
}
