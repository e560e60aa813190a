//! Stores of earlier releases open and convert: also when they are full, across crashes, and with a bad block.

mod releases;

use crate::common::{BLOCK, Model, ModelObject, Rng, long_run, name, seed_range};
use crate::crash::{FATES, crashed_disk};
use crate::flaws::{Flaw, Flaws, blocks_of, contents};
use crate::world::{World, apply_to_model, random_txn};
use bytes::Bytes;
use releases::OldStore;
use seastore::*;
use std::ops::Range;
use types::{HObject, Instant};

/// These have the space to convert at once.
const ROOMY: [&str; 7] = [
    "0.5.0-mixed",
    "0.5.0-chain",
    "0.4.0-mixed",
    "0.3.0-mixed",
    "0.2.0-mixed",
    "second-mixed",
    "0.1.0-mixed",
];
const FULL: [&str; 3] = ["0.5.0-full-of-data", "0.5.0-full-of-omap", "0.5.0-full-zoned"];
const CACHES: [usize; 2] = [StoreConfig::CACHE_BYTES_MIN, 4 << 20];

fn single_bytes(world: &World) -> u64 {
    world.store.single_copies().bytes
}

/// The checkpoint on the device has every page twice, and the store holds `model`. Returns the leaves with old groups.
fn assert_converted(world: &World, model: &Model, what: &str) -> usize {
    assert_eq!(single_bytes(world), 0, "{what}: {}", world.store.space_line());
    let config = StoreConfig { salvage: true, cache_bytes: 64 << 20, ..world.config };
    let mut read_only = World::formatted(world.disk.clone(), config);
    read_only.assert_consistent(what);
    assert!(read_only.contents() == *model, "{what}");
    assert_eq!(single_bytes(&read_only), 0, "{what}");
    read_only.store.cached_leaves_with_old_groups()
}

#[test]
fn stores_of_all_releases_convert_while_they_are_idle() {
    for old in ROOMY.map(OldStore::load) {
        for cache_bytes in CACHES {
            let world = old.open(cache_bytes).mounted();
            let what = format!("{}, cache {cache_bytes}", old.name);
            assert_eq!(assert_converted(&world, &old.model, &what), 0, "{what}");
            let counters = world.remounted().store.counters();
            assert_eq!(counters.checkpoints, 0, "{what}: it converts again");
        }
    }
}

/// Returns false if the store is too full for it.
fn commit(world: &mut World, model: &mut Model, op: TxnOp) -> bool {
    let result = world.submit(vec![op.clone()], 0);
    assert!(matches!(result, Ok(()) | Err(SubmitError::Full)), "{result:?}");
    if result.is_ok() {
        apply_to_model(model, &op);
    }
    world.run();
    let is_usual = |e: &StoreEvent| matches!(e, StoreEvent::Durable { .. } | StoreEvent::Room);
    assert_eq!(world.events.drain(..).find(|e| !is_usual(e)), None);
    result.is_ok()
}

/// Frees a little of an object, which changes its pages and frees none.
fn nibble(model: &Model, o: &HObject, rng: &mut Rng) -> TxnOp {
    let (object, o) = (&model[o], ObjectName::from(o.clone()));
    if object.omap.is_empty() {
        let offset = rng.below((object.data.len() / BLOCK).max(1) as u64) * BLOCK as u64;
        return TxnOp::Zero { o, offset, len: BLOCK as u64 };
    }
    TxnOp::OmapRemove { o, keys: object.omap.keys().step_by(16).cloned().collect() }
}

