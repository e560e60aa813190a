//! Groups of images that get snapshots at one moment. `rbd_group_directory` has their names and ids (with the
//! methods of `directory.rs`), `rbd_group_header.ID` the images and snapshots of one, and each image's
//! header names its group.

use super::features::{self, operation};
use crate::call::{DONE, answer, found, stored};
use crate::record::record;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::Reader;

const IMAGE: &str = "image_";
const SNAPSHOT: &[u8] = b"snapshot_";
const GROUP: &str = "rbd_group_ref";
/// Snapshot IDs are random. These keys number the snapshots in the order of their creation.
const ORDER: &[u8] = b"snap_order_";
const LAST_ORDER: &str = "snap_max_order";
const NO_POOL: i64 = -1;
const UNFINISHED: u8 = 0;

record! {
    /// `GroupImageSpec`.
    struct Image(1, 1) {
        id: Bytes,
        pool: i64,
    }

    /// `GroupImageStatus`.
    struct Member(1, 1) {
        image: Image,
        /// Zero once the image's header names the group too.
        state: u8,
    }

    /// `GroupSpec`, as an image's header holds it.
    struct Group(1, 1) + newer {
        pool: i64,
        id: Bytes,
    }

    /// `GroupSnapshot`.
    struct Snapshot(1, 1) + newer {
        id: Bytes,
        name: Bytes,
        /// [`UNFINISHED`] until all images have theirs.
        state: u8,
        images: Vec<ImageSnapshot>,
    }

    /// `ImageSnapshotSpec`.
    struct ImageSnapshot(1, 1) + newer {
        pool: i64,
        image: Bytes,
        id: u64,
    }
}

impl Image {
    /// The empty key, which is before all others, stands for no image.
    fn key(&self) -> Vec<u8> {
        match self.pool {
            NO_POOL => Vec::new(),
            pool => [format!("{IMAGE}{pool:016x}_").as_bytes(), &self.id].concat(),
        }
    }
    /// EIO for a key that is none of an image.
    fn from_key(key: &Bytes) -> Result<Self, Fail> {
        let at = key.iter().skip(IMAGE.len()).position(|byte| *byte == b'_').ok_or(errno::EIO)?;
        let pool = std::str::from_utf8(&key[IMAGE.len()..IMAGE.len() + at]).unwrap_or_default();
        let pool = u64::from_str_radix(pool, 16).map_err(|_| errno::EIO)?;
        Ok(Self { id: key.slice(IMAGE.len() + at + 1..), pool: pool as i64 })
    }
}

pub fn set_image(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Member { image, state } = input.get()?;
    object.set(image.key(), &state)?;
    DONE
}

pub fn remove_image(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.remove_value(input.get::<Image>()?.key())?;
    DONE
}

pub fn list_images(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max): (Image, u64) = input.get()?;
    let member = |(key, state): &(Bytes, Bytes)| {
        Ok(Member { image: Image::from_key(key)?, state: stored(state)? })
    };
    let images = object.pairs(&after.key(), IMAGE.as_bytes(), max)?;
    answer(&images.iter().map(member).collect::<Result<Vec<_>, Fail>>()?)
}

/// Output: the image's group; an image without one has that of pool -1.
pub fn get(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&found(object.get(GROUP))?.unwrap_or(Group { pool: NO_POOL, ..Group::default() }))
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
    if snapshot.name.is_empty() || snapshot.id.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let has_name = |other: &Snapshot| other.name == snapshot.name && other.id != snapshot.id;
    let is_new = snapshot.state == UNFINISHED;
    if snapshots(object, b"", u64::MAX)?.iter().any(has_name)
        || is_new && object.has(snapshot_key(&snapshot.id))?
    {
        return Err(errno::EEXIST.into());
    }
    if is_new {
        let order = found(object.get::<u64>(LAST_ORDER))?.unwrap_or(0).saturating_add(1);
        object.set(LAST_ORDER, &order)?;
        object.set([ORDER, &snapshot.id].concat(), &order)?;
    }
    object.set(snapshot_key(&snapshot.id), &snapshot)?;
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
    answer(&snapshots(object, &after.id, max)?)
}

/// Output: snapshot IDs with their numbers. A snapshot that an older release created has none.
pub fn list_snapshot_order(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let pairs = object.pairs(&[ORDER, input.blob()?].concat(), ORDER, input.u64()?)?;
    let by_id = |(key, value): &(Bytes, Bytes)| Ok((key.slice(ORDER.len()..), stored(value)?));
    answer(&pairs.iter().map(by_id).collect::<Result<Vec<(Bytes, u64)>, Fail>>()?)
}
