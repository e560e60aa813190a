//! The health checks for OSDs that cannot read some of their store's metadata, or have only one copy of it.

use super::{Check, Services, Severity, push};
use types::OsdId;
use types::units::bytes;

pub(super) fn check(s: &Services, out: &mut Vec<Check>) {
    let (mut damaged, mut uncopied) = (Vec::new(), Vec::new());
    for (osd, stat) in s.stats.osds.iter().filter(|(osd, _)| s.osd.map().is_up(OsdId(**osd))) {
        if stat.lost_metadata > 0 {
            let count = stat.lost_metadata;
            damaged.push(format!("osd.{osd} cannot read {count} metadata page(s) or PG log(s)"));
        }
        if stat.uncopied_bytes > 0 {
            let size = bytes(stat.uncopied_bytes);
            uncopied.push(format!("osd.{osd} has one copy of {size} of its metadata"));
        }
    }

    if !damaged.is_empty() {
        let summary = format!("{} osd(s) cannot read some of their metadata", damaged.len());
        push(out, "OSD_METADATA_DAMAGED", Severity::Warn, summary, damaged);
    }
    if !uncopied.is_empty() {
        let summary =
            format!("{} osd(s) lack the space for a second copy of their metadata", uncopied.len());
        push(out, "OSD_METADATA_ONE_COPY", Severity::Warn, summary, uncopied);
    }
}
