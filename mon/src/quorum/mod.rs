//! The log of several monitors: OmniPaxos, driven without I/O.
//!
//! [`Quorum`] adds what the library leaves to its user. Its storage is synchronous, ours is not: what a
//! member says of its own log waits until that is durable, and so does what it hears, because a leader
//! counts itself among those that have an entry. Only new entries go out at once, so that an entry costs
//! one write of the disk on each member, side by side, and one round trip. One entry is under way at a
//! time, and a leader begins when everything before is decided: each entry was made for the state that it
//! meets. docs/design/0011-quorum.md

pub mod catch_up;
pub mod disks;
pub(crate) mod entry;
pub mod history;
mod kept;
mod lease;
mod patience;
mod repeats;
mod support;
#[cfg(test)]
mod tests;
mod wire;
mod witnesses;

pub use crate::members::Members;
pub use entry::Entry;
use kept::Kept;

use crate::kv::KvMap;
use crate::mon_service::MonService;
use bytes::Bytes;
pub(crate) use entry::{committed_change, committed_in, index_of};
use kept::SharedKept;
use lease::Leases;
use messenger::messages::quorum::{Ballot, LogBody, LogMessage};
use omnipaxos::messages::Message;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
pub use patience::Candidacy;
use patience::Patience;
use repeats::Repeats;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use support::Support;
use types::node::KvChange;
use types::{DecodeError, Instant, UTime};

/// Time between two heartbeats. A leader that has died is replaced after four to six.
pub const ROUND: Duration = Duration::from_millis(200);
/// A member counts as part of the quorum for so long after its last answer.
const PRESENT: Duration = Duration::from_secs(2);
/// A leader that has stepped down leads again if no other has been elected within this time,
/// which ends before a [`Candidacy::LastResort`] stands.
const STEP_DOWN_FOR: Duration = ROUND.saturating_mul(12);
/// Messages that wait for the disk. Members repeat what is dropped.
const INBOX_MAX: usize = 4096;

/// Changes that make `name` the only monitor of a store, and who is gone by that. The way back when a majority
/// is lost for good.
pub fn alone(
    store: &KvMap,
    name: &str,
    now: UTime,
) -> Result<(Vec<KvChange>, Vec<String>), AloneError> {
    // An entry that this member has accepted may have been decided: it counts.
    let Members { base, names, .. } = Members::load(store, name)?;
    // A single monitor keeps no entries.
    let decided = if names.len() > 1 { committed_in(store).saturating_sub(base) } else { 0 };
    let kept = Kept::load(store, base, decided as usize)?;
    let later = kept.entries.iter().skip(decided as usize);
    let mut changes: Vec<KvChange> = later.flat_map(Entry::changes).collect();
    let mut state = store.clone();
    crate::kv::apply(&mut state, &changes);
    let mut mon = MonService::load(&state, name, now)?.ok_or(AloneError::NoMonMap)?;
    if !mon.map.mons.contains_key(name) {
        return Err(AloneError::Unknown { name: name.to_owned() });
    }
    changes.extend(kept.clearing_changes());
    let others: Vec<String> = mon.map.ranks.iter().filter(|n| *n != name).cloned().collect();
    for other in &others {
        mon.remove(now, other);
    }
    mon.review_term(now, &[name.to_owned()]);
    mon.stage(&mut changes);
    changes.push(catch_up::mark_unconfirmed());
    changes.extend(crate::auth_service::skip_global_ids(&state)?);
    let mut only = Members::load(&state, name)?;
    only.names = BTreeMap::new();
    only.add(name);
    changes.push(only.change(committed_in(&state)));
    Ok((changes, others))
}

/// Why a monitor cannot be made the only one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AloneError {
    #[error("the store holds no MonMap")]
    NoMonMap,
    #[error("the MonMap does not name mon.{name}")]
    Unknown { name: String },
    #[error("monitor store: {0}")]
    Decode(DecodeError),
}
impl From<DecodeError> for AloneError {
    fn from(e: DecodeError) -> Self {
        Self::Decode(e)
    }
}

