//! Small overwrites return to their place in the object.

mod holes;
mod versions;

use crate::common::{BLOCK, Model, Rng, format, name, seed_range};
use crate::crash::look_at_crashes;
use crate::world::{World, apply_to_model, offset_of};
use bytes::Bytes;
use seastore::*;
use std::collections::BTreeMap;

use types::Instant;

const BLOCKS: u64 = 256;
const BYTES: u64 = BLOCKS * BLOCK as u64;
/// The object and the token of [`Rig::churn`].
const CHURNED: u64 = 1000;

/// A store with a clock, and what it must contain.
struct Rig {
    world: World,
    rng: Rng,

    /// The state after each transaction, from the last acknowledged one on.
    models: Vec<Model>,
    /// The expected result of each read in flight, by token.
    reads: BTreeMap<u64, Vec<u8>>,
    next_read: u64,
    /// All blocks have the same checksum, so that no checksum can reject a stale copy.
    has_equal_checksums: bool,
}

impl Rig {
    fn new(world: World, seed: u64) -> Self {
        Self {
            world,
            rng: Rng(seed),

            models: vec![Model::new()],
            reads: BTreeMap::new(),
            next_read: 100,
            has_equal_checksums: false,
        }
    }

    /// Returns a store with one contiguous object, number 1.
    fn with_object(seed: u64) -> Self {
        let mut rig = Self::new(World::new(1 << 30, 8 << 20), seed);
        rig.write(1, 0, BLOCKS);
        rig.run();
        rig
    }

    fn model(&self) -> &Model {
        self.models.last().unwrap()
    }

    fn data(&mut self, blocks: u64) -> Bytes {
        let mut data = self.rng.bytes(blocks as usize * BLOCK).to_vec();
        for block in data.chunks_mut(BLOCK).filter(|_| self.has_equal_checksums) {
            let stamp = u32::from_le_bytes(block[..4].try_into().unwrap());
            block.copy_from_slice(&crate::common::colliding_block(stamp));
        }
        data.into()
    }

    fn submit(&mut self, op: TxnOp) {
        self.world.submit(vec![op.clone()], 0).unwrap();
        let mut model = self.model().clone();
        apply_to_model(&mut model, &op);
        self.models.push(model);
        self.take_events();
    }

    fn write(&mut self, object: u64, block: u64, blocks: u64) {
        let data = self.data(blocks);
        self.submit(TxnOp::Write { o: name(object), offset: block * BLOCK as u64, data });
    }

    /// Overwrites random blocks of object 1, and confirms that with a later record.
    fn scatter(&mut self, writes: u32) {
        for _ in 0..writes {
            let block = self.rng.below(BLOCKS);
            self.write(1, block, 1);
            self.run();
        }
        self.confirm();
    }

    fn confirm(&mut self) {
        self.submit(TxnOp::SetXattr { o: name(9), name: "a".into(), value: "b".into() });
        self.run();
    }

    fn run(&mut self) {
        self.world.run();
        self.take_events();
    }

    fn tick(&mut self) {
        self.world.tick();
    }

    /// Runs the store for as long as it asks to be woken, as a driver does.
    fn rest(&mut self) {
        self.run();
        for _ in 0..100 {
            if self.world.store.wake_at() == Instant::NEVER {
                return;
            }
            self.world.pause();
            self.run();
        }
        panic!("an idle store keeps asking to be woken");
    }

    /// Submits the reads of a batch.
    fn start_batch(&mut self) {
        self.world.pause();
        self.world.turn();
        // The record that confirms the batch's overwrites.
        self.perform_all(|effect| matches!(effect, StoreEffect::Write { durable: true, .. }));
    }

    /// Overwrites one block of object 1, and confirms that with a later record.
    fn overwrite(&mut self, block: u64) {
        self.write(1, block, 1);
        self.run();
        self.confirm();
    }

    /// Takes the requests for which `is_slow` holds away from the device, and performs all others.
    fn hold_back(&mut self, is_slow: impl Fn(&StoreEffect) -> bool) -> Vec<StoreEffect> {
        self.world.turn();
        self.perform_all(|effect| !is_slow(effect));
        std::mem::take(&mut self.world.waiting)
    }

    /// Returns the test for a request that writes the current contents of a block of object 1.
    fn carries_block(&self, block: usize) -> impl Fn(&StoreEffect) -> bool + use<> {
        let data = self.model()[&*name(1)].data[block * BLOCK..][..BLOCK].to_vec();
        move |effect| matches!(effect, StoreEffect::Write { buf, .. } if buf.chunks(BLOCK).any(|b| b == data))
    }

