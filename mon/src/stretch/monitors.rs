//! Where the monitors must be, so that they keep a majority when a room is lost.

use maps::MonMap;
use maps::stretch::{Room, Rooms};

/// Why the monitors would not survive the loss of a room, if so. `kind` names the rooms' type.
pub fn fault(map: &MonMap, rooms: &Rooms, kind: &str, tiebreaker: &str) -> Option<String> {
    let location = |name: &str| map.mons.get(name)?.crush_location.get(kind);
    if let Some(own) = location(tiebreaker).filter(|own| rooms.named(own).is_some()) {
        return Some(format!(
            "the tiebreaker mon.{tiebreaker} is in {kind} {own}, and needs a third site"
        ));
    }

    rooms.all().iter().find_map(|Room { name: room, .. }| {
        let inside = map.ranks.iter().filter(|name| location(name) == Some(room)).count();
        let all = map.ranks.len();
        (inside == 0 || 2 * inside >= all).then(|| {
            format!(
                "{kind} {room} has {inside} of {all} monitors; it needs at least one, and the \
                 others must be a majority without it"
            )
        })
    })
}
