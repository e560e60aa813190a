//! Imports of objects with snapshots, and imports that fail, on real files.

use super::*;
use crate::device::tests::Scratch;
use crate::export::export;
use crate::{MkfsArgs, What, mkfs, open_store};
use types::Fsid;

const PG: PgId = PgId { pool: PoolId(3), seed: 0 };
const MIB: u64 = 1 << 20;

fn empty_store(scratch: &Scratch, name: &str, bytes: u64) -> DeviceArgs {
    let device = scratch.0.path().join(name);
    File::create(&device).unwrap().set_len(bytes).unwrap();
    let fsid = Fsid([1; 16]);
    let args = MkfsArgs { device, id: 0, fsid, osd_uuid: None, shards: Some(1), force: true };
    mkfs(&args).unwrap();
    DeviceArgs { device: args.device, disk_keys: None, format: Format::Json }
}

fn with_writer<T>(args: &DeviceArgs, work: impl FnOnce(&mut Writer<'_>) -> T) -> T {
    let (device, sb) = open_store(&args.device, None).unwrap();
    work(&mut Writer::mount_all(&Readers::new(device), sb).unwrap())
}

fn exported(args: &DeviceArgs) -> std::path::PathBuf {
    let file = args.device.with_extension("export");
    export(args, &What { pg: Some(PG), object: None }, None, &file, true).unwrap();
    file
}

/// Exports a PG that these operations have filled.
fn file_of(scratch: &Scratch, ops: Vec<TxnOp>) -> std::path::PathBuf {
    let source = empty_store(scratch, "source", 128 * MIB);
    with_writer(&source, |writer| {
        writer.commit(0, vec![TxnOp::CreateCollection { pg: PG, bits: 0 }]).unwrap();
        ops.into_iter().for_each(|op| writer.commit(0, vec![op]).unwrap());
    });
    exported(&source)
}

fn head(name: &str) -> ObjectName {
    HObject::head(PG.pool, "", "", name).into()
}

fn write(name: &str, offset: u64, len: u64, byte: u8) -> TxnOp {
    TxnOp::Write { o: head(name), offset, data: vec![byte; len as usize].into() }
}

#[test]
fn clones_share_their_blocks_again() {
    let scratch = Scratch::new("import-clones");
    let snapshot = |id| {
        let to = HObject { snap: SnapId(id), ..(*head("a")).clone() };
        TxnOp::Clone { o: head("a"), to: to.into() }
    };
    let ops = vec![
        write("a", 0, 2 * MIB + 100, 1),
        snapshot(1),
        write("a", 5000, 100, 2),
        TxnOp::Zero { o: head("a"), offset: 40960, len: 8192 },
        snapshot(2),
        TxnOp::Lose { o: head("a"), offset: 2 * MIB - 4096, len: 4096, known: None },
        snapshot(3),
        write("a", 2 * MIB - 4096, 12288, 3),
    ];
    let file = file_of(&scratch, ops);

    let target = empty_store(&scratch, "target", 128 * MIB);
    import(&target, &file, false, None).unwrap();
    let used = with_writer(&target, |writer| writer.shard(0).store.usage().used);
    // Nothing is shared with the part of a clone that has a lost block.
    assert!(used < 4 * MIB, "{used}");

    // The first frame names the store.
    let frames = |file: &Path| std::fs::read(file).unwrap().split_off(24 + 20 + 50);
    assert!(frames(&file) == frames(&exported(&target)));
}

/// Without that checksum, recovery would overwrite an outdated replica's good copy of the block.
#[test]
fn a_skipped_block_keeps_its_checksum() {
    let scratch = Scratch::new("import-checksum");
    let checksum = seastore::checksum::of(&[1; 4096]);
    let known = Some(Box::new(LostBlock { checksum, candidate: Bytes::new() }));
    let lose = TxnOp::Lose { o: head("a"), offset: 4096, len: 4096, known };
    let file = file_of(&scratch, vec![write("a", 0, 12288, 1), lose]);

    let target = empty_store(&scratch, "target", 32 * MIB);
    import(&target, &file, false, None).unwrap();
    let read = with_writer(&target, |writer| writer.shard(0).read(&head("a"), 4096, 4096));
    assert_eq!(read.unwrap().result.err().and_then(|error| error.checksum()), Some(checksum));
}

#[test]
fn an_import_that_does_not_fit_leaves_nothing() {
    let scratch = Scratch::new("import-full");
    let file = file_of(&scratch, ["a", "b", "c"].map(|name| write(name, 0, 8 * MIB, 1)).into());

    let target = empty_store(&scratch, "target", 32 * MIB);
    let error = import(&target, &file, false, None).unwrap_err();
    assert!(format!("{error:#}").contains("no space"), "{error:#}");
    assert_eq!(with_writer(&target, |writer| writer.shard(0).store.statfs().objects), 0);
}

/// A store whose pool has `1 << bits` PGs, with one object for each of the hashes 0 and 1.
fn store_with_pgs(scratch: &Scratch, name: &str, bits: u8) -> DeviceArgs {
    let store = empty_store(scratch, name, 32 * MIB);
    let pgs = (0..1 << bits).map(|seed| TxnOp::CreateCollection { pg: PgId { seed, ..PG }, bits });
    let touch = |hash| TxnOp::Touch { o: HObject { hash, ..(*head(name)).clone() }.into() };
    with_writer(&store, |writer| writer.commit(0, pgs.chain([0, 1].map(touch)).collect()).unwrap());
    store
}

fn file_of_seed(store: &DeviceArgs, seed: u32) -> std::path::PathBuf {
    let file = store.device.with_extension(seed.to_string());
    let what = What { pg: Some(PgId { seed, ..PG }), object: None };
    export(store, &what, None, &file, false).unwrap();
    file
}

fn names(store: &DeviceArgs) -> Vec<String> {
    let (start, end) = range_of(PG, 0);
    let list = |writer: &mut Writer<'_>| writer.shard(0).look(|store| store.list(&start, &end, 9));
    with_writer(store, list).unwrap().iter().map(|o| shown(o)).collect()
}

#[test]
fn an_import_removes_no_object_of_another_pg() {
    let scratch = Scratch::new("import-split");
    let split = store_with_pgs(&scratch, "split", 1);
    let [parent, child] = [0, 1].map(|seed| file_of_seed(&split, seed));
    let whole = store_with_pgs(&scratch, "whole", 0);
    let refuses = |store: &DeviceArgs, file: &Path| {
        let before = names(store);
        let result = import(store, file, true, None);
        assert_eq!(names(store), before);
        assert!(format!("{:#}", result.unwrap_err()).contains("import it on another OSD"));
    };
    refuses(&whole, &child);
    refuses(&split, &file_of_seed(&whole, 0));

    // Release 0.5.0 imported a child beside its parent.
    let both = store_with_pgs(&scratch, "both", 0);
    let create = TxnOp::CreateCollection { pg: PgId { seed: 1, ..PG }, bits: 1 };
    with_writer(&both, |writer| writer.commit(0, vec![create]).unwrap());
    refuses(&both, &parent);

    for file in [&parent, &child] {
        import(&whole, file, true, None).unwrap();
    }
    assert_eq!(names(&whole), names(&split));
}

/// What a copy of [`PG`] says that it may lack.
fn lack_of(store: &DeviceArgs) -> Option<Lack> {
    let meta = meta_object(PG);
    let read = |store: &seastore::Store| {
        Ok(store.omap_get(&meta, doubt::DOUBT_KEY)?.map(|value| doubt::from_stored(value).lack))
    };
    with_writer(store, |writer| writer.shard(0).look(read)).unwrap()
}

/// Copies an export of one object, and says that `lost` was left out of that.
fn with_loss(whole: &Path, partial: &Path, lost: Lost) {
    let mut frames = Frames::new(File::open(whole).unwrap()).unwrap();
    let mut out = crate::file::Writer::new(File::create(partial).unwrap()).unwrap();
    out.put(&Frame::Begin(frames.begin().unwrap())).unwrap();
    let mut frame = frames.next().unwrap();
    while frame != Frame::ObjectEnd {
        out.put(&std::mem::replace(&mut frame, frames.next().unwrap())).unwrap();
    }
    let rest = [Frame::Lost(lost), frame, Frame::End { objects: 1 }];
    rest.iter().for_each(|frame| out.put(frame).unwrap());
    out.finish().unwrap();
}

#[test]
fn a_log_that_may_lack_its_end_is_not_imported() {
    let scratch = Scratch::new("import-log");
    let (meta, key) = (meta_object(PG), log_key(7));
    let entry =
        TxnOp::OmapSet { o: meta.clone().into(), pairs: vec![(key.clone(), "entry".into())] };
    let whole = file_of(&scratch, vec![entry]);
    let (target, partial) =
        (empty_store(&scratch, "target", 32 * MIB), whole.with_extension("part"));

    for (lost, has_log) in [(Lost::Xattrs, true), (Lost::Omap, false)] {
        with_loss(&whole, &partial, lost);
        import(&target, &partial, true, None).unwrap();
        let read = |store: &seastore::Store| Ok(store.omap_get(&meta, &key)?.is_some());
        assert_eq!(with_writer(&target, |writer| writer.shard(0).look(read)).unwrap(), has_log);
    }
}

#[test]
fn a_copy_that_is_imported_without_some_objects_or_keys_says_so() {
    let scratch = Scratch::new("import-partial");
    let whole = file_of(&scratch, vec![write("a", 0, 4096, 1)]);
    let (target, partial) =
        (empty_store(&scratch, "target", 32 * MIB), whole.with_extension("part"));
    let cases = [
        (Lost::Objects, Some(Lack::Objects)),
        (Lost::Xattrs, Some(Lack::Objects)),
        (Lost::Omap, Some(Lack::Objects)),
        (Lost::Data { offset: 0, len: 4096, checksum: None }, None),
        (Lost::Chunks, None),
    ];
    for (lost, lack) in cases {
        with_loss(&whole, &partial, lost.clone());
        import(&target, &partial, true, None).unwrap();
        assert_eq!(lack_of(&target), lack, "{lost:?}");
    }
}

#[test]
fn a_copy_that_is_exported_from_a_cut_journal_says_so() {
    let scratch = Scratch::new("import-cut");
    let source = empty_store(&scratch, "source", 32 * MIB);
    with_writer(&source, |writer| {
        let meta = TxnOp::Touch { o: meta_object(PG).into() };
        writer.commit(0, vec![TxnOp::CreateCollection { pg: PG, bits: 0 }, meta]).unwrap();
        writer.commit(0, vec![write("a", 0, 4096, 0x5a)]).unwrap();
    });
    let mut bytes = std::fs::read(&source.device).unwrap();
    bytes.as_chunks_mut::<4096>().0.iter_mut().find(|block| **block == [0x5a; 4096]).unwrap()
        [100] ^= 1;
    std::fs::write(&source.device, bytes).unwrap();

    let target = empty_store(&scratch, "target", 32 * MIB);
    import(&target, &exported(&source), false, None).unwrap();
    assert_eq!(lack_of(&target), Some(Lack::LastWrites));
}