    /// Writes 1 MiB of which most soon dies, so that the cleaner gets work. The model does not know this object.
    fn churn(&mut self, round: u64) {
        let (data, kept) = (self.rng.bytes(160 * BLOCK), self.rng.bytes(96 * BLOCK));
        let offset = (160 + 96 * round) * BLOCK as u64;
        let o = name(CHURNED);
        // Larger writes would go to holes.
        let writes = |offset: u64, data: Bytes| {
            let o = &o;
            (0..data.len()).step_by(32 * BLOCK).map(move |at| TxnOp::Write {
                o: o.clone(),
                offset: offset + at as u64,
                data: data.slice(at..at + 32 * BLOCK),
            })
        };
        self.world.submit(writes(0, data).chain(writes(offset, kept)).collect(), CHURNED).unwrap();
    }

    /// Performs the first request for which `is_wanted` holds, until there is none.
    fn perform_all(&mut self, is_wanted: impl Fn(&StoreEffect) -> bool) {
        while let Some(index) = self.world.waiting.iter().position(&is_wanted) {
            self.world.perform(index);
            self.world.turn();
        }
        self.take_events();
    }

    fn take_events(&mut self) {
        for event in std::mem::take(&mut self.world.events) {
            match event {
                StoreEvent::Durable { token: CHURNED } => {}
                StoreEvent::Durable { .. } => drop(self.models.remove(0)),
                StoreEvent::ReadDone { token, result } => {
                    assert!(result.unwrap().into_bytes() == self.reads.remove(&token).unwrap());
                }
                StoreEvent::Room => {}
                other => panic!("{other:?}"),
            }
        }
    }

    /// Starts a read, which `take_events` compares with the current contents. `kind` chooses the method.
    fn start_read(&mut self, object: u64, block: u64, blocks: u64, kind: u64) {
        let (o, offset, len) = (name(object), block * BLOCK as u64, blocks * BLOCK as u64);
        let Some(expected) = self.model().get(&*o) else { return };
        let within = |at: u64| expected.data.len().min(at as usize);
        let expected = expected.data[within(offset)..within(offset + len)].to_vec();
        let read = [Store::read, Store::read_and_keep, Store::read_and_gather][kind as usize];
        self.next_read += 1;
        let World { store, waiting, .. } = &mut self.world;
        match read(store, &o, offset, len, self.next_read, waiting).unwrap() {
            ReadStart::Ready(data) => assert!(data.into_bytes() == expected),
            ReadStart::Pending => drop(self.reads.insert(self.next_read, expected)),
        }
    }

    /// Reads object 1, and returns the number of device requests.
    fn requests_of_read(&mut self) -> usize {
        self.start_read(1, 0, BLOCKS, 0);
        let mut requests = 0;
        while !self.reads.is_empty() {
            requests += usize::from(is_read(&self.world.waiting[0]));
            self.world.perform(0);
            self.take_events();
        }
        self.run();
        requests
    }

    fn rewritten_blocks(&self) -> u64 {
        self.world.store.counters().in_place_bytes / BLOCK as u64
    }

    fn look_at_crashes(&mut self) {
        look_at_crashes(&self.world, 0, &self.models, &mut self.rng);
    }

    /// Compares the store with the model, before and after a mount.
    fn verify(mut self) {
        self.submit(TxnOp::Remove { o: name(CHURNED) });
        self.run();
        assert!(self.reads.is_empty());
        self.world.assert_consistent("running");
        assert!(self.world.contents() == *self.model());
        self.look_at_crashes();
    }
}

/// Returns a store whose segments take the cleaner several steps, like those of a larger device.
fn with_larger_segments() -> World {
    let (disk, superblock) = format(54 << 20, 1);
    let superblock = Superblock { segment_bytes: 2 << 20, ..superblock };
    World::formatted(disk, StoreConfig::new(superblock, 0, 1))
}

fn is_read(effect: &StoreEffect) -> bool {
    matches!(effect, StoreEffect::Read { .. })
}

fn is_write_in_place(effect: &StoreEffect) -> bool {
    matches!(effect, StoreEffect::Write { durable: false, .. })
}

