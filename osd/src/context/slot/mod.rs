//! A PG's state machine, and what the parts of a shard share about that PG.

use super::usage::UsageCount;
use crate::client_op::{ClientOp, Origin};
use crate::pg::queue::ObjectQueues;
use crate::pg::scrub_record::{RECORD_KEY, Record};
use crate::pg::{Pg, PgState, meta_object};
use crate::space::{AMPLE, ROOM_CAP};
use bytes::Bytes;
use maps::snaps::SnapSet;
use messenger::messages::peer::SpaceReport;
use seastore::{ObjectName, TxnOp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use types::{Encode, HObject, OsdId, UTime};

/// A backfill or recovery target gets a write's data only if this many bytes stay free above its reserve.
const TARGET_FREE_BYTES_MIN: u64 = 4 << 20;

#[derive(Debug)]
pub struct PgSlot {
    pub pg: Pg,
    /// The object that holds the PG's info and log.
    pub meta: ObjectName,
    pub queues: ObjectQueues<Box<ClientOp>>,
    /// Requests that wait for the PG to become active, or for an unfound object.
    pub waiting: VecDeque<Box<ClientOp>>,
    /// Reads that wait for the lease. Each holds its object.
    pub no_lease: VecDeque<Box<ClientOp>>,
    /// Objects whose old contents are gone and whose new contents are not complete.
    pub replaced: BTreeSet<HObject>,
    pub usage: UsageCount,
    pub record: Record,
    /// Removed snapshots of which no clone is left, as far as that was checked in this interval.
    pub purged: SnapSet,
    /// The bits of the PG's state that `ceph pg force-recovery` and `force-backfill` set, until it is clean.
    pub forced: u64,
    /// Its pushes are queued behind those of other PGs, and none is in flight.
    pub is_queued: bool,
    pub state_since: UTime,
    /// The monitor has not had the current statistics.
    pub changed: bool,
    pub counters: Counters,
    /// On the primary, the last space report of each replica.
    pub(super) rooms: BTreeMap<OsdId, SpaceReport>,
    /// On a replica, its own last report.
    pub(super) reported: SpaceReport,
    /// The last chunk that arrived was refused for lack of space.
    pub(super) refuses_transfers: bool,
    /// Such a refusal has been logged in this interval.
    pub(super) refusal_logged: bool,
    /// A failure to list the PG has been logged in this interval.
    pub list_failure_logged: bool,
}

/// What a primary has done since the PG was loaded.
#[derive(Debug, Default)]
pub struct Counters {
    pub reads: u64,
    /// The value of `reads` that the monitor has.
    pub reads_reported: u64,
    pub read_bytes: u64,
    pub writes: u64,
    pub write_bytes: u64,
    pub objects_recovered: u64,
    pub bytes_recovered: u64,
}

impl PgSlot {
    pub fn new(pg: Pg, wall: UTime) -> Self {
        Self {
            meta: Rc::new(meta_object(pg.id())),
            pg,
            queues: ObjectQueues::default(),
            waiting: VecDeque::new(),
            no_lease: VecDeque::new(),
            replaced: BTreeSet::new(),
            usage: UsageCount::default(),
            record: Record::new(wall),
            purged: SnapSet::default(),
            forced: 0,
            is_queued: false,
            state_since: wall,
            changed: true,
            counters: Counters::default(),
            rooms: BTreeMap::new(),
            reported: AMPLE,
            refuses_transfers: false,
            refusal_logged: false,
            list_failure_logged: false,
        }
    }

    /// Forgets what holds for one interval only. Returns the origins of the requests that waited here.
    pub fn end_interval(&mut self) -> Vec<Origin> {
        self.rooms.clear();
        self.reported = AMPLE;
        (self.refuses_transfers, self.refusal_logged) = (false, false);
        self.list_failure_logged = false;
        self.replaced.clear();
        self.purged = SnapSet::default();
        self.usage.forget();
        let queued = self.queues.drain().into_iter();
        queued
            .chain(self.waiting.drain(..))
            .chain(self.no_lease.drain(..))
            .map(|op| op.origin)
            .collect()
    }

    /// Replaces the scrub record, and returns the change that stores it.
    pub fn set_record(&mut self, record: Record) -> TxnOp {
        self.record = record;
        let pairs = vec![(Bytes::from_static(RECORD_KEY), Bytes::from(record.to_vec()))];
        TxnOp::OmapSet { o: self.meta.clone(), pairs }
    }

    /// The space reports of the replicas that have to store every write.
    pub fn needed_space(&self) -> impl Iterator<Item = &SpaceReport> {
        self.rooms
            .iter()
            .filter(|(osd, _)| self.pg.targets.needs_space_on(**osd))
            .map(|(_, report)| report)
    }

    /// Whether backfill or recovery waits for free space on `osd`.
    pub fn is_too_full(&self, osd: OsdId) -> bool {
        self.rooms.get(&osd).is_some_and(|report| report.refuses_transfers)
    }

    /// Whether it waits on any OSD that is missing objects, this one included.
    pub fn has_too_full_target(&self) -> bool {
        let is_target =
            |osd: &&OsdId| !self.pg.is_active() || !self.pg.targets.needs_space_on(**osd);
        self.refuses_transfers && !self.pg.is_active()
            || self.rooms.keys().filter(is_target).any(|osd| self.is_too_full(*osd))
    }

    /// An OSD that has no space for what it has to receive before this primary can serve.
    pub fn too_full_replica(&self, me: OsdId) -> Option<OsdId> {
        let replica = || self.rooms.keys().copied().find(|osd| self.is_too_full(*osd));
        let osd = self.refuses_transfers.then_some(me).or_else(replica);
        osd.filter(|_| self.pg.state() == PgState::Recovering)
    }

    /// Before a write of `bytes`: a target without space for it gets the log entry alone.
    pub fn check_target_space(&mut self, bytes: u64) {
        let least = bytes.saturating_mul(2).saturating_add(TARGET_FREE_BYTES_MIN).min(ROOM_CAP - 1);
        let takes = |r: &SpaceReport| r.room > least && !r.is_full && !r.refuses_transfers;
        let rooms = &self.rooms;
        self.pg.targets.check_space(|osd| rooms.get(&osd).is_some_and(takes));
    }

    pub(super) fn report(&self, device: SpaceReport) -> SpaceReport {
        SpaceReport { refuses_transfers: self.refuses_transfers, ..device }
    }
}
