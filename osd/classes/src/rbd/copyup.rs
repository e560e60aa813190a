//! Data objects of clones. The first write to one brings what the parent has there; if another client
//! has been faster, what it wrote stays.

use crate::call::DONE;
use crate::{Answer, Call, errno};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::Reader;

/// Input: all data of the object.
pub fn copy(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    if !object.exists() {
        object.write(0, input.rest().to_vec().into())?;
    }
    DONE
}

/// Input: where there are data and how long they are, and then all of them.
pub fn copy_sparse(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (extents, data): (BTreeMap<u64, u64>, Bytes) = input.get()?;
    if object.exists() {
        return DONE;
    }
    object.create()?;
    let mut data = Reader::new(&data);
    for (offset, len) in extents {
        let len = usize::try_from(len).map_err(|_| errno::EINVAL)?;
        object.write(offset, data.take("data of an extent", len)?.to_vec().into())?;
    }
    DONE
}

/// Gives back the space of zeros. Input: how long they have to be, and whether an object of nothing else
/// goes as a whole.
pub fn sparsify(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (block, remove_empty) = (input.u64()?, input.bool()?);
    let data = object.read(0, object.size()?)?;
    let block = usize::try_from(block).ok().filter(|block| *block > 0).ok_or(errno::EINVAL)?;
    let parts = parts_with_data(&data, block);
    match parts[..] {
        [] if remove_empty => object.remove()?,
        [] if data.is_empty() => {}
        [(0, end)] if end == data.len() => {}
        _ => {
            object.truncate(0)?;
            for (start, end) in parts {
                object.write(start as u64, data.slice(start..end))?;
            }
        }
    }
    DONE
}

/// Start and end of each run of blocks that are not all zeros.
fn parts_with_data(data: &[u8], block: usize) -> Vec<(usize, usize)> {
    let mut parts: Vec<(usize, usize)> = Vec::new();
    let mut start = 0;
    for bytes in data.chunks(block) {
        let end = start + bytes.len();
        if bytes.iter().any(|byte| *byte != 0) {
            match parts.last_mut() {
                Some(last) if last.1 == start => last.1 = end,
                _ => parts.push((start, end)),
            }
        }
        start = end;
    }
    parts
}

/// Whether the client's snapshots are newer than those that the object was last written with.
pub fn assert_snapshots(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    const NEWER: u8 = 0;
    const NOT_NEWER: u8 = 1;
    let (seq, wanted) = (input.u64()?, input.u8()?);
    let is_newer = !object.exists() || seq > object.snapshot_seq()?;
    match wanted {
        NEWER | NOT_NEWER if is_newer == (wanted == NEWER) => DONE,
        NEWER | NOT_NEWER => Err(errno::ERANGE.into()),
        _ => Err(errno::EOPNOTSUPP.into()),
    }
}