/// Why OmniPaxos has messages. After a tick, a promise is a repeat.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Input,
    Tick,
}

/// One member's part of the log of one configuration.
pub struct Quorum {
    paxos: OmniPaxos<Entry, SharedKept>,
    kept: SharedKept,
    config: u32,
    me: u64,
    /// The other members.
    others: Vec<u64>,
    leases: Leases,
    patience: Patience,
    repeats: Repeats,
    support: Support,
    /// The promise that was in the store. If it names this member, it is the ballot of an earlier process, which cannot lead.
    stored_promise: Ballot,
    /// The ballot under which this member has last proposed an entry.
    proposed_under: Option<Ballot>,
    /// Decided entries that were handed out.
    taken: usize,
    /// What was heard while the disk was writing.
    inbox: VecDeque<LogMessage>,
    /// What is said once the disk has written.
    held: Vec<LogMessage>,
    out: Vec<LogMessage>,
    /// Between [`Quorum::take_changes`] and [`Quorum::durable`].
    writing: bool,
    /// See [`Quorum::set_withdrawn`].
    is_withdrawn: bool,
    /// The ballot that this member has given up, and until when.
    stepped_down: (Ballot, Instant),
    next_round: Instant,
}

impl Quorum {
    /// `store` is what this member's disk has; `decided` how many entries of this configuration's log the
    /// state contains. `first`: this monitor was the leader before, and stands again at once.
    pub fn new(
        members: &Members,
        me: u64,
        store: &KvMap,
        decided: u64,
        now: Instant,
        first: bool,
    ) -> Result<Self, DecodeError> {
        let kept = Kept::load(store, members.base, decided as usize)?;
        let restarted = !kept.entries.is_empty() || store.keys().any(|key| Kept::owns(key));
        let kept = SharedKept(std::rc::Rc::new(std::cell::RefCell::new(kept)));
        let config = OmniPaxosConfig {
            cluster_config: ClusterConfig {
                configuration_id: members.config,
                nodes: members.names.keys().copied().collect(),
                flexible_quorum: None,
            },
            server_config: ServerConfig {
                pid: me,
                election_tick_timeout: 1,
                resend_message_tick_timeout: 1,
                buffer_size: 16,
                leader_priority: first as u32,
                ..ServerConfig::default()
            },
        };
        let paxos = config.build(kept.clone()).map_err(|_| {
            let what = "members of the quorum";
            DecodeError::Invalid { what, value: members.names.len() as u64 }
        })?;
        let mut quorum = Self {
            stored_promise: wire::ballot(paxos.get_promise()),
            paxos,
            kept,
            config: members.config,
            me,
            others: members.names.keys().copied().filter(|member| *member != me).collect(),
            leases: if restarted { Leases::after_restart(now) } else { Leases::default() },
            patience: Patience::default(),
            repeats: Repeats::default(),
            support: Support::default(),
            proposed_under: None,
            taken: decided as usize,
            inbox: VecDeque::new(),
            held: Vec::new(),
            out: Vec::new(),
            writing: false,
            is_withdrawn: false,
            stepped_down: Default::default(),
            // The first heartbeats have to be answered by then: a leader that hears nothing steps back.
            next_round: now + ROUND,
        };
        if first {
            quorum.paxos.try_become_leader();
        }
        quorum.collect(now);
        Ok(quorum)
    }

    fn promise(&self) -> Ballot {
        wire::ballot(self.paxos.get_promise())
    }

    /// Others whose word makes a majority with this member's.
    fn others_needed(&self) -> usize {
        self.others.len().div_ceil(2)
    }

    /// Whether this member may answer for all. An undecided entry of an earlier ballot may be committed already, so only
    /// one that it has proposed under the present ballot may be open.
    pub fn leads(&self, now: Instant) -> bool {
        self.is_leader(now) && (self.is_settled() || self.proposed_under == Some(self.promise()))
    }

    /// Whether this member has won the election, and holds the leases of a majority.
    fn is_leader(&self, now: Instant) -> bool {
        let ballot = self.promise();
        self.paxos.get_current_leader() == Some((self.me, true))
            && !self.is_withdrawn
            && !self.leases.forbids(now, ballot)
            && self.leases.holds(now, ballot, self.others_needed())
    }

