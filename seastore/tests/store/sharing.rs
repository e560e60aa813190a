//! Segments change their owner: any shard can fill the device, and no crash or fault gives a segment two
//! owners or none.

use crate::common::{BLOCK, Rng, format_oldest, long_run, params, seed_range};
use crate::crash::{FATES, Fate};
use crate::device::Device;
use crate::world::World;
use bytes::Bytes;
use seastore::sharing::{Broker, ToBroker, ToShard};
use seastore::*;

const MIB: u64 = 1 << 20;
pub const OBJECT_BYTES: usize = 256 << 10;

/// Contents for objects: different slices of one buffer.
pub struct Source(Bytes, Rng);
impl Source {
    pub fn new(bytes: u64) -> Self {
        let mut rng = Rng(1);
        Self(rng.bytes(bytes as usize), rng)
    }
    pub fn take(&mut self, len: usize) -> Option<Bytes> {
        let at = self.1.below((self.0.len() - len) as u64) as usize;
        Some(self.0.slice(at..at + len))
    }
}

pub fn total(device: &Device) -> Usage {
    device.members.iter().map(|m| m.world.store.usage()).fold(Usage::default(), Usage::plus)
}

/// Adds objects from number 0 on until the shard is refused, and returns how many it took.
pub fn fill(device: &mut Device, shard: usize, len: usize, source: &mut Source) -> u64 {
    for count in 0.. {
        if let Err(refused) = device.put(shard, count, source.take(len)) {
            assert_eq!(refused, SubmitError::Full);
            device.run();
            if device.put(shard, count, source.take(len)).is_err() {
                return count;
            }
        }
        (0..8).for_each(|_| _ = device.step());
    }
    unreachable!()
}

#[test]
fn each_shard_in_turn_fills_the_whole_device() {
    let mut device = Device::new(104 * MIB, 4, 1);
    let mut source = Source::new(MIB);
    device.run();
    let empty = total(&device);
    assert_eq!(device.store(2).device_usage(), empty);
    for (shard, len) in [(2, OBJECT_BYTES), (0, 3000), (3, OBJECT_BYTES)] {
        let count = fill(&mut device, shard, len, &mut source);
        device.verify();
        let full = total(&device);
        assert_eq!((full.capacity, full.available), (empty.capacity, 0), "{}", device.describe());
        assert!(device.store(1).device_usage().available < MIB / 4);
        if len == OBJECT_BYTES {
            let stored = count * len as u64;
            assert!(stored > empty.capacity * 95 / 100, "{stored} of {empty:?}");
        }
        (0..count).for_each(|object| device.put(shard, object, None).unwrap());
        device.run();
        assert!(total(&device).available > empty.available * 9 / 10, "{}", device.describe());
    }
    device.after_crash(Fate::Lost).verify();
}

/// The donor has no free segment to give before its cleaner has run.
#[test]
fn a_donor_cleans_to_free_segments() {
    let mut device = Device::new(64 * MIB, 2, 2);
    let mut source = Source::new(MIB);
    let count = fill(&mut device, 0, OBJECT_BYTES, &mut source);
    (0..count).filter(|n| n % 4 != 0).for_each(|n| device.put(0, n, None).unwrap());
    let taken = fill(&mut device, 1, OBJECT_BYTES, &mut source);
    assert!(taken > count * 7 / 10, "{taken} objects of {count}: {}", device.describe());
    assert!(device.store(0).counters().segments_cleaned > 10);
    device.verify();
}

#[test]
fn even_use_moves_nothing_and_uneven_use_is_served_ahead_of_need() {
    let mut device = Device::new(128 * MIB, 2, 3);
    let mut source = Source::new(MIB);
    device.run();
    for object in 0..100 {
        (0..2).for_each(|shard| device.put(shard, object, source.take(OBJECT_BYTES)).unwrap());
        device.run();
    }
    assert_eq!(device.granted, 0);
    for object in 100..240 {
        let put = (object, source.take(OBJECT_BYTES));
        assert_eq!(device.try_put(0, &put), Ok(()), "{}", device.describe());
        device.run();
    }
    assert!(device.granted > 10);
}

/// Each is larger than its shard's region, and the device has space for one of them.
#[test]
fn of_two_large_writes_one_is_served_and_the_other_refused() {
    let mut source = Source::new(33 * MIB);
    let mut device = Device::new(104 * MIB, 4, 4);
    device.run();
    let puts = [0, 1].map(|_| (0, source.take(32 << 20)));
    let mut results = [0, 1].map(|shard| device.try_put(shard, &puts[shard]));
    assert_eq!(results, [Err(SubmitError::Busy); 2]);
    while results.contains(&Err(SubmitError::Busy)) {
        assert!(device.step(), "{results:?} {}", device.describe());
        for shard in 0..2 {
            if results[shard] == Err(SubmitError::Busy) && device.has_room(shard) {
                results[shard] = device.try_put(shard, &puts[shard]);
            }
        }
    }
    assert!(results.contains(&Ok(())) && results.contains(&Err(SubmitError::Full)), "{results:?}");
    device.verify();
}

