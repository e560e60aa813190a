//! Resharding on real files: the contents stay, also after a crash at any write and after a failure.

use super::*;
use crate::device::tests::Scratch;
use crate::open_store;
use crate::shard::{Mode, Next, Shard, WRITES_LEFT};
use crate::{MkfsArgs, mkfs};
use bytes::Bytes;
use maps::{OsdMap, PgPool};
use seastore::sharing::Owners;
use seastore::{ObjectName, ObjectScan, Piece};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use types::hash::crc32c;
use types::{Epoch, Fsid, PgId, SnapId, UTime};

const POOL: PoolId = PoolId(3);
const BITS: u8 = 2;

fn pool(pg_num: u32) -> PgPool {
    PgPool::new_replicated(3, pg_num, 0, Epoch(1), UTime::default())
}

fn map() -> OsdMap {
    let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
    map.pool_max = POOL.0 as i32;
    map.pools.insert(POOL, pool(1 << BITS));
    map
}

/// Creates a store with four PGs. Each object has data with a hole, attributes, a snapshot and a chunk.
fn create(scratch: &Scratch, mib: u64, shards: u16, objects: u32, kib: usize) -> PathBuf {
    let path = scratch.0.path().join("disk");
    std::fs::File::create(&path).unwrap().set_len(mib << 20).unwrap();
    let (device, fsid) = (path.clone(), Fsid([1; 16]));
    mkfs(&MkfsArgs { device, id: 0, fsid, osd_uuid: None, shards: Some(shards), force: true })
        .unwrap();
    let (device, sb) = open_store(&path, None).unwrap();
    let readers = Readers::new(device);
    let mut writer = Writer::mount_all(&readers, sb).unwrap();
    let osd = HObject { pool: PoolId(-1), name: "osd".into(), snap: SnapId(0), ..HObject::min() };
    let pairs = vec![("osdmap".into(), map().encode().into())];
    writer.commit(0, vec![TxnOp::OmapSet { o: osd.into(), pairs }]).unwrap();
    for number in 0..objects {
        let pg = PgId { pool: POOL, seed: number % (1 << BITS) };
        let head = HObject { hash: number, ..HObject::head(POOL, "", "", &format!("o{number}")) };
        let clone = ObjectName::from(HObject { snap: SnapId(4), ..head.clone() });
        let chunk = HObject { pool: PoolId(CHUNK_POOLS.start + POOL.0), ..head.clone() };
        let o = || ObjectName::from(head.clone());
        let data = |len: usize, salt: u32| -> Bytes {
            (0..len as u32 / 4)
                .flat_map(|word| (word ^ number << 20 ^ salt).to_le_bytes())
                .collect()
        };
        let ops = vec![
            TxnOp::CreateCollection { pg, bits: BITS },
            TxnOp::Write { o: chunk.into(), offset: 0, data: data(8192, 5) },
            TxnOp::Write { o: o(), offset: 8192, data: data(kib << 10, 0) },
            TxnOp::Clone { o: o(), to: clone },
            TxnOp::Write { o: o(), offset: 12288, data: data(4096, 7) },
            TxnOp::Write { o: o(), offset: 5 << 20, data: data(100, 9) },
            TxnOp::SetXattr { o: o(), name: "x".into(), value: data(8, 1) },
            TxnOp::OmapSetHeader { o: o(), header: data(8, 2) },
            TxnOp::OmapSet { o: o(), pairs: vec![("k".into(), data(8, 3))] },
        ];
        writer.commit(types::shard::shard_of(pg, shards), ops).unwrap();
    }
    path
}

/// What a finished store holds.
#[derive(Debug, PartialEq)]
struct Contents {
    /// A description of each object, with a checksum of each block.
    objects: BTreeMap<HObject, String>,
    pgs: usize,
    data_bytes: u64,
}

/// Reads everything, and checks that each PG is in its shard and that no segment has two owners.
fn contents(path: &Path, shards: u16) -> Contents {
    let (device, sb) = open_store(path, None).unwrap();
    assert_eq!((sb.shards, sb.is_resharding()), (shards, false));
    let (readers, mut owners) = (Readers::new(device), Owners::new(sb));
    let mut all = Contents { objects: BTreeMap::new(), pgs: 0, data_bytes: 0 };
    for index in 0..shards {
        let mut shard = Shard::mount(&readers, sb, index, Mode::Look).unwrap();
        assert_eq!(owners.claim(index, &shard.store.owned_segments()), []);
        assert!(shard.outdated().is_empty());
        all.pgs += shard.store.collections().count();
        all.data_bytes += shard.store.statfs().data;
        let mut scan =
            ObjectScan::new(&shard.store, &HObject::lower_bound(PoolId(0), 0), &HObject::max());
        while let Next::Objects(found) = shard.next_objects(&mut scan).unwrap() {
            for (o, info) in found {
                let pg = PgId { pool: POOL, seed: o.hash % (1 << BITS) };
                assert_eq!(types::shard::shard_of(pg, shards), index, "{o}");
                assert!(shard.store.collections().any(|held| held == (pg, BITS)), "{o}");
                all.objects.insert((*o).clone(), describe(&mut shard, &o, info.size));
            }
        }
    }
    all
}

