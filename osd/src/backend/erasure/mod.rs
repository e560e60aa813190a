//! The back end of erasure-coded pools: replicate first, encode later.
//! docs/design/0015-erasure-coding.md
//!
//! The first m+1 positions of a PG form an ordinary replicated PG, which has the log, the xattrs, the
//! omap and recent data. Bulk data are in immutable chunks at all k+m positions, and each object's
//! [`Layout`] says which. Two rules make that safe: a log entry names only chunks that are already
//! durable, and chunks are removed only when no log can name them again.
//!
//! Reading order: `stripe` and `holder` (chunks), `primary` (what its tasks share), `read`,
//! `shortcut` and `replica_read`, `write`, `fold`, `ripeness` and `pressure`, `policy` and `backlog`,
//! `garbage`, `survey`, `rebuild` and `moves`, `census`. `task` runs them all.

mod backlog;
mod census;
mod fold;
mod garbage;
mod health;
mod holder;
mod lost;
mod moves;
mod parked;
mod policy;
mod pressure;
mod primary;
mod read;
mod rebuild;
pub mod replica_read;
mod reservations;
mod ripeness;
mod shortcut;
mod stripe;
mod survey;
mod task;
mod write;

use super::ReadPart;
use crate::client_op::{ClientOp, Origin};
use crate::context::{Action, ChunkScrub, Context, Out, Step, drop_all};
use crate::ops::Execution;
use crate::ops::layout::{BLOCK, Layout, STRIPE_BYTES_MAX};
use crate::pg::Verdict;
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use census::Census;
pub use health::{Health, stored_bytes};
use holder::Holder;
pub use holder::{CHUNK_POOLS, KEPT_MARK, chunk_of, chunk_pool};
use kermes_erasure::{Code, Order};
pub use lost::possible_holders;
use messenger::messages::peer::chunks::{ChunkMessage, Request};
use messenger::messages::peer::{Body, PeerMessage};
use parked::Parked;
use primary::Primary;
use read::Read;
use reservations::{Reservations, STRIPES_IN_FLIGHT};
use seastore::ReadData;
use shortcut::{ClientRead, Shortcuts};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;
pub use stripe::Encoded;
pub use task::Answer;
use task::{Call, Io, Token};
use types::shard::shard_of;
use types::{Epoch, Instant, OsdId, PgId, SnapId};

/// The sizes and times of encoding. Only the simulator changes them, to have small objects encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tuning {
    /// The span of the stripes of new layouts: a power of two, at least 8 KiB.
    pub stripe_bytes: u32,
    /// An object is folded when it has not been written for this long.
    pub fold_delay: Duration,
    /// The least budget of a PG's overlay, and how much folding a PG may owe before writes wait.
    pub burst_bytes: u64,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            stripe_bytes: STRIPE_BYTES_MAX,
            fold_delay: Duration::from_secs(2),
            burst_bytes: 4 << 20,
        }
    }
}

impl Tuning {
    /// Fewer bytes than this stay in the overlay: k+m objects in the stores would save too little.
    fn encoded_bytes_min(&self) -> u64 {
        u64::from(self.stripe_bytes / 32).max(2 * BLOCK)
    }
}

/// The erasure-coded PGs of one shard, and the chunks that it holds.
#[derive(Default)]
pub struct Erasure {
    pub tuning: Tuning,
    io: Io,
    primaries: BTreeMap<PgId, Rc<Primary>>,
    shortcuts: Shortcuts,
    parked: Parked,
    fold_reservations: Reservations,
    rebuild_reservations: Reservations,
    holder: Holder,
    census: Rc<Census>,
    /// The store has been searched for chunks since it was mounted.
    has_counted: bool,
    /// A map with an erasure-coded pool has been seen.
    is_in_use: bool,
    /// The last map that has been seen.
    epoch: Epoch,
    /// Its flags that stop rebuilds or moves.
    holding_flags: u32,
}

impl fmt::Debug for Erasure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Erasure").field("primaries", &self.primaries.keys()).finish_non_exhaustive()
    }
}

