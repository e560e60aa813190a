//! Compression: what it saves and costs, and that data stays right whatever else happens.

use crate::common::{BLOCK, Model, Rng, name, seed_range};
use crate::crash::look_at_crashes;
use crate::world::{World, apply_to_model, random_op};
use bytes::Bytes;
use seastore::compression::*;
use seastore::*;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, PoolId, SnapId};

const MIB: u64 = 1 << 20;
const POOL: PoolId = PoolId(1);

pub fn policy(algorithm: Algorithm) -> Policy {
    Policy { pools: [(POOL, PoolPolicy::forced(algorithm))].into(), ..Policy::default() }
}

/// Either algorithm, and in half of the draws without waiting for a rest.
pub fn draw_policy(rng: &mut Rng) -> Policy {
    let algorithm = if rng.chance(2) { Algorithm::Lz4 } else { Algorithm::Zstd };
    let timing = if rng.chance(2) { Timing::AtOnce } else { Timing::WhenCold };
    Policy { timing, ..policy(algorithm) }
}

/// Gives the writes contents of every compressibility.
pub fn vary_contents(rng: &mut Rng, ops: &mut [TxnOp]) {
    for op in ops {
        let TxnOp::Write { data, .. } = op else { continue };
        let (mut bytes, kind) = (data.to_vec(), rng.below(6));
        for block in bytes.chunks_mut(BLOCK) {
            let kept = match kind {
                0 => BLOCK,
                1 => 8,
                2 => [8, BLOCK][rng.below(2) as usize],
                _ => rng.below(BLOCK as u64) as usize,
            };
            block.iter_mut().skip(kept).for_each(|byte| *byte = kind as u8);
        }
        *data = bytes.into();
    }
}

/// Blocks that shrink to a little under half.
fn halving(rng: &mut Rng, blocks: u64) -> Bytes {
    let mut bytes = rng.bytes(blocks as usize * BLOCK).to_vec();
    bytes.chunks_mut(BLOCK).for_each(|block| block[1900..].fill(7));
    bytes.into()
}

fn random(rng: &mut Rng, blocks: u64) -> Bytes {
    rng.bytes(blocks as usize * BLOCK)
}

fn object(number: u64) -> ObjectName {
    name(8 * number)
}

fn snapshot(number: u64, snap: u64) -> ObjectName {
    HObject { snap: SnapId(snap), ..(*object(number)).clone() }.into()
}

/// A store and what it should hold.
struct Rig {
    world: World,
    model: Model,
    rng: Rng,
}

impl Rig {
    fn new(device_bytes: u64, policy: Policy) -> Self {
        let mut world = World::new(device_bytes, 8 << 20);
        world.store.set_compression(policy);
        Self { world, model: Model::new(), rng: Rng(1) }
    }

    /// It lets no time pass.
    fn try_apply(&mut self, op: TxnOp) -> Result<(), SubmitError> {
        self.world.submit(vec![op.clone()], 0)?;
        apply_to_model(&mut self.model, &op);
        while !self.world.store.is_idle() {
            self.world.step_or_wait();
        }
        self.world.events.clear();
        Ok(())
    }

    fn apply(&mut self, op: TxnOp) {
        self.try_apply(op).unwrap();
    }

    fn write(&mut self, number: u64, block: u64, blocks: u64, draw: fn(&mut Rng, u64) -> Bytes) {
        let data = draw(&mut self.rng, blocks);
        self.apply(TxnOp::Write { o: object(number), offset: block * BLOCK as u64, data });
    }

    fn rest(&mut self) {
        self.world.pause();
        self.world.run();
        self.world.store.request_checkpoint();
        self.world.run();
    }

    fn data_blocks(&self) -> u64 {
        self.world.store.statfs().data / BLOCK as u64
    }

    fn compressed_blocks(&self) -> u64 {
        self.world.store.compressed().map(|(_, of)| of.original_blocks).sum()
    }

