//! Images that are mirrored. One is the same in all clusters by its *global* id. Daemons share the work:
//! they are told apart as instances, and a map says which one has which image.

use super::mirror_status;
use super::snapshots::{Mirrored, Snapshot, Space};
use crate::call::{DONE, answer, found, stored};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::enc::Newer;
use types::{Decode, Encode, Reader, SnapId, UTime};

pub const IMAGE: &[u8] = b"image_";
const GLOBAL: &[u8] = b"global_";
const INSTANCE: &[u8] = b"instance_";
const MAPPED: &[u8] = b"image_map_";

/// `MirrorImage`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 1)]
pub struct Image {
    pub global_id: Bytes,
    pub state: u8,
    /// By its journal, or by snapshots.
    #[since(2)]
    pub mode: u8,
    pub newer: Newer,
}

/// `MirrorImageMap`: the instance that has an image.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Mapped {
    instance: Bytes,
    since: UTime,
    /// Notes of the daemon.
    data: Bytes,
    newer: Newer,
}

pub mod state {
    pub const ENDING: u8 = 0;
    pub const ON: u8 = 1;
    pub const CREATING: u8 = 3;
}

fn key(prefix: &[u8], id: &[u8]) -> Vec<u8> {
    [prefix, id].concat()
}

/// Ids and images, in order of id.
pub fn images(object: &Call<'_>, after: &[u8], max: u64) -> Result<Vec<(Bytes, Image)>, Fail> {
    let pairs = object.pairs(&key(IMAGE, after), IMAGE, max)?;
    pairs.iter().map(|(key, value)| Ok((key.slice(IMAGE.len()..), stored(value)?))).collect()
}

/// The image with this global id, if it is known.
pub fn by_global_id(object: &Call<'_>, global_id: &[u8]) -> Result<Option<Image>, Fail> {
    let Some(id) = found(object.get::<Bytes>(key(GLOBAL, global_id)))? else { return Ok(None) };
    found(object.get(key(IMAGE, &id)))
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let images = images(object, input.blob()?, input.u64()?)?.into_iter();
    answer(&images.map(|(id, image)| (id, image.global_id)).collect::<Vec<_>>())
}

pub fn get_id(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Bytes>(key(GLOBAL, input.blob()?))?)
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Image>(key(IMAGE, input.blob()?))?)
}

pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, image): (Bytes, Image) = input.get()?;
    match found(object.get::<Image>(key(IMAGE, &id)))? {
        Some(before) if before.global_id != image.global_id => return Err(errno::EINVAL.into()),
        Some(_) => {}
        None if object.has(key(GLOBAL, &image.global_id))? => return Err(errno::EEXIST.into()),
        // Another client has ended it meanwhile.
        None if image.state == state::ENDING => return Err(errno::ENOENT.into()),
        None => {}
    }
    object.set(key(IMAGE, &id), &image)?;
    object.set(key(GLOBAL, &image.global_id), &id)?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let key_of_image = key(IMAGE, input.blob()?);
    let image: Image = object.get(&key_of_image)?;
    if image.state != state::ENDING {
        return Err(errno::EBUSY.into());
    }
    object.remove_value(key_of_image)?;
    object.remove_value(key(GLOBAL, &image.global_id))?;
    mirror_status::remove_all(object, &image.global_id)?;
    DONE
}

pub fn list_instances(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let instances = object.pairs(INSTANCE, INSTANCE, u64::MAX)?.into_iter();
    answer(&instances.map(|(key, _)| key.slice(INSTANCE.len()..)).collect::<Vec<_>>())
}
pub fn add_instance(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.set_value(&key(INSTANCE, input.blob()?), Vec::new())?;
    DONE
}
pub fn remove_instance(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.remove_value(key(INSTANCE, input.blob()?))?;
    DONE
}

pub fn list_mapped(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (key(MAPPED, input.blob()?), input.u64()?);
    let by_id = |(key, value): &(Bytes, Bytes)| Ok((key.slice(MAPPED.len()..), stored(value)?));
    let images = object.pairs(&after, MAPPED, max)?;
    answer(&images.iter().map(by_id).collect::<Result<Vec<(Bytes, Mapped)>, Fail>>()?)
}
pub fn set_mapped(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, mapped): (Bytes, Mapped) = input.get()?;
    object.set(key(MAPPED, &id), &mapped)?;
    DONE
}
pub fn remove_mapped(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    found(object.remove_value(key(MAPPED, input.blob()?)))?;
    DONE
}

/// EINVAL for a snapshot that was not made by mirroring.
fn mirrored(snapshot: &mut Snapshot) -> Result<&mut Mirrored, Fail> {
    match &mut snapshot.space.known {
        Space::Mirror(mirrored) => Ok(mirrored),
        _ => Err(errno::EINVAL.into()),
    }
}

/// A peer has the snapshot, or wants it no more.
pub fn unlink_peer(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, peer): (SnapId, Bytes) = input.get()?;
    let mut snapshot = Snapshot::read(object, id)?;
    if !mirrored(&mut snapshot)?.peers.remove(&peer) {
        return Err(errno::ENOENT.into());
    }
    snapshot.write(object)?;
    DONE
}

/// Input: the snapshot, whether all of it is here, and how many data objects are.
pub fn set_progress(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    /// States of snapshots that came from a peer.
    const COPIES: [u8; 2] = [2, 3];
    let (id, complete, copied) = (input.get()?, input.bool()?, input.u64()?);
    let mut snapshot = Snapshot::read(object, id)?;
    let mirrored = mirrored(&mut snapshot)?;
    mirrored.complete = complete;
    if COPIES.contains(&mirrored.state) {
        mirrored.copied_objects = copied;
    }
    snapshot.write(object)?;
    DONE
}
