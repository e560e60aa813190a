//! What a member keeps of the log: in memory for OmniPaxos, and as changes for the store.
//!
//! | key               | value                                                        |
//! |-------------------|--------------------------------------------------------------|
//! | `paxos/promise`   | the ballot that this member has promised to follow           |
//! | `paxos/accepted`  | the ballot under which its last entries were accepted        |
//! | `paxos/abstains`  | of a new store: the configuration in which it has no vote    |
//! | `paxos/entry/N`   | entry N of this configuration's log, from 0                  |
//!
//! How far it is decided is `log/committed`, which counts over all configurations.

use super::entry::Entry;
use crate::kv::{self, KvMap};
use bytes::Bytes;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use std::cell::RefCell;
use std::rc::Rc;
use types::enc::{DecodeError, Encode, Reader};
use types::node::KvChange;

const SECTION: &str = "paxos";
const ENTRIES: &str = "paxos/entry";

#[derive(Debug, Default)]
pub struct Kept {
    pub entries: Vec<Entry>,
    /// The size of `entries`.
    pub size_bytes: usize,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
    /// For the store, in order.
    pub changes: Vec<KvChange>,
}

/// OmniPaxos owns one end of it.
#[derive(Debug, Clone, Default)]
pub struct SharedKept(pub Rc<RefCell<Kept>>);

fn encode_ballot(ballot: Ballot) -> Vec<u8> {
    let mut out = ballot.config_id.to_vec();
    ballot.n.encode(&mut out);
    ballot.priority.encode(&mut out);
    ballot.pid.encode(&mut out);
    out
}

fn decode_ballot(bytes: &[u8]) -> Result<Ballot, DecodeError> {
    let mut r = Reader::new(bytes);
    Ok(Ballot::with(r.u32()?, r.u32()?, r.u32()?, r.u64()?))
}

impl Kept {
    /// `base`: entries before this configuration's log. `decided`: entries of it whose changes the state has.
    pub fn load(store: &KvMap, base: u64, decided: usize) -> Result<Self, DecodeError> {
        let ballot =
            |name| store.get(&kv::key(SECTION, name)).map(|v| decode_ballot(v)).transpose();
        let (mut entries, mut changes) = (Vec::new(), Vec::new());
        for (name, value) in kv::scan(store, ENTRIES) {
            let entry = Entry::from_bytes(Bytes::copy_from_slice(value))?;
            // A monitor that took another's state while it had no vote still has those of an earlier log.
            match super::index_of(&entry.changes()).is_some_and(|index| index <= base) {
                true => changes.push(kv::delete(ENTRIES, name)),
                false => entries.push(entry),
            }
        }
        if entries.len() < decided {
            let what = "number of log entries";
            return Err(DecodeError::Invalid { what, value: entries.len() as u64 });
        }
        Ok(Self {
            size_bytes: entries.iter().map(|entry| entry.bytes().len()).sum(),
            entries,
            promise: ballot("promise")?,
            accepted: ballot("accepted")?,
            decided,
            changes,
        })
    }

    /// The first `decided` entries, for the store of another member.
    pub fn decided_records(&self, decided: usize) -> Vec<(Vec<u8>, Bytes)> {
        let entries = self.entries.iter().take(decided).enumerate();
        entries
            .map(|(at, entry)| (kv::number_key(ENTRIES, at as u64), entry.bytes().clone()))
            .collect()
    }

    /// Whether this member has followed a leader of this log.
    pub fn has_accepted(&self) -> bool {
        self.accepted.is_some()
    }

    /// Removes all of it from the store.
    pub fn clearing_changes(&self) -> Vec<KvChange> {
        let entries = (0..self.entries.len()).map(|at| kv::delete_number(ENTRIES, at as u64));
        // The changes that have not been taken may remove entries beyond those.
        let removals =
            self.changes.iter().filter(|change| matches!(change, KvChange::Delete { .. }));
        entries
            .chain(removals.cloned())
            .chain(["promise", "accepted"].map(|name| kv::delete(SECTION, name)))
            .collect()
    }

