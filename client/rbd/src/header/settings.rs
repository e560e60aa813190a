//! librbd's settings that decide what a command does: `rbd_default_features`, `rbd_move_to_trash_on_remove` and others.
//!
//! As in librbd, an image's settings override its pool's, those override ceph.conf, and that overrides the monitors'
//! configuration database.

use super::image::{self, At, Image, ImageRef, OpenError, Stripe};
use crate::calls::features;
use crate::{Cluster, Pool, pool};
use messenger::messages::op::alloc_hint;
use messenger::messages::osd_op::flag;
use objecter::Failure;
use std::collections::BTreeMap;
use std::time::Duration;
use types::errno::{EACCES, EPERM};
use types::options::{Kind, boolean};

/// The keys of settings in the metadata of a pool or an image begin with this.
const PREFIX: &str = "conf_";
const MOVE_TO_TRASH: &str = "rbd_move_to_trash_on_remove";

/// Where a clone is listed: `rbd_default_clone_format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// Version 2 if the cluster admits only clients that know it.
    Auto,
    /// In `rbd_children`. The snapshot must be protected.
    V1,
    /// In the parent's header.
    V2,
}

/// The values of options by name. Its methods parse them, and supply librbd's defaults.
#[derive(Debug, Clone)]
pub struct Settings {
    of_client: BTreeMap<String, String>,
    /// Those of the pool and the image.
    overrides: BTreeMap<String, String>,
}

/// A setting whose value cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the setting {name} has the invalid value '{value}'")]
pub struct InvalidSetting {
    /// The option, such as `rbd_default_order`.
    pub name: String,
    /// Its text, without surrounding spaces.
    pub value: String,
}

type Result<T, E = InvalidSetting> = std::result::Result<T, E>;

impl Settings {
    /// The options of a client by name, without those of any pool.
    pub fn new(options: BTreeMap<String, String>) -> Self {
        Self { of_client: options, overrides: BTreeMap::new() }
    }

    /// The settings that apply to all pools of this client.
    pub async fn of_client<C: Cluster>(cluster: &C) -> Result<Self, Failure> {
        cluster.options().await.map(Self::new)
    }

    /// These settings, overridden by those of `rbd config pool set`.
    pub async fn in_pool<C: Cluster>(&self, pool: &Pool<C>) -> Result<Self, Failure> {
        match pool::metadata(pool).await {
            // librbd too goes on if the client's capabilities do not cover them.
            Err(Failure::Errno(EPERM | EACCES)) => Ok(self.clone()),
            metadata => Ok(self.clone().overridden_by(metadata?)),
        }
    }

    /// These settings, overridden by those of the image's pool and then by those of `rbd config image set`.
    pub async fn in_image<C: Cluster>(&self, image: &Image<C>) -> Result<Self, Failure> {
        Ok(self.in_pool(&image.pool).await?.overridden_by(image.metadata_after(PREFIX).await?))
    }

    /// The settings for [`Settings::keep_removed`]. An image can ask for the trash, but cannot exempt itself from it,
    /// because librbd would keep that image too.
    pub async fn for_removal<C: Cluster>(
        &self,
        pool: &Pool<C>,
        name: &str,
    ) -> Result<Self, Failure> {
        let mut metadata = match image::open(pool, ImageRef::Name(name), At::Head).await {
            Ok(image) => image.metadata_after(PREFIX).await?,
            Err(OpenError::Cluster(failure @ Failure::TimedOut)) => return Err(failure),
            // The removal reports a missing image itself, and completes that of a damaged one.
            Err(_) => Vec::new(),
        };
        metadata.retain(|(key, value)| {
            key.strip_prefix(PREFIX) != Some(MOVE_TO_TRASH) || boolean(value.trim()) == Some(true)
        });
        Ok(self.in_pool(pool).await?.overridden_by(metadata))
    }

    fn overridden_by(mut self, metadata: Vec<(String, String)>) -> Self {
        let setting = |(key, value): (String, _)| Some((key.strip_prefix(PREFIX)?.into(), value));
        self.overrides.extend(metadata.into_iter().filter_map(setting));
        self
    }

    /// Whether the client had these options when the settings were read.
    pub(crate) fn were_read_with(&self, options: &BTreeMap<String, String>) -> bool {
        self.of_client == *options
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.overrides
            .get(name)
            .or_else(|| self.of_client.get(name))
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    }

    /// A value that cannot be parsed is an error, because ignoring it would put data where the user does not want it.
    fn get<T>(&self, name: &str, parse: impl FnOnce(&str) -> Option<T>) -> Result<Option<T>> {
        let Some(text) = self.text(name) else { return Ok(None) };
        match parse(text) {
            None => Err(InvalidSetting { name: name.to_owned(), value: text.to_owned() }),
            value => Ok(value),
        }
    }

