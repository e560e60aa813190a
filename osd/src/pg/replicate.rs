//! Replication of one write: the primary logs and stores it, and sends it to the replicas on the route of its [`scheme`].
//! Each replica acknowledges to the primary, which replies to the client when the write is durable on all of them.

use super::acks::Ack;
use super::executed::{Earlier, Record};
use super::log::{Entry, EntryFields, EntryKind, StoredOutcome};
use super::totals::Totals;
use super::{Effect, MetaChange, Pg, PgTxn, Primary, Role, Token, decoded, log_key, scheme};
use messenger::messages::peer::Change;
use messenger::messages::peer::{Body, PgHead, RepOp, RepOpHead, rep_op_message};
use types::bound::Bound;
use types::{EVersion, HObject, OsdId, ReqId, SnapId};

/// The most writes that a replica keeps because it cannot apply them yet.
pub const PARKED_MAX: Bound = Bound { name: "osd.parked_writes", value: 4096, least: 1 };

/// The most writes of which a primary remembers that they have waited and not run.
const UNEXECUTED_MAX: usize = 4096;

/// A write that has arrived before its predecessor, which happens after a lost session.
#[derive(Debug, Clone)]
pub(super) struct Parked {
    entry: Entry,
    object: HObject,
    changes: Vec<Change>,
    complete: u64,
    tail_replies: bool,
}

/// The key of the slot in which a request waits for [`Effect::Reply`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteId(pub u64);

/// A change of one object that is ready to be logged.
#[derive(Debug)]
pub struct NewWrite {
    pub kind: EntryKind,
    /// From [`Pg::next_version`].
    pub version: EVersion,
    pub prior: EVersion,
    pub user_version: u64,
    pub result: i32,
    pub reqid: ReqId,
    pub object: HObject,
    pub changes: Vec<Change>,
    /// Checksum of the data in `changes`, if it is known ([`messenger::message::Data::crc`]).
    pub data_crc: Option<u32>,
    pub outcomes: Vec<StoredOutcome>,
    /// The request that waits for the write, if any.
    pub write_id: Option<WriteId>,
    /// The client accepts a reply from the tail, and the log entry contains all of that reply.
    pub tail_replies: bool,
    /// The usage of the PG after the write, if it is known.
    pub totals: Option<Totals>,
}

impl NewWrite {
    /// A write of the OSD itself, which belongs to no request. `prior` is the object's version before it.
    pub fn internal(
        kind: EntryKind,
        object: HObject,
        (prior, version): (EVersion, EVersion),
        changes: Vec<Change>,
    ) -> Self {
        Self {
            kind,
            version,
            prior,
            user_version: 0,
            result: 0,
            reqid: ReqId::default(),
            object,
            changes,
            data_crc: None,
            outcomes: Vec::new(),
            write_id: None,
            tail_replies: false,
            totals: None,
        }
    }
}

impl Pg {
    /// Version of the next write.
    pub fn next_version(&self) -> EVersion {
        EVersion { epoch: self.local.epoch.0, version: self.local.log.head().version + 1 }
    }

    /// The version up to which every write is durable on the whole acting set.
    pub fn complete(&self) -> u64 {
        self.local.complete
    }

    /// What is known of earlier attempts of a request for `object`. Clients choose their IDs, so an entry of another
    /// object says nothing.
    pub fn earlier(&self, reqid: &ReqId, object: &HObject, is_resent: bool) -> Earlier {
        let log = &self.local.log;
        if is_resent && log.last_of(reqid).is_none() && !self.unexecuted.contains(reqid) {
            return self.local.executed.find(reqid, object.hash);
        }
        let entry = log.find(reqid).filter(|entry| entry.object() == *object);
        entry.map_or(Earlier::NotExecuted, |entry| Earlier::Executed(Record::of(entry)))
    }

