//! Images in format 1, which clients can still have. The header `NAME.rbd` is data that they read and write
//! themselves; only snapshots are added and removed by methods.

use super::snapshots;
use crate::call::DONE;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::{Decode, Encode, Reader, SnapId};

const HEAD_BYTES: u64 = 112;
/// What stays as the client wrote it: texts, the order of objects and the image's size.
const KEPT_BYTES: usize = 88;
const SIZE_AT: usize = 80;

/// `rbd_obj_header_ondisk`, 112 bytes, then 16 bytes for each snapshot, then their names.
///
/// ```text
/// | offset | size | field, little endian                       |
/// |      0 |   80 | texts and options                          |
/// |     80 |    8 | size of the image, bytes                   |
/// |     88 |    8 | newest id of a snapshot                    |
/// |     96 |    4 | count of snapshots                         |
/// |    100 |    4 | reserved                                   |
/// |    104 |    8 | length of all names, each with a zero byte |
/// |    112 |   .. | id and size of each snapshot, newest first |
/// ```
struct Header {
    kept: Bytes,
    newest: SnapId,
    reserved: u32,
    snapshots: Vec<Snapshot>,
}

struct Snapshot {
    id: SnapId,
    size: u64,
    name: Vec<u8>,
}

impl Header {
    /// EINVAL where the data are too short for one, EIO where its parts do not fit together.
    fn read(object: &Call<'_>) -> Result<Self, Fail> {
        let head = object.read(0, HEAD_BYTES)?;
        let mut r = Reader::new(&head);
        let kept = Bytes::copy_from_slice(r.take("header of an image", KEPT_BYTES)?);
        let (newest, count, reserved, names_len) = (r.get()?, r.u32()?, r.u32()?, r.u64()?);
        let rest = object.read(HEAD_BYTES, names_len.saturating_add(count as u64 * 16))?;
        let snapshots = take_snapshots(&rest, count as usize).map_err(|_| errno::EIO)?;
        Ok(Self { kept, newest, reserved, snapshots })
    }

    fn write(&self, object: &mut Call<'_>) -> Answer {
        let names = self.snapshots.iter().map(|snapshot| snapshot.name.len() + 1).sum::<usize>();
        let mut out = Vec::from(&self.kept[..]);
        self.newest.encode(&mut out);
        (self.snapshots.len() as u32).encode(&mut out);
        self.reserved.encode(&mut out);
        (names as u64).encode(&mut out);
        for snapshot in &self.snapshots {
            (snapshot.id, snapshot.size).encode(&mut out);
        }
        for snapshot in &self.snapshots {
            out.extend_from_slice(&snapshot.name);
            out.push(0);
        }
        object.write_full(out.into())?;
        DONE
    }

    fn has(&self, name: &[u8]) -> bool {
        self.snapshots.iter().any(|snapshot| snapshot.name == name)
    }
}

fn take_snapshots(bytes: &[u8], count: usize) -> types::enc::Result<Vec<Snapshot>> {
    let mut ids = Reader::new(bytes);
    let mut names = ids.clone();
    names.skip("snapshots", count.saturating_mul(16))?;
    let mut snapshots = Vec::new();
    for _ in 0..count {
        let len = names.rest().iter().position(|byte| *byte == 0).unwrap_or(names.remaining());
        let name = names.take("name of a snapshot", len)?.to_vec();
        names.skip("end of a name", 1)?;
        snapshots.push(Snapshot { id: ids.get()?, size: ids.u64()?, name });
    }
    Ok(snapshots)
}

/// `None` for an image in the present format.
pub fn snapshot_count(object: &Call<'_>) -> Result<Option<usize>, Fail> {
    match Header::read(object) {
        Ok(header) => Ok(Some(header.snapshots.len())),
        Err(Fail::Errno(errno::EINVAL)) => Ok(None),
        Err(other) => Err(other),
    }
}

/// A name ends at a zero byte.
fn name(input: &mut Reader<'_>) -> Result<Vec<u8>, Fail> {
    Ok(input.blob()?.split(|byte| *byte == 0).next().unwrap_or_default().to_vec())
}

pub fn list(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let header = Header::read(object)?;
    let mut out = header.newest.to_vec();
    (header.snapshots.len() as u32).encode(&mut out);
    for snapshot in header.snapshots {
        (snapshot.id, snapshot.size).encode(&mut out);
        Bytes::from(snapshot.name).encode(&mut out);
    }
    Ok(out)
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut header = Header::read(object)?;
    let (name, id) = (name(input)?, input.get()?);
    if header.newest > id {
        return Err(errno::ESTALE.into());
    }
    if header.snapshots.len() as u64 >= snapshots::count_max(object)? {
        return Err(errno::EDQUOT.into());
    }
    if header.has(&name) {
        return Err(errno::EEXIST.into());
    }
    let size = u64::decode(&mut Reader::new(&header.kept[SIZE_AT..]))?;
    header.newest = id;
    header.snapshots.insert(0, Snapshot { id, size, name });
    header.write(object)
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut header = Header::read(object)?;
    let name = name(input)?;
    let index = header.snapshots.iter().position(|snapshot| snapshot.name == name);
    header.snapshots.remove(index.ok_or(errno::ENOENT)?);
    header.write(object)
}

pub fn rename(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut header = Header::read(object)?;
    let (id, name): (SnapId, _) = (input.get()?, name(input)?);
    if header.has(&name) {
        return Err(errno::EEXIST.into());
    }
    let snapshot = header.snapshots.iter_mut().find(|snapshot| snapshot.id == id);
    snapshot.ok_or(errno::ENOENT)?.name = name;
    header.write(object)
}
