//! The back end of erasure-coded pools: replicate first, encode later.
//! docs/design/0015-erasure-coding.md
//!
//! The first m+1 positions of a PG form an ordinary replicated PG, which has the log, the xattrs, the
//! omap and recent data. Bulk data are in immutable chunks at all k+m positions, and each object's
//! [`Layout`] says which. Two rules make that safe: a log entry names only chunks that are already
//! durable, and chunks are removed only when no log can name them again.
//!
//! The OSD uses this directory only through `Backend`. The public names are the stored format, for tools and tests.
//!
//! Reading order: `stripe`, `manifest`, `holder` and `askers` (chunks), `primary` (what its tasks
//! share), `blocks` and `gather`, `read`,
//! `hedge`, `shortcut` and `replica_read`, `write`, `fold`, `ripeness` and `pressure`, `policy` and `backlog`,
//! `garbage` and `walk`, `survey` and `page`, `ledger` and `receipts`, `rebuild`, `repair`, `patch`
//! and `lost`, `moves`, `census`. They run as tasks of the shard (`context::task`).

mod askers;
mod backlog;
mod blocks;
mod census;
mod fold;
mod garbage;
mod gather;
mod health;
mod hedge;
mod holder;
mod ledger;
mod lost;
mod manifest;
mod moves;
mod page;
mod parked;
mod patch;
mod policy;
mod pressure;
mod primary;
mod read;
mod rebuild;
mod receipts;
mod repair;
mod replica_read;
mod reservations;
mod ripeness;
mod shortcut;
mod stripe;
mod survey;
mod walk;
mod write;

use super::replicated::Replicated;
use super::{Backend, Event};
use crate::client_op::{ClientOp, Origin};
use crate::context::task::Loss;
use crate::context::{BackendScrub, Context, PgContext, ReadId, ReadResult};
use crate::map::View;
use crate::observe::PgReport;
use crate::ops::layout::{BLOCK, Layout, STRIPE_BYTES_MAX};
use crate::ops::usage::Usage;
use crate::ops::{DataRange, Execution, OpOutcome};
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use crate::pg::{Pg, Verdict};
use askers::Askers;
use bytes::Bytes;
use census::Census;
use health::Health;
use hedge::Hedges;
use holder::Holder;
pub use holder::{CHUNK_POOLS, KEPT_MARK, chunk_of, chunk_pool};
use kermes_erasure::{Code, Order};
use lost::possible_holders;
pub use manifest::MANIFEST_XATTR;
use messenger::messages::internal::PgStat;
use messenger::messages::peer::Body;
use messenger::messages::peer::chunks::{ChunkMessage, Request};
use parked::Parked;
use primary::Primary;
use read::Read;
use replica_read::ReplicaReads;
use reservations::{Reservations, STRIPES_IN_FLIGHT};
use seastore::Miss;
use shortcut::{ClientRead, Shortcuts};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;
pub use stripe::Encoded;
use types::{Instant, OsdId, PgId, SnapId};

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
pub(super) struct Erasure {
    pub tuning: Tuning,
    primaries: BTreeMap<PgId, Rc<Primary>>,
    shortcuts: Shortcuts,
    replica_reads: ReplicaReads,
    hedges: Hedges,
    parked: Parked,
    fold_reservations: Reservations,
    rebuild_reservations: Reservations,
    holder: Holder,
    askers: Askers,
    census: Rc<Census>,
    /// The store has been searched for chunks since it was mounted.
    has_counted: bool,
    /// A map with an erasure-coded pool has been seen.
    is_in_use: bool,
    /// The flags of the last map that stop rebuilds or moves.
    holding_flags: u32,
}

impl fmt::Debug for Erasure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Erasure").field("primaries", &self.primaries.keys()).finish_non_exhaustive()
    }
}

