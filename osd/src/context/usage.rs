//! How many objects and bytes a PG has. Every write adjusts them and records them in the log, so
//! they are counted only if the log does not have them.

use crate::ops::usage::{self, Usage, UsageChange};
use seastore::{Miss, ObjectName, Store};
use std::rc::Rc;
use types::HObject;

/// Objects that are listed at once to count them.
const COUNT_PAGE: usize = 1024;

#[derive(Debug, Default)]
pub struct UsageCount {
    exact: Option<Usage>,
    scan: Option<Scan>,
    /// The last exact count, which may be outdated.
    last: Usage,
}

/// A count in progress.
#[derive(Debug)]
struct Scan {
    /// All objects up to this one are in `usage`.
    upto: ObjectName,
    usage: Usage,
}

impl UsageCount {
    /// The count, if it is known to be true now.
    pub fn exact(&self) -> Option<Usage> {
        self.exact
    }

    /// The count, or the last one that was reported while the PG is counted again.
    pub fn latest(&self) -> Usage {
        self.exact.unwrap_or(self.last)
    }

    /// Remembers what is reported to the monitor.
    pub fn report(&mut self, known: Option<Usage>) -> Usage {
        self.last = known.unwrap_or(self.last);
        self.last
    }

    /// Replaces the count, and ends any scan.
    pub fn start_from(&mut self, known: Option<Usage>) {
        (self.exact, self.scan) = (known, None);
    }

    /// Adjusts the count for a change of `object`.
    pub fn note(&mut self, object: &HObject, change: UsageChange) {
        let usage = match (&mut self.exact, &mut self.scan) {
            (Some(usage), _) => usage,
            (None, Some(scan)) if *object <= *scan.upto => &mut scan.usage,
            // The scan will find the object as it is then.
            _ => return,
        };
        *usage = usage.plus(change.after).minus(change.before);
    }

    /// The PG changes in a way that is not counted.
    pub fn forget(&mut self) {
        self.start_from(None);
    }

    pub fn needs_scan(&self) -> bool {
        self.exact.is_none() && self.scan.is_none()
    }

    /// Starts a scan of the objects after `start`.
    pub fn start_scan(&mut self, start: HObject) {
        self.scan = Some(Scan { upto: Rc::new(start), usage: Usage::default() });
    }

    pub fn cancel_scan(&mut self) {
        self.scan = None;
    }

    /// Takes what the scan has counted so far as the count. Returns false if there is no scan.
    pub fn end_scan(&mut self) -> bool {
        self.scan.take().map(|scan| self.exact = Some(scan.usage)).is_some()
    }

    /// Continues the scan up to `end`. Returns false if there is none.
    pub fn scan(&mut self, store: &Store, end: &HObject) -> Result<bool, Miss> {
        while let Some(scan) = &mut self.scan {
            let found = store.list(&scan.upto, end, COUNT_PAGE)?;
            let is_last_page = found.len() < COUNT_PAGE;
            for object in found {
                if object <= scan.upto {
                    continue;
                }
                if !object.name.is_empty() {
                    scan.usage = scan.usage.plus(usage::of_stored(store, &object)?);
                }
                scan.upto = object;
            }
            if is_last_page {
                break;
            }
        }
        Ok(self.end_scan())
    }
}
