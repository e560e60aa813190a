//! The sweep keeps objects contiguous, and frees the journal's segments in a full store.
//!
//! A small overwrite is acknowledged from the journal, like any other write. The place that the block had before is its
//! *home*, which the LBA tree records. The sweep visits the overwritten objects in cycles, copies their blocks home, and
//! gathers those that have no homes in a new place. After one cycle nothing is left in a journal segment, so it is
//! freed without the cleaner. docs/design/0003-seastore.md#the-sweep
//!
//! `agenda` knows what to visit and `policy` when. `walk` finds the blocks, `plan` decides where they go, and `batch`
//! moves them. All of it is only an optimisation: what is left undone is the cleaner's, as on a zoned device.

mod agenda;
mod backlog;
mod batch;
mod pacer;
mod pages;
mod plan;
mod policy;
mod rest;
mod scattered;
mod walk;

use crate::cold_stream::ColdStream;
use crate::core::Core;
use crate::device::Completion;
use crate::format::BLOCK;
use crate::meta::{GROUP, number_of};
use crate::tree::pages::PageId;
use agenda::{Agenda, Reason};
pub(crate) use backlog::Backlog;
use batch::{Batch, Move};
pub(crate) use batch::{pack_leaves, requests};
use bytes::Bytes;
use pacer::Pacer;
pub(crate) use pages::Pages;
use plan::Plan;
pub use policy::RewriteInPlace;
use policy::{BACKLOG_MIN, Fill, LOAD_BATCH, Policy, REST_BATCH};
pub use rest::REST_DELAY_MAX;
use scattered::ScatteredReads;
use std::ops::Range;
use types::{HObject, Instant, SnapId};
pub(crate) use walk::{Found, Position, Visited, Walk, pool_at, position_of};

/// Writes of this many blocks leave an object contiguous enough.
const LARGE_WRITE_BLOCKS: usize = 256;
/// One turn looks at about this many blocks, in under a millisecond. An object counts as a group.
const EFFORT_MAX: usize = 32 << 10;
/// When a page is missing, those of this many following ranges are fetched with it.
const PREFETCH: usize = 16;
const REQUESTED_MAX: usize = 64;
/// Overwrites that clients may make during one batch while the backlog is too long.
const WRITES_PER_BATCH: u64 = LOAD_BATCH as u64 * 3 / 4;

const SLACK_SEGMENTS_MIN: u64 = 3;

/// The sweep of one shard. One batch is in flight at a time, which orders the writes to each home.
#[derive(Default)]
pub(crate) struct Sweeper {
    policy: Policy,
    agenda: Agenda,
    scattered_reads: ScatteredReads,
    pages: Pages,
    batch: Option<Batch>,
    /// Blocks that were gathered since the mount.
    gathered: u64,
    /// While the batch is in flight, clients wait if the backlog reaches this.
    backlog_limit: Option<u64>,
}

impl Sweeper {
    pub fn new(option: RewriteInPlace) -> Self {
        let mut sweeper = Self::default();
        sweeper.policy.option = option;
        sweeper.agenda.request_survey();
        sweeper
    }

    pub fn set_option(&mut self, option: RewriteInPlace) {
        if std::mem::replace(&mut self.policy.option, option) == RewriteInPlace::Never
            && option != RewriteInPlace::Never
        {
            self.agenda.request_survey();
        }
    }

    pub fn option(&self) -> RewriteInPlace {
        self.policy.option
    }

    /// The number of overwritten blocks that the sweep has yet to deal with.
    pub fn blocks(&self) -> u64 {
        self.agenda.blocks() + self.batch.as_ref().map_or(0, Batch::blocks)
    }

    pub fn has_batch(&self) -> bool {
        self.batch.is_some()
    }

    /// Whether reads have asked for objects to be gathered.
    pub fn has_requests(&self) -> bool {
        !self.agenda.requested.is_empty()
    }

    /// Whether no page may leave the cache, because the sweep needs more at once than it holds.
    pub fn holds_pages(&self) -> bool {
        self.pages.are_held()
    }

    pub fn on_time(&mut self, core: &Core, now: Instant) {
        self.policy.rest.on_time(now, core.client_blocks);
    }

    /// Whether no caller has needed the shard for a while.
    pub fn is_shard_resting(&self, core: &Core) -> bool {
        self.policy.rest.has_begun(core.client_blocks)
    }

    pub fn period_end(&self) -> Instant {
        self.policy.rest.period_end()
    }

    /// When the load has to be measured again.
    pub fn wake_at(&self) -> Instant {
        let has_work =
            self.policy.option != RewriteInPlace::Never && self.agenda.has_work_at_rest();
        if has_work { self.period_end() } else { Instant::NEVER }
    }

