//! Operations that involve an OSD other than the primary.
//!
//! In a pool with chain or splay replication, the tail serves reads and replies to writes. In an erasure-coded pool, a
//! position that has both the log and the data chunk serves reads. In any replicated pool, a caller may ask for the next
//! replica in turn (`BALANCE_READS`) or the nearest (`LOCALIZE_READS`), also for a snapshot. In a
//! stretched pool, a client with a location reads data from the nearest unless its caller balances.
//! A replica serves a read only if the primary would give the same reply. If it declines or is
//! late, the read is sent to the primary.
//!
//! No operation of a client overtakes its earlier write to the same object, and no write overtakes its earlier read: a
//! replica takes part only while nothing but plain reads of that object is in flight.

use super::location::Location;
use super::targets::Target;
use super::{Objecter, OpState, Tid};
use maps::{Mapping, OsdMap, PgPool};
use messenger::messages::op::{Op, OpCode};
use messenger::messages::osd_op::flag;
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::BLOCK_SIZE;
use types::{Instant, OsdId, SnapId};

/// The span of the stripes that OSDs encode. A wrong value only costs redirected reads.
const STRIPE_BYTES: u64 = 1 << 20;
/// A read goes to the primary if its replica has not replied after this long.
const PATIENCE: Duration = Duration::from_secs(1);
/// Such a replica gets no reads for this long. Few reads then wait for one that hangs, and overload repeats few.
const AVOIDED_FOR: Duration = Duration::from_secs(30);
/// The flags that let an OSD other than the primary serve a read.
const ANY_REPLICA: u32 = flag::BALANCE_READS | flag::LOCALIZE_READS;

/// What a client knows for its choice of replicas.
#[derive(Debug)]
pub(super) struct Replicas {
    /// An operation has been submitted that a replica may take part in.
    are_used: bool,
    stripe_bytes: u64,
    location: Location,
    /// The replicas that were late, and when they get reads again.
    avoided: BTreeMap<OsdId, Instant>,
    /// No read is late, and no avoidance ends, before this time. It is not moved when a read ends, so most reads set no timer.
    check_at: Instant,
}

impl Default for Replicas {
    fn default() -> Self {
        Self {
            are_used: false,
            stripe_bytes: STRIPE_BYTES,
            location: Location::default(),
            avoided: BTreeMap::new(),
            check_at: Instant::NEVER,
        }
    }
}

impl Replicas {
    /// When [`Objecter::recall_late_reads`] is due.
    pub fn next_deadline(&self) -> Instant {
        self.check_at
    }

    /// Whether reads of this PG stay in the client's room although no caller asks for that.
    fn stays_in_room(&self, target: &Target) -> bool {
        target.is_stretched && self.location.is_set()
    }

    /// The replica for a plain read, or `None` for the primary.
    fn choose(&mut self, map: &OsdMap, tid: Tid, op: &OpState) -> Option<Replica> {
        let pool = map.pool(op.spec.object.locator().pool)?;
        let target = op.target.as_ref()?;
        let mapping = &target.mapping;
        let is_avoided = |osd: &OsdId| self.avoided.contains_key(osd);
        if pool.is_replicated() && (op.flags & ANY_REPLICA != 0 || self.stays_in_room(target)) {
            let candidates = || mapping.acting_osds().filter(|osd| !is_avoided(osd));
            let osd = match op.flags & flag::BALANCE_READS {
                0 => self.location.nearest(map, mapping.primary()?, candidates()),
                _ => candidates().nth(tid.0.checked_rem(candidates().count() as u64)? as usize)?,
            };
            return (Some(osd) != mapping.primary()).then_some(Replica::Osd(osd));
        }
        if op.spec.snap != SnapId::HEAD {
            return None;
        }

        let replica = match target.has_data_first {
            true => Replica::Position(position_of(pool, &op.spec.ops, self.stripe_bytes)?),
            false => target.has_tail.then_some(Replica::Tail)?,
        };
        let is_usable = self.avoided.is_empty() || !is_avoided(&replica.osd(mapping)?);
        is_usable.then_some(replica)
    }
}

/// The replica that a read goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replica {
    /// The last replica of the acting set.
    Tail,
    /// This position of an erasure-coded PG.
    Position(usize),
    /// This OSD, while it is in the acting set.
    Osd(OsdId),
}

impl Replica {
    /// The OSD, or the primary if there is none.
    pub fn osd(self, mapping: &Mapping) -> Option<OsdId> {
        let replica = match self {
            Self::Tail => {
                mapping.acting_osds().filter(|osd| Some(*osd) != mapping.primary()).last()
            }
            Self::Position(at) => {
                let has_chunks = |osd: &&i32| mapping.up.get(at) == Some(osd);
                let osd = mapping.acting.get(at).filter(has_chunks);
                osd.filter(|osd| **osd != maps::OSD_NONE).map(|osd| OsdId(*osd as u32))
            }
            Self::Osd(chosen) => mapping.acting_osds().find(|osd| *osd == chosen),
        };
        replica.or(mapping.primary())
    }
}

