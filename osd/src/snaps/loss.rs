//! Keeps a head and its clones consistent when the operator gives up some of them.
//!
//! Only the head says which clone shows a snapshot. So a head that is given up stays as a whiteout
//! while it has clones, and a clone that is given up leaves its head's list. Otherwise intact
//! snapshots would vanish, or `list-snaps` would report overlaps with data that are gone.

use crate::ops::clones::{CLONES_XATTR, Clone, Clones, Ranges};
use crate::ops::info::INFO_XATTR;
use crate::ops::{Change, ObjectInfo, own_xattrs};
use bytes::Bytes;
use seastore::{Miss, Store};
use std::collections::BTreeSet;
use types::{EVersion, Encode, HObject, SnapId};

/// What is left of a head after it, or one of its clones, has been given up.
#[derive(Debug)]
pub struct Remains {
    pub info: ObjectInfo,
    clones: Clones,
}

/// What a head that stays has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    Current,
    /// Its list of clones may be newer than some of its blocks, and so cannot vouch for them.
    Reverted,
}

fn everything() -> Ranges {
    Ranges::from_iter([(0, u64::MAX)])
}

/// The `listed` clones of `head` that are in the store, and are not given up.
fn survivors(
    store: &Store,
    head: &HObject,
    listed: &Clones,
    is_lost: impl Fn(&HObject) -> bool,
) -> Result<Clones, Miss> {
    let mut gone = BTreeSet::new();
    for Clone { id, .. } in listed.iter() {
        let clone = HObject { snap: SnapId(id), ..head.clone() };
        if is_lost(&clone) || !store.exists(&clone)? {
            gone.insert(id);
        }
    }
    Ok(listed.without(|id| gone.contains(&id)))
}

impl Remains {
    /// Of an object that is given up, together with the clones that pass `is_lost`.
    pub fn of_lost(
        store: &Store,
        object: &HObject,
        is_lost: impl Fn(&HObject) -> bool,
    ) -> Result<Self, Miss> {
        let listed = own_xattrs::read::<Clones>(store, object)?.unwrap_or_default();
        let mut clones = survivors(store, object, &listed, is_lost)?;
        clones.note_changed(&everything());

        let info = ObjectInfo { is_whiteout: true, has_clones: true, ..ObjectInfo::default() };
        Ok(Self { info, clones })
    }

    /// Of a head that stays, while the clones that pass `is_lost` are given up. Returns `None` if
    /// it needs no change.
    pub fn of_head(
        store: &Store,
        head: &HObject,
        contents: Contents,
        is_lost: impl Fn(&HObject) -> bool,
    ) -> Result<Option<Self>, Miss> {
        let listed = own_xattrs::read::<Clones>(store, head)?.unwrap_or_default();
        let mut clones = survivors(store, head, &listed, is_lost)?;
        if contents == Contents::Reverted {
            clones.note_changed(&everything());
        }

        let info = own_xattrs::read(store, head)?.filter(|_| clones != listed);
        Ok(info.map(|info| Self { info, clones }))
    }

    pub fn is_nothing(&self) -> bool {
        self.info.is_whiteout && self.clones.is_empty()
    }

    /// The changes that make the object of version `prior` into this, as of `version`.
    pub fn changes(&self, prior: EVersion, version: EVersion) -> Vec<Change> {
        if self.is_nothing() {
            return vec![Change::Remove];
        }

        let mut info = ObjectInfo { version, prior_version: prior, ..self.info.clone() };
        let mut changes = Vec::new();
        if info.is_whiteout {
            changes.extend([Change::Remove, Change::Touch]);
            (info.is_measured, info.has_usage) = (true, false);
        }
        let set = |name, value| Change::SetXattr { name: Bytes::from_static(name), value };
        changes.push(set(CLONES_XATTR, self.clones.to_vec().into()));
        changes.push(set(INFO_XATTR, info.to_xattr()));
        changes
    }
}
