//! One store shard and the PGs on it: runs clients' operations against the store and performs what
//! the PGs decide. Start with [`Shard::on_client_op`].
//!
//! Reading order: `admit` (from a request to its turn), `read`, `write`, `anywhere` (reads at replicas); `sending`, `receiving`, `places` and `sharing` (objects
//! between members), `repair`, `scrub`, `look` and `mend`; `load`, `list`, `count`, `room`. What waits for the device goes on in `resume`,
//! what waits for the scheduler in `background`.

mod admit;
mod anywhere;
mod background;
mod bench;
mod copy_from;
mod count;
mod force;
mod full_waits;
mod images;
mod list;
mod load;
mod look;
mod lost_pages;
mod mend;
mod merge;
mod new_map;
mod places;
mod query;
mod read;
mod rebuild;
mod receiving;
mod repair;
mod resume;
mod room;
mod scrub;
mod sending;
mod sharing;
mod snaps;
mod space;
mod split;
mod suspects;
mod sweep;
mod tell;
#[cfg(test)]
mod tests;
mod unreadable;
mod watchers;
mod write;

use crate::client_op::{ClientOp, Origin};
use crate::map::View;
use crate::observe::Recorder;
use crate::ops::copy::CopySource;
use crate::ops::usage::Usage;
use crate::ops::{Limits, Op, txn_op};
use crate::pg::queue::ObjectQueues;
use crate::pg::{
    self, Effect as PgEffect, Input as PgInput, MetaChange, Pg, PgState, PgTxn, meta_object,
};
use crate::scheduler::Class;
use crate::scrub::{Findings, Policy, Record};
use crate::watch::{Told, Watches};
pub use background::Step;
use bench::Bench;
use bytes::Bytes;
use copy_from::Copying;
use count::Counting;
use full_waits::{FullWaits, Line};
use look::{Looking, Question};
use maps::fullness::FullRatios;
use maps::snaps::SnapSet;
use mend::Mends;
use messenger::message::Message;
use messenger::messages::OsdOpReply;
use messenger::messages::peer::{Body, PeerMessage, RepAck, Seen, SpaceReport};
use places::Places;
pub use query::PgTold;
use read::Job;
use receiving::Receiving;
pub use repair::Damage;
use repair::Repair;
use resume::{ReadTarget, Task};
use room::AMPLE;
use scrub::{Scrub, Wanted};
use seastore::{
    IoCompletion, MountReport, ObjectName, Store, StoreConfig, StoreEffect, StoreError, StoreEvent,
    Transaction, TxnOp,
};
use sending::{ChunkId, Sending};
use snaps::Trimming;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;
use sweep::{Page, Sweeping};
use types::node::{ConnId, CoreId, StageProbes, WriteMemory};
use types::time::Now;
use types::{Epoch, FixedMap, HObject, Instant, OsdId, PgId, UTime};
use write::Waiting;

/// A primary tells strays to go when it starts, and some are down then or do not hear it.
const STRAYS_EVERY: Duration = Duration::from_secs(5);

/// What every step of a shard needs, and where it leaves what its core is to do.
struct Turn<'a> {
    now: Now,
    view: &'a View,
    out: &'a mut Vec<Out>,
}

/// What a shard asks of its core.
#[derive(Debug)]
pub enum Out {
    Store(StoreEffect),
    /// An answer to a client; releases what the request held.
    Reply {
        origin: Origin,
        reply: OsdOpReply,
    },
    /// The request is dropped: the client sends it again to whom its map names.
    Dropped {
        origin: Origin,
    },
    /// Close the client's connection, so that it sends again what it waits for.
    Reset {
        core: CoreId,
        conn: ConnId,
    },
    Peer {
        to: OsdId,
        pg: PgId,
        message: Message,
    },
    /// Send `ops` to the primary of `source`; the answer comes by [`Shard::on_fetched`].
    Fetch {
        request: u64,
        source: CopySource,
        ops: Vec<Op>,
    },
    /// A step for the scheduler; it comes back by [`Shard::on_step`].
    Background {
        class: Class,
        bytes: u64,
        step: Step,
    },
    /// For the scheduler: a client's operation is answered.
    Answered {
        received: Instant,
    },
    /// A PG changed its state.
    StateChanged,
    /// The monitor is to note that this OSD is alive in this epoch.
    Alive(Epoch),
    /// The PG is to be served by these OSDs; by those whom the map names if there are none.
    Lend {
        pg: PgId,
        acting: Vec<OsdId>,
    },
    Mounted(MountReport),
    Failed(StoreError),
    Alarm(String),
    /// To a client that watches an object or has notified others of it.
    Watch(Told),
}

