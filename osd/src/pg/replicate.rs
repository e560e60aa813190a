//! One write: logged and sent to every member at once, acknowledged when all have it durably.

use super::log::{Entry, EntryFields, EntryKind, StoredOutcome};
use super::{Effect, MetaChange, Pg, PgTxn, Primary, Role, Token, log_key};
use messenger::message::Message;
use messenger::messages::peer::Change;
use messenger::messages::peer::{Body, PgHead, RepOp, rep_op_message};
use types::{EVersion, HObject, OsdId, ReqId};

/// Changes from the primary that cannot be applied yet.
pub const PARKED_MAX: usize = 4096;

/// A write on its way.
#[derive(Debug, Clone)]
pub(super) struct InFlight {
    version: u64,
    /// Who has not acknowledged: one bit per place in the acting set, then one per joiner.
    waiting: u32,
    write_id: u64,
    /// Of the same request, sent again.
    joined: Vec<u64>,
    message: Option<Message>,
    entry_alone: Option<Box<EntryAlone>>,
}

/// Writes, and bytes of them, by which a joiner may be behind before clients wait for it.
const ANSWERED_MAX: usize = 1024;
const ANSWERED_BYTES_MAX: usize = 8 << 20;

/// For joiners that lack the object.
#[derive(Debug, Clone)]
struct EntryAlone {
    /// As [`InFlight::waiting`].
    places: u32,
    message: Message,
}

/// Writes that clients have the answer of and joiners do not have yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Answered {
    writes: usize,
    /// Data that are kept for joiners.
    bytes: usize,
}

impl InFlight {
    fn bytes(&self) -> usize {
        self.message.as_ref().map_or(0, |message| message.data.len())
    }
    /// What the OSD at this place gets.
    fn message_for(&self, place: usize) -> Option<&Message> {
        match &self.entry_alone {
            Some(alone) if alone.places & (1 << place) != 0 => Some(&alone.message),
            _ => self.message.as_ref(),
        }
    }
}

/// A change that came before what it builds on: its session was opened after one that was lost.
#[derive(Debug, Clone)]
pub(super) struct Parked {
    entry: Entry,
    object: HObject,
    changes: Vec<Change>,
    complete: u64,
}

/// What the op engine made of a client's message.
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
    /// Comes back in [`Effect::Reply`].
    pub write_id: u64,
}

/// A resent request.
#[derive(Debug, PartialEq, Eq)]
pub enum Duplicate {
    /// Done: answer with this entry.
    Done(Entry),
    /// Under way: the id joins those of the first attempt.
    Joined,
}

impl Pg {
    /// Version of the next write.
    pub fn next_version(&self) -> EVersion {
        EVersion { epoch: self.epoch.0, version: self.log.head().version + 1 }
    }

    /// Whether `reqid` was executed before. If it is still under way, `write_id` is answered with it.
    pub fn find_duplicate(&mut self, reqid: &ReqId, write_id: u64) -> Option<Duplicate> {
        let entry = self.log.find(reqid)?;
        let version = entry.version.version;
        if version <= self.complete {
            return Some(Duplicate::Done(entry.clone()));
        }
        let write = self.in_flight.iter_mut().find(|w| w.version == version);
        write.expect("an incomplete entry is in flight").joined.push(write_id);
        Some(Duplicate::Joined)
    }

    /// Logs, stores and replicates a write. The PG is active.
    pub fn submit(&mut self, write: NewWrite, fx: &mut Vec<Effect>) {
        assert!(self.is_active(), "only an active primary takes writes");
        let version = write.version.version;
        let (following, lacking) = self.joiners_of(&write);
        let entry = Entry::new(&EntryFields {
            kind: write.kind,
            version: write.version,
            prior: write.prior,
            user_version: write.user_version,
            result: write.result,
            reqid: write.reqid,
            object: &write.object,
            outcomes: write.outcomes,
        });
        let members = self.info.mapping.acting.len();
        assert!(members + self.joiners.len() <= 32, "one bit for each");
        let head = PgHead { pg: self.id, epoch: self.epoch };
        let message = (members > 1 || following != lacking).then(|| {
            let mut message = rep_op_message(head, entry.bytes(), &write.changes, self.complete);
            if let Some(crc) = write.data_crc {
                message.data.set_crc(crc);
            }
            message
        });
        if let Some(message) = &message {
            for member in self.info.mapping.acting.iter().filter(|m| m.osd != self.me) {
                fx.push(Effect::Replicate { to: member.osd, message: message.clone() });
            }
        }
        let entry_alone = (lacking != 0).then(|| {
            let message = rep_op_message(head, entry.bytes(), &[], self.complete);
            Box::new(EntryAlone { places: lacking, message })
        });
        let in_flight = InFlight {
            version,
            waiting: (1u64 << members).wrapping_sub(1) as u32 | following,
            write_id: write.write_id,
            joined: Vec::new(),
            message,
            entry_alone,
        };
        for (index, joiner) in self.joiners.iter().enumerate().filter(|(_, j)| j.follows()) {
            let message =
                in_flight.message_for(members + index).expect("made for those who follow");
            fx.push(Effect::Replicate { to: joiner.osd, message: message.clone() });
        }
        self.in_flight.push_back(in_flight);
        self.apply(entry, write.object, write.changes, self.complete, fx);
    }

