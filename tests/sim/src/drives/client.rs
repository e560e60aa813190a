//! The client of a world with failing drives. It changes an object only while nothing else is in
//! flight for it, so it knows what every read must return.

use super::contents::{self, Change, Contents, SECTOR};
use super::ledger::BLOCKS_MAX;
use crate::chance::Chance;
use crate::cluster::{Cluster, POOL};
use crate::plan::Drives;
use bytes::Bytes;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{ClientNode, Completion, OpReply, OpSpec, Request, RequestId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::PoolId;
use types::errno::{EIO, ENOENT};
use types::node::{BLOCK_SIZE, Effect, Input, Node};
use types::time::{Instant, Now};

const EVERYTHING: Range<usize> = 0..BLOCKS_MAX * BLOCK_SIZE;
/// The most requests in flight, without those that have waited for [`SLOW`].
const DEPTH: usize = 8;
const SLOW: Duration = Duration::from_secs(1);
/// One object in this many gets most small writes, so that the journal leaves other pages alone.
const HOT_ONE_IN: usize = 8;
/// Under a mixed load, one read in this many comes with other requests for its object.
const CROWDED_ONE_IN: u64 = 4;

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

/// What the client does besides its [`Task`]s.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    None,
    /// Reads and writes of all kinds, with pauses.
    Mixed,
    /// Small writes to all objects, with pauses.
    SmallWrites,
    /// Large writes without pauses.
    Overwrites,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    Read,
    /// Removes the object and writes it again, as from a backup.
    Restore,
    Replace,
}

/// A reply that the ledger has to see.
#[derive(Debug)]
pub enum Event {
    Written { object: usize, bytes: Range<usize> },
    ReadFailed { object: usize, bytes: Range<usize> },
    WriteFailed { object: usize, bytes: Range<usize> },
}

#[derive(Debug)]
pub struct Object {
    /// Its largest size.
    capacity: usize,
    /// What it may hold. There are several after a write that has failed, because an earlier attempt may have run.
    possible: Vec<Option<Contents>>,
    has_had_holes: bool,
    /// The operator has given up its writes, so it may be absent or outdated until it is restored.
    pub is_given_up: bool,
    /// The last read of all of it has failed.
    pub is_unreadable: bool,
    /// The number of its requests that have no reply yet.
    in_flight: usize,
    pub task: Option<Task>,
}

impl Object {
    pub fn is_busy(&self) -> bool {
        self.in_flight > 0
    }

    fn may_end_before(&self, offset: usize) -> bool {
        let len = |contents: &Option<Contents>| contents.as_ref().map_or(0, |all| all.data.len());
        self.possible.iter().any(|contents| len(contents) < offset)
    }
}

/// What the client shares with its scenario.
#[derive(Debug)]
pub struct Model {
    pub objects: Vec<Object>,
    pub load: Load,
    pub events: Vec<Event>,
    /// Replies that no fault allows.
    pub anomalies: Vec<String>,
    pub answered: u64,
}

pub type SharedModel = Rc<RefCell<Model>>;

pub fn name(object: usize) -> String {
    format!("object{object:04}")
}

impl Model {
    fn new(data_bytes: u64, chance: &mut Chance) -> Self {
        let mut objects = Vec::new();
        let mut total = 0;
        while total < data_bytes as usize {
            let capacity = BLOCK_SIZE * *chance.pick(&[2, 3, 4, 16, 16, BLOCKS_MAX]);
            total += capacity;
            objects.push(Object {
                capacity,
                possible: vec![None],
                has_had_holes: false,
                is_given_up: false,
                is_unreadable: false,
                in_flight: 0,
                task: Some(Task::Replace),
            });
        }
        Self { objects, load: Load::None, events: Vec::new(), anomalies: Vec::new(), answered: 0 }
    }

