//! The links between clones and their parents, in headers and in `rbd_children`, and copy-ups.

use super::{Call, change, input, read};
use bytes::Bytes;
use messenger::messages::{Op, OpCode};
use std::collections::{BTreeMap, BTreeSet};
use types::{ObjectLocator, SnapId};

/// A snapshot of an image, anywhere in the cluster (`ParentImageSpec`).
pub type ParentImage = rbd_format::clones::ParentImage<String>;
/// A clone (`ChildImageSpec`).
pub type Child = rbd_format::clones::Child<String>;

/// Reads the parent from a clone's header. `exists` is false for the result if there is none.
pub fn get_parent() -> Call<ParentImage> {
    read("parent_get", input![])
}

/// Reads how many bytes from the start of the image or a snapshot may come from the parent. It is
/// `None` without a parent.
pub fn get_overlap(at: SnapId) -> Call<Option<u64>> {
    read("parent_overlap_get", input![at])
}

/// Records the parent in a clone's header. `size` is that of the parent's snapshot.
pub fn attach_parent(parent: &ParentImage, size: u64) -> Op {
    change("parent_attach", input![*parent, size, false])
}

/// As [`attach_parent`], and it replaces the present one. The image's `overlap` is at most its
/// size.
pub(crate) fn replace_parent(parent: &ParentImage, overlap: u64) -> Op {
    change("parent_attach", input![*parent, overlap, true])
}

/// Removes the parent from a clone's header, at the end of a flatten.
pub fn detach_parent() -> Op {
    change("parent_detach", input![])
}

/// Reads the format 2 clones of a snapshot from the parent's header. Fails with ENOENT if it has
/// none.
pub fn list_children(snapshot: SnapId) -> Call<BTreeSet<Child>> {
    read("children_list", input![snapshot])
}

/// Records a format 2 clone in its parent's header.
pub fn attach_child(snapshot: SnapId, child: &Child) -> Op {
    change("child_attach", input![snapshot, *child])
}

/// Removes a format 2 clone from its parent's header.
pub fn detach_child(snapshot: SnapId, child: &Child) -> Op {
    change("child_detach", input![snapshot, *child])
}

/// The object that lists a pool's format 1 clones, whose parent snapshots are protected.
pub const CHILDREN: &str = "rbd_children";

fn old(parent: &ParentImage) -> Vec<u8> {
    input![parent.pool, parent.id, parent.snapshot]
}

/// Reads the IDs of a snapshot's format 1 clones from one pool's [`CHILDREN`]. Fails with ENOENT if
/// it has none.
pub fn list_old_children(parent: &ParentImage) -> Call<BTreeSet<String>> {
    read("get_children", old(parent))
}

/// Adds the format 1 clone with the ID `child` to its own pool's [`CHILDREN`].
pub fn add_old_child(parent: &ParentImage, child: &str) -> Op {
    change("add_child", [old(parent), input![*child]].concat())
}

/// Removes the format 1 clone with the ID `child` from its own pool's [`CHILDREN`].
pub fn remove_old_child(parent: &ParentImage, child: &str) -> Op {
    change("remove_child", [old(parent), input![*child]].concat())
}

/// Creates a clone's data object with the parent's `data`. It does nothing if the object exists.
pub fn copy_up(data: &[u8]) -> Op {
    change("copyup", data.to_vec())
}

/// As [`copy_up`]. `extents` maps offsets to lengths, and `data` has their bytes in that order.
pub fn copy_up_sparse(extents: &BTreeMap<u64, u64>, data: &Bytes) -> Op {
    change("sparse_copyup", input![*extents, *data])
}
/// A copy-up for which the OSD fetches `source` itself. It fails with EEXIST if the object exists, and with EINVAL on Ceph
/// and Kermes 0.4.0, which would fill its holes. docs/formats.md#requests-of-images
pub(crate) fn copy_up_from(source: &str, locator: &ObjectLocator, at: SnapId) -> Vec<Op> {
    const FLAG_COPY_UP: u8 = 0x80;
    let mut copy = Op::copy_from(source, locator, 0);
    copy.code = OpCode::COPY_FROM2;
    copy.args[..8].copy_from_slice(&at.0.to_le_bytes());
    copy.args[16] = FLAG_COPY_UP;
    vec![Op::create(true), copy]
}