impl Drop for Erasure {
    fn drop(&mut self) {
        self.io.shut_down();
    }
}

fn code_of(pool: &maps::PgPool) -> Option<Code> {
    let (k, m) = pool.erasure_shape()?;
    let order = if pool.has_data_first() { Order::DataFirst } else { Order::ParityFirst };
    Some(Code::new(k, m).ok()?.with_order(order))
}

/// Has the tasks run when the request path has returned. In the middle of a request they would see a
/// write that is only partly logged.
fn run_soon(cx: &mut Context<'_>) {
    cx.defer(Action::Step(Step::Erasure(0)));
}

/// Sends a message to another OSD, unless the map shows this one as down.
fn send(cx: &mut Context<'_>, pg: PgId, to: OsdId, message: ChunkMessage) {
    if cx.view.booted {
        let (epoch, body) = (cx.view.map.epoch, Body::Chunks(message));
        cx.out.push(Out::Peer { to, pg, message: PeerMessage { pg, epoch, body }.encode() });
    }
}

/// The request path.
impl Erasure {
    /// The state of an erasure-coded PG of which this OSD is the primary.
    fn primary(&mut self, cx: &Context<'_>, pg: PgId) -> Option<Rc<Primary>> {
        let slot = cx.pgs.get(&pg).filter(|slot| slot.pg.is_primary())?;
        if let Some(primary) = self.primaries.get(&pg) {
            return (primary.since == slot.pg.since()).then(|| primary.clone());
        }
        let code = code_of(cx.view.map.pool(pg.pool)?)?;
        let reservations = (self.fold_reservations.clone(), self.rebuild_reservations.clone());
        let primary =
            Primary::new(self.io.clone(), (slot, &cx.view.map), (code, self.tuning), reservations);
        Some(self.primaries.entry(pg).or_insert(Rc::new(primary)).clone())
    }

    /// This costs nothing in a cluster without such pools.
    pub fn is_erasure_coded(&self, cx: &Context<'_>, pg: PgId) -> bool {
        let is_of_pool = |pool: &maps::PgPool| !pool.is_replicated();
        (self.is_in_use || self.epoch != cx.view.map.epoch)
            && cx.view.map.pool(pg.pool).is_some_and(is_of_pool)
    }

    /// Gives a request the layout of its object if it has one, before it is executed. Returns `None`
    /// if the request waits for that, or has failed.
    pub fn load_layout(
        &self,
        cx: &mut Context<'_>,
        mut op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        if !self.is_erasure_coded(cx, op.pg) {
            return Some(op);
        }
        match Layout::load(cx.store, &op.request.object, self.tuning.stripe_bytes) {
            Ok(layout) => op.layout = Some(Box::new(layout)),
            Err(error) => {
                write::on_layout_error(cx, op, error);
                return None;
            }
        }
        Some(op)
    }

    /// Reads a range that is at least partly in chunks. Returns `None` if `Action::ReadDone` follows.
    pub fn read(
        &mut self,
        cx: &mut Context<'_>,
        read: ReadPart<'_>,
        layout: &Layout,
    ) -> Option<ReadData> {
        // Without it the interval has ended, and the client sends its request again.
        let primary = self.primary(cx, read.pg)?;
        let ReadPart { job, part, object, range, .. } = read;
        let read =
            Read::start(cx, &primary, (object, layout), range.offset..range.offset + range.len);
        let data = self.shortcuts.start(cx, ClientRead { primary, read, job, part });
        self.run_if_ready(cx);
        data
    }

    /// See [`super::Backends::prepare`].
    pub fn prepare(
        &mut self,
        cx: &mut Context<'_>,
        op: Box<ClientOp>,
        execution: Execution,
    ) -> Option<(Box<ClientOp>, Execution)> {
        let Some(primary) = self.primary(cx, op.pg) else {
            drop_all(vec![op.origin], cx.out);
            return None;
        };
        let prepared = write::prepare(cx, (&primary, &mut self.parked), op, execution);
        self.run_if_ready(cx);
        prepared
    }

