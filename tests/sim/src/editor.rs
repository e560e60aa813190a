//! A client that edits objects at any offset, takes snapshots of them and rolls them back.
//!
//! It has one request in flight for each object, so it knows what every read must return. Its data
//! are random, which shows a byte that is read from the wrong place or from an older version.

use crate::chance::Chance;
use crate::cluster::{Cluster, HEAL_PATIENCE, POOL};
use crate::plan::Plan;
use crate::workload::Habits;
use bytes::Bytes;
use messenger::messages::{Op, OpCode};
use objecter::{ClientNode, Completion, OpSpec, Request, RequestId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::errno::{ENOENT, ENOSPC};
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};
use types::{PoolId, SnapContext, SnapId};

const OBJECTS: usize = 4;
const SNAPSHOTS_MAX: usize = 3;
/// The same for the first object, in a plan with many snapshots.
const MANY_SNAPSHOTS_MAX: usize = 24;

/// What stands for a stripe in a replicated pool.
const REPLICATED_STRIPE_BYTES: u64 = 16 << 10;

/// Objects grow to about this many stripes.
const STRIPES: u64 = 4;

const BLOCK: u64 = 4096;

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

/// The data of an object, or `None` if it does not exist.
type Contents = Option<Vec<u8>>;

#[derive(Debug, Default)]
pub struct Edits {
    pub anomalies: Vec<String>,
    /// The editor is to read all objects and snapshots. It clears this when it has.
    pub is_review_wanted: bool,
    /// The snapshots whose removal the monitors have acknowledged.
    pub removed_snapshots: Vec<u64>,
}

pub type SharedEdits = Rc<RefCell<Edits>>;

/// Has the editor read all objects and snapshots, and collects all that it has found wrong.
pub fn review(edits: &SharedEdits, cluster: &mut Cluster, when: &str, failures: &mut Vec<String>) {
    edits.borrow_mut().is_review_wanted = true;
    if !cluster.run_until(HEAL_PATIENCE, |_| !edits.borrow().is_review_wanted) {
        failures.push(format!("the editor's reads have no answer {when}"));
        failures.extend(cluster.unclean());
    }
    failures.append(&mut edits.borrow_mut().anomalies);
}

#[derive(Debug, Default)]
struct Object {
    contents: Contents,
    snapshots: BTreeMap<u64, Contents>,
    newest_snapshot: u64,
    is_busy: bool,
}

/// What a request in flight is for.
#[derive(Debug)]
enum Purpose {
    /// With the object's contents after it.
    Edit(usize, Contents),
    Read {
        object: usize,
        expected: Contents,
    },
    Snapshot(usize),
    Connect,
    RemoveSnapshot,
}

pub struct Editor {
    client: ClientNode,
    chance: Chance,
    habits: Habits,
    stripe_bytes: u64,
    has_many_snapshots: bool,
    /// No edit is started after it.
    until: Instant,
    edits: SharedEdits,
    objects: [Object; OBJECTS],
    in_flight: BTreeMap<RequestId, Purpose>,
    is_reviewing: bool,
    next_step: Instant,
}

impl Editor {
    /// Starts an editor that begins no edit after `until`.
    pub fn start(cluster: &mut Cluster, plan: &Plan, until: Instant) -> SharedEdits {
        let mut chance = Chance::new(Chance::new(cluster.world.chance.word()).word());
        let stripe_bytes = plan
            .erasure
            .map_or(REPLICATED_STRIPE_BYTES, |coding| coding.tuning.stripe_bytes.into());
        let mut client = cluster.new_client("editor", chance.seed());
        client.assume_stripe_bytes(stripe_bytes);
        let edits = SharedEdits::default();
        let editor = Self {
            client,
            chance,
            habits: plan.habits,
            stripe_bytes,
            has_many_snapshots: plan.has_many_snapshots,
            until,
            edits: edits.clone(),
            objects: Default::default(),
            in_flight: BTreeMap::new(),
            is_reviewing: false,
            next_step: Instant::ZERO,
        };
        cluster.add_client_node("editor", editor);
        edits
    }

    fn submit(&mut self, now: Now, request: Request, purpose: Purpose, fx: &mut Fx) {
        self.in_flight.insert(self.client.submit(now, request, fx), purpose);
    }

    fn spec(&self, pool: PoolId, index: usize, ops: Vec<Op>) -> OpSpec {
        let object = &self.objects[index];
        let snaps = object.snapshots.keys().rev().copied().collect();
        let snapc = SnapContext { seq: object.newest_snapshot, snaps };
        OpSpec { snapc, ..OpSpec::new(pool, "", &format!("edited{index}"), ops) }
    }