#[test]
fn a_block_returns_only_once_to_a_sector_that_stays_unreadable() {
    let mut rig = Rig::with_object(1);
    rig.world.fault = Some(Box::new(|_, effect| is_read(effect)));
    let read = |rig: &mut Rig| rig.world.read(&name(1), 7 * BLOCK as u64, BLOCK as u64);
    let Err(ReadError::Io { device_offset: bad, .. }) = read(&mut rig) else { panic!() };
    rig.world.fault = Some(Box::new(
        move |_, effect| matches!(effect, StoreEffect::Read { offset, len, .. } if (*offset..offset + *len as u64).contains(&bad)),
    ));

    let are_readable = [0; 3].map(|_| {
        rig.overwrite(7);
        rig.rest();
        read(&mut rig).is_ok()
    });
    assert_eq!((are_readable, rig.rewritten_blocks()), ([false, true, true], 1));
    rig.verify();
}

#[test]
fn an_idle_store_makes_an_object_contiguous_again() {
    let mut rig = Rig::with_object(1);
    let contiguous = rig.requests_of_read();
    rig.scatter(150);
    let displaced = rig.world.store.displaced_bytes() / BLOCK as u64;
    assert!(displaced == 150 && rig.requests_of_read() > 60);
    rig.rest();
    assert_eq!(rig.world.store.displaced_bytes(), 0);
    assert!(
        (90..150).contains(&rig.rewritten_blocks()),
        "a block is copied once, however often it was overwritten"
    );
    assert_eq!(rig.requests_of_read(), contiguous);
    assert_eq!(rig.world.store.statfs().data, BYTES);
    rig.verify();
}

/// Returns a store whose object 1 has had every block replaced, so that a whole segment of its homes is void.
fn with_replaced_object(seed: u64, has_equal_checksums: bool) -> Rig {
    let mut rig = Rig::new(World::new(32 << 20, 8 << 20), seed);
    rig.has_equal_checksums = has_equal_checksums;
    // The whole device gets old contents, which a read that comes too early would find.
    for _ in 0..40 {
        rig.write(2, 0, BLOCKS);
        rig.run();
    }
    rig.write(1, 0, BLOCKS);
    // The rest of the object's last segment dies too.
    rig.write(2, 0, BLOCKS);
    rig.submit(TxnOp::Remove { o: name(2) });
    for step in 0..BLOCKS {
        rig.write(1, step * 101 % BLOCKS, 1);
        rig.run();
    }
    rig.confirm();
    rig
}

#[test]
fn an_object_without_homes_is_gathered() {
    let mut rig = with_replaced_object(20, false);
    assert!(rig.requests_of_read() > 200);
    assert!(rig.world.store.displaced_bytes() > BYTES * 9 / 10);
    rig.start_batch();
    while !rig.world.waiting.is_empty() {
        rig.world.perform(0);
        rig.world.turn();
        if rig.world.waiting.iter().any(|effect| !is_read(effect)) {
            rig.look_at_crashes();
        }
    }
    rig.rest();
    assert_eq!((rig.rewritten_blocks(), rig.world.store.displaced_bytes()), (0, 0));
    assert!(rig.requests_of_read() < 10, "{}", rig.requests_of_read());
    rig.verify();
}

#[test]
fn a_block_that_is_overwritten_while_its_group_is_gathered_keeps_the_new_data() {
    for is_before_batch in [true, false] {
        let mut rig = with_replaced_object(21, true);
        rig.world.store.set_rewrite_in_place(RewriteInPlace::Always);
        let reads = if is_before_batch {
            Vec::new()
        } else {
            rig.start_batch();
            rig.hold_back(is_read)
        };
        assert_eq!(reads.is_empty(), is_before_batch);
        rig.write(1, 7, 1);
        rig.world.pause();
        rig.world.waiting.extend(reads);
        rig.world.turn();
        rig.perform_all(is_read);
        rig.rest();
        assert!(rig.requests_of_read() < 20);
        rig.verify();
    }
}

/// The batch ends at each of the cleaner's first steps, at some of which it holds blocks that it has not written yet.
#[test]
fn a_batch_of_blocks_without_homes_does_not_disturb_the_cleaner() {
    for steps in 0..6 {
        let mut rig = with_replaced_object(22, false);
        rig.start_batch();
        let reads = rig.hold_back(is_read);
        let churn = |round| {
            rig.churn(round);
            rig.hold_back(is_read)
        };
        let mut slow = (0..100).map(churn).find(|reads| !reads.is_empty()).unwrap();
        for _ in 0..steps {
            let Some(read) = slow.pop() else { break };
            rig.world.waiting.push(read);
            rig.world.perform(0);
            slow.extend(rig.hold_back(is_read));
        }
        rig.world.waiting = reads;
        rig.run();
        rig.world.waiting = slow;
        rig.rest();
        for round in 0..30 {
            rig.churn(round);
            rig.run();
        }
        rig.verify();
    }
}