    /// Sees every write of a PG as it goes to the log.
    pub fn on_submit(&mut self, cx: &mut Context<'_>, pg: PgId, write: &NewWrite) {
        let Some(primary) = self.primaries.get(&pg) else { return };
        fold::on_write(primary, write);
        if write.kind == EntryKind::Delete {
            policy::on_removed(primary, &write.object);
        } else if write.kind == EntryKind::Modify && write.object.snap != SnapId::HEAD {
            // A new clone has the overlay of its head.
            policy::on_write(cx, primary, &write.object, 0);
        }
        if primary.staged.borrow_mut().on_logged(write.object.hash, write.reqid) {
            cx.release(pg, write.object.hash);
        }
        self.run_if_ready(cx);
    }

    /// The writes that wait for folds, or for the first survey of their PG.
    pub fn parked(&self) -> impl Iterator<Item = &Box<ClientOp>> {
        self.parked.ops()
    }

    fn run_if_ready(&self, cx: &mut Context<'_>) {
        if self.io.has_ready_tasks() {
            run_soon(cx);
        }
    }
}

/// Events of the shard.
impl Erasure {
    /// Runs the tasks until all of them wait.
    fn run(&mut self, cx: &mut Context<'_>) {
        self.io.advance(cx.now.mono, cx.view.map.epoch);
        while let Some(call) = self.io.next_call() {
            match call {
                Call::Run(token, job) => {
                    job(cx);
                    self.io.answer(token, Answer::Done);
                }
                Call::Send { pg, to, message } if to == cx.me => {
                    self.receive(cx, (pg, to), message)
                }
                Call::Send { pg, to, message } => send(cx, pg, to, message),
            }
        }
        self.parked.resume(cx);
    }

    /// The store or the scheduler has completed a call.
    pub fn on_answer(&mut self, cx: &mut Context<'_>, token: Token, answer: Answer) {
        let left = match answer {
            Answer::Read(result) => (self.shortcuts.on_read(cx, token, result))
                .and_then(|result| self.holder.on_read(&self.io, token, result))
                .map(Answer::Read),
            other => Some(other),
        };
        if let Some(answer) = left {
            self.io.answer(token, answer);
        }
        self.run(cx);
    }

    pub fn on_message(
        &mut self,
        cx: &mut Context<'_>,
        pg: PgId,
        from: OsdId,
        message: ChunkMessage,
    ) {
        self.receive(cx, (pg, from), message);
        self.run(cx);
    }

    fn receive(&mut self, cx: &mut Context<'_>, (pg, from): (PgId, OsdId), message: ChunkMessage) {
        match message {
            ChunkMessage::Request(id, request) => {
                // By the newer map this OSD may have no position for the chunk.
                if matches!(request, Request::Put { .. }) && id.epoch < cx.view.map.epoch {
                    self.census.request(&self.io);
                }
                self.holder.serve(cx, &self.io, (pg, from), id, request);
            }
            ChunkMessage::Reply(id, reply) => {
                if let Some(reply) = self.shortcuts.on_reply(cx, (from, id), reply) {
                    self.io.on_reply(from, id, reply);
                }
            }
            ChunkMessage::Notice => {
                let Some(primary) = self.primary(cx, pg) else { return };
                let is_stray = cx.view.map.is_up(from)
                    && primary.moves.destinations().all(|(_, osd)| osd != from);
                if primary.has_position(from)
                    || is_stray && primary.strays.borrow_mut().insert(from)
                {
                    survey::request(&primary);
                }
            }
        }
    }

    pub fn on_active(&mut self, cx: &mut Context<'_>, pg: PgId) {
        if let Some(primary) = self.primary(cx, pg) {
            let is_empty = primary.slot(cx).is_some_and(|slot| slot.pg.log().head().version == 0);
            primary.began_empty.set(is_empty);
            policy::on_map(cx, &primary);
            survey::request(&primary);
            run_soon(cx);
        }
    }

