//! What small writes cost in a steady state, and how contiguous they leave the data.
//!
//! Every read is compared with what was written. The long form prints the table of docs/design/0003-seastore.md#costs.

use super::*;
use types::{HObject, PoolId};

/// The blocks of an object of an image.
const BLOCKS: u64 = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Load {
    Uniform,
    /// 90% of the writes go to 10% of the data.
    Skewed,
    /// Uniform, on an image that was first written by small writes in random order.
    Scattered,
}

#[derive(Debug, Clone, Copy)]
struct Case {
    mib: u64,
    segment_mib: u32,
    cache_kib: usize,
    percent: u64,
    load: Load,
    /// How often the data is overwritten before the measurement, and during it.
    times: (f64, f64),
}

#[derive(Debug)]
struct Counts {
    /// Device bytes per byte of 4 KiB writes.
    written: f64,
    read: f64,
    /// The mean number of requests of a 64 KiB read during those writes.
    small_read: f64,
    /// The most requests of a 4 MiB read, after a restart and a rest.
    large_read: u64,
    /// Device bytes per byte of 4 MiB writes in random order, after that.
    large_written: f64,
}

/// A store that holds one image.
struct Image {
    bench: Bench,
    /// For each block of the image, the block of [`Image::source`] that it holds.
    contents: Vec<u8>,
    /// 256 different blocks, five times over.
    source: Bytes,
    objects: Vec<ObjectName>,
}

impl Image {
    fn new(case: Case) -> Self {
        let mut bench = Bench::with_segments(
            case.mib << 20,
            case.cache_kib << 10,
            Some(case.segment_mib << 20),
        );
        let objects = bench.store.statfs().total * case.percent / 100 / (BLOCKS * 4096);
        let object = |n| HObject::head(PoolId(1), "", "", &format!("rbd_data.{n:016x}")).into();
        let mut order: Vec<u64> = (0..objects * BLOCKS).collect();
        for i in 1..order.len() {
            order.swap(i, bench.rng.below(i as u64 + 1) as usize);
        }
        let mut image = Self {
            contents: vec![0; order.len()],
            source: bench.source.repeat(5).into(),
            objects: (0..objects).map(object).collect(),
            bench,
        };
        match case.load {
            Load::Scattered => order.chunks(DEPTH as usize).for_each(|turn| image.write(turn, 1)),
            _ => (0..objects).for_each(|object| image.write(&[object * BLOCKS], BLOCKS)),
        }
        image
    }

    fn blocks(&self) -> u64 {
        self.contents.len() as u64
    }

    /// Writes `blocks` blocks at each of `starts`, in one turn.
    fn write(&mut self, starts: &[u64], blocks: u64) {
        for &start in starts {
            let from = self.bench.rng.below(256) as usize;
            let data = self.source.slice(from * BLOCK..(from + blocks as usize) * BLOCK);
            (0..blocks as usize).for_each(|i| self.contents[start as usize + i] = (from + i) as u8);
            let o = self.objects[(start / BLOCKS) as usize].clone();
            let write = TxnOp::Write { o, offset: start % BLOCKS * 4096, data };
            self.bench.submit(write).unwrap();
        }
        self.bench.turn();
    }

    /// Returns the number of device requests for data, and their bytes.
    fn read(&mut self, start: u64, blocks: u64) -> (u64, u64) {
        let (o, bench) = (&self.objects[(start / BLOCKS) as usize], &mut self.bench);
        let (before, others) = (bench.reads, std::mem::take(&mut bench.waiting));
        let page_reads = bench.store.counters().page_reads;
        let mut own = Vec::new();
        let started = bench.store.read(o, start % BLOCKS * 4096, blocks * 4096, 1, &mut own);
        let mut data =
            if let ReadStart::Ready(data) = started.unwrap() { Some(data) } else { None };
        bench.waiting = own;
        while data.is_none() && !bench.waiting.is_empty() {
            bench.perform();
            data = bench.read_data.take();
        }
        let pages = bench.store.counters().page_reads - page_reads;
        let cost = (bench.reads.0 - before.0 - pages, bench.reads.1 - before.1);
        bench.waiting.splice(..0, others);
        // It waits for a page that something else has asked for.
        while data.is_none() {
            bench.turn();
            data = bench.read_data.take();
        }
        for (block, content) in
            data.unwrap().into_bytes().chunks(BLOCK).zip(&self.contents[start as usize..])
        {
            assert!(block == &self.source[*content as usize * BLOCK..][..BLOCK]);
        }
        cost
    }

