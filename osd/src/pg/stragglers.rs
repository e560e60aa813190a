//! Finds the pushes to a recovery target that have stopped while others go on.
//!
//! Any push's progress restarts the target's timer. A push whose chunk was dropped or refused would
//! then wait for as long as clients need other objects. Sessions keep their order, so a push is
//! repeated when one that has sent its last chunk later is complete. A slow link causes no repeat.
//!
//! A push that a read error has ended is repeated only for a client. The error may pass while the
//! others go on, and a few more attempts would give up the block.

use super::missing::is_same_but_snap;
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
    /// The pushes that a read error has ended.
    failed: BTreeSet<HObject>,
}

impl Stragglers {
    pub fn on_chunk_sent(&mut self, object: &HObject) {
        self.objects.remove(object);
        self.failed.remove(object);
    }

    pub fn on_failed(&mut self, object: &HObject) {
        self.failed.insert(object.clone());
    }

    pub fn on_pushed(&mut self, object: &HObject) {
        self.are_overtaken |= !self.objects.remove(object);
    }

    /// Counts a tick. Returns the objects that are overtaken and silent for `timeout` ticks.
    /// Clients wait for those in `awaited`.
    pub fn on_tick(
        &mut self,
        in_flight: &BTreeSet<HObject>,
        awaited: &BTreeSet<HObject>,
        timeout: u32,
    ) -> BTreeSet<HObject> {
        self.age = self.age.saturating_add(1);
        let is_due = self.age >= timeout && (self.are_overtaken || self.objects.is_empty());
        if !is_due {
            return BTreeSet::new();
        }

        (self.age, self.are_overtaken) = (0, false);
        let mut overtaken = std::mem::replace(&mut self.objects, in_flight.clone());
        // A head is sent only after its clones.
        let is_awaited = |object: &HObject| {
            awaited.range(object..).next().is_some_and(|next| is_same_but_snap(next, object))
        };
        overtaken.retain(|object| !self.failed.contains(object) || is_awaited(object));
        overtaken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{PoolId, SnapId};

    #[test]
    fn a_failed_push_is_repeated_only_for_a_client() {
        let [head, later] = ["head", "later"].map(|name| HObject::head(PoolId(1), "", "", name));
        let clone = HObject { snap: SnapId(4), ..head.clone() };
        for (failed, awaited, is_repeated) in
            [(&head, &later, false), (&head, &head, true), (&clone, &head, true)]
        {
            let [in_flight, awaited] = [failed, awaited].map(|o| BTreeSet::from([o.clone()]));
            let mut stragglers = Stragglers::default();
            stragglers.on_failed(failed);
            stragglers.on_tick(&in_flight, &awaited, 1);
            stragglers.on_pushed(&later);
            assert_eq!(stragglers.on_tick(&in_flight, &awaited, 1).contains(failed), is_repeated);
        }
    }
}
