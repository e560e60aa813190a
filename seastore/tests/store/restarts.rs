//! A store that is 80% full crashes again and again, and each run continues on what the last one has left.
//!
//! So a wrong state that a mount has rebuilt gets its chance to do harm. Writes are an OSD's: unaligned, with early reads
//! of their edge blocks, and under snapshots. Any request may be late, and so may the answer to a read.

use crate::common::{BLOCK, Model, Rng, difference, format, format_zoned, long_run, seed_range};
use crate::crash::{FATES, Fate, crashed_disk};
use crate::world::{World, apply_to_model};
use bytes::Bytes;
use seastore::*;
use std::collections::{BTreeMap, VecDeque};
use types::{HObject, PoolId, SnapId};

const SECTOR: u64 = 512;
const OBJECT_BYTES: u64 = 512 << 10;
/// These objects get half of the operations, so that operations meet.
const HOT_OBJECTS: u64 = 2;
const DEPTH: usize = 32;

fn head(object: u64) -> ObjectName {
    HObject::head(PoolId(1), "", "", &format!("o{object}")).into()
}

/// The size of this object is the number of the last transaction.
fn counter() -> ObjectName {
    head(u64::MAX)
}

#[derive(Debug, Clone, Copy)]
enum Load {
    Mixed,
    /// Overwrites of single blocks, under which the sweep is paced.
    Small,
    /// Xattrs, which leave no live block in the journal's segments.
    Xattrs,
}

struct Late {
    request: StoreEffect,
    /// What a read has found, if only its answer is late.
    found: Option<Bytes>,
    turns: u64,
}

struct Run {
    world: World,
    rng: Rng,
    objects: u64,
    model: Model,
    /// The transactions that are not acknowledged, and how many of them the store has.
    pending: VecDeque<Vec<TxnOp>>,
    submitted: usize,
    acknowledged: u64,
    /// The expected result of each read in flight, by token.
    reads: BTreeMap<u64, Vec<u8>>,
    fetches: u64,
    late: Vec<Late>,
    crash_one_in: u64,
    fates: &'static [Fate],
    crashes: u64,
    crashes_max: u64,
}

impl Run {
    fn new(seed: u64, is_zoned: bool) -> Self {
        println!("seed {seed}");
        let mut rng = Rng(seed);
        let (disk, superblock) = if is_zoned { format_zoned(32) } else { format(48 << 20, 1) };
        let config = StoreConfig {
            cache_bytes: [0, 4 << 20][seed as usize % 2],
            journal_bytes: 8 << 20,
            discard: !rng.chance(4),
            ..StoreConfig::new(superblock, 0, 1)
        };
        let world = World::formatted(disk, config);
        let mut run = Self {
            objects: world.store.statfs().available * 4 / 5 / OBJECT_BYTES,
            world,
            rng,
            model: Model::new(),
            pending: VecDeque::new(),
            submitted: 0,
            acknowledged: 0,
            reads: BTreeMap::new(),
            fetches: 0,
            late: Vec::new(),
            crash_one_in: u64::MAX,
            fates: &FATES,
            crashes: 0,
            crashes_max: u64::MAX,
        };
        for object in 0..run.objects {
            let write = run.write(object, 0, OBJECT_BYTES);
            run.submit(vec![write]);
        }
        run
    }

    /// Ends a turn, and performs its requests in any order. Returns false if a driver would sleep for ever.
    fn turn(&mut self) -> bool {
        self.world.turn();
        if self.rng.chance(self.crash_one_in) && self.crashes < self.crashes_max {
            self.crash();
            return true;
        }
        let Self { world, rng, late, .. } = self;
        let is_active = !(world.waiting.is_empty() && world.events.is_empty() && late.is_empty());
        for _ in 0..world.waiting.len() {
            let index = rng.below(world.waiting.len() as u64) as usize;
            if !rng.chance(30) {
                world.perform(index);
                continue;
            }
            let request = world.waiting.remove(index);
            let found = match request {
                StoreEffect::Read { offset, len, .. } if rng.chance(2) => {
                    Some(world.disk.read(offset, len))
                }
                _ => None,
            };
            late.push(Late { request, found, turns: 1 << rng.below(7) });
        }
        late.iter_mut().for_each(|late| late.turns -= 1);
        for Late { request, found, .. } in late.extract_if(.., |late| late.turns == 0) {
            match (request, found) {
                (StoreEffect::Read { io, .. }, Some(found)) => {
                    let done = IoCompletion::Read { io, result: Ok(found) };
                    world.store.on_io(done, &mut world.events, &mut world.waiting);
                }
                (request, _) => world.waiting.push(request),
            }
        }
        self.take_events();
        is_active
    }

    fn take_events(&mut self) {
        for event in self.world.events.drain(..) {
            match event {
                StoreEvent::Room => {}
                StoreEvent::Fetched { result: Ok(()), .. } => self.fetches -= 1,
                StoreEvent::Durable { .. } => {
                    self.pending.pop_front();
                    self.submitted -= 1;
                    self.acknowledged += 1;
                }
                StoreEvent::ReadDone { token, result } => {
                    assert!(result.unwrap().into_bytes() == self.reads.remove(&token).unwrap());
                }
                other => panic!("{other:?}: {}", self.world.store.space_line()),
            }
        }
    }

