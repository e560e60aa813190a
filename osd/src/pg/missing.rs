//! The objects that one OSD is missing, and the order in which they are sent to it.

use super::changed::Changed;
use messenger::messages::peer::Body;
use std::collections::BTreeSet;
use types::{HObject, SnapId};

/// The most objects that are in flight to one replica.
const COPIES_IN_FLIGHT_MAX: usize = 8;
/// The same while clients wait for single objects, which queue behind these on the network and on the device.
const COPIES_IN_FLIGHT_MAX_SHALLOW: usize = 2;

/// The objects that are being recovered on one replica, which may be this OSD.
#[derive(Debug, Clone, Default)]
pub(super) struct Copying {
    /// Whether the replica has stored its missing set. No object is sent before that.
    pub prepared: bool,
    /// Whether this is a backfill of the whole PG, which finds the objects by listing them.
    pub wipe: bool,
    /// The version of the PG at which the replica has its objects, or 0 if that is unknown.
    base: u64,
    /// The objects to which `base` does not apply.
    other: BTreeSet<HObject>,
    /// The listing continues after this object. It is `None` once all missing objects are in `queue`.
    pub cursor: Option<HObject>,
    /// Whether a page of the listing has been requested and has not arrived.
    pub listing: bool,
    /// The missing objects whose transfer has not begun.
    pub queue: BTreeSet<HObject>,
    pub in_flight: BTreeSet<HObject>,
    /// Clients will wait for single objects, so few others are in flight.
    pub is_shallow: bool,
    /// Objects of `queue` that clients wait for.
    urgent: BTreeSet<HObject>,
    /// The pages of the listing in whose range the replica is still removing surplus objects.
    pub surplus_pages: usize,
    /// The number of objects that have arrived, or that the listing found unchanged.
    pub copied: u64,
}

impl Copying {
    /// The recovery of `objects` on a replica that has them at version `base`, except for those in `other`.
    pub fn objects(objects: BTreeSet<HObject>, base: u64, other: BTreeSet<HObject>) -> Self {
        Self { queue: objects, base, other, ..Self::default() }
    }
    /// The backfill of all objects after `after`.
    pub fn everything(after: HObject) -> Self {
        Self { cursor: Some(after), wipe: true, ..Self::default() }
    }
    /// The backfill of a replica that has all objects at version `base`, except for those in `other`.
    pub fn since(after: HObject, base: u64, other: BTreeSet<HObject>) -> Self {
        Self { base, other, ..Self::everything(after) }
    }
    /// Makes every object be sent in full, because the replica may not have kept its objects.
    pub fn forget_base(&mut self) {
        self.base = 0;
    }
    /// The version at which the replica has this object, if that is known. A clone may be made from its head, so that has
    /// to be of this version too.
    pub fn base_of(&self, object: &HObject) -> Option<u64> {
        let head = || HObject { snap: SnapId::HEAD, ..object.clone() };
        let differs = self.other.contains(object)
            || object.snap != SnapId::HEAD && self.other.contains(&head());
        (self.base > 0 && !differs).then_some(self.base)
    }
    /// The request that precedes the first object. With `keep`, the replica's objects are compared instead of removed.
    pub fn prepare(&self, keep: bool) -> Body {
        Body::Prepare { wipe: self.wipe, objects: self.queue.iter().cloned().collect(), keep }
    }
    pub fn done(&self) -> bool {
        let is_listed = self.prepared && self.cursor.is_none();
        is_listed && self.queue.is_empty() && self.in_flight.is_empty() && self.surplus_pages == 0
    }
    /// Returns the object after which the next page is to be listed, if the queue is running low.
    pub fn wants_listing(&mut self) -> Option<HObject> {
        if !self.prepared || self.listing || self.queue.len() > COPIES_IN_FLIGHT_MAX {
            return None;
        }
        let cursor = self.cursor.clone()?;
        self.listing = true;
        Some(cursor)
    }
    /// Queues the objects of a page that the replica may not have. The last one is always sent, so that the listing waits
    /// for the replica and does not pass through the whole PG in one turn.
    pub fn on_listed(
        &mut self,
        after: &HObject,
        objects: &[HObject],
        done: bool,
        changed: &Changed,
    ) {
        if self.cursor.as_ref() != Some(after) || !self.listing {
            return;
        }
        self.listing = false;
        self.cursor = if done { None } else { objects.last().cloned() };
        for object in objects {
            let is_there = self.base_of(object).is_some_and(|base| changed.is_as_of(object, base));
            if is_there && self.cursor.as_ref() != Some(object) {
                self.copied += 1;
            } else {
                self.queue.insert(object.clone());
            }
        }
    }
    /// Whether the object has to be sent, and that has not started.
    pub fn is_pending(&self, object: &HObject) -> bool {
        self.cursor.as_ref().is_some_and(|listed| object > listed) || self.queue.contains(object)
    }
    /// Whether the OSD does not have all of the object.
    pub fn is_missing(&self, object: &HObject) -> bool {
        self.is_pending(object) || self.in_flight.contains(object)
    }
    /// Moves a queued object to the front, because a client waits for it. Its older clones go first, because they may
    /// need blocks of the outdated head.
    pub fn hurry(&mut self, object: &HObject) {
        if self.queue.contains(object) && !self.urgent.contains(object) {
            let oldest = HObject { snap: SnapId(0), ..object.clone() };
            self.urgent.extend(self.queue.range(&oldest..=object).cloned());
        }
    }
    /// The number of missing objects. During a backfill it is estimated from the PG's total, `objects`.
    pub fn lacking(&self, objects: u64) -> u64 {
        let known = (self.queue.len() + self.in_flight.len()) as u64;
        if self.cursor.is_some() { known.max(objects.saturating_sub(self.copied)) } else { known }
    }
    /// The next object to send, and the version at which the replica has it.
    pub fn next(&mut self) -> Option<(HObject, Option<u64>)> {
        if !self.prepared {
            return None;
        }
        // An object in flight may have been queued again, and waits for its first transfer. The clones and the head of
        // one object are sent one at a time, the oldest first, because each is made from an earlier one
        // (`recovery/sharing.rs`).
        let waits = |o: &HObject| self.in_flight.iter().any(|other| is_same_but_snap(o, other));
        let most =
            if self.is_shallow { COPIES_IN_FLIGHT_MAX_SHALLOW } else { COPIES_IN_FLIGHT_MAX };
        let ordinary = self.queue.iter().take_while(|_| self.in_flight.len() < most);
        let object = self.urgent.iter().chain(ordinary).find(|o| !waits(o))?.clone();
        self.urgent.remove(&object);
        self.queue.remove(&object);
        self.in_flight.insert(object.clone());
        let base = self.base_of(&object);
        Some((object, base))
    }
}

