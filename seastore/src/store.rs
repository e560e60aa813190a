//! [`Store`]: one shard as its caller sees it.
//!
//! It owns the [`Core`] and the parts that work on it, and has no logic of its own besides their order: it passes each
//! call and each completion to the part concerned, and gives every part a step at the end of a loop iteration.

mod inspect;
mod last_records;
mod many_pages;
mod objects;
mod old_blocks;
mod retries;

pub use inspect::StoredPage;
pub use many_pages::OmapPart;
pub use objects::{Apart, LargeValue};
pub use old_blocks::Contents;

use crate::checkpointer::Checkpointer;
use crate::compression::Policy;
use crate::config::{StoreConfig, StoreCounters};
use crate::core::{Arrival, Core, FetchError, Staged, Status, StoredBlock, Waiter};
use crate::device::{Completion, FetchKey, Io};
use crate::edge_reads::{EdgeMiss, EdgeReads};
use crate::empty_leaves::EmptyLeaves;
use crate::event::{
    IoCompletion, ReadError, ReadStart, StoreEffect, StoreError, StoreEvent, SubmitError,
};
use crate::format::BLOCK;
use crate::injected_misses::InjectedMisses;
use crate::miss::{Miss, MissKind};
use crate::mount::Mount;
use crate::page_sweep::PageSweep;
use crate::reads::{Purpose, ReadRequest, Reads};
use crate::relocator::Relocator;
use crate::sharing::{Exchange, ToBroker, ToShard};
use crate::sweep::RewriteInPlace;
use crate::tree::pages::Pages;
use crate::txn::Transaction;
use crate::write_queue::WriteQueue;
use crate::{discard, garbage};
use last_records::Activity;
use retries::Retries;
use std::ops::Range;
use std::rc::Rc;
use types::node::WriteMemory;
use types::{HObject, Instant};

/// The most journal records in flight. Beyond that, changes accumulate in the open record.
const IN_FLIGHT_MAX: usize = 16;
/// A soft limit on the records in flight, which the shards of a core share. Above it a record waits until it has
/// [`GATHERED`] transactions. Each shard by itself would find the device idle, and write a record with its own header
/// block for each transaction.
const IN_FLIGHT_EAGER: usize = 8;
const GATHERED: usize = 4;
/// The limit on a zoned device, which takes one write at a time: that one, and one to follow it at once.
const IN_FLIGHT_ZONED_MAX: usize = 2;
/// Each table of leaf hints takes at most this fraction of the cache's size, in addition to the cache.
const SPOTS_PART: usize = 64;

/// Who has the core.
enum Phase {
    Mounting(Box<Mount>),
    /// The mount has ended, and the core is ready or has failed.
    Running(Box<Core>),
}

impl Phase {
    #[inline]
    fn core(&self) -> &Core {
        match self {
            Self::Mounting(mount) => mount.core(),
            Self::Running(core) => core,
        }
    }

    /// Any change may give a part work, so this makes the next end of a turn take a step.
    #[inline]
    fn core_mut(&mut self) -> &mut Core {
        let core = self.core_unmarked();
        core.has_changed = true;
        core
    }

    /// The same for a caller that decides by itself whether a step has to follow.
    #[inline]
    fn core_unmarked(&mut self) -> &mut Core {
        match self {
            Self::Mounting(mount) => mount.core_mut(),
            Self::Running(core) => core,
        }
    }

    fn end_finished_mount(&mut self) {
        if let Self::Mounting(mount) = self
            && let Some(core) = mount.take_finished()
        {
            *self = Self::Running(Box::new(core));
        }
    }
}

/// Whether the parts need a step after a completion.
enum NextStep {
    Needed,
    /// A caller's read has ended in a shard that was at rest.
    IfReadsAreAwaited,
    /// A write of a journal record has ended in a shard that was at rest.
    IfCreditEnds,
}

