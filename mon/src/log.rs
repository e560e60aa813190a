//! The monitors' replicated log, and the key-value state that results from it.
//!
//! An *entry* is a batch of changes to keys. The leader proposes one, and every monitor applies it once it is *committed*:
//! durable on a majority, or on the only monitor. The services act only on committed entries, so they are the same code for
//! one monitor and for several. With several, [`crate::quorum`] runs Paxos and this module connects it to the store.
//!
//! One entry is in flight at a time. Requests that arrive meanwhile share the next one, so batches grow with the load.
//!
//! A *configuration* is a set of monitors with a vote ([`Members`]). Each has a Paxos log of its own, which ends with the entry
//! that names the next configuration.
//!
//! [`Log`] does no I/O. It appends [`Effect::Persist`]s, whose completions the caller passes to [`Log::persisted`] in order.
//! After each call, the caller collects the results with the `take_*` methods.

use crate::kv::KvMap;
pub(crate) use crate::quorum::committed_in;
use crate::quorum::disks::Disks;
use crate::quorum::{Candidacy, Members, Quorum, committed_change};
use crate::snapshot::{self, Outgoing};
use crate::state::State;
use bytes::Bytes;
use messenger::messages::quorum::{LogMessage, StatePart};
use std::collections::VecDeque;
use std::time::Duration;
use types::bound::Bound;
use types::node::{ConnId, Effect, IoError, KvChange};
use types::{DecodeError, Instant};

/// At either of these the same monitors begin a new configuration, which is how the Paxos log is trimmed. A monitor that
/// misses the change fetches a [snapshot].
const ENTRIES_MAX: Bound = Bound { name: "mon.log_entries", value: 2048, least: 8 };
const BYTES_MAX: Bound = Bound { name: "mon.log_bytes", value: 16 << 20, least: 16 << 10 };

/// The key under which a new store names the configuration in which its monitor must not vote. The monitor may have voted in
/// it with an earlier store, and could otherwise break the promises that it made then.
const ABSTAINS: &[u8] = b"paxos/abstains";

/// A committed entry. Indexes count from 1, across all configurations.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    pub index: u64,
    pub changes: Vec<KvChange>,
}

/// An error after which the contents of the store are unknown, so the monitor has to exit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// A write to the store has failed.
    #[error("monitor store: {0}")]
    Store(IoError),
    /// The driver has completed a write that is not the oldest one in flight.
    #[error("write {id} of the monitor's store was never begun")]
    NotWritten { id: u64 },
    /// A record of the log, from the store or from another monitor, cannot be decoded.
    #[error("monitors' log: {0}")]
    Decode(DecodeError),
}

impl From<DecodeError> for LogError {
    fn from(e: DecodeError) -> Self {
        Self::Decode(e)
    }
}

/// The purpose of a write in flight, which decides what happens when it is durable.
#[derive(Debug)]
enum Write {
    /// An entry of the only monitor, which this write commits.
    Entry(Vec<KvChange>),
    /// Paxos promises and accepted entries. The quorum holds its replies until they are durable.
    Member,
    /// A write that nothing waits for, such as the changes in [`Log::later`].
    Later,
    /// Another monitor's snapshot. The log is loaded again from these contents.
    State(KvMap),
}

/// The outcome of the entry that this monitor has proposed or reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proposal {
    Committed,
    /// Another leader has dropped or replaced it, so its requests have to run again.
    Lost,
}