#[test]
fn a_full_store_goes_on_with_one_copy_and_converts_once_there_is_space() {
    for (index, old) in FULL.map(OldStore::load).iter().enumerate() {
        for cache_bytes in CACHES.into_iter().filter(|c| long_run() || *c == CACHES[index % 2]) {
            let what = format!("{}, cache {cache_bytes}", old.name);
            let (mut world, mut model) = (old.open(cache_bytes).mounted(), old.model.clone());
            assert!(world.store.single_copies().is_held, "{what}");
            // The first checkpoint must have all entries of the old page table, although few pages move.
            if world.store.counters().checkpoints == 0 {
                world.store.request_checkpoint();
                world.run();
            }
            world = world.remounted();
            world.assert_consistent(&what);

            let mut rng = Rng(index as u64);
            for o in old.model.keys() {
                let op = nibble(&model, o, &mut rng);
                assert!(commit(&mut world, &mut model, op), "{what}: {}", world.store.space_line());
            }
            let mut world = world.remounted();
            world.assert_consistent(&what);

            // While it shrinks, it takes small writes as soon as it can.
            let mut names = old.model.keys();
            while single_bytes(&world) > 0 {
                let o = names.next().unwrap_or_else(|| panic!("{what} never converts")).clone();
                assert!(commit(&mut world, &mut model, TxnOp::Remove { o: o.into() }), "{what}");
                let (offset, data) = (rng.below(16 * BLOCK as u64), rng.bytes(100));
                let is_taken =
                    commit(&mut world, &mut model, TxnOp::Write { o: name(9000), offset, data });
                assert!(is_taken || world.store.statfs().available < 64 << 10, "{what}");
            }
            assert!(names.len() > old.model.len() / 6, "{what}");
            let Usage { capacity, available, .. } = world.store.usage();
            assert!(available > capacity / 20, "{what}: the conversion has made it full");

            let data = Bytes::from(vec![7; 64 << 10]);
            let write = |n| TxnOp::Write { o: name(n), offset: 0, data: data.clone() };
            let filled = (10_000..).take_while(|n| commit(&mut world, &mut model, write(*n)));
            assert!(filled.count() > 0, "{what}");
            assert_converted(&world, &model, &what);
        }
    }
}

/// A mount and a conversion, one request at a time and in a random order. A full store loses objects meanwhile.
struct Run<'a> {
    old: &'a OldStore,
    world: World,
    rng: Rng,
    /// The objects to remove, in order, and how many of those removals have been submitted.
    doomed: Vec<HObject>,
    submitted: usize,
    steps: u64,
}

impl<'a> Run<'a> {
    fn new(old: &'a OldStore, seed: u64) -> Self {
        let is_doomed = |n: usize| FULL.contains(&old.name) && !n.is_multiple_of(6);
        let doomed = old.model.keys().enumerate().filter(|(n, _)| is_doomed(*n));
        let doomed = doomed.map(|(_, o)| o.clone()).collect();
        let mut world = old.open(CACHES[seed as usize % 2]);
        world.flaws = Some(Flaws::default());
        let mut run = Self { old, world, rng: Rng(seed), doomed, submitted: 0, steps: 0 };
        run.world.store.mount(&mut run.world.waiting);
        run
    }

    fn count_events(&self, is_counted: impl Fn(&StoreEvent) -> bool) -> usize {
        self.world.events.iter().filter(|event| is_counted(event)).count()
    }

    /// Returns the index of the request to perform next, or `None` at the end.
    fn next(&mut self) -> Option<usize> {
        loop {
            self.steps += 1;
            assert!(self.steps < 100_000, "{}: {}", self.old.name, self.world.store.space_line());
            let is_running = self.count_events(|e| matches!(e, StoreEvent::Mounted(_))) > 0
                && self.world.store.failure().is_none();
            let doomed = self.doomed.get(self.submitted).filter(|_| is_running);
            if let Some(o) = doomed.filter(|_| self.rng.chance(8)) {
                let removal = vec![TxnOp::Remove { o: o.clone().into() }];
                match self.world.store.submit(removal.into(), 0) {
                    Ok(()) => self.submitted += 1,
                    Err(error) => assert_eq!(error, SubmitError::Busy),
                }
            }

            self.world.turn();
            if !self.world.waiting.is_empty() {
                return Some(self.rng.below(self.world.waiting.len() as u64) as usize);
            }
            if doomed.is_none() && (self.world.store.is_idle() || !self.world.sleep()) {
                return None;
            }
        }
    }

    fn mount(&mut self) {
        while self.count_events(|e| matches!(e, StoreEvent::Mounted(_))) == 0 {
            let index = self.next().expect("the mount ends");
            self.world.perform(index);
        }
    }

    /// The requests of a whole run.
    fn requests(mut self) -> Vec<Request> {
        let mut requests = Vec::new();
        while let Some(index) = self.next() {
            requests.push(match &self.world.waiting[index] {
                StoreEffect::Read { offset, len, .. } => Request::Read(blocks_of(*offset, *len)),
                StoreEffect::Write { offset, buf, .. } => {
                    Request::Write(blocks_of(*offset, buf.len()))
                }
                StoreEffect::Flush { .. } | StoreEffect::Zone { .. } => Request::Write(0..0),
                _ => Request::Read(0..0),
            });
            self.world.perform(index);
        }
        requests
    }