    /// A write waits while the PG takes others. Those of its client may be forgotten before it is resent, and it must
    /// not pass for one of them.
    pub fn note_waiting(&mut self, reqid: ReqId, object: &HObject, is_resent: bool) {
        if self.is_active() && self.earlier(&reqid, object, is_resent) == Earlier::NotExecuted {
            self.unexecuted.insert(reqid);
        }
        if self.unexecuted.len() > UNEXECUTED_MAX {
            self.unexecuted.pop_first();
        }
    }

    /// If an attempt of `reqid` is still in flight, has `write_id` acknowledged with it, and returns true.
    pub fn join(&mut self, reqid: &ReqId, write_id: WriteId) -> bool {
        let version = self.local.log.find(reqid).map_or(0, |entry| entry.version.version);
        let is_in_flight = version > self.local.complete;
        if is_in_flight {
            self.writes.join(version, write_id);
        }
        is_in_flight
    }

    /// Whether all writes wait until the acting set has reached `min_size`.
    pub fn blocks_writes(&self) -> bool {
        self.targets.block_writes(&self.local.log)
    }

    /// Returns true if a write that needs these objects has to wait for recovery targets, because the acting set is below
    /// `min_size`. [`Effect::Recovered`] or a new interval follows.
    pub fn await_targets(&mut self, objects: &[HObject], fx: &mut Vec<Effect>) -> bool {
        self.blocks_writes() || self.targets.await_objects(objects, fx)
    }

    /// Logs, stores and replicates a write. The PG is active, and the write has passed [`Self::await_targets`].
    pub fn submit(&mut self, mut write: NewWrite, fx: &mut Vec<Effect>) {
        assert!(self.is_active(), "only an active primary takes writes");
        assert_eq!(write.version, self.next_version(), "pg {}", self.local.id);
        self.unexecuted.remove(&write.reqid);

        let fields = EntryFields {
            kind: write.kind,
            version: write.version,
            prior: write.prior,
            user_version: write.user_version,
            result: write.result,
            reqid: write.reqid,
            object: &write.object,
            outcomes: std::mem::take(&mut write.outcomes),
        };
        let entry = Entry::with_totals(&fields, write.totals.as_ref());
        // The tail hears nothing from recovery targets, for which a reply may have to wait.
        let mapping = &self.local.info.mapping;
        write.tail_replies &= self.targets.is_empty()
            && mapping.shortfall() == 0
            && scheme::of(mapping, write.tail_replies).tail(mapping).is_some();
        if write.tail_replies {
            self.tail_replies.expect(&self.local, &entry);
        }
        self.writes.send(&self.local, &mut self.targets, &entry, &write, fx);
        self.apply(entry, write.object, write.changes, self.local.complete, fx);
    }

    /// Writes that are not durable everywhere, and the OSDs that the oldest of them waits for.
    pub fn waits_for(&self) -> (usize, Vec<OsdId>) {
        self.writes.waits_for(&self.local, &self.targets)
    }

    /// Appends to the log and stores, in one transaction.
    fn apply(
        &mut self,
        entry: Entry,
        object: HObject,
        changes: Vec<Change>,
        complete: u64,
        fx: &mut Vec<Effect>,
    ) {
        let version = entry.version.version;
        if entry.kind != EntryKind::Failed {
            let is_copy = matches!(changes.first(), Some(Change::CopyOf { .. }));
            let is_new = entry.prior == EVersion::default() && !is_copy;
            let is_change = entry.kind == EntryKind::Modify && !is_new && !changes.is_empty();
            self.local.changed.note(version, &object, is_change.then_some(&changes));
        }
        self.local.changed.forget(complete);
        let mut meta = Vec::with_capacity(2);
        meta.push(MetaChange::Set { key: log_key(version), value: entry.bytes().clone() });
        self.local.log.append(entry);
        // Below `min_size`, replicas that are down have the only other copies of some objects. A log that no longer reached
        // back to them would have those copies given up for a backfill.
        let is_short = self.local.info.mapping.shortfall() > 0;
        let forgettable = if is_short { 0 } else { complete.min(self.targets.forgettable()) };
        self.local.trim_log(forgettable, &mut meta);
        // No scrub finds an object that has been removed, so its failed repair ends here.
        let is_in_repair = self.is_being_copied() && (self.is_replica() || self.is_active());
        let ends_repair = is_in_repair && matches!(changes.last(), Some(Change::Remove));
        let removed = ends_repair.then(|| object.clone());
        let object = (!changes.is_empty()).then_some(object);
        let txn = PgTxn { object, changes, meta };
        let token = Token::Entry { version, since: self.local.info.since };
        fx.push(Effect::Persist { txn, token });
        if let Some(object) = removed {
            self.local.on_repaired(&object, fx);
        }
    }

