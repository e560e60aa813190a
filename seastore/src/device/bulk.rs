//! Limits the device requests in flight for work that makes hundreds at once: scattered reads and rewrites in place.
//!
//! A device's queue takes only a few hundred requests, and the kernel may put a core to sleep until the others fit. The
//! core then serves no client, and verifies no data while the device reads. With a limit the two overlap, reads finish in
//! the order of their arrival, and other requests wait only for those in flight.

use crate::event::StoreEffect;
use std::collections::VecDeque;

/// This leaves a quarter of a queue of 256 requests to the journal and to small reads.
const IN_FLIGHT_MAX: usize = 192;
/// Waiting requests are submitted in groups of this size, which share one notification of the device.
const GROUP: usize = 48;

/// The bulk requests of one shard, in order.
#[derive(Default)]
pub(super) struct BulkQueue {
    waiting: VecDeque<StoreEffect>,
    in_flight: usize,
}

impl BulkQueue {
    pub fn push(&mut self, request: StoreEffect, out: &mut Vec<StoreEffect>) {
        if self.waiting.is_empty() && self.in_flight < IN_FLIGHT_MAX {
            self.in_flight += 1;
            out.push(request);
        } else {
            self.waiting.push_back(request);
        }
    }

    /// Records that the device has answered a bulk request, and submits the next ones.
    pub fn on_done(&mut self, out: &mut Vec<StoreEffect>) {
        self.in_flight -= 1;
        let free = IN_FLIGHT_MAX - self.in_flight;
        if free >= GROUP {
            let count = free.min(self.waiting.len());
            self.in_flight += count;
            out.extend(self.waiting.drain(..count));
        }
    }

    /// Drops the requests that have not been submitted, because a failed store must not write.
    pub fn clear(&mut self) {
        self.waiting.clear();
    }
}
