//! [`Faults`]: the table that decides when a block or a value that cannot be read is lost.
//!
//! Reads, writes, pushes and repairs all ask it, and only it can make a [`Lost`]. Whatever reports
//! or stores a loss needs one.

use bytes::Bytes;
use messenger::messages::peer::Part;
use seastore::{Backoff, ReadError, checksum};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::bound::Bound;
use types::node::BLOCK_SIZE;
use types::{HObject, Instant};

/// How long the table remembers a part that nothing has tried.
const MEMORY: Duration = Duration::from_secs(60);

/// The most parts that are remembered as lost. Another one waits for its verdict each time.
const LOST_MAX: Bound = Bound { name: "osd.remembered_faults", value: 16_384, least: 1 };

/// The most rewritten blocks whose contents are kept.
const REWRITTEN_MAX: Bound = Bound { name: "osd.rewritten_blocks", value: 1024, least: 1 };

/// Wrong contents last once they have been read this often, which takes 3 s.
const MISREADS_MAX: u8 = 3;

/// The shortest pause between two tries.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// What another try may bring, from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outlook {
    /// Every copy has wrong contents, or none.
    Final,
    /// The same, but the loss would be stored, and a device may misread for a moment.
    MayBeMisread,
    /// A device has refused a read, or a copy is away.
    MayPass,
    /// A copy has not said yet what it has.
    Unanswered,
}

impl Outlook {
    /// `None` if the error does not concern a block or a value.
    pub fn of(error: &ReadError) -> Option<Self> {
        match error {
            ReadError::Corrupt(_) | ReadError::Undecodable(_) => Some(Self::Final),
            ReadError::Io { .. } => Some(Self::MayPass),
            _ => None,
        }
    }
}

/// A part that the local device has not delivered.
#[derive(Debug, Clone)]
pub struct Bad {
    pub part: Part,
    pub error: ReadError,
}

/// The proof that no copy delivers a part.
#[derive(Debug, Clone)]
pub struct Lost(Bad);

impl std::ops::Deref for Lost {
    type Target = Bad;

    fn deref(&self) -> &Bad {
        &self.0
    }
}

#[derive(Debug)]
pub enum Verdict {
    /// All copies are to be tried again at this time.
    Transient(Instant),
    Lasting(Lost),
}

#[derive(Debug)]
struct Fault {
    backoff: Backoff,
    /// It tells the block from a later one at the same offset.
    checksum: Option<u32>,
    tried_at: Instant,
}

#[derive(Debug)]
struct Rewritten {
    object: HObject,
    part: Part,
    data: Bytes,
    at: Instant,
}

#[derive(Debug, Default)]
pub struct Faults {
    faults: BTreeMap<(HObject, Part), Fault>,
    /// The oldest first.
    rewritten: VecDeque<Rewritten>,
}

impl Faults {
    /// Records that no copy has delivered `bad` now. Tries before their time do not count.
    pub fn judge(&mut self, now: Instant, object: &HObject, bad: Bad, outlook: Outlook) -> Verdict {
        if outlook == Outlook::Final {
            return Verdict::Lasting(Lost(bad));
        }

        let (key, checksum) = ((object.clone(), bad.part.clone()), bad.error.checksum());
        let known = self.faults.remove(&key).filter(|fault| fault.checksum == checksum);
        let mut backoff = known.map(|fault| fault.backoff).unwrap_or_default();
        if now >= backoff.due() && !backoff.is_lasting() {
            backoff.fail(Some(now));
        }

        let is_lost = match outlook {
            Outlook::Final | Outlook::MayBeMisread => backoff.failures() >= MISREADS_MAX,
            Outlook::MayPass => backoff.is_lasting(),
            Outlook::Unanswered => false,
        };
        if !is_lost || !LOST_MAX.is_reached_by(self.faults.len()) {
            self.faults.insert(key, Fault { backoff, checksum, tried_at: now });
        }
        match is_lost {
            true => Verdict::Lasting(Lost(bad)),
            false if backoff.is_lasting() => Verdict::Transient(now + PAUSE_MIN),
            false => Verdict::Transient(backoff.due()),
        }
    }

    /// Records that some copy has delivered a part.
    pub fn clear(&mut self, object: &HObject, part: &Part) {
        if !self.faults.is_empty() {
            self.faults.remove(&(object.clone(), part.clone()));
        }
    }

