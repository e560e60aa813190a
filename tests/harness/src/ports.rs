//! The ports of this process's clusters. Each step has a range of its own, so that steps run side by side.

use std::sync::atomic::{AtomicU16, Ordering};

/// The ranges lie above the default ports of Ceph and `kermes dev`, and below those of the released clusters.
const FIRST: u16 = 7400;
const RANGE: u16 = 280;
pub const RANGES: u16 = (24000 - FIRST) / RANGE;

/// The offset of a cluster's web page or metrics.
pub const HTTP: u16 = 90;
/// The offset of a second cluster, ours or Ceph's, or of other servers.
pub const SECOND: u16 = 100;

/// Commands other than steps have range 0.
static SELECTED: AtomicU16 = AtomicU16::new(0);

pub fn select(range: u16) {
    SELECTED.store(range, Ordering::Relaxed);
}

/// Returns the port at this offset in the range. The first cluster's monitor has offset 0.
pub fn at(offset: u16) -> u16 {
    assert!(offset < RANGE, "the offset {offset} lies in the next step's range");
    FIRST + SELECTED.load(Ordering::Relaxed) * RANGE + offset
}
