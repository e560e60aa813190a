//! The compressor turns groups of blocks into bundles in the background.
//! docs/design/0025-compression.md
//!
//! `watched` tells which operations leave something to gain, and `agenda` when their objects are
//! visited. `candidate` knows which of their groups are worth it, and a `job` does the work for
//! some of those. What is left undone stays plain.

mod agenda;
mod candidate;
mod job;
mod watched;

use crate::cold_stream::ColdStream;
use crate::compression::{Hint, Policy, Timing};
use crate::core::Core;
use crate::device::Completion;
use crate::sweep::{self, Found, Pages, Visited, pool_at};
use crate::tree::pages::PageId;
use crate::txn::TxnOp;
use agenda::{Agenda, Scope};
use bytes::Bytes;
use candidate::Candidate;
use job::Job;
use types::Instant;
use types::node::BLOCK_SIZE;
pub(crate) use watched::Watched;

/// The blocks of a job, and of one that runs beside clients in each tenth of a second.
const JOB_BLOCKS: usize = 1024;
const PACED_JOB_BLOCKS: usize = 256;
/// The blocks that one turn compresses. Each takes about as long as a client's write.
const TURN_BLOCKS: usize = 8;
const PACED_TURN_BLOCKS: usize = 1;
/// One turn looks at this many groups and objects.
const EFFORT_MAX: usize = 64;
/// In a fairly full shard, the blocks that wait take at most this fraction of the available space.
const WAITING_PART: u64 = 16;

/// Why the compressor works now.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// No client needs the shard.
    Rest,
    /// Plain data is about to fill the shard, so clients may only write as fast as it shrinks.
    Space,
    /// Data has become cold, and a small job is due.
    Pace,
}

#[derive(Default)]
pub(crate) struct Compressor {
    policy: Policy,
    agenda: Agenda,
    pages: Pages,
    job: Option<Job>,
    /// A paced job may start in this period.
    may_pace: bool,
    /// The last step has stopped planning only for pages or for the end of its turn.
    is_planning: bool,
    /// Writes are held back once this many blocks wait.
    waiting_limit: Option<u64>,
}

impl Compressor {
    pub fn set_policy(&mut self, policy: Policy) {
        for (pool, new) in &policy.pools {
            if policy.timing == Timing::WhenCold && self.policy.pools.get(pool) != Some(new) {
                self.agenda.request_survey(*pool);
            }
        }
        self.agenda.retain_surveys(|pool| policy.pools.contains_key(&pool));
        self.policy = policy;
    }

    /// Called once in each period of the sweep's clock.
    pub fn on_time(&mut self, now: Instant) {
        self.agenda.on_time(now);
        self.may_pace = true;
    }

    /// The blocks that have been written and not looked at.
    pub fn waiting_blocks(&self) -> u64 {
        self.agenda.blocks() + self.job.as_ref().map_or(0, Job::plain_blocks)
    }

    pub fn has_work(&self) -> bool {
        self.agenda.has_work(Scope::All)
    }

    /// Whether it goes on without any further reason. The sweep waits for that.
    pub fn is_busy(&self) -> bool {
        self.job.is_some() || self.is_planning || self.waiting_limit.is_some()
    }

    pub fn holds_pages(&self) -> bool {
        self.pages.are_held()
    }

    /// Looks at an operation that is about to be applied. [`Self::on_applied`] must follow.
    #[inline]
    pub fn watch(&self, core: &Core, op: &TxnOp) -> Option<Watched> {
        if self.policy.pools.is_empty() {
            return None;
        }
        Watched::of(core, op).filter(|watched| self.policy.pools.contains_key(&watched.pool()))
    }

    /// Has the object visited if the operation has left something to gain.
    pub fn on_applied(&mut self, core: &mut Core, watched: Watched) {
        let blocks @ 1.. = watched.blocks(core) else { return };
        self.agenda.add(watched.position, blocks);
        self.update_claim(core);
    }

    pub fn on_unreadable_page(&mut self, id: PageId) {
        self.pages.on_unreadable(id);
    }

    pub fn on_read(&mut self, place: u32, buf: Option<Bytes>) {
        self.job.as_mut().expect("a job outlives its requests").on_read(place, buf);
    }

    pub fn on_written(&mut self, core: &mut Core, done: &Completion) {
        if core.has_succeeded(done) {
            self.job.as_mut().expect("a job outlives its requests").on_written();
        }
    }

    /// Plans a job if one is due. The sweep must have no batch.
    pub fn start_job(&mut self, core: &mut Core, stream: &ColdStream, rests: bool) {
        if self.job.is_some() || self.pages.is_fetching() || !self.has_work() && !self.is_busy() {
            return;
        }
        (self.is_planning, self.waiting_limit) = (false, None);
        match self.reason(core, rests) {
            Some(reason) if may_work(core, stream) => self.plan_job(core, reason, rests),
            // Writes would take each segment that the cleaner frees, until the shard is full.
            Some(Reason::Space) if expects_segments(core) => self.waiting_limit = Some(0),
            _ => {}
        }
        self.update_claim(core);
    }