    /// A range of bytes, of blocks or of stripes.
    fn range(&mut self) -> Range<usize> {
        let unit = *self.chance.pick(&[1, 1, BLOCK, BLOCK, self.stripe_bytes]);
        let longest = *self.chance.pick(&[BLOCK, BLOCK, self.stripe_bytes, 2 * self.stripe_bytes]);
        let start = self.chance.within(0..STRIPES * self.stripe_bytes) / unit * unit;
        start as usize..(start + self.chance.within(1..longest + 1).next_multiple_of(unit)) as usize
    }

    fn data(&mut self, len: usize) -> Vec<u8> {
        let mut data = Vec::with_capacity(len + 8);
        while data.len() < len {
            data.extend(self.chance.word().to_le_bytes());
        }
        data.truncate(len);
        data
    }

    /// One operation, which is also applied to `contents`.
    fn edit(&mut self, contents: &mut Contents) -> Op {
        let range = self.range();
        match (self.chance.within(0..16), contents.as_mut()) {
            (0, Some(data)) => {
                data.resize(range.start, 0);
                Op::truncate(range.start as u64)
            }
            (1 | 2, Some(data)) if range.end < data.len() => {
                data[range.clone()].fill(0);
                Op::zero(range.start as u64, range.len() as u64)
            }
            (3, _) => Op::write_full(contents.insert(self.data(range.end)).clone().into()),
            _ => {
                let (data, new) = (contents.get_or_insert_default(), self.data(range.len()));
                data.resize(data.len().max(range.end), 0);
                data[range.clone()].copy_from_slice(&new);
                Op::write(range.start as u64, new.into())
            }
        }
    }

    /// The operations of one request, and the object's contents after it.
    fn edits(&mut self, index: usize) -> (Vec<Op>, Contents) {
        let mut contents = self.objects[index].contents.clone();
        let (mut ops, range) = (Vec::new(), self.range());
        let snapshot = self.objects[index].snapshots.first_key_value();
        match (self.chance.within(0..30), &contents, snapshot) {
            (0, Some(_), _) => return (vec![Op::delete()], None),
            (1 | 2, _, Some((snap, old @ Some(_)))) => {
                let mut op = Op::new(OpCode::ROLLBACK);
                op.args[..8].copy_from_slice(&snap.to_le_bytes());
                ops.push(op);
                contents.clone_from(old);
            }
            // This write needs the object's data first.
            (3..6, Some(data), _) if range.end <= data.len() => {
                ops.push(Op::cmpext(range.start as u64, Bytes::copy_from_slice(&data[range])));
            }
            _ => {}
        }
        for _ in 0..*self.chance.pick(&[1, 1, 1, 2, 3]) {
            ops.push(self.edit(&mut contents));
        }
        (ops, contents)
    }

    fn read(
        &mut self,
        pool: PoolId,
        object: usize,
        snap: Option<u64>,
        range: Range<usize>,
    ) -> (Request, Purpose) {
        let state = &self.objects[object];
        let contents = snap.map_or(&state.contents, |snap| &state.snapshots[&snap]);
        let part =
            |data: &Vec<u8>| data[range.start.min(data.len())..range.end.min(data.len())].to_vec();
        let ops = vec![Op::read(range.start as u64, range.len() as u64)];
        let spec =
            OpSpec { snap: snap.map_or(SnapId::HEAD, SnapId), ..self.spec(pool, object, ops) };
        let expected = contents.as_ref().map(part);
        (Request::Op(spec), Purpose::Read { object, expected })
    }

    fn step(&mut self, now: Now, pool: PoolId, fx: &mut Fx) {
        let index = self.chance.within(0..OBJECTS as u64) as usize;
        if std::mem::replace(&mut self.objects[index].is_busy, true) {
            return;
        }
        let snaps = Vec::from_iter(self.objects[index].snapshots.keys().copied());
        let has_many = self.has_many_snapshots && index == 0;
        let (request, purpose) = match self.chance.within(0..24) {
            1 | 6..14 if has_many && snaps.len() < MANY_SNAPSHOTS_MAX => {
                (Request::CreateSnapId { pool }, Purpose::Snapshot(index))
            }
            0 if snaps.len() < SNAPSHOTS_MAX => {
                (Request::CreateSnapId { pool }, Purpose::Snapshot(index))
            }
            0 | 1 if !snaps.is_empty() => {
                let chosen = *self.chance.pick(&snaps);
                for snap in
                    snaps.into_iter().filter(|snap| *snap == chosen || has_many && *snap < chosen)
                {
                    self.objects[index].snapshots.remove(&snap);
                    let request = Request::RemoveSnapId { pool, snap: SnapId(snap) };
                    self.submit(now, request, Purpose::RemoveSnapshot, fx);
                }
                self.objects[index].is_busy = false;
                return;
            }
            2..10 => {
                let is_of_snapshot = !snaps.is_empty() && self.chance.once_in(3);
                let snap = is_of_snapshot.then(|| *self.chance.pick(&snaps));
                let range = match self.chance.within(0..3) {
                    0 => self.everything(),
                    1 => self.range(),
                    _ => self.range_in_block(),
                };
                self.read(pool, index, snap, range)
            }
            _ => {
                let (ops, contents) = self.edits(index);
                (Request::Op(self.spec(pool, index, ops)), Purpose::Edit(index, contents))
            }
        };
        self.submit(now, request, purpose, fx);
    }