    /// The objects with a task or a request in flight.
    pub fn waiting(&self) -> Vec<usize> {
        let waits = |object: &Object| object.is_busy() || object.task.is_some();
        (0..self.objects.len()).filter(|index| waits(&self.objects[*index])).collect()
    }

    fn on_read(&mut self, index: usize, bytes: Range<usize>, reply: &OpReply) -> Checked {
        let object = &mut self.objects[index];
        if bytes == EVERYTHING {
            object.is_unreadable = reply.result == EIO;
        }
        let found = match reply.result {
            0.. => Some(Contents::from_reply(reply)),
            ENOENT => None,
            EIO => {
                self.events.push(Event::ReadFailed { object: index, bytes });
                return Ok(());
            }
            result => return Err(format!("a read fails with {result}")),
        };

        if object.is_given_up {
            let data = found.map(|found| found.data).unwrap_or_default();
            return match contents::is_of_some_write(index, bytes.start, &data, object.has_had_holes)
            {
                true => Ok(()),
                false => Err("a read returns data that were never written".into()),
            };
        }

        let part = |contents: &Option<Contents>| contents.as_ref().map(|all| all.part(&bytes));
        if object.possible.iter().any(|contents| part(contents) == found) {
            object.possible.retain(|contents| part(contents) == found);
            return Ok(());
        }
        let wrong = match (found, part(&object.possible[0])) {
            (Some(found), Some(right)) => found.difference(&right),
            (Some(_), None) => "a removed object".into(),
            (None, _) => "ENOENT".into(),
        };
        Err(format!("a read of {bytes:?} returns {wrong}"))
    }

    fn on_write(&mut self, index: usize, change: &Change, stamp: u64, result: i32) -> Checked {
        let object = &mut self.objects[index];
        let bytes = change.range();
        object.has_had_holes |= matches!(change, Change::Zero(_))
            || object.may_end_before(bytes.start)
            || object.is_given_up && bytes.start > 0;
        self.events.push(Event::Written { object: index, bytes: bytes.clone() });

        let apply = |before: &Option<Contents>| change.apply(stamp, before.as_ref());
        let mut after = Vec::from_iter(object.possible.iter().map(apply));
        after.dedup();
        let may_be_absent = object.is_given_up || object.possible.contains(&None);
        match (result, change) {
            (0, _) => object.possible = after,
            (ENOENT, Change::Remove) if may_be_absent => object.possible = after,
            (EIO, _) => {
                object.possible.extend(after);
                self.events.push(Event::WriteFailed { object: index, bytes });
            }
            _ => return Err(format!("a write fails with {result}")),
        }
        Ok(())
    }

    fn on_plain_read(&mut self, index: usize, bytes: Range<usize>, reply: &OpReply) -> Checked {
        let found = match reply.result {
            0.. => Some(reply.output(0).to_bytes()),
            ENOENT => None,
            EIO => {
                self.events.push(Event::ReadFailed { object: index, bytes });
                return Ok(());
            }
            result => return Err(format!("a plain read fails with {result}")),
        };

        let object = &self.objects[index];
        let data = |contents: &Option<Contents>| contents.as_ref().map(|all| all.part(&bytes).data);
        match object.is_given_up || object.possible.iter().any(|contents| data(contents) == found) {
            true => Ok(()),
            false => Err(format!("a plain read of {bytes:?} returns other data")),
        }
    }

    fn on_touch(&mut self, object: usize, result: i32) -> Checked {
        self.events.push(Event::Written { object, bytes: 0..0 });
        match result {
            0 | ENOENT => {}
            EIO => self.events.push(Event::WriteFailed { object, bytes: 0..0 }),
            _ => return Err(format!("a write of an xattr fails with {result}")),
        }
        Ok(())
    }
}

type Checked = Result<(), String>;

#[derive(Debug)]
enum Action {
    Read(Range<usize>),
    /// Reads only data, which an OSD does beside the writes in flight.
    PlainRead(Range<usize>),
    Write(Change),
    /// Sets an xattr that no read asks for, if the object exists.
    Touch,
}

