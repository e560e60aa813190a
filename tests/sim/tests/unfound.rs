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

#[test]
fn no_acknowledged_write_is_lost_with_the_only_complete_replica() {
    // The target is still down when the others could serve again.
    let outcome = sim::unfound::run_sole_replica(5, LogLevel::Error);
    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
}

#[test]
fn an_outdated_replica_delivers_an_object_whose_last_write_was_not_acknowledged() {
    let chaos = sim::plan::chaos_of(1506);
    let outcome =
        sim::scenario::run_plan(1506, LogLevel::Error, chaos, |plan| plan.keeps_faults = true);
    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
}
