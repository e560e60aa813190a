//! One store shard as the OSD uses it: transactions are queued while the store is busy, and each transaction and read
//! has a continuation.

use super::{LostPages, OnDurable, Out, ReadTarget, Task, Work};
use crate::pg::MetaChange;
use crate::space::{AMPLE, Space, Transfer, added_bytes};
use maps::fullness::FullRatios;
use messenger::messages::peer::SpaceReport;
use seastore::{
    IoCompletion, Miss, ObjectName, ReadData, ReadError, ReadStart, Store, StoreConfig,
    StoreEffect, StoreEvent, SubmitError, Transaction, TxnOp,
};
use std::collections::VecDeque;
use std::time::Duration;
use types::{FixedMap, HObject, Instant};

/// How long a transaction that has to be stored may be refused as full. Other shards may free space meanwhile.
const FULL_PATIENCE: Duration = Duration::from_secs(10);

pub type ReadResult = Result<ReadData, ReadError>;

/// Dereferences to the [`Store`], for metadata and statistics.
pub struct LocalStore {
    store: Store,
    /// The index of this store shard, and how many the device has.
    pub index: u16,
    pub shards: u16,
    pub lost: LostPages,
    /// The ratios of the newest map.
    pub ratios: FullRatios,
    /// The device's fullness state and free space, as last reported to all primaries.
    pub(super) space_reported: (u32, SpaceReport),
    next_token: u64,
    /// The continuation of each transaction that is not durable yet, in order.
    submitted: VecDeque<(u64, OnDurable)>,
    /// The last of those transactions, which the store has not accepted yet.
    delayed: VecDeque<(Transaction, u64)>,
    /// The token of the last transaction that was delayed as full, and when a tick first found it still delayed.
    refused: Option<(u64, Option<Instant>)>,
    reads: FixedMap<u64, ReadTarget>,
    /// The continuations of chunks that were not stored after all. Their senders repeat them.
    dropped_chunks: VecDeque<OnDurable>,
    /// Tasks that the device has failed. They are retried at each tick.
    retries: Vec<Task>,
    effects: Vec<StoreEffect>,
    alarms: Vec<String>,
}

impl std::ops::Deref for LocalStore {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.store
    }
}

impl LocalStore {
    pub fn open(config: StoreConfig) -> Self {
        Self {
            index: config.shard,
            shards: config.superblock.shards,
            store: Store::open(config),
            lost: LostPages::default(),
            ratios: FullRatios::default(),
            space_reported: (0, AMPLE),
            next_token: 1,
            submitted: VecDeque::new(),
            delayed: VecDeque::new(),
            refused: None,
            reads: FixedMap::default(),
            dropped_chunks: VecDeque::new(),
            retries: Vec::new(),
            effects: Vec::new(),
            alarms: Vec::new(),
        }
    }

    /// The store itself, for what involves no transaction or read.
    pub fn inner_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    pub fn mount(&mut self, out: &mut Vec<Out>) {
        self.store.mount(&mut self.effects);
        self.flush(out);
    }

    pub fn on_io(&mut self, done: IoCompletion, events: &mut Vec<StoreEvent>, out: &mut Vec<Out>) {
        self.store.on_io(done, events, &mut self.effects);
        self.flush(out);
    }

    /// Writes the transactions of this turn, and collects the events that need no I/O.
    pub fn end_of_turn(&mut self, events: &mut Vec<StoreEvent>, out: &mut Vec<Out>) {
        self.store.end_of_turn(&mut self.effects);
        self.flush(out);
        self.store.take_events(events);
    }

    fn flush(&mut self, out: &mut Vec<Out>) {
        out.extend(self.effects.drain(..).map(Out::Store));
        out.extend(self.alarms.drain(..).map(Out::Alarm));
    }

    /// A number that this shard has not used since it started.
    pub fn take_token(&mut self) -> u64 {
        self.next_token += 1;
        self.next_token - 1
    }

    pub fn space(&self) -> Space {
        Space::of(&self.store, self.ratios)
    }

    /// Whether reads see everything that was submitted. They do not while transactions are delayed.
    pub fn is_current(&self) -> bool {
        self.delayed.is_empty()
    }

    pub fn delayed_count(&self) -> usize {
        self.delayed.len()
    }

    /// Whether everything that was submitted is durable.
    pub fn is_quiet(&self) -> bool {
        self.submitted.is_empty() && self.delayed.is_empty()
    }

    /// Submits a transaction. Transactions are applied and become durable in the order of these calls.
    pub fn submit(&mut self, txn: Transaction, on_durable: OnDurable) {
        let token = self.take_token();
        self.submitted.push_back((token, on_durable));
        let left = if self.is_current() { self.try_submit(txn, token) } else { Some(txn) };
        self.delayed.extend(left.map(|txn| (txn, token)));
    }

