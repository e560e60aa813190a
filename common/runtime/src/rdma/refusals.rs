//! The recent reasons for which this end has turned connections away from RDMA.
//!
//! Such a peer returns over TCP, where it looks like any of Ceph's clients. So a reason counts for a fixed time.

use std::time::Duration;
use types::node::Fallbacks;
use types::time::Instant;

/// Longer than the interval at which OSDs test their peers, so that a lasting cause is reported without gaps.
const REMEMBERED: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Copy, Default)]
pub struct Refusals {
    reasons: Fallbacks,
    latest: Option<Instant>,
}

impl Refusals {
    /// Records a refusal, and returns whether its reason is new.
    pub fn note(&mut self, reason: Fallbacks, now: Instant) -> bool {
        let known = self.at(now);
        *self = Self { reasons: known.with(reason), latest: Some(now) };
        !known.contains(reason)
    }

    pub fn at(&self, now: Instant) -> Fallbacks {
        let is_recent = self.latest.is_some_and(|latest| now < latest + REMEMBERED);
        if is_recent { self.reasons } else { Fallbacks::NONE }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_new_once_and_expires() {
        let (mut refusals, now) = (Refusals::default(), Instant::ZERO);
        assert!(refusals.note(Fallbacks::OTHER_CARD, now));
        assert!(!refusals.note(Fallbacks::OTHER_CARD, now));
        assert_eq!(refusals.at(now + REMEMBERED / 2), Fallbacks::OTHER_CARD);
        assert_eq!(refusals.at(now + REMEMBERED), Fallbacks::NONE);
    }
}
