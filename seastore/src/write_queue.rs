//! The write queue takes transactions, and applies them in the order of their submission.
//!
//! A transaction is first admitted, by the space that its operations imply (`admission`). A walk then finds the pages
//! and old blocks that it needs. If all are in memory it is applied at once (`apply`), which is the usual case. Otherwise
//! it waits here for their fetch, and so does everything that is submitted after it. A read of an object with a waiting
//! transaction takes its place in the queue too.
//!
//! A transaction that removes or copies much of an omap is applied over several turns (`omap_work`). It stays first in
//! the queue meanwhile.

mod admission;
mod apply;
mod class;
mod omap_work;
mod page_wait;

use crate::core::{Core, FetchError, Status};
use crate::event::{ReadError, StoreEvent, SubmitError};
use crate::format::BLOCK;
use crate::meta::touch::{Needs, Takes, Toucher};
use crate::reads::Reads;
use crate::relocator::Relocator;
use crate::txn::{ObjectName, Transaction, TxnOp};
use admission::Admitted;
use apply::{Applier, Scratch};
use omap_work::{OmapWork, TURN_STEPS};
use page_wait::PageWait;
use std::collections::{BTreeMap, VecDeque};
use types::HObject;

/// The pages of this many waiting transactions are fetched together.
const PREFETCH: usize = 64;
/// Those pages take at most this fraction of the cache. More would be evicted before their turn, and read again.
const PREFETCH_PART: usize = 4;
/// The steps that a queued transaction counts as, so that a long queue is applied over several turns.
const TRANSACTION_STEPS: u64 = 4;

enum Entry {
    Transaction(Queued),
    /// The ID of a read of an object that an earlier entry changes.
    Read(u64),
    /// The token of a fetch that ends when the earlier entries are done.
    Caller(u64),
}

struct Queued {
    token: u64,
    /// The operations that have not been applied.
    ops: Vec<TxnOp>,
    /// The objects of all its operations.
    objects: Vec<ObjectName>,
    admitted: Admitted,
    is_prerequisite: bool,
    wait: PageWait,
}

/// The first transaction has been applied in part.
struct Begun {
    /// What comes before its remaining operations.
    work: Option<OmapWork>,
    has_large_values: bool,
}

/// What the walk has found out about a transaction whose pages are in memory.
struct Touched {
    /// What it takes, if that was counted.
    takes: Option<Takes>,
    /// It may write, replace or remove large values.
    has_large_values: bool,
    /// It may take several turns.
    is_long: bool,
    /// The most bytes, and the most large values, that one of its onodes has.
    onode_bytes: u64,
    large_values: u64,
}

#[derive(Default)]
pub(crate) struct WriteQueue {
    entries: VecDeque<Entry>,
    /// How often the queued transactions name each object.
    objects: BTreeMap<ObjectName, u32>,
    begun: Option<Begun>,
    /// The steps that have been taken in this turn.
    steps: u64,
    /// Those were all, and [`WriteQueue::continue_paused`] continues.
    is_paused: bool,
    /// A prerequisite has been refused, and the caller may not know that yet.
    is_halted: bool,
    scratch: Scratch,
}

