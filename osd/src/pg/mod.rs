//! One placement group as a state machine. Start with [`Pg::handle`]; client writes come in by
//! [`Pg::submit`].
//!
//! Reading order: [`interval`] (when a PG begins anew), [`log`], [`changed`], [`peering`] and `authority` (agreeing
//! before serving), `dirty`, `damaged` and `unfound` (objects that a copy lacks), [`replicate`] (one write), `join` (members that
//! are not whole yet), `keep` (what they have already), [`queue`] (order per object), `split` and `merge` (a pool gets
//! more PGs, or fewer). What members say to each other is in [`messenger::messages::peer`].
//!
//! The rule that everything here serves: a write is acknowledged when it is durable on *every*
//! member of the acting set, and the pool says how many that are at least. So any one member of the
//! last interval that served knows all that was acknowledged.

mod authority;
pub mod changed;
mod damaged;
mod dirty;
pub mod info;
pub mod interval;
mod join;
mod keep;
pub mod log;
mod merge;
pub mod peering;
pub mod queue;
mod repair;
pub mod replicate;
pub mod scrub_record;
mod split;
mod unfound;
#[cfg(test)]
mod world;

use bytes::Bytes;
use changed::{Changed, Parts};
pub use dirty::{DIRTY_PREFIX, Dirt, spare_of};
use dirty::{Dirty, SPARES_MAX};
use info::{CopyInfo, CopyState, PgInfo};
use interval::{Mapping, PastIntervals, same_interval};
use join::Joiner;
pub use keep::KEPT_KEY;
use keep::Sweep;
use log::{Entry, EntryKind, PgLog};
use messenger::message::Message;
use messenger::messages::peer::Body;
use messenger::messages::peer::Change;
use peering::Peering;
pub use peering::Progress;
use replicate::{Answered, InFlight, Parked};
use seastore::{ObjectName, TxnOp};
pub use split::Child;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::enc::{Decode, Encode};
use types::{EVersion, Epoch, HObject, Instant, OsdId, PgId, PoolId, SnapId};
pub use unfound::Verdict;

/// How long a primary may serve reads after its members last confirmed it, and so how long a new
/// primary waits for an old one that does not answer.
pub const LEASE: Duration = Duration::from_secs(4);
/// The same of OSDs that do not know of members that join.
const LEASE_BEFORE: Duration = Duration::from_secs(8);

/// Key of the encoded [`PgInfo`] in the meta object's omap.
pub const INFO_KEY: &[u8] = b"i";
/// Log entries are kept under this byte and the big-endian version.
const LOG_PREFIX: u8 = b'l';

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

/// What a PG looks up in the OSDMap.
pub trait MapView {
    fn epoch(&self) -> Epoch;
    /// `None` when the pool or the PG is gone.
    fn mapping(&self, pg: PgId) -> Option<Mapping>;
    fn is_up(&self, osd: OsdId) -> bool;
    /// Epoch at which it was last marked down.
    fn down_at(&self, osd: OsdId) -> Epoch;
    /// Up to which epoch the monitor has noted that it was alive.
    fn up_thru(&self, osd: OsdId) -> Epoch;
    /// Down, and its process is known to have ended.
    fn is_dead(&self, osd: OsdId) -> bool;
    /// The operator has said that its data are gone: `ceph osd lost`, `destroy` or `purge`.
    fn is_lost(&self, _: OsdId) -> bool {
        false
    }
    /// When this OSD answered its last heartbeat.
    fn answered_at(&self, osd: OsdId) -> Instant;
    /// All OSDs that exist.
    fn osds(&self) -> Vec<OsdId>;
    /// False until the map shows this incarnation as up: until then nothing is served.
    fn booted(&self) -> bool;
    /// Down since before the pool was created.
    fn died_before_pool(&self, osd: OsdId, pool: PoolId) -> bool;
}

#[derive(Debug)]
pub enum Input {
    /// A map newer than the last one. `gap`: epochs in between were never seen.
    Map {
        gap: bool,
    },
    /// From another OSD, whose map is not newer than ours.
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
    /// An object that we pulled is durable here.
    Received {
        object: HObject,
    },
    /// Answer to [`Effect::List`].
    Listed {
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
    },
    /// [`Effect::Wipe`] is done and durable.
    Wiped,
    /// [`Effect::Sweep`] is done up to this object; `None`: to the end.
    Swept {
        after: HObject,
        upto: Option<HObject>,
    },
    /// The session with this OSD was lost; what was sent may not have arrived.
    PeerReset(OsdId),
    /// The operator gives up the unfound objects.
    Verdict(Verdict),
    Tick,
}

