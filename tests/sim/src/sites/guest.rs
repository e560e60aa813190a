//! The clients on the hosts. A *writer* appends to logs of its own, one in each PG, and takes
//! snapshots of them. A *reader* reads the logs of all writers, and gives up a read that hangs.
//!
//! A log has one writer with one append in flight. So its history is linearizable if each read
//! finds all records that were acknowledged or read before it began, and none that were not sent.

use crate::chance::Chance;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{ClientNode, Completion, Failure, OpSpec, Request, RequestId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::errno::ENOENT;
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};
use types::{PoolId, SnapContext, SnapId};

/// The longest time between two requests of a guest, in milliseconds.
const REST_MS_MAX: u64 = 800;
const READ_PATIENCE: Duration = Duration::from_secs(2);
/// The snapshots of each log.
const SNAPSHOTS_MAX: usize = 2;

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;
pub type SharedLedger = Rc<RefCell<Ledger>>;

/// What all guests have written and seen.
#[derive(Debug, Default)]
pub struct Ledger {
    pub logs: Vec<Log>,
    pub anomalies: Vec<String>,
    pub answered: u64,
}

/// An object whose records are the numbers from 0 on.
#[derive(Debug, Default)]
pub struct Log {
    name: String,
    sent: u64,
    /// The most records that were acknowledged or read.
    known: u64,
    /// From the oldest to the newest.
    snapshots: Vec<Snapshot>,
}

#[derive(Debug, Clone, Copy)]
struct Snapshot {
    id: SnapId,
    records: u64,
}

/// A log as it is now, or in one of its snapshots.
#[derive(Debug, Clone, Copy)]
pub struct Version {
    log: usize,
    snapshot: Option<Snapshot>,
}

impl Log {
    pub fn named(name: String) -> Self {
        Self { name, ..Self::default() }
    }
}

impl Ledger {
    /// All versions of the logs that are known to exist.
    pub fn versions(&self) -> Vec<Version> {
        let written = (0..self.logs.len()).filter(|log| self.logs[*log].known > 0);
        written.flat_map(|log| self.versions_of(log)).collect()
    }

    fn versions_of(&self, log: usize) -> Vec<Version> {
        let snapshots = self.logs[log].snapshots.iter().copied().map(Some);
        snapshots.chain([None]).map(|snapshot| Version { log, snapshot }).collect()
    }

    /// `known` is that of the log when the read began.
    fn check_read(&mut self, version: Version, known: u64, data: &[u8]) -> Result<(), String> {
        let (log, records) = (&mut self.logs[version.log], data.len() as u64 / 8);
        if !data.iter().copied().eq((0..records).flat_map(u64::to_le_bytes)) {
            let found = data.as_chunks().0.iter().copied().map(u64::from_le_bytes);
            return Err(format!("has the records {:?}", Vec::from_iter(found)));
        }

        let allowed = version.snapshot.map_or(known..=log.sent, |it| it.records..=it.records);
        log.known = log.known.max(records);
        match allowed.contains(&records) {
            true => Ok(()),
            false => Err(format!("has {records} records in {version:?}, and not {allowed:?}")),
        }
    }
}

#[derive(Debug)]
pub enum Role {
    /// Has at most `depth` appends in flight.
    Writer {
        logs: Range<usize>,
        depth: usize,
    },
    Reader,
}

#[derive(Debug)]
enum Pending {
    Connect,
    SnapId,
    Append { log: usize, since: Instant },
    Read { version: Version, known: u64 },
}

pub struct Guest {
    client: ClientNode,
    role: Role,
    pool: PoolId,
    ledger: SharedLedger,
    chance: Chance,
    pending: BTreeMap<RequestId, Pending>,
    snap_ids: Vec<SnapId>,
    /// The number of appends so far, which chooses the next log.
    turn: usize,
    /// The number of requests to make at once, beside the usual ones.
    burst: usize,
    next_at: Instant,
    is_stopped: bool,
    /// From the submission of each append to its reply.
    waits: Vec<Range<Instant>>,
    /// The versions that it has to read. Once it is stopped, it repeats a read until that succeeds.
    unread: Vec<Version>,
}

impl Guest {
    pub fn new(
        client: ClientNode,
        role: Role,
        pool: PoolId,
        ledger: SharedLedger,
        chance: Chance,
    ) -> Self {
        Self {
            client,
            role,
            pool,
            ledger,
            chance,
            pending: BTreeMap::new(),
            snap_ids: Vec::new(),
            turn: 0,
            burst: 0,
            next_at: Instant::NEVER,
            is_stopped: false,
            waits: Vec::new(),
            unread: Vec::new(),
        }
    }

    /// Makes a writer append to all its logs in its next turn, as far as its depth allows.
    pub fn hurry(&mut self) {
        if let Role::Writer { depth, .. } = self.role {
            self.burst = depth;
        }
    }

    /// It begins no more requests of its own.
    pub fn stop(&mut self) {
        (self.is_stopped, self.next_at) = (true, Instant::NEVER);
    }

    pub fn read_all(&mut self, versions: Vec<Version>) {
        self.unread = versions;
    }

    pub fn is_idle(&self) -> bool {
        self.pending.is_empty() && self.unread.is_empty()
    }

    pub fn is_connected(&self) -> bool {
        self.is_stopped || self.next_at != Instant::NEVER
    }

    /// Whether all appends that began before `time` have their reply.
    pub fn has_written_until(&self, time: Instant) -> bool {
        self.appends().all(|(_, since)| since >= time)
    }

    /// The longest time within `span` for which one append has waited, or still waits.
    pub fn longest_wait(&self, span: Range<Instant>) -> Duration {
        let unanswered = self.appends().map(|(_, since)| since..span.end);
        let waits = self.waits.iter().cloned().chain(unanswered);
        waits.map(|wait| wait.end.since(wait.start.max(span.start))).max().unwrap_or_default()
    }

