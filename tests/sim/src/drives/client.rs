//! The client of a world with failing drives. It draws and sends the batches of requests that
//! `model.rs` checks.

use super::contents::{self, Change, Contents, SECTOR};
use super::model::{Action, EVERYTHING, Load, Model, Object, ReadKind, Reply, SharedModel};
use super::model::{Request as Sent, Task, name};
use crate::chance::Chance;
use crate::cluster::{Cluster, POOL};
use crate::plan::{Drives, Plan};
use bytes::Bytes;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{ClientNode, Completion, OpSpec, Request, RequestId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::node::{BLOCK_SIZE, Effect, Input, Node};
use types::time::{Instant, Now};
use types::{PoolId, SnapId};

/// The most objects with requests in flight, without those that have waited for [`SLOW`].
const DEPTH: usize = 8;
const SLOW: Duration = Duration::from_secs(1);
/// One object in this many gets most small writes, so that the journal leaves other pages alone.
const HOT_ONE_IN: usize = 8;
/// Under a mixed load, one batch in this many has several requests.
const CROWDED_ONE_IN: u64 = 3;

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

/// The place of a request in the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    object: usize,
    position: usize,
}

#[derive(Debug)]
enum Purpose {
    /// With the value that [`Client::disturbances`] had when it was sent.
    Op(Place, u64),
    Snapshot(usize),
    RemoveSnapshot,
}

pub struct Client {
    client: ClientNode,
    chance: Chance,
    model: SharedModel,
    drives: Drives,
    /// Writes may wait for space, and reads and removals then overtake them.
    may_be_full: bool,
    in_flight: BTreeMap<RequestId, Purpose>,
    /// The requests of batches that are sent at a later time.
    delayed: BTreeMap<Place, Instant>,
    /// The connections that have closed.
    closed: u64,
    /// The number of the newest write.
    stamp: u64,
    next_step: Instant,
    /// When the next batch will have waited for [`SLOW`], so that a task can begin in its place.
    next_slow: Instant,
}

impl Client {
    /// Starts a client whose first tasks are to write all objects.
    pub fn start(cluster: &mut Cluster, plan: &Plan, drives: &Drives) -> SharedModel {
        let mut chance = Chance::new(cluster.world.chance.word());
        let model = Rc::new(RefCell::new(Model::new(drives)));
        let client = Self {
            client: cluster.new_client("client", chance.seed()),
            chance,
            model: model.clone(),
            drives: drives.clone(),
            may_be_full: plan.habits.full || plan.habits.refusals,
            in_flight: BTreeMap::new(),
            delayed: BTreeMap::new(),
            closed: 0,
            stamp: 0,
            next_step: Instant::ZERO,
            next_slow: Instant::NEVER,
        };
        cluster.add_client_node("client", client);
        model
    }

    /// A count that rises with each event after which a request may be resent.
    fn disturbances(&self) -> u64 {
        self.closed + self.client.map().map_or(0, |map| u64::from(map.epoch.0))
    }

    fn data(&mut self, object: usize, range: Range<usize>) -> Bytes {
        self.stamp += 1;
        let mut data = contents::data(object, range.clone(), self.stamp);
        if self.drives.seals_blocks {
            contents::seal(&mut data, range.start);
        }
        data.into()
    }

    fn replacement(&mut self, index: usize, object: &Object) -> Action {
        Action::Write(Change::Replace(self.data(index, 0..object.capacity)))
    }

    fn write(&mut self, index: usize, range: Range<usize>) -> Action {
        Action::Write(Change::Write { offset: range.start, data: self.data(index, range) })
    }

    fn range(&mut self, capacity: usize) -> Range<usize> {
        let unit = *self.chance.pick(&[SECTOR, BLOCK_SIZE, BLOCK_SIZE]);
        let start = self.chance.within(0..(capacity / unit) as u64) as usize * unit;
        start..capacity.min(start + unit * *self.chance.pick(&[1, 1, 2, 5]))
    }

    fn draw_read(&mut self, object: &Object, range: Range<usize>) -> Action {
        let range = if self.chance.once_in(4) { EVERYTHING } else { range };
        let kind = match self.chance.within(0..8) {
            0 | 1 if object.snapshot.is_some() => ReadKind::Snapshot,
            2 | 3 => ReadKind::Plain,
            4 if !self.may_be_full => ReadKind::Ordered,
            _ => ReadKind::Whole,
        };
        Action::Read(kind, range)
    }

