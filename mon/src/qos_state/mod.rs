//! The leader's soft state about tenants: the token buckets of their limits, and the last report of each core.

mod buckets;

use messenger::messages::qos::TenantStats;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Instant, OsdId};

/// A core with requests reports every five seconds.
const REPORT_HOLDS: Duration = Duration::from_secs(7);

#[derive(Debug, Default)]
pub struct Qos {
    pub buckets: buckets::Buckets,
    reports: BTreeMap<(OsdId, u16), (Instant, TenantStats)>,
}

impl Qos {
    pub fn on_report(&mut self, now: Instant, osd: OsdId, stats: TenantStats) {
        self.reports.insert((osd, stats.core), (now, stats));
    }

    pub fn reports(&self) -> impl Iterator<Item = (OsdId, &TenantStats)> {
        self.reports.iter().map(|((osd, _), (_, stats))| (*osd, stats))
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.buckets.on_tick(now);
        self.reports.retain(|_, (at, _)| now < *at + REPORT_HOLDS);
    }
}
