//! A primary and a replica that was away, each with a store. Both take themselves for osd.0, and the other for osd.1.

use super::*;
use crate::pg::log::{ENTRIES_KEPT, TRIM_BATCH};

const BLOCK: u64 = 4096;
const OBJECT_BYTES: u64 = 16 * BLOCK;
const BEYOND_LOG: u64 = (ENTRIES_KEPT + TRIM_BATCH) as u64 + 4;

/// The xattrs, omap and data of an object.
type Contents = (Vec<(Bytes, Bytes)>, Vec<(Bytes, Bytes)>, Vec<u8>);

struct Pair {
    primary: World,
    replica: World,
    epoch: Epoch,
    tid: u64,
    /// What the replica has got since it returned: bytes of data, and first chunks.
    bytes: u64,
    objects: u64,
}

impl Pair {
    fn with_objects(count: u64, miss_one_in: u32) -> Self {
        let primary = World::missing(&[0, 1], miss_one_in);
        let replica = World::missing(&[1, 0], miss_one_in);
        let mut pair = Self { primary, replica, epoch: Epoch(3), tid: 0, bytes: 0, objects: 0 };
        pair.next_map(true, true);
        pair.exchange();
        (0..count).for_each(|n| pair.write(n, 0, OBJECT_BYTES));
        pair
    }

    fn next_map(&mut self, is_up: bool, is_acting: bool) {
        self.epoch = self.epoch.next();
        for (w, [primary, replica]) in [(&mut self.primary, [0, 1]), (&mut self.replica, [1, 0])] {
            let mut map = (*w.view.map).clone();
            (map.epoch, map.info[primary].up_thru) = (self.epoch, self.epoch);
            map.info[replica].up_from = self.epoch;
            map.state[replica] = osd_state::EXISTS | if is_up { osd_state::UP } else { 0 };
            map.xinfo[replica].dead_epoch = self.epoch;
            map.pools.get_mut(&PG.pool).unwrap().min_size = 1;
            let up = [primary as i32, replica as i32];
            map.pg_upmap.insert(PG, up.to_vec());
            map.pg_temp.insert(PG, up[..1 + usize::from(is_acting)].to_vec());
            w.view = View::new(Rc::new(map), true, Default::default());
            w.sent.clear();
            w.map();
        }
        self.primary.lent.clear();
    }

    /// Delivers the oldest message in each direction. Returns false if there is none.
    fn deliver(&mut self) -> bool {
        let next = |w: &mut World| (!w.sent.is_empty()).then(|| w.sent.remove(0).1);
        let (to_replica, to_primary) = (next(&mut self.primary), next(&mut self.replica));
        if let Some(Body::Push { chunk, .. }) = &to_replica {
            self.bytes += chunk.data.len() as u64;
            self.objects += u64::from(chunk.first);
        }
        let is_any = to_replica.is_some() || to_primary.is_some();
        for (w, body) in [(&mut self.replica, to_replica), (&mut self.primary, to_primary)] {
            if let Some(body) = body {
                w.sent = w.told_in(self.epoch, body);
            }
        }
        is_any
    }

    fn exchange(&mut self) {
        while self.deliver() {}
    }

    fn start(&mut self, object: u64, op: Op) {
        self.tid += 1;
        self.primary.send(self.tid, &format!("o{object}"), op);
        self.primary.settle();
    }

    fn run(&mut self, object: u64, op: Op) {
        self.start(object, op);
        self.exchange();
        assert_eq!(self.primary.results().pop(), Some((self.tid, 0)));
    }

    fn new_data(&self, block: u64, bytes: u64) -> Op {
        Op::write(block * BLOCK, Bytes::from(self.tid.to_le_bytes().repeat(bytes as usize / 8)))
    }

    fn write(&mut self, object: u64, block: u64, bytes: u64) {
        self.run(object, self.new_data(block, bytes));
    }

    fn snapshot(&mut self, seq: u64) {
        self.primary.snap_context = SnapContext { seq, snaps: (1..=seq).rev().collect() };
    }

    /// Has the primary's tick enforce a budget that leaves the blocks of its record and not the names.
    fn lose_names(&mut self) {
        let bytes = self.primary.shard.shared.pgs[&PG].local.changed().bytes();
        let shards = crate::pg::changed::OSD_BYTES_MAX.value / bytes + 1;
        self.primary.shard.shared.store.shards = shards.try_into().unwrap();
        self.primary.shard.on_tick(NOW, &self.primary.view, &mut Vec::new());
        self.primary.shard.shared.store.shards = 1;
    }

    fn contents(w: &mut World, epoch: Epoch) -> BTreeMap<HObject, Contents> {
        let (first, mut all) = (HObject::lower_bound(PG.pool, 0), BTreeMap::new());
        let mut after = Some(first);
        while let Some(from) = after.take() {
            let Some((_, Body::Listed { objects, done, .. })) =
                w.told_in(epoch, Body::List { after: from }).pop()
            else {
                panic!("the PG is not listed");
            };
            after = objects.last().cloned().filter(|_| !done);
            all.extend(objects.into_iter().map(|object| (object, Contents::default())));
        }
        let outsider = OsdId(2);
        for (object, (xattrs, omap, data)) in &mut all {
            let mut said = w.start_push(outsider, object.clone());
            while let Some((_, Body::Push { object, seq, chunk })) = said.pop() {
                if chunk.first {
                    xattrs.clear();
                }
                data.resize(data.len().max(chunk.size as usize), 0);
                data[chunk.offset as usize..][..chunk.data.len()].copy_from_slice(&chunk.data);
                xattrs.extend(chunk.xattrs);
                omap.extend(chunk.omap);
                said = w.told_by(outsider, epoch, Body::PushAck { object, seq, begun: false });
            }
        }
        all
    }

