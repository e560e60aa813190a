//! Ops on an object's bytes and on its existence.

use super::engine::{Context, DONE, OpResult, UNCHANGED};
use super::*;

/// Returns the size at which a read ends because its client knows of a newer truncation than the object.
fn pending_truncation(cx: &Context<'_>, extent: Extent) -> Option<u64> {
    let extent = without_no_truncation(extent);
    let applies = cx.info.truncate_seq < extent.truncate_seq
        && extent.offset.saturating_add(extent.length) > extent.truncate_size
        && cx.info.size > extent.truncate_size;
    applies.then_some(extent.truncate_size)
}

/// Returns the range that a read answers: it is cut at the object's end, and at a pending truncation.
fn read_range(cx: &Context<'_>, extent: Extent) -> Result<DataRange, engine::Fail> {
    let size = pending_truncation(cx, extent).unwrap_or(cx.info.size);
    let len = if extent.length == 0 { size } else { extent.length };
    if extent.offset >= size {
        return Ok(DataRange { offset: extent.offset, len: 0 });
    }
    cx.stored(extent.offset, len.min(size - extent.offset))
}

pub(super) fn read(cx: &Context<'_>, extent: Extent, out: &mut Vec<Piece>) -> OpResult {
    let range = read_range(cx, extent)?;
    if range.len > 0 {
        out.push(Piece::Object(range));
    }
    DONE
}

fn stored_extents(cx: &Context<'_>, extent: Extent) -> Result<Vec<DataRange>, engine::Fail> {
    let range = cx.stored(extent.offset, extent.length)?;
    Ok(if range.len == 0 { Vec::new() } else { cx.object.extents(range) })
}

/// Output: map of offset to length, then the bytes of these extents as one blob.
pub(super) fn sparse_read(cx: &Context<'_>, extent: Extent, out: &mut Vec<Piece>) -> OpResult {
    let length = pending_truncation(cx, extent)
        .map_or(extent.length, |size| size.saturating_sub(extent.offset));
    let extents = stored_extents(cx, Extent { length, ..extent })?;
    let mut head = encoded_extents(&extents);
    let len: u64 = extents.iter().map(|e| e.len).sum();
    (len as u32).encode(&mut head);
    out.push(Piece::Bytes(head.into()));
    out.extend(extents.into_iter().map(Piece::Object));
    DONE
}

pub(super) fn map_extents(cx: &Context<'_>, extent: Extent, out: &mut Vec<Piece>) -> OpResult {
    out.push(Piece::Bytes(encoded_extents(&stored_extents(cx, extent)?).into()));
    UNCHANGED
}

pub(super) fn stat(cx: &Context<'_>, out: &mut Vec<Piece>) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    let mut reply = Vec::with_capacity(16);
    cx.info.size.encode(&mut reply);
    cx.info.mtime.encode(&mut reply);
    out.push(Piece::Bytes(reply.into()));
    UNCHANGED
}

/// Compares `data` with the object from `extent.offset` on; what the object lacks is zeros.
pub(super) fn compare_extent(cx: &Context<'_>, extent: Extent, data: &[u8]) -> OpResult {
    let mut size = cx.info.size;
    if cx.info.truncate_seq < extent.truncate_seq
        && extent.offset.saturating_add(extent.length) > extent.truncate_size
    {
        size = extent.truncate_size;
    }
    // What is compared with nothing is not read.
    let len = extent.length.min(size.saturating_sub(extent.offset)).min(data.len() as u64);
    let stored = if len == 0 || cx.before.is_none() {
        Bytes::new()
    } else {
        cx.bytes(read_range(cx, Extent { length: len, ..extent })?)?
    };
    let byte_at = |i: usize| stored.get(i).copied().unwrap_or(0);
    match data.iter().enumerate().find(|(i, byte)| **byte != byte_at(*i)) {
        Some((i, _)) => Err((errno::MAX_ERRNO - i as i32).into()),
        None => DONE,
    }
}

/// A write that comes with a newer truncation first cuts the object; one with an older
/// truncation than the object's must not make it longer again.
pub(super) fn write(cx: &mut Context<'_>, extent: Extent, mut data: Bytes) -> OpResult {
    let mut extent = without_no_truncation(extent);
    if extent.length != data.len() as u64 {
        return Err(errno::EINVAL.into());
    }
    let seq = cx.info.truncate_seq;
    if seq != 0
        && seq > extent.truncate_seq
        && extent.offset.saturating_add(extent.length) > cx.info.size
    {
        extent.length = cx.info.size.saturating_sub(extent.offset);
        data.truncate(extent.length as usize);
    }
    if extent.truncate_seq > seq {
        if extent.truncate_size > cx.limits.object_size_bytes_max {
            return Err(errno::EFBIG.into());
        }
        cx.info.truncate_seq = extent.truncate_seq;
        cx.info.truncate_size = extent.truncate_size;
        if cx.exists {
            resize(cx, extent.truncate_size);
        }
    }
    cx.check_range(extent.offset, extent.length)?;
    cx.create_if_missing();
    if data.is_empty() {
        if extent.offset > cx.info.size {
            resize(cx, extent.offset);
        }
        cx.touched = true;
        return DONE;
    }
    let end = extent.offset + extent.length;
    cx.change(Change::Write { offset: extent.offset, data });
    cx.info.size = cx.info.size.max(end);
    DONE
}

