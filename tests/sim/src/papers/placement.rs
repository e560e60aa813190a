//! What CRUSH and the balancer achieve on a map alone, without daemons.

use crate::large::site::REPLICAS;
use crate::plan::Racks;
use maps::{OsdMap, PgPool, Scratch, WEIGHT_IN, osd_state};
use mon::balancer::upmap::{Limits, Step};
use mon::budget::{Budget, finish};
use mon::osd_service::cores::{Cores, Layout};
use mon::osd_service::placements::Placements;
use mon::osd_service::swap::Swaps;
use std::ops::Range;
use std::rc::Rc;
use types::{Epoch, Fsid, OsdId, PoolId, UTime};

const POOL: PoolId = PoolId(1);
/// A CRUSH weight of 1.
const WEIGHT: u32 = 0x1_0000;
/// With this number of PG replicas on each OSD, the data that one OSD moves varies by only 3%.
const MOVED_REPLICAS_PER_OSD: u32 = 1000;

/// How evenly PG replicas are spread over OSDs, in percent of the mean.
#[derive(Debug, Clone, Copy)]
pub struct Spread {
    pub deviation: f64,
    /// The excess of the fullest OSD.
    pub fullest: f64,
}

/// The replicas that each change moves, divided by the least that would keep the cluster even.
#[derive(Debug, Clone, Copy)]
pub struct Movement {
    pub osd_out: f64,
    pub osd_added: f64,
    pub host_added: f64,
    pub rack_added: f64,
}

/// Returns the spread with CRUSH alone, and when the balancer has finished.
pub fn spread(racks: Racks, replicas_per_osd: u32) -> [Spread; 2] {
    let mut map = Rc::new(map_of(racks, replicas_per_osd));
    let before = spread_of(&map);
    let placements = Placements::new(&Budget::default(), &map);
    let mut swaps = Swaps::default();
    loop {
        let step = Step {
            map: map.clone(),
            placements: placements.clone(),
            swaps: swaps.clone(),
            cores: Cores::new(map.osds().map(|_| Layout::ONE_CORE)),
            usage: Default::default(),
            pools: vec![POOL],
            empty: Default::default(),
            limits: Limits { moves: usize::MAX, deviation: 1.0 },
        };
        let changes = finish(placements.budget(), step.plan());
        if changes.is_empty() {
            return [before, spread_of(&map)];
        }
        swaps.set(Rc::make_mut(&mut map), changes);
    }
}

pub fn movement(racks: Racks) -> Movement {
    let map = map_of(racks, MOVED_REPLICAS_PER_OSD);
    let (osds, before) = (map.max_osd(), placement(&map));
    let factor = |changed: &OsdMap, optimal_share: f64| {
        let new = |(from, to): (&Vec<OsdId>, Vec<OsdId>)| {
            to.iter().filter(|osd| !from.contains(osd)).count()
        };
        let moved: usize = before.iter().zip(placement(changed)).map(new).sum();
        moved as f64 / (optimal_share * f64::from(REPLICAS) * before.len() as f64)
    };
    let adding = |count: u32, location: &dyn Fn(u32) -> String| {
        let mut changed = map.clone();
        add(&mut changed, osds..osds + count, location);
        factor(&changed, f64::from(count) / f64::from(osds + count))
    };
    let mut one_out = map.clone();
    one_out.weight[0] = 0;
    Movement {
        osd_out: factor(&one_out, 1.0 / f64::from(osds)),
        osd_added: adding(1, &|_| racks.location(0)),
        host_added: adding(racks.osds_per_host, &|_| "root=default rack=rack0 host=new".into()),
        rack_added: adding(racks.osds_per_rack, &|osd| racks.location(osd)),
    }
}

fn map_of(racks: Racks, replicas_per_osd: u32) -> OsdMap {
    let (osds, now) = (Racks::COUNT * racks.osds_per_rack, UTime::default());
    let mut map = OsdMap::new(Fsid([1; 16]), now);
    map.set_crush(mon::placement::initial(Racks::BUCKET_TYPE).expect("the type exists"));
    add(&mut map, 0..osds, &|osd| racks.location(osd));
    let pg_num = osds * replicas_per_osd / REPLICAS;
    map.pools.insert(POOL, PgPool::new_replicated(REPLICAS as u8, pg_num, 0, Epoch(1), now));
    map
}

fn add(map: &mut OsdMap, osds: Range<u32>, location: &dyn Fn(u32) -> String) {
    let mut crush = crush::CrushMap::clone(&map.crush);
    map.set_max_osd(osds.end);
    for osd in osds {
        let location = mon::placement::from_text(&location(osd));
        let added = crush.insert_item(osd as i32, WEIGHT, &format!("osd.{osd}"), &location);
        added.expect("the OSD is new");
        map.state[osd as usize] = osd_state::EXISTS | osd_state::UP;
        map.weight[osd as usize] = WEIGHT_IN;
    }
    map.set_crush(crush);
}

/// The OSDs of each PG.
fn placement(map: &OsdMap) -> Vec<Vec<OsdId>> {
    let mut scratch = Scratch::new();
    let osds_of = |pg| map.pg_to_up_acting_with(pg, &mut scratch).up_osds().collect();
    map.pgs_of_pool(POOL).map(osds_of).collect()
}

fn spread_of(map: &OsdMap) -> Spread {
    let mut counts = vec![0.0; map.max_osd() as usize];
    placement(map).iter().flatten().for_each(|osd| counts[osd.0 as usize] += 1.0);
    let mean = counts.iter().sum::<f64>() / counts.len() as f64;
    let excesses = || counts.iter().map(|count| 100.0 * (count / mean - 1.0));
    let variance = excesses().map(|excess| excess * excess).sum::<f64>() / counts.len() as f64;
    Spread { deviation: variance.sqrt(), fullest: excesses().fold(0.0, f64::max) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crush_spreads_as_in_the_paper_and_the_balancer_to_one_pg() {
        let [crush, balanced] = spread(Racks::of(60, 4), 100);
        assert!((7.0..13.0).contains(&crush.deviation), "{crush:?}");
        assert!(balanced.fullest < 1.01, "{balanced:?}");
    }

    #[test]
    fn marking_an_osd_out_and_adding_a_rack_move_about_the_optimum() {
        let moved = movement(Racks::of(10, 4));
        assert!((0.9..1.2).contains(&moved.osd_out), "{moved:?}");
        assert!((0.9..1.2).contains(&moved.rack_added), "{moved:?}");
    }
}