    /// The value of a boolean option, or `None` if it is not set.
    pub fn flag(&self, name: &str) -> Result<Option<bool>> {
        self.get(name, boolean)
    }

    /// A number of things, in which `1K` is 1000.
    pub fn count(&self, name: &str) -> Result<Option<u64>> {
        // Release 0.6.0 has stored `100m` with images, for millions.
        self.get(name, |text| Kind::Uint.normal(&text.replace('m', "M")).ok()?.parse().ok())
    }

    /// A time, in which `1m` is 60.
    pub fn seconds(&self, name: &str) -> Result<Option<u32>> {
        self.get(name, |text| Kind::Secs.normal(text).ok()?.parse().ok())
    }

    /// The pool of images whose names have none: `rbd_default_pool`.
    pub fn pool(&self) -> Option<&str> {
        self.text("rbd_default_pool")
    }

    /// The pool for the data objects of new images: `rbd_default_data_pool`.
    pub fn data_pool(&self) -> Option<&str> {
        self.text("rbd_default_data_pool")
    }

    /// The features of new images: `rbd_default_features`, or [`features::DEFAULT`].
    pub fn features(&self) -> Result<u64> {
        Ok(self.get("rbd_default_features", parse_features)?.unwrap_or(features::DEFAULT))
    }

    /// The base-2 logarithm of a new image's object size: `rbd_default_order`, or 22.
    pub fn order(&self) -> Result<u8> {
        Ok(self.get("rbd_default_order", |text| text.parse().ok())?.unwrap_or(22))
    }

    /// The striping of new images: `rbd_default_stripe_unit` and `rbd_default_stripe_count`. It is
    /// `None` if both are unset or 0.
    pub fn stripe(&self) -> Result<Option<Stripe>> {
        let unit =
            self.get("rbd_default_stripe_unit", |text| Kind::Size.normal(text).ok()?.parse().ok())?;
        let count = self.get("rbd_default_stripe_count", |text| text.parse().ok())?;
        let (unit, count) = (unit.unwrap_or(0), count.unwrap_or(0));
        Ok((unit != 0 || count != 0).then_some(Stripe { unit, count }))
    }

    /// The format of new clones: `rbd_default_clone_format`, or [`Format::Auto`].
    pub fn clone_format(&self) -> Result<Format> {
        let parse = |text: &str| match text {
            "auto" => Some(Format::Auto),
            "1" => Some(Format::V1),
            "2" => Some(Format::V2),
            _ => None,
        };
        Ok(self.get("rbd_default_clone_format", parse)?.unwrap_or(Format::Auto))
    }

    /// How long `rm` keeps an image in the trash. `None` if it deletes the image at once.
    pub fn keep_removed(&self) -> Result<Option<Duration>> {
        if self.flag(MOVE_TO_TRASH)? != Some(true) {
            return Ok(None);
        }
        let name = "rbd_move_to_trash_on_remove_expire_seconds";
        let seconds = self.seconds(name)?;
        Ok(Some(Duration::from_secs(seconds.unwrap_or(0).into())))
    }

    /// Whether a lock's owner is blocklisted before the lock is broken:
    /// `rbd_blocklist_on_break_lock`, which is true by default.
    pub fn blocklists_on_break_lock(&self) -> Result<bool> {
        Ok(self.flag("rbd_blocklist_on_break_lock")?.unwrap_or(true))
    }

    /// The flag that `rbd_read_from_replica_policy` gives to reads of data. An invalid value is ignored, because the primary
    /// has the same data.
    pub(crate) fn read_flags(&self) -> u32 {
        match self.text("rbd_read_from_replica_policy") {
            Some("balance") => flag::BALANCE_READS,
            Some("localize") => flag::LOCALIZE_READS,
            _ => 0,
        }
    }

    /// The hints that `rbd_compression_hint` gives to writes of data.
    pub(crate) fn alloc_hints(&self) -> u32 {
        match self.text("rbd_compression_hint") {
            Some("compressible") => alloc_hint::COMPRESSIBLE,
            Some("incompressible") => alloc_hint::INCOMPRESSIBLE,
            _ => 0,
        }
    }

    /// Whether a program has promised to leave the buffer of a write alone until the write completes.
    pub fn allows_zero_copy_writes(&self) -> Result<bool> {
        Ok(self.flag("rbd_disable_zero_copy_writes")? == Some(false))
    }
}

/// Parses a sum of feature bits, or feature names separated by commas.
fn parse_features(text: &str) -> Option<u64> {
    let add = |all, name: &str| Some(all | features::from_name(name.trim())?);
    text.parse().ok().or_else(|| text.split(',').try_fold(0, add))
}
