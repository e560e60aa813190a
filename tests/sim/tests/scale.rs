//! Maps of a cluster that is large enough to show what grows with it. `sim --scale 10000` is the long form.

use sim::scale::{Figure, WorkTime, run};
use types::node::LogLevel;

const OSDS: u32 = 400;

#[test]
fn what_maps_cost_holds() {
    let figures = run(OSDS, WorkTime::Zero, LogLevel::Error, |figure| println!("{figure}"));
    // How fast this machine is, without optimisation, is another matter.
    let failed: Vec<&Figure> = figures.iter().filter(|f| f.unit != "ms" && !f.holds()).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}