/// What follows when a transaction is durable.
#[derive(Debug)]
enum Then {
    Nothing,
    Pg {
        pg: PgId,
        token: pg::Token,
        /// Of a client's write; 0 for another primary's.
        write_id: u64,
        since: Instant,
    },
    Wiped(PgId),
    Swept(Box<Sweeping>),
    Gone,
    Benched,
    ChunkStored {
        chunk: ChunkId,
        since: Epoch,
        last: bool,
    },
}

#[derive(Debug)]
pub struct PgSlot {
    pub pg: Pg,
    meta: ObjectName,
    queues: ObjectQueues<Box<ClientOp>>,
    /// Until the PG serves.
    waiting: VecDeque<Box<ClientOp>>,
    /// Reads that wait for the lease; each holds its object.
    no_lease: VecDeque<Box<ClientOp>>,
    /// Primary: the last report of each replica.
    rooms: BTreeMap<OsdId, SpaceReport>,
    /// Replica: its own last report.
    reported: SpaceReport,
    /// The last chunk that came was refused for lack of space.
    refuses_transfers: bool,
    /// Member: objects of which the old contents are gone and the new ones are not whole.
    replaced: BTreeSet<HObject>,
    /// There was no room for a chunk of a copy; said once per interval.
    copy_refused: bool,
    /// The device did not let us list the PG; said once per interval.
    list_refused: bool,
    /// Objects and bytes: counted once, then carried over every write.
    counted: Option<Usage>,
    counting: Option<Counting>,
    /// The last count, which may be past.
    shown: Usage,
    record: Record,
    /// Removed snapshots of which no clone is left, as far as they were looked for in this interval.
    pub purged: SnapSet,
    /// Nothing is trimmed before.
    trims_from: Instant,
    /// Of the last scrub, while this OSD leads the PG.
    findings: Option<Findings>,
    /// Objects that could not be read when they were to be copied from here in this interval.
    unreadable: BTreeMap<HObject, unreadable::Found>,
    /// Bits of the PG's state while it is scrubbed.
    scrubbing: u64,
    /// Bits of its state while it comes first, until it is clean.
    forced: u64,
    /// Its members get nothing at the moment, because objects of other PGs come first.
    in_line: bool,
    /// After scrubs that could not be done: when one may begin by itself, and how long it has waited for that.
    scrub_pause: (Instant, Duration),
    pub state_since: UTime,
    pub changed: bool,
    /// Objects that other members have got from here, and data of them in bytes.
    copied: (u64, u64),
    pub reads: u64,
    /// Of which the monitor has heard.
    pub reads_told: u64,
    pub read_bytes: u64,
    pub writes: u64,
    pub write_bytes: u64,
}