    fn is_marked(&self) -> bool {
        Superblock::decode(&self.world.disk.read(0, BLOCK)).unwrap().has_bundles
    }

    /// From now on, counts the requests and the bytes that are read.
    fn count_reads(&mut self) -> Rc<Cell<(u64, u64)>> {
        let reads = Rc::new(Cell::new((0, 0)));
        let counted = reads.clone();
        self.world.fault = Some(Box::new(move |_, effect| {
            if let StoreEffect::Read { len, .. } = effect {
                counted.update(|(requests, bytes)| (requests + 1, bytes + *len as u64));
            }
            false
        }));
        reads
    }

    fn verify(&mut self) {
        self.world.run();
        self.world.assert_consistent("with compression");
        assert!(self.world.contents() == self.model);
    }

    fn remount(self, policy: Policy) -> Self {
        let mut world = self.world.remounted();
        world.store.set_compression(policy);
        Self { world, ..self }
    }

    fn remove_everything(&mut self) {
        for o in self.model.clone().into_keys() {
            self.apply(TxnOp::Remove { o: o.into() });
        }
        self.verify();
        assert_eq!((self.data_blocks(), self.world.store.compressed().count()), (0, 0));
    }
}

#[test]
fn small_writes_shrink_at_rest_and_again_after_overwrites() {
    for algorithm in [Algorithm::Lz4, Algorithm::Zstd] {
        let mut rig = Rig::new(64 * MIB, policy(algorithm));
        for piece in 0..512 {
            rig.write(piece % 2, piece / 2 * 77 % 256 * 4, 4, halving);
        }
        assert!(rig.data_blocks() == 2048 && !rig.is_marked());
        rig.rest();
        let shrunk = rig.data_blocks();
        assert!(shrunk <= 1024 && rig.compressed_blocks() == 2048 && rig.is_marked(), "{shrunk}");

        (0..2048 / 5).for_each(|n| rig.write(n % 2, n / 2 * 5, 1, halving));
        rig.rest();
        assert_eq!((rig.data_blocks(), rig.compressed_blocks()), (shrunk, 2048));

        let mut rig = rig.remount(Policy::default());
        rig.verify();
        let reads = rig.count_reads();
        for block in 0..1024 {
            rig.world.read(&object(0), block * BLOCK as u64, BLOCK as u64).unwrap();
        }
        // A bundle may continue in the next segment.
        assert!(reads.take().0 <= 1024 + 2);
        rig.world.read(&object(0), 0, 4 * MIB).unwrap();
        let (requests, bytes) = reads.take();
        assert!(requests <= 4 && bytes <= 2 * MIB + (32 << 10), "{requests}, {bytes}");
        rig.remove_everything();
    }
}

#[test]
fn a_few_overwrites_leave_their_bundles_alone() {
    let mut rig = Rig::new(64 * MIB, policy(Algorithm::Lz4));
    rig.write(0, 0, 1024, halving);
    rig.rest();
    let written = rig.world.store.counters().cleaner_bytes;
    (0..16).for_each(|group| rig.write(0, 64 * group + 9, 1, halving));
    rig.rest();
    assert_eq!(rig.compressed_blocks(), 1024 - 16);
    // The sweep may gather the new blocks.
    assert!(rig.world.store.counters().cleaner_bytes - written <= 17 * BLOCK as u64);
}

#[test]
fn data_that_was_there_is_compressed_and_its_metadata_grows_by_less_than_a_third() {
    let mut rig = Rig::new(256 * MIB, Policy::default());
    (0..32).for_each(|number| rig.write(number, 0, 1024, halving));
    rig.rest();
    let plain = rig.world.store.statfs();
    assert!(plain.data == 128 * MIB && !rig.is_marked());

    rig.world.store.set_compression(policy(Algorithm::Lz4));
    rig.rest();
    let after = rig.world.store.statfs();
    println!("metadata: {} and {} bytes", plain.metadata, after.metadata);
    assert!(after.data <= 64 * MIB && 3 * after.metadata <= 4 * plain.metadata, "{after:?}");
    rig.verify();
}

