//! Weights and limits of tenants: the operator's [`rules`], and the [`usage`] that OSDs report.
//! docs/design/0020-fair-shares.md

pub mod rules;
pub mod usage;

use crate::compat::{self, Ability};
use crate::health_check::{Check, Severity};
use crate::services::Services;
use messenger::messages::qos::Setting;
use types::Instant;

const MISSED_LISTED_MAX: usize = 50;

pub fn on_tick(now: Instant, s: &mut Services) {
    s.qos.buckets.on_tick(now);
    rules::follow_images(s);
}

/// Warns while there are rules, and OSDs that do not obey them.
pub fn check(s: &Services) -> Option<Check> {
    let up_without =
        |ability| compat::osds_without(&s.osd, ability).filter(|osd| s.osd.map().is_up(*osd));
    up_without(Ability::LATENCY_TARGETS).next()?;
    let rules = rules::all(&s.config);
    let (ability, what) = match rules.values().any(|rule| rule.get(Setting::Latency).is_some()) {
        true => (Ability::LATENCY_TARGETS, "latency targets"),
        false => (Ability::FAIR_SHARES, "weights and limits"),
    };
    let old: Vec<_> = up_without(ability).collect();
    (!old.is_empty() && !rules.is_empty()).then(|| Check {
        code: "OSD_QOS_IGNORED",
        severity: Severity::Warn,
        summary: format!("{} osd(s) ignore {what}", old.len()),
        count: old.len() as u64,
        detail: old.iter().map(|osd| format!("osd.{osd} runs a release without them")).collect(),
    })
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