    /// Ends the removals in a store that has been mounted again, which must then convert.
    fn finish_in(&self, mut world: World, what: &str) {
        let mut model = self.old.model.clone();
        for o in &self.doomed {
            assert!(
                commit(&mut world, &mut model, TxnOp::Remove { o: o.clone().into() }),
                "{what}"
            );
        }
        assert_converted(&world, &model, what);
    }

    fn crash(&self, rng: &mut Rng, what: &str) {
        let fate = FATES[rng.below(4) as usize];
        let what = format!("{what}, {fate:?}");
        let disk = crashed_disk(&self.world.disk, &self.world.waiting, fate, rng);
        let mut after = World::opened(disk, StoreConfig { nonce: rng.next(), ..self.world.config });
        after.mount().unwrap_or_else(|error| panic!("{what}: {error}"));

        let names = after.names();
        let removed = self.old.model.len() - names.len();
        let durable = self.count_events(|e| matches!(e, StoreEvent::Durable { .. }));
        assert!((durable..=self.submitted).contains(&removed), "{what}: {removed} are gone");
        assert!(names.iter().all(|o| !self.doomed[..removed].contains(o)), "{what}");
        self.finish_in(after, &what);
    }
}

/// The blocks that a request reads or writes.
enum Request {
    Read(Range<u64>),
    Write(Range<u64>),
}

/// The stores that meet faults: by default one of each kind, and in a long run all.
fn stores_for_faults() -> impl Iterator<Item = OldStore> {
    let all = ROOMY.into_iter().chain(FULL);
    all.filter(|name| long_run() || name.starts_with("0.5.0")).map(OldStore::load)
}

#[test]
fn a_conversion_survives_a_crash_at_every_write() {
    for (index, old) in (0..).zip(stores_for_faults()) {
        for seed in seed_range(1).map(|seed| seed + index) {
            let requests = Run::new(&old, seed).requests();
            let writes = requests.iter().filter(|r| matches!(r, Request::Write(_))).count();
            let stride = if long_run() { 1 } else { writes / 6 };
            let (mut run, mut rng, mut count) = (Run::new(&old, seed), Rng(seed), 0);
            for request in requests {
                let index = run.next().expect("the run is the same");
                count += usize::from(matches!(request, Request::Write(_)));
                if matches!(request, Request::Write(_)) && count.is_multiple_of(stride) {
                    run.crash(&mut rng, &format!("{}, seed {seed}, write {count}", old.name));
                }
                run.world.perform(index);
            }
        }
    }
}

#[test]
fn transactions_go_on_during_a_conversion() {
    let old = OldStore::load("0.5.0-mixed");
    for seed in seed_range(4) {
        let (mut run, mut model, mut rng) = (Run::new(&old, seed), old.model.clone(), Rng(!seed));
        run.mount();
        let mut commits = 0;
        while single_bytes(&run.world) > 0 {
            let (o, key) = (name(200 + rng.below(12)), vec![0, rng.below(90) as u8].into());
            let mut ops = random_txn(&mut rng, 16, 100_000);
            ops.push(TxnOp::OmapSet { o, pairs: vec![(key, rng.bytes(1300))] });
            ops.iter().for_each(|op| apply_to_model(&mut model, op));

            run.world.submit(ops, 0).unwrap();
            while !run.world.store.is_idle() {
                run.next().into_iter().for_each(|index| run.world.perform(index));
            }
            commits += usize::from(single_bytes(&run.world) > 0);
            assert!(commits < 300, "seed {seed}: the conversion does not end");
        }
        assert!(commits > 0, "seed {seed}: transactions wait for the end");
        run.world.run();
        assert_converted(&run.world, &model, &format!("seed {seed}"));
    }
}

/// Reads all of an object, and compares it if that succeeds.
fn verify(world: &mut World, model: &Model, o: &HObject) -> Result<(), ReadError> {
    world.look(|store| store.stat(o))?;
    world.look(|store| store.omap_scan(o, None, b"", &mut |_, _| true))?;
    let data = world.read(o, 0, u64::MAX)?.to_vec();
    assert!(ModelObject { data, ..world.metadata(o) } == model[o], "{o}");
    Ok(())
}

