//! The fence: a primary refuses a write that was delayed while newer data was written. docs/design/0019-nvmeof.md
//!
//! A fenced write carries a token that this primary has issued. It runs only if no write after that token overlaps it.
//! [`RecentWrites`] holds what this decision needs. It exists from a PG's first fenced write to the end of the interval,
//! and is neither stored nor replicated, because a primary that cannot tell refuses, and its client submits again.

use messenger::messages::fence::{Fence, Token};
use messenger::messages::{Op, OpCode};
use std::collections::VecDeque;
use std::time::Duration;
use types::{Epoch, Instant, ReqId};

/// The number of writes that a PG remembers, which is as many as one client has in flight.
const WRITES_MAX: usize = 1024;
/// How long the range of a refused write is kept for its next submission. Without this, a client that overwrites a block
/// continuously would starve all others.
const PRECEDENCE: Duration = Duration::from_millis(50);

/// The bytes of an object that a request changes.
#[derive(Debug, Clone, Copy)]
pub struct Write {
    reqid: ReqId,
    /// The placement hash. Objects that share one only cause needless refusals.
    object: u32,
    start: u64,
    end: u64,
}

impl Write {
    /// The range is the one that `ops` ask for, also if they turn out to change nothing: a discard of an absent object
    /// supersedes an older write too.
    pub fn new(reqid: ReqId, object: u32, ops: &[Op]) -> Self {
        let hull = |(start, end): (u64, u64), (from, to)| (start.min(from), end.max(to));
        let (start, end) = ops.iter().filter_map(range_of).fold((u64::MAX, 0), hull);
        Self { reqid, object, start, end }
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.object == other.object && self.start < other.end && other.start < self.end
    }

    fn has_client_of(&self, other: &Self) -> bool {
        self.reqid.name == other.reqid.name
    }
}

fn range_of(op: &Op) -> Option<(u64, u64)> {
    let extent = op.extent();
    match op.code {
        OpCode::WRITE | OpCode::ZERO => {
            Some((extent.offset, extent.offset.saturating_add(extent.length)))
        }
        OpCode::TRUNCATE => Some((extent.offset, u64::MAX)),
        OpCode::SET_ALLOC_HINT | OpCode::CREATE => None,
        // A copy-up stores what the image has shown before.
        OpCode::CALL if op.input.starts_with(b"rbdsparse_copyup") => None,
        code => (code.is_write() || code == OpCode::CALL).then_some((0, u64::MAX)),
    }
}

#[derive(Debug)]
pub struct RecentWrites {
    /// The newest token. Its time never goes back, and rises with each write.
    current: Token,
    /// All writes after this time are in `writes`.
    complete_after: Instant,
    /// The recent writes, oldest first.
    writes: VecDeque<(Instant, Write)>,
    /// A refused write whose range is reserved for its next submission until this time.
    preferred: Option<(Instant, Write)>,
}

impl RecentWrites {
    /// `epoch` tells these tokens from those of other intervals, primaries and processes.
    pub fn new(now: Instant, epoch: Epoch, seed: u32) -> Self {
        let current = Token { epoch, seed, time: now };
        Self { current, complete_after: now, writes: VecDeque::new(), preferred: None }
    }

    /// A token that precedes all later writes.
    pub fn token(&mut self, now: Instant) -> Token {
        self.current.time = self.current.time.max(now);
        self.current
    }

    /// Whether `write` may run. An earlier copy of a resent request may still arrive, so a resend is refused only for
    /// reasons that last. Its client relies on a refused request never running.
    pub fn admits(&mut self, now: Instant, fence: Fence, write: Write, is_resend: bool) -> bool {
        let Token { epoch, seed, time } = fence.token;
        let is_known = (epoch, seed) == (self.current.epoch, self.current.seed)
            && (self.complete_after..=self.current.time).contains(&time);
        if !is_known || now >= time + fence.valid_for {
            return false;
        }
        self.preferred.take_if(|(until, _)| now >= *until);
        // A client's own earlier submissions are not newer data.
        let supersedes = |other: &Write| {
            other.overlaps(&write)
                && !(other.has_client_of(&write) && other.reqid.tid < write.reqid.tid)
        };
        let mut newer = self.writes.iter().rev().take_while(|(at, _)| *at > time);
        if newer.any(|(_, other)| supersedes(other)) {
            self.preferred.get_or_insert((now + PRECEDENCE, write));
            return false;
        }
        let goes_first = |other: Write| other.overlaps(&write) && !other.has_client_of(&write);
        is_resend || !self.preferred.is_some_and(|(_, other)| goes_first(other))
    }

