//! The write queue takes transactions, and applies them in the order of their submission.
//!
//! A transaction is first admitted, by the space that its operations imply (`admission`). A walk then finds the pages
//! and old blocks that it needs. If all are in memory it is applied at once (`apply`), which is the usual case. Otherwise
//! it waits here for their fetch, and so does everything that is submitted after it. A read of an object with a waiting
//! transaction takes its place in the queue too.

mod admission;
mod apply;
mod class;

use crate::core::{Core, FetchError, Status, Waiter};
use crate::device::FetchKey;
use crate::event::{ReadError, StoreEvent, SubmitError};
use crate::meta::touch::{Needs, Takes, Toucher};
use crate::reads::Reads;
use crate::relocator::Relocator;
use crate::tree::pages::PageId;
use crate::txn::{Transaction, TxnOp};
use admission::Admitted;
use apply::{Applier, Scratch};
use std::collections::VecDeque;
use types::HObject;

/// The pages of this many waiting transactions are fetched together.
const PREFETCH: usize = 64;
/// A transaction that has missed so often may need more pages than the cache holds. Until it is applied, no page is
/// evicted and none is prefetched for others.
const TRIES_MAX: u32 = 8;
/// A transaction that misses more pages than this is tried again when all have arrived, and not after each. Every try
/// walks the whole transaction.
const MANY_PAGES: usize = 32;

enum Entry {
    Transaction(Queued),
    /// The ID of a read of an object that an earlier entry changes.
    Read(u64),
}

struct Queued {
    token: u64,
    ops: Vec<TxnOp>,
    admitted: Admitted,
    is_prerequisite: bool,
}

/// What the walk has found out about a transaction whose pages are in memory.
struct Touched {
    /// What it takes, if that was counted.
    takes: Option<Takes>,
    /// It may write, replace or remove large values.
    has_large_values: bool,
    /// The most bytes, and the most large values, that one of its onodes has.
    onode_bytes: u64,
    large_values: u64,
}

