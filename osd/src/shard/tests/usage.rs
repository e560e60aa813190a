//! What a PG reports of its space, compared with what its store holds.

use super::*;
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use messenger::messages::op::OpCode;
use types::{Decode, Encode};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

fn write(offset: u64, len: u64) -> Op {
    Op::write(offset, Bytes::from(vec![1; len as usize]))
}

impl World {
    /// Runs one request. Returns the PG's usage, which must be the same carried over the write and counted again.
    fn usage_after(&mut self, name: &str, ops: Vec<Op>) -> Usage {
        self.count();
        self.send_ops(7, self.replies.len() as u64 + 1, name, ops);
        self.settle();
        let carried = self.shard.shared.pgs[&PG].inventory.exact();
        let counted = self.count();
        assert_eq!(carried, Some(counted));
        counted
    }

    fn count(&mut self) -> Usage {
        self.shard.shared.pgs.get_mut(&PG).unwrap().inventory.forget();
        self.usage_of(PG)
    }
}

#[test]
fn usage_is_what_the_store_holds_after_any_changes_of_data_and_omap() {
    let mut state = 0x9e37_79b9_7f4a_7c15u64;
    let mut below = move |end: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % end
    };
    let key = |n: u64| Bytes::from(format!("key{n:02}"));
    let (mut w, object) = (World::new(), HObject::head(PG.pool, "", "", "x"));
    for round in 0..400 {
        let mut ops = vec![Op::create(false)];
        for _ in 0..=below(3) {
            let (offset, len) = (below(2) * 8 * MIB + below(60 * KIB), 1 + below(20 * KIB));
            let value = Bytes::from(vec![2; below(300) as usize]);
            ops.push(match below(20) {
                0..6 => write(offset, len),
                6..9 => Op::zero(offset, len),
                9 => Op::truncate(offset),
                10 => Op::write_full(value),
                11..15 => Op::omap_set_vals(&[(key(below(20)), value), (key(below(20)), key(0))]),
                15 => Op::omap_rm_keys(&[key(below(20)), key(below(20))]),
                16 => Op {
                    input: (key(below(20)), key(below(20))).to_vec().into(),
                    ..Op::new(OpCode::OMAP_RM_KEY_RANGE)
                },
                17 => Op::omap_set_header(value),
                18 if round % 4 == 0 => Op::omap_clear(),
                _ if round % 4 == 0 => Op::delete(),
                _ => Op::append(value),
            });
        }
        let usage = w.usage_after("x", ops);
        let store = &w.shard.shared.store;
        let stored = (store.allocated_bytes(&object, 0, u64::MAX), store.omap_bytes(&object));
        assert_eq!((Ok(usage.allocated_bytes), Ok(usage.omap_bytes)), stored, "round {round}");
    }
}

#[test]
fn a_snapshot_counts_only_the_allocated_blocks_that_it_alone_keeps() {
    let mut w = World::missing(&[0], 3);
    assert_eq!(w.usage_after("x", vec![write(16 * MIB, 64 * KIB)]).data_bytes, 64 * KIB);
    w.snap_context = SnapContext { seq: 1, snaps: vec![1] };
    assert_eq!(w.usage_after("x", vec![write(16 * MIB, 4 * KIB)]).data_bytes, 68 * KIB);
    assert_eq!(w.usage_after("x", vec![write(0, 8 * KIB)]).data_bytes, 76 * KIB);
    let deleted = w.usage_after("x", vec![Op::delete()]);
    assert_eq!(deleted.objects, 2);
    assert!((64 * KIB..=76 * KIB).contains(&deleted.data_bytes), "{deleted:?}");
}

#[test]
fn an_object_of_an_earlier_release_is_estimated_until_its_next_write() {
    let mut w = World::new();
    let pairs: Vec<_> =
        (100..200).map(|n| (n.to_string().into(), Bytes::from(vec![3; 97]))).collect();
    w.usage_after(
        "x",
        vec![write(0, 4 * KIB), write(64 * MIB, 64 * KIB), Op::omap_set_vals(&pairs)],
    );
    let o = Rc::new(HObject::head(PG.pool, "", "", "x"));
    let info = ObjectInfo::from_slice(w.shard.shared.store.xattr(&o, INFO_XATTR).unwrap().unwrap())
        .unwrap();
    let value = ObjectInfo { is_measured: false, has_usage: false, ..info }.to_xattr();
    w.shard.submit_raw(vec![TxnOp::SetXattr { o, name: INFO_XATTR.into(), value }].into());
    w.settle();
    let estimate = w.count();
    assert_eq!((estimate.data_bytes, estimate.omap_bytes), (4 * MIB + 64 * KIB, 10_000));
    let exact = w.usage_after("x", vec![write(0, 1)]);
    assert_eq!((exact.data_bytes, exact.omap_bytes), (68 * KIB, 10_000));
}

#[test]
fn the_size_of_a_long_omap_range_follows_from_its_first_keys_and_their_number() {
    let mut w = World::new();
    let key = |n: u64| Bytes::from(format!("{n:08}"));
    let pairs: Vec<_> = (0..20_000).map(|n| (key(n), key(n))).collect();
    w.usage_after("x", vec![Op::omap_set_vals(&pairs)]);
    let usage = w.usage_after("x", vec![cold_omap::remove_range(10, 19_995)]);
    assert_eq!((usage.omap_keys, usage.omap_bytes), (15, 15 * 16));
}
