//! What the transfers and repairs of one PG leave in its slot, so that messages and writes reach
//! their tasks.

use crate::context::PgContext;
use crate::context::exchange::ExchangeId;
use crate::context::task::{Io, TaskId};
use messenger::messages::peer::Body;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use types::{HObject, OsdId};

/// The pushes and pulls of one interval.
#[derive(Default)]
pub struct Transfers {
    /// By object and receiver.
    pushes: BTreeMap<(HObject, OsdId), Running>,
    pub pulls: BTreeMap<HObject, Pull>,
    /// The OSDs that have reported a copy of the PG to this one.
    holders: BTreeSet<OsdId>,
}

/// A push, as events outside its task see it.
pub trait RunningPush {
    /// A client has changed these ranges of the object.
    fn on_written(&self, ranges: &[Range<u64>]);

    /// The receiver has requested the object again. Returns true if the push has to restart.
    fn on_pull(&self, cx: &mut PgContext<'_>, base: Option<u64>) -> bool;
}

struct Running {
    task: TaskId,
    push: Rc<dyn RunningPush>,
}

impl std::fmt::Debug for Transfers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.pushes.keys()).entries(self.pulls.keys()).finish()
    }
}

impl Transfers {
    pub fn holders(&self) -> impl Iterator<Item = OsdId> {
        self.holders.iter().copied()
    }

    pub fn note_holder(&mut self, osd: OsdId) {
        self.holders.insert(osd);
    }

    pub fn forget_holder(&mut self, osd: OsdId) {
        self.holders.remove(&osd);
    }

    pub fn is_pulling(&self, object: &HObject) -> bool {
        self.pulls.contains_key(object)
    }

    pub fn has_pushes(&self) -> bool {
        !self.pushes.is_empty()
    }

    pub fn push_of(&self, to: OsdId, object: &HObject) -> Option<Rc<dyn RunningPush>> {
        self.pushes.get(&(object.clone(), to)).map(|running| running.push.clone())
    }

    pub fn add_push(
        &mut self,
        to: OsdId,
        object: HObject,
        task: TaskId,
        push: Rc<dyn RunningPush>,
    ) {
        let earlier = self.pushes.insert((object, to), Running { task, push });
        assert!(earlier.is_none(), "two pushes of one object go to osd.{to}");
    }

    /// Forgets a push, and returns its task.
    pub fn remove_push(&mut self, to: OsdId, object: &HObject) -> Option<TaskId> {
        self.pushes.remove(&(object.clone(), to)).map(|running| running.task)
    }

    pub fn cancel_push(&mut self, tasks: &Io, to: OsdId, object: &HObject) {
        self.remove_push(to, object).into_iter().for_each(|task| tasks.cancel_task(task));
    }

    pub fn cancel_pushes(&mut self, tasks: &Io) {
        std::mem::take(&mut self.pushes)
            .into_values()
            .for_each(|push| tasks.cancel_task(push.task));
    }

    pub fn on_written(&self, object: &HObject, ranges: &[Range<u64>]) {
        let of_object = (object.clone(), OsdId(0))..=(object.clone(), OsdId(u32::MAX));
        self.pushes.range(of_object).for_each(|(_, running)| running.push.on_written(ranges));
    }
}

/// Which copy of an object may replace the local one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// Peering or a scrub has chosen the source.
    Any,
    /// Only one with the local copy's version. Replicas that disagree replace nothing.
    SameVersion,
}

/// An object that this OSD has requested.
#[derive(Debug, Clone, Copy)]
pub struct Pull {
    pub from: OsdId,
    pub trust: Trust,
    /// The receiver reports the progress to it.
    pub exchange: ExchangeId,
}

/// The orders of one PG in one interval.
#[derive(Debug, Default)]
pub struct Orders {
    /// On the primary, whether a task gives orders.
    pub is_repairing: bool,
    /// The order whose replica may pull its object from this primary.
    pub given: Option<Given>,
    /// The number of the last order that was given or taken.
    pub last: u32,
    /// On a replica, its reply to that order, once there is one.
    pub reply: Option<Body>,
}

#[derive(Debug)]
pub struct Given {
    pub to: OsdId,
    pub object: HObject,
    pub exchange: ExchangeId,
}

impl Orders {
    /// The exchange of the order for which this primary has locked `object`, if `osd` has one.
    pub fn given_to(&self, osd: OsdId, object: &HObject) -> Option<ExchangeId> {
        let given = self.given.as_ref().filter(|given| given.to == osd && given.object == *object);
        given.map(|given| given.exchange)
    }
}

/// The low bits of a chunk's number are its index, and the others the number of its transfer. The
/// index of a long transfer carries, so that takes several numbers.
const INDEX_BITS: u32 = 16;

/// The numbers of the chunks that one OSD sends for one PG. None is used twice.
#[derive(Debug)]
pub struct ChunkNumbers {
    highest: u64,
}

impl Default for ChunkNumbers {
    /// The low half wraps soon, so that every test crosses that point.
    fn default() -> Self {
        Self { highest: 0x1_fff0 << INDEX_BITS }
    }
}

impl ChunkNumbers {
    /// The number of the first chunk of a new transfer.
    pub fn next_transfer(&mut self) -> u64 {
        self.highest = (transfer_of(self.highest) + 1) << INDEX_BITS;
        self.highest
    }

    pub fn note_used(&mut self, seq: u64) {
        self.highest = self.highest.max(seq);
    }
}

pub fn transfer_of(seq: u64) -> u64 {
    seq >> INDEX_BITS
}