    /// A zero must end within the object, whose size is known only to the first request of a batch.
    fn draw_write(&mut self, index: usize, object: &Object, range: Range<usize>) -> Action {
        match (self.chance.within(0..24), object.rollback()) {
            (0, _) if !self.may_be_full || object.batch.is_empty() => Action::Write(Change::Remove),
            (1 | 2, _) if object.batch.is_empty() && !object.may_end_before(range.end + 1) => {
                Action::Write(Change::Zero(range))
            }
            (3..6, _) => self.replacement(index, object),
            (6, Some(rollback)) => Action::Write(rollback),
            (7 | 8, _) => Action::Write(Change::Touch),
            _ if !object.is_nearly_known() => Action::Write(Change::Touch),
            _ => self.write(index, range),
        }
    }

    /// The requests of a batch mostly name the same bytes, so that they meet the same bad block.
    fn draw_batch(&mut self, now: Now, index: usize, object: &mut Object) {
        let is_crowded = self.chance.once_in(CROWDED_ONE_IN);
        let count = if is_crowded { self.chance.within(2..6) } else { 1 };
        let write_percent = if is_crowded { 40 } else { self.drives.write_percent };
        let mut range = self.range(object.capacity);
        let mut due = now.mono;

        for _ in 0..count {
            let action = match self.chance.within(0..100) < write_percent {
                true => self.draw_write(index, object, range.clone()),
                false => self.draw_read(object, range.clone()),
            };
            self.queue(index, object, action, due);

            if self.chance.once_in(4) {
                range = self.range(object.capacity);
            }
            if self.chance.once_in(3) {
                due = due + Duration::from_micros(1 << self.chance.within(6..15));
            }
        }
    }

    fn queue(&mut self, index: usize, object: &mut Object, action: Action, due: Instant) {
        self.delayed.insert(Place { object: index, position: object.batch.len() }, due);
        self.stamp += 1;
        let stamp = self.stamp;
        object.batch.push(Sent { action, stamp, began: due, writes_before: 0, reply: None });
    }

    fn begin_task(
        &mut self,
        now: Now,
        pool: PoolId,
        index: usize,
        object: &mut Object,
        fx: &mut Fx,
    ) {
        let task = object.task.take().expect("it has a task");
        if matches!(task, Task::Snapshot | Task::Restore)
            && let Some(snapshot) = object.snapshot.take()
        {
            let request = Request::RemoveSnapId { pool, snap: SnapId(snapshot.id) };
            self.in_flight.insert(self.client.submit(now, request, fx), Purpose::RemoveSnapshot);
        }

        let actions = match task {
            Task::Read => {
                object.is_unreadable = false;
                let of_snapshot = object.snapshot.as_ref().map(|_| ReadKind::Snapshot);
                let kinds = [ReadKind::Whole].into_iter().chain(of_snapshot);
                kinds.map(|kind| Action::Read(kind, EVERYTHING)).collect()
            }
            Task::Replace => vec![self.replacement(index, object)],
            Task::Restore if index >= self.drives.object_blocks.len() => {
                vec![Action::Write(Change::Remove)]
            }
            Task::Restore => vec![Action::Write(Change::Remove), self.replacement(index, object)],
            Task::Write(ranges) => ranges.into_iter().map(|it| self.write(index, it)).collect(),
            Task::Snapshot => {
                object.is_in_snapshot = true;
                let id = self.client.submit(now, Request::CreateSnapId { pool }, fx);
                self.in_flight.insert(id, Purpose::Snapshot(index));
                Vec::new()
            }
        };
        actions.into_iter().for_each(|action| self.queue(index, object, action, now.mono));
    }

    /// Draws the next batch of the load, and returns whether there is one.
    fn continue_load(&mut self, now: Now, model: &mut Model) -> bool {
        let is_hot = model.load == Load::Mixed && self.chance.once_in(2);
        let count = self.drives.object_blocks.len().div_ceil(if is_hot { HOT_ONE_IN } else { 1 });
        let first = self.chance.within(0..count as u64) as usize;
        // Large writes take the least CPU time. Other objects keep their defects for the cleaner.
        let is_suited = |object: &Object| {
            !object.is_busy()
                && object.task.is_none()
                && (model.load != Load::Overwrites || object.capacity == EVERYTHING.end)
        };
        let mut indexes = (first..count).chain(0..first);
        let Some(index) = indexes.find(|it| is_suited(&model.objects[*it])) else { return false };

        let object = &mut model.objects[index];
        match &mut model.load {
            Load::None | Load::Batches(0) => return false,
            Load::Overwrites => object.task = Some(Task::Replace),
            Load::SmallWrites if !object.is_nearly_known() => object.task = Some(Task::Replace),
            Load::SmallWrites => object.task = Some(Task::Write(vec![self.range(object.capacity)])),
            Load::Mixed if self.drives.has_snapshots && self.chance.once_in(24) => {
                object.task = Some(Task::Snapshot)
            }
            Load::Mixed => self.draw_batch(now, index, object),
            Load::Batches(left) => {
                *left -= 1;
                self.draw_batch(now, index, object);
            }
        }
        true
    }

