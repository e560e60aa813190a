//! Detects jumps of the leader's wall clock, so that stored deadlines keep their remaining time.
//!
//! Blocklist entries, mutes and rotating secrets end at a wall-clock time, because Ceph's formats store one. If those
//! times stood still while the clock jumped, a jump ahead would lift fences and void tickets that are in use, and a
//! jump back would keep tickets valid for too long. The leader therefore compares its wall clock with its monotonic
//! clock before it reads or sets a deadline, and moves all deadlines by the difference.
//!
//! A new leader, or one that has restarted, has no earlier reading of its own. It compares its clock with the time that
//! its predecessor stored in the last log entry.

use crate::kv::{self, KvMap};
use std::time::Duration;
use types::UTime;
use types::enc::{Encode, Reader, Result};
use types::node::KvChange;
use types::time::Now;

const KEY: &[u8] = b"clock/stamp";
/// A smaller difference is ignored, because the two clocks are not read at the same instant.
const JUMP_MIN: Duration = Duration::from_secs(2);
/// An idle leader stores its time this often while a blocklist entry or a mute is running.
const STAMP_INTERVAL: Duration = Duration::from_secs(60);
/// A new leader believes that this much time may have passed since the stored time. A fence can end this much early.
const HANDOVER_MAX: Duration = Duration::from_secs(120);

/// The wall clock reads `to` where `from` was expected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Jump {
    from: UTime,
    to: UTime,
    /// Whether the monotonic clock proves it. Otherwise a jump ahead may also be time in which no monitor was leading.
    pub is_measured: bool,
}

impl Jump {
    /// Moves a time from before the jump to the clock after it.
    pub fn moved(self, time: UTime) -> UTime {
        let (from, to) = (self.from.to_duration(), self.to.to_duration());
        UTime::default() + (time.to_duration() + to).saturating_sub(from)
    }

    /// Negative for a jump back.
    pub fn seconds(self) -> i64 {
        (self.to.to_duration().as_secs_f64() - self.from.to_duration().as_secs_f64()).round() as i64
    }
}

#[derive(Debug, Default)]
pub struct ClockJumps {
    /// The leader's time in the last log entry.
    stored: Option<UTime>,
    /// The readings of this monitor's clocks to which the deadlines refer: those of the committed state, of the entry in
    /// flight, and of the staged edits. They are separate so that a jump is found again if its entry is lost.
    committed: Option<Now>,
    proposed: Option<Now>,
    staged: Option<Now>,
    is_due: bool,
}

fn decode(value: &[u8]) -> Result<(String, UTime)> {
    let mut r = Reader::new(value);
    Ok((r.get()?, r.get()?))
}

impl ClockJumps {
    /// `leader` is the monitor that led last. If another one has stored the time, a release that stores none has led since.
    pub fn load(store: &KvMap, leader: &str) -> Result<Self> {
        let stamp = store.get(KEY).map(|value| decode(value)).transpose()?;
        let stored = stamp.filter(|(name, _)| name == leader).map(|(_, time)| time);
        Ok(Self { stored, ..Self::default() })
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if key == KEY {
            self.stored = value.map(decode).transpose()?.map(|(_, time)| time);
            self.committed = self.proposed.take().filter(|now| Some(now.wall) == self.stored);
        }
        Ok(())
    }

    /// Returns the jump since the last call, by which the caller must move all deadlines in the next log entry.
    pub fn review(&mut self, now: Now, has_deadlines: bool) -> Option<Jump> {
        let jump = match self.staged.replace(now).or(self.committed) {
            Some(last) => {
                let from = last.wall + now.mono.since(last.mono);
                let has_jumped = from.to_duration().abs_diff(now.wall.to_duration()) > JUMP_MIN;
                has_jumped.then_some(Jump { from, to: now.wall, is_measured: true })
            }
            None => self
                .stored
                .filter(|from| now.wall + JUMP_MIN < *from || *from + HANDOVER_MAX < now.wall)
                .map(|from| Jump { from, to: now.wall, is_measured: false }),
        };
        let is_old = self.committed.is_none_or(|last| now.mono.since(last.mono) >= STAMP_INTERVAL);
        self.is_due |= jump.is_some() || has_deadlines && is_old;
        jump
    }

    pub fn has_staged(&self) -> bool {
        self.is_due
    }

    /// Adds the time to a log entry that has all its other changes.
    pub fn stage(&mut self, leader: &str, out: &mut Vec<KvChange>) {
        let is_needed = std::mem::take(&mut self.is_due) || !out.is_empty();
        if let Some(now) = self.staged.take_if(|_| is_needed) {
            let mut value = leader.to_owned().to_vec();
            now.wall.encode(&mut value);
            out.push(kv::put("clock", "stamp", value));
            self.proposed = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Instant;

    fn at(mono: u64, sec: u32) -> Now {
        Now { mono: Instant::ZERO + Duration::from_secs(mono), wall: UTime { sec, nsec: 0 } }
    }

    fn commit(clock: &mut ClockJumps, store: &mut KvMap) {
        let mut changes = Vec::new();
        clock.stage("a", &mut changes);
        kv::apply(store, &changes);
        clock.apply(KEY, Some(&store[KEY])).unwrap();
    }

    #[test]
    fn a_jump_is_found_again_if_its_entry_is_lost() {
        let (mut clock, mut store) = (ClockJumps::default(), KvMap::new());
        assert_eq!(clock.review(at(0, 1000), true), None);
        commit(&mut clock, &mut store);
        assert_eq!(clock.review(at(10, 510), true).map(Jump::seconds), Some(-500));
        assert_eq!(clock.review(at(11, 511), true), None, "it is staged");
        clock.stage("a", &mut Vec::new());
        assert_eq!(clock.review(at(12, 512), true).map(Jump::seconds), Some(-500));
        commit(&mut clock, &mut store);
        assert_eq!(clock.review(at(13, 513), true), None);
        assert!(!clock.has_staged());
    }

    #[test]
    fn a_new_leader_compares_its_clock_with_its_predecessors() {
        let (mut clock, mut store) = (ClockJumps::default(), KvMap::new());
        clock.review(at(0, 1000), true);
        commit(&mut clock, &mut store);
        let jump = |last_leader, sec| {
            let mut clock = ClockJumps::load(&store, last_leader).unwrap();
            clock.review(at(0, sec), true).map(Jump::seconds)
        };
        assert_eq!([jump("a", 999), jump("a", 1100)], [None, None]);
        assert_eq!([jump("a", 990), jump("a", 2000)], [Some(-10), Some(1000)]);
        assert_eq!(jump("b", 2000), None, "mon.b has led without storing its time");
    }
}
