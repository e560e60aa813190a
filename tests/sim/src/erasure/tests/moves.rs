//! Positions that the map gives to other OSDs.

use super::scripted::{KIB, Scripted, patient};
use super::*;

const OBJECTS: usize = 8;

fn safe_to_destroy(pool: &mut Scripted) -> Value {
    let order = json!({ "prefix": "osd safe-to-destroy", "ids": ["all"], "format": "json" });
    pool.order(order)["safe_to_destroy"].take()
}

#[test]
fn an_osd_keeps_its_positions_until_their_destinations_have_every_chunk() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 4, 64 << 20);
    pool.write_objects(OBJECTS, 64 * KIB);
    let (chunks, before) = (pool.positions_on(3), map_of(&pool.cluster).clone());
    pool.order(json!({ "prefix": "osd set", "key": "norebalance" }));
    pool.order(json!({ "prefix": "osd out", "ids": ["3"] }));
    pool.wait_until("moving", |pool| pool.has_state("remapped+backfilling"));
    for pg in (0..OBJECTS).map(|number| pool.locate(&number.to_string()).0) {
        let acting = map_of(&pool.cluster).pg_to_up_acting(pg).acting;
        assert_eq!(acting, before.pg_to_up_acting(pg).acting, "{pg}");
    }
    let status = pool.order(json!({ "prefix": "status", "format": "json" }))["pgmap"].take();
    assert!(status["misplaced_objects"].as_u64() >= Some(chunks.len() as u64), "{status}");
    assert!(status["degraded_objects"].is_null(), "{status}");
    assert_eq!(safe_to_destroy(&mut pool), json!([]));

    // New chunks go to both, so nothing is left to copy when all objects have been replaced.
    pool.write_objects(OBJECTS, 64 * KIB);
    assert!(!chunks.is_empty() && pool.positions_on(3).len() >= chunks.len());
    pool.wait_until("handed over", |pool| pool.positions_on(3).is_empty());
    pool.order(json!({ "prefix": "osd unset", "key": "norebalance" }));
    pool.assert_stores_agree();
    assert_eq!(safe_to_destroy(&mut pool), json!([3]));
}
