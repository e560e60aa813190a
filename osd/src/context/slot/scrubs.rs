//! [`Scrubs`]: what a PG remembers during and between its scrubs.

use crate::context::ScrubLevel;
use crate::context::task::Token;
use crate::findings::Findings;
use messenger::messages::internal::pg_state;
use messenger::messages::peer::Look;
use std::time::Duration;
use types::bound::counter_start;
use types::{Instant, OsdId, PgId};

/// The pause after a scrub that has failed or a repair that has not helped. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// A scrub that may begin.
#[derive(Debug, Clone, Copy)]
pub struct Choice {
    pub pg: PgId,
    pub level: ScrubLevel,
    /// It is not only due, so it ignores flags and hours, and is repeated until it ends.
    pub is_requested: bool,
}

/// How far the task of a PG's scrub has come.
#[derive(Debug, Clone, Copy)]
pub enum Phase {
    Chosen,
    /// The call with this token is answered when `osd` grants the reservation with this number.
    Reserving {
        osd: OsdId,
        number: u32,
        token: Token,
    },
    Scrubbing(Choice),
}

/// The scrubs of one PG.
#[derive(Debug, Default)]
pub struct Scrubs {
    pub requested: Option<ScrubLevel>,
    pause: Duration,
    pub paused_until: Instant,
    /// The errors for which the PG was last repaired, until a scrub finds another number.
    pub repaired_errors: Option<u64>,
    /// Of the requests and reservations so far. Only a reply to the last one counts.
    count: u64,
    pub phase: Option<Phase>,
    /// What the last scrub of this interval has found.
    pub findings: Option<Findings>,
    /// On a replica, the number of the request that is being scanned.
    pub scanning: Option<u32>,
    /// Blocks have got their hash, which only a checkpoint stores.
    pub has_rehashed: bool,
    /// The last request, if a write has overtaken its scan.
    pub overtaken: Option<Box<Look>>,
}

impl Scrubs {
    /// Requests a scrub. One scrub serves all requests, so it has the highest of their levels.
    pub fn request(&mut self, level: ScrubLevel) {
        self.requested = self.requested.max(Some(level));
    }

    /// The level of the scrub that is running.
    pub fn level(&self) -> Option<ScrubLevel> {
        if let Some(Phase::Scrubbing(choice)) = self.phase { Some(choice.level) } else { None }
    }

    /// The bits that it sets in the PG's state.
    pub fn state_bits(&self) -> u64 {
        match self.level() {
            Some(ScrubLevel::Light) => pg_state::SCRUBBING,
            Some(_) => pg_state::SCRUBBING | pg_state::DEEP_SCRUB,
            None => 0,
        }
    }

    pub fn findings(&self) -> Option<&Findings> {
        self.findings.as_ref()
    }

    /// The tasks of the PG are cancelled. Its slots expire by themselves.
    pub fn end_interval(&mut self, is_primary: bool) {
        if is_primary {
            self.interrupt();
        }
        (self.phase, self.findings, self.scanning, self.overtaken) = Default::default();
    }

    pub fn begin(&mut self, choice: Choice) {
        (self.phase, self.requested) = (Some(Phase::Scrubbing(choice)), None);
    }

    /// Ends the scrub without a result. One that was only due is still due.
    pub fn interrupt(&mut self) {
        if let Some(Phase::Scrubbing(Choice { level, is_requested: true, .. })) = self.phase.take()
        {
            self.request(level);
        }
    }

    pub fn next_number(&mut self) -> u32 {
        self.count += 1;
        (counter_start(u32::MAX.into()) + self.count) as u32
    }

    pub fn pause(&mut self, now: Instant) {
        self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.paused_until = now + self.pause;
    }

    pub fn forget_failures(&mut self) {
        (self.pause, self.paused_until, self.repaired_errors) = Default::default();
    }
}
