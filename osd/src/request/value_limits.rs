//! Refuses xattrs and omap values that the store of some OSD would not take.
//!
//! An OSD stops when its store refuses a logged write. The primary therefore applies the limits that hold for every store,
//! whatever its segment size, before the write gets a version.

use crate::context::PgContext;
use crate::ops::info::is_client_xattr;
use crate::ops::{Change, errno};
use seastore::{ATTRIBUTE_COST_MAX, Miss, Store, VALUE_BYTES_MAX, attribute_cost};
use std::collections::BTreeMap;
use types::HObject;

/// Returns the error for a write that makes these changes to `object`, if it has to be refused.
pub fn refusal(
    cx: &PgContext<'_>,
    object: &HObject,
    changes: &[Change],
) -> Result<Option<i32>, Miss> {
    let cost = |change: &Change| match change {
        Change::SetXattr { name, value } if is_client_xattr(name) => {
            attribute_cost(name.len(), value.len())
        }
        other => omap_cost(other),
    };
    let added_cost: usize = changes.iter().map(cost).sum();
    if added_cost == 0 {
        return Ok(None);
    }
    let before = cx.store.attribute_cost(object)?;
    let is_rollback = changes.iter().any(|change| matches!(change, Change::CopyOf { .. }));
    // An object that an earlier release has stored beyond the limit may stay as large as it is.
    let fits = !is_rollback && before + added_cost <= ATTRIBUTE_COST_MAX
        || peak_cost(cx.store, object, changes)? <= before.max(ATTRIBUTE_COST_MAX);
    Ok((!fits).then_some(errno::E2BIG))
}

/// The cost of the large omap values and the large header that `change` sets.
fn omap_cost(change: &Change) -> usize {
    let cost = |key: &[u8], value: &[u8]| match value.len() > VALUE_BYTES_MAX {
        true => attribute_cost(key.len(), value.len()),
        false => 0,
    };
    match change {
        Change::OmapSet { pairs } => pairs.iter().map(|(key, value)| cost(key, value)).sum(),
        Change::OmapSetHeader { header } => cost(&[], header),
        _ => 0,
    }
}

/// The highest cost that the object has after one of the `changes` has added to it. Large omap values count as new.
fn peak_cost(store: &Store, object: &HObject, changes: &[Change]) -> Result<usize, Miss> {
    let stored = |object: &HObject| -> Result<_, Miss> {
        let mut xattrs = BTreeMap::new();
        store.xattr_lengths(object, &mut |name, len| {
            xattrs.insert(name.to_vec(), attribute_cost(name.len(), len));
        })?;
        Ok((store.attribute_cost(object)?, xattrs))
    };
    let (mut cost, mut xattrs) = stored(object)?;
    let mut peak = 0;
    for change in changes {
        let before = cost;
        match change {
            Change::SetXattr { name, value } if is_client_xattr(name) => {
                let new = attribute_cost(name.len(), value.len());
                cost = cost + new - xattrs.insert(name.to_vec(), new).unwrap_or(0);
            }
            Change::RemoveXattr { name } => cost -= xattrs.remove(&name[..]).unwrap_or(0),
            Change::Remove => (cost, xattrs) = (0, BTreeMap::new()),
            Change::CopyOf { snap } => {
                (cost, xattrs) = stored(&HObject { snap: *snap, ..object.clone() })?;
                continue;
            }
            other => cost += omap_cost(other),
        }
        if cost > before {
            peak = peak.max(cost);
        }
    }
    Ok(peak)
}
