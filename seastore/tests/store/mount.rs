//! What a mount reads of the journal, and how much of it at a time.

use crate::common::{BLOCK, Rng, name};
use crate::flaws::{Flaw, Flaws};
use crate::world::World;
use bytes::Bytes;
use seastore::*;

/// Segments of 4 MiB, in which records have up to 512 KiB; no checkpoint before 256 MiB of journal.
fn world() -> World {
    World::new(8 << 30, 64 << 20)
}

fn write(world: &mut World, n: u64, offset: u64, len: usize) {
    let data = Rng(n ^ offset).bytes(len);
    world.submit(vec![TxnOp::Write { o: name(n), offset, data }], n).unwrap();
    world.run();
}

/// Not mounted yet, with all reads of the mount under way at once counted.
struct Counted {
    world: World,
    reads: Vec<(u64, usize)>,
    under_way_max: usize,
}

/// Mounts, with device requests answered in the order in which they were made.
fn mount_counted(world: World) -> Counted {
    let config = StoreConfig { nonce: 99, ..world.config };
    let mut world = World::opened(world.disk, config);
    world.store.mount(&mut world.waiting);
    let (mut reads, mut under_way_max) = (Vec::new(), 0);
    let read_of = |effect: &StoreEffect| match effect {
        StoreEffect::Read { offset, len, .. } => Some((*offset, *len)),
        _ => None,
    };
    while !world.waiting.is_empty() {
        let under_way = world.waiting.iter().filter_map(read_of).map(|(_, len)| len).sum();
        under_way_max = under_way_max.max(under_way);
        reads.extend(read_of(&world.waiting[0]));
        world.perform(0);
    }
    assert!(world.events.iter().any(|e| matches!(e, StoreEvent::Mounted(_))));
    Counted { world, reads, under_way_max }
}

/// Records of 400 KiB: their data lie far apart, and later records say that they are durable.
#[test]
fn a_mount_passes_over_data() {
    let mut world = world();
    for n in 0..100 {
        write(&mut world, n, 0, 100 * BLOCK);
    }
    let written = 100 * 100 * BLOCK;
    let mut counted = mount_counted(world);
    let read: usize = counted.reads.iter().map(|(_, len)| len).sum();
    // Headers and what comes with them; the rest of the last segment, and the next one.
    assert!(read < written / 2, "{read} of {written}");
    for n in 0..100 {
        let data = counted.world.read(&name(n), 0, u64::MAX).unwrap();
        assert_eq!(data, Rng(n).bytes(100 * BLOCK));
    }
}

/// Many small records are read ahead, in large pieces, and not without bound.
#[test]
fn a_mount_reads_ahead_so_much_and_no_more() {
    let mut world = world();
    for n in 0..3000 {
        write(&mut world, n % 50, n / 50 * BLOCK as u64, 2 * BLOCK);
    }
    let written = 3000 * 3 * BLOCK;
    let expected = world.contents();
    let mut counted = mount_counted(world);
    assert!((2 << 20..=6 << 20).contains(&counted.under_way_max), "{}", counted.under_way_max);
    assert!(written > 2 * counted.under_way_max);
    let read: usize = counted.reads.iter().map(|(_, len)| len).sum();
    assert!(read < written + (8 << 20), "{read} of {written}");
    assert!(counted.reads.len() < 200, "{} reads", counted.reads.len());
    assert!(counted.world.contents() == expected);
}

/// The device refuses a block for good. In data that were durable that is the affair of their object;
/// a record's first block names where the journal is damaged.
#[test]
fn a_block_of_the_journal_that_cannot_be_read() {
    let mut world = world();
    for n in 0..20 {
        write(&mut world, n, 0, 20 * BLOCK);
    }
    // Headers, but for the last record, which no later one says was durable.
    let headers = world.disk.blocks.iter().filter(|(_, b)| b[..4] == *b"KSr2");
    let headers: Vec<u64> = headers.map(|(block, _)| *block).collect();
    assert_eq!(headers.len(), 21, "an empty record, and one for each write");
    for (n, header) in headers.iter().enumerate().take(20).skip(1) {
        for of_header in [false, true] {
            let bad = (header + if of_header { 0 } else { 5 }) * BLOCK as u64;
            let mut after = World::opened(world.disk.clone(), world.config);
            after.fault = Some(Box::new(move |_, effect| match effect {
                StoreEffect::Read { offset, len, .. } => {
                    (*offset..*offset + *len as u64).contains(&bad)
                }
                _ => false,
            }));
            let mounted = after.mount();
            if of_header {
                let Err(StoreError::ReadFailed { device_offset, .. }) = mounted else {
                    panic!("{mounted:?}")
                };
                assert_eq!(device_offset, bad);
                continue;
            }
            assert_eq!(mounted.unwrap().records, 21);
            for k in 0..20 {
                let read = after.read(&name(k), 0, u64::MAX);
                if k == n as u64 - 1 {
                    let Err(ReadError::Io { device_offset, .. }) = read else { panic!("{read:?}") };
                    assert!(device_offset <= bad, "{device_offset:#x}");
                } else {
                    assert_eq!(read.unwrap(), Rng(k).bytes(20 * BLOCK));
                }
            }
        }
    }
}

