//! The maps that a core has received and not applied yet. docs/design/0008-failover.md#new-maps
//!
//! A PG needs every epoch from the one that creates it, so an epoch is applied only when the core knows its PGs in that
//! epoch. Finding them can take several turns, during which the core serves with the map that it has.

use crate::map::Next;
use maps::OsdMap;
use messenger::messages::OsdMapUpdate;
use std::collections::{BTreeMap, VecDeque};
use types::bound::Bound;
use types::{Epoch, Instant, OsdId};

/// The OSDs that CRUSH may choose in one turn. That takes about 5 ms in a cluster of 1,000 OSDs.
pub(super) const CHOICES_PER_TURN: Bound =
    Bound { name: "osd.crush_choices_per_turn", value: 2048, least: 8 };
/// With more messages than this in the queue, a turn applies as many as it takes to get below it.
const UPDATES_MAX: Bound = Bound { name: "osd.queued_map_updates", value: 1024, least: 2 };

#[derive(Debug, Default)]
pub(super) struct Intake {
    pub updates: VecDeque<OsdMapUpdate>,
    received: Epoch,
    /// The epoch of the first update whose PGs are being placed.
    pub next: Option<Next>,
    /// The OSDs that CRUSH has chosen in this turn, and the same measure of other work on maps.
    spent: usize,
    /// Leases that core 0 has granted on the strength of maps that may still be in the queue.
    leases: Option<BTreeMap<OsdId, Instant>>,
}

impl Intake {
    pub fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    pub fn push(&mut self, update: OsdMapUpdate) {
        let last = update.incrementals.keys().chain(update.fulls.keys()).max();
        self.received = last.map_or(self.received, |last| self.received.max(*last));
        self.updates.push_back(update);
    }

    /// The newest epoch that has been received. Other cores may have applied it already.
    pub fn received(&self) -> Epoch {
        self.received
    }

    /// How many OSDs CRUSH may still choose in this turn.
    pub fn budget(&self) -> usize {
        match UPDATES_MAX.is_exceeded_by(self.updates.len()) {
            true => CHOICES_PER_TURN.get(),
            false if CHOICES_PER_TURN.is_reached_by(self.spent) => 0,
            false => CHOICES_PER_TURN.get() - self.spent,
        }
    }

    pub fn spend(&mut self, choices: usize) {
        self.spent += choices;
    }

    /// Charges for building a map. Copying the entries of two OSDs takes about as long as one choice.
    pub fn spend_on_copy(&mut self, map: &OsdMap) {
        self.spend(map.state.len() / 2);
    }

    pub fn end_of_turn(&mut self) {
        self.spent = 0;
    }

    pub fn next_deadline(&self) -> Instant {
        if self.is_empty() { Instant::NEVER } else { Instant::ZERO }
    }

    pub fn add_leases(&mut self, until: BTreeMap<OsdId, Instant>) {
        self.leases.get_or_insert_default().extend(until);
    }

    /// The leases that were added, once all maps before them have been applied.
    pub fn take_leases(&mut self) -> Option<BTreeMap<OsdId, Instant>> {
        self.leases.take_if(|_| self.updates.is_empty())
    }
}