/// The log position, other than the first, whose chunk has all that `ops` read if its stripe is a
/// whole one.
fn position_of(pool: &PgPool, ops: &[Op], stripe_bytes: u64) -> Option<usize> {
    let ([read], (k, m)) = (ops, pool.erasure_shape()?) else { return None };
    let extent = read.code.uses_extent().then(|| read.extent())?;
    let span = stripe_bytes.div_ceil(k as u64).next_multiple_of(BLOCK_SIZE as u64);
    let start = extent.offset % stripe_bytes;
    let chunk = start / span;
    let is_within = (1..=((chunk + 1) * span).min(stripe_bytes) - start).contains(&extent.length);
    (is_within && (1..=m as u64).contains(&chunk)).then_some(chunk as usize)
}

impl OpState {
    /// Whether a replica can serve it: it reads an object's data, or is any read whose caller has asked for a replica.
    fn is_plain_read(&self) -> bool {
        let Self { spec, flags, .. } = self;
        let reads_data = |code| matches!(code, OpCode::READ | OpCode::SPARSE_READ | OpCode::STAT);
        spec.snap != SnapId::DIR
            && flags & (flag::RWORDERED | flag::WRITE | flag::PGOP) == 0
            && !spec.ops.is_empty()
            && (spec.flags & ANY_REPLICA != 0 || spec.ops.iter().all(|op| reads_data(op.code)))
    }

    pub(super) fn set_replica(&mut self, replica: Option<(Replica, Instant)>) {
        self.replica = replica;
        self.flags &= !ANY_REPLICA;
        self.flags |= replica.map_or(0, |_| flag::BALANCE_READS);
    }
}

impl Objecter {
    /// For the simulator, whose OSDs encode small stripes.
    pub fn assume_stripe_bytes(&mut self, bytes: u64) {
        self.replicas.stripe_bytes = bytes;
    }

    /// Sets the client's place in the CRUSH map, such as `host=a rack=b`, to which localized reads stay close.
    pub fn set_crush_location(&mut self, text: &str) {
        self.replicas.location = Location::parse(text);
    }

    /// Decides whether a replica takes part in an operation that is not entered yet. Returns true if it has recalled earlier reads of the same
    /// object from replicas, which have to reach the primary first.
    pub(super) fn choose_replica(&mut self, now: Instant, tid: Tid, op: &mut OpState) -> bool {
        let has_tail = op.target.as_ref().is_some_and(|target| target.has_tail);
        let has_reader =
            |target: &Target| target.has_data_first || self.replicas.stays_in_room(target);
        let has_reader = op.target.as_deref().is_some_and(has_reader);
        self.replicas.are_used |= has_tail || has_reader || op.flags & ANY_REPLICA != 0;
        if !self.replicas.are_used {
            return false;
        }

        let mut earlier = self.ops.iter().filter(|(_, other)| other.spec.object == op.spec.object);
        if op.is_plain_read() {
            let is_free = earlier.all(|(_, other)| other.is_plain_read());
            let map = self.map.as_ref().filter(|_| is_free);
            let replica = map.and_then(|map| self.replicas.choose(map, tid, op));
            let late_at = now + PATIENCE;
            self.replicas.check_at =
                self.replicas.check_at.min(replica.map_or(Instant::NEVER, |_| late_at));
            op.set_replica(replica.map(|replica| (replica, late_at)));
            return false;
        }

        let mut earlier = earlier.peekable();
        let tail_replies = has_tail && op.flags & flag::WRITE != 0 && earlier.peek().is_none();
        let reads: Vec<Tid> =
            earlier.filter(|(_, other)| other.replica.is_some()).map(|(tid, _)| *tid).collect();
        op.set_replica(None);
        op.flags |= if tail_replies { flag::TAIL_REPLIES } else { 0 };
        for read in &reads {
            self.ops.get_mut(read).expect("just listed").set_replica(None);
            self.recall(*read);
        }
        !reads.is_empty()
    }

    /// Takes the reads that are late back from their replicas. Returns whether there are any, which have to be placed.
    pub(super) fn recall_late_reads(&mut self, now: Instant) -> bool {
        if now < self.replicas.check_at {
            return false;
        }
        let (avoided, mut late, mut next) =
            (&mut self.replicas.avoided, Vec::new(), Instant::NEVER);
        for (tid, op) in self.ops.iter_mut() {
            let Some((_, late_at)) = op.replica else { continue };
            if now < late_at {
                next = next.min(late_at);
                continue;
            }
            // A read that is at the primary already stays there.
            let osd = op.osd();
            if op.sent.is_none() || osd != op.primary() {
                op.set_replica(None);
                // A read that has only waited in this client says nothing about its replica.
                avoided.extend(
                    osd.filter(|_| op.waits_at.is_some()).map(|osd| (osd, now + AVOIDED_FOR)),
                );
                late.push(*tid);
            }
        }
        avoided.retain(|_, until| now < *until);
        self.replicas.check_at = avoided.values().copied().fold(next, Instant::min);
        late.iter().for_each(|tid| self.recall(*tid));
        !late.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_goes_to_the_log_position_whose_chunk_has_all_of_it() {
        const KIB: u64 = 1024;
        let mut pool = PgPool::new_replicated(3, 1, 0, Default::default(), Default::default());
        pool.make_erasure_coded(4, 2);
        for (offset, len, expected) in [
            (0, 4, None),
            (256, 4, Some(1)),
            (1024 + 512, 256, Some(2)),
            (508, 8, None),
            (256, 0, None),
            (768, 4, None),
        ] {
            let ops = [Op::read(offset * KIB, len * KIB)];
            assert_eq!(position_of(&pool, &ops, STRIPE_BYTES), expected, "{offset} {len}");
        }
    }
}
