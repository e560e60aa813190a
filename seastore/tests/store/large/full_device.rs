//! One shard on a full device of 15 TB. Real objects take a part of it, and ballast takes the other segments. So the
//! tables of segments have their real size, and the metadata that of the objects, of which the cache holds a twentieth.

use super::{Large, OBJECT_BLOCKS, fill, number_of, resident};
use crate::common::{BLOCK, Rng, name};
use bytes::BytesMut;
use seastore::*;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{HObject, SnapId};

const DEVICE_BYTES: u64 = 15_000_000_000_000;
const QUEUE_DEPTH: u64 = 64;
/// The metadata of one object of 4 MiB.
const OBJECT_METADATA_BYTES: u64 = 9400;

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

/// What each operation of [`random_io`] does.
enum Work<'a> {
    Read,
    Write,
    /// A write that first clones its object, unless that is among these.
    WriteAfterSnapshot(&'a mut BTreeSet<u64>),
    /// The removal of the clone of one of these objects.
    Trim(Vec<u64>),
}

fn clone_of(object: u64) -> ObjectName {
    HObject { snap: SnapId(1), ..HObject::clone(&name(object)) }.into()
}

/// Keeps [`QUEUE_DEPTH`] operations of 4 KiB in flight until `operations` have ended, and prints what they cost. Returns
/// the segments that were cleaned. Every fourth object does not exist.
fn random_io(large: &mut Large, what: &str, objects: u64, operations: u64, mut work: Work) -> u64 {
    let writes = !matches!(work, Work::Read);
    let (before, reads, lookups) =
        (large.store.counters(), large.reads, large.store.page_lookups());
    let mut rng = Rng(before.device_bytes + reads);
    let (mut begun, mut ended, mut expected) = (0, 0, BTreeMap::new());
    let (mut times, mut most_lookups) = (Vec::new(), 0);
    while ended < operations {
        let effects = std::mem::take(&mut large.fx);
        let done: Vec<_> = effects.into_iter().map(|effect| large.complete(effect)).collect();
        let (mut fx, turn_start) = (Vec::new(), large.store.page_lookups());
        times.push(cpu_time(|| {
            done.into_iter().for_each(|done| large.store.on_io(done, &mut large.events, &mut fx));
            while begun < operations.min(ended + QUEUE_DEPTH)
                && (!writes || large.store.accepting())
            {
                let object = rng.below(objects / 4) * 4 + 1 + rng.below(3);
                let (o, index) = (name(object), rng.below(OBJECT_BLOCKS));
                let (block, offset) = (object * OBJECT_BLOCKS + index, index * BLOCK as u64);
                if let Work::Trim(objects) = &work {
                    let txn = vec![TxnOp::Remove { o: clone_of(objects[begun as usize]) }].into();
                    match large.store.submit(txn, begun) {
                        Err(SubmitError::Busy) => break,
                        result => result.unwrap(),
                    }
                } else if writes {
                    let (number, mut data) = (rng.next() >> 1, BytesMut::new());
                    fill(number, &mut data);
                    let mut ops = Vec::new();
                    if matches!(&work, Work::WriteAfterSnapshot(cloned) if !cloned.contains(&object)) {
                        ops.push(TxnOp::Clone { o: o.clone(), to: clone_of(object) });
                    }
                    ops.push(TxnOp::Write { o, offset, data: data.freeze() });
                    match large.store.submit(ops.into(), begun) {
                        Err(SubmitError::Busy) => break,
                        result => result.unwrap(),
                    }
                    if let Work::WriteAfterSnapshot(cloned) = &mut work {
                        cloned.insert(object);
                    }
                    large.newer.insert(block, number);
                } else {
                    expected.insert(begun, large.newer.get(&block).copied().unwrap_or(block));
                    let started = large.store.read(&o, offset, BLOCK as u64, begun, &mut fx);
                    if let ReadStart::Ready(data) = started.unwrap() {
                        large.events.push(StoreEvent::ReadDone { token: begun, result: Ok(data) });
                    }
                }
                begun += 1;
            }
            large.store.end_of_turn(&mut fx);
            large.store.take_events(&mut large.events);
        }));
        most_lookups = most_lookups.max(large.store.page_lookups() - turn_start);
        let goes_on = !fx.is_empty() || !large.events.is_empty() || large.store.wants_turn();
        assert!(goes_on, "{}", large.store.space_line());
        large.fx.extend(fx);
        for event in large.events.drain(..).filter(|event| *event != StoreEvent::Room) {
            ended += 1;
            match event {
                StoreEvent::Durable { .. } => {}
                StoreEvent::ReadDone { token, result } => {
                    assert_eq!(number_of(&result.unwrap().into_bytes()), expected.remove(&token))
                }
                other => panic!("{other:?}"),
            }
        }
    }
    let (after, each) = (large.store.counters(), |count: u64| count as f64 / operations as f64);
    let cleaned = after.segments_cleaned - before.segments_cleaned;
    times.sort();
    println!(
        "{what}: {:.2} device reads, {:.2} blocks written ({:.2} by checkpoints) and {:.0} page lookups each; \
         {} checkpoints, {cleaned} segments cleaned; {} turns with at most {most_lookups} lookups, \
         median {:?}, longest {:?}, {} above 5 ms",
        each(large.reads - reads),
        each((after.device_bytes - before.device_bytes) / BLOCK as u64),
        each((after.checkpoint_bytes - before.checkpoint_bytes) / BLOCK as u64),
        each(large.store.page_lookups() - lookups),
        after.checkpoints - before.checkpoints,
        times.len(),
        times[times.len() / 2],
        times[times.len() - 1],
        times.iter().filter(|time| time.as_millis() >= 5).count(),
    );
    assert!(most_lookups < 25_000, "{what}: {most_lookups} lookups in one turn");
    cleaned
}

