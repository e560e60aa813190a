//! Moving an image to another pool or format while it is in use: both its old and its new header say how
//! far that is.

use super::features::{self, FEATURES};
use crate::call::{DONE, answer, found};
use crate::record::Extended;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use rbd_format::migration::{description, end, state};
use types::{Reader, SnapId};

const MIGRATION: &str = "migration";

/// How the header of an image in format 1 begins.
const IMAGE: &[u8; 34] = b"<<< Rados Block Device Image >>>\n\0";
const MIGRATING_IMAGE: &[u8; 34] = b"<<< Migrating RBD Image      >>>\n\0";

type Migration = Extended<rbd_format::migration::Migration<Bytes>>;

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

/// Whether the image is a target that still lacks data of its source.
pub fn is_incomplete(object: &Call<'_>) -> Result<bool, Fail> {
    let migration = found(object.get::<Migration>(MIGRATION))?;
    Ok(migration.is_some_and(|it| it.known.end == end::TARGET && !it.known.is_executed()))
}

/// Fails with EBUSY for a snapshot that has yet to get the source's data. An object's copy takes
/// several writes, and only these snapshots tell a client whether it has had all.
pub fn check_removable(object: &Call<'_>, snapshot: SnapId) -> Result<(), Fail> {
    let is_needed = found(object.get::<Migration>(MIGRATION))?.is_some_and(|it| {
        matches!(it.known.state, state::PREPARED | state::EXECUTING)
            && it.known.original_of(snapshot).is_some()
    });
    if is_needed { Err(errno::EBUSY.into()) } else { Ok(()) }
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
        None if migration.known.end != end::SOURCE => return Err(errno::EINVAL.into()),
        None => write_text(object, MIGRATING_IMAGE)?,
        // The target is made with the feature.
        Some(features) if features & features::MIGRATING != 0 => {
            if migration.known.end != end::TARGET {
                return Err(errno::EEXIST.into());
            }
        }
        Some(features) => object.set(FEATURES, &(features | features::MIGRATING))?,
    }
    object.set(MIGRATION, &migration)?;
    DONE
}

/// Whether librbd's abort may go on with this image. It copies back only the bytes that the target
/// stores, so the source would show its old data wherever the target was discarded or zeroed. It
/// also hides a parent's data around the changes since the last snapshot.
fn librbd_may_abort(migration: &Migration) -> bool {
    let known = &migration.known;
    let has_begun = known.state == state::ABORTING && known.description.is_empty();
    known.end != end::SOURCE || known.state == state::PREPARING || has_begun
}

/// Unlike in Ceph, it refuses an abort that would lose data. Only ours gives a description.
pub fn set_state(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (state, description): (u8, Bytes) = input.get()?;
    let mut migration = read(object)?;
    let is_abort_of_librbd = state == state::ABORTING && description.is_empty();
    if is_abort_of_librbd && !librbd_may_abort(&migration) {
        return Err(errno::EBUSY.into());
    }
    migration.known.state = state;
    migration.known.description = description;
    object.set(MIGRATION, &migration)?;
    DONE
}

/// Unlike in Ceph, it refuses a source whose image has moved. An abort of librbd that cannot open
/// the target sets no state, and would leave two images that are both written.
pub fn remove(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let migration = found(object.get::<Migration>(MIGRATION))?;
    let is_needed =
        |it: Migration| !librbd_may_abort(&it) && it.known.description != description::REVERTED;
    if migration.is_some_and(is_needed) && object.has(FEATURES)? {
        return Err(errno::EBUSY.into());
    }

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
