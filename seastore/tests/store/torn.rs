//! Torn records and wrong blocks whose CRCs are all correct, and the records of earlier releases.
//!
//! Bytes that end in their own crc32c add nothing to the crc32c of what contains them. Many formats have such trailers.

use crate::common::{BLOCK, Disk, Rng, name};
use crate::world::World;
use bytes::Bytes;
use seastore::*;
use twox_hash::XxHash3_64;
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

/// Rewrites a record that has one block of header and then `data` as release 0.5.0 writes it, or without a hash as 0.1.0 does.
fn in_earlier_format(record: &mut [u8], data: &[u8], has_hash: bool) {
    let end = 96 + u32::from_le_bytes(record[64..68].try_into().unwrap()) as usize;
    let (mut hash, mut crc_of_crcs) = (0, !0);
    for block in data.chunks(BLOCK) {
        let (new, old) = (checksum::of(block).to_le_bytes(), crc32c(!0, block).to_le_bytes());
        let at = 96 + record[96..end].windows(4).position(|bytes| bytes == new).unwrap();
        record[at..at + 4].copy_from_slice(&old);
        hash = XxHash3_64::oneshot_with_seed(hash, block);
        crc_of_crcs = crc32c(crc_of_crcs, &old);
    }
    let hash = if has_hash { XxHash3_64::oneshot_with_seed(hash, &record[96..end]) } else { 0 };
    let delta_crc = crc32c(!0, &record[96..end]);
    record[42] &= !64;
    record[68..72].copy_from_slice(&delta_crc.to_le_bytes());
    record[76..80].copy_from_slice(&crc_of_crcs.to_le_bytes());
    record[88..96].copy_from_slice(&hash.to_le_bytes());
    let crc = crc32c(!0, &record[8..96]);
    record[4..8].copy_from_slice(&crc.to_le_bytes());
}

#[test]
fn a_record_of_an_earlier_release_is_verified_as_by_that_release() {
    for has_hash in [false, true] {
        let data = with_trailers(2 * BLOCK, SECTOR);
        let op = TxnOp::Write { o: name(1), offset: 0, data: data.clone() };
        let (world, offset, mut record) = submit(op);
        in_earlier_format(&mut record, &data, has_hash);
        assert_eq!(objects_after_crash(&world, offset, &record), 1);
        record[BLOCK] ^= 1;
        assert_eq!(objects_after_crash(&world, offset, &record), 0);
        record[BLOCK..BLOCK + SECTOR].fill(0);
        assert_eq!(objects_after_crash(&world, offset, &record), usize::from(!has_hash));
    }
}

#[test]
fn blocks_of_an_earlier_release_are_read_written_in_part_and_moved() {
    let mut data = Rng(4).bytes(3 * BLOCK).to_vec();
    let op = TxnOp::Write { o: name(1), offset: 0, data: data.clone().into() };
    let (old, offset, mut record) = submit(op);
    in_earlier_format(&mut record, &data, true);
    let mut disk = old.disk.clone();
    disk.write(offset, &record);
    let mut world = World::opened(disk, StoreConfig { nonce: 2, ..old.config }).mounted();
    world.submit(vec![TxnOp::Write { o: name(1), offset: 9, data: "x".into() }], 0).unwrap();
    world.run();
    data[9] = b'x';
    assert_eq!(world.read(&name(1), 0, u64::MAX).unwrap(), data);

    // The store fills with blocks that die, until the old ones have left their segment.
    world.store.set_rewrite_in_place(RewriteInPlace::Never);
    let filler = Rng(5).bytes(64 * BLOCK);
    for round in 0.. {
        assert!(round < 2000, "the blocks stay");
        let kept =
            TxnOp::Write { o: name(3), offset: round * BLOCK as u64, data: filler.slice(..BLOCK) };
        let dying = TxnOp::Write { o: name(2), offset: 0, data: filler.clone() };
        world.submit(vec![kept, dying], 0).unwrap();
        world.run();
        if world.disk.read(offset + 2 * BLOCK as u64, BLOCK) != data[BLOCK..2 * BLOCK] {
            break;
        }
    }
    assert!(!world.events.iter().any(|event| matches!(event, StoreEvent::CorruptFound(_))));
    assert_eq!(world.read(&name(1), 0, u64::MAX).unwrap(), data);
}

#[test]
fn a_read_does_not_take_another_block_with_the_same_crc() {
    let blocks = with_trailers(2 * BLOCK, BLOCK);
    let (mut world, offset, _) =
        submit(TxnOp::Write { o: name(1), offset: 0, data: blocks.slice(..BLOCK) });
    world.run();
    world.disk.write(offset + BLOCK as u64, &blocks[BLOCK..]);
    assert!(matches!(world.read(&name(1), 0, u64::MAX), Err(ReadError::Corrupt(_))));
}