impl WriteQueue {
    /// Applies or queues `txn`, and takes its operations. On an error they stay in `txn`, and nothing has changed.
    pub fn submit(
        &mut self,
        core: &mut Core,
        reads: &Reads,
        relocator: &mut Relocator,
        txn: &mut Transaction,
        token: u64,
    ) -> Result<(), SubmitError> {
        match core.status() {
            Status::Ready if core.config.salvage => return Err(SubmitError::Salvaged),
            Status::Ready => {}
            Status::Failed(error) => return Err(SubmitError::Failed(error)),
            Status::Unmounted => return Err(SubmitError::NotMounted),
        }
        if self.is_halted {
            return Err(SubmitError::Busy);
        }
        let admitted = Admitted::new(core, txn)?;
        let mut wait = PageWait::default();
        if self.entries.is_empty() && !reads.must_precede(&txn.ops) {
            let (needs, mut touched) =
                touch(core, &txn.ops, &admitted, admitted.needs_exact_count(core));
            if needs.is_empty() {
                prepare(core, &txn.ops, &admitted, &mut touched)?;
                // Until its last part is applied, all its objects count as changed by a queued transaction.
                let objects = if touched.is_long { objects_of(&txn.ops) } else { Vec::new() };
                let ops = std::mem::take(&mut txn.ops);
                if let Some(ops) = self.begin(core, relocator, ops, &touched, token) {
                    let is_prerequisite = txn.is_prerequisite;
                    self.enqueue(
                        core,
                        Queued { token, ops, objects, admitted, is_prerequisite, wait },
                    );
                }
                return Ok(());
            }
            wait.fetch(core, needs, |core| drop(touch(core, &txn.ops, &admitted, false)));
        }
        let (ops, is_prerequisite) = (std::mem::take(&mut txn.ops), txn.is_prerequisite);
        let objects = objects_of(&ops);
        self.enqueue(core, Queued { token, ops, objects, admitted, is_prerequisite, wait });
        Ok(())
    }

    pub fn resume(&mut self) {
        self.is_halted = false;
    }

    /// Queues a read from [`Reads::defer`], which is resumed when the entries before it are done.
    pub fn push_read(&mut self, core: &mut Core, read: u64) {
        self.push(core, Entry::Read(read));
    }

    /// Makes [`StoreEvent::Fetched`] with `token` follow the present entries, of which there must be one.
    pub fn push_caller(&mut self, core: &mut Core, token: u64) {
        self.push(core, Entry::Caller(token));
    }

    fn push(&mut self, core: &mut Core, entry: Entry) {
        self.entries.push_back(entry);
        core.claims.set_queue_len(self.entries.len());
    }

    fn enqueue(&mut self, core: &mut Core, queued: Queued) {
        core.claims.add_queued(queued.admitted.bytes());
        queued.objects.iter().for_each(|o| *self.objects.entry(o.clone()).or_default() += 1);
        self.push(core, Entry::Transaction(queued));
    }

