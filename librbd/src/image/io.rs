//! Reads, writes, discards and flushes of an image. There is no cache: a write is durable when it completes.

use super::{Image, OpenImage, find};
use crate::completion::Handle;
use crate::engine::Submission;
use crate::error::{Errno, Result, count, status};
use crate::ffi::{Address, Buffers, Vector};
use crate::notification::Notification;
use bytes::Bytes;
use std::ffi::c_int;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A write of this size is sent from the caller's buffer. A smaller one is cheaper to copy.
const LEND_BYTES_MIN: usize = 32 << 10;
/// The longest wait in one call of `rbd_poll_io_events`.
const REAP_WAIT_MAX: Duration = Duration::from_millis(100);
/// `RBD_WRITE_ZEROES_FLAG_THICK_PROVISION`.
const THICK_PROVISION: c_int = 1;

enum Io {
    Read {
        offset: u64,
        to: Buffers,
    },
    Write {
        offset: u64,
        data: Bytes,
        returned: Option<oneshot::Receiver<()>>,
    },
    Discard {
        offset: u64,
        len: u64,
    },
    /// Zeros that take space.
    Zero {
        offset: u64,
        len: u64,
    },
    Flush,
}

impl Io {
    fn read(offset: u64, to: Address, len: usize) -> Self {
        Self::Read { offset, to: Buffers::One(to.with_len(len)) }
    }

    fn write(image: &Image, offset: u64, from: Address, len: usize) -> Self {
        let buffer = from.with_len(len);
        if len < LEND_BYTES_MIN || !image.may_lend_buffers {
            return Self::Write { offset, data: buffer.to_bytes(), returned: None };
        }
        let (data, returned) = buffer.lend();
        Self::Write { offset, data, returned: Some(returned) }
    }

    fn zeros(offset: u64, len: usize, flags: c_int) -> Result<Self> {
        match flags {
            0 => Ok(Self::Discard { offset, len: len as u64 }),
            THICK_PROVISION => Ok(Self::Zero { offset, len: len as u64 }),
            _ => Err(Errno::INVALID),
        }
    }

    /// Returns the number of bytes.
    async fn run(self, image: &OpenImage) -> Result<usize> {
        let OpenImage { disk, barrier } = image;
        let _ticket = (!matches!(self, Self::Flush)).then(|| barrier.enter());
        // As in librbd, a read or a discard ends at the end of the image.
        let clip = async |offset: u64, len: u64| match disk.size().await?.checked_sub(offset) {
            _ if len == 0 => Ok(0),
            Some(rest @ 1..) => Ok(len.min(rest)),
            _ => Err(Errno::INVALID),
        };
        // Rare requests are boxed, which keeps the future of the others small.
        match self {
            Self::Read { offset, to } => {
                let data = disk.read(offset, clip(offset, to.len() as u64).await?).await?;
                to.fill(&data);
                Ok(data.len())
            }
            Self::Write { offset, data, returned } => {
                let len = data.len();
                let result = disk.write(offset, data).await;
                if let Some(returned) = returned {
                    let _ = returned.await;
                }
                Ok(result.map(|()| len)?)
            }
            Self::Discard { offset, len } => {
                let len = clip(offset, len).await?;
                Box::pin(disk.discard(offset, len)).await?;
                Ok(len as usize)
            }
            Self::Zero { offset, len } => {
                let len = clip(offset, len).await?;
                Box::pin(disk.write_zeros(offset, len)).await?;
                Ok(len as usize)
            }
            Self::Flush => {
                barrier.wait().await;
                Ok(disk.flush().await.map(|()| 0)?)
            }
        }
    }
}

impl Image {
    fn perform(&self, io: Io) -> Result<usize> {
        self.call(async |image| io.run(image).await)
    }

