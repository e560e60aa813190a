//! What an epoch costs a core, and what holds while a core has not applied one yet.

use super::*;
use crate::node::hop::FromLeader;
use crate::node::intake::CHOICES_PER_TURN;
use maps::Incremental;
use messenger::messages::peer::Heartbeat;

const LARGE: PoolId = PoolId(2);

/// Gives core 0 the next epoch.
pub(super) fn publish(w: &mut World, edit: impl FnOnce(&mut Incremental)) {
    let mut inc = Incremental::new(w.map.fsid, w.map.epoch.next(), w.now.wall);
    edit(&mut inc);
    w.map.apply(&inc).unwrap();
    let update = OsdMapUpdate {
        fsid: inc.fsid,
        incrementals: BTreeMap::from([(inc.epoch, inc.encode().into())]),
        fulls: BTreeMap::new(),
        oldest: inc.epoch,
        newest: inc.epoch,
    };
    let mut fx = Vec::new();
    w.nodes[0].on_osd_maps(w.now, update, &mut fx);
    w.perform(0, fx);
    w.settle();
}

/// Creates a pool whose placement takes each of two cores a little more than `turns` turns. Its last PG is on this OSD.
fn create_pool(w: &mut World, turns: usize) -> PgId {
    let pg_num = (2 * turns * CHOICES_PER_TURN.value / 8 + 2) as u32;
    let last = PgId { pool: LARGE, seed: pg_num - 1 };
    publish(w, |inc| {
        inc.new_pools.insert(LARGE, PgPool::new_replicated(8, pg_num, 0, inc.epoch, inc.modified));
        inc.new_pool_names.insert(LARGE, "large".into());
        inc.new_pg_temp.insert(last, vec![0]);
    });
    last
}

/// Runs turns until all cores have the newest map, and returns their number.
fn catch_up(w: &mut World) -> usize {
    let mut turns = 0;
    while w.nodes.iter().any(|node| node.next_deadline() == Instant::ZERO) {
        w.pass(Duration::from_micros(1));
        turns += 1;
    }
    assert!(w.nodes.iter().all(|node| node.epoch() == w.map.epoch));
    turns
}

#[test]
fn a_large_pool_is_placed_in_many_turns_and_its_pgs_miss_no_epoch() {
    for turns in [2, 20] {
        let mut w = World::new(2);
        let last = create_pool(&mut w, turns);
        let created = w.map.epoch;
        publish(&mut w, |_| {});
        assert!((turns - 1..=turns).contains(&catch_up(&mut w)));
        let (core, slot) = w.nodes[0].core.place_of(last);
        let pg = &w.nodes[core.0 as usize].shards[slot].shared.pgs[&last];
        assert_eq!((pg.since(), pg.local.copy_info().past.unknown), (created, false));
    }
}

#[test]
fn an_epoch_that_moves_no_pg_does_not_copy_the_map() {
    let mut w = World::new(2);
    let addresses = |w: &World| -> Vec<*const OsdMap> {
        w.nodes.iter().map(|node| Rc::as_ptr(node.core.history.map().unwrap())).collect()
    };
    let (before, mut pool) = (addresses(&w), w.map.pools[&POOL].clone());
    pool.snap_seq += 1;
    publish(&mut w, |inc| drop(inc.new_pools.insert(POOL, pool)));
    assert_eq!((catch_up(&mut w), addresses(&w)), (0, before));
}

#[test]
fn a_pg_that_moves_here_asks_the_osd_that_had_its_parent() {
    let mut w = World::before_start(1);
    let [parent, child] = [0, 1].map(|seed| PgId { pool: LARGE, seed });
    w.add_osds(5);
    w.map.pools.insert(LARGE, PgPool::new_replicated(1, 1, 0, Epoch(2), w.now.wall));
    w.map.pg_temp.insert(parent, vec![3]);
    w.start();
    let pool = PgPool { pg_num: 2, pgp_num: 2, ..w.map.pools[&LARGE].clone() };
    publish(&mut w, |inc| {
        inc.new_pools.insert(LARGE, pool);
        inc.new_pg_temp.insert(child, vec![0]);
    });
    let (node, slot) = (&w.nodes[0], w.nodes[0].core.place_of(child).1);
    let progress = node.shards[slot].shared.pgs[&child].progress(node.core.view.as_ref().unwrap());
    assert_eq!(progress.asked, [OsdId(3)]);
}

#[test]
fn no_lease_is_granted_or_used_across_a_map_that_waits() {
    let (mut w, peer) = (World::new(2), OsdId(1));
    create_pool(&mut w, 4);
    assert!(w.nodes.iter().all(|node| node.epoch() < w.map.epoch));
    let beat = Heartbeat { epoch: w.nodes[0].epoch(), ..Heartbeat::default() };
    assert_eq!(w.nodes[0].confirm(w.now, peer, beat).epoch, w.map.epoch);
    let msg = FromLeader::Lease([(peer, Instant::NEVER)].into()).into();
    w.input(1, Input::Hop { from: CoreId(0), msg });
    let has_lease = |w: &World| w.nodes[1].shards[0].shared.lease.until.contains_key(&peer);
    assert!(!has_lease(&w));
    catch_up(&mut w);
    assert!(has_lease(&w));
}

#[test]
fn a_request_waits_for_the_map_that_it_was_sent_with() {
    let mut w = World::new(2);
    let stats = |w: &mut World| {
        [0, 1].map(|pg| {
            w.send(9, pg, Op::stat());
            w.settle();
            w.replies.pop().map(|(_, reply)| reply.result)
        })
    };

    // One write comes from its client, and one from a core that has the map already.
    let current = w.map.epoch;
    w.map.epoch = current.next();
    client_writes(&mut w, 0, 1, 0);
    w.send(2, 1, Op::write_full(pattern(9)));
    w.map.epoch = current;
    w.settle();
    assert_eq!(stats(&mut w), [Some(types::errno::ENOENT); 2]);

    publish(&mut w, |_| {});
    assert_eq!(stats(&mut w), [Some(0); 2]);
}

#[test]
fn a_turn_copies_fewer_maps_in_a_larger_cluster() {
    let applied = [400, 4000].map(|osds| {
        let mut w = World::before_start(1);
        w.map.set_max_osd(osds);
        w.start();
        let first = w.map.epoch;
        let mut incrementals = BTreeMap::new();
        for weight in 1..=50 {
            let mut inc = Incremental::new(w.map.fsid, w.map.epoch.next(), w.now.wall);
            inc.new_weight.insert(OsdId(0), maps::WEIGHT_IN - weight);
            w.map.apply(&inc).unwrap();
            incrementals.insert(inc.epoch, inc.encode().into());
        }
        let (fsid, fulls, newest) = (w.map.fsid, BTreeMap::new(), w.map.epoch);
        let update = OsdMapUpdate { fsid, incrementals, fulls, oldest: first, newest };
        let mut fx = Vec::new();
        w.nodes[0].agenda.note(Inputs::Other);
        w.nodes[0].on_osd_maps(w.now, update, &mut fx);
        let applied = w.nodes[0].epoch().0 - first.0;
        w.perform(0, fx);
        catch_up(&mut w);
        applied
    });
    assert!(applied[0] <= 11 && applied[1] <= 2, "{applied:?}");
}