    /// Overwrites `times` the data. Returns bytes written and read per byte, and requests per read of 64 KiB.
    fn overwrite(&mut self, times: f64, load: Load) -> (f64, f64, f64) {
        let (all, turns) = (self.blocks(), (self.blocks() as f64 * times) as u64 / DEPTH);
        let (written, read) = (self.bench.store.counters().device_bytes, self.bench.reads.1);
        let (mut reads, mut requests, mut bytes) = (0, 0, 0);
        for turn in 0..turns {
            let rng = &mut self.bench.rng;
            let block = |_| match load {
                Load::Skewed if rng.chance(10) => all / 10 + rng.below(all - all / 10),
                Load::Skewed => rng.below(all / 10),
                _ => rng.below(all),
            };
            let starts: Vec<u64> = (0..DEPTH).map(block).collect();
            self.write(&starts, 1);
            if turn % 2 == 0 {
                let start = self.bench.rng.below(all / 16) * 16;
                let cost = self.read(start, 16);
                (reads, requests, bytes) = (reads + 1, requests + cost.0, bytes + cost.1);
            }
        }
        let per_byte = |bytes: u64| bytes as f64 / (turns * DEPTH * 4096) as f64;
        let written = self.bench.store.counters().device_bytes - written;
        (
            per_byte(written),
            per_byte(self.bench.reads.1 - read - bytes),
            requests as f64 / reads as f64,
        )
    }

    /// Overwrites `times` as many objects as there are. Returns the bytes written per byte.
    fn overwrite_objects(&mut self, times: f64) -> f64 {
        let (before, objects) = (self.bench.store.counters(), self.objects.len() as u64);
        for _ in 0..(objects as f64 * times) as u64 {
            let start = self.bench.rng.below(objects) * BLOCKS;
            self.write(&[start], BLOCKS);
        }
        let after = self.bench.store.counters();
        (after.device_bytes - before.device_bytes) as f64
            / (after.user_bytes - before.user_bytes) as f64
    }
}

fn measure(case: Case) -> Counts {
    let mut image = Image::new(case);
    image.overwrite(case.times.0, case.load);
    let (written, read, small_read) = image.overwrite(case.times.1, case.load);
    image.bench.restart();
    image.bench.rest();
    let starts = (0..image.blocks()).step_by(BLOCKS as usize);
    let large_read = starts.map(|start| image.read(start, BLOCKS).0).max().unwrap();
    let rested = image.bench.store.counters().device_bytes as f64 / (image.blocks() * 4096) as f64;
    image.overwrite_objects(case.times.0);
    let large_written = image.overwrite_objects(case.times.1);
    image.bench.run();
    image.bench.assert_consistent();
    let Case { percent, load, segment_mib, cache_kib, .. } = case;
    println!(
        "| {percent}%, {load:?}, segments of {segment_mib} MiB, cache of {cache_kib} KiB | {written:.2} | {read:.2} \
         | {small_read:.1} | {large_read} | {rested:.2} | {large_written:.2} |"
    );
    Counts { written, read, small_read, large_read, large_written }
}

fn check(case: Case) {
    assert_bounds(case, measure(case));
}