/// The block goes bad before request `point`, and stays so until it is written.
fn meet_bad_block(old: &OldStore, seed: u64, point: usize, block: u64, is_rotten: bool) {
    let what = format!("{}, seed {seed}, block {block} at {point}, rotten: {is_rotten}", old.name);
    let mut run = Run::new(old, seed);
    for _ in 0..point {
        let index = run.next().expect("the run is the same");
        run.world.perform(index);
    }
    let mut wrong = contents(&run.world.disk, block).to_vec();
    wrong[20] ^= 1;
    let flaw = match is_rotten {
        true => Flaw::Holds(wrong.into()),
        false => Flaw::Unreadable { until: Instant::NEVER },
    };
    run.world.flaws.as_mut().unwrap().blocks.insert(block, flaw);
    while let Some(index) = run.next() {
        run.world.perform(index);
    }

    // A page in a chain is read in parts, and named by its first one.
    let is_named = |world: &World, offset: u64| {
        let first = contents(&old.disk, offset / BLOCK as u64);
        let is_chain = old.name.ends_with("chain") && first.starts_with(b"KSpg");
        let bad_reads = &world.flaws.as_ref().unwrap().bad_reads;
        bad_reads.contains(&offset) || is_chain && bad_reads.contains(&(offset + (1 << 20)))
    };
    match run.world.store.failure() {
        Some(
            StoreError::ReadFailed { device_offset, .. }
            | StoreError::CheckpointCorrupt { device_offset, copy_offset: None, .. },
        ) => {
            assert!(is_named(&run.world, device_offset), "{what}");
            assert_eq!(run.count_events(|e| matches!(e, StoreEvent::Mounted(_))), 0, "{what}");
        }
        Some(error) => panic!("{what}: {error}"),
        None => {
            for o in old.model.keys().filter(|o| !run.doomed.contains(o)) {
                match verify(&mut run.world, &old.model, o) {
                    Ok(()) => {}
                    Err(
                        ReadError::Metadata { device_offset, .. }
                        | ReadError::Io { device_offset, .. }
                        | ReadError::Corrupt(Corrupt { device_offset, .. }),
                    ) => assert!(is_named(&run.world, device_offset), "{what}: {o}"),
                    Err(error) => panic!("{what}: {error}"),
                }
            }
        }
    }

    // Nothing has been given up for it, so all is there once the drive reads the block again.
    let config = StoreConfig { nonce: 1002, ..run.world.config };
    run.finish_in(World::formatted(run.world.disk.clone(), config), &what);
}

#[test]
fn a_bad_block_during_a_conversion_is_named_and_costs_nothing_else() {
    for (index, old) in (0..).zip(stores_for_faults()) {
        for seed in seed_range(1).map(|seed| seed + index + 1) {
            let (requests, mut rng) = (Run::new(&old, seed).requests(), Rng(seed));
            let stride = (requests.len() / if long_run() { 200 } else { 6 }).max(1);
            let first = rng.below(stride as u64) as usize;
            for (point, request) in requests.iter().enumerate().skip(first).step_by(stride) {
                let (point, blocks) = match request {
                    Request::Read(blocks) => (point, blocks),
                    Request::Write(blocks) => (point + 1, blocks),
                };
                if !blocks.is_empty() {
                    let block = blocks.start + rng.below(blocks.end - blocks.start);
                    // Rot in the journal's tail, or in data that is moved, is not the conversion's concern.
                    let is_page = contents(&old.disk, block).starts_with(b"KSpg");
                    let is_rotten =
                        (is_page || matches!(request, Request::Write(_))) && rng.chance(2);
                    meet_bad_block(&old, seed, point, block, is_rotten);
                }
            }
        }
    }
}

/// The drive fails all reads of pages for a while, from the end of the mount on.
#[test]
fn pages_that_a_conversion_cannot_read_are_named_and_converted_later() {
    let old = OldStore::load("0.5.0-mixed");
    let mut run = Run::new(&old, 1);
    run.mount();
    let (mut world, mut model) = (run.world, old.model.clone());
    world.flaws.as_mut().unwrap().outage_until = Instant::NEVER;
    world.run();
    let named = world.events.iter().filter(|e| matches!(e, StoreEvent::PageUnreadable(_))).count();
    assert!(named > 250 && named as u64 <= single_bytes(&world) / BLOCK as u64, "{named} pages");

    world.flaws.as_mut().unwrap().heal();
    world.events.clear();
    for byte in 0..50 {
        let data = vec![byte; 256 << 10].into();
        assert!(commit(&mut world, &mut model, TxnOp::Write { o: name(9000), offset: 0, data }));
    }
    assert_converted(&world, &model, old.name);
}

