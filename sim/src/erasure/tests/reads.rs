//! Small reads of encoded data, which the client sends to the position that has the chunk.

use super::scripted::Scripted;
use super::*;
use messenger::messages::Op;

#[test]
fn a_replica_returns_each_block_of_its_chunk() {
    // The client assumes stripes of this size.
    const STRIPE_BYTES: u64 = 1 << 20;
    const BLOCK: usize = 4096;
    let tuning = Tuning {
        stripe_bytes: STRIPE_BYTES as u32,
        fold_delay: Duration::from_millis(20),
        burst_bytes: 0,
    };
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning }, 3, 64 << 20);
    let data: Vec<u8> = (0..STRIPE_BYTES as u32 / 4).flat_map(u32::to_le_bytes).collect();
    assert_eq!(pool.run_one("0", Op::write_full(data.clone().into())).0, 0);
    pool.wait_until("encoded", |pool| (0..3).all(|osd| !pool.positions_on(osd).is_empty()));
    for (number, block) in data.chunks(BLOCK).enumerate() {
        let read = pool.run_one("0", Op::read((number * BLOCK) as u64, BLOCK as u64));
        assert!(read.0 == 0 && read.1 == block, "block {number}");
    }
}
