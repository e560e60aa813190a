//! Bad blocks in the chunks of a 2+1 pool.

use super::trio::Trio;
use crate::shard::tests::*;
use maps::map_flags::REQUIRE_0_7;
use messenger::messages::peer::chunks::{ChunkMessage, Reply, Request, RequestId};

const BLOCK: usize = 4096;
const CHUNK: usize = 128 * BLOCK;

/// One stripe, in which no two blocks are the same.
fn stripe() -> Bytes {
    (0..2 * CHUNK as u32 / 4).flat_map(|word| word.wrapping_mul(word).to_le_bytes()).collect()
}

fn block(index: usize) -> Bytes {
    stripe().slice(index * BLOCK..(index + 1) * BLOCK)
}

fn with_bad_blocks(flags: u32, indexes: &[usize]) -> Trio {
    let mut trio = Trio::new(|map| {
        map.pools.get_mut(&PG.pool).unwrap().make_erasure_coded(2, 1);
        map.flags |= flags;
    });
    trio.run(Op::write_full(stripe())).unwrap();
    trio.wait(5);
    for wanted in indexes.iter().copied().map(block) {
        let mut blocks =
            trio.osds.iter_mut().flat_map(|w| w.disk.as_chunks_mut::<BLOCK>().0.iter_mut());
        blocks.find(|block| **block == *wanted).unwrap()[9] ^= 1;
    }
    trio
}

fn rebuilt_bytes(trio: &Trio) -> usize {
    trio.osds[0].shard.shared.pgs[&PG].counters().bytes_recovered as usize
}

#[test]
fn a_read_or_a_scrub_rewrites_each_bad_block_once() {
    for (flags, bytes) in [(REQUIRE_0_7, 4 * BLOCK), (0, 2 * CHUNK)] {
        for is_read in [true, false] {
            let mut trio = with_bad_blocks(flags, &[3, 4, 127, 128 + 9]);
            for _ in 0..3 * usize::from(is_read) {
                assert!(trio.run(Op::read(0, 0)) == Ok(stripe()));
                assert_eq!(rebuilt_bytes(&trio), bytes);
            }
            assert_eq!((trio.scrub(false), trio.scrub(false), rebuilt_bytes(&trio)), (0, 0, bytes));
        }
    }
}

#[test]
fn a_row_that_is_lost_does_not_keep_the_others_from_their_repair() {
    let mut trio = with_bad_blocks(REQUIRE_0_7, &[3, 128 + 3, 50]);
    assert!(trio.scrub(false) > 0);
    assert_eq!(rebuilt_bytes(&trio), BLOCK);
}

#[test]
fn a_read_fails_only_once_the_errors_of_its_row_have_lasted() {
    for (seconds, result) in [(10, 0), (20, errno::EIO)] {
        let mut trio = with_bad_blocks(REQUIRE_0_7, &[]);
        trio.osds[1..].iter_mut().for_each(|w| w.reads_fail = true);
        trio.osds[0].send(99, "x", Op::read(0, 0));
        trio.wait(seconds);
        trio.osds.iter_mut().for_each(|w| w.reads_fail = false);
        trio.wait(5);
        assert_eq!(trio.osds[0].results(), [(99, result)]);
    }
}

#[test]
fn a_holder_takes_only_a_patch_that_matches_its_manifest() {
    let Trio { osds: [_, _, mut w], .. } = with_bad_blocks(REQUIRE_0_7, &[]);
    let objects = w.shard.store().list(&HObject::min(), &HObject::max(), 100).unwrap();
    let (_, chunk) = objects.iter().find_map(|o| crate::backend::erasure::chunk_of(o)).unwrap();
    let mut ask = |request| {
        let id = RequestId { epoch: Epoch(3), number: 1 };
        match w.told_by(OsdId(0), id.epoch, Body::Chunks(ChunkMessage::Request(id, request))).pop()
        {
            Some((_, Body::Chunks(ChunkMessage::Reply(_, reply)))) => reply,
            other => panic!("{other:?}"),
        }
    };

    let (offset, len) = (BLOCK as u32, BLOCK as u32);
    let get = Request::Get { stripe: chunk.stripe, positions: 1 << chunk.position, offset, len };
    let Reply::Data { chunks, .. } = ask(get) else { panic!("no data") };
    let right = chunks[0].data.clone();
    let patch = |offset, data: &Bytes| Request::Patch { chunk, offset, data: data.clone() };
    for (offset, data) in [(0, &right), (offset, &right.slice(..99)), (u32::MAX, &right)] {
        assert_eq!(ask(patch(offset, data)), Reply::Failed, "{offset}");
    }
    assert_eq!(ask(patch(offset, &right)), Reply::Done);

    assert_eq!(ask(Request::Remove { chunks: vec![chunk] }), Reply::Done);
    assert_eq!(ask(patch(offset, &right)), Reply::Failed);
}