/// Keys of omaps fill the journal slowly and take long to replay: a checkpoint does not wait for it to
/// be full.
#[test]
fn a_mount_has_not_too_many_steps_to_replay() {
    let mut world = world();
    let keys: Vec<_> = (0..1000).map(|n| bytes::Bytes::from(format!("{n:04}"))).collect();
    let mut checkpoints = 0;
    let mut steps = 0;
    while checkpoints < 2 {
        let o = name(8 * (steps / 1000 % 10));
        let pairs = keys.iter().map(|k| (k.clone(), k.clone())).collect();
        world.submit(vec![TxnOp::OmapSet { o, pairs }], 0).unwrap();
        world.run();
        steps += 1000;
        if world.store.counters().checkpoints > checkpoints {
            checkpoints += 1;
            assert!((240_000..260_000).contains(&steps), "{steps}");
            steps = 0;
        }
        assert!(steps < 400_000, "no checkpoint");
    }
    let mut world = world.remounted();
    assert_eq!(world.metadata(&name(8)).omap.len(), 1000);
}

fn omap_set(n: u64, value_bytes: usize) -> TxnOp {
    let pairs = vec![(Bytes::from_static(b"key"), Bytes::from(vec![n as u8; value_bytes]))];
    TxnOp::OmapSet { o: name(n), pairs }
}

/// Omaps of one key each, all in a checkpoint. The journal is short, and as long as it can be from
/// now on.
fn with_omaps(objects: u64, value_bytes: usize) -> World {
    let world = World::new(16 << 30, 1 << 30);
    let plain = world.config;
    let mut world = World::opened(world.disk, StoreConfig { journal_bytes: 1, nonce: 5, ..plain });
    world.mount().unwrap();
    let all: Vec<u64> = (0..objects).collect();
    for some in all.chunks(20).cycle() {
        world.submit(some.iter().map(|n| omap_set(*n, value_bytes)).collect(), 0).unwrap();
        world.run();
        if some[0] == 0 && world.store.counters().checkpoints > 0 {
            break;
        }
    }
    let mut world = World::opened(world.disk, StoreConfig { nonce: 6, ..plain });
    world.mount().unwrap();
    world
}

/// Each change needs two pages that are not in memory, and only the first one names the second.
#[test]
fn a_mount_asks_for_pages_long_before_their_turn() {
    const OBJECTS: u64 = 2000;
    let mut world = with_omaps(OBJECTS, 1500);
    for i in 0..OBJECTS {
        world.submit(vec![omap_set(i * 1009 % OBJECTS, 1500)], 0).unwrap();
        if i % 32 == 0 {
            world.run();
        }
    }
    world.run();
    assert_eq!(world.store.counters().checkpoints, 0);
    let config = StoreConfig { nonce: 7, ..world.config };
    let mut world = World::opened(world.disk, config);
    world.store.mount(&mut world.waiting);
    // All that is under way is answered before anything is asked for again.
    let (mut rounds, mut pages) = (0, 0);
    while !world.waiting.is_empty() {
        rounds += 1;
        for _ in 0..world.waiting.len() {
            pages += matches!(world.waiting[0], StoreEffect::Read { len: BLOCK, .. }) as usize;
            world.perform(0);
        }
    }
    assert!(world.events.iter().any(|e| matches!(e, StoreEvent::Mounted(_))));
    assert!((1000..3000).contains(&pages), "{pages} pages");
    assert!(rounds < 60, "{rounds} rounds for {pages} pages");
}