/// One monitor's copy of the log.
pub struct Log {
    /// This monitor's name.
    name: String,
    /// The committed state, which is the same on all monitors. It excludes the Paxos records.
    state: State,
    /// The Paxos records that were in the store. They move into `quorum` when this monitor has a vote.
    kept: KvMap,
    /// The index of the last entry in `state`.
    committed: u64,
    members: Members,
    /// `None` if this monitor is the only one, or has no vote.
    quorum: Option<Quorum>,
    /// The entry that this monitor has proposed, until its outcome is known.
    proposed: Option<Vec<KvChange>>,
    /// See [`Log::reserve`].
    is_reserved: bool,
    /// The writes in flight with their IDs, oldest first.
    writes: VecDeque<(u64, Write)>,
    next_write: u64,
    disks: Disks,
    /// Committed changes that are not yet applied to the store. They join the next write, or are written at the next tick. That
    /// saves a flush for each entry, and is safe because a majority has the entry in its Paxos log.
    later: Vec<KvChange>,
    /// The unsent messages of the previous configuration, from which its members learn that its last entry is committed.
    parting: Vec<(String, LogMessage)>,
    /// This field and the next two wait for the `take_*` methods.
    entries: Vec<Entry>,
    outcome: Option<Proposal>,
    replaced: bool,
}

