//! One store shard as the OSD uses it: transactions are queued while the store is busy, and each transaction and read
//! has a continuation.

use super::faults::Faults;
use super::{FailedRead, LostPages, OnDurable, Out, ReadTarget, Task, Work};
use crate::pg::replicate::WriteId;
use crate::pg::{MetaChange, Token};
use crate::space::{AMPLE, Space, Transfer, added_bytes};
use maps::fullness::FullRatios;
use messenger::messages::peer::SpaceReport;
use seastore::{
    IoCompletion, Miss, ObjectName, ReadData, ReadError, ReadStart, Store, StoreConfig,
    StoreEffect, StoreError, StoreEvent, SubmitError, Transaction, TxnOp,
};
use std::collections::VecDeque;
use types::slots::Slots;
use types::{HObject, PgId};

pub type ReadResult = Result<ReadData, ReadError>;

/// The reason of a [`Refusal`] whose transaction needs something that the device cannot read.
pub const UNREADABLE: SubmitError = SubmitError::Failed(StoreError::TransactionRefused);

/// The store has refused a transaction on which later ones depend. The shard has to reload its PGs.
#[derive(Debug, Clone, Copy)]
pub struct Refusal {
    pub token: u64,
    /// `Full`, `Invalid` or [`UNREADABLE`].
    pub error: SubmitError,
}

/// The rounds in which a task verifies both copies of the store's metadata.
#[derive(Debug, Default)]
pub struct Rounds {
    pub is_requested: bool,
    pub has_task: bool,
}

/// Dereferences to the [`Store`], for metadata and statistics.
pub struct LocalStore {
    store: Store,
    /// The index of this store shard, and how many the device has.
    pub index: u16,
    pub shards: u16,
    pub lost: LostPages,
    pub faults: Faults,
    pub rounds: Rounds,
    /// The ratios of the newest map.
    pub ratios: FullRatios,
    /// The device's fullness state and free space, as last reported to all primaries.
    pub(super) space_reported: (u32, SpaceReport),
    next_token: u64,
    /// The continuation of each transaction that is not durable yet, in order.
    submitted: VecDeque<(u64, OnDurable)>,
    /// The last of those transactions, which the store has not accepted yet.
    delayed: VecDeque<(Transaction, u64)>,
    /// The calls of tasks that wait until none is delayed.
    awaiting_current: Vec<u64>,
    /// No transaction is submitted to the store while this is set.
    refusal: Option<Refusal>,
    /// For tests: the store is taken to be full for the transaction of a PG with this number, counted down.
    pub refuse_in: u32,
    /// The continuation of each read in flight. Its key is the store's token.
    reads: Slots<ReadTarget>,
    /// The continuations of transactions that were dropped, such as chunks, which their senders repeat.
    dropped: VecDeque<OnDurable>,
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
            faults: Faults::default(),
            rounds: Rounds::default(),
            ratios: FullRatios::default(),
            space_reported: (0, AMPLE),
            next_token: 1,
            submitted: VecDeque::new(),
            delayed: VecDeque::new(),
            awaiting_current: Vec::new(),
            refusal: None,
            refuse_in: 0,
            reads: Slots::default(),
            dropped: VecDeque::new(),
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

