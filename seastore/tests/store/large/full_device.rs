//! One shard of a full device of 15 TB, under an OSD's transactions. Each object has its share of the default cache.

use super::osd_writes::{OsdWrites, clone_of, head};
use super::{Large, OBJECT_BLOCKS, fill, number_of, resident};
use crate::common::{BLOCK, Rng};
use bytes::BytesMut;
use seastore::*;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Instant;

const DEVICE_BYTES: u64 = 15_000_000_000_000;
const QUEUE_DEPTH: u64 = 32;
/// The cache of an OSD with the default target of 16 GiB. docs/hardware.md#memory
const DEVICE_CACHE_BYTES: u64 = 23 << 29;
const OBJECT_BYTES: u64 = OBJECT_BLOCKS * BLOCK as u64;

/// The time that `work` takes, without the time that this thread waits for a CPU.
#[expect(clippy::disallowed_methods, reason = "it is only printed")]
fn cpu_time(work: impl FnOnce()) -> Duration {
    let waited = || {
        let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
        Duration::from_nanos(text.split(' ').nth(1).map_or(0, |nanos| nanos.parse().unwrap()))
    };
    let (before, start) = (waited(), std::time::Instant::now());
    work();
    start.elapsed().saturating_sub(waited() - before)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Read,
    Write,
    /// The first write to an object after a snapshot.
    CloneAndWrite,
    /// The removal of such a clone.
    Trim,
}

/// For each operation.
struct Counts {
    reads: f64,
    written: f64,
}

struct Shard {
    large: Large,
    objects: u64,
    osd: OsdWrites,
    rng: Rng,
    now: Instant,
    cloned: BTreeSet<u64>,
    /// The blocks that the reads in flight must return, by their tokens.
    expected: BTreeMap<u64, u64>,
}

impl Shard {
    /// Is as full as an OSD lets clients make it.
    fn new(shards: u64) -> Self {
        let device_bytes = (DEVICE_BYTES / shards) >> 20 << 20;
        let objects = device_bytes / OBJECT_BYTES * 90 / 100;
        let cache_bytes = objects * (DEVICE_CACHE_BYTES / (DEVICE_BYTES / OBJECT_BYTES));
        let (mut large, mut osd) =
            (Large::new(device_bytes, cache_bytes as usize), OsdWrites::new());
        for object in 0..objects {
            let (o, mut data) = (head(object), BytesMut::with_capacity(OBJECT_BYTES as usize));
            (0..OBJECT_BLOCKS).for_each(|block| fill(object * OBJECT_BLOCKS + block, &mut data));
            let mut ops = vec![TxnOp::Write { o: o.clone(), offset: 0, data: data.freeze() }];
            ops.extend(osd.upkeep(&o));
            large.submit(ops);
            large.run();
        }

        large.events.clear();
        let space = large.store.statfs();
        println!(
            "{} segments, {:.1}% full; {objects} objects, {} MiB of metadata in two copies, a cache of {} MiB",
            large.store.space_report().segments,
            100.0 * space.used as f64 / space.total as f64,
            space.metadata >> 20,
            cache_bytes >> 20,
        );
        let (cloned, expected) = Default::default();
        Self { large, objects, osd, rng: Rng(3), now: Instant::default(), cloned, expected }
    }

    /// Returns false if the store is busy.
    fn begin(&mut self, work: Work, token: u64, fx: &mut Vec<StoreEffect>) -> bool {
        let (store, mut osd) = (&mut self.large.store, self.osd.clone());
        let mut random = std::iter::repeat_with(|| self.rng.below(self.objects));
        let object = match work {
            Work::Read | Work::Write => random.next(),
            Work::CloneAndWrite => random.find(|object| !self.cloned.contains(object)),
            Work::Trim => random.find(|object| self.cloned.contains(object)),
        };
        let (object, index) = (object.unwrap(), self.rng.below(OBJECT_BLOCKS));
        let (o, block, offset) =
            (head(object), object * OBJECT_BLOCKS + index, index * BLOCK as u64);
        if work == Work::Read {
            self.expected.insert(token, self.large.newer.get(&block).copied().unwrap_or(block));
            if let ReadStart::Ready(data) = store.read(&o, offset, BLOCK as u64, token, fx).unwrap()
            {
                self.large.events.push(StoreEvent::ReadDone { token, result: Ok(data) });
            }
            return true;
        }

        let (number, mut data) = (self.rng.next() >> 1, BytesMut::new());
        fill(number, &mut data);
        let write = TxnOp::Write { o: o.clone(), offset, data: data.freeze() };
        let mut ops = match work {
            Work::CloneAndWrite => vec![TxnOp::Clone { o: o.clone(), to: clone_of(object) }, write],
            Work::Trim => vec![TxnOp::Remove { o: clone_of(object) }],
            _ => vec![write],
        };
        if work != Work::Write {
            ops.extend(osd.after_clone(&o));
        }
        ops.extend(osd.upkeep(&o));
        match store.accepting().then(|| store.submit(ops.into(), token)) {
            None | Some(Err(SubmitError::Busy)) => return false,
            Some(result) => result.unwrap(),
        }

        self.osd = osd;
        match work {
            Work::Trim => _ = self.cloned.remove(&object),
            _ => _ = self.large.newer.insert(block, number),
        }
        self.cloned.extend((work == Work::CloneAndWrite).then_some(object));
        true
    }

