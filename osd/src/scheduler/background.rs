//! The limit of background work. Recovery, scrubs and removals come in bounded steps, and each [`Class`] is a tenant.
//!
//! The classes share one limit by their weights. Its rate is the capacity that [`super::pace`] measures, and at least the
//! sum of their reservations. Without clients there is no limit.

use super::fair_queue::FairQueue;
use super::pace::Pace;
use super::tenants::TenantId;
use std::time::Duration;
use types::time::Now;
use types::{Instant, UTime};

/// A core has clients for this long after a request.
pub(super) const CLIENTS_STAY: Duration = Duration::from_millis(100);
/// Latencies are measured for this long after a step. Later work begins with a new measurement.
const MEASURED_FOR: Duration = Duration::from_secs(5);
/// Unused time that later steps make up for, because timers expire late.
const SLACK: Duration = Duration::from_millis(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Objects for a replica that the log reaches.
    Recovery,
    /// Objects for a replica that gets the whole PG.
    Backfill,
    Scrub,
    /// Objects of PGs that have left, and clones of removed snapshots.
    Removal,
}

impl Class {
    const ALL: [Self; 4] = [Self::Recovery, Self::Backfill, Self::Scrub, Self::Removal];
    pub(super) const WEIGHTS: [u64; 4] = [8, 4, 1, 2];

    pub(super) fn tenant(self) -> TenantId {
        TenantId(self as u32)
    }

    pub(super) fn of(tenant: TenantId) -> Option<Self> {
        Self::ALL.get(tenant.0 as usize).copied()
    }
}

/// `osd_mclock_profile`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Profile {
    #[default]
    HighClientOps,
    Balanced,
    HighRecoveryOps,
}

impl Profile {
    pub fn named(name: &str) -> Self {
        match name {
            "high_recovery_ops" => Self::HighRecoveryOps,
            "balanced" => Self::Balanced,
            _ => Self::HighClientOps,
        }
    }

    /// The bytes per second that a class adds to the limit in any case.
    fn reservation(self, class: Class) -> f64 {
        let recovery = [4e6, 8e6, 16e6][self as usize];
        match class {
            Class::Recovery => recovery,
            Class::Backfill => recovery / 2.0,
            Class::Scrub | Class::Removal => 2e6,
        }
    }

    /// The latency of clients beside a class, as a multiple of that without.
    pub(super) fn slowdown(self, class: Class) -> f64 {
        match class {
            Class::Recovery | Class::Backfill => [1.4, 1.8, 2.5][self as usize],
            Class::Scrub | Class::Removal => 1.2,
        }
    }
}

#[derive(Debug, Default)]
pub struct Background {
    pub profile: Profile,
    /// The classes that have a step.
    pub queue: FairQueue,
    pace: Pace,
    /// When the rate allows the next step.
    free_at: Instant,
    paused_until: Instant,
    clients_until: Instant,
    measured_until: Instant,
}

impl Background {
    #[inline]
    pub fn on_client(&mut self, now: Instant) {
        self.clients_until = now + CLIENTS_STAY;
    }

    pub fn clients_until(&self) -> Instant {
        self.clients_until
    }

    /// A client's request that arrived at `received` has its reply.
    #[inline]
    pub fn on_replied(&mut self, now: Now, received: Instant) {
        if now.mono < self.measured_until {
            let latency = now.mono.since(received);
            let came = UTime::from_duration(now.wall.to_duration().saturating_sub(latency));
            self.pace.note(came, latency);
        }
    }

    /// A step has arrived.
    pub fn on_step(&mut self, now: Instant) {
        if now >= self.measured_until {
            self.pace = Pace::default();
        }
        self.measured_until = now + MEASURED_FOR;
    }

    #[inline]
    pub fn next_deadline(&self) -> Instant {
        match self.queue.is_empty() {
            true => Instant::NEVER,
            false => self.free_at.max(self.paused_until).min(self.clients_until),
        }
    }

    /// Removes the first class from the queue and returns it, if its step may begin now.
    pub fn next(&mut self, now: Now, cost_of: impl Fn(TenantId) -> u64) -> Option<TenantId> {
        if now.mono < self.next_deadline() {
            return None;
        }
        if now.mono >= self.clients_until {
            return self.queue.pop();
        }
        if let Some(left) = self.pace.pause_left(now.wall) {
            self.paused_until = now.mono + left;
            return None;
        }
        let classes = || self.queue.tenants().filter_map(Class::of);
        let slowdown = classes().map(|class| self.profile.slowdown(class)).fold(1.0, f64::max);
        let reserved: f64 = classes().map(|class| self.profile.reservation(class)).sum();
        let tenant = self.queue.pop()?;
        let bytes = cost_of(tenant) as f64;
        let takes = Duration::from_secs_f64(bytes / self.pace.capacity().max(reserved));
        let late = now.mono.since(self.free_at).min(SLACK);
        self.free_at = Instant((now.mono + takes).0 - late.as_nanos() as u64);
        self.pace.on_work(now.wall, bytes, slowdown);
        Some(tenant)
    }
}
