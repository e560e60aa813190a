//! Clients first: the order and the rate of a core's background work. Start with [`Scheduler::next`].
//!
//! Clients' operations never wait here. Other work comes in bounded steps, each of a [`Class`], and shares the capacity
//! that [`crate::pace`] measures. The rule is mClock's (Gulati et al., 2010): a class whose reservation tag is due goes
//! first, and otherwise the one with the lowest weight tag. Without clients every step goes at once.

#[cfg(test)]
mod tests;

use crate::pace::Pace;
use std::collections::VecDeque;
use std::time::Duration;
use types::time::Now;
use types::{Instant, UTime};

/// A core has clients for this long after an operation.
const CLIENTS_STAY: Duration = Duration::from_millis(100);
/// Latencies are measured for this long after a step. Later work begins with a new measurement.
const MEASURED_FOR: Duration = Duration::from_secs(5);
/// Unused time that later steps make up for: timers ring late.
const SLACK: Duration = Duration::from_millis(2);
/// What a step costs beside its data, in bytes: messages and a transaction.
const STEP_BYTES: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Objects for a member that the log reaches.
    Recovery,
    /// Objects for a member that gets the whole PG.
    Backfill,
    Scrub,
    /// Objects of PGs that have left, and clones of removed snapshots.
    Removal,
}

/// What a class gets.
struct Share {
    /// Bytes a second, whatever clients feel.
    reservation: f64,
    /// Its part of the capacity, beside the other classes that have work.
    weight: f64,
    /// The latency of clients beside it, as a multiple of that without.
    limit: f64,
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

    fn share(self, class: Class) -> Share {
        let (reservation, limit) = match self {
            Self::HighClientOps => (4e6, 1.4),
            Self::Balanced => (8e6, 1.8),
            Self::HighRecoveryOps => (16e6, 2.5),
        };
        match class {
            Class::Recovery => Share { reservation, weight: 8.0, limit },
            Class::Backfill => Share { reservation: reservation / 2.0, weight: 4.0, limit },
            Class::Scrub => Share { reservation: 2e6, weight: 1.0, limit: 1.2 },
            Class::Removal => Share { reservation: 2e6, weight: 2.0, limit: 1.2 },
        }
    }
}

/// The steps of one class with their cost, and its tags.
#[derive(Debug)]
struct Line<T> {
    class: Class,
    steps: VecDeque<(T, u64)>,
    /// The reservation tag: when the class is owed its next step.
    owed_at: Instant,
    /// The weight tag: bytes that it has had, divided by its weight.
    served: f64,
}

#[derive(Debug)]
pub struct Scheduler<T> {
    pub profile: Profile,
    pace: Pace,
    lines: [Line<T>; 4],
    /// The weight tag of the last step that went by weight. A class that had no work goes on from here.
    served: f64,
    /// When the capacity allows the next step.
    free_at: Instant,
    paused_until: Instant,
    clients_until: Instant,
    measured_until: Instant,
}

impl<T> Default for Scheduler<T> {
    fn default() -> Self {
        let line =
            |class| Line { class, steps: VecDeque::new(), owed_at: Instant::ZERO, served: 0.0 };
        Self {
            profile: Profile::default(),
            pace: Pace::default(),
            lines: [Class::Recovery, Class::Backfill, Class::Scrub, Class::Removal].map(line),
            served: 0.0,
            free_at: Instant::ZERO,
            paused_until: Instant::ZERO,
            clients_until: Instant::ZERO,
            measured_until: Instant::ZERO,
        }
    }
}

impl<T> Scheduler<T> {
    pub fn on_client(&mut self, now: Instant) {
        self.clients_until = now + CLIENTS_STAY;
    }
    /// Until then background work has to come here.
    pub fn clients_until(&self) -> Instant {
        self.clients_until
    }
    /// Until then [`Self::on_answered`] is wanted.
    pub fn measured_until(&self) -> Instant {
        self.measured_until
    }

    /// A client's operation is answered.
    pub fn on_answered(&mut self, now: Now, received: Instant) {
        let latency = now.mono.since(received);
        self.pace
            .note(UTime::from_duration(now.wall.to_duration().saturating_sub(latency)), latency);
    }

    /// Puts a step in line that reads or writes about `bytes`.
    pub fn push(&mut self, now: Instant, class: Class, bytes: u64, step: T) {
        if now >= self.measured_until {
            self.pace = Pace::default();
        }
        self.measured_until = now + MEASURED_FOR;
        let line = &mut self.lines[class as usize];
        line.served = line.served.max(self.served);
        line.steps.push_back((step, bytes + STEP_BYTES));
    }

    fn waiting(&self) -> impl Iterator<Item = &Line<T>> {
        self.lines.iter().filter(|line| !line.steps.is_empty())
    }

    /// When [`Self::next`] may have a step.
    pub fn next_deadline(&self) -> Instant {
        let Some(owed_at) = self.waiting().map(|line| line.owed_at).min() else {
            return Instant::NEVER;
        };
        owed_at.min(self.free_at).max(self.paused_until).min(self.clients_until)
    }

    /// The step that begins now.
    pub fn next(&mut self, now: Now) -> Option<T> {
        if now.mono < self.next_deadline() {
            return None;
        }
        if now.mono >= self.clients_until {
            return self
                .lines
                .iter_mut()
                .find_map(|line| line.steps.pop_front())
                .map(|(step, _)| step);
        }
        if let Some(left) = self.pace.pause_left(now.wall) {
            self.paused_until = now.mono + left;
            return None;
        }
        let limit =
            self.waiting().map(|line| self.profile.share(line.class).limit).fold(1.0, f64::max);
        let lowest = self.waiting().min_by(|a, b| a.served.total_cmp(&b.served))?;
        let owed =
            self.waiting().filter(|line| line.owed_at <= now.mono).min_by_key(|line| line.owed_at);
        let class = owed.unwrap_or(lowest).class;
        self.served = lowest.served;

        let (share, line) = (self.profile.share(class), &mut self.lines[class as usize]);
        let (step, bytes) = line.steps.pop_front()?;
        let takes = |rate: f64| Duration::from_secs_f64(bytes as f64 / rate);
        line.owed_at = now.mono + takes(share.reservation);
        // What a reservation gives beyond the weight or the capacity is no debt.
        line.served = line.served.max(self.served + bytes as f64 / share.weight);
        let late = now.mono.since(self.free_at).min(SLACK);
        self.free_at = Instant((now.mono + takes(self.pace.capacity())).0 - late.as_nanos() as u64);
        self.pace.on_work(now.wall, bytes as f64, limit);
        Some(step)
    }
}
