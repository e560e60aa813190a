//! Reads of encoded data: at the position that has the chunk, and around a disk that is slow.

use super::scripted::{KIB, Scripted};
use super::*;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};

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

/// A 2+2 pool of encoded objects. Its stripes are smaller than the client assumes, so all reads go to the primaries.
struct Readers {
    pool: Scripted,
    objects: Vec<Vec<u8>>,
}

impl Readers {
    const OBJECT_BYTES: u64 = 64 * KIB;
    const READ_BYTES: u64 = 16 * KIB;

    fn new() -> Self {
        let tuning = Tuning {
            stripe_bytes: 64 << 10,
            fold_delay: Duration::from_millis(20),
            burst_bytes: 0,
        };
        let mut pool = Scripted::new(Coding { k: 2, m: 2, tuning }, 4, 64 << 20);
        let objects = pool.write_objects(32, Self::OBJECT_BYTES);
        pool.cluster.world.run_for(Duration::from_secs(2));
        let mut readers = Self { pool, objects };
        readers.read(800, Self::READ_BYTES, 1000);
        readers
    }

    fn slow_down(&mut self, osds: std::ops::Range<usize>, times: u32) {
        let cluster = &mut self.pool.cluster;
        osds.for_each(|osd| cluster.world.host(cluster.osds[osd].host).slowness = times);
    }

    /// Makes `count` reads and verifies them. Returns how many took longer than `limit_ms`, and the bytes that the OSDs have
    /// sent for each 100 that were requested.
    fn read(&mut self, count: u64, len: u64, limit_ms: u64) -> (usize, u64) {
        let place = |number: u64| (number as usize % 32, number / 32 * len % Self::OBJECT_BYTES);
        let request = |(object, offset): (usize, u64)| {
            let spec = self.pool.spec(&object.to_string(), Op::read(offset, len));
            Request::Op(OpSpec { timeout: Some(Duration::from_millis(limit_ms)), ..spec })
        };
        let requests: Vec<Request> = (0..count).map(place).map(request).collect();
        let Scripted { cluster, probe, .. } = &mut self.pool;
        let sent = |c: &Cluster| -> u64 {
            c.osds.iter().map(|osd| c.world.hosts[osd.host.0 as usize].sent_bytes).sum()
        };
        let (before, mut late) = (sent(cluster), 0);
        for (done, (object, offset)) in
            probe.run(cluster, requests).unwrap().iter().zip((0..).map(place))
        {
            let expected = &self.objects[object][offset as usize..][..len as usize];
            match done {
                Completion::Op(reply) => assert!(reply.output(0).to_bytes() == expected),
                _ => late += 1,
            }
        }
        (late, (sent(cluster) - before) * 100 / (count * len))
    }
}

/// Each OSD is the primary of some PGs, so this includes the reads whose chunk is on the primary's own disk.
#[test]
fn reads_go_around_disks_that_are_slow_or_hang() {
    const HUNG: u32 = 10_000_000;
    let (mut readers, small, large) = (Readers::new(), Readers::READ_BYTES, Readers::OBJECT_BYTES);
    readers.read(500, large, 1000);
    let late = [(1, 200, small), (1, HUNG, large), (2, HUNG, small)].map(|(osd, times, len)| {
        readers.slow_down(osd..osd + 1, times);
        readers.read(256, len, 20).0
    });
    assert_eq!(late, [0; 3]);
}

#[test]
fn a_healthy_or_uniformly_slow_cluster_reads_few_extra_chunks() {
    let mut readers = Readers::new();
    let [healthy, slow] = [(1, 640), (300, 1920)].map(|(times, count)| {
        readers.slow_down(0..4, times);
        readers.read(count, Readers::READ_BYTES, 10_000).1
    });
    println!("{healthy} {slow}");
    // Half of the chunks travel to their primary, and all data to the client. A hedge for every read would make it 300.
    assert!((150..153).contains(&healthy) && slow < 165, "{healthy} and {slow}");
}
