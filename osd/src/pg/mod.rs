//! One placement group as a state machine. Start with [`Pg::handle`]; client writes come in by
//! [`Pg::submit`].
//!
//! [`Pg`] has this OSD's role in the current [`interval`], and passes each input on. It owns a [`LocalCopy`] (info, [`log`],
//! missing set), and on a primary the writes in flight and the recovery [`Targets`]. Its transitions are in [`peering`] for a
//! primary, `member.rs` for the others, and [`replicate`] for a write, whose route is a [`scheme`]. The messages are in
//! [`messenger::messages::peer`].
//!
//! The rule that everything here serves: a write is acknowledged when it is durable on *every*
//! OSD of the acting set, which has at least the pool's `min_size`. So any one OSD of the last interval that served
//! has all acknowledged writes.

mod acks;
mod authority;
pub mod changed;
mod dirty;
pub mod doubt;
pub mod executed;
pub mod fence;
mod in_flight;
pub mod info;
pub mod interval;
mod local;
pub mod log;
pub(crate) mod marks;
mod member;
mod merge;
mod missing;
pub mod peering;
pub mod queue;
pub mod replicate;
pub mod scheme;
pub mod scrub_record;
mod split;
mod targets;
pub mod totals;
mod unfound;

#[cfg(test)]
mod world;

use bytes::Bytes;
use dirty::Dirty;
pub use dirty::{DIRTY_PREFIX, Dirt, spare_of};
use doubt::Lack;
use in_flight::Writes;
use info::{CopyState, PgInfo};
use interval::{Mapping, PastIntervals, same_interval};
pub use local::{KEPT_KEY, LocalCopy, sources_of};
use log::PgLog;
use member::SurplusScan;
use messenger::message::Message;
use messenger::messages::peer::Change;
use messenger::messages::peer::{Body, DECLINED};
use peering::Peering;
pub use peering::{Awaited, Progress};
use replicate::{Parked, WriteId};
use scheme::TailReplies;
pub use scheme::TailReply;
use seastore::{ObjectName, TxnOp};
pub use split::Child;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
pub use targets::Targets;
use types::enc::Decode;
pub use types::timeouts::READ_LEASE as LEASE;
use types::{EVersion, Epoch, HObject, Instant, OsdId, PgId, PoolId, ReqId, SnapId};
use unfound::Search;
pub use unfound::{Verdict, verdict_writes};

/// Key of the encoded [`PgInfo`] in the meta object's omap.
pub const INFO_KEY: &[u8] = b"i";
/// Log entries are kept under this byte and the big-endian version.
pub(crate) const LOG_PREFIX: u8 = b'l';

pub fn log_key(version: u64) -> Bytes {
    let mut key = [LOG_PREFIX; 9];
    key[1..].copy_from_slice(&version.to_be_bytes());
    Bytes::copy_from_slice(&key)
}

/// The object that holds a PG's info and log. Its name is empty, so no client can name it, and it
/// sorts before every object of the PG.
pub fn meta_object(pg: PgId) -> HObject {
    HObject { snap: SnapId(0), ..HObject::lower_bound(pg.pool, pg.seed) }
}

/// All objects of a PG: its meta object, and where the next PG begins.
pub fn range_of(id: PgId, pg_num: u32) -> (HObject, HObject) {
    let (_, last) = maps::pool::reversed_hash_range(id.seed, pg_num);
    (HObject::lower_bound(id.pool, id.seed), bound_after(id.pool, last))
}

/// The first name after all objects of `pool` with the reversed hash `last`.
pub fn bound_after(pool: PoolId, last: u32) -> HObject {
    match last.checked_add(1) {
        Some(next) => HObject::lower_bound(pool, next.reverse_bits()),
        None => HObject::lower_bound(PoolId(pool.0.wrapping_add(1)), 0),
    }
}