    /// Keeps the contents of a rewritten block, because its device may fail the next read too.
    pub fn note_rewritten(&mut self, now: Instant, object: &HObject, part: Part, data: &[u8]) {
        if REWRITTEN_MAX.is_reached_by(self.rewritten.len()) {
            self.rewritten.pop_front();
        }
        let (object, data) = (object.clone(), Bytes::copy_from_slice(data));
        self.rewritten.push_back(Rewritten { object, part, data, at: now });
    }

    /// The contents of a block that has been rewritten, if it still has their hash.
    pub fn rewritten(&self, object: &HObject, bad: &Bad) -> Option<Bytes> {
        let is_it = |block: &&Rewritten| block.part == bad.part && block.object == *object;
        let block = self.rewritten.iter().rfind(is_it)?;
        (bad.error.checksum() == Some(hash_of(&block.data))).then(|| block.data.clone())
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.faults.retain(|_, fault| now < fault.tried_at + MEMORY);
        self.rewritten.retain(|block| now < block.at + MEMORY);
    }
}

/// The checksum that the store gives to a block which begins with `data` and ends in zeros.
pub fn hash_of(data: &[u8]) -> u32 {
    let mut block = data.to_vec();
    block.resize(BLOCK_SIZE, 0);
    checksum::of(&block)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::node::IoError;

    fn bad(offset: u64, checksum: u32) -> Bad {
        let (object, checksum) = (HObject::min().into(), Some(checksum));
        let error = ReadError::Io { object, device_offset: 0, error: IoError::Os(5), checksum };
        Bad { part: Part::Block(offset), error }
    }

    fn is_lost(faults: &mut Faults, second: u64, bad: Bad, outlook: Outlook) -> bool {
        let now = Instant::ZERO + Duration::from_secs(second);
        faults.on_tick(now);
        matches!(faults.judge(now, &HObject::min(), bad, outlook), Verdict::Lasting(_))
    }

    #[test]
    fn an_error_lasts_after_15_seconds_however_many_readers_meet_it() {
        let faults = &mut Faults::default();
        let tries = (0..100).flat_map(|second| [second; 64]);
        assert_eq!(
            { tries }.find(|at| is_lost(faults, *at, bad(0, 7), Outlook::MayPass)),
            Some(15)
        );

        assert!(!is_lost(faults, 16, bad(0, 7), Outlook::Unanswered));
        assert!(is_lost(faults, 75, bad(0, 7), Outlook::MayPass));
        assert!(!is_lost(faults, 135, bad(0, 7), Outlook::MayPass), "it is forgotten");
        assert!(is_lost(faults, 135, bad(4096, 7), Outlook::Final));
    }

    #[test]
    fn wrong_contents_are_stored_as_lost_only_after_3_seconds() {
        let faults = &mut Faults::default();
        let lost_at = (0..9).find(|at| is_lost(faults, *at, bad(0, 7), Outlook::MayBeMisread));
        assert_eq!(lost_at, Some(3));
    }

    #[test]
    fn a_verdict_does_not_hold_for_the_next_block_at_that_offset() {
        let faults = &mut Faults::default();
        assert!((0..=15).any(|at| is_lost(faults, at, bad(0, 7), Outlook::MayPass)));
        assert!(!is_lost(faults, 16, bad(0, 8), Outlook::MayPass));
    }

    #[test]
    fn the_table_is_bounded_and_every_fault_gets_its_verdict() {
        let (mut faults, object) = (Faults::default(), HObject::min());
        let offsets = 0..LOST_MAX.get() as u64 + 10;
        for second in [0, 1, 3, 7, 15] {
            let now = Instant::ZERO + Duration::from_secs(second);
            for offset in offsets.clone() {
                let verdict = faults.judge(now, &object, bad(offset, 7), Outlook::MayPass);
                assert_eq!(matches!(verdict, Verdict::Lasting(_)), second == 15);
            }
        }
        assert_eq!(faults.faults.len(), LOST_MAX.get());

        for offset in offsets.clone() {
            faults.note_rewritten(Instant::ZERO, &object, Part::Block(offset), b"data");
        }
        let is_kept = |at: &u64| faults.rewritten(&object, &bad(*at, hash_of(b"data"))).is_some();
        assert_eq!(offsets.rev().take_while(is_kept).count(), REWRITTEN_MAX.get());
    }
}
