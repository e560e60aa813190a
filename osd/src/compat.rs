//! How the PGs of an epoch have peered, if its map has OSDs of 0.1.0.

use maps::{OsdMap, replication};

/// Whether every OSD knows of members that join later, so that pools serve with `min_size`.
pub fn all_serve_degraded(map: &OsdMap) -> bool {
    map.all_join()
}

/// Whether every OSD forwards along chains, and counts recovery targets towards `min_size`.
pub fn all_forward(map: &OsdMap) -> bool {
    all_serve_degraded(map) && replication::osd_without_feature(map).is_none()
}
