//! Scrub and repair: whether all replicas of a PG have the same contents, and what is done if they do not.
//!
//! * [`Scrubber`] leads a scrub on the primary, and [`Scanner`] reads each replica for it.
//! * [`Slots`] limits the scrubs of an OSD, and [`reserver`] gets the slots for one.
//! * [`crate::repair::orders`] repairs what it has found.
//!
//! The replicas scan a few objects at a time, and no client waits for that. The primary's request follows the writes that
//! came before it, so all replicas scan the same version ([`compare`]).

mod compare;
pub mod inconsistent;
mod large_omap;
pub mod records;
mod reserver;
mod scanner;
mod scrubber;
mod slots;

pub use compare::{Finding, Shown, compare, shard_error};
pub use large_omap::LargeOmaps;
pub use scanner::Scanner;
#[cfg(test)]
pub(crate) use scanner::{LOOK_BYTES, look_at};
pub use scrubber::Scrubber;
pub use slots::Slots;
use std::collections::BTreeMap;
use types::HObject;

/// Objects of one PG that are named; further ones are only counted.
const NAMED_MAX: usize = 1000;

/// The objects whose replicas differ, as the last scrub found them.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    named: BTreeMap<HObject, Finding>,
    /// Errors of objects that are not named.
    more: (u64, u64),
}

impl Findings {
    pub fn add(&mut self, object: HObject, finding: Finding) {
        if let Some(known) = self.named.get_mut(&object) {
            // Another part of the same object.
            known.merge(finding);
        } else if self.named.len() < NAMED_MAX {
            self.named.insert(object, finding);
        } else {
            let (all, deep) = finding.errors();
            self.more = (self.more.0 + all, self.more.1 + deep);
        }
    }

    /// Copies with an error, and those of them that only a deep scrub finds.
    pub fn errors(&self) -> (u64, u64) {
        let named = self.named.values().map(Finding::errors);
        named.fold(self.more, |(all, deep), (a, d)| (all + a, deep + d))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&HObject, &Finding)> {
        self.named.iter()
    }
}