fn code_of(pool: &maps::PgPool) -> Option<Code> {
    let (k, m) = pool.erasure_shape()?;
    let order = if pool.has_data_first() { Order::DataFirst } else { Order::ParityFirst };
    Some(Code::new(k, m).ok()?.with_order(order))
}

fn run_if_ready<A, O>(cx: &mut Context<'_, A, O>) {
    if cx.tasks.has_ready_tasks() {
        cx.run_tasks_soon();
    }
}

fn send<A, O>(cx: &mut Context<'_, A, O>, pg: PgId, to: OsdId, message: ChunkMessage) {
    cx.send_as_of(cx.view.map.epoch, pg, to, Body::Chunks(message));
}

impl Backend for Erasure {
    /// Gives the request the layout of its object.
    fn load(&self, cx: &mut PgContext<'_>, mut op: Box<ClientOp>) -> Option<Box<ClientOp>> {
        match Layout::load(cx.store, &op.request.object, self.tuning.stripe_bytes) {
            Ok(layout) => op.layout = Some(Box::new(layout)),
            Err(miss) => {
                cx.await_metadata(op, miss);
                return None;
            }
        }
        Some(op)
    }

    fn plan_replica_read(
        &self,
        cx: &PgContext<'_>,
        op: &ClientOp,
        outcomes: &mut [OpOutcome],
    ) -> Result<bool, Miss> {
        replica_read::divide(cx, op, outcomes)
    }

    fn read(
        &mut self,
        cx: &mut PgContext<'_>,
        op: &ClientOp,
        id: ReadId,
        range: DataRange,
    ) -> Option<ReadResult> {
        let bytes = range.offset..range.offset + range.len;
        let Some(layout) = op.layout.as_deref().filter(|layout| layout.is_any_live(&bytes)) else {
            return Replicated.read(cx, op, id, range);
        };
        if cx.pg.is_replica() {
            return self.replica_reads.start(cx, (op, layout), id, bytes);
        }
        // Without it the interval has ended, and the client sends its request again.
        let primary = self.primary(cx)?;
        let read = Read::start(cx, &primary, (&op.request.object, layout), bytes);
        let data = self.shortcuts.start(cx, ClientRead { primary, read, id });
        run_if_ready(cx);
        data.map(Ok)
    }

    fn read_repaired(
        &mut self,
        cx: &mut PgContext<'_>,
        op: &ClientOp,
        id: ReadId,
        range: DataRange,
        stored: Bytes,
    ) -> Option<ReadResult> {
        let Some(layout) = op.layout.as_deref() else {
            return Replicated.read_repaired(cx, op, id, range, stored);
        };
        let (primary, bytes) = (self.primary(cx)?, range.offset..range.offset + range.len);
        let read = Read::over(stored, &primary, (&op.request.object, layout), bytes);
        let data = self.shortcuts.start(cx, ClientRead { primary, read, id });
        run_if_ready(cx);
        data.map(Ok)
    }

    fn prepare(
        &mut self,
        cx: &mut PgContext<'_>,
        op: Box<ClientOp>,
        execution: Box<Execution>,
    ) -> Option<(Box<ClientOp>, Box<Execution>)> {
        let Some(primary) = self.primary(cx) else {
            cx.drop_all(vec![op.origin]);
            return None;
        };
        let prepared = write::prepare(cx, (&primary, &mut self.parked), op, execution);
        run_if_ready(cx);
        prepared
    }

    fn abandon(&mut self, cx: &mut PgContext<'_>, hash: u32, reqid: types::ReqId) {
        if let Some(primary) = self.primaries.get(&cx.pg.id()) {
            primary.staged.borrow_mut().remove(hash, reqid);
            run_if_ready(cx);
        }
    }

