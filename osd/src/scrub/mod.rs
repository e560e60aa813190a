//! Scrubs find the copies that differ or cannot be read, for [`orders`] to repair.
//! docs/design/0009-scrub.md
//!
//! * `schedule` chooses the next scrub. `scrubber` runs it on the primary, as one task.
//! * `reserver` gets its [`Slots`], `scanner` reads each replica, and `compare` finds wrong copies.
//! * `copies` verifies both copies of the store's metadata.

mod compare;
pub mod copies;
pub mod inconsistent;
pub mod orders;
pub mod records;
pub mod reserver;
pub mod scanner;
pub mod schedule;
pub mod scrubber;
mod slots;

pub use compare::{Finding, Shown, shard_error};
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
