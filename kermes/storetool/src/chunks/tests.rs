//! Export and import of erasure-coded PGs, on real files.

use super::*;
use crate::device::tests::Scratch;
use crate::export::export;
use crate::import::import;
use crate::writer::Writer;
use crate::{DeviceArgs, MkfsArgs, What, mkfs, open_store, shown};
use bytes::Bytes;
use cli::connect::Format;
use maps::PgPool;
use osd::backend::erasure::MANIFEST_XATTR;
use osd::ops::layout::LAYOUT_XATTR;
use seastore::TxnOp;
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use types::{Epoch, Fsid, SnapId, UTime};

const POOL: PoolId = PoolId(3);

/// The store has the log of one PG and chunks of both.
const WITH_LOG: PgId = PgId { pool: POOL, seed: 0 };
const WITHOUT_LOG: PgId = PgId { pool: POOL, seed: 1 };

fn empty_store(scratch: &Scratch, name: &str) -> DeviceArgs {
    let device = scratch.0.path().join(name);
    std::fs::File::create(&device).unwrap().set_len(128 << 20).unwrap();
    let fsid = Fsid([1; 16]);
    let args = MkfsArgs { device, id: 0, fsid, osd_uuid: None, shards: Some(1), force: true };
    mkfs(&args).unwrap();
    DeviceArgs { device: args.device, disk_keys: None, format: Format::Json }
}

fn head() -> HObject {
    HObject { hash: 0, ..HObject::head(POOL, "", "", "encoded") }
}

fn chunk(hash: u32) -> HObject {
    let name = format!("{:08x}.00000005.0000000000000001.02", hash.reverse_bits());
    HObject { hash, ..HObject::head(chunk_pool(POOL), "", "", &name) }
}

fn bytes_of(hash: u32) -> Vec<u8> {
    vec![0xa0 + hash as u8; 8192]
}

fn filled_store(scratch: &Scratch) -> DeviceArgs {
    let mut pool = PgPool::new_replicated(3, 4, 0, Epoch(1), UTime::default());
    pool.make_erasure_coded(2, 1);
    let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
    map.pools.insert(POOL, pool);
    let osd = HObject { pool: PoolId(-1), name: "osd".into(), snap: SnapId(0), ..HObject::min() };
    let mut ops = vec![
        TxnOp::OmapSet { o: osd.into(), pairs: vec![("osdmap".into(), map.encode().into())] },
        TxnOp::CreateCollection { pg: WITH_LOG, bits: 2 },
        TxnOp::Touch { o: head().into() },
        TxnOp::SetXattr { o: head().into(), name: LAYOUT_XATTR.into(), value: "tags".into() },
    ];
    let write =
        |hash| TxnOp::Write { o: chunk(hash).into(), offset: 0, data: bytes_of(hash).into() };
    ops.extend([0, 1, 5].map(write));
    // Chunk 0 is one of an earlier release.
    ops.extend([1, 5].map(|hash| TxnOp::SetXattr {
        o: chunk(hash).into(),
        name: MANIFEST_XATTR.into(),
        value: format!("sums of {hash}").into(),
    }));
    let args = empty_store(scratch, "source");
    let (device, sb) = open_store(&args.device, None).unwrap();
    Writer::mount_all(&Readers::new(device), sb).unwrap().commit(0, ops).unwrap();
    args
}

/// The collections of a store, and the data of its objects.
fn contents(args: &DeviceArgs) -> (Vec<PgId>, BTreeMap<HObject, Bytes>) {
    let (device, sb) = open_store(&args.device, None).unwrap();
    let readers = Readers::new(device);
    let mut shard = Shard::mount(&readers, sb, 0, Mode::Look).unwrap();
    let (start, end) = (HObject::lower_bound(POOL, 0), HObject::max());
    let names = shard.look(|store| store.list(&start, &end, usize::MAX)).unwrap();
    let mut read = |o: &HObject| shard.read(o, 0, 1 << 20).unwrap().result.unwrap().into_bytes();
    let objects = names.iter().map(|o| ((**o).clone(), read(o))).collect();
    (shard.store.collections().map(|(pg, _)| pg).collect(), objects)
}

fn manifest(args: &DeviceArgs, hash: u32) -> Option<Vec<u8>> {
    let (device, sb) = open_store(&args.device, None).unwrap();
    let readers = Readers::new(device);
    let mut shard = Shard::mount(&readers, sb, 0, Mode::Look).unwrap();
    shard.look(|store| Ok(store.xattr(&chunk(hash), MANIFEST_XATTR)?.map(Vec::from))).unwrap()
}

fn pg(pg: PgId) -> What {
    What { pg: Some(pg), object: None }
}

#[test]
fn a_pg_moves_with_its_chunks_whether_or_not_the_store_has_its_log() {
    let scratch = Scratch::new("chunks-move");
    let (source, target) = (filled_store(&scratch), empty_store(&scratch, "target"));
    {
        let (device, sb) = open_store(&source.device, None).unwrap();
        let readers = Readers::new(device);
        let map = stored_map(&readers, sb).unwrap();
        let mut shard = Shard::mount(&readers, sb, 0, Mode::Look).unwrap();
        assert_eq!(chunks_only(&mut shard, map.as_ref()).unwrap().pgs, [WITHOUT_LOG].into());
        assert_eq!(chunks_only(&mut shard, None).unwrap().unknown_pools, [POOL].into());
    }
    for id in [WITH_LOG, WITHOUT_LOG] {
        let file = scratch.0.path().join(id.to_string());
        assert_eq!(export(&source, &pg(id), None, &file, false).unwrap(), 0);
        assert_eq!(import(&target, &file, false, None).unwrap(), 0);
    }
    assert_eq!(contents(&source).1.len(), 4);
    assert_eq!(contents(&target), contents(&source));
    assert_eq!([0, 5].map(|hash| manifest(&target, hash)), [None, Some(b"sums of 5".to_vec())]);

    let file = scratch.0.path().join("refused");
    let refusal = |what| export(&source, &what, None, &file, false).unwrap_err().to_string();
    assert!(refusal(pg(PgId { pool: POOL, seed: 2 })).contains("no placement group"));
    assert!(refusal(What { pg: None, object: Some(shown(&head())) }).contains("is erasure-coded"));
    assert!(!file.exists());
}

#[test]
fn a_damaged_chunk_is_left_out_entirely() {
    let scratch = Scratch::new("chunks-damage");
    let (source, target) = (filled_store(&scratch), empty_store(&scratch, "target"));
    let image = std::fs::read(&source.device).unwrap();
    let block = image.chunks(4096).position(|block| block == &bytes_of(5)[..4096]).unwrap();
    let device = std::fs::File::options().write(true).open(&source.device).unwrap();
    {
        // A later record, so that the damaged one is not taken for the torn end of the journal.
        let (device, sb) = open_store(&source.device, None).unwrap();
        let touch = vec![TxnOp::Touch { o: head().into() }];
        Writer::mount_all(&Readers::new(device), sb).unwrap().commit(0, touch).unwrap();
    }
    device.write_all_at(b"x", block as u64 * 4096).unwrap();
    let file = scratch.0.path().join("export");
    assert_eq!(export(&source, &pg(WITHOUT_LOG), None, &file, true).unwrap(), 1);
    assert_eq!(import(&target, &file, false, None).unwrap(), 1);
    assert_eq!(contents(&target), (vec![], [(chunk(1), bytes_of(1).into())].into()));
}
