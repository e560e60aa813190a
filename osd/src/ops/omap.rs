//! Ops on an object's omap: its sorted keys and values, and its header.

use super::engine::{Context, DONE, Fail, OpResult, UNCHANGED};
use super::*;
use messenger::messages::op::cmp_op;
use seastore::OMAP_KEY_BYTES_MAX;
use std::collections::BTreeMap;
use types::enc::put_blob;

/// The keys whose pages the first miss of an op names.
const KEYS_AHEAD: usize = 32;

/// Lists up to `max` keys after `after` that start with `prefix`, and with `has_values` their values. The output is a
/// count, the items, and whether more are left.
fn omap_walk(
    cx: &Context<'_>,
    after: &[u8],
    prefix: &[u8],
    max: u64,
    has_values: bool,
    out: &mut Vec<Piece>,
) -> OpResult {
    let max = max.min(cx.limits.omap_entries_per_get_max);
    // The other half is left to the other ops of the message.
    let reply_bytes_max = cx.limits.read_bytes_max / 2;
    let (mut count, mut items, mut more) = (0u32, Vec::new(), false);
    let mut add = |key: &[u8], value: Option<&[u8]>| {
        let bytes_with_it = items.len() + key.len() + value.map_or(0, <[u8]>::len);
        more = count as u64 >= max
            || items.len() as u64 >= cx.limits.omap_bytes_per_get_max
            || count > 0 && bytes_with_it as u64 > reply_bytes_max;
        if !more {
            [key].into_iter().chain(value).for_each(|blob| put_blob(&mut items, blob));
            count += 1;
        }
        !more
    };
    if cx.info.has_omap {
        if cx.before.is_none() {
            return Err(errno::ENOENT.into());
        }
        // Without anything to start after, the empty key is not listed (as in Ceph).
        match has_values {
            true => {
                cx.object.omap_scan(Some(after), prefix, &mut |key, value| add(key, Some(value)))?
            }
            false => {
                cx.object.omap_scan_lengths(Some(after), prefix, &mut |key, _| add(key, None))?
            }
        }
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
    omap_walk(cx, after, b"", max, false, out)
}

pub(super) fn omap_values(
    cx: &Context<'_>,
    after: &[u8],
    max: u64,
    prefix: &[u8],
    out: &mut Vec<Piece>,
) -> OpResult {
    omap_walk(cx, after, prefix, max, true, out)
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

/// The value of `keys[index]`, for an op that looks them up in order. A miss names the pages of twice as many keys as have
/// been looked up, so the op starts again only a few times, and one that ends early has not read much in vain.
fn nth_value(cx: &Context<'_>, keys: &[Bytes], index: usize) -> Result<Option<Bytes>, Fail> {
    omap_value(cx, &keys[index]).or_else(|fail| {
        if keys.len() > 1 {
            cx.object.load_omap_keys(&keys[..keys.len().min(2 * index + KEYS_AHEAD)])?;
        }
        Err(fail)
    })
}

pub(super) fn omap_values_by_keys(
    cx: &Context<'_>,
    mut keys: Vec<Bytes>,
    out: &mut Vec<Piece>,
) -> OpResult {
    keys.sort_unstable();
    keys.dedup();
    let (mut count, mut items) = (0u32, Vec::new());
    for (index, key) in keys.iter().enumerate() {
        if let Some(value) = nth_value(cx, &keys, index)? {
            put_blob(&mut items, key);
            put_blob(&mut items, &value);
            count += 1;
        }
        if items.len() as u64 > cx.limits.read_bytes_max {
            return Err(Fail::Refuse(errno::EMSGSIZE));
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
    let keys: Vec<Bytes> = by_key.keys().cloned().collect();
    for (index, (given, op)) in by_key.into_values().enumerate() {
        let stored = nth_value(cx, &keys, index)?.unwrap_or_default();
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
    cx.create_if_missing();
    cx.info.has_omap = true;
    cx.change(Change::OmapSet { pairs });
    DONE
}

pub(super) fn omap_set_header(cx: &mut Context<'_>, header: Bytes) -> OpResult {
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
