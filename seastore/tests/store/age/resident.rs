//! The memory that the metadata of images takes at rest.

use super::*;
use types::{HObject, PoolId};

/// The blocks of an object of an image.
const BLOCKS: u64 = 1024;
const OBJECTS: u64 = 96;
/// What the tables in memory take for each page.
const PAGE_OVERHEAD: f64 = 110.0;

struct Image(Bench);

impl Image {
    fn new(percent_full: u64) -> Self {
        let mib = (OBJECTS * 4 * 100 / percent_full).next_multiple_of(4);
        Self(Bench::with_segments(mib << 20, 1 << 30, Some(4 << 20)))
    }

    /// Writes as an OSD does, with the object's info and its set of snapshots.
    fn write(&mut self, first: u64, blocks: u64) {
        let name = format!("rbd_data.10226b8b4567.{:016x}", first / BLOCKS);
        let o: ObjectName = HObject::head(PoolId(1), "", "", &name).into();
        let bytes = |len| self.0.source.slice(..len);
        let xattr = |name: &'static str, len| TxnOp::SetXattr {
            o: o.clone(),
            name: name.into(),
            value: bytes(len),
        };
        let (offset, data) = (first % BLOCKS * 4096, bytes(blocks as usize * BLOCK));
        let write = TxnOp::Write { o: o.clone(), offset, data };
        let ops = vec![write, xattr("_", 275), xattr("snapset", 35)];
        self.0.submit_all(ops, true).unwrap();
    }

    fn write_in_order(&mut self, blocks: u64) {
        for first in (0..OBJECTS * BLOCKS).step_by(blocks as usize) {
            self.write(first, blocks);
            self.0.turn();
        }
    }

    /// Writes this many single blocks in a random order, and none twice.
    fn write_at_random(&mut self, count: u64) {
        let mut order: Vec<u64> = (0..OBJECTS * BLOCKS).collect();
        (1..order.len()).for_each(|i| order.swap(i, self.0.rng.below(i as u64 + 1) as usize));
        for turn in order[..count as usize].chunks(DEPTH as usize) {
            turn.iter().for_each(|block| self.write(*block, 1));
            self.0.turn();
        }
    }

    fn assert_small_at_rest(&mut self, when: &str) {
        self.0.rest();
        self.0.assert_consistent();
        // All pages are in memory, and a check visits each once.
        let mut check = Check::new(&self.0.store);
        while matches!(self.0.store.check_step(&mut check), CheckStep::Again) {}
        let (objects, pages) = check.progress();
        assert_eq!(objects, OBJECTS);
        let bytes = pages as f64 * (4096.0 + PAGE_OVERHEAD);
        let gib_per_tib = 1024.0 * bytes / (OBJECTS * BLOCKS * 4096) as f64;
        println!("{when}: {pages} pages, {gib_per_tib:.2} GiB per TiB");
        assert!(gib_per_tib <= 1.7, "{when}: {gib_per_tib:.2}");
    }
}

#[test]
fn an_image_that_was_written_in_order_and_then_overwritten_takes_little_memory() {
    let mut image = Image::new(60);
    image.write_in_order(256);
    image.assert_small_at_rest("in order");
    for percent in [5, 50] {
        image.write_at_random(OBJECTS * BLOCKS * percent / 100);
        image.assert_small_at_rest(&format!("{percent}% overwritten"));
    }
}

#[test]
fn an_image_that_was_written_in_pieces_of_64_kib_takes_little_memory() {
    let mut image = Image::new(60);
    image.write_in_order(16);
    image.assert_small_at_rest("in pieces");
}

#[test]
fn an_image_that_was_first_written_at_random_takes_little_memory() {
    let mut image = Image::new(60);
    image.write_at_random(OBJECTS * BLOCKS);
    image.assert_small_at_rest("gathered");
}