    /// Returns false if the mount has to crash too, amid its writes.
    fn try_restart(&mut self) -> bool {
        let fate = self.fates[self.rng.below(self.fates.len() as u64) as usize];
        let in_flight = self.world.waiting.iter().chain(self.late.iter().map(|late| &late.request));
        let disk = crashed_disk(&self.world.disk, in_flight, fate, &mut self.rng);
        let config = StoreConfig { nonce: self.rng.next(), ..self.world.config };
        self.world = World::opened(disk, config);
        let world = &mut self.world;
        world.store.mount(&mut world.waiting);
        self.late.clear();
        self.crashes += 1;
        let mut writes_left = if self.rng.chance(3) { self.rng.below(16) } else { u64::MAX };
        while world.events.is_empty() {
            if !matches!(world.waiting[0], StoreEffect::Read { .. }) {
                let Some(left) = writes_left.checked_sub(1) else { return false };
                writes_left = left;
            }
            world.perform(0);
        }
        true
    }

    fn crash(&mut self) {
        while !self.try_restart() {}
        let world = &mut self.world;
        let event = world.events.remove(0);
        assert!(matches!(event, StoreEvent::Mounted(_)), "{event:?}");
        let found = world.look(|store| store.stat(&counter())).unwrap().unwrap().size;
        assert!(found >= self.acknowledged, "{found} of {} are there", self.acknowledged);
        self.pending.drain(..(found - self.acknowledged) as usize);
        (self.acknowledged, self.submitted, self.fetches) = (found, 0, 0);
        self.reads.clear();
    }

    /// Submits the pending transactions, and waits until at most `depth` of them are left.
    fn drain_to(&mut self, depth: usize) {
        for _ in 0..100_000 {
            while let Some(ops) = self.pending.get(self.submitted) {
                let store = &mut self.world.store;
                // A replica does not ask whether the store is accepting.
                if !self.rng.chance(8) && !store.accepting() {
                    break;
                }
                match store.submit(ops.clone().into(), 0) {
                    Ok(()) => self.submitted += 1,
                    Err(SubmitError::Busy) => break,
                    Err(error) => panic!("{error}: {}", store.space_line()),
                }
            }
            if self.submitted == self.pending.len() && self.submitted <= depth {
                return;
            }
            assert!(self.turn(), "stuck: {}", self.world.store.space_line());
        }
        panic!("no progress: {}", self.world.store.space_line());
    }

    fn submit(&mut self, mut ops: Vec<TxnOp>) {
        let size = self.acknowledged + self.pending.len() as u64 + 1;
        ops.push(TxnOp::Truncate { o: counter(), size });
        ops.iter().for_each(|op| apply_to_model(&mut self.model, op));
        self.pending.push_back(ops);
        self.drain_to(DEPTH);
    }

    /// All whole blocks have the same checksum, so that no checksum can reject a stale copy of a block.
    fn write(&mut self, object: u64, offset: u64, len: u64) -> TxnOp {
        let mut data = vec![0; len.min(OBJECT_BYTES - offset) as usize];
        for sector in data.chunks_mut(SECTOR as usize) {
            sector[..8].copy_from_slice(&self.rng.next().to_le_bytes());
        }
        let edge = data.len().min((offset.next_multiple_of(BLOCK as u64) - offset) as usize);
        for block in data[edge..].as_chunks_mut::<BLOCK>().0 {
            block.copy_from_slice(&crate::common::colliding_block(self.rng.next() as u32));
        }
        let World { store, waiting, .. } = &mut self.world;
        if let Some(miss) = store.prefetch_edges(&head(object), offset..offset + data.len() as u64)
        {
            store.fetch(&miss, self.rng.next(), waiting);
            self.fetches += 1;
        }
        TxnOp::Write { o: head(object), offset, data: data.into() }
    }

    fn read(&mut self, o: &HObject, offset: u64, len: u64) {
        let Some(object) = self.model.get(o) else { return };
        let within = |at: u64| object.data.len().min(at as usize);
        let expected = object.data[within(offset)..within(offset + len)].to_vec();
        let kinds = [Store::read, Store::read_and_keep, Store::read_and_gather];
        let (read, token) = (kinds[self.rng.below(3) as usize], self.rng.next());
        let World { store, waiting, .. } = &mut self.world;
        match read(store, o, offset, len, token, waiting).unwrap() {
            ReadStart::Ready(data) => assert!(data.into_bytes() == expected),
            ReadStart::Pending => drop(self.reads.insert(token, expected)),
        }
    }