impl NextStep {
    /// Classifies a request that has ended, before its completion is handled.
    fn after(io: Io, core: &Core) -> Self {
        match io {
            _ if core.has_changed => Self::Needed,
            // The end of a read can free only a segment without live blocks.
            Io::Read { .. } if !core.is_turn_expected() && !core.segments.has_empty() => {
                Self::IfReadsAreAwaited
            }
            Io::Record { .. } => Self::IfCreditEnds,
            _ => Self::Needed,
        }
    }
}

/// One shard of a device.
pub struct Store {
    phase: Phase,
    queue: WriteQueue,
    reads: Reads,
    edge_reads: EdgeReads,
    retries: Retries,
    activity: Activity,
    relocator: Relocator,
    page_sweep: PageSweep,
    empty_leaves: EmptyLeaves,
    checkpointer: Checkpointer,
    garbage_retry: garbage::RetryTimer,
    exchange: Exchange,
    injected_misses: InjectedMisses,
}

impl Store {
    /// Creates a store that is not mounted yet.
    ///
    /// # Panics
    /// If the shard is not below the superblock's shard count.
    pub fn open(config: StoreConfig) -> Self {
        let shards = config.superblock.shards;
        assert!(config.shard < shards, "shard {} of {shards}", config.shard);
        let core = Core::new(config);
        Self {
            queue: WriteQueue::default(),
            reads: Reads::default(),
            edge_reads: EdgeReads::default(),
            retries: Retries::default(),
            activity: Activity::default(),
            relocator: Relocator::new(&config),
            page_sweep: PageSweep::default(),
            empty_leaves: EmptyLeaves::default(),
            checkpointer: Checkpointer::default(),
            garbage_retry: garbage::RetryTimer::default(),
            exchange: Exchange::new(&core),
            injected_misses: InjectedMisses::new(
                config.miss_one_in,
                config.nonce ^ config.shard as u64,
            ),
            phase: Phase::Mounting(Box::new(Mount::new(core))),
        }
    }

    #[inline]
    fn core(&self) -> &Core {
        self.phase.core()
    }

    /// Begins to read the checkpoint and the journal. It ends with [`StoreEvent::Mounted`] or
    /// [`StoreEvent::Failed`]. Later calls do nothing.
    pub fn mount(&mut self, fx: &mut Vec<StoreEffect>) {
        if let Phase::Mounting(mount) = &mut self.phase {
            mount.start();
            mount.core_mut().device.take_effects(fx);
        }
    }

    /// Changes [`StoreConfig::cache_bytes`]. Pages beyond the new size are evicted once they are clean.
    pub fn set_cache_bytes(&mut self, bytes: usize) {
        let core = self.phase.core_mut();
        if core.config.cache_bytes != bytes {
            core.set_cache_bytes(bytes);
        }
    }

    /// Changes when small overwrites are rewritten in place. On a zoned device they never are.
    pub fn set_rewrite_in_place(&mut self, policy: RewriteInPlace) {
        self.relocator.set_policy(policy);
        self.phase.core_mut().has_changed = true;
    }

    /// Changes what is compressed from now on. Data that is compressed stays so, and a zoned device
    /// compresses nothing.
    pub fn set_compression(&mut self, policy: Policy) {
        self.relocator.set_compression(self.phase.core_mut(), policy);
    }

    /// Whether further turns will compress more, without time passing.
    pub fn is_compressing(&self) -> bool {
        self.relocator.is_compressing()
    }

    /// The bytes that have been written, and wait to be compressed.
    pub fn uncompressed_bytes(&self) -> u64 {
        self.relocator.uncompressed_blocks() * BLOCK
    }

    /// Makes the store assemble its writes in `memory`.
    pub fn use_memory(&mut self, memory: Rc<dyn WriteMemory>) {
        self.phase.core_mut().journal.memory = memory;
    }

