//! Torn records whose checksums are all correct.
//!
//! Bytes that end in their own crc32c add nothing to the crc32c of what contains them. Many formats have such trailers.

use crate::common::{BLOCK, Disk, Rng, name};
use crate::world::World;
use bytes::Bytes;
use seastore::*;
use types::hash::crc32c;

const SECTOR: usize = 512;

/// Returns random bytes with the same crc32c as zeros, which a new disk holds, in every unit of `unit` bytes.
fn with_trailers(len: usize, unit: usize) -> Bytes {
    let mut bytes = Rng(1).bytes(len).to_vec();
    for part in bytes.chunks_mut(unit) {
        let (body, trailer) = part.split_at_mut(unit - 4);
        trailer.copy_from_slice(&crc32c(0, body).to_le_bytes());
    }
    bytes.into()
}

/// Returns a new store, and the offset and the bytes of the record with `op`, which is in flight.
fn submit(op: TxnOp) -> (World, u64, Vec<u8>) {
    let mut world = World::new(32 << 20, 256 << 10);
    world.submit(vec![op], 0).unwrap();
    world.turn();
    let [StoreEffect::Write { offset, buf, .. }] = &world.waiting[..] else { panic!() };
    let (offset, record) = (*offset, buf.to_vec());
    (world, offset, record)
}

fn objects_after_crash(world: &World, offset: u64, record: &[u8]) -> usize {
    let mut disk: Disk = world.disk.clone();
    disk.write(offset, record);
    let mut after = World::opened(disk, StoreConfig { nonce: 2, ..world.config }).mounted();
    after.assert_consistent("after the crash");
    after.contents().len()
}

#[test]
fn a_record_that_lacks_a_block_or_a_sector_of_data_is_void() {
    for unit in [BLOCK, SECTOR] {
        let data = with_trailers(2 * BLOCK, unit);
        let (world, offset, mut record) = submit(TxnOp::Write { o: name(1), offset: 0, data });
        assert_eq!(objects_after_crash(&world, offset, &record), 1);
        record[BLOCK..BLOCK + unit].fill(0);
        assert_eq!(objects_after_crash(&world, offset, &record), 0, "{unit} bytes");
    }
}

#[test]
fn a_record_that_lacks_a_sector_of_deltas_is_void() {
    let set = |value| TxnOp::SetXattr { o: name(1), name: "a".into(), value };
    let marker = Rng(2).bytes(4 * SECTOR);
    let (_, _, record) = submit(set(marker.clone()));
    let start = record.windows(marker.len()).position(|bytes| *bytes == marker).unwrap();
    let mut value = marker.to_vec();
    value[SECTOR - start..][..SECTOR].copy_from_slice(&with_trailers(SECTOR, SECTOR));
    let (world, offset, mut record) = submit(set(value.into()));
    assert_eq!(objects_after_crash(&world, offset, &record), 1);
    record[SECTOR..2 * SECTOR].fill(0);
    assert_eq!(objects_after_crash(&world, offset, &record), 0);
}

/// Released versions write zeros in place of the hash.
#[test]
fn a_record_without_a_hash_is_verified_by_its_checksums() {
    let data = Rng(3).bytes(BLOCK);
    let (world, offset, mut record) = submit(TxnOp::Write { o: name(1), offset: 0, data });
    record[88..96].fill(0);
    let crc = crc32c(!0, &record[8..96]);
    record[4..8].copy_from_slice(&crc.to_le_bytes());
    assert_eq!(objects_after_crash(&world, offset, &record), 1);
    record[BLOCK] ^= 1;
    assert_eq!(objects_after_crash(&world, offset, &record), 0);
}
