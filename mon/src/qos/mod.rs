//! Weights and limits of tenants: the operator's [`rules`], and the [`usage`] that OSDs report.
//! docs/design/0020-fair-shares.md

pub mod rules;
pub mod usage;

use crate::health_check::{Check, Severity};
use crate::osd_service::features::{FAIR_SHARES, osds_without};
use crate::services::Services;
use types::Instant;

pub fn on_tick(now: Instant, s: &mut Services) {
    s.qos.on_tick(now);
    rules::follow_images(s);
}

/// Warns while there are rules, and OSDs that do not obey them.
pub fn check(s: &Services) -> Option<Check> {
    let old: Vec<_> =
        osds_without(&s.osd, FAIR_SHARES).filter(|osd| s.osd.map().is_up(*osd)).collect();
    (!old.is_empty() && !rules::all(&s.config).is_empty()).then(|| Check {
        code: "OSD_QOS_IGNORED",
        severity: Severity::Warn,
        summary: format!("{} osd(s) ignore weights and limits", old.len()),
        count: old.len() as u64,
        detail: old.iter().map(|osd| format!("osd.{osd} runs a release without them")).collect(),
    })
}