/// What became durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Token {
    /// Log entries up to this version.
    Entry(u64),
    /// The info of this interval, activated.
    Activated(Epoch),
    /// The dirty set of this interval.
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
    /// Makes the second object a copy of the first: a spare, or the object of a spare.
    CloneObject(Box<[HObject; 2]>),
    RemoveObject(Box<HObject>),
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
    /// An encoded [`Body::RepOp`]; encoded once for all members.
    Replicate {
        to: OsdId,
        message: Message,
    },
    Persist {
        txn: PgTxn,
        token: Token,
    },
    /// The monitor is to note that this OSD is alive in this epoch.
    Alive {
        epoch: Epoch,
    },
    /// The PG is to be served by these OSDs, whom the map does not name; by those whom it names if there
    /// are none.
    Lend {
        acting: Vec<OsdId>,
    },
    /// Copy this object, as it is in our store, to that member.
    Push {
        to: OsdId,
        object: HObject,
        /// The member has its contents of this version: what has changed since is enough.
        base: Option<u64>,
    },
    /// List our own objects after this one.
    List {
        after: HObject,
    },
    /// Remove all objects in bounded steps.
    Wipe,
    /// Remove our own objects after this one and up to the last of `objects`, or with `done` to the end, that are
    /// not among them and were not changed after version `as_of`.
    Sweep {
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
        as_of: u64,
    },
    /// The write with this id is durable on every member of the acting set.
    Reply {
        write_id: u64,
    },
    /// The PG serves from now on.
    Active,
    /// A new interval: whatever clients wait for here, they send again; transfers end.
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

/// What this OSD is to the PG in this interval.
#[derive(Debug, Clone)]
enum Role {
    /// Replica or stray: does as the primary says.
    Member {
        active: bool,
        parked: BTreeMap<u64, Parked>,
    },
    Primary(Primary),
    Deleting,
}

#[derive(Debug, Clone)]
enum Primary {
    /// Fewer members are up than the pool needs.
    Undersized,
    Peering(Box<Peering>),
    /// All members have one log, which stays as it is until the PG is merged.
    Sealed,
    Active,
}

#[derive(Debug, Clone)]
pub struct Pg {
    id: PgId,
    me: OsdId,
    info: PgInfo,
    log: PgLog,
    changed: Changed,
    dirty: Dirty,
    /// Of a joiner: objects whose transfer has begun and has missed no write.
    arriving: BTreeSet<HObject>,
    epoch: Epoch,
    interval_began: Instant,
    role: Role,
    /// The monitor has noted that we were alive in this interval.
    announced: bool,
    /// An authority that could not read an object, and in which interval. Until the next activation.
    damaged: Option<(OsdId, Epoch)>,
    /// Of an active primary.
    joiners: Vec<Joiner>,
    /// Writes that are not yet durable everywhere, oldest first.
    in_flight: VecDeque<InFlight>,
    /// The first of them, which only joiners lack.
    answered: Answered,
    /// Version up to which everything is durable on all members.
    complete: u64,
    /// Replica: the primary has said so in this interval. Primary: the version of which it has said that.
    told: u64,
    /// Head of the log at the last tick.
    head_before: u64,
    /// Version up to which everything is durable here.
    durable: u64,
    ack_due: bool,
    /// This copy is filled and keeps what it has.
    kept: bool,
    /// It will, when everything that was there is removed.
    keeps_next: bool,
    sweep: Option<Sweep>,
    /// A copy that is not needed is being removed.
    dropping: bool,
    wiping: bool,
    /// Interval in which the copy was last emptied to be filled anew.
    wiped_in: Epoch,
    /// Since the last map: it has other objects, and so the next one begins an interval.
    is_reshaped: bool,
}

/// What [`Pg::state`] says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PgState {
    Replica,
    Undersized,
    /// No member that is up knows all that may have been acknowledged.
    Down,
    Peering,
    Recovering,
    /// It has peered, and waits to be merged.
    Sealed,
    /// It serves, and lacks members or has some that are not whole.
    Active,
    ActiveClean,
}