/// What a PG looks up in the OSDMap.
pub trait MapView {
    fn epoch(&self) -> Epoch;
    /// `None` when the pool or the PG is gone.
    fn mapping(&self, pg: PgId) -> Option<Mapping>;
    /// Whether an acting set is in as many rooms as stretch mode demands.
    fn has_enough_rooms(&self, _: PoolId, _acting: &[OsdId]) -> bool {
        true
    }
    /// The OSDs that are likely to have had the PG, or its parent, before this epoch. It is only a hint.
    fn former_osds(&self, pg: PgId) -> Vec<OsdId>;
    fn is_up(&self, osd: OsdId) -> bool;
    /// Epoch at which it was last marked up.
    fn up_from(&self, _: OsdId) -> Epoch {
        Epoch(0)
    }
    /// Epoch at which it was last marked down.
    fn down_at(&self, osd: OsdId) -> Epoch;
    /// Up to which epoch the monitor has noted that it was alive.
    fn up_thru(&self, osd: OsdId) -> Epoch;
    /// Down, and its process is known to have ended.
    fn is_dead(&self, osd: OsdId) -> bool;
    /// The operator has declared its data lost: `ceph osd lost`, `destroy` or `purge`.
    fn is_lost(&self, _: OsdId) -> bool {
        false
    }
    /// The operator has given up what it had before this epoch. That stays when it boots again.
    fn lost_at(&self, _: OsdId) -> Epoch {
        Epoch(0)
    }
    /// When it last booted with a new store, although nobody had given up the old one.
    fn store_replaced_at(&self, _: OsdId) -> Epoch {
        Epoch(0)
    }
    /// When this OSD last replied to a heartbeat of `osd`.
    fn answered_at(&self, osd: OsdId) -> Instant;
    /// All OSDs that exist.
    fn osds(&self) -> Vec<OsdId>;
    /// False until the map shows this incarnation as up: until then nothing is served.
    fn booted(&self) -> bool;
    /// Down since before the pool was created.
    fn died_before_pool(&self, osd: OsdId, pool: PoolId) -> bool;
    /// Whether the monitors have recorded that the PG has served.
    fn has_served(&self, pg: PgId) -> bool;
}

#[derive(Debug)]
pub enum Input {
    /// A map newer than the last one. `gap`: epochs in between were never seen.
    Map {
        gap: bool,
    },
    /// From another OSD, whose map is not newer than this OSD's.
    Message {
        from: OsdId,
        epoch: Epoch,
        body: Body,
    },
    /// A [`Effect::Persist`] is durable.
    Durable(Token),
    /// The object that [`Effect::Push`] named is durable at the other side.
    Pushed {
        to: OsdId,
        object: HObject,
    },
    /// A pulled object is durable here.
    Received {
        object: HObject,
    },
    /// The result of [`Effect::List`].
    Listed {
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
    },
    /// [`Effect::Wipe`] is done and durable.
    Wiped,
    /// [`Effect::RemoveSurplus`] is done up to this object; `None`: to the end.
    SurplusRemoved {
        after: HObject,
        upto: Option<HObject>,
    },
    /// The session with this OSD was lost; what was sent may not have arrived.
    PeerReset(OsdId),
    /// The operator gives up the unfound objects of a PG that is down.
    Verdict {
        /// Those of them that do not keep their old contents.
        removed: BTreeSet<HObject>,
        /// The changes to heads that get another list of clones, even if they are not unfound.
        changed: BTreeMap<HObject, Vec<TxnOp>>,
    },
    /// This replica refuses the objects that it needs for peering, for lack of space.
    TooFull(OsdId),
    Tick,
}

/// What became durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Token {
    /// Log entries up to `version`, which were written in the interval that began at `since`.
    Entry { version: u64, since: Epoch },
    /// The info of this interval, activated.
    Activated(Epoch),
    /// A part of the missing set.
    Preparing,
    /// The missing set of this interval.
    Prepared(Epoch),
    /// Nothing waits.
    Nothing,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetaChange {
    Set {
        key: Bytes,
        value: Bytes,
    },
    Remove {
        key: Bytes,
    },
    /// Keys in `first..last`.
    RemoveRange {
        first: Bytes,
        last: Bytes,
    },
    /// Makes the second object a copy of the first, to create a rollback clone or to roll back to one.
    CloneObject(Box<[HObject; 2]>),
    RemoveObject(Box<HObject>),
    ChangeObject(Box<TxnOp>),
}

impl MetaChange {
    /// As a change of the meta object `o`.
    pub fn into_op(self, o: ObjectName) -> TxnOp {
        match self {
            Self::Set { key, value } => TxnOp::OmapSet { o, pairs: vec![(key, value)] },
            Self::Remove { key } => TxnOp::OmapRemove { o, keys: vec![key] },
            Self::RemoveRange { first, last } => TxnOp::OmapRemoveRange { o, first, last },
            Self::CloneObject(pair) => {
                let [o, to] = pair.map(ObjectName::new);
                TxnOp::Clone { o, to }
            }
            Self::RemoveObject(object) => TxnOp::Remove { o: object.into() },
            Self::ChangeObject(op) => *op,
        }
    }
}