#[test]
fn only_the_policy_always_rewrites_under_load() {
    for policy in [RewriteInPlace::Never, RewriteInPlace::Idle, RewriteInPlace::Always] {
        let mut rig = Rig::with_object(2);
        rig.world.store.set_rewrite_in_place(policy);
        rig.write(2, 0, BLOCKS);
        for _ in 0..3 {
            for _ in 0..200 {
                let (object, block) = (1 + rig.rng.below(2), rig.rng.below(BLOCKS));
                rig.write(object, block, 1);
                rig.run();
            }
            rig.tick();
        }
        assert_eq!(rig.rewritten_blocks() > 0, policy == RewriteInPlace::Always);
        rig.confirm();
        rig.rest();
        assert_eq!(rig.requests_of_read() > 60, policy == RewriteInPlace::Never);
        rig.verify();
    }
}

#[test]
fn a_light_load_is_no_rest() {
    let mut rig = Rig::with_object(3);
    rig.scatter(100);
    for _ in 0..30 {
        rig.confirm();
        (0..10).for_each(|_| rig.tick());
        rig.run();
    }
    assert_eq!(rig.rewritten_blocks(), 0);

    rig.world.pause();
    rig.run();
    assert_eq!(rig.world.store.displaced_bytes(), 0);
}

#[test]
fn whole_objects_whole_groups_and_zoned_devices_are_left_alone() {
    let zoned = World::zoned(8 << 20);
    let plain = || World::new(64 << 20, 8 << 20);
    for (world, size, blocks) in [(plain(), 8, 8), (plain(), BLOCKS, 64), (zoned, BLOCKS, 1)] {
        let mut rig = Rig::new(world, 4);
        rig.world.store.set_rewrite_in_place(RewriteInPlace::Always);
        rig.write(1, 0, size);
        rig.write(1, 0, blocks);
        rig.rest();
        let counters = rig.world.store.counters();
        assert_eq!((counters.in_place_bytes, counters.cleaner_bytes), (0, 0));
    }
}

/// A mount verifies the data of the last record, and would drop the record if its data had changed.
#[test]
fn the_data_of_an_unconfirmed_record_is_not_overwritten() {
    let mut rig = Rig::new(World::new(64 << 20, 8 << 20), 5);
    rig.write(1, 0, 40);
    rig.write(1, 3, 1);
    rig.run();
    rig.world.pause();
    let confirmation =
        rig.hold_back(|effect| matches!(effect, StoreEffect::Write { durable: true, .. }));
    assert_eq!(rig.rewritten_blocks(), 0);
    rig.look_at_crashes();
    rig.world.waiting = confirmation;
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 1);
    rig.verify();
}

/// The homes come from the replay of the journal, and then from a checkpoint.
#[test]
fn homes_survive_a_restart() {
    for has_checkpoint in [false, true] {
        let mut rig = Rig::new(World::new(64 << 20, 8 << 20), 23);
        rig.write(1, 0, 200);
        (0..50).for_each(|block| rig.overwrite(3 * block));
        while has_checkpoint && rig.world.store.counters().checkpoints < 2 {
            rig.write(2, 0, BLOCKS);
            rig.run();
        }
        rig.world = rig.world.remounted();
        rig.rest();
        assert_eq!((rig.rewritten_blocks(), rig.world.store.counters().cleaner_bytes), (50, 0));
        assert_eq!(rig.requests_of_read(), 1);
        rig.verify();
    }
}

/// Release 0.2.0 would take a group with homes for a corrupt one.
#[test]
fn a_store_of_the_older_format_has_no_homes_and_is_gathered_after_its_upgrade() {
    let mut rig = Rig::new(World::of_older_format(64 << 20, 8 << 20), 24);
    rig.write(1, 0, BLOCKS);
    rig.overwrite(3);
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 0);
    rig.scatter(600);
    rig.world.config.superblock = rig.world.config.superblock.upgraded();
    rig.world = rig.world.remounted();
    rig.rest();
    assert!(rig.requests_of_read() < 8);
    let before = rig.rewritten_blocks();
    rig.overwrite(100);
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), before + 1);
    rig.verify();
}

