//! What every part of a shard works with: the store, the PGs, the current map, and a place for effects.
//!
//! A part (requests, recovery, scrub and so on) owns its state and never calls a part beside it. Its methods get a
//! [`Context`], and append [`Out`]s for the core and [`Action`]s for other parts. The shard dispatches the actions when
//! the method has returned, so no part is ever re-entered.

mod action;
mod continuation;
mod hints;
mod images;
mod lost_pages;
mod range;
mod slot;
mod store;
mod usage;

use crate::client_op::{ClientOp, INTERNAL, ReplyVersions, tail_reply};
use crate::map::View;
use crate::observe::Recorder;
use crate::ops::{Limits, errno, txn_op};
use crate::pg::info::CopyState;
use crate::pg::replicate::WriteId;
use crate::pg::scrub_record::Policy;
use crate::pg::{self, Effect as PgEffect, Input as PgInput, MapView, Pg, PgState, PgTxn};
use crate::scheduler::Class;
pub use action::{Action, ChunkScrub, Out, Step, drop_all};
pub use continuation::{
    ChunkId, Loading, OnDurable, Page, ReadTarget, ScanRequest, Sweeping, Task, TransferKey, Work,
};
pub use hints::Hints;
pub use images::Images;
pub use lost_pages::{LostPages, RebuildStage, acting_without};
use messenger::messages::Outcome;
use messenger::messages::peer::{Body, PeerMessage, RepAck, SpaceReport};
pub use range::{OBJECT_BYTES, REMOVALS_MAX, pg_range, range_of};
use seastore::{ObjectName, StoreConfig};
pub use slot::PgSlot;
use std::collections::BTreeMap;
use std::rc::Rc;
pub use store::{LocalStore, add_meta_ops};
use types::time::Now;
use types::{Instant, OsdId, PgId};

/// The PGs of one shard.
pub type Pgs = BTreeMap<PgId, PgSlot>;

/// What the core sets for its shards, from the configuration and from its scheduler.
#[derive(Debug)]
pub struct Settings {
    pub limits: Limits,
    /// `osd_max_backfills`.
    pub backfills: usize,
    pub scrub: Policy,
    /// Until then the core counts as having clients.
    pub clients_until: Instant,
    /// Until then the scheduler measures the latency of clients' operations.
    pub measured_until: Instant,
}

/// The read lease: until when each peer's last heartbeat reply holds.
#[derive(Debug, Default)]
pub struct Lease {
    pub until: BTreeMap<OsdId, Instant>,
    /// The process is stopping, so others may serve from now on.
    pub ended: bool,
}

impl Lease {
    pub fn holds(&self, now: Instant, me: OsdId, pg: &Pg) -> bool {
        let acting = &pg.mapping().acting;
        let confirmed = |osd: OsdId| self.until.get(&osd).is_some_and(|until| now < *until);
        let alone = acting.len() <= 1;
        !self.ended && (alone || acting.iter().all(|m| m.osd == me || confirmed(m.osd)))
    }
}

/// The result of a request as a whole.
#[derive(Debug, Default)]
pub struct Status {
    pub result: i32,
    /// At least one of its operations ran.
    pub executed: bool,
    pub versions: ReplyVersions,
}

/// The state that all parts of a shard share. They reach it through a [`Context`].
pub struct Shared {
    pub me: OsdId,
    pub store: LocalStore,
    pub pgs: Pgs,
    pub settings: Settings,
    pub lease: Lease,
    pub recorder: Recorder,
    pub images: Images,
    pub hints: Hints,
    pending: Pending,
}

/// Work that is left for later in the same turn. The buffers are reused, so a request allocates none of them.
#[derive(Debug, Default)]
struct Pending {
    /// A stack: the last action runs next.
    actions: Vec<Action>,
    /// Actions from this index on were deferred since the last one was taken, and are still in the order of deferral.
    fresh_from: usize,
    /// PGs that may owe their primary an acknowledgement at the end of the turn.
    touched: Vec<PgId>,
    pg_effects: Vec<PgEffect>,
}

impl Shared {
    pub fn new(me: OsdId, config: StoreConfig) -> Self {
        let mut recorder = Recorder::default();
        recorder.shard = config.shard;
        Self {
            me,
            store: LocalStore::open(config),
            pgs: Pgs::new(),
            settings: Settings {
                limits: Limits::default(),
                backfills: 1,
                scrub: Policy::default(),
                clients_until: Instant::ZERO,
                measured_until: Instant::ZERO,
            },
            lease: Lease::default(),
            recorder,
            images: Images::default(),
            hints: Hints::default(),
            pending: Pending::default(),
        }
    }