    pub(super) fn on_rep_op(&mut self, from: OsdId, op: RepOp, fx: &mut Vec<Effect>) {
        let mapping = &self.local.info.mapping;
        if mapping.primary != Some(from)
            && scheme::next_hops(mapping, from).all(|to| to != self.local.me)
        {
            return;
        }
        let RepOp { entry, changes, complete, tail_replies, session } = op;
        let Some((entry, object)) = decoded(from, Entry::parse_with_object(&entry), fx) else {
            return;
        };
        let head = self.local.log.head().version;
        let Role::Member { active, parked } = &mut self.role else { return };
        let version = entry.version.version;
        let change = Parked { entry, object, changes, complete, tail_replies };
        let is_next = *active && version == head + 1;
        self.acks.on_write(session.filter(|_| is_next && mapping.primary == Some(from)));
        if *active && version <= head {
            // Sent again after its session was lost: acknowledged again, once durable.
            self.acks.repeat_if(version <= self.local.durable);
        } else if is_next {
            if self.apply_next(change, fx) {
                self.run_parked(fx);
            }
        } else if !PARKED_MAX.is_reached_by(parked.len()) {
            parked.insert(version, change);
            self.run_parked(fx);
        }
    }

    /// Applies and relays the write after the log's head. Returns false if it belongs to another history.
    fn apply_next(&mut self, change: Parked, fx: &mut Vec<Effect>) -> bool {
        let Parked { entry, object, mut changes, complete, tail_replies } = change;
        if !entry.follows(self.local.log.head()) {
            return false;
        }
        self.local.complete = self.local.complete.max(complete);
        self.published = self.local.complete;
        for to in scheme::next_hops(&self.local.info.mapping, self.local.me) {
            let pg = PgHead { pg: self.local.id, epoch: self.local.epoch };
            let head = RepOpHead { pg, complete, tail_replies };
            let message = rep_op_message(head, entry.bytes(), &changes).into();
            fx.push(Effect::Replicate { to, message });
        }
        if tail_replies {
            self.tail_replies.expect(&self.local, &entry);
        }
        if changes.is_empty() && entry.kind == EntryKind::Delete && self.local.is_kept() {
            // A backfill target may have kept an old copy, which the primary will not list.
            changes.push(Change::Remove);
        } else if changes.is_empty() && entry.kind != EntryKind::Failed {
            self.local.lack(&object, fx);
        } else if creates_head(&entry, &object) && !self.is_replica() {
            // The write must not build on the kept copy of an earlier object of that name. The scan for
            // surplus objects may have missed that, because a listing can overtake a write that is resent.
            changes.insert(0, Change::Remove);
        } else if self.is_being_copied() && self.is_replica() {
            self.local.inherit_dirt(&object, &changes, fx);
        }
        self.apply(entry, object, changes, complete, fx);
        true
    }

    /// Applies the parked writes that follow the head of the log.
    pub(super) fn run_parked(&mut self, fx: &mut Vec<Effect>) {
        loop {
            let next = self.local.log.head().version + 1;
            let Role::Member { active: true, parked } = &mut self.role else { return };
            while parked.first_key_value().is_some_and(|(v, _)| *v < next) {
                parked.pop_first();
            }
            let Some(change) = parked.remove(&next) else { return };
            if !self.apply_next(change, fx) {
                return;
            }
        }
    }

