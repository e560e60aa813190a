//! The context of a shard's parts: the store, the PGs, the current map, and a place for effects.
//!
//! A part (requests, recovery, scrub and so on) owns its state and never calls a part beside it. It appends [`Out`]s for
//! the core and [`Action`]s for other parts. The shard dispatches the actions when the part has returned, so no part is
//! ever re-entered.
//!
//! Most work concerns one PG. The shard resolves that PG once, and the part gets a [`PgContext`], which reaches no other.
//! Only work that chooses among the PGs, such as a timer, gets the shard's whole [`Context`].

mod action;
mod continuation;
pub mod exchange;
pub mod faults;
mod hints;
mod images;
mod lost_pages;
mod objects;
mod pg_task;
mod range;
mod slot;
mod store;
pub mod task;

use crate::client_op::{ClientOp, Origin, Reply};
use crate::gate::Gate;
use crate::map::View;
use crate::observe::Recorder;
use crate::ops::{Limits, errno};
use crate::pg::queue::Unlocked;
use crate::pg::scrub_record::Policy;
use crate::pg::{Effect as PgEffect, Pg};
use crate::scheduler::Class;
pub use action::*;
pub use continuation::*;
pub use hints::Hints;
pub use images::Images;
pub use lost_pages::{FailedRead, LostPages, acting_without};
use messenger::messages::peer::{Body, PeerMessage};
pub use objects::{OBJECTS_AT_HAND, objects_in};
pub use pg_task::PgTask;
pub use range::{OBJECT_BYTES, REMOVALS_MAX, pg_range, range_of};
use seastore::StoreConfig;
pub use slot::{Blocked, PgSlot, scrubs, transfers};
use std::collections::{BTreeMap, BTreeSet};
pub use store::{LocalStore, ReadResult, Refusal, UNREADABLE, add_meta_ops};
use task::{Answer, Io};
use types::time::Now;
use types::{Epoch, Instant, OsdId, PgId};

/// The PGs of one shard.
pub type Pgs = BTreeMap<PgId, PgSlot>;

/// What the core sets for its shards, from the configuration and from its scheduler.
#[derive(Debug)]
pub struct Settings {
    pub limits: Limits,
    /// `osd_max_backfills`.
    pub backfills: usize,
    /// `osd_recovery_trust_checksums`.
    pub trusts_checksums: bool,
    pub scrub: Policy,
    /// Until then the core counts as having clients.
    pub clients_until: Instant,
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

/// The state that all parts of a shard share. They reach it through a [`Context`].
pub struct Shared {
    pub me: OsdId,
    pub store: LocalStore,
    pub pgs: Pgs,
    pub settings: Settings,
    pub lease: Lease,
    pub gate: Gate,
    pub recorder: Recorder,
    pub images: Images,
    pub hints: Hints,
    pub tasks: Io,
    pending: Pending,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.tasks.shut_down();
    }
}

/// Work that is left for later in the same turn. The buffers are reused, so a request allocates none of them.
#[derive(Debug, Default)]
struct Pending {
    /// A stack: the last action runs next.
    actions: Vec<Action>,
    /// Actions from this index on were deferred since the last one was taken, and are still in the order of deferral.
    fresh_from: usize,
    /// PGs that owe their primary an acknowledgement at the end of the turn.
    owing: Vec<PgId>,
    /// A PG has had an input, and may have used space.
    has_pg_input: bool,
    pg_effects: Vec<PgEffect>,
    unlocked: Unlocked,
}

impl Shared {
    /// Whether a PG has an acknowledgement to send.
    pub fn owes_acks(&self) -> bool {
        !self.pending.owing.is_empty()
    }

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
                trusts_checksums: false,
                scrub: Policy::default(),
                clients_until: Instant::ZERO,
            },
            lease: Lease::default(),
            gate: Gate::default(),
            recorder,
            images: Images::default(),
            hints: Hints::default(),
            tasks: Io::default(),
            pending: Pending::default(),
        }
    }

    pub fn context<'a>(
        &'a mut self,
        now: Now,
        view: &'a View,
        out: &'a mut Vec<Out>,
    ) -> Context<'a> {
        let Self { me, store, pgs, settings, lease, gate, recorder, images, hints, tasks, pending } =
            self;
        let (me, pg) = (*me, ());
        Context {
            now,
            view,
            me,
            store,
            pgs,
            pg,
            settings,
            lease,
            gate,
            recorder,
            images,
            hints,
            tasks,
            out,
            pending,
        }
    }
}

/// The shared state of a shard at one moment, with either `All` of its PGs or `One` of them.
pub struct Context<'a, All = &'a mut Pgs, One = ()> {
    pub now: Now,
    pub view: &'a View,
    pub me: OsdId,
    pub store: &'a mut LocalStore,
    pub pgs: All,
    pub pg: One,
    pub settings: &'a Settings,
    pub lease: &'a Lease,
    pub gate: &'a mut Gate,
    pub recorder: &'a mut Recorder,
    pub images: &'a mut Images,
    pub hints: &'a mut Hints,
    pub tasks: &'a Io,
    pub out: &'a mut Vec<Out>,
    pending: &'a mut Pending,
}

