//! A few small worlds. `sim --small` runs more.

use types::node::LogLevel;

/// A primary peers again during a pull, and asks the same source.
const REPEATED_PULL: u64 = 27434;
/// A PG moves back to an OSD that is removing its copy, and requests wait there.
const RETURN_DURING_WIPE: u64 = 44930;
/// An OSD is set aside after its drive has become fast again.
const LATE_VERDICT: u64 = 45287;

#[test]
fn small_worlds_keep_what_their_pools_tolerate() {
    for seed in (0..12).chain([REPEATED_PULL, RETURN_DURING_WIPE, LATE_VERDICT]) {
        let outcome = sim::scenario::run_small(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