#[test]
fn random_data_is_not_read_back_and_a_survey_only_samples_it() {
    for objects in [1, 10] {
        let mut rig = Rig::new(96 * MIB, policy(Algorithm::Zstd));
        rig.rest();
        let reads = rig.count_reads();
        (0..objects).for_each(|number| rig.write(number, 0, 1024, random));
        (1..4).for_each(|snap| rig.apply(TxnOp::Clone { o: object(0), to: snapshot(0, snap) }));
        rig.rest();
        assert_eq!(reads.get(), (0, 0));

        let mut rig = rig.remount(policy(Algorithm::Zstd));
        rig.verify();
        let reads = rig.count_reads();
        rig.rest();
        assert_eq!(reads.get(), (16 * objects, objects * 4 * MIB / 64));
        assert!(!rig.is_marked() && rig.world.store.wake_at() == types::Instant::NEVER);
    }
}

/// Text in base64 does not look random, and lz4 cannot shrink it.
#[test]
fn a_write_to_data_that_does_not_shrink_has_only_probes_read() {
    let base64 = |rng: &mut Rng, blocks| -> Bytes {
        random(rng, blocks).iter().map(|byte| b'0' + byte % 64).collect()
    };
    let mut rig = Rig::new(32 * MIB, policy(Algorithm::Lz4));
    rig.write(0, 0, 1024, base64);
    rig.rest();

    let reads = rig.count_reads();
    rig.write(0, 9, 1, base64);
    rig.rest();
    // The sweep reads the new block.
    assert!(reads.get().1 <= (16 + 1) * BLOCK as u64, "{:?}", reads.get());
}

#[test]
fn modes_hints_and_the_required_ratio_choose_what_is_compressed() {
    const HINTS: [Hint; 3] = [Hint::None, Hint::Compressible, Hint::Incompressible];
    let cases = [
        (Mode::Passive, 0.875, 32),
        (Mode::Aggressive, 0.875, 16 + 32),
        (Mode::Force, 0.875, 16 + 32 + 48),
        (Mode::Force, 0.4, 0),
    ];
    for (mode, required_ratio, expected) in cases {
        let of_pool = PoolPolicy { mode, algorithm: Algorithm::Lz4, required_ratio };
        let hints = Some(HintXattr { name: b"hint", decode: |value| HINTS[usize::from(value[0])] });
        let policy = Policy { pools: [(POOL, of_pool)].into(), hints, ..Policy::default() };
        let mut rig = Rig::new(32 * MIB, policy);
        for number in 0..3 {
            let value = vec![number as u8].into();
            rig.apply(TxnOp::SetXattr { o: object(number), name: "hint".into(), value });
            rig.write(number, 0, 16 * (number + 1), halving);
        }
        let (o, data) =
            (HObject::head(PoolId(2), "", "", "other").into(), halving(&mut rig.rng, 9));
        rig.apply(TxnOp::Write { o, offset: 0, data });
        rig.rest();
        assert_eq!(rig.compressed_blocks(), expected, "{mode:?}");
    }
}

#[test]
fn under_load_a_write_is_compressed_after_five_to_ten_minutes() {
    let mut rig = Rig::new(64 * MIB, policy(Algorithm::Lz4));
    rig.rest();
    rig.write(0, 0, 1024, halving);
    let (start, mut seen) = (rig.world.now, Vec::new());
    while rig.compressed_blocks() < 1024 {
        rig.world.read(&object(0), 0, BLOCK as u64).unwrap();
        rig.world.pass(Duration::from_millis(500));
        rig.world.run_without_sleep();
        seen.push(rig.compressed_blocks());
        assert!(rig.world.now - start < Duration::from_secs(610));
    }
    assert!(rig.world.now - start > Duration::from_secs(300));
    seen.dedup();
    assert_eq!(seen, [0, 256, 512, 768, 1024], "one small job at a time");
}