/// The context of one PG, which exists for as long as this does. Its own methods are in `slot/`.
pub type PgContext<'a> = Context<'a, (), &'a mut PgSlot>;

impl Context<'_> {
    /// The context of a PG, if that PG is loaded.
    #[inline]
    pub fn resolve(&mut self, id: PgId) -> Option<PgContext<'_>> {
        let Self { now, view, me, settings, lease, tasks, .. } = *self;
        let Self { store, pgs, gate, recorder, images, hints, out, pending, .. } = self;
        let (pgs, pg) = ((), pgs.get_mut(&id)?);
        Some(Context {
            now,
            view,
            me,
            store,
            pgs,
            pg,
            settings,
            lease,
            gate,
            recorder,
            images,
            hints,
            tasks,
            out,
            pending,
        })
    }

    /// Calls `f` unless the PG has been removed. Its work has then ended with its last interval.
    pub fn with_pg(&mut self, id: PgId, f: impl FnOnce(&mut PgContext<'_>)) {
        if let Some(cx) = &mut self.resolve(id) {
            f(cx);
        }
    }

    /// Calls `f` if the PG is still in the interval that began at `since`.
    pub fn with_interval(&mut self, id: PgId, since: Epoch, f: impl FnOnce(&mut PgContext<'_>)) {
        if let Some(cx) = &mut self.resolve(id).filter(|cx| cx.pg.since() == since) {
            f(cx);
        }
    }

    /// Takes the action that runs next. Objects that have been unlocked come last.
    pub fn next_action(&mut self) -> Option<Action> {
        let Pending { actions, fresh_from, unlocked, .. } = self.pending;
        actions[*fresh_from..].reverse();
        let action = actions.pop();
        *fresh_from = actions.len();
        let wake = |(pg, hash)| Action::Progress(pg, Progress::ObjectFree(hash));
        action.or_else(|| unlocked.pop().map(wake))
    }

    pub fn has_actions(&self) -> bool {
        !self.pending.actions.is_empty() || !self.pending.unlocked.is_empty()
    }
}

impl<All, One> Context<'_, All, One> {
    /// Has the shard run `action` when the calling part has returned. Actions run in the order in which they were
    /// deferred, and all that one of them defers runs before the next one.
    pub fn defer(&mut self, action: Action) {
        self.pending.actions.push(action);
    }

    /// Defers the next stage of a request.
    pub fn pass_on(&mut self, op: Box<ClientOp>, next: Next) {
        self.defer(Action::Request(op, next));
    }

    /// Logs an error.
    pub fn alarm(&mut self, text: String) {
        self.out.push(Out::Alarm(text));
    }

    /// Sends a message about `pg` to another OSD, unless the map shows this one as down.
    pub fn send_as_of(&mut self, epoch: Epoch, pg: PgId, to: OsdId, body: Body) {
        if self.view.booted {
            let message = PeerMessage { pg, epoch, body }.encode().into();
            self.out.push(Out::Peer { to, pg, message });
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

    /// Replies to a request of which no operation has run.
    pub fn reply(&mut self, op: Box<ClientOp>, result: i32) {
        self.reply_with(op, Reply::refused(result));
    }

    #[inline]
    pub fn reply_with(&mut self, mut op: Box<ClientOp>, reply: Reply) {
        op.reply = reply;
        self.send_reply(op);
    }

    /// Returns a request with its reply to its session, and records where the time went.
    pub fn send_reply(&mut self, mut op: Box<ClientOp>) {
        if let Some(trim) = &op.trims {
            let answer = match op.reply.result {
                errno::EIO | errno::ENOSPC => Answer::Refused,
                0 if trim.is_partial => Answer::Partial,
                _ => Answer::Done,
            };
            self.tasks.answer(trim.token, answer);
            self.run_tasks_soon();
        }

        self.images.note(&op);
        let kept = self.recorder.keeps(&op.track).then(|| Box::new(op.kept(None)));
        self.recorder.finish(op.track, op.reply.bytes(), kept);
        op.reply.epoch = self.view.map.epoch;
        self.out.push(Out::Reply(op));
    }

    /// Rejects a request that only another OSD can serve. A client that takes this OSD for the primary has an old map,
    /// and resends when it gets the next one. A client that chose a replica on purpose needs EAGAIN to do so.
    pub fn redirect(&mut self, op: Box<ClientOp>) {
        if op.is_for_any_replica() {
            return self.reply(op, errno::EAGAIN);
        }
        self.out.push(Out::Dropped { origin: op.origin });
    }

    /// Drops requests, and resets their connections, because a client's map may show it no reason to resend. No later
    /// request of those connections runs.
    pub fn drop_all(&mut self, origins: Vec<Origin>) {
        let mut reset = BTreeSet::new();
        for origin in origins {
            self.out.push(Out::Dropped { origin });
            if reset.insert((origin.core, origin.conn)) {
                self.gate.connections.end(&origin);
                self.out.push(Out::Reset { core: origin.core, conn: origin.conn });
            }
        }
    }
}