/// One transaction: changes of one object, and of the PG's meta object.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PgTxn {
    pub object: Option<HObject>,
    pub changes: Vec<Change>,
    pub meta: Vec<MetaChange>,
}

#[derive(Debug, Clone)]
pub enum Effect {
    Send {
        to: OsdId,
        body: Body,
    },
    /// An encoded [`Body::RepOp`], which all replicas share.
    Replicate {
        to: OsdId,
        message: Rc<Message>,
    },
    Persist {
        txn: PgTxn,
        token: Token,
    },
    /// Asks the monitor to raise this OSD's `up_thru`.
    Alive {
        epoch: Epoch,
    },
    /// Asks the monitor to set the PG's `pg_temp` to these OSDs, or to remove it if there are none.
    PgTemp {
        acting: Vec<OsdId>,
    },
    /// Pulls an object from another OSD, until [`Input::Received`] or the end of the interval.
    Pull {
        from: OsdId,
        object: HObject,
        /// This OSD has the object as of this version.
        base: Option<u64>,
    },
    /// Pushes a local object to another OSD, until [`Input::Pushed`] or the end of the interval.
    Push {
        to: OsdId,
        object: HObject,
        /// That OSD has the object as of this version, so later changes are enough.
        base: Option<u64>,
    },
    /// Lists the local objects after this one.
    List {
        after: HObject,
    },
    /// This OSD has a stray copy, which is to be removed if that can be proved redundant.
    Stray(OsdId),
    /// Removes all objects in bounded steps.
    Wipe,
    /// Removes the local objects after this one and up to the last of `objects`, or with `done` to the end, that are
    /// not among them and were not changed after version `as_of`.
    RemoveSurplus {
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
        as_of: u64,
    },
    /// The write with this ID is durable on the whole acting set.
    Reply {
        write_id: WriteId,
    },
    /// This OSD is the tail, and knows the same of this write.
    TailReply(TailReply),
    /// Requests that wait for recovery targets may be able to run: those of this placement hash, or all.
    Recovered {
        hash: Option<u32>,
    },
    /// A message was dropped, because part of it cannot be decoded.
    Undecodable {
        from: OsdId,
        error: types::DecodeError,
    },
    /// The PG serves from now on.
    Active,
    /// A new interval begins. Transfers end, and clients resend their requests.
    Interval,
    /// The PG and everything it had are removed.
    Gone,
}

impl Effect {
    /// A transaction without a client's change.
    pub fn meta(meta: Vec<MetaChange>, token: Token) -> Self {
        Self::Persist { txn: PgTxn { meta, ..PgTxn::default() }, token }
    }
}

/// Returns a decoded part of a message, or raises the alarm for one that cannot be decoded.
fn decoded<T>(from: OsdId, result: types::enc::Result<T>, fx: &mut Vec<Effect>) -> Option<T> {
    result.map_err(|error| fx.push(Effect::Undecodable { from, error })).ok()
}

/// What this OSD is to the PG in this interval.
#[derive(Debug, Clone)]
enum Role {
    /// A replica, a recovery target or a stray, which follows the primary's orders.
    Member {
        active: bool,
        parked: BTreeMap<u64, Parked>,
    },
    Primary(Primary),
    Deleting,
}

#[derive(Debug, Clone)]
enum Primary {
    /// Fewer replicas are up than the pool needs.
    Undersized,
    Peering(Box<Peering>),
    /// All replicas have the same log, which stays as it is until the PG is merged.
    Sealed,
    Active,
}

/// Since when the PG's objects have had their present primary. A request that was sent with an older map may have
/// been resent to another OSD. This is not stored, because an OSD takes no request from before its boot.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tenure {
    /// The last epoch that is known to have changed the primary.
    pub primary_changed: Epoch,
    /// Nothing is known of earlier epochs: the copy was created, split off or merged then, or had missed maps.
    pub known_since: Epoch,
}

#[derive(Debug, Clone)]
pub struct Pg {
    pub local: LocalCopy,
    /// Empty unless this is an active primary.
    pub targets: Targets,
    writes: Writes,
    tail_replies: TailReplies,
    interval_began: Instant,
    tenure: Tenure,
    /// The epoch of the map from which the OSD has restarted. This copy had followed all maps up to that one.
    stored_epoch: Epoch,
    /// Writes that have waited here and have not run, which holds until the tenure ends.
    unexecuted: BTreeSet<ReqId>,
    role: Role,
    /// This OSD's `up_thru` has reached this interval.
    announced: bool,
    /// An OSD with the authoritative log that could not read an object, and the interval. The next activation clears it.
    damaged: Option<(OsdId, Epoch)>,
    /// Empty unless this is a primary that has had unfound objects in this interval.
    search: Search,

