//! Reservations at the target: how many objects a shard accepts at a time for recovery and backfill.
//!
//! Each primary limits what it sends (`pushes.rs`), but a new OSD has hundreds of primaries. The first chunk of an
//! object has no data, and its sender goes on when it is acknowledged. So the acknowledgement waits until one of a
//! few reservations is free. No message is needed for that, and a reservation that is not used frees itself.

use crate::context::ChunkId;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{HObject, Instant, PgId};

/// Reservations, as a multiple of the objects that one primary's shard sends at a time.
pub const SENDERS: usize = 2;
/// A reservation is given to another object when no chunk has come for this long. A sender's reservation brings one sooner.
const SILENCE: Duration = Duration::from_secs(1);

/// An acknowledgement that waits for a reservation.
#[derive(Debug)]
pub struct Held {
    pub chunk: ChunkId,
    pub begun: bool,
    /// [`crate::pg::Pg::margin`] of its PG: the least comes first.
    pub margin: usize,
}

#[derive(Debug, Default)]
pub struct Reservations {
    /// With the time of the last chunk.
    taken: BTreeMap<(PgId, HObject), Instant>,
    /// In the order in which they came; at most one for each object that a primary is sending.
    line: Vec<Held>,
}

impl Reservations {
    /// Returns the acknowledgement if it may be sent now.
    pub fn pass(&mut self, now: Instant, ack: Held, is_last: bool) -> Option<Held> {
        let key = (ack.chunk.pg, ack.chunk.object.clone());
        let waits = self
            .line
            .iter()
            .position(|held| (held.chunk.pg, &held.chunk.object) == (key.0, &key.1));
        match (self.taken.get_mut(&key), waits) {
            _ if is_last => {
                self.taken.remove(&key);
                waits.map(|at| self.line.remove(at));
                return Some(ack);
            }
            (Some(heard_at), _) => {
                *heard_at = now;
                return Some(ack);
            }
            (None, Some(at)) => self.line[at] = ack,
            (None, None) => self.line.push(ack),
        }
        None
    }

    /// The next acknowledgement that gets one of `count` reservations.
    pub fn next(&mut self, now: Instant, count: usize) -> Option<Held> {
        self.taken.retain(|_, heard_at| now < *heard_at + SILENCE);
        if self.taken.len() >= count {
            return None;
        }
        let first = (0..self.line.len()).min_by_key(|at| self.line[*at].margin)?;
        let held = self.line.remove(first);
        self.taken.insert((held.chunk.pg, held.chunk.object.clone()), now);
        Some(held)
    }

    pub fn forget(&mut self, id: PgId) {
        self.taken.retain(|(pg, _), _| *pg != id);
        self.line.retain(|held| held.chunk.pg != id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{OsdId, PoolId};

    fn ack(seed: u32, margin: usize) -> Held {
        let pg = PgId { pool: PoolId(1), seed };
        Held {
            chunk: ChunkId { pg, from: OsdId(seed), object: HObject::min(), seq: 0 },
            begun: false,
            margin,
        }
    }

    #[test]
    fn reservations_go_first_to_pgs_with_the_fewest_copies_and_free_themselves() {
        let (mut reservations, now) = (Reservations::default(), Instant::ZERO);
        let given = |reservations: &mut Reservations, now| -> Vec<u32> {
            std::iter::from_fn(|| reservations.next(now, 2))
                .map(|held| held.chunk.pg.seed)
                .collect()
        };
        for (seed, margin) in [(1, 1), (2, 1), (3, 0), (4, 1), (2, 1)] {
            assert!(reservations.pass(now, ack(seed, margin), false).is_none());
        }
        assert_eq!(given(&mut reservations, now), [3, 1]);
        assert!(reservations.pass(now, ack(3, 0), false).is_some());
        assert!(given(&mut reservations, now).is_empty());
        assert!(reservations.pass(now, ack(3, 0), true).is_some());
        assert_eq!(given(&mut reservations, now), [2]);
        assert_eq!(given(&mut reservations, now + SILENCE), [4]);
    }
}