    pub fn context<'a>(
        &'a mut self,
        now: Now,
        view: &'a View,
        out: &'a mut Vec<Out>,
    ) -> Context<'a> {
        let Self { me, store, pgs, settings, lease, recorder, images, hints, pending } = self;
        Context {
            now,
            view,
            me: *me,
            store,
            pgs,
            settings,
            lease,
            recorder,
            images,
            hints,
            out,
            pending,
        }
    }
}

/// The shared state of a shard at one moment.
pub struct Context<'a> {
    pub now: Now,
    pub view: &'a View,
    pub me: OsdId,
    pub store: &'a mut LocalStore,
    pub pgs: &'a mut Pgs,
    pub settings: &'a Settings,
    pub lease: &'a Lease,
    pub recorder: &'a mut Recorder,
    pub images: &'a mut Images,
    pub hints: &'a mut Hints,
    pub out: &'a mut Vec<Out>,
    pending: &'a mut Pending,
}

impl Context<'_> {
    /// Has the shard run `action` when the calling part has returned. Actions run in the order in which they were
    /// deferred, and all that one of them defers runs before the next one.
    pub fn defer(&mut self, action: Action) {
        self.pending.actions.push(action);
    }

    /// Takes the action that runs next.
    pub fn next_action(&mut self) -> Option<Action> {
        let Pending { actions, fresh_from, .. } = self.pending;
        actions[*fresh_from..].reverse();
        let action = actions.pop();
        *fresh_from = actions.len();
        action
    }

    /// Logs an error.
    pub fn alarm(&mut self, text: String) {
        self.out.push(Out::Alarm(text));
    }

    /// Sends a message about `pg` to another OSD, unless the map shows this one as down.
    pub fn send(&mut self, pg: PgId, to: OsdId, body: Body) {
        if !self.view.booted {
            return;
        }
        let epoch = self.pgs.get(&pg).map_or(self.view.map.epoch, |slot| slot.pg.epoch());
        self.out.push(Out::Peer { to, pg, message: PeerMessage { pg, epoch, body }.encode() });
    }

    /// Whether the interval that began at `since` is still the PG's current one.
    pub fn is_interval(&self, pg: PgId, since: types::Epoch) -> bool {
        self.pgs.get(&pg).is_some_and(|slot| slot.pg.since() == since)
    }

    /// Has the PG's statistics reported to the monitor soon.
    pub fn report_soon(&mut self, pg: PgId) {
        if let Some(slot) = self.pgs.get_mut(&pg) {
            slot.changed = true;
            self.out.push(Out::StateChanged);
        }
    }

    /// Whether the core has clients, to which background work must yield.
    pub fn has_clients(&self) -> bool {
        self.recorder.now.mono < self.settings.clients_until
    }

    /// Takes a step of background work that reads or writes about `bytes`: at once, or when the scheduler allows it.
    pub fn schedule(&mut self, class: Class, bytes: u64, step: Step) {
        match self.has_clients() {
            true => self.out.push(Out::Background { class, bytes, step }),
            false => self.defer(Action::Step(step)),
        }
    }

    /// If this OSD is the PG's primary, requests a deep scrub with repair. It starts when the PG is clean.
    pub fn request_repair(&mut self, pg: PgId) {
        if self.pgs.get(&pg).is_some_and(|slot| slot.pg.is_primary()) {
            self.defer(Action::ScrubAndRepair(pg));
        }
    }
}

/// Requests.
impl Context<'_> {
    /// Replies to a request without results of single operations.
    pub fn reply(&mut self, op: Box<ClientOp>, status: Status) {
        self.reply_with(op, status, Vec::new());
    }

    /// Replies with the result and output of each operation, and records where the time went.
    pub fn reply_with(&mut self, mut op: Box<ClientOp>, status: Status, outcomes: Vec<Outcome>) {
        let Status { result, executed, versions } = status;
        if op.trims.is_some() {
            self.defer(Action::Trimmed { pg: op.pg, result });
        }
        let out_bytes = outcomes.iter().map(|outcome| outcome.output.len() as u64).sum();
        if op.origin.conn != INTERNAL {
            let received = op.track.stamps.received();
            if self.now.mono < self.settings.measured_until {
                self.out.push(Out::Answered { received });
            }
            self.images.note(&op, out_bytes, self.now.mono.since(received));
        }
        let kept = self.recorder.keeps(&op.track).then(|| Box::new(op.kept(None)));
        let reply = op.reply(self.view.map.epoch, result, executed, versions, outcomes);
        self.recorder.finish(op.track, out_bytes, kept);
        self.out.push(Out::Reply { origin: op.origin, reply });
    }

    /// Rejects a request that only another OSD can serve. A client that takes this OSD for the primary has an old map,
    /// and resends when it gets the next one. A client that chose a replica on purpose needs EAGAIN to do so.
    pub fn redirect(&mut self, op: Box<ClientOp>) {
        if op.is_for_any_replica() {
            self.reply(op, Status { result: errno::EAGAIN, ..Status::default() });
        } else {
            self.out.push(Out::Dropped { origin: op.origin });
        }
    }

    /// Lets no other request run on the object of `op` until [`Action::RunHeld`] or [`Self::release`].
    pub fn hold(&mut self, op: &ClientOp) {
        if let Some(slot) = self.pgs.get_mut(&op.pg) {
            slot.queues.hold(op.hash);
        }
    }

    /// Ends a hold, and runs the requests that waited for the object.
    pub fn release(&mut self, pg: PgId, hash: u32) {
        if let Some(slot) = self.pgs.get_mut(&pg) {
            slot.queues.release(hash);
            self.defer(Action::RunNext { pg, hash });
        }
    }
}

