//! Latency targets. While one is missed, a *ceiling* bounds what all other tenants have in flight, as in Linux's io.latency.
//!
//! The ceiling falls quickly in a round with late requests, and rises slowly in one without. It settles where about one
//! round in twenty is late. A target that is missed even at a ceiling of one request is set aside for a while.

use super::demand::BATCH;
use super::window::{OPEN, Round};
use messenger::messages::qos::is_missed;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;

const FALL: f64 = 0.7;
const RISE: f64 = 1.02;
/// A ceiling above this is lifted. It has not been needed for some hundred rounds.
const CEILING_MAX: f64 = 4096.0;
/// A ceiling of one request is a trial of the targets. Requests count for it after this time, in which other cores lower their ceilings too.
const TRIAL_SETTLES: Duration = Duration::from_millis(300);
/// A target that is missed by this many requests in the trial is set aside, for the time below.
const TRIAL_LATE: u64 = 8;
const SET_ASIDE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    count: u64,
    late: u64,
}

/// The requests of all tenants that have one value as their target.
#[derive(Debug, Default)]
struct Target {
    round: Tally,
    trial: Tally,
    aside_until: Instant,
}

#[derive(Debug, Clone, Copy)]
struct Ceiling {
    size: f64,
    /// The target that was missed last. Tenants with this one or a stricter one are not held back.
    target: Duration,
    trial_began: Instant,
}

#[derive(Debug, Default)]
pub struct Targets {
    targets: BTreeMap<Duration, Target>,
    ceiling: Option<Ceiling>,
}

impl Targets {
    /// Counts a request of a tenant that its target protects.
    pub fn note(&mut self, target: Duration, is_late: bool) {
        let round = &mut self.targets.entry(target).or_default().round;
        round.count += 1;
        round.late += u64::from(is_late);
    }

    /// Whether a tenant with this target passes the window.
    pub fn exempts(&self, now: Instant, target: Duration) -> bool {
        self.ceiling.is_some_and(|ceiling| target <= ceiling.target)
            && self.targets.get(&target).is_none_or(|target| target.aside_until <= now)
    }

    /// Returns the ceiling for the next round. `is_active` says whether an active tenant is protected by a target.
    pub fn on_round(
        &mut self,
        now: Instant,
        round: &Round,
        is_active: impl Fn(Duration) -> bool,
    ) -> f64 {
        self.targets.retain(|value, target| now < target.aside_until || is_active(*value));
        let trial = self.ceiling.filter(|ceiling| ceiling.size < 2.0).map(|c| c.trial_began);
        let counts = trial.is_some_and(|began| now >= began + TRIAL_SETTLES);
        let (mut missed, mut is_sampled) = (None, false);
        for (value, target) in &mut self.targets {
            let Tally { count, late } = std::mem::take(&mut target.round);
            target.trial = match counts && target.aside_until <= now {
                true => Tally { count: target.trial.count + count, late: target.trial.late + late },
                false => Tally::default(),
            };
            if is_missed(target.trial.late.saturating_sub(TRIAL_LATE), target.trial.count) {
                target.aside_until = now + SET_ASIDE;
            }
            if count > 0 && target.aside_until <= now {
                // Late requests count twice here, so that the ceiling settles well within the target.
                missed = missed.or(is_missed(2 * late, count).then_some(*value));
                is_sampled = true;
            }
        }
        let mut size = self.ceiling.map_or(OPEN, |ceiling| ceiling.size);
        match missed {
            Some(_) => size = (FALL * size.min(round.load().max(BATCH))).max(1.0),
            None if is_sampled => size *= RISE,
            None => {}
        }
        let trial_began = trial.unwrap_or(now);
        let target = missed.or(self.ceiling.map(|ceiling| ceiling.target));
        let is_needed = |value: &Duration| {
            size <= CEILING_MAX && self.targets.get(value).is_some_and(|t| t.aside_until <= now)
        };
        self.ceiling = target.filter(is_needed).map(|target| Ceiling { size, target, trial_began });
        self.ceiling.map_or(OPEN, |ceiling| ceiling.size)
    }
}
