//! A *target* is all that one epoch of the OSDMap says about the operations of one PG.
//!
//! CRUSH and a pool's options are too expensive to consult for each operation, so a target is derived once and shared
//! until the next map. Objects find theirs by their hash, which costs no more than a lookup by name would.

use super::sessions::Route;
use maps::quotas::NamespaceSet;
use maps::replication::Scheme;
use maps::{Mapping, OsdMap, PgPool, map_flags, pool_flags};
use messenger::messages::osd_op::flag;
use std::cell::Cell;
use std::rc::Rc;
use types::{Epoch, FixedMap, PgId, PoolId, ShardedPgId};

#[derive(Debug)]
pub(super) struct Target {
    /// The PG as requests name it: in an erasure-coded pool, with the position of its primary.
    pub pgid: ShardedPgId,
    pub mapping: Mapping,
    /// The PG by which an OSD chooses the store shard, and with it the core.
    pub shard_root: PgId,
    /// The pool has chain or splay replication.
    pub has_tail: bool,
    pub has_data_first: bool,
    /// The pool has replicas in two rooms.
    pub is_stretched: bool,
    /// The route of its last operation, if that stays the same while its connection is open.
    pub route: Cell<Option<Route>>,
    pool: PoolInterval,
    pauses_reads: bool,
    pauses_writes: bool,
    is_full: bool,
    full_namespaces: NamespaceSet,
}

/// A route is only a hint, and is replaced whole, so a panic cannot leave it broken.
impl std::panic::RefUnwindSafe for Target {}

/// The settings of a pool whose change makes its OSDs drop the operations that they hold.
#[derive(Debug, PartialEq, Eq)]
struct PoolInterval {
    pg_num: u32,
    size: u8,
    min_size: u8,
    force_resend: Epoch,
}

impl Target {
    fn new(map: &OsdMap, pool: &PgPool, pg: PgId) -> Self {
        let mapping = map.pg_to_up_acting(pg);
        let pgid = match mapping.acting.iter().position(|osd| *osd == mapping.acting_primary) {
            Some(position) if !pool.is_replicated() => ShardedPgId { pg, shard: position as i8 },
            _ => ShardedPgId::replicated(pg),
        };

        Self {
            pgid,
            mapping,
            shard_root: map.shard_root_of(pg),
            has_tail: Scheme::of(pool) != Scheme::PrimaryCopy,
            has_data_first: pool.has_data_first(),
            is_stretched: pool.stretch.is_some(),
            route: Cell::new(None),
            pool: PoolInterval {
                pg_num: pool.pg_num,
                size: pool.size,
                min_size: pool.min_size,
                force_resend: pool.last_force_op_resend,
            },
            pauses_reads: map.has_flag(map_flags::PAUSERD),
            pauses_writes: map.has_flag(map_flags::PAUSEWR),
            is_full: map.has_flag(map_flags::FULL) || pool.has_flag(pool_flags::FULL),
            full_namespaces: NamespaceSet::full_in(pool),
        }
    }

    pub fn pg(&self) -> PgId {
        self.pgid.pg
    }

    /// Whether an operation with these flags has to wait for a later map.
    pub fn pauses(&self, flags: u32) -> bool {
        let pauses_writes = self.pauses_writes || (self.is_full && heeds_full(flags));
        (flags & flag::READ != 0 && self.pauses_reads)
            || (flags & flag::WRITE != 0 && pauses_writes)
    }

    /// Whether it has to wait because its namespace has reached its quota.
    #[inline]
    pub fn awaits_quota(&self, flags: u32, namespace: &str) -> bool {
        self.full_namespaces.contains_name(namespace)
            && flags & flag::WRITE != 0
            && heeds_full(flags)
    }

    /// Whether the OSDs of an `earlier` target still hold what they were sent.
    pub fn continues(&self, earlier: &Target) -> bool {
        self.pg() == earlier.pg() && self.mapping == earlier.mapping && self.pool == earlier.pool
    }
}

fn heeds_full(flags: u32) -> bool {
    flags & (flag::FULL_TRY | flag::FULL_FORCE) == 0
}

/// The targets that operations have needed in one epoch: at most one for each PG.
#[derive(Debug, Default)]
pub(super) struct Targets {
    epoch: Epoch,
    by_pg: FixedMap<PgId, Rc<Target>>,
}

impl Targets {
    /// The target of the objects with this hash. Returns `None` if `map` has no such pool.
    pub fn find(&mut self, map: &OsdMap, id: PoolId, hash: u32) -> Option<Rc<Target>> {
        if self.epoch != map.epoch {
            self.epoch = map.epoch;
            self.by_pg.clear();
        }

        let pool = map.pool(id)?;
        let pg = PgId { pool: id, seed: pool.seed_of_hash(hash) };
        Some(self.by_pg.entry(pg).or_insert_with(|| Rc::new(Target::new(map, pool, pg))).clone())
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.by_pg.len()
    }
}