    /// Records a write of `blocks` to an object that had `size` bytes. `kept` of them have to wait for a clone to leave their homes.
    pub fn on_write(
        &mut self,
        core: &mut Core,
        object: &HObject,
        blocks: Range<u32>,
        size: u64,
        kept: u32,
    ) {
        let old_end = size.div_ceil(BLOCK) as u32;
        let is_whole = blocks.start == 0 && blocks.end >= old_end;
        if is_whole
            || blocks.len() >= LARGE_WRITE_BLOCKS
            || self.policy.option == RewriteInPlace::Never
        {
            return;
        }
        let overwritten = blocks.start..blocks.end.min(old_end);
        self.agenda
            .backlog
            .add(position_of(object), (overwritten.len() as u32).saturating_sub(kept));
        for block in overwritten {
            self.policy.skew.on_overwrite(number_of(object), block, core.meta.data_blocks);
        }
        core.claims.set_sweep_behind(
            self.backlog_limit.is_some_and(|limit| self.agenda.blocks() >= limit),
        );
    }

    /// Records that a removal has freed blocks. Those of a clone may have been at the homes of its head's blocks.
    pub fn on_remove(&mut self, object: &HObject, freed: u32) {
        if object.snap < SnapId::HEAD && self.policy.option != RewriteInPlace::Never {
            self.agenda.backlog.add(position_of(object), freed);
        }
    }

    /// Records that a read of `blocks` blocks took `requests` requests. A range that is scattered twice is swept.
    pub fn on_large_read(&mut self, object: &HObject, offset: u64, blocks: usize, requests: usize) {
        if self.scattered_reads.repeats(object, offset, blocks, requests)
            && self.agenda.requested.len() < REQUESTED_MAX
        {
            let position = position_of(object);
            self.agenda.requested.push_back(Walk::new(position..=position));
        }
    }

    pub fn on_unreadable_page(&mut self, id: PageId) {
        self.pages.on_unreadable(id);
    }

    pub fn on_read(&mut self, first: usize, buf: Option<Bytes>) {
        self.batch.as_mut().expect("a batch outlives its requests").on_read(first, buf);
    }

    pub fn on_written(&mut self, core: &mut Core, done: &Completion) {
        if core.has_succeeded(done) {
            self.batch.as_mut().expect("a batch outlives its requests").on_written();
        }
    }

    /// Plans a batch if one is due. It follows the cleaner's step, so that it sees whether space is about to be freed.
    ///
    /// `planned_reads` returns the callers' reads that are in flight.
    pub fn start_batch(
        &mut self,
        core: &mut Core,
        stream: &ColdStream,
        planned_reads: impl FnOnce() -> Vec<u64>,
    ) {
        if self.batch.is_none() && !self.pages.is_fetching() {
            let Plan { moves, is_under_load, .. } = self.plan(core, stream);
            if !moves.is_empty() {
                let is_paced = self.backlog_limit.is_some()
                    && self.option() == RewriteInPlace::Idle
                    && moves.iter().all(Move::is_to_home);
                let pacer = Pacer::new(core, is_paced);
                let batch = self.batch.insert(Batch::new(moves, planned_reads(), pacer, core));
                batch.is_at_rest = !is_under_load;
            }
        }
        if self.batch.as_ref().is_some_and(|batch| batch.is_unconfirmed(core)) {
            core.request_confirmation();
        }
    }

    /// Submits the requests that the batch is ready for. They follow the journal's, so that clients do not wait for them.
    pub fn submit(
        &mut self,
        core: &mut Core,
        stream: &mut ColdStream,
        is_reading: impl Fn(u64) -> bool,
    ) {
        let Some(batch) = &mut self.batch else { return };
        for position in batch.advance(core, stream, is_reading) {
            self.agenda.backlog.add(position, 0);
        }
    }

    /// Journals the moves of a batch whose blocks are durable, and ends it.
    pub fn commit(&mut self, core: &mut Core) {
        self.pages.take_arrived(core);
        let Some(batch) = self.batch.as_mut().filter(|batch| batch.is_durable()) else { return };
        if self.pages.is_fetching() {
            return;
        }
        let (errors, again) = batch.commit(core);
        again.into_iter().for_each(|position| self.agenda.backlog.add(position, 0));
        if !errors.is_empty() && self.pages.fetch(&errors, core) {
            return self.pages.on_fetch();
        }
        self.batch.take().expect("it was there").finish(core);
        self.pages.on_progress();
        self.backlog_limit = None;
        core.claims.set_sweep_behind(false);
    }

