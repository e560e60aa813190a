//! Damages the chunks on a disk with one shard.

use super::{apply, mount_chunks};
use crate::disk::Disk;
use osd::backend::erasure::MANIFEST_XATTR;
use seastore::{ObjectName, TxnOp};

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