    /// The version up to which the replicas have been informed, in this interval, that all writes are complete.
    published: u64,
    /// Head of the log at the last tick.
    head_before: u64,
    acks: acks::Acks,
    surplus_scan: Option<SurplusScan>,
}

/// The state of a PG, as far as the rest of the OSD distinguishes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PgState {
    Replica,
    Undersized,
    /// No OSD that is up has all writes that may have been acknowledged.
    Down,
    Peering,
    Recovering,
    /// It has peered, and waits to be merged.
    Sealed,
    /// It serves, and is undersized, has recovery targets, or has unfound objects.
    Active,
    ActiveClean,
}

/// What is known of a PG of which an OSD creates a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    /// Its pool was created in this epoch, so no other OSD can have a copy either.
    InNewPool,
    InOldPool,
    /// The store has the objects of an earlier copy, whose info is lost.
    OverRemains,
}

impl Pg {
    /// A PG that has no copy here yet.
    pub fn create(
        id: PgId,
        me: OsdId,
        now: Instant,
        view: &dyn MapView,
        creation: Creation,
        fx: &mut Vec<Effect>,
    ) -> Option<Self> {
        let mapping = view.mapping(id)?;
        let info = PgInfo {
            state: CopyState::Complete,
            last_started: Epoch(0),
            log_tail: EVersion::default(),
            log_head: EVersion::default(),
            last_user_version: 0,
            since: view.epoch(),
            mapping,
            past: PastIntervals {
                unknown: creation != Creation::InNewPool,
                ..PastIntervals::default()
            },
        };
        let mut pg = Self::of(LocalCopy::new(id, me, info, PgLog::default(), Dirty::default()));
        pg.local.epoch = view.epoch();
        pg.tenure.known_since = view.epoch();
        pg.local.former_osds = view.former_osds(id);
        if creation == Creation::OverRemains {
            fx.push(Effect::meta(vec![pg.local.raise_doubt(Lack::Objects)], Token::Nothing));
        }
        pg.local.persist_info(Token::Nothing, fx);
        pg.start_interval(now, view, fx);
        Some(pg)
    }

    /// A PG from its meta object: `info`, keys and values of the missing set, and the log entries in order, as
    /// they were stored.
    /// It does nothing before its first map.
    pub fn load(
        id: PgId,
        me: OsdId,
        info: &[u8],
        dirty: impl Iterator<Item = (Bytes, Bytes)>,
        entries: impl Iterator<Item = Bytes>,
    ) -> types::enc::Result<Self> {
        LocalCopy::load(id, me, info, dirty, entries).map(Self::of)
    }

    /// Loads a copy of which only the info can be decoded. The caller raises the doubt.
    pub fn load_without_log(id: PgId, me: OsdId, info: &[u8]) -> types::enc::Result<Self> {
        let info = PgInfo::from_slice(info)?;
        let (mut log, epoch) = (PgLog::new(info.log_head), info.since);
        log.raise_user_version(info.last_user_version);
        Ok(Self::of(LocalCopy { epoch, ..LocalCopy::new(id, me, info, log, Dirty::default()) }))
    }

    fn of(local: LocalCopy) -> Self {
        Self {
            local,
            targets: Targets::default(),
            writes: Writes::default(),
            tail_replies: TailReplies::default(),
            interval_began: Instant::ZERO,
            tenure: Tenure::default(),
            stored_epoch: Epoch(0),
            unexecuted: BTreeSet::new(),
            role: Role::Member { active: false, parked: BTreeMap::new() },
            announced: false,
            damaged: None,
            search: Search::default(),
            published: 0,
            head_before: 0,
            acks: Default::default(),
            surplus_scan: None,
        }
    }

    /// Splits off the PGs that exist beside this one in a pool of `pg_num`. Returns them, and what is to be stored of this one.
    pub fn split(&mut self, epoch: Epoch, pg_num: u32) -> (Vec<Child<Self>>, Vec<MetaChange>) {
        if self.is_deleting() {
            return Default::default();
        }
        let (children, meta) = self.local.split(epoch, pg_num);
        let tenure = Tenure { known_since: epoch, ..Tenure::default() };
        let child = |Child { pg, meta }| Child {
            pg: Self {
                interval_began: self.interval_began,
                stored_epoch: self.stored_epoch,
                tenure,
                ..Self::of(pg)
            },
            meta,
        };
        (children.into_iter().map(child).collect(), meta)
    }

