//! The secrets with which this monitor has sealed tickets that their holders still use.
//!
//! A secret normally outlives its tickets. It is dropped earlier when a new leader's clock is far ahead, or when the
//! lifetime of tickets changes. Ceph's clients do not replace a ticket that a service refuses, so the monitor has to
//! notice this and make them authenticate again.

use std::collections::BTreeMap;
use std::time::Duration;
use types::time::Now;
use types::{EntityKind, Instant, UTime};

#[derive(Debug, Clone, Default)]
pub struct IssuedTickets {
    /// The first reading of the clocks in this process, and the latest of the monotonic one.
    first: Option<Now>,
    now: Instant,
    /// By service and secret ID, the time at which all holders have renewed their tickets.
    in_use_until: BTreeMap<(EntityKind, u64), Instant>,
    are_void: bool,
}

impl IssuedTickets {
    pub fn set_time(&mut self, now: Now) {
        self.first.get_or_insert(now);
        self.now = now.mono;
    }

    /// The wall clock without the jumps that it has made in this process.
    pub fn steady_time(&self) -> Option<UTime> {
        self.first.map(|first| first.wall + self.now.since(first.mono))
    }

    pub fn on_issued(&mut self, service: EntityKind, secret: u64, validity: Duration) {
        // Ceph's clients renew a ticket after three quarters of its lifetime.
        let until = self.in_use_until.entry((service, secret)).or_default();
        *until = (*until).max(self.now + validity * 3 / 4);
    }

    /// Whether tickets in use have lost their secret. The result is one call late, so that handshakes that were in flight
    /// have become sessions.
    pub fn take_void(&mut self, is_kept: impl Fn(EntityKind, u64) -> bool) -> bool {
        self.in_use_until.retain(|_, until| self.now < *until);
        let count = self.in_use_until.len();
        self.in_use_until.retain(|(service, secret), _| is_kept(*service, *secret));
        std::mem::replace(&mut self.are_void, self.in_use_until.len() < count)
    }
}