/// Shard 0 waits for segments of shard 1, which has used them before.
fn before_handover(seed: u64) -> (Device, (u64, Option<Bytes>)) {
    let mut source = Source::new(18 * MIB);
    let mut device = Device::new(50 * MIB, 2, seed);
    for object in 0..20 {
        device.put(1, object % 3, source.take(OBJECT_BYTES)).unwrap();
        device.run();
    }
    let put = (0, source.take(16 << 20));
    assert_eq!(device.try_put(0, &put), Err(SubmitError::Busy));
    (device, put)
}

#[test]
fn a_crash_at_every_step_of_a_handover() {
    for seed in seed_range(1) {
        let (mut device, put) = before_handover(seed);
        let (mut orphaned, mut submitted) = (0, false);
        for step in 0.. {
            for fate in FATES.into_iter().filter(|_| long_run() || !submitted) {
                let mut after = device.after_crash(fate);
                orphaned += after.unowned();
                if step % 4 == 0 {
                    after.put(0, 1, Some(vec![1; 4 << 20].into())).unwrap();
                }
                after.verify();
            }
            if !submitted && device.has_room(0) {
                submitted = device.try_put(0, &put).is_ok();
                device.after_crash(Fate::Mixed).verify();
            }
            if !device.step() {
                break;
            }
        }
        assert!(submitted && orphaned > 0, "seed {seed}: {submitted}, {orphaned}");
        device.after_crash(Fate::Lost).verify();
    }
}

/// A shard that has lost the record of an acquisition must not have built on it: it would be left
/// without the segments that its checkpoints need.
#[test]
fn granted_segments_are_used_only_when_their_acquisition_is_durable() {
    let (mut device, _) = before_handover(1);
    let is_grant = |message: &ToShard| matches!(message, ToShard::Grant { .. });
    while !device.members[0].from_broker.iter().any(is_grant) {
        assert!(device.step());
    }
    let before = device.store(0).statfs().available;
    for message in std::mem::take(&mut device.members[0].from_broker) {
        device.members[0].world.store.on_broker_message(message);
    }
    device.with(0, |world| (0..2).for_each(|_| world.turn()));
    assert_eq!(device.store(0).statfs().available, before);
    device.with(0, World::run);
    assert!(device.store(0).statfs().available > before);
}

#[test]
fn every_write_of_a_handover_fails_once() {
    for shard in 0..2 {
        for nth in 0.. {
            let (mut device, _) = before_handover(nth);
            let mut writes = 0;
            device.members[shard].world.fault = Some(Box::new(move |_, effect| {
                writes += matches!(effect, StoreEffect::Write { .. }) as u64;
                matches!(effect, StoreEffect::Write { .. }) && writes == nth + 1
            }));
            device.run();
            if device.store(shard).failure().is_none() {
                assert!(nth > 0, "shard {shard} wrote nothing");
                break;
            }
            device.after_crash(Fate::Mixed).verify();
        }
    }
}

/// Rot in the last record of a journal looks like a torn write, so a release must not be the last.
#[test]
fn a_release_that_has_rotted_is_not_undone() {
    const RELEASE: u8 = 19;
    let (mut device, _) = before_handover(1);
    let mut release = None;
    let is_released = |m: &ToBroker| matches!(m, ToBroker::Released { .. });
    while !device.members[1].to_broker.iter().any(is_released) {
        for effect in &device.members[1].world.waiting {
            if let StoreEffect::Write { offset, buf, .. } = effect
                && buf.starts_with(b"KSr2")
                && buf[96] == RELEASE
                && buf[97] > 0
            {
                release = Some(*offset);
            }
        }
        assert!(device.step());
    }
    let mut disk = device.crashed(Fate::Lost);
    disk.write(release.expect("a release was written"), &[0; BLOCK]);
    let mounted = World::opened(disk, StoreConfig::new(device.superblock, 1, 99)).mount();
    assert!(matches!(mounted, Err(StoreError::JournalCorrupt { .. })), "{mounted:?}");
}

