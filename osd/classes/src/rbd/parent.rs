//! The parent of a clone: the snapshot of another image, whose data show where the clone has none of
//! its own.

use super::features::{self, operation};
use super::header::SIZE;
use super::snapshots::Snapshot;
use crate::call::{DONE, answer, found};
use crate::record::Extended;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader, SnapId};

pub const PARENT: &str = "parent";

type ParentImage = rbd_format::clones::ParentImage<Bytes>;

/// What the header holds of it, `cls_rbd_parent`.
#[derive(Debug, Clone, Default)]
pub struct Parent {
    pub image: Extended<ParentImage>,
    /// How much of it shows through, bytes from the start. `None` when only snapshots show it.
    pub overlap: Option<u64>,
}

impl Encode for Parent {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 2, |out| {
            self.image.known.encode_fields(out);
            self.overlap.encode(out);
            // The embedded fields have no version, so a newer caller's struct follows in full.
            if self.image.has_newer() {
                self.image.encode(out);
            }
        });
    }
}
impl Decode for Parent {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("cls_rbd_parent", 2)?;
        let (known, overlap) = (ParentImage::decode_fields(&mut r)?, r.get()?);
        Ok(Self { image: if r.is_empty() { known.into() } else { r.get()? }, overlap })
    }
}

fn read(object: &Call<'_>) -> Result<Parent, Fail> {
    Ok(found(object.get(PARENT))?.unwrap_or_default())
}

fn has_layering(object: &Call<'_>) -> Result<bool, Fail> {
    Ok(features::of(object)? & features::LAYERING != 0)
}

/// Output: the parent image. An image without one has that of pool -1.
pub fn get(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let parent = if has_layering(object)? { read(object)? } else { Parent::default() };
    answer(&parent.image)
}

pub fn get_overlap(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let overlap = match input.get()? {
        _ if !has_layering(object)? => None,
        SnapId::HEAD => read(object)?.overlap,
        id => Snapshot::read(object, id)?.parent_overlap,
    };
    answer(&overlap)
}

/// [`get`] and [`get_overlap`] for clients that know of no namespaces.
pub fn get_old(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let id: SnapId = input.get()?;
    let mut parent = Parent::default();
    if has_layering(object)? {
        parent = read(object)?;
        if !parent.image.known.namespace.is_empty() {
            return Err(errno::EXDEV.into());
        }
        if id != SnapId::HEAD {
            let snapshot = found(Snapshot::read(object, id))?;
            parent.overlap = snapshot.and_then(|snapshot| snapshot.parent_overlap);
            if parent.overlap.is_none() {
                parent = Parent::default();
            } else if !parent.image.known.exists() {
                return Err(errno::EINVAL.into());
            }
        }
    }
    let (image, overlap) = (parent.image.known, parent.overlap);
    answer(&((image.pool, image.id), (image.snapshot, overlap.unwrap_or(0))))
}

/// `again` replaces a parent that there is.
fn set(object: &mut Call<'_>, image: Extended<ParentImage>, size: u64, again: bool) -> Answer {
    object.size()?;
    features::require(object, features::LAYERING)?;
    if !image.known.exists() || size == 0 {
        return Err(errno::EINVAL.into());
    }
    // One that only snapshots show can be had back.
    if let Some(before) = found(object.get::<Parent>(PARENT))?
        && (before.overlap.is_some() || before.image != image)
        && !again
    {
        return Err(errno::EEXIST.into());
    }
    let overlap = Some(size.min(object.get(SIZE)?));
    object.set(PARENT, &Parent { image, overlap })?;
    DONE
}

pub fn attach(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (image, size): (Extended<ParentImage>, u64) = input.get()?;
    let again = !input.is_empty() && input.bool()?;
    set(object, image, size, again)
}
pub fn attach_old(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (pool, id, snapshot) = (input.get()?, input.get()?, input.get()?);
    let image = ParentImage { pool, namespace: Bytes::new(), id, snapshot };
    set(object, image.into(), input.u64()?, false)
}

pub fn detach(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    unset(object, false)
}
pub fn detach_old(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    unset(object, true)
}

/// The image has all data itself. Its snapshots have too if the feature says so; else they go on showing
/// the parent.
fn unset(object: &mut Call<'_>, without_namespace: bool) -> Answer {
    object.size()?;
    features::require(object, features::LAYERING)?;
    let mut parent: Parent = object.get(PARENT)?;
    if without_namespace && !parent.image.known.namespace.is_empty() {
        return Err(errno::EXDEV.into());
    }
    if parent.overlap.is_none() {
        return Err(errno::ENOENT.into());
    }
    // librbd's flatten of such an image copies the source's own data, but not what that inherits.
    if super::migration::is_incomplete(object)? {
        return Err(errno::EBUSY.into());
    }

    let mut showing = Snapshot::all(object)?;
    showing.retain(|snapshot| snapshot.parent_overlap.is_some());
    if features::of(object)? & features::DEEP_FLATTEN != 0 {
        for snapshot in showing.drain(..) {
            Snapshot { parent_overlap: None, ..snapshot }.write(object)?;
        }
    }
    if showing.is_empty() {
        object.remove_value(PARENT)?;
        features::set_operations(object, 0, operation::CLONE_CHILD)?;
    } else {
        parent.overlap = None;
        object.set(PARENT, &parent)?;
    }
    DONE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_parent_keeps_the_fields_of_a_newer_caller() {
        let mut spec = Vec::new();
        versioned(&mut spec, 2, 1, |out| {
            ParentImage::default().encode_fields(out);
            7u32.encode(out);
        });
        let parent = Parent { image: Extended::from_slice(&spec).unwrap(), overlap: Some(1) };
        assert_eq!(Parent::from_slice(&parent.to_vec()).unwrap().image.to_vec(), spec);
    }
}
