//! Whether a pool's CRUSH rule gives each PG two replicas in each room. With only one, the loss of
//! a single OSD would stop the PG.

use crush::{CrushMap, Scratch};
use maps::stretch::{ROOMS, Room, Rooms};
use maps::{OsdMap, PgPool, WEIGHT_IN};
use std::collections::BTreeMap;
use types::{OsdId, PoolId};

/// The placements that are tried. A PG that a rarer fault leaves in one room stays inactive.
const SAMPLES: u32 = 256;

/// Why a pool could not survive the loss of either room. OSDs that are out count as in, because
/// that is no fault of the rule.
pub fn fault(crush: &CrushMap, rooms: &Rooms, pool: &PgPool) -> Option<String> {
    if !pool.is_replicated() {
        return Some("it is erasure-coded, and its log would not survive a room".into());
    }

    let (weights, scratch) = (vec![WEIGHT_IN; crush.max_devices as usize], &mut Scratch::new());
    let spans = |input| {
        let rule = pool.crush_rule.into();
        let osds = crush.do_rule(rule, input, pool.size.into(), &weights, None, scratch);
        let inside = |room| osds.iter().filter(move |id| rooms.room_of(OsdId(**id as u32)) == room);
        let has_two = |room: &&Room| inside(Some(room.id)).count() >= 2;
        rooms.all().iter().filter(has_two).count() >= ROOMS as usize
    };
    (!(0..SAMPLES).all(spans)).then(|| {
        let rule = crush.rule_names.get(&pool.crush_rule.into()).map_or("", String::as_str);
        let size = pool.size;
        format!("with size {size}, the rule '{rule}' leaves a room with fewer than two replicas")
    })
}

/// The pools of a stretched cluster that have a [`fault`].
pub fn faults(map: &OsdMap, rooms: &Rooms) -> BTreeMap<PoolId, String> {
    let mut known = BTreeMap::new();
    let of_pool = |(id, pool): (&PoolId, &PgPool)| {
        let why = known.entry((pool.crush_rule, pool.size));
        Some((*id, why.or_insert_with(|| fault(&map.crush, rooms, pool)).clone()?))
    };
    map.pools.iter().filter_map(of_pool).collect()
}
