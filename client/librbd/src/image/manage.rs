//! Creating, resizing and removing images, and their snapshots.

use super::{Header, Image};
use crate::error::{Errno, Result, status};
use crate::ffi::{Opaque, Out, Text};
use crate::rados::pool::{IoCtx, find_pool};
use rbd::create::Options;
use rbd::settings::Settings;
use rbd::{pools, resize, snapshot, trash};
use std::ffi::c_int;

type Progress = Option<extern "C" fn(u64, u64, Opaque) -> c_int>;

impl From<rbd::settings::InvalidSetting> for Errno {
    fn from(error: rbd::settings::InvalidSetting) -> Self {
        Self::INVALID.because(error)
    }
}

impl Image {
    fn resize(&self, size: u64, may_shrink: bool) -> Result<()> {
        self.maintain(async move |header| {
            resize::resize(header, size, may_shrink, &|_, _| ()).await
        })
    }

    /// Changes the image after the requests in flight. The holder of the exclusive lock does the work, which may be
    /// this handle.
    fn maintain(
        &self,
        work: impl AsyncFnOnce(&Header) -> std::result::Result<(), rbd::Error> + Send + 'static,
    ) -> Result<()> {
        self.call(async |image| {
            if image.disk.is_read_only() {
                return Err(Errno::READ_ONLY);
            }
            image.barrier.wait().await;
            Ok(work(&*image.disk.image().await?).await?)
        })
    }
}

/// An order of 0 asks for the default, which is stored in its place.
pub extern "C" fn rbd_create(io: &IoCtx, name: Text, size: u64, order: &mut c_int) -> c_int {
    status(|| {
        let name = name.required()?;
        let wanted = u8::try_from(*order).map_err(|_| Errno(libc::EDOM))?;
        *order = io.call(async move |_, pool| {
            let settings = Settings::of_client(&pool.cluster).await?.in_pool(&pool).await?;
            let mut options = Options {
                size,
                order: if wanted == 0 { settings.order()? } else { wanted },
                features: settings.features()?,
                stripe: settings.stripe()?,
                data_pool: None,
            };
            if let Some(name) = settings.data_pool() {
                options.data_pool = Some(find_pool(&pool.cluster, name.to_owned()).await?);
            }
            rbd::create::create(&pool, &name, &options).await?;
            Ok(options.order.into())
        })?;
        Ok(())
    })
}

pub extern "C" fn rbd_remove(io: &IoCtx, name: Text) -> c_int {
    status(|| {
        let name = name.required()?;
        io.call(async move |_, pool| {
            let settings = Settings::of_client(&pool.cluster).await?;
            match settings.for_removal(&pool, &name).await?.keep_removed()? {
                Some(keep) => Ok(trash::move_image(&pool, &name, keep).await?),
                None => Ok(trash::remove_image(&pool, &name, &|_, _| ()).await?),
            }
        })
    })
}

pub extern "C" fn rbd_namespace_exists(io: &IoCtx, name: Text, out: Out<bool>) -> c_int {
    status(|| {
        let name = name.required()?;
        out.write(io.call(async move |_, pool| Ok(pools::has_namespace(&pool, &name).await?))?);
        Ok(())
    })
}

pub extern "C" fn rbd_resize(image: &Image, size: u64) -> c_int {
    status(|| image.resize(size, true))
}

/// Progress is reported once, at the end.
pub extern "C" fn rbd_resize2(
    image: &Image,
    size: u64,
    may_shrink: bool,
    progress: Progress,
    argument: Opaque,
) -> c_int {
    status(|| image.resize(size, may_shrink).map(|()| _ = progress.map(|f| f(1, 1, argument))))
}

pub extern "C" fn rbd_snap_create(image: &Image, name: Text) -> c_int {
    status(|| {
        let name = name.required()?;
        image.maintain(async move |header| snapshot::create(header, &name).await.map(drop))
    })
}

pub extern "C" fn rbd_snap_remove(image: &Image, name: Text) -> c_int {
    status(|| {
        let name = name.required()?;
        image.maintain(async move |header| snapshot::remove(header, &name).await)
    })
}

pub extern "C" fn rbd_snap_rollback(image: &Image, name: Text) -> c_int {
    status(|| {
        let name = name.required()?;
        image.maintain(async move |header| snapshot::rollback(header, &name, &|_, _| ()).await)
    })
}
