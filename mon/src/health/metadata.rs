//! The health check for OSDs that cannot read some of their store's metadata.

use super::{Check, Services, Severity, push};
use types::OsdId;

pub(super) fn check(s: &Services, out: &mut Vec<Check>) {
    let mut detail = Vec::new();
    for (osd, stat) in s.stats.osds.iter() {
        if stat.lost_metadata > 0 && s.osd.map().is_up(OsdId(*osd)) {
            let count = stat.lost_metadata;
            detail.push(format!("osd.{osd} cannot read {count} metadata page(s) or PG log(s)"));
        }
    }

    if !detail.is_empty() {
        let summary = format!("{} osd(s) cannot read some of their metadata", detail.len());
        push(out, "OSD_METADATA_DAMAGED", Severity::Warn, summary, detail);
    }
}
