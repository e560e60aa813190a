//! Ops on an object's omap: its sorted keys and values, and its header.

use super::engine::{Context, DONE, Fail, OpResult, UNCHANGED};
use super::*;
use messenger::messages::op::cmp_op;
use seastore::{OMAP_KEY_BYTES_MAX, VALUE_BYTES_MAX};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::put_blob;

/// Walks pairs after `after` that start with `prefix`, at most `max` of them, and encodes what
/// `put` writes: a count, the items, and whether more are left.
fn omap_walk(
    cx: &Context<'_>,
    after: &[u8],
    prefix: &[u8],
    max: u64,
    out: &mut Vec<Piece>,
    put: impl Fn(&mut Vec<u8>, &[u8], &[u8]),
) -> OpResult {
    let max = max.min(cx.limits.omap_entries_per_get_max);
    let bytes_max = cx.limits.omap_bytes_per_get_max.min(cx.limits.read_bytes_max / 2);
    let (mut count, mut items, mut more) = (0u32, Vec::new(), false);
    if cx.info.has_omap {
        if cx.before.is_none() {
            return Err(errno::ENOENT.into());
        }
        // Without anything to start after, the empty key is not listed (as in Ceph).
        cx.object.omap_scan(Some(after), prefix, &mut |key, value| {
            if count as u64 >= max || items.len() as u64 >= bytes_max {
                more = true;
                return false;
            }
            put(&mut items, key, value);
            count += 1;
            true
        })?;
    }
    let mut reply = Vec::with_capacity(items.len() + 5);
    count.encode(&mut reply);
    reply.extend_from_slice(&items);
    more.encode(&mut reply);
    out.push(Piece::Bytes(reply.into()));
    UNCHANGED
}

pub(super) fn omap_keys(
    cx: &Context<'_>,
    after: &[u8],
    max: u64,
    out: &mut Vec<Piece>,
) -> OpResult {
    omap_walk(cx, after, b"", max, out, |out, key, _| put_blob(out, key))
}

pub(super) fn omap_values(
    cx: &Context<'_>,
    after: &[u8],
    max: u64,
    prefix: &[u8],
    out: &mut Vec<Piece>,
) -> OpResult {
    omap_walk(cx, after, prefix, max, out, |out, key, value| {
        put_blob(out, key);
        put_blob(out, value);
    })
}

/// Empty where there is none.
pub(super) fn header(cx: &Context<'_>) -> Result<Bytes, Fail> {
    let is_there = cx.info.has_omap && cx.before.is_some();
    if is_there { Ok(cx.object.omap_header()?) } else { Ok(Bytes::new()) }
}

pub(super) fn omap_header(cx: &Context<'_>, out: &mut Vec<Piece>) -> OpResult {
    out.push(Piece::Bytes(header(cx)?));
    UNCHANGED
}

pub(super) fn omap_value(cx: &Context<'_>, key: &[u8]) -> Result<Option<Bytes>, Fail> {
    if !cx.info.has_omap || cx.before.is_none() {
        return Ok(None);
    }
    Ok(cx.object.omap_get(key)?)
}

pub(super) fn omap_values_by_keys(
    cx: &Context<'_>,
    keys: Vec<Bytes>,
    out: &mut Vec<Piece>,
) -> OpResult {
    let keys: BTreeSet<Bytes> = keys.into_iter().collect();
    let (mut count, mut items) = (0u32, Vec::new());
    for key in &keys {
        if let Some(value) = omap_value(cx, key)? {
            put_blob(&mut items, key);
            put_blob(&mut items, &value);
            count += 1;
        }
    }
    let mut reply = count.to_vec();
    reply.extend_from_slice(&items);
    out.push(Piece::Bytes(reply.into()));
    UNCHANGED
}

/// Each assertion reads `stored op given`; a missing key counts as an empty value. Only =, < and
/// > exist.
pub(super) fn compare_omap(cx: &Context<'_>, assertions: Vec<(Bytes, Bytes, i32)>) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    // One assertion per key, the first one given, in order of key.
    let mut by_key = BTreeMap::new();
    for (key, value, op) in assertions {
        by_key.entry(key).or_insert((value, op));
    }
    for (key, (given, op)) in by_key {
        let stored = omap_value(cx, &key)?.unwrap_or_default();
        let holds = match u8::try_from(op) {
            Ok(cmp_op::EQ) => stored == given,
            Ok(cmp_op::LT) => stored < given,
            Ok(cmp_op::GT) => stored > given,
            _ => return Err(Fail::Errno(errno::EINVAL)),
        };
        if !holds {
            return Err(errno::ECANCELED.into());
        }
    }
    UNCHANGED
}

pub(super) fn omap_set(cx: &mut Context<'_>, pairs: Vec<(Bytes, Bytes)>) -> OpResult {
    if pairs.iter().any(|(key, _)| key.len() > OMAP_KEY_BYTES_MAX) {
        return Err(errno::ENAMETOOLONG.into());
    }
    if pairs.iter().any(|(_, value)| value.len() > VALUE_BYTES_MAX) {
        return Err(errno::EFBIG.into());
    }
    cx.create_if_missing();
    cx.info.has_omap = true;
    cx.change(Change::OmapSet { pairs });
    DONE
}

pub(super) fn omap_set_header(cx: &mut Context<'_>, header: Bytes) -> OpResult {
    if header.len() > VALUE_BYTES_MAX {
        return Err(errno::EFBIG.into());
    }
    cx.create_if_missing();
    cx.info.has_omap = true;
    cx.change(Change::OmapSetHeader { header });
    DONE
}

pub(super) fn omap_clear(cx: &mut Context<'_>) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    if cx.info.has_omap {
        cx.change(Change::OmapClear);
        cx.info.has_omap = false;
    }
    DONE
}

pub(super) fn omap_remove(cx: &mut Context<'_>, keys: Vec<Bytes>) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    cx.change(Change::OmapRemove { keys });
    DONE
}

pub(super) fn omap_remove_range(cx: &mut Context<'_>, first: Bytes, last: Bytes) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    cx.change(Change::OmapRemoveRange { first, last });
    DONE
}
