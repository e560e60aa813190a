//! The smallest sizes of `sim --large` and `sim --papers`.

use sim::large::{Size, run};
use sim::papers::clusters::measure;
use sim::plan::Racks;
use types::node::LogLevel;

#[test]
fn a_cluster_in_racks_goes_through_all_events() {
    let size = Size { osds: 10, replicas_per_osd: 10 };
    let outcome = run(0, LogLevel::Error, size, |cost| println!("{cost}"));
    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
    assert!(outcome.answered > 100, "clients have had {} replies", outcome.answered);
}

#[test]
fn osds_get_few_maps_twice() {
    let measured = measure(Racks::of(10, 1), LogLevel::Error).unwrap();
    for maps in [measured.maps, measured.maps_in_stall] {
        assert!(maps.percent(maps.duplicates) < 20.0, "{measured:?}");
    }
}