    /// Passes the time, before [`Store::end_of_turn`]. Without it the store never considers itself idle, and does not
    /// wait between the tries of a read.
    #[inline]
    pub fn on_time(&mut self, now: Instant) {
        if now >= self.relocator.period_end() {
            self.activity.on_period_end(
                &self.phase.core().journal,
                self.relocator.period_end(),
                now,
            );
            self.phase.core_mut().now = Some(now);
            if self.core().is_ready() {
                self.phase.core_mut().retry_fetches();
            }
            self.relocator.on_time(self.phase.core_mut(), now);
            self.garbage_retry.on_time(self.phase.core_mut(), now);
        }
    }

    /// Confirms the records of an idle journal with an empty one, so that no mount cuts them off.
    /// Call it from time to time, before [`Store::end_of_turn`].
    pub fn confirm_if_idle(&mut self, now: Instant) {
        self.on_time(now);
        let core = self.core();
        let may_write = core.is_ready() && !core.config.salvage && core.is_idle();
        if !may_write || !self.activity.wants_confirmation(&core.journal, now) {
            return;
        }

        let core = self.phase.core_mut();
        core.request_confirmation();
        if !core.journal.is_idle() {
            self.activity.confirmation = core.journal.newest();
        }
    }

    /// Whether a mount has cut off records, which may have been reported as durable. Later mounts
    /// say so too, until [`Store::forget_cut`].
    pub fn is_cut(&self) -> bool {
        self.core().journal.is_cut()
    }

    /// Ends [`Store::is_cut`]. The caller's own record of the cut must be durable.
    pub fn forget_cut(&mut self) {
        self.phase.core_mut().journal.forget_cut();
        self.activity.confirmation = 0;
    }

    /// When [`Store::end_of_turn`] is due even if nothing else happens.
    pub fn wake_at(&self) -> Instant {
        if self.wants_turn() {
            return Instant::ZERO;
        }
        self.relocator.wake_at().min(self.retry_at())
    }

    /// Whether work has stopped only to keep a turn short. The driver then passes the inputs that
    /// it has at hand, and calls [`Store::end_of_turn`] without waiting for more, even during the
    /// mount. [`Store::wake_at`] says so too.
    #[inline]
    pub fn wants_turn(&self) -> bool {
        self.core().is_turn_requested()
    }

    /// When a read that has failed is tried again, or a search for blocks goes on.
    pub fn retry_at(&self) -> Instant {
        let core = self.core();
        if !core.is_ready() {
            return Instant::NEVER;
        }
        let due = core.fetcher.retry_at().min(self.relocator.retry_at(core));
        due.max(self.relocator.period_end())
    }

    /// Whether now is a good time to start an operation that writes. While it is not, hold new operations back until
    /// [`StoreEvent::Room`]. Operations that have begun may still submit.
    pub fn accepting(&self) -> bool {
        let core = self.core();
        if core.credit.covers(core, 1) {
            debug_assert!(core.accepts(1), "there is credit in a shard that accepts nothing");
            return true;
        }

        let accepting = core.accepts(1);
        if !accepting {
            core.claims.want_free_bytes(1);
        }
        accepting
    }

    /// Takes `txn`, whole or not at all. [`StoreEvent::Durable`] with `token` follows, in the order of submission.
    /// Accesses see the transaction at once, or return a [`Miss`] until it has been applied.
    pub fn submit(&mut self, mut txn: Transaction, token: u64) -> Result<(), SubmitError> {
        self.try_submit(&mut txn, token)
    }

    /// As [`Store::submit`]. It takes the operations out of `txn`, and leaves them there on an error.
    pub fn try_submit(&mut self, txn: &mut Transaction, token: u64) -> Result<(), SubmitError> {
        let core = self.phase.core_unmarked();
        let result = self.queue.submit(core, &self.reads, &mut self.relocator, txn, token);
        core.has_changed |= result.is_err() || !core.credit.lasts(core);
        result
    }

    /// Takes transactions again after a prerequisite has been refused. See [`Transaction::is_prerequisite`].
    pub fn resume_writes(&mut self) {
        self.queue.resume();
    }

