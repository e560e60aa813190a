//! The only current copy of a block rots, and the outdated copy has the same CRC32C.

use super::*;
use crate::probe::Probe;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use types::hash::crc32c;

/// Returns a block that ends in its own CRC32C. All such blocks have the same one.
fn block_of(byte: u8) -> Bytes {
    let mut block = vec![byte; 4092];
    block.extend(crc32c(!0, &block).to_le_bytes());
    block.into()
}

/// Runs one operation on an object, and returns its output or its error.
fn run(c: &mut Cluster, probe: &Probe, name: &str, op: Op) -> Result<Bytes, i32> {
    let request = Request::Op(OpSpec::new(probe.pool, "", name, vec![op]));
    match probe.run(c, [request]).unwrap().pop() {
        Some(Completion::Op(reply)) if reply.result < 0 => Err(reply.result),
        Some(Completion::Op(reply)) => Ok(reply.output(0).to_bytes()),
        other => panic!("{other:?}"),
    }
}

/// Replaces a block of ones by one of `byte` on one replica, where it rots. Returns what a client reads after the recovery.
fn read_after_rot(seed: u64, byte: u8) -> Result<Bytes, i32> {
    let plan = Plan { osds: 2, size: 2, mons: 1, pg_num: 1, scrubs: true, ..plan_of(1) };
    let c = &mut Cluster::new(seed, LogLevel::Error, &plan, &[]);
    let report = c.add_operator(&plan);
    assert!(c.run_until(HEAL_PATIENCE, |_| report.borrow().clean));
    let probe = Probe::start(c).unwrap();
    let [current, outdated] = [seed, seed + 1].map(|index| c.osds[index as usize % 2].host);
    run(c, &probe, "object", Op::write_full(block_of(1))).unwrap();
    c.crash(outdated);
    run(c, &probe, "object", Op::write(0, block_of(byte))).unwrap();
    // Damage in the journal's last record would pass for a torn write.
    run(c, &probe, "last", Op::write_full(block_of(3))).unwrap();

    // The restart also loses the record of which blocks have changed.
    c.crash(current);
    let (disk, new) = (&mut c.world.host(current).disk, block_of(byte));
    let copies = disk.blocks().iter().filter(|(_, block)| **block == new);
    for offset in Vec::from_iter(copies.map(|(offset, _)| *offset)) {
        disk.rot(offset, 9);
    }
    c.restart_some(1);
    c.world.run_for(Duration::from_secs(60));
    assert!(report.borrow().whole, "seed {seed}: {}", report.borrow().last);
    run(c, &probe, "object", Op::read(0, 0))
}

#[test]
fn an_outdated_block_is_served_only_if_it_has_not_changed() {
    const EIO: i32 = -5;
    for seed in 0..4 {
        assert_eq!(read_after_rot(seed, 2), Err(EIO), "seed {seed}");
        assert_eq!(read_after_rot(seed, 1), Ok(block_of(1)), "seed {seed}");
    }
}