    fn begin_batches(&mut self, now: Now, pool: PoolId, model: &mut Model, fx: &mut Fx) {
        let is_recent =
            |it: &&Object| it.batch.first().is_some_and(|it| now.mono < it.began + SLOW);
        let free = DEPTH.saturating_sub(model.objects.iter().filter(is_recent).count());
        let batches = match model.load {
            Load::Mixed | Load::SmallWrites if now.mono < self.next_step => 0,
            Load::Mixed | Load::SmallWrites => free.min(DEPTH / 2),
            _ => free,
        };
        for _ in 0..batches {
            if !self.continue_load(now, model) {
                break;
            }
        }

        let objects = model.objects.iter_mut().enumerate();
        let with_tasks = objects.filter(|(_, object)| object.task.is_some() && !object.is_busy());
        for (index, object) in with_tasks.take(free) {
            self.begin_task(now, pool, index, object, fx);
        }

        let has_tasks = model.objects.iter().any(|object| object.task.is_some());
        let slow =
            model.objects.iter().filter_map(|object| Some(object.batch.first()?.began + SLOW));
        self.next_slow =
            slow.filter(|at| has_tasks && *at > now.mono).fold(Instant::NEVER, Ord::min);
    }

    fn send(&mut self, now: Now, pool: PoolId, place: Place, object: &mut Object, fx: &mut Fx) {
        object.batch[place.position].writes_before = object.writes_done();
        let request = &object.batch[place.position];
        let ops = match &request.action {
            Action::Read(kind, range) if kind.has_metadata() => Contents::read_ops(range),
            Action::Read(_, range) => vec![Op::read(range.start as u64, range.len() as u64)],
            Action::Write(change) => change.ops(request.stamp),
        };

        let mut spec = OpSpec::new(pool, "", &name(place.object), ops);
        spec.snapc = object.snap_context();
        match request.action {
            Action::Read(ReadKind::Snapshot, _) => spec.snap = SnapId(spec.snapc.seq),
            Action::Read(ReadKind::Ordered, _) => spec.flags = flag::RWORDERED,
            Action::Read(..) if self.chance.once_in(3) => spec.flags = flag::BALANCE_READS,
            _ => {}
        }
        let purpose = Purpose::Op(place, self.disturbances());
        self.in_flight.insert(self.client.submit(now, Request::Op(spec), fx), purpose);
    }

    fn on_completion(&self, now: Now, purpose: Purpose, completion: Completion, model: &mut Model) {
        match (purpose, completion) {
            (Purpose::Op(Place { object, position }, disturbances), Completion::Op(reply)) => {
                let found = match model.objects[object].batch[position].action {
                    _ if reply.result < 0 => None,
                    Action::Write(_) => None,
                    Action::Read(kind, _) if kind.has_metadata() => {
                        Some(Contents::from_reply(&reply))
                    }
                    Action::Read(..) => Some(Contents::of_data(reply.output(0).to_bytes())),
                };
                let may_be_resent = disturbances != self.disturbances();
                let reply = Reply { result: reply.result, found, may_be_resent };
                model.on_reply(now.mono, object, position, reply);
            }
            (Purpose::Snapshot(object), Completion::SnapId(id)) => {
                model.objects[object].is_in_snapshot = false;
                model.objects[object].on_snapshot(id.0);
            }
            (Purpose::RemoveSnapshot, _) => {}
            (purpose, other) => model.anomalies.push(format!("{purpose:?} gets {other:?}")),
        }
    }
}

impl Node for Client {
    type Hop = <ClientNode as Node>::Hop;

    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        self.closed += u64::from(matches!(input, Input::Closed { .. }));
        self.client.handle(now, input, fx);
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        let model = self.model.clone();
        let model = &mut *model.borrow_mut();
        self.client.end_of_turn(now, fx);
        for (id, completion) in Vec::from_iter(self.client.take_completions()) {
            let purpose = self.in_flight.remove(&id).expect("each request is recorded");
            self.on_completion(now, purpose, completion, model);
        }

        if let Some(pool) = self.client.map().and_then(|map| map.pool_id(POOL)) {
            self.begin_batches(now, pool, model, fx);
            let due = Vec::from_iter(self.delayed.extract_if(.., |_, due| *due <= now.mono));
            for (place, _) in due {
                self.send(now, pool, place, &mut model.objects[place.object], fx);
            }
        }

        if !matches!(model.load, Load::Mixed | Load::SmallWrites) {
            self.next_step = Instant::NEVER;
        } else if now.mono >= self.next_step || self.next_step == Instant::NEVER {
            self.next_step = now.mono + Duration::from_millis(self.chance.within(1..200));
        }
        self.client.end_of_turn(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        let own = self.delayed.values().copied().chain([self.next_step, self.next_slow]);
        own.fold(self.client.next_deadline(), Ord::min)
    }
}