    /// Reads up to `len` bytes at `offset`. The read sees every transaction that was submitted before it, durable or
    /// not, and none that is submitted later. It bypasses the data cache, so that a scrub verifies the device.
    pub fn read(
        &mut self,
        o: &HObject,
        offset: u64,
        len: u64,
        token: u64,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        self.start_read(
            ReadRequest { object: o.clone().into(), offset, len, token, purpose: Purpose::Plain },
            fx,
        )
    }

    /// As [`Store::read`], and the blocks stay in the data cache, which takes up to half of the cache. It is for data
    /// that will be read again, and that no client caches.
    pub fn read_and_keep(
        &mut self,
        o: &HObject,
        offset: u64,
        len: u64,
        token: u64,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        self.start_read(
            ReadRequest { object: o.clone().into(), offset, len, token, purpose: Purpose::Keep },
            fx,
        )
    }

    /// As [`Store::read`]. A range that takes many requests for the second time is then made contiguous, once
    /// the store is not cleaning.
    pub fn read_and_gather(
        &mut self,
        o: &HObject,
        offset: u64,
        len: u64,
        token: u64,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        self.start_read(
            ReadRequest { object: o.clone().into(), offset, len, token, purpose: Purpose::Gather },
            fx,
        )
    }

    fn start_read(
        &mut self,
        request: ReadRequest,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        let had_changed = self.core().has_changed;
        let core = self.phase.core_mut();
        match core.status() {
            Status::Ready => {}
            Status::Failed(error) => return Err(ReadError::Failed(error)),
            Status::Unmounted => return Err(ReadError::NotMounted),
        }
        let result = if self.queue.has_changes_to(&request.object) {
            let read = self.reads.defer(core, request);
            self.queue.push_read(core, read);
            None
        } else {
            // No part waits for a read to begin.
            core.has_changed = had_changed;
            self.reads.start(core, request)
        };
        core.device.take_effects(fx);
        result.map_or(Ok(ReadStart::Pending), |result| result.map(ReadStart::Ready))
    }

    /// Begins to read the blocks that a write of `range` covers only in part. Returns the miss of the last one.
    ///
    /// A transaction that waits for them delays all later ones, so call this before submitting it. It ignores queued
    /// transactions and missing pages, and is only an optimisation.
    pub fn prefetch_edges(&mut self, o: &HObject, range: Range<u64>) -> Option<Miss> {
        let mut miss = None;
        for edge in [range.start, range.end] {
            if !edge.is_multiple_of(BLOCK)
                && let core = self.phase.core_mut()
                && core.is_ready()
                && let Some(block) = block_at(core, o, edge).filter(|block| !core.has_block(*block))
            {
                self.edge_reads.fetch(core, block, Waiter::Nobody);
                miss = Some(Miss(MissKind::Edge(block.into())));
            }
        }
        miss
    }

    /// Whether the old bytes that a write of `range` leaves in its edge blocks are in memory. A transaction that cannot
    /// read them makes their block permanently unreadable, so a caller that can still refuse the write asks first.
    pub fn load_kept_edges(&mut self, o: &HObject, range: Range<u64>) -> Result<(), EdgeMiss> {
        match self.phase.core_mut() {
            core if core.is_ready() => self.edge_reads.load_kept(core, o, range),
            _ => Ok(()),
        }
    }

    /// Gives writes the old contents of the block at `offset`, if `data` have its checksum.
    pub fn supply_edge(&mut self, o: &HObject, offset: u64, data: &[u8]) {
        let core = self.phase.core_mut();
        let mut block = data.to_vec();
        block.resize(BLOCK as usize, 0);
        if let Some(stored) = block_at(core, o, offset)
            && crate::checksum::matches(&block, stored.crc)
        {
            core.fetcher.staged.insert(stored, Staged { block: block.into(), error: None });
        }
    }

    /// Lets the next write to a part of the block at `offset` lose the rest, without waiting for
    /// the device. The caller has the new block from elsewhere, or knows that the error lasts.
    pub fn give_up_edge(&mut self, o: &HObject, offset: u64) {
        let core = self.phase.core_mut();
        if let Some(stored) = block_at(core, o, offset) {
            core.give_up_block(stored);
        }
    }

