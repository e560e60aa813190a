//! The one rule by which a primary removes a stray, and a monitor calls an OSD safe to destroy.

use crate::messages::internal::pg_state::{ACTIVE, CLEAN};

/// The proof that a PG needs no copy outside its acting set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redundant(());

/// Why a PG may need such a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needed {
    /// It is short of replicas, is moving, or has unfound objects.
    NotClean,
    /// A replica has a bad block, which may be intact only in an outdated copy.
    Damaged,
}

impl Redundant {
    /// Judges a PG by its state, and by the errors in its data that no scrub has found repaired.
    pub fn prove(state: u64, deep_errors: u64) -> Result<Self, Needed> {
        if state & (ACTIVE | CLEAN) != ACTIVE | CLEAN {
            return Err(Needed::NotClean);
        }
        if deep_errors > 0 { Err(Needed::Damaged) } else { Ok(Self(())) }
    }

    /// The proof that the sender of a `Drop` has had.
    pub(super) fn of_sender() -> Self {
        Self(())
    }
}