    /// Forgets a transaction that has left the queue.
    fn end(&mut self, core: &mut Core, queued: Queued) {
        core.claims.remove_queued(queued.admitted.bytes());
        for o in &queued.objects {
            match self.objects.get_mut(o) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.objects.remove(o)),
            }
        }
        queued.wait.end(core);
        core.fetcher.staged.trim();
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether a transaction has been applied in part. No page may be evicted then, and the journal's group of records
    /// must not end.
    pub fn is_within_transaction(&self) -> bool {
        self.begun.is_some()
    }

    /// Whether a waiting transaction concerns the object.
    #[inline]
    pub fn has_changes_to(&self, o: &HObject) -> bool {
        self.objects.contains_key(o)
    }

    /// The operations that wait to be applied.
    pub fn ops(&self) -> impl Iterator<Item = &TxnOp> {
        self.entries.iter().flat_map(|entry| match entry {
            Entry::Transaction(queued) => &queued.ops[..],
            _ => &[],
        })
    }

    pub fn has_caller(&self, token: u64) -> bool {
        self.entries.iter().any(|entry| matches!(entry, Entry::Caller(of) if *of == token))
    }

    /// Forgets the callers that wait for the queue, and returns their tokens.
    pub fn take_callers(&mut self) -> Vec<u64> {
        let mut tokens = Vec::new();
        self.entries.retain(|entry| match entry {
            Entry::Caller(token) => {
                tokens.push(*token);
                false
            }
            _ => true,
        });
        tokens
    }

    /// Tries again if the first transaction waits for free space.
    pub fn step(&mut self, core: &mut Core, reads: &mut Reads, relocator: &mut Relocator) {
        if core.claims.release_queue() {
            self.drain(core, reads, relocator);
        }
        if self.entries.is_empty() {
            core.fetcher.staged.forget_unreadable();
            core.fetcher.staged.trim();
        }
    }

    pub fn end_turn(&mut self) {
        self.steps = 0;
    }

    /// Stops until the next turn.
    fn pause(&mut self, core: &mut Core) {
        (self.is_paused, self.steps) = (true, TURN_STEPS.get() as u64);
        core.request_turn();
    }

    /// Goes on after a pause. In the turn in which the pause began, it only pauses again.
    pub fn continue_paused(
        &mut self,
        core: &mut Core,
        reads: &mut Reads,
        relocator: &mut Relocator,
    ) {
        if std::mem::take(&mut self.is_paused) {
            self.drain(core, reads, relocator);
        }
    }

    /// Refuses the first transaction, which waits for free space that nothing will bring.
    pub fn refuse_held(&mut self, core: &mut Core, reads: &mut Reads, relocator: &mut Relocator) {
        core.claims.release_queue();
        core.claims.forget_free_bytes_wanted();
        if let Some(Entry::Transaction(queued)) = self.entries.pop_front() {
            self.refuse(core, &queued, None);
            self.end(core, queued);
        }
        self.drain(core, reads, relocator);
    }

    /// Applies transactions and resumes reads and callers, in order, until one has to wait.
    pub fn drain(&mut self, core: &mut Core, reads: &mut Reads, relocator: &mut Relocator) {
        while let Some(entry) = self.entries.pop_front() {
            match entry {
                Entry::Read(id) => reads.resume(core, id),
                Entry::Caller(token) => {
                    core.events.push(StoreEvent::Fetched { token, result: Ok(()) })
                }
                Entry::Transaction(mut queued) => {
                    if !self.is_halted && !self.try_apply(core, reads, relocator, &mut queued) {
                        self.entries.push_front(Entry::Transaction(queued));
                        self.prefetch(core);
                        break;
                    }
                    self.end(core, queued);
                }
            }
        }
        core.claims.set_queue_len(self.entries.len());
    }

    /// Applies or refuses the first transaction. Returns false if it has to wait instead.
    fn try_apply(
        &mut self,
        core: &mut Core,
        reads: &Reads,
        relocator: &mut Relocator,
        queued: &mut Queued,
    ) -> bool {
        if self.steps >= TURN_STEPS.get() as u64 {
            self.pause(core);
        }
        if self.is_paused || queued.wait.is_waiting(core) {
            return false;
        }
        if let Some(begun) = self.begun.take() {
            return self.continue_begun(core, relocator, queued, begun);
        }
        if reads.must_precede(&queued.ops) {
            return false;
        }
        let counting = queued.admitted.needs_exact_count(core);
        let (needs, mut touched) = touch(core, &queued.ops, &queued.admitted, counting);
        if !needs.is_empty() {
            if let Some(error) = core.fetcher.error_of(&needs) {
                self.refuse(core, queued, Some(error));
                return true;
            }
            let walk = |core: &Core| drop(touch(core, &queued.ops, &queued.admitted, false));
            queued.wait.fetch(core, needs, walk);
            return false;
        }
        match prepare(core, &queued.ops, &queued.admitted, &mut touched) {
            Ok(()) => {
                let ops = std::mem::take(&mut queued.ops);
                let rest = self.begin(core, relocator, ops, &touched, queued.token);
                self.steps += TRANSACTION_STEPS;
                rest.map(|ops| queued.ops = ops).is_none()
            }
            Err(SubmitError::Busy) => {
                core.claims.hold_queue();
                false
            }
            Err(_) => {
                self.refuse(core, queued, None);
                true
            }
        }
    }

    /// Applies a transaction that has passed all checks. If it needs further turns, returns its remaining operations.
    fn begin(
        &mut self,
        core: &mut Core,
        relocator: &mut Relocator,
        ops: Vec<TxnOp>,
        &Touched { has_large_values, is_long, .. }: &Touched,
        token: u64,
    ) -> Option<Vec<TxnOp>> {
        let data_bytes: u64 = ops.iter().map(TxnOp::data_bytes).sum();
        core.count_operation(data_bytes / BLOCK);
        core.counters.user_bytes += data_bytes;
        // Earlier transactions would otherwise become durable only together with this one.
        if is_long && core.journal.transactions() > 0 {
            core.commit();
        }
        let steps = is_long.then(|| (TURN_STEPS.get() as u64).saturating_sub(self.steps));
        let mut applier = Applier { core, relocator, scratch: &mut self.scratch, steps };
        let rest = applier.apply(ops, has_large_values, token);
        self.steps = applier.steps.map_or(self.steps, |left| TURN_STEPS.get() as u64 - left);
        let (work, ops) = rest?;
        self.begun = Some(Begun { work: Some(work), has_large_values });
        self.pause(core);
        Some(ops)
    }

    /// Applies the next part of the first transaction. Returns whether that was the last.
    fn continue_begun(
        &mut self,
        core: &mut Core,
        relocator: &mut Relocator,
        queued: &mut Queued,
        Begun { work, has_large_values }: Begun,
    ) -> bool {
        let steps = Some(TURN_STEPS.get() as u64 - self.steps);
        let mut applier = Applier { core, relocator, scratch: &mut self.scratch, steps };
        let mut work = work.and_then(|work| applier.advance(work));
        applier.end_part();
        if work.is_none() {
            // The pages are still in memory, but blocks that are written in part may have moved or become durable.
            let blocks = touch(applier.core, &queued.ops, &queued.admitted, false).0.blocks;
            if !blocks.is_empty() {
                queued.wait.fetch(core, Needs { blocks, ..Needs::default() }, |_| ());
                self.begun = Some(Begun { work, has_large_values });
                return false;
            }
            let ops = std::mem::take(&mut queued.ops);
            let Some(rest) = applier.apply(ops, has_large_values, queued.token) else {
                // The other parts of the store get a turn before another long transaction can begin.
                self.steps = TURN_STEPS.get() as u64;
                return true;
            };
            (work, queued.ops) = (Some(rest.0), rest.1);
        }
        self.begun = Some(Begun { work, has_large_values });
        self.pause(core);
        false
    }

    /// Reports a queued transaction whose metadata cannot be read, or with `None` one that turned out not to fit.
    fn refuse(&mut self, core: &mut Core, queued: &Queued, error: Option<FetchError>) {
        self.is_halted = queued.is_prerequisite;
        let object = queued.ops.iter().find_map(|op| op.object().cloned());
        let error = match error {
            Some(error) => core.read_error(object, &error),
            None => ReadError::NoRoom { object },
        };
        core.events.push(StoreEvent::Refused { token: queued.token, error });
    }

    /// Fetches what the transactions behind the first one are likely to need.
    fn prefetch(&mut self, core: &mut Core) {
        let mut pages_left = core.config.cache_budget() / PREFETCH_PART / BLOCK as usize;
        for entry in self.entries.iter_mut().take(PREFETCH).skip(1) {
            if let Entry::Transaction(Queued { ops, admitted, wait, .. }) = entry
                && pages_left > 0
            {
                wait.prefetch(core, |core| touch(core, ops, admitted, false).0);
                pages_left = pages_left.saturating_sub(wait.prefetched_pages());
            }
        }
    }
}