    fn submit(&mut self, cx: &mut PgContext<'_>, write: NewWrite) {
        if let Some(primary) = self.primaries.get(&cx.pg.id()) {
            ledger::renew(primary, cx.pg, cx.now.mono);
            fold::on_write(primary, &write);
            if write.kind == EntryKind::Delete {
                policy::on_removed(primary, &write.object);
            } else if write.kind == EntryKind::Modify && write.object.snap != SnapId::HEAD {
                // A new clone has the overlay of its head.
                policy::on_write(cx, primary, &write.object, 0);
            }
            primary.staged.borrow_mut().remove(write.object.hash, write.reqid);
            run_if_ready(cx);
        }
        Replicated.submit(cx, write);
    }

    fn scrub(&mut self, cx: &mut PgContext<'_>, order: BackendScrub) {
        if let Some(primary) = self.primary(cx) {
            survey::request_scrub(&primary, order);
            cx.run_tasks_soon();
        }
    }

    fn on_active(&mut self, cx: &mut PgContext<'_>) {
        if let Some(primary) = self.primary(cx) {
            primary.began_empty.set(primary.serves(cx.pg) && cx.pg.log().head().version == 0);
            primary.pressure.set(policy::pressure_of(&cx.view.map, cx.pg, &primary));
            survey::start(&primary);
            cx.run_tasks_soon();
        }
    }

    /// Gives up what the last survey has not found. There is no older version to revert to.
    fn on_verdict(&mut self, cx: &mut PgContext<'_>, verdict: Verdict) {
        if let Some(primary) = self.primaries.get(&cx.pg.id())
            && verdict == Verdict::Delete
            && possible_holders(cx.view).is_empty()
        {
            survey::request_giving_up(primary);
            cx.run_tasks_soon();
        }
    }

    fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        if let Some(primary) = self.primaries.remove(&pg) {
            origins.extend(primary.staged.borrow().origins());
            self.parked.end_interval(pg, origins);
            self.shortcuts.end_interval(pg);
            policy::end_interval(&primary);
        }
    }

    fn complete_stat(&self, pg: &Pg, view: &View, usage: Usage, stat: &mut PgStat) {
        if let Some(shape) = view.map.erasure_shape(pg.id().pool) {
            stat.stored_bytes = health::stored_bytes(usage, shape);
            self.health(pg.id()).complete(pg, view, stat);
        }
    }

    fn complete_report(&self, pg: PgId, view: &View, report: &mut PgReport) {
        let health = self.health(pg);
        (report.unfound_stripes, report.kept_stripes) = (health.unfound(), health.kept_stripes());
        report.possible_holders = possible_holders(view);
    }
}

impl Erasure {
    pub fn handle(&mut self, cx: &mut Context<'_>, event: Event) {
        match event {
            Event::Message(pg, from, message) => self.receive(cx, (pg, from), message),
            Event::Tick => self.on_tick(cx),
            Event::Wake => self.shortcuts.hand_over_late_reads(cx),
            Event::PeerReset(osd) => self.on_peer_reset(cx, osd),
            Event::Map => self.on_map(cx),
        }
    }

    /// The state of the PG in this interval, if this OSD is its primary.
    fn primary(&mut self, cx: &PgContext<'_>) -> Option<Rc<Primary>> {
        let pg = cx.pg.is_primary().then(|| cx.pg.id())?;
        if let Some(primary) = self.primaries.get(&pg) {
            return (primary.since == cx.pg.since()).then(|| primary.clone());
        }
        let code = code_of(cx.view.map.pool(pg.pool)?)?;
        let reservations = (self.fold_reservations.clone(), self.rebuild_reservations.clone());
        let primary = Primary::new(
            cx.tasks.clone(),
            (cx.pg, &cx.view.map),
            (code, self.tuning),
            reservations,
            self.hedges.clone(),
        );
        Some(self.primaries.entry(pg).or_insert(Rc::new(primary)).clone())
    }

    /// When [`Event::Wake`] is due.
    pub fn wake_at(&self) -> Instant {
        self.shortcuts.wake_at()
    }

    /// The writes that wait for folds, or for the first survey of their PG.
    pub fn parked(&self) -> impl Iterator<Item = &ClientOp> {
        self.parked.ops().map(|op| &**op)
    }

