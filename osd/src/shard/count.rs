//! How many objects a PG has, and how many bytes: counted once, then carried over every write.

use super::list::pg_range;
use super::resume::Work;
use super::{Out, PgSlot, Shard};
use crate::map::View;
use crate::ops::usage::{self, Usage, UsageChange};
use seastore::{Miss, ObjectName};
use std::rc::Rc;
use types::{HObject, PgId};

/// Objects listed at once to count them.
const COUNT_PAGE: usize = 1024;

/// A count under way.
#[derive(Debug)]
pub struct Counting {
    /// Everything up to this object is in the sums.
    upto: ObjectName,
    pub(super) usage: Usage,
}

impl PgSlot {
    /// Carries the count over a change of `object`.
    pub(super) fn recount(&mut self, object: &HObject, change: UsageChange) {
        let usage = match (&mut self.counted, &mut self.counting) {
            (Some(usage), _) => usage,
            (None, Some(c)) if *object <= *c.upto => &mut c.usage,
            // What is counted later is counted as it is then.
            _ => return,
        };
        *usage = usage.plus(change.after).minus(change.before);
    }
    /// Whether [`Shard::count`] says what is true now.
    pub fn is_counted(&self) -> bool {
        self.counted.is_some()
    }
    /// The PG changes in ways that are not counted.
    pub(super) fn forget_count(&mut self) {
        self.counted = None;
        self.counting = None;
    }
}

/// Goes on after a miss where it has come to.
fn count_all(store: &seastore::Store, c: &mut Counting, end: &HObject) -> Result<(), Miss> {
    loop {
        let found = store.list(&c.upto, end, COUNT_PAGE)?;
        let full = found.len() == COUNT_PAGE;
        for o in found {
            if o <= c.upto {
                continue;
            }
            if !o.name.is_empty() {
                c.usage = c.usage.plus(usage::of_stored(store, &o)?);
            }
            c.upto = o;
        }
        if !full {
            return Ok(());
        }
    }
}

impl Shard {
    /// Objects and bytes of a PG; a scan only after a copy, a wipe or a new interval. While one is
    /// under way, what was true before; [`Out::StateChanged`] follows then.
    pub fn count(&mut self, view: &View, id: PgId, out: &mut Vec<Out>) -> Usage {
        let Some(slot) = self.pgs.get_mut(&id) else { return Usage::default() };
        // The store does not show what is delayed.
        if slot.counted.is_none() && slot.counting.is_none() && self.delayed.is_empty() {
            let Some((start, _)) = pg_range(view, id) else { return Usage::default() };
            slot.counting = Some(Counting { upto: Rc::new(start), usage: Usage::default() });
            self.count_on(view, id, out);
        }
        let Some(slot) = self.pgs.get_mut(&id) else { return Usage::default() };
        slot.shown = slot.counted.unwrap_or(slot.shown);
        slot.shown
    }

    /// True when it has come to the end.
    pub(super) fn count_on(&mut self, view: &View, id: PgId, out: &mut Vec<Out>) -> bool {
        let Some(slot) = self.pgs.get_mut(&id) else { return false };
        let (Some(counting), Some((_, end))) = (&mut slot.counting, pg_range(view, id)) else {
            return false;
        };
        match count_all(&self.store, counting, &end) {
            Ok(()) => {
                slot.counted = Some(counting.usage);
                slot.counting = None;
                true
            }
            Err(miss) => {
                self.wait_task(&miss, Work::Count(id).into(), out);
                false
            }
        }
    }
}
