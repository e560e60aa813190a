//! `rbd_image_options_t`: the options of a new image, by their numbers in `librbd.h`.

use crate::error::{Errno, status};
use crate::ffi::{Address, Out, Text};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub const FORMAT: c_int = 0;
pub const FEATURES: c_int = 1;
pub const ORDER: c_int = 2;
pub const STRIPE_UNIT: c_int = 3;
pub const STRIPE_COUNT: c_int = 4;
const JOURNAL_POOL: c_int = 7;
pub const FEATURES_SET: c_int = 8;
pub const FEATURES_CLEAR: c_int = 9;
pub const DATA_POOL: c_int = 10;
pub const FLATTEN: c_int = 11;
pub const CLONE_FORMAT: c_int = 12;
const MIRROR_IMAGE_MODE: c_int = 13;

/// The caller's handle, which several threads may pass to `rbd_create4` at once.
#[derive(Default)]
pub struct ImageOptions(Mutex<Values>);

#[derive(Clone, Default)]
pub struct Values {
    numbers: BTreeMap<c_int, u64>,
    texts: BTreeMap<c_int, String>,
}

impl ImageOptions {
    pub fn values(&self) -> MutexGuard<'_, Values> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Values {
    pub fn of(numbers: impl Iterator<Item = (c_int, u64)>) -> Self {
        Self { numbers: numbers.collect(), texts: BTreeMap::new() }
    }

    pub fn number(&self, option: c_int) -> Option<u64> {
        self.numbers.get(&option).copied()
    }

    pub fn text(&self, option: c_int) -> Option<&str> {
        self.texts.get(&option).map(String::as_str)
    }
}

fn is_known(option: c_int) -> bool {
    (FORMAT..=MIRROR_IMAGE_MODE).contains(&option)
}

fn is_text(option: c_int) -> bool {
    matches!(option, JOURNAL_POOL | DATA_POOL)
}

fn is_number(option: c_int) -> bool {
    is_known(option) && !is_text(option)
}

/// Runs `work`, or fails with EINVAL if the option is not valid for it.
fn access(
    options: &ImageOptions,
    is_valid: bool,
    work: impl FnOnce(&mut Values) -> Result<(), Errno>,
) -> c_int {
    status(|| if is_valid { work(&mut options.values()) } else { Err(Errno::INVALID) })
}

pub extern "C" fn rbd_image_options_create(out: Out<Box<ImageOptions>>) {
    out.write(Box::default());
}

pub extern "C" fn rbd_image_options_destroy(options: Option<Box<ImageOptions>>) {
    drop(options);
}

pub extern "C" fn rbd_image_options_set_uint64(
    options: &ImageOptions,
    option: c_int,
    value: u64,
) -> c_int {
    access(options, is_number(option), |values| {
        values.numbers.insert(option, value);
        Ok(())
    })
}

pub extern "C" fn rbd_image_options_set_string(
    options: &ImageOptions,
    option: c_int,
    value: Text,
) -> c_int {
    access(options, is_text(option), |values| {
        values.texts.insert(option, value.required()?);
        Ok(())
    })
}

pub extern "C" fn rbd_image_options_get_uint64(
    options: &ImageOptions,
    option: c_int,
    out: Out<u64>,
) -> c_int {
    access(options, is_number(option), |values| {
        out.write(values.number(option).ok_or(Errno::NOT_FOUND)?);
        Ok(())
    })
}

pub extern "C" fn rbd_image_options_get_string(
    options: &ImageOptions,
    option: c_int,
    out: Address,
    len: usize,
) -> c_int {
    access(options, is_text(option), |values| {
        let text = values.text(option).ok_or(Errno::NOT_FOUND)?;
        out.with_len(len).fill_text(text).map_err(|_| Errno(libc::E2BIG))
    })
}

pub extern "C" fn rbd_image_options_is_set(
    options: &ImageOptions,
    option: c_int,
    out: Out<bool>,
) -> c_int {
    access(options, is_known(option), |values| {
        out.write(values.number(option).is_some() || values.text(option).is_some());
        Ok(())
    })
}

pub extern "C" fn rbd_image_options_unset(options: &ImageOptions, option: c_int) -> c_int {
    access(options, is_known(option), |values| {
        let was_set =
            values.numbers.remove(&option).is_some() || values.texts.remove(&option).is_some();
        if was_set { Ok(()) } else { Err(Errno::NOT_FOUND) }
    })
}

pub extern "C" fn rbd_image_options_clear(options: &ImageOptions) {
    *options.values() = Values::default();
}

pub extern "C" fn rbd_image_options_is_empty(options: &ImageOptions) -> c_int {
    let values = options.values();
    (values.numbers.is_empty() && values.texts.is_empty()).into()
}
