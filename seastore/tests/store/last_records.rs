//! Corruption of the journal's last record, which looks like a torn write.

use crate::common::name;
use crate::world::World;
use seastore::*;
use std::time::Duration;

const DATA: [u8; 4096] = [0x5a; 4096];

fn write(world: &mut World, token: u64) {
    let write = TxnOp::Write { o: name(1), offset: 0, data: DATA.to_vec().into() };
    world.store.submit(vec![write].into(), token).unwrap();
    world.run();
}

/// Lets time pass, and returns the number of device requests that a confirmation then takes.
fn confirm_after(world: &mut World, time: Duration) -> u64 {
    let before = world.io_count;
    world.pass(time);
    world.store.confirm_if_idle(world.now);
    world.run();
    world.io_count - before
}

fn after_power_cut(world: &World) -> World {
    World::formatted(world.disk.clone(), world.config)
}

fn after_rot(world: &World) -> World {
    let mut disk = world.disk.clone();
    let (block, _) = disk.blocks.iter().find(|(_, bytes)| bytes[..] == DATA).unwrap();
    let (offset, mut rotten) = (block * DATA.len() as u64, DATA);
    rotten[100] ^= 1;
    disk.write(offset, &rotten);
    World::formatted(disk, world.config)
}

#[test]
fn an_idle_store_confirms_its_last_write_once() {
    let mut world = World::new(64 << 20, 1 << 20);
    write(&mut world, 1);
    let requests = [0; 3].map(|_| confirm_after(&mut world, Duration::from_secs(2)));
    assert_eq!(requests, [1, 0, 0]);

    let world = after_rot(&world);
    assert_eq!((world.store.exists(&name(1)), world.store.is_cut()), (Ok(true), false));
}

#[test]
fn a_flipped_bit_in_any_byte_of_the_last_header_is_a_cut() {
    let mut world = World::new(64 << 20, 1 << 20);
    write(&mut world, 1);
    let headers = world.disk.blocks.iter().filter(|(_, bytes)| bytes.starts_with(b"KSr2"));
    let (block, header) = headers.max_by_key(|(_, bytes)| bytes[8]).unwrap();

    for byte in 0..96 {
        let (mut disk, mut rotten) = (world.disk.clone(), header.to_vec());
        rotten[byte] ^= 1 << (byte % 8);
        disk.write(block * DATA.len() as u64, &rotten);
        let store = World::formatted(disk, world.config).store;
        assert!(store.is_cut(), "byte {byte}");
    }
}

#[test]
fn a_store_that_takes_one_write_at_a_time_writes_no_confirmation() {
    let mut world = World::new(64 << 20, 1 << 20);
    for token in 1..50 {
        write(&mut world, token);
        assert_eq!(confirm_after(&mut world, Duration::from_millis(30)), 0, "write {token}");
    }
}

#[test]
fn a_cut_outlasts_power_cuts_and_checkpoints_until_it_is_forgotten() {
    let mut world = World::new(64 << 20, 1 << 20);
    write(&mut world, 1);
    assert!(!after_power_cut(&world).store.is_cut());

    let world = after_rot(&world);
    assert_eq!((world.store.exists(&name(1)), world.store.is_cut()), (Ok(false), true));
    let mut world = after_power_cut(&world);
    assert!(world.store.is_cut(), "the first mount has overwritten the record");

    write(&mut world, 1);
    world.store.request_checkpoint();
    world.run();
    let mut world = world.reopened(world.disk.clone(), world.config);
    assert_eq!((world.mount().unwrap().records, world.store.is_cut()), (0, true));

    world.store.forget_cut();
    confirm_after(&mut world, Duration::from_secs(2));
    assert!(!after_power_cut(&world).store.is_cut());
}
