//! Work that starts again gets further each time.

use super::sharing::{member, send};
use super::*;

/// These are more than one step of the trimmer lists.
const CLONES: u64 = 32;

fn head() -> HObject {
    HObject::head(PG.pool, "", "", "x")
}

/// Each clone of `x` has a page of its own, and the cache holds few of them.
fn with_uncached_clones() -> World {
    let mut w = World::new();
    w.send(100, "x", Op::set_xattr(b"a", &[1; 50_000]));
    for snap in 1..=CLONES {
        w.snap_context = SnapContext { seq: snap, snaps: (1..=snap).rev().collect() };
        w.send(snap, "x", Op::write(0, "data".into()));
        w.settle();
    }
    let mut w = w.restarted_cold();
    w.shard.store_mut().set_cache_bytes(0);
    w
}

#[test]
fn a_trim_ends_although_its_clones_exceed_the_cache() {
    let mut w = with_uncached_clones();
    w.change_queue(|queue| (1..=CLONES).step_by(2).for_each(|snap| queue.insert(snap, 1)));
    assert_eq!(w.clone_count() as u64, CLONES / 2);
}

#[test]
fn a_push_ends_although_its_clones_exceed_the_cache() {
    let (mut source, mut target) = (with_uncached_clones(), member(&[head()], 0));
    assert_eq!(send(&mut source, &mut target, &head(), true), 4);
    let is_cached = |snap: &u64| {
        source.shard.store().exists(&HObject { snap: SnapId(*snap), ..head() }).is_ok()
    };
    assert!((1..=CLONES).filter(is_cached).count() < 8, "no page stays held");
}
