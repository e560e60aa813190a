//! The slot of a PG: its state machine, and the state that several parts of a shard need of that PG.
//!
//! `effects.rs` performs the state machine's effects, `acks.rs` sends a replica's acknowledgements, `ack_times.rs`
//! compares them at the primary, and `index.rs` adds to the clone index.

mod acks;
mod blocked;
mod effects;
mod index;
pub mod scrubs;
pub mod transfers;

use crate::client_op::{ClientOp, Locked, Origin};
use crate::inventory::Inventory;
use crate::inventory::namespaces::Table;
use crate::ops::usage::Usage;
use crate::pg::fence::RecentWrites;
use crate::pg::queue::{ObjectLock, ObjectQueues};
use crate::pg::scrub_record::{RECORD_KEY, Record};
use crate::pg::{Pg, PgState, meta_object};
use crate::space::ROOM_CAP;
pub use blocked::Blocked;
use bytes::Bytes;
use maps::OsdMap;
use maps::pool::split_bits;
use maps::snaps::SnapSet;
use messenger::messages::internal::pg_state::{ACTIVE, CLEAN};
use messenger::messages::peer::{Needed, Redundant, SpaceReport};
use scrubs::Scrubs;
use seastore::{ObjectName, TxnOp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use transfers::{ChunkNumbers, Orders, Transfers};
use types::{Encode, HObject, OsdId, UTime};

/// A backfill or recovery target gets a write's data only if this many bytes stay free above its reserve.
const TARGET_FREE_BYTES_MIN: u64 = 4 << 20;

/// Dereferences to the [`Pg`].
#[derive(Debug)]
pub struct PgSlot {
    pg: Pg,
    /// The object that holds the PG's info and log.
    meta: ObjectName,
    pub inventory: Inventory,
    pub scrubs: Scrubs,
    record: Record,
    counters: Counters,
    /// The value of `counters.reads` that the monitor has, or `None` if other statistics have changed.
    reads_reported: Option<u64>,
    state_since: UTime,
    /// The bits of the PG's state that `ceph pg force-recovery` and `force-backfill` set, until it is clean.
    forced: u64,
    /// Its pushes are queued behind those of other PGs, and none is in flight.
    is_queued: bool,
    chunk_numbers: ChunkNumbers,
    interval: IntervalState,
}

/// The part of a slot that holds for one interval.
#[derive(Debug, Default)]
struct IntervalState {
    queues: ObjectQueues<Box<ClientOp>>,
    blocked: Blocked,
    /// Reads that wait for the lease. A listing has no lock.
    no_lease: VecDeque<(Box<ClientOp>, Option<ObjectLock>)>,
    /// Writes that wait for recovery targets.
    degraded: VecDeque<Locked>,
    transfers: Transfers,
    orders: Orders,
    /// Objects whose old contents are gone and whose new contents are not complete.
    replaced: BTreeSet<HObject>,
    /// On the primary, once the PG has had a fenced write.
    recent_writes: Option<Box<RecentWrites>>,
    /// On the primary, the last space report of each replica.
    space: BTreeMap<OsdId, SpaceReport>,
    /// On a replica, its own last report.
    reported: Option<SpaceReport>,
    /// The last chunk that arrived was refused for lack of space.
    refuses_transfers: bool,
    refusal_logged: bool,
    list_failure_logged: bool,
    /// This copy is damaged or was, and has therefore called itself incomplete to its primary.
    has_declined_recovery: bool,
    chores: Chores,
    timed_write: crate::ack_times::TimedWrite,
}

/// The background tasks that a PG has in one interval, and how far trimming has come.
#[derive(Debug, Default)]
pub struct Chores {
    pub is_auditing: bool,
    /// A task removes stale keys from the clone index.
    pub is_pruning: bool,
    pub is_trimming: bool,
    /// The removed snapshots that the current pass of the trimmer will have purged.
    pub trimming: SnapSet,
    /// The removed snapshots of which the PG has no clone left. Peering may bring clones back, so this holds for one interval.
    pub purged: SnapSet,
}

/// What a primary has done since the PG was loaded.
#[derive(Debug, Default)]
pub struct Counters {
    pub reads: u64,

    pub read_bytes: u64,
    pub writes: u64,
    pub write_bytes: u64,
    pub objects_recovered: u64,
    pub bytes_recovered: u64,
}

impl std::ops::Deref for PgSlot {
    type Target = Pg;

    fn deref(&self) -> &Pg {
        &self.pg
    }
}

impl std::ops::DerefMut for PgSlot {
    fn deref_mut(&mut self) -> &mut Pg {
        &mut self.pg
    }
}

impl PgSlot {
    pub fn new(pg: Pg, record: Record, wall: UTime) -> Self {
        Self {
            meta: Rc::new(meta_object(pg.id())),
            pg,
            inventory: Inventory::default(),
            scrubs: Scrubs::default(),
            record,
            counters: Counters::default(),
            reads_reported: None,
            state_since: wall,
            forced: 0,
            is_queued: false,
            chunk_numbers: ChunkNumbers::default(),
            interval: IntervalState::default(),
        }
    }

    pub fn into_pg(self) -> Pg {
        self.pg
    }
    pub fn meta(&self) -> &ObjectName {
        &self.meta
    }

    /// Forgets what holds for one interval only. Returns the origins of the requests that waited here.
    pub fn end_interval(&mut self) -> Vec<Origin> {
        self.inventory.forget();
        self.scrubs.end_interval(self.pg.is_primary());
        let IntervalState { mut queues, mut blocked, no_lease, degraded, .. } =
            std::mem::take(&mut self.interval);
        let waiting = (queues.drain().into_iter().chain(blocked.take()))
            .chain(no_lease.into_iter().map(|(op, _)| op))
            .chain(degraded.into_iter().map(|locked| locked.op));
        waiting.map(|op| op.origin).chain(blocked.take_shed()).collect()
    }

    /// Returns true for the first failure to list the PG in this interval, which is the one to log.
    pub fn note_list_failure(&mut self) -> bool {
        !std::mem::replace(&mut self.interval.list_failure_logged, true)
    }

    pub fn chores(&self) -> &Chores {
        &self.interval.chores
    }
    pub fn chores_mut(&mut self) -> &mut Chores {
        &mut self.interval.chores
    }

    pub fn recent_writes(&mut self) -> &mut Option<Box<RecentWrites>> {
        &mut self.interval.recent_writes
    }

    pub fn transfers(&self) -> &Transfers {
        &self.interval.transfers
    }
    pub fn transfers_mut(&mut self) -> &mut Transfers {
        &mut self.interval.transfers
    }
    pub fn chunk_numbers(&mut self) -> &mut ChunkNumbers {
        &mut self.chunk_numbers
    }
    pub fn orders(&mut self) -> &mut Orders {
        &mut self.interval.orders
    }

    /// Whether a push to `osd` replaces a bad copy in the acting set.
    pub fn is_repair(&self, osd: OsdId) -> bool {
        self.is_replica() || self.is_active() && self.mapping().contains(osd)
    }

    /// The objects that a push has begun to replace, and that cannot be read until it ends.
    pub fn replaced(&self) -> &BTreeSet<HObject> {
        &self.interval.replaced
    }
    pub fn begin_replacing(&mut self, object: HObject) {
        self.interval.replaced.insert(object);
    }
    pub fn end_replacing(&mut self, object: &HObject) {
        self.interval.replaced.remove(object);
        self.pg.local.end_object(object);
    }
}

/// Waiting requests.
impl PgSlot {
    pub fn is_locked(&self, hash: u32) -> bool {
        self.interval.queues.is_locked(hash)
    }
    pub fn queues(&mut self) -> &mut ObjectQueues<Box<ClientOp>> {
        &mut self.interval.queues
    }

    pub fn blocked(&self) -> &Blocked {
        &self.interval.blocked
    }
    pub fn blocked_mut(&mut self) -> &mut Blocked {
        &mut self.interval.blocked
    }

    /// Keeps a read or a listing until the lease is extended.
    pub fn await_lease(&mut self, op: Box<ClientOp>, lock: Option<ObjectLock>) {
        self.interval.no_lease.push_back((op, lock));
    }
    pub fn take_lease_waiters(&mut self) -> VecDeque<(Box<ClientOp>, Option<ObjectLock>)> {
        std::mem::take(&mut self.interval.no_lease)
    }

    /// Keeps a write until recovery targets have received more.
    pub fn await_recovery(&mut self, write: Locked) {
        self.interval.degraded.push_back(write);
        self.mark_changed();
    }
    /// Removes the writes that wait for recovery targets: those of one placement hash, or all.
    pub fn take_degraded(&mut self, hash: Option<u32>) -> VecDeque<Locked> {
        let all = std::mem::take(&mut self.interval.degraded).into_iter();
        let (due, others) = all.partition(|write| hash.is_none_or(|hash| hash == write.op.hash));
        self.interval.degraded = others;
        due
    }

    /// All requests that wait here, each with the reason in Ceph's words.
    pub fn waiting(&self) -> impl Iterator<Item = (&ClientOp, &'static str)> {
        let reason =
            if self.serves() { "waiting for missing object" } else { "waiting for active" };
        (self.blocked().iter().map(move |op| (op, reason)))
            .chain(self.interval.no_lease.iter().map(|(op, _)| (&**op, "waiting for readable")))
            .chain(
                self.interval
                    .degraded
                    .iter()
                    .map(|write| (&*write.op, "waiting for degraded object")),
            )
            .chain(self.interval.queues.iter().map(|op| (&**op, "waiting for rw locks")))
    }
}

/// Statistics.
impl PgSlot {
    /// The hash bits that the PG fixes.
    pub fn bits(&self) -> u8 {
        split_bits(self.id().seed, self.mapping().pg_num) as u8
    }
    /// The usage that the last log entry records, unless the PG has been split since.
    pub fn logged_usage(&self) -> Option<Usage> {
        let totals = self.log().get(self.log().head().version)?.totals()?;
        (totals.bits == self.bits()).then(|| Usage::from_totals(&totals))
    }
    /// The usage, if it is known without reading objects.
    pub fn known_usage(&self) -> Option<Usage> {
        self.inventory.exact().or_else(|| self.logged_usage().filter(|_| !self.is_active()))
    }
    /// The PG has become active, so its objects are as its log says.
    pub fn adopt_logged_usage(&mut self) {
        let logged = self.logged_usage();
        self.inventory.start_from(logged);
        let (table, checkpoint) = self.logged_namespaces().unzip();
        if let Some(namespaces) = &mut self.inventory.namespaces {
            namespaces.start_from(table, checkpoint);
        }
    }
    /// In a pool with quotas, [`Table::of_log`].
    pub fn logged_namespaces(&self) -> Option<(Table, u64)> {
        self.inventory.namespaces.as_ref().and_then(|_| Table::of_log(self.log(), self.bits()))
    }
    /// Takes the quotas that the namespaces of the PG's pool have in this map.
    pub fn follow_quotas(&mut self, map: &OsdMap) {
        let pool = map.pool(self.id().pool).filter(|_| self.is_primary());
        if self.inventory.follow_quotas(pool) {
            self.mark_changed();
        }
    }
    pub fn counters(&self) -> &Counters {
        &self.counters
    }
    pub fn counters_mut(&mut self) -> &mut Counters {
        &mut self.counters
    }
    pub fn count_recovered(&mut self, objects: u64, bytes: u64) {
        self.counters.objects_recovered += objects;
        self.counters.bytes_recovered += bytes;
        self.mark_changed();
    }
    pub fn state_since(&self) -> UTime {
        self.state_since
    }

    /// Includes the PG in the next report to the monitor.
    pub fn mark_changed(&mut self) {
        self.reads_reported = None;
    }
    pub fn is_reported(&self) -> bool {
        self.reads_reported == Some(self.counters.reads)
    }
    /// The statistics have been reported. They are due again if the usage was not exact.
    pub fn mark_reported(&mut self) {
        self.reads_reported = self.known_usage().map(|_| self.counters.reads);
    }

    pub fn forced(&self) -> u64 {
        self.forced
    }
    /// Sets or clears a bit of [`Self::forced`]. A clean PG has nothing to force.
    pub fn force(&mut self, bit: u64, is_forced: bool) {
        let is_set = is_forced && self.state() != PgState::ActiveClean;
        self.forced = if is_set { self.forced | bit } else { self.forced & !bit };
    }
    pub fn is_queued(&self) -> bool {
        self.is_queued
    }
    pub fn set_queued(&mut self, is_queued: bool) {
        if std::mem::replace(&mut self.is_queued, is_queued) != is_queued {
            self.mark_changed();
        }
    }

    pub fn record(&self) -> &Record {
        &self.record
    }
    pub fn has_declined_recovery(&self) -> bool {
        self.interval.has_declined_recovery
    }
    /// Whether a block may be unreadable on all replicas, so that an outdated copy may be the only one that has it.
    pub fn may_have_lost_blocks(&self) -> bool {
        self.record.deep_errors > 0
    }
    /// The proof that this primary needs no copy outside the acting set.
    fn redundancy(&self) -> Result<Redundant, Needed> {
        let state = if self.state() == PgState::ActiveClean { ACTIVE | CLEAN } else { 0 };
        Redundant::prove(state, self.record.deep_errors)
    }
    /// Counts repaired objects. The next scrub stores the count.
    pub fn count_repaired(&mut self, objects: u64) {
        self.record.repaired += objects;
    }
    /// Replaces the scrub record, and returns the change that stores it.
    pub fn set_record(&mut self, record: Record) -> TxnOp {
        self.record = record;
        let pairs = vec![(Bytes::from_static(RECORD_KEY), Bytes::from(record.to_vec()))];
        TxnOp::OmapSet { o: self.meta.clone(), pairs }
    }
}

/// Free space of the peers.
impl PgSlot {
    /// The space reports of the replicas that have to store every write.
    pub fn needed_space(&self) -> impl Iterator<Item = &SpaceReport> {
        let needed =
            self.interval.space.iter().filter(|(osd, _)| self.targets.needs_space_on(**osd));
        needed.map(|(_, report)| report)
    }

    /// Whether backfill or recovery waits for free space on `osd`.
    pub fn is_too_full(&self, osd: OsdId) -> bool {
        self.interval.space.get(&osd).is_some_and(|report| report.refuses_transfers)
    }

    /// Whether it waits on any OSD that is missing objects, this one included.
    pub fn has_too_full_target(&self) -> bool {
        let is_target = |osd: &&OsdId| !self.pg.is_active() || self.pg.targets.is_recovering(**osd);
        self.interval.refuses_transfers && !self.pg.is_active()
            || self.interval.space.keys().filter(is_target).any(|osd| self.is_too_full(*osd))
    }

    /// An OSD that has no space for what it has to receive before this primary can serve.
    pub fn too_full_replica(&self, me: OsdId) -> Option<OsdId> {
        let replica = || self.interval.space.keys().copied().find(|osd| self.is_too_full(*osd));
        let osd = self.interval.refuses_transfers.then_some(me).or_else(replica);
        osd.filter(|_| self.pg.state() == PgState::Recovering)
    }

    /// Decides which recovery targets have space for a write of `bytes`. The others get only its log entry.
    pub fn check_target_space(&mut self, bytes: u64) {
        let least = bytes.saturating_mul(2).saturating_add(TARGET_FREE_BYTES_MIN).min(ROOM_CAP - 1);
        let takes = |r: &SpaceReport| r.room > least && !r.is_full && !r.refuses_transfers;
        let reports = &self.interval.space;
        self.pg.targets.check_space(|osd| reports.get(&osd).is_some_and(takes));
    }

    fn report(&self, device: SpaceReport) -> SpaceReport {
        SpaceReport { refuses_transfers: self.interval.refuses_transfers, ..device }
    }
}