    /// Whether this copy is a source or a target of a merge by the map of `epoch`.
    pub fn has_to_merge(&self, epoch: Epoch, pg_num: u32) -> bool {
        !self.is_deleting() && self.local.has_to_merge(epoch, pg_num)
    }

    /// A merge target for this source, on an OSD that has none.
    pub fn empty_target(&self, id: PgId) -> Self {
        Self::of(self.local.empty_target(id))
    }

    /// Merges the sources that this OSD has into this copy, and returns what is to be stored.
    pub fn merge(
        &mut self,
        sources: Vec<Self>,
        epoch: Epoch,
        pool: &maps::PgPool,
    ) -> Vec<MetaChange> {
        self.tenure.known_since = epoch;
        self.local.merge(sources.into_iter().map(|pg| pg.local).collect(), epoch, pool)
    }

    pub fn id(&self) -> PgId {
        self.local.id
    }
    pub fn epoch(&self) -> Epoch {
        self.local.epoch
    }
    /// First epoch of the current interval.
    pub fn since(&self) -> Epoch {
        self.local.info.since
    }
    pub fn interval_began(&self) -> Instant {
        self.interval_began
    }
    pub fn tenure(&self) -> Tenure {
        self.tenure
    }
    pub fn mapping(&self) -> &Mapping {
        &self.local.info.mapping
    }
    pub fn log(&self) -> &PgLog {
        &self.local.log
    }
    pub fn is_primary(&self) -> bool {
        matches!(self.role, Role::Primary(_))
    }
    /// Objects of this copy are being replaced.
    pub fn is_being_copied(&self) -> bool {
        self.local.info.state != CopyState::Complete
    }
    /// This copy is being backfilled.
    pub fn is_incomplete(&self) -> bool {
        self.local.info.state == CopyState::Incomplete
    }
    pub fn is_active(&self) -> bool {
        matches!(self.role, Role::Primary(Primary::Active))
    }
    /// Whether it is active, and has `min_size` copies with the recovery targets that count.
    pub fn serves(&self) -> bool {
        self.is_active() && self.targets.suffice()
    }
    /// Whether the PG has moved away from this OSD. Its primary orders the removal of this copy.
    pub fn is_stray(&self) -> bool {
        let member = matches!(self.role, Role::Member { .. });
        member && !self.local.dropping && !self.local.info.mapping.names(self.local.me)
    }
    /// It gets writes, and does not serve yet.
    pub fn is_recovery_target(&self) -> bool {
        let follows = matches!(self.role, Role::Member { active: true, .. });
        follows && self.local.info.last_started != self.local.info.since
    }
    /// Whether the PG has been deleted from the map, and its objects are being removed.
    pub fn is_deleting(&self) -> bool {
        matches!(self.role, Role::Deleting)
    }
    /// Its objects are being removed.
    pub fn is_wiping(&self) -> bool {
        self.local.wiping
    }
    /// The other OSDs of the acting set, which have every acknowledged write.
    pub fn others(&self) -> impl Iterator<Item = OsdId> {
        self.local.info.mapping.acting.iter().map(|m| m.osd).filter(|osd| *osd != self.local.me)
    }

    /// Whether this is an activated replica. An OSD that pulls an object from one is repairing its own copy.
    pub fn is_replica(&self) -> bool {
        let follows = matches!(self.role, Role::Member { active: true, .. });
        follows && self.local.info.last_started == self.local.info.since
    }

    /// Whether the acting set has the pool's size and is the up set.
    pub fn is_whole(&self) -> bool {
        let mapping = &self.local.info.mapping;
        let full = mapping.acting.len() >= mapping.size as usize;
        full && self.targets.is_empty() && !mapping.has_pg_temp()
    }

    /// The same, and no object is unfound.
    fn is_clean(&self) -> bool {
        self.is_whole() && self.local.log.marks().is_empty()
    }

    /// The number of replicas that the PG can lose and still have a copy.
    pub fn margin(&self) -> usize {
        self.local.info.mapping.acting.len().saturating_sub(1)
    }

    /// Whether the PG needs no ticks: it serves, and has no recovery target, relayed write or unfound object.
    pub fn is_settled(&self) -> bool {
        let joins = !self.targets.is_empty() || self.local.info.mapping.has_pg_temp();
        let has_work = joins || self.writes.has_relayed() || !self.local.log.marks().is_empty();
        !self.is_primary() || self.is_active() && !has_work
    }