    /// Returns why a batch may start now, its size, and the backlog that is tolerated under load.
    fn reason(&self, core: &Core) -> Option<(Reason, usize, u64)> {
        if self.has_requests() && !core.claims.cleaner().is_cleaning() && !core.needs_cleaning() {
            return Some((Reason::Reads, LOAD_BATCH, 0));
        }
        if self.agenda.has_work_at_rest() && self.policy.sweeps_at_rest(core.client_blocks) {
            return Some((Reason::Rest, REST_BATCH, 0));
        }
        let backlog = Some(self.agenda.blocks()).filter(|blocks| *blocks >= BACKLOG_MIN)?;
        let max = self.policy.backlog_max(fill(core)).filter(|max| backlog >= *max)?;
        Some((Reason::Load, LOAD_BATCH, max))
    }

    fn plan(&mut self, core: &mut Core, stream: &ColdStream) -> Plan {
        let Some((reason, size, backlog_max)) = self.reason(core) else { return Plan::default() };
        if !core.has_segments_for_moves() || core.is_ahead_of_checkpoint() {
            return Plan::default();
        }
        let is_busy = core.expects_turn()
            || !core.journal.is_idle()
            || core.checkpoint.is_requested
            || core.meta.pager.is_frozen();
        let space = u64::from(stream.blocks_left(&core.segments))
            + core.spare_segments() * u64::from(core.segments.blocks());
        // Gathering is limited to all data twice and one block for each that is written, which bounds its wear.
        let allowed = 2 * core.meta.data_blocks + core.counters.user_bytes / BLOCK;
        let may_gather = has_slack(core) && self.gathered < allowed;
        let mut plan = Plan {
            size,
            is_under_load: reason == Reason::Load,
            is_for_reads: reason == Reason::Reads,
            // The records' headers take the rest.
            space: if may_gather { (space - space.div_ceil(32)) as usize } else { 0 },
            expects_space: may_gather && is_busy && core.needs_cleaning(),
            ..Plan::default()
        };
        self.visit(&mut plan, reason, core);
        self.gathered += plan.gathered as u64;
        // The cleaner, which makes the space for gathered blocks, may split objects that the sweep has visited.
        if plan.has_skipped || plan.gathered > 0 && plan.expects_space {
            self.agenda.request_survey();
        }
        if plan.is_under_load && !plan.moves.is_empty() {
            self.backlog_limit = Some(backlog_max.max(self.agenda.blocks() + WRITES_PER_BATCH));
        }
        plan
    }

    /// Adds chunks to the plan until it is complete, a page is missing, or the turn has taken long enough.
    fn visit(&mut self, plan: &mut Plan, reason: Reason, core: &mut Core) {
        let mut effort = 0;
        while effort < EFFORT_MAX {
            effort += GROUP as usize;
            let may_gather = reason != Reason::Load || self.agenda.credit > 0;
            let Some(walk) = self.agenda.walk(reason) else {
                return self.pages.forget_unreadable();
            };
            match walk.find(&core.meta) {
                Found::Chunk(chunk) => {
                    let (blocks, before) =
                        (chunk.blocks(&core.meta, &core.segments), plan.gathered);
                    let takes_more = plan.add_chunk(walk, &blocks, may_gather, &core.segments);
                    effort += blocks.len();
                    self.agenda.credit -=
                        (plan.gathered - before) as i64 * i64::from(plan.is_under_load);
                    self.pages.on_progress();
                    if reason == Reason::Rest {
                        chunk.group_numbers().for_each(|group| batch::pack_leaves(core, group));
                    }
                    if !takes_more {
                        return;
                    }
                }
                Found::Nothing => self.pages.on_progress(),
                Found::NoObject(errors) | Found::NoBlocks(errors)
                    if self.pages.fetch(&errors, core) =>
                {
                    return self.prefetch(core);
                }
                Found::NoBlocks(_) => walk.leave_chunk(),
                Found::NoObject(_) | Found::End => self.agenda.end_walk(reason),
            }
        }
    }

    fn prefetch(&mut self, core: &mut Core) {
        self.pages.on_fetch();
        let count = if self.pages.is_first_fetch() { PREFETCH } else { 0 };
        for mut walk in self.agenda.backlog.upcoming().take(count) {
            if let Found::NoObject(errors) | Found::NoBlocks(errors) = walk.find(&core.meta) {
                self.pages.fetch(&errors, core);
            }
        }
    }
}

fn fill(core: &Core) -> Fill {
    let spare = core.blocks_above_free_target();
    Fill { data: core.meta.data_blocks, capacity: core.data_blocks_max(), spare }
}

/// Whether background work is due even under load.
pub(crate) fn is_fairly_full(core: &Core) -> bool {
    fill(core).is_fairly_full()
}

/// Whether the shard can spare an open segment for gathering.
pub(crate) fn has_slack(core: &Core) -> bool {
    fill(core).slack() >= SLACK_SEGMENTS_MIN * u64::from(core.segments.blocks())
}
