//! [`Transfers`]: the pushes and pulls of one PG in one interval, through which messages and writes
//! reach their tasks.

use super::pull::Pull;
use super::push::Push;
use crate::context::PgContext;
use crate::context::task::TaskId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use types::{HObject, OsdId};

#[derive(Default)]
pub struct Transfers {
    /// By object and receiver.
    pub(super) pushes: BTreeMap<(HObject, OsdId), Running>,
    pub(super) pulls: BTreeMap<HObject, Pull>,
    /// The OSDs that have reported a copy of the PG to this one.
    holders: BTreeSet<OsdId>,
}

pub(super) struct Running {
    pub task: TaskId,
    pub push: Rc<Push>,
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

    /// Notes that a client has changed these ranges of an object, which may be in flight.
    pub fn on_written(&self, object: &HObject, ranges: &[Range<u64>]) {
        let of_object = (object.clone(), OsdId(0))..=(object.clone(), OsdId(u32::MAX));
        for (_, running) in self.pushes.range(of_object) {
            running.push.transfer.borrow_mut().note_written(ranges);
        }
    }
}

impl PgContext<'_> {
    pub fn cancel_push(&mut self, to: OsdId, object: &HObject) {
        if let Some(running) = self.pg.transfers_mut().pushes.remove(&(object.clone(), to)) {
            self.tasks.cancel_task(running.task);
        }
    }

    /// Cancels the pushes of a copy that is not the primary, because that has given them up.
    pub fn cancel_pushes_to_primary(&mut self) {
        if !self.pg.is_primary() {
            let pushes = std::mem::take(&mut self.pg.transfers_mut().pushes);
            pushes.into_values().for_each(|running| self.tasks.cancel_task(running.task));
        }
    }
}