    /// Records a write that enters the log, fenced or not.
    pub fn record(&mut self, now: Instant, write: Write) {
        self.current.time = now.max(self.current.time + Duration::from_nanos(1));
        if self.writes.len() == WRITES_MAX
            && let Some((at, _)) = self.writes.pop_front()
        {
            self.complete_after = at;
        }
        self.writes.push_back((self.current.time, write));
        self.preferred.take_if(|(_, other)| other.has_client_of(&write) && other.overlaps(&write));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::EntityName;

    const NOW: Instant = Instant(1000);

    fn write(client: u64, tid: u64, op: Op) -> Write {
        Write::new(ReqId { name: EntityName::client(client), tid, inc: 0 }, 7, &[op])
    }

    fn fence(token: Token) -> Fence {
        Fence { token, valid_for: Duration::from_secs(1) }
    }

    #[test]
    fn only_a_newer_write_to_the_same_bytes_refuses() {
        let ours = write(1, 5, Op::zero(512, 512));
        for (other, is_admitted) in [
            (write(2, 1, Op::zero(0, 512)), true),
            (write(2, 1, Op::zero(1024, 512)), true),
            (write(2, 1, Op::zero(1023, 1)), false),
            (write(2, 1, Op::truncate(1024)), true),
            (write(2, 1, Op::truncate(0)), false),
            (write(2, 1, Op::delete()), false),
            (write(2, 1, Op::call("rbd", "sparse_copyup", b"")), true),
            (write(2, 1, Op::call("rbd", "sparsify", b"")), false),
            (Write { object: 8, ..write(2, 1, Op::delete()) }, true),
            (write(1, 4, Op::delete()), true),
            (write(1, 5, Op::delete()), false),
            (write(1, 6, Op::delete()), false),
        ] {
            let mut recent = RecentWrites::new(NOW, Epoch(3), 0);
            let before = recent.token(NOW);
            recent.record(NOW, other);
            assert_eq!(recent.admits(NOW, fence(before), ours, false), is_admitted, "{other:?}");
            let after = recent.token(NOW);
            assert!(recent.admits(NOW, fence(after), ours, false), "{other:?}");
        }
    }

    #[test]
    fn a_token_that_is_foreign_expired_or_forgotten_is_refused() {
        let (mut recent, ours) = (RecentWrites::new(NOW, Epoch(3), 0), write(1, 1, Op::zero(0, 1)));
        let token = recent.token(NOW);
        let future = Token { time: Instant(NOW.0 + 1), ..token };
        for other in [Token { epoch: Epoch(2), ..token }, Token { seed: 1, ..token }, future] {
            assert!(!recent.admits(NOW, fence(other), ours, false), "{other:?}");
        }
        assert!(!recent.admits(NOW + Duration::from_secs(1), fence(token), ours, false));
        for _ in 0..=WRITES_MAX {
            assert!(recent.admits(NOW, fence(token), ours, false));
            recent.record(NOW, write(2, 1, Op::zero(1, 1)));
        }
        assert!(!recent.admits(NOW, fence(token), ours, false));
    }

    #[test]
    fn a_refused_write_goes_before_the_client_that_overtook_it() {
        let of = |client, tid| write(client, tid, Op::zero(0, 1));
        for comes_again in [true, false] {
            let mut recent = RecentWrites::new(NOW, Epoch(3), 0);
            let old = recent.token(NOW);
            recent.record(NOW, of(2, 1));
            assert!(!recent.admits(NOW, fence(old), of(1, 1), false));
            assert!(!recent.admits(NOW, fence(old), of(2, 2), false));
            assert!(recent.admits(NOW, fence(old), of(2, 2), true));
            let (mut now, token) = (NOW, recent.token(NOW));
            if comes_again {
                assert!(recent.admits(now, fence(token), of(1, 2), false));
                recent.record(now, of(1, 2));
            } else {
                now = now + PRECEDENCE;
            }
            let token = recent.token(now);
            assert!(recent.admits(now, fence(token), of(2, 3), false));
        }
    }
}
