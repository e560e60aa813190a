//! [`Findings`]: the objects whose copies a scrub has found to differ, and how.

use messenger::messages::peer::SeenObject;
use std::collections::BTreeMap;
use std::fmt;
use types::{HObject, OsdId};

/// What is wrong with one member's copy, numbers as in librados' `err_t`.
pub mod shard_error {
    pub const MISSING: u64 = 1 << 1;
    pub const READ: u64 = 1 << 3;
    pub const DATA: u64 = 1 << 9;
    pub const OMAP: u64 = 1 << 10;
    pub const SIZE: u64 = 1 << 11;
    pub const INFO: u64 = 1 << 15;
    /// Those that only a deep scrub finds.
    pub const DEEP: u64 = READ | DATA | OMAP;
}

/// How copies differ, numbers as in librados' `obj_err_t`.
pub mod object_error {
    pub const INFO: u64 = 1 << 1;
    pub const DATA: u64 = 1 << 4;
    pub const OMAP: u64 = 1 << 5;
    pub const SIZE: u64 = 1 << 6;
    pub const XATTRS: u64 = 1 << 7;
}

/// One member's copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    /// Bits of `shard_error`.
    pub errors: u64,
    pub seen: Option<SeenObject>,
}

/// An object of which the members do not have the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Bits of [`object_error`].
    pub errors: u64,
    pub shown: BTreeMap<OsdId, Shown>,
    /// Members whose copy is right; none if that cannot be told.
    pub right: Vec<OsdId>,
}

impl Finding {
    /// Another part of the same object: a copy is right if it is right in all parts.
    pub fn merge(&mut self, other: Self) {
        self.errors |= other.errors;
        for (osd, shown) in other.shown {
            if let Some(known) = self.shown.get_mut(&osd) {
                known.errors |= shown.errors;
            }
        }
        self.right.retain(|osd| other.right.contains(osd));
    }

    /// No member can read all of its copy, and nothing else is wrong.
    pub fn is_unreadable(&self) -> bool {
        self.shown.values().all(|shown| shown.errors == shard_error::READ)
    }

    /// Copies with an error, and those of them that only a deep scrub finds.
    pub fn errors(&self) -> (u64, u64) {
        let wrong = self.shown.values().filter(|shown| shown.errors != 0);
        let (mut all, mut deep) = (0, 0);
        for shown in wrong {
            all += 1;
            deep += (shown.errors & !shard_error::DEEP == 0) as u64;
        }
        // They differ, and nothing says which one is wrong.
        if all == 0 {
            (
                1,
                (self.errors & (object_error::INFO | object_error::SIZE | object_error::XATTRS)
                    == 0) as u64,
            )
        } else {
            (all, deep)
        }
    }
}

/// What is wrong with each copy, in words.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const WORDS: [(u64, &str); 6] = [
            (shard_error::MISSING, "lacks it"),
            (shard_error::READ, "cannot read it"),
            (shard_error::SIZE, "has another size"),
            (shard_error::INFO, "has other attributes"),
            (shard_error::OMAP, "has another omap"),
            (shard_error::DATA, "has other data"),
        ];
        let mut wrong = self.shown.iter().filter(|(_, shown)| shown.errors != 0).peekable();
        if wrong.peek().is_none() {
            return write!(f, "no two replicas agree");
        }
        for (index, (osd, shown)) in wrong.enumerate() {
            let words = WORDS.iter().filter(|(bit, _)| shown.errors & bit != 0);
            let words: Vec<&str> = words.map(|(_, words)| *words).collect();
            let comma = if index > 0 { ", " } else { "" };
            write!(f, "{comma}osd.{osd} {}", words.join(" and "))?;
        }
        Ok(())
    }
}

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