    /// A range that one chunk has, so that a replica may serve it.
    fn range_in_block(&mut self) -> Range<usize> {
        let start = self.chance.within(0..STRIPES * self.stripe_bytes);
        start as usize
            ..self.chance.within(start + 1..(start + 1).next_multiple_of(BLOCK) + 1) as usize
    }

    fn everything(&self) -> Range<usize> {
        0..(2 * STRIPES * self.stripe_bytes) as usize
    }

    fn review(&mut self, now: Now, pool: PoolId, fx: &mut Fx) {
        if !self.edits.borrow().is_review_wanted || !self.in_flight.is_empty() {
            return;
        }
        self.is_reviewing = !self.is_reviewing;
        self.edits.borrow_mut().is_review_wanted = self.is_reviewing;
        for index in 0..if self.is_reviewing { OBJECTS } else { 0 } {
            let snaps = Vec::from_iter(self.objects[index].snapshots.keys().copied().map(Some));
            for snap in snaps.into_iter().chain([None]) {
                let (request, purpose) = self.read(pool, index, snap, self.everything());
                self.submit(now, request, purpose, fx);
            }
        }
    }

    /// Returns what is wrong with the answer.
    fn take(&mut self, purpose: Purpose, completion: &Completion) -> Option<String> {
        let index = match purpose {
            Purpose::Read { object, .. } | Purpose::Edit(object, _) | Purpose::Snapshot(object) => {
                object
            }
            Purpose::Connect | Purpose::RemoveSnapshot => {
                if let Completion::SnapId(snap) = completion {
                    self.edits.borrow_mut().removed_snapshots.push(snap.0);
                }
                return None;
            }
        };
        let object = &mut self.objects[index];
        object.is_busy = false;
        match (purpose, completion) {
            (Purpose::Snapshot(_), Completion::SnapId(id)) => {
                object.newest_snapshot = id.0;
                object.snapshots.insert(id.0, object.contents.clone());
            }
            (Purpose::Snapshot(_), _) => {}
            (Purpose::Edit(_, contents), Completion::Op(reply)) if reply.result == 0 => {
                object.contents = contents
            }
            // A removal has the flag FULL_TRY, so it does not wait when its store refuses it.
            (Purpose::Edit(_, None), Completion::Op(reply))
                if reply.result == ENOSPC && self.habits.refusals => {}
            (Purpose::Read { expected: None, .. }, Completion::Op(reply))
                if reply.result == ENOENT => {}
            (Purpose::Read { expected: Some(expected), .. }, Completion::Op(reply))
                if reply.result >= 0 =>
            {
                let found = reply.output(0).to_bytes();
                let first =
                    found.iter().zip(&expected).position(|(found, expected)| found != expected);
                let lengths = format!("{} bytes of {}", found.len(), expected.len());
                return (found != expected)
                    .then(|| format!("edited{index}: read {lengths}, wrong from {first:?}"));
            }
            (_, Completion::Op(reply)) => {
                return Some(format!("edited{index}: result {}", reply.result));
            }
            (_, other) => return Some(format!("edited{index}: {other:?}")),
        }
        None
    }
}

impl Node for Editor {
    type Hop = <ClientNode as Node>::Hop;

    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        let is_start = matches!(input, Input::Start);
        self.client.handle(now, input, fx);
        if is_start {
            self.submit(now, Request::Connect, Purpose::Connect, fx);
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        for (request, completion) in self.client.take_completions().collect::<Vec<_>>() {
            match self.in_flight.remove(&request) {
                Some(Purpose::Connect) if !matches!(completion, Completion::Connected { .. }) => {
                    self.submit(now, Request::Connect, Purpose::Connect, fx)
                }
                Some(purpose) => {
                    let anomaly = self.take(purpose, &completion);
                    self.edits.borrow_mut().anomalies.extend(anomaly);
                }
                None => {}
            }
        }
        if now.mono >= self.next_step {
            let is_editing = now.mono < self.until;
            let rest = if is_editing { self.chance.within(1..120) } else { 200 };
            self.next_step = now.mono + Duration::from_millis(rest);
            match self.client.map().and_then(|map| map.pool_id(POOL)) {
                Some(pool) if is_editing => self.step(now, pool, fx),
                Some(pool) => self.review(now, pool, fx),
                None => {}
            }
        }
        self.client.end_of_turn(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_step)
    }
}