/// The bounds are those of docs/design/0003-seastore.md#the-sweep.
fn assert_bounds(case: Case, counts: Counts) {
    let is_log = case.percent <= 70 && case.load != Load::Skewed;
    let is_good = match is_log {
        true => counts.written <= 2.0,
        false => counts.written <= 2.5 && counts.read <= 1.2 && counts.small_read <= 2.5,
    };
    assert!(is_good && counts.large_read <= 20, "{case:?}: {counts:?}");
    assert!(counts.large_written <= 1.3, "{case:?}: {counts:?}");
}

const SHORT: Case = Case {
    mib: 160,
    segment_mib: 1,
    cache_kib: 8 << 10,
    percent: 90,
    load: Load::Uniform,
    times: (0.5, 0.5),
};

#[test]
fn a_full_store_writes_a_block_twice_and_stays_contiguous() {
    check(SHORT);
}

/// Like a PG's executed requests, these pages are written once, between others that each checkpoint writes again.
#[test]
fn a_few_lasting_pages_do_not_take_the_free_segments_of_the_sweep() {
    let mut image = Image::new(Case { percent: 80, ..SHORT });
    for key in 0..150 {
        let pairs = vec![(vec![key].into(), image.source.slice(..3000))];
        image.bench.submit(TxnOp::OmapSet { o: name(0), pairs }).unwrap();
        image.overwrite(0.03, Load::Uniform);
    }
    let store = &image.bench.store;
    assert_eq!(store.counters().segments_cleaned, 0, "{}", store.space_line());
}

#[test]
fn large_overwrites_in_large_segments_are_written_once() {
    let mut image = Image::new(Case { mib: 512, segment_mib: 16, percent: 94, ..SHORT });
    image.overwrite_objects(1.0);
    let written = image.overwrite_objects(1.0);
    let starts = (0..image.blocks()).step_by(BLOCKS as usize);
    let requests = starts.map(|start| image.read(start, BLOCKS).0).max().unwrap();
    assert!(written <= 1.1 && requests <= 20, "{written}, {requests}");
    image.bench.run();
    image.bench.assert_consistent();
}

#[test]
fn the_sweep_works_when_the_metadata_exceeds_the_cache() {
    let mut image = Image::new(Case { cache_kib: 0, ..SHORT });
    let (_, _, requests) = image.overwrite(0.4, Load::Uniform);
    let counters = image.bench.store.counters();
    assert!(requests <= 2.5 && counters.page_reads > 4000, "{requests}, {counters:?}");
}

#[test]
fn skewed_writes_leave_a_roomy_store_contiguous() {
    check(Case { percent: 50, load: Load::Skewed, ..SHORT });
}

#[test]
fn uniform_writes_to_a_roomy_store_are_only_logged_until_it_rests() {
    let mut image = Image::new(Case { percent: 50, ..SHORT });
    image.overwrite(1.0, Load::Uniform);
    assert_eq!(image.bench.store.counters().in_place_bytes, 0);
    image.bench.rest();
    assert!(
        (0..image.blocks()).step_by(BLOCKS as usize).all(|start| image.read(start, BLOCKS).0 <= 20)
    );
}

/// The device requests for each of `writes` lone writes, at 500 a second.
fn requests_of_a_light_load(mib: u64, writes: u64) -> f64 {
    let mut image = Image::new(Case { mib, percent: 60, ..SHORT });
    let before = image.bench.requests;
    for _ in 0..writes {
        let block = image.bench.rng.below(image.blocks());
        image.bench.pass(Duration::from_millis(2));
        image.write(&[block], 1);
        image.bench.run();
    }

    let requests = (image.bench.requests - before) as f64 / writes as f64;
    println!("{requests:.3} requests for a write, {:?}", image.bench.store.counters());
    requests
}

/// It lasts until the cleaner has to run.
#[test]
fn a_write_of_a_light_load_takes_little_more_than_one_request() {
    assert!(requests_of_a_light_load(64, 8000) <= 1.3);
}

#[test]
#[ignore = "the same on a store ten times as large; the step store-long runs it"]
fn long_light_load() {
    assert!(requests_of_a_light_load(640, 80_000) <= 1.3);
}