/// One shard's region is put back from before a hand-over, as a partial restore of a disk would.
#[test]
fn two_owners_of_a_segment_are_refused() {
    let (mut device, _) = before_handover(1);
    let old = device.crashed(Fate::Kept);
    device.run();
    let (sb, mut disk) = (device.superblock, device.crashed(Fate::Kept));
    disk.write(sb.region_offset(1), &old.read(sb.region_offset(1), sb.region_bytes as usize));
    let mut device = Device::mount(disk, sb, Rng(1));
    let (mut broker, mut out) = (Broker::new(sb), Vec::new());
    let [first, second] = [0, 1].map(|shard| {
        let joined = device.members[shard].to_broker.pop_front().unwrap();
        broker.on_message(shard as u16, joined, &mut out)
    });
    let conflict = first.and(second).unwrap_err();
    assert_eq!(conflict.shards, [0, 1]);
    assert!(conflict.device_offset > sb.region_offset(1));
    assert_eq!(out, []);
}

/// The load moves from shard to shard on a nearly full device, with crashes, also in a row.
#[test]
fn shifting_load_against_the_model() {
    for seed in seed_range(2) {
        let shards = [2, 4][seed as usize % 2];
        let mut device = Device::new(shards * 26 * MIB, shards as u16, seed);
        let mut source = Source::new(4 * MIB);
        let mut rng = Rng(seed ^ 0x5eed);
        let (mut hot, mut granted) = (0, 0);
        for round in 0..if long_run() { 1500 } else { 500 } {
            if round % 125 == 0 {
                hot = (hot + 1 + rng.below(shards - 1)) % shards;
            }
            let shard = if rng.chance(5) { rng.below(shards) } else { hot } as usize;
            let len = [3000, 8192, 100_000, 300_000, 700_000, 3 << 20][rng.below(6) as usize];
            let promised = device.store(shard).device_usage().available;
            match device.put(shard, rng.below(30 * shards), source.take(len)) {
                Ok(()) => {}
                Err(refused) => {
                    assert_eq!(refused, SubmitError::Full, "seed {seed}");
                    let now = device.store(shard).device_usage().available;
                    assert!(promised.min(now) < 4 * MIB, "seed {seed}: {}", device.describe());
                    let victim = rng.below(shards) as usize;
                    for object in device.members[victim].objects().into_keys() {
                        if rng.chance(2) {
                            device.put(victim, object, None).unwrap();
                        }
                    }
                }
            }
            (0..rng.below(12)).for_each(|_| _ = device.step());
            let in_transit = device.unowned() > 0;
            let mut crashes = rng.chance(if in_transit { 12 } else { 100 });
            while crashes {
                granted += device.granted;
                device = device.after_crash(FATES[rng.below(4) as usize]);
                (0..rng.below(30)).for_each(|_| _ = device.step());
                crashes = rng.chance(4);
            }
            if round % 250 == 249 {
                device.verify();
            }
        }
        assert!(granted + device.granted > 10, "seed {seed}: nothing moved");
        device.after_crash(Fate::Mixed).verify();
    }
}

/// With fixed regions the store writes what it always did. Only the superblock then changes.
#[test]
fn a_store_with_fixed_regions_is_upgraded() {
    let (disk, old) = format_oldest(64 * MIB, 2);
    let new = old.upgraded();
    assert_eq!((old.version(), new.version(), new.group_shards), (7, 17, 2));
    assert_eq!(Superblock::decode(&old.encode()), Ok(old));
    let mut device = Device::mount(disk, old, Rng(1));
    let mut source = Source::new(MIB);
    let fixed = fill(&mut device, 1, OBJECT_BYTES, &mut source);
    device.put(0, 0, source.take(3000)).unwrap();
    let mut device = device.after_crash_as(new, Fate::Mixed);
    device.verify();
    let shared = fill(&mut device, 1, OBJECT_BYTES, &mut source);
    assert!(shared > fixed * 18 / 10, "{shared} objects, {fixed} before");
    device.after_crash(Fate::Torn).verify();
}

#[test]
fn groups_are_as_large_as_places_and_roots_allow() {
    const GIB: u64 = 1 << 30;
    for (bytes, shards, group_shards) in [
        (GIB, 1, 1),
        (23 * GIB, 8, 8),
        (15_000 * GIB, 64, 64),
        (30_000 * GIB, 8, 4),
        (120_000 * GIB, 8, 1),
        (20_000 * GIB, 1, 1),
        (500 * GIB, 256, 16),
    ] {
        let sb = seastore::format::superblock_for(&params(bytes, shards)).unwrap();
        assert_eq!(sb.group_shards, group_shards, "{bytes} bytes, {shards} shards");
        assert_eq!(Superblock::decode(&sb.encode()), Ok(sb));
        let too_many = Superblock { group_shards: 2 * group_shards, ..sb };
        assert!(Superblock::decode(&too_many.encode()).is_err());
    }
}
