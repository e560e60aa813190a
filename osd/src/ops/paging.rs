//! Requests that need many pages of metadata.
//!
//! The store applies transactions in order, so one that waits there for thousands of pages delays every other write of
//! the shard. A write that removes, copies or sets many omap keys therefore has those pages fetched first, while only its
//! own object waits.

use super::snaps::CloneChange;
use super::{Change, Disposition, Execution, Need, StoreReader};
use seastore::{Miss, OmapPart, Store};
use types::{HObject, SnapId};

/// Up to this many single keys are left to the store's queue, which fetches their pages together.
const FEW_KEYS: usize = 32;

/// Runs `execute`, which reads through `reader`. A write also misses the omaps that it changes.
pub fn execute_paged(
    reader: &StoreReader<'_>,
    execute: impl FnOnce() -> Result<Box<Execution>, Need>,
) -> Result<Box<Execution>, Need> {
    let (store, object) = (reader.store, reader.object);
    let execution = execute()?;
    if let Disposition::Write(mutation) = &execution.disposition {
        let makes_clone = execution.clones.iter().any(CloneChange::is_new);
        let copy = makes_clone.then_some(Change::CopyOf { snap: SnapId::HEAD });
        load_omaps(store, object, copy.as_slice()).map_err(Need::Metadata)?;
        load_omaps(store, object, mutation.changes()).map_err(Need::Metadata)?;
    }
    Ok(execution)
}

/// Whether the store may need many pages of omaps for these changes.
pub fn needs_many_pages(changes: &[Change]) -> bool {
    let keys = |change: &Change| match change {
        Change::OmapSet { pairs } => pairs.len(),
        Change::OmapRemove { keys } => keys.len(),
        Change::OmapRemoveRange { .. } | Change::CopyOf { .. } => FEW_KEYS + 1,
        _ => 0,
    };
    changes.iter().map(keys).sum::<usize>() > FEW_KEYS
}

/// Succeeds unless the store would have to wait for many pages of omaps to make these changes to `object`.
pub fn load_omaps(store: &Store, object: &HObject, changes: &[Change]) -> Result<(), Miss> {
    if !needs_many_pages(changes) {
        return Ok(());
    }
    let mut parts = Vec::new();
    for change in changes {
        match change {
            Change::OmapSet { pairs } => parts.extend(pairs.iter().map(|(k, _)| OmapPart::Key(k))),
            Change::OmapRemove { keys } => parts.extend(keys.iter().map(|k| OmapPart::Key(k))),
            Change::OmapRemoveRange { first, last } => parts.push(OmapPart::Range { first, last }),
            Change::CopyOf { snap } => {
                store.load_omap(&HObject { snap: *snap, ..object.clone() }, [OmapPart::All])?
            }
            _ => {}
        }
    }
    if parts.is_empty() { Ok(()) } else { store.load_omap(object, parts) }
}