fn resize(cx: &mut Context<'_>, size: u64) {
    cx.change(Change::Truncate { size });
    cx.info.size = size;
}

/// Replaces all data. `len` is what the op says, and has to be right.
pub(super) fn write_full(cx: &mut Context<'_>, len: u64, data: Bytes) -> OpResult {
    if len != data.len() as u64 {
        return Err(errno::EINVAL.into());
    }
    cx.check_range(0, len)?;
    cx.create_if_missing();
    if len < cx.info.size {
        resize(cx, len);
    }
    if !data.is_empty() {
        cx.change(Change::Write { offset: 0, data });
    }
    // Of an empty object that stays empty nothing changes, not even the version.
    cx.info.size = len;
    DONE
}

pub(super) fn append(cx: &mut Context<'_>, len: u64, data: Bytes) -> OpResult {
    let extent = Extent {
        offset: cx.info.size,
        length: len,
        truncate_size: 0,
        truncate_seq: cx.info.truncate_seq,
    };
    write(cx, extent, data)
}

/// Writes `data` over and over until `len` bytes are filled.
pub(super) fn write_same(
    cx: &mut Context<'_>,
    offset: u64,
    len: u64,
    data: &Bytes,
    input: usize,
) -> OpResult {
    if len == 0 {
        return DONE;
    }
    if data.is_empty() || !len.is_multiple_of(data.len() as u64) || data.len() != input {
        return Err(errno::EINVAL.into());
    }
    cx.check_range(offset, len)?;
    cx.check_written(len)?;
    let extent = Extent { offset, length: len, truncate_size: 0, truncate_seq: 0 };
    write(cx, extent, data.repeat(len as usize / data.len()).into())
}

pub(super) fn truncate(cx: &mut Context<'_>, extent: Extent) -> OpResult {
    let extent = without_no_truncation(extent);
    if !cx.exists {
        return DONE;
    }
    cx.check_range(extent.offset, extent.length)?;
    if extent.truncate_seq != 0 {
        if extent.offset != extent.truncate_size {
            return Err(errno::EINVAL.into());
        }
        if extent.truncate_seq <= cx.info.truncate_seq {
            return DONE;
        }
        cx.info.truncate_seq = extent.truncate_seq;
        cx.info.truncate_size = extent.truncate_size;
    }
    resize(cx, extent.offset);
    DONE
}

/// Zeroing up to or beyond the object's end cuts it there; all of it beyond the end does
/// nothing, and so does a length of 0.
pub(super) fn zero(cx: &mut Context<'_>, extent: Extent) -> OpResult {
    let extent = without_no_truncation(extent);
    let max = cx.limits.object_size_bytes_max;
    if extent.length == 0 {
        return cx.check_range(extent.offset, 0).map(|()| Some(0));
    }
    if cx.exists
        && extent.offset < max
        && extent.length <= max
        && extent.offset + extent.length >= cx.info.size
    {
        if extent.offset >= cx.info.size {
            return UNCHANGED;
        }
        return truncate(cx, extent);
    }
    cx.check_range(extent.offset, extent.length)?;
    if cx.exists {
        cx.change(Change::Zero { offset: extent.offset, len: extent.length });
    }
    DONE
}

pub(super) fn delete(cx: &mut Context<'_>) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    super::watch::forget_watchers(cx)?;
    cx.change(Change::Remove);
    cx.exists = false;
    cx.info.size = 0;
    DONE
}

pub(super) fn create(cx: &mut Context<'_>, exclusive: bool) -> OpResult {
    if cx.exists && exclusive {
        return Err(errno::EEXIST.into());
    }
    cx.create_if_missing();
    cx.touched = true;
    DONE
}

pub(super) fn set_alloc_hint(
    cx: &mut Context<'_>,
    object_size: u64,
    write_size: u64,
    flags: u32,
) -> OpResult {
    cx.create_if_missing();
    cx.info.expected_object_size = object_size;
    cx.info.expected_write_size = write_size;
    cx.info.alloc_hint_flags = flags;
    cx.touched = true;
    DONE
}

/// Truncation 1 at -1 is how a CephFS client says that there never was one.
fn without_no_truncation(extent: Extent) -> Extent {
    if extent.truncate_seq == 1 && extent.truncate_size == u64::MAX {
        return Extent { truncate_seq: 0, truncate_size: 0, ..extent };
    }
    extent
}

fn encoded_extents(extents: &[DataRange]) -> Vec<u8> {
    let mut out = Vec::with_capacity(8 + 16 * extents.len());
    (extents.len() as u32).encode(&mut out);
    for extent in extents {
        extent.offset.encode(&mut out);
        extent.len.encode(&mut out);
    }
    out
}