/// `SEASTORE_OBJECTS` objects (100,000) of 4 MiB are real.
#[test]
#[ignore = "prints the figures of docs/design/0003-seastore.md#a-full-device-of-15-tb; the step store-long runs it"]
fn a_full_device_of_15_tb() {
    let objects = std::env::var("SEASTORE_OBJECTS").map_or(100_000, |n| n.parse().unwrap());
    let cache_bytes = (objects * OBJECT_METADATA_BYTES / 20).max(32 << 20) as usize;
    let mut large = Large::new(DEVICE_BYTES, cache_bytes);
    for block in (0..objects).map(|object| object * OBJECT_BLOCKS) {
        large.put(block, block, OBJECT_BLOCKS);
        large.run();
    }
    // This leaves space that only the cleaner can make use of.
    for object in (0..objects).step_by(4) {
        while large.store.submit(vec![TxnOp::Remove { o: name(object) }].into(), 0).is_err() {
            large.run();
        }
    }
    large.run();
    large.store.add_ballast(u64::from(large.store.space_report().segments_free_wanted) + 1);
    large.run();
    large.events.clear();
    let space = large.store.statfs();
    println!(
        "{} segments, {:.1}% full; {} real objects, {} MiB of metadata, a cache of {} MiB",
        large.store.space_report().segments,
        100.0 * space.used as f64 / space.total as f64,
        space.objects,
        space.metadata >> 20,
        cache_bytes >> 20,
    );
    let operations = 2 * objects.max(25_000);
    random_io(&mut large, "random writes", objects, operations, Work::Write);
    let (reads, read_bytes) = (large.reads, large.read_bytes);
    large.fx.clear();
    let time = cpu_time(|| large.mount(2));
    let (reads, mib) = (large.reads - reads, (large.read_bytes - read_bytes) >> 20);
    println!("start after a crash: {reads} reads, {mib} MiB, {time:?} with the model of the disk");
    large.store.set_rewrite_in_place(RewriteInPlace::Never);
    // The cleaner starts only when the segments that checkpoints have emptied are used up.
    let has_cleaned = (0..15).any(|_| {
        random_io(&mut large, "random writes to a pure log", objects, operations, Work::Write) > 0
    });
    assert!(has_cleaned);
    let (mut cloned, heads) = (BTreeSet::new(), large.store.statfs().objects);
    let after_snapshot = Work::WriteAfterSnapshot(&mut cloned);
    random_io(&mut large, "random writes after a snapshot", objects, objects / 10, after_snapshot);
    let clones = cloned.len() as u64;
    assert_eq!(large.store.statfs().objects, heads + clones);
    let trim = Work::Trim(cloned.into_iter().collect());
    random_io(&mut large, &format!("removal of its {clones} clones"), objects, clones, trim);
    assert_eq!(large.store.statfs().objects, heads);
    random_io(&mut large, "random reads", objects, operations, Work::Read);
    println!("{} MiB of memory, with the model of the disk", resident() >> 20);
}