pub struct Shard {
    pub index: u16,
    /// Of the whole store.
    shards: u16,
    me: OsdId,
    store: Store,
    mounted: bool,
    /// What the mount said, and how many things are still to be loaded.
    loading: Option<(MountReport, usize)>,
    /// PGs that the store has and that are not loaded: no OSD hears of them. With each, what clients
    /// have asked of it.
    unloaded: BTreeMap<PgId, VecDeque<Box<ClientOp>>>,
    /// PGs that count as not loaded, because one that they are merged with is not.
    unmerged: Vec<PgSlot>,
    images: images::Images,
    stored_map: Option<Bytes>,
    /// What the device refused; tried again at each tick.
    later: Vec<Task>,
    pub pgs: BTreeMap<PgId, PgSlot>,
    pub(crate) limits: Limits,
    next_token: u64,
    thens: VecDeque<(u64, Then)>,
    writes: FixedMap<u64, Waiting>,
    next_write_id: u64,
    reads: FixedMap<u64, ReadTarget>,
    jobs: FixedMap<u64, Job>,
    next_job: u64,
    /// By number, in the order in which they began.
    copies: BTreeMap<u64, Copying>,
    next_copy: u64,
    next_copy_request: u64,
    /// When copies whose PG is elsewhere say next that they are still there.
    strays_at: Instant,
    sending: Sending,
    places: Places,
    /// `osd_max_backfills`.
    pub backfills: usize,
    receiving: BTreeMap<(PgId, HObject), Receiving>,
    /// Objects that another member sends because they cannot be read here; each is held.
    repairs: BTreeMap<(PgId, HObject), Repair>,
    scrub: Option<Scrub>,
    /// Of the last question.
    scrub_number: u32,
    /// PGs that are to be scrubbed whenever they were last.
    scrubs_wanted: BTreeMap<PgId, Wanted>,
    pub scrub_policy: Policy,
    mends: Mends,
    suspects: BTreeSet<HObject>,
    lost: lost_pages::LostPages,
    /// As the core's scheduler has them.
    pub(crate) clients_until: Instant,
    pub(crate) measured_until: Instant,
    /// Answers to questions of scrubs whose data are being read.
    looks: FixedMap<u64, Looking>,
    /// Transactions that the store had no room for, in order.
    delayed: VecDeque<(Transaction, u64)>,
    /// Clients' writes that wait for the store to clean; each holds its object.
    no_room: VecDeque<Box<ClientOp>>,
    /// PGs that may have to acknowledge at the end of the turn.
    touched: Vec<PgId>,
    full_waits: FullWaits,
    /// Of the newest map.
    ratios: FullRatios,
    /// The device's fullness state and space, as all primaries have heard them.
    space_reported: (u32, SpaceReport),
    store_fx: Vec<StoreEffect>,
    events: Vec<StoreEvent>,
    pg_fx: Vec<PgEffect>,
    alarms: Vec<String>,
    failed: Option<StoreError>,
    pub lease: Lease,
    /// Where the time of operations goes.
    pub(crate) recorder: Recorder,
    /// The write whose transaction is being made; 0 for none.
    committing: u64,
    bench: Option<Bench>,
    watches: Watches,
    trimming: Option<Trimming>,
}

/// How long each peer's last confirmation holds.
#[derive(Debug, Default)]
pub struct Lease {
    pub until: BTreeMap<OsdId, Instant>,
    /// The process stops: others may serve from now on.
    pub ended: bool,
}

impl Lease {
    fn holds(&self, now: Instant, me: OsdId, pg: &Pg) -> bool {
        let acting = &pg.mapping().acting;
        let confirmed = |osd: OsdId| self.until.get(&osd).is_some_and(|until| now < *until);
        let alone = acting.len() <= 1;
        !self.ended && (alone || acting.iter().all(|m| m.osd == me || confirmed(m.osd)))
    }
}

impl Shard {
    pub fn new(me: OsdId, config: StoreConfig) -> Self {
        let mut recorder = Recorder::default();
        recorder.shard = config.shard;
        Self {
            index: config.shard,
            shards: config.superblock.shards,
            me,
            store: Store::open(config),
            mounted: false,
            loading: None,
            unloaded: BTreeMap::new(),
            unmerged: Vec::new(),
            images: images::Images::default(),
            stored_map: None,
            later: Vec::new(),
            pgs: BTreeMap::new(),
            limits: Limits::default(),
            next_token: 1,
            thens: VecDeque::new(),
            writes: FixedMap::default(),
            next_write_id: 1,
            reads: FixedMap::default(),
            jobs: FixedMap::default(),
            next_job: 1,
            copies: BTreeMap::new(),
            next_copy: 1,
            next_copy_request: 1,
            strays_at: Instant::ZERO,
            sending: Sending::default(),
            places: Places::default(),
            backfills: 1,
            receiving: BTreeMap::new(),
            repairs: BTreeMap::new(),
            scrub: None,
            scrub_number: 0,
            scrubs_wanted: BTreeMap::new(),
            scrub_policy: Policy::default(),
            mends: Mends::default(),
            suspects: BTreeSet::new(),
            lost: Default::default(),
            clients_until: Instant::ZERO,
            measured_until: Instant::ZERO,
            looks: FixedMap::default(),
            delayed: VecDeque::new(),
            no_room: VecDeque::new(),
            touched: Vec::new(),
            full_waits: FullWaits::default(),
            ratios: FullRatios::default(),
            space_reported: (0, AMPLE),
            store_fx: Vec::new(),
            events: Vec::new(),
            pg_fx: Vec::new(),
            alarms: Vec::new(),
            failed: None,
            lease: Lease::default(),
            recorder,
            committing: 0,
            bench: None,
            watches: Watches::default(),
            trimming: None,
        }
    }

