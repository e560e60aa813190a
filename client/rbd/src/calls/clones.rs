//! Parents and their clones, in headers and in `rbd_children`, and what copies data from one to the other.

use super::{Call, change, input, read};
use bytes::Bytes;
use messenger::messages::{Op, OpCode};
use std::collections::{BTreeMap, BTreeSet};
use types::{ObjectLocator, SnapId};

/// A snapshot of an image, anywhere in the cluster (`ParentImageSpec`).
pub type ParentImage = rbd_format::clones::ParentImage<String>;
/// A clone (`ChildImageSpec`).
pub type Child = rbd_format::clones::Child<String>;

pub fn get_parent() -> Call<ParentImage> {
    read("parent_get", input![])
}
/// How much of the parent shows, bytes from the start. `None`: nothing does.
pub fn get_overlap(at: SnapId) -> Call<Option<u64>> {
    read("parent_overlap_get", input![at])
}
/// `size` is that of the parent's snapshot.
pub fn attach_parent(parent: &ParentImage, size: u64) -> Op {
    change("parent_attach", input![*parent, size, false])
}
pub fn detach_parent() -> Op {
    change("parent_detach", input![])
}

/// The clones of a snapshot, from its image's header. ENOENT without any.
pub fn list_children(snapshot: SnapId) -> Call<BTreeSet<Child>> {
    read("children_list", input![snapshot])
}
pub fn attach_child(snapshot: SnapId, child: &Child) -> Op {
    change("child_attach", input![snapshot, *child])
}
pub fn detach_child(snapshot: SnapId, child: &Child) -> Op {
    change("child_detach", input![snapshot, *child])
}

/// The object of a pool that lists clones in it whose parent's snapshot is protected.
pub const CHILDREN: &str = "rbd_children";

fn old(parent: &ParentImage) -> Vec<u8> {
    input![parent.pool, parent.id, parent.snapshot]
}
/// Ids of the clones in the pool whose [`CHILDREN`] is asked. ENOENT without any.
pub fn list_old_children(parent: &ParentImage) -> Call<BTreeSet<String>> {
    read("get_children", old(parent))
}
pub fn add_old_child(parent: &ParentImage, child: &str) -> Op {
    change("add_child", [old(parent), input![*child]].concat())
}
pub fn remove_old_child(parent: &ParentImage, child: &str) -> Op {
    change("remove_child", [old(parent), input![*child]].concat())
}

/// To a data object: what its parent has there, unless another client has been faster.
pub fn copy_up(data: &[u8]) -> Op {
    change("copyup", data.to_vec())
}
/// As [`copy_up`]; `extents` are offsets and lengths, and `data` their bytes one after the other.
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