    pub(super) fn on_entry_durable(&mut self, version: u64, fx: &mut Vec<Effect>) {
        if version > self.local.log.head().version {
            return;
        }
        self.local.durable = self.local.durable.max(version);
        let me = self.local.me;
        match self.role {
            Role::Member { active: true, .. } => self.acks.on_durable(),
            Role::Primary(Primary::Active) => {
                self.writes.on_ack(&mut self.local, &self.targets, me, version, fx)
            }
            _ => {}
        }
        self.advance_tail_replies(fx);
    }

    /// A tail that has replied to a write also serves reads of it, without waiting to hear from the primary.
    fn advance_tail_replies(&mut self, fx: &mut Vec<Effect>) {
        if let Some(version) = self.tail_replies.advance(&self.local, fx) {
            self.local.complete = self.local.complete.max(version);
            self.published = self.local.complete;
        }
    }

    pub fn owes_ack(&self) -> bool {
        self.acks.is_due()
    }

    /// Takes the acknowledgement that is due at the end of the turn.
    pub fn take_ack(&mut self) -> Option<Ack> {
        let durable = self.local.durable;
        let ack = self.acks.take(self.local.info.mapping.primary, durable)?;
        let head = self.local.log.head();
        assert!(
            durable <= head.version,
            "pg {}: {durable} is beyond the log's head {head}",
            self.local.id
        );
        Some(ack)
    }

    /// Has the last acknowledgement repeated. Returns false if this OSD follows no primary.
    pub fn ack_again(&mut self) -> bool {
        let active = matches!(self.role, Role::Member { active: true, .. });
        self.acks.repeat_if(active);
        active
    }

    pub(super) fn on_rep_ack(&mut self, from: OsdId, version: u64, fx: &mut Vec<Effect>) {
        // Only the store says what is durable here.
        if from == self.local.me {
            return;
        }
        if self.is_active() {
            self.writes.on_ack(&mut self.local, &self.targets, from, version, fx);
            self.targets.on_ack(from, fx);
        } else if self.is_replica() {
            self.tail_replies.on_ack(&self.local, from, version);
            self.advance_tail_replies(fx);
        }
    }

    pub(super) fn on_peer_reset(&mut self, osd: OsdId, fx: &mut Vec<Effect>) {
        if let Role::Primary(Primary::Active) = self.role {
            self.targets.remind(osd, fx);
            self.writes.resend(&self.local, &self.targets, osd, fx);
        }
    }

    /// Whether all writes are complete and the replicas do not know that. They usually learn it with the next write.
    pub fn has_unpublished_writes(&self) -> bool {
        let all = self.writes.len() == 0 && self.published < self.local.log.head().version;
        self.is_active() && all
    }

    /// Informs the replicas when no write has come for a tick, so that they may serve reads.
    pub(super) fn publish_complete(&mut self, fx: &mut Vec<Effect>) {
        let head = self.local.log.head().version;
        if std::mem::replace(&mut self.head_before, head) == head && self.has_unpublished_writes() {
            self.published = head;
            let body = Body::Whole { complete: head };
            fx.extend(self.others().map(|to| Effect::Send { to, body: body.clone() }));
        }
    }

    /// Whether this is a replica, and all changes of `object` are known to be durable on the whole acting set.
    pub fn is_everywhere(&self, object: &HObject) -> bool {
        self.published > 0
            && self.is_replica()
            && self.local.info.mapping.shortfall() == 0
            && self.local.changed.is_as_of(object, self.local.complete)
    }

    /// Writes that are not yet durable everywhere.
    pub fn writes_in_flight(&self) -> usize {
        self.writes.len()
    }
}

/// Whether a write has found no object. A new clone replaces any old one by itself.
fn creates_head(entry: &Entry, object: &HObject) -> bool {
    entry.kind == EntryKind::Modify
        && entry.prior == EVersion::default()
        && object.snap == SnapId::HEAD
}
