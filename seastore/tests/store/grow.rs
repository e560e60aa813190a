//! A store grows with its device: when it is full, repeatedly, up to the limit of its format, and across crashes.

use crate::common::{BLOCK, Disk, Rng, ZONES, format, format_zones, params, seed_range};
use crate::crash::{FATES, Fate};
use crate::device::Device;
use crate::sharing::{OBJECT_BYTES, Source, fill, total};
use seastore::format::{Growth, GrowthLimit, superblock_for};
use seastore::sharing::Owners;
use seastore::*;
use std::collections::BTreeSet;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

fn probe_disk(disk: &Disk, device_bytes: u64) -> Result<Superblock, ProbeError> {
    let [first, last] = superblock_offsets(device_bytes).map(|at| disk.read(at, BLOCK));
    probe(device_bytes, &first, &last)
}

/// Cuts the power, grows the store, and mounts it. No shard has joined the broker yet.
fn grown(device: &mut Device, device_bytes: u64) -> Device {
    for (offset, block) in Growth::new(device.superblock, device_bytes).unwrap().writes() {
        device.disk.write(offset, &block);
    }
    device.after_crash_as(probe_disk(&device.disk, device_bytes).unwrap(), Fate::Mixed)
}

fn full_device(shards: u16, seed: u64, source: &mut Source) -> Device {
    let mut device = Device::new(u64::from(shards) * 26 * MIB, shards, seed);
    for shard in (0..shards as usize).rev() {
        fill(&mut device, shard, OBJECT_BYTES, source);
    }
    assert!(total(&device).available < 2 * OBJECT_BYTES as u64);
    device
}

#[test]
fn a_full_store_grows_twice_and_any_shard_fills_it() {
    let mut source = Source::new(MIB);
    for shards in [1, 4] {
        let mut device = full_device(shards, 1, &mut source);
        for shard in [shards / 2, shards - 1].map(usize::from) {
            let (before, bytes) = (total(&device), device.superblock.device_bytes + 48 * MIB + 512);
            device = grown(&mut device, bytes);
            device.verify();
            let after = total(&device);
            assert!(after.capacity > before.capacity + 24 * MIB, "{before:?} {after:?}");
            fill(&mut device, shard, OBJECT_BYTES, &mut source);
            assert!(total(&device).used > before.used + 20 * MIB, "{}", device.describe());
            let last = device.disk.blocks.keys().next_back().unwrap() * BLOCK as u64;
            assert_eq!(last, superblock_offsets(bytes)[1]);
            assert_eq!(probe_disk(&device.disk, bytes), Ok(device.superblock));
        }
        device.after_crash(Fate::Torn).verify();
    }
}

#[test]
fn a_store_of_format_7_grows() {
    let mut source = Source::new(MIB);
    let (disk, old) = crate::common::format_oldest(52 * MIB, 2);
    let mut device = Device::mount(disk, old, Rng(1));
    let count = fill(&mut device, 1, OBJECT_BYTES, &mut source);
    let mut device = grown(&mut device, 90 * MIB);
    assert_eq!((device.superblock.version(), device.superblock.group_shards), (17, 2));
    assert!(fill(&mut device, 1, OBJECT_BYTES, &mut source) > 4 * count);
    device.after_crash(Fate::Mixed).verify();
}

#[test]
fn a_crash_at_every_write_of_the_superblock_leaves_the_old_or_the_new_store() {
    let (mut disk, old) = format(52 * MIB, 2);
    let growth = Growth::new(old, 520 * MIB).unwrap();
    let mut seen = BTreeSet::new();
    for (offset, block) in growth.writes() {
        // The write has not begun, has ended, or has destroyed its block.
        for left in [disk.read(offset, BLOCK), block.clone(), Rng(1).bytes(BLOCK)] {
            let mut crashed = disk.clone();
            crashed.write(offset, &left);
            let found = probe_disk(&crashed, 520 * MIB).unwrap();
            assert!([old, growth.superblock()].contains(&found));
            seen.insert(found.device_bytes);
            if found != old {
                let cut_back = probe_disk(&crashed, old.device_bytes);
                assert!(matches!(cut_back, Err(ProbeError::Shrunk { .. })), "{cut_back:?}");
            }
        }
        disk.write(offset, &block);
    }
    assert_eq!(seen, [52 * MIB, 520 * MIB].into());
    assert_eq!(Growth::new(growth.superblock(), 520 * MIB).unwrap().writes(), []);
}

