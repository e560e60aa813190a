//! Objects with snapshots: one client changes each of them in turn, takes snapshots in between, goes
//! back to them and removes them. When the world is whole again, every snapshot shows what the object was, and
//! nothing is left of those that were removed (`check::stores`).

use super::{Habits, History, content};
use crate::chance::Chance;
use crate::linear::{Action, Content, State};
use messenger::messages::osd_op::flag;
use messenger::messages::{Op, OpCode};
use objecter::{ClientNode, Completion, OpSpec, Request, RequestId};
use std::collections::{BTreeMap, VecDeque};
use types::node::{Effect, Node};
use types::time::Now;
use types::{PoolId, SnapContext, SnapId};

const OBJECTS: usize = 4;
const SNAPSHOTS_MAX: usize = 6;

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

#[derive(Debug, Default)]
struct Object {
    now: Content,
    /// Its last change may or may not have run, so the next one replaces it.
    is_uncertain: bool,
    /// By id: what each snapshot shows.
    snapshots: BTreeMap<u64, Content>,
    /// The newest snapshot that it has had.
    newest: u64,
    /// A request is under way: what it is to the checker, and what the object holds after it.
    next: Option<(Action, Content)>,
    /// That request is a rollback to this snapshot.
    rolls_back_to: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Snapshots {
    objects: [Object; OBJECTS],
    /// Snapshots that no object has yet, ascending.
    spare: VecDeque<u64>,
    /// Requests to the monitor: for a new snapshot, or to remove this one.
    asked: BTreeMap<RequestId, Option<u64>>,
    /// The monitor has not heard that they are removed.
    unheard: Vec<u64>,
    /// The last look at them has begun.
    is_seen: bool,
    /// There was no room for a write: snapshots are removed to make some.
    is_short: bool,
    changes: BTreeMap<RequestId, usize>,
    /// Reads of the last look, with the object and the snapshot; `None`: as it is now.
    reads: BTreeMap<RequestId, (usize, Option<u64>)>,
}

fn name(object: usize) -> String {
    format!("snapped{object}")
}

impl Object {
    fn context(&self) -> SnapContext {
        let snaps: Vec<u64> = self.snapshots.keys().rev().copied().collect();
        SnapContext { seq: self.newest, snaps }
    }
}

impl Snapshots {
    pub fn is_idle(&self) -> bool {
        let is_heard = self.asked.is_empty() && self.unheard.is_empty();
        self.changes.is_empty() && self.reads.is_empty() && is_heard
    }

    fn ask(
        &mut self,
        now: Now,
        client: &mut ClientNode,
        (pool, removed): (PoolId, Option<u64>),
        fx: &mut Fx,
    ) {
        let request = match removed {
            Some(snap) => Request::RemoveSnapId { pool, snap: SnapId(snap) },
            None => Request::CreateSnapId { pool },
        };
        self.asked.insert(client.submit(now, request, fx), removed);
    }

    /// Tells the monitor which snapshots are removed, until it has heard.
    pub fn remove(&mut self, now: Now, client: &mut ClientNode, pool: PoolId, fx: &mut Fx) {
        for snap in std::mem::take(&mut self.unheard) {
            self.ask(now, client, (pool, Some(snap)), fx);
        }
    }

    /// The next change of an object that has none under way.
    pub fn begin(
        &mut self,
        now: Now,
        client: &mut ClientNode,
        pool: PoolId,
        (habits, chance, history): (&Habits, &mut Chance, &mut History),
        fx: &mut Fx,
    ) {
        if self.spare.is_empty() && !self.asked.values().any(Option::is_none) {
            self.ask(now, client, (pool, None), fx);
        }
        self.remove(now, client, pool, fx);
        let index = chance.within(0..OBJECTS as u64) as usize;
        let object = &mut self.objects[index];
        if object.next.is_some() {
            return;
        }
        if object.snapshots.len() < SNAPSHOTS_MAX
            && !object.is_uncertain
            && chance.once_in(4)
            && let Some(snap) = self.spare.pop_front()
        {
            object.newest = snap;
            object.snapshots.insert(snap, object.now);
        }
        if !object.snapshots.is_empty() && (chance.once_in(12) || self.is_short) {
            self.is_short = false;
            let all: Vec<u64> = object.snapshots.keys().copied().collect();
            let snap = *chance.pick(&all);
            object.snapshots.remove(&snap);
            self.unheard.push(snap);
        }
        let bytes = chance.within(8..habits.bytes_max);
        let tag = history.tag();
        let (next, ops) = match (chance.within(0..8), &object.now) {
            (0, _) => (None, vec![Op::delete()]),
            (1, _) if !object.snapshots.is_empty() => {
                let all: Vec<u64> = object.snapshots.keys().copied().collect();
                let snap = *chance.pick(&all);
                object.rolls_back_to = Some(snap);
                let mut op = Op::new(OpCode::ROLLBACK);
                op.args[..8].copy_from_slice(&snap.to_le_bytes());
                (object.snapshots[&snap], vec![op])
            }
            (2..5, Some(state)) if !object.is_uncertain => {
                (Some(state.and(tag)), content::append(tag, bytes / 4 + 8))
            }
            _ => (Some(State::new(tag)), content::write(tag, bytes, chance.once_in(2))),
        };
        // A rollback to where there was no object is a write: it may need room.
        let removes = ops[0].code == OpCode::DELETE;
        let action = if removes { Action::Remove } else { Action::Write(tag) };
        object.next = Some((action, next));
        let mut spec = OpSpec::new(pool, "", &name(index), ops);
        spec.snapc = object.context();
        spec.flags = if habits.full { flag::FULL_TRY } else { 0 };
        self.changes.insert(client.submit(now, Request::Op(spec), fx), index);
    }