    /// Whether a key belongs to one member alone, and not to the state of all.
    pub fn owns(key: &[u8]) -> bool {
        key.starts_with(b"paxos/")
    }

    fn append(&mut self, entry: Entry) {
        let at = self.entries.len() as u64;
        self.changes.push(kv::put_number(ENTRIES, at, Vec::from(&entry.bytes()[..])));
        self.size_bytes += entry.bytes().len();
        self.entries.push(entry);
    }

    fn truncate(&mut self, len: usize) {
        for at in len..self.entries.len() {
            self.size_bytes -= self.entries[at].bytes().len();
            self.changes.push(kv::delete_number(ENTRIES, at as u64));
        }
        self.entries.truncate(len);
    }

    fn promise(&mut self, ballot: Ballot) {
        assert!(Some(ballot) >= self.promise, "{ballot:?} breaks the promise {:?}", self.promise);
        self.promise = Some(ballot);
        self.changes.push(kv::put(SECTION, "promise", encode_ballot(ballot)));
    }

    fn accept(&mut self, ballot: Ballot) {
        assert!(Some(ballot) >= self.promise, "{ballot:?} breaks the promise {:?}", self.promise);
        self.accepted = Some(ballot);
        self.changes.push(kv::put(SECTION, "accepted", encode_ballot(ballot)));
    }
}

impl Storage<Entry> for SharedKept {
    fn write_atomically(&mut self, ops: Vec<StorageOp<Entry>>) -> StorageResult<()> {
        for op in ops {
            match op {
                StorageOp::AppendEntry(entry) => self.append_entry(entry)?,
                StorageOp::AppendEntries(entries) => self.append_entries(entries)?,
                StorageOp::AppendOnPrefix(from, entries) => self.append_on_prefix(from, entries)?,
                StorageOp::SetPromise(ballot) => self.set_promise(ballot)?,
                StorageOp::SetDecidedIndex(decided) => self.set_decided_idx(decided)?,
                StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot)?,
                StorageOp::SetCompactedIdx(at) => self.set_compacted_idx(at)?,
                StorageOp::Trim(at) => self.trim(at)?,
                StorageOp::SetStopsign(sign) => self.set_stopsign(sign)?,
                StorageOp::SetSnapshot(snapshot) => self.set_snapshot(snapshot)?,
            }
        }
        Ok(())
    }

    fn append_entry(&mut self, entry: Entry) -> StorageResult<()> {
        self.0.borrow_mut().append(entry);
        Ok(())
    }

    fn append_entries(&mut self, entries: Vec<Entry>) -> StorageResult<()> {
        let mut kept = self.0.borrow_mut();
        entries.into_iter().for_each(|entry| kept.append(entry));
        Ok(())
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Entry>) -> StorageResult<()> {
        self.0.borrow_mut().truncate(from);
        self.append_entries(entries)
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.0.borrow_mut().promise(ballot);
        Ok(())
    }

    fn set_decided_idx(&mut self, decided: usize) -> StorageResult<()> {
        self.0.borrow_mut().decided = decided;
        Ok(())
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().decided)
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.0.borrow_mut().accept(ballot);
        Ok(())
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().accepted)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Entry>> {
        Ok(self.0.borrow().entries.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().entries.len())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Entry>> {
        Ok(self.0.borrow().entries.get(from..).unwrap_or_default().to_vec())
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().promise)
    }

    // A log ends with its configuration: it is neither trimmed nor stopped before.

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        Err("this log has no stop sign".into())
    }
    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }
    fn trim(&mut self, _: usize) -> StorageResult<()> {
        Err("this log is not trimmed".into())
    }
    fn set_compacted_idx(&mut self, _: usize) -> StorageResult<()> {
        Err("this log is not trimmed".into())
    }
    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }
    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> StorageResult<()> {
        Err("this log has no snapshot".into())
    }
    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }
}