#[test]
fn a_replay_of_old_records_derives_no_homes() {
    let old = OldStore::load("0.5.0-mixed");
    for is_converted in [false, true] {
        let mut world = old.open(4 << 20);
        if is_converted {
            world.mount().unwrap();
        } else {
            world.store.mount(&mut world.waiting);
            while !world.events.iter().any(|event| matches!(event, StoreEvent::Mounted(_))) {
                world.perform(0);
            }
        }

        for (offset, blocks) in [(0, 32), (5 * BLOCK as u64, 1)] {
            let write =
                TxnOp::Write { o: name(7777), offset, data: vec![7; blocks * BLOCK].into() };
            world.store.submit(vec![write].into(), 1).unwrap();
        }
        world.turn();
        // Only the journal reaches the device.
        let is_record =
            |effect: &StoreEffect| matches!(effect, StoreEffect::Write { durable: true, .. });
        while let Some(index) = world.waiting.iter().position(is_record) {
            world.perform(index);
        }

        let mut after =
            World::formatted(world.disk.clone(), StoreConfig { nonce: 5, ..world.config });
        after.sweeps = true;
        (0..20).for_each(|_| after.run());
        let reads = [(); 2].map(|()| {
            let before = after.read_ios.len();
            assert_eq!(after.read(&name(7777), 0, 1 << 20).unwrap(), vec![7; 32 * BLOCK]);
            after.read_ios.len() - before
        });
        assert_eq!(reads[1] == 1, is_converted, "only a block with a home is back in line");
    }
}

/// All data and large values of a store.
fn all_contents(world: &mut World) -> Vec<(ObjectName, Contents)> {
    let mut all = Vec::new();
    for o in world.names() {
        let bytes = world.read(&o, 0, u64::MAX).unwrap();
        all.push((o.clone(), Contents::Data { offset: 0, bytes }));
        let values = world.look(|store| store.large_values(&o)).unwrap();
        all.extend(values.into_iter().map(|value| (o.clone(), Contents::LargeValue(value.key))));
    }
    all
}

fn count_old(world: &mut World) -> usize {
    let all = all_contents(world);
    all.iter()
        .filter(|(o, part)| world.look(|store| store.has_old_blocks(o, part)).unwrap())
        .count()
}

fn rehash_all(world: &mut World) {
    for (o, contents) in all_contents(world) {
        while let Err(miss) = world.store.rehash(&o, &contents) {
            let miss = std::cell::Cell::new(Some(miss));
            world.look(|_| miss.take().map_or(Ok(()), Err)).unwrap();
        }
        world.run();
    }
}

#[test]
fn old_blocks_get_their_hash_and_stay_where_they_are() {
    for old in ["0.5.0-mixed", "0.4.0-mixed", "0.1.0-mixed"].map(OldStore::load) {
        let mut world = old.open(4 << 20).mounted();
        let (count, counters) = (count_old(&mut world), world.store.counters());
        assert!(count > 0, "{}", old.name);
        rehash_all(&mut world);
        assert_eq!(world.store.counters().user_bytes, counters.user_bytes);

        // A crash may undo it.
        let mut crashed = World::opened(world.disk.clone(), world.config).mounted();
        assert!(crashed.contents() == old.model, "{}", old.name);

        world.store.request_checkpoint();
        world.run();
        let mut world = world.remounted();
        assert_eq!(count_old(&mut world), 0, "{}", old.name);
        assert_converted(&world, &old.model, old.name);
    }
}

#[test]
fn a_full_store_keeps_its_reserves_while_its_blocks_get_their_hash() {
    for old in FULL.map(OldStore::load) {
        let mut world = old.open(4 << 20).mounted();
        rehash_all(&mut world);
        world.store.request_checkpoint();
        world.run();
        let mut world = world.remounted();
        world.assert_consistent(old.name);
        assert!(world.contents() == old.model, "{}", old.name);
    }
}