    /// Reads what an access has missed. [`StoreEvent::Fetched`] with `token` follows.
    pub fn fetch(&mut self, miss: &Miss, token: u64, fx: &mut Vec<StoreEffect>) {
        let core = self.phase.core_mut();
        if let Status::Failed(error) = core.status() {
            core.events.push(StoreEvent::Fetched { token, result: Err(ReadError::Failed(error)) });
            return;
        }
        self.reads.pin_values(token);
        self.retries.on_fetch(&mut core.meta.pager, token);
        match miss.0 {
            MissKind::Page(id) if !core.meta.pager.is_resident(id) => {
                core.fetch(FetchKey::Page(id), Waiter::Caller(token))
            }
            MissKind::Pages(ref set) if !core.meta.pager.is_resident(set.missed) => {
                core.fetch_set((**set).clone(), Waiter::Caller(token))
            }
            MissKind::Copies(id) if core.meta.pager.place_of(id).is_some() => {
                core.fetch_copies(id, Waiter::Caller(token))
            }
            MissKind::Value(ref value) if self.reads.value(value.id).is_none() => {
                self.reads.fetch_value(core, value, token)
            }
            MissKind::Edge(ref block) if core.fetcher.is_reading_block(block.place) => {
                self.edge_reads.fetch(core, **block, Waiter::Caller(token))
            }
            MissKind::Queue if !self.queue.is_empty() => self.queue.push_caller(core, token),
            MissKind::Injected(key) => self.injected_misses.fetch(core, key, token),
            MissKind::Undecodable(ref what) => {
                let error = ReadError::Undecodable(what.clone());
                core.events.push(StoreEvent::Fetched { token, result: Err(error) });
            }
            MissKind::Corrupt(page) => {
                let error = core.read_error(None, &FetchError::Misfit { page });
                core.events.push(StoreEvent::Fetched { token, result: Err(error) });
            }
            _ => core.events.push(StoreEvent::Fetched { token, result: Ok(()) }),
        }
        core.device.take_effects(fx);
    }

    /// Begins the handling of [`StoreEvent::Fetched`] with `token`. Accesses that are always repeated between this and
    /// [`Store::end_retry`] end, even if they need more pages than the cache holds. A fetch that begins between them
    /// holds pages until its own retry.
    pub fn begin_retry(&mut self, token: u64) {
        self.injected_misses.is_in_retry = true;
        self.retries.begin(&mut self.phase.core_mut().meta.pager, token);
    }

    pub fn end_retry(&mut self) {
        self.injected_misses.is_in_retry = false;
        self.retries.end(&mut self.phase.core_mut().meta.pager);
    }

    /// Writes everything submitted since the last call as one journal record, and gives all background work one step.
    /// Call it after every batch of inputs, completions included.
    pub fn end_of_turn(&mut self, fx: &mut Vec<StoreEffect>) {
        if self.do_parts_need_step() {
            self.step(fx);
        } else if self.has_record_to_close() {
            let core = self.phase.core_unmarked();
            core.commit();
            core.device.take_effects(fx);
        }
        debug_assert!(!self.core().device.has_effects(), "a device request outlasts its turn");
    }

    fn step(&mut self, fx: &mut Vec<StoreEffect>) {
        if self.phase.core_mut().take_turn_request() {
            self.continue_work();
        }
        self.edge_reads.submit(self.phase.core_mut());
        while self.core().is_ready() && !self.core().config.salvage && self.step_parts() {}
        self.queue.end_turn();

        match self.are_parts_at_rest() {
            true => self.core().credit.offer(),
            false => self.core().credit.withdraw(),
        }
        let core = self.phase.core_mut();
        core.steps += 1;
        core.device.take_effects(fx);
        // Pages that were held for this turn can go in the next one, whenever that comes.
        core.has_changed = core.meta.pager.is_over_budget();
    }

