//! The I/O requests on an image. There is no cache: a write is durable when it completes.

use super::{Image, find};
use crate::completion::Handle;
use crate::engine::Submission;
use crate::error::{Errno, Result, count, status};
use crate::ffi::{Address, Buffer, Buffers, Vector};
use crate::notification::Notification;
use crate::open_image::OpenImage;
use bytes::Bytes;
use rbd::image::Stripe;
use rbd::io::{CompareError, PART_BYTES};
use std::ffi::c_int;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// With zero-copy writes, a write of this size is sent from the caller's buffer. A smaller one is cheaper to copy.
const LEND_BYTES_MIN: usize = 32 << 10;
/// The longest wait in one call of `rbd_poll_io_events`.
const REAP_WAIT_MAX: Duration = Duration::from_millis(100);
/// `RBD_WRITE_ZEROES_FLAG_THICK_PROVISION`.
const THICK_PROVISION: c_int = 1;

/// A request. Each kind has a future of its own, because every submission copies its future.
trait Io: Send + 'static {
    /// Whether its completion has the number of bytes as its result, and not 0.
    const REPORTS_LENGTH: bool = false;

    /// The data that it moves.
    fn bytes(&self) -> usize {
        0
    }

    /// Returns the number of bytes.
    async fn run(self, image: &OpenImage) -> Result<usize>;
}

struct Read {
    offset: u64,
    to: Buffers,
    /// The same buffer, if the data may be received there.
    target: Option<Buffer>,
}

struct Write {
    offset: u64,
    data: Bytes,
    /// Resolves when the last reference to `data` is dropped, if that is the caller's buffer.
    returned: Option<oneshot::Receiver<()>>,
}

struct Zero {
    offset: u64,
    len: u64,
    takes_space: bool,
}

struct CompareAndWrite {
    offset: u64,
    expected: Bytes,
    data: Bytes,
    /// Where the offset of a mismatch is stored.
    mismatch: Buffer,
}

struct Flush;

impl Read {
    fn new(offset: u64, to: Address, len: usize) -> Self {
        let buffer = to.with_len(len);
        Self { offset, to: Buffers::One(buffer), target: Some(buffer) }
    }
}

impl Io for Read {
    const REPORTS_LENGTH: bool = true;

    fn bytes(&self) -> usize {
        self.to.len()
    }

    async fn run(self, image: &OpenImage) -> Result<usize> {
        let _ticket = image.barrier.enter();
        let len = self.to.len() as u64;
        let _claim = image.order.read(self.offset, len, image.disk.is_limited()).await;
        let len = image.clip(self.offset, len).await?;
        let (to, target) = (self.to, self.target);
        let buffer_for =
            move |part: Range<u64>| target?.part(part.start as usize..part.end as usize).target();
        if len <= PART_BYTES {
            to.fill_at(0, &image.disk.read_into(self.offset, len, buffer_for(0..len)).await?);
        } else {
            let take = |at: u64, data: Bytes| to.fill_at(at as usize, &data);
            image.disk.read_in_parts((self.offset, len), buffer_for, take).await?;
        }
        Ok(len as usize)
    }
}

impl Write {
    /// Copies the data unless zero-copy writes are on, because librbd lets its caller free the buffer at once.
    fn new(image: &Image, offset: u64, from: Address, len: usize) -> Self {
        let buffer = from.with_len(len);
        if len < LEND_BYTES_MIN || !image.may_lend_buffers {
            return Self { offset, data: buffer.to_bytes(), returned: None };
        }
        let (data, returned) = buffer.lend();
        Self { offset, data, returned: Some(returned) }
    }
}

impl Io for Write {
    fn bytes(&self) -> usize {
        self.data.len()
    }

    async fn run(mut self, image: &OpenImage) -> Result<usize> {
        let _ticket = image.barrier.enter();
        let _claim = image.order.change(self.offset, self.data.len() as u64).await;
        let len = image.clip(self.offset, self.data.len() as u64).await? as usize;
        self.data.truncate(len);
        let is_lent = self.returned.is_some();
        let _in_place = is_lent.then(|| image.cluster.send_in_place(&self.data));
        let result = image.disk.write(self.offset, self.data).await;
        if let Some(returned) = self.returned {
            let _ = returned.await;
        }
        Ok(result.map(|()| len)?)
    }
}

