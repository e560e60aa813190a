//! One pass over the objects of a PG, which finds what its usage and its clone index have to be.
//!
//! The pass takes bounded steps and keeps its place across cache misses. The OSD runs it beside writes (`crate::audit`), and
//! `fsck` runs it on a store that is not in use.

use super::clone_index::{self, IndexKey};
use super::namespaces::Table;
use crate::ops::usage::{self, Usage, UsageChange};
use crate::pg::{meta_object, range_of};
use maps::snaps::SnapSet;
use seastore::{Miss, ObjectName, Store};
use std::rc::Rc;
use types::bound::Bound;
use types::{HObject, PgId, SnapId};

/// The objects and index keys that one step looks up.
pub const STEP_LOOKUPS: Bound = Bound { name: "osd.inventory_lookups", value: 256, least: 3 };

#[derive(Debug)]
pub struct Tally {
    meta: HObject,
    /// The objects up to this one have been counted.
    upto: ObjectName,
    end: HObject,
    /// The keys of this object, which follows `upto`, have been checked for the snapshots below this one.
    checked: Option<(ObjectName, u64)>,
    pub usage: Usage,
    /// The usage of each namespace, if the caller has set an empty table before the first step.
    pub namespaces: Option<Table>,
    /// The snapshots under which no object has to be indexed.
    pub unused: SnapSet,
    /// The keys that the index lacks. The caller may take them after each step.
    pub missing: Vec<IndexKey>,
    /// How many of the missing keys were those of heads. The key of a clone is removed with its snapshot, although the
    /// clone may stay for others, so only these show that the index was wrong.
    pub missing_of_heads: u64,
}

impl Tally {
    pub fn new(pg: PgId, pg_num: u32) -> Self {
        let (start, end) = range_of(pg, pg_num);
        Self {
            meta: meta_object(pg),
            upto: Rc::new(start),
            end,
            checked: None,
            usage: Usage::default(),
            namespaces: None,
            unused: SnapSet::from_iter([(0, SnapId::HEAD.0)]),
            missing: Vec::new(),
            missing_of_heads: 0,
        }
    }

    /// Adjusts the count for a write, unless the pass has yet to reach its object.
    pub fn note(&mut self, object: &HObject, change: UsageChange) {
        if *object <= *self.upto {
            self.count(object, change);
        }
    }

    fn count(&mut self, object: &HObject, change: UsageChange) {
        self.usage = self.usage.plus(change.after).minus(change.before);
        if let Some(table) = &mut self.namespaces {
            table.note(object, change);
        }
    }

    /// Continues the pass, and returns whether it has ended. The store must show every write that was noted.
    pub fn step(&mut self, store: &Store) -> Result<bool, Miss> {
        let found = store.list(&self.upto, &self.end, STEP_LOOKUPS.get())?;
        let (is_last_page, mut lookups) = (!STEP_LOOKUPS.is_reached_by(found.len()), 0);
        for object in found {
            if object <= self.upto || object.name.is_empty() {
                continue;
            }
            if STEP_LOOKUPS.is_reached_by(lookups) {
                return Ok(false);
            }
            lookups += 1 + self.check_keys(store, &object)?;
            let after = usage::of_stored(store, &object)?;
            self.count(&object, UsageChange { before: Usage::default(), after });
            self.upto = object;
        }
        Ok(is_last_page)
    }

    /// Looks up the index keys of an object, and returns how many.
    fn check_keys(&mut self, store: &Store, object: &ObjectName) -> Result<usize, Miss> {
        let checked = self.checked.as_ref().filter(|(checked, _)| checked == object);
        let first = checked.map_or(0, |(_, snap)| *snap);
        let snaps = clone_index::snaps_of(store, object)?;
        for snap in snaps.iter().copied().filter(|snap| *snap >= first) {
            let key = IndexKey { snap, hash: object.hash };
            if store.omap_get(&self.meta, &key.to_bytes())?.is_none() {
                self.missing.push(key);
                self.missing_of_heads += u64::from(object.snap == SnapId::HEAD);
            }
            self.unused.remove(snap, 1);
            self.checked = Some((object.clone(), snap.saturating_add(1)));
        }
        Ok(snaps.len())
    }
}
