//! PGs with unfound objects serve their other objects, and a lost OSD that returns delivers the unfound ones.

use types::node::LogLevel;

#[test]
fn a_returning_osd_delivers_unfound_objects_to_pgs_that_have_served_meanwhile() {
    // In seed 8 the target has missed trimmed maps, and the OSD that returns lacks writes that were not acknowledged.
    for seed in [1, 8] {
        let outcome = sim::unfound::run(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