/// The last block at its home is overwritten, discarded, or moved by the cleaner. Other objects then get its segment.
#[test]
fn homes_end_with_their_last_occupant() {
    for way in 0..3 {
        let mut rig = Rig::new(World::new(32 << 20, 8 << 20), 25);
        rig.write(1, 0, 4);
        rig.churn(0);
        (1..4).rev().for_each(|block| rig.overwrite(block));
        match way {
            0 => rig.overwrite(0),
            1 => rig.submit(TxnOp::Zero { o: name(1), offset: 0, len: BLOCK as u64 }),
            _ => {}
        }
        for round in 0..45 {
            rig.churn(if round < 8 { 0 } else { round });
            rig.run();
        }
        rig.world.assert_consistent("before the sweep");
        rig.rest();
        rig.verify();
    }
}

#[test]
fn a_snapshot_keeps_its_blocks_through_torn_writes_to_homes() {
    let mut rig = Rig::with_object(26);
    rig.scatter(5);
    rig.submit(TxnOp::Clone { o: name(1), to: name(2) });
    rig.scatter(100);
    rig.start_batch();
    while !rig.world.waiting.is_empty() {
        if rig.world.waiting.iter().any(is_write_in_place) {
            rig.look_at_crashes();
        }
        rig.world.perform(0);
        rig.world.turn();
    }
    assert_eq!(rig.rewritten_blocks(), 5);
    rig.verify();
}

#[test]
fn a_crash_at_any_step_of_a_batch_loses_nothing() {
    let mut rig = Rig::with_object(6);
    rig.scatter(6);
    rig.start_batch();
    while !rig.world.waiting.is_empty() {
        rig.look_at_crashes();
        rig.world.perform(rig.world.waiting.len() - 1);
        rig.world.turn();
    }
    assert_eq!(rig.rewritten_blocks(), 6);
    rig.verify();
}

#[test]
fn a_slow_read_still_gets_the_old_contents() {
    let mut rig = Rig::with_object(7);
    rig.start_read(1, 3, 1, 0);
    let slow = rig.world.waiting.pop().unwrap();
    rig.overwrite(3);
    rig.start_batch();
    rig.run();
    assert_eq!(rig.rewritten_blocks(), 0);
    rig.world.waiting.push(slow);
    rig.run();
    assert_eq!(rig.rewritten_blocks(), 1);
    rig.verify();
}

#[test]
fn a_block_that_is_overwritten_during_its_batch_returns_later() {
    let mut rig = Rig::with_object(8);
    let contiguous = rig.requests_of_read();
    rig.overwrite(3);
    rig.start_batch();
    rig.perform_all(is_read);
    rig.overwrite(3);
    rig.rest();
    assert_eq!((rig.rewritten_blocks(), rig.requests_of_read()), (2, contiguous));
    rig.verify();
}

#[test]
fn cached_contents_of_a_home_are_forgotten() {
    let mut rig = Rig::with_object(9);
    rig.has_equal_checksums = true;
    rig.write(1, 0, BLOCKS);
    rig.run();
    rig.start_read(1, 0, 8, 1);
    rig.run();
    rig.overwrite(3);
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 1);
    assert!(rig.world.contents() == *rig.model());
}

/// The device is written over twice, so other objects get the segment of the homes.
#[test]
fn a_home_in_a_reused_segment_is_not_written() {
    let mut rig = Rig::new(World::new(32 << 20, 8 << 20), 10);
    rig.write(1, 0, 64);
    rig.write(2, 0, BLOCKS);
    (0..64).rev().for_each(|block| rig.write(1, block, 1));
    for round in 0..64 {
        rig.write(2 + round % 12, 0, BLOCKS);
        rig.run();
    }
    assert_eq!(rig.world.store.displaced_bytes(), 64 * BLOCK as u64);
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 0);
    rig.verify();
}

#[test]
fn a_segment_is_not_reused_while_a_home_in_it_is_being_written() {
    let mut rig = Rig::new(World::new(32 << 20, 8 << 20), 15);
    rig.write(1, 0, BLOCKS);
    rig.scatter(20);
    rig.start_batch();
    let slow = rig.hold_back(is_write_in_place);
    assert!(slow.len() > 10);
    rig.submit(TxnOp::Remove { o: name(1) });
    for round in 0..40 {
        rig.write(10 + round % 14, 0, BLOCKS);
        rig.run();
    }
    rig.world.waiting.extend(slow);
    rig.verify();
}

