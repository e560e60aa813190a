//! Which failure reports count when they cross the link between two rooms.
//! docs/design/0024-two-rooms.md#the-link
//!
//! If that link fails, the OSDs of each room report those of the other. One room is the *winner*,
//! and the reports against it are set back, so that only the other goes down.

use super::placements::Placer;
use maps::stretch::{Phase, RoomId, Rooms};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use types::timeouts::HEARD_FOR;
use types::{Instant, OsdId};

#[derive(Debug, Default)]
pub struct Link {
    /// The room that wins if the placement of the data does not decide.
    pub favoured: Option<RoomId>,
    /// The last beacon that each OSD has really sent.
    beacons: BTreeMap<OsdId, Instant>,
    /// It is chosen when a report needs it, and kept until the next epoch.
    winner: OnceCell<Option<RoomId>>,
}

impl Link {
    pub fn on_beacon(&mut self, now: Instant, osd: OsdId) {
        self.beacons.insert(osd, now);
    }

    pub fn on_epoch(&mut self) {
        self.winner.take();
    }

    /// Whether an OSD is running in the room that wins. `placer` has the committed map.
    pub fn protects(&self, now: Instant, placer: &Placer<'_>, rooms: &Rooms, osd: OsdId) -> bool {
        let is_heard = self.beacons.get(&osd).is_some_and(|at| now.since(*at) < HEARD_FOR);
        is_heard && rooms.room_of(osd) == *self.winner.get_or_init(|| self.choose(placer, rooms))
    }

    /// The survivor has every write. Otherwise a room that can serve all PGs beats the favoured.
    fn choose(&self, placer: &Placer<'_>, rooms: &Rooms) -> Option<RoomId> {
        let map = placer.map;
        let serves_all = |room: &RoomId| {
            let mut pgs = map.pools.keys().flat_map(|pool| map.pgs_of_pool(*pool));
            pgs.all(|pg| placer.mapping(pg).acting_osds().any(|o| rooms.room_of(o) == Some(*room)))
        };
        let candidates = || self.favoured.into_iter().chain(rooms.all().iter().map(|room| room.id));

        let survivor = Phase::of(map).and_then(Phase::survivor);
        survivor.or_else(|| candidates().find(serves_all)).or_else(|| candidates().next())
    }
}
