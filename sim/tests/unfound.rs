//! PGs with unfound objects serve their other objects, and a lost OSD that returns delivers the unfound ones.

use types::node::LogLevel;

#[test]
fn a_returning_osd_delivers_unfound_objects_to_pgs_that_have_served_meanwhile() {
    for seed in 0..2 {
        let outcome = sim::unfound::run(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}