impl Pg {
    /// A PG that has no copy here yet. `known_new`: the pool was created with the map before, so
    /// no other OSD can have one either.
    pub fn create(
        id: PgId,
        me: OsdId,
        now: Instant,
        view: &dyn MapView,
        known_new: bool,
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
            past: PastIntervals { unknown: !known_new, ..PastIntervals::default() },
        };
        let mut pg = Self::with(id, me, info, PgLog::default(), Dirty::default());
        pg.epoch = view.epoch();
        pg.persist_info(Token::Nothing, fx);
        pg.start_interval(now, view, fx);
        Some(pg)
    }

    /// A PG from its meta object: `info`, keys and values of the dirty set, and the log entries in order, as
    /// they were stored.
    /// It does nothing before its first map.
    pub fn load(
        id: PgId,
        me: OsdId,
        info: &[u8],
        dirty: impl Iterator<Item = (Bytes, Bytes)>,
        entries: impl Iterator<Item = Bytes>,
    ) -> types::enc::Result<Self> {
        let info = PgInfo::from_slice(info)?;
        let replaced = Dirty::load(dirty)?;
        let mut parsed = Vec::new();
        for bytes in entries {
            parsed.push(Entry::parse(&bytes)?);
        }
        // Trimming removes keys in the same transactions that move the tail only now and then; the
        // first entry present decides.
        let tail = match parsed.first() {
            Some(first) if first.version.version > info.log_tail.version + 1 => {
                EVersion { epoch: first.version.epoch, version: first.version.version - 1 }
            }
            Some(_) => info.log_tail,
            None => info.log_head,
        };
        let mut log = PgLog::new(tail);
        for entry in parsed.into_iter().filter(|e| e.version.version > tail.version) {
            if entry.version.version != log.head().version + 1 {
                return Err(types::DecodeError::Invalid {
                    what: "log entry version",
                    value: entry.version.version,
                });
            }
            log.append(entry);
        }
        log.raise_user_version(info.last_user_version);
        let since = info.since;
        let mut pg = Self::with(id, me, info, log, replaced);
        pg.epoch = since;
        pg.durable = pg.log.head().version;
        Ok(pg)
    }

    fn with(id: PgId, me: OsdId, info: PgInfo, log: PgLog, dirty: Dirty) -> Self {
        Self {
            id,
            me,
            info,
            changed: Changed::after_version(log.head().version),
            log,
            dirty,
            arriving: BTreeSet::new(),
            epoch: Epoch(0),
            interval_began: Instant::ZERO,
            role: Role::Member { active: false, parked: BTreeMap::new() },
            announced: false,
            damaged: None,
            joiners: Vec::new(),
            in_flight: VecDeque::new(),
            answered: Answered::default(),
            complete: 0,
            told: 0,
            head_before: 0,
            durable: 0,
            ack_due: false,
            kept: false,
            keeps_next: false,
            sweep: None,
            dropping: false,
            wiping: false,
            wiped_in: Epoch(0),
            is_reshaped: false,
        }
    }

    pub fn id(&self) -> PgId {
        self.id
    }
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }
    /// First epoch of the current interval.
    pub fn since(&self) -> Epoch {
        self.info.since
    }
    pub fn mapping(&self) -> &Mapping {
        &self.info.mapping
    }
    pub fn log(&self) -> &PgLog {
        &self.log
    }
    /// What of `object` has changed after `version`; `None` if it has to be copied as a whole.
    pub fn parts_changed(&self, object: &HObject, version: u64) -> Option<&Parts> {
        self.changed.parts(object, version)
    }
    pub fn is_primary(&self) -> bool {
        matches!(self.role, Role::Primary(_))
    }
    /// Objects of this copy are being replaced.
    pub fn is_being_copied(&self) -> bool {
        self.info.state != CopyState::Complete
    }
    /// This copy is being backfilled.
    pub fn is_incomplete(&self) -> bool {
        self.info.state == CopyState::Incomplete
    }
    /// Objects that are being replaced, one by one.
    pub fn dirty(&self) -> impl Iterator<Item = &HObject> {
        self.dirty.iter()
    }
    pub fn is_dirty(&self, object: &HObject) -> bool {
        self.dirty.contains(object)
    }
    pub fn is_active(&self) -> bool {
        matches!(self.role, Role::Primary(Primary::Active))
    }
    /// A copy whose PG is elsewhere now: the primary says when it may go.
    pub fn is_stray(&self) -> bool {
        let member = matches!(self.role, Role::Member { .. });
        member && !self.dropping && !self.info.mapping.names(self.me)
    }
    /// It gets writes, and does not serve yet.
    pub fn is_joining(&self) -> bool {
        let follows = matches!(self.role, Role::Member { active: true, .. });
        follows && self.info.last_started != self.info.since
    }
    /// True once members have begun to be deleted: requests are no longer meant for us.
    pub fn is_deleting(&self) -> bool {
        matches!(self.role, Role::Deleting)
    }
    /// This copy is removed because its PG has moved away.
    pub fn is_dropping(&self) -> bool {
        self.dropping
    }
    /// Its objects are being removed.
    pub fn is_wiping(&self) -> bool {
        self.wiping
    }
    pub fn state(&self) -> PgState {
        match &self.role {
            Role::Member { .. } | Role::Deleting => PgState::Replica,
            Role::Primary(Primary::Undersized) => PgState::Undersized,
            Role::Primary(Primary::Peering(p)) => p.state(),
            Role::Primary(Primary::Sealed) => PgState::Sealed,
            Role::Primary(Primary::Active) if self.is_whole() => PgState::ActiveClean,
            Role::Primary(Primary::Active) => PgState::Active,
        }
    }
    /// Epoch of the last activation.
    pub fn last_started(&self) -> Epoch {
        self.info.last_started
    }

    pub fn handle(&mut self, now: Instant, view: &dyn MapView, input: Input, fx: &mut Vec<Effect>) {
        match input {
            Input::Map { gap } => self.on_map(now, view, gap, fx),
            Input::Message { from, epoch, body } => {
                // Said in an interval that is over here.
                if epoch >= self.info.since {
                    self.on_message(now, view, from, body, fx);
                }
            }
            Input::Durable(token) => self.on_durable(view, token, fx),
            Input::Pushed { to, object } => self.on_pushed(to, object, fx),
            Input::Received { object } => self.on_received(object, fx),
            Input::Listed { after, objects, done } => self.on_listed_here(after, objects, done, fx),
            Input::Wiped => self.on_wiped(view, fx),
            Input::PeerReset(osd) => self.on_peer_reset(osd, fx),
            Input::Swept { after, upto } => self.on_swept(&after, upto, fx),
            Input::Verdict(verdict) => self.on_verdict(now, view, verdict, fx),
            Input::Tick => self.on_tick(now, view, fx),
        }
    }

    /// The OSD goes on from this map. It lies in another store shard, and may have become durable before what this
    /// PG noted of its intervals.
    pub fn on_stored_map(&mut self, view: &dyn MapView) {
        let differs =
            view.mapping(self.id).is_some_and(|now| !same_interval(&self.info.mapping, &now));
        self.info.past.unknown |= differs && self.info.since < view.epoch();
    }

    fn on_map(&mut self, now: Instant, view: &dyn MapView, gap: bool, fx: &mut Vec<Effect>) {
        if matches!(self.role, Role::Deleting) {
            return;
        }
        let first_map = self.interval_began == Instant::ZERO;
        if view.epoch() < self.info.since || (view.epoch() <= self.epoch && !first_map) {
            return;
        }
        let Some(mapping) = view.mapping(self.id) else {
            self.role = Role::Deleting;
            self.in_flight.clear();
            self.answered = Answered::default();
            fx.push(Effect::Interval);
            fx.push(Effect::meta(self.dirty.clear(), Token::Nothing));
            self.wipe(fx);
            return;
        };
        let last = self.epoch;
        self.epoch = self.epoch.max(view.epoch());
        let is_reshaped = std::mem::take(&mut self.is_reshaped);
        let goes_on = same_interval(&self.info.mapping, &mapping) && !gap && !is_reshaped;
        if goes_on {
            self.info.mapping.pg_num = mapping.pg_num;
        }
        if goes_on && !first_map && self.forget_down(view) {
            self.note_alive(view);
            self.step_members(fx);
            self.poll(now, view, fx);
            return;
        }
        if !goes_on {
            if self.is_whole() {
                self.changed.forget_now(self.complete);
            }
            let old = std::mem::replace(&mut self.info.mapping, mapping);
            // A primary that the monitor did not see alive in an interval never served in it.
            let began = |primary| view.up_thru(primary) >= self.info.since;
            if !old.announced || old.primary.is_some_and(began) {
                self.info.past.add(self.info.since, last, &old);
            }
            self.info.past.unknown |= gap;
            self.info.since = self.epoch;
            self.persist_info(Token::Nothing, fx);
        }
        self.start_interval(now, view, fx);
    }

    fn start_interval(&mut self, now: Instant, view: &dyn MapView, fx: &mut Vec<Effect>) {
        fx.push(Effect::Interval);
        self.undo_transfers(fx);
        self.interval_began = now.max(Instant(1));
        self.in_flight.clear();
        self.answered = Answered::default();
        self.joiners.clear();
        self.sweep = None;
        self.told = 0;
        self.ack_due = false;
        if !self.wiping {
            self.dropping = false;
        }
        self.note_alive(view);
        self.role = if self.info.mapping.primary != Some(self.me) || !view.booted() {
            Role::Member { active: false, parked: BTreeMap::new() }
        } else if !self.info.mapping.may_serve() {
            Role::Primary(Primary::Undersized)
        } else {
            Role::Primary(Primary::Peering(Box::default()))
        };
        self.ask_monitor(fx);
        self.poll(now, view, fx);
    }

    fn note_alive(&mut self, view: &dyn MapView) {
        let since = self.info.since;
        self.announced = !self.info.mapping.announced || view.up_thru(self.me) >= since;
    }

    /// What has to be in the map before this interval gets on.
    fn ask_monitor(&self, fx: &mut Vec<Effect>) {
        match &self.role {
            // Not before it is sure that we will serve: it would be waited for us later.
            Role::Primary(Primary::Peering(p)) if !self.announced && p.has_authority() => {
                fx.push(Effect::Alive { epoch: self.info.since });
            }
            // Others than those who served are there.
            Role::Primary(Primary::Undersized) if self.info.mapping.is_lent() => {
                fx.push(Effect::Lend { acting: Vec::new() });
            }
            _ => {}
        }
    }

    fn on_durable(&mut self, view: &dyn MapView, token: Token, fx: &mut Vec<Effect>) {
        match token {
            Token::Nothing => {}
            Token::Entry(version) => self.on_entry_durable(version, fx),
            Token::Activated(since) if since == self.info.since => match &mut self.role {
                Role::Member { .. } => self.send_primary(Body::Activated, fx),
                Role::Primary(_) => self.on_activated(view, self.me, fx),
                Role::Deleting => {}
            },
            Token::Prepared(since) if since == self.info.since => match &mut self.role {
                Role::Member { .. } => self.send_primary(Body::Prepared, fx),
                Role::Primary(_) => self.on_prepared_here(fx),
                Role::Deleting => {}
            },
            Token::Activated(_) | Token::Prepared(_) => {}
        }
    }

    fn send_primary(&self, body: Body, fx: &mut Vec<Effect>) {
        if let Some(to) = self.info.mapping.primary {
            fx.push(Effect::Send { to, body });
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
            Body::Query => {
                let info = (!self.dropping).then(|| self.copy_info().into());
                fx.push(Effect::Send { to: from, body: Body::Info { info } });
            }
            Body::GetLog => {
                let entries = self.log.after(0).map(|e| e.bytes().clone()).collect();
                let dirty = self.dirty.iter().cloned().collect();
                let body = Body::Log { info: self.copy_info().into(), entries, dirty };
                fx.push(Effect::Send { to: from, body });
            }
            Body::Prepare { wipe, objects, keep } if !self.is_primary() => {
                self.prepare(wipe, objects, keep, fx)
            }
            Body::Pull { object, base } => fx.push(Effect::Push { to: from, object, base }),
            Body::Activate { keep, reset, entries } => self.on_activate(keep, reset, entries, fx),
            Body::Follow { keep, reset, entries } => self.on_follow(keep, reset, entries, fx),
            Body::Whole { complete } => self.on_whole(complete, fx),
            Body::Drop => self.on_drop(fx),
            Body::Info { info } => self.on_info(now, view, from, info.map(Into::into), fx),
            Body::Log { info, entries, dirty } => {
                self.on_log(from, info.into(), entries, dirty, fx)
            }
            Body::Prepared => self.on_prepared(from, fx),
            Body::Listed { after, objects, done } if self.sweep.is_some() => {
                self.on_sweep_listed(after, objects, done, fx)
            }
            Body::Listed { after, objects, done } => self.on_listed(from, after, objects, done, fx),
            Body::Activated => self.on_activated(view, from, fx),
            // Transfers and listings need the store: the shard does them.
            Body::Prepare { .. } | Body::Push { .. } | Body::PushAck { .. } | Body::List { .. } => {
            }
            // So it does scrubs, and transfers.
            Body::Have { .. }
            | Body::Look { .. }
            | Body::Seen { .. }
            | Body::Mend { .. }
            | Body::Mended { .. }
            | Body::Scrubbed { .. } => {}
        }
    }

    pub fn copy_info(&self) -> CopyInfo {
        CopyInfo {
            state: self.info.state,
            last_started: self.info.last_started,
            head: self.log.head(),
            tail: self.log.tail(),
            past: self.info.past.clone(),
        }
    }

    fn info_change(&mut self) -> MetaChange {
        self.info.log_tail = self.log.tail();
        self.info.log_head = self.log.head();
        self.info.last_user_version = self.log.last_user_version();
        MetaChange::Set { key: Bytes::from_static(INFO_KEY), value: self.info.to_vec().into() }
    }

    fn persist_info(&mut self, token: Token, fx: &mut Vec<Effect>) {
        let meta = vec![self.info_change()];
        fx.push(Effect::meta(meta, token));
    }

    /// Remembers that `objects` (or with `wipe` everything) are being replaced. With `keep`, what is here is compared
    /// before it is.
    fn prepare(&mut self, wipe: bool, objects: Vec<HObject>, keep: bool, fx: &mut Vec<Effect>) {
        if matches!(self.role, Role::Member { active: true, .. }) {
            // Said before we took the log over, and late.
            return;
        }
        if wipe && self.wiped_in == self.info.since {
            // Asked again: what has come since must stay.
            if !self.wiping {
                self.persist_info(Token::Prepared(self.info.since), fx);
            }
            return;
        }
        let mut meta = Vec::new();
        // Of a copy without a log nothing is known: one that could not be read may have been there.
        let is_known = match self.info.state {
            CopyState::Incomplete => self.kept,
            _ => self.log.head().version > 0,
        };
        let has_some = keep && is_known;
        let empty = wipe && (!has_some || self.wiping);
        if wipe {
            self.wiped_in = self.info.since;
            self.keeps_next = keep;
            meta = self.forget_log(!empty);
        } else {
            self.info.state = CopyState::Recovering;
            // A joiner needs no spares: the PG serves with enough other copies.
            let spares = self.info.mapping.contains(self.me) && objects.len() <= SPARES_MAX;
            meta.extend(
                self.dirty.add(objects, if spares { Dirt::Untouched } else { Dirt::Lacking }),
            );
        }
        meta.push(self.info_change());
        let token = if empty { Token::Nothing } else { Token::Prepared(self.info.since) };
        fx.push(Effect::meta(meta, token));
        if empty {
            self.wipe(fx);
        }
    }

    /// From now on this copy is incomplete. `kept`: its objects stay, to be compared.
    fn forget_log(&mut self, kept: bool) -> Vec<MetaChange> {
        self.info.state = CopyState::Incomplete;
        self.info.last_started = Epoch(0);
        // It has nothing left to say of who may have served.
        self.info.past.unknown = true;
        self.log = PgLog::default();
        self.durable = 0;
        let mut meta = if kept { self.dirty.give_up_old() } else { self.dirty.clear() };
        meta.push(self.keep_change(kept));
        meta.push(MetaChange::RemoveRange { first: log_key(0), last: log_key(u64::MAX) });
        meta
    }

    fn wipe(&mut self, fx: &mut Vec<Effect>) {
        if !self.wiping {
            self.wiping = true;
            fx.push(Effect::Wipe);
        }
    }

    fn on_wiped(&mut self, view: &dyn MapView, fx: &mut Vec<Effect>) {
        self.wiping = false;
        if matches!(self.role, Role::Deleting) || self.dropping {
            fx.push(Effect::Gone);
            return;
        }
        if self.info.state != CopyState::Incomplete {
            return;
        }
        let token = Token::Prepared(self.info.since);
        if self.keeps_next {
            let meta = vec![self.keep_change(true)];
            fx.push(Effect::meta(meta, token));
        } else {
            self.on_durable(view, token, fx);
        }
    }

    /// The primary says that this copy is not needed: only strays obey.
    fn on_drop(&mut self, fx: &mut Vec<Effect>) {
        if self.info.mapping.names(self.me) || self.dropping {
            return;
        }
        self.dropping = true;
        // Objects go in many transactions, and the PG may come back after a crash between them.
        let mut meta = self.forget_log(false);
        meta.push(self.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
        self.wipe(fx);
    }

    fn on_activate(
        &mut self,
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
        fx: &mut Vec<Effect>,
    ) {
        let since = self.info.since;
        match &self.role {
            Role::Member { active: false, .. } => {}
            // The answer was lost, or is on its way.
            Role::Member { active: true, .. } if self.info.last_started == since => {
                self.persist_info(Token::Activated(since), fx);
                return;
            }
            _ => return,
        }
        let Some(parsed) = self.continuation(keep, reset, entries) else { return };
        self.adopt(keep, reset, parsed, fx);
        if let Role::Member { active, .. } = &mut self.role {
            *active = true;
        }
        self.run_parked(fx);
    }

    /// The entries, if our log can go on with them behind `keep`.
    fn continuation(&self, keep: EVersion, reset: bool, entries: Vec<Bytes>) -> Option<Vec<Entry>> {
        let mut parsed: Vec<Entry> = Vec::with_capacity(entries.len());
        for bytes in entries {
            let head = parsed.last().map_or(keep, |e| e.version);
            parsed.push(Entry::parse(&bytes).ok().filter(|entry| entry.follows(head))?);
        }
        (reset || self.log.contains(keep)).then_some(parsed)
    }

    /// Makes the log that of the authority from `keep` on.
    fn take_log(&mut self, keep: EVersion, reset: bool, entries: Vec<Entry>) -> Vec<MetaChange> {
        let mut meta = Vec::with_capacity(entries.len() + 4);
        if reset {
            self.log = PgLog::new(keep);
            self.changed = Changed::after_version(keep.version);
            meta.push(MetaChange::RemoveRange { first: log_key(0), last: log_key(u64::MAX) });
        } else if self.log.head().version > keep.version {
            self.log.rewind(keep.version);
            let first = log_key(keep.version + 1);
            meta.push(MetaChange::RemoveRange { first, last: log_key(u64::MAX) });
        }
        for entry in entries {
            meta.push(MetaChange::Set {
                key: log_key(entry.version.version),
                value: entry.bytes().clone(),
            });
            if entry.kind != EntryKind::Failed {
                self.changed.note(entry.version.version, &entry.object(), None);
            }
            self.log.append(entry);
        }
        meta
    }

    /// Takes over the authoritative log from `keep` on and records that this interval has started.
    fn adopt(&mut self, keep: EVersion, reset: bool, entries: Vec<Entry>, fx: &mut Vec<Effect>) {
        self.info.last_started = self.info.since;
        self.info.past.clear();
        self.damaged = None;
        let meta = self.become_whole(keep, reset, entries);
        fx.push(Effect::meta(meta, Token::Activated(self.info.since)));
    }

    /// Takes over the authoritative log from `keep` on: all objects are as that says.
    fn become_whole(
        &mut self,
        keep: EVersion,
        reset: bool,
        entries: Vec<Entry>,
    ) -> Vec<MetaChange> {
        let mut meta = self.take_log(keep, reset, entries);
        meta.extend(self.dirty.clear());
        if self.kept {
            meta.push(self.keep_change(false));
        }
        self.info.state = CopyState::Complete;
        // What activation finds is on every member once they all say so.
        self.complete = self.log.head().version;
        self.durable = self.complete;
        meta.push(self.info_change());
        meta
    }
}