#[derive(Debug)]
struct InFlight {
    object: usize,
    action: Action,
    stamp: u64,
    began: Instant,
}

pub struct Client {
    client: ClientNode,
    chance: Chance,
    model: SharedModel,
    write_percent: u64,
    seals_blocks: bool,
    in_flight: BTreeMap<RequestId, InFlight>,
    /// The number of the newest request.
    stamp: u64,
    next_step: Instant,
}

impl Client {
    /// Starts a client whose first tasks are to write all objects.
    pub fn start(cluster: &mut Cluster, drives: &Drives) -> SharedModel {
        let mut chance = Chance::new(cluster.world.chance.word());
        let model = Rc::new(RefCell::new(Model::new(drives.data_bytes, &mut chance)));
        let client = Self {
            client: cluster.new_client("client", chance.seed()),
            chance,
            model: model.clone(),
            write_percent: drives.write_percent,
            seals_blocks: drives.seals_blocks,
            in_flight: BTreeMap::new(),
            stamp: 0,
            next_step: Instant::ZERO,
        };
        cluster.add_client_node("client", client);
        model
    }

    fn data(&self, object: usize, range: Range<usize>) -> Bytes {
        let mut data = contents::data(object, range.clone(), self.stamp);
        if self.seals_blocks {
            contents::seal(&mut data, range.start);
        }
        data.into()
    }

    fn replacement(&self, object: usize, capacity: usize) -> Action {
        Action::Write(Change::Replace(self.data(object, 0..capacity)))
    }

    fn range(&mut self, capacity: usize) -> Range<usize> {
        let unit = *self.chance.pick(&[SECTOR, BLOCK_SIZE, BLOCK_SIZE]);
        let start = self.chance.within(0..(capacity / unit) as u64) as usize * unit;
        start..capacity.min(start + unit * *self.chance.pick(&[1, 1, 2, 5]))
    }

    fn next_task(&self, model: &mut Model) -> Option<(usize, Action)> {
        let mut objects = model.objects.iter_mut().enumerate();
        let (index, object) = objects.find(|(_, o)| o.task.is_some() && !o.is_busy())?;
        let action = match object.task.take()? {
            Task::Read => Action::Read(EVERYTHING),
            Task::Replace => self.replacement(index, object.capacity),
            Task::Restore => {
                object.task = Some(Task::Replace);
                Action::Write(Change::Remove)
            }
        };
        Some((index, action))
    }

    fn next_of_load(&mut self, model: &Model) -> Option<(usize, Action)> {
        let is_write = self.chance.within(0..100) < self.write_percent;
        let is_hot = model.load == Load::Mixed && is_write && !self.chance.once_in(16);
        let count = model.objects.len() / if is_hot { HOT_ONE_IN } else { 1 };
        let mut index = self.chance.within(0..count as u64) as usize;
        if model.load == Load::Overwrites {
            // Large writes take the least CPU time. The other objects keep their defects for the cleaner to meet.
            let is_large = |index: &usize| model.objects[*index].capacity == EVERYTHING.end;
            index = (index..count).chain(0..index).find(is_large)?;
        }
        let object = Some(&model.objects[index]).filter(|object| !object.is_busy())?;
        let range = self.range(object.capacity);

        let action = match (model.load, self.chance.within(0..16)) {
            (Load::None, _) => return None,
            (Load::Overwrites, _) => self.replacement(index, object.capacity),
            (Load::Mixed, 0..4) if !is_write => Action::Read(EVERYTHING),
            (Load::Mixed, _) if !is_write || object.possible.len() > 2 => Action::Read(range),
            (Load::Mixed, 0) => Action::Write(Change::Remove),
            (Load::Mixed, 1) if !object.may_end_before(range.end + 1) => {
                Action::Write(Change::Zero(range))
            }
            (Load::Mixed, 2..4) => self.replacement(index, object.capacity),
            (Load::Mixed | Load::SmallWrites, _) => {
                Action::Write(Change::Write { offset: range.start, data: self.data(index, range) })
            }
        };
        Some((index, action))
    }