    /// Every entry of this member's log is decided and was handed out.
    pub fn is_settled(&self) -> bool {
        self.taken == self.paxos.get_accepted_idx()
    }

    /// The other member that this one follows; `None` while there is none.
    pub fn follows(&self, now: Instant) -> Option<u64> {
        let (leader, accepts) = self.paxos.get_current_leader()?;
        // A lease that holds was granted to it, so it was heard of within that time.
        let is_heard = leader != self.me && accepts && self.leases.forbids(now, Ballot::default());
        (is_heard && !self.is_withdrawn).then_some(leader)
    }

    /// A member that has withdrawn takes no part in heartbeats and leases, so the others treat it as down and it never stands
    /// for election. It still stores the entries that it gets, and keeps all its promises.
    pub fn set_withdrawn(&mut self, is_withdrawn: bool) {
        self.is_withdrawn = is_withdrawn;
    }

    pub fn set_candidacy(&mut self, candidacy: Candidacy) {
        self.patience.candidacy = candidacy;
    }

    /// This leader lets its leases end, and tells the others that it has no majority, so they elect
    /// another. Unlike a member that has withdrawn, it still votes.
    pub fn step_down(&mut self, now: Instant) {
        self.stepped_down = (self.promise(), now + STEP_DOWN_FOR);
    }

    fn has_stepped_down(&self, now: Instant) -> bool {
        let (ballot, until) = self.stepped_down;
        now < until && ballot == self.promise()
    }

    pub fn is_withdrawn(&self) -> bool {
        self.is_withdrawn
    }

    /// Members that a leader hears, itself among them, in order.
    pub fn present(&self, now: Instant) -> Vec<u64> {
        let mut present = self.leases.heard(now, self.promise(), PRESENT);
        present.push(self.me);
        present.sort_unstable();
        present
    }

    /// Entries of this log, decided or not.
    pub fn entry_count(&self) -> usize {
        self.paxos.get_accepted_idx()
    }

    /// The size of those entries.
    pub fn size_bytes(&self) -> usize {
        self.kept.0.borrow().size_bytes
    }

    /// Puts an entry into the log. The caller leads.
    pub fn propose(&mut self, now: Instant, changes: &[KvChange]) {
        assert!(self.is_settled(), "an entry is made for the state after all earlier ones");
        self.proposed_under = Some(self.promise());
        // Refused only after a stop sign, which this log never has.
        let _ = self.paxos.append(Entry::new(changes));
        self.collect(now);
    }

    /// A member's message. One of another configuration, or for another member, is not taken.
    pub fn handle(&mut self, now: Instant, mut message: LogMessage) -> Result<(), DecodeError> {
        let known = message.config == self.config
            && message.to == self.me
            && self.others.contains(&message.from);
        if !known {
            return Ok(());
        }
        let leader = self.promise().member;
        self.patience.on_message(now, message.from, [message.from, self.me].contains(&leader));
        self.support.on_message(self.promise(), message.from, &message.body);
        match message.body {
            LogBody::HeartbeatRequest { .. } | LogBody::LeaseRequest { .. }
                if self.is_withdrawn => {}
            LogBody::HeartbeatRequest { .. } => self.take(now, message)?,
            LogBody::HeartbeatReply { ref mut happy, ref mut ballot, leader: followed, .. } => {
                if message.from == leader {
                    self.patience.on_leader_heartbeat(*happy);
                    // A happy neighbour keeps this member from standing. Without the leader's
                    // ballot it does not make it happy, which would keep the others back too.
                    if !*happy && self.patience.gives_way(self.next_round) {
                        (*happy, *ballot) = (true, Ballot::default());
                    }
                } else if leader != self.me {
                    // OmniPaxos stands for election at the end of a round in which no other member is happy.
                    *happy |= self.patience.waits(self.next_round);
                }
                // OmniPaxos outbids only the ballots of the members that it hears, and would reach that of their lost leader
                // in steps of one.
                if !*happy && !self.is_leader(now) && self.follows(now).is_none() {
                    *ballot = followed.max(*ballot);
                }
                self.take(now, message)?;
            }
            LogBody::LeaseRequest { ballot, time } => {
                if ballot == self.promise() && ballot.member == message.from {
                    self.leases.grant(now, ballot);
                    self.patience.on_lease_granted(now);
                    self.say(message.from, LogBody::Lease { ballot, time });
                } else if ballot < self.promise() {
                    self.say(message.from, LogBody::NotAccepted { ballot: self.promise() });
                }
            }
            // That member has promised a ballot that never led, and can follow no lower one. OmniPaxos leaves it out until
            // the next election.
            LogBody::NotAccepted { ballot } if ballot > self.promise() && self.is_leader(now) => {
                self.paxos.try_become_leader()
            }
            LogBody::Lease { ballot, time } => {
                if ballot == self.promise() && ballot.member == self.me {
                    self.leases.on_granted(ballot, message.from, Instant(time).min(now));
                }
            }
            // Its sender repeats it.
            LogBody::Prepare { ballot, .. } if self.leases.forbids(now, ballot) => {}
            _ if self.must_write() => {
                if self.inbox.len() < INBOX_MAX {
                    self.inbox.push_back(message);
                }
            }
            _ => self.take(now, message)?,
        }
        self.collect(now);
        Ok(())
    }

