//! Holders lose their sessions with replies on them, while the primary's own sessions stay.

use super::scripted::{KIB, Scripted, patient};
use super::*;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, Request};

const OBJECT_BYTES: u64 = 64 * KIB;
const STEP: Duration = Duration::from_millis(200);

/// Runs `ops` on the object "0" while the replies of all holders are lost, `resets` times in a row.
/// Returns the outputs, which must come well before any request of the primary times out.
fn run_with_lost_replies(pool: &mut Scripted, resets: u32, ops: Vec<Op>) -> Vec<Bytes> {
    let (_, osds) = pool.locate("0");
    let hosts = Vec::from_iter(osds.iter().map(|osd| pool.cluster.osds[*osd as usize].host));
    let (primary, holders) = hosts.split_first().unwrap();
    for holder in holders {
        pool.cluster.world.hold(*holder, *primary, STEP * resets + STEP / 2);
    }

    pool.probe.submit(ops.into_iter().map(|op| Request::Op(pool.spec("0", op))));
    for _ in 0..resets {
        pool.cluster.world.run_for(STEP);
        for holder in holders {
            pool.cluster.world.break_dialled_links(*holder, *primary);
        }
    }
    assert!(pool.probe.left() > 0, "the requests need no holder");

    pool.cluster.world.run_for(Duration::from_millis(1500));
    assert_eq!(pool.probe.left(), 0, "requests wait for their timeout after {resets} resets");
    let output = |completion| match completion {
        Completion::Op(reply) if reply.result >= 0 => reply.output(0).to_bytes(),
        other => panic!("{other:?}"),
    };
    pool.probe.wait(&mut pool.cluster).unwrap().into_iter().map(output).collect()
}

fn with_object() -> (Scripted, Vec<u8>) {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 3, 64 << 20);
    let data = pool.write_objects(1, OBJECT_BYTES).remove(0);
    (pool, data)
}

#[test]
fn a_write_continues_when_the_replies_to_its_chunks_are_lost() {
    let (mut pool, _) = with_object();
    for resets in [1, 3] {
        let data = pool.data(OBJECT_BYTES);
        run_with_lost_replies(&mut pool, resets, vec![Op::write_full(data.clone())]);
        assert!(pool.run_one("0", Op::read(0, OBJECT_BYTES)).1 == data);
    }
    pool.assert_stores_agree();
}

#[test]
fn reads_continue_when_the_replies_with_their_chunks_are_lost() {
    let (mut pool, data) = with_object();
    let reads = (0..OBJECT_BYTES / (4 * KIB)).map(|block| Op::read(block * 4 * KIB, 4 * KIB));
    assert!(run_with_lost_replies(&mut pool, 1, reads.collect()).concat() == data);
}
