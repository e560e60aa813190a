//! Moving an image to another pool or format while it is in use: both its old and its new header say how
//! far that is.

use super::features::{self, FEATURES};
use crate::call::{DONE, answer, found};
use crate::record::{Body, Newer};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::{Decode, Encode, Reader, enc};

const MIGRATION: &str = "migration";

/// How the header of an image in format 1 begins.
const IMAGE: &[u8; 34] = b"<<< Rados Block Device Image >>>\n\0";
const MIGRATING_IMAGE: &[u8; 34] = b"<<< Migrating RBD Image      >>>\n\0";

mod end {
    pub const SOURCE: u8 = 1;
    pub const TARGET: u8 = 2;
}

/// `MigrationSpec`.
struct Migration {
    /// Which end of it this image is; the next fields name the other one.
    end: u8,
    pool: i64,
    namespace: Bytes,
    name: Bytes,
    id: Bytes,
    snapshots: BTreeMap<u64, u64>,
    overlap: u64,
    flatten: bool,
    mirroring: bool,
    state: u8,
    description: Bytes,
    mirror_mode: u8,
    /// Where the data come from if not from an image of this cluster.
    source: Bytes,
    newer: Newer,
}

impl Encode for Migration {
    fn encode(&self, out: &mut Vec<u8>) {
        let compat = if self.source.is_empty() { 1 } else { 3 };
        self.newer.encode(out, 3, compat, |out| {
            self.end.encode(out);
            self.pool.encode(out);
            self.namespace.encode(out);
            self.name.encode(out);
            self.id.encode(out);
            self.snapshots.encode(out);
            self.overlap.encode(out);
            self.flatten.encode(out);
            self.mirroring.encode(out);
            self.state.encode(out);
            self.description.encode(out);
            self.mirror_mode.encode(out);
            self.source.encode(out);
        });
    }
}
impl Decode for Migration {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, "MigrationSpec", 3)?;
        Ok(Self {
            end: r.u8()?,
            pool: r.i64()?,
            namespace: r.get()?,
            name: r.get()?,
            id: r.get()?,
            snapshots: r.get()?,
            overlap: r.u64()?,
            flatten: r.bool()?,
            mirroring: r.bool()?,
            state: r.u8()?,
            description: r.get()?,
            mirror_mode: if r.version < 2 { 0 } else { r.u8()? },
            source: if r.version < 3 { Bytes::new() } else { r.get()? },
            newer: r.into_newer(),
        })
    }
}

/// Whether an image in format 1 says that it migrates.
fn old_image_migrates(object: &Call<'_>) -> Result<bool, Fail> {
    match &object.read(0, IMAGE.len() as u64)?[..] {
        text if text == IMAGE => Ok(false),
        text if text == MIGRATING_IMAGE => Ok(true),
        _ => Err(errno::ENXIO.into()),
    }
}

/// The text without the zero byte that ends it.
fn write_text(object: &mut Call<'_>, text: &'static [u8; 34]) -> Result<(), Fail> {
    object.write(0, Bytes::from_static(&text[..33]))
}

fn read(object: &Call<'_>) -> Result<Migration, Fail> {
    let migrates = match found(object.get::<u64>(FEATURES))? {
        Some(features) => features & features::MIGRATING != 0,
        None => old_image_migrates(object)?,
    };
    if migrates { object.get(MIGRATION) } else { Err(errno::EINVAL.into()) }
}

pub fn get(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&read(object)?)
}

pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let migration: Migration = input.get()?;
    if object.has(MIGRATION)? {
        return Err(errno::EEXIST.into());
    }
    match found(object.get::<u64>(FEATURES))? {
        None if old_image_migrates(object)? => return Err(errno::EEXIST.into()),
        None if migration.end != end::SOURCE => return Err(errno::EINVAL.into()),
        None => write_text(object, MIGRATING_IMAGE)?,
        // The target is made with the feature.
        Some(features) if features & features::MIGRATING != 0 => {
            if migration.end != end::TARGET {
                return Err(errno::EEXIST.into());
            }
        }
        Some(features) => object.set(FEATURES, &(features | features::MIGRATING))?,
    }
    object.set(MIGRATION, &migration)?;
    DONE
}

pub fn set_state(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (state, description) = input.get()?;
    let migration = read(object)?;
    object.set(MIGRATION, &Migration { state, description, ..migration })?;
    DONE
}

pub fn remove(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    found(object.remove_value(MIGRATION))?;
    match found(object.get::<u64>(FEATURES))? {
        Some(features) if features & features::MIGRATING != 0 => {
            object.set(FEATURES, &(features & !features::MIGRATING))?;
        }
        Some(_) => {}
        None if old_image_migrates(object)? => write_text(object, IMAGE)?,
        None => return Err(errno::EINVAL.into()),
    }
    DONE
}
