//! What OSDs have lately reported about peers that do not reply.
//!
//! An OSD repeats a report while the failure lasts, and withdraws it afterwards. But a withdrawal may be lost, and an OSD that
//! has restarted or no longer shares a PG with the peer sends none. So a report counts only while it is repeated.

use std::collections::BTreeMap;
use std::time::Duration;
use types::timeouts::REPORT_COUNTS;
use types::{Instant, OsdId};

#[derive(Debug, Clone, Copy)]
struct Report {
    repeated_at: Instant,
    /// For how long the failure had lasted by then.
    silence: Duration,
}

impl Report {
    fn counts(&self, now: Instant) -> bool {
        now < self.repeated_at + REPORT_COUNTS
    }
}

/// The reports, by the failed OSD and the reporter.
#[derive(Debug, Default)]
pub struct FailureReports(BTreeMap<OsdId, BTreeMap<OsdId, Report>>);

impl FailureReports {
    pub fn add(&mut self, now: Instant, reporter: OsdId, failed: OsdId, silence: Duration) {
        let reports = self.0.entry(failed).or_default();
        // Reports of refused connections have no duration of their own.
        let earlier = reports.get(&reporter).filter(|earlier| earlier.counts(now));
        let lasted = earlier.map(|earlier| earlier.silence + now.since(earlier.repeated_at));
        let silence = silence.max(lasted.unwrap_or_default());
        reports.insert(reporter, Report { repeated_at: now, silence });
    }

    pub fn withdraw(&mut self, reporter: OsdId, failed: OsdId) {
        if let Some(reports) = self.0.get_mut(&failed) {
            reports.remove(&reporter);
        }
    }

    /// Forgets the reports about an OSD that goes down or boots, and its own, because the fault may have been on its side.
    pub fn forget(&mut self, osd: OsdId) {
        self.0.remove(&osd);
        self.0.values_mut().for_each(|reports| _ = reports.remove(&osd));
    }

    pub fn expire(&mut self, now: Instant) {
        self.0.retain(|_, reports| {
            reports.retain(|_, report| report.counts(now));
            !reports.is_empty()
        });
    }

    /// The OSDs that have not heard `failed` for at least `grace`.
    pub fn reporters(
        &self,
        now: Instant,
        failed: OsdId,
        grace: Duration,
    ) -> impl Iterator<Item = OsdId> {
        let reports = self.0.get(&failed).into_iter().flatten();
        let valid =
            reports.filter(move |(_, report)| report.counts(now) && report.silence >= grace);
        valid.map(|(reporter, _)| *reporter)
    }
}
