//! The RDMA counters of the whole process, which the metrics `kermes_rdma_*` report. Tests find leaks with them.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A counter of the process, which may also decrease. The data path adds to a [`Share`] of it.
pub struct Gauge(Mutex<Parts>);

struct Parts {
    /// What was added directly, or by shares that have ended.
    base: i64,
    shares: Vec<Arc<Line>>,
}

/// A number in a cache line of its own.
#[derive(Default)]
#[repr(align(128))]
struct Line(AtomicI64);

/// The part of a gauge that only one core writes.
pub(super) struct Share {
    gauge: &'static Gauge,
    line: Arc<Line>,
}

impl Gauge {
    const fn new() -> Self {
        Self(Mutex::new(Parts { base: 0, shares: Vec::new() }))
    }

    fn parts(&self) -> MutexGuard<'_, Parts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, by: i64) {
        self.parts().base += by;
    }

    pub(super) fn share(&'static self) -> Share {
        let line = Arc::<Line>::default();
        self.parts().shares.push(line.clone());
        Share { gauge: self, line }
    }

    pub fn get(&self) -> i64 {
        let parts = self.parts();
        parts.base + parts.shares.iter().map(|line| line.0.load(Ordering::Relaxed)).sum::<i64>()
    }
}

impl Share {
    pub fn add(&mut self, by: usize) {
        let count = &self.line.0;
        count.store(count.load(Ordering::Relaxed) + by as i64, Ordering::Relaxed);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut parts = self.gauge.parts();
        parts.base += self.line.0.load(Ordering::Relaxed);
        parts.shares.retain(|line| !Arc::ptr_eq(line, &self.line));
    }
}

pub static QUEUE_PAIRS: Gauge = Gauge::new();
pub static REGISTERED_BYTES: Gauge = Gauge::new();
/// The connections that were made over RDMA, and those that fell back to TCP.
pub static CONNECTIONS: Gauge = Gauge::new();
pub static FALLBACKS: Gauge = Gauge::new();
/// The connections that were closed because a message was truncated, duplicated or corrupt.
pub static MALFORMED: Gauge = Gauge::new();
/// The bytes that the device has read directly into a node's buffers, and those that were copied there.
pub static DIRECT_BYTES: Gauge = Gauge::new();
pub static COPIED_BYTES: Gauge = Gauge::new();
/// The bytes that were offered to peers in place, and those that were copied to be offered.
pub static OFFERED_DIRECT_BYTES: Gauge = Gauge::new();
pub static OFFERED_COPIED_BYTES: Gauge = Gauge::new();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gauge_keeps_the_counts_of_shares_that_have_ended() {
        static GAUGE: Gauge = Gauge::new();
        let (mut first, mut second) = (GAUGE.share(), GAUGE.share());
        first.add(1);
        second.add(2);
        drop(first);
        assert_eq!((GAUGE.get(), GAUGE.parts().shares.len()), (3, 1));
    }
}