    /// Submits changes for which nothing waits.
    pub fn submit_all(&mut self, ops: impl IntoIterator<Item = TxnOp>) {
        self.submit(Vec::from_iter(ops).into(), OnDurable::Nothing);
    }

    /// Delays an empty transaction, as if the store were busy.
    #[cfg(test)]
    pub fn delay(&mut self, txn: Transaction) {
        let token = self.take_token();
        self.submitted.push_back((token, OnDurable::Nothing));
        self.delayed.push_back((txn, token));
    }

    /// Returns the transaction if it has to be tried again.
    fn try_submit(&mut self, mut txn: Transaction, token: u64) -> Option<Transaction> {
        match self.store.try_submit(&mut txn, token) {
            Ok(()) => None,
            Err(SubmitError::Full) if self.try_drop(token) => None,
            Err(SubmitError::Full) => {
                self.refused = self.refused.filter(|(of, _)| *of == token).or(Some((token, None)));
                Some(txn)
            }
            Err(SubmitError::Busy | SubmitError::NotMounted) => Some(txn),
            // Every copy of the PG lacks an entry of its log from now on, and will not be loaded.
            Err(SubmitError::Invalid { op, what }) => {
                self.alarms.push(format!("the store refuses change {op} of a write: {what}"));
                None
            }
            // An OSD never opens a store to salvage it.
            Err(SubmitError::Failed(_) | SubmitError::Salvaged) => None,
        }
    }

    pub fn retry_delayed(&mut self) {
        while let Some((txn, token)) = self.delayed.pop_front() {
            // The store may have filled up since a chunk was queued.
            let added = added_bytes(&txn);
            if added > 0 && !self.space().takes(Transfer::Urgent, added) && self.try_drop(token) {
                continue;
            }
            if let Some(txn) = self.try_submit(txn, token) {
                return self.delayed.push_front((txn, token));
            }
        }
    }

    /// Whether a transaction has found no space for too long. The deletes that would free some are queued behind it, and
    /// cannot pass it, because logs and acknowledgements depend on the order.
    pub fn is_wedged(&mut self, now: Instant) -> bool {
        let first = self.delayed.front().map(|(_, token)| *token);
        let refused = self.refused.as_mut().filter(|(token, _)| Some(*token) == first);
        refused.is_some_and(|(_, since)| now >= *since.get_or_insert(now) + FULL_PATIENCE)
    }

    /// If the transaction with this token is optional or stores a chunk, forgets it and returns true.
    fn try_drop(&mut self, token: u64) -> bool {
        let Some(index) = self.index_of(token) else { return false };
        match self.submitted[index].1 {
            OnDurable::ChunkStored { .. } | OnDurable::Backend(_) => {
                self.dropped_chunks.extend(self.submitted.remove(index).map(|(_, next)| next))
            }
            OnDurable::Optional => drop(self.submitted.remove(index)),
            _ => return false,
        }
        true
    }

    fn index_of(&self, token: u64) -> Option<usize> {
        self.submitted.binary_search_by_key(&token, |(token, _)| *token).ok()
    }

    pub fn take_dropped_chunk(&mut self) -> Option<OnDurable> {
        self.dropped_chunks.pop_front()
    }

    /// Takes the next continuation of the transactions up to `token`, which are all durable.
    pub fn take_durable(&mut self, token: u64) -> Option<(u64, OnDurable)> {
        self.submitted.front().filter(|(first, _)| *first <= token)?;
        self.submitted.pop_front()
    }

    /// The store has refused a transaction because it needs a page that cannot be read. Returns true if the transaction
    /// can be repeated later.
    pub fn on_refused(&mut self, token: u64, error: &ReadError, out: &mut Vec<Out>) -> bool {
        if !matches!(error, ReadError::Metadata { .. }) {
            let is_of_backend =
                |index: usize| matches!(self.submitted[index].1, OnDurable::Backend(_));
            return self.index_of(token).is_some_and(is_of_backend) && self.try_drop(token);
        }
        self.note_lost_page(error, None, false, out);
        let Some(index) = self.index_of(token) else { return false };
        let OnDurable::Wiped(pg) = self.submitted[index].1 else { return self.try_drop(token) };
        self.submitted.remove(index);
        self.retry_later(Task { work: Work::Wipe(pg), is_logged: true });
        true
    }

