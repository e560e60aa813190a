//! Creating, resizing and removing images, and their snapshots.

use super::Image;
use super::options::{self, ImageOptions, Values};
use crate::error::{Errno, Result, status};
use crate::ffi::{Opaque, Out, Text};
use crate::rados::pool::{IoCtx, find_pool};
use client::LocalCluster;
use rbd::create::Options;
use rbd::image::Stripe;
use rbd::io::Disk;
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
        self.maintain(async move |disk| resize::resize_on(disk, size, may_shrink).await)
    }

    /// Changes the image after the requests in flight. The holder of the exclusive lock does the work, which may be
    /// this handle.
    fn maintain(
        &self,
        work: impl AsyncFnOnce(&Disk<LocalCluster>) -> std::result::Result<(), rbd::Error>
        + Send
        + 'static,
    ) -> Result<()> {
        self.call(async |image| {
            if image.disk.is_read_only() {
                return Err(Errno::READ_ONLY);
            }
            image.barrier.wait().await;
            Ok(work(&image.disk).await?)
        })
    }
}

/// Creates an image, with the settings' defaults for what `values` leave open. Returns its order.
fn create(io: &IoCtx, name: Text, size: u64, values: Values) -> Result<u8> {
    let name = name.required()?;
    if values.number(options::FORMAT).is_some_and(|format| format != 2) {
        return Err(Errno::UNSUPPORTED.because("only images of format 2 can be created"));
    }
    if values.number(options::FLATTEN).or(values.number(options::CLONE_FORMAT)).is_some() {
        return Err(Errno::INVALID);
    }
    io.call(async move |_, pool| {
        let settings = Settings::of_client(&pool.cluster).await?.in_pool(&pool).await?;
        let nonzero = |option| values.number(option).filter(|value| *value != 0);
        let order = match nonzero(options::ORDER) {
            Some(order @ 12..=25) => order as u8,
            Some(_) => return Err(Errno(libc::EDOM)),
            None => settings.order()?,
        };
        let features = values.number(options::FEATURES).map_or_else(|| settings.features(), Ok)?;
        let [set, clear] =
            [options::FEATURES_SET, options::FEATURES_CLEAR].map(|it| nonzero(it).unwrap_or(0));
        let default = settings.stripe()?.unwrap_or(Stripe { unit: 0, count: 0 });
        let unit = nonzero(options::STRIPE_UNIT).unwrap_or(default.unit);
        let count = nonzero(options::STRIPE_COUNT).unwrap_or(default.count);
        let mut options = Options {
            size,
            order,
            // As in librbd, a feature that is both set and cleared keeps its default.
            features: (features | (set & !clear)) & !(clear & !set),
            stripe: (unit != 0 || count != 0).then_some(Stripe { unit, count }),
            data_pool: None,
        };
        let data_pool = values.text(options::DATA_POOL).or(settings.data_pool());
        if let Some(name) = data_pool.filter(|name| !name.is_empty()) {
            options.data_pool = Some(find_pool(&pool.cluster, name.to_owned()).await?);
        }
        rbd::create::create(&pool, &name, &options).await?;
        Ok(order)
    })
}

/// An order of 0 asks for the default, which is stored in its place.
fn create_with(
    io: &IoCtx,
    name: Text,
    size: u64,
    order: &mut c_int,
    numbers: &[(c_int, u64)],
) -> c_int {
    let values = Values::of(numbers.iter().copied().chain([(options::ORDER, *order as u64)]));
    status(|| create(io, name, size, values).map(|chosen| *order = chosen.into()))
}

pub extern "C" fn rbd_create(io: &IoCtx, name: Text, size: u64, order: &mut c_int) -> c_int {
    create_with(io, name, size, order, &[])
}

pub extern "C" fn rbd_create2(
    io: &IoCtx,
    name: Text,
    size: u64,
    features: u64,
    order: &mut c_int,
) -> c_int {
    rbd_create3(io, name, size, features, order, 0, 0)
}

pub extern "C" fn rbd_create3(
    io: &IoCtx,
    name: Text,
    size: u64,
    features: u64,
    order: &mut c_int,
    stripe_unit: u64,
    stripe_count: u64,
) -> c_int {
    let numbers = [
        (options::FEATURES, features),
        (options::STRIPE_UNIT, stripe_unit),
        (options::STRIPE_COUNT, stripe_count),
    ];
    create_with(io, name, size, order, &numbers)
}

pub extern "C" fn rbd_create4(io: &IoCtx, name: Text, size: u64, options: &ImageOptions) -> c_int {
    let values = options.values().clone();
    match create(io, name, size, values) {
        Ok(order) => options::rbd_image_options_set_uint64(options, options::ORDER, order.into()),
        Err(errno) => status(|| Err(errno)),
    }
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

/// Progress is reported once, at the end.
pub extern "C" fn rbd_remove_with_progress(
    io: &IoCtx,
    name: Text,
    progress: Progress,
    argument: Opaque,
) -> c_int {
    let result = rbd_remove(io, name);
    if let (0, Some(progress)) = (result, progress) {
        progress(1, 1, argument);
    }
    result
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
        let name = name.snapshot().ok_or(Errno::INVALID)?;
        image.maintain(async move |disk| snapshot::create_on(disk, &name).await)
    })
}

/// Each of the two flags only permits a snapshot without a quiesce, so it is ignored. Progress is not reported.
pub extern "C" fn rbd_snap_create2(image: &Image, name: Text, flags: u32) -> c_int {
    if flags > 2 { -libc::EINVAL } else { rbd_snap_create(image, name) }
}

pub extern "C" fn rbd_snap_remove(image: &Image, name: Text) -> c_int {
    status(|| {
        let name = name.snapshot().ok_or(Errno::INVALID)?;
        image.maintain(async move |disk| snapshot::remove_on(disk, &name).await)
    })
}

pub extern "C" fn rbd_snap_rollback(image: &Image, name: Text) -> c_int {
    status(|| {
        let name = name.snapshot().ok_or(Errno::INVALID)?;
        image.maintain(async move |disk| snapshot::rollback_on(disk, &name).await)
    })
}
