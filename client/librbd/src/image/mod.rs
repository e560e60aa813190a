//! `rbd_image_t`: an open image. [`io`] has its reads and writes, [`info`] what its header says, and [`manage`] the
//! functions that create, change and remove images.

pub mod info;
pub mod io;
pub mod manage;
pub mod options;

use crate::engine::{Engine, Local};
use crate::error::{Errno, Result, report, status};
use crate::ffi::{Out, Text};
use crate::notification::{Notification, is_fio};
use crate::open_image::OpenImage;
use crate::rados::{self, pool::IoCtx};
use client::LocalCluster;
use rbd::io::{Disk, IoError};
use rbd::settings::{InvalidSetting, Settings};
use rbd::{At, ImageRef, OpenError};
use std::ffi::c_int;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

/// The caller's handle, which any thread may use.
pub struct Image {
    engine: Arc<Engine>,
    /// Of its [`OpenImage`] in [`Local::images`].
    key: usize,
    notification: OnceLock<Arc<Notification>>,
    may_signal_ahead: bool,
    may_lend_buffers: bool,
}

/// The header of an image, as it is now.
type Header = rbd::Image<LocalCluster>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    ReadWrite,
    ReadOnly,
}

fn find(local: &Local, key: usize) -> Result<Rc<OpenImage>> {
    local.images.borrow().get(key).cloned().ok_or(Errno(libc::EBADF))
}

/// An invalid setting does not keep an image from opening, and turns no shortcut on.
fn or_off(flag: std::result::Result<bool, InvalidSetting>) -> bool {
    flag.inspect_err(|error| report(error)).unwrap_or(false)
}

impl Image {
    fn open(io: &IoCtx, name: String, snapshot: Option<String>, access: Access) -> Result<Self> {
        let (key, settings) = io.call(async move |local, pool| {
            let image = ImageRef::Name(&name);
            let disk = match snapshot.as_deref().filter(|snapshot| !snapshot.is_empty()) {
                snapshot if access == Access::ReadOnly => {
                    Disk::open_read_only(&pool, image, snapshot.map_or(At::Head, At::Snapshot))
                        .await
                }
                Some(snapshot) => Disk::open_snapshot(&pool, image, snapshot).await,
                None => Disk::open(&pool, image).await,
            };
            let disk = disk.map_err(|error| match error {
                IoError::Features(_) | IoError::Open(OpenError::OldFormat) => {
                    Errno::UNSUPPORTED.because(format!("{name}: {error}"))
                }
                other => other.into(),
            })?;
            let (attended, settings) = (disk.clone(), Settings::clone(&disk.settings()));
            local.executor.start((), async move { attended.attend().await });
            let image = OpenImage::new(disk, local.cluster.clone());
            Ok((local.images.borrow_mut().insert(Rc::new(image)), settings))
        })?;
        let may_lend_buffers = or_off(settings.allows_zero_copy_writes());
        let wait_in_poll = settings.flag("kermes_rbd_wait_in_poll");
        let may_signal_ahead = or_off(wait_in_poll.map(|flag| flag.unwrap_or_else(is_fio)));
        let (engine, notification) = (io.connection.engine.clone(), OnceLock::new());
        Ok(Self { engine, key, notification, may_signal_ahead, may_lend_buffers })
    }

    fn call<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&OpenImage) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let key = self.key;
        self.engine.call(async move |local| work(&*find(local, key)?).await)
    }

    fn with_header<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&Header) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.call(async |image| work(&*image.disk.image().await?).await)
    }

    /// Waits for the requests in flight and their callbacks, and releases the exclusive lock.
    fn close(&self) -> Result<()> {
        let key = self.key;
        self.engine.call(async move |local| {
            let image = find(local, key)?;
            image.barrier.wait().await;
            image.disk.close().await;
            local.images.borrow_mut().remove(key);
            Ok(())
        })?;
        self.engine.wait_for_callbacks()?;
        self.notification.get().inspect(|notification| notification.close());
        Ok(())
    }
}

fn open(io: &IoCtx, name: Text, snapshot: Text, access: Access, out: Out<Box<Image>>) -> c_int {
    status(|| {
        out.write(Box::new(Image::open(io, name.required()?, snapshot.snapshot(), access)?));
        Ok(())
    })
}

/// The version of the interface that is implemented.
pub extern "C" fn rbd_version(a: Option<Out<c_int>>, b: Option<Out<c_int>>, c: Option<Out<c_int>>) {
    rados::store_version([a, b, c], [1, 16, 0]);
}

pub extern "C" fn rbd_open(io: &IoCtx, name: Text, out: Out<Box<Image>>, snapshot: Text) -> c_int {
    open(io, name, snapshot, Access::ReadWrite, out)
}

pub extern "C" fn rbd_open_read_only(
    io: &IoCtx,
    name: Text,
    out: Out<Box<Image>>,
    snapshot: Text,
) -> c_int {
    open(io, name, snapshot, Access::ReadOnly, out)
}

/// Callbacks of the last requests may still use the handle, so it is owned only after them.
pub extern "C" fn rbd_close(image: std::ptr::NonNull<Image>) -> c_int {
    // SAFETY: the handle is alive.
    let result = status(|| unsafe { image.as_ref() }.close());
    // SAFETY: it comes from a Box, and the caller does not use it after this call.
    drop(unsafe { Box::from_raw(image.as_ptr()) });
    result
}