fn objects_of(ops: &[TxnOp]) -> Vec<ObjectName> {
    let mut objects: Vec<_> = ops.iter().flat_map(TxnOp::objects).cloned().collect();
    objects.dedup();
    objects
}

/// Finds what the operations need that is not in memory. It also counts what they take, with `counting` or if they
/// may dirty more pages than the estimate leaves room for.
fn touch(core: &Core, ops: &[TxnOp], admitted: &Admitted, counting: bool) -> (Needs, Touched) {
    let at_hand = |block| core.has_block_to_apply(block);
    let mut toucher = Toucher::new(&core.meta, &at_hand);
    if counting {
        toucher = toucher.counting();
    }
    ops.iter().for_each(|op| toucher.op(op));
    let (onode_bytes, large_values) =
        (toucher.onode_bytes_max as u64, toucher.large_values_max as u64);
    let has_large_values = large_values > 0 || admitted.has_large_values();
    if has_large_values {
        toucher.new_blocks();
    }
    let is_scattered = toucher.leaf_blocks_max > core.segments.blocks() as u64;
    let is_long = omap_work::is_long(toucher.ranges);
    let (needs, takes) = toucher.finish();
    if is_scattered && !counting && needs.is_empty() {
        return touch(core, ops, admitted, true);
    }
    (needs, Touched { takes, has_large_values, is_long, onode_bytes, large_values })
}

