//! The replicated log and the state that it makes. Services propose batches of changes and act only on
//! what comes back committed, so they cannot tell one monitor from a quorum.
//!
//! One monitor commits an entry when its own disk has it; several do it together ([`crate::quorum`]).
//! Entries are proposed one at a time; what arrives meanwhile goes into the next one, so a batch is as
//! large as the log is slow.

use crate::kv::KvMap;
pub(crate) use crate::kv::apply;
pub(crate) use crate::quorum::committed_in;
use crate::quorum::disks::Disks;
use crate::quorum::{Entry as QuorumEntry, Members, Quorum, committed_change};
use bytes::Bytes;
use messenger::messages::quorum::LogMessage;
use std::collections::VecDeque;
use std::time::Duration;
use types::enc::{Decode, Encode};
use types::node::{Effect, IoError, KvChange};
use types::{DecodeError, Instant};

/// Entries after which a quorum's log begins anew. A member that missed that gets the state instead.
const ENTRIES_MAX: usize = 2048;

/// In a new store: the configuration in which this monitor must not vote. It may have had a store before, and has
/// forgotten what it promised and accepted then.
const ABSTAINS: &[u8] = b"paxos/abstains";

/// One committed entry.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    pub index: u64,
    pub changes: Vec<KvChange>,
}

/// Why the monitor cannot go on: nothing may be assumed about what the store holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogError {
    /// The store failed to write.
    Store(IoError),
    /// The driver confirmed what was not written.
    NotWritten { id: u64 },
    /// What the store or another monitor holds of the log cannot be read.
    Decode(DecodeError),
}

impl std::fmt::Display for LogError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Store(e) => write!(f, "monitor store: {e}"),
            Self::NotWritten { id } => {
                write!(f, "write {id} of the monitor's store was never begun")
            }
            Self::Decode(e) => write!(f, "monitors' log: {e}"),
        }
    }
}
impl std::error::Error for LogError {}
impl From<DecodeError> for LogError {
    fn from(e: DecodeError) -> Self {
        Self::Decode(e)
    }
}

/// What a write of the store was for.
#[derive(Debug)]
enum Write {
    /// The entry of a monitor that is alone: committed with this.
    Entry(Vec<KvChange>),
    /// What a member of a quorum has to keep before it goes on.
    Member,
    /// What is known already to a majority.
    Later,
    /// The state of another monitor in place of this one's.
    State(KvMap),
}

/// What became of the entry that was proposed last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proposal {
    Committed,
    /// Another leader did not have it.
    Lost,
}

pub struct Log {
    name: String,
    /// The committed state, without what belongs to this monitor alone.
    state: KvMap,
    /// What the store has of the quorum's log, until this monitor takes part in it.
    kept: KvMap,
    committed: u64,
    members: Members,
    quorum: Option<Quorum>,
    /// What was proposed here and is not committed.
    proposed: Option<Vec<KvChange>>,
    /// See [`Log::reserve`].
    is_reserved: bool,
    writes: VecDeque<(u64, Write)>,
    next_write: u64,
    disks: Disks,
    /// Committed changes that the disk does not have yet. They go with the next write, or with the next tick:
    /// a majority has them.
    later: Vec<KvChange>,
    /// The last messages of a configuration that has ended.
    parting: Vec<(String, LogMessage)>,
    entries: Vec<Entry>,
    outcome: Option<Proposal>,
    replaced: bool,
}

impl Log {
    pub fn load(store: KvMap, name: &str) -> Result<Self, DecodeError> {
        let members = Members::load(&store, name)?;
        let committed = committed_in(&store);
        let (kept, state) = store.into_iter().partition(|(key, _)| Quorum::owns(key));
        Ok(Self {
            name: name.to_owned(),
            state,
            kept,
            committed,
            quorum: None,
            proposed: None,
            is_reserved: false,
            writes: VecDeque::new(),
            next_write: committed + 1,
            disks: Disks::default(),
            later: Vec::new(),
            parting: Vec::new(),
            entries: Vec::new(),
            outcome: None,
            replaced: false,
            members,
        })
    }