    /// Whether no part waits for a journal record, or for anything but a transaction.
    fn are_parts_at_rest(&self) -> bool {
        let core = self.core();
        !core.is_turn_expected()
            && !core.is_turn_requested()
            && self.relocator.is_at_rest(core)
            && self.checkpointer.is_at_rest(core)
            && self.page_sweep.is_at_rest(core)
            && self.empty_leaves.is_at_rest()
            && self.exchange.is_at_rest()
    }

    /// Continues the work that has requested this turn, and that the step of the parts leaves out.
    fn continue_work(&mut self) {
        match &mut self.phase {
            Phase::Mounting(mount) => {
                mount.settle_zones();
                self.phase.end_finished_mount();
                if self.core().is_ready() {
                    self.phase.core_mut().reap_segments();
                }
            }
            Phase::Running(core) if core.is_ready() => {
                self.queue.continue_paused(core, &mut self.reads, &mut self.relocator)
            }
            Phase::Running(_) => {}
        }
    }

    /// Whether [`Store::end_of_turn`] can have anything to do.
    #[inline]
    pub fn needs_step(&self) -> bool {
        self.do_parts_need_step() || self.has_record_to_close()
    }

    #[inline]
    fn has_record_to_close(&self) -> bool {
        let core = self.core();
        core.journal.open_blocks() > 0 && core.is_ready() && may_close_record(core)
    }

    /// Whether an input may have given a part work, one wants a turn, or a caller waits for space.
    #[inline]
    fn do_parts_need_step(&self) -> bool {
        let core = self.core();
        core.has_changed || core.is_turn_requested() || core.claims.free_bytes_wanted() > 0
    }

    /// Returns whether the parts need another step, because what they wait for has changed. There may be no request in
    /// flight whose completion would bring another loop iteration.
    fn step_parts(&mut self) -> bool {
        let core = self.phase.core_mut();
        if !self.queue.is_within_transaction() {
            self.exchange.finish_handovers(core);
            self.queue.step(core, &mut self.reads, &mut self.relocator);
        }
        // The other parts end the journal's group of records or evict pages, which they may do only between transactions.
        if self.queue.is_within_transaction() {
            return false;
        }
        let (free, shortage) = (core.segments.free_count(), core.checkpoint.shortage);
        self.relocator.step_before_commit(core, &self.reads);
        garbage::step(core);
        core.meta.drop_empty_leaves();
        if may_close_record(core) {
            core.journal.close(false, &mut core.segments);
        }
        // Moves may have filled records too. Those count as in flight, so the open record waits for them.
        core.submit_records();
        self.relocator.step_after_commit(core, &self.reads);
        self.page_sweep.step(core);
        self.empty_leaves.step(core);
        if self.checkpointer.step(core) || core.checkpoint.shortage != shortage {
            return true;
        }
        self.exchange.begin_handovers(core);
        discard::step(core);
        core.update_zones();
        self.relocator.evict_pages(core);
        core.release_sets();
        core.meta.fit_spots(core.config.cache_bytes / SPOTS_PART);
        debug_assert!(core.journal.writes.is_empty(), "a closed record was not submitted");
        let may_get_space =
            || core.expects_turn() || core.waits_for_space() || core.segments.has_failing();
        if core.claims.queue().is_held && !may_get_space() {
            if core.segments.free_count() == free {
                self.queue.refuse_held(core, &mut self.reads, &mut self.relocator);
            }
            return true;
        }
        self.evict_values();
        false
    }

    fn evict_values(&mut self) {
        let core = self.phase.core();
        let is_fetching = |token| {
            core.fetcher.has_caller(token)
                || self.queue.has_caller(token)
                || self.injected_misses.has_caller(token)
        };
        self.reads.evict_values(core, is_fetching);
    }

