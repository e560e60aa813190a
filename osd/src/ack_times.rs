//! Which replicas a primary's writes wait for.
//!
//! A primary sends a write to all replicas at once, so their acknowledgements compare like with like under any load.
//! Each PG times one write now and then.

use crate::pg::interval::Mapping;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Instant, OsdId};

/// The shortest time between two timed writes of a PG, which keeps their cost negligible.
const SPACING: Duration = Duration::from_millis(100);

/// The sums over the timed writes of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AckTimes {
    pub own: Duration,
    /// What the same writes would have taken without this replica.
    pub others: Duration,
}

impl AckTimes {
    pub fn add(&mut self, other: Self) {
        self.own += other.own;
        self.others += other.others;
    }
}

pub type AckTimesByOsd = BTreeMap<OsdId, AckTimes>;

/// The write of a PG that is being timed.
#[derive(Debug, Default)]
pub struct TimedWrite {
    version: Option<u64>,
    sent_at: Instant,
    /// The members that have it durably, the fastest first.
    times: Vec<(OsdId, Duration)>,
}

impl TimedWrite {
    pub fn on_sent(&mut self, now: Instant, version: u64) {
        if self.version.is_none() && now >= self.sent_at + SPACING {
            (self.version, self.sent_at) = (Some(version), now);
        }
    }

    /// `osd`, which may be the primary, has all writes up to `version` durably.
    pub fn on_durable(
        &mut self,
        now: Instant,
        (osd, version): (OsdId, u64),
        mapping: &Mapping,
        sums: &mut AckTimesByOsd,
    ) {
        let is_covered = self.version.is_some_and(|timed| timed <= version);
        if !is_covered || !mapping.contains(osd) || self.times.iter().any(|(of, _)| *of == osd) {
            return;
        }
        self.times.push((osd, now.since(self.sent_at)));
        if self.times.len() < mapping.acting.len() {
            return;
        }
        let is_primary = |osd: OsdId| mapping.primary == Some(osd);
        for (replica, own) in self.times.iter().filter(|(osd, _)| !is_primary(*osd)) {
            let mut others = self.times.iter().filter(|(osd, _)| osd != replica);
            // The primary's own time has no network in it, so it counts only if there is nothing better. In a chain, a slow
            // replica delays all that follow it.
            let alike = others.clone().find(|(osd, _)| is_primary(*osd) == mapping.is_chain);
            let others = alike.or(others.next()).map_or(*own, |(_, time)| *time);
            sums.entry(*replica).or_default().add(AckTimes { own: *own, others });
        }
        self.version = None;
        self.times.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg::interval::Member;
    use types::Epoch;

    const MS: Duration = Duration::from_millis(1);

    /// Times one write that osd.0, the primary, and the replicas make durable after these milliseconds.
    fn compare(times: &[u32], is_chain: bool) -> Vec<(u128, u128)> {
        let member = |osd| Member { osd: OsdId(osd), up_from: Epoch(1) };
        let acting = (0..times.len() as u32).map(member).collect();
        let mapping = Mapping { acting, primary: Some(OsdId(0)), is_chain, ..Mapping::default() };
        let (mut write, mut sums) = (TimedWrite::default(), AckTimesByOsd::new());
        let start = Instant::ZERO + SPACING;
        write.on_sent(start, 7);
        write.on_sent(start + MS, 8);
        write.on_durable(start, (OsdId(1), 6), &mapping, &mut sums);
        write.on_durable(start, (OsdId(9), 7), &mapping, &mut sums);
        let mut order: Vec<(u32, u32)> = times.iter().copied().zip(0..).collect();
        order.sort_unstable();
        for (ms, osd) in order {
            write.on_durable(start + MS * ms, (OsdId(osd), 8), &mapping, &mut sums);
        }
        sums.values().map(|sum| (sum.own.as_millis(), sum.others.as_millis())).collect()
    }

    #[test]
    fn a_replica_is_compared_with_the_member_that_is_most_like_it() {
        assert_eq!(compare(&[1, 3, 40], false), [(3, 40), (40, 3)]);
        assert_eq!(compare(&[1, 40], false), [(40, 1)]);
        assert_eq!(compare(&[1, 40, 42], true), [(40, 1), (42, 1)]);
    }
}
