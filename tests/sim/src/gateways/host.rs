//! A host with a path to each gateway, which behaves as Linux's multipath driver does.
//!
//! When an association fails, or a command has a retryable status, the command is at once sent on another path. The host does not
//! wait for the first gateway in any way.

use super::history::{Change, Ending, SharedHistory, block_of, tags_of};
use super::{BLOCK_BYTES, BLOCKS, SUBSYSTEM, address};
use crate::chance::Chance;
use crate::linear::Action;
use bytes::Bytes;
use nvmeof::initiator::{Event, Initiator, Options};
use nvmeof::spec::{Command, Fields, Fuse, Identity, Status, nvm};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::Instant;
use types::node::{ConnId, Effect, Input, LogLevel, Node};
use types::time::Now;

/// Linux's defaults.
pub const KEEP_ALIVE: Duration = Duration::from_secs(5);
const IO_TIMEOUT: Duration = Duration::from_secs(30);
const ADMIN_LINGER: Duration = Duration::from_secs(1);
const IO_QUEUE: u16 = 1;

#[derive(Debug, Clone)]
pub enum Task {
    Read(Range<u64>),
    Write(Range<u64>),
    Zero(Range<u64>),
    /// Replaces what this host has last seen in a block.
    CompareAndWrite(u64),
    Register,
    /// Acquires a reservation of this type.
    Acquire(u8),
    /// Removes the other host's registration.
    Preempt(u8),
    /// Checks that only host 0 is left, and holds the reservation.
    Report,
}

/// What the scenario asks of a host.
#[derive(Debug, Default)]
pub struct Orders {
    pub tasks: VecDeque<Task>,
    /// The paths whose controllers are to be reset.
    pub resets: Vec<usize>,
    /// The tasks that have begun and not ended.
    running: usize,
}

impl Orders {
    pub fn is_done(&self) -> bool {
        self.tasks.is_empty() && self.running == 0
    }
}

/// A task that has begun. It keeps its data through all attempts.
struct Job {
    task: Task,
    tag: u64,
    expected: u64,
    /// When each attempt began.
    attempts: Vec<Instant>,
}

#[derive(Default)]
struct Path {
    initiator: Option<Initiator>,
    admin_conn: Option<ConnId>,
    is_ready: bool,
    connects_at: Instant,
    /// By command ID. A fused pair is listed under its first command, whose status is that of both.
    in_flight: BTreeMap<u16, Job>,
}

pub struct Host {
    index: u8,
    chance: Chance,
    orders: Rc<RefCell<Orders>>,
    history: SharedHistory,
    paths: [Path; 2],
    is_round_robin: bool,
    depth: usize,
    current: usize,
    /// The jobs that wait for a path.
    waiting: VecDeque<Job>,
    /// The admin queues of failed associations, and when each is closed.
    closing: Vec<(Instant, ConnId)>,
    seen: BTreeMap<u64, u64>,
    next_conn: u64,
    next_tag: u64,
}

type Effects = Vec<Effect<()>>;

impl Host {
    pub fn new(
        index: u8,
        mut chance: Chance,
        orders: Rc<RefCell<Orders>>,
        history: SharedHistory,
    ) -> Self {
        Self {
            index,
            is_round_robin: !chance.once_in(3),
            depth: chance.within(1..5) as usize,
            current: chance.within(0..2) as usize,
            chance,
            orders,
            history,
            paths: Default::default(),
            waiting: VecDeque::new(),
            closing: Vec::new(),
            seen: BTreeMap::new(),
            next_conn: 1,
            next_tag: 1000 * (1 + u64::from(index)),
        }
    }

    fn connect(&mut self, now: Instant, path: usize, effects: &mut Effects) {
        let host = format!("nqn.2016-06.io.example:host{}", self.index);
        let options = Options {
            address: address(path),
            identity: Identity { subsystem: SUBSYSTEM.into(), host, host_id: [1 + self.index; 16] },
            secrets: Default::default(),
            digests: Default::default(),
            io_queues: 1,
            entries: 32,
            keep_alive: KEEP_ALIVE,
        };
        let (conn, seed) = (ConnId(self.next_conn), self.chance.seed());
        self.paths[path].initiator = Some(Initiator::new(now, options, conn, seed, effects));
        self.paths[path].admin_conn = Some(conn);
        self.next_conn += 2;
    }

    /// Gives an association up, with all its commands.
    fn fail(&mut self, now: Instant, path: usize, effects: &mut Effects) {
        let old = std::mem::take(&mut self.paths[path]);
        let mut closes = Vec::new();
        old.initiator.into_iter().for_each(|mut initiator| initiator.close(&mut closes));
        for close in closes {
            match close {
                // Linux retries the commands of the I/O queues before it shuts the admin queue down.
                Effect::Close { conn } if Some(conn) == old.admin_conn => {
                    self.closing.push((now + ADMIN_LINGER, conn))
                }
                other => effects.push(other),
            }
        }
        self.waiting.extend(old.in_flight.into_values());
        self.paths[path].connects_at = now + Duration::from_millis(self.chance.within(10..1500));
    }