#[test]
fn a_crash_at_every_step_while_a_full_store_takes_its_new_segments() {
    let mut source = Source::new(MIB);
    for seed in seed_range(1) {
        let mut device = grown(&mut full_device(2, seed, &mut source), 1500 * MIB);
        let mut unowned = BTreeSet::new();
        for step in 0.. {
            let mut after = device.after_crash(FATES[step % FATES.len()]);
            unowned.insert(after.unowned());
            after.put(step % 2, 1000, source.take(OBJECT_BYTES)).unwrap();
            after.verify();
            if !device.step() {
                break;
            }
        }
        assert!(unowned.len() > 2 && unowned.contains(&0), "seed {seed}: {unowned:?}");
    }
}

/// The root then lists as many segments as it ever can.
#[test]
fn a_full_store_grows_a_thousandfold_up_to_its_limit() {
    let mut source = Source::new(MIB);
    for shards in [1, 2] {
        let mut device = full_device(shards, 2, &mut source);
        let (unused, limit) = Growth::new(device.superblock, 100 * GIB).unwrap().unused().unwrap();
        assert_eq!(limit, GrowthLimit::Segments { segment_bytes: 1 << 20, segments: 40_329 });
        assert_eq!(unused / GIB, 60);
        let mut device = grown(&mut device, 100 * GIB);
        device.verify();
        assert!(total(&device).available > 37 * GIB, "{}", device.describe());
        device.put(0, 1000, source.take(OBJECT_BYTES)).unwrap();
        for object in 1001.. {
            if device.store(0).counters().checkpoints > 1 {
                break;
            }
            device.put(0, object % 1100, source.take(3000)).unwrap();
            device.run();
        }
        device.after_crash(Fate::Mixed).verify();
    }
}

/// A conflict of owners names the device offset of a segment.
#[test]
fn the_added_segments_of_several_groups_do_not_overlap_or_move() {
    let offsets = |sb: Superblock| -> Vec<Vec<u64>> {
        let (mut owners, all) = (Owners::new(sb), Vec::from_iter(0..sb.group_segments() as u32));
        let of_group = |shard| {
            assert_eq!(owners.unowned(shard), all);
            owners.claim(shard, &all);
            owners.claim(shard, &all).iter().map(|conflict| conflict.device_offset).collect()
        };
        (0..sb.shards).step_by(sb.group_shards.into()).map(of_group).collect()
    };
    let old = superblock_for(&params(20_000 * GIB, 8)).unwrap();
    let first = Growth::new(old, 21_000 * GIB).unwrap().superblock();
    let second = Growth::new(first, 30_000 * GIB).unwrap();
    assert_eq!((old.group_shards, second.unused()), (4, None));
    let sb = second.superblock();
    assert_eq!(Superblock::decode(&sb.encode()), Ok(sb));
    let too_many = Superblock { added_segments: sb.added_segments + 1, ..sb };
    assert!(Superblock::decode(&too_many.encode()).is_err());
    let after = offsets(sb);
    assert!(offsets(first).iter().zip(&after).all(|(before, after)| after.starts_with(before)));
    let mut starts = after.concat();
    starts.push(sb.offsets()[1]);
    starts.sort_unstable();
    assert!(starts.windows(2).all(|pair| pair[1] - pair[0] >= sb.segment_bytes.into()));
    assert_eq!(starts.last(), Some(&sb.offsets()[1]));
}

#[test]
fn a_zoned_store_does_not_grow() {
    let (_, sb) = format_zones(ZONES, 30, 1);
    assert_eq!(Growth::new(sb, 2 * sb.device_bytes), Err(GrowthLimit::Zoned));
}