impl Zero {
    fn new(offset: u64, len: usize, flags: c_int) -> Result<Self> {
        match flags {
            0 | THICK_PROVISION => Ok(Self { offset, len: len as u64, takes_space: flags != 0 }),
            _ => Err(Errno::INVALID),
        }
    }
}

impl Io for Zero {
    async fn run(self, image: &OpenImage) -> Result<usize> {
        let _ticket = image.barrier.enter();
        let _claim = image.order.change(self.offset, self.len).await;
        let len = image.clip(self.offset, self.len).await?;
        match self.takes_space {
            true => image.disk.write_zeros(self.offset, len).await?,
            false => image.disk.discard(self.offset, len).await?,
        }
        Ok(len as usize)
    }
}

impl CompareAndWrite {
    fn new(offset: u64, expected: Bytes, data: Bytes, mismatch: Address) -> Self {
        Self { offset, expected, data, mismatch: mismatch.with_len_unless_null(size_of::<u64>()) }
    }
}

impl Io for CompareAndWrite {
    async fn run(self, image: &OpenImage) -> Result<usize> {
        let Self { offset, expected, data, mismatch } = self;
        let _ticket = image.barrier.enter();
        let _claim = image.order.change(offset, data.len() as u64).await;
        let len = image.clip(offset, data.len() as u64).await? as usize;
        match image.disk.compare_and_write(offset, expected.slice(..len), data.slice(..len)).await {
            Ok(()) => Ok(len),
            Err(CompareError::Mismatch { index }) => {
                // librbd adds the index to the image offset at which the object starts, and not to that of the request.
                let Stripe { unit, count } = image.disk.stripe().await?;
                let set = image.disk.object_bytes() * count;
                let start = offset / set * set + offset / unit % count * unit;
                mismatch.fill(&(start + index).to_ne_bytes());
                Err(Errno(libc::EILSEQ))
            }
            Err(CompareError::InvalidRange) => Err(Errno::INVALID),
            Err(CompareError::Io(error)) => Err(error.into()),
        }
    }
}

impl Io for Flush {
    async fn run(self, image: &OpenImage) -> Result<usize> {
        image.barrier.wait().await;
        Ok(image.disk.flush().await.map(|()| 0)?)
    }
}

impl Image {
    fn perform(&self, io: impl Io) -> Result<usize> {
        self.call(async |image| io.run(image).await)
    }

    fn submit<I: Io>(&self, io: I, handle: Handle) -> Result<()> {
        let (key, notification) = (self.key, self.notification.get());
        let submission = Submission { completion: handle.share(), notification, bytes: io.bytes() };
        self.engine.submit(submission, async move |local| {
            let bytes = io.run(&*find(local, key)?).await?;
            Ok(if I::REPORTS_LENGTH { bytes } else { 0 })
        })
    }

    fn reap(&self, out: &mut [std::mem::MaybeUninit<Handle>]) -> Result<usize> {
        self.engine.check_process()?;
        let Some(notification) = self.notification.get() else { return Ok(0) };
        if !out.is_empty() && notification.is_expecting() {
            self.engine.wait_at_most(REAP_WAIT_MAX, || !notification.is_expecting())?;
        }
        let mut reaped = 0;
        for (slot, completion) in out.iter_mut().zip(std::iter::from_fn(|| notification.reap())) {
            completion.deliver();
            slot.write(Handle::of(&completion));
            reaped += 1;
        }
        notification.on_reaped(reaped);
        Ok(reaped)
    }
}

// A C function may ignore its last arguments. Those of these variants are hints for a cache, and there is none.
pub use self::{rbd_aio_read as rbd_aio_read2, rbd_aio_write as rbd_aio_write2};
pub use self::{rbd_flush as rbd_invalidate_cache, rbd_read as rbd_read2, rbd_write as rbd_write2};

pub extern "C" fn rbd_set_image_notification(image: &Image, fd: c_int, event_type: c_int) -> c_int {
    status(|| {
        let notification = Notification::new(fd, event_type, image.may_signal_ahead)?;
        image.notification.set(Arc::new(notification)).map_err(|_| Errno::INVALID)
    })
}

pub extern "C" fn rbd_poll_io_events(image: &Image, out: *mut Handle, capacity: c_int) -> c_int {
    let Ok(capacity @ 1..) = usize::try_from(capacity) else { return 0 };
    // SAFETY: the caller has passed space for `capacity` handles.
    let out = unsafe { std::slice::from_raw_parts_mut(out.cast(), capacity) };
    count(|| image.reap(out)) as c_int
}