    /// The map flags that pause pushes to `osd`, if those are background work.
    pub fn held_by(&self, osd: OsdId) -> Option<u32> {
        self.targets.held_by(&self.local, osd)
    }
    pub fn state(&self) -> PgState {
        match &self.role {
            Role::Member { .. } | Role::Deleting => PgState::Replica,
            Role::Primary(Primary::Undersized) => PgState::Undersized,
            Role::Primary(Primary::Peering(p)) => p.state(),
            Role::Primary(Primary::Sealed) => PgState::Sealed,
            Role::Primary(Primary::Active) if self.is_clean() => PgState::ActiveClean,
            Role::Primary(Primary::Active) => PgState::Active,
        }
    }
    /// Epoch of the last activation.
    pub fn last_started(&self) -> Epoch {
        self.local.info.last_started
    }

    pub fn handle(&mut self, now: Instant, view: &dyn MapView, input: Input, fx: &mut Vec<Effect>) {
        match input {
            Input::Map { gap } => self.on_map(now, view, gap, fx),
            Input::Message { from, epoch, body } => {
                // Messages of an earlier interval are ignored.
                if epoch >= self.local.info.since {
                    self.on_message(now, view, from, body, fx);
                }
            }
            Input::Durable(token) => self.on_durable(view, token, fx),
            Input::Pushed { to, object } => self.on_pushed(to, object, fx),
            Input::Received { object } => self.on_received(object, fx),
            Input::Listed { after, objects, done } => self.on_listed_here(after, objects, done, fx),
            Input::Wiped => self.on_wiped(view, fx),
            Input::PeerReset(osd) => self.on_peer_reset(osd, fx),
            Input::SurplusRemoved { after, upto } => self.on_surplus_removed(&after, upto, fx),
            Input::Verdict { removed, changed } => {
                self.on_verdict(now, view, &removed, changed, fx)
            }
            Input::TooFull(osd) => self.on_too_full(view, osd, fx),
            Input::Tick => {
                self.writes.on_tick(&self.local, &self.targets, now, fx);
                self.on_tick(now, view, fx)
            }
        }
    }

    /// The OSD restarts from this map. It lies in another store shard, and may have become durable before what this
    /// PG noted of its intervals.
    pub fn on_stored_map(&mut self, view: &dyn MapView) {
        let differs = view
            .mapping(self.local.id)
            .is_some_and(|now| !same_interval(&self.local.info.mapping, &now));
        // An OSD that has booted, served and gone again while this one was down leaves the same
        // mapping, which has no witness of that.
        let (since, mapping) = (self.local.info.since, &self.local.info.mapping);
        let has_come_and_gone =
            |osd| !view.is_up(osd) && view.up_from(osd).min(view.up_thru(osd)) > since;
        let may_have_recurred = !mapping.may_serve()
            && !mapping.contains(self.local.me)
            && view.osds().into_iter().any(has_come_and_gone);

        if (differs || may_have_recurred) && since < view.epoch() {
            self.local.info.past.note_unknown_from(Epoch(0));
        }
        self.stored_epoch = view.epoch();
    }