    /// Something that this member has said or will say is not durable yet.
    fn must_write(&self) -> bool {
        self.writing || !self.kept.0.borrow().changes.is_empty()
    }

    fn take(&mut self, now: Instant, mut message: LogMessage) -> Result<(), DecodeError> {
        // A leader counts itself among those that have an entry, so it hears nothing of the log before its disk has that.
        let is_heartbeat = matches!(
            message.body,
            LogBody::HeartbeatRequest { .. } | LogBody::HeartbeatReply { .. }
        );
        assert!(is_heartbeat || !self.must_write(), "a message overtakes the disk");

        // A lease may have been granted while the message waited for the disk.
        if let LogBody::Prepare { ballot, .. } = message.body
            && self.leases.forbids(now, ballot)
        {
            return Ok(());
        }
        // Earlier releases do not pace their promises.
        if matches!(message.body, LogBody::Promise { ballot, .. } if ballot == self.promise())
            && !self.repeats.admit(now, message.from)
        {
            return Ok(());
        }
        if let LogBody::AcceptSync { entries, .. } = &mut message.body {
            // Entries that came with another's state were accepted under no ballot, and the leader may send them again.
            let known = self.paxos.get_decided_idx().saturating_sub(entries.after as usize);
            if !self.kept.0.borrow().has_accepted() && known <= entries.entries.len() {
                entries.entries.drain(..known);
                entries.after += known as u64;
            }
            // Entries follow something that this member has, and leave alone what is decided. Others come
            // with a repeated message whose first one has been taken.
            let fits = self.paxos.get_decided_idx()..=self.paxos.get_accepted_idx();
            if !fits.contains(&(entries.after as usize)) {
                return Ok(());
            }
        }
        if let Some(message) = wire::decode(&message)? {
            self.paxos.handle_incoming(message);
        }
        Ok(())
    }

    fn say(&mut self, to: u64, body: LogBody) {
        self.out.push(LogMessage { config: self.config, from: self.me, to, body });
    }

    /// Time has passed.
    pub fn on_tick(&mut self, now: Instant) {
        if now < self.next_round {
            return;
        }
        self.next_round = now + ROUND;
        if self.is_withdrawn {
            return;
        }
        self.paxos.tick();
        self.ask_for_leases(now);
        self.support.on_round();
        self.collect_from(now, Cause::Tick);
    }

