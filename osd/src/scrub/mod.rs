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

pub use crate::findings::{Finding, Findings, Shown, shard_error};
pub use slots::Slots;