#[derive(Default)]
pub(crate) struct WriteQueue {
    entries: VecDeque<Entry>,
    /// How often the first transaction has missed.
    front_tries: u32,
    /// The pages for which the first transaction waits, if they are more than [`MANY_PAGES`].
    front_pages: Vec<PageId>,
    /// The tokens of the fetches that end when the queue is empty.
    callers: Vec<u64>,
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
        if core.meta.pager.has_replaced() {
            // No replay could follow the replacement of a lost page, so a checkpoint has to come first.
            core.claims.want_free_bytes(1);
            return Err(SubmitError::Busy);
        }
        let admitted = Admitted::new(core, txn)?;
        if self.entries.is_empty() && !reads.must_precede(&txn.ops) {
            let (needs, touched) =
                touch(core, &txn.ops, &admitted, admitted.needs_exact_count(core));
            if needs.is_empty() {
                let has_large_values = prepare(core, &txn.ops, &admitted, touched)?;
                let mut applier = Applier { core, relocator, scratch: &mut self.scratch };
                applier.apply(std::mem::take(&mut txn.ops), has_large_values, token);
                return Ok(());
            }
            fetch(core, needs);
        }
        core.claims.queue.bytes += admitted.bytes();
        let (ops, is_prerequisite) = (std::mem::take(&mut txn.ops), txn.is_prerequisite);
        self.push(core, Entry::Transaction(Queued { token, ops, admitted, is_prerequisite }));
        Ok(())
    }

    pub fn resume(&mut self) {
        self.is_halted = false;
    }

    /// Queues a read from [`Reads::defer`], which is resumed when the entries before it are done.
    pub fn push_read(&mut self, core: &mut Core, read: u64) {
        self.push(core, Entry::Read(read));
    }

    fn push(&mut self, core: &mut Core, entry: Entry) {
        self.entries.push_back(entry);
        core.claims.queue.len = self.entries.len();
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether a waiting transaction concerns the object.
    #[inline]
    pub fn has_changes_to(&self, o: &HObject) -> bool {
        let concerns = |entry: &Entry| match entry {
            Entry::Transaction(queued) => {
                queued.ops.iter().any(|op| op.objects().any(|of| **of == *o))
            }
            Entry::Read(_) => false,
        };
        !self.is_empty() && self.entries.iter().any(concerns)
    }

    /// Makes [`StoreEvent::Fetched`] with `token` follow when the queue, which is not empty, has become so.
    pub fn wake_when_empty(&mut self, token: u64) {
        self.callers.push(token);
    }

    pub fn has_caller(&self, token: u64) -> bool {
        self.callers.contains(&token)
    }

    /// Forgets the callers that wait for the queue, and returns their tokens.
    pub fn take_callers(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.callers)
    }

    /// Tries again if the first transaction waits for free space.
    pub fn step(&mut self, core: &mut Core, reads: &mut Reads, relocator: &mut Relocator) {
        if std::mem::take(&mut core.claims.queue.is_held) {
            self.drain(core, reads, relocator);
        }
    }

    /// Refuses the first transaction, which waits for free space that nothing will bring.
    pub fn refuse_held(&mut self, core: &mut Core, reads: &mut Reads, relocator: &mut Relocator) {
        core.claims.queue.is_held = false;
        core.claims.free_bytes_wanted.set(0);
        if let Some(Entry::Transaction(queued)) = self.entries.pop_front() {
            self.refuse(core, &queued, None);
        }
        self.front_tries = 0;
        self.front_pages.clear();
        self.drain(core, reads, relocator);
    }

    /// Applies transactions and resumes reads, in order, until one has to wait.
    pub fn drain(&mut self, core: &mut Core, reads: &mut Reads, relocator: &mut Relocator) {
        while let Some(entry) = self.entries.pop_front() {
            match entry {
                Entry::Read(id) => reads.resume(core, id),
                Entry::Transaction(queued) if self.is_halted => {
                    core.claims.queue.bytes -= queued.admitted.bytes()
                }
                Entry::Transaction(queued) => {
                    if !self.try_apply(core, reads, relocator, queued) {
                        break;
                    }
                    self.front_tries = 0;
                    self.front_pages.clear();
                }
            }
        }
        core.claims.queue.len = self.entries.len();
        core.claims.queue.pins_pages = self.front_tries >= TRIES_MAX;
        if self.entries.is_empty() {
            core.fetcher.staged.clear();
            let callers = self.take_callers().into_iter();
            core.events.extend(callers.map(|token| StoreEvent::Fetched { token, result: Ok(()) }));
        }
    }

    /// Applies or refuses the transaction that was first. Returns false if it has put it back instead.
    fn try_apply(
        &mut self,
        core: &mut Core,
        reads: &Reads,
        relocator: &mut Relocator,
        queued: Queued,
    ) -> bool {
        if reads.must_precede(&queued.ops) || self.awaits_many_pages(core) {
            self.entries.push_front(Entry::Transaction(queued));
            return false;
        }
        let counting = queued.admitted.needs_exact_count(core);
        let (needs, touched) = touch(core, &queued.ops, &queued.admitted, counting);
        if !needs.is_empty() {
            if let Some(error) = core.fetcher.error_of(&needs) {
                self.refuse(core, &queued, Some(error));
                return true;
            }
            if needs.pages.len() > MANY_PAGES {
                self.front_pages.clone_from(&needs.pages);
                self.front_tries = self.front_tries.max(TRIES_MAX);
            }
            fetch(core, needs);
            self.entries.push_front(Entry::Transaction(queued));
            self.front_tries = self.front_tries.saturating_add(1);
            self.prefetch(core);
            return false;
        }
        match prepare(core, &queued.ops, &queued.admitted, touched) {
            Ok(has_large_values) => {
                core.claims.queue.bytes -= queued.admitted.bytes();
                Applier { core, relocator, scratch: &mut self.scratch }.apply(
                    queued.ops,
                    has_large_values,
                    queued.token,
                );
            }
            Err(SubmitError::Busy) => {
                core.claims.queue.is_held = true;
                self.entries.push_front(Entry::Transaction(queued));
                return false;
            }
            Err(_) => self.refuse(core, &queued, None),
        }
        true
    }

    /// Drops a queued transaction whose metadata cannot be read, or with `None` one that turned out not to fit.
    fn refuse(&mut self, core: &mut Core, queued: &Queued, error: Option<FetchError>) {
        core.claims.queue.bytes -= queued.admitted.bytes();
        self.is_halted = queued.is_prerequisite;
        let object = queued.ops.iter().find_map(|op| op.object().cloned());
        let error = match error {
            Some(error) => core.read_error(object, &error),
            None => ReadError::NoRoom { object },
        };
        core.events.push(StoreEvent::Refused { token: queued.token, error });
    }

    /// Whether one of `front_pages` is still being read. A failed read has to be looked at now, as it is then forgotten.
    fn awaits_many_pages(&mut self, core: &Core) -> bool {
        while self.front_pages.pop_if(|page| !core.fetcher.is_reading_page(*page)).is_some() {}
        !self.front_pages.is_empty() && !core.fetcher.has_failed()
    }

    /// Fetches what the transactions behind the first one are likely to need.
    fn prefetch(&self, core: &mut Core) {
        let count = if self.front_tries < TRIES_MAX { PREFETCH } else { 0 };
        for entry in self.entries.iter().take(count).skip(1) {
            if let Entry::Transaction(queued) = entry {
                let (needs, _) = touch(core, &queued.ops, &queued.admitted, false);
                fetch(core, needs);
            }
        }
    }
}