    /// Removes the snapshots of half of the objects.
    pub fn remove_half(&mut self, now: Now, client: &mut ClientNode, pool: PoolId, fx: &mut Fx) {
        for object in self.objects.iter_mut().step_by(2) {
            let unused =
                object.snapshots.extract_if(.., |snap, _| Some(*snap) != object.rolls_back_to);
            self.unheard.extend(unused.map(|(snap, _)| snap));
        }
        self.remove(now, client, pool, fx);
    }

    /// Reads every object at every snapshot. False if that has been done.
    pub fn look(&mut self, now: Now, client: &mut ClientNode, pool: PoolId, fx: &mut Fx) -> bool {
        if std::mem::replace(&mut self.is_seen, true) {
            return false;
        }
        for (index, object) in self.objects.iter().enumerate() {
            let snapshots = object.snapshots.keys().map(|snap| Some(*snap));
            for snap in snapshots.chain((!object.is_uncertain).then_some(None)) {
                let mut spec = OpSpec::new(pool, "", &name(index), content::read());
                spec.snap = snap.map_or(SnapId::HEAD, SnapId);
                self.reads.insert(client.submit(now, Request::Op(spec), fx), (index, snap));
            }
        }
        true
    }

    /// Whether the answer was to a request of these; what is wrong with it goes to `history`.
    pub fn take(
        &mut self,
        request: RequestId,
        completion: &Completion,
        habits: &Habits,
        history: &mut History,
    ) -> bool {
        if let Some(index) = self.changes.remove(&request) {
            let object = &mut self.objects[index];
            let (action, next) = object.next.take().expect("it was begun");
            object.rolls_back_to = None;
            // An object that is deleted stays in its snapshots, which may need room.
            let is_refused = habits.full && content::is_refused(completion);
            let understood = match is_refused {
                true => Ok(None),
                false => content::understand(action, completion, habits),
            };
            match understood {
                Ok(Some(_)) => (object.now, object.is_uncertain) = (next, false),
                Ok(None) => {
                    self.is_short = habits.full;
                    object.is_uncertain |= habits.forgets && !is_refused;
                }
                Err(text) => history.anomalies.push(format!("{}: {text}", name(index))),
            }
            return true;
        }
        if let Some(removed) = self.asked.remove(&request) {
            match (removed, completion) {
                (Some(snap), Completion::SnapId(_)) => {
                    history.removed_snapshots.insert(snap);
                }
                // Where the monitor was away, the removal may not have come.
                (Some(snap), _) => self.unheard.push(snap),
                (None, Completion::SnapId(id)) => self.spare.push_back(id.0),
                (None, _) => {}
            }
            return true;
        }
        let Some((index, snap)) = self.reads.remove(&request) else { return false };
        let object = &self.objects[index];
        let expected = snap.map_or(object.now, |snap| object.snapshots[&snap]);
        let wrong = match content::understand(Action::Read(None), completion, habits) {
            Ok(Some(Action::Read(found))) if found != expected => {
                format!("shows {found:?}, not {expected:?}")
            }
            Ok(read) => {
                history.snapshots += u64::from(read.is_some() && snap.is_some());
                return true;
            }
            Err(text) => text,
        };
        history.anomalies.push(format!("{} at snapshot {snap:?}: {wrong}", name(index)));
        true
    }
}