    pub fn use_memory(&mut self, memory: Rc<dyn WriteMemory>) {
        self.store.use_memory(memory);
    }

    pub fn use_probes(&mut self, probes: Rc<dyn StageProbes>) {
        self.recorder.probes = Some(probes);
    }

    pub fn mount(&mut self, out: &mut Vec<Out>) {
        self.store.mount(&mut self.store_fx);
        self.flush_store(out);
    }
    /// All that was stored is loaded, as far as it can be read.
    pub fn is_mounted(&self) -> bool {
        self.mounted
    }
    pub fn store(&self) -> &Store {
        &self.store
    }
    pub(crate) fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }
    /// Everything submitted is durable.
    pub fn is_quiet(&self) -> bool {
        self.thens.is_empty() && self.delayed.is_empty()
    }

    fn flush_store(&mut self, out: &mut Vec<Out>) {
        out.extend(self.store_fx.drain(..).map(Out::Store));
        out.extend(self.alarms.drain(..).map(Out::Alarm));
    }

    /// Submits a transaction of the core's own (the stored map).
    pub fn submit_raw(&mut self, txn: Transaction) {
        self.submit(txn, Then::Nothing);
    }

    fn submit(&mut self, txn: Transaction, then: Then) {
        let token = self.next_token;
        self.next_token += 1;
        self.thens.push_back((token, then));
        if !self.delayed.is_empty() {
            self.delayed.push_back((txn, token));
            return;
        }
        self.submit_now(txn, token, false);
    }

    /// True if the store took it, or never will.
    fn submit_now(&mut self, mut txn: Transaction, token: u64, again: bool) -> bool {
        use seastore::SubmitError;
        match self.store.try_submit(&mut txn, token) {
            Ok(()) => true,
            Err(SubmitError::Full) if self.forget_chunk(token) => true,
            Err(SubmitError::Full | SubmitError::Busy | SubmitError::NotMounted) => {
                if again {
                    self.delayed.push_front((txn, token));
                } else {
                    self.delayed.push_back((txn, token));
                }
                false
            }
            // Every copy of the PG lacks an entry of its log from now on, and will not be loaded.
            Err(SubmitError::Invalid { op, what }) => {
                self.alarms.push(format!("the store refuses change {op} of a write: {what}"));
                true
            }
            // No OSD salvages.
            Err(SubmitError::Failed(_) | SubmitError::Salvaged) => true,
        }
    }

    fn retry_delayed(&mut self) {
        while let Some((txn, token)) = self.delayed.pop_front() {
            // The store may have filled up since a chunk was put in line.
            if !self.has_room_for_copy(&txn) && self.forget_chunk(token) {
                continue;
            }
            if !self.submit_now(txn, token, true) {
                return;
            }
        }
    }

    pub fn on_io(&mut self, now: Now, view: Option<&View>, done: IoCompletion, out: &mut Vec<Out>) {
        self.recorder.now = now;
        let mut events = std::mem::take(&mut self.events);
        self.store.on_io(done, &mut events, &mut self.store_fx);
        self.flush_store(out);
        self.on_events(now, view, &mut events, out);
        self.events = events;
    }

    fn on_events(
        &mut self,
        now: Now,
        view: Option<&View>,
        events: &mut Vec<StoreEvent>,
        out: &mut Vec<Out>,
    ) {
        for event in events.drain(..) {
            match event {
                StoreEvent::Mounted(report) => {
                    self.load(now, report, out);
                }
                StoreEvent::Durable { token } => {
                    if let Some(view) = view {
                        self.on_durable(&mut Turn { now, view, out }, token);
                    }
                }
                StoreEvent::ReadDone { token, result } => {
                    if let Some(view) = view {
                        self.on_read(&mut Turn { now, view, out }, token, result);
                    }
                }
                StoreEvent::Fetched { token, result } => {
                    self.on_metadata(now, view, token, result, out)
                }
                StoreEvent::Room => {
                    self.retry_delayed();
                    if let Some(view) = view {
                        self.run_no_room(&mut Turn { now, view, out });
                    }
                }
                StoreEvent::CorruptFound(c) => {
                    self.suspect(&c.object);
                    out.push(Out::Alarm(c.to_string()));
                }
                StoreEvent::Unreadable { object, device_offset, error } => {
                    self.suspect(&object);
                    let text = format!("object {object}: read at {device_offset:#x}: {error}");
                    out.push(Out::Alarm(text));
                }
                StoreEvent::BadCopy(bad) => out.push(Out::Alarm(bad.to_string())),
                // No OSD salvages.
                StoreEvent::Outdated { .. } | StoreEvent::JournalDamaged { .. } => {}
                StoreEvent::DiscardRefused { device_offset, error } => {
                    let text = format!(
                        "the device refused to discard at {device_offset:#x} and is not asked \
                         again: {error}"
                    );
                    out.push(Out::Alarm(text));
                }
                StoreEvent::Refused { token, error } if self.on_refused(token, &error, out) => {}
                // The other members have the transaction or wait for it: this store cannot go on
                // without.
                StoreEvent::Refused { error, .. } => {
                    out.push(Out::Alarm(error.to_string()));
                    let e = StoreError::TransactionRefused;
                    self.failed = Some(e);
                    out.push(Out::Failed(e));
                }
                StoreEvent::Failed(e) => {
                    self.failed = Some(e);
                    out.push(Out::Failed(e));
                }
            }
        }
    }

    fn on_durable(&mut self, turn: &mut Turn<'_>, token: u64) {
        // A token stands for all before it.
        while self.thens.front().is_some_and(|(t, _)| *t <= token) {
            let (token, then) = self.thens.pop_front().expect("there is a first one");
            match then {
                Then::Nothing | Then::Gone => {}
                Then::Pg { pg, token: of, write_id, since } => {
                    self.note_durable(token, write_id, since);
                    self.pg_input(turn, pg, PgInput::Durable(of))
                }
                Then::Wiped(pg) => self.on_wipe_step(turn, pg),
                Then::Swept(sweeping) => self.sweep_on(turn, *sweeping),
                Then::Benched => self.on_block_durable(),
                Then::ChunkStored { chunk, since, last } => {
                    self.on_chunk_stored(turn, chunk, since, last)
                }
            }
        }
    }

    /// Gives an input to one PG and performs its effects, and theirs.
    fn pg_input(&mut self, turn: &mut Turn<'_>, id: PgId, input: PgInput) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let state = (slot.pg.state(), slot.pg.unfound().is_some());
        let mut fx = std::mem::take(&mut self.pg_fx);
        slot.pg.handle(turn.now.mono, turn.view, input, &mut fx);
        if (slot.pg.state(), slot.pg.unfound().is_some()) != state {
            slot.state_since = turn.now.wall;
            slot.changed = true;
            if slot.pg.state() == PgState::ActiveClean {
                slot.forced = 0;
            }
            turn.out.push(Out::StateChanged);
        }
        self.perform(turn, id, &mut fx);
        self.pg_fx = fx;
        self.touched.push(id);
    }

    fn perform(&mut self, turn: &mut Turn<'_>, id: PgId, fx: &mut Vec<PgEffect>) {
        for effect in fx.drain(..) {
            match effect {
                PgEffect::Send { to, body: Body::Activated } => {
                    self.report_space_first(turn, id, to);
                    self.send(turn, id, to, Body::Activated)
                }
                PgEffect::Send { to, mut body } => {
                    self.disown_log(turn.view, id, &mut body);
                    self.send(turn, id, to, body)
                }
                PgEffect::Replicate { to, message } => {
                    turn.out.push(Out::Peer { to, pg: id, message })
                }
                PgEffect::Persist { txn, token } => self.persist(id, txn, token),
                PgEffect::Alive { epoch } => turn.out.push(Out::Alive(epoch)),
                PgEffect::Lend { acting } => turn.out.push(Out::Lend { pg: id, acting }),
                PgEffect::Push { to, object, base } => {
                    self.start_transfer(turn, id, to, object, base)
                }
                PgEffect::List { after } => self.list(turn, id, after, None),
                PgEffect::Wipe => self.wipe_step(turn, id, false),
                PgEffect::Sweep { after, objects, done, as_of } => {
                    self.sweep(turn, id, Page { after, objects, done, as_of })
                }
                PgEffect::Reply { write_id } => self.on_replicated(turn, write_id),
                PgEffect::Active => {
                    turn.out.push(Out::StateChanged);
                    self.run_waiting(turn, id)
                }
                PgEffect::Interval => self.on_interval(id, turn.out),
                PgEffect::Gone => self.on_gone(turn, id),
            }
        }
    }

    fn send(&self, turn: &mut Turn<'_>, pg: PgId, to: OsdId, body: Body) {
        if !turn.view.booted {
            return;
        }
        let epoch = self.pgs.get(&pg).map_or(turn.view.map.epoch, |s| s.pg.epoch());
        turn.out.push(Out::Peer { to, pg, message: PeerMessage { pg, epoch, body }.encode() });
    }

    fn persist(&mut self, id: PgId, txn: PgTxn, token: pg::Token) {
        let meta = match self.pgs.get(&id) {
            Some(slot) => slot.meta.clone(),
            None => Rc::new(meta_object(id)),
        };
        let mut ops = Vec::with_capacity(txn.changes.len() + txn.meta.len());
        if let Some(object) = txn.object {
            let o: ObjectName = Rc::new(object);
            ops.extend(txn.changes.into_iter().map(|change| txn_op(change, o.clone())));
        }
        add_meta_ops(&meta, txn.meta, &mut ops);
        let write_id = std::mem::take(&mut self.committing);
        self.submit(
            ops.into(),
            Then::Pg { pg: id, token, write_id, since: self.recorder.now.mono },
        );
    }

    fn on_gone(&mut self, turn: &mut Turn<'_>, id: PgId) {
        let Some(slot) = self.pgs.remove(&id) else { return };
        let ops = vec![TxnOp::Remove { o: slot.meta }, TxnOp::RemoveCollection { pg: id }];
        self.submit(ops.into(), Then::Gone);
        turn.out.push(Out::StateChanged);
        // A map that came while the copy was wiped may want one here.
        self.create_if_served(turn, id);
    }

    /// A new interval: what clients wait for, they send again.
    fn on_interval(&mut self, id: PgId, out: &mut Vec<Out>) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if !slot.pg.is_primary() {
            self.watches.forget(id);
        }
        let mut origins: Vec<Origin> = Vec::new();
        origins.extend(slot.queues.drain().iter().map(|op| op.origin));
        origins.extend(slot.waiting.drain(..).map(|op| op.origin));
        origins.extend(slot.no_lease.drain(..).map(|op| op.origin));
        slot.rooms.clear();
        slot.reported = AMPLE;
        slot.refuses_transfers = false;
        slot.replaced.clear();
        slot.copy_refused = false;
        slot.list_refused = false;
        slot.findings = None;
        slot.purged = SnapSet::default();
        slot.unreadable.clear();
        for op in std::mem::take(&mut self.no_room) {
            if op.pg == id {
                origins.push(op.origin);
            } else {
                self.no_room.push_back(op);
            }
        }
        let lines = self.full_waits.take(|line| line.first.pg == id);
        origins.extend(lines.into_iter().flat_map(Line::into_ops).map(|op| op.origin));
        slot.forget_count();
        let lost: Vec<u64> =
            self.writes.iter().filter(|(_, w)| w.pg == id).map(|(t, _)| *t).collect();
        for write_id in lost {
            origins.extend(self.writes.remove(&write_id).map(|w| w.op.origin));
        }
        let jobs: Vec<u64> =
            self.jobs.iter().filter(|(_, j)| j.op.pg == id).map(|(t, _)| *t).collect();
        for job in jobs {
            origins.extend(self.jobs.remove(&job).map(|j| j.op.origin));
        }
        origins.extend(self.forget_copies(id));
        self.sending.transfers.retain(|(pg, _, _), _| *pg != id);
        self.sending.later.retain(|((pg, _, _), _)| *pg != id);
        self.receiving.retain(|(pg, _), _| *pg != id);
        let of = |(pg, _): &(PgId, HObject)| *pg == id;
        let repairs = self.repairs.iter().filter(|(key, _)| of(key));
        origins.extend(repairs.map(|(_, repair)| repair.op().origin));
        self.repairs.retain(|key, _| !of(key));
        origins.extend(self.mends.take_ops(id).map(|op| op.origin));
        self.mends.forget(id);
        self.places.forget(id);
        copy_from::drop_all(origins, out);
    }

    /// From another OSD. Its epoch is not newer than ours.
    pub fn on_peer(
        &mut self,
        now: Now,
        view: &View,
        from: OsdId,
        message: PeerMessage,
        out: &mut Vec<Out>,
    ) {
        let turn = &mut Turn { now, view, out };
        self.recorder.now = turn.now;
        let PeerMessage { pg: id, epoch, body } = message;
        if self.note_superseded(turn, id, (from, epoch), &body) {
            return;
        }
        let Some(slot) = self.pgs.get(&id) else {
            // Of a copy that is not loaded, nothing is said.
            if matches!(body, Body::Query) && self.unloaded_holder(view, id).is_none() {
                let body = Body::Info { info: None };
                turn.out.push(Out::Peer {
                    to: from,
                    pg: id,
                    message: PeerMessage { pg: id, epoch: turn.view.map.epoch, body }.encode(),
                });
            }
            return;
        };
        let since = slot.pg.since();
        let current = epoch >= since;
        if let Body::RepAck(RepAck { space, .. }) = body
            && current
        {
            self.on_space_report(id, from, space, turn.out);
        }
        match body {
            Body::Push { object, seq, chunk } if current => {
                self.on_chunk(turn, ChunkId { pg: id, from, object, seq }, chunk)
            }
            Body::PushAck { object, seq, begun } if current => {
                self.on_chunk_ack(turn, ChunkId { pg: id, from, object, seq }, begun)
            }
            Body::Have { object, seq } if current => {
                self.on_had(turn, ChunkId { pg: id, from, object, seq })
            }
            Body::Have { .. } => {}
            Body::List { after } if current => self.list(turn, id, after, Some(from)),
            Body::Look { number, look } if current => {
                self.look(
                    turn,
                    Question { pg: id, since, from, number, look, begun: Seen::default() },
                );
            }
            Body::Seen { number, seen } if current => self.on_seen(turn, id, from, number, seen),
            Body::Mend { number: 0, object } if current && object.name.is_empty() => {
                self.on_damaged_replica(id, turn.out)
            }
            Body::Mend { number: 0, .. } if current => self.on_suspect(id),
            Body::Mend { object, number } if current => {
                self.on_mend(turn, id, (from, number), object)
            }
            Body::Mended { object, number } if current => {
                self.on_mended(turn, id, (from, number), object)
            }
            Body::Scrubbed { record } if current => self.on_scrubbed(id, &record),
            // Of an interval that is over here.
            Body::Look { .. }
            | Body::Seen { .. }
            | Body::Mend { .. }
            | Body::Mended { .. }
            | Body::Scrubbed { .. } => {}
            body => {
                if let Body::RepOp(op) = &body {
                    self.recorder.on_subop(op.data_bytes());
                }
                if current && matches!(body, Body::Prepare { .. } | Body::Activate { .. }) {
                    // The primary may have given up what it was getting from here.
                    self.sending.transfers.retain(|(pg, ..), _| *pg != id);
                }
                let input = PgInput::Message { from, epoch, body };
                self.pg_input(turn, id, input)
            }
        }
    }

    /// The operator gives up the unfound objects of a PG.
    pub fn on_verdict(
        &mut self,
        now: Now,
        view: &View,
        id: PgId,
        verdict: pg::Verdict,
        out: &mut Vec<Out>,
    ) {
        self.pg_input(&mut Turn { now, view, out }, id, PgInput::Verdict(verdict));
    }

    pub fn on_peer_reset(&mut self, now: Now, view: &View, osd: OsdId, out: &mut Vec<Out>) {
        let concerned = |s: &PgSlot| s.pg.is_primary() && s.pg.mapping().names(osd);
        let ids: Vec<PgId> =
            self.pgs.iter().filter(|(_, s)| concerned(s)).map(|(id, _)| *id).collect();
        for id in ids {
            self.pg_input(&mut Turn { now, view, out }, id, PgInput::PeerReset(osd));
        }
        // An acknowledgement may have been lost, and perhaps no write follows that would repeat it.
        for (id, slot) in self.pgs.iter_mut() {
            if slot.pg.mapping().primary == Some(osd) && slot.pg.ack_again() {
                self.touched.push(*id);
            }
        }
    }

    pub fn on_tick(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        let turn = &mut Turn { now, view, out };
        self.recorder.now = turn.now;
        let strays = turn.now.mono >= self.strays_at;
        if strays {
            self.strays_at = turn.now.mono + STRAYS_EVERY;
        }
        self.begin_transfers(turn);
        self.give_places(turn);
        let waits = |pg: &Pg| {
            !pg.is_settled() || pg.is_sweeping() || pg.has_news() || strays && pg.is_stray()
        };
        let busy = |s: &PgSlot| waits(&s.pg);
        let ids: Vec<PgId> = self.pgs.iter().filter(|(_, s)| busy(s)).map(|(id, _)| *id).collect();
        for id in ids {
            self.note_line(id);
            self.pg_input(turn, id, PgInput::Tick);
        }
        if self.mounted {
            self.run_later(turn);
        }
        self.on_lease(turn.now, turn.view, turn.out);
        self.copies_tick(turn.now, turn.out);
        self.repairs_tick(turn);
        self.mends_tick(turn);
        self.suspects_tick(turn);
        self.rebuild_tick(turn);
        self.trims(turn);
        self.on_scrub_time(turn.now, turn.view, turn.out);
        self.full_waits.on_tick(turn.now.mono);
        if self.mounted {
            self.report_space(true, turn.out);
        }
    }

    /// When this shard has to be woken for what it does beside clients.
    pub fn wake_at(&self) -> Instant {
        self.scrub_at().min(self.watches.next_deadline()).min(self.trims_at())
    }

    pub fn on_wake(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        if now.mono >= self.watches.next_deadline() {
            self.end_watches(&mut Turn { now, view, out });
        }
        if now.mono >= self.trims_at() {
            self.trims(&mut Turn { now, view, out });
        }
        self.on_scrub_time(now, view, out);
    }

    pub fn end_of_turn(&mut self, now: Now, view: Option<&View>, out: &mut Vec<Out>) {
        self.recorder.now = now;
        if let Some(view) = view {
            self.run_full_waits(&mut Turn { now, view, out });
            if !self.touched.is_empty() {
                self.report_space(false, out);
            }
            let mut touched = std::mem::take(&mut self.touched);
            touched.sort_unstable();
            touched.dedup();
            for id in touched.drain(..) {
                let Some(slot) = self.pgs.get_mut(&id) else { continue };
                if let Some((to, version)) = slot.pg.take_ack() {
                    self.send_rep_ack(&mut Turn { now, view, out }, id, to, version);
                }
            }
            self.touched = touched;
        }
        if !self.delayed.is_empty() {
            self.retry_delayed();
        }
        if let Some(view) = view {
            self.run_stalled(&mut Turn { now, view, out });
            self.step_rebuild(&mut Turn { now, view, out });
        }
        if let Some(view) = view
            && !self.no_room.is_empty()
            && self.delayed.is_empty()
            && self.store.accepting()
        {
            self.run_no_room(&mut Turn { now, view, out });
        }
        self.go_on_with_bench();
        self.store.end_of_turn(&mut self.store_fx);
        self.flush_store(out);
        let mut events = std::mem::take(&mut self.events);
        self.store.take_events(&mut events);
        while !events.is_empty() {
            self.on_events(now, view, &mut events, out);
            self.store.end_of_turn(&mut self.store_fx);
            self.flush_store(out);
            self.store.take_events(&mut events);
        }
        self.events = events;
        self.recorder.on_submitted(self.store.submitted(), now.mono);
        self.recorder.end_of_turn(now);
    }
}

/// Adds changes of the meta object `meta` to a transaction.
fn add_meta_ops(meta: &ObjectName, changes: Vec<MetaChange>, ops: &mut Vec<TxnOp>) {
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

impl PgSlot {
    fn new(pg: Pg, wall: UTime) -> Self {
        Self {
            meta: Rc::new(meta_object(pg.id())),
            pg,
            queues: ObjectQueues::default(),
            waiting: VecDeque::new(),
            no_lease: VecDeque::new(),
            rooms: BTreeMap::new(),
            reported: AMPLE,
            refuses_transfers: false,
            replaced: BTreeSet::new(),
            copy_refused: false,
            list_refused: false,
            counted: None,
            counting: None,
            shown: Usage::default(),
            record: Record::new(wall),
            findings: None,
            purged: SnapSet::default(),
            trims_from: Instant::ZERO,
            unreadable: BTreeMap::new(),
            scrubbing: 0,
            forced: 0,
            in_line: false,
            scrub_pause: (Instant::ZERO, Duration::ZERO),
            state_since: wall,
            changed: true,
            copied: (0, 0),
            reads: 0,
            reads_told: 0,
            read_bytes: 0,
            writes: 0,
            write_bytes: 0,
        }
    }
}