fn describe(shard: &mut Shard<'_>, o: &HObject, size: u64) -> String {
    let (mut offset, mut blocks) = (0, BTreeMap::new());
    for piece in shard.read(o, 0, size).unwrap().result.map(|read| read.pieces).unwrap_or_default()
    {
        match piece {
            Piece::Zeros(len) => offset += len,
            Piece::Data(data) => {
                for block in data.chunks(4096) {
                    blocks.insert(offset, crc32c(0, block));
                    offset += block.len() as u64;
                }
            }
        }
    }
    let attributes = shard.look(|store| {
        let values = [store.xattr(o, b"x")?, Some(store.omap_header(o)?), store.omap_get(o, b"k")?];
        Ok(format!("{:?}", values.map(|value| value.map(|value| (value.len(), crc32c(0, value))))))
    });
    format!("{size} {blocks:?} {}", attributes.unwrap())
}

fn reshard_file(path: &Path, shards: u16) -> Result<Superblock> {
    let (device, sb) = open_store(path, None)?;
    let mut log: runtime::LogSink = Box::new(|_, _, _| {});
    let sb = crate::upgrade_store(&device, sb, &mut log)?;
    reshard(&device, sb, shards, &mut |_| {})
}

#[test]
fn objects_and_shared_blocks_survive_growing_and_shrinking() {
    let scratch = Scratch::new("reshard");
    for (first, counts) in [(1, &[2, 64, 1, 4][..]), (4, &[1, 8, 2])] {
        let path = create(&scratch, 1900, first, 12, 64);
        let before = contents(&path, first);
        assert_eq!((before.objects.len(), before.pgs), (36, 4));
        for &shards in counts {
            reshard_file(&path, shards).unwrap();
            assert_eq!(contents(&path, shards), before, "{first} to {shards} shards");
        }
    }
}

#[test]
fn large_values_survive_resharding_and_export_and_are_checked() {
    let scratch = Scratch::new("reshard-values");
    let path = create(&scratch, 128, 1, 4, 16);
    let value = |byte| Bytes::from(vec![byte; seastore::VALUE_BYTES_MAX + 1]);
    let head = |n: u32| HObject { hash: n, ..HObject::head(POOL, "", "", &format!("o{n}")) };
    {
        let (device, sb) = open_store(&path, None).unwrap();
        let ops = (0..2).map(|n| ObjectName::from(head(n))).flat_map(|o| {
            let pairs = vec![("a".into(), value(1)), ("k".into(), value(2))];
            [
                TxnOp::OmapSet { o: o.clone(), pairs },
                TxnOp::OmapSetHeader { o: o.clone(), header: value(3) },
                TxnOp::SetXattr { o, name: "x".into(), value: value(4) },
            ]
        });
        Writer::mount_all(&Readers::new(device), sb).unwrap().commit(0, ops.collect()).unwrap();
    }
    let before = contents(&path, 1);
    assert_eq!(reshard_file(&path, 2).unwrap().shards, 2);
    assert!(contents(&path, 2).objects == before.objects);

    let args = DeviceArgs { device: path.clone(), disk_keys: None, format: Format::Json };
    let what = crate::What { pg: None, object: Some(crate::shown(&head(1))) };
    let export = |name| {
        crate::export::export(&args, &what, None, &scratch.0.path().join(name), true).unwrap()
    };
    let import =
        |name| crate::import::import(&args, &scratch.0.path().join(name), true, None).unwrap();
    assert_eq!((export("whole"), import("whole")), (0, 0));
    assert!(contents(&path, 2).objects == before.objects);
    assert_eq!(crate::fsck::fsck(&args, true).unwrap(), 0);

    // The value of key `a` rots. The export loses that key and no other.
    let image = std::fs::read(&path).unwrap();
    for (index, _) in image.chunks(4096).enumerate().filter(|(_, block)| *block == [1; 4096]) {
        scratch.overwrite("disk", index as u64 * 4096, b"rot");
    }
    assert_eq!([false, true].map(|deep| crate::fsck::fsck(&args, deep).unwrap()), [0, 1]);
    assert_eq!((export("damaged"), import("damaged")), (1, 1));
    assert!(contents(&path, 2).objects == before.objects);
}