    fn plan_job(&mut self, core: &mut Core, reason: Reason, rests: bool) {
        let candidates = self.plan(core, reason);
        if !candidates.is_empty() {
            let turn_blocks = if reason == Reason::Pace { PACED_TURN_BLOCKS } else { TURN_BLOCKS };
            let job = self.job.insert(Job::new(core, candidates, turn_blocks));
            let unneeded = job::unclaimed_blocks(core).saturating_sub(JOB_BLOCKS as u64);
            let limit = self.agenda.blocks() + unneeded.min(job.plain_blocks() / 2);
            self.waiting_limit = (reason == Reason::Space).then_some(limit);
        } else if self.pages.is_fetching() {
            self.is_planning = true;
            return;
        } else if reason != Reason::Pace && self.reason(core, rests).is_some() {
            self.is_planning = true;
            core.request_turn();
        }
        self.may_pace = false;
    }

    /// Holds writes back, or lets them go on.
    fn update_claim(&self, core: &mut Core) {
        let is_behind = self.waiting_limit.is_some_and(|limit| self.agenda.blocks() >= limit);
        if is_behind != core.claims.is_compressor_behind() {
            core.claims.set_compressor_behind(is_behind);
            core.wake_space_waiter();
        }
    }

    fn reason(&self, core: &Core, rests: bool) -> Option<Reason> {
        if rests && self.has_work() {
            return Some(Reason::Rest);
        }
        let tolerated = match self.policy.timing {
            Timing::AtOnce => 0,
            _ if sweep::is_fairly_full(core) => {
                core.available_blocks(0).max(0) as u64 / WAITING_PART
            }
            Timing::WhenCold => u64::MAX,
        };
        if self.agenda.blocks() > tolerated {
            return Some(Reason::Space);
        }
        (self.may_pace && self.agenda.has_work(Scope::Cold)).then_some(Reason::Pace)
    }

    /// Collects groups until a job is complete, a page is missing, or the turn is long enough.
    fn plan(&mut self, core: &mut Core, reason: Reason) -> Vec<Candidate> {
        let (scope, size) = match reason {
            Reason::Rest => (Scope::All, JOB_BLOCKS),
            Reason::Space => (Scope::Written, JOB_BLOCKS),
            Reason::Pace => (Scope::Cold, PACED_JOB_BLOCKS),
        };
        let (mut candidates, mut blocks, mut effort) = (Vec::<Candidate>::new(), 0, 0);
        while effort < EFFORT_MAX
            && let Some(visit) = self.agenda.visit(scope)
        {
            effort += 1;
            let policy = &self.policy;
            match visit.walk.find_where(&core.meta, |object| is_wanted(policy, object)) {
                Found::Chunk(chunk) => {
                    self.pages.on_progress();
                    let position = visit.walk.position();
                    for number in chunk.group_numbers() {
                        if blocks >= size {
                            return candidates;
                        }
                        // An object may be visited twice for one job.
                        let is_planned = candidates.iter().any(|other| other.number == number);
                        if visit.is_new(number) && !is_planned {
                            effort += 1;
                            let pool = policy.pools[&pool_at(position)];
                            let candidate = Candidate::of(&core.meta, number, position, pool);
                            blocks += candidate.as_ref().map_or(0, |it| it.blocks.len());
                            candidates.extend(candidate);
                        }
                    }
                    visit.walk.leave_chunk();
                }
                Found::Nothing => self.pages.on_progress(),
                Found::NoObject(errors) | Found::NoBlocks(errors)
                    if self.pages.fetch(&errors, core) =>
                {
                    self.pages.on_fetch();
                    break;
                }
                Found::NoBlocks(_) => visit.walk.leave_chunk(),
                Found::NoObject(_) | Found::End => {
                    self.agenda.end_visit();
                    self.pages.forget_unreadable();
                }
            }
        }
        candidates
    }

    /// Takes the job's next step. Its requests follow the journal's, so that clients do not wait.
    pub fn advance(&mut self, core: &mut Core, stream: &mut ColdStream) {
        if let Some(job) = &mut self.job {
            job.advance(core, stream);
        }
    }

    /// Journals the bundles of a job whose carriers are durable, and ends it.
    pub fn commit(&mut self, core: &mut Core) {
        self.pages.take_arrived(core);
        if !self.job.as_ref().is_some_and(Job::is_durable) || self.pages.is_fetching() {
            return;
        }

        self.waiting_limit = None;
        self.update_claim(core);
        let missing = self.job.as_mut().expect("it is durable").commit(core);
        if !missing.is_empty() && self.pages.fetch(&missing, core) {
            return self.pages.on_fetch();
        }

        self.pages.on_progress();
        for put_off in self.job.take().expect("it was there").finish(core) {
            self.agenda.add(put_off.position, put_off.blocks);
        }
    }
}

fn is_wanted(policy: &Policy, Visited { pool, onode, .. }: Visited<'_>) -> bool {
    let hint = policy.hints.and_then(|hints| onode.xattr(hints.name).map(hints.decode));
    let is_taken =
        policy.pools.get(&pool).is_some_and(|it| it.mode.takes(hint.unwrap_or(Hint::None)));
    is_taken && onode.size() > BLOCK_SIZE as u64
}

/// Whether there is space for a job's carriers and changes. No reserve covers them.
fn may_work(core: &Core, stream: &ColdStream) -> bool {
    core.has_segments_for_moves()
        && !core.is_ahead_of_checkpoint()
        && sweep::has_slack(core)
        && job::has_space_for_bundle(core, stream)
}

/// Whether the cleaner is about to free the segments for a job.
fn expects_segments(core: &Core) -> bool {
    sweep::has_slack(core) && core.needs_cleaning() && !core.claims.cleaner().is_stalled
}