/// Few changes each, but a page that a replay has to read: a checkpoint waits for neither the journal
/// nor the cache to be full.
#[test]
fn a_mount_has_not_too_many_pages_to_read() {
    const OBJECTS: u64 = 27_000;
    let mut world = with_omaps(OBJECTS, 2100);
    let all: Vec<u64> = (0..OBJECTS).collect();
    let mut changed = 0;
    for some in all.chunks(20) {
        world.submit(some.iter().map(|n| omap_set(*n, 2100)).collect(), 0).unwrap();
        world.run();
        changed += some.len();
        if world.store.counters().checkpoints > 0 {
            break;
        }
    }
    assert!((15_000..25_000).contains(&changed), "{changed} pages");
}

/// Only the block at the journal's very end may have been an acknowledged record, which an OSD must not drop.
#[test]
fn an_unreadable_block_in_free_space() {
    let mut world = World::new(32 << 20, 1 << 20);
    write(&mut world, 0, 0, BLOCK);
    let expected = world.contents();
    let headers = world.disk.blocks.iter().filter(|(_, b)| b[..4] == *b"KSr2");
    let headers: Vec<u64> = headers.map(|(block, _)| *block).collect();
    let (end, next_segment) = (headers[1] + 2, headers[0] + 256);
    let mount = |disk: &crate::common::Disk, bad: u64, salvage| {
        let mut after = World::opened(disk.clone(), StoreConfig { salvage, ..world.config });
        after.fault = Some(Box::new(move |_, effect| {
            matches!(effect, StoreEffect::Read { offset, len, .. }
                if (*offset..*offset + *len as u64).contains(&(bad * BLOCK as u64)))
        }));
        after.mount().map(|_| after)
    };
    for bad in [end, end + 1, end + 150, next_segment, next_segment + 255] {
        let mut salvaged = mount(&world.disk, bad, true).unwrap();
        let is_damage = |event: &StoreEvent| matches!(event, StoreEvent::JournalDamaged { .. });
        assert_eq!(salvaged.events.iter().any(is_damage), bad == end);
        assert!(salvaged.contents() == expected);
        let mounted = mount(&world.disk, bad, false).map(|mut after| after.contents() == expected);
        assert_eq!(mounted.ok(), (bad != end).then_some(true), "block {bad}");
    }
    // The record that proves damage is found beside an unreadable block.
    let mut damaged = world.disk.clone();
    damaged.blocks.remove(&headers[0]);
    assert!(matches!(mount(&damaged, end, false), Err(StoreError::JournalCorrupt { .. })));
    // If that record is the unreadable one, the mount admits that it may lack some.
    assert!(mount(&damaged, headers[1], false).unwrap().store.is_cut());
    assert!(!mount(&world.disk, u32::MAX.into(), false).unwrap().store.is_cut());
}

#[test]
fn a_corrupt_record_is_no_cut_if_its_successor_is_unreadable() {
    let mut world = World::new(32 << 20, 1 << 20);
    (0..2).for_each(|object| write(&mut world, object, 0, BLOCK));
    let headers = world.disk.blocks.iter().filter(|(_, b)| b[..4] == *b"KSr2");
    let headers: Vec<u64> = headers.map(|(block, _)| block * BLOCK as u64).collect();
    let [.., corrupt, unreadable] = headers[..] else { panic!("{headers:?}") };
    let mut block = world.disk.read(corrupt, BLOCK).to_vec();
    block[100] ^= 1;
    world.disk.write(corrupt, &block);
    let mut after = World::opened(world.disk, world.config);
    after.fault = Some(Box::new(move |_, effect| {
        matches!(effect, StoreEffect::Read { offset, len, .. }
            if (*offset..*offset + *len as u64).contains(&unreadable))
    }));
    assert!(matches!(after.mount(), Err(StoreError::ReadFailed { .. })));
}

/// Mounts a copy of the store in which one block is unreadable.
fn mount_without(world: &World, block: u64, salvage: bool) -> Result<World, StoreError> {
    let mut after = World::opened(world.disk.clone(), StoreConfig { salvage, ..world.config });
    let blocks = [(block, Flaw::Unreadable { until: types::Instant::NEVER })].into();
    after.flaws = Some(Flaws { blocks, ..Flaws::default() });
    after.mount()?;
    assert!(after.io_count < 1500, "{} requests", after.io_count);
    Ok(after)
}