/// PGs and their effects.
impl Context<'_> {
    /// Gives an input to a PG's state machine and performs its effects.
    pub fn input(&mut self, id: PgId, input: PgInput) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let state = (slot.pg.state(), slot.pg.awaits_verdict());
        let mut fx = std::mem::take(&mut self.pending.pg_effects);
        slot.pg.handle(self.now.mono, self.view, input, &mut fx);
        if (slot.pg.state(), slot.pg.awaits_verdict()) != state {
            slot.state_since = self.now.wall;
            slot.changed = true;
            if slot.pg.state() == PgState::ActiveClean {
                slot.forced = 0;
            }
            self.out.push(Out::StateChanged);
        }
        self.perform(id, &mut fx);
        self.pending.pg_effects = fx;
        self.touch(id);
    }

    /// Logs, stores and replicates a write of an active primary.
    pub fn submit_write(&mut self, id: PgId, write: pg::replicate::NewWrite) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let (mut fx, write_id) = (std::mem::take(&mut self.pending.pg_effects), write.write_id);
        slot.pg.submit(write, &mut fx);
        self.perform_for(id, &mut fx, write_id);
        self.pending.pg_effects = fx;
    }

    /// Performs a PG's effects in order. Those that concern a part are deferred, and so are all that follow them.
    pub fn perform(&mut self, id: PgId, fx: &mut Vec<PgEffect>) {
        self.perform_for(id, fx, None);
    }

    fn perform_for(&mut self, id: PgId, fx: &mut Vec<PgEffect>, write_id: Option<WriteId>) {
        let mut is_deferring = false;
        for effect in fx.drain(..) {
            let left =
                if is_deferring { Some(effect) } else { self.try_perform(id, effect, write_id) };
            let Some(effect) = left else { continue };
            is_deferring = true;
            self.defer(match effect {
                PgEffect::Reply { write_id } => Action::Replicated { write_id },
                effect => Action::PgEffect(id, Box::new(effect)),
            });
        }
    }

    /// Performs an effect that needs only the store or the network. Returns any other.
    pub fn try_perform(
        &mut self,
        id: PgId,
        effect: PgEffect,
        write_id: Option<WriteId>,
    ) -> Option<PgEffect> {
        match effect {
            PgEffect::Send { to, body: Body::Activated } => {
                self.report_space_first(id, to);
                self.send(id, to, Body::Activated)
            }
            PgEffect::Send { to, mut body } => {
                self.disown_log(id, &mut body);
                self.send(id, to, body)
            }
            PgEffect::Replicate { to, message } => self.out.push(Out::Peer { to, pg: id, message }),
            PgEffect::Persist { txn, token } => self.persist(id, txn, token, write_id),
            PgEffect::TailReply(write) => {
                let reply = tail_reply(id, self.view.map.epoch, &write);
                self.out.push(Out::TailReply { reqid: write.reqid, reply })
            }
            PgEffect::Alive { epoch } => self.out.push(Out::Alive(epoch)),
            PgEffect::PgTemp { acting } => self.out.push(Out::PgTemp { pg: id, acting }),
            effect => return Some(effect),
        }
        None
    }

    fn persist(&mut self, id: PgId, txn: PgTxn, token: pg::Token, write_id: Option<WriteId>) {
        let meta = match self.pgs.get(&id) {
            Some(slot) => slot.meta.clone(),
            None => Rc::new(pg::meta_object(id)),
        };
        let mut ops = Vec::with_capacity(txn.changes.len() + txn.meta.len());
        if let Some(object) = txn.object {
            let o: ObjectName = Rc::new(object);
            ops.extend(txn.changes.into_iter().map(|change| txn_op(change, o.clone())));
        }
        add_meta_ops(&meta, txn.meta, &mut ops);
        let since = self.recorder.now.mono;
        self.store.submit(ops.into(), OnDurable::Pg { pg: id, token, write_id, since });
    }

    /// A damaged copy outside the acting set reports itself as incomplete, so that its primary starts a backfill. A
    /// primary that is peering and fetches the authoritative log does not look at this state.
    fn disown_log(&self, id: PgId, body: &mut Body) {
        if let Body::Log { info, .. } = body
            && self.store.lost.damages(self.view, id)
            && self.view.mapping(id).is_some_and(|mapping| !mapping.contains(self.me))
        {
            info.state = CopyState::Incomplete;
        }
    }
}

