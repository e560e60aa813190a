//! Groups of images that get snapshots at one moment. `rbd_group_directory` has their names and ids (with the
//! methods of `directory.rs`), `rbd_group_header.ID` the images and snapshots of one, and each image's
//! header names its group.

use super::features::{self, operation};
use crate::call::{DONE, answer, found, stored};
use crate::record::Extended;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use rbd_format::groups::{self, snapshot_state};
use types::{PoolId, Reader};

const IMAGE: &str = "image_";
const SNAPSHOT: &[u8] = b"snapshot_";
const GROUP: &str = "rbd_group_ref";
/// Snapshot IDs are random. These keys number the snapshots in the order of their creation.
const ORDER: &[u8] = b"snap_order_";
const LAST_ORDER: &str = "snap_max_order";

type Image = groups::Image<Bytes>;
type Member = groups::Member<Bytes>;
type Group = Extended<groups::Group<Bytes>>;
type Snapshot = Extended<groups::Snapshot<Bytes, Extended<groups::ImageSnapshot<Bytes>>>>;

/// The empty key, which is before all others, stands for no image.
fn image_key(image: &Image) -> Vec<u8> {
    match image.exists() {
        true => [format!("{IMAGE}{:016x}_", image.pool.0).as_bytes(), &image.id].concat(),
        false => Vec::new(),
    }
}

/// EIO for a key that is none of an image.
fn image_of_key(key: &Bytes) -> Result<Image, Fail> {
    let at = key.iter().skip(IMAGE.len()).position(|byte| *byte == b'_').ok_or(errno::EIO)?;
    let pool = std::str::from_utf8(&key[IMAGE.len()..IMAGE.len() + at]).unwrap_or_default();
    let pool = u64::from_str_radix(pool, 16).map_err(|_| errno::EIO)?;
    Ok(Image { id: key.slice(IMAGE.len() + at + 1..), pool: PoolId(pool as i64) })
}

pub fn set_image(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Member { image, state } = input.get()?;
    object.set(image_key(&image), &state)?;
    DONE
}

pub fn remove_image(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.remove_value(image_key(&input.get()?))?;
    DONE
}

pub fn list_images(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max): (Image, u64) = input.get()?;
    let member = |(key, state): &(Bytes, Bytes)| {
        Ok(Member { image: image_of_key(key)?, state: stored(state)? })
    };
    let images = object.pairs(&image_key(&after), IMAGE.as_bytes(), max)?;
    answer(&images.iter().map(member).collect::<Result<Vec<_>, Fail>>()?)
}

/// Output: the image's group; an image without one has that of pool -1.
pub fn get(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&found(object.get::<Group>(GROUP))?.unwrap_or_default())
}

pub fn join(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let group: Group = input.get()?;
    match found(object.get::<Group>(GROUP))? {
        Some(before) if before == group => return DONE,
        Some(_) => return Err(errno::EEXIST.into()),
        None => {}
    }
    features::set_operations(object, operation::GROUP, operation::GROUP)?;
    object.set(GROUP, &group)?;
    DONE
}

pub fn leave(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let group: Group = input.get()?;
    if object.get::<Group>(GROUP)? != group {
        return Err(errno::EBADF.into());
    }
    object.remove_value(GROUP)?;
    features::set_operations(object, 0, operation::GROUP)?;
    DONE
}

fn snapshot_key(id: &[u8]) -> Vec<u8> {
    [SNAPSHOT, id].concat()
}

fn snapshots(object: &Call<'_>, after: &[u8], max: u64) -> Result<Vec<Snapshot>, Fail> {
    let pairs = object.pairs(&snapshot_key(after), SNAPSHOT, max)?;
    pairs.iter().map(|(_, value)| stored(value)).collect()
}

pub fn set_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let snapshot: Snapshot = input.get()?;
    let groups::Snapshot { id, name, state, .. } = &snapshot.known;
    if name.is_empty() || id.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let has_name = |other: &Snapshot| other.known.name == *name && other.known.id != *id;
    let is_new = *state == snapshot_state::INCOMPLETE;
    if snapshots(object, b"", u64::MAX)?.iter().any(has_name)
        || is_new && object.has(snapshot_key(id))?
    {
        return Err(errno::EEXIST.into());
    }
    if is_new {
        let order = found(object.get::<u64>(LAST_ORDER))?.unwrap_or(0).saturating_add(1);
        object.set(LAST_ORDER, &order)?;
        object.set([ORDER, id].concat(), &order)?;
    }
    object.set(snapshot_key(id), &snapshot)?;
    DONE
}

pub fn remove_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let id = input.blob()?;
    object.remove_value(snapshot_key(id))?;
    object.remove_value([ORDER, id].concat())?;
    DONE
}

pub fn get_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Snapshot>(snapshot_key(input.blob()?))?)
}

pub fn list_snapshots(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max): (Snapshot, u64) = input.get()?;
    answer(&snapshots(object, &after.known.id, max)?)
}

/// Output: snapshot IDs with their numbers. A snapshot that an older release created has none.
pub fn list_snapshot_order(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let pairs = object.pairs(&[ORDER, input.blob()?].concat(), ORDER, input.u64()?)?;
    let by_id = |(key, value): &(Bytes, Bytes)| Ok((key.slice(ORDER.len()..), stored(value)?));
    answer(&pairs.iter().map(by_id).collect::<Result<Vec<(Bytes, u64)>, Fail>>()?)
}