/// The records have several blocks of deltas, padding and data, and leave the end of the first segment unused.
#[test]
fn an_unreadable_block_stops_only_a_mount_that_needs_it_and_no_salvage() {
    let mut world = World::new(32 << 20, 1 << 20);
    write(&mut world, 0, 0, 230 * BLOCK);
    for n in 1..4 {
        world.submit(vec![omap_set(n, 30_000)], 0).unwrap();
        world.run();
    }
    write(&mut world, 4, 0, BLOCK);
    let last = [5, 6].map(|n| TxnOp::Write { o: name(n), offset: 0, data: Rng(n).bytes(BLOCK) });
    world.submit(last.into(), 0).unwrap();
    world.run();
    let headers: Vec<_> = world.journal_headers().collect();
    let end = headers.last().unwrap().end();
    assert!(headers.windows(2).any(|pair| pair[0].end() < pair[1].block));
    assert!(
        headers.iter().any(|header| header.front().end + 1 < header.end() && header.sequence > 2)
    );

    for block in headers[1].end()..end {
        let is_front = headers.iter().any(|header| header.front().contains(&block));
        let is_last_data = block + 2 >= end;
        let device_offset = block * BLOCK as u64;
        match mount_without(&world, block, false) {
            Ok(_) => assert!(!is_front && !is_last_data, "block {block}"),
            Err(StoreError::ReadFailed { device_offset: named, .. }) => {
                assert!(named == device_offset && (is_front || is_last_data), "block {block}")
            }
            Err(error) => panic!("block {block}: {error}"),
        }

        let mut salvaged = mount_without(&world, block, true).unwrap();
        let is_damage = |event: &StoreEvent| matches!(event, StoreEvent::JournalDamaged { .. });
        assert_eq!(salvaged.events.iter().any(is_damage), is_front, "block {block}");
        assert_eq!(salvaged.read(&name(0), 0, 1), Ok(Rng(0).bytes(1)));
        if is_last_data {
            let readable = [5, 6].map(|n| salvaged.read(&name(n), 0, u64::MAX).is_ok());
            assert_eq!(readable, [block + 1 == end, block + 2 == end]);
        }
    }
}

/// A crash tears the first record of a segment, and the next run replaces it at the end of the previous one.
#[test]
fn a_torn_record_does_not_stand_in_for_its_damaged_replacement() {
    let mut world = World::new(32 << 20, 1 << 20);
    write(&mut world, 0, 0, 248 * BLOCK);
    let data = TxnOp::Write { o: name(1), offset: 0, data: Rng(1).bytes(BLOCK) };
    world.submit(vec![omap_set(1, 40_000), data], 0).unwrap();
    world.run();
    let torn = world.journal_headers().last().unwrap();
    world.disk.blocks.remove(&(torn.end() - 1));

    let mut world = world.remounted();
    write(&mut world, 2, 0, BLOCK);
    let mut headers = world.journal_headers();
    let replacement = headers.find(|header| header.sequence == torn.sequence).unwrap().block;
    drop(headers);
    assert!(replacement < torn.block);
    world.disk.blocks.remove(&replacement);
    let mounted = World::opened(world.disk, world.config).mount();
    assert!(matches!(mounted, Err(StoreError::JournalCorrupt { .. })), "{mounted:?}");
}

/// The segment in which a mount continues the journal may have been a cold one at the last checkpoint.
#[test]
fn the_journal_keeps_a_segment_that_was_cold_before_a_restart() {
    let mut world = World::discarding(256 << 20, 64 << 20);
    world.config.journal_bytes = 40 << 20;
    let mut world = world.remounted();
    let fill = |world: &mut World, object, offset, len, byte: u8| {
        let data = vec![byte; len].into();
        world.submit(vec![TxnOp::Write { o: name(object), offset, data }], 0).unwrap();
        world.run();
    };
    // The sweep gathers object 1 into cold segments.
    (0..128).rev().for_each(|part| fill(&mut world, 1, part << 15, 1 << 15, 1));
    world.sweeps = true;
    world.run();
    world.sweeps = false;
    assert!(world.store.counters().cleaner_bytes > 3 << 20);
    fill(&mut world, 2, 0, 20 << 20, 2);
    // This takes the last checkpoint, and leaves so few free segments that the journal soon comes to the cold ones.
    world.store.add_ballast(16);
    world.run();
    world.submit([1, 2].map(|object| TxnOp::Remove { o: name(object) }).into(), 0).unwrap();
    for run in 1..=12 {
        (0..20).for_each(|write| fill(&mut world, 3, 0, 128 << 10, 20 * (run - 1) + write + 1));
        world = world.remounted();
        assert_eq!(world.read(&name(3), 0, 1), Ok(vec![20 * run].into()));
    }
}