    /// Returns a random change, or else starts a read.
    fn operation(&mut self, load: Load) -> Option<TxnOp> {
        let rng = &mut self.rng;
        let is_hot = rng.chance(2);
        let object = rng.below(if is_hot { HOT_OBJECTS } else { self.objects });
        let sectors = if is_hot && rng.chance(2) { 32 } else { OBJECT_BYTES / SECTOR };
        let (offset, len) = (rng.below(sectors) * SECTOR, (1 + rng.below(20)) * SECTOR);
        let (o, aligned) = (head(object), offset - offset % BLOCK as u64);
        let clone = HObject { snap: SnapId(rng.below(2)), ..HObject::clone(&o) }.into();
        let first = rng.below(400);
        let key = |n: u64| Bytes::from(format!("{n:03}"));
        let keys = (first..first + rng.below(200)).map(key);
        Some(match (load, rng.below(100)) {
            (Load::Xattrs, _) => {
                let value = vec![first as u8; 20_000].into();
                TxnOp::SetXattr { o: counter(), name: "a".into(), value }
            }
            (_, 0..10) => {
                let len = if rng.chance(8) { OBJECT_BYTES } else { len };
                let o = if rng.chance(8) { clone } else { o };
                self.read(&o, offset, len);
                return None;
            }
            (_, 10..35) => self.write(object, offset, len),
            (Load::Mixed, 35..38) => self.write(object, offset % (64 << 10), OBJECT_BYTES),
            (Load::Mixed, 38..40) => TxnOp::Zero { o, offset, len: len - SECTOR },
            (Load::Mixed, 40..44) if is_hot => TxnOp::Clone { o, to: clone },
            (Load::Mixed, 44..47) if is_hot => TxnOp::Remove { o: clone },
            (Load::Mixed, 47) if is_hot => TxnOp::Clone { o: clone, to: o },
            (Load::Mixed, 48) if is_hot => TxnOp::Truncate { o, size: offset },
            (Load::Mixed, 50..56) if is_hot => {
                let pair = |key| (key, vec![first as u8; 100].into());
                TxnOp::OmapSet { o, pairs: keys.map(pair).collect() }
            }
            (Load::Mixed, 56..60) if is_hot => TxnOp::OmapRemove { o, keys: keys.collect() },
            (Load::Mixed, 60) if is_hot => TxnOp::OmapClear { o },
            _ => self.write(object, aligned, BLOCK as u64),
        })
    }

    fn work(&mut self, load: Load, transactions: u64) {
        for _ in 0..transactions {
            let count = 1 + self.rng.below(3);
            let ops = (0..count).filter_map(|_| self.operation(load)).collect();
            if self.rng.chance(6) {
                self.turn();
            }
            self.submit(ops);
        }
    }

    fn verify(&mut self) {
        self.crash_one_in = u64::MAX;
        self.drain_to(0);
        assert!((0..100_000).any(|_| !self.turn()), "the store never comes to rest");
        assert_eq!((self.reads.len(), self.fetches), (0, 0));
        self.world.assert_consistent("at rest");
        let found = self.world.contents();
        for o in found.keys().chain(self.model.keys()) {
            let (found, expected) = (found.get(o), self.model.get(o));
            assert!(found == expected, "{o}: {}", difference(found, expected));
        }
    }
}

fn run_seed(seed: u64, is_zoned: bool) {
    let _bounds = (seed % 4 >= 2).then(|| types::bound::Shrunk::by(seed));
    let mut run = Run::new(seed, is_zoned);
    for _ in 0..6 {
        for (load, transactions) in [(Load::Small, 600), (Load::Mixed, 300), (Load::Xattrs, 100)] {
            run.crash_one_in = [u64::MAX, 1000, 100][run.rng.below(3) as usize];
            run.world.sweeps = run.rng.chance(3);
            run.work(load, transactions);
            run.crash();
            run.drain_to(DEPTH);
        }
    }
    run.verify();
}

#[test]
fn no_acknowledged_write_is_lost_in_a_series_of_crashes() {
    seed_range(1).for_each(|seed| run_seed(seed, false));
}

#[test]
fn no_acknowledged_write_is_lost_in_a_series_of_crashes_on_zones() {
    seed_range(1).for_each(|seed| run_seed(seed, true));
}

/// Each crash wastes the rest of some zones, and comes before the running store could win them back.
#[test]
fn a_zoned_store_goes_on_after_crashes_in_quick_succession() {
    for seed in seed_range(1) {
        let mut run = Run::new(seed, true);
        // The pages take up to two zones.
        for key in 0..seed % 7 * 100 {
            let pairs = vec![(key.to_string().into(), vec![1; 3000].into())];
            run.submit(vec![TxnOp::OmapSet { o: counter(), pairs }]);
        }
        while seed % 5 >= 3 && run.world.store.statfs().available > 2 * OBJECT_BYTES {
            let write = run.write(run.objects, 0, OBJECT_BYTES);
            run.submit(vec![write]);
            run.drain_to(0);
            run.objects += 1;
        }
        run.work(Load::Small, 1000);
        run.crash_one_in = [3, 10, 30][seed as usize % 3];
        run.fates = if seed % 4 == 3 { &FATES } else { &[Fate::Torn] };
        run.crashes_max = if long_run() { 400 } else { 150 };
        while run.crashes < run.crashes_max {
            run.work(Load::Small, 1);
        }
        run.work(Load::Small, 300);
        run.verify();
    }
}