    /// Takes the completion of an effect. Unknown IDs are ignored. That of a caller's read or of
    /// a journal record needs no step of the parts, unless one of them may wait for it.
    pub fn on_io(
        &mut self,
        done: IoCompletion,
        events: &mut Vec<StoreEvent>,
        fx: &mut Vec<StoreEffect>,
    ) {
        let mut next_step = NextStep::Needed;
        let has_ended = match &mut self.phase {
            Phase::Mounting(mount) => {
                let has_ended = mount.on_io(done);
                self.phase.end_finished_mount();
                has_ended
            }
            Phase::Running(core) => {
                let done = core.complete(done);
                if let Some(done) = &done {
                    next_step = NextStep::after(done.io, core);
                }
                done.map(|done| self.dispatch(done)).is_some()
            }
        };
        let core = self.phase.core_mut();
        if has_ended && core.is_ready() {
            core.reap_segments();
            core.wake_space_waiter();
        }
        core.device.take_effects(fx);
        if has_ended {
            self.take_events(events);
        }

        let core = self.phase.core_unmarked();
        core.has_changed = match next_step {
            NextStep::Needed => true,
            NextStep::IfReadsAreAwaited => {
                !self.queue.is_empty()
                    || self.relocator.depends_on_reads()
                    || core.meta.pager.is_over_budget()
            }
            NextStep::IfCreditEnds => !core.credit.lasts(core),
        };
    }

    /// Passes a completion to the part that made the request.
    fn dispatch(&mut self, done: Completion) {
        let (core, request) = (self.phase.core_mut(), done.io);
        if let Some(offsets) = done.readable() {
            core.fetcher.staged.on_readable(offsets);
        }

        match request {
            Io::Record { sequence } => core.on_record_written(sequence, &done),
            Io::Checkpoint => self.checkpointer.on_io(core, &done),
            Io::Read { read, index, .. } => {
                self.reads
                    .on_io(core, (read, index), done.result, |read| self.relocator.on_read(read));
            }
            Io::Fetch { key } => core
                .on_fetched(key, done.offset, done.result)
                .into_iter()
                .for_each(|arrival| self.resume(arrival)),
            Io::Edges { request } => {
                for (block, result) in self.edge_reads.on_read(request, done.result) {
                    let (core, key) = (self.phase.core_mut(), FetchKey::Block(block));
                    let arrival = core.on_fetched(key, core.device_offset(block.place), result);
                    arrival.into_iter().for_each(|arrival| self.resume(arrival));
                }
            }
            Io::Injected { token } => self.injected_misses.on_read(core, token, done.result),
            Io::Relocation(io) => self.relocator.on_io(core, io, done),
            Io::Discard { segment } => discard::on_done(core, segment, &done),
            // The mount has read ahead of what it needed.
            Io::Mount { .. } | Io::Zone => {}
        }
        self.phase.core_mut().device.release(request);
    }

    /// Resumes all that waited for a fetch.
    fn resume(&mut self, arrival: Arrival) {
        let core = self.phase.core_mut();
        for waiter in &arrival.waiters {
            let ended = match *waiter {
                Waiter::Set(id) => core.on_set_page(id, &arrival),
                waiter => Some((waiter, arrival.error)),
            };
            let Some((waiter, error)) = ended else { continue };
            match waiter {
                Waiter::Queue => self.queue.drain(core, &mut self.reads, &mut self.relocator),
                Waiter::Read(id) => {
                    self.reads.resume(core, id);
                    // Transactions on its object may have waited for it.
                    self.queue.drain(core, &mut self.reads, &mut self.relocator);
                }
                Waiter::Caller(token) => {
                    let result = error.map_or(Ok(()), |error| Err(core.read_error(None, &error)));
                    core.events.push(StoreEvent::Fetched { token, result });
                }
                Waiter::Cleaner => self.relocator.on_fetched(core),
                Waiter::Sweep => self.relocator.on_sweep_page(arrival.key, arrival.error.is_none()),
                Waiter::Garbage => error.iter().for_each(|error| garbage::skip(core, error)),
                Waiter::PageSweep => {
                    let error = error.map(|error| core.read_error(None, &error));
                    core.events.extend(error.map(StoreEvent::PageUnreadable));
                }
                Waiter::Set(_) | Waiter::Mount | Waiter::Nobody => {}
            }
        }
        core.fetcher.end_arrival();
    }