#[test]
fn snapshots_keep_sharing_and_their_versions_are_compressed_too() {
    let mut rig = Rig::new(64 * MIB, policy(Algorithm::Lz4));
    rig.write(0, 0, 1024, halving);
    for snap in 1..4 {
        rig.apply(TxnOp::Clone { o: object(0), to: snapshot(0, snap) });
        (0..256).for_each(|n| rig.write(0, 4 * n + snap, 1, halving));
        rig.rest();
    }
    assert_eq!(rig.compressed_blocks(), 1024 + 3 * 256);
    assert!(2 * rig.data_blocks() <= rig.compressed_blocks());
    rig.verify();

    (1..4).for_each(|snap| rig.apply(TxnOp::Remove { o: snapshot(0, snap) }));
    rig.rest();
    assert!(rig.data_blocks() <= 512, "{}", rig.data_blocks());
    rig.verify();
}

/// A bundle takes 128 blocks, and its group 200 versions.
#[test]
fn a_group_with_more_versions_than_a_bundle_takes_stays_right() {
    for rests_between in [true, false] {
        let mut rig = Rig::new(64 * MIB, policy(Algorithm::Lz4));
        rig.write(0, 0, 64, halving);
        for snap in 1..=8 {
            rig.apply(TxnOp::Clone { o: object(0), to: snapshot(0, snap) });
            (0..32).for_each(|n| rig.write(0, 2 * n + snap % 2, 1, halving));
            if rests_between {
                rig.rest();
            }
        }
        rig.rest();
        // The last 56 versions take a new window. A drain, which has no rests, shrinks as much.
        assert_eq!(rig.compressed_blocks(), 128 + 56);
        rig = rig.remount(Policy::default());
        rig.verify();
        rig.remove_everything();
    }
}

#[test]
fn a_damaged_carrier_fails_only_its_blocks_until_they_are_written_again() {
    for algorithm in [Algorithm::Lz4, Algorithm::Zstd] {
        let mut rig = Rig::new(32 * MIB, policy(algorithm));
        rig.write(0, 0, 64, halving);
        let before = rig.world.disk.clone();
        rig.rest();

        let data = rig.model[&*object(0)].data.clone();
        let part = &data[20 * BLOCK + 900..][..40];
        let has_part = |bytes: &[u8]| bytes.windows(part.len()).any(|window| window == part);
        let mut new =
            rig.world.disk.blocks.iter().filter(|(at, _)| !before.blocks.contains_key(at));
        let offset = new.find(|(_, bytes)| has_part(bytes)).unwrap().0 * BLOCK as u64;
        rig.world.disk.write(offset, &rig.rng.bytes(BLOCK));

        let mut bad = Vec::new();
        for (block, right) in (0..).zip(data.chunks(BLOCK)) {
            match rig.world.read(&object(0), block * BLOCK as u64, BLOCK as u64) {
                Ok(read) => assert!(read == right),
                Err(ReadError::Corrupt(corrupt)) => {
                    assert_eq!(
                        (corrupt.device_offset, corrupt.expected),
                        (offset, checksum::of(right))
                    );
                    bad.push((block, Bytes::copy_from_slice(right)));
                }
                Err(error) => panic!("{error}"),
            }
        }
        assert!((2..=4).contains(&bad.len()), "{}", bad.len());

        // A new bundle would have to give the bad members up.
        (40..64).for_each(|block| rig.write(0, block, 1, halving));
        rig.rest();
        assert_eq!(rig.compressed_blocks(), 40);
        for (block, data) in bad {
            rig.apply(TxnOp::Write { o: object(0), offset: block * BLOCK as u64, data });
        }
        rig.rest();
        assert_eq!(rig.compressed_blocks(), 64);
        rig.verify();
    }
}