    /// Time begins: a member of a quorum looks for the others.
    pub fn start<H>(&mut self, now: Instant, fx: &mut Vec<Effect<H>>) -> Result<(), LogError> {
        self.start_quorum(now, false)?;
        self.settle(now, fx)
    }

    fn start_quorum(&mut self, now: Instant, first: bool) -> Result<(), DecodeError> {
        let me =
            self.members.number_of(&self.name).filter(|_| self.is_member() && !self.is_alone());
        let kept = if self.is_member() { std::mem::take(&mut self.kept) } else { KvMap::new() };
        let decided = self.committed.saturating_sub(self.members.base);
        let start = |me| Quorum::new(&self.members, me, &kept, decided, now, first);
        self.quorum = me.map(start).transpose()?;
        Ok(())
    }

    /// Index of the last committed entry.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// The committed state.
    pub fn state(&self) -> &KvMap {
        &self.state
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    pub fn is_alone(&self) -> bool {
        self.members.names.len() == 1 && self.is_member()
    }

    pub fn is_member(&self) -> bool {
        let abstains = self
            .kept
            .get(ABSTAINS)
            .is_some_and(|config| *config == self.members.config.to_le_bytes());
        self.members.number_of(&self.name).is_some() && !abstains
    }

    /// This monitor may answer for all and propose.
    pub fn leads(&self, now: Instant) -> bool {
        match &self.quorum {
            // What it has proposed itself is all that may be undecided.
            Some(quorum) => {
                quorum.is_leader(now) && (quorum.is_settled() || self.proposed.is_some())
            }
            None => self.is_alone(),
        }
    }

    /// Who leads, as far as this monitor knows.
    pub fn leader(&self, now: Instant) -> Option<&str> {
        if self.leads(now) {
            return Some(&self.name);
        }
        let leader = self.quorum.as_ref()?.follows(now)?;
        self.members.names.get(&leader).map(String::as_str)
    }

    /// Monitors that answer the leader, which is this one.
    pub fn present(&self, now: Instant) -> Vec<String> {
        match &self.quorum {
            Some(quorum) => {
                let names = &self.members.names;
                quorum.present(now).iter().filter_map(|n| names.get(n).cloned()).collect()
            }
            None => vec![self.name.clone()],
        }
    }

    /// Nothing is in flight: a leader may propose.
    pub fn is_idle(&self) -> bool {
        self.proposed.is_none() && !self.is_reserved
    }

    /// Keeps the next place for an entry that takes several turns to make. It counts as in flight, and is
    /// [lost](Proposal::Lost) if another entry is committed first.
    pub fn reserve(&mut self) {
        self.is_reserved = true;
    }

    pub fn end_reservation(&mut self) {
        self.is_reserved = false;
    }

    /// Proposes one entry. This monitor leads, the log is idle, and `changes` are not empty unless there are
    /// new `members`.
    pub fn propose<H>(
        &mut self,
        now: Instant,
        mut changes: Vec<KvChange>,
        members: Option<Members>,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        assert!(self.is_idle(), "one entry at a time");
        let index = self.committed + 1;
        let is_long =
            self.quorum.as_ref().is_some_and(|quorum| quorum.entry_count() >= ENTRIES_MAX);
        if let Some(members) = members.or_else(|| is_long.then(|| self.members.clone())) {
            changes.push(Members { config: self.members.config, ..members }.change(index));
        }
        changes.push(committed_change(index));
        match &mut self.quorum {
            Some(quorum) => quorum.propose(now, changes.clone()),
            None => self.write(now, Write::Entry(changes.clone()), changes.clone(), fx),
        }
        self.proposed = Some(changes);
        self.settle(now, fx)
    }

    fn write<H>(
        &mut self,
        now: Instant,
        what: Write,
        changes: Vec<KvChange>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let id = self.next_write;
        self.next_write += 1;
        self.writes.push_back((id, what));
        self.disks.on_write(now);
        fx.push(Effect::Persist { id, changes });
    }

    /// A write is durable.
    pub fn persisted<H>(
        &mut self,
        now: Instant,
        id: u64,
        result: Result<(), IoError>,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        result.map_err(LogError::Store)?;
        let begun = self.writes.pop_front().filter(|(begun, _)| *begun == id);
        self.disks.on_durable(now);
        match begun.ok_or(LogError::NotWritten { id })?.1 {
            Write::Entry(changes) => self.commit(now, changes)?,
            Write::Member => {
                if let Some(quorum) = &mut self.quorum {
                    quorum.durable(now)?;
                }
            }
            Write::Later => {}
            Write::State(store) => {
                let (next_write, disks) = (self.next_write, std::mem::take(&mut self.disks));
                *self = Self { next_write, disks, ..Self::load(store, &self.name)? };
                self.start_quorum(now, false)?;
                self.replaced = true;
            }
        }
        self.settle(now, fx)
    }

    /// Another monitor's message about the log.
    pub fn handle<H>(
        &mut self,
        now: Instant,
        message: LogMessage,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        if let Some(quorum) = &mut self.quorum {
            quorum.handle(now, message)?;
        }
        self.settle(now, fx)
    }

    pub fn on_tick<H>(&mut self, now: Instant, fx: &mut Vec<Effect<H>>) -> Result<(), LogError> {
        let Some(quorum) = &mut self.quorum else { return Ok(()) };
        if now < quorum.next_deadline() {
            return Ok(());
        }
        let withdraws = self.disks.must_withdraw(now, &self.members.names, quorum.is_withdrawn());
        quorum.set_withdrawn(withdraws);
        quorum.on_tick(now);
        self.settle(now, fx)?;
        self.write_later(now, fx);
        if withdraws && self.writes.is_empty() {
            // Only a write can show that the disk works again. The store flushes an empty one too.
            self.write(now, Write::Later, Vec::new(), fx);
        }
        Ok(())
    }

    /// Whether this monitor has left the quorum because its disk is stuck.
    pub fn is_withdrawn(&self) -> bool {
        self.quorum.as_ref().is_some_and(Quorum::is_withdrawn)
    }

    /// How long the writes of this monitor and of the others take.
    pub fn disks(&self) -> &Disks {
        &self.disks
    }

    /// Takes the delay that another monitor has reported for its disk.
    pub fn on_disk_report(&mut self, now: Instant, name: &str, delay: Duration) {
        self.disks.on_report(now, name, delay);
    }

    fn write_later<H>(&mut self, now: Instant, fx: &mut Vec<Effect<H>>) {
        if !self.later.is_empty() {
            let changes = std::mem::take(&mut self.later);
            self.write(now, Write::Later, changes, fx);
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.quorum.as_ref().map_or(Instant::NEVER, Quorum::next_deadline)
    }

    /// A monitor's process is another one.
    pub fn reconnected<H>(
        &mut self,
        now: Instant,
        name: &str,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        if let (Some(quorum), Some(number)) = (&mut self.quorum, self.members.number_of(name)) {
            quorum.reconnected(now, number);
        }
        self.settle(now, fx)
    }

    /// Takes what the quorum has decided, and writes what it has to keep.
    fn settle<H>(&mut self, now: Instant, fx: &mut Vec<Effect<H>>) -> Result<(), LogError> {
        while let Some(quorum) = &mut self.quorum {
            let decided = quorum.take_decided();
            if decided.is_empty() {
                break;
            }
            for QuorumEntry(changes) in decided {
                self.later.extend(changes.iter().cloned());
                self.commit(now, changes.to_vec())?;
            }
        }
        // Another leader has cut it off, and has put nothing in its place.
        if self.quorum.as_ref().is_some_and(Quorum::is_settled) && self.proposed.take().is_some() {
            self.outcome = Some(Proposal::Lost);
        }
        let changes = self.quorum.as_mut().map(Quorum::take_changes).unwrap_or_default();
        if !changes.is_empty() {
            let mut all = std::mem::take(&mut self.later);
            all.extend(changes);
            self.write(now, Write::Member, all, fx);
        } else if self.quorum.is_none() {
            self.write_later(now, fx);
        }
        Ok(())
    }

    fn commit(&mut self, now: Instant, changes: Vec<KvChange>) -> Result<(), LogError> {
        let leads = self.leads(now);
        self.committed += 1;
        apply(&mut self.state, &changes);
        if let Some(proposed) = self.proposed.take() {
            let is_mine = proposed == changes;
            self.outcome = Some(if is_mine { Proposal::Committed } else { Proposal::Lost });
        }
        if std::mem::take(&mut self.is_reserved) {
            self.outcome = Some(Proposal::Lost);
        }
        if let Some(members) = Members::in_changes(&changes) {
            let members = members?;
            self.parting = self.take_messages();
            if let Some(quorum) = self.quorum.take() {
                self.later.extend(quorum.clearing_changes());
            }
            self.members = members;
            // The end of these says nothing of what the next log has to keep.
            for (_, write) in
                self.writes.iter_mut().filter(|(_, write)| matches!(write, Write::Member))
            {
                *write = Write::Later;
            }
            self.start_quorum(now, leads)?;
        }
        self.entries.push(Entry { index: self.committed, changes });
        Ok(())
    }

    /// Entries that have been committed since this was asked last, in order.
    pub fn take_entries(&mut self) -> Vec<Entry> {
        std::mem::take(&mut self.entries)
    }

    /// What became of the last proposal, once.
    pub fn take_outcome(&mut self) -> Option<Proposal> {
        self.outcome.take()
    }

    /// The state is another monitor's, once.
    pub fn take_replaced(&mut self) -> bool {
        std::mem::take(&mut self.replaced)
    }

    /// What is to be said, and to which monitor.
    pub fn take_messages(&mut self) -> Vec<(String, LogMessage)> {
        let messages = self.quorum.as_mut().map(Quorum::take_messages).unwrap_or_default();
        let name = |m: &LogMessage| self.members.names.get(&m.to).cloned();
        let mut all = std::mem::take(&mut self.parting);
        all.extend(messages.into_iter().filter_map(|m| Some((name(&m)?, m))));
        all
    }

    /// The committed state for another monitor.
    pub fn snapshot(&self) -> Bytes {
        // A monitor without a vote has decided entries alone.
        let entries = self.kept.iter().filter(|(key, _)| key.starts_with(b"paxos/entry"));
        let state = self.state.iter().chain(entries);
        let mut all: Vec<KvChange> = state
            .map(|(key, value)| KvChange::Put { key: key.clone(), value: value.clone() })
            .collect();
        all.push(self.members.record());
        all.extend(self.quorum.iter().flat_map(Quorum::decided_changes));
        QuorumEntry(all.into()).to_vec().into()
    }

    /// Takes another monitor's state in place of this one's.
    pub fn install<H>(
        &mut self,
        now: Instant,
        snapshot: &[u8],
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        if self.writes.iter().any(|(_, write)| matches!(write, Write::State(_))) {
            return Ok(());
        }
        let changes = changes_in(snapshot)?;
        let mut store = KvMap::new();
        apply(&mut store, &changes);
        let own = self.quorum.take().map(|quorum| quorum.clearing_changes()).unwrap_or_default();
        let old = self.state.keys().chain(self.kept.keys()).filter(|key| !store.contains_key(*key));
        let gone = old.map(|key| KvChange::Delete { key: key.clone() });
        let all = own.into_iter().chain(gone).chain(changes).collect();
        self.later.clear();
        // Until it is durable this monitor is a member of nothing.
        self.members = Members::default();
        self.write(now, Write::State(store), all, fx);
        Ok(())
    }
}

/// What a new store begins with, from a [`Log::snapshot`]. Its monitor asks the others for a new vote.
pub fn state_in(snapshot: &[u8]) -> Result<Vec<KvChange>, DecodeError> {
    let mut changes = changes_in(snapshot)?;
    let config = Members::in_changes(&changes).transpose()?.map_or(0, |members| members.config);
    changes.push(KvChange::Put { key: ABSTAINS.to_vec(), value: config.to_le_bytes().to_vec() });
    Ok(changes)
}

fn changes_in(snapshot: &[u8]) -> Result<Vec<KvChange>, DecodeError> {
    QuorumEntry::from_slice(snapshot).map(|entry| entry.0.to_vec())
}
