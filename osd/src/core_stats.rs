//! What the cores of an OSD tell core 0 for its reports to the monitor.

use crate::observe::Average;
use maps::fullness::FullRatios;
use messenger::messages::compressed::CompressedPools;
use messenger::messages::internal::{SlowOps, Space};
use messenger::messages::op_totals::OpsDone;
use types::node::Fallbacks;

const MILLION: u64 = 1_000_000;

/// Millionths of `usage` that are not available, rounded up.
pub fn fullness_ppm(usage: seastore::Usage) -> u64 {
    let free = u128::from(usage.available) * u128::from(MILLION);
    free.checked_div(usage.capacity.into()).map_or(0, |free| MILLION.saturating_sub(free as u64))
}

/// One core's, or the sum of several.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CoreStats {
    pub space: Space,
    /// Millionths of its space that are not available to the fullest shard.
    pub fullest_ppm: u64,
    pub slow: SlowOps,
    pub fallbacks: Fallbacks,
    /// The pages of metadata and the logs of PGs that cannot be read.
    pub lost_metadata: u32,
    /// The bytes of metadata that get no second copy, because the store lacks the space.
    pub uncopied_bytes: u64,
    pub compressed: CompressedPools,
    /// Writes that became durable since the core's last report, and for how long the device had them.
    pub commits: Average,
    /// Since the core's start.
    pub done: OpsDone,
}

impl CoreStats {
    pub fn merge(&mut self, other: &Self) {
        self.space.total += other.space.total;
        self.space.used += other.space.used;
        self.space.available += other.space.available;
        self.fullest_ppm = self.fullest_ppm.max(other.fullest_ppm);
        self.slow.merge(other.slow);
        self.fallbacks = self.fallbacks.with(other.fallbacks);
        self.lost_metadata += other.lost_metadata;
        self.uncopied_bytes += other.uncopied_bytes;
        other.compressed.0.iter().for_each(|(pool, bytes)| self.compressed.add(*pool, *bytes));
        self.commits.merge(&other.commits);
        self.done = self.done.plus(other.done);
    }

    /// The space that the monitor is to judge. Where shards cannot share their space, as on a zoned device, the OSD
    /// is as full as its fullest shard once that has reached a ratio, because writes wait for that shard.
    ///
    /// All that is not available counts as used, also the reserves that grow with the metadata, so
    /// that the full ratios apply to the usage that operators see.
    pub fn judged_space(&self, ratios: &FullRatios) -> Space {
        let Space { total, mut available, .. } = self.space;
        let free_ppm = MILLION.saturating_sub(self.fullest_ppm);
        if ratios.state(MILLION, free_ppm) != 0 {
            let most = u128::from(total) * u128::from(free_ppm) / u128::from(MILLION);
            available = available.min(most as u64);
        }
        Space { total, used: total.saturating_sub(available), available }
    }

    /// Of an average write, us; 0 for none. What `ceph osd perf` shows.
    pub fn commit_latency_us(&self) -> u32 {
        let mean_ns = self.commits.sum_ns.checked_div(self.commits.count).unwrap_or(0);
        u32::try_from(mean_ns / 1000).unwrap_or(u32::MAX)
    }
}

/// What has been added to a running sum since it was `before`, or since it was reset after that.
pub fn since(sum: Average, before: Average) -> Average {
    if sum.count < before.count || sum.sum_ns < before.sum_ns {
        return sum;
    }
    Average { count: sum.count - before.count, sum_ns: sum.sum_ns - before.sum_ns }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn cores_add_up() {
        let space = Space { total: 10, used: 4, available: 6 };
        let one = CoreStats {
            space,
            fullest_ppm: 0,
            slow: SlowOps { count: 2, oldest: Duration::from_secs(31) },
            fallbacks: Fallbacks::PEERS,
            lost_metadata: 1,
            uncopied_bytes: 1 << 32,
            compressed: CompressedPools::default(),
            commits: Average { count: 3, sum_ns: 300_000 },
            done: OpsDone::default(),
        };
        let mut sum = CoreStats::default();
        assert_eq!(sum.commit_latency_us(), 0);
        sum.merge(&one);
        let other = SlowOps { count: 1, oldest: Duration::from_secs(40) };
        sum.merge(&CoreStats {
            slow: other,
            fallbacks: Fallbacks::NONE,
            lost_metadata: 2,
            uncopied_bytes: 2 << 32,
            commits: Average { count: 1, sum_ns: 500_000 },
            ..one
        });
        assert_eq!(sum.space, Space { total: 20, used: 8, available: 12 });
        assert_eq!(sum.slow, SlowOps { count: 3, oldest: Duration::from_secs(40) });
        assert_eq!(sum.commit_latency_us(), 200);
        assert_eq!(sum.fallbacks, Fallbacks::PEERS);
        assert_eq!(sum.lost_metadata, 3);
        assert_eq!(sum.uncopied_bytes, 3 << 32);
    }

    #[test]
    fn all_that_is_not_available_is_used() {
        let space = Space { total: 100, used: 60, available: 10 };
        let judged =
            CoreStats { space, ..CoreStats::default() }.judged_space(&FullRatios::default());
        assert_eq!(judged, Space { used: 90, ..space });
    }

    #[test]
    fn a_sum_that_was_reset_begins_anew() {
        let average = |count, sum_ns| Average { count, sum_ns };
        assert_eq!(since(average(5, 90), average(3, 60)), average(2, 30));
        assert_eq!(since(average(2, 50), average(3, 60)), average(2, 50));
    }
}