    fn ask_for_leases(&mut self, now: Instant) {
        let ballot = self.promise();
        let stands = ballot.member == self.me && ballot != self.stored_promise;
        let stands = stands && !self.has_stepped_down(now);
        if stands && self.support.count() >= self.others_needed() && !self.is_withdrawn {
            for other in self.others.clone() {
                self.say(other, LogBody::LeaseRequest { ballot, time: now.0 });
            }
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.next_round
    }

    /// A member's process is another one, or what was sent to it is lost.
    pub fn reconnected(&mut self, now: Instant, member: u64) {
        if self.others.contains(&member) {
            self.patience.on_reconnected(member);
            self.paxos.reconnected(member);
            self.collect(now);
        }
    }

    /// A part of a long message has passed between this member and `member`.
    pub fn on_part(&mut self, now: Instant, member: u64) {
        self.repeats.postpone(now, member);
    }

    fn collect(&mut self, now: Instant) {
        self.collect_from(now, Cause::Input);
    }

    /// Sorts what OmniPaxos wants to say by what has to be durable first.
    fn collect_from(&mut self, now: Instant, cause: Cause) {
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        let must_write = self.must_write();
        let mut leads_now = false;
        for message in messages {
            let Some(mut wire) = wire::encode(self.config, &message) else { continue };
            if let LogBody::HeartbeatReply { happy, .. } = &mut wire.body {
                *happy &= !self.has_stepped_down(now);
            }
            let is_promise = matches!(wire.body, LogBody::Promise { .. });
            if matches!(wire.body, LogBody::Prepare { .. }) || is_promise && cause == Cause::Input {
                self.repeats.forget(wire.to);
            }
            if is_promise && !self.repeats.admit(now, wire.to) {
                continue;
            }
            // Who has granted a lease does not stand for leader until it ends. The next round repeats this.
            if matches!(wire.body, LogBody::Prepare { .. })
                && self.leases.forbids(now, self.promise())
            {
                continue;
            }
            let waits = match &message {
                Message::BLE(_) => false,
                // New entries may be ahead of this member's own disk, but not of what was said before.
                Message::SequencePaxos(_) => {
                    let first = !self.held.iter().any(|held| held.to == wire.to);
                    must_write && !(first && matches!(wire.body, LogBody::Accept { .. }))
                }
            };
            leads_now |= matches!(wire.body, LogBody::AcceptSync { .. });
            if waits { self.held.push(wire) } else { self.out.push(wire) }
        }
        if leads_now {
            self.ask_for_leases(now);
        }
    }

    pub fn take_messages(&mut self) -> Vec<LogMessage> {
        std::mem::take(&mut self.out)
    }

    /// Changes that have to be durable before this member goes on; empty if there are none, or while the
    /// last ones are being written. The caller says [`Quorum::durable`].
    pub fn take_changes(&mut self) -> Vec<KvChange> {
        if self.writing {
            return Vec::new();
        }
        let changes = std::mem::take(&mut self.kept.0.borrow_mut().changes);
        self.writing = !changes.is_empty();
        changes
    }

    /// What was taken last is durable.
    pub fn durable(&mut self, now: Instant) -> Result<(), DecodeError> {
        self.writing = false;
        if self.must_write() {
            return Ok(());
        }
        self.out.append(&mut self.held);
        while !self.must_write()
            && let Some(message) = self.inbox.pop_front()
        {
            self.take(now, message)?;
            self.collect(now);
        }
        Ok(())
    }

    /// Entries that have been decided since this was asked last.
    pub fn take_decided(&mut self) -> Vec<Entry> {
        let decided = self.paxos.get_decided_idx();
        let kept = self.kept.0.borrow();
        let entries = kept.entries.get(self.taken..decided).unwrap_or_default().to_vec();
        drop(kept);
        self.taken += entries.len();
        entries
    }

    /// Whether a key of the store belongs to one member alone, and not to the state of all.
    pub fn owns(key: &[u8]) -> bool {
        Kept::owns(key)
    }

    /// Decided entries, as another member keeps them.
    pub fn decided_records(&self) -> Vec<(Vec<u8>, Bytes)> {
        self.kept.0.borrow().decided_records(self.taken)
    }

    /// What a later log has to remove from the store.
    pub fn clearing_changes(&self) -> Vec<KvChange> {
        self.kept.0.borrow().clearing_changes()
    }
}