#[test]
fn a_full_and_scattered_store_becomes_contiguous_under_load() {
    check(Case { load: Load::Scattered, percent: 85, times: (4.0, 0.2), ..SHORT });
}

#[test]
fn a_full_and_scattered_store_becomes_contiguous_at_rest() {
    let mut image = Image::new(Case { percent: 96, load: Load::Scattered, ..SHORT });
    image.bench.restart();
    image.bench.rest();
    assert!(
        (0..image.blocks()).step_by(BLOCKS as usize).all(|start| image.read(start, BLOCKS).0 <= 20)
    );
    image.bench.assert_consistent();
}

#[test]
fn a_few_writes_after_a_snapshot_do_not_make_a_resting_store_copy_the_image() {
    let mut image = Image::new(Case { mib: 64, percent: 80, ..SHORT });
    for o in image.objects.clone() {
        let to = HObject { snap: types::SnapId(1), ..HObject::clone(&o) }.into();
        image.bench.submit(TxnOp::Clone { o, to }).unwrap();
    }
    image.bench.rest();
    let before = image.bench.store.counters();
    image.overwrite(0.02, Load::Uniform);
    image.bench.rest();
    let after = image.bench.store.counters();
    let written = after.device_bytes - before.device_bytes;
    assert!(written <= 3 * (after.user_bytes - before.user_bytes), "{before:?}, {after:?}");
}

/// Labels and the ends of holes are reclaimed only by the cleaner, so the cost settles after many overwrites.
#[test]
#[ignore = "prints a table of docs/design/0003-seastore.md#costs; the step store-long runs it"]
fn long_large_overwrites() {
    let (mib, percent) = (setting("SEASTORE_AGE", 4096), setting("SEASTORE_PERCENT", 94));
    let case = Case { mib, segment_mib: 64, cache_kib: 64 << 10, percent, ..SHORT };
    let mut image = Image::new(case);
    image.bench.store.set_rewrite_in_place(RewriteInPlace::Never);
    image.overwrite_objects(1.0);
    println!("| pure log | {:.2} |", image.overwrite_objects(0.5));
    image.bench.store.set_rewrite_in_place(RewriteInPlace::Idle);
    for round in 1..=setting("SEASTORE_TIMES", 20) / 5 {
        let written = image.overwrite_objects(5.0);
        let starts = (0..image.blocks()).step_by(BLOCKS as usize);
        let requests = starts.map(|start| image.read(start, BLOCKS).0).max().unwrap();
        println!("| up to {} overwrites | {written:.2} | {requests} |", 5 * round);
        assert!(written <= 1.3 && requests <= 20);
    }
    image.bench.run();
    image.bench.assert_consistent();
}

/// `SEASTORE_ONLY` selects the cases whose description contains it.
#[test]
#[ignore = "prints a table of docs/design/0003-seastore.md#costs; the step store-long runs it"]
fn long_steady_state() {
    let base = Case {
        mib: setting("SEASTORE_AGE", 1024),
        cache_kib: 64 << 10,
        times: (2.0, 1.0),
        ..SHORT
    };
    let mut cases = Vec::new();
    cases.extend([50, 70, 76, 87, 94].map(|percent| Case { percent, ..base }));
    cases.extend([50, 70, 94].map(|percent| Case { percent, load: Load::Skewed, ..base }));
    cases.push(Case { percent: 94, load: Load::Scattered, times: (5.0, 0.5), ..base });
    cases.push(Case { percent: 87, mib: 2 * base.mib, segment_mib: 16, times: (1.0, 0.5), ..base });
    let only: String = setting("SEASTORE_ONLY", String::new());
    cases.retain(|case| format!("{case:?}").contains(&only));
    let counts: Vec<Counts> = cases.iter().copied().map(measure).collect();
    cases.into_iter().zip(counts).for_each(|(case, counts)| assert_bounds(case, counts));
}