/// The cleaner's copy has the old contents, and its move would apply if the block were back at the same place.
#[test]
fn a_block_does_not_return_while_the_cleaner_moves_its_old_contents() {
    let mut rig = Rig::new(World::new(32 << 20, 8 << 20), 16);
    rig.write(1, 0, 40);
    rig.run();
    let is_copy = rig.carries_block(3);
    let copy_after = |round| {
        rig.churn(round);
        Some(rig.hold_back(&is_copy)).filter(|slow| !slow.is_empty())
    };
    let slow = (0..60).find_map(copy_after).expect("the cleaner moves the object");
    rig.overwrite(3);
    rig.world.sweeps = true;
    rig.run();
    rig.world.waiting.extend(slow);
    rig.verify();
}

/// The cleaner has read the home's old contents, and would take them for the block if it found the block there.
#[test]
fn a_block_does_not_return_to_a_segment_that_becomes_a_victim_during_its_batch() {
    let mut rig = Rig::new(World::new(32 << 20, 8 << 20), 27);
    rig.has_equal_checksums = true;
    rig.write(1, 0, 40);
    rig.overwrite(3);
    rig.start_batch();
    let write = rig.hold_back(is_write_in_place);
    let [StoreEffect::Write { offset: home, .. }] = write[..] else { panic!("{write:?}") };
    let reads_home = |effect: &StoreEffect| matches!(*effect, StoreEffect::Read { offset, len, .. } if (offset..offset + len as u64).contains(&home));
    let read_after = |round| {
        rig.churn(round);
        rig.hold_back(reads_home).pop()
    };
    let Some(StoreEffect::Read { io, offset, len }) = (0..60).find_map(read_after) else {
        panic!()
    };
    let result = Ok(rig.world.disk.read(offset, len));
    rig.world.waiting = write;
    rig.run();
    let World { store, events, waiting, .. } = &mut rig.world;
    store.on_io(IoCompletion::Read { io, result }, events, waiting);
    rig.verify();
}

/// The place that was appended for the block is the only one in line with its neighbours.
#[test]
fn a_block_that_is_overwritten_while_it_is_gathered_gets_a_home() {
    let mut rig = with_replaced_object(17, false);
    rig.start_batch();
    let slow = rig.hold_back(is_write_in_place);
    rig.overwrite(7);
    rig.world.waiting = slow;
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 1);
    rig.verify();
}

/// The cleaner reads a segment in steps, and meets the move in a later step than the block.
#[test]
fn the_cleaner_handles_a_move_within_its_victim() {
    let mut rig = Rig::new(with_larger_segments(), 18);
    rig.write(1, 0, 40);
    rig.churn(0);
    rig.overwrite(3);
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 1);
    let is_copy = rig.carries_block(3);
    let copy_after = |round| {
        // The rest of the first segment dies completely, which makes it the first victim.
        rig.churn(if round < 16 { 0 } else { round });
        Some(rig.hold_back(&is_copy)).filter(|slow| !slow.is_empty())
    };
    rig.world.waiting = (0..400).find_map(copy_after).expect("the cleaner moves the object");
    rig.verify();
}

/// A queued partial write prefetches the block from its home, before an earlier transaction overwrites the block.
#[test]
fn a_queued_partial_write_does_not_use_the_old_contents_of_a_home() {
    for is_prefetch_slow in [false, true] {
        let mut rig = Rig::with_object(19);
        // The move of this block will confirm the overwrite, since the queue lets no transaction pass.
        rig.overwrite(100);
        for (block, len) in [(10, 1), (11, 1), (3, BLOCK), (12, 1), (3, 1)] {
            let data = rig.rng.bytes(len);
            rig.submit(TxnOp::Write { o: name(1), offset: block * BLOCK as u64, data });
        }
        rig.world.turn();
        let [StoreEffect::Read { offset: tenth, .. }] = rig.world.waiting[..] else { panic!() };
        let offset_of = |block: u64| tenth + block * BLOCK as u64 - 10 * BLOCK as u64;
        let slow = rig.hold_back(|effect| {
            matches!(*effect, StoreEffect::Read { offset, .. }
                if offset == offset_of(12) || is_prefetch_slow && offset == offset_of(3))
        });
        assert_eq!(slow.len(), 1 + is_prefetch_slow as usize);
        rig.rest();
        assert!(rig.rewritten_blocks() >= 4);
        // The prefetch completes first.
        rig.world.waiting.extend(slow.into_iter().rev());
        rig.verify();
    }
}