    fn submit(&self, io: Io, handle: Handle) -> Result<()> {
        let (key, is_read) = (self.key, matches!(io, Io::Read { .. }));
        let bytes = match &io {
            Io::Read { to, .. } => to.len(),
            Io::Write { data, .. } => data.len(),
            _ => 0,
        };
        let submission =
            Submission { completion: handle.share(), notification: self.notification.get(), bytes };
        self.engine.submit(submission, async move |local| {
            let bytes = io.run(&*find(local, key)?).await?;
            Ok(if is_read { bytes } else { 0 })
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
        if reaped == 0 && notification.is_expecting() {
            notification.signal_again();
        }
        Ok(reaped)
    }
}

#[unsafe(no_mangle)]
extern "C" fn rbd_set_image_notification(image: &Image, fd: c_int, event_type: c_int) -> c_int {
    status(|| {
        let notification = Notification::new(fd, event_type, image.may_signal_ahead)?;
        image.notification.set(Arc::new(notification)).map_err(|_| Errno::INVALID)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_poll_io_events(image: &Image, out: *mut Handle, capacity: c_int) -> c_int {
    let Ok(capacity @ 1..) = usize::try_from(capacity) else { return 0 };
    // SAFETY: the caller has passed room for `capacity` handles.
    let out = unsafe { std::slice::from_raw_parts_mut(out.cast(), capacity) };
    count(|| image.reap(out)) as c_int
}

#[unsafe(no_mangle)]
extern "C" fn rbd_read(image: &Image, offset: u64, len: usize, to: Address) -> isize {
    count(|| image.perform(Io::read(offset, to, len)))
}

/// The flags of this function and its siblings are hints for caches.
#[unsafe(no_mangle)]
extern "C" fn rbd_read2(image: &Image, offset: u64, len: usize, to: Address, _: c_int) -> isize {
    rbd_read(image, offset, len, to)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_write(image: &Image, offset: u64, len: usize, from: Address) -> isize {
    count(|| image.perform(Io::write(image, offset, from, len)))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_write2(image: &Image, offset: u64, len: usize, from: Address, _: c_int) -> isize {
    rbd_write(image, offset, len, from)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_discard(image: &Image, offset: u64, len: u64) -> c_int {
    count(|| {
        c_int::try_from(len).map_err(|_| Errno::INVALID)?;
        image.perform(Io::Discard { offset, len })
    }) as c_int
}

#[unsafe(no_mangle)]
extern "C" fn rbd_write_zeroes(
    image: &Image,
    offset: u64,
    len: usize,
    flags: c_int,
    _: c_int,
) -> isize {
    count(|| image.perform(Io::zeros(offset, len, flags)?))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_flush(image: &Image) -> c_int {
    status(|| image.perform(Io::Flush).map(drop))
}

/// There is no cache to drop.
#[unsafe(no_mangle)]
extern "C" fn rbd_invalidate_cache(image: &Image) -> c_int {
    rbd_flush(image)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_read(
    image: &Image,
    offset: u64,
    len: usize,
    to: Address,
    handle: Handle,
) -> c_int {
    status(|| image.submit(Io::read(offset, to, len), handle))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_read2(
    image: &Image,
    offset: u64,
    len: usize,
    to: Address,
    handle: Handle,
    _: c_int,
) -> c_int {
    rbd_aio_read(image, offset, len, to, handle)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_readv(
    image: &Image,
    vector: Vector,
    count: c_int,
    offset: u64,
    handle: Handle,
) -> c_int {
    status(|| image.submit(Io::Read { offset, to: vector.with_count(count)? }, handle))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_write(
    image: &Image,
    offset: u64,
    len: usize,
    from: Address,
    handle: Handle,
) -> c_int {
    status(|| image.submit(Io::write(image, offset, from, len), handle))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_write2(
    image: &Image,
    offset: u64,
    len: usize,
    from: Address,
    handle: Handle,
    _: c_int,
) -> c_int {
    rbd_aio_write(image, offset, len, from, handle)
}

/// The data is copied. QEMU passes its guest's memory here, which may change between the checksum and the send.
#[unsafe(no_mangle)]
extern "C" fn rbd_aio_writev(
    image: &Image,
    vector: Vector,
    count: c_int,
    offset: u64,
    handle: Handle,
) -> c_int {
    status(|| {
        let data = vector.with_count(count)?.to_bytes();
        image.submit(Io::Write { offset, data, returned: None }, handle)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_discard(image: &Image, offset: u64, len: u64, handle: Handle) -> c_int {
    status(|| image.submit(Io::Discard { offset, len }, handle))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_write_zeroes(
    image: &Image,
    offset: u64,
    len: usize,
    handle: Handle,
    flags: c_int,
    _: c_int,
) -> c_int {
    status(|| image.submit(Io::zeros(offset, len, flags)?, handle))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_flush(image: &Image, handle: Handle) -> c_int {
    status(|| image.submit(Io::Flush, handle))
}