    /// Keeps [`QUEUE_DEPTH`] operations in flight until `operations` have ended, and prints what they cost.
    fn run(&mut self, what: &str, work: Work, operations: u64) -> Counts {
        let store = &self.large.store;
        let (before, reads, lookups) = (store.counters(), self.large.reads, store.page_lookups());
        let displaced = store.displaced_bytes();
        let (mut begun, mut ended, mut times, mut most_lookups) = (0, 0, Vec::new(), 0);
        while ended < operations {
            let effects = std::mem::take(&mut self.large.fx);
            let done: Vec<_> =
                effects.into_iter().map(|effect| self.large.complete(effect)).collect();
            let (mut fx, turn_start) = (Vec::new(), self.large.store.page_lookups());
            self.now = self.now + Duration::from_micros(100);
            times.push(cpu_time(|| {
                let Large { store, events, .. } = &mut self.large;
                done.into_iter().for_each(|done| store.on_io(done, events, &mut fx));
                while begun < operations.min(ended + QUEUE_DEPTH)
                    && self.begin(work, begun, &mut fx)
                {
                    begun += 1;
                }
                self.large.store.on_time(self.now);
                self.large.store.end_of_turn(&mut fx);
            }));

            let large = &mut self.large;
            large.store.take_events(&mut large.events);
            most_lookups = most_lookups.max(large.store.page_lookups() - turn_start);
            let goes_on = !fx.is_empty() || !large.events.is_empty() || large.store.wants_turn();
            assert!(goes_on, "{}", large.store.space_line());
            large.fx.extend(fx);
            for event in large.events.drain(..).filter(|event| *event != StoreEvent::Room) {
                ended += 1;
                match event {
                    StoreEvent::Durable { .. } => {}
                    StoreEvent::ReadDone { token, result } => {
                        assert_eq!(
                            number_of(&result.unwrap().into_bytes()),
                            self.expected.remove(&token)
                        )
                    }
                    other => panic!("{other:?}"),
                }
            }
        }

        if matches!(work, Work::CloneAndWrite | Work::Trim) {
            // These are few, so their last checkpoint counts too.
            self.large.store.request_checkpoint();
            self.large.run();
            self.large.events.clear();
        }
        let after = self.large.store.counters();
        let each = |count: u64| count as f64 / operations as f64;
        let blocks = |bytes: fn(&StoreCounters) -> u64| {
            each((bytes(&after) - bytes(&before)) / BLOCK as u64)
        };
        // The sweep's backlog rises and falls, and each of its blocks is going to be read and written.
        let owed = each(self.large.store.displaced_bytes() / BLOCK as u64)
            - each(displaced / BLOCK as u64);
        let counts = Counts {
            reads: each(self.large.reads - reads) + owed,
            written: blocks(|c| c.device_bytes) + owed,
        };
        times.sort();
        println!(
            "{what}: {:.2} device reads, {:.2} blocks written ({:.2} by checkpoints, {:.2} home, {:.2} by the cleaner) and \
             {:.0} page lookups each; {} checkpoints; {} turns with at most {most_lookups} lookups, median {:?}, \
             longest {:?}, {} above 5 ms",
            counts.reads,
            counts.written,
            blocks(|c| c.checkpoint_bytes),
            blocks(|c| c.in_place_bytes) + owed,
            blocks(|c| c.cleaner_bytes),
            each(self.large.store.page_lookups() - lookups),
            after.checkpoints - before.checkpoints,
            times.len(),
            times[times.len() / 2],
            times[times.len() - 1],
            times.iter().filter(|time| time.as_millis() >= 5).count(),
        );
        assert!(most_lookups < 25_000, "{what}: {most_lookups} lookups in one turn");
        counts
    }

    /// Mounts after a crash, and returns the bytes that this reads.
    fn restart(&mut self) -> u64 {
        let large = &mut self.large;
        let (reads, read_bytes) = (large.reads, large.read_bytes);
        large.fx.clear();
        let time = cpu_time(|| large.mount(large.reads));
        let (reads, bytes) = (large.reads - reads, large.read_bytes - read_bytes);
        println!(
            "start after a crash: {reads} reads, {} MiB, {time:?} with the model of the disk",
            bytes >> 20
        );
        bytes
    }
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |n| n.parse().unwrap())
}

/// Measures one of `shards` shards. Each of two rounds overwrites `SEASTORE_WRITES` blocks of each object. The default
/// is more than a cycle of the sweep.
fn measure(shards: u64) {
    let mut shard = Shard::new(shards);
    let objects = shard.objects;
    let writes = objects * setting("SEASTORE_WRITES", 64);
    let [_, write] = [(); 2].map(|()| shard.run("random writes", Work::Write, writes));

    let read = shard.run("random reads", Work::Read, objects * 4);
    let clones = objects / 4;
    let first = shard.run("first writes after a snapshot", Work::CloneAndWrite, clones);
    let trim = shard.run("removal of the clones", Work::Trim, clones);
    assert_eq!(shard.cloned.len(), 0);

    shard.run("random writes", Work::Write, objects);
    let mounted = shard.restart();
    shard.run("random reads", Work::Read, objects);
    println!("{} MiB of memory, with the model of the disk", resident() >> 20);

    assert!(write.written <= 2.7 && read.reads <= 2.0);
    assert!(first.written <= 6.0 && trim.written <= 6.0);
    // Eight shards have 3 s at 2 GB/s.
    assert!(mounted <= 750_000_000);
}

#[test]
#[ignore = "prints the figures of docs/design/0003-seastore.md#a-full-device-of-15-tb; the step store-long runs it"]
fn a_full_device_in_shards_of_37_gb() {
    measure(400);
}

/// Ten times as large. `SEASTORE_SHARDS=8` gives the real size.
#[test]
#[ignore = "prints the figures of docs/design/0003-seastore.md#a-full-device-of-15-tb; the step store-long runs it"]
fn a_full_device_in_large_shards() {
    measure(setting("SEASTORE_SHARDS", 40));
}