    pub fn resume_parked(&mut self, cx: &mut Context<'_>) {
        self.parked.resume(cx);
    }

    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        token: u64,
        result: ReadResult,
    ) -> Option<ReadResult> {
        let result = self.shortcuts.on_read(cx, token, result)?;
        let result = self.replica_reads.on_read(cx, token, result)?;
        self.holder.on_read(cx.tasks, token, result)
    }

    fn receive(&mut self, cx: &mut Context<'_>, (pg, from): (PgId, OsdId), message: ChunkMessage) {
        match message {
            ChunkMessage::Request(id, request) => {
                // By the newer map this OSD may have no position for the chunk.
                if matches!(request, Request::Put { .. }) && id.epoch < cx.view.map.epoch {
                    self.census.request(cx.tasks);
                }
                self.askers.on_request(cx.now.mono, from, pg, id);
                self.holder.serve(cx, cx.tasks, (pg, from), id, request);
            }
            ChunkMessage::Reply(id, reply) => {
                if let Some(reply) = self.shortcuts.on_reply(cx, (from, id), reply) {
                    cx.tasks.on_reply(from, id, reply);
                }
            }
            ChunkMessage::RepliesLost(last) => {
                self.fail_requests(cx, Loss::Replies { from, pg, last })
            }
            ChunkMessage::Notice => {
                let Some(primary) = cx.resolve(pg).and_then(|cx| self.primary(&cx)) else { return };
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

    fn on_map(&mut self, cx: &mut Context<'_>) {
        let map = &cx.view.map;
        self.holder.receipts.on_map(map, cx.me, cx.view.booted);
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
                survey::start(primary);
            }
            primary.strays.borrow_mut().retain(|osd| map.is_up(*osd));
            policy::on_map(map, &cx.pgs[&primary.pg], primary);
        }
        self.census.request(cx.tasks);
        cx.run_tasks_soon();
    }

    pub fn on_stored_map(&mut self, map: &maps::OsdMap, me: OsdId) {
        self.holder.receipts.on_map(map, me, false);
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.fail_requests(cx, Loss::Timeout);
        self.askers.on_tick(cx.now.mono);
        self.hedges.add_credit();
        if self.is_in_use {
            self.holder.receipts.on_tick(cx);
        }
        for primary in self.primaries.values() {
            ledger::on_tick(primary, &cx.pgs[&primary.pg], cx.now.mono);
        }
        cx.run_tasks_soon();
    }

    /// The session with `osd` is lost. It carried this shard's requests and its replies.
    fn on_peer_reset(&mut self, cx: &mut Context<'_>, osd: OsdId) {
        self.fail_requests(cx, Loss::Session(osd));
        for (pg, last) in self.askers.last_requests_of(osd) {
            send(cx, pg, osd, ChunkMessage::RepliesLost(last));
        }
    }

    /// Fails the requests whose time is up, and those that `loss` hits.
    fn fail_requests(&mut self, cx: &Context<'_>, loss: Loss) {
        cx.tasks.fail_requests(cx.now.mono, loss);
        self.shortcuts.fail_requests(cx, loss);
        let limit = STRIPES_IN_FLIGHT.saturating_mul(cx.settings.backfills.max(1));
        self.rebuild_reservations.set_limit(cx.tasks, limit);
    }

    /// About how many bytes of overlay are waiting to be folded into chunks.
    pub fn unfolded_bytes(&self) -> u64 {
        self.primaries.values().map(|primary| policy::waiting_bytes(primary)).sum()
    }

    fn health(&self, pg: PgId) -> Health {
        let Some(primary) = self.primaries.get(&pg) else { return Health::default() };
        let survey = primary.survey.borrow();
        Health {
            last: survey.last.clone(),
            current: survey.current.clone(),
            moving: primary.moves.positions(),
        }
    }
}