    fn on_map(&mut self, now: Instant, view: &dyn MapView, gap: bool, fx: &mut Vec<Effect>) {
        if matches!(self.role, Role::Deleting) {
            return;
        }
        let first_map = self.interval_began == Instant::ZERO;
        if view.epoch() < self.local.info.since || (view.epoch() <= self.local.epoch && !first_map)
        {
            return;
        }
        let Some(mapping) = view.mapping(self.local.id) else {
            self.role = Role::Deleting;
            self.writes = Writes::default();
            fx.push(Effect::Interval);
            fx.push(Effect::meta(self.local.dirty.clear(), Token::Nothing));
            self.local.wipe(fx);
            return;
        };
        if view.booted() {
            self.local.date_doubt(view.epoch(), fx);
        }
        self.note_departed(view);
        let last = self.local.epoch;
        self.local.epoch = self.local.epoch.max(view.epoch());
        if gap {
            self.tenure.known_since = view.epoch();
        } else if mapping.primary != self.local.info.mapping.primary {
            self.tenure.primary_changed = view.epoch();
        }
        if self.tenure.known_since.max(self.tenure.primary_changed) == view.epoch() {
            self.unexecuted.clear();
        }
        let is_reshaped = std::mem::take(&mut self.local.is_reshaped);
        // How writes travel is not stored, so it cannot be compared before the first map.
        let same_writes = first_map || self.local.info.mapping.writes_like(&mapping);
        let goes_on = same_interval(&self.local.info.mapping, &mapping)
            && same_writes
            && !gap
            && !is_reshaped;
        if goes_on {
            let own = &mut self.local.info.mapping;
            (own.pg_num, own.min_size, own.is_chain) =
                (mapping.pg_num, mapping.min_size, mapping.is_chain);
            own.crush_up.clone_from(&mapping.crush_up);
        }
        if goes_on && !first_map && self.forget_down(view) {
            self.note_alive(view);
            self.step_members(fx);
            self.poll(now, view, fx);
            return;
        }
        if !goes_on {
            let old = std::mem::replace(&mut self.local.info.mapping, mapping);
            // A primary that the monitor did not see alive in an interval never served in it.
            let began = |primary| view.up_thru(primary) >= self.local.info.since;
            // The removal of an OSD erases that record.
            let is_erased = |primary| view.is_lost(primary) && view.up_thru(primary) == Epoch(0);
            if old.primary.is_some_and(|osd| began(osd) || is_erased(osd)) {
                self.local.info.past.add(self.local.info.since, last, &old);
            }
            // An OSD without a stored map starts from the newest one, and may have imported copies.
            let unseen = last.max(self.stored_epoch).next();
            if gap || first_map && unseen < view.epoch() {
                self.local.info.past.note_unknown_from(unseen);
            }
            self.local.info.since = self.local.epoch;
            self.local.persist_info(Token::Nothing, fx);
        }
        self.start_interval(now, view, fx);
    }

    /// Has changes recorded for the members that this map shows as down, also after they are marked out and replaced.
    fn note_departed(&mut self, view: &dyn MapView) {
        let (is_whole, mapping) = (self.is_whole(), &self.local.info.mapping);
        let members = mapping.up.iter().chain(&mapping.acting).map(|member| member.osd);
        let may_return = |osd| view.booted() && !view.is_up(osd) && !view.is_lost(osd);
        self.local.changed.note_departed(members, may_return, is_whole);
    }

    fn start_interval(&mut self, now: Instant, view: &dyn MapView, fx: &mut Vec<Effect>) {
        fx.push(Effect::Interval);
        self.local.undo_transfers(fx);
        self.interval_began = now.max(Instant(1));
        self.writes = Writes::default();
        self.tail_replies = TailReplies::default();
        self.targets = Targets::default();
        self.local.changed.begin_interval(self.local.log.head().version, self.is_whole());
        self.search = Search::default();
        self.surplus_scan = None;
        self.published = 0;
        self.acks = Default::default();
        if !self.local.wiping {
            self.local.dropping = false;
        }
        self.note_alive(view);
        self.role = if self.local.info.mapping.primary != Some(self.local.me) || !view.booted() {
            Role::Member { active: false, parked: BTreeMap::new() }
        } else if !self.local.info.mapping.may_serve() {
            Role::Primary(Primary::Undersized)
        } else {
            Role::Primary(Primary::Peering(Box::default()))
        };
        if view.booted() {
            self.report_if_stray(fx);
        }
        self.ask_monitor(fx);
        self.poll(now, view, fx);
    }

    /// A stray may have a block that no replica can read, so each primary learns of it at once.
    fn report_if_stray(&self, fx: &mut Vec<Effect>) {
        if self.is_stray() {
            let info = Some(self.local.copy_info().into());
            self.local.send_primary(Body::info(info), fx);
        }
    }

    fn note_alive(&mut self, view: &dyn MapView) {
        self.announced = view.up_thru(self.local.me) >= self.local.info.since;
    }

    /// Requests the changes to the map that this interval needs.
    fn ask_monitor(&self, fx: &mut Vec<Effect>) {
        match &self.role {
            // Later intervals wait for this OSD once `up_thru` is raised, so it first has to be sure that it can serve.
            Role::Primary(Primary::Peering(p)) if !self.announced && p.has_authority() => {
                fx.push(Effect::Alive { epoch: self.local.info.since });
            }
            // The up set may have enough OSDs where the temporary acting set does not.
            Role::Primary(Primary::Undersized) if self.local.info.mapping.has_pg_temp() => {
                fx.push(Effect::PgTemp { acting: Vec::new() });
            }
            _ => {}
        }
    }

