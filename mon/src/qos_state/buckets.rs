//! The token bucket of each limit, for the whole cluster.
//!
//! A core always gets what its first waiting request needs. If the bucket is short of that, it goes into debt, and the core
//! waits until the debt is paid. So cores are served in the order in which they ask. A new leader starts with full buckets.

use messenger::messages::qos::{Demand, Grant, Limit};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;

/// Each bucket that is not full, with its balance at some time.
#[derive(Debug, Default)]
pub struct Buckets(BTreeMap<Limit, (f64, Instant)>);

fn capacity(limit: &Limit) -> f64 {
    limit.rate as f64 * limit.burst_seconds as f64
}

fn balance_at(now: Instant, limit: &Limit, (balance, at): (f64, Instant)) -> f64 {
    (balance + limit.rate as f64 * now.since(at).as_secs_f64()).min(capacity(limit))
}

impl Buckets {
    pub fn grant(&mut self, now: Instant, Demand { limit, needed, wanted }: Demand) -> Grant {
        let bucket = self.0.entry(limit).or_insert((capacity(&limit), now));
        let balance = balance_at(now, &limit, *bucket);
        let tokens = needed.max(wanted.min(balance as u64));
        *bucket = (balance - tokens as f64, now);
        let seconds = (-bucket.0).max(0.0) / limit.rate as f64;
        Grant {
            limit,
            tokens,
            delay: Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX),
        }
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.0.retain(|limit, bucket| balance_at(now, limit, *bucket) < capacity(limit));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_goes_at_once_and_later_demands_wait_in_order() {
        let limit = Limit { rule: 1, counts_bytes: false, rate: 100, burst_seconds: 2 };
        let mut buckets = Buckets::default();
        let mut ask = |ms, needed, wanted| {
            let now = Instant::ZERO + Duration::from_millis(ms);
            let grant = buckets.grant(now, Demand { limit, needed, wanted });
            (grant.tokens, grant.delay.as_millis())
        };
        assert_eq!([ask(0, 1, 150), ask(0, 1, 150)], [(150, 0), (50, 0)]);
        assert_eq!([ask(0, 25, 150), ask(0, 25, 150)], [(25, 250), (25, 500)]);
        assert_eq!([ask(1000, 1, 150), ask(60_000, 1, 900)], [(50, 0), (200, 0)]);
        buckets.on_tick(Instant::ZERO + Duration::from_secs(62));
        assert!(buckets.0.is_empty());
    }
}