    /// The places of joiners that get writes, and of those among them that lack this object.
    fn joiners_of(&mut self, write: &NewWrite) -> (u32, u32) {
        let members = self.info.mapping.acting.len();
        let source = write.changes.iter().find_map(|change| match change {
            Change::CopyOf { snap } => Some(HObject { snap: *snap, ..write.object.clone() }),
            _ => None,
        });
        let (mut following, mut lacking) = (0, 0);
        for (index, joiner) in self.joiners.iter_mut().enumerate().filter(|(_, j)| j.follows()) {
            let place = 1 << (members + index);
            following |= place;
            // What has failed has changed nothing.
            if write.kind != EntryKind::Failed && joiner.skips(&write.object, source.as_ref()) {
                lacking |= place;
            }
        }
        (following, lacking)
    }

    /// Writes that are not durable everywhere, and the OSDs that the oldest of them waits for.
    pub fn waits_for(&self) -> (usize, Vec<OsdId>) {
        let oldest = self.in_flight.front().map_or(0, |write| write.waiting);
        let members = self.info.mapping.acting.iter().map(|m| m.osd).chain(self.joiners());
        let late = members.enumerate().filter(|(place, _)| oldest & (1 << place) != 0);
        (self.in_flight.len(), late.map(|(_, osd)| osd).collect())
    }