    /// The log of each append in flight, and when that was submitted.
    fn appends(&self) -> impl Iterator<Item = (usize, Instant)> {
        self.pending.values().filter_map(|pending| match pending {
            Pending::Append { log, since } => Some((*log, *since)),
            _ => None,
        })
    }

    fn submit(&mut self, now: Now, request: Request, pending: Pending, fx: &mut Fx) {
        self.pending.insert(self.client.submit(now, request, fx), pending);
    }

    fn begin(&mut self, now: Now, fx: &mut Fx) {
        match self.role {
            Role::Writer { ref logs, depth } => {
                let log = logs.start + self.turn % logs.len();
                if self.appends().count() < depth {
                    self.turn += 1;
                    self.append(now, log, fx);
                }
            }
            Role::Reader => {
                let ledger = self.ledger.borrow();
                let log = self.chance.within(0..ledger.logs.len() as u64) as usize;
                let version = *self.chance.pick(&ledger.versions_of(log));
                drop(ledger);
                self.read(now, version, fx);
            }
        }
    }

    fn append(&mut self, now: Now, index: usize, fx: &mut Fx) {
        if self.appends().any(|(busy, _)| busy == index) {
            return;
        }
        let mut ledger = self.ledger.borrow_mut();
        let log = &mut ledger.logs[index];
        if let Some(&id) = self.snap_ids.get(log.snapshots.len())
            && self.chance.once_in(8)
        {
            log.snapshots.push(Snapshot { id, records: log.sent });
        }

        let record = Op::append(Bytes::copy_from_slice(&log.sent.to_le_bytes()));
        let snaps = Vec::from_iter(log.snapshots.iter().rev().map(|snapshot| snapshot.id.0));
        let snapc = SnapContext { seq: snaps.first().copied().unwrap_or(0), snaps };
        let spec = OpSpec { snapc, ..OpSpec::new(self.pool, "", &log.name, vec![record]) };
        log.sent += 1;
        drop(ledger);
        self.submit(now, Request::Op(spec), Pending::Append { log: index, since: now.mono }, fx);
    }

    fn read(&mut self, now: Now, version: Version, fx: &mut Fx) {
        let ledger = self.ledger.borrow();
        let Log { ref name, known, .. } = ledger.logs[version.log];
        let snap = version.snapshot.map_or(SnapId::HEAD, |snapshot| snapshot.id);
        let timeout = Some(READ_PATIENCE);
        let spec =
            OpSpec { snap, timeout, ..OpSpec::new(self.pool, "", name, vec![Op::read(0, 0)]) };
        drop(ledger);
        self.submit(now, Request::Op(spec), Pending::Read { version, known }, fx);
    }

    fn on_completion(&mut self, now: Now, pending: Pending, completion: Completion, fx: &mut Fx) {
        let ledger = self.ledger.clone();
        let ledger = &mut *ledger.borrow_mut();
        ledger.answered += u64::from(matches!(completion, Completion::Op(_)));
        match (pending, completion) {
            (Pending::Connect, Completion::Connected { global_id: 1.., .. }) => {
                self.next_at = if self.is_stopped { Instant::NEVER } else { now.mono };
                self.ask_for_snap_id(now, fx);
            }
            (Pending::SnapId, Completion::SnapId(id)) => {
                self.snap_ids.push(id);
                self.ask_for_snap_id(now, fx);
            }
            (Pending::Append { log, since }, Completion::Op(reply)) if reply.result == 0 => {
                ledger.logs[log].known = ledger.logs[log].sent;
                self.waits.push(since..now.mono);
            }
            (Pending::Read { version, known }, Completion::Op(reply))
                if [0, ENOENT].contains(&reply.result) =>
            {
                let data =
                    if reply.result == 0 { reply.output(0).to_bytes() } else { Bytes::new() };
                if let Err(text) = ledger.check_read(version, known, &data) {
                    let name = &ledger.logs[version.log].name;
                    ledger.anomalies.push(format!("at {:?}, {name} {text}", now.mono));
                }
            }
            (Pending::Read { version, .. }, Completion::Failed(Failure::TimedOut)) => {
                self.unread.extend(self.is_stopped.then_some(version));
            }
            (Pending::SnapId, Completion::Failed(Failure::TimedOut)) => {}
            (pending, other) => ledger.anomalies.push(format!("{pending:?} ends with {other:?}")),
        }
    }

    fn ask_for_snap_id(&mut self, now: Now, fx: &mut Fx) {
        if matches!(self.role, Role::Writer { .. }) && self.snap_ids.len() < SNAPSHOTS_MAX {
            self.submit(now, Request::CreateSnapId { pool: self.pool }, Pending::SnapId, fx);
        }
    }
}

impl Node for Guest {
    type Hop = <ClientNode as Node>::Hop;

    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        let is_start = matches!(input, Input::Start);
        self.client.handle(now, input, fx);
        if is_start {
            self.submit(now, Request::Connect, Pending::Connect, fx);
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        for (id, completion) in Vec::from_iter(self.client.take_completions()) {
            let pending = self.pending.remove(&id).expect("each request is listed");
            self.on_completion(now, pending, completion, fx);
        }

        if now.mono >= self.next_at {
            self.next_at = now.mono + Duration::from_millis(self.chance.within(1..REST_MS_MAX));
            self.burst += 1;
        }
        if self.is_connected() {
            (0..std::mem::take(&mut self.burst)).for_each(|_| self.begin(now, fx));
            while let Some(version) = self.unread.pop() {
                self.read(now, version, fx);
            }
        }
        self.client.end_of_turn(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_at)
    }
}
