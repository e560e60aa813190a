//! Finds the pushes to a recovery target that have stopped while others go on.
//!
//! Any push's progress restarts the target's timer. A push whose chunk was dropped or refused would
//! then wait for as long as clients need other objects. Sessions keep their order, so a push is
//! repeated when one that has sent its last chunk later is complete. A slow link causes no repeat.

use std::collections::BTreeSet;
use types::HObject;

/// The pushes of one target that have sent nothing since some tick.
#[derive(Debug, Clone, Default)]
pub(super) struct Stragglers {
    objects: BTreeSet<HObject>,
    /// The number of ticks since then.
    age: u32,
    /// Whether a chunk that was sent after that tick has completed its object.
    are_overtaken: bool,
}

impl Stragglers {
    pub fn on_chunk_sent(&mut self, object: &HObject) {
        self.objects.remove(object);
    }

    pub fn on_pushed(&mut self, object: &HObject) {
        self.are_overtaken |= !self.objects.remove(object);
    }

    /// Counts a tick. Returns the objects that are overtaken and silent for `timeout` ticks.
    pub fn on_tick(&mut self, in_flight: &BTreeSet<HObject>, timeout: u32) -> BTreeSet<HObject> {
        self.age = self.age.saturating_add(1);
        let is_due = self.age >= timeout && (self.are_overtaken || self.objects.is_empty());
        if !is_due {
            return BTreeSet::new();
        }

        let next = Self { objects: in_flight.clone(), ..Self::default() };
        std::mem::replace(self, next).objects
    }
}