impl Log {
    /// Loads the log of the monitor `name` from the whole contents of its store.
    pub fn load(store: KvMap, name: &str) -> Result<Self, DecodeError> {
        let members = Members::load(&store, name)?;
        let committed = committed_in(&store);
        let (kept, state) = store.into_iter().partition(|(key, _)| Quorum::owns(key));
        Ok(Self {
            name: name.to_owned(),
            state: State::new(state),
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

    /// Starts the heartbeats and elections, if this monitor is one of several with a vote.
    pub fn start<H>(&mut self, now: Instant, fx: &mut Vec<Effect<H>>) -> Result<(), LogError> {
        self.start_quorum(now, false)?;
        self.settle(now, fx)
    }

    /// Starts Paxos for the current configuration. With `first`, this monitor has led the previous one and stands for election
    /// at once.
    fn start_quorum(&mut self, now: Instant, first: bool) -> Result<(), DecodeError> {
        let me =
            self.members.number_of(&self.name).filter(|_| self.is_member() && !self.is_alone());
        let kept = if self.is_member() { std::mem::take(&mut self.kept) } else { KvMap::new() };
        let decided = self.committed.saturating_sub(self.members.base);
        let start = |me| Quorum::new(&self.members, me, &kept, decided, now, first);
        self.quorum = me.map(start).transpose()?;
        Ok(())
    }

    /// The index of the last committed entry.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// The committed state.
    pub fn state(&self) -> &KvMap {
        self.state.pairs()
    }

    /// The size of the state and of the Paxos log.
    pub fn size_bytes(&self) -> usize {
        self.state.size_bytes() + self.quorum.as_ref().map_or(0, Quorum::size_bytes)
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Whether this monitor has the only vote.
    pub fn is_alone(&self) -> bool {
        self.members.names.len() == 1 && self.is_member()
    }

    /// Whether this monitor has a vote.
    pub fn is_member(&self) -> bool {
        let abstains = self
            .kept
            .get(ABSTAINS)
            .is_some_and(|config| *config == self.members.config.to_le_bytes());
        self.members.number_of(&self.name).is_some() && !abstains
    }

    /// Whether this monitor leads and has every committed entry. It may then propose, and serve reads from its own state.
    pub fn leads(&self, now: Instant) -> bool {
        self.quorum.as_ref().map_or_else(|| self.is_alone(), |quorum| quorum.leads(now))
    }

    /// The name of the leader, or `None` if this monitor hears none.
    pub fn leader(&self, now: Instant) -> Option<&str> {
        if self.leads(now) {
            return Some(&self.name);
        }
        let leader = self.quorum.as_ref()?.follows(now)?;
        self.members.names.get(&leader).map(String::as_str)
    }

    /// This monitor, and the others that have recently renewed its lease. Only a leader hears any.
    pub fn present(&self, now: Instant) -> Vec<String> {
        match &self.quorum {
            Some(quorum) => {
                let names = &self.members.names;
                quorum.present(now).iter().filter_map(|n| names.get(n).cloned()).collect()
            }
            None => vec![self.name.clone()],
        }
    }

    /// Whether no entry is in flight or reserved, so that a leader may propose one.
    pub fn is_idle(&self) -> bool {
        self.proposed.is_none() && !self.is_reserved
    }

    /// Reserves the next index for an entry that takes several turns to make. It counts as in flight, and is
    /// [lost](Proposal::Lost) if another entry is committed first.
    pub fn reserve(&mut self) {
        self.is_reserved = true;
    }

    pub fn end_reservation(&mut self) {
        self.is_reserved = false;
    }

    /// Proposes an entry, which with `members` also begins a new configuration. This monitor must lead, and the log must be
    /// idle. [`Log::take_outcome`] reports the result.
    pub fn propose<H>(
        &mut self,
        now: Instant,
        mut changes: Vec<KvChange>,
        members: Option<Members>,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        assert!(self.is_idle(), "one entry at a time");
        let index = self.committed + 1;
        if let Some(members) = members.or_else(|| self.is_long().then(|| self.members.clone())) {
            changes.push(Members { config: self.members.config, ..members }.change(index));
        }
        changes.push(committed_change(index));
        match &mut self.quorum {
            Some(quorum) => quorum.propose(now, &changes),
            None => self.write(now, Write::Entry(changes.clone()), changes.clone(), fx),
        }
        self.proposed = Some(changes);
        self.settle(now, fx)
    }

    /// Whether the Paxos log is to end. The limits grow with a state that is larger than they are, because otherwise each
    /// configuration could end before a monitor has fetched its snapshot.
    fn is_long(&self) -> bool {
        let Some(quorum) = &self.quorum else { return false };
        let scale = (self.state.size_bytes() / BYTES_MAX.get()).max(1);
        ENTRIES_MAX.is_reached_by(quorum.entry_count() / scale)
            || BYTES_MAX.is_reached_by(quorum.size_bytes() / scale)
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

    /// Takes the completion of the oldest write in flight.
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

    /// Takes a message of another monitor in the same configuration.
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

    /// Runs a round of heartbeats if one is due, and withdraws from the quorum while this monitor's disk is stuck.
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
        if self.disks.needs_probe() {
            // The store flushes an empty write too.
            self.write(now, Write::Later, Vec::new(), fx);
        }
        Ok(())
    }

    /// Sets how soon this monitor stands for election, until its next configuration.
    pub fn set_candidacy(&mut self, candidacy: Candidacy) {
        self.quorum.iter_mut().for_each(|quorum| quorum.set_candidacy(candidacy));
    }

    /// Lets the other monitors elect a new leader.
    pub fn step_down(&mut self, now: Instant) {
        self.quorum.iter_mut().for_each(|quorum| quorum.step_down(now));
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

    /// Takes the news that the session with a monitor is new, so messages to it or from it may have been lost.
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

    /// Takes the news that a long message to a monitor, or from it, has advanced by one part.
    pub fn on_part(&mut self, now: Instant, name: &str) {
        if let (Some(quorum), Some(number)) = (&mut self.quorum, self.members.number_of(name)) {
            quorum.on_part(now, number);
        }
    }

    /// Commits the entries that Paxos has decided, and writes its new records. Every input ends with this.
    fn settle<H>(&mut self, now: Instant, fx: &mut Vec<Effect<H>>) -> Result<(), LogError> {
        while let Some(quorum) = &mut self.quorum {
            let decided = quorum.take_decided();
            if decided.is_empty() {
                break;
            }
            for entry in decided {
                let changes = entry.changes();
                self.later.extend(changes.iter().cloned());
                self.commit(now, changes)?;
            }
        }
        // The proposal is neither committed nor in the Paxos log, so another leader has truncated it.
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

    /// Applies the next entry to the state, and changes the configuration if the entry names a new one.
    fn commit(&mut self, now: Instant, changes: Vec<KvChange>) -> Result<(), LogError> {
        let leads = self.leads(now);
        self.committed += 1;
        self.state.apply(now, &changes);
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
            // These writes are the old quorum's. The new one must not take their completion for that of its own records.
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

    /// Returns the entries that have been committed since the last call, in order.
    pub fn take_entries(&mut self) -> Vec<Entry> {
        std::mem::take(&mut self.entries)
    }

    /// Returns the outcome of this monitor's proposal, if it has become known since the last call.
    pub fn take_outcome(&mut self) -> Option<Proposal> {
        self.outcome.take()
    }

    /// Returns whether a snapshot has replaced the state since the last call. The services then have to be loaded again.
    pub fn take_replaced(&mut self) -> bool {
        std::mem::take(&mut self.replaced)
    }

    /// Returns the messages to send, each with the name of its receiver.
    pub fn take_messages(&mut self) -> Vec<(String, LogMessage)> {
        let messages = self.quorum.as_mut().map(Quorum::take_messages).unwrap_or_default();
        let name = |m: &LogMessage| self.members.names.get(&m.to).cloned();
        let mut all = std::mem::take(&mut self.parting);
        all.extend(messages.into_iter().filter_map(|m| Some((name(&m)?, m))));
        all
    }

    fn begin_snapshot(&self) -> Outgoing {
        let (key, members) = self.members.record();
        let mut records = vec![(key, members.into())];
        // A monitor without a vote has its entries in `kept`. They came with a snapshot, so all of them are decided.
        let entries = self.kept.iter().filter(|(key, _)| key.starts_with(b"paxos/entry"));
        records.extend(entries.map(|(key, entry)| (key.clone(), Bytes::copy_from_slice(entry))));
        records.extend(self.quorum.iter().flat_map(Quorum::decided_records));
        Outgoing::new(self.members.config, self.committed, self.state(), records)
    }

    /// Encodes a whole snapshot, for a program that does not ask for parts.
    pub fn snapshot(&self) -> Bytes {
        self.begin_snapshot().next_part(self.state(), usize::MAX).bytes
    }

    /// Returns a part of a snapshot for a session. Offset 0 begins a new one, and any other must continue the session's last.
    pub fn snapshot_part(&mut self, now: Instant, conn: ConnId, offset: u64) -> Option<StatePart> {
        if offset == 0 {
            self.state.add_reader(now, conn, self.begin_snapshot());
        }
        self.state.read_part(now, conn, offset)
    }

    /// Whether a snapshot is being written.
    pub fn is_installing(&self) -> bool {
        self.writes.iter().any(|(_, write)| matches!(write, Write::State(_)))
    }

    /// Replaces the store's contents with those of a snapshot, in one write of the keys that differ. It is ignored while an
    /// earlier snapshot is being written.
    pub fn install<H>(
        &mut self,
        now: Instant,
        store: KvMap,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), LogError> {
        if self.is_installing() {
            return Ok(());
        }
        // The differences are from the state in memory, so the store has to reach that first.
        let mut changes = std::mem::take(&mut self.later);
        changes.extend(self.quorum.take().iter().flat_map(Quorum::clearing_changes));
        let state = self.state();
        let gone = state.keys().chain(self.kept.keys()).filter(|key| !store.contains_key(*key));
        changes.extend(gone.map(|key| KvChange::Delete { key: key.clone() }));
        for (key, value) in store.iter().filter(|(key, value)| state.get(*key) != Some(value)) {
            changes.push(KvChange::Put { key: key.clone(), value: value.clone() });
        }
        // This monitor must neither vote nor lead until the snapshot is durable.
        self.members = Members::default();
        self.write(now, Write::State(store), changes, fx);
        Ok(())
    }
}

/// Returns the changes that make a new store from a snapshot's contents. Its monitor has no vote until the others grant one.
pub fn new_store(mut store: KvMap) -> Result<Vec<KvChange>, DecodeError> {
    let config = Members::load(&store, "")?.config;
    store.insert(ABSTAINS.to_vec(), config.to_le_bytes().to_vec());
    Ok(store.into_iter().map(|(key, value)| KvChange::Put { key, value }).collect())
}

/// [`new_store`] for a whole [`Log::snapshot`].
pub fn state_in(snapshot: &[u8]) -> Result<Vec<KvChange>, DecodeError> {
    new_store(snapshot::decode(snapshot)?)
}
