//! Which monitors should lead, and when a leader makes way for a better one.
//! docs/design/0024-two-rooms.md#the-leader

use super::preferred_room;
use crate::quorum::Candidacy;
use crate::services::Services;
use maps::mon_map::strategy;
use maps::stretch::{Phase, RoomId};
use std::time::Duration;
use types::Instant;

/// A better monitor must have been in the quorum for this long.
const PRESENT_FOR: Duration = Duration::from_secs(2);
/// The better monitor may be unable to win, and each try leaves the cluster without a leader.
const STEP_DOWN_EVERY: Duration = Duration::from_secs(30);

/// The name of the bucket, of the rooms' type, that a monitor's location has.
pub fn location_of<'a>(s: &'a Services, monitor: &str) -> Option<&'a String> {
    let kind = s.osd.crush().types.get(&s.osd.map().stretch?.bucket)?;
    s.mon.map.mons.get(monitor)?.crush_location.get(kind)
}

fn room_of(s: &Services, monitor: &str) -> Option<RoomId> {
    Some(s.osd.rooms().named(location_of(s, monitor)?)?.id)
}

/// The room that is to win if the link fails, and so should have the leader.
fn chosen_room(s: &Services) -> Option<RoomId> {
    let survivor = Phase::of(s.osd.map())?.survivor();
    survivor.or_else(|| Some(preferred_room(&s.osd, &s.config)?.id))
}

/// The chosen room, or else that of this monitor, which keeps its quorum if it leads.
pub fn favoured_room(s: &Services) -> Option<RoomId> {
    chosen_room(s).or_else(|| room_of(s, &s.mon.name))
}

pub fn candidacy(s: &Services, monitor: &str) -> Candidacy {
    let map = &s.mon.map;
    if map.election_strategy != strategy::CLASSIC && map.disallowed_leaders.contains(monitor) {
        Candidacy::LastResort
    } else if chosen_room(s).is_some_and(|room| room_of(s, monitor) != Some(room)) {
        Candidacy::Second
    } else {
        Candidacy::First
    }
}

#[derive(Debug, Default)]
pub struct Succession {
    /// Since when this leader has heard a better candidate.
    outranked_since: Option<Instant>,
    not_before: Instant,
}

impl Succession {
    /// Runs at each tick. `present` has the monitors that this one hears as their leader.
    pub fn must_step_down(&mut self, now: Instant, s: &Services, present: &[String]) -> bool {
        let own = candidacy(s, &s.mon.name);
        let is_outranked = present.iter().any(|other| candidacy(s, other) < own);
        self.outranked_since = is_outranked.then(|| self.outranked_since.unwrap_or(now));

        let is_due = |since: Instant| now >= self.not_before.max(since + PRESENT_FOR);
        let steps_down = self.outranked_since.is_some_and(is_due);
        if steps_down {
            self.not_before = now + STEP_DOWN_EVERY;
        }
        steps_down
    }
}