#[test]
fn an_unreadable_or_corrupt_block_stays_where_it_is() {
    for is_corrupt in [false, true] {
        let mut rig = Rig::with_object(11);
        rig.scatter(1);
        rig.start_batch();
        let [StoreEffect::Read { offset, .. }] = rig.world.waiting[..] else { panic!() };
        let intact = rig.world.disk.read(offset, BLOCK);
        match is_corrupt {
            true => rig.world.disk.write(offset, &[7; BLOCK]),
            false => rig.world.fault = Some(Box::new(|_, effect| is_read(effect))),
        }
        rig.rest();
        assert_eq!(rig.rewritten_blocks(), 0);
        rig.world.fault = None;
        rig.world.disk.write(offset, &intact);
        rig.verify();
    }
}

#[test]
fn a_failed_write_or_flush_fails_the_store_and_loses_nothing() {
    let is_flush = |effect: &StoreEffect| matches!(effect, StoreEffect::Flush { .. });
    for fails in [is_write_in_place, is_flush] {
        let mut rig = Rig::with_object(12);
        rig.scatter(5);
        rig.world.fault = Some(Box::new(move |_, effect| fails(effect)));
        rig.start_batch();
        rig.world.run();
        assert!(matches!(rig.world.events[..], [StoreEvent::Failed(_)]), "{:?}", rig.world.events);
        rig.look_at_crashes();
    }
}

/// Damages the journal record that holds `marker`, and returns a salvaging mount and the objects that it names.
fn salvage(rig: &Rig, marker: &[u8]) -> (World, Vec<ObjectName>) {
    let mut disk = rig.world.disk.clone();
    let has_marker = |block: &[u8]| block.windows(marker.len()).any(|bytes| bytes == marker);
    let (&record, _) = disk.blocks.iter().find(|(_, block)| has_marker(block)).unwrap();
    disk.write(record * BLOCK as u64, &[0; BLOCK]);
    let mut world =
        World::opened(disk, StoreConfig { salvage: true, ..rig.world.config }).mounted();
    let named = world.events.drain(..).filter_map(|event| match event {
        StoreEvent::Outdated { object, .. } => Some(object),
        _ => None,
    });
    let named = named.collect();
    (world, named)
}

fn mark(rig: &mut Rig) -> &'static [u8] {
    const MARKER: &[u8] = b"the record that is damaged";
    rig.run();
    rig.submit(TxnOp::SetXattr { o: name(8), name: "a".into(), value: MARKER.into() });
    rig.run();
    MARKER
}

#[test]
fn salvage_reads_blocks_that_were_rewritten_after_a_damaged_record() {
    let mut rig = Rig::with_object(13);
    rig.scatter(20);
    let marker = mark(&mut rig);
    for _ in 0..2 {
        rig.scatter(100);
        rig.rest();
    }
    let before_last = rig.model()[&*name(1)].data.clone();
    rig.scatter(20);
    let (mut world, named) = salvage(&rig, marker);
    assert!(named.contains(&name(1)));
    let found = world.read(&name(1), 0, BYTES).unwrap();
    let is_current = |(found, current): (&[u8], &[u8])| found == current;
    let current =
        found.chunks(BLOCK).zip(before_last.chunks(BLOCK)).filter(|pair| is_current(*pair));
    // Blocks that were displaced at the damaged record and overwritten again keep their older contents.
    assert!((BLOCKS - 20..BLOCKS).contains(&(current.count() as u64)));
    world.assert_consistent("salvaged");
}

#[test]
fn salvage_never_shows_the_blocks_of_one_object_in_another() {
    for is_cloned_before in [false, true] {
        let mut rig = Rig::with_object(14);
        let clone = TxnOp::Clone { o: name(1), to: name(2) };
        if is_cloned_before {
            rig.submit(clone.clone());
        }
        let marker = mark(&mut rig);
        if !is_cloned_before {
            rig.write(2, 0, 1);
            rig.submit(clone);
        }
        rig.submit(TxnOp::Remove { o: name(1) });
        rig.run();
        rig.write(2, 3, 1);
        rig.run();
        rig.confirm();
        rig.rest();
        assert_eq!(rig.rewritten_blocks(), 1);
        let (mut world, _) = salvage(&rig, marker);
        assert!(matches!(world.read(&name(1), 0, BYTES), Err(ReadError::Corrupt(_))));
    }
}

