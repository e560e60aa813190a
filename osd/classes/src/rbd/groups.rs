//! Groups of images that get snapshots at one moment. `rbd_group_directory` has their names and ids (with the
//! methods of `directory.rs`), `rbd_group_header.ID` the images and snapshots of one, and each image's
//! header names its group.

use super::features::{self, operation};
use crate::call::{DONE, answer, found, stored};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader, SnapId};

const IMAGE: &str = "image_";
const SNAPSHOT: &[u8] = b"snapshot_";
const GROUP: &str = "rbd_group_ref";
const NO_POOL: i64 = -1;

/// `GroupImageSpec`.
struct Image {
    id: Bytes,
    pool: i64,
}

impl Encode for Image {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.id.encode(out);
            self.pool.encode(out);
        });
    }
}
impl Decode for Image {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("GroupImageSpec", 1)?;
        Ok(Self { id: r.get()?, pool: r.i64()? })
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

/// `GroupImageStatus`: an image, and 0 when it knows of the group too.
struct Member(Image, u8);

impl Encode for Member {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.0.encode(out);
            self.1.encode(out);
        });
    }
}
impl Decode for Member {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("GroupImageStatus", 1)?;
        Ok(Self(r.get()?, r.u8()?))
    }
}

pub fn set_image(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Member(image, state) = input.get()?;
    object.set(image.key(), &state)?;
    DONE
}

pub fn remove_image(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.remove_value(input.get::<Image>()?.key())?;
    DONE
}

pub fn list_images(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max): (Image, u64) = input.get()?;
    let member = |(key, state): &(Bytes, Bytes)| Ok(Member(Image::from_key(key)?, stored(state)?));
    let images = object.pairs(&after.key(), IMAGE.as_bytes(), max)?;
    answer(&images.iter().map(member).collect::<Result<Vec<_>, Fail>>()?)
}

/// `GroupSpec`, as an image's header holds it.
#[derive(PartialEq)]
struct Group {
    pool: i64,
    id: Bytes,
}

impl Encode for Group {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.pool.encode(out);
            self.id.encode(out);
        });
    }
}
impl Decode for Group {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("GroupSpec", 1)?;
        Ok(Self { pool: r.i64()?, id: r.get()? })
    }
}

/// Output: the image's group; an image without one has that of pool -1.
pub fn get(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&found(object.get(GROUP))?.unwrap_or(Group { pool: NO_POOL, id: Bytes::new() }))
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

/// `GroupSnapshot`.
struct Snapshot {
    id: Bytes,
    name: Bytes,
    /// [`UNFINISHED`] until all images have theirs.
    state: u8,
    images: Vec<ImageSnapshot>,
}

const UNFINISHED: u8 = 0;

/// `ImageSnapshotSpec`.
struct ImageSnapshot {
    pool: i64,
    image: Bytes,
    id: SnapId,
}

impl Encode for Snapshot {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.id.encode(out);
            self.name.encode(out);
            self.state.encode(out);
            self.images.encode(out);
        });
    }
}
impl Decode for Snapshot {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("GroupSnapshot", 1)?;
        Ok(Self { id: r.get()?, name: r.get()?, state: r.u8()?, images: r.get()? })
    }
}
impl Encode for ImageSnapshot {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.pool.encode(out);
            self.image.encode(out);
            self.id.encode(out);
        });
    }
}
impl Decode for ImageSnapshot {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("ImageSnapshotSpec", 1)?;
        Ok(Self { pool: r.i64()?, image: r.get()?, id: r.get()? })
    }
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
    object.set(snapshot_key(&snapshot.id), &snapshot)?;
    DONE
}

pub fn remove_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.remove_value(snapshot_key(input.blob()?))?;
    DONE
}

pub fn get_snapshot(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Snapshot>(snapshot_key(input.blob()?))?)
}

pub fn list_snapshots(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max): (Snapshot, u64) = input.get()?;
    answer(&snapshots(object, &after.id, max)?)
}