/// The last checks before a transaction is applied.
fn prepare(
    core: &mut Core,
    ops: &[TxnOp],
    admitted: &Admitted,
    touched: &mut Touched,
) -> Result<(), SubmitError> {
    touched.takes.take().map_or(Ok(()), |takes| admitted.check_exact(core, takes))?;
    admitted.check_onodes(ops, touched.onode_bytes, touched.large_values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::Waiter;
    use crate::device::Io;
    use crate::testing::{Rig, name, write};

    fn submit(
        queue: &mut WriteQueue,
        rig: &mut Rig,
        op: TxnOp,
        token: u64,
    ) -> Result<(), SubmitError> {
        queue.submit(
            &mut rig.core,
            &Reads::default(),
            &mut rig.relocator,
            &mut vec![op].into(),
            token,
        )
    }

    #[test]
    fn transactions_wait_in_order_behind_one_that_needs_a_fetch() {
        let (mut rig, mut queue) = (Rig::new(), WriteQueue::default());
        rig.commit(vec![write(1, 0, 1, 1)]);
        submit(&mut queue, &mut rig, TxnOp::Write { o: name(1), offset: 1, data: "x".into() }, 1)
            .unwrap();
        submit(&mut queue, &mut rig, write(2, 0, 1, 2), 2).unwrap();
        queue.push_caller(&mut rig.core, 3);
        assert_eq!([1, 2, 3].map(|n| queue.has_changes_to(&name(n))), [true, true, false]);
        assert!(rig.core.claims.queue().bytes > 2 * 4096 && rig.core.meta.objects == 1);
        let done = rig.run_device().remove(0);
        let Io::Fetch { key } = done.io else { panic!("not a fetch") };
        assert_eq!(
            rig.core.on_fetched(key, done.offset, done.result).unwrap().waiters,
            [Waiter::Queue]
        );
        queue.drain(&mut rig.core, &mut Reads::default(), &mut rig.relocator);
        assert_eq!((rig.core.claims.queue().len, rig.core.claims.queue().bytes), (0, 0));
        rig.core.commit();
        rig.run_device();
        let [first, second] = [1, 2].map(|token| StoreEvent::Durable { token });
        assert_eq!(
            rig.core.events,
            [StoreEvent::Fetched { token: 3, result: Ok(()) }, first, second]
        );
    }

    #[test]
    fn a_write_is_refused_without_available_space_and_waits_without_free_segments() {
        let (mut rig, mut queue) = (Rig::new(), WriteQueue::default());
        assert_eq!(submit(&mut queue, &mut rig, write(1, 0, 7000, 1), 1), Err(SubmitError::Full));
        assert_eq!(rig.core.claims.free_bytes_wanted(), 0);
        rig.core.claims.add_queued(rig.core.writable_bytes(0));
        assert_eq!(submit(&mut queue, &mut rig, write(1, 0, 1, 1), 1), Err(SubmitError::Busy));
        rig.core.claims.remove_queued(rig.core.claims.queue().bytes);
        rig.core.wake_space_waiter();
        assert_eq!(rig.core.events, [StoreEvent::Room]);
    }
}