/// Acknowledgements of replicas. Each carries a report of the device's free space.
impl Context<'_> {
    /// Notes that the PG may have to acknowledge at the end of the turn.
    pub fn touch(&mut self, id: PgId) {
        self.pending.touched.push(id);
    }

    /// Sends one acknowledgement for each PG that has made writes durable in this turn.
    pub fn send_acks(&mut self) {
        if self.pending.touched.is_empty() {
            return;
        }
        self.report_space(false);
        let mut touched = std::mem::take(&mut self.pending.touched);
        touched.sort_unstable();
        touched.dedup();
        for id in touched.drain(..) {
            if let Some((to, version)) = self.pgs.get_mut(&id).and_then(|slot| slot.pg.take_ack()) {
                self.send_rep_ack(id, to, version);
            }
        }
        self.pending.touched = touched;
    }

    /// Acknowledges once more for the PGs of a primary whose session was lost. No later write may come to repeat it.
    pub fn ack_again(&mut self, primary: OsdId) {
        for (id, slot) in self.pgs.iter_mut() {
            if slot.pg.mapping().primary == Some(primary) && slot.pg.ack_again() {
                self.pending.touched.push(*id);
            }
        }
    }

    /// Reports the device's space to every primary that has an older report. This happens at each tick, and at once
    /// when the device passes a ratio or a quarter of its free space has gone, because a write that a primary admits on
    /// an old report blocks the whole shard if it does not fit.
    pub fn report_space(&mut self, is_tick: bool) {
        let space = self.store.space();
        let (state, report) = (space.state(), space.report());
        let (old_state, old) = self.store.space_reported;
        let is_urgent = state != old_state
            || report.is_exhausted != old.is_exhausted
            || report.room < old.room / 4 * 3;
        if !is_tick && !is_urgent {
            return;
        }
        if state != old_state {
            self.out.push(Out::StateChanged);
        }
        self.store.space_reported = (state, report);
        for (id, slot) in self.pgs.iter_mut() {
            if slot.reported != slot.report(report) && slot.pg.ack_again() {
                self.pending.touched.push(*id);
            }
        }
    }

    /// Acknowledges the PG's log up to `version`, with a report of the device's space.
    pub fn send_rep_ack(&mut self, id: PgId, to: OsdId, version: u64) {
        let device = self.store.space().report();
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let space = slot.report(device);
        slot.reported = space;
        self.send(id, to, Body::RepAck(RepAck { version, space }));
    }

    /// A primary assumes that a replica has space until it hears otherwise, so it has to hear before it serves.
    fn report_space_first(&mut self, id: PgId, primary: OsdId) {
        let device = self.store.space().report();
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        slot.refuses_transfers = false;
        if slot.reported != device {
            self.send_rep_ack(id, primary, 0);
        }
    }

    /// A replica has reported its space.
    pub fn on_space_report(&mut self, id: PgId, from: OsdId, report: SpaceReport) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if slot.is_too_full(from) != report.refuses_transfers {
            slot.changed = true;
            self.out.push(Out::StateChanged);
        }
        slot.rooms.insert(from, report);
    }

    /// Records whether a chunk of `object` was refused for lack of space, and informs the primary of a change.
    pub fn note_chunk_refused(&mut self, id: PgId, object: &types::HObject, is_refused: bool) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if is_refused && !std::mem::replace(&mut slot.refusal_logged, true) {
            self.out.push(Out::Alarm(format!("pg {id}: no free space for a copy of {object}")));
        }
        if std::mem::replace(&mut slot.refuses_transfers, is_refused) == is_refused {
            return;
        }
        let primary = slot.pg.mapping().primary;
        match primary {
            Some(primary) if primary == self.me => self.report_soon(id),
            _ if slot.pg.ack_again() => self.touch(id),
            Some(primary) => self.send_rep_ack(id, primary, 0),
            None => {}
        }
    }
}
