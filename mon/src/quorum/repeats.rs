//! Paces the promises that OmniPaxos repeats in every round until it has a reply.
//!
//! A promise or its reply carries all the entries that a member is missing. They may take many rounds to arrive, and
//! each repeat would send them again.

use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;

const PAUSE_MIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Backoff {
    since: Instant,
    pause: Duration,
}

/// By the member at the other end.
#[derive(Debug, Default)]
pub struct Repeats(BTreeMap<u64, Backoff>);

impl Repeats {
    /// The next promise between this member and `member` is no repeat.
    pub fn forget(&mut self, member: u64) {
        self.0.remove(&member);
    }

    /// Whether a promise may pass. Each one that does doubles the pause.
    pub fn admit(&mut self, now: Instant, member: u64) -> bool {
        let pause = match self.0.get(&member) {
            Some(last) if now < last.since + last.pause => return false,
            Some(last) => 2 * last.pause,
            None => PAUSE_MIN,
        };
        self.0.insert(member, Backoff { since: now, pause });
        true
    }

    /// Begins the pause again, because entries are still travelling.
    pub fn postpone(&mut self, now: Instant, member: u64) {
        self.0.entry(member).and_modify(|last| last.since = now);
    }
}
