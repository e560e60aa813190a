//! The leader's soft state about tenants: the token buckets of their limits, and the last report of each core.

mod buckets;

use crate::pg_stats::totals::{Totals, to_rate};
use messenger::messages::qos::{Tenant, TenantStats, TenantUse};
use types::{Instant, OsdId, PoolId};

/// The rates of reads, writes, read bytes, written bytes, latency, waits for the share and waits for limits. Then the number
/// of reports with a latency target, the sum of their targets, their requests, and the late ones among those.
pub type Figures = [u64; 11];

#[derive(Debug, Default)]
pub struct Qos {
    pub buckets: buckets::Buckets,
    pub used: Totals<Tenant, 11>,
    /// The version of the images' names to which the rules were last fitted, and the pools then.
    pub rules_fitted_to: Option<(u64, Vec<PoolId>)>,
}

impl Qos {
    pub fn on_report(&mut self, now: Instant, osd: OsdId, stats: TenantStats) {
        let row = |TenantUse { tenant, reads, writes, target_us, late }| {
            let rate = |total| to_rate(total, stats.span);
            let both = |read: u64, write: u64| rate(read.saturating_add(write));
            let targeted = |count: u64| if target_us > 0 { count } else { 0 };
            let figures = [
                rate(reads.count),
                rate(writes.count),
                rate(reads.bytes),
                rate(writes.bytes),
                both(reads.latency_ns, writes.latency_ns),
                both(reads.share_wait_ns, writes.share_wait_ns),
                both(reads.limit_wait_ns, writes.limit_wait_ns),
                targeted(1),
                target_us,
                targeted(reads.count.saturating_add(writes.count)),
                targeted(late),
            ];
            (tenant, figures)
        };
        self.used.on_report(now, (osd, stats.core), stats.used.into_iter().map(row).collect());
    }
}