/// Finds what the operations need that is not in memory. It also counts what they take, with `counting` or if they
/// may dirty more pages than the estimate leaves room for.
fn touch(core: &Core, ops: &[TxnOp], admitted: &Admitted, counting: bool) -> (Needs, Touched) {
    let at_hand = |place: u32| {
        core.fetcher.staged.contains_key(&place) || core.journal.fresh_block(place).is_some()
    };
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
    let (needs, takes) = toucher.finish();
    if is_scattered && !counting && needs.is_empty() {
        return touch(core, ops, admitted, true);
    }
    (needs, Touched { takes, has_large_values, onode_bytes, large_values })
}

fn fetch(core: &mut Core, needs: Needs) {
    core.fetch_pages(needs.pages, Waiter::Queue);
    for (place, crc) in needs.blocks {
        core.fetch(FetchKey::Block(place, crc), Waiter::Queue);
    }
}

/// The last checks before a transaction is applied. Returns whether it may concern large values.
fn prepare(
    core: &mut Core,
    ops: &[TxnOp],
    admitted: &Admitted,
    touched: Touched,
) -> Result<bool, SubmitError> {
    touched.takes.map_or(Ok(()), |takes| admitted.check_exact(core, takes))?;
    admitted.check_onodes(ops, touched.onode_bytes, touched.large_values)?;
    let superblock = &core.config.superblock;
    if !admitted.has_large_values() || superblock.is_extended {
        return Ok(touched.has_large_values);
    }
    if superblock.zones.is_some() {
        let what = "a large value on a zoned device that has not been upgraded to format 12";
        return Err(SubmitError::Invalid { op: 0, what });
    }
    core.upgrade_format();
    core.claims.want_free_bytes(1);
    Err(SubmitError::Busy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::Io;
    use crate::testing::{Rig, name, write};
    use crate::tree::page::{Page, PageKind};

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
        queue.wake_when_empty(3);
        assert_eq!([1, 2, 3].map(|n| queue.has_changes_to(&name(n))), [true, true, false]);
        assert!(rig.core.claims.queue.bytes > 2 * 4096 && rig.core.meta.objects == 1);
        let done = rig.run_device().remove(0);
        let Io::Fetch { key } = done.io else { panic!("not a fetch") };
        assert_eq!(rig.core.on_fetched(key, done.result).unwrap().waiters, [Waiter::Queue]);
        queue.drain(&mut rig.core, &mut Reads::default(), &mut rig.relocator);
        assert_eq!((rig.core.claims.queue.len, rig.core.claims.queue.bytes), (0, 0));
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
        assert_eq!(rig.core.claims.free_bytes_wanted.get(), 0);
        rig.core.claims.queue.bytes = rig.core.writable_bytes(0);
        assert_eq!(submit(&mut queue, &mut rig, write(1, 0, 1, 1), 1), Err(SubmitError::Busy));
        rig.core.claims.queue.bytes = 0;
        rig.core.wake_space_waiter();
        assert_eq!(rig.core.events, [StoreEvent::Room]);
    }

    /// A caller tries again at every `Room`. An early one would keep it from ever getting back to its device.
    #[test]
    fn a_write_that_waits_for_a_lost_page_to_be_dropped_is_woken_by_the_checkpoint() {
        let (mut rig, mut queue) = (Rig::new(), WriteQueue::default());
        rig.commit(vec![TxnOp::OmapSetHeader { o: name(1), header: "h".into() }]);
        rig.checkpoint();
        let mut rig = rig.remounted();
        rig.core.meta.pager.replace(rig.core.meta.omap.root, Page::new(PageKind::Omap, 0));
        assert_eq!(submit(&mut queue, &mut rig, write(2, 0, 1, 1), 1), Err(SubmitError::Busy));
        rig.core.wake_space_waiter();
        assert_eq!(rig.core.events, []);
        rig.checkpoint();
        assert_eq!(rig.core.events, [StoreEvent::Room]);
    }
}