pub extern "C" fn rbd_read(image: &Image, offset: u64, len: usize, to: Address) -> isize {
    count(|| image.perform(Read::new(offset, to, len)))
}

pub extern "C" fn rbd_write(image: &Image, offset: u64, len: usize, from: Address) -> isize {
    count(|| image.perform(Write::new(image, offset, from, len)))
}

pub extern "C" fn rbd_discard(image: &Image, offset: u64, len: u64) -> c_int {
    count(|| {
        c_int::try_from(len).map_err(|_| Errno::INVALID)?;
        image.perform(Zero { offset, len, takes_space: false })
    }) as c_int
}

pub extern "C" fn rbd_write_zeroes(
    image: &Image,
    offset: u64,
    len: usize,
    flags: c_int,
    _: c_int,
) -> isize {
    count(|| image.perform(Zero::new(offset, len, flags)?))
}

pub extern "C" fn rbd_compare_and_write(
    image: &Image,
    offset: u64,
    len: usize,
    expected: Address,
    from: Address,
    mismatch: Address,
    _: c_int,
) -> isize {
    let [expected, data] = [expected, from].map(|start| start.with_len(len).to_bytes());
    count(|| image.perform(CompareAndWrite::new(offset, expected, data, mismatch)))
}

pub extern "C" fn rbd_flush(image: &Image) -> c_int {
    status(|| image.perform(Flush).map(drop))
}

pub extern "C" fn rbd_aio_read(
    image: &Image,
    offset: u64,
    len: usize,
    to: Address,
    handle: Handle,
) -> c_int {
    status(|| image.submit(Read::new(offset, to, len), handle))
}

/// The data is copied. QEMU passes its guest's memory here, which may change between the receive and the checksum.
pub extern "C" fn rbd_aio_readv(
    image: &Image,
    vector: Vector,
    count: c_int,
    offset: u64,
    handle: Handle,
) -> c_int {
    status(|| image.submit(Read { offset, to: vector.with_count(count)?, target: None }, handle))
}

pub extern "C" fn rbd_aio_write(
    image: &Image,
    offset: u64,
    len: usize,
    from: Address,
    handle: Handle,
) -> c_int {
    status(|| image.submit(Write::new(image, offset, from, len), handle))
}

/// The data is copied. QEMU passes its guest's memory here, which may change between the checksum and the send.
pub extern "C" fn rbd_aio_writev(
    image: &Image,
    vector: Vector,
    count: c_int,
    offset: u64,
    handle: Handle,
) -> c_int {
    status(|| {
        let data = vector.with_count(count)?.to_bytes();
        image.submit(Write { offset, data, returned: None }, handle)
    })
}

pub extern "C" fn rbd_aio_discard(image: &Image, offset: u64, len: u64, handle: Handle) -> c_int {
    status(|| image.submit(Zero { offset, len, takes_space: false }, handle))
}

pub extern "C" fn rbd_aio_write_zeroes(
    image: &Image,
    offset: u64,
    len: usize,
    handle: Handle,
    flags: c_int,
    _: c_int,
) -> c_int {
    status(|| image.submit(Zero::new(offset, len, flags)?, handle))
}

pub extern "C" fn rbd_aio_compare_and_write(
    image: &Image,
    offset: u64,
    len: usize,
    expected: Address,
    from: Address,
    handle: Handle,
    mismatch: Address,
    _: c_int,
) -> isize {
    let [expected, data] = [expected, from].map(|start| start.with_len(len).to_bytes());
    status(|| image.submit(CompareAndWrite::new(offset, expected, data, mismatch), handle)) as isize
}

pub extern "C" fn rbd_aio_compare_and_writev(
    image: &Image,
    offset: u64,
    expected: Vector,
    expected_count: c_int,
    from: Vector,
    count: c_int,
    handle: Handle,
    mismatch: Address,
    _: c_int,
) -> isize {
    status(|| {
        let expected = expected.with_count(expected_count)?.to_bytes();
        let data = from.with_count(count)?.to_bytes();
        if expected.len() != data.len() {
            return Err(Errno::INVALID);
        }
        image.submit(CompareAndWrite::new(offset, expected, data, mismatch), handle)
    }) as isize
}

pub extern "C" fn rbd_aio_flush(image: &Image, handle: Handle) -> c_int {
    status(|| image.submit(Flush, handle))
}