#[test]
fn a_corrupt_block_stays_out_of_its_bundle() {
    let mut rig = Rig::new(32 * MIB, Policy::default());
    rig.write(0, 0, 64, halving);
    rig.rest();

    let mut block = rig.model[&*object(0)].data[20 * BLOCK..][..BLOCK].to_vec();
    let (at, _) = rig.world.disk.blocks.iter().find(|(_, bytes)| bytes[..] == block[..]).unwrap();
    let offset = at * BLOCK as u64;
    block[0] ^= 1;
    rig.world.disk.write(offset, &block);

    rig.world.store.set_compression(policy(Algorithm::Lz4));
    rig.rest();
    assert_eq!(rig.compressed_blocks(), 63);
    let read = rig.world.read(&object(0), 20 * BLOCK as u64, 1);
    assert!(matches!(read, Err(ReadError::Corrupt(bad)) if bad.device_offset == offset));
}

#[test]
fn the_cleaner_reports_a_damaged_carrier_only_until_it_has_moved_it() {
    let mut rig = Rig::new(32 * MIB, policy(Algorithm::Lz4));
    rig.write(0, 0, 64, halving);
    let before = rig.world.disk.clone();
    rig.rest();
    rig.world.store.set_compression(Policy::default());

    let right = Bytes::copy_from_slice(&rig.model[&*object(0)].data[20 * BLOCK..][..BLOCK]);
    let find = |bytes: &[u8]| bytes.windows(40).position(|window| *window == right[900..940]);
    let mut new = rig.world.disk.blocks.iter().filter(|(at, _)| !before.blocks.contains_key(at));
    let (at, byte) = new.find_map(|(at, bytes)| Some((at * BLOCK as u64, find(bytes)?))).unwrap();
    let mut carrier = rig.world.disk.read(at, BLOCK).to_vec();
    carrier[byte] ^= 1;
    rig.world.disk.write(at, &carrier);

    let (mut damaged_places, data) = (BTreeSet::new(), random(&mut rig.rng, 32));
    for _ in 0..1200 {
        let offset = rig.rng.below(32) * data.len() as u64 + 4 * MIB * rig.rng.below(4);
        let op = TxnOp::Write { o: object(1), offset, data: data.clone() };
        apply_to_model(&mut rig.model, &op);
        rig.world.submit(vec![op], 0).unwrap();
        rig.world.tick();
        rig.world.run_without_sleep();
        damaged_places.extend(rig.world.events.drain(..).filter_map(|event| match event {
            StoreEvent::CorruptFound(corrupt) => Some(corrupt.device_offset),
            _ => None,
        }));
    }
    assert_eq!(damaged_places, [at].into());

    let offset = 20 * BLOCK as u64;
    assert!(matches!(rig.world.read(&object(0), offset, 1), Err(ReadError::Corrupt(_))));
    rig.apply(TxnOp::Write { o: object(0), offset, data: right });
    rig.verify();
}

/// As in a drain to an OSD of the same size, which never rests.
#[test]
fn a_store_takes_twice_its_size_under_load_and_then_fills_in_the_ordinary_way() {
    for is_turned_off in [false, true] {
        let mut rig = Rig::new(96 * MIB, policy(Algorithm::Lz4));
        let objects = rig.world.store.statfs().total * 2 * 88 / 100 / MIB;
        for number in 0..objects {
            rig.write(number, 0, 256, halving);
            let usage = rig.world.store.usage();
            assert!(usage.available > usage.capacity / 20, "full at {number} of {objects}");
        }

        if is_turned_off {
            rig.world.store.set_compression(Policy::default());
        }
        let error = loop {
            let (o, offset) = (object(rig.rng.below(objects)), rig.rng.below(250) * BLOCK as u64);
            let data = random(&mut rig.rng, 5);
            if let Err(error) = rig.try_apply(TxnOp::Write { o, offset, data }) {
                break error;
            }
        };
        assert_eq!(error, SubmitError::Full);
        rig.rest();
        let mut rig = rig.remount(policy(Algorithm::Lz4));
        rig.verify();
        rig.remove_everything();
    }
}