    /// Takes the events of calls that have no parameter for them, such as `fetch` and `end_of_turn`.
    #[inline]
    pub fn take_events(&mut self, events: &mut Vec<StoreEvent>) {
        if let Some(error) = self.failure() {
            self.abort_waiters(ReadError::Failed(error));
        }
        if !self.core().events.is_empty() {
            events.append(&mut self.phase.core_mut().events);
        }
    }

    /// Ends all reads and fetches of a shard that has failed.
    #[cold]
    fn abort_waiters(&mut self, error: ReadError) {
        let core = self.phase.core_mut();
        self.reads.abort(core, &error);
        let callers = self.queue.take_callers().into_iter();
        for token in callers.chain(core.fetcher.abort()).chain(self.injected_misses.abort()) {
            core.events.push(StoreEvent::Fetched { token, result: Err(error.clone()) });
        }
    }

    /// Takes a message of the broker. [`Store::end_of_turn`] must follow.
    pub fn on_broker_message(&mut self, message: ToShard) {
        self.exchange.on_message(self.phase.core_mut(), message);
    }

    /// The next message for the broker. Call it last in a loop iteration, after the transactions that waited for
    /// [`StoreEvent::Room`] have been submitted again.
    pub fn take_broker_message(&mut self) -> Option<ToBroker> {
        let core = self.phase.core_unmarked();
        let message = self.exchange.take_message(core);
        core.has_changed |= message.is_some();
        message
    }

    /// Whether the broker has answered, which it does once the shards of the group agree on their
    /// segments. Also true for a store that needs no broker.
    pub fn has_joined_broker(&self) -> bool {
        self.exchange.has_joined()
    }

    /// Whether everything that was submitted is durable.
    pub fn is_idle(&self) -> bool {
        self.core().is_idle()
    }

    /// The error that [`StoreEvent::Failed`] reported.
    pub fn failure(&self) -> Option<StoreError> {
        if let Status::Failed(error) = self.core().status() { Some(error) } else { None }
    }

    pub fn counters(&self) -> StoreCounters {
        self.core().counters
    }

    /// How often a page of metadata has been looked up. It measures the store's work independently of the machine.
    pub fn page_lookups(&self) -> u64 {
        self.core().meta.pager.lookups()
    }

    /// How often the background parts have had a step, which measures their overhead likewise.
    pub fn steps(&self) -> u64 {
        self.core().steps
    }

    /// The token of the last transaction whose records have all been submitted to the device, as have those of all
    /// earlier ones; 0 if there is none.
    pub fn submitted(&self) -> u64 {
        self.core().journal.submitted
    }

    /// The bytes of small overwrites that wait to be rewritten in place.
    pub fn displaced_bytes(&self) -> u64 {
        self.relocator.backlog_blocks() * BLOCK
    }

    /// The memory that large values take, in bytes.
    pub fn cached_value_bytes(&self) -> usize {
        self.reads.value_bytes()
    }
}

/// Whether the open journal record is written now, or collects more transactions first.
fn may_close_record(core: &Core) -> bool {
    let in_flight = core.journal.in_flight.len();
    if core.device.is_zoned() {
        return in_flight < IN_FLIGHT_ZONED_MAX;
    }
    let eager = (IN_FLIGHT_EAGER / core.config.shards_on_core.max(1) as usize).max(1);
    let gathered = core.journal.transactions() >= GATHERED;
    in_flight < eager || gathered && in_flight < IN_FLIGHT_MAX
}

/// The block that holds the byte at `offset`, if there is one and its metadata is in memory.
fn block_at(core: &Core, o: &HObject, offset: u64) -> Option<StoredBlock> {
    let onode = core.meta.onode_ref(o).ok()??;
    let index = Some(offset / BLOCK).filter(|index| index * BLOCK < onode.size())?;
    core.meta.stored_block(onode.laddr_of(index as u32)?).ok()?
}
