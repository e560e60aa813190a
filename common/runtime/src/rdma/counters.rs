//! The RDMA counters of the whole process, which the metrics `kermes_rdma_*` report. Tests find leaks with them.

use std::sync::atomic::{AtomicI64, Ordering};

/// A counter that all cores share. It may also decrease.
pub struct Gauge(AtomicI64);

impl Gauge {
    const fn new() -> Self {
        Self(AtomicI64::new(0))
    }
    pub(super) fn add(&self, by: i64) {
        self.0.fetch_add(by, Ordering::Relaxed);
    }
    pub fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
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