    fn begin_requests(&mut self, now: Now, pool: PoolId, fx: &mut Fx) {
        let model = self.model.clone();
        let model = &mut *model.borrow_mut();
        let has_load = model.load == Load::Overwrites || now.mono >= self.next_step;
        let recent = self.in_flight.values().filter(|request| now.mono < request.began + SLOW);

        for _ in recent.count()..DEPTH {
            self.stamp += 1;
            let next = self.next_task(model);
            let next = next.or_else(|| has_load.then(|| self.next_of_load(model))?);
            let Some((object, action)) = next else { break };

            let is_crowded = model.load == Load::Mixed && self.stamp.is_multiple_of(CROWDED_ONE_IN);
            let actions = match &action {
                Action::Read(range) if is_crowded => {
                    let plain = || Action::PlainRead(range.clone());
                    let before = [Action::Touch, plain(), plain()];
                    before.into_iter().chain([action, Action::Touch]).collect()
                }
                _ => vec![action],
            };
            model.objects[object].in_flight = actions.len();
            for action in actions {
                self.submit(now, pool, object, action, fx);
            }
        }
    }

    fn submit(&mut self, now: Now, pool: PoolId, object: usize, action: Action, fx: &mut Fx) {
        let ops = match &action {
            Action::Read(range) => Contents::read_ops(range),
            Action::PlainRead(range) => vec![Op::read(range.start as u64, range.len() as u64)],
            Action::Write(change) => change.ops(self.stamp),
            Action::Touch => vec![Op::stat(), Op::set_xattr(b"touched", b"")],
        };
        let mut spec = OpSpec::new(pool, "", &name(object), ops);
        if matches!(action, Action::Read(_)) && self.chance.once_in(3) {
            spec.flags = flag::BALANCE_READS;
        }
        let request = InFlight { object, action, stamp: self.stamp, began: now.mono };
        self.in_flight.insert(self.client.submit(now, Request::Op(spec), fx), request);
    }

    fn on_reply(&mut self, now: Now, request: InFlight, completion: &Completion) {
        let InFlight { object, action, stamp, .. } = request;
        let mut model = self.model.borrow_mut();
        model.objects[object].in_flight -= 1;
        model.answered += 1;

        let checked = match (action, completion) {
            (Action::Read(bytes), Completion::Op(reply)) => model.on_read(object, bytes, reply),
            (Action::Write(change), Completion::Op(reply)) => {
                model.on_write(object, &change, stamp, reply.result)
            }
            (Action::PlainRead(bytes), Completion::Op(reply)) => {
                model.on_plain_read(object, bytes, reply)
            }
            (Action::Touch, Completion::Op(reply)) => model.on_touch(object, reply.result),
            (_, other) => Err(format!("{other:?}")),
        };
        if let Err(anomaly) = checked {
            let seconds = now.mono.0 as f64 / 1e9;
            model.anomalies.push(format!("at {seconds:.3} s: {}: {anomaly}", name(object)));
        }
    }
}

impl Node for Client {
    type Hop = <ClientNode as Node>::Hop;

    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        self.client.handle(now, input, fx);
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        for (id, completion) in Vec::from_iter(self.client.take_completions()) {
            let request = self.in_flight.remove(&id).expect("each request is recorded");
            self.on_reply(now, request, &completion);
        }

        if let Some(pool) = self.client.map().and_then(|map| map.pool_id(POOL)) {
            self.begin_requests(now, pool, fx);
        }
        if now.mono >= self.next_step {
            self.next_step = now.mono + Duration::from_millis(self.chance.within(1..200));
        }
        self.client.end_of_turn(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_step)
    }
}
