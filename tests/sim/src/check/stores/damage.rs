//! Damages the chunks on a disk with one shard.

use super::{apply, mount_chunks};
use crate::disk::Disk;
use osd::backend::erasure::MANIFEST_XATTR;
use seastore::{ObjectName, TxnOp};
use types::{HObject, PoolId};

/// Changes every chunk through the store, so that the store's own checksums do not show it.
pub(crate) fn change_chunks(disk: Disk, change: impl Fn(ObjectName) -> TxnOp) -> Disk {
    let chunks = mount_chunks(disk.clone()).1;
    chunks.into_iter().fold(disk, |disk, o| apply(mount_chunks(disk).0, change(o)))
}

/// The change that makes a chunk one of release 0.5.0.
pub(crate) fn remove_manifest(o: ObjectName) -> TxnOp {
    TxnOp::RemoveXattr { o, name: MANIFEST_XATTR.into() }
}

pub(crate) fn have_manifests(disk: Disk) -> bool {
    let (mut mounted, chunks) = mount_chunks(disk);
    chunks.iter().all(|o| mounted.look(|s| Ok(s.xattr(o, MANIFEST_XATTR)?.is_some())).unwrap())
}

/// Flips one bit in every block that contains `bytes`. A second call undoes that.
pub(crate) fn flip_blocks_with(disk: &mut Disk, bytes: &[u8]) {
    let has_bytes = |block: &[u8]| block.windows(bytes.len()).any(|window| window == bytes);
    let found = disk.blocks().iter().filter(|(_, block)| has_bytes(block));
    let offsets: Vec<u64> = found.map(|(offset, _)| *offset).collect();
    assert!(!offsets.is_empty(), "no block has these bytes");
    offsets.into_iter().for_each(|offset| _ = disk.rot(offset, 8 * 4000));
}

/// Spoils the page with the onode of the middle chunk, after the journal has ceased to need it.
pub(crate) fn spoil_page_of_chunks(disk: Disk) -> Disk {
    let (mut mounted, chunks) = mount_chunks(disk);
    let middle = &chunks[chunks.len() / 2];
    let manifest =
        mounted.look(|s| Ok(s.xattr(middle, MANIFEST_XATTR)?.map(<[u8]>::to_vec))).unwrap();

    let o = ObjectName::new(HObject::lower_bound(PoolId(i64::MAX - 1), 0));
    let wanted = mounted.store.counters().checkpoints + 2;
    for token in 1.. {
        let write = TxnOp::Write { o: o.clone(), offset: 0, data: vec![1; 128 << 10].into() };
        let is_last = mounted.store.counters().checkpoints >= wanted;
        let op = if is_last { TxnOp::Remove { o: o.clone() } } else { write };
        mounted.store.submit(vec![op].into(), token).unwrap();
        let mut effects = Vec::new();
        mounted.store.end_of_turn(&mut effects);
        mounted.perform(effects);
        if is_last {
            break;
        }
    }

    flip_blocks_with(&mut mounted.disk, &manifest.unwrap());
    mounted.disk
}