    fn begin(&mut self, mut task: Task) -> Job {
        let mut expected = 0;
        if let Task::CompareAndWrite(block) = task {
            expected = self.seen.get(&block).copied().unwrap_or(0);
            if expected == 0 {
                task = Task::Write(block..block + 1);
            }
        }
        self.next_tag += 1;
        Job { task, tag: self.next_tag, expected, attempts: Vec::new() }
    }

    /// Sends the waiting jobs, if there is a path.
    fn dispatch(&mut self, now: Instant) {
        while !self.waiting.is_empty() {
            let first = self.current + usize::from(self.is_round_robin);
            let Some(index) =
                [first % 2, (first + 1) % 2].into_iter().find(|at| self.paths[*at].is_ready)
            else {
                return;
            };
            let (path, mut job) =
                (&mut self.paths[index], self.waiting.pop_front().expect("one waits"));
            let id = job.submit(path.initiator.as_mut().expect("the path is ready"), self.index);
            job.attempts.push(now);
            path.in_flight.insert(id, job);
            self.current = index;
        }
    }

    fn on_completed(
        &mut self,
        now: Instant,
        job: Job,
        status: Status,
        data: &[u8],
    ) -> Result<(), String> {
        let mut history = self.history.borrow_mut();
        let is_conflict = status == Status::RESERVATION_CONFLICT;
        let (blocks, action) = match (&job.task, status) {
            // An earlier attempt may have removed the key already.
            (Task::Preempt(_), _)
                if status.is_success() || is_conflict && job.attempts.len() > 1 =>
            {
                history.preemption = Some(job.attempts[0]..now);
                // One of these takes each path, so at least one precedes a write that is still delayed.
                (0..2)
                    .for_each(|_| self.orders.borrow_mut().tasks.push_front(Task::Read(0..BLOCKS)));
                return Ok(());
            }
            (Task::Register | Task::Acquire(_), Status::SUCCESS) => return Ok(()),
            (Task::Report, Status::SUCCESS)
                if (data.u16_at(5), data[66], data[80]) == (1, 1, 1) =>
            {
                return Ok(());
            }
            (Task::Read(blocks), Status::SUCCESS) => {
                let (called, tags) = (*job.attempts.last().expect("it was sent"), tags_of(data)?);
                self.seen.extend(blocks.clone().zip(tags.iter().copied()));
                history.add_read(self.index, called..now, blocks.start, &tags);
                return Ok(());
            }
            (Task::Read(_), Status::RESERVATION_CONFLICT) => {
                history.conflicts.push((self.index, now));
                return Ok(());
            }
            (Task::Write(blocks), _) => (blocks.clone(), Action::Write(job.tag)),
            (Task::Zero(blocks), _) => (blocks.clone(), Action::Remove),
            (Task::CompareAndWrite(block), _) => {
                (*block..block + 1, Action::Swap { expected: job.expected, tag: job.tag })
            }
            (task, _) => return Err(format!("{task:?} has ended with {status:?}")),
        };
        let ending = match (status, &job.task) {
            (Status::SUCCESS, _) => Ending::Done,
            (Status::COMPARE_FAILURE, Task::CompareAndWrite(_)) => Ending::Differs(job.expected),
            (Status::RESERVATION_CONFLICT, _) => Ending::Conflict,
            (_, task) => return Err(format!("{task:?} has ended with {status:?}")),
        };
        if let (Ending::Done, Action::Write(tag) | Action::Swap { tag, .. }) = (ending, action) {
            self.seen.extend(blocks.clone().map(|block| (block, tag)));
        }
        history.add_change(Change { host: self.index, blocks, action, ending }, &job.attempts, now);
        Ok(())
    }

    fn on_events(&mut self, now: Instant, path: usize, effects: &mut Effects) {
        while let Some(event) = self.paths[path].initiator.as_mut().and_then(Initiator::next_event)
        {
            let text = match event {
                Event::Ready(_) => {
                    self.paths[path].is_ready = true;
                    continue;
                }
                Event::Failed(error) => {
                    self.fail(now, path, effects);
                    format!("path {path} has failed: {error}")
                }
                Event::Completed { completion, data, .. } => {
                    let Some(job) = self.paths[path].in_flight.remove(&completion.id) else {
                        continue;
                    };
                    let (status, Job { task, tag, .. }) = (completion.status, &job);
                    let text = format!("path {path}: {task:?} of tag {tag} has status {status:?}");
                    if !status.is_success() && status.may_retry() {
                        self.current += usize::from(!self.is_round_robin);
                        self.waiting.push_back(job);
                    } else {
                        let anomaly = self.on_completed(now, job, status, &data).err();
                        self.history.borrow_mut().anomalies.extend(anomaly);
                        self.orders.borrow_mut().running -= 1;
                    }
                    text
                }
            };
            effects.push(Effect::Log { level: LogLevel::Info, text });
        }
    }
}