    /// Place in the acting set, or behind it among the joiners.
    fn place_of(&self, osd: OsdId) -> Option<usize> {
        let acting = &self.info.mapping.acting;
        let member = acting.iter().position(|m| m.osd == osd);
        let joiner = || self.joiners.iter().position(|j| j.osd == osd);
        member.or_else(|| joiner().map(|index| acting.len() + index))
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
            let is_change = entry.kind == EntryKind::Modify && entry.prior != EVersion::default();
            let changes = Some(&changes[..]).filter(|changes| is_change && !changes.is_empty());
            self.changed.note(version, &object, changes);
        }
        if self.is_whole() {
            self.changed.forget(complete);
        }
        let mut meta = Vec::with_capacity(2);
        meta.push(MetaChange::Set { key: log_key(version), value: entry.bytes().clone() });
        self.log.append(entry);
        if let Some((first, last)) = self.log.trim(complete.min(self.forgettable())) {
            meta.push(MetaChange::RemoveRange { first: log_key(first), last: log_key(last + 1) });
            // The tail's epoch is needed to compare logs exactly.
            meta.push(self.info_change());
        }
        let object = (!changes.is_empty()).then_some(object);
        let txn = PgTxn { object, changes, meta };
        fx.push(Effect::Persist { txn, token: Token::Entry(version) });
    }

    pub(super) fn on_rep_op(&mut self, from: OsdId, op: RepOp, fx: &mut Vec<Effect>) {
        if self.info.mapping.primary != Some(from) {
            return;
        }
        let RepOp { entry, changes, complete } = op;
        let Ok((entry, object)) = Entry::parse_with_object(&entry) else { return };
        let head = self.log.head().version;
        let Role::Member { active, parked } = &mut self.role else { return };
        let version = entry.version.version;
        let change = Parked { entry, object, changes, complete };
        if *active && version <= head {
            // Sent again after its session was lost: acknowledged again, once durable.
            self.ack_due |= version <= self.durable;
        } else if *active && version == head + 1 {
            if self.apply_next(change, fx) {
                self.run_parked(fx);
            }
        } else if parked.len() < PARKED_MAX {
            parked.insert(version, change);
            self.run_parked(fx);
        }
    }

    /// The change after the log's head. False if it is of another history.
    fn apply_next(&mut self, change: Parked, fx: &mut Vec<Effect>) -> bool {
        let Parked { entry, object, mut changes, complete } = change;
        if !entry.follows(self.log.head()) {
            return false;
        }
        self.complete = self.complete.max(complete);
        self.told = self.complete;
        if changes.is_empty() && entry.kind == EntryKind::Delete && self.is_kept() {
            // It may be an old one that the primary does not list any more.
            changes.push(Change::Remove);
        } else if changes.is_empty() && entry.kind != EntryKind::Failed {
            self.lack(&object, fx);
        }
        self.apply(entry, object, changes, complete, fx);
        true
    }

    /// Applies what has become next in order.
    pub(super) fn run_parked(&mut self, fx: &mut Vec<Effect>) {
        loop {
            let next = self.log.head().version + 1;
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
        if version > self.log.head().version {
            return;
        }
        self.durable = self.durable.max(version);
        match self.role {
            Role::Member { active: true, .. } => self.ack_due = true,
            Role::Primary(Primary::Active) => self.acknowledged(self.me, version, fx),
            _ => {}
        }
    }

    /// The acknowledgement to send once per batch: to whom, and up to which version.
    pub fn take_ack(&mut self) -> Option<(OsdId, u64)> {
        if !std::mem::take(&mut self.ack_due) {
            return None;
        }
        Some((self.info.mapping.primary?, self.durable))
    }

    /// Says the last acknowledgement once more; false if there is no primary to say it to.
    pub fn ack_again(&mut self) -> bool {
        let active = matches!(self.role, Role::Member { active: true, .. });
        self.ack_due |= active;
        active
    }

    pub(super) fn on_rep_ack(&mut self, from: OsdId, version: u64, fx: &mut Vec<Effect>) {
        if self.is_active() {
            self.acknowledged(from, version, fx);
            self.on_joiner_ack(from, fx);
        }
    }

    /// `osd` has everything up to `version` durably.
    pub(super) fn acknowledged(&mut self, osd: OsdId, version: u64, fx: &mut Vec<Effect>) {
        let Some(place) = self.place_of(osd) else { return };
        for write in self.in_flight.iter_mut().take_while(|w| w.version <= version) {
            write.waiting &= !(1 << place);
        }
        // Hold the reply until every member has it: any of them may be the only survivor.
        let needed = self.needed_places();
        while let Some(write) = self.in_flight.get_mut(self.answered.writes) {
            if write.waiting & needed != 0 {
                break;
            }
            self.complete = write.version;
            let write_ids = std::iter::once(write.write_id).chain(write.joined.drain(..));
            fx.extend(write_ids.map(|write_id| Effect::Reply { write_id }));
            if write.entry_alone.as_ref().is_some_and(|alone| write.waiting & !alone.places == 0) {
                write.message = None;
            }
            self.answered.writes += 1;
            self.answered.bytes += write.bytes();
        }
        while self.in_flight.front().is_some_and(|w| w.waiting == 0) {
            let write = self.in_flight.pop_front().expect("there is a first write");
            self.answered.writes -= 1;
            self.answered.bytes -= write.bytes();
        }
    }

    /// Whom clients wait for: the acting set, and joiners that lack nothing or are far behind.
    fn needed_places(&self) -> u32 {
        let members = self.info.mapping.acting.len();
        let far = self.answered.writes >= ANSWERED_MAX || self.answered.bytes >= ANSWERED_BYTES_MAX;
        let joiners = self.joiners.iter().enumerate();
        let needed = joiners.filter(|(_, joiner)| far || joiner.lacks_nothing());
        needed.fold((1u64 << members).wrapping_sub(1) as u32, |all, (at, _)| {
            all | 1 << (members + at)
        })
    }

    pub(super) fn on_peer_reset(&mut self, osd: OsdId, fx: &mut Vec<Effect>) {
        if let Role::Primary(Primary::Active) = self.role {
            let Some(place) = self.place_of(osd) else { return };
            self.remind_joiner(osd, fx);
            for write in self.in_flight.iter().filter(|w| w.waiting & (1 << place) != 0) {
                if let Some(message) = write.message_for(place) {
                    fx.push(Effect::Replicate { to: osd, message: message.clone() });
                }
            }
        }
        // Peering asks again on its timer.
    }

    /// The members do not know yet that all writes are durable everywhere, and no other write tells them.
    pub fn has_news(&self) -> bool {
        let all = self.in_flight.is_empty() && self.told < self.log.head().version;
        self.is_active() && self.info.mapping.announced && all
    }

    /// Tells them, so that they may answer reads, when no write has come for a tick.
    pub(super) fn tell_news(&mut self, fx: &mut Vec<Effect>) {
        let head = self.log.head().version;
        if std::mem::replace(&mut self.head_before, head) == head && self.has_news() {
            self.told = head;
            let body = Body::Whole { complete: head };
            fx.extend(self.others().map(|to| Effect::Send { to, body: body.clone() }));
        }
    }

    /// Whether this is a replica, and all changes of `object` are known to be durable on every member.
    pub fn is_everywhere(&self, object: &HObject) -> bool {
        let is_told = self.info.mapping.announced && self.told > 0;
        is_told && self.is_replica() && self.changed.is_as_of(object, self.complete)
    }

    /// Writes that are not yet durable everywhere.
    pub fn writes_in_flight(&self) -> usize {
        self.in_flight.len()
    }
}