#[test]
fn a_crash_at_any_write_is_finished_or_undone() {
    let scratch = Scratch::new("reshard-crash");
    for (from, to) in [(1, 2), (2, 1)] {
        let before = contents(&create(&scratch, 128, from, 4, 16), from);
        for writes in 0.. {
            let path = create(&scratch, 128, from, 4, 16);
            WRITES_LEFT.set(writes);
            let result = reshard_file(&path, to);
            WRITES_LEFT.set(u64::MAX);
            let shards = if writes % 2 == 0 { to } else { from };
            reshard_file(&path, shards).unwrap();
            assert_eq!(contents(&path, shards), before, "{from} to {to}, after {writes} writes");
            if result.is_ok() {
                assert!(writes > 10, "{writes}");
                break;
            }
        }
    }
}

#[test]
fn a_store_without_space_for_a_copy_keeps_its_shards() {
    let scratch = Scratch::new("reshard-full");
    let path = create(&scratch, 128, 1, 4, 20 << 10);
    let before = contents(&path, 1);
    let error = format!("{:#}", reshard_file(&path, 2).unwrap_err());
    assert!(error.contains("keeps its 1 shards") && error.contains("cannot move PG"), "{error}");
    assert_eq!(contents(&path, 1), before);
    let error = format!("{:#}", reshard_file(&path, 8).unwrap_err());
    assert!(error.contains("from 1 to 4"), "{error}");
}

#[test]
fn a_store_with_a_corrupt_block_keeps_its_shards() {
    let scratch = Scratch::new("reshard-rot");
    let path = create(&scratch, 128, 1, 4, 16);
    // The second block of each object's data begins with this word and the object's number.
    let image = std::fs::read(&path).unwrap();
    let is_data = |block: &[u8]| block[..2] == [0, 4] && block[4..6] == [1, 4];
    for (index, _) in image.chunks(4096).enumerate().filter(|(_, block)| is_data(block)) {
        scratch.overwrite("disk", index as u64 * 4096 + 9, b"rot");
    }
    let before = contents(&path, 1);
    let error = format!("{:#}", reshard_file(&path, 2).unwrap_err());
    assert!(error.contains("keeps its 1 shards") && error.contains("checksum"), "{error}");
    assert_eq!(contents(&path, 1), before);
}

#[test]
fn a_split_that_monitors_planned_for_fewer_shards_is_recognised() {
    for (planned_for, keeps) in [(1, false), (8, true)] {
        let (before, mut after) = (pool(4), pool(4));
        after.grow(16, planned_for);
        assert_eq!(after.keeps_store_shards(&before, 8), keeps);
        assert_eq!(before.keeps_store_shards(&after, 8), keeps);
        assert!(after.keeps_store_shards(&before, 4));
    }
}

fn resize(path: &Path, mib: u64) {
    std::fs::File::options().write(true).open(path).unwrap().set_len(mib << 20).unwrap();
}

fn grow_file(path: &Path) -> Result<Superblock> {
    let (device, sb) = open_store(path, None)?;
    let mut log: runtime::LogSink = Box::new(|_, _, _| {});
    Ok(crate::grow::grow(&device, sb, &mut log)?.superblock())
}

#[test]
fn a_store_is_resharded_before_and_after_it_grows() {
    let scratch = Scratch::new("reshard-grown");
    let path = create(&scratch, 100, 1, 8, 64);
    let before = contents(&path, 1);
    reshard_file(&path, 2).unwrap();
    assert!(reshard_file(&path, 8).is_err());
    for (mib, shards) in [(400, 8), (1000, 1), (1100, 16)] {
        resize(&path, mib);
        assert!(grow_file(&path).unwrap().added_segments > 0);
        reshard_file(&path, shards).unwrap();
        assert_eq!(contents(&path, shards), before, "{mib} MiB");
    }
    resize(&path, 1000);
    let refusal = format!("{:#}", grow_file(&path).unwrap_err());
    assert!(refusal.contains("the device has shrunk to 1048576000 bytes"), "{refusal}");
}

#[test]
fn an_interrupted_growth_leaves_no_superblock_that_could_count_later() {
    let scratch = Scratch::new("grow-crash");
    for writes in 0..3 {
        let path = create(&scratch, 100, 1, 4, 16);
        let before = contents(&path, 1);
        resize(&path, 200);
        crate::shard::WRITES_LEFT.set(writes);
        grow_file(&path).unwrap_err();
        crate::shard::WRITES_LEFT.set(u64::MAX);
        let sb = reshard_file(&path, 2).unwrap();
        assert!(crate::unused_space(&sb, 200 << 20).unwrap().contains("kermes store grow"));
        scratch.overwrite("disk", 0, b"K");
        assert!(open_store(&path, None).is_err(), "after {writes} writes");
        scratch.overwrite("disk", 0, b"k");
        let sb = grow_file(&path).unwrap();
        assert_eq!(crate::unused_space(&sb, 200 << 20), None);
        scratch.overwrite("disk", 0, b"K");
        assert_eq!(contents(&path, 2), before);
    }
}