    /// Ends the recovery, and compares the two copies. Returns the blocks of data that the replica has got.
    fn finish(&mut self) -> u64 {
        self.exchange();
        assert!(self.primary.lent.contains(&Vec::new()), "the target is not complete");
        self.next_map(true, true);
        self.exchange();
        let ours = Self::contents(&mut self.primary, self.epoch);
        assert!(!ours.is_empty() && ours == Self::contents(&mut self.replica, self.epoch));
        self.bytes / BLOCK
    }

    fn recover(&mut self) -> u64 {
        self.next_map(true, false);
        self.finish()
    }
}

#[test]
fn a_backfill_without_names_costs_only_the_changed_blocks_at_any_size() {
    for objects in [40, 400] {
        let mut pair = Pair::with_objects(objects, 0);
        pair.next_map(false, false);
        (0..BEYOND_LOG).for_each(|n| pair.write(n, n % 16, BLOCK));
        pair.run(30, Op::delete());
        pair.write(objects, 0, BLOCK);
        pair.lose_names();
        pair.next_map(true, false);
        while !pair.replica.shard.shared.pgs[&PG].is_incomplete() {
            assert!(pair.deliver(), "it is not backfilled");
        }
        assert_eq!(pair.finish(), BEYOND_LOG + 1);
        assert!(pair.objects <= BEYOND_LOG + 1 + objects / 64, "{} objects", pair.objects);
    }
}

#[test]
fn new_clones_are_made_from_the_outdated_head_and_share_its_blocks() {
    for (miss_one_in, has_names) in [(0, true), (0, false), (3, false)] {
        let mut pair = Pair::with_objects(BEYOND_LOG, miss_one_in);
        pair.next_map(false, false);
        for snap in 1..=2 {
            pair.snapshot(snap);
            (0..BEYOND_LOG).for_each(|n| pair.write(n, snap, BLOCK));
        }
        if !has_names {
            pair.lose_names();
        }
        assert_eq!(pair.recover(), 2 * 2 * BEYOND_LOG);
        let stored = |w: &World| w.shard.shared.store.statfs().data;
        assert_eq!(stored(&pair.replica), stored(&pair.primary));
    }
}

/// This is what a fold does to the overlay of an erasure-coded object, and a discard to an image.
#[test]
fn blocks_that_have_become_holes_are_not_sent() {
    let mut pair = Pair::with_objects(2, 0);
    pair.next_map(false, false);
    pair.run(0, Op::zero(BLOCK, 12 * BLOCK));
    pair.write(0, 5, BLOCK);
    pair.run(1, Op::truncate(0));
    pair.run(1, Op::truncate(OBJECT_BYTES - 100));
    assert_eq!(pair.recover(), 1);
}

/// Clients write, truncate, roll back, remove and take snapshots, while the replica is away and while it is recovered.
#[test]
fn a_replica_that_returns_under_load_ends_with_the_contents_of_the_primary() {
    for seed in 0..24_u64 {
        let mut random = seed;
        let mut roll = move |n: u64| {
            random = random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            (random >> 33) % n
        };
        let (mut pair, mut snap) = (Pair::with_objects(30, 0), 0);
        pair.next_map(false, false);
        for step in 0..160 {
            if step == 60 {
                if seed % 3 > 0 {
                    pair.lose_names();
                }
                pair.next_map(true, false);
            }
            let key = Bytes::from(roll(4).to_string());
            let op = match roll(24) {
                0 => Op::delete(),
                1 if snap > 0 => sharing::rollback(1 + roll(snap)),
                2 => Op::truncate(roll(OBJECT_BYTES)),
                3 | 4 => Op::zero(roll(OBJECT_BYTES), roll(OBJECT_BYTES)),
                5 => Op::omap_set_vals(&[(key, Bytes::from(step.to_string()))]),
                _ => pair.new_data(roll(18), 8 * (1 + roll(1000))),
            };
            if roll(30) == 0 {
                snap += 1;
                pair.snapshot(snap);
            }
            pair.start(roll(24), op);
            (0..roll(5)).for_each(|_| _ = pair.deliver());
        }
        pair.finish();
    }
}

#[test]
fn a_long_missing_set_is_stored_in_several_transactions() {
    let mut w = World::with_acting(&[1, 0]);
    let objects = (0..5000).map(|n| HObject::head(PG.pool, "", "", &n.to_string())).collect();
    let body = Body::Prepare { wipe: false, objects, keep: true };
    let mut out = Vec::new();
    w.shard.on_peer(NOW, &w.view, PRIMARY, PeerMessage { pg: PG, epoch: Epoch(3), body }, &mut out);
    w.take(out);
    let missing = |w: &World| w.shard.shared.pgs[&PG].local.dirty().count();
    let mut before = 0;
    while w.sent.is_empty() {
        assert!(missing(&w) - before <= 1024);
        before = missing(&w);
        assert!(w.step());
    }
    assert_eq!(w.sent, [(PRIMARY, Body::Prepared)]);
    assert_eq!(missing(&w.restarted()), 5000);
}