/// One random step of a client, of the clock or of the device.
fn random_step(rig: &mut Rig) {
    const OBJECTS: u64 = 3;
    const SIZE: u64 = 96;
    let (object, block) = (rig.rng.below(OBJECTS), rig.rng.below(SIZE));
    // A few blocks take half of the operations, so that operations meet.
    let block = if rig.rng.chance(2) { block % 3 } else { block };
    let choice = rig.rng.below(100);
    // Object 2 is rarely replaced, so that the cleaner meets its extents.
    let object =
        if (27..32).contains(&choice) && !rig.rng.chance(20) { object % 2 } else { object };
    let (o, offset) = (name(object), block * BLOCK as u64);
    let (few, kind) = (1 + rig.rng.below(4), rig.rng.below(3));
    match choice {
        0..22 => rig.write(object, block, few),
        22..27 => {
            let (offset, data) = (offset + rig.rng.below(4000), rig.rng.bytes(200));
            rig.submit(TxnOp::Write { o, offset, data });
        }
        27..30 => {
            rig.write(object, if kind == 0 { block } else { 0 }, SIZE);
            // Long-lived blocks keep segments from becoming empty without the cleaner.
            let object = OBJECTS + rig.rng.below(200);
            rig.write(object, 0, 1);
        }
        30 => rig.submit(TxnOp::Zero { o, offset, len: few * 3000 }),
        31 => rig.submit(match kind {
            0 => TxnOp::Clone { o, to: name(1 - object % 2) },
            1 => TxnOp::Truncate { o, size: offset },
            _ => TxnOp::Remove { o },
        }),
        32..38 => rig.start_read(object, block, few, kind),
        38..41 => rig.start_read(object, 0, SIZE, kind),
        41..50 => {
            rig.world.pause();
        }
        _ => {
            rig.world.turn();
            for _ in 0..rig.rng.below(12) {
                // The oldest request is rarely chosen, so that some take long.
                let waiting = rig.world.waiting.len() as u64;
                if waiting > 1 || waiting == 1 && rig.rng.chance(2) {
                    let index = rig.rng.below(waiting).max(rig.rng.below(waiting));
                    rig.world.perform(index as usize);
                }
            }
            rig.take_events();
        }
    }
}

fn random_world(seed: u64) -> World {
    match seed % 3 {
        0 => World::new(32 << 20, 256 << 10),
        1 => World::discarding(32 << 20, 256 << 10),
        _ => with_larger_segments(),
    }
}

/// Requests complete in random order, while the cleaner, gathering, checkpoints and discards are at work.
#[test]
fn random_operations_and_crashes_match_the_model() {
    for seed in seed_range(6) {
        println!("seed {seed}");
        let mut rig = Rig::new(random_world(seed), seed);
        rig.has_equal_checksums = seed % 2 == 1;
        for _ in 0..8000 {
            random_step(&mut rig);
            if rig.rng.chance(400) {
                rig.look_at_crashes();
            }
        }
        let counters = rig.world.store.counters();
        assert!(rig.rewritten_blocks() > 200 && counters.segments_cleaned > 5, "{counters:?}");
        rig.verify();
    }
}

/// The moves of a batch fill several records, which reach the limit of records in flight by themselves.
#[test]
fn a_write_in_the_turn_that_ends_a_batch_becomes_durable() {
    for shards_on_core in [8, 4, 1] {
        let (disk, superblock) = format(1 << 30, 1);
        let config = StoreConfig { shards_on_core, ..StoreConfig::new(superblock, 0, 1) };
        let mut rig = Rig::new(World::formatted(disk, config), 1);
        rig.write(1, 0, 4 * BLOCKS);
        rig.run();
        for block in 0..2 * BLOCKS {
            rig.overwrite(2 * block);
        }
        rig.start_batch();
        rig.perform_all(|effect| !matches!(effect, StoreEffect::Flush { .. }));
        rig.world.perform(0);
        rig.write(2, 0, 1);
        rig.run();
        assert_eq!(rig.models.len(), 1, "a write hangs with {shards_on_core} shards on the core");
        assert!(rig.rewritten_blocks() > 500, "the batch is too small to fill several records");
        rig.verify();
    }
}