    /// The operator gives up what the last survey of a PG has not found. There is no older version to
    /// revert to.
    pub fn on_verdict(&mut self, cx: &mut Context<'_>, pg: PgId, verdict: Verdict) {
        if let Some(primary) = self.primaries.get(&pg)
            && verdict == Verdict::Delete
            && possible_holders(cx.view).is_empty()
        {
            survey::request_giving_up(primary);
            run_soon(cx);
        }
    }

    /// Ends all work of a PG's interval, and adds the origins of the requests that it held.
    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        if let Some(primary) = self.primaries.remove(&pg) {
            origins.extend(primary.staged.borrow().origins());
            self.parked.end_interval(pg, origins);
            self.shortcuts.end_interval(pg);
            self.io.cancel(pg);
        }
    }

    /// The shard's PGs have seen a new map.
    pub fn on_map(&mut self, cx: &mut Context<'_>) {
        let map = &cx.view.map;
        self.epoch = map.epoch;
        self.is_in_use |= map.pools.values().any(|pool| !pool.is_replicated());
        // A pool may have been deleted while this OSD was down.
        let is_first = cx.view.booted && !std::mem::replace(&mut self.has_counted, true);
        if !self.is_in_use && !is_first {
            return;
        }
        self.holder.on_map(map);
        let flags = map.flags & rebuild::HOLDING_FLAGS;
        let has_cleared_flag = std::mem::replace(&mut self.holding_flags, flags) & !flags != 0;
        for primary in self.primaries.values() {
            let is_incomplete =
                primary.survey.borrow().last.as_ref().is_some_and(|last| last.is_incomplete);
            if has_cleared_flag && is_incomplete {
                survey::request(primary);
            }
            primary.strays.borrow_mut().retain(|osd| map.is_up(*osd));
            policy::on_map(cx, primary);
        }
        self.census.request(&self.io);
        run_soon(cx);
    }

    /// Chunks may have been lost with a page of the store. Has their primaries look for them.
    pub fn on_pages_dropped(&mut self, cx: &mut Context<'_>) {
        let map = &cx.view.map;
        let pools = map.pools.iter().filter(|(_, pool)| !pool.is_replicated());
        for pg in pools.flat_map(|(id, _)| map.pgs_of_pool(*id)) {
            let is_here = shard_of(map.home_of(pg), cx.store.shards) == cx.store.index;
            if is_here && holder::position_of(map, pg, cx.me).is_some() {
                census::notify_primary(cx, &self.io, pg);
            }
        }
        run_soon(cx);
    }

    /// Checks the chunks of a PG. `Action::ChunksScrubbed` follows, unless the interval ends.
    pub fn scrub(&mut self, cx: &mut Context<'_>, order: ChunkScrub) {
        if let Some(primary) = self.primary(cx, order.pg) {
            survey::request_scrub(&primary, order);
            run_soon(cx);
        }
    }

    /// Ends the timers that have expired, and fails the requests that will get no reply: those whose
    /// time is up, and those to `lost`, whose session has ended.
    pub fn on_time(&mut self, cx: &mut Context<'_>, lost: Option<OsdId>) {
        self.io.fail_requests(cx.now.mono, lost);
        self.shortcuts.fail_requests(cx.now.mono, lost);
        let limit = STRIPES_IN_FLIGHT.saturating_mul(cx.settings.backfills.max(1));
        self.rebuild_reservations.set_limit(&self.io, limit);
        self.run(cx);
    }

    pub fn wake_at(&self) -> Instant {
        self.io.wake_at()
    }

    /// About how many bytes of overlay are waiting to be folded into chunks.
    pub fn unfolded_bytes(&self) -> u64 {
        self.primaries.values().map(|primary| policy::waiting_bytes(primary)).sum()
    }

    pub fn health(&self, pg: PgId) -> Health {
        let Some(primary) = self.primaries.get(&pg) else { return Health::default() };
        let survey = primary.survey.borrow();
        Health {
            last: survey.last.clone(),
            current: survey.current.clone(),
            moving: primary.moves.positions(),
        }
    }
}