/// Whether the two are the head or clones of the same object.
fn is_same_but_snap(one: &HObject, other: &HObject) -> bool {
    let has_name = one.hash == other.hash && one.name == other.name && one.key == other.key;
    has_name && one.nspace == other.nspace && one.pool == other.pool
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    #[test]
    fn an_urgent_head_does_not_overtake_its_clones() {
        let head = HObject::head(PoolId(1), "", "", "x");
        let clone = HObject { snap: SnapId(4), ..head.clone() };
        let mut copy = Copying::objects([head.clone(), clone.clone()].into(), 0, BTreeSet::new());
        copy.prepared = true;
        copy.hurry(&head);
        assert_eq!(copy.next(), Some((clone, None)));
    }

    #[test]
    fn an_object_that_a_client_waits_for_is_sent_first_and_once() {
        let all: BTreeSet<HObject> =
            (0..20).map(|n| HObject::head(PoolId(1), "", "", &n.to_string())).collect();
        let last = all.last().unwrap().clone();
        let mut copy = Copying::objects(all, 0, BTreeSet::new());
        copy.prepared = true;
        while copy.next().is_some() {}
        assert_eq!(copy.in_flight.len(), COPIES_IN_FLIGHT_MAX);
        for expected in [Some((last.clone(), None)), None] {
            copy.hurry(&last);
            assert_eq!(copy.next(), expected);
        }
    }

    #[test]
    fn clones_and_head_of_one_object_go_one_after_the_other() {
        let head = |name| HObject::head(PoolId(1), "", "", name);
        let clone = |snap| HObject { snap: SnapId(snap), ..head("a") };
        let all = [head("a"), clone(7), clone(3), head("b")];
        let mut copy = Copying::objects(all.into_iter().collect(), 0, BTreeSet::new());
        copy.prepared = true;
        let mut order = Vec::new();
        while let Some((first, _)) = copy.next() {
            order.push(first);
            while let Some((more, _)) = copy.next() {
                order.push(more);
            }
            assert!(copy.in_flight.len() <= 2, "{:?}", copy.in_flight);
            copy.in_flight.retain(|object| *object == head("b"));
        }
        order.retain(|object| *object != head("b"));
        assert_eq!(order, [clone(3), clone(7), head("a")]);
    }
}