    fn on_durable(&mut self, view: &dyn MapView, token: Token, fx: &mut Vec<Effect>) {
        match token {
            Token::Nothing => {}
            // The log of this interval may have another entry under that number, which is not durable yet.
            Token::Entry { since, .. } if since != self.local.info.since => {}
            Token::Entry { version, .. } => self.on_entry_durable(version, fx),
            Token::Activated(since) if since == self.local.info.since => match &mut self.role {
                Role::Member { .. } => self.local.send_primary(Body::Activated, fx),
                Role::Primary(_) => self.on_activated(view, self.local.me, fx),
                Role::Deleting => {}
            },
            Token::Preparing if !self.local.to_prepare.is_empty() && !self.is_deleting() => {
                self.local.prepare_some(Dirt::Lacking, fx)
            }
            Token::Prepared(since) if since == self.local.info.since => match &mut self.role {
                Role::Member { .. } => {
                    let kept = self.local.kept_head.map(|head| Body::Kept { head });
                    self.local.send_primary(kept.unwrap_or(Body::Prepared), fx)
                }
                Role::Primary(_) => self.on_prepared_here(fx),
                Role::Deleting => {}
            },
            Token::Activated(_) | Token::Preparing | Token::Prepared(_) => {}
        }
    }

    fn on_message(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        from: OsdId,
        body: Body,
        fx: &mut Vec<Effect>,
    ) {
        if matches!(self.role, Role::Deleting) {
            return;
        }
        match body {
            Body::RepOp(op) => self.on_rep_op(from, op, fx),
            Body::RepAck(ack) => self.on_rep_ack(from, ack.version, fx),
            Body::Answer { version } => self.on_rep_ack(from, version, fx),
            Body::Query => {
                let info = (!self.local.dropping).then(|| self.local.copy_info().into());
                let expired = self.local.expired_leases(now, view);
                fx.push(Effect::Send { to: from, body: Body::Info { info, expired } });
            }
            Body::GetLog | Body::GetLogAndExecuted => {
                let body = self.local.log_message(matches!(body, Body::GetLogAndExecuted));
                fx.push(Effect::Send { to: from, body });
            }
            Body::Prepare { wipe, objects, keep } if !self.is_primary() => {
                self.on_prepare(wipe, objects, keep, fx)
            }
            // A repair that has failed leaves an object with the right version and without its data.
            Body::Pull { object, .. }
                if (self.is_replica() || self.is_active()) && self.local.is_dirty(&object) =>
            {
                let body = Body::Have { object, seq: DECLINED };
                fx.push(Effect::Send { to: from, body });
            }
            Body::Pull { object, base } => fx.push(Effect::Push { to: from, object, base }),
            Body::Activate { keep, reset, entries, executed } => {
                self.on_activate(from, keep, reset, entries, &executed, fx)
            }
            Body::Follow { keep, reset, entries, executed } => {
                self.on_follow(from, keep, reset, entries, &executed, fx)
            }
            Body::Whole { complete } => self.on_whole(complete, fx),
            Body::Drop(proof) => self.on_drop(proof, fx),
            Body::Info { info, expired } => {
                self.note_expired_leases(from, expired);
                self.on_info(now, view, from, info.map(Into::into), fx)
            }
            Body::Unreadable => self.on_unreadable(now, view, from, fx),
            Body::Log { info, entries, dirty, executed } => {
                let reply = peering::LogReply { info: info.into(), entries, dirty, executed };
                self.on_log(view, from, reply, fx)
            }
            Body::Prepared => self.on_prepared(from, None, fx),
            Body::Kept { head } => self.on_prepared(from, Some(head), fx),
            Body::Listed { after, objects, done } if self.surplus_scan.is_some() => {
                self.on_primary_listed(after, objects, done, fx)
            }
            Body::Listed { after, objects, done } => self.on_listed(from, after, objects, done, fx),
            Body::Activated => self.on_activated(view, from, fx),
            // A primary takes no orders. The shard handles transfers and listings, which need the store.
            Body::Prepare { .. } | Body::Push { .. } | Body::PushAck { .. } | Body::List { .. } => {
            }
            // It also handles scrubs and the messages of back ends.
            Body::Have { .. }
            | Body::Fetch { .. }
            | Body::Excerpt { .. }
            | Body::Look { .. }
            | Body::Seen { .. }
            | Body::Repair { .. }
            | Body::Repaired { .. }
            | Body::Scrubbed { .. }
            | Body::Chunks(_) => {}
        }
    }
}