impl Job {
    /// Returns the ID of the command whose status counts.
    fn submit(&self, initiator: &mut Initiator, host: u8) -> u16 {
        let on = |opcode, blocks: &Range<u64>| {
            Command::blocks(opcode, 1, blocks.start, (blocks.end - blocks.start) as u32)
        };
        let len = |blocks: &Range<u64>| (blocks.end - blocks.start) as usize * BLOCK_BYTES;
        let keys = |first: u8, second: u8| {
            [first, second].map(|key| u64::from(key).to_le_bytes()).concat()
        };
        let reservation = |opcode, kind: u8, action: u32| {
            Command::new(opcode, 1).with_dword(10, u32::from(kind) << 8 | action)
        };
        let (own, other) = (1 + host, 2 - host);
        let (command, data): (Command, Vec<u8>) = match &self.task {
            Task::Read(blocks) => (on(nvm::READ, blocks).with_data(len(blocks), false), Vec::new()),
            Task::Write(blocks) => {
                (on(nvm::WRITE, blocks), block_of(self.tag).repeat(len(blocks) / BLOCK_BYTES))
            }
            Task::Zero(blocks) => (on(nvm::WRITE_ZEROES, blocks), Vec::new()),
            Task::CompareAndWrite(block) => {
                let mut half = |opcode, fuse, tag| {
                    let command = on(opcode, &(*block..block + 1)).with_fuse(fuse);
                    initiator.submit(IO_QUEUE, command, block_of(tag).into())
                };
                let first = half(nvm::COMPARE, Fuse::First, self.expected);
                half(nvm::WRITE, Fuse::Second, self.tag);
                return first;
            }
            Task::Register => (reservation(nvm::RESERVATION_REGISTER, 0, 0), keys(0, own)),
            Task::Acquire(kind) => (reservation(nvm::RESERVATION_ACQUIRE, *kind, 0), keys(own, 0)),
            Task::Preempt(kind) => {
                (reservation(nvm::RESERVATION_ACQUIRE, *kind, 2), keys(own, other))
            }
            Task::Report => {
                let command = Command::new(nvm::RESERVATION_REPORT, 1).with_dword(10, 63);
                (command.with_dword(11, 1).with_data(256, false), Vec::new())
            }
        };
        initiator.submit(IO_QUEUE, command, Bytes::from(data))
    }
}

impl Path {
    fn times_out_at(&self) -> Instant {
        let sent = self.in_flight.values().filter_map(|job| job.attempts.last());
        sent.min().map_or(Instant::NEVER, |sent| *sent + IO_TIMEOUT)
    }
}

impl Node for Host {
    type Hop = ();

    fn handle(&mut self, now: Now, input: Input<()>, effects: &mut Effects) {
        let mut initiators = self.paths.iter_mut().filter_map(|path| path.initiator.as_mut());
        match input {
            Input::Tick => initiators.for_each(|it| it.handle(now.mono, Input::Tick, effects)),
            Input::Connected { conn, .. }
            | Input::Received { conn, .. }
            | Input::Closed { conn, .. } => {
                if let Some(initiator) = initiators.find(|initiator| initiator.owns(conn)) {
                    initiator.handle(now.mono, input, effects);
                }
            }
            _ => {}
        }
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Effects) {
        let (now, resets) = (now.mono, std::mem::take(&mut self.orders.borrow_mut().resets));
        let due = self.closing.extract_if(.., |(at, _)| *at <= now);
        effects.extend(due.map(|(_, conn)| Effect::Close { conn }));
        for path in 0..2 {
            self.on_events(now, path, effects);
            if resets.contains(&path) || self.paths[path].times_out_at() <= now {
                self.fail(now, path, effects);
            }
            if self.paths[path].initiator.is_none() && self.paths[path].connects_at <= now {
                self.connect(now, path, effects);
            }
        }
        let orders = self.orders.clone();
        let orders = &mut *orders.borrow_mut();
        while orders.running < self.depth
            && let Some(task) = orders.tasks.pop_front()
        {
            orders.running += 1;
            let job = self.begin(task);
            self.waiting.push_back(job);
        }
        self.dispatch(now);
        let initiators = self.paths.iter_mut().filter_map(|path| path.initiator.as_mut());
        initiators.for_each(|initiator| initiator.flush(effects));
    }

    fn next_deadline(&self) -> Instant {
        let of = |path: &Path| match &path.initiator {
            Some(initiator) => initiator.next_deadline().min(path.times_out_at()),
            None => path.connects_at,
        };
        let closes = self.closing.iter().map(|(at, _)| *at);
        self.paths.iter().map(of).chain(closes).fold(Instant::NEVER, Instant::min)
    }
}