    #[inline]
    fn flush(&mut self, out: &mut Vec<Out>) {
        if !self.effects.is_empty() {
            out.extend(self.effects.drain(..).map(Out::Store));
        }
        if !self.alarms.is_empty() {
            out.extend(self.alarms.drain(..).map(Out::Alarm));
        }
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
    pub fn submit(&mut self, mut txn: Transaction, on_durable: OnDurable) {
        let token = self.take_token();
        txn.is_prerequisite = !on_durable.is_droppable();
        if self.refuse_in > 0 && matches!(on_durable, OnDurable::Pg { .. }) {
            self.refuse_in -= 1;
            if self.refuse_in == 0 {
                self.refusal.get_or_insert(Refusal { token, error: SubmitError::Full });
            }
        }
        self.submitted.push_back((token, on_durable));
        let left = if self.is_current() { self.try_submit(txn, token) } else { Some(txn) };
        self.delayed.extend(left.map(|txn| (txn, token)));
    }

    /// Submits changes for which nothing waits.
    pub fn submit_all(&mut self, ops: impl IntoIterator<Item = TxnOp>) {
        self.submit(Vec::from_iter(ops).into(), OnDurable::Nothing);
    }

    /// The same for changes to one PG. If they need a lost page, the OSD goes on without that PG.
    pub fn submit_for(&mut self, pg: PgId, ops: impl IntoIterator<Item = TxnOp>) {
        self.submit(Vec::from_iter(ops).into(), OnDurable::OfPg(pg));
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
        if self.refusal.is_some() {
            return Some(txn);
        }
        match self.store.try_submit(&mut txn, token) {
            Ok(()) => None,
            Err(error @ (SubmitError::Full | SubmitError::Invalid { .. })) => {
                if error != SubmitError::Full {
                    self.alarms.push(format!("the store refuses a transaction: {error}"));
                }
                if self.try_drop(token) {
                    return None;
                }
                self.refusal = Some(Refusal { token, error });
                Some(txn)
            }
            Err(SubmitError::Busy | SubmitError::NotMounted) => Some(txn),
            // An OSD never opens a store to salvage it.
            Err(SubmitError::Failed(_) | SubmitError::Salvaged) => None,
        }
    }

    /// Has the call with this token answered when the delayed transactions have been submitted.
    pub fn wake_when_current(&mut self, token: u64) {
        self.awaiting_current.push(token);
    }

    #[inline]
    pub fn retry_delayed(&mut self) {
        if !self.is_current() {
            self.submit_delayed();
        }
    }

    fn submit_delayed(&mut self) {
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
        self.dropped.extend(self.awaiting_current.drain(..).map(OnDurable::Call));
    }

    pub fn refusal(&self) -> Option<Refusal> {
        self.refusal
    }

    /// The client's write that the transaction with this token belongs to. Its clones come before it.
    pub fn write_of(&self, token: u64) -> Option<WriteId> {
        let mut rest = self.submitted.range(self.index_of(token)?..).map(|(_, next)| next);
        let OnDurable::Pg { pg: of, write_id, .. } = rest.next()? else { return None };
        write_id.or_else(|| {
            rest.find_map(|next| match next {
                OnDurable::Pg { pg, write_id, .. } if pg == of => *write_id,
                _ => None,
            })
        })
    }

    /// Discards the refused transaction and all later ones, as a crash would, and the work that waits to change a PG.
    pub fn discard_refused(&mut self) {
        let Some(Refusal { token, .. }) = self.refusal.take() else { return };
        while let Some((_, next)) = self.submitted.pop_back_if(|(later, _)| *later >= token) {
            if matches!(next, OnDurable::Call(_) | OnDurable::Benched) {
                self.dropped.push_front(next);
            }
        }
        let earlier = self.delayed.partition_point(|(_, earlier)| *earlier < token);
        self.delayed.truncate(earlier);
        self.retries.retain(|task| !task.work.changes_pg());
        self.reads.extract(|target| match target {
            ReadTarget::Task(task) => task.work.changes_pg(),
            other => matches!(other, ReadTarget::OldBlock(_)),
        });
        self.store.resume_writes();
    }

    /// Whether all transactions before this token are durable.
    pub fn is_durable_before(&self, token: u64) -> bool {
        self.submitted.front().is_none_or(|(first, _)| *first >= token)
    }

    /// If no other transaction depends on the one with this token, forgets it and returns true.
    fn try_drop(&mut self, token: u64) -> bool {
        let index = self.index_of(token).filter(|index| self.submitted[*index].1.is_droppable());
        match index.and_then(|index| self.submitted.remove(index)) {
            None => return false,
            Some((_, OnDurable::Optional)) => {}
            Some((_, OnDurable::Wiped(pg))) => {
                self.retry_later(Task { work: Work::Wipe(pg), is_logged: true })
            }
            Some((_, next)) => self.dropped.push_back(next),
        }
        true
    }

    fn index_of(&self, token: u64) -> Option<usize> {
        self.submitted.binary_search_by_key(&token, |(token, _)| *token).ok()
    }

    pub fn has_dropped(&self) -> bool {
        !self.dropped.is_empty()
    }

    pub fn take_dropped(&mut self) -> Option<OnDurable> {
        self.dropped.pop_front()
    }

    /// Takes the next continuation of the transactions up to `token`, which are all durable.
    pub fn take_durable(&mut self, token: u64) -> Option<(u64, OnDurable)> {
        self.submitted.front().filter(|(first, _)| *first <= token)?;
        self.submitted.pop_front()
    }

    /// The store has refused a transaction that had waited in its queue. Returns false if the OSD cannot continue, because
    /// a reload of its PGs would only lead to the same refusal.
    pub fn on_refused(&mut self, token: u64, error: &ReadError, out: &mut Vec<Out>) -> bool {
        let next = self.index_of(token).map(|index| &self.submitted[index].1);
        let is_write = matches!(next, Some(OnDurable::Pg { token: Token::Entry { .. }, .. }));
        let pg = next.and_then(OnDurable::pg);
        let was_lost = self.lost.is_lost(error) == Some(true);
        self.note_lost_page(error, pg.map_or(FailedRead::Other, FailedRead::ForPg), out);
        if self.try_drop(token) {
            return true;
        }

        // After the reload a write's object is missing. Any other transaction may come again, unless the shard has
        // only now learned of the page, or leaves that PG unloaded.
        let is_news = !was_lost && self.lost.is_lost(error).is_some();
        let error = match error {
            ReadError::NoRoom { .. } => SubmitError::Full,
            _ if is_write || is_news => UNREADABLE,
            _ if pg.is_some_and(|pg| self.lost.park(pg, error)) => UNREADABLE,
            _ => return false,
        };
        self.refusal = Some(Refusal { token, error });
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
        let started = self.store.read(object, offset, len, self.reads.next(), &mut self.effects);
        self.on_started(started, target, out)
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
        let token = self.reads.next();
        let started = match keep {
            true => self.store.read_and_keep(object, offset, len, token, &mut self.effects),
            false => self.store.read_and_gather(object, offset, len, token, &mut self.effects),
        };
        self.on_started(started, target, out)
    }

    #[inline]
    fn on_started(
        &mut self,
        started: Result<ReadStart, ReadError>,
        target: ReadTarget,
        out: &mut Vec<Out>,
    ) -> Option<ReadResult> {
        self.flush(out);
        match started {
            Ok(ReadStart::Ready(data)) => Some(Ok(data)),
            Ok(ReadStart::Pending) => {
                self.reads.insert(target);
                None
            }
            Err(error) => Some(Err(error)),
        }
    }

    /// Fetches the metadata that was missed, and then resumes `target`. Returns the token of that read.
    pub fn fetch(&mut self, miss: &Miss, target: ReadTarget, out: &mut Vec<Out>) -> u64 {
        let token = self.reads.insert(target);
        self.store.fetch(miss, token, &mut self.effects);
        self.flush(out);
        token
    }

    pub fn wait_task(&mut self, miss: &Miss, task: Task, out: &mut Vec<Out>) {
        self.fetch(miss, ReadTarget::Task(task), out);
    }

    /// Takes the continuation of a read that has completed.
    pub fn take_read(&mut self, token: u64) -> Option<ReadTarget> {
        self.reads.remove(token)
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

    /// Notes the page of metadata that a read has failed on, if that is its error.
    pub fn note_lost_page(&mut self, error: &ReadError, read: FailedRead, out: &mut Vec<Out>) {
        let Some(page) = self.store.locate_lost_page(error) else { return };
        if self.lost.note(page, error, read) {
            let shard = self.index;
            let text = format!("store shard {shard}: {error}; replace this OSD unless that passes");
            out.push(Out::Alarm(text));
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
