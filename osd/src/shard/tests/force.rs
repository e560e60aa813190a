//! `ceph pg force-backfill`.

use super::*;

#[test]
fn a_pg_is_forced_until_it_is_clean_or_that_is_cancelled() {
    let order = |cancel| ForceOrder { pgs: vec![PG], backfill: true, cancel };
    let forced = |w: &mut World, cancel| {
        let (mut out, view) = (Vec::new(), w.view.clone());
        w.shard.on_force(NOW, &view, &order(cancel), &mut out);
        w.shard.shared.pgs[&PG].forced()
    };
    assert_eq!(forced(&mut World::new(), false), 0, "it is clean");
    let mut peering = World::with_acting(&[0, 1]);
    assert_eq!(forced(&mut peering, false), pg_state::FORCED_BACKFILL);
    assert_eq!(forced(&mut peering, true), 0);
}
