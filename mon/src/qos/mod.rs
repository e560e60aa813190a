//! Weights and limits of tenants: the operator's [`rules`], and the [`usage`] that OSDs report.
//! docs/design/0020-fair-shares.md

pub mod rules;
pub mod usage;

use crate::health_check::{Check, Severity};
use crate::services::Services;
use types::Instant;

const MISSED_LISTED_MAX: usize = 50;

pub fn on_tick(now: Instant, s: &mut Services) {
    s.qos.buckets.on_tick(now);
    rules::follow_images(s);
}

/// Warns of the tenants whose latency targets are missed.
pub fn check_targets(s: &Services) -> Option<Check> {
    let missed = usage::with_missed_targets(s);
    let line = |(label, rates): &(usage::Label<'_>, usage::Rates)| {
        let (target, percent) = (rules::latency_text(rates.target_us), rates.late_percent());
        format!("{}: {percent:.0}% of its requests take longer than {target}", label.path())
    };
    (!missed.is_empty()).then(|| Check {
        code: "OSD_LATENCY_TARGET_MISSED",
        severity: Severity::Warn,
        summary: format!("{} tenant(s) miss their latency target", missed.len()),
        count: missed.len() as u64,
        detail: missed.iter().take(MISSED_LISTED_MAX).map(line).collect(),
    })
}
