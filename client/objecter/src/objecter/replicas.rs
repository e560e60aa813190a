//! Operations that involve an OSD other than the primary.
//!
//! In a pool with chain or splay replication, the tail serves reads and replies to writes. In an erasure-coded pool, a
//! position that has both the log and the data chunk serves reads. A replica serves a read only if the primary would give
//! the same reply, and otherwise the read is sent to the primary.
//!
//! No operation of a client overtakes its earlier write to the same object, and no write overtakes its earlier read: a
//! replica takes part only while nothing but plain reads of that object is in flight.

use super::{Objecter, OpSpec, OpState, Tid};
use maps::replication::Scheme;
use maps::{Mapping, PgPool};
use messenger::messages::op::OpCode;
use messenger::messages::osd_op::flag;
use types::node::BLOCK_SIZE;
use types::{OsdId, SnapId};

/// The span of the stripes that OSDs encode. A wrong value only costs redirected reads.
pub(super) const STRIPE_BYTES: u64 = 1 << 20;

/// The replica that a read goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replica {
    /// The last replica of the acting set.
    Tail,
    /// This position of an erasure-coded PG.
    Position(usize),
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
        };
        replica.or(mapping.primary())
    }
}

/// Whether a replica can serve `spec`, and its caller has not chosen otherwise.
fn is_plain_read(spec: &OpSpec) -> bool {
    let is_read = |code| matches!(code, OpCode::READ | OpCode::SPARSE_READ | OpCode::STAT);
    let is_ordinary = spec.snap == SnapId::HEAD
        && spec.flags & (flag::RWORDERED | flag::BALANCE_READS | flag::WRITE) == 0;
    is_ordinary && !spec.ops.is_empty() && spec.ops.iter().all(|op| is_read(op.code))
}

/// The log position, other than the first, whose chunk has all that `spec` reads if its stripe is a whole one.
fn position_of(pool: &PgPool, spec: &OpSpec, stripe_bytes: u64) -> Option<usize> {
    let ([read], (k, m)) = (&spec.ops[..], pool.erasure_shape()?) else { return None };
    let extent = read.code.uses_extent().then(|| read.extent())?;
    let span = stripe_bytes.div_ceil(k as u64).next_multiple_of(BLOCK_SIZE as u64);
    let start = extent.offset % stripe_bytes;
    let chunk = start / span;
    let is_within = (1..=((chunk + 1) * span).min(stripe_bytes) - start).contains(&extent.length);
    (is_within && (1..=m as u64).contains(&chunk)).then_some(chunk as usize)
}

impl OpState {
    fn is_on_object_of(&self, spec: &OpSpec) -> bool {
        self.spec.name == spec.name && self.spec.locator == spec.locator
    }

    pub(super) fn set_replica(&mut self, replica: Option<Replica>) {
        self.replica = replica;
        self.flags &= !flag::BALANCE_READS;
        self.flags |= replica.map_or(0, |_| flag::BALANCE_READS);
    }
}

impl Objecter {
    /// For the simulator, whose OSDs encode small stripes.
    pub fn assume_stripe_bytes(&mut self, bytes: u64) {
        self.stripe_bytes = bytes;
    }

    /// Decides whether a replica takes part in a new operation. Returns true if it has recalled earlier reads of the same
    /// object from replicas, which have to reach the primary first.
    pub(super) fn choose_replica(&mut self, tid: Tid) -> bool {
        let Some(op) = self.ops.get(&tid) else { return false };
        let pool = self.map.as_ref().and_then(|map| map.pool(op.spec.locator.pool));
        let has_tail = pool.is_some_and(|pool| Scheme::of(pool) != Scheme::PrimaryCopy);
        let is_data_first = pool.is_some_and(PgPool::has_data_first);
        self.uses_replicas |= has_tail || is_data_first;
        if !self.uses_replicas {
            return false;
        }
        let mut earlier =
            self.ops.iter().filter(|(id, other)| **id < tid && other.is_on_object_of(&op.spec));
        if is_plain_read(&op.spec) {
            let replica = match pool.filter(|_| is_data_first) {
                Some(pool) => position_of(pool, &op.spec, self.stripe_bytes).map(Replica::Position),
                None => has_tail.then_some(Replica::Tail),
            };
            let replica = replica.filter(|_| earlier.all(|(_, other)| is_plain_read(&other.spec)));
            self.ops.entry(tid).and_modify(|op| op.set_replica(replica));
            return false;
        }
        let mut earlier = earlier.peekable();
        let tail_replies = has_tail && op.flags & flag::WRITE != 0 && earlier.peek().is_none();
        let reads: Vec<Tid> =
            earlier.filter(|(_, other)| other.replica.is_some()).map(|(tid, _)| *tid).collect();
        if tail_replies {
            self.ops.entry(tid).and_modify(|op| op.flags |= flag::TAIL_REPLIES);
        }
        for read in &reads {
            self.ops.entry(*read).and_modify(|op| op.set_replica(None));
            self.recall(*read);
        }
        !reads.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::Op;
    use types::PoolId;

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
            let spec = OpSpec::new(PoolId(1), "", "o", vec![Op::read(offset * KIB, len * KIB)]);
            assert_eq!(position_of(&pool, &spec, STRIPE_BYTES), expected, "{offset} {len}");
        }
    }
}