    /// Reads object data. Returns `None` if it has to come from the device: then it goes to `target`.
    pub fn read(
        &mut self,
        object: &HObject,
        offset: u64,
        len: u64,
        target: ReadTarget,
        out: &mut Vec<Out>,
    ) -> Option<ReadResult> {
        let token = self.take_token();
        self.read_as(token, object, (offset, len), target, out)
    }

    /// The same under a token from [`Self::take_token`], by which the caller recognises the completion.
    pub fn read_as(
        &mut self,
        token: u64,
        object: &HObject,
        (offset, len): (u64, u64),
        target: ReadTarget,
        out: &mut Vec<Out>,
    ) -> Option<ReadResult> {
        let started = self.store.read(object, offset, len, token, &mut self.effects);
        self.on_started(token, started, target, out)
    }

    /// The same for a client, whose reads are gathered into fewer device reads. With `keep` the data stays cached.
    pub fn read_for_client(
        &mut self,
        object: &HObject,
        (offset, len): (u64, u64),
        keep: bool,
        target: ReadTarget,
        out: &mut Vec<Out>,
    ) -> Option<ReadResult> {
        let token = self.take_token();
        let started = match keep {
            true => self.store.read_and_keep(object, offset, len, token, &mut self.effects),
            false => self.store.read_and_gather(object, offset, len, token, &mut self.effects),
        };
        self.on_started(token, started, target, out)
    }

    fn on_started(
        &mut self,
        token: u64,
        started: Result<ReadStart, ReadError>,
        target: ReadTarget,
        out: &mut Vec<Out>,
    ) -> Option<ReadResult> {
        self.flush(out);
        match started {
            Ok(ReadStart::Ready(data)) => Some(Ok(data)),
            Ok(ReadStart::Pending) => {
                self.reads.insert(token, target);
                None
            }
            Err(error) => Some(Err(error)),
        }
    }

    /// Fetches the metadata that was missed, and then resumes `target`. Returns the token of that read.
    pub fn fetch(&mut self, miss: &Miss, target: ReadTarget, out: &mut Vec<Out>) -> u64 {
        let token = self.take_token();
        self.reads.insert(token, target);
        self.store.fetch(miss, token, &mut self.effects);
        self.flush(out);
        token
    }

    pub fn wait_task(&mut self, miss: &Miss, task: Task, out: &mut Vec<Out>) {
        self.fetch(miss, ReadTarget::Task(task), out);
    }

    /// Takes the continuation of a read that has completed.
    pub fn take_read(&mut self, token: u64) -> Option<ReadTarget> {
        self.reads.remove(&token)
    }

    #[cfg(test)]
    pub fn has_reads(&self) -> bool {
        !self.reads.is_empty()
    }

    pub fn retry_later(&mut self, task: Task) {
        self.retries.push(task);
    }

    pub fn take_retries(&mut self) -> Vec<Task> {
        std::mem::take(&mut self.retries)
    }

    /// Forgets the lost pages that can be read after all.
    pub fn forget_readable_pages(&mut self) {
        self.lost.retain(|page| self.store.is_still_lost(page));
    }

    /// Has the store drop the lost pages. Returns false if it cannot yet.
    pub fn drop_lost_pages(&mut self) -> bool {
        self.store.drop_lost_pages(self.lost.pages())
    }

    /// A read of metadata has failed. `object` is known to depend on them.
    pub fn note_lost_page(
        &mut self,
        error: &ReadError,
        object: Option<HObject>,
        is_probe: bool,
        out: &mut Vec<Out>,
    ) {
        let Some(page) = self.store.locate_lost_page(error) else { return };
        let is_of_onodes = page.onodes().is_some();
        if self.lost.note(page, error, is_probe) {
            let text = format!(
                "store shard {}: {error}; its PGs are rebuilt from other replicas",
                self.index
            );
            out.push(Out::Alarm(text));
        }
        if self.lost.is_lost(error) == Some(true) && !is_of_onodes && !self.lost.is_past_return() {
            object.into_iter().for_each(|object| self.lost.add_object(object));
        }
        // The next tick comes sooner.
        out.push(Out::StateChanged);
    }
}

/// Adds changes of the meta object `meta` to a transaction.
pub fn add_meta_ops(meta: &ObjectName, changes: Vec<MetaChange>, ops: &mut Vec<TxnOp>) {
    for change in changes {
        // A log that is taken over has thousands of entries: one operation sets them all.
        if let (MetaChange::Set { key, value }, Some(TxnOp::OmapSet { o: last, pairs })) =
            (&change, ops.last_mut())
            && last == meta
        {
            pairs.push((key.clone(), value.clone()));
            continue;
        }
        ops.push(change.into_op(meta.clone()));
    }
}
