//! Which monitors should lead, and when a leader makes way for a better one.
//! docs/design/0024-two-rooms.md#the-leader

use super::preferred_room;
use crate::config_service::ConfigService;
use crate::mon_service::MonService;
use crate::osd_service::OsdService;
use crate::quorum::Candidacy;
use maps::mon_map::strategy;
use maps::stretch::{Phase, RoomId};
use std::time::Duration;
use types::Instant;

/// A better monitor must have been in the quorum for this long.
const PRESENT_FOR: Duration = Duration::from_secs(2);
/// The longest time between two tries, up to which it doubles. The better monitor may be unable to
/// win, and each try leaves the cluster without a leader.
const STEP_DOWN_EVERY: Duration = Duration::from_secs(30);

/// The committed state that ranks the monitors.
#[derive(Clone, Copy)]
pub struct Leaders<'a> {
    pub mon: &'a MonService,
    pub osd: &'a OsdService,
    pub config: &'a ConfigService,
}

impl<'a> Leaders<'a> {
    /// The name of the bucket, of the rooms' type, that a monitor's location has.
    pub fn location_of(self, monitor: &str) -> Option<&'a String> {
        let kind = self.osd.crush().types.get(&self.osd.map().stretch?.bucket)?;
        self.mon.map.mons.get(monitor)?.crush_location.get(kind)
    }

    fn room_of(self, monitor: &str) -> Option<RoomId> {
        Some(self.osd.rooms().named(self.location_of(monitor)?)?.id)
    }

    /// The room that is to win if the link fails, and so should have the leader.
    fn chosen_room(self) -> Option<RoomId> {
        let survivor = Phase::of(self.osd.map())?.survivor();
        survivor.or_else(|| Some(preferred_room(self.osd, self.config)?.id))
    }

    /// The chosen room, or else that of this monitor, which keeps its quorum if it leads.
    pub fn favoured_room(self) -> Option<RoomId> {
        self.chosen_room().or_else(|| self.room_of(&self.mon.name))
    }

    pub fn candidacy(self, monitor: &str) -> Candidacy {
        let map = &self.mon.map;
        if map.election_strategy != strategy::CLASSIC && map.disallowed_leaders.contains(monitor) {
            Candidacy::LastResort
        } else if self.chosen_room().is_some_and(|room| self.room_of(monitor) != Some(room)) {
            Candidacy::Second
        } else {
            Candidacy::First
        }
    }
}

#[derive(Debug, Default)]
pub struct Succession {
    /// Since when this leader has heard a better candidate.
    outranked_since: Option<Instant>,
    not_before: Instant,
    /// The time from the last try to `not_before`.
    pause: Duration,
}

impl Succession {
    /// Runs at each tick. `present` has the monitors that this one hears as their leader.
    pub fn must_step_down(
        &mut self,
        now: Instant,
        leaders: Leaders<'_>,
        present: &[String],
    ) -> bool {
        let own = leaders.candidacy(&leaders.mon.name);
        let is_outranked = present.iter().any(|other| leaders.candidacy(other) < own);
        self.outranked_since = is_outranked.then(|| self.outranked_since.unwrap_or(now));

        let is_due = |since: Instant| now >= self.not_before.max(since + PRESENT_FOR);
        let steps_down = self.outranked_since.is_some_and(is_due);
        if steps_down {
            let is_retry = now < self.not_before + STEP_DOWN_EVERY;
            let doubled = if is_retry { self.pause * 2 } else { Duration::ZERO };
            self.pause = doubled.clamp(PRESENT_FOR, STEP_DOWN_EVERY);
            self.not_before = now + self.pause;
        }
        steps_down
    }
}
