//! The smallest size of `sim --large`.

use sim::large::{Size, run};
use types::node::LogLevel;

#[test]
fn a_cluster_in_racks_goes_through_all_events() {
    let size = Size { osds: 10, replicas_per_osd: 10 };
    let outcome = run(0, LogLevel::Error, size, |cost| println!("{cost}"));
    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
    assert!(outcome.answered > 100, "clients have had {} replies", outcome.answered);
}