/// Each of them adds a plain block and frees no carrier.
#[test]
fn discards_within_blocks_stop_before_they_keep_a_full_store_from_removing() {
    let mut rig = Rig::new(48 * MIB, policy(Algorithm::Lz4));
    let mut objects = 0;
    while let data = halving(&mut rig.rng, 128)
        && rig.try_apply(TxnOp::Write { o: object(objects), offset: 0, data }).is_ok()
    {
        objects += 1;
    }

    let offsets = (0..64).map(|block| 2 * block * BLOCK as u64);
    let mut discards = offsets.flat_map(|offset| {
        (0..objects).map(move |number| TxnOp::Zero { o: object(number), offset, len: 512 })
    });
    assert_eq!(discards.try_for_each(|op| rig.try_apply(op)), Err(SubmitError::Full));
    rig.remove_everything();
}

#[test]
fn a_crash_at_any_step_of_the_compressor_keeps_the_data() {
    let mut rig = Rig::new(32 * MIB, policy(Algorithm::Lz4));
    for round in 0..2 {
        (0..10).for_each(|n| rig.write(n % 2, 9 * n * (2 - round), 9, halving));
        rig.world.pause();
        let before = rig.compressed_blocks();
        loop {
            rig.world.turn();
            if rig.world.waiting.is_empty() {
                break;
            }
            if matches!(rig.world.waiting[0], StoreEffect::Write { .. }) {
                look_at_crashes(&rig.world, 0, std::slice::from_ref(&rig.model), &mut rig.rng);
            }
            rig.world.perform(0);
        }
        assert!(rig.compressed_blocks() > before);
    }
}

/// All operations on objects of several groups, beside the cleaner, the sweep and power cuts.
#[test]
fn any_operations_on_compressed_data_agree_with_the_model() {
    let (mut cleaned, mut compressed) = (0, 0);
    for seed in seed_range(2) {
        let mut rng = Rng(seed);
        let mut world = World::new(32 * MIB, if rng.chance(2) { 0 } else { 4 << 20 });
        world.store.set_compression(draw_policy(&mut rng));
        world.sweeps = rng.chance(2);
        let mut model = Model::new();
        for token in 1..=900 {
            let len_max = if rng.chance(3) { 400_000 } else { 9_000 };
            let mut ops = vec![random_op(&mut rng, 24, len_max)];
            if let [TxnOp::Write { offset, .. } | TxnOp::Zero { offset, .. }] = &mut ops[..] {
                *offset += rng.below(128) * BLOCK as u64;
            }
            // It keeps the store fairly full, and leaves live blocks in every segment.
            let (o, offset) = (name(100), rng.below(2500) * BLOCK as u64);
            ops.push(TxnOp::Write { o, offset, data: random(&mut rng, 6) });
            vary_contents(&mut rng, &mut ops);
            ops.iter().for_each(|op| apply_to_model(&mut model, op));
            world.submit(ops, token).unwrap();

            for _ in 0..rng.below(40) {
                world.turn();
                if let count @ 1.. = world.waiting.len() as u64 {
                    world.perform(rng.below(count) as usize);
                }
            }
            if rng.chance(8) {
                while !world.store.is_idle() {
                    world.step_or_wait();
                }
                let o = name(rng.below(24));
                let (offset, len) = (rng.below(500_000) as usize, rng.below(100_000) as usize);
                if let Some(data) = model.get(&*o).and_then(|it| it.data.get(offset..offset + len))
                {
                    assert!(world.read_and_keep(&o, offset as u64, len as u64).unwrap() == data);
                }
                if rng.chance(40) {
                    look_at_crashes(&world, 0, std::slice::from_ref(&model), &mut rng);
                    world.store.set_compression(draw_policy(&mut rng));
                }
            }
        }
        world.run();
        cleaned += world.store.counters().segments_cleaned;
        compressed += world.store.compressed().count();
        world.assert_consistent(&format!("seed {seed}"));
        assert!(world.remounted().contents() == model, "seed {seed}");
    }
    assert!(cleaned > 0 && compressed > 0, "{cleaned}, {compressed}");
}
